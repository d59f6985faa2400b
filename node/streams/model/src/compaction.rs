//! Compaction, which is an extension. One firing of a timer does all its work in a stream that is within the limits of the model.

use std::collections::BTreeMap;

use millstream_streams::limits::TOMBSTONE_EXPIRIES;
use millstream_streams::*;

use crate::outcome::{Step, invalid};
use crate::state::{Cleaner, Model, Stream};

impl Model {
    /// XCOMPACT.
    pub(crate) fn set_compaction(&mut self, index: u64, command: &SetCompaction) -> Step<CompactionSet> {
        let SetCompaction { stream: name, compaction } = command;
        let stream = self.streams.get_mut(name).ok_or_else(|| Refusal::StreamNotFound { stream: name.clone() })?;
        if let Some(compaction) = compaction {
            let key_field = stream.key_field.as_ref().ok_or_else(|| Refusal::NoKeyField { stream: name.clone() })?;
            let marks_by_key = compaction.tombstone.as_ref().is_some_and(|it| it.field == *key_field);
            if marks_by_key || stream.config.retention.has_limit() {
                return Err(invalid().into());
            }
        }
        if stream.cleaner.as_ref().map(|cleaner| &cleaner.settings) != compaction.as_ref() {
            let new = |settings| Cleaner { settings, cleaned_id: EntryId::MIN, expiries: Vec::new() };
            stream.cleaner = compaction.clone().map(new);
            stream.last_change_index = index;
        }
        Ok(CompactionSet {})
    }

    /// A pass deletes the obsolete entries among those that all groups have passed, unless a group still refers to them.
    pub(crate) fn fire_cleaning(&mut self, index: u64, name: &StreamName) {
        let Some(stream) = self.streams.get_mut(name).filter(|stream| !stream.is_indexing) else { return };
        let Some(keep) = stream.cleaner.as_ref().map(|cleaner| cleaner.settings.keep) else { return };
        let last_id = stream.groups.values().map(|group| group.last_id).fold(stream.last_id, EntryId::min);
        self.corners.reach_if(Some(last_id) < stream.entries.last().map(|it| it.id), "compaction: a group is behind");
        let mut cleaned_id = last_id;
        for id in stream.obsolete_ids(last_id, keep) {
            if stream.is_referenced(id) {
                self.corners.reach("compaction: a group refers to an obsolete entry");
                cleaned_id = cleaned_id.min(id.prev().unwrap());
            } else {
                self.corners.reach("compaction: an obsolete entry was deleted");
                stream.delete(id, References::Keep, &mut self.corners);
                stream.last_change_index = index;
            }
        }
        let cleaner = stream.cleaner.as_mut().unwrap();
        if cleaner.cleaned_id < cleaned_id {
            cleaner.cleaned_id = cleaned_id;
            if let Some(Tombstone { lifetime_ms, .. }) = cleaner.settings.tombstone {
                let due_ms = (self.clock_ms + lifetime_ms).next_multiple_of(lifetime_ms.div_ceil(TOMBSTONE_EXPIRIES));
                cleaner.expiries.push((cleaned_id, due_ms));
            }
        }
    }

    /// Deletes the expired tombstones, up to the first one that a group refers to.
    pub(crate) fn fire_tombstones(&mut self, index: u64, name: &StreamName) {
        let Some(stream) = self.streams.get_mut(name) else { return };
        for (id, due_ms) in stream.expiring_tombstones() {
            if self.clock_ms < due_ms {
                return self.corners.reach("compaction: a tombstone has not expired");
            }
            if stream.is_referenced(id) {
                return self.corners.reach("compaction: a group refers to an expired tombstone");
            }
            let key = stream.entry(id).and_then(|entry| stream.key_of(&entry.fields));
            let mut earlier = stream.entries.iter().take_while(|entry| entry.id < id);
            assert!(earlier.all(|entry| stream.key_of(&entry.fields) != key), "the deleted key of {id} would return");
            self.corners.reach("compaction: a tombstone was deleted");
            stream.delete(id, References::Keep, &mut self.corners);
            stream.last_change_index = index;
        }
    }
}

impl Stream {
    /// The entries whose keys have `keep` later entries up to `last_id`, the newest first.
    fn obsolete_ids(&self, last_id: EntryId, keep: u64) -> Vec<EntryId> {
        let (mut counts, mut obsolete) = (BTreeMap::new(), Vec::new());
        for entry in self.entries.iter().rev().filter(|entry| entry.id <= last_id) {
            let Some(key) = self.key_of(&entry.fields) else { continue };
            let count = counts.entry(key).or_insert(0);
            *count += 1;
            if keep < *count {
                obsolete.push(entry.id);
            }
        }
        obsolete
    }

    /// The tombstones that a pass has covered, each with the time of its expiry.
    pub fn expiring_tombstones(&self) -> Vec<(EntryId, u64)> {
        let Some(Cleaner { settings: Compaction { tombstone: Some(tombstone), .. }, expiries, .. }) = &self.cleaner
        else {
            return Vec::new();
        };
        let is_tombstone = |entry: &&Entry| {
            let field = entry.fields.iter().find(|(name, _)| *name == &tombstone.field[..]);
            field.is_some_and(|(_, value)| value == &tombstone.value[..]) && self.key_of(&entry.fields).is_some()
        };
        let with_expiry = |entry: &Entry| Some((entry.id, expiries.iter().find(|(last, _)| entry.id <= *last)?.1));
        self.entries.iter().filter(is_tombstone).filter_map(with_expiry).collect()
    }
}
