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
use millstream_streams::redis::encode::OUT_OF_MEMORY;
use millstream_streams::redis::{CommandSpec, Resp};
use tokio::time::Instant;

use super::Connection;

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
}

impl Connection {
    /// Recognises the sink by CLIENT SETNAME. A request that is denied counts too, because the sink continues after that error.
    pub(super) fn detect_debezium(&mut self, found: &CommandSpec, request: &[Bytes]) {
        if found.name == "client|setname" {
            let is_sink = request.last().is_some_and(|name| name == CLIENT_NAME);
            self.debezium = is_sink.then(DebeziumSink::default);
        }
    }

    /// Returns true if the writes of this connection must be refused until its next batch.
    pub(super) fn has_debezium_batch_failed(&self) -> bool {
        self.debezium.as_ref().is_some_and(|sink| sink.has_failed)
    }

    /// Ends the sink's batch, and returns the error in a form that makes the sink repeat the change. `None` for other clients.
    pub(super) fn fail_debezium_batch(&mut self, error: &Resp) -> Option<Resp> {
        let (Some(sink), Resp::Error(text)) = (&mut self.debezium, error) else { return None };
        // The sink's own log never has the error.
        if !sink.has_failed && sink.warned_at.is_none_or(|at| WARNING_INTERVAL <= at.elapsed()) {
            sink.warned_at = Some(Instant::now());
            tracing::warn!(client = self.client.address(), error = ?text, "a request of Debezium has failed");
        }
        sink.has_failed = true;
        Some(Resp::Error(format!("{text} (the next sentence only makes Debezium try again: {OUT_OF_MEMORY})")))
    }
}
