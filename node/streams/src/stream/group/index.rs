//! The waiting and the pending entries of a group by their stages and keys. Only [`Queue`](super::queue::Queue) can change its index; all
//! other code gets a shared reference.

use super::note::{Note, Stage};
use super::policy::Class;
use super::turns::Turns;
use crate::types::cow_map::{CowMap, CowSet};
use crate::types::entry_id::EntryId;

#[derive(Debug, Clone)]
pub(crate) struct Index {
    /// The ready entries without a place.
    pub(crate) ready: CowSet<EntryId>,
    /// Those with a place.
    pub(crate) turns: Turns,
    /// The number of pending entries that are held or wait for their turn, by partition. Only the rules of 0.4.0 use it.
    waiting: CowMap<u64, u64>,
    pub(crate) backoff: CowSet<(u64, EntryId)>,
    pub(crate) dead: CowSet<EntryId>,
    /// The deliveries whose leases were extended, by [`Note::began_ms`].
    pub(super) extended: CowSet<(u64, EntryId)>,
    /// The entries with a [`Note::replay`].
    pub(super) replays: CowSet<EntryId>,
    /// The number of held entries.
    pub(crate) held: u64,
    /// The number of entries whose notes need a policy.
    pub(crate) dependent: u64,
    /// See [`Note::is_undelivered`].
    pub(crate) undelivered: u64,
    by_key: CowSet<(u64, EntryId)>,
    /// The size of the copies, as [`REDRIVEN_BYTES_MAX`](crate::limits::REDRIVEN_BYTES_MAX) counts it.
    pub(crate) copied_bytes: u64,
    /// The size of the texts of the failures.
    pub(super) failure_bytes: u64,
}

/// Adds a number to a total, or subtracts it.
fn count(total: &mut u64, number: u64, is_added: bool) {
    *total = if is_added { *total + number } else { *total - number };
}

impl Index {
    pub(super) const EMPTY: Index = Index {
        ready: CowSet::new(),
        turns: Turns::EMPTY,
        waiting: CowMap::new(),
        backoff: CowSet::new(),
        dead: CowSet::new(),
        extended: CowSet::new(),
        replays: CowSet::new(),
        held: 0,
        dependent: 0,
        undelivered: 0,
        by_key: CowSet::new(),
        copied_bytes: 0,
        failure_bytes: 0,
    };

    /// Adds an entry to the indexes of stages and keys, or removes it.
    pub(super) fn update_stage(&mut self, id: EntryId, stage: Stage, Class { key, place }: Class, is_added: bool) {
        fn update<T: Ord + Clone>(set: &mut CowSet<T>, item: T, is_added: bool) {
            _ = if is_added { set.insert(item) } else { set.remove(&item) };
        }
        match (stage, place) {
            (Stage::Delivered, None) => {}
            (Stage::Delivered, Some(place)) => self.turns.count_in_flight(place.value, is_added),
            (Stage::Ready, None) => update(&mut self.ready, id, is_added),
            (Stage::Ready, Some(place)) => self.turns.update(id, place, is_added),
            (Stage::Backoff(until_ms), _) => update(&mut self.backoff, (until_ms, id), is_added),
            (Stage::Held, _) => count(&mut self.held, 1, is_added),
            (Stage::Dead, _) => update(&mut self.dead, id, is_added),
        }
        if let Some(key) = key {
            update(&mut self.by_key, (key, id), is_added);
        }
    }

    /// Adds a note to the indexes, or removes it.
    pub(super) fn update(&mut self, id: EntryId, note: &Note, is_added: bool) {
        let add = |total: &mut u64, number: u64| count(total, number, is_added);
        self.update_stage(id, note.stage, note.class(), is_added);
        if matches!((note.stage, note.place), (Stage::Held, _) | (Stage::Ready, Some(_)))
            && let Some(partition) = note.class().partition()
        {
            match self.waiting.get_mut(&partition) {
                Some(1) if !is_added => _ = self.waiting.remove(&partition),
                Some(waiting) => add(waiting, 1),
                None => _ = self.waiting.insert(partition, 1),
            }
        }
        if let Some(began_ms) = note.began_ms {
            _ = if is_added { self.extended.insert((began_ms, id)) } else { self.extended.remove(&(began_ms, id)) };
        }
        if note.replay.is_some() {
            _ = if is_added { self.replays.insert(id) } else { self.replays.remove(&id) };
        }
        add(&mut self.undelivered, note.is_undelivered().into());
        add(&mut self.dependent, note.needs_policy().into());
        add(&mut self.copied_bytes, note.copied_bytes());
        add(&mut self.failure_bytes, note.failure_bytes());
    }

    /// The number of a partition's pending entries that are held or wait for their turn.
    pub(crate) fn waiting_in(&self, partition: u64) -> u64 {
        self.waiting.get(&partition).copied().unwrap_or(0)
    }

    /// The pending and the waiting ids with this ordering key, in ascending order.
    pub(super) fn with_key(&self, key: u64) -> impl Iterator<Item = EntryId> {
        self.by_key.range((key, EntryId::MIN)..=(key, EntryId::MAX)).map(|(_, id)| *id)
    }
}
