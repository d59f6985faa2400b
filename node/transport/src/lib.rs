//! Encrypted and authenticated connections, below gRPC and RESP.
//!
//! [`SecureNet`] is a network whose connections are encrypted by [`tls`], and whose ends prove by [`secret`] that they know the
//! secret of the cluster. The crates above see plain connections. [`grpc`] and [`http1`] turn connections into calls.
//! [`ConnectionLimits`] bounds the connections of all ports.

mod accept;
mod close_notify;
mod evict;
pub mod grpc;
pub mod http1;
mod limits;
mod secret;
mod tls;
mod validity;

use std::sync::Arc;
use std::time::Duration;

pub use limits::{ConnectionLimits, Port};
use millstream_node_config::Secret;
use millstream_node_world::{Connect, Incoming, Listen, Net, Random};
pub use tls::{Protocol, Role, Tls, TlsError};

/// How long the other end may take to prove who it is.
const HANDSHAKE_TIME_MAX: Duration = Duration::from_secs(10);

/// A network with handshakes on top of another one.
pub struct SecureNet {
    pub net: Arc<dyn Net>,
    pub random: Arc<dyn Random>,
    pub tls: Option<Arc<Tls>>,
    pub secret: Option<Arc<Secret>>,
    pub protocol: Protocol,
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
        let (tls, secret, random) = (self.tls.clone(), self.secret.clone(), self.random.clone());
        let address = address.to_owned();
        Box::pin(async move {
            let io = connecting.await?;
            let io = if let Some(tls) = &tls { tls.connect(io, &address).await? } else { io };
            if let Some(secret) = &secret { secret::connect(io, secret, &*random).await } else { Ok(io) }
        })
    }
}
