//! How a group keeps the [pages of its deferred ids](super::deferred_ids) complete.

use super::deferred_ids::DeferredIds;
use super::{DeferredRange, Partition, Unread};
use crate::encoding::block::{BlockError, Blocks};
use crate::stream::group::Group;
use crate::types::entry_id::EntryId;

impl Group {
    /// The pages of ids have all deferred entries up to this id. That is [`EntryId::MAX`], unless the group was copied or imported, has a
    /// new filter, or has deferred entries before 0.6.0. Its reads then rebuild the pages.
    pub(crate) fn listed_up_to(&self) -> EntryId {
        match &self.deferred_ids {
            _ if self.unread().is_none_or(|unread| unread.deferred().is_empty()) => EntryId::MAX,
            Some(ids) => ids.listed_up_to,
            None => EntryId::MIN,
        }
    }

    /// Returns true if the group has begun to list its deferred entries.
    pub(crate) fn lists_deferred(&self) -> bool {
        self.deferred_ids.as_ref().is_some_and(|ids| ids.listed_up_to != EntryId::MIN)
    }

    /// The id after which the next read continues to rebuild the pages; `None` if they are complete.
    pub(crate) fn rebuild_after(&self) -> Option<EntryId> {
        let listed_up_to = Some(self.listed_up_to()).filter(|id| *id != EntryId::MAX)?;
        let (_, first) = self.unread()?.ranges().next()?;
        Some(listed_up_to.max(first.after))
    }

    /// Extends each range as far as its next entry would, so that the pages get all entries in it. With a wider filter, there are some
    /// after its present end. `last_id` is that of the stream.
    pub(crate) fn begin_rebuild(&mut self, last_id: EntryId) {
        for (partition, range) in self.unread().into_iter().flat_map(Unread::ranges).collect::<Vec<_>>() {
            let end = match self.deferred_range(partition.whole_tenant()) {
                Some(of_tenant) if !partition.is_whole_tenant() => of_tenant.after,
                _ => self.last_id().min(last_id),
            };
            self.set_deferred_range(partition, DeferredRange { last: end.max(range.last), recounted: None, ..range });
        }
    }

    pub(crate) fn set_listed_up_to(&mut self, id: EntryId) -> &mut DeferredIds {
        let group = self.head.incarnation;
        let lists = self.deferred_ids.get_or_insert_with(|| Box::new(DeferredIds::new(group)));
        self.dirty_head |= std::mem::replace(&mut lists.listed_up_to, id) != id;
        lists
    }

    /// Adds ascending ids to the list of a partition.
    pub(crate) fn list_deferred(&mut self, partition: Partition, ids: &[EntryId], listed_up_to: EntryId) {
        self.set_listed_up_to(listed_up_to).extend(partition, ids);
    }

    /// See [`DeferredIds::next_ids`].
    pub(crate) fn next_deferred_ids(
        &mut self,
        partition: Partition,
        after: EntryId,
        blocks: &dyn Blocks,
    ) -> Result<Vec<EntryId>, BlockError> {
        self.deferred_ids.as_mut().map_or(Ok(Vec::new()), |ids| ids.next_ids(partition, after, blocks))
    }

    /// Must be called if the ranges may have got other entries than those in the lists.
    pub(crate) fn forget_deferred_ids(&mut self) {
        if let Some(ids) = &mut self.deferred_ids {
            ids.clear();
            self.dirty_head = true;
        }
    }

    /// The lists, for a checkpoint or a restart. `None` if the group has another incarnation.
    pub(crate) fn deferred_ids_mut(&mut self, incarnation: u64) -> Option<&mut DeferredIds> {
        if self.head.incarnation == incarnation { self.deferred_ids.as_deref_mut() } else { None }
    }
}
