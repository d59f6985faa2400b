//! Passes the changes of the key space to checkpoints.

use std::sync::Arc;

use super::{Keyspace, Objects, object_mut};
use crate::encoding::block::{Block, BlockError, Blocks};
use crate::encoding::freeze::{BodyOwner, Deleted, Frozen, FrozenBody, Piece, Rows};
use crate::types::cow_map::CowMap;

impl Deleted for CowMap<usize, Objects> {
    fn delete_rows(self, rows: &mut Rows) {
        self.values().flat_map(Objects::values).for_each(|object| object.delete_rows(rows));
    }
}

impl Keyspace {
    /// Dirty bytes since the last freeze, besides the size of the commands.
    pub(crate) fn dirty_bytes(&self) -> u64 {
        self.changes.dirty_bytes + self.values.dirty_bytes() + self.deleted_memory_bytes()
    }

    /// The memory of deleted and replaced data that the next checkpoint frees, and does not write.
    pub(crate) fn deleted_memory_bytes(&self) -> u64 {
        self.changes.deleted_bytes + self.values.obsolete_bytes()
    }

    /// See [`crate::State::freed_bytes_max`].
    pub(crate) fn freed_bytes_max(&self) -> u64 {
        self.changes.earlier_bytes
    }

    /// See [`crate::State::freed_bytes`].
    pub(crate) fn freed_bytes(&self) -> u64 {
        let changed = self.changes.dirty.iter().filter_map(|incarnation| self.objects.get(incarnation));
        self.changes.earlier_bytes.saturating_sub(changed.map(|object| object.freeable_bytes()).sum())
    }

    /// See [`crate::State::begin_freeze`].
    pub(crate) fn begin_freeze(&mut self, mut piece: Piece) {
        self.continue_freeze(usize::MAX);
        piece.delete(std::mem::take(&mut self.gone));
        self.defaults.freeze(&mut piece);
        self.values.quotas.freeze(&mut piece);
        self.values.begin_freeze(&mut piece);
        self.gone_unscheduled = 0;
        self.changes.taken.push(piece);
        self.changes.freeze += 1;
        self.changes.awaiting = std::mem::take(&mut self.changes.dirty);
        self.changes.dirty_bytes = 0;
        self.changes.deleted_bytes = 0;
        self.changes.earlier_bytes = 0;
    }

    /// See [`crate::State::continue_freeze`].
    pub(crate) fn continue_freeze(&mut self, keys_max: usize) -> Option<Frozen> {
        let deleted_together: Vec<_> = self.gone.iter().filter(|(_, gone)| 1 < gone.len()).map(|(at, _)| *at).collect();
        let mut piece = Piece::default();
        for _ in 0..keys_max {
            let Some(incarnation) = self.changes.awaiting.pop_first() else { break };
            // An object that was deleted during the freeze is as it was when the freeze started, or was taken before.
            let has_it = |at: &&usize| self.gone.get(at).is_some_and(|gone| gone.contains_key(&incarnation));
            let deleted = deleted_together.iter().find(has_it).and_then(|at| self.gone.get_mut(at));
            if let Some(object) = object_mut(deleted.unwrap_or(&mut self.objects), incarnation)
                && self.changes.awaits(object)
            {
                object.freeze(&mut piece);
            }
        }
        self.changes.taken.push(piece);
        self.changes.awaiting.is_empty().then(|| self.changes.taken.finish())
    }

    /// See [`crate::State::thaw`].
    pub(crate) fn thaw(&mut self, body: &FrozenBody) -> Option<Arc<Block>> {
        // This is not a change: the stream does not have to be written again.
        match body.owner.as_deref() {
            None => object_mut(&mut self.objects, body.key.stream)?.stream.entries.thaw(body),
            Some(BodyOwner::KeyIndex(stream)) => {
                object_mut(&mut self.objects, *stream)?.stream.entries.key_index.as_mut()?.thaw(body)
            }
            Some(BodyOwner::DeferredIds(stream, group)) => {
                let group = object_mut(&mut self.objects, *stream)?.stream.groups.get_mut(group)?;
                if group.incarnation() != body.key.stream {
                    return None;
                }
                Arc::make_mut(group).deferred_ids_mut()?.stored.thaw(body)
            }
        }
    }

    /// The rows of the streams, the defaults and the quotas.
    pub(crate) fn all_rows(&self, blocks: &dyn Blocks, frozen: &mut Piece) -> Result<(), BlockError> {
        self.defaults.all_rows(frozen);
        self.quotas().all_rows(frozen);
        self.objects.values().try_for_each(|object| object.stream.all_rows(&object.info, blocks, frozen))
    }
}
