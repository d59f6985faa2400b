//! Interprets cron expressions, with a database of time zones that is a part of the program.
//!
//! **No command may use this module while it is applied**, because another version of the libraries or of the zones gives other times.
//! Parsers check expressions with it, replies show the next times, and the leader puts the ticks into the log.

use std::iter::successors;

use croner::parser::{CronParser, FixedTimeRule, Year};
use jiff::Timestamp;
use jiff::tz::{TimeZone, TimeZoneDatabase};

use crate::limits::CRON_BYTES_MAX;
use crate::types::recurrence::{Cron, Recurrence, Ticks};
use crate::types::refusal::Refusal;

/// The start of the year 4970. The library searches up to the year 5000, and dates have the same weekdays after 28 years. So a
/// search from here quickly finds out whether an expression ever fires.
const LAST_YEARS_MS: u64 = 94_670_899_200_000;

struct Parsed {
    pattern: croner::Cron,
    zone: TimeZone,
}

impl Parsed {
    fn new(expression: &str, time_zone: &str) -> Result<Parsed, Refusal> {
        // With this rule, `30 2,14 * * *` has fixed times too, as in Vixie cron. Sloppy ranges allow `0/10`.
        let parser = CronParser::builder().year(Year::Disallowed).fixed_time_rule(FixedTimeRule::NoWildcard);
        let pattern = parser.sloppy_ranges(true).build().parse(expression);
        let zone = TimeZoneDatabase::bundled().get(time_zone).ok().filter(|zone| zone.iana_name().is_some());
        Ok(Parsed {
            pattern: pattern.map_err(|error| Refusal::invalid("cron", error.to_string()))?,
            zone: zone.ok_or_else(|| Refusal::invalid("time_zone", "is unknown; use a name such as Europe/Berlin"))?,
        })
    }

    /// The times from `start_ms` on.
    fn times_from(self, start_ms: u64) -> impl Iterator<Item = u64> {
        // A search that begins at the end of a gap would miss the times that the clocks have skipped.
        let before = i64::try_from(start_ms.div_ceil(1_000)).ok().and_then(|it| Timestamp::from_second(it - 1).ok());
        let first =
            before.and_then(|it| self.pattern.find_next_occurrence(&it.to_zoned_datetime(self.zone), false).ok());
        let times = successors(first, move |time| self.pattern.find_next_occurrence(time, false).ok());
        times.map_while(|time| u64::try_from(time.timestamp().as_millisecond()).ok())
    }
}

/// Refuses a step beyond the range of its field. `*/90` would fire every hour, and not every 90 minutes.
fn check_steps(expression: &str) -> Result<(), Refusal> {
    // From the weekday to the optional second.
    for (field, max) in expression.rsplit(' ').zip([7_u64, 12, 31, 24, 60, 60]) {
        let mut steps = field.split(',').filter_map(|item| item.split_once('/')?.1.parse::<u64>().ok());
        if let Some(step) = steps.find(|step| max < *step) {
            let problem =
                format!("the step {step} is more than the {max} values of its field; use an interval instead");
            return Err(Refusal::invalid("cron", problem));
        }
    }
    Ok(())
}

impl Cron {
    /// Refuses an invalid expression, one that never fires, and an unknown time zone. The default zone is UTC.
    pub fn new(expression: &str, time_zone: Option<&str>) -> Result<Cron, Refusal> {
        let time_zone = time_zone.unwrap_or("UTC");
        Refusal::check_limit("cron", expression.len() as u64, CRON_BYTES_MAX as u64)?;
        Refusal::check_limit("time_zone", time_zone.len() as u64, CRON_BYTES_MAX as u64)?;
        let expression = expression.split_whitespace().collect::<Vec<_>>().join(" ");
        let parsed = Parsed::new(&expression, time_zone)?;
        check_steps(&expression)?;
        let time_zone = parsed.zone.iana_name().unwrap_or(time_zone).to_owned();
        if parsed.times_from(LAST_YEARS_MS).next().is_none() {
            return Err(Refusal::invalid("cron", "never fires, because no day has such a date and time"));
        }
        Ok(Cron { expression, time_zone })
    }

    fn times_from(&self, start_ms: u64) -> impl Iterator<Item = u64> + use<> {
        Parsed::new(&self.expression, &self.time_zone).into_iter().flat_map(move |it| it.times_from(start_ms))
    }

    /// Counts the ticks from `due_ms` to `now_ms`, but at most `count_max`. `None` if this program cannot compute the next one.
    pub(crate) fn ticks(&self, due_ms: u64, now_ms: u64, count_max: u64) -> Option<Ticks> {
        let mut planned_ms = None;
        for (count, next_ms) in (0..).zip(self.times_from(due_ms)) {
            if now_ms < next_ms {
                return Some(Ticks { count, planned_ms, next_ms });
            }
            if count == count_max {
                return Some(Ticks { count, planned_ms: None, next_ms });
            }
            planned_ms = Some(next_ms);
        }
        None
    }
}

impl Recurrence {
    /// The first `count` ticks of a schedule that is due at `due_ms`, in milliseconds since the Unix epoch.
    pub fn times_from(&self, due_ms: u64, count: usize) -> Vec<u64> {
        match self {
            Recurrence::EveryMs(interval_ms) => {
                successors(Some(due_ms), |ms| ms.checked_add(*interval_ms)).take(count).collect()
            }
            Recurrence::Cron(cron) => cron.times_from(due_ms).take(count).collect(),
        }
    }
}
