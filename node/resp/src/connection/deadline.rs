//! The deadline that the requests of a pipeline share.
//!
//! A request waits at most `--resp-wait-ms` for the cluster. If each request of a pipeline waited that long, the client
//! would time out and send the pipeline again, while its closed connection would go on executing the first one. So when
//! one request has waited in vain, those that have arrived with it are refused at once. A request that succeeds renews the
//! deadline: its reply is sent before the next wait, so the client sees the progress, and a long pipeline is completed.

use std::time::Duration;

use millstream_node_service::{self as service, Error, Unavailable};
use tokio::time::Instant;

/// The deadline of the requests that a connection has received.
#[derive(Debug, Default)]
pub(super) struct Deadline {
    /// The error for further requests, once the deadline has passed.
    passed: Option<Unavailable>,
}

impl Deadline {
    /// Whether further requests are refused.
    pub(super) fn has_passed(&self) -> bool {
        self.passed.is_some()
    }

    /// Fails if the deadline has passed.
    pub(super) fn check(&self) -> Result<(), Unavailable> {
        self.passed.clone().map_or(Ok(()), Err)
    }

    /// Records the result of a request that began to wait at `began`, and was allowed to wait for `wait`.
    pub(super) fn note<T>(&mut self, result: &service::Result<T>, began: Instant, wait: Duration) {
        // An overloaded node gives up after half of the time. Earlier errors have not used up the deadline.
        if let Err(Error::Unavailable(unavailable)) = result
            && wait / 2 <= began.elapsed()
        {
            self.passed = Some(match unavailable {
                Unavailable::Overloaded { .. } | Unavailable::NotReady => unavailable.clone(),
                // Later requests are never sent, so they get NoLeader and not an unknown outcome.
                _ => Unavailable::NoLeader,
            });
        }
    }
}
