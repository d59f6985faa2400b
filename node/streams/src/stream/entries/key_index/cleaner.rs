//! The progress of the cleaner of a compacted stream, and when it is due. [`compaction`](crate::stream::compaction) describes its steps.

use minicbor::{Decode, Encode};

use super::obsolete::Search;
use crate::limits::{
    CLEANER_DOUBLINGS_MAX, CLEANER_ENTRIES_PER_MS, CLEANER_GROWTH_BYTES_MIN, CLEANER_GROWTH_ENTRIES_MIN,
    CLEANER_PAUSE_MS, TOMBSTONE_EXPIRIES, TOMBSTONE_RETRY_MS,
};
use crate::stream::counters::Counters;
use crate::timers::next_tick;
use crate::types::capacity::Capacity;
use crate::types::compaction::Compaction;
use crate::types::entry_id::EntryId;
use crate::types::key_hash::KeyHash;

#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct Cleaner {
    #[n(0)]
    pub(crate) settings: Compaction,
    /// No key has more entries up to this id than it keeps.
    #[n(1)]
    pub(crate) cleaned_id: EntryId,
    #[n(2)]
    pub(crate) pass: Option<Pass>,
    #[n(3)]
    pause: Pause,
    /// No tombstone up to this id is left.
    #[n(4)]
    tombstones_after: EntryId,
    /// Ascending ids, each with the time of the state's clock at which the tombstones up to it expire.
    #[n(5)]
    expiries: Vec<(EntryId, u64)>,
    /// A group has referred to an expired tombstone, so the next attempt waits until this time.
    #[n(6)]
    tombstones_retry_ms: u64,
}

/// What cleaners have deleted from a stream. It outlasts them.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Cleaned {
    #[n(0)]
    pub(crate) entries: u64,
    /// The expired tombstones among those entries.
    #[n(1)]
    pub(crate) tombstones: u64,
}

#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct Pass {
    /// The pass ignores later entries.
    #[n(0)]
    pub(crate) last_id: EntryId,
    /// `None` once all obsolete entries are listed.
    #[n(1)]
    pub(crate) search: Option<Search>,
    /// The first obsolete entry that stays, because a group refers to it.
    #[n(2)]
    first_spared: Option<EntryId>,
    #[n(3)]
    changed_keys: KeyFilter,
    /// The size of the stream at the start of the pass, without what the pass has deleted.
    #[n(4)]
    size: Size,
    #[n(5)]
    has_deleted: bool,
}

/// The time between two passes.
#[derive(Debug, Clone, Copy, Default, Encode, Decode)]
struct Pause {
    /// The end of the last pass, by the state's clock.
    #[n(0)]
    since_ms: u64,
    /// What the last pass has left.
    #[n(1)]
    size: Size,
    /// The passes in a row that have achieved nothing, because groups have held them up.
    #[n(2)]
    idle_passes: u8,
    /// That of the last pass.
    #[n(3)]
    first_spared: Option<EntryId>,
}

#[derive(Debug, Clone, Copy, Default, Encode, Decode)]
struct Size {
    #[n(0)]
    length: u64,
    #[n(1)]
    bytes: u64,
}

/// A set of keys in 1,024 bits. It may contain further keys.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
#[cbor(transparent)]
struct KeyFilter(#[n(0)] [u64; 16]);

impl KeyFilter {
    fn place(key: KeyHash) -> (usize, u64) {
        ((key.low / 64 % 16) as usize, 1 << (key.low % 64))
    }

    fn insert(&mut self, key: KeyHash) {
        let (word, bit) = Self::place(key);
        if let Some(word) = self.0.get_mut(word) {
            *word |= bit;
        }
    }

    fn may_contain(&self, key: KeyHash) -> bool {
        let (word, bit) = Self::place(key);
        self.0.get(word).is_some_and(|word| word & bit != 0)
    }
}

impl Pass {
    /// Must be called when anything but the cleaner deletes an entry. An earlier entry of its key may then no longer be obsolete.
    pub(super) fn note_deletion(&mut self, key: KeyHash) {
        self.changed_keys.insert(key);
    }

    pub(crate) fn has_changed_keys(&self) -> bool {
        self.changed_keys != KeyFilter::default()
    }

    /// Returns false if the entries of this key that the search has listed are certainly still obsolete.
    pub(crate) fn may_have_changed(&self, key: KeyHash) -> bool {
        self.changed_keys.may_contain(key)
    }

    /// Notes that a group refers to an obsolete entry.
    pub(crate) fn spare(&mut self, id: EntryId) {
        self.first_spared = Some(self.first_spared.map_or(id, |first| first.min(id)));
    }

    pub(crate) fn count_deleted(&mut self, entries: u64, bytes: u64) {
        self.size.length = self.size.length.saturating_sub(entries);
        self.size.bytes = self.size.bytes.saturating_sub(bytes);
        self.has_deleted |= 0 < entries;
    }
}

impl Cleaner {
    pub(super) fn new(settings: Compaction) -> Cleaner {
        Cleaner {
            settings,
            cleaned_id: EntryId::MIN,
            pass: None,
            pause: Pause::default(),
            tombstones_after: EntryId::MIN,
            expiries: Vec::new(),
            tombstones_retry_ms: 0,
        }
    }

    /// A pass over the entries up to `last_id`. It has nothing to search if those are clean.
    pub(crate) fn new_pass(&self, last_id: EntryId, counters: &Counters) -> Pass {
        Pass {
            last_id,
            search: if self.cleaned_id < last_id { Some(Search::new()) } else { None },
            first_spared: None,
            changed_keys: KeyFilter::default(),
            size: Size { length: counters.length, bytes: counters.bytes },
            has_deleted: false,
        }
    }

    pub(crate) fn end_pass(&mut self, pass: &Pass, now_ms: u64) {
        let cleaned_id = pass.first_spared.map_or(pass.last_id, |id| id.prev().unwrap_or_default());
        let has_advanced = self.cleaned_id < cleaned_id;
        if has_advanced {
            self.cleaned_id = cleaned_id;
            self.schedule_expiry(now_ms);
        }
        let idle_passes = if has_advanced || pass.has_deleted { 0 } else { self.pause.idle_passes.saturating_add(1) };
        self.pause = Pause { since_ms: now_ms, size: pass.size, idle_passes, first_spared: pass.first_spared };
    }

    /// The tombstones up to the cleaned id are now the only entries of their keys, so their time begins.
    fn schedule_expiry(&mut self, now_ms: u64) {
        let Some(tombstone) = &self.settings.tombstone else { return };
        // The rounding keeps the list short.
        let interval_ms = tombstone.lifetime_ms.div_ceil(TOMBSTONE_EXPIRIES);
        let due_ms = next_tick(now_ms.saturating_add(tombstone.lifetime_ms), now_ms, interval_ms);
        self.expiries.pop_if(|(_, last_ms)| due_ms <= *last_ms);
        self.expiries.push((self.cleaned_id, due_ms));
        // Expired ones remain while a group refers to a tombstone. The last of them stands for all.
        let expired = self.expiries.partition_point(|(_, due_ms)| *due_ms <= now_ms);
        self.expiries.drain(..expired.saturating_sub(1));
    }

    /// The first obsolete entry that the last pass has left, because a group referred to it.
    pub(crate) fn first_spared(&self) -> Option<EntryId> {
        self.pause.first_spared
    }

    /// Returns true if the passes have achieved nothing for about a minute or more.
    pub(crate) fn is_long_idle(&self) -> bool {
        CLEANER_DOUBLINGS_MAX < self.pause.idle_passes
    }

    /// When the next step of a pass is due, by the state's clock. `last_id` is that of the last entry.
    pub(crate) fn pass_deadline_ms(&self, last_id: EntryId, counters: &Counters, capacity: Capacity) -> Option<u64> {
        if self.pass.is_some() {
            return Some(0);
        }
        if last_id <= self.cleaned_id {
            return None;
        }
        let has_grown = |now: u64, before: u64, growth_min: u64, max: Option<u64>| {
            // Producers must not wait for the end of the pause until the cleaner makes room.
            let half_of_room = max.map_or(u64::MAX, |max| max.saturating_sub(before) / 2);
            before.saturating_add((before / 2).max(growth_min).min(half_of_room)) < now
        };
        let Size { length, bytes } = self.pause.size;
        let is_urgent = has_grown(counters.length, length, CLEANER_GROWTH_ENTRIES_MIN, capacity.max_length)
            || has_grown(counters.bytes, bytes, CLEANER_GROWTH_BYTES_MIN, capacity.max_bytes);
        let pause_ms = if is_urgent {
            0
        } else if capacity.reached(counters.length, counters.bytes, 0).is_some() {
            // A full stream cannot grow, and a group may finish its entries at any time.
            CLEANER_PAUSE_MS
        } else {
            // A pass reads the whole index, so a large stream waits longer.
            (CLEANER_PAUSE_MS << self.pause.idle_passes.min(CLEANER_DOUBLINGS_MAX)) + length / CLEANER_ENTRIES_PER_MS
        };
        Some(self.pause.since_ms.saturating_add(pause_ms))
    }

    /// When the next tombstones may be deleted, by the state's clock.
    pub(crate) fn tombstones_deadline_ms(&self) -> Option<u64> {
        self.expiries.first().map(|(_, due_ms)| self.tombstones_retry_ms.max(*due_ms))
    }

    /// The first and the last id of the range whose tombstones have expired.
    pub(crate) fn expired_range(&self, now_ms: u64) -> Option<(EntryId, EntryId)> {
        let (last, _) = self.expiries.iter().take_while(|(_, due_ms)| *due_ms <= now_ms).last()?;
        Some((self.tombstones_after.next()?, *last))
    }

    /// Notes that no tombstone up to this id is left.
    pub(crate) fn pass_tombstones(&mut self, id: EntryId) {
        self.tombstones_after = id;
        self.expiries.retain(|(last, _)| id < *last);
    }

    pub(crate) fn retry_tombstones_later(&mut self, now_ms: u64) {
        self.tombstones_retry_ms = now_ms.saturating_add(TOMBSTONE_RETRY_MS);
    }
}
