//! The order of ready entries in a group with priorities, fairness, or a rate limit for each value of a field.
//!
//! The values take turns in the order of their hashes, and each delivers its entry with the highest priority. Without a field for
//! fairness, all entries have the same value.

use minicbor::{Decode, Encode};

use super::policy::rate::{Bucket, RateLimit};
use crate::encoding::freeze::Piece;
use crate::encoding::row::row_kind;
use crate::encoding::tracked::TrackedMap;
use crate::limits::RATE_VALUES_MAX;
use crate::types::cow_map::{CowMap, CowSet};
use crate::types::entry_id::EntryId;
use crate::types::pair_order::order_by_pair;

/// Unused buckets that one delivery removes. More than one, so that removal keeps up with new values.
const EXPIRIES_MAX: usize = 2;

row_kind! {
    24 "Bucket" BucketKey { group: u64, value: u64 } => Bucket, ["next_ns", "is_blocked", "is_held"]
}

/// Determines when a ready entry is delivered. The numbers are stored, so their derivation must never change.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Place {
    /// A hash of the value of the field for fairness; 0 without one.
    #[n(0)]
    pub(crate) value: u64,
    /// The smallest rank has the highest priority.
    #[n(1)]
    pub(crate) rank: u64,
}

order_by_pair!(Place, value, rank);

#[derive(Debug, Clone)]
pub(crate) struct Turns {
    ready: CowSet<(Place, EntryId)>,
    /// The values that have ready entries, and that no limit stops.
    open: CowSet<u64>,
    in_flight_max: Option<u64>,
    /// The entries in flight by value, if they have a limit.
    in_flight: CowMap<u64, u64>,
    buckets: TrackedMap<u64, Bucket>,
    /// The values of all buckets by the time of their next delivery.
    by_time: CowSet<(u64, u64)>,
    /// The values of the blocked buckets by the end of that, in milliseconds.
    blocked: CowSet<(u64, u64)>,
    held_count: u64,
}

impl Turns {
    pub(super) const EMPTY: Turns = Turns {
        ready: CowSet::new(),
        open: CowSet::new(),
        in_flight_max: None,
        in_flight: CowMap::new(),
        buckets: TrackedMap::new(),
        by_time: CowSet::new(),
        blocked: CowSet::new(),
        held_count: 0,
    };

    /// The number of ready entries.
    pub(crate) fn len(&self) -> u64 {
        self.ready.len() as u64
    }

    /// The number of values whose use of a rate limit is remembered.
    pub(crate) fn bucket_count(&self) -> u64 {
        self.buckets.items().len() as u64
    }

    /// The number of values that consumers have put on hold.
    pub(crate) fn held_count(&self) -> u64 {
        self.held_count
    }

    /// Returns true if a value is blocked that is not on hold.
    pub(crate) fn is_rate_limited(&self) -> bool {
        self.held_count < self.blocked.len() as u64
    }

    /// Estimates how many entries can be delivered now. It is 0 only if none can.
    pub(crate) fn available(&self) -> u64 {
        if self.blocked.is_empty() && self.in_flight_max.is_none() { self.len() } else { self.open.len() as u64 }
    }

    /// Adds a ready entry, or removes it.
    pub(super) fn update(&mut self, id: EntryId, place: Place, is_added: bool) {
        if is_added {
            self.ready.insert((place, id));
        } else {
            self.ready.remove(&(place, id));
        }
        if is_added || self.first_of(place.value).is_none() {
            self.update_open(place.value, is_added);
        }
    }

    fn update_open(&mut self, value: u64, has_ready: bool) {
        let is_open = has_ready && !self.is_blocked(value) && !self.is_at_limit(value);
        // A change copies a node of the tree while a clone shares it.
        let was_open = self.is_open(value);
        match (is_open, was_open) {
            (true, false) => _ = self.open.insert(value),
            (false, true) => _ = self.open.remove(&value),
            _ => {}
        }
    }

    pub(crate) fn is_open(&self, value: u64) -> bool {
        self.open.ceiling(&value) == Some(&value)
    }

    /// The number of values that take turns now.
    pub(crate) fn open_count(&self) -> usize {
        self.open.len()
    }

    /// Returns true if a value has as many entries in flight as it may.
    pub(crate) fn is_at_limit(&self, value: u64) -> bool {
        if crate::mutant!(TenantLimitIgnored) {
            return false;
        }
        self.in_flight_max.is_some_and(|max| self.in_flight.get(&value).is_some_and(|count| max <= *count))
    }

    /// The number of values whose ready entries wait for that limit.
    pub(crate) fn count_at_limit(&self) -> u64 {
        self.in_flight.keys().filter(|value| self.is_at_limit(**value) && self.first_of(**value).is_some()).count()
            as u64
    }

    pub(super) fn count_in_flight(&mut self, value: u64, is_added: bool) {
        if self.in_flight_max.is_none() {
            return;
        }
        match (self.in_flight.get_mut(&value), is_added) {
            (Some(count), true) => *count += 1,
            (None, true) => _ = self.in_flight.insert(value, 1),
            (Some(1) | None, false) => _ = self.in_flight.remove(&value),
            (Some(count), false) => *count -= 1,
        }
        self.update_open(value, self.first_of(value).is_some());
    }

    /// `in_flight` has the value of each entry in flight.
    pub(super) fn set_in_flight_max(&mut self, max: Option<u64>, in_flight: impl Iterator<Item = u64>) {
        if std::mem::replace(&mut self.in_flight_max, max) == max {
            return;
        }
        for &value in std::mem::take(&mut self.in_flight).keys() {
            self.update_open(value, self.first_of(value).is_some());
        }
        in_flight.for_each(|value| self.count_in_flight(value, true));
    }

    /// The next entry of each value, whether or not a limit stops it.
    pub(crate) fn next_of_each(&self) -> impl Iterator<Item = EntryId> {
        let first = |value| self.ready.ceiling(&(Place { value, rank: 0 }, EntryId::MIN));
        std::iter::successors(first(0), move |(place, _)| first(place.value.checked_add(1)?)).map(|(_, id)| *id)
    }

    pub(crate) fn first_of(&self, value: u64) -> Option<EntryId> {
        let first = self.ready.ceiling(&(Place { value, rank: 0 }, EntryId::MIN));
        first.filter(|(place, _)| place.value == value).map(|(_, id)| *id)
    }

    /// The value that is next, if `last` has had the last turn.
    pub(crate) fn next_after(&self, last: u64) -> Option<u64> {
        let later = if crate::mutant!(FirstValueKeepsTurn) { None } else { last.checked_add(1) };
        let later = later.and_then(|from| self.open.ceiling(&from));
        later.or_else(|| self.open.first()).copied()
    }

    /// The first ready entries of each value, at most `count` in all. A read will probably deliver them.
    pub(crate) fn first_ids(&self, last: u64, count: usize) -> impl Iterator<Item = EntryId> {
        let each = count.div_ceil(self.open.len().max(1));
        let values = self.open.range(last.saturating_add(1)..).chain(self.open.range(..=last));
        let of_value =
            move |value: &u64| self.ready.range((Place { value: *value, rank: 0 }, EntryId::MIN)..).take(each);
        values.flat_map(of_value).map(|(_, id)| *id).take(count)
    }

    pub(crate) fn bucket(&self, value: u64) -> Bucket {
        self.buckets.items().get(&value).copied().unwrap_or_default()
    }

    fn is_blocked(&self, value: u64) -> bool {
        !self.blocked.is_empty() && self.bucket(value).is_blocked
    }

    fn set_bucket(&mut self, value: u64, bucket: Option<Bucket>) {
        let old = self.buckets.set(value, bucket);
        self.index_bucket(value, old, bucket);
    }

    fn index_bucket(&mut self, value: u64, old: Option<Bucket>, new: Option<Bucket>) {
        old.into_iter().for_each(|old| _ = self.by_time.remove(&(old.next_ns, value)));
        new.into_iter().for_each(|new| _ = self.by_time.insert((new.next_ns, value)));
        let [was_held, is_held] = [old, new].map(|bucket| u64::from(bucket.is_some_and(|it| it.is_held)));
        self.held_count = self.held_count + is_held - was_held;
        let [old_ms, new_ms] = [old, new].map(|bucket| bucket?.blocked_until_ms());
        if old_ms != new_ms {
            old_ms.into_iter().for_each(|until_ms| _ = self.blocked.remove(&(until_ms, value)));
            new_ms.into_iter().for_each(|until_ms| _ = self.blocked.insert((until_ms, value)));
            self.update_open(value, self.first_of(value).is_some());
        }
    }

    /// Counts deliveries of a value, and blocks it if its other entries must wait. Unused buckets are removed here and not by a
    /// timer, so that an idle group writes nothing.
    pub(super) fn spend(&mut self, limit: &RateLimit, value: u64, deliveries: u64, now_ms: u64) {
        let mut bucket = limit.spend(self.bucket(value), deliveries, true, now_ms);
        bucket.is_blocked = bucket.is_blocked && self.first_of(value).is_some();
        self.set_bucket(value, Some(bucket));
        for _ in 0..EXPIRIES_MAX {
            let Some(&(next_ns, oldest)) = self.by_time.first() else { break };
            let is_unused = next_ns <= limit.earliest_ns(now_ms) && !self.is_blocked(oldest);
            if !is_unused && self.by_time.len() <= RATE_VALUES_MAX {
                break;
            }
            self.set_bucket(oldest, None);
        }
    }

    /// Blocks a value until a time in milliseconds of the state's clock.
    pub(super) fn hold(&mut self, value: u64, until_ms: u64) {
        self.set_bucket(value, Some(self.bucket(value).held_until(until_ms)));
        if RATE_VALUES_MAX < self.by_time.len()
            && let Some(&(_, oldest)) = self.by_time.first()
        {
            self.set_bucket(oldest, None);
        }
    }

    /// When the first blocked value may deliver again, in milliseconds of the state's clock.
    pub(crate) fn deadline_ms(&self) -> Option<u64> {
        self.blocked.first().map(|(until_ms, _)| *until_ms)
    }

    /// Unblocks the first value if its time has come, and returns true then. Without a rate limit, nothing else would remove the
    /// bucket of a hold.
    pub(super) fn unblock_first(&mut self, has_rate_limit: bool, now_ms: u64) -> bool {
        let Some(&(_, value)) = self.blocked.first().filter(|(until_ms, _)| *until_ms <= now_ms) else { return false };
        let Bucket { next_ns, is_held, .. } = self.bucket(value);
        self.set_bucket(value, (has_rate_limit || !is_held).then_some(Bucket { next_ns, ..Bucket::default() }));
        true
    }

    pub(super) fn change_buckets(&mut self, change: impl Fn(Bucket) -> Bucket) {
        for (&value, &bucket) in &self.buckets.items().clone() {
            self.set_bucket(value, Some(change(bucket)));
        }
    }

    pub(super) fn remove_buckets(&mut self, is_removed: impl Fn(&Bucket) -> bool) {
        for (&value, bucket) in &self.buckets.items().clone() {
            if is_removed(bucket) {
                self.set_bucket(value, None);
            }
        }
    }

    /// The approximate size of the rows that the next freeze takes.
    pub(crate) fn dirty_bytes(&self) -> u64 {
        self.buckets.dirty_bytes()
    }

    /// Takes the changes since the last freeze. `group` is the group's incarnation.
    pub(super) fn freeze(&mut self, group: u64, frozen: &mut Piece) {
        self.buckets.freeze(|value, bucket| frozen.set(BucketKey { group, value }, bucket));
    }

    pub(crate) fn all_rows(&self, group: u64, frozen: &mut Piece) {
        for (&value, &bucket) in self.buckets.items() {
            frozen.put(BucketKey { group, value }, bucket);
        }
    }

    pub(super) fn restore_bucket(&mut self, value: u64, bucket: Bucket) {
        self.buckets.restore(value, bucket);
        self.index_bucket(value, None, Some(bucket));
    }
}
