//! Copies a group from one state to another in steps, for [`Import`](crate::Import).

use minicbor::{Decode, Encode};

use super::flow::state::Flow;
use super::pending::Pending;
use super::policy::Policy;
use super::queue::{Note, PolicyRow, Stage};
use super::unread::rewind_state::Rewinds;
use super::unread::{DeferredRange, Partition, Waiting};
use super::{ConsumerRow, Group};
use crate::encoding::tracked::RowValue;
use crate::types::entry_id::EntryId;
use crate::types::id_ranges::IdRanges;
use crate::types::names::ConsumerName;
use crate::types::refusal::Refusal;

/// A group without its consumers and pending entries.
#[derive(Debug, Encode, Decode)]
pub(crate) struct ExportedGroup {
    #[n(0)]
    last_id: EntryId,
    #[n(1)]
    entries_read: Option<u64>,
    #[n(2)]
    is_paused: bool,
    #[n(3)]
    next_token: u64,
    /// It has no lease and no dead-letter stream, so that no timer removes pending entries before all have arrived.
    #[n(4)]
    policy: Option<PolicyRow>,
    #[n(5)]
    read_ranges: Option<IdRanges>,
    #[n(6)]
    deferred_by: Option<Box<Policy>>,
    #[n(7)]
    rewinds: Option<Rewinds>,
}

/// A consumer, a pending entry with its owner and its note, or unread entries.
#[derive(Debug, Encode, Decode)]
pub(crate) enum Member {
    #[n(0)]
    Consumer(#[n(0)] ConsumerRow),
    #[n(1)]
    Pending(#[n(0)] Pending, #[n(1)] Option<ConsumerName>, #[n(2)] Option<Note>),
    #[n(2)]
    Waiting(#[n(0)] EntryId, #[n(1)] Waiting),
    #[n(3)]
    Deferred(#[n(0)] Partition, #[n(1)] DeferredRange),
}

impl Member {
    /// The approximate size of its names and fields.
    pub(crate) fn byte_len(&self) -> usize {
        match self {
            Member::Consumer(row) => row.name.as_bytes().len(),
            Member::Waiting(..) | Member::Deferred(..) => 0,
            Member::Pending(_, owner, note) => {
                owner.as_ref().map_or(0, |name| name.as_bytes().len())
                    + note.as_ref().map_or(0, |note| note.stored_bytes() as usize)
            }
        }
    }
}

impl Group {
    pub(crate) fn export(&self) -> ExportedGroup {
        let policy = self.queue().and_then(|queue| queue.row()).cloned().map(|row| PolicyRow {
            policy: Policy { lease_ms: None, dead_letter_stream: None, ..row.policy },
            // The consumers get other numbers.
            flow: row.flow.map(|flow| Flow { deleted_consumers: None, leases_last_until_ms: None, ..flow }),
            ..row
        });
        ExportedGroup {
            last_id: self.last_id(),
            entries_read: self.entries_read(),
            is_paused: self.is_paused(),
            next_token: self.next_token(),
            policy,
            read_ranges: self.head.read_ranges.clone(),
            deferred_by: self.head.deferred_by.clone(),
            rewinds: self.head.rewinds.clone(),
        }
    }

    /// The consumers, the unread entries, and the pending entries in the order of their deliveries.
    pub(crate) fn export_members(&self) -> impl Iterator<Item = Member> {
        let consumers = self.consumers.values().map(|consumer| Member::Consumer(consumer.row.clone()));
        let unread = self.unread().into_iter().flat_map(|unread| {
            let waiting = unread.waiting().iter().map(|(id, waiting)| Member::Waiting(*id, *waiting));
            waiting.chain(unread.ranges().map(|(partition, range)| Member::Deferred(partition, range)))
        });
        consumers.chain(unread).chain(self.pending.in_order().map(|pending| {
            let note = self.queue().and_then(|queue| queue.note(pending.id));
            Member::Pending(*pending, self.owner_name(pending).cloned(), note.cloned())
        }))
    }

    pub(crate) fn import(incarnation: u64, exported: ExportedGroup) -> Group {
        let ExportedGroup { last_id, entries_read, is_paused, next_token, policy, read_ranges, deferred_by, rewinds } =
            exported;
        let mut group = Group::new(incarnation, last_id, entries_read).with_tokens_from(next_token);
        group.head.read_ranges = read_ranges;
        group.head.deferred_by = deferred_by;
        group.head.rewinds = rewinds;
        group.set_paused(is_paused);
        if policy.is_some() {
            let queue = group.queue.get_or_insert_default();
            *queue.row_mut() = policy;
            queue.update_tenant_limit();
        }
        group
    }

    /// Adds the pending entries of an earlier state of this group, and takes `policy` if it has none. Its own deliveries keep their
    /// tokens.
    pub(crate) fn absorb(&mut self, earlier: &Group, policy: Option<&Policy>, now_ms: u64) -> Result<(), Refusal> {
        self.set_paused(self.is_paused() || earlier.is_paused());
        if let Some(policy) = policy.filter(|_| self.policy().is_none()) {
            // The entries in flight were delivered without an order, and hold no other entry back.
            self.change_policy(Some(&Policy { ordering_key: None, ..policy.clone() }), now_ms)?;
            self.keep_partitions(policy);
            if let Some(row) = self.queue_mut().and_then(|queue| queue.row_mut().as_mut()) {
                row.policy = policy.clone();
            }
        }
        earlier.pending.iter_from(EntryId::MIN).for_each(|pending| self.copy_pending(earlier, pending));
        Ok(())
    }

    /// Adds a pending entry of another state of this group, unless it is pending here.
    pub(crate) fn copy_pending(&mut self, other: &Group, pending: &Pending) {
        if self.pending.get(pending.id).is_some() {
            return;
        }
        self.forget_waiting(pending.id);
        let owner = other.owner_name(pending).cloned();
        let plain = || Note { stage: if owner.is_some() { Stage::Delivered } else { Stage::Ready }, ..Note::default() };
        let mut note = other.queue().and_then(|queue| queue.note(pending.id)).cloned().unwrap_or_else(plain);
        note.replay = None;
        // Exactly one entry of each ordering key is not held.
        match (note.key.is_some_and(|key| self.has_key(key)), note.stage) {
            (true, Stage::Delivered | Stage::Dead) => note.key = None,
            (true, _) => note.stage = Stage::Held,
            (false, Stage::Held) => note.stage = Stage::Ready,
            (false, _) => {}
        }
        self.import_member(Member::Pending(*pending, owner, Some(note)));
    }

    pub(crate) fn import_member(&mut self, member: Member) {
        match member {
            Member::Consumer(ConsumerRow { name, seen_ms, active_ms, lost_before: _ }) => {
                let (number, _) = self.create_consumer(&name, seen_ms);
                if let Some(active_ms) = active_ms {
                    self.active(number, active_ms);
                }
            }
            Member::Waiting(id, waiting) => _ = self.queue.get_or_insert_default().set_waiting(id, Some(waiting)),
            Member::Deferred(partition, range) => self.set_deferred_range(partition, range),
            Member::Pending(Pending { id, delivered_ms, delivery_count, .. }, owner, note) => {
                match &owner {
                    Some(name) => {
                        let (number, _) = self.create_consumer(name, delivered_ms);
                        self.give(id, number, delivered_ms, delivery_count);
                    }
                    None => self.release(id, delivery_count),
                }
                if let Some(queue) = self.queue_mut() {
                    queue.set_note(id, note.filter(|note| owner.is_some() == (note.stage == Stage::Delivered)));
                }
            }
        }
    }
}
