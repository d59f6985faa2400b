//! Keeps the timers of keys up to date.

use super::object::Object;
use super::{Keyspace, object_mut};
use crate::limits::{RETENTION_DOUBLINGS_MAX, RETENTION_INTERVAL_MS, URGENT_RETENTION_INTERVAL_MS};
use crate::timers::{Timer, Timers, next_tick, updated_tick};
use crate::types::change::Change;
use crate::types::names::{Key, StreamName};
use crate::types::time_offset::TimeOffset;

/// What a run of a retention has achieved.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Progress {
    None,
    Finished,
    /// It has read as much as one command may.
    Unfinished,
}

impl Object {
    /// Sets the timer to the key's expiry, or to the tick for the deadline of its value if that is earlier.
    fn set_timer(&mut self, timers: &mut Timers, tick_ms: Option<u64>) {
        let deadline_ms = tick_ms.into_iter().chain(self.info.expires_at_ms).min();
        timers.set(|| Timer::Key(self.info.key.clone()), &mut self.timer_ms, deadline_ms);
    }

    /// Updates the timers after a change at `now_ms`. `changes` gets events for waiting readers.
    pub(super) fn schedule(&mut self, timers: &mut Timers, now_ms: u64, offset: TimeOffset, changes: &mut Vec<Change>) {
        self.idle_firings = 0;
        let deadline_ms = self.stream.deadline_ms().map(|unix_ms| offset.to_clock(unix_ms));
        let tick_ms =
            deadline_ms.map(|ms| updated_tick(self.timer_ms, ms, now_ms, self.stream.retention_interval_ms()));
        self.set_timer(timers, tick_ms);
        if self.stream.has_timers() {
            self.stream.update_timers(&self.info.key, timers, now_ms, offset, changes);
        }
    }

    fn remove_timers(&mut self, timers: &mut Timers) {
        let earlier = self.renamed.as_mut().and_then(|earlier| earlier.in_timers.take());
        let key = earlier.as_ref().unwrap_or(&self.info.key);
        timers.set(|| Timer::Key(key.clone()), &mut self.timer_ms, None);
        self.stream.remove_timers(key, timers);
    }
}

impl Keyspace {
    /// Updates the timers of the keys that a log entry has changed or deleted. It runs after the entry, so a rollback need not
    /// restore timers.
    #[inline]
    pub(crate) fn update_timers(
        &mut self,
        timers: &mut Timers,
        now_ms: u64,
        offset: TimeOffset,
        changes: &mut Vec<Change>,
    ) {
        if self.gone_unscheduled < self.gone.len() || !self.changes.unscheduled.is_empty() {
            self.reschedule(timers, now_ms, offset, changes);
        }
        self.values.update_timer(timers, now_ms);
    }

    /// Returns true if [`Keyspace::update_timers`] would change an existing stream.
    pub(crate) fn has_outdated_timers(&self) -> bool {
        !self.changes.unscheduled.is_empty()
    }

    fn reschedule(&mut self, timers: &mut Timers, now_ms: u64, offset: TimeOffset, changes: &mut Vec<Change>) {
        for at in self.gone_unscheduled..self.gone.len() {
            let Some(deleted) = self.gone.get_mut(&at) else { break };
            let only = deleted.keys().next().copied().filter(|_| deleted.len() == 1);
            match only.and_then(|incarnation| object_mut(deleted, incarnation)) {
                Some(object) => object.remove_timers(timers),
                // All keys were deleted. Those that exist now are newer, and get their timers below.
                None => timers.remove_keys(),
            }
        }
        self.gone_unscheduled = self.gone.len();
        // All old timers go first, because two streams may have exchanged their keys.
        for incarnation in &self.changes.unscheduled {
            if let Some(object) = object_mut(&mut self.objects, *incarnation)
                && object.renamed.as_ref().is_some_and(|earlier| earlier.in_timers.is_some())
            {
                object.remove_timers(timers);
                object.stream.note_policies();
            }
        }
        for incarnation in self.changes.unscheduled.drain(..) {
            if let Some(object) = object_mut(&mut self.objects, incarnation) {
                object.schedule(timers, now_ms, offset, changes);
            }
        }
    }

    /// Makes the next update set the timers of all streams, because their deadlines in Unix time have moved.
    pub(crate) fn reschedule_all(&mut self) {
        let with_deadlines = self.objects.iter().filter(|(_, object)| object.may_have_deadline());
        self.changes.unscheduled.extend(with_deadlines.map(|(incarnation, _)| *incarnation));
    }

    /// See [`Stream::postpone`](crate::stream::Stream::postpone).
    pub(crate) fn postpone(&mut self, stream: &StreamName, timer: &Timer, timers: &mut Timers, until_ms: u64) {
        let incarnation = self.incarnation(stream);
        if let Some(object) = incarnation.and_then(|incarnation| object_mut(&mut self.objects, incarnation)) {
            object.stream.postpone(timer, timers, until_ms);
        }
    }

    /// Sets the timer of a key again after it has fired at `now_ms`.
    ///
    /// Retention keeps entries that a group refers to, and only the command finds out which those are. So after each firing
    /// that had no effect, the timer waits twice as long, until the stream changes.
    pub(crate) fn restart_timer(
        &mut self,
        key: &Key,
        timers: &mut Timers,
        now_ms: u64,
        offset: TimeOffset,
        progress: Progress,
    ) {
        let incarnation = self.incarnation(key);
        let Some(object) = incarnation.and_then(|incarnation| object_mut(&mut self.objects, incarnation)) else {
            return;
        };
        let mut deadline_ms = object.stream.deadline_ms().map(|unix_ms| offset.to_clock(unix_ms));
        let mut interval_ms = match progress {
            Progress::Unfinished => URGENT_RETENTION_INTERVAL_MS,
            Progress::None | Progress::Finished => object.stream.retention_interval_ms(),
        };
        if progress == Progress::None && deadline_ms.is_some_and(|deadline_ms| deadline_ms <= now_ms) {
            // Rounding up to the next tick adds the last interval.
            deadline_ms =
                Some(now_ms.saturating_add((RETENTION_INTERVAL_MS << object.idle_firings) - RETENTION_INTERVAL_MS + 1));
            object.idle_firings = (object.idle_firings + 1).min(RETENTION_DOUBLINGS_MAX);
            interval_ms = RETENTION_INTERVAL_MS;
        }
        object.set_timer(timers, deadline_ms.map(|deadline_ms| next_tick(deadline_ms, now_ms, interval_ms)));
    }
}
