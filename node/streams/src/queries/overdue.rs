//! Deadlines that have passed without their timers firing, as in a restored state before its clock runs again.

use crate::limits::{APPEND_RETRY_MS, DATABASES};
use crate::state::State;
use crate::timers::Timer;
use crate::types::entry_id::EntryId;
use crate::types::names::StreamName;

/// The effects of the time that has passed since the last command.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Overdue {
    /// The keys that have expired, or have expired fields.
    pub keys: u64,
    /// The streams whose retention by age deletes entries, with an upper bound on their number.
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
            let oldest_ms = stream.config().retention.max_age_ms.map_or(0, |age_ms| unix_ms.saturating_sub(age_ms));
            let entries = stream.entries.estimate_before(EntryId::new(oldest_ms, 0), u64::MAX);
            if 0 < entries {
                overdue.trimmed.push((object.info.key.clone(), entries));
            }
            let scheduled = stream.schedule.iter().flat_map(|schedule| schedule.iter_from(EntryId::MIN));
            overdue.scheduled += scheduled.take_while(|(ticket, _)| ticket.ms <= unix_ms).count() as u64;
            overdue.scheduled += stream.schedule.as_ref().map_or(0, |schedule| schedule.due_at(unix_ms).count() as u64);
        }
        overdue
    }
}
