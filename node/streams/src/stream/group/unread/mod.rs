//! The entries that a group has passed, and that no consumer has received.
//!
//! A group with ordering keys, priorities or turns delivers entries in another order than that of the stream. It remembers the ids
//! of the next few entries of each [`Partition`], which *wait*. The further ones are *deferred*: the group keeps only their range
//! and their number in memory, and takes their [ids](self::deferred_ids) from the store when there is room. Neither kind is pending, so both count in the lag, and neither
//! keeps a segment on the nodes.

pub(crate) mod deferred_ids;

use minicbor::{Decode, Encode};

use self::deferred_ids::{DeferredIds, DeferredIdsHead};
use super::index::Index;
use super::note::Stage;
use super::policy::{Class, Policy};
use super::turns::Place;
use crate::encoding::freeze::Piece;
use crate::encoding::row::row_kind;
use crate::encoding::tracked::{RowValue, TrackedMap};
use crate::limits::{LOOKAHEAD_MAX, PARTITION_ENTRIES_MIN, SHARED_WAITING, TENANT_PARTITIONS, WAITING_ENTRIES_HIGH};
use crate::types::cow_map::{CowMap, CowSet};
use crate::types::entry_id::EntryId;
use crate::types::pair_order::order_by_pair;

row_kind! {
    28 "Waiting" WaitingKey { group: u64, id: EntryId } => Waiting, ["partition", "key", "place", "is_held"]
}

row_kind! {
    29 "Deferred" DeferredKey { group: u64, tenant: u64, part: u64 } => DeferredRange, ["after", "last", "entries", "refill_at", "recounted"]
}

/// The entries of one tenant with one ordering key, or else with one priority. They are delivered in the order of their ids.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Partition {
    /// See [`Place::value`].
    #[n(0)]
    pub(super) tenant: u64,
    /// The key or the rank. 0 stands for the whole tenant, which is deferred if it has too many partitions.
    #[n(1)]
    pub(super) part: u64,
}

order_by_pair!(Partition, tenant, part);

impl Partition {
    const MIN: Partition = Partition { tenant: 0, part: 0 };

    pub(crate) fn of(Class { key, place }: Class) -> Partition {
        let part = key.or(place.map(|place| place.rank)).unwrap_or(1).max(1);
        Partition { tenant: place.map_or(0, |place| place.value), part }
    }

    /// Stands for [`Class::partition`] in a converted row of 0.4.0.
    pub(crate) fn of_hash(hash: u64) -> Partition {
        Partition { tenant: 0, part: hash }
    }

    pub(crate) fn whole_tenant(self) -> Partition {
        Partition { part: 0, ..self }
    }

    pub(crate) fn is_whole_tenant(self) -> bool {
        self.part == 0
    }
}

#[derive(Debug, Clone, Copy, Encode, Decode)]
pub(crate) struct Waiting {
    /// After a change of the policy, it need not follow from the key and the place.
    #[n(0)]
    pub(crate) partition: Partition,
    #[n(1)]
    pub(crate) key: Option<u64>,
    #[n(2)]
    pub(crate) place: Option<Place>,
    /// Another entry with its ordering key comes first.
    #[n(3)]
    pub(crate) is_held: bool,
}

impl Waiting {
    pub(super) fn stage(self) -> (Stage, Class) {
        (if self.is_held { Stage::Held } else { Stage::Ready }, Class { key: self.key, place: self.place })
    }

    fn update_index(self, id: EntryId, index: &mut Index, is_added: bool) {
        let (stage, class) = self.stage();
        index.update_stage(id, stage, class, is_added);
    }
}

/// All entries of a partition in this range are deferred. The range of a tenant follows those of its partitions.
#[derive(Debug, Clone, Copy, Encode, Decode)]
pub(crate) struct DeferredRange {
    /// Exclusive.
    #[n(0)]
    pub(crate) after: EntryId,
    #[n(1)]
    pub(crate) last: EntryId,
    /// Only for the lag. It is an estimate while the pages of ids are rebuilt, and after a trim of very many entries.
    #[n(2)]
    pub(crate) entries: u64,
    /// The group reads the range when [`Unread::count`] has fallen to this number.
    #[n(3)]
    pub(crate) refill_at: u64,
    /// While the pages of ids are rebuilt: the entries in them. That number replaces `entries` at the end.
    #[n(4)]
    pub(crate) recounted: Option<u64>,
}

impl DeferredRange {
    pub(crate) fn recount(&mut self) {
        *self.recounted.get_or_insert(0) += 1;
    }

    /// Subtracts entries that were in the pages of ids.
    pub(crate) fn uncount(&mut self, entries: u64) {
        self.entries = self.entries.saturating_sub(entries);
        self.recounted = self.recounted.map(|count| count.saturating_sub(entries));
    }

    pub(crate) fn contains(&self, id: EntryId) -> bool {
        self.after < id && id <= self.last
    }
}

impl RowValue for Waiting {
    fn stored_bytes(&self) -> u64 {
        size_of::<Self>() as u64
    }
}

impl RowValue for DeferredRange {
    fn stored_bytes(&self) -> u64 {
        size_of::<Self>() as u64
    }
}

#[derive(Debug, Clone, Copy)]
struct Count {
    /// See [`Unread::count`].
    items: u64,
    /// A copy of [`DeferredRange::refill_at`], which saves a search for each entry. It may outlast the range.
    refill_at: u64,
}

/// The unread entries outlast the removal of the policy. Only the first four fields are stored.
#[derive(Debug, Clone)]
pub(crate) struct Unread {
    waiting: TrackedMap<EntryId, Waiting>,
    deferred: TrackedMap<Partition, DeferredRange>,
    /// The policy that has divided the deferred entries, if the present one has other fields. It is dropped with the last range.
    deferred_by: Option<Box<Policy>>,
    /// Exists once the group has deferred an entry from the rules of 0.6.0 on.
    ids: Option<Box<DeferredIds>>,
    dirty_head: bool,
    counts: CowMap<Partition, Count>,
    /// The number of tenants with waiting entries.
    tenants: u64,
    deferred_entries: u64,
    /// The ranges by their starts.
    by_start: CowSet<(EntryId, Partition)>,
    /// Those that have reached [`DeferredRange::refill_at`].
    to_refill: CowSet<(EntryId, Partition)>,
}

impl Unread {
    pub(super) const EMPTY: Unread = Unread {
        waiting: TrackedMap::new(),
        deferred: TrackedMap::new(),
        deferred_by: None,
        ids: None,
        dirty_head: false,
        counts: CowMap::new(),
        tenants: 0,
        deferred_entries: 0,
        by_start: CowSet::new(),
        to_refill: CowSet::new(),
    };

    pub(crate) fn is_empty(&self) -> bool {
        self.all_waiting().is_empty() && self.deferred().is_empty()
    }

    pub(crate) fn all_waiting(&self) -> &CowMap<EntryId, Waiting> {
        self.waiting.items()
    }

    pub(crate) fn waiting(&self, id: EntryId) -> Option<Waiting> {
        if self.all_waiting().is_empty() { None } else { self.all_waiting().get(&id).copied() }
    }

    pub(crate) fn waiting_count(&self) -> u64 {
        self.all_waiting().len() as u64
    }

    pub(crate) fn deferred_range(&self, partition: Partition) -> Option<DeferredRange> {
        if self.deferred().is_empty() { None } else { self.deferred().get(&partition).copied() }
    }

    pub(crate) fn deferred(&self) -> &CowMap<Partition, DeferredRange> {
        self.deferred.items()
    }

    pub(crate) fn deferred_entries(&self) -> u64 {
        self.deferred_entries
    }

    /// Returns true if the deferred entries were divided by other fields than the policy now has. New entries then wait for them.
    pub(crate) fn has_earlier_partitions(&self) -> bool {
        self.deferred_by.is_some()
    }

    pub(super) fn deferred_by(&self) -> Option<&Policy> {
        self.deferred_by.as_deref()
    }

    pub(super) fn set_deferred_by(&mut self, policy: Option<Policy>) {
        self.deferred_by = policy.map(Box::new);
        self.dirty_head = true;
    }

    /// The pages of ids have all deferred entries up to this id. That is [`EntryId::MAX`], unless the group was copied or imported, has a
    /// new filter, or has deferred entries before 0.6.0. Its reads then rebuild the pages.
    pub(crate) fn listed_up_to(&self) -> EntryId {
        match &self.ids {
            _ if self.deferred().is_empty() => EntryId::MAX,
            Some(ids) => ids.listed_up_to(),
            None => EntryId::MIN,
        }
    }

    /// Returns true if the group has begun to list its deferred entries.
    pub(crate) fn lists_deferred(&self) -> bool {
        self.ids.as_ref().is_some_and(|ids| ids.listed_up_to() != EntryId::MIN)
    }

    /// The id after which the next read continues to rebuild the pages; `None` if they are complete.
    pub(crate) fn rebuild_after(&self) -> Option<EntryId> {
        let listed_up_to = Some(self.listed_up_to()).filter(|id| *id != EntryId::MAX)?;
        let (_, first) = self.ranges().next()?;
        Some(listed_up_to.max(first.after))
    }

    pub(super) fn ids(&self) -> Option<&DeferredIds> {
        self.ids.as_deref()
    }

    pub(super) fn ids_mut(&mut self) -> Option<&mut DeferredIds> {
        self.ids.as_deref_mut()
    }

    /// Creates the lists of ids if they do not exist. `group` is the group's incarnation.
    pub(super) fn ids_to_fill(&mut self, group: u64) -> &mut DeferredIds {
        self.ids.get_or_insert_with(|| Box::new(DeferredIds::new(group)))
    }

    /// The waiting entries of a partition, or the partitions of a tenant that have any.
    pub(crate) fn count(&self, partition: Partition) -> u64 {
        self.counts.get(&partition).map_or(0, |count| count.items)
    }

    /// Returns true if the partition of this class has deferred entries, and none that wait.
    pub(crate) fn has_only_deferred(&self, class: Class) -> bool {
        if self.to_refill.is_empty() {
            return false;
        }
        let partition = Partition::of(class);
        self.count(partition) == 0 && self.deferred().contains_key(&partition)
    }

    /// The limit of [`Unread::count`]. It never grows when entries are added, so a scan that has passed over an entry of a
    /// partition takes no later one.
    pub(super) fn count_max(&self, partition: Partition, lookahead: u64) -> u64 {
        let shared = if self.waiting_count() < WAITING_ENTRIES_HIGH { SHARED_WAITING } else { 0 };
        if partition.is_whole_tenant() {
            return (shared / self.tenants.max(1)).clamp(*TENANT_PARTITIONS.start(), *TENANT_PARTITIONS.end());
        }
        let partitions = self.counts.len() as u64 - self.tenants;
        (shared / partitions.max(1)).clamp(PARTITION_ENTRIES_MIN, LOOKAHEAD_MAX).min(lookahead)
    }

    /// The ranges in the order of their starts.
    pub(crate) fn ranges(&self) -> impl Iterator<Item = (Partition, DeferredRange)> {
        self.by_start.iter().filter_map(|(_, partition)| Some((*partition, *self.deferred().get(partition)?)))
    }

    /// The starts of the ranges that the group should read, from an id on.
    pub(crate) fn to_refill(&self, from: EntryId) -> impl Iterator<Item = (EntryId, Partition)> {
        self.to_refill.range((from, Partition::MIN)..).copied()
    }

    pub(crate) fn first_to_refill(&self, from: EntryId) -> Option<(EntryId, Partition)> {
        self.to_refill.ceiling(&(from, Partition::MIN)).copied()
    }

    /// No entry up to this id is unread.
    pub(super) fn after(&self) -> EntryId {
        let waiting = self.all_waiting().first_key_value().and_then(|(id, _)| id.prev());
        waiting.into_iter().chain(self.by_start.first().map(|(after, _)| *after)).min().unwrap_or(EntryId::MAX)
    }

    /// Returns false if no entry from `first` to `last` is unread.
    pub(crate) fn overlaps(&self, first: EntryId, last: EntryId) -> bool {
        self.all_waiting().range(first..=last).next().is_some()
            || self.ranges().take_while(|(_, range)| range.after < last).any(|(_, range)| first <= range.last)
    }

    /// Returns the previous value.
    pub(super) fn set_waiting(&mut self, id: EntryId, waiting: Option<Waiting>, index: &mut Index) -> Option<Waiting> {
        let old = self.waiting.set(id, waiting);
        if old.map(|it| it.partition) != waiting.map(|it| it.partition) {
            old.into_iter().for_each(|it| self.change_count(it.partition, false));
            waiting.into_iter().for_each(|it| self.change_count(it.partition, true));
        }
        old.into_iter().for_each(|old| old.update_index(id, index, false));
        waiting.into_iter().for_each(|new| new.update_index(id, index, true));
        old
    }

    fn change_count(&mut self, partition: Partition, is_added: bool) {
        // The count without the item that is added or removed.
        let (others, refill_at) = match self.counts.get_mut(&partition) {
            Some(Count { items, refill_at }) if is_added => (std::mem::replace(items, *items + 1), *refill_at),
            Some(Count { items, refill_at }) => (std::mem::replace(items, *items - 1) - 1, *refill_at),
            None => (0, self.deferred().get(&partition).map_or(0, |range| range.refill_at)),
        };
        if others == refill_at
            && let Some(range) = self.deferred.items().get(&partition)
        {
            let start = (range.after, partition);
            _ = if is_added { self.to_refill.remove(&start) } else { self.to_refill.insert(start) };
        }
        if 0 < others {
            return;
        }
        _ = if is_added {
            self.counts.insert(partition, Count { items: 1, refill_at })
        } else {
            self.counts.remove(&partition)
        };
        match (partition.is_whole_tenant(), is_added) {
            (true, true) => self.tenants += 1,
            (true, false) => self.tenants -= 1,
            (false, _) => self.change_count(partition.whole_tenant(), is_added),
        }
    }

    pub(super) fn set_deferred(&mut self, partition: Partition, range: Option<DeferredRange>) {
        if let Some(old) = self.deferred.set(partition, range) {
            self.deferred_entries -= old.entries;
            self.by_start.remove(&(old.after, partition));
            self.to_refill.remove(&(old.after, partition));
        }
        match (range, &mut self.ids) {
            (Some(range), _) => self.index_range(partition, range),
            (None, Some(ids)) => ids.remove_up_to(partition, EntryId::MAX),
            (None, None) => {}
        }
        if self.deferred().is_empty() && self.has_earlier_partitions() {
            self.set_deferred_by(None);
        }
    }

    fn index_range(&mut self, partition: Partition, range: DeferredRange) {
        self.deferred_entries += range.entries;
        self.by_start.insert((range.after, partition));
        if let Some(count) = self.counts.get_mut(&partition) {
            count.refill_at = range.refill_at;
        }
        if self.count(partition) <= range.refill_at {
            self.to_refill.insert((range.after, partition));
        }
    }

    /// Returns true if the head row of the group must be written again.
    pub(super) fn take_dirty_head(&mut self) -> bool {
        std::mem::take(&mut self.dirty_head) | self.ids_mut().is_some_and(DeferredIds::take_dirty_head)
    }

    /// The approximate size of the rows that the next freeze takes.
    pub(super) fn dirty_bytes(&self) -> u64 {
        self.waiting.dirty_bytes() + self.deferred.dirty_bytes() + self.ids().map_or(0, DeferredIds::dirty_bytes)
    }

    /// Takes the changes since the last freeze, except those of the lists of ids. `group` is the group's incarnation.
    pub(super) fn freeze(&mut self, group: u64, frozen: &mut Piece) {
        self.waiting.freeze(|id, waiting| frozen.set(WaitingKey { group, id }, waiting));
        self.deferred
            .freeze(|Partition { tenant, part }, range| frozen.set(DeferredKey { group, tenant, part }, range));
    }

    pub(super) fn all_rows(&self, group: u64, frozen: &mut Piece) {
        self.all_waiting().iter().for_each(|(&id, &waiting)| frozen.put(WaitingKey { group, id }, waiting));
        for (&Partition { tenant, part }, &range) in self.deferred() {
            frozen.put(DeferredKey { group, tenant, part }, range);
        }
    }

    pub(super) fn restore_head(&mut self, group: u64, by: Option<Box<Policy>>, ids: Option<Box<DeferredIdsHead>>) {
        self.deferred_by = by;
        self.ids = ids.map(|head| Box::new(DeferredIds::restore(group, *head)));
    }

    pub(super) fn restore_waiting(&mut self, id: EntryId, waiting: Waiting, index: &mut Index) {
        waiting.update_index(id, index, true);
        self.waiting.restore(id, waiting);
        self.change_count(waiting.partition, true);
    }

    pub(super) fn restore_deferred(&mut self, partition: Partition, range: DeferredRange) {
        self.deferred.restore(partition, range);
        self.index_range(partition, range);
    }
}
