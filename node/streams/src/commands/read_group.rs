mod by_policy;
mod look_ahead;
mod refill;
mod scan;

use std::ops::Bound::{Excluded, Unbounded};

use minicbor::{Decode, Encode};

pub(super) use self::look_ahead::look_ahead;
use super::common::apply::{Apply, Context, Stop};
use crate::encoding::block::{BlockError, Blocks};
use crate::encoding::digest::Summary;
use crate::limits::{COUNT_MAX, DELIVERY_COUNT_MAX, GROUP_READ_STREAMS_MAX};
use crate::stream::entries::Entries;
use crate::stream::group::Group;
use crate::types::budget::Budget;
use crate::types::entry_id::EntryId;
use crate::types::names::{ConsumerName, GroupName, StreamName};
use crate::types::refusal::Refusal;
use crate::types::rules::Rules;
use crate::types::segment::SegmentRef;

/// Delivers new entries to a consumer, or returns its own pending entries again (XREADGROUP).
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct ReadGroup {
    /// Must exist on every stream of the command.
    #[n(0)]
    pub group: GroupName,
    /// A missing consumer is created, even if nothing is delivered.
    #[n(1)]
    pub consumer: ConsumerName,
    /// 1 to [`GROUP_READ_STREAMS_MAX`] streams; can contain the same one several times.
    #[n(2)]
    pub streams: Vec<GroupRead>,
    /// Maximum number of entries per stream, including claimed ones: 1 to [`COUNT_MAX`]. 0: [`COUNT_MAX`].
    #[n(3)]
    pub count: u32,
    /// New entries do not become pending (NOACK). Claimed ones stay pending. With a policy, only an entry that is
    /// no longer in the stream stays pending.
    #[n(4)]
    pub no_ack: bool,
    /// Maximum packed bytes of all entries together, although at least one is delivered (MAXSIZE). In each stream, the
    /// first pending and the first new entry that does not fit is not delivered, and neither are those after it.
    /// Deleted entries count as 0 bytes. 0: no limit.
    #[n(5)]
    pub bytes_max: u64,
    /// Maximum number of entries of all streams together, in the order of the streams (MAXCOUNT): not smaller than
    /// `count`. 0: no limit.
    #[n(6)]
    pub total_max: u32,
    /// Before new entries, deliver pending entries of any consumer whose last delivery is at least this many
    /// milliseconds ago, and released ones (CLAIM). Deleted entries are skipped and stay pending; at most
    /// `CLAIM_SCAN_MAX` entries are examined. `None`: new entries only. Applies to streams with
    /// [`GroupReadFrom::New`].
    #[n(7)]
    pub claim_min_idle_ms: Option<u64>,
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Delivered {
    /// For each stream of the command, in the same order.
    #[n(0)]
    pub streams: Vec<Delivery>,
    /// The reply has reached a limit, and there are more entries to deliver.
    #[n(1)]
    pub more: bool,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct Delivery {
    /// Claimed and retried entries first, then new ones.
    #[n(0)]
    pub ids: Vec<EntryId>,
    /// The previous states of the claimed and retried entries, which are the first of `ids`.
    #[n(1)]
    pub claimed: Vec<Redelivery>,
    /// For new entries of a group with a policy: the token of the first delivery. Each further one has the next number. See
    /// [`Settlement::token`](crate::Settlement::token).
    #[n(2)]
    pub first_token: Option<u64>,
    /// `Some(true)`: the only entry may have crashed its last consumer, so it should not be processed together with others.
    #[n(3)]
    pub is_suspect: Option<bool>,
}

/// The state of a pending entry before it was delivered again.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct Redelivery {
    /// Milliseconds since the previous delivery; since the Unix epoch if the entry was released.
    #[n(0)]
    pub idle_ms: u64,
    /// Number of previous deliveries.
    #[n(1)]
    pub delivery_count: u64,
}

impl Delivered {
    /// Whether no stream had an entry to deliver.
    pub fn is_empty(&self) -> bool {
        self.streams.iter().all(|delivery| delivery.ids.is_empty())
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct GroupRead {
    #[n(0)]
    pub stream: StreamName,
    #[n(1)]
    pub from: GroupReadFrom,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub enum GroupReadFrom {
    /// Entries that were never delivered to the group (`>`).
    #[n(0)]
    New,
    /// The consumer's own pending entries with greater ids.
    #[n(1)]
    PendingAfter(#[n(0)] EntryId),
}

/// Why a read has delivered nothing although the group has entries.
#[derive(Default)]
struct Obstacles {
    /// It has ended in a long run of entries that it does not deliver, so it must be repeated.
    is_unfinished: bool,
    /// It needs this segment.
    missing: Option<SegmentRef>,
}

impl Obstacles {
    fn add(&mut self, is_unfinished: bool, missing: Option<SegmentRef>) {
        self.is_unfinished |= is_unfinished;
        self.missing = self.missing.or(missing);
    }
}

impl Apply for ReadGroup {
    type Reply = Delivered;

    fn keys(&self) -> Vec<&StreamName> {
        self.streams.iter().map(|read| &read.stream).collect()
    }

    fn byte_len(&self) -> usize {
        0
    }

    fn check(&self) -> Result<(), Refusal> {
        if self.streams.is_empty() {
            return Err(Refusal::invalid("streams", "at least one stream is needed"));
        }
        Refusal::check_limit("streams", self.streams.len() as u64, GROUP_READ_STREAMS_MAX as u64)?;
        Refusal::check_limit("count", self.count.into(), COUNT_MAX.into())?;
        if 0 < self.total_max && self.total_max < self.count {
            return Err(Refusal::invalid("total_max", "must not be smaller than count"));
        }
        Ok(())
    }

    fn summarize(&self, reply: &Delivered, summary: &mut Summary) {
        reply.streams.iter().for_each(|delivery| summary.ids(&delivery.ids));
    }

    fn apply(&self, context: &mut Context<'_>) -> Result<Delivered, Stop> {
        // Before any delivery: one missing group refuses the whole read.
        for GroupRead { stream, .. } in &self.streams {
            context.state.keyspace.find_group(stream, &self.group)?;
        }
        let mut budget = context.budget.narrowed(self.bytes_max, self.total_max);
        let mut streams: Vec<Delivery> = Vec::with_capacity(self.streams.len());
        let rules = context.state.rules();
        let mut has_suspect = false;
        let mut obstacles = Obstacles::default();
        for GroupRead { stream, from } in &self.streams {
            let (entries, group) = context.state.keyspace.group_to_read(stream, &self.group, rules)?;
            // Even if nothing is delivered.
            let consumer = group.seen(&self.consumer, context.now_ms);
            let reader = Reader { entries, group, consumer, now_ms: context.now_ms, blocks: context.blocks, rules };
            streams.push(match from {
                _ if reader.group.is_paused() && !crate::mutant!(PauseIgnored) => Delivery::default(),
                GroupReadFrom::New if reader.group.policy().is_some() && has_suspect => Delivery::default(),
                GroupReadFrom::New if reader.group.policy().is_some() => {
                    let delivery = reader.deliver_by_policy(self, &mut budget, &mut obstacles)?;
                    has_suspect = delivery.is_suspect.is_some();
                    delivery
                }
                GroupReadFrom::New => reader.deliver(self, &mut budget, &mut obstacles)?,
                GroupReadFrom::PendingAfter(after) => {
                    let ids = reader.repeat_pending(*after, self.count(), &mut budget)?;
                    Delivery { ids, ..Delivery::default() }
                }
            });
            let next_token = group.next_token();
            let keyspace = &mut context.state.keyspace;
            if Rules::V0_6 <= rules {
                keyspace.tokens = keyspace.tokens.max(next_token);
            }
            keyspace.touch(stream, context.index);
        }
        context.budget.settle(&budget);
        let delivered = Delivered { streams, more: budget.is_cut() || obstacles.is_unfinished };
        match obstacles.missing {
            Some(segment) if delivered.is_empty() && !obstacles.is_unfinished => {
                Err(BlockError::Offloaded(segment).into())
            }
            _ => Ok(delivered),
        }
    }

    fn delivered<'a>(&'a self, reply: &'a Delivered) -> Vec<(&'a StreamName, &'a [EntryId])> {
        self.streams
            .iter()
            .map(|read| &read.stream)
            .zip(reply.streams.iter().map(|delivery| delivery.ids.as_slice()))
            .collect()
    }
}

impl ReadGroup {
    fn count(&self) -> usize {
        if self.count == 0 { COUNT_MAX as usize } else { self.count as usize }
    }
}

/// A consumer that reads one stream.
struct Reader<'a> {
    entries: &'a Entries,
    group: &'a mut Group,
    consumer: u64,
    now_ms: u64,
    blocks: &'a dyn Blocks,
    rules: Rules,
}

impl Reader<'_> {
    /// Claims idle entries if requested, then delivers new ones.
    fn deliver(
        mut self,
        read: &ReadGroup,
        budget: &mut Budget,
        obstacles: &mut Obstacles,
    ) -> Result<Delivery, BlockError> {
        let (mut ids, claimed) = match read.claim_min_idle_ms {
            Some(min_idle_ms) => self.claim(min_idle_ms, read.count(), budget)?,
            None => (Vec::new(), Vec::new()),
        };
        if self.group.unread().is_some() {
            ids.extend(self.deliver_unread(read.count() - ids.len(), read.no_ack, budget, obstacles)?);
        }
        if self.group.unread().is_none() {
            ids.extend(self.deliver_new(read.count() - ids.len(), read.no_ack, budget)?);
        }
        let gained = !ids.is_empty() && (!read.no_ack || !claimed.is_empty());
        if gained {
            self.group.active(self.consumer, self.now_ms);
        }
        Ok(Delivery { ids, claimed, ..Delivery::default() })
    }

    /// Claims released entries and those that have been idle for long enough. Returns their ids and previous states.
    fn claim(
        &mut self,
        min_idle_ms: u64,
        count: usize,
        budget: &mut Budget,
    ) -> Result<(Vec<EntryId>, Vec<Redelivery>), BlockError> {
        let &mut Reader { entries, ref mut group, consumer, now_ms, blocks, .. } = self;
        let mut cursor = entries.cursor(blocks);
        let mut found = Vec::new();
        for pending in group.pending().in_order() {
            if found.len() == count || !pending.is_claimable(min_idle_ms, now_ms) || !budget.examine() {
                break;
            }
            let Some(entry) = cursor.get(pending.id)? else { continue };
            if !budget.admit(entry.packed_len() as u64) {
                break;
            }
            found.push(*pending);
        }
        let mut ids = Vec::with_capacity(found.len());
        let mut claimed = Vec::with_capacity(found.len());
        for pending in found {
            ids.push(pending.id);
            let delivery_count = pending.delivery_count;
            claimed.push(Redelivery { idle_ms: pending.idle_ms(now_ms), delivery_count });
            group.give(pending.id, consumer, now_ms, one_more(delivery_count));
        }
        Ok((ids, claimed))
    }

    /// Delivers entries after the group's position, and moves the position.
    fn deliver_new(&mut self, count: usize, no_ack: bool, budget: &mut Budget) -> Result<Vec<EntryId>, BlockError> {
        let &mut Reader { entries, ref mut group, consumer, now_ms, blocks, .. } = self;
        let mut ids = Vec::new();
        if count == 0 {
            return Ok(ids);
        }
        let mut last_read = None;
        let skipped = group.scan_unread(entries, group.last_id(), blocks, |group, entry| {
            if group.has_read_before_rewind(entry.id(), entry.packed()) {
                last_read = Some(entry.id());
                return budget.examine();
            }
            if !budget.admit(entry.packed_len() as u64) {
                return false;
            }
            ids.push(entry.id());
            ids.len() < count
        })?;
        for &id in &ids {
            let read = entries.counters().entries_read_after(group.entries_read(), group.last_id(), id);
            if Some(&id) != ids.last() || !crate::mutant!(DeliversTwice) {
                group.set_position(id, read);
            }
            if !no_ack {
                // An entry can already be pending if the group was moved backwards. It gets a new consumer, and its
                // delivery count starts again.
                group.give(id, consumer, now_ms, 1);
            } else {
                group.note_finished(id, id);
            }
        }
        group.move_past_skipped(skipped.max(last_read));
        if ids.len() == count && crate::mutant!(PositionSkips) {
            group.set_position(entries.counters().last_id, group.entries_read());
        }
        Ok(ids)
    }

    /// Returns the consumer's own pending entries again. Deleted entries are included, but their deliveries are not
    /// counted.
    fn repeat_pending(self, after: EntryId, count: usize, budget: &mut Budget) -> Result<Vec<EntryId>, BlockError> {
        let Reader { entries, group, consumer, now_ms, blocks, rules } = self;
        let Some(owner) = group.consumer(consumer) else { return Ok(Vec::new()) };
        let mut cursor = entries.cursor(blocks);
        let mut ids = Vec::new();
        let mut live = Vec::new();
        let mut exhausted = Vec::new();
        for &id in owner.pending().range((Excluded(after), Unbounded)) {
            if ids.len() == count {
                break;
            }
            let counted = group.pending().get(id).copied().filter(|pending| {
                rules < Rules::V0_4 || group.counts_repetition(pending, now_ms) || crate::mutant!(RepetitionCounts)
            });
            if group.policy().zip(counted).is_some_and(|(policy, it)| policy.is_exhausted(it.delivery_count)) {
                if !budget.examine() {
                    break;
                }
                exhausted.push(id);
                continue;
            }
            let packed_len = group.packed_len(id, &mut cursor)?;
            if !budget.admit(packed_len.unwrap_or(0)) {
                break;
            }
            ids.push(id);
            if packed_len.is_some() {
                live.extend(counted);
            }
        }
        for id in exhausted {
            group.give_up_if_exhausted(id, now_ms);
        }
        for pending in live {
            group.give(pending.id, consumer, now_ms, one_more(pending.delivery_count));
        }
        Ok(ids)
    }
}

fn one_more(delivery_count: u64) -> u64 {
    delivery_count.saturating_add(1).min(DELIVERY_COUNT_MAX)
}

#[cfg(test)]
mod tests;
