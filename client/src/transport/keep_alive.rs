//! Detects a node that has disappeared without closing its connection, with HTTP/2 pings while calls wait for it.
//!
//! On a slow link, a ping or its answer waits behind a large message. Each part of a response shows that the node runs. During a large
//! request nothing arrives, so the client asks the node on a second connection.

use std::pin::pin;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures_util::future::{BoxFuture, Either, select};
use h2::{Ping, PingPong};
use http::{HeaderMap, HeaderName, HeaderValue};
use tokio::time::{Instant, sleep_until, timeout_at};

use crate::lock::Mutex;

/// Silence before a ping. With the timeout below, the loss of a node is detected within four seconds, which is about the
/// duration of an election.
const INTERVAL: Duration = Duration::from_secs(1);
/// Loaded nodes answer late.
const TIMEOUT: Duration = Duration::from_secs(3);
/// The rate of the slowest link that large requests may take: half of 1 Mbit/s. A connection that is silent for longer is broken.
const SLOW_LINK_BYTES_PER_MS: u64 = 60;
/// A smaller request delays a ping by less than a second on such a link.
const LARGE_REQUEST_BYTES: usize = 32 << 10;
/// The pause before each health check on a second connection.
const ASK_PAUSE: Duration = Duration::from_millis(250);
/// The id of the node, in the first response of a connection and in that of a health check.
pub(super) const NODE: HeaderName = HeaderName::from_static("millstream-node");

/// Returns the id of the node that answers on another connection to the same address.
pub(super) type Ask = Box<dyn Fn() -> BoxFuture<'static, Option<HeaderValue>> + Send + Sync>;

/// The time that a large request may need on a slow link.
pub(crate) fn upload_time(bytes: usize) -> Duration {
    Duration::from_millis(if LARGE_REQUEST_BYTES < bytes { bytes as u64 / SLOW_LINK_BYTES_PER_MS } else { 0 })
}

/// The activity on one connection.
#[derive(Debug)]
pub(crate) struct KeepAlive {
    /// Number of [`InProgress`].
    calls: AtomicUsize,
    /// The size of their requests.
    request_bytes: AtomicU64,
    received: Mutex<Instant>,
    node: OnceLock<HeaderValue>,
    /// A health check has been sent to learn `node`.
    was_asked: AtomicBool,
    has_timed_out: AtomicBool,
    was_answered: AtomicBool,
}

impl KeepAlive {
    pub(crate) fn new() -> Arc<Self> {
        Arc::new(Self {
            calls: 0.into(),
            request_bytes: 0.into(),
            received: Mutex::new(Instant::now()),
            node: OnceLock::new(),
            was_asked: false.into(),
            has_timed_out: false.into(),
            was_answered: false.into(),
        })
    }

    pub(crate) fn begin(self: &Arc<Self>) -> InProgress {
        self.calls.fetch_add(1, Ordering::Relaxed);
        InProgress(self.clone(), 0)
    }

    /// Whether a part of a response has just arrived.
    pub(crate) fn is_receiving(&self) -> bool {
        self.received.lock().elapsed() < INTERVAL
    }

    /// For a connection that has failed: whether the other end has ended it before any response.
    pub(super) fn was_turned_away(&self) -> bool {
        !self.was_answered.load(Ordering::Relaxed) && !self.has_timed_out.load(Ordering::Relaxed)
    }

    /// Returns when a ping has no answer in time.
    pub(super) async fn run(&self, mut pings: PingPong, ask: Option<Ask>) {
        let mut silent_since = Instant::now();
        loop {
            sleep_until(silent_since + INTERVAL).await;
            let received = *self.received.lock();
            if silent_since < received {
                silent_since = received;
                continue;
            }
            if 0 < self.calls.load(Ordering::Relaxed) {
                // A ping that fails means that the connection ends by itself.
                let (answer, silence) = (pin!(pings.ping(Ping::opaque())), pin!(self.silence(ask.as_ref())));
                if let Either::Right(_) = select(answer, silence).await {
                    return self.has_timed_out.store(true, Ordering::Relaxed);
                }
            }
            silent_since = Instant::now();
        }
    }

    /// Whether a request of this size needs a health check before it, by which the client learns the id of the node.
    pub(super) fn must_identify_before(&self, request_bytes: usize) -> bool {
        LARGE_REQUEST_BYTES < request_bytes
            && !self.was_asked.swap(true, Ordering::Relaxed)
            && self.node.get().is_none()
    }

    /// Returns when the node has given no sign of life for [`TIMEOUT`].
    async fn silence(&self, ask: Option<&Ask>) {
        let started = Instant::now();
        let mut alive_at = started;
        loop {
            let end = alive_at + TIMEOUT;
            sleep_until(end.min(Instant::now() + ASK_PAUSE)).await;
            let (now, received) = (Instant::now(), started.max(*self.received.lock()));
            let upload = Duration::from_millis(self.request_bytes.load(Ordering::Relaxed) / SLOW_LINK_BYTES_PER_MS);
            if alive_at < received {
                alive_at = received;
            } else if end <= now {
                return;
            } else if let Some((ask, own)) = ask.zip(self.node.get()).filter(|_| now < received + upload)
                // Behind a load balancer, other nodes answer too.
                && timeout_at(end, ask()).await.is_ok_and(|node| node.as_ref() == Some(own))
            {
                alive_at = Instant::now();
            }
        }
    }
}

/// Counts a call and the bytes of its request until it is dropped.
#[derive(Debug)]
pub(crate) struct InProgress(Arc<KeepAlive>, u64);

impl InProgress {
    /// Records the size of the request.
    pub(crate) fn sent(&mut self, bytes: usize) {
        self.0.request_bytes.fetch_add(bytes as u64, Ordering::Relaxed);
        self.1 += bytes as u64;
    }

    /// Records the metadata of the response.
    pub(crate) fn answered(&self, metadata: &HeaderMap) {
        self.0.was_answered.store(true, Ordering::Relaxed);
        if self.0.node.get().is_none()
            && let Some(node) = metadata.get(NODE)
        {
            let _ = self.0.node.set(node.clone());
        }
    }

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
        self.0.request_bytes.fetch_sub(self.1, Ordering::Relaxed);
    }
}
