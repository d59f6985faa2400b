//! Remembers where a run has many deleted records in a row, so that only the first lookup passes over them.
//!
//! This is a cache. It is not stored, and replicas differ in it, but no result depends on it. Clones of an index share it until one of
//! them deletes an entry, so that a lookup on a clone also serves later ones.
#![allow(clippy::disallowed_types, reason = "queries on several threads fill the cache, and no result depends on it")]

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use super::record::Record;
use crate::types::cow_map::CowMap;
use crate::types::entry_id::EntryId;
use crate::types::key_hash::KeyHash;

/// Fewer deleted records in a row are not worth the memory, or the second search for a page.
const RECORDS_MIN: usize = 64;

/// The first record of each gap, with its last id. A stream never adds an id twice, so a gap stays empty.
#[derive(Debug, Clone, Default)]
pub(super) struct Gaps(Arc<Mutex<CowMap<Record, EntryId>>>);

impl Gaps {
    fn lock(&self) -> MutexGuard<'_, CowMap<Record, EntryId>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Must precede a deletion, because the other clones still have that entry.
    pub(super) fn stop_sharing(&mut self) {
        if Arc::get_mut(&mut self.0).is_none() {
            let copy = self.lock().clone();
            self.0 = Arc::new(Mutex::new(copy));
        }
    }

    pub(super) fn passage(&self, key: KeyHash) -> Passage<'_> {
        Passage { gaps: self, key, ids: None, steps: 0, has_skipped: false }
    }
}

/// The deleted records that a lookup has passed since the last existing one.
pub(super) struct Passage<'a> {
    gaps: &'a Gaps,
    key: KeyHash,
    /// The least and the greatest of them.
    ids: Option<(EntryId, EntryId)>,
    steps: usize,
    has_skipped: bool,
}

impl Passage<'_> {
    /// Adds a deleted record. Returns the first and the last id of a known gap that has it.
    pub(super) fn add(&mut self, id: EntryId) -> Option<(EntryId, EntryId)> {
        let gaps = self.gaps.lock();
        let known =
            gaps.floor(&Record { key: self.key, id }).filter(|(first, last)| first.key == self.key && id <= **last);
        let known = known.map(|(first, last)| (first.id, *last));
        let (first, last) = known.unwrap_or((id, id));
        self.ids = Some(self.ids.map_or((first, last), |(least, greatest)| (least.min(first), greatest.max(last))));
        self.steps += 1;
        self.has_skipped |= known.is_some();
        known
    }

    /// Remembers the records as one gap, if they are many or extend a known one, and begins again.
    pub(super) fn end(&mut self) {
        let Some((first, last)) = self.ids.take() else { return };
        let steps_min = if std::mem::take(&mut self.has_skipped) { 2 } else { RECORDS_MIN };
        if std::mem::take(&mut self.steps) < steps_min {
            return;
        }
        let (start, end) = (Record { key: self.key, id: first }, Record { key: self.key, id: last });
        let mut gaps = self.gaps.lock();
        let within: Vec<_> = gaps.range(start..=end).map(|(record, _)| *record).collect();
        for record in within {
            gaps.remove(&record);
        }
        gaps.insert(start, last);
    }
}
