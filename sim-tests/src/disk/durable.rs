//! The durable content of a disk, for checkers.

use std::path::Path;

use super::images::{Inode, ROOT};
use super::names::names;
use super::{Disk, State};

/// The content after a power loss in which all unsynced changes are lost. Borrowed, so that no copy is needed.
pub struct Durable<'d>(&'d State);

/// A durable name.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DurableName<'d> {
    /// The last part of the path.
    pub name: &'d str,
    /// Inode numbers are never reused.
    pub inode: u64,
}

impl Disk {
    /// Changes whenever the result of [`Self::durable`] may change.
    pub fn durable_version(&self) -> u64 {
        self.lock().version
    }

    /// Counts changes of durable content other than by syncs: power losses and replacements of the disk. While it is
    /// the same, an append-only file can be read from where the last read ended.
    pub fn resets(&self) -> u64 {
        let state = self.lock();
        state.counters.power_losses + state.replacements
    }

    /// Number of times the disk was replaced by an empty one.
    pub fn replacements(&self) -> u64 {
        self.lock().replacements
    }

    /// Number of the node's current process.
    pub fn life(&self) -> u64 {
        self.lock().life
    }

    /// Calls `look` with the durable content. The disk is locked meanwhile.
    pub fn durable<R>(&self, look: impl FnOnce(&Durable<'_>) -> R) -> R {
        look(&Durable(&self.lock()))
    }
}

impl Durable<'_> {
    /// The names in a directory, in order. Empty if there is no such directory.
    pub fn list(&self, path: &Path) -> impl Iterator<Item = DurableName<'_>> {
        let names = match self.find(path) {
            Some(Inode::Directory(directory)) => Some(&directory.durable),
            _ => None,
        };
        names.into_iter().flatten().map(|(name, inode)| DurableName { name, inode: *inode })
    }

    /// Content of a file.
    pub fn file(&self, inode: u64) -> Option<&[u8]> {
        match self.0.inodes.get(&inode) {
            Some(Inode::File(file)) => Some(&file.durable),
            _ => None,
        }
    }

    /// The disk's version when the file's content last changed; 0 if it never changed.
    pub fn file_version(&self, inode: u64) -> u64 {
        match self.0.inodes.get(&inode) {
            Some(Inode::File(file)) => file.durable_since,
            _ => 0,
        }
    }

    fn find(&self, path: &Path) -> Option<&Inode> {
        let mut found = self.0.inodes.get(&ROOT)?;
        for name in names(path).ok()? {
            let Inode::Directory(directory) = found else { return None };
            found = self.0.inodes.get(directory.durable.get(name)?)?;
        }
        Some(found)
    }
}
