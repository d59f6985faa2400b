//! A schedule that appends an entry at each of its ticks. All times are in milliseconds since the Unix epoch.

use minicbor::{Decode, Encode};

use crate::limits::SET_BACK_WAIT_MS_MAX;
use crate::types::entry::{Fields, FieldsError};
use crate::types::entry_id::EntryId;
use crate::types::names::{GroupName, ScheduleName};
use crate::types::recurrence::Recurrence;

/// The names of the last fields of a tick's entry: the schedule, the planned time, and the earlier ticks that the entry also stands for.
pub const TICK_FIELDS: [&str; 3] = ["schedule-name", "schedule-planned", "schedule-missed"];

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Recurring {
    #[n(0)]
    pub recurrence: Recurrence,
    /// A tick is skipped while this group has not finished the last entry.
    #[n(1)]
    pub no_overlap: Option<GroupName>,
    /// All ticks before this time are done. It is the next tick, except for a cron expression that the leader has not computed yet.
    #[n(2)]
    pub due_ms: u64,
    #[n(3)]
    pub is_paused: bool,
    /// The ticks before `due_ms` that the next entry stands for. After a long outage, the leader counts them in several steps.
    #[n(4)]
    pub outstanding: u64,
    #[n(5)]
    pub last: Option<LastTick>,
    #[n(6)]
    pub counters: TickCounters,
    /// With `no_overlap`: the entry that was the last one before the triggers since the last tick. It may still be unfinished.
    #[n(7)]
    pub before_triggers: Option<EntryId>,
    /// The user for whose write rate the ticks count. `None`: it was last declared before feature level 14.
    #[n(8)]
    pub user: Option<String>,
    /// When `due_ms` was set. If that is far in the future, the clocks were wrong. `None`: before feature level 14.
    #[n(9)]
    pub moved_ms: Option<u64>,
    /// The ticks that `no_overlap` has skipped since the last one that was appended. `None`: none.
    #[n(10)]
    pub skipped_in_a_row: Option<u64>,
}

/// The last entry that a schedule has appended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct LastTick {
    /// It decreases only if the clocks were far ahead, so that no tick is repeated after a small step back.
    #[n(0)]
    pub planned_ms: u64,
    #[n(1)]
    pub id: EntryId,
}

/// A tick counts in exactly one of these, unless a pause or a change of the times has dropped it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Encode, Decode)]
pub struct TickCounters {
    /// It includes the entries that a command has triggered.
    #[n(0)]
    pub appended: u64,
    /// A later tick had passed too when the cluster got to it.
    #[n(1)]
    pub missed: u64,
    /// The stream was full. Only the rules before feature level 14 skip such a tick.
    #[n(2)]
    pub skipped_full: u64,
    /// The group had not finished the last entry.
    #[n(3)]
    pub skipped_overlap: u64,
}

impl Recurring {
    pub(crate) fn new(recurrence: Recurrence, no_overlap: Option<GroupName>, now_ms: u64) -> Recurring {
        let (due_ms, counters) = (recurrence.due_after(now_ms), TickCounters::default());
        Recurring {
            recurrence,
            no_overlap,
            due_ms,
            is_paused: false,
            outstanding: 0,
            last: None,
            counters,
            before_triggers: None,
            user: None,
            moved_ms: None,
            skipped_in_a_row: None,
        }
    }

    /// Continues with the first tick after `now_ms`. It is also after the last entry, in case the clocks were set back.
    pub(crate) fn restart(&mut self, now_ms: u64) {
        self.due_ms = self.recurrence.due_after(now_ms.max(self.last.map_or(0, |last| last.planned_ms)));
        self.outstanding = 0;
    }

    /// Returns true if the schedule has followed a clock that was far ahead of `now_ms`.
    pub(crate) fn is_ahead(&self, now_ms: u64) -> bool {
        self.moved_ms.into_iter().chain(self.last.map(|last| last.planned_ms)).any(|ms| is_far_ahead(ms, now_ms))
    }

    /// Like [`Recurring::restart`], but it does not wait for a last entry that a wrong clock has planned.
    pub(crate) fn restart_at_present(&mut self, now_ms: u64) {
        if let Some(last) = self.last.as_mut().filter(|last| is_far_ahead(last.planned_ms, now_ms)) {
            last.planned_ms = now_ms;
        }
        self.restart(now_ms);
        self.moved_ms = Some(now_ms);
    }

    /// The group and the entries that make it skip ticks until it has finished them.
    pub(crate) fn awaited(&self) -> Option<(&GroupName, impl Iterator<Item = EntryId> + use<>)> {
        Some((self.no_overlap.as_ref()?, self.before_triggers.into_iter().chain([self.last?.id])))
    }

    pub(crate) fn note_triggered(&mut self, now_ms: u64, id: EntryId) {
        let earlier = self.before_triggers.or(self.last.map(|last| last.id));
        self.note_appended(now_ms, id);
        if self.no_overlap.is_some() {
            self.before_triggers = earlier;
        }
    }

    pub(crate) fn note_appended(&mut self, planned_ms: u64, id: EntryId) {
        self.before_triggers = None;
        let planned_ms = self.last.map_or(planned_ms, |last| last.planned_ms.max(planned_ms));
        self.last = Some(LastTick { planned_ms, id });
        self.counters.appended += 1;
    }
}

pub(super) fn is_far_ahead(ms: u64, now_ms: u64) -> bool {
    SET_BACK_WAIT_MS_MAX < ms.saturating_sub(now_ms)
}

/// The fields of the entry for a tick.
pub(crate) fn tick_fields(
    own: &Fields,
    name: &ScheduleName,
    planned_ms: u64,
    missed: u64,
) -> Result<Fields, FieldsError> {
    let (planned, missed) = (planned_ms.to_string(), missed.to_string());
    let added =
        TICK_FIELDS.map(str::as_bytes).into_iter().zip([name.as_bytes(), planned.as_bytes(), missed.as_bytes()]);
    Fields::from_pairs(own.iter().chain(added).collect::<Vec<_>>())
}
