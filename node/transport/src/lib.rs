//! Encrypted and authenticated connections, below gRPC and RESP.
//!
//! [`SecureNet`] is a network whose connections are encrypted by [`tls`], and whose ends prove by [`secret`] that they know the
//! secret of the cluster. The crates above see plain connections. [`grpc`] and [`http1`] turn connections into calls.
//! [`ConnectionLimits`] bounds the connections of all ports.

mod accept;
mod close_notify;
mod evict;
mod first_bytes;
pub mod grpc;
pub mod http1;
mod limits;
mod revocable;
mod secret;
mod secrets;
mod tls;
mod validity;

use std::io;
use std::sync::Arc;
use std::time::Duration;

pub use limits::{ConnectionLimits, Port};
use millstream_node_world::{BoxedIo, Connect, Incoming, Listen, Net, Random};
pub use secrets::Secrets;
pub use tls::{Protocol, Role, Tls, TlsError};
use tokio::io::AsyncReadExt;

/// How long the other end may take to prove who it is.
const HANDSHAKE_TIME_MAX: Duration = Duration::from_secs(10);

/// A network with handshakes on top of another one.
#[derive(Clone)]
pub struct SecureNet {
    pub net: Arc<dyn Net>,
    pub random: Arc<dyn Random>,
    pub tls: Option<Arc<Tls>>,
    pub secret: Option<Arc<Secrets>>,
    pub protocol: Protocol,
}

/// The result of [`SecureNet::try_handshake`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Handshake {
    /// Both nodes accept each other's certificates, and the other one has the newest secret of this one.
    Accepted,
    /// It has succeeded only with an earlier secret.
    EarlierSecret,
    /// One of the nodes has refused the other, for this reason.
    Refused(String),
    /// The other node is down, slow or out of reach.
    NoAnswer,
}

impl SecureNet {
    /// Opens and closes a connection to the peer port at `address`, as a node would after its restart.
    pub async fn try_handshake(&self, address: &str, timeout: Duration) -> Handshake {
        let trying = async {
            let (mut io, has_newest_secret) = self.greet(self.net.connect(address).await?, address).await?;
            // With TLS 1.3, a refused certificate shows only now. An HTTP/2 server sends its settings without a request.
            io.read_u8().await.map_err(tls::explained)?;
            Ok::<_, io::Error>(has_newest_secret)
        };
        match tokio::time::timeout(timeout, trying).await {
            Ok(Ok(true)) => Handshake::Accepted,
            Ok(Ok(false)) => Handshake::EarlierSecret,
            Ok(Err(error)) if matches!(error.kind(), io::ErrorKind::InvalidData | io::ErrorKind::PermissionDenied) => {
                Handshake::Refused(error.to_string())
            }
            Ok(Err(_)) | Err(_) => Handshake::NoAnswer,
        }
    }

    /// Makes the handshakes of a new connection. Also returns false if they needed an earlier secret.
    async fn greet(&self, io: BoxedIo, address: &str) -> io::Result<(BoxedIo, bool)> {
        let io = if let Some(tls) = &self.tls { tls.connect(io, address).await? } else { io };
        if let Some(secret) = &self.secret { secret::connect(io, secret, &*self.random).await } else { Ok((io, true)) }
    }
}

impl Net for SecureNet {
    fn listen(&self, address: &str) -> Listen {
        self.listen_with_keepalive(address, None)
    }

    fn listen_with_keepalive(&self, address: &str, keepalive: Option<Duration>) -> Listen {
        let listening = self.net.listen_with_keepalive(address, keepalive);
        let (tls, secret, random) = (self.tls.clone(), self.secret.clone(), self.random.clone());
        let protocol = self.protocol;
        Box::pin(async move {
            let incoming = listening.await?;
            Ok(Box::pin(accept::with_handshakes(incoming, move |io| {
                let (tls, secret, random) = (tls.clone(), secret.clone(), random.clone());
                async move {
                    let io = if let Some(tls) = &tls { tls.accept(io, protocol).await? } else { io };
                    if let Some(secret) = &secret { secret::accept(io, secret, &*random).await } else { Ok(io) }
                }
            })) as Incoming)
        })
    }

    fn connect(&self, address: &str) -> Connect {
        let connecting = self.net.connect(address);
        let (net, address) = (self.clone(), address.to_owned());
        Box::pin(async move { Ok(net.greet(connecting.await?, &address).await?.0) })
    }
}
