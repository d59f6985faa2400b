//! One connection, which concurrent tasks share.

use std::io;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::BytesMut;
use rustls::pki_types::ServerName;
use rustls::{CertificateError, ClientConfig};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufWriter};
use tokio::net::TcpStream;
use tokio::sync::{mpsc, oneshot};
use tokio::task::AbortHandle;
use tokio::time::timeout;

use super::commands::{Commands, command};
use super::continuity::Continuity;
use super::framer::Framer;
use super::info::Info;
use super::reply::Reply;
use crate::error::{Error, Result, printable};
use crate::options::Renewable;

/// Bytes of a reply. XINFO STREAM returns two entries, and the largest entry that Millstream can store has 32 MiB.
const REPLY_BYTES_MAX: usize = 80 << 20;
const BUFFER_BYTES: usize = 256 << 10;
/// The name of these connections in CLIENT LIST.
pub(crate) const CLIENT_NAME: &str = "millstream-migrate";

/// How to connect to the servers of one side. It does not implement `Debug`, because it contains a password.
pub(crate) struct Settings {
    /// "source" or "target", for messages.
    pub(crate) side: &'static str,
    pub(crate) user: Option<Vec<u8>>,
    pub(crate) password: Option<Renewable<Vec<u8>>>,
    pub(crate) tls: Option<Renewable<Arc<ClientConfig>>>,
    /// The time limit for connecting, and for silence of the server while a reply is due.
    pub(crate) timeout: Duration,
    /// `None`: a server may restart.
    pub(crate) continuity: Option<Continuity>,
    pub(crate) accepts_replicas: bool,
    /// Each `host:port` of the URL, in contrast to those that a cluster announces.
    pub(crate) named_addresses: Vec<String>,
}

/// A socket with or without TLS.
trait Io: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Io for T {}

type Responder = oneshot::Sender<Vec<Reply>>;

/// Connects in the background; calls wait for that. After a failure, all calls return its error.
pub(crate) struct Connection {
    /// The side and the address.
    name: String,
    requests: mpsc::UnboundedSender<(Commands, Responder)>,
    failure: Arc<OnceLock<Error>>,
    task: AbortHandle,
}

impl Connection {
    /// `address` is `host:port`. `is_seed`: if it leads to a Redis Cluster, the connection reads no keys.
    pub(crate) fn open(settings: Arc<Settings>, address: &str, database: u32, is_seed: bool) -> Self {
        let name = format!("{} {}", settings.side, printable(address.as_bytes()));
        let (requests, mut received) = mpsc::unbounded_channel();
        let failure = Arc::new(OnceLock::new());
        let peer = Peer { settings, address: address.to_owned(), database, is_seed, name: name.clone() };
        let reported = failure.clone();
        let task = tokio::spawn(async move {
            if let Err(error) = peer.serve(&mut received, &reported).await {
                let _ = reported.set(error);
            }
        });
        Self { name, requests, failure, task: task.abort_handle() }
    }

    pub(crate) fn name(&self) -> &str {
        &self.name
    }

    pub(crate) fn has_failed(&self) -> bool {
        self.failure.get().is_some()
    }

    /// Ends the connection. Calls that wait return `error`.
    pub(crate) fn fail(&self, error: &Error) {
        let _ = self.failure.set(error.clone());
        self.task.abort();
    }

    /// Returns one reply for each command, including error replies.
    pub(crate) async fn send(&self, commands: Commands) -> Result<Vec<Reply>> {
        let (responder, response) = oneshot::channel();
        let _ = self.requests.send((commands, responder));
        response.await.map_err(|_| {
            self.failure.get_or_init(|| Error::Unavailable(format!("{}: the connection has ended", self.name))).clone()
        })
    }

    /// Returns one reply for each command, or the first error reply as an error.
    pub(crate) async fn call(&self, commands: Commands) -> Result<Vec<Reply>> {
        let replies = self.send(commands).await?;
        replies.iter().try_for_each(|reply| self.check(reply))?;
        Ok(replies)
    }

    /// Converts an error reply. An unavailable server may be cut off, so the connection ends and another address is tried.
    pub(crate) fn check(&self, reply: &Reply) -> Result<()> {
        let Some(text) = reply.element().error() else { return Ok(()) };
        let error = Error::of_reply(&self.name, text);
        if matches!(error, Error::Unavailable(_)) {
            self.fail(&error);
        }
        Err(error)
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.task.abort();
    }
}

struct Peer {
    settings: Arc<Settings>,
    address: String,
    database: u32,
    is_seed: bool,
    name: String,
}

impl Peer {
    /// Sets `failure` before it drops a responder, so that the caller finds the cause.
    async fn serve(
        &self,
        requests: &mut mpsc::UnboundedReceiver<(Commands, Responder)>,
        failure: &OnceLock<Error>,
    ) -> Result<()> {
        let io = timeout(self.settings.timeout, self.connect()).await.map_err(|_| self.unavailable("no answer"))?;
        let (input, output) = tokio::io::split(io.map_err(|error| self.failed(&error))?);
        let mut input = Input { input, buffer: BytesMut::new(), framer: Framer::new() };
        let mut output = BufWriter::with_capacity(BUFFER_BYTES, output);
        self.greet(&mut input, &mut output).await?;

        let (sent, mut waiting) = mpsc::unbounded_channel();
        let sending = std::pin::pin!(async {
            while let Some((commands, responder)) = requests.recv().await {
                let _ = sent.send((commands.count(), commands.reply_bytes_max.unwrap_or(REPLY_BYTES_MAX), responder));
                output.write_all(commands.bytes()).await?;
                if requests.is_empty() {
                    output.flush().await?;
                }
            }
            Ok(())
        });
        let receiving = std::pin::pin!(async {
            while let Some((count, bytes_max, responder)) = waiting.recv().await {
                let mut replies = Vec::with_capacity(count);
                for _ in 0..count {
                    match self.receive(&mut input, bytes_max).await {
                        Ok(reply) => replies.push(reply),
                        Err(error) => return drop(failure.set(error)),
                    }
                }
                let _ = responder.send(replies);
            }
        });
        tokio::select! {
            outcome = sending => drop(outcome.map_err(|error| failure.set(self.failed(&error)))),
            () = receiving => {}
        }
        Ok(())
    }

    async fn connect(&self) -> io::Result<Box<dyn Io>> {
        let mut outcome = self.connect_as(&self.address).await;
        // A cluster may announce IP addresses, while its certificates contain only the host that the user has named.
        if !self.settings.named_addresses.contains(&self.address) {
            for named in &self.settings.named_addresses {
                if outcome.as_ref().is_err_and(is_wrong_name) {
                    outcome = self.connect_as(named).await;
                }
            }
        }
        outcome
    }

    /// With TLS, the certificate must be valid for the host of `verified`, which is `host:port`.
    async fn connect_as(&self, verified: &str) -> io::Result<Box<dyn Io>> {
        let stream = TcpStream::connect(&self.address).await?;
        stream.set_nodelay(true)?;
        let Some(config) = &self.settings.tls else { return Ok(Box::new(stream)) };
        let host = verified.rsplit_once(':').map_or("", |(host, _)| host).trim_matches(['[', ']']);
        let name = ServerName::try_from(host.to_owned()).map_err(io::Error::other)?;
        Ok(Box::new(tokio_rustls::TlsConnector::from(config()).connect(name, stream).await?))
    }

    /// Authenticates, selects the database, and refuses a replica or a source that may have lost data.
    async fn greet(
        &self,
        input: &mut Input<impl AsyncRead + Unpin>,
        output: &mut (impl AsyncWrite + Unpin),
    ) -> Result<()> {
        let password = self.settings.password.as_ref().map(|password| password());
        let login = match (&self.settings.user, &password) {
            (Some(user), Some(password)) => Some(command!["AUTH", user, password]),
            (None, Some(password)) => Some(command!["AUTH", password]),
            (_, None) => None,
        };
        if let Some(login) = login {
            // The reply is not shown: a server without the command would repeat its arguments.
            let hidden = |error| match error {
                Error::Unavailable(_) => error,
                _ => Error::Refused(format!("{}: the user or the password was refused", self.name)),
            };
            self.ask(login, input, output).await.map_err(hidden)?;
        }
        if self.database != 0 {
            self.ask(command!["SELECT", u64::from(self.database)], input, output).await?;
        }
        let info = Info::of(&self.ask(command!["INFO"], input, output).await?)?;
        // The address may lead to another node each time, and the connection reads no keys.
        let only_finds_nodes = self.is_seed && info.is_cluster();
        if !only_finds_nodes {
            if info.is_replica() && !self.settings.accepts_replicas {
                return Err(self.unavailable(
                    "it is a replica, whose data may be outdated; name the primary, or read a source with --from-replica",
                ));
            }
            if let Some(continuity) = &self.settings.continuity {
                continuity.check(&self.name, &info)?;
            }
            if info.is_replica() && info.is_cluster() {
                self.ask(command!["READONLY"], input, output).await?;
            }
        }
        let mut optional = vec![command!["CLIENT", "SETNAME", CLIENT_NAME]];
        if info.has_no_touch() {
            // Otherwise each pass would make all keys look recently used, and the server would evict the wrong ones.
            optional.push(command!["CLIENT", "NO-TOUCH", "ON"]);
        }
        for command in optional {
            match self.ask(command, input, output).await {
                Ok(_) | Err(Error::Rejected(_)) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    async fn ask(
        &self,
        command: Commands,
        input: &mut Input<impl AsyncRead + Unpin>,
        output: &mut (impl AsyncWrite + Unpin),
    ) -> Result<Reply> {
        output.write_all(command.bytes()).await.map_err(|error| self.failed(&error))?;
        output.flush().await.map_err(|error| self.failed(&error))?;
        let reply = self.receive(input, REPLY_BYTES_MAX).await?;
        match reply.element().error() {
            Some(text) => Err(Error::of_reply(&self.name, text)),
            None => Ok(reply),
        }
    }

    async fn receive(&self, input: &mut Input<impl AsyncRead + Unpin>, bytes_max: usize) -> Result<Reply> {
        loop {
            let reply = input.framer.next(&mut input.buffer, bytes_max);
            let advice = "the answer is not in the Redis protocol; check the port, and use rediss:// for TLS";
            if let Some(reply) = reply.map_err(|_| self.unavailable(advice))? {
                return Ok(Reply(reply));
            }
            if input.buffer.capacity() - input.buffer.len() < BUFFER_BYTES / 16 {
                input.buffer.reserve(BUFFER_BYTES);
            }
            match timeout(self.settings.timeout, input.input.read_buf(&mut input.buffer)).await {
                Ok(Ok(0)) => return Err(self.unavailable("the server has closed the connection")),
                Ok(Ok(_)) => {}
                Ok(Err(error)) => return Err(self.failed(&error)),
                Err(_) => return Err(self.unavailable("no answer")),
            }
        }
    }

    fn failed(&self, error: &io::Error) -> Error {
        self.unavailable(&printable(error.to_string().as_bytes()))
    }

    fn unavailable(&self, cause: &str) -> Error {
        Error::Unavailable(format!("{}: {cause}", self.name))
    }
}

struct Input<R> {
    input: R,
    buffer: BytesMut,
    framer: Framer,
}

/// Whether a handshake has failed because the certificate is for other names.
fn is_wrong_name(error: &io::Error) -> bool {
    matches!(
        error.get_ref().and_then(|error| error.downcast_ref()),
        Some(rustls::Error::InvalidCertificate(
            CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. }
        ))
    )
}
