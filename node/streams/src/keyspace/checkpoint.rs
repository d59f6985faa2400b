//! Passes the changes of the key space to checkpoints.

use std::sync::Arc;

use super::{Keyspace, Objects};
use crate::encoding::block::{Block, BlockError, Blocks};
use crate::encoding::freeze::{Deleted, Frozen, FrozenBody, Piece, Rows};

impl Deleted for Vec<Objects> {
    fn delete_rows(self, rows: &mut Rows) {
        self.into_iter().flatten().for_each(|(_, object)| object.delete_rows(rows));
    }
}

impl Keyspace {
    /// Dirty bytes since the last freeze, besides the size of the commands.
    pub(crate) fn dirty_bytes(&self) -> u64 {
        self.changes.dirty_bytes + self.values.dirty_bytes() + self.deleted_memory_bytes()
    }

    /// The memory of deleted data that the next checkpoint frees, and does not write.
    pub(crate) fn deleted_memory_bytes(&self) -> u64 {
        self.changes.deleted_bytes + self.values.flushed_memory_bytes()
    }

    /// See [`crate::State::begin_freeze`].
    pub(crate) fn begin_freeze(&mut self, mut piece: Piece) {
        debug_assert!(self.changes.journal.is_none(), "a checkpoint begins within a transaction");
        self.continue_freeze(usize::MAX);
        piece.delete(std::mem::take(&mut self.gone));
        self.values.begin_freeze(&mut piece);
        self.gone_unscheduled = 0;
        self.changes.taken = piece.into();
        self.changes.freeze += 1;
        self.changes.awaiting = std::mem::take(&mut self.changes.dirty);
        // Objects are taken from the end, so the rows come in the order of their keys, and the objects in their order in memory.
        self.changes.awaiting.sort_unstable_by(|a, b| b.cmp(a));
        self.changes.dirty_bytes = 0;
        self.changes.deleted_bytes = 0;
    }

    /// See [`crate::State::continue_freeze`].
    pub(crate) fn continue_freeze(&mut self, keys_max: usize) -> Option<Frozen> {
        let from = self.changes.awaiting.len().saturating_sub(keys_max);
        let mut deleted_together: Vec<_> = self.gone.iter_mut().filter(|gone| 1 < gone.len()).collect();
        for incarnation in self.changes.awaiting.split_off(from).into_iter().rev() {
            // An object that was deleted during the freeze is as it was when the freeze started, or was taken before.
            let deleted = deleted_together.iter_mut().find_map(|gone| gone.get_mut(&incarnation));
            if let Some(object) = self.objects.get_mut(&incarnation).or(deleted) {
                self.changes.take(object);
            }
        }
        let values = self.changes.awaiting.is_empty().then(|| self.values.continue_freeze(keys_max))??;
        self.changes.taken.pieces.push(values);
        Some(std::mem::take(&mut self.changes.taken))
    }

    /// See [`crate::State::thaw`].
    pub(crate) fn thaw(&mut self, body: &FrozenBody) -> Option<Arc<Block>> {
        // This is not a change: the stream does not have to be written again.
        self.objects.get_mut(&body.key.stream)?.stream.entries.thaw(body)
    }

    /// The rows of the streams.
    pub(crate) fn all_rows(&self, blocks: &dyn Blocks, frozen: &mut Piece) -> Result<(), BlockError> {
        self.objects.values().try_for_each(|object| object.stream.all_rows(&object.info, blocks, frozen))
    }
}
