use minicbor::{Decode, Encode};

use super::common::apply::{Apply, Context, Stop, check_ids};
use crate::encoding::codec;
use crate::encoding::digest::Summary;
use crate::limits::DELIVERY_COUNT_MAX;
use crate::stream::group::moves::retries::Retry;
use crate::stream::group::note::RELEASED;
use crate::types::change::Change;
use crate::types::entry_id::EntryId;
use crate::types::names::{ConsumerName, GroupName, StreamName};
use crate::types::refusal::Refusal;

/// Releases pending entries (XNACK): they have no consumer until a group read with CLAIM, a claim or an auto-claim
/// takes them, whatever their idle time. A group with a [policy](crate::Policy) retries them itself.
///
/// In such a group, the command may come from a consumer whose lease has expired. So without `force` it ignores an entry that has no
/// consumer, unless the mode is `Fatal`, and one that a consumer other than `consumer` has got after that lease.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Nack {
    #[n(0)]
    pub stream: StreamName,
    #[n(1)]
    pub group: GroupName,
    /// 1 to [`IDS_MAX`](crate::limits::IDS_MAX) ids of pending entries, of any consumer. Others are ignored, unless
    /// `force` is set.
    #[n(2)]
    pub ids: Vec<EntryId>,
    #[n(3)]
    pub mode: NackMode,
    /// Set the delivery count to this value instead, at most [`DELIVERY_COUNT_MAX`] (RETRYCOUNT).
    #[n(4)]
    pub delivery_count: Option<u64>,
    /// Also release entries that are not pending, if they are in the stream (FORCE). Their delivery count starts at 0.
    #[n(5)]
    pub force: bool,
    /// Ignore entries that were already released. The console and the log entries of earlier nodes have this field.
    /// Without it, as in Redis, such an entry is counted again, gets the delivery count of
    /// this command, and becomes the last of the released entries.
    #[n(6)]
    #[cbor(with = "codec::flag", has_nil)]
    pub skip_released: bool,
    /// The consumer that sends the command, if it is known.
    #[n(7)]
    pub consumer: Option<ConsumerName>,
}

/// How releasing an entry changes its delivery count.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum NackMode {
    /// The delivery does not count: decrease the count by one, not below 0.
    #[n(0)]
    Silent,
    /// The delivery counts: leave the count unchanged.
    #[n(1)]
    Fail,
    /// The entry should not be tried again: set the count to its maximum.
    #[n(2)]
    Fatal,
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Nacked {
    /// Number of released entries.
    #[n(0)]
    pub released: u64,
}

impl Apply for Nack {
    type Reply = Nacked;

    fn keys(&self) -> Vec<&StreamName> {
        vec![&self.stream]
    }

    fn byte_len(&self) -> usize {
        size_of_val(self.ids.as_slice())
    }

    fn check(&self) -> Result<(), Refusal> {
        check_ids(&self.ids, 1)?;
        Refusal::check_limit("delivery_count", self.delivery_count.unwrap_or(0), DELIVERY_COUNT_MAX)
    }

    fn ids(&self) -> u64 {
        self.ids.len() as u64
    }

    fn ids_mut(&mut self) -> Option<&mut Vec<EntryId>> {
        Some(&mut self.ids)
    }

    fn summarize(&self, reply: &Nacked, summary: &mut Summary) {
        summary.number(reply.released);
    }

    fn apply(&self, context: &mut Context<'_>) -> Result<Nacked, Stop> {
        let rules = context.state.rule_set();
        let ignores_late = !self.force && !crate::mutant!(LateReleaseAccepted);
        let (entries, group) = context.state.keyspace.find_group_mut(&self.stream, &self.group)?;
        let mut cursor = entries.cursor(context.blocks);
        let is_unordered = group.policy().is_none_or(|policy| policy.ordering_key.is_none());
        let mut released = 0;
        for &id in &self.ids {
            let count_before = match group.pending().get(id) {
                Some(pending) if pending.consumer.is_none() && self.skip_released => continue,
                Some(pending) if pending.consumer.is_none() && self.mode == NackMode::Fatal => pending.delivery_count,
                Some(pending) if ignores_late && (rules.may_be_late)(group, pending, self.consumer.as_ref()) => {
                    continue;
                }
                Some(pending) => pending.delivery_count,
                None if self.force
                    && is_unordered
                    && group.unread().waiting(id).is_none()
                    && cursor.contains(id)? =>
                {
                    0
                }
                None => continue,
            };
            let count = self.delivery_count.unwrap_or_else(|| self.mode.count(count_before));
            (rules.fail_by_report)(group, id, count, RELEASED, self.mode.retry(), context.now_ms);
            if crate::mutant!(NackForgets) {
                group.remove_pending(id);
            }
            released += 1;
        }
        if released > 0 {
            context.state.keyspace.touch(&self.stream, context.index);
            let stream = self.stream.clone();
            let group = self.group.clone();
            context.changes.push(Change::Released { stream, group, entries: released });
        }
        Ok(Nacked { released })
    }
}

impl NackMode {
    /// When a group with a policy delivers the entry again.
    pub(super) fn retry(self) -> Retry {
        match self {
            NackMode::Silent => Retry::Now,
            NackMode::Fail => Retry::AfterBackoff,
            NackMode::Fatal => Retry::Never,
        }
    }

    /// The new delivery count.
    pub(super) fn count(self, before: u64) -> u64 {
        match self {
            NackMode::Silent => before.saturating_sub(1),
            NackMode::Fail => before,
            NackMode::Fatal => DELIVERY_COUNT_MAX,
        }
    }
}
