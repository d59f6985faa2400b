//! What a group knows about one entry.

use super::groups::estimate_count;
use crate::state::State;
use crate::stream::group::Group;
use crate::stream::group::note::{Note, Stage};
use crate::stream::group::pending::Pending;
use crate::types::entry_id::EntryId;
use crate::types::names::{ConsumerName, GroupName, StreamName};
use crate::types::refusal::Refusal;

/// The place of an id in a group. Except for `Pending`, it does not say whether the stream contains the entry.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum EntryStatus {
    /// The id is greater than the last id of the stream.
    NotAppended,
    /// The group has not reached the id.
    NotDelivered {
        /// The id of the last entry that the group has read.
        position: EntryId,
        /// The number of entries between the two, or up to 198 more. Above [`COUNTED_MAX`](super::COUNTED_MAX) it is the lag.
        before: u64,
    },
    /// Also for an entry that waits for its first delivery.
    Pending(PendingStatus),
    /// The group has passed the id, and it is not pending.
    Passed,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PendingStatus {
    pub stage: PendingStage,
    pub delivery_count: u64,
    /// The consumer and the reason of the last failed delivery. A group keeps them only with a policy.
    pub failure: Option<(Option<ConsumerName>, String)>,
    /// The entry was redriven, so the group has its fields even if the stream has not.
    pub is_redriven: bool,
    /// The entry was trimmed, and the group keeps its fields.
    pub is_kept: bool,
    /// The entry may have crashed its last consumer, so it is delivered alone.
    pub is_suspect: bool,
    /// No consumer has received the entry, so it counts in the lag and not as pending.
    pub is_unread: bool,
    /// Its tenant has as many entries in flight as the policy allows.
    pub is_tenant_at_limit: bool,
    /// The last delivery has not failed: its consumer has asked for a wait.
    pub is_wait: bool,
    /// A read checks its deadline before it delivers it.
    pub can_expire: bool,
}

/// What a pending entry waits for. Times are milliseconds since the Unix epoch.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PendingStage {
    InFlight {
        consumer: ConsumerName,
        /// An extension does not change it in a group with a policy.
        delivered_ms: u64,
        /// `None` without a lease.
        lease_end_ms: Option<u64>,
    },
    /// With a policy it waits for the next reader, and otherwise for a claim.
    Ready,
    Backoff {
        until_ms: u64,
    },
    /// It is ready, but the group or its value may deliver nothing before this time.
    RateLimited {
        until_ms: u64,
    },
    /// It is ready, but a consumer has put its tenant on hold until this time.
    TenantOnHold {
        until_ms: u64,
    },
    Held {
        /// The entry with the same ordering key that is in progress.
        behind: Option<EntryId>,
    },
    /// It waits for its append to the dead-letter stream.
    Dead,
}

impl State {
    /// Refuses with `StreamNotFound` and `GroupNotFound`. It reads no stored block.
    pub fn entry_status(&self, stream: &StreamName, group: &GroupName, id: EntryId) -> Result<EntryStatus, Refusal> {
        self.keyspace.find_stream(stream)?;
        let (stream, group) = self.keyspace.find_group(stream, group)?;
        Ok(if let Some(pending) = group.pending().get(id) {
            EntryStatus::Pending(self.pending_status(group, pending))
        } else if group.unread().waiting(id).is_some() {
            EntryStatus::Pending(self.pending_status(group, &Pending::undelivered(id)))
        } else if stream.entries.counters().last_id < id {
            EntryStatus::NotAppended
        } else if !group.position().has_passed(id) {
            let before = id.prev().map_or(0, |end| estimate_count(stream, group, end));
            EntryStatus::NotDelivered { position: group.position().last_id(), before }
        } else {
            EntryStatus::Passed
        })
    }

    /// At most `count` pending entries from the id `start` on. Refuses with `GroupNotFound`.
    pub fn pending_statuses(
        &self,
        stream: &StreamName,
        group: &GroupName,
        start: EntryId,
        count: usize,
    ) -> Result<Vec<(EntryId, PendingStatus)>, Refusal> {
        let (_, group) = self.keyspace.find_group(stream, group)?;
        Ok(group
            .pending()
            .iter_from(start)
            .take(count)
            .map(|pending| (pending.id, self.pending_status(group, pending)))
            .collect())
    }

    fn pending_status(&self, group: &Group, pending: &Pending) -> PendingStatus {
        let offset = self.time_offset();
        let note = group.queue().note(pending.id);
        let (stage, class) = group.queue().stage(pending.id).unzip();
        let (turns, value) = (&group.queue().index().turns, group.queue().value_of(pending.id));
        let is_unread = group.unread().waiting(pending.id).is_some();
        let stage = match (group.consumers().owner_name(pending), stage) {
            (Some(consumer), _) => PendingStage::InFlight {
                consumer: consumer.clone(),
                delivered_ms: offset.to_unix(group.queue().began_ms(pending)),
                lease_end_ms: group.limits().lease_end_ms(pending).map(|end_ms| offset.to_unix(end_ms)),
            },
            (None, None | Some(Stage::Delivered | Stage::Ready)) => match group.rate_limited_until_ms(pending.id) {
                Some(until_ms) if value.is_some_and(|value| turns.bucket(value).is_held) => {
                    PendingStage::TenantOnHold { until_ms: offset.to_unix(until_ms) }
                }
                Some(until_ms) => PendingStage::RateLimited { until_ms: offset.to_unix(until_ms) },
                None => PendingStage::Ready,
            },
            (None, Some(Stage::Backoff(until_ms))) => PendingStage::Backoff { until_ms: offset.to_unix(until_ms) },
            (None, Some(Stage::Held)) => {
                PendingStage::Held { behind: class.and_then(|class| group.queue().in_progress_with_key(class.key?)) }
            }
            (None, Some(Stage::Dead)) => PendingStage::Dead,
        };
        let failure = note.and_then(|note| note.failure.as_deref());
        // XNACK FATAL sets the count to its maximum.
        let delivery_count =
            failure.filter(|_| stage == PendingStage::Dead).map_or(pending.delivery_count, |it| it.deliveries);
        PendingStatus {
            stage,
            delivery_count,
            failure: failure.map(|failure| (failure.consumer.clone(), failure.reason.clone())),
            is_redriven: note.is_some_and(Note::is_redriven),
            is_kept: note.is_some_and(|note| note.is_kept),
            is_suspect: group.is_suspect(pending.id),
            is_unread,
            is_tenant_at_limit: value.is_some_and(|value| turns.is_at_limit(value)),
            is_wait: failure.is_some_and(|failure| failure.is_wait),
            can_expire: is_unread || note.is_some_and(Note::can_expire),
        }
    }
}
