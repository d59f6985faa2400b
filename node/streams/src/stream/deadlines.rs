//! Keeps the timers of a stream's groups, schedule, key index and cleaner up to date.

use super::{Stream, StreamTimers};
use crate::limits::{DELIVERY_INTERVAL_MS, TEMPORARY_PREFIX};
use crate::timers::{Timer, Timers, updated_tick};
use crate::types::change::Change;
use crate::types::names::{GroupName, StreamName};
use crate::types::time_offset::TimeOffset;

impl Stream {
    /// Returns true if the stream has had a group with a policy or a scheduled entry, or has a key field.
    pub(crate) fn has_timers(&self) -> bool {
        self.timers.is_some() || self.schedule.is_some() || self.entries.key_index().is_some()
    }

    /// Updates the timers after a change at `now_ms`, and reports the changed groups that can deliver entries. `stream` is the
    /// name of this stream.
    pub(crate) fn update_timers(
        &mut self,
        stream: &StreamName,
        timers: &mut Timers,
        now_ms: u64,
        offset: TimeOffset,
        changes: &mut Vec<Change>,
    ) {
        let mut set = |timer: &dyn Fn() -> Timer, current: &mut Option<u64>, deadline_ms: Option<u64>| {
            let tick_ms =
                deadline_ms.map(|deadline_ms| updated_tick(*current, deadline_ms, now_ms, DELIVERY_INTERVAL_MS));
            timers.set(timer, current, tick_ms);
        };
        let cleaning_ms = self.cleaning_deadline_ms();
        let own = self.timers.get_or_insert_default();
        let due_ms = self.schedule.as_ref().and_then(|schedule| match schedule.first_ahead(offset.to_unix(now_ms)) {
            Some(_) => Some(0),
            None => Some(offset.to_clock(schedule.first_due_ms()?)),
        });
        // A merge continues after the last id of its temporary stream, so nothing else may append to that.
        let due_ms = due_ms.filter(|_| !stream.as_bytes().starts_with(TEMPORARY_PREFIX.as_bytes()));
        set(&|| Timer::Schedule(stream.clone()), &mut own.schedule_ms, due_ms);
        set(&|| Timer::KeyIndex(stream.clone()), &mut own.key_index_ms, self.entries.needs_index_step().then_some(0));
        set(&|| Timer::Cleaning(stream.clone()), &mut own.cleaning_ms, cleaning_ms);
        let tombstones_ms = self.entries.cleaner().and_then(|cleaner| cleaner.tombstones_deadline_ms());
        set(&|| Timer::Tombstones(stream.clone()), &mut own.tombstones_ms, tombstones_ms);
        while let Some(name) = own.changed.pop_first() {
            let group = self.groups.get(&name);
            let mut ticks = own.groups.get(&name).cloned().unwrap_or_default();
            set(&|| retries(stream, &name), &mut ticks.retries_ms, group.and_then(|group| group.retry_deadline_ms()));
            set(
                &|| dead_letters(stream, &name),
                &mut ticks.dead_letters_ms,
                group.and_then(|it| it.first_dead_letter()).map(|_| 0),
            );
            let Some(group) = group.filter(|group| group.policy().is_some()) else {
                own.groups.remove(&name);
                continue;
            };
            own.groups.insert(name.clone(), ticks);
            let entries = group.available(&self.entries);
            if 0 < entries && !crate::mutant!(RetriesWakeNoReader) {
                changes.push(Change::Available { stream: stream.clone(), group: name, entries });
            }
        }
    }

    /// Delays a timer until `until_ms`. The next change shortens the delay to a tick.
    pub(crate) fn postpone(&mut self, timer: &Timer, timers: &mut Timers, until_ms: u64) {
        let Some(own) = &mut self.timers else { return };
        let current = match timer {
            Timer::DeadLetters { group, .. } => own.groups.get_mut(group).map(|ticks| &mut ticks.dead_letters_ms),
            Timer::Schedule(_) => Some(&mut own.schedule_ms),
            Timer::KeyIndex(_) => Some(&mut own.key_index_ms),
            Timer::Cleaning(_) => Some(&mut own.cleaning_ms),
            Timer::Tombstones(_) => Some(&mut own.tombstones_ms),
            Timer::Key(_) | Timer::Sessions | Timer::Values | Timer::Quotas | Timer::Retries { .. } => None,
        };
        if let Some(current) = current {
            timers.set(|| timer.clone(), current, Some(until_ms));
        }
    }

    /// Makes the next update set the timers of all groups.
    pub(crate) fn note_policies(&mut self) {
        let with_policy = self.groups.iter().filter(|(_, group)| group.policy().is_some());
        with_policy.map(|(name, _)| name.clone()).collect::<Vec<_>>().iter().for_each(|name| self.note_policy(name));
    }

    /// Removes the timers of a stream that was deleted or renamed.
    pub(crate) fn remove_timers(&mut self, stream: &StreamName, timers: &mut Timers) {
        let Some(own) = self.timers.take() else { return };
        let StreamTimers { groups, mut schedule_ms, mut key_index_ms, mut cleaning_ms, mut tombstones_ms, .. } = *own;
        timers.set(|| Timer::Schedule(stream.clone()), &mut schedule_ms, None);
        timers.set(|| Timer::KeyIndex(stream.clone()), &mut key_index_ms, None);
        timers.set(|| Timer::Cleaning(stream.clone()), &mut cleaning_ms, None);
        timers.set(|| Timer::Tombstones(stream.clone()), &mut tombstones_ms, None);
        for (name, ticks) in &groups {
            let mut ticks = ticks.clone();
            timers.set(|| retries(stream, name), &mut ticks.retries_ms, None);
            timers.set(|| dead_letters(stream, name), &mut ticks.dead_letters_ms, None);
        }
    }
}

fn retries(stream: &StreamName, group: &GroupName) -> Timer {
    Timer::Retries { stream: stream.clone(), group: group.clone() }
}

fn dead_letters(stream: &StreamName, group: &GroupName) -> Timer {
    Timer::DeadLetters { stream: stream.clone(), group: group.clone() }
}
