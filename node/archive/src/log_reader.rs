//! Reads the archived log in order, with several requests in progress.

use std::collections::VecDeque;

use millstream_node_world::spawn;
use tokio::task::JoinHandle;

use super::error::ArchiveError;
use super::format::Sealed;
use super::names::{Folder, LogName};
use super::store::Archive;

/// Names in one listing.
const LISTED_MAX: usize = 10_000;
/// Limits on the objects that are requested ahead. A quiet cluster has many small ones.
const AHEAD_OBJECTS: usize = 32;
const AHEAD_BYTES: u64 = 16 << 20;

struct Requested {
    name: LogName,
    bytes: u64,
    response: JoinHandle<Result<Sealed, ArchiveError>>,
}

pub struct LogReader {
    archive: Archive,
    /// The first index that no requested object has.
    next: u64,
    listed: VecDeque<(LogName, u64)>,
    requested: VecDeque<Requested>,
    /// The log is listed again when all known objects were read.
    lists_again: bool,
}

impl LogReader {
    /// Reads the entries after `index`.
    pub fn after(archive: Archive, index: u64) -> Self {
        Self { archive, next: index + 1, listed: VecDeque::new(), requested: VecDeque::new(), lists_again: true }
    }

    /// Reads the entries after `index` from these objects, which are ordered by name. It lists the log only if they have a gap.
    pub fn of(archive: Archive, index: u64, objects: Vec<(LogName, u64)>) -> Self {
        Self { listed: objects.into(), lists_again: false, ..Self::after(archive, index) }
    }

    /// The object with the next entry, which may also have earlier ones. `None`: the log ends for now. A gap is
    /// [`ArchiveError::Damaged`]. The reader must not be used after an error.
    pub async fn next(&mut self) -> Result<Option<(LogName, Sealed)>, ArchiveError> {
        // A listing can miss an object that is created meanwhile, so only a second one proves a gap.
        let mut listings = 0;
        loop {
            self.request_ahead();
            if let Some(Requested { name, response, .. }) = self.requested.pop_front() {
                return Ok(Some((name, response.await.map_err(ArchiveError::local)??)));
            }
            match self.listed.iter().map(|(name, _)| name.first).min() {
                None if 0 < listings || !self.lists_again => return Ok(None),
                Some(first) if listings == 2 => return Err(self.gap_before(first)),
                _ => self.listed = self.archive.list(Folder::Log, self.next, LISTED_MAX).await?.into(),
            }
            listings += 1;
        }
    }

    /// The error for the entries that are missing between the end of the read ones and `index`.
    pub fn gap_before(&self, index: u64) -> ArchiveError {
        let folder = self.archive.path(Folder::Log, "");
        ArchiveError::Damaged(format!("the log entries {} to {} are missing in {folder}", self.next, index - 1))
    }

    fn request_ahead(&mut self) {
        while self.requested.len() < AHEAD_OBJECTS
            && self.requested.iter().map(|requested| requested.bytes).sum::<u64>() < AHEAD_BYTES
            && let Some(&(name, bytes)) = self.listed.iter().find(|(name, _)| name.contains(self.next))
        {
            let archive = self.archive.clone();
            let response = spawn(async move { archive.get(Folder::Log, name).await });
            self.requested.push_back(Requested { name, bytes, response });
            self.next = name.last + 1;
            while self.listed.pop_front_if(|(listed, _)| listed.last <= name.last).is_some() {}
        }
    }
}
