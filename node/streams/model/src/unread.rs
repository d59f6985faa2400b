//! The entries that a group has passed without delivering them, under the rules of 0.5.0.

use std::collections::BTreeMap;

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
                if Rules::V0_7 <= self.rules
                    && !passes(self.policy.as_ref().unwrap(), fields)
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

    /// Reads the oldest of those ranges until its partition is full, and the later ones on the way. Repeats that while there are any.
    pub(crate) fn read_ranges(&mut self, stream: &Stream, corners: &mut Corners) {
        self.rebuild_lists(stream, corners);
        if self.lists.is_some() {
            return self.read_lists(stream, corners);
        }
        while let Some((start, wanted)) = self.to_refill().min() {
            let (end, mut reached) = (self.ranges[&wanted].last, start);
            let mut changed = BTreeMap::from([(wanted, self.ranges[&wanted])]);
            let mut entries = stream.entries.iter().filter(|entry| start < entry.id && entry.id <= end).peekable();
            while let Some(entry) = entries.next_if(|_| self.count_in(wanted) < self.count_max()) {
                reached = entry.id;
                let Some(waiting) = self.to_waiting(entry) else { continue };
                let Some(&range) = changed.get(&waiting.part).or(self.ranges.get(&waiting.part)) else { continue };
                if (start..reached).contains(&range.after)
                    && reached <= range.last
                    && self.count_in(waiting.part) < self.count_max()
                {
                    let is_new = self.known().all(|it| it.id != reached) && !self.was_read(entry);
                    let has_more = reached.max(stream.max_deleted_id) < range.last && Some(0) < self.counters.filtered;
                    changed.insert(
                        waiting.part,
                        Range {
                            after: reached,
                            entries: range.entries.saturating_sub(is_new.into()).max(has_more.into()),
                            ..range
                        },
                    );
                    if is_new {
                        corners.reach("unread: a deferred entry was read");
                        self.wait(waiting, false);
                    }
                }
            }
            reached = if entries.next().is_none() { end } else { reached };
            let passed = self.to_refill().filter(|(after, _)| (start..reached).contains(after)).map(|(_, part)| part);
            for part in passed.chain([wanted]).filter(|part| self.count_in(*part) < self.count_max()) {
                changed.entry(part).or_insert(self.ranges[&part]).after = reached;
            }
            changed.into_iter().for_each(|(part, range)| self.store(part, range));
        }
    }

    /// Takes over what the rules of 0.4.0 have made pending or deferred. Returns false if those rules still apply to the group.
    pub(crate) fn convert(&mut self, corners: &mut Corners) -> bool {
        let is_undelivered = |it: &Pending| {
            matches!(it.wait, Some(Wait::Reader | Wait::Key))
                && it.failure.is_none()
                && it.copy.is_none()
                && it.partition().is_some()
        };
        let mut ranges = Vec::new();
        for deferred in &self.flow.deferred {
            let mut undelivered = self.pending.iter().filter(|it| is_undelivered(it));
            let example = undelivered.find(|it| it.partition().as_ref() == Some(&deferred.partition));
            let has_tenants = self.is_ordered() && self.policy.as_ref().and_then(turn_field).is_some();
            let Some(example) = example.filter(|_| !has_tenants) else { return false };
            let part = part_of(&Pending { place: example.place.filter(|_| example.key.is_none()), ..example.clone() });
            ranges.push((
                part,
                Range { after: deferred.after, last: self.last_id, entries: deferred.entries, refill_at: 0 },
            ));
        }
        for entry in self.pending.extract_if(.., |it| is_undelivered(it)) {
            corners.reach("unread: a pending entry was converted");
            self.waiting.insert(entry.id, Pending { part: part_of(&entry), delivery_count: 0, ..entry });
        }
        while let Some(waiting) = self.waiting.last_entry().filter(|it| self.last_id < *it.key()).map(|it| it.remove())
        {
            self.pass_on_key(&waiting);
        }
        self.flow.deferred.clear();
        self.lists.take_if(|_| !ranges.is_empty());
        ranges.into_iter().for_each(|(part, range)| self.store(part, range));
        true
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
