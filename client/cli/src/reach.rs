//! Detects that no endpoint is reachable, and why.
//!
//! The library retries a call until its deadline. While no endpoint has ever answered, that is useful for a node that is just
//! starting, but useless if the port or the settings for TLS are wrong.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::sync::Arc;
use std::time::Duration;

use millstream_client::{BoxedIo, Connect, Connector};
use parking_lot::{Mutex, MutexGuard};
use tokio::time::Instant;

use crate::error::CliError;
use crate::first_byte::FirstByte;
use crate::port::{self, Protocol};

/// Time between two checks while no endpoint has answered.
pub(crate) const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// Connects with another connector and records failures. Clones share the record.
#[derive(Clone)]
pub(crate) struct Reach {
    connector: Arc<dyn Connector>,
    /// As `host:port`.
    endpoints: Arc<[String]>,
    /// When the wait for a node that starts is over.
    wait_end: Instant,
    state: Arc<Mutex<State>>,
}

#[derive(Default)]
struct State {
    /// An HTTP/2 server has answered at some time.
    reached: bool,
    /// Why the last connection to each address failed. Absent while another one is being made.
    failures: BTreeMap<String, Failure>,
    /// The results of [`port::mismatch`].
    mismatches: BTreeMap<String, Option<&'static str>>,
}

#[derive(Debug, Clone)]
struct Failure {
    cause: String,
    /// Something listens at the address.
    was_accepted: bool,
    /// Another attempt would fail in the same way.
    is_final: bool,
}

impl Failure {
    fn of(error: &io::Error) -> Self {
        let cause = error.to_string();
        match error.kind() {
            // The errors of TLS.
            ErrorKind::InvalidData => Self { cause: with_tls_advice(cause), was_accepted: true, is_final: true },
            ErrorKind::UnexpectedEof | ErrorKind::ConnectionReset | ErrorKind::BrokenPipe => Self::not_a_node(),
            kind => {
                let is_final = matches!(kind, ErrorKind::InvalidInput | ErrorKind::PermissionDenied);
                Self { cause, was_accepted: false, is_final }
            }
        }
    }

    /// Not final: a proxy behaves like this until the node behind it has started.
    fn not_a_node() -> Self {
        let cause =
            "the port accepts connections but does not answer gRPC; it may be the port for other nodes".to_owned();
        Self { cause, was_accepted: true, is_final: false }
    }
}

fn with_tls_advice(error: String) -> String {
    let advice = if error.contains("UnknownIssuer") || error.contains("BadSignature") {
        "the CA of --tls-ca has not signed the node's certificate"
    } else if error.contains("CertificateRequired") {
        "the port requires a certificate: set --tls-cert and --tls-key, unless it is the port for other nodes"
    } else {
        return error;
    };
    format!("{advice}; {error}")
}

impl Reach {
    /// `timeout` is the time limit of a call.
    pub(crate) fn new(endpoints: &[String], connector: Arc<dyn Connector>, timeout: Duration) -> Self {
        let address = |endpoint: &String| {
            let address = endpoint.split_once("://").map_or(&**endpoint, |(_, rest)| rest);
            address.rsplit_once('@').map_or(address, |(_, address)| address).to_owned()
        };
        Self {
            connector,
            endpoints: endpoints.iter().map(address).collect(),
            wait_end: Instant::now() + timeout,
            state: Arc::default(),
        }
    }

    /// Whether the command should still wait for a node that starts.
    pub(crate) fn may_wait(&self) -> bool {
        Instant::now() < self.wait_end
    }

    /// Returns when no endpoint has ever answered and further attempts are useless. No node has received a call by then, so
    /// calls can be cancelled safely.
    pub(crate) async fn give_up(&self) -> CliError {
        while !self.state().reached {
            match self.error().await {
                Some(CliError::Unreachable(_)) if self.may_wait() => {}
                Some(error) => return error,
                None => {}
            }
            tokio::time::sleep(CHECK_INTERVAL).await;
        }
        std::future::pending().await
    }

    /// The error with the cause for each endpoint, if all have failed and none has ever answered.
    pub(crate) async fn error(&self) -> Option<CliError> {
        // Only then are the ports examined.
        self.failures()?;
        futures::future::join_all(self.endpoints.iter().map(|address| self.cause(address))).await;
        let failures = self.failures()?;
        let causes = failures.iter().map(|(address, failure)| format!("{address} ({})", failure.cause));
        let causes = causes.collect::<Vec<_>>().join(", ");
        let is_final = failures.values().all(|failure| failure.is_final);
        Some(if is_final { CliError::WrongEndpoints(causes) } else { CliError::Unreachable(causes) })
    }

    /// Why the last connection to an address failed, if it did before any answer.
    pub(crate) async fn cause(&self, address: &str) -> Option<String> {
        let was_accepted = self.state().failure(address)?.was_accepted;
        if was_accepted && !self.state().mismatches.contains_key(address) {
            let mismatch = port::mismatch(address, &*self.connector).await;
            self.state().mismatches.insert(address.to_owned(), mismatch);
        }
        Some(self.state().failure(address)?.cause)
    }

    fn failures(&self) -> Option<BTreeMap<&str, Failure>> {
        let state = self.state();
        if state.reached {
            return None;
        }
        self.endpoints.iter().map(|address| Some((&**address, state.failure(address)?))).collect()
    }

    /// Records the first byte of a connection, or its error.
    fn record(&self, address: String, first_byte: Result<u8, &io::Error>) {
        let mut state = self.state();
        match first_byte.map(Protocol::of) {
            Ok(Some(Protocol::Http2)) => state.reached = true,
            Ok(_) => drop(state.failures.insert(address, Failure::not_a_node())),
            Err(error) => drop(state.failures.insert(address, Failure::of(error))),
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }
}

impl State {
    fn failure(&self, address: &str) -> Option<Failure> {
        let failure = self.failures.get(address)?.clone();
        Some(match self.mismatches.get(address) {
            Some(Some(cause)) => Failure { cause: (*cause).to_owned(), is_final: true, ..failure },
            _ => failure,
        })
    }
}

impl Connector for Reach {
    fn connect(&self, address: &str) -> Connect {
        self.state().failures.remove(address);
        let reach = self.clone();
        let address = address.to_owned();
        let connecting = self.connector.connect(&address);
        Box::pin(async move {
            let io = connecting.await.inspect_err(|error| reach.record(address.clone(), Err(error)))?;
            Ok(BoxedIo::new(FirstByte::new(io, move |first_byte| reach.record(address, first_byte))))
        })
    }

    fn is_encrypted(&self) -> bool {
        self.connector.is_encrypted()
    }
}

#[cfg(test)]
mod tests {
    use millstream_client::TcpConnector;
    use tokio::time::timeout;

    use super::*;

    const HOUR: Duration = Duration::from_secs(3_600);

    fn reach(timeout: Duration) -> Reach {
        Reach::new(&["a:1".to_owned(), "https://u:p@b:1".to_owned()], Arc::new(TcpConnector), timeout)
    }

    fn fail(reach: &Reach, address: &str, kind: ErrorKind) {
        reach.record(address.to_owned(), Err(&kind.into()));
    }

    #[tokio::test(start_paused = true)]
    async fn all_endpoints_must_have_failed_and_none_have_answered() {
        let one_failed = reach(Duration::ZERO);
        fail(&one_failed, "a:1", ErrorKind::ConnectionRefused);
        assert!(timeout(HOUR, one_failed.give_up()).await.is_err());
        fail(&one_failed, "b:1", ErrorKind::ConnectionRefused);
        assert_eq!(
            one_failed.give_up().await.to_string(),
            "cannot connect to a:1 (connection refused), b:1 (connection refused): check --endpoints, and that a node is \
             running there"
        );

        let failover = reach(Duration::ZERO);
        failover.record("a:1".to_owned(), Ok(0));
        fail(&failover, "a:1", ErrorKind::ConnectionRefused);
        fail(&failover, "b:1", ErrorKind::ConnectionRefused);
        assert!(timeout(HOUR, failover.give_up()).await.is_err(), "one of them comes back");
    }

    #[tokio::test(start_paused = true)]
    async fn the_wait_for_a_node_that_starts_is_limited() {
        for (call_timeout, kind, wait) in [
            (Duration::from_secs(10), ErrorKind::ConnectionRefused, Duration::from_secs(10)),
            (HOUR, ErrorKind::ConnectionRefused, HOUR),
            (HOUR, ErrorKind::InvalidInput, Duration::ZERO),
        ] {
            let start = Instant::now();
            let reach = reach(call_timeout);
            fail(&reach, "a:1", ErrorKind::InvalidInput);
            fail(&reach, "b:1", kind);
            assert_eq!((reach.give_up().await.exit_code(), start.elapsed()), (3, wait), "{kind}");
        }
    }
}
