//! Copies a group from one state to another in steps, for [`Import`](crate::Import).

use minicbor::{Decode, Encode};

use super::pending::Pending;
use super::policy::Policy;
use super::queue::{Note, PolicyRow, Stage};
use super::{ConsumerRow, Group};
use crate::encoding::tracked::RowValue;
use crate::types::entry_id::EntryId;
use crate::types::names::ConsumerName;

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
}

/// A consumer, or a pending entry with its owner and its note.
#[derive(Debug, Encode, Decode)]
pub(crate) enum Member {
    #[n(0)]
    Consumer(#[n(0)] ConsumerRow),
    #[n(1)]
    Pending(#[n(0)] Pending, #[n(1)] Option<ConsumerName>, #[n(2)] Option<Note>),
}

impl Member {
    /// The approximate size of its names and fields.
    pub(crate) fn byte_len(&self) -> usize {
        match self {
            Member::Consumer(row) => row.name.as_bytes().len(),
            Member::Pending(_, owner, note) => {
                owner.as_ref().map_or(0, |name| name.as_bytes().len())
                    + note.as_ref().map_or(0, |note| note.stored_bytes() as usize)
            }
        }
    }
}

impl Group {
    pub(crate) fn export(&self) -> ExportedGroup {
        let policy = self
            .queue()
            .and_then(|queue| queue.row())
            .cloned()
            .map(|row| PolicyRow { policy: Policy { lease_ms: None, dead_letter_stream: None, ..row.policy }, ..row });
        ExportedGroup {
            last_id: self.last_id(),
            entries_read: self.entries_read(),
            is_paused: self.is_paused(),
            next_token: self.next_token(),
            policy,
        }
    }

    /// The consumers, and then the pending entries in the order of their deliveries.
    pub(crate) fn export_members(&self) -> impl Iterator<Item = Member> {
        let consumers = self.consumers.values().map(|consumer| Member::Consumer(consumer.row.clone()));
        consumers.chain(self.pending.in_order().map(|pending| {
            let note = self.queue().and_then(|queue| queue.note(pending.id));
            Member::Pending(*pending, self.owner_name(pending).cloned(), note.cloned())
        }))
    }

    pub(crate) fn import(incarnation: u64, exported: ExportedGroup) -> Group {
        let ExportedGroup { last_id, entries_read, is_paused, next_token, policy } = exported;
        let mut group = Group::new(incarnation, last_id, entries_read).with_tokens_from(next_token);
        group.set_paused(is_paused);
        if policy.is_some() {
            *group.queue.get_or_insert_default().row_mut() = policy;
        }
        group
    }

    pub(crate) fn import_member(&mut self, member: Member) {
        match member {
            Member::Consumer(ConsumerRow { name, seen_ms, active_ms }) => {
                let (number, _) = self.create_consumer(&name, seen_ms);
                if let Some(active_ms) = active_ms {
                    self.active(number, active_ms);
                }
            }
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
