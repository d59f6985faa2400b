//! The entries that a group has passed without delivering them.

use millstream_streams::*;
use xxhash_rust::xxh3::xxh3_64;

use crate::flow::{looks_ahead, passes, turn_field};
use crate::flow_state::{Range, TenantPart};
use crate::state::{Corners, Group, Pending, Stream, Wait};

/// Ranges with the same start are read in the order of these numbers.
pub(crate) fn part_of(entry: &Pending) -> TenantPart {
    let rank =
        |priority: f64| (1u64 << 63).wrapping_sub_signed(priority.abs().to_bits() as i64 * priority.signum() as i64);
    let part = entry.key.as_deref().map(xxh3_64).or(entry.place.map(|place| rank(place.priority)));
    (entry.place.map_or(0, |place| place.value), part.unwrap_or(1))
}

pub(crate) fn partition_fields(policy: &Policy) -> [Option<Vec<u8>>; 3] {
    [policy.ordering_key.clone(), policy.priority_field.clone(), turn_field(policy)]
}

impl Group {
    pub fn has_unread(&self) -> bool {
        !self.waiting.is_empty() || !self.ranges.is_empty()
    }

    /// An entry as it would wait; `None` if it does not pass the filter.
    pub(crate) fn to_waiting(&self, Entry { id, fields }: &Entry) -> Option<Pending> {
        let earlier = Group { policy: self.deferred_by.clone().or(self.policy.clone()), ..Group::default() };
        let waiting = Pending { part: part_of(&earlier.classify(*id, fields)), ..self.classify(*id, fields) };
        self.policy.iter().chain(&self.deferred_by).all(|policy| passes(policy, fields)).then_some(waiting)
    }

    /// The partition in whose range an entry is deferred.
    fn deferred_in(&self, entry: &Entry) -> Option<TenantPart> {
        if self.stays_pending(entry.id) || self.was_read(entry) {
            return None;
        }
        let part = self.to_waiting(entry)?.part;
        self.ranges.get(&part).filter(|range| range.after < entry.id && entry.id <= range.last).and(Some(part))
    }

    pub(crate) fn is_unread(&self, entry: &Entry) -> bool {
        self.waiting.contains_key(&entry.id) || !self.ranges.is_empty() && self.deferred_in(entry).is_some()
    }

    /// The most waiting entries of a partition.
    pub(crate) fn count_max(&self) -> usize {
        let reorders = |it: &Policy| it.ordering_key.is_some() || looks_ahead(it);
        let has_no_limit = self.policy.as_ref().is_some_and(|it| reorders(it) && it.lookahead.is_none());
        if has_no_limit && self.deferred_by.is_some() { usize::MAX } else { self.lookahead() }
    }

    /// Gives the waiting entries their places by the present policy, after that has changed.
    pub(crate) fn reclassify(&mut self, stream: &Stream) {
        if std::mem::take(&mut self.flow.must_reclassify) {
            for Entry { id, fields } in &stream.entries {
                if !passes(self.policy.as_ref().unwrap(), fields)
                    && let Some(waiting) = self.waiting.remove(id)
                {
                    self.pass_on_key(&waiting);
                    *self.counters.filtered.get_or_insert(0) += 1;
                }
                let place = self.classify(*id, fields).place;
                self.waiting.entry(*id).and_modify(|waiting| waiting.place = place);
            }
        }
    }

    pub(crate) fn count_in(&self, part: TenantPart) -> usize {
        self.waiting.values().filter(|it| it.part == part).count()
    }

    /// Returns true if the next entry of the partition of this one is deferred.
    pub(crate) fn has_only_deferred(&self, entry: &Pending) -> bool {
        self.count_in(part_of(entry)) == 0 && self.ranges.contains_key(&part_of(entry))
    }

    pub(crate) fn has_range_for(&self, entry: &Pending) -> bool {
        self.ranges.contains_key(&part_of(entry))
    }

    pub(crate) fn store(&mut self, part: TenantPart, range: Range) {
        self.ranges.insert(part, Range { refill_at: self.count_max() / 2, ..range });
        self.ranges.retain(|_, range| range.after < range.last);
        self.deferred_by.take_if(|_| self.ranges.is_empty());
        self.lists.iter_mut().for_each(|lists| lists.retain(|part, _| self.ranges.contains_key(part)));
    }

    pub(crate) fn wait(&mut self, entry: Pending, is_held: bool) {
        if let Some(pending) = self.find_mut(entry.id).filter(|pending| pending.replay.is_some()) {
            (pending.replay, pending.part) = (Some(true), part_of(pending));
            return;
        }
        let wait = Some(if is_held || self.has_key(entry.key.as_ref()) { Wait::Key } else { Wait::Reader });
        self.waiting.insert(entry.id, Pending { wait, ..entry });
    }

    /// Lets a new entry wait, or defers it. `is_held`: the same read delivers an entry with its key.
    pub(crate) fn wait_or_defer(&mut self, entry: Pending, is_held: bool, corners: &mut Corners) {
        let (id, part) = (entry.id, part_of(&entry));
        let new = || Range { after: id.prev().unwrap(), last: id, entries: 0, refill_at: 0 };
        match self.ranges.get(&part).copied().or((self.count_max() <= self.count_in(part)).then(new)) {
            Some(range) => {
                corners.reach("unread: an entry was deferred");
                self.store(part, Range { last: id, entries: range.entries + 1, ..range });
                self.add_to_list(part, id);
            }
            None => self.wait(Pending { part, ..entry }, is_held),
        }
    }

    /// Takes an entry that leaves the stream out of the lag. Returns false if it neither waits nor is deferred.
    pub(crate) fn forget(&mut self, entry: &Entry) -> bool {
        if let Some(waiting) = self.waiting.remove(&entry.id) {
            self.pass_on_key(&waiting);
            return true;
        }
        let Some(part) = self.is_unread(entry).then(|| self.deferred_in(entry)).flatten() else { return false };
        self.store(part, Range { entries: self.ranges[&part].entries.saturating_sub(1), ..self.ranges[&part] });
        true
    }

    pub(crate) fn forget_unread(&mut self) {
        while let Some((_, waiting)) = self.waiting.pop_last() {
            self.pass_on_key(&waiting);
        }
        self.ranges.clear();
        self.lists = None;
        self.deferred_by = None;
    }

    /// The starts of the ranges of the partitions that are half empty.
    pub(crate) fn to_refill(&self) -> impl Iterator<Item = (EntryId, TenantPart)> {
        self.ranges
            .iter()
            .filter(|(part, it)| self.count_in(**part) <= it.refill_at)
            .map(|(part, it)| (it.after, *part))
    }

    /// Lets the retries wait like new entries, when the policy is removed.
    pub(crate) fn release_from_policy(&mut self) {
        for id in self.pending.iter().filter(|it| it.replay.is_some()).map(|it| it.id).collect::<Vec<_>>() {
            self.take_without_result(id);
        }
        let is_retry = |it: &mut Pending| it.wait.is_some_and(|wait| wait != Wait::DeadLetter) && it.id <= self.last_id;
        self.waiting.extend(self.pending.extract_if(.., is_retry).map(|it| (it.id, Pending { part: (0, 1), ..it })));
        for waiting in self.waiting.values_mut() {
            *waiting = Pending { id: waiting.id, part: waiting.part, wait: Some(Wait::Reader), ..Pending::default() };
        }
        for pending in &mut self.pending {
            (pending.failure, pending.place, pending.key, pending.wait) = (None, None, None, None);
        }
    }
}
