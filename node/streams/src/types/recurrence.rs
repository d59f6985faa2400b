//! When a recurring schedule has its ticks. All times are in milliseconds since the Unix epoch.

use minicbor::{Decode, Encode};

use super::refusal::Refusal;
use crate::limits::{SCHEDULE_INTERVAL_MS_MIN, SCHEDULE_MS_MAX};

/// The times of a cron expression are multiples of this.
pub(crate) const SECOND_MS: u64 = 1_000;

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum Recurrence {
    /// At the multiples of this interval, so the times do not depend on when it was declared: [`SCHEDULE_INTERVAL_MS_MIN`] to
    /// [`SCHEDULE_MS_MAX`].
    #[n(0)]
    EveryMs(#[n(0)] u64),
    #[n(1)]
    Cron(#[n(0)] Cron),
}

/// A cron expression with its time zone. Commands only compare these texts; the module `calendar` interprets them.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub struct Cron {
    #[n(0)]
    pub(crate) expression: String,
    #[n(1)]
    pub(crate) time_zone: String,
}

/// The ticks of a schedule that have passed since it became due.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct Ticks {
    #[n(0)]
    pub count: u64,
    /// The last of them, for which an entry is appended. `None`: there is none, or the next one has passed too and is not counted yet.
    #[n(1)]
    pub planned_ms: Option<u64>,
    /// The tick after them.
    #[n(2)]
    pub next_ms: u64,
}

/// The ticks of all schedules that have this expression and are due at this time. A schedule that has moved on does not match them, so
/// a repeated or late command cannot fire a tick twice.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct CronTicks {
    #[n(0)]
    pub due_ms: u64,
    #[n(1)]
    pub cron: Cron,
    #[n(2)]
    pub ticks: Ticks,
}

impl Cron {
    pub fn expression(&self) -> &str {
        &self.expression
    }

    /// A name in the IANA database.
    pub fn time_zone(&self) -> &str {
        &self.time_zone
    }
}

impl Recurrence {
    pub(crate) fn check(&self) -> Result<(), Refusal> {
        match self {
            Recurrence::EveryMs(..SCHEDULE_INTERVAL_MS_MIN) => {
                Err(Refusal::invalid("every_ms", format!("must be at least {SCHEDULE_INTERVAL_MS_MIN}")))
            }
            Recurrence::EveryMs(interval_ms) => Refusal::check_limit("every_ms", *interval_ms, SCHEDULE_MS_MAX),
            Recurrence::Cron(_) => Ok(()),
        }
    }

    pub(crate) fn byte_len(&self) -> usize {
        match self {
            Recurrence::EveryMs(_) => 0,
            Recurrence::Cron(cron) => cron.expression.len() + cron.time_zone.len(),
        }
    }

    /// The ticks are at least this many milliseconds apart on average. For a cron expression it follows from the text alone: only one
    /// with several seconds fires more than once in a minute.
    pub(crate) fn shortest_interval_ms(&self) -> u64 {
        match self {
            Recurrence::EveryMs(interval_ms) => *interval_ms,
            Recurrence::Cron(cron) => match cron.expression.rsplit(' ').nth(5) {
                Some(seconds) if !seconds.bytes().all(|byte| byte.is_ascii_digit()) => SECOND_MS,
                _ => 60 * SECOND_MS,
            },
        }
    }

    /// The first time after `after_ms` that can be a tick.
    pub(crate) fn due_after(&self, after_ms: u64) -> u64 {
        let step_ms = if let Recurrence::EveryMs(interval_ms) = self { *interval_ms } else { SECOND_MS };
        after_ms.saturating_add(1).checked_next_multiple_of(step_ms).unwrap_or(u64::MAX)
    }

    /// The ticks from `due_ms` to `now_ms`. Those of a cron expression are `None` unless the leader has put them into `computed`,
    /// which is sorted.
    pub(crate) fn ticks(&self, due_ms: u64, now_ms: u64, computed: &[CronTicks]) -> Option<Ticks> {
        match self {
            Recurrence::EveryMs(interval_ms) => {
                let missed = now_ms.checked_sub(due_ms)?.checked_div(*interval_ms)?;
                let planned_ms = due_ms + missed * interval_ms;
                Some(Ticks { count: missed + 1, planned_ms: Some(planned_ms), next_ms: self.due_after(planned_ms) })
            }
            Recurrence::Cron(cron) if crate::mutant!(TickFiresTwice) => {
                computed.iter().find(|it| it.cron == *cron).map(|it| it.ticks)
            }
            Recurrence::Cron(cron) => {
                let position = computed.binary_search_by(|it| (it.due_ms, &it.cron).cmp(&(due_ms, cron))).ok()?;
                computed.get(position).map(|it| it.ticks)
            }
        }
    }
}
