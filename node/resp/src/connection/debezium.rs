//! Replies with which the Redis sink of Debezium Server loses no change.
//!
//! For each batch, the sink sends INFO, PING and a pipeline of XADDs. It repeats an XADD only if the connection fails, or if the error
//! contains Redis's sentence about `maxmemory`. Any other reply moves its offset to that change, and so past all earlier ones. Therefore:
//!
//! - Every error keeps its code and its text, and also has that sentence.
//! - After an error, the rest of the batch is refused, whichever streams it names. For the same reason, the appends that share a log
//!   entry are applied all or not at all. If they are refused, shorter entries find the first append that fails.
//!
//! Other clients would be misled by the sentence, and expect the requests of a pipeline to be independent. So these rules apply only to
//! a connection with the sink's name. INFO and WAIT also have a rule for it.

use std::time::Duration;

use bytes::Bytes;
use millstream_streams::redis::Resp;
use millstream_streams::redis::encode::OUT_OF_MEMORY;
use tokio::time::Instant;

/// The sink gives its connection this name, which its users cannot change.
const CLIENT_NAME: &[u8] = b"debezium:redis:sink";
/// The time between two warnings about one connection.
const WARNING_INTERVAL: Duration = Duration::from_secs(10);

/// The error for the writes that follow an error in a batch.
pub(super) const EARLIER_CHANGE_FAILED: &str = "TRYAGAIN an earlier change of this batch has failed; nothing was done";

/// The state of a connection of the sink.
#[derive(Debug, Default)]
pub(crate) struct DebeziumSink {
    /// A request of the current batch has had an error.
    has_failed: bool,
    warned_at: Option<Instant>,
}

impl DebeziumSink {
    /// Accepts writes again. All earlier requests must have their replies.
    pub(crate) fn begin_batch(&mut self) {
        self.has_failed = false;
    }

    /// Recognises the sink by its request CLIENT SETNAME.
    pub(super) fn detect(request: &[Bytes]) -> Option<Self> {
        request.last().is_some_and(|name| name == CLIENT_NAME).then(Self::default)
    }

    /// Returns true if writes must be refused until the next batch.
    pub(super) fn has_failed(&self) -> bool {
        self.has_failed
    }

    /// Ends the batch, and returns the error in a form that makes the sink repeat the change. `client` is its address, for the log.
    pub(super) fn fail_batch(&mut self, error: &str, client: &str) -> Resp {
        // The sink's own log never has the error.
        if !self.has_failed && self.warned_at.is_none_or(|at| WARNING_INTERVAL <= at.elapsed()) {
            self.warned_at = Some(Instant::now());
            tracing::warn!(client, error, "a request of Debezium has failed");
        }
        self.has_failed = true;
        Resp::Error(format!("{error} (the next sentence only makes Debezium try again: {OUT_OF_MEMORY})"))
    }
}
