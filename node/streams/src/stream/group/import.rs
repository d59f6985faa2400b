//! Copies a group: within a state, or to another one in steps for [`Import`](crate::Import).

use minicbor::{Decode, Encode};

use super::Group;
use super::consumers::ConsumerRow;
use super::head::GroupHead;
use super::limits::PolicyRow;
use super::note::{Note, Replay, Stage};
use super::pending::Pending;
use super::policy::{Class, Policy};
use super::position::rewind_state::Rewinds;
use super::unread::{DeferredRange, Partition, Waiting};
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
            Member::Consumer(row) => row.name().as_bytes().len(),
            Member::Waiting(..) | Member::Deferred(..) => 0,
            Member::Pending(_, owner, note) => {
                owner.as_ref().map_or(0, |name| name.as_bytes().len())
                    + note.as_ref().map_or(0, |note| note.stored_bytes() as usize)
            }
        }
    }
}

impl Group {
    /// A new group with the same position, consumers and pending entries, but without a policy. Its position is before the
    /// entries that the rules of 0.4.0 have deferred, so that it loses none. The entries that this group replays are unread
    /// in the copy.
    pub(crate) fn copy(&self, incarnation: u64, first_token: u64) -> Group {
        let last_id = if self.unread().is_empty() { self.unread_after() } else { self.position.last_id() };
        let entries_read = if last_id == self.position.last_id() { self.position.entries_read() } else { None };
        let head = GroupHead { incarnation, last_id, entries_read, trimmed_unread: None, ..self.position.to_head() };
        let mut copy = Group::from_head(head.with_tokens_from(first_token));
        copy.copy_unread_of(self);
        self.consumers.rows().for_each(|(_, row)| copy.consumers.import(row));
        for pending in self.pending.in_order().filter(|pending| !self.queue.replays(pending.id)) {
            match self.consumers.owner_name(pending).and_then(|name| copy.consumers.number(name)) {
                Some(owner) => copy.give(pending.id, owner, pending.delivered_ms, pending.delivery_count),
                None => copy.release(pending.id, pending.delivery_count),
            }
        }
        copy
    }

    /// Gives a new group the unread entries of another, as if its policy had been removed.
    fn copy_unread_of(&mut self, source: &Group) {
        for id in source.queue.replayed_ids() {
            if source.queue.note(id).and_then(|note| note.replay) == Some(Replay::Reached) {
                self.queue.add_waiting(id, Class::default(), Partition::of(Class::default()));
            }
        }
        let unread = source.unread();
        for (&id, &waiting) in unread.all_waiting() {
            self.make_waiting(id, Waiting { key: None, place: None, is_held: false, ..waiting });
        }
        unread.ranges().for_each(|(partition, range)| self.set_deferred_range(partition, range));
        if self.has_deferred() {
            self.queue.unread_mut().set_deferred_by(unread.deferred_by().or(source.policy()).cloned());
        }
    }

    pub(crate) fn export(&self) -> ExportedGroup {
        let GroupHead { last_id, entries_read, read_ranges, deferred_by, rewinds, .. } = self.head_row();
        let (is_paused, next_token, policy) =
            (self.limits.is_paused(), self.pending.next_token(), self.limits.export());
        ExportedGroup { last_id, entries_read, is_paused, next_token, policy, read_ranges, deferred_by, rewinds }
    }

    /// The consumers, the unread entries, and the pending entries in the order of their deliveries.
    pub(crate) fn export_members(&self) -> impl Iterator<Item = Member> {
        let consumers = self.consumers.rows().map(|(_, row)| Member::Consumer(row.clone()));
        let waiting = self.unread().all_waiting().iter().map(|(id, waiting)| Member::Waiting(*id, *waiting));
        let deferred = self.unread().ranges().map(|(partition, range)| Member::Deferred(partition, range));
        consumers.chain(waiting).chain(deferred).chain(self.pending.in_order().map(|pending| {
            Member::Pending(*pending, self.consumers.owner_name(pending).cloned(), self.queue.note(pending.id).cloned())
        }))
    }

    /// The group issues no delivery token below `first_token`.
    pub(crate) fn import(incarnation: u64, exported: ExportedGroup, first_token: u64) -> Group {
        let ExportedGroup { last_id, entries_read, is_paused, next_token, policy, read_ranges, deferred_by, rewinds } =
            exported;
        let head =
            GroupHead { incarnation, last_id, entries_read, read_ranges, deferred_by, rewinds, ..GroupHead::default() };
        let mut group = Group::from_head(head.with_tokens_from(next_token.max(first_token)));
        group.limits.set_paused(is_paused);
        if let Some(row) = policy {
            group.limits.import(row);
            group.queue.set_tenant_limit(group.policy().and_then(|policy| policy.max_in_flight_per_tenant));
        }
        group
    }

    /// Adds the pending entries of an earlier state of this group, and takes `policy` if it has none. Its own deliveries keep their
    /// tokens.
    pub(crate) fn absorb(&mut self, earlier: &Group, policy: Option<&Policy>, now_ms: u64) -> Result<(), Refusal> {
        self.limits.set_paused(self.limits.is_paused() || earlier.limits.is_paused());
        if let Some(policy) = policy.filter(|_| self.policy().is_none()) {
            // The entries in flight were delivered without an order, and hold no other entry back.
            self.change_policy(Some(&Policy { ordering_key: None, ..policy.clone() }), now_ms)?;
            self.keep_partitions(policy);
            self.limits.set_policy(Some(policy));
        }
        earlier.pending.iter_from(EntryId::MIN).for_each(|pending| self.copy_pending(earlier, pending));
        Ok(())
    }

    /// Adds a pending entry of another state of this group, unless it is pending here.
    pub(crate) fn copy_pending(&mut self, other: &Group, pending: &Pending) {
        if self.pending.get(pending.id).is_some() {
            return;
        }
        self.queue.forget_waiting(pending.id);
        let owner = other.consumers.owner_name(pending).cloned();
        let plain = || Note { stage: if owner.is_some() { Stage::Delivered } else { Stage::Ready }, ..Note::default() };
        let mut note = other.queue.note(pending.id).cloned().unwrap_or_else(plain);
        note.replay = None;
        // Exactly one entry of each ordering key is not held.
        match (note.key.is_some_and(|key| self.queue.has_key(key)), note.stage) {
            (true, Stage::Delivered | Stage::Dead) => note.key = None,
            (true, _) => note.stage = Stage::Held,
            (false, Stage::Held) => note.stage = Stage::Ready,
            (false, _) => {}
        }
        self.import_member(Member::Pending(*pending, owner, Some(note)));
    }

    pub(crate) fn import_member(&mut self, member: Member) {
        match member {
            Member::Consumer(row) => self.consumers.import(&row),
            Member::Waiting(id, waiting) => _ = self.queue.set_waiting(id, Some(waiting)),
            Member::Deferred(partition, range) => self.set_deferred_range(partition, range),
            Member::Pending(Pending { id, delivered_ms, delivery_count, .. }, owner, note) => {
                match &owner {
                    Some(name) => {
                        let (number, _) = self.consumers.create(name, delivered_ms);
                        self.give(id, number, delivered_ms, delivery_count);
                    }
                    None => self.release(id, delivery_count),
                }
                if self.policy().is_some() {
                    self.queue.set_note(id, note.filter(|note| owner.is_some() == (note.stage == Stage::Delivered)));
                }
            }
        }
    }
}
