//! The rows of a group: a head, consumers by number, pages of pending entries, and what a policy adds.

use super::flow::turns::BucketKey;
use super::queue::{NoteKey, PolicyKey, Queue, Stage};
use super::unread::deferred_ids::DeferredIds;
use super::unread::{DeferredKey, Partition, WaitingKey};
use super::{Consumer, ConsumerKey, Group, GroupHead, GroupKey};
use crate::encoding::block::{BlockError, Blocks};
use crate::encoding::codec::DecodeError;
use crate::encoding::freeze::{BodyOwner, Piece, Rows};
use crate::encoding::row::{DeletedKey, DeletedRow, RowKind};
use crate::types::entry_id::EntryId;
use crate::types::names::GroupName;

/// The approximate size of the row of a consumer besides its name.
const CONSUMER_BYTES: u64 = 40;

impl Group {
    /// Takes the changes since the last freeze.
    pub(crate) fn freeze(&mut self, stream: u64, name: &GroupName, frozen: &mut Piece) {
        let group = self.head.incarnation;
        self.stored = true;
        self.dirty_name_bytes = 0;
        self.counted_bytes = 0;
        debug_assert!(self.newly_finished.iter().all(Vec::is_empty), "a command has not touched the stream");
        if let Some(ids) = &mut self.deferred_ids {
            self.dirty_head |= ids.stored.take_dirty_head();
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
        for &number in std::mem::take(&mut self.dirty_consumers).iter() {
            let row = self.consumers.get(&number).map(|consumer| consumer.row.clone());
            frozen.set(ConsumerKey { group, consumer: number }, row);
        }
        self.pending.freeze(group, frozen);
        if let Some(queue) = &mut self.queue {
            queue.freeze(group, frozen);
        }
    }

    fn head_row(&self) -> GroupHead {
        GroupHead { deferred_ids: self.deferred_ids.as_ref().map(|ids| Box::new(ids.head())), ..self.head.clone() }
    }

    pub(crate) fn all_rows(
        &self,
        stream: u64,
        name: &GroupName,
        blocks: &dyn Blocks,
        frozen: &mut Piece,
    ) -> Result<(), BlockError> {
        let group = self.head.incarnation;
        frozen.put(GroupKey { stream, name: name.clone() }, self.head_row());
        for (&consumer, Consumer { row, .. }) in &self.consumers {
            frozen.put(ConsumerKey { group, consumer }, row.clone());
        }
        self.pending.all_rows(group, frozen);
        if let Some(queue) = &self.queue {
            queue.all_rows(group, frozen);
        }
        self.deferred_ids.iter().try_for_each(|ids| ids.all_rows(blocks, frozen))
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
        let consumers = CONSUMER_BYTES * self.dirty_consumers.len() as u64 + self.dirty_name_bytes;
        let ids = self.deferred_ids.as_ref().map_or(0, |ids| ids.dirty_bytes());
        consumers + ids + self.pending.dirty_bytes() + self.queue.as_ref().map_or(0, |queue| queue.dirty_bytes())
    }

    /// Starts to restore with the head row; consumers and then pages are added later.
    pub(crate) fn restore(head: &[u8]) -> Result<Group, DecodeError> {
        let mut head = GroupKey::decode_value(head)?;
        let mut group = Group::new(head.incarnation, head.last_id, head.entries_read);
        group.deferred_ids = head.deferred_ids.take().map(|ids| Box::new(DeferredIds::restore(head.incarnation, *ids)));
        group.head = head;
        group.dirty_head = false;
        group.stored = true;
        Ok(group)
    }

    pub(crate) fn restore_consumer(&mut self, number: u64, row: &[u8]) -> Result<(), DecodeError> {
        let row = ConsumerKey::decode_value(row)?;
        let is_new = self.numbers.insert(row.name.clone(), number).is_none();
        if !is_new || number >= self.head.next_consumer {
            return Err(DecodeError::Malformed {
                problem: "the consumer's name or number is a duplicate, or its number was never given".to_owned(),
            });
        }
        self.consumer_name_bytes += row.name.as_bytes().len() as u64;
        self.consumers.insert(number, Consumer::new(row));
        Ok(())
    }

    /// Adds a page of pending entries from its row. All consumers must have been added before.
    pub(crate) fn restore_page(&mut self, from: EntryId, row: &[u8]) -> Result<(), DecodeError> {
        for pending in self.pending.restore_page(from, row)? {
            let problem = if pending.put_number >= self.head.next_put {
                "with a number that was never given"
            } else if pending.consumer.is_some() && self.owner(&pending).is_none() {
                "for a consumer that does not exist"
            } else {
                self.own(&pending);
                continue;
            };
            return Err(DecodeError::Malformed { problem: format!("{} is pending {problem}", pending.id) });
        }
        Ok(())
    }

    pub(crate) fn restore_policy(&mut self, row: &[u8]) -> Result<(), DecodeError> {
        self.queue = Some(Box::new(Queue::restore(PolicyKey::decode_value(row)?)));
        Ok(())
    }

    /// Adds a note from its row, after the pending entries and the policy.
    pub(crate) fn restore_note(&mut self, id: EntryId, row: &[u8]) -> Result<(), DecodeError> {
        let note = NoteKey::decode_value(row)?;
        let fits = self.pending.get(id).is_some_and(|it| it.consumer.is_some() == (note.stage == Stage::Delivered));
        let queue = self.queue_mut().filter(|_| fits);
        queue
            .ok_or_else(|| DecodeError::malformed(format!("the note of {id} contradicts the pending entries")))?
            .restore_note(id, note);
        Ok(())
    }

    /// Adds the bucket of a value from its row, after the policy.
    pub(crate) fn restore_bucket(&mut self, value: u64, row: &[u8]) -> Result<(), DecodeError> {
        let queue = self.queue_mut().ok_or_else(|| DecodeError::malformed("a bucket without a policy"))?;
        queue.index.turns.restore_bucket(value, BucketKey::decode_value(row)?);
        Ok(())
    }

    /// Adds a waiting entry from its row, after the pending entries and the policy.
    pub(crate) fn restore_waiting(&mut self, id: EntryId, row: &[u8]) -> Result<(), DecodeError> {
        if self.pending.get(id).is_some() {
            return Err(DecodeError::malformed(format!("{id} is both waiting and pending")));
        }
        self.queue.get_or_insert_default().restore_waiting(id, WaitingKey::decode_value(row)?);
        Ok(())
    }

    /// Adds a range from its row, after the waiting entries.
    pub(crate) fn restore_deferred(
        &mut self,
        DeferredKey { tenant, part, .. }: DeferredKey,
        row: &[u8],
    ) -> Result<(), DecodeError> {
        self.queue
            .get_or_insert_default()
            .unread
            .restore_deferred(Partition { tenant, part }, DeferredKey::decode_value(row)?);
        Ok(())
    }
}
