//! Deadlines that have passed without their timers firing, as in a restored state before its clock runs again.

use crate::limits::{APPEND_RETRY_MS, DATABASES};
use crate::state::State;
use crate::stream::Stream;
use crate::timers::Timer;
use crate::types::entry_id::EntryId;
use crate::types::names::StreamName;

/// The effects of the time that has passed since the last command.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Overdue {
    /// The keys that have expired, or have expired fields.
    pub keys: u64,
    /// The streams whose retention deletes entries, with an estimate of their number.
    pub trimmed: Vec<(StreamName, u64)>,
    /// The scheduled entries and the recurring schedules that are due.
    pub scheduled: u64,
}

/// The timers that [`State::lateness`] examines. They are the earliest.
const EXAMINED_TIMERS_MAX: usize = 1_000;

/// For how many milliseconds the earliest deadline of each kind has been due.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Lateness {
    /// Scheduled entries and recurring schedules.
    pub schedules_ms: u64,
    /// Leases, backoffs, and the waits for a circuit breaker or a rate limit.
    pub retries_ms: u64,
}

impl State {
    /// How late the timers are at `now_ms` of the state's clock.
    pub fn lateness(&self, now_ms: u64) -> Lateness {
        let mut lateness = Lateness::default();
        // A timer that cannot append is postponed, so its own time does not tell.
        let soon = self.timers().take_while(|(tick_ms, _)| *tick_ms <= now_ms.saturating_add(APPEND_RETRY_MS));
        for (tick_ms, timer) in soon.take(EXAMINED_TIMERS_MAX) {
            match timer {
                Timer::Schedule(stream) => {
                    let due_ms = self.keyspace.stream(stream).and_then(|it| it.schedule.as_ref()?.first_due_ms());
                    let late_ms = due_ms.map_or(0, |due_ms| self.time_offset().to_unix(now_ms).saturating_sub(due_ms));
                    lateness.schedules_ms = lateness.schedules_ms.max(late_ms);
                }
                Timer::Retries { .. } => lateness.retries_ms = lateness.retries_ms.max(now_ms.saturating_sub(tick_ms)),
                _ => {}
            }
        }
        lateness
    }

    /// Returns true if the passing of time deletes data, or appends, retries or gives up a job: now or later.
    pub fn changes_with_time(&self) -> bool {
        let has_timer = self.timers().any(|(_, timer)| match timer {
            // The timer of a stream also serves its idempotency keys, which are no data.
            Timer::Key(key) => {
                self.has_expired_data(key, u64::MAX)
                    || self.keyspace.stream(key).is_some_and(|stream| stream.trim_deadline_ms().is_some())
            }
            Timer::Values | Timer::Schedule(_) | Timer::Retries { .. } | Timer::DeadLetters { .. } => true,
            Timer::Cleaning(_) | Timer::Tombstones(_) => true,
            Timer::Sessions | Timer::KeyIndex(_) | Timer::Quotas => false,
        });
        // These have no timer: the first read makes dead letters of all entries that are late.
        let has_deadlines = |stream: &Stream| {
            0 < stream.entries.counters().length
                && stream.groups.values().any(|group| group.policy().is_some_and(|policy| policy.has_expiry()))
        };
        has_timer || self.keyspace.objects_from(0).any(|object| has_deadlines(&object.stream))
    }

    /// What is overdue at a time in milliseconds since the Unix epoch. It visits all keys.
    pub fn overdue(&self, unix_ms: u64) -> Overdue {
        let now_ms = self.time_offset().to_clock(unix_ms);
        let mut overdue = Overdue::default();
        for db in 0..DATABASES {
            let keys = self.keys_from(db, 0).filter_map(|(_, key)| StreamName::from_bytes(db, key?.0).ok());
            overdue.keys += keys.filter(|key| self.has_expired_data(key, now_ms)).count() as u64;
        }
        for object in self.keyspace.objects_from(0) {
            let stream = &object.stream;
            let entries = stream.estimate_beyond(&stream.config().retention, unix_ms);
            if 0 < entries && stream.trim_deadline_ms().is_some_and(|deadline_ms| deadline_ms <= unix_ms) {
                overdue.trimmed.push((object.info.key.clone(), entries));
            }
            let scheduled = stream.schedule.iter().flat_map(|schedule| schedule.iter_from(EntryId::MIN));
            overdue.scheduled += scheduled.take_while(|(ticket, _)| ticket.ms <= unix_ms).count() as u64;
            overdue.scheduled += stream.schedule.as_ref().map_or(0, |schedule| schedule.due_at(unix_ms).count() as u64);
        }
        overdue
    }
}
