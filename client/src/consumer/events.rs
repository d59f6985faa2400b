//! What a consumer reports: events, totals and errors.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use millstream_proto::v1 as pb;

use crate::{EntryId, Error, ErrorReason, SettleAction};

const DECLARE: &str = "declare the queue first, with `client.declare_queue(Queue::new(stream, group))`";

/// An event of a [`Consumer`](crate::Consumer). Each delivery ends with one of `Settled`, `LeaseLost` and
/// `OutcomeUnknown`, unless the consumer ends with an error or is dropped.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum ConsumerEvent {
    /// A node has accepted the call.
    #[non_exhaustive]
    Connected {
        /// The node, as `host:port`.
        address: String,
    },
    /// The call has failed, or could not be made. The consumer tries another node.
    #[non_exhaustive]
    Disconnected {
        /// The node, as `host:port`.
        address: String,
        /// The cause.
        error: Error,
    },
    /// A majority of the nodes has stored the result of a delivery.
    #[non_exhaustive]
    Settled {
        /// The entry.
        id: EntryId,
        /// The result; never [`SettleAction::Extend`].
        action: SettleAction,
        /// The time since the entry arrived at the consumer.
        elapsed: Duration,
    },
    /// The lease has expired, another consumer has claimed the entry, or it was cancelled. The result of the handler has no effect.
    #[non_exhaustive]
    LeaseLost {
        /// The entry.
        id: EntryId,
    },
    /// A result was sent again after a call had failed, and the consumer no longer had the delivery. Usually the first
    /// attempt was applied; otherwise the lease was lost.
    #[non_exhaustive]
    OutcomeUnknown {
        /// The entry.
        id: EntryId,
        /// The result that was sent.
        action: SettleAction,
    },
}

/// The deliveries of one run of a consumer, by how they ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
#[non_exhaustive]
pub struct ConsumerTotals {
    /// The handler succeeded.
    pub acknowledged: u64,
    /// The handler failed, panicked or exceeded its time limit.
    pub failed: u64,
    /// The handler rejected the entry.
    pub rejected: u64,
    /// The entry was returned without a try.
    pub released: u64,
    /// See [`ConsumerEvent::LeaseLost`].
    pub leases_lost: u64,
    /// See [`ConsumerEvent::OutcomeUnknown`].
    pub outcomes_unknown: u64,
    /// The handler let the entry [wait](crate::Failure::wait).
    pub waited: u64,
}

/// Why a consumer ended other than by a complete shutdown.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum ConsumerError {
    /// The concurrency is 0, or it exceeds 10,000 together with the prefetch. With a prefetch, a bulk handler counts as its most entries.
    InvalidConcurrency,
    /// The group has no [`Policy`](crate::Policy) with a lease.
    NoLease,
    /// The store refused the call, for instance with GROUP_NOT_FOUND or PERMISSION_DENIED.
    Refused(Error),
    /// No node completed the shutdown within the client's deadline. Entries whose results were not stored are delivered
    /// again when their leases end.
    #[non_exhaustive]
    Unconfirmed {
        /// Number of results without a confirmation.
        results: usize,
        /// Why the last call has failed; `None` if a call was open.
        cause: Option<Error>,
    },
    /// The number of entries for one call of a bulk handler is 0, or exceeds 1,000.
    InvalidBulkSize,
}

impl std::error::Error for ConsumerError {}

impl fmt::Display for ConsumerError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::InvalidConcurrency => {
                f.write_str("the concurrency must be at least 1, and the handlers can have at most 10,000 entries with the prefetch")
            }
            Self::InvalidBulkSize => f.write_str("a bulk handler takes 1 to 1,000 entries"),
            Self::NoLease => write!(f, "the group needs a policy with a lease; {DECLARE}"),
            Self::Refused(
                error @ Error::Refused { reason: ErrorReason::GroupNotFound | ErrorReason::StreamNotFound, .. },
            ) => {
                write!(f, "{error}; {DECLARE}")
            }
            Self::Refused(error) => error.fmt(f),
            Self::Unconfirmed { results, cause } => {
                write!(f, "no node confirmed the last {results} results in time")?;
                cause.iter().try_for_each(|cause| write!(f, ": {cause}"))
            }
        }
    }
}

pub(super) type Observer = Arc<dyn Fn(&ConsumerEvent) + Send + Sync>;

/// Counts and logs events, and passes them to the observer.
pub(super) struct Reporter {
    /// Names the stream and the group.
    pub(super) start: Arc<pb::ConsumeStart>,
    pub(super) observer: Option<Observer>,
    pub(super) totals: ConsumerTotals,
}

impl Reporter {
    pub(super) fn report(&mut self, event: &ConsumerEvent) {
        let totals = &mut self.totals;
        let pb::ConsumeStart { stream, group, .. } = &*self.start;
        match event {
            ConsumerEvent::Connected { address } => tracing::debug!(address, "the consumer is connected"),
            ConsumerEvent::Disconnected { address, error } => {
                tracing::warn!(stream, group, address, %error, "cannot consume")
            }
            ConsumerEvent::Settled { id, action, .. } => match action {
                SettleAction::Ack => totals.acknowledged += 1,
                SettleAction::Fail(reason) | SettleAction::FailWithDelay(reason, _) => {
                    tracing::warn!(stream, group, %id, reason, "a delivery has failed");
                    totals.failed += 1;
                }
                SettleAction::Reject(reason) => {
                    tracing::warn!(stream, group, %id, reason, "an entry was rejected");
                    totals.rejected += 1;
                }
                SettleAction::Release => totals.released += 1,
                SettleAction::Wait { .. } => totals.waited += 1,
                SettleAction::Extend => {}
            },
            ConsumerEvent::LeaseLost { id } => {
                tracing::warn!(stream, group, %id, "the lease of an entry is lost");
                totals.leases_lost += 1;
            }
            ConsumerEvent::OutcomeUnknown { .. } => totals.outcomes_unknown += 1,
        }
        if let Some(observer) = &self.observer {
            observer(event);
        }
    }
}
