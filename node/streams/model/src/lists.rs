//! Deferred entries: the lists of their ids, and the new start of a look-ahead.

use millstream_streams::*;

use crate::flow::looks_ahead;
use crate::flow_state::{Range, Rewind, TenantPart};
use crate::state::{Corners, Group, Pending, Stream};
use crate::unread::part_of;

impl Group {
    /// Makes the next deferred entries get lists, unless there are others without.
    pub(crate) fn begin_lists(&mut self) {
        if self.ranges.is_empty() {
            self.lists = Some(Default::default());
        }
    }

    pub(crate) fn add_to_list(&mut self, part: TenantPart, id: EntryId) {
        self.lists.iter_mut().for_each(|lists| lists.entry(part).or_default().push(id));
    }

    /// Extends the range of its partition to a new entry that is pending.
    pub(crate) fn include(&mut self, entry: &Pending) {
        let part = part_of(entry);
        if let Some(&range) = self.ranges.get(&part).filter(|_| self.lists.is_some()) {
            self.store(part, Range { last: entry.id, ..range });
            self.add_to_list(part, entry.id);
        }
    }

    /// Makes missing lists, and counts their entries.
    pub(crate) fn rebuild_lists(&mut self, stream: &Stream, corners: &mut Corners) {
        if self.lists.is_some() || self.ranges.is_empty() {
            return;
        }
        corners.reach("unread: the lists were rebuilt");
        self.lists = Some(Default::default());
        for (part, range) in self.ranges.clone() {
            let range = Range { last: self.last_id.min(stream.last_id).max(range.last), ..range };
            let in_range =
                stream.entries.iter().filter(|it| range.after < it.id && it.id <= range.last && !self.was_read(it));
            let ids: Vec<_> =
                in_range.filter_map(|it| self.to_waiting(it)).filter(|it| it.part == part).map(|it| it.id).collect();
            let entries = ids.iter().filter(|id| !self.stays_pending(**id)).count() as u64;
            self.store(part, Range { entries, ..range });
            self.lists.as_mut().unwrap().insert(part, ids);
        }
    }

    /// Starts the look-ahead again after a new field. Returns true if an ordered group has not caught up since.
    pub(crate) fn rewind_if_needed(&mut self, stream: &Stream, corners: &mut Corners) -> bool {
        let policy = self.policy.clone().unwrap();
        if self.deferred_by.is_some() && (self.is_ordered() || looks_ahead(&policy)) {
            self.rewound_from = Some((self.last_id, self.entries_read));
            self.restart_look_ahead(stream, corners);
        }
        (self.rewound_from.is_some() || self.rewinds.iter().any(|rewind| self.last_id < rewind.last))
            && self.is_ordered()
    }

    /// Fills the partitions that are half empty.
    pub(crate) fn read_lists(&mut self, stream: &Stream, corners: &mut Corners) {
        self.rebuild_lists(stream, corners);
        while let Some((_, part)) = self.to_refill().min() {
            let mut range = self.ranges[&part];
            let listed = self.lists.as_ref().unwrap()[&part].clone();
            let first = stream.entries.first().map_or(EntryId::MAX, |entry| entry.id);
            let mut ids =
                listed.into_iter().filter(|id| range.after < *id && first <= *id).collect::<Vec<_>>().into_iter();
            while self.count_in(part) < self.count_max()
                && let Some(id) = ids.next()
            {
                if let Some(waiting) = stream.entry(id).and_then(|entry| self.to_waiting(entry))
                    && self.known().all(|it| it.id != id || it.replay.is_some())
                {
                    corners.reach("unread: a listed entry was read");
                    range.entries = range.entries.saturating_sub(1);
                    self.wait(waiting, false);
                }
            }
            self.store(part, Range { after: ids.next().map_or(range.last, |id| id.prev().unwrap()), ..range });
        }
    }

    /// No entry up to this id is unread.
    pub(crate) fn read_up_to(&self) -> EntryId {
        let waiting = self.waiting.keys().map(|id| id.prev().unwrap());
        waiting.chain(self.ranges.values().map(|range| range.after)).fold(self.last_id, EntryId::min)
    }

    /// The `last-delivered-id` of XINFO GROUPS.
    pub(crate) fn last_delivered_id(&self) -> EntryId {
        match self.read_up_to() {
            id if id == self.last_id => self.last_id,
            id if id.seq == u64::MAX => EntryId::new(id.ms, 0),
            id => id,
        }
    }

    /// Moves the group before its unread entries, because it has deferred some by other fields.
    fn restart_look_ahead(&mut self, stream: &Stream, corners: &mut Corners) {
        corners.reach("unread: the look-ahead started again");
        let after = self.read_up_to();
        let last = stream.entries.last().map_or(EntryId::MIN, |entry| entry.id).clamp(after, self.last_id);
        let policy = self.deferred_by.clone().unwrap();
        self.rewinds.push(Rewind { after, last, unread: Vec::new(), policy, ranges: self.ranges.clone() });
        self.rewinds.iter_mut().for_each(|rewind| rewind.unread.extend(self.waiting.keys()));
        self.forget_unread();
        (self.last_id, self.entries_read, self.flow.must_reclassify) = (after, None, false);
        for pending in self.pending.iter_mut().filter(|pending| pending.replay.is_some()) {
            pending.replay = Some(false);
            self.last_id = self.last_id.min(pending.id.prev().unwrap());
            self.rewinds.iter_mut().for_each(|rewind| rewind.unread.push(pending.id));
        }
        self.rewinds.last_mut().unwrap().after = self.last_id;
    }

    /// Forgets the new starts whose entries are all read. After that, setting the same position is no change.
    pub(crate) fn forget_finished_rewinds(&mut self) {
        let read_up_to = self.read_up_to();
        self.rewinds.retain(|rewind| {
            // The ids that waited are unread anyway, so they need no record.
            let mut ids = std::iter::successors(Some(rewind.last), |id| id.prev());
            ids.find(|id| !rewind.unread.contains(id)).is_some_and(|last| read_up_to < last)
        });
    }

    /// Returns true if the group had read an entry before it started again.
    pub(crate) fn was_read(&self, entry: &Entry) -> bool {
        self.rewinds.iter().any(|Rewind { after, last, unread, policy, ranges }| {
            let earlier = Group { policy: Some(policy.clone()), ranges: ranges.clone(), ..Group::default() };
            *after < entry.id && entry.id <= *last && !unread.contains(&entry.id) && !earlier.is_unread(entry)
        })
    }
}
