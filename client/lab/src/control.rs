//! Requests from other processes of the same user: one JSON value in each direction, over a socket in the data directory.

use std::convert::Infallible;
use std::fs::{self, File};
use std::io;
use std::os::fd::AsRawFd;
use std::path::{Path, PathBuf};
use std::sync::Once;
use std::time::Duration;

use futures::StreamExt;
use serde::{Deserialize, Serialize};
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{UnixListener, UnixStream};
use tokio::time::timeout;

use crate::cluster::status::Status;
use crate::cluster::{Cluster, POLL_INTERVAL};
use crate::error::Error;
use crate::fault::Fault;
use crate::guard;

const SOCKET: &str = "dev.sock";
const REQUEST_BYTES_MAX: u64 = 64 << 10;
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// Longer than the slowest restart or stop.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(90);
const CONNECTIONS_MAX: usize = 64;

/// A request to a running cluster.
#[derive(Debug, Serialize, Deserialize)]
pub enum Request {
    Status,
    Fault(Fault),
    /// Interrupts the process of the cluster, as Ctrl-C does. [`send`] returns when that process has ended.
    Stop,
    /// Another request, with a user who may ask the nodes for their status.
    WithLogin {
        user: String,
        password: String,
        request: Box<Request>,
    },
}

/// The response to a [`Request`].
#[derive(Debug, Serialize, Deserialize)]
#[serde(untagged)]
pub enum Response {
    Status(Status),
    /// `done` is a description such as "isolate node 1", and `nodes` are those that the targets meant.
    Fault {
        done: String,
        nodes: Vec<usize>,
    },
    /// `stopped` is the absolute path of the data directory.
    Stopped {
        stopped: String,
    },
}

/// Sends a request to the cluster that runs in `data_dir`.
///
/// # Errors
///
/// [`Error::Unavailable`] if none runs there; otherwise the reason why the fault is not possible.
pub async fn send(data_dir: &Path, request: &Request) -> Result<Response, Error> {
    let shown = data_dir.display();
    let connected = async {
        let socket = SocketPath::new(data_dir)?;
        UnixStream::connect(&socket.path).await
    };
    let mut stream = connected.await.map_err(|error| {
        Error::Unavailable(format!("no cluster of yours is running in {shown}: {error}. Start `millstream dev`, or name its directory with --data-dir or MILLSTREAM_LOCAL_DIR"))
    })?;
    let exchange = async {
        stream.write_all(&serde_json::to_vec(request)?).await?;
        stream.shutdown().await?;
        let mut response = Vec::new();
        timeout(RESPONSE_TIMEOUT, stream.read_to_end(&mut response)).await??;
        io::Result::Ok(serde_json::from_slice(&response)?)
    };
    exchange.await.map_err(|error| Error::Unavailable(format!("the cluster in {shown} has not answered: {error}")))?
}

/// A path of the socket that is short enough for the system. It is valid while this value lives.
struct SocketPath {
    path: PathBuf,
    _directory: File,
    _link: Option<TempDir>,
}

impl SocketPath {
    fn new(data_dir: &Path) -> io::Result<Self> {
        let directory = File::open(data_dir)?;
        // On Linux, an open directory has a short name.
        let mut short = PathBuf::from(format!("/proc/self/fd/{}", directory.as_raw_fd()));
        let mut link = None;
        if !short.exists() {
            // TMPDIR is long on macOS.
            short = link.insert(tempfile::tempdir_in("/tmp")?).path().join("data");
            std::os::unix::fs::symlink(std::path::absolute(data_dir)?, &short)?;
        }
        Ok(Self { path: short.join(SOCKET), _directory: directory, _link: link })
    }
}

impl Cluster {
    /// Runs `work`, and meanwhile watches the nodes and serves requests. [`Request::Stop`] raises SIGINT, so the caller must
    /// listen for [`Signals`](crate::Signals).
    pub async fn serve_during<T>(&self, work: impl Future<Output = T>) -> T {
        let path = self.data_dir().join(SOCKET);
        let _ = fs::remove_file(&path);
        let listener = SocketPath::new(self.data_dir()).and_then(|socket| UnixListener::bind(&socket.path));
        let result = tokio::select! {
            result = work => result,
            never = self.supervise() => match never {},
            never = self.accept(listener) => match never {},
        };
        let _ = fs::remove_file(&path);
        result
    }

    async fn accept(&self, listener: io::Result<UnixListener>) -> Infallible {
        match listener {
            Ok(listener) => {
                let connections = futures::stream::poll_fn(|context| listener.poll_accept(context).map(Some));
                let serve = async |accepted: io::Result<_>| match accepted {
                    // The requester reports its own failure.
                    Ok((stream, _)) => drop(self.answer(stream).await),
                    Err(_) => tokio::time::sleep(POLL_INTERVAL).await,
                };
                connections.for_each_concurrent(CONNECTIONS_MAX, serve).await;
            }
            // Some shared folders of virtual machines have no sockets. The cluster is still useful.
            Err(error) => {
                self.say(&format!("faults cannot be requested, because the data directory takes no socket: {error}"))
            }
        }
        std::future::pending().await
    }

    async fn answer(&self, mut stream: UnixStream) -> io::Result<()> {
        let mut request = Vec::new();
        timeout(REQUEST_TIMEOUT, (&mut stream).take(REQUEST_BYTES_MAX).read_to_end(&mut request)).await??;
        // SAFETY: the call has no arguments, and cannot fail.
        let is_same_user = stream.peer_cred()?.uid() == unsafe { libc::geteuid() };
        let request = match serde_json::from_slice(&request) {
            _ if !is_same_user => Err(Error::Refused("another user has started this cluster".to_owned())),
            Ok(Request::WithLogin { user, password, request }) => self.add_login(&user, &password).map(|()| *request),
            Ok(request) => Ok(request),
            Err(error) => Err(Error::Usage(format!("the cluster does not understand the request: {error}"))),
        };
        let response = match request {
            Ok(Request::Status) => Ok(Response::Status(self.status().await)),
            Ok(Request::Stop) => return self.answer_stop(stream).await,
            Ok(Request::Fault(fault)) => {
                self.inject(&fault).await.map(|it| Response::Fault { done: it.description, nodes: it.nodes })
            }
            Ok(Request::WithLogin { .. }) => Err(Error::Usage("a request can have only one login".to_owned())),
            Err(error) => Err(error),
        };
        stream.write_all(&serde_json::to_vec(&response)?).await
    }

    async fn answer_stop(&self, mut stream: UnixStream) -> io::Result<()> {
        // A second signal would kill the nodes instead of stopping them.
        static INTERRUPT: Once = Once::new();
        let response = Ok::<_, Error>(Response::Stopped { stopped: self.data_dir().display().to_string() });
        let written = stream.write_all(&serde_json::to_vec(&response)?).await;
        // The system closes the connection when this process ends. The requester then knows that the ports and the directory
        // are free.
        std::mem::forget(stream);
        INTERRUPT.call_once(|| guard::signal(std::process::id() as i32, libc::SIGINT));
        written
    }
}
