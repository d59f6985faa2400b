//! Detects a node that has disappeared without closing its connection, with HTTP/2 pings while calls wait for it.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use h2::{Ping, PingPong};
use tokio::time::{Instant, sleep_until, timeout};

use crate::lock::Mutex;

/// Silence before a ping. With the timeout below, the loss of a node is detected within four seconds, which is about the
/// duration of an election.
const INTERVAL: Duration = Duration::from_secs(1);
/// Loaded nodes answer late.
const TIMEOUT: Duration = Duration::from_secs(3);

/// The activity on one connection.
#[derive(Debug)]
pub(crate) struct KeepAlive {
    /// Number of [`InProgress`].
    calls: AtomicUsize,
    received: Mutex<Instant>,
    has_timed_out: AtomicBool,
}

impl KeepAlive {
    pub(crate) fn new() -> Arc<Self> {
        Arc::new(Self { calls: 0.into(), received: Mutex::new(Instant::now()), has_timed_out: false.into() })
    }

    pub(crate) fn begin(self: &Arc<Self>) -> InProgress {
        self.calls.fetch_add(1, Ordering::Relaxed);
        InProgress(self.clone())
    }

    /// Returns when a ping has no answer in time.
    pub(crate) async fn run(&self, mut pings: PingPong) {
        let mut silent_since = Instant::now();
        loop {
            sleep_until(silent_since + INTERVAL).await;
            let received = *self.received.lock();
            if silent_since < received {
                silent_since = received;
                continue;
            }
            // A ping that fails means that the connection ends by itself.
            if 0 < self.calls.load(Ordering::Relaxed) && timeout(TIMEOUT, pings.ping(Ping::opaque())).await.is_err() {
                return self.has_timed_out.store(true, Ordering::Relaxed);
            }
            silent_since = Instant::now();
        }
    }
}

/// Counts a call until it is dropped.
#[derive(Debug)]
pub(crate) struct InProgress(Arc<KeepAlive>);

impl InProgress {
    /// Records that a part of the response has arrived.
    pub(crate) fn received(&self) {
        *self.0.received.lock() = Instant::now();
    }

    /// Why the call failed with this error.
    pub(crate) fn explain(&self, error: &h2::Error) -> String {
        match self.0.has_timed_out.load(Ordering::Relaxed) {
            true => format!("the node did not answer a ping within {TIMEOUT:?}"),
            false => format!("the connection failed: {error}"),
        }
    }
}

impl Drop for InProgress {
    fn drop(&mut self) {
        self.0.calls.fetch_sub(1, Ordering::Relaxed);
    }
}
