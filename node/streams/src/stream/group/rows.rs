//! The rows of a group: a head, consumers by number, pages of pending entries, and what a policy adds.

use super::head::GroupHead;
use super::limits::PolicyKey;
use super::note::{NoteKey, Stage};
use super::turns::BucketKey;
use super::unread::{DeferredKey, Partition, WaitingKey};
use super::{ConsumerKey, Group, GroupKey};
use crate::encoding::block::{BlockError, Blocks};
use crate::encoding::codec::DecodeError;
use crate::encoding::freeze::{BodyOwner, Piece, Rows};
use crate::encoding::row::{DeletedKey, DeletedRow, RowKind};
use crate::types::entry_id::EntryId;
use crate::types::names::GroupName;

impl Group {
    /// Takes the changes since the last freeze.
    pub(crate) fn freeze(&mut self, stream: u64, name: &GroupName, frozen: &mut Piece) {
        let group = self.incarnation;
        self.stored = true;
        self.counted_bytes = 0;
        debug_assert!(self.newly_finished.iter().all(Vec::is_empty), "a command has not touched the stream");
        self.dirty_head |=
            self.position.take_dirty_head() | self.consumers.take_dirty_head() | self.limits.take_dirty_head();
        self.dirty_head |= self.queue.existing_unread_mut().is_some_and(|unread| unread.take_dirty_head());
        if let Some(ids) = self.deferred_ids_mut() {
            let earlier = frozen.bodies.len();
            ids.freeze(frozen);
            let owner = || Some(Box::new(BodyOwner::DeferredIds(stream, name.clone())));
            frozen.bodies.iter_mut().skip(earlier).for_each(|body| body.owner = owner());
        }
        if std::mem::take(&mut self.dirty_head) {
            let mut head = self.head_row();
            if crate::mutant!(GroupPositionNotStored) {
                head.last_id = EntryId::MIN;
            }
            frozen.put(GroupKey { stream, name: name.clone() }, head);
        }
        self.consumers.freeze(group, frozen);
        self.pending.freeze(group, frozen);
        self.limits.freeze(group, frozen);
        self.queue.freeze(group, frozen);
    }

    pub(super) fn head_row(&self) -> GroupHead {
        GroupHead {
            incarnation: self.incarnation,
            next_consumer: self.consumers.next_number(),
            next_put: self.pending.next_token(),
            paused: self.limits.is_paused(),
            deferred_by: self.unread().deferred_by().cloned().map(Box::new),
            deferred_ids: self.unread().ids().map(|ids| Box::new(ids.head())),
            ..self.position.to_head()
        }
    }

    pub(crate) fn all_rows(
        &self,
        stream: u64,
        name: &GroupName,
        blocks: &dyn Blocks,
        frozen: &mut Piece,
    ) -> Result<(), BlockError> {
        let group = self.incarnation;
        frozen.put(GroupKey { stream, name: name.clone() }, self.head_row());
        for (consumer, row) in self.consumers.rows() {
            frozen.put(ConsumerKey { group, consumer }, row.clone());
        }
        self.pending.all_rows(group, frozen);
        self.limits.all_rows(group, frozen);
        self.queue.all_rows(group, frozen);
        self.unread().ids().iter().try_for_each(|ids| ids.all_rows(blocks, frozen))
    }

    /// Deletes the head of a deleted group, and marks its other rows as garbage.
    pub(crate) fn delete_rows(&self, key: &GroupKey, rows: &mut Rows) {
        if self.stored {
            rows.delete(key.encode());
        }
        self.mark_as_garbage(rows);
    }

    /// Marks the consumers and pending entries of a deleted group as garbage.
    pub(crate) fn mark_as_garbage(&self, rows: &mut Rows) {
        if self.stored {
            rows.put(&DeletedKey { incarnation: self.incarnation() }, &DeletedRow {});
        }
    }

    /// The approximate size of the rows that the next freeze takes, without the head.
    pub(crate) fn dirty_bytes(&self) -> u64 {
        self.consumers.dirty_bytes() + self.pending.dirty_bytes() + self.limits.dirty_bytes() + self.queue.dirty_bytes()
    }

    /// Starts to restore with the head row; consumers and then pages are added later.
    pub(crate) fn restore(head: &[u8]) -> Result<Group, DecodeError> {
        Ok(Group { dirty_head: false, stored: true, ..Group::from_head(GroupKey::decode_value(head)?) })
    }

    /// Adds a page of pending entries from its row. All consumers must have been added before.
    pub(crate) fn restore_page(&mut self, from: EntryId, row: &[u8]) -> Result<(), DecodeError> {
        for pending in self.pending.restore_page(from, row)? {
            if pending.consumer.is_some_and(|number| self.consumers.get(number).is_none()) {
                let problem = format!("{} is pending for a consumer that does not exist", pending.id);
                return Err(DecodeError::malformed(problem));
            }
            self.consumers.own(&pending);
        }
        Ok(())
    }

    pub(crate) fn restore_policy(&mut self, row: &[u8]) -> Result<(), DecodeError> {
        self.limits.restore(PolicyKey::decode_value(row)?);
        self.queue.set_tenant_limit(self.policy().and_then(|policy| policy.max_in_flight_per_tenant));
        Ok(())
    }

    /// Adds a note from its row, after the pending entries and the policy.
    pub(crate) fn restore_note(&mut self, id: EntryId, row: &[u8]) -> Result<(), DecodeError> {
        let note = NoteKey::decode_value(row)?;
        let fits = self.pending.get(id).is_some_and(|it| it.consumer.is_some() == (note.stage == Stage::Delivered));
        if !fits || self.policy().is_none() {
            return Err(DecodeError::malformed(format!("the note of {id} contradicts the pending entries")));
        }
        self.queue.restore_note(id, note);
        Ok(())
    }

    /// Adds the bucket of a value from its row, after the policy.
    pub(crate) fn restore_bucket(&mut self, value: u64, row: &[u8]) -> Result<(), DecodeError> {
        self.policy().ok_or_else(|| DecodeError::malformed("a bucket without a policy"))?;
        self.queue.turns_mut().restore_bucket(value, BucketKey::decode_value(row)?);
        Ok(())
    }

    /// Adds a waiting entry from its row, after the pending entries and the policy.
    pub(crate) fn restore_waiting(&mut self, id: EntryId, row: &[u8]) -> Result<(), DecodeError> {
        if self.pending.get(id).is_some() {
            return Err(DecodeError::malformed(format!("{id} is both waiting and pending")));
        }
        self.queue.restore_waiting(id, WaitingKey::decode_value(row)?);
        Ok(())
    }

    /// Adds a range from its row, after the waiting entries.
    pub(crate) fn restore_deferred(&mut self, key: DeferredKey, row: &[u8]) -> Result<(), DecodeError> {
        let partition = Partition { tenant: key.tenant, part: key.part };
        self.queue.unread_mut().restore_deferred(partition, DeferredKey::decode_value(row)?);
        Ok(())
    }
}
