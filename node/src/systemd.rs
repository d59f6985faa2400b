//! Tells systemd about the start and the stop of a service with `Type=notify`, as `sd_notify(3)` specifies.

use std::ffi::OsStr;
use std::io;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;

/// Time between two requests for more time.
const EXTEND_INTERVAL: Duration = Duration::from_secs(5);
const EXTEND: &str = "EXTEND_TIMEOUT_USEC=30000000";
/// A manager that does not read must not stop the node.
const SEND_TIME_MAX: Duration = Duration::from_secs(5);

/// Keeps the start from timing out until it is dropped. A replay or a restore can take hours, and would only begin again.
pub(crate) struct Starting {
    _end: mpsc::Sender<()>,
}

impl Starting {
    pub(crate) fn begin() -> Self {
        let (end, ended) = mpsc::channel();
        // A thread, because a start blocks the runtime.
        let extend = move || {
            while ended.recv_timeout(EXTEND_INTERVAL) == Err(RecvTimeoutError::Timeout) {
                notify(EXTEND);
            }
        };
        notify(&format!("STATUS=opening the data\n{EXTEND}"));
        if let Err(error) = std::thread::Builder::new().name("starting".into()).spawn(extend) {
            tracing::warn!(%error, "systemd may end a long start");
        }
        Self { _end: end }
    }
}

/// Lets `systemctl start` succeed.
pub(crate) fn ready(status: &str) {
    notify(&format!("READY=1\nSTATUS={status}"));
}

pub(crate) fn stopping() {
    notify("STOPPING=1\nSTATUS=stopping");
}

/// Shows in `systemctl status` why the process ends.
pub(crate) fn failed(problem: &str) {
    notify(&format!("STATUS={}", problem.replace('\n', " ")));
}

fn notify(message: &str) {
    let Some(name) = std::env::var_os("NOTIFY_SOCKET").filter(|name| !name.is_empty()) else { return };
    let send = || {
        let socket = UnixDatagram::unbound()?;
        socket.set_write_timeout(Some(SEND_TIME_MAX))?;
        socket.send_to_addr(message.as_bytes(), &address(&name)?)
    };
    if let Err(error) = send() {
        tracing::warn!(%error, "systemd cannot be notified: check that RestrictAddressFamilies has AF_UNIX");
    }
}

fn address(name: &OsStr) -> io::Result<SocketAddr> {
    #[cfg(target_os = "linux")]
    if let Some(name) = name.as_encoded_bytes().strip_prefix(b"@") {
        return <SocketAddr as std::os::linux::net::SocketAddrExt>::from_abstract_name(name);
    }
    SocketAddr::from_pathname(name)
}
