//! How far groups are behind, and how urgent that is.

use std::cmp::Reverse;
use std::ops::Bound::{Excluded, Included, Unbounded};

use super::groups::{COUNTED_MAX, estimate_count};
use crate::limits::BLOCK_ENTRIES;
use crate::state::State;
use crate::stream::Stream;
use crate::stream::group::Group;
use crate::stream::group::note::Stage;
use crate::stream::group::pending::Pending;
use crate::types::capacity::Capacity;
use crate::types::entry_id::EntryId;
use crate::types::names::{ConsumerName, GroupName, StreamName};
use crate::types::refusal::Refusal;

/// An entry that has waited for this many milliseconds is late.
pub const LATE_MS: u64 = 30_000;
/// For this many milliseconds after it has lost an unread entry, a group counts as behind: an hour.
pub const RECENT_LOSS_MS: u64 = 3_600_000;
/// Smaller ids are counters and not times. This time is in 2001.
const FIRST_TIME_MS: u64 = 1_000_000_000_000;
/// Limits the search for a late entry among those that are within their lease or backoff.
const PENDING_SCAN_MAX: usize = 1_000;
/// The pending entries of a group whose deliveries are compared. Entries that fail again and again stay behind while others are
/// acknowledged, so they are among the first.
const PENDING_COMPARED_MAX: u64 = 100;
/// To compare this many takes about as long as to examine a group.
const PENDING_PER_WORK_UNIT: u64 = 25;

/// The condition of a group, from the best to the worst.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum GroupHealth {
    Ok,
    DeadLetters,
    /// An entry that is pending or not delivered is older than [`LATE_MS`], and is not within its lease or backoff. Or an
    /// unread entry was trimmed within [`RECENT_LOSS_MS`], or a delivery [is long](InFlight::is_long).
    Behind,
    /// The group is paused, or its circuit breaker is open.
    Paused,
    /// A delivery is overdue, entries have waited for [`LATE_MS`] while no consumer worked, or the group skips new entries.
    Stuck,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GroupReport {
    pub stream: StreamName,
    pub group: GroupName,
    pub health: GroupHealth,
    /// Entries that were not delivered. See [`State::estimate_lag`] for the case that Redis's rules give no number.
    pub lag: u64,
    pub pending: u64,
    /// The smallest pending id with its age in milliseconds, or with the time since its delivery if the id is no time.
    pub oldest_pending: Option<(EntryId, u64)>,
    /// A lower bound of the age of the oldest entry that is pending or not delivered, in milliseconds.
    pub waiting_ms: u64,
    /// An estimate from the group's counters, until [`GroupReport::set_dead_letters`] replaces it.
    pub dead_letters: u64,
    pub dead_letter_stream: Option<StreamName>,
    pub consumers: u64,
    /// Entries that were ever appended to the stream.
    pub entries_added: u64,
    /// Entries that were trimmed before the group reached them, since its last read.
    pub missed: u64,
    /// Entries that were trimmed before a consumer received them, since the group was created or the rules of 0.5.0 began.
    pub trimmed_unread: u64,
    /// Milliseconds since the last of those.
    pub trimmed_unread_ago_ms: Option<u64>,
    /// An overdue delivery, or else the one that began first.
    pub longest_delivery: Option<InFlight>,
    /// The id of the last entry that the group has passed.
    pub position: EntryId,
    /// The position is after the ids that new entries get.
    pub is_skipping: bool,
    pub is_paused: bool,
    pub is_circuit_open: bool,
    /// The delivery count of the pending entry with the smallest id; 0 if there is none.
    pub oldest_deliveries: u64,
    /// The highest delivery count among the first 100 pending entries.
    pub most_deliveries: u64,
    /// Entries that wait for their ordering keys.
    pub held: u64,
    /// Entries that were given up, and are not in a dead-letter stream yet.
    pub unstored_dead_letters: u64,
    /// Entries that were ever appended to the dead-letter stream.
    pub dead_lettered: u64,
    /// Why the group does not look at further entries; `None` if it does.
    pub look_ahead_stop: Option<LookAheadStop>,
    /// The parts of the lag that are before the position. See [`PolicyInfo`](super::PolicyInfo).
    pub deferred: u64,
    pub waiting: u64,
}

/// Why a group does not look for further tenants, priorities or ordering keys.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LookAheadStop {
    /// Too many entries wait for their ordering keys or turns.
    TooManyWaiting,
    /// It first delivers the entries that it has deferred before a change or the removal of its policy.
    PolicyChanged,
    /// The next entries are in the object store, and return one segment at a time.
    Offloaded,
}

/// An entry that a consumer has.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct InFlight {
    pub id: EntryId,
    pub consumer: ConsumerName,
    /// Milliseconds since the delivery. In a group without a policy, an extension counts as a delivery.
    pub held_ms: u64,
    /// Its lease has ended [`LATE_MS`] ago. Without a lease, it has not been extended for that time.
    pub is_overdue: bool,
    /// It has lasted [`LATE_MS`] longer than one lease. Its consumer has a long job, or a handler that hangs.
    pub is_long: bool,
}

/// The last stream and group that a report has examined. Without a group, it has examined all groups of the stream.
pub type ReportCursor = (StreamName, Option<GroupName>);

/// What a report has found in some streams.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ReportPage {
    /// In the order of the names.
    pub groups: Vec<GroupReport>,
    /// The number of wanted streams that begin in this page.
    pub streams: u64,
    /// The entries that were ever appended to those streams.
    pub entries_added: u64,
    /// Those streams with the bytes of their entries.
    pub sizes: Vec<(StreamName, u64)>,
    /// Those of them that have a capacity.
    pub with_capacity: Vec<StreamName>,
    /// Those of them whose retention keeps entries until there is a group, with their lengths.
    pub waiting_for_group: Vec<(StreamName, u64)>,
    /// The number of streams, groups, consumers and blocks that were examined.
    pub work: u64,
    /// `None` at the end.
    pub next: Option<ReportCursor>,
}

/// Selects the streams of a [`ReportPage`], and limits its work.
#[derive(Clone, Copy)]
pub struct ReportQuery<'a> {
    /// `None`: the streams of all databases.
    pub prefix: Option<&'a StreamName>,
    pub is_wanted: &'a dyn Fn(&StreamName) -> bool,
    pub after: Option<&'a ReportCursor>,
    pub groups_max: usize,
    /// The page ends after the stream or group with which [`ReportPage::work`] reaches this number.
    pub work_max: u64,
}

/// Returns the milliseconds since the time in an id; `None` if the id is not a time of the past.
pub fn age_ms(id: EntryId, now_ms: u64) -> Option<u64> {
    now_ms.checked_sub(id.ms).filter(|_| FIRST_TIME_MS <= id.ms)
}

impl GroupReport {
    /// The entries that no longer wait and are not pending. Its growth is the rate at which the group completes entries.
    pub fn completed(&self) -> u64 {
        if self.is_skipping {
            return 0;
        }
        self.entries_added.saturating_sub(self.lag).saturating_sub(self.pending).saturating_sub(self.trimmed_unread)
    }

    /// Sets the number that was counted in the dead-letter stream, and the condition that follows from it.
    pub fn set_dead_letters(&mut self, count: u64) {
        self.dead_letters = count;
        if self.health <= GroupHealth::DeadLetters {
            self.health = if count == 0 { GroupHealth::Ok } else { GroupHealth::DeadLetters };
        }
    }

    /// A key that sorts the worst group first. A stable sort keeps equal groups in the order of their names.
    pub fn rank(&self) -> impl Ord + use<> {
        Reverse((self.health, self.waiting_ms, self.lag.saturating_add(self.pending)))
    }
}

impl State {
    /// `now_ms` is the Unix time. Refuses with `StreamNotFound` and `GroupNotFound`.
    pub fn group_report(&self, stream: &StreamName, group: &GroupName, now_ms: u64) -> Result<GroupReport, Refusal> {
        self.keyspace.find_stream(stream)?;
        let (found, of_group) = self.keyspace.find_group(stream, group)?;
        Ok(self.describe_group((stream, found), (group, of_group), now_ms, &mut 0))
    }

    /// Reports the groups of some streams at the Unix time `now_ms`. It reads no stored block.
    pub fn report(&self, query: ReportQuery<'_>, now_ms: u64) -> ReportPage {
        let ReportQuery { prefix, is_wanted, after, groups_max, work_max } = query;
        let mut page = ReportPage::default();
        let from = after.map(|(stream, _)| stream).max(prefix).map_or(Unbounded, Included);
        let streams = self.keyspace.streams_from(from);
        for (name, stream) in streams.take_while(|(name, _)| prefix.is_none_or(|prefix| name.starts_with(prefix))) {
            let first_group = match after.filter(|(last, _)| last == name) {
                Some((_, None)) => continue,
                Some((_, Some(group))) => Excluded(group),
                None => Unbounded,
            };
            page.work += 1;
            if is_wanted(name) {
                if first_group == Unbounded {
                    page.streams += 1;
                    page.sizes.push((name.clone(), stream.entries.counters().bytes));
                    if stream.extensions().capacity != Capacity::default() {
                        page.with_capacity.push(name.clone());
                    }
                    if stream.has_waiting_entries() {
                        page.waiting_for_group.push((name.clone(), stream.entries.counters().length));
                    }
                    page.entries_added = page.entries_added.saturating_add(stream.entries.counters().entries_added);
                }
                for (group, found) in stream.groups.range((first_group, Unbounded)) {
                    page.groups.push(self.describe_group((name, stream), (group, found), now_ms, &mut page.work));
                    if work_max <= page.work || groups_max <= page.groups.len() {
                        return ReportPage { next: Some((name.clone(), Some(group.clone()))), ..page };
                    }
                }
            }
            if work_max <= page.work {
                return ReportPage { next: Some((name.clone(), None)), ..page };
            }
        }
        page
    }

    /// The number of entries from `start` to `end`, or up to 198 more. It stops counting above [`COUNTED_MAX`].
    pub fn estimate_entries(&self, stream: &StreamName, start: EntryId, end: EntryId) -> u64 {
        let Some(stream) = self.keyspace.stream(stream) else { return 0 };
        let mut count = 0;
        for block in stream.entries.plan(start, end, false) {
            count += block.live;
            if COUNTED_MAX < count {
                break;
            }
        }
        count
    }

    /// The id up to which all groups have read; `None` if the stream has no group.
    pub fn read_by_all(&self, stream: &StreamName) -> Option<EntryId> {
        self.keyspace.stream(stream)?.smallest_position()
    }

    /// Returns true if the positions of all groups are after `id`. A group that looks ahead need not have delivered what it has passed.
    pub fn have_all_passed(&self, stream: &StreamName, id: EntryId) -> bool {
        self.keyspace
            .stream(stream)
            .is_some_and(|stream| stream.groups.values().all(|group| id < group.position().last_id()))
    }

    fn describe_group(
        &self,
        (stream_name, stream): (&StreamName, &Stream),
        (group_name, group): (&GroupName, &Group),
        now_ms: u64,
        work: &mut u64,
    ) -> GroupReport {
        *work += 1;
        let clock_ms = self.time_offset().to_clock(now_ms);
        let counters = stream.entries.counters();
        let pending = group.pending();
        let index = group.queue().index();
        let (lag_position, entries_read) = group.position().lag_position();
        let lag = counters.lag(entries_read, lag_position).unwrap_or_else(|| {
            let lag = estimate_count(stream, group, EntryId::MAX);
            *work += lag / BLOCK_ENTRIES as u64;
            lag
        });
        let lag = lag.saturating_add(group.unread_count());
        let age_of = |pending: &Pending| {
            let since_delivery_ms =
                pending.consumer.map_or(0, |_| clock_ms.saturating_sub(group.queue().began_ms(pending)));
            age_ms(pending.id, now_ms).unwrap_or(since_delivery_ms)
        };
        let oldest_pending = pending.iter_from(EntryId::MIN).next().map(|first| (first.id, age_of(first)));
        let undelivered_ms = stream.entries.early_id_after(group.unread_after()).and_then(|id| age_ms(id, now_ms));
        let lease_ms = group.policy().and_then(|policy| policy.lease_ms);
        let is_overdue = |it: &Pending| {
            group.limits().lease_end_ms(it).unwrap_or(it.delivered_ms).saturating_add(LATE_MS) <= clock_ms
        };
        let overdue = pending.in_order_from(Some(0)).next().filter(|first| is_overdue(first));
        let longest_delivery = overdue.or_else(|| group.longest_delivery()).and_then(|first| {
            let held_ms = clock_ms.saturating_sub(group.queue().began_ms(first));
            let (is_overdue, is_long) = (overdue.is_some(), lease_ms.unwrap_or(0) + LATE_MS <= held_ms);
            let consumer = group.consumers().owner_name(first)?.clone();
            Some(InFlight { id: first.id, consumer, held_ms, is_overdue, is_long })
        });
        let has_long_delivery = longest_delivery.as_ref().is_some_and(|delivery| delivery.is_long);
        let waiting_ms = oldest_pending.map(|(_, ms)| ms).max(undelivered_ms).unwrap_or(0);
        let has_late_pending = has_late_pending(group, age_of, work);
        let is_skipping = is_skipping(stream, group, now_ms);
        let mut has_stopped = || {
            // Consumers that are busy with long jobs receive nothing either.
            if group.limits().is_rate_limited(&index.turns) || lease_ms.is_some() && longest_delivery.is_some() {
                return false;
            }
            // Deferred entries wait for pending ones and not for a reader, and so does an entry in its backoff.
            let next = stream.entries.early_id_after(group.position().last_id());
            let ready = match group.policy() {
                // No consumer can get the ready entries of a tenant on hold.
                Some(_) if 0 < index.turns.held_count() => group.queue().has_ready_entries().into(),
                Some(_) => group.queue().ready_count(),
                None => pending.released(),
            };
            let is_late = next.is_some_and(|id| age_ms(id, now_ms).is_none_or(|ms| LATE_MS <= ms))
                || 0 < ready && has_late_pending
                || 0 < group.available(&stream.entries)
                    && !group.unread().is_empty()
                    && undelivered_ms >= Some(LATE_MS);
            is_late && !has_delivered_since(group, clock_ms.saturating_sub(LATE_MS), work)
        };
        let dead_letters = self.dead_letters(group);
        let trimmed_unread_ago_ms = group.position().trimmed_unread().map(|(_, at_ms)| now_ms.saturating_sub(at_ms));
        let has_lost = trimmed_unread_ago_ms.is_some_and(|ms| ms < RECENT_LOSS_MS);
        let health = if group.limits().is_paused() || group.limits().is_circuit_open() {
            GroupHealth::Paused
        } else if is_skipping || longest_delivery.as_ref().is_some_and(|it| it.is_overdue) || has_stopped() {
            GroupHealth::Stuck
        } else if has_late_pending || has_long_delivery || has_lost || undelivered_ms.is_some_and(|ms| LATE_MS <= ms) {
            GroupHealth::Behind
        } else if 0 < dead_letters {
            GroupHealth::DeadLetters
        } else {
            GroupHealth::Ok
        };
        let removed = counters.entries_added.saturating_sub(counters.length);
        let is_overtaken = counters.length == 0 || group.position().last_id() < counters.first_id;
        let delivery_counts = || pending.iter_from(EntryId::MIN).map(|it| it.delivery_count);
        *work += pending.len().min(PENDING_COMPARED_MAX) / PENDING_PER_WORK_UNIT;
        let missed = group.position().entries_read().map_or(0, |read| removed.saturating_sub(read));
        GroupReport {
            stream: stream_name.clone(),
            group: group_name.clone(),
            health,
            lag,
            pending: pending.len(),
            oldest_pending,
            waiting_ms,
            dead_letters,
            dead_letter_stream: group.policy().and_then(|policy| policy.dead_letter_stream.clone()),
            consumers: group.consumers().count(),
            entries_added: counters.entries_added,
            missed: if is_overtaken { missed } else { 0 },
            longest_delivery,
            position: group.position().last_id(),
            is_skipping,
            is_paused: group.limits().is_paused(),
            is_circuit_open: group.limits().is_circuit_open(),
            oldest_deliveries: delivery_counts().next().unwrap_or(0),
            most_deliveries: delivery_counts().take(PENDING_COMPARED_MAX as usize).max().unwrap_or(0),
            held: index.held,
            unstored_dead_letters: index.dead.len() as u64,
            dead_lettered: group.limits().counters().dead_lettered,
            look_ahead_stop: look_ahead_stop(stream, group),
            waiting: group.unread().waiting_count(),
            trimmed_unread: group.position().trimmed_unread().map_or(0, |(count, _)| count),
            trimmed_unread_ago_ms,
            deferred: group.deferred_entries(),
        }
    }

    /// Several groups may share a dead-letter stream, and clients may delete from it, so only its entries tell the number.
    fn dead_letters(&self, group: &Group) -> u64 {
        let counters = group.limits().counters();
        let letters = group.policy().and_then(|policy| self.keyspace.stream(policy.dead_letter_stream.as_ref()?));
        let length = letters.map_or(0, |letters| letters.entries.counters().length);
        counters.dead_lettered.saturating_sub(counters.redriven).min(length)
    }
}

fn look_ahead_stop(stream: &Stream, group: &Group) -> Option<LookAheadStop> {
    if group.is_stalled() {
        return Some(if group.unread().has_earlier_partitions() {
            LookAheadStop::PolicyChanged
        } else {
            LookAheadStop::TooManyWaiting
        });
    }
    group.policy().filter(|policy| policy.reorders())?;
    let starts = group.refill_after().into_iter().chain([group.position().last_id(), group.unread_after()]);
    let mut next = starts.filter_map(|id| stream.entries.early_id_after(id));
    next.find_map(|id| stream.entries.offloaded_at(id)).map(|_| LookAheadStop::Offloaded)
}

/// A position between the last entry and the present skips nothing, unless the ids of the stream are counters.
fn is_skipping(stream: &Stream, group: &Group, now_ms: u64) -> bool {
    let last_id = stream.entries.counters().last_id;
    let position = group.position().last_id();
    let has_counters = !last_id.is_zero() && last_id.ms < FIRST_TIME_MS;
    last_id < position && (now_ms < position.ms || has_counters)
}

/// Returns true if a pending entry is late. One that is within its lease or backoff is not: the policy allows it that time.
fn has_late_pending(group: &Group, age_of: impl Fn(&Pending) -> u64, work: &mut u64) -> bool {
    let has_lease = group.policy().is_some_and(|policy| policy.lease_ms.is_some());
    for pending in group.pending().iter_from(EntryId::MIN).take(PENDING_SCAN_MAX) {
        if age_of(pending) < LATE_MS {
            return false;
        }
        let note = group.queue().note(pending.id);
        let is_in_backoff = note.is_some_and(|note| matches!(note.stage, Stage::Backoff(_)));
        let is_within_lease = has_lease && pending.consumer.is_some();
        if !is_in_backoff && !is_within_lease {
            return true;
        }
        *work += 1;
    }
    false
}

/// Returns true if a consumer has received an entry after a time. As in Redis, a read with NOACK is no activity, so the last
/// read counts for a consumer that has never had a pending entry.
fn has_delivered_since(group: &Group, since_ms: u64, work: &mut u64) -> bool {
    let consumers = group.consumers().iter_after(None);
    consumers.inspect(|_| *work += 1).any(|consumer| since_ms < consumer.active_ms().unwrap_or(consumer.seen_ms()))
}
