//! Keeps the timers of keys up to date.

use super::Keyspace;
use super::object::{Object, Value};
use crate::limits::{RETENTION_DOUBLINGS_MAX, RETENTION_INTERVAL_MS};
use crate::timers::{Timer, Timers, next_tick, updated_tick};
use crate::types::change::Change;
use crate::types::key::{DEFAULT_DB, Key};
use crate::types::names::StreamName;

impl Object {
    /// Sets the timer to the key's expiry, or to the tick for the deadline of its value if that is earlier.
    fn set_timer(&mut self, timers: &mut Timers, tick_ms: Option<u64>) {
        let deadline_ms = tick_ms.into_iter().chain(self.info.expires_at_ms).min();
        timers.set(|| Timer::Key(self.info.key.clone()), &mut self.timer_ms, deadline_ms);
    }

    /// Updates the timers after a change at `now_ms`. `changes` gets events for waiting readers.
    pub(super) fn schedule(&mut self, timers: &mut Timers, now_ms: u64, changes: &mut Vec<Change>) {
        self.idle_firings = 0;
        let tick_ms = self.value_deadline_ms().map(|ms| updated_tick(self.timer_ms, ms, now_ms, RETENTION_INTERVAL_MS));
        self.set_timer(timers, tick_ms);
        let Value::Stream(stream) = &mut self.value;
        if let Some(name) = self.info.key.name.as_stream_name().filter(|_| stream.has_timers()) {
            stream.update_timers(name, timers, now_ms, changes);
        }
    }

    fn remove_timers(&mut self, timers: &mut Timers) {
        timers.set(|| Timer::Key(self.info.key.clone()), &mut self.timer_ms, None);
        let Value::Stream(stream) = &mut self.value;
        self.info.key.name.as_stream_name().into_iter().for_each(|name| stream.remove_timers(name, timers));
    }
}

impl Keyspace {
    /// Updates the timers of the keys that a log entry has changed or deleted. It runs after the entry, so a rollback need not
    /// restore timers.
    #[inline]
    pub(crate) fn update_timers(&mut self, timers: &mut Timers, now_ms: u64, changes: &mut Vec<Change>) {
        if self.gone_unscheduled < self.gone.len() || !self.changes.unscheduled.is_empty() {
            self.reschedule(timers, now_ms, changes);
        }
    }

    fn reschedule(&mut self, timers: &mut Timers, now_ms: u64, changes: &mut Vec<Change>) {
        for deleted in self.gone.iter_mut().skip(self.gone_unscheduled) {
            match deleted.len() {
                1 => deleted.values_mut().for_each(|object| object.remove_timers(timers)),
                // All keys were deleted. Those that exist now are newer, and get their timers below.
                _ => timers.remove_keys(),
            }
        }
        self.gone_unscheduled = self.gone.len();
        for incarnation in self.changes.unscheduled.drain(..) {
            if let Some(object) = self.objects.get_mut(&incarnation) {
                object.schedule(timers, now_ms, changes);
            }
        }
    }

    /// See [`Stream::postpone`](crate::stream::Stream::postpone).
    pub(crate) fn postpone(&mut self, stream: &StreamName, timer: &Timer, timers: &mut Timers, now_ms: u64) {
        let incarnation = self.incarnation(DEFAULT_DB, stream.as_bytes());
        if let Some(object) = incarnation.and_then(|incarnation| self.objects.get_mut(&incarnation)) {
            object.stream_mut().postpone(timer, timers, now_ms);
        }
    }

    /// Sets the timer of a key again after it has fired at `now_ms`.
    ///
    /// Retention keeps entries that a group refers to, and only the command finds out which those are. So after each firing
    /// that had no effect, the timer waits twice as long, until the stream changes.
    pub(crate) fn restart_timer(&mut self, key: &Key, timers: &mut Timers, now_ms: u64, had_effect: bool) {
        let incarnation = self.incarnation(key.db, key.name.as_bytes());
        let Some(object) = incarnation.and_then(|incarnation| self.objects.get_mut(&incarnation)) else { return };
        let mut deadline_ms = object.value_deadline_ms();
        if !had_effect && deadline_ms.is_some_and(|deadline_ms| deadline_ms <= now_ms) {
            // Rounding up to the next tick adds the last interval.
            deadline_ms =
                Some(now_ms.saturating_add((RETENTION_INTERVAL_MS << object.idle_firings) - RETENTION_INTERVAL_MS + 1));
            object.idle_firings = (object.idle_firings + 1).min(RETENTION_DOUBLINGS_MAX);
        }
        object.set_timer(timers, deadline_ms.map(|deadline_ms| next_tick(deadline_ms, now_ms, RETENTION_INTERVAL_MS)));
    }
}
