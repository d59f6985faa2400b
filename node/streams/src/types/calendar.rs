//! Interprets cron expressions, with a database of time zones that is a part of the program.
//!
//! **No command may use this module while it is applied**, because another version of the libraries or of the zones gives other times.
//! Parsers check expressions with it, replies show the next times, and the leader puts the ticks into the log.
//!
//! croner parses an expression, and says which days and times it names. The search is our own, because that of croner passes through
//! the months that do not match day by day, and through the hours that the clocks skip second by second.

use std::iter::successors;

use croner::Weekday;
use croner::errors::CronError;
use croner::parser::{CronParser, Year};
use jiff::civil::{Date, DateTime, Time};
use jiff::tz::{TimeZone, TimeZoneDatabase};
use jiff::{SignedDuration, Timestamp};

use crate::limits::CRON_BYTES_MAX;
use crate::types::recurrence::{Cron, Recurrence, Ticks};
use crate::types::refusal::Refusal;

/// The start of the year 2200. By then each time zone follows only its last rule, so a search from here finds out whether an
/// expression fires forever.
const FAR_FUTURE_MS: u64 = 7_258_118_400_000;
/// A search ends after this many years. 29 February has the same weekday again after at most 40.
const SEARCHED_YEARS: i16 = 41;
const SECOND: SignedDuration = SignedDuration::from_secs(1);
/// No change of the clocks is as large.
const TWO_DAYS: SignedDuration = SignedDuration::from_hours(48);

fn parse(expression: &str) -> Result<croner::Cron, CronError> {
    // Sloppy ranges allow `0/10`.
    CronParser::builder().year(Year::Disallowed).sloppy_ranges(true).build().parse(expression)
}

struct Parsed {
    pattern: croner::Cron,
    zone: TimeZone,
}

impl Parsed {
    fn new(expression: &str, time_zone: &str) -> Result<Parsed, Refusal> {
        let invalid = |error: CronError| alternative(expression).map_or_else(|| error.to_string(), str::to_owned);
        let zone = TimeZoneDatabase::bundled().get(time_zone).ok().filter(|zone| zone.iana_name().is_some());
        Ok(Parsed {
            pattern: parse(expression).map_err(|error| Refusal::invalid("cron", invalid(error)))?,
            zone: zone.ok_or_else(|| Refusal::invalid("time_zone", "is unknown; use a name such as Europe/Berlin"))?,
        })
    }

    /// The times from `start_ms` on.
    fn times_from(self, start_ms: u64) -> impl Iterator<Item = u64> {
        let start_s = i64::try_from(start_ms.div_ceil(1_000)).ok();
        let mut next_start = start_s.and_then(|it| Timestamp::from_second(it).ok());
        std::iter::from_fn(move || {
            let time = self.first_time(next_start.take()?)?;
            next_start = time.checked_add(SECOND).ok();
            u64::try_from(time.as_millisecond()).ok()
        })
    }

    /// The first time from `start` on. Each step assumes that the clocks do not change, and the next one begins where they do.
    fn first_time(&self, mut start: Timestamp) -> Option<Timestamp> {
        // The hours decide and not their spelling, so that `*`, `0/1` and `0-23` fire alike, and so do `*/12` and `0,12`.
        let is_fixed = !(0..24).all(|hour| self.pattern.pattern.hour_match(hour).unwrap_or(false));
        let last_year = self.zone.to_datetime(start).year().saturating_add(SEARCHED_YEARS);
        loop {
            let offset = self.zone.to_offset(start);
            let local_start = if is_fixed { self.first_unfired(start)? } else { offset.to_datetime(start) };
            // A skipped time is before the start, and fires at the end of the gap.
            let time = offset.to_timestamp(self.first_local(local_start, last_year)?).ok()?.max(start);
            let change = self.zone.following(start).next().map(|change| change.timestamp());
            start = match change.filter(|change| *change <= time) {
                None => return Some(time),
                // The clocks may go back to a time before the start.
                Some(change) if change.duration_since(start) < TWO_DAYS => change,
                Some(change) => change.max(time.checked_sub(TWO_DAYS).ok()?),
            };
        }
    }

    /// The first local time that has not had its turn before `start`. A fixed time fires once, even if the clocks skip or repeat it.
    fn first_unfired(&self, start: Timestamp) -> Option<DateTime> {
        let local = self.zone.to_datetime(start);
        let Some(change) = self.zone.preceding(start.checked_add(SECOND).ok()?).next() else { return Some(local) };
        let change = change.timestamp();
        let reached = self.zone.to_offset(change.checked_sub(SECOND).ok()?).to_datetime(change);
        Some(if change == start { reached } else { reached.max(local) })
    }

    /// The first date and time from `start` on that the expression names.
    fn first_local(&self, start: DateTime, last_year: i16) -> Option<DateTime> {
        let (mut date, mut earliest) = (start.date(), start.time());
        while date.year() <= last_year {
            if !self.pattern.pattern.month_match(date.month().unsigned_abs().into()).ok()? {
                date = date.last_of_month();
            } else if self.names_day(date)?
                && let Some(time) = self.first_time_of_day(earliest)
            {
                return Some(date.to_datetime(time));
            }
            (date, earliest) = (date.tomorrow().ok()?, Time::midnight());
        }
        None
    }

    fn names_day(&self, date: Date) -> Option<bool> {
        let weekday = Weekday::from_days_from_sunday(date.weekday().to_sunday_zero_offset().unsigned_abs().into());
        let (month, day) = (date.month().unsigned_abs().into(), date.day().unsigned_abs().into());
        self.pattern.pattern.day_match(date.year().into(), month, day, weekday).ok()
    }

    fn first_time_of_day(&self, earliest: Time) -> Option<Time> {
        let fields = &self.pattern.pattern;
        let number = |value: &i8| u32::from(value.unsigned_abs());
        for hour in (earliest.hour()..24).filter(|hour| fields.hour_match(number(hour)).unwrap_or(false)) {
            let first_minute = if hour == earliest.hour() { earliest.minute() } else { 0 };
            for minute in (first_minute..60).filter(|minute| fields.minute_match(number(minute)).unwrap_or(false)) {
                let is_earliest = (hour, minute) == (earliest.hour(), earliest.minute());
                let mut seconds = if is_earliest { earliest.second()..60 } else { 0..60 };
                if let Some(second) = seconds.find(|second| fields.second_match(number(second)).unwrap_or(false)) {
                    return Time::new(hour, minute, second, 0).ok();
                }
            }
        }
        None
    }
}

/// What to write in place of an invalid expression that another dialect accepts.
fn alternative(expression: &str) -> Option<&'static str> {
    let expression = expression.to_ascii_uppercase();
    let has_item = |is_wanted: &dyn Fn(&str) -> bool| expression.split([' ', ',', '/']).any(is_wanted);
    let wraps = |item: &str| {
        let turned = item.split_once('-').map(|(first, last)| expression.replace(item, &format!("{last}-{first}")));
        turned.is_some_and(|turned| parse(&turned).is_ok())
    };
    Some(if expression.starts_with("@EVERY") {
        "has no @every; use an interval instead"
    } else if expression.starts_with("CRON_TZ=") || expression.starts_with("TZ=") {
        "cannot name a time zone; give that as a separate option"
    } else if expression.split(' ').count() == 7 {
        "cannot name a year; leave out the last field, or schedule a single entry"
    } else if has_item(&|item| item == "H" || item.starts_with("H(")) {
        "has no H; write a number instead"
    } else if has_item(&|item| item.starts_with("L-")) {
        "cannot count back from the last day; write L or the number of a day"
    } else if has_item(&wraps) {
        "has a range that wraps around; write two ranges, such as 22-23,0-2 or FRI-SAT,SUN-MON"
    } else {
        return None;
    })
}

/// Refuses an expression that has other days in a well-known dialect.
fn check_days(expression: &str) -> Result<(), Refusal> {
    let fields: Vec<_> = expression.split(' ').collect();
    let [.., day, _, weekday] = fields[..] else { return Ok(()) };
    let is_any = |field: &str| matches!(field, "*" | "?");
    let means_either = !is_any(day) && !is_any(weekday) && !weekday.starts_with('+');
    let has_number = weekday.split([',', '-', '+']).any(|it| it.starts_with(|first: char| first.is_ascii_digit()));
    let problem = if day == "?" && has_number {
        "is ambiguous, because the weekday 1 is Sunday in Quartz, and Monday in a crontab; write names, such as MON-FRI, FRI#2 or FRI#L"
            .to_owned()
    } else if means_either && (day.starts_with('*') || weekday.starts_with('*')) {
        format!(
            "is ambiguous, because a crontab needs both the day and the weekday to match if one begins with *; for that, write the \
             weekday as +{weekday}, and if either one suffices, write a range in place of the *, such as 1-31/2"
        )
    } else if means_either && fields.len() == 6 {
        format!(
            "is ambiguous, because Spring needs both the day and the weekday to match; for that, write the weekday as +{weekday}, and \
             if either one suffices, leave out the second or declare two schedules"
        )
    } else {
        return Ok(());
    };
    Err(Refusal::invalid("cron", problem))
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
    /// Refuses an invalid or ambiguous expression, one that never fires, and an unknown time zone. The default zone is UTC.
    pub fn new(expression: &str, time_zone: Option<&str>) -> Result<Cron, Refusal> {
        let time_zone = time_zone.unwrap_or("UTC");
        Refusal::check_limit("cron", expression.len() as u64, CRON_BYTES_MAX as u64)?;
        Refusal::check_limit("time_zone", time_zone.len() as u64, CRON_BYTES_MAX as u64)?;
        let expression = expression.split_whitespace().collect::<Vec<_>>().join(" ");
        let parsed = Parsed::new(&expression, time_zone)?;
        check_steps(&expression)?;
        check_days(&expression)?;
        let time_zone = parsed.zone.iana_name().unwrap_or(time_zone).to_owned();
        if parsed.times_from(FAR_FUTURE_MS).next().is_none() {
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
