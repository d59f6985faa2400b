//! The entries of a reply that are read after their command was applied, so that other commands do not wait for the disk.

use std::fmt::Debug;
use std::sync::Arc;

use super::applied::Applied;
use crate::encoding::block::{BlockError, Blocks};
use crate::stream::entries::StoredEntry;

/// The entries that [`Applied::entries`] still lacks.
#[derive(Debug, Clone, Default)]
pub struct StoredEntries {
    /// Each with its position in the reply.
    pub(crate) entries: Vec<(usize, StoredEntry)>,
    /// The node's means to keep their bodies in the store. It is dropped when all are read.
    pub hold: Option<Arc<dyn Debug + Send + Sync>>,
}

impl Applied {
    /// Completes [`Applied::entries`] with the fields that the entries had when the command was applied. `blocks` must still have the
    /// bodies of that time. Fails at the first block that is missing or damaged; another call continues there.
    pub fn read_stored(&mut self, blocks: &dyn Blocks) -> Result<(), BlockError> {
        let Some(stored) = &mut self.stored else { return Ok(()) };
        while let Some((position, entry)) = stored.entries.last() {
            if let Some(payload) = self.entries.get_mut(*position) {
                *payload = entry.read(blocks)?;
            }
            stored.entries.pop();
        }
        self.stored = None;
        Ok(())
    }
}
