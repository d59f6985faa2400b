//! Durations: `500ms`, `1.5s`, `1h30m`, `3 min 20 s`, `1w`. A day has 24 hours, and a week has 7 days.
//!
//! All [forms of jiff](jiff::fmt::friendly) are accepted, too, such as `2 hours`, `01:30:00` and `PT1H30M`.

use std::borrow::Cow;
use std::time::Duration;

use jiff::{Span, SpanRelativeTo};

use crate::error::{Error, trimmed};
use crate::number::{self, grouped};

const SECOND_MS: u64 = 1_000;
const MINUTE_MS: u64 = 60 * SECOND_MS;
const HOUR_MS: u64 = 60 * MINUTE_MS;
const DAY_MS: u64 = 24 * HOUR_MS;
/// The units that are printed, the largest first.
const UNITS: [(&str, u64); 5] = [("d", DAY_MS), ("h", HOUR_MS), ("m", MINUTE_MS), ("s", SECOND_MS), ("ms", 1)];
const NANOS_PER_MS: u128 = 1_000_000;

/// The unit of a number that is written without one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Unit {
    Milliseconds,
    Seconds,
    Days,
}

impl Unit {
    fn ms(self) -> u64 {
        match self {
            Self::Milliseconds => 1,
            Self::Seconds => SECOND_MS,
            Self::Days => DAY_MS,
        }
    }

    /// How many of this unit a duration has.
    ///
    /// # Errors
    ///
    /// [`Error::Overflow`] above `u64::MAX`, and [`Error::NotWhole`] if there is a remainder.
    pub fn count(self, duration: Duration) -> Result<u64, Error> {
        let unit_nanos = u128::from(self.ms()) * NANOS_PER_MS;
        let count = u64::try_from(duration.as_nanos() / unit_nanos).map_err(|_| Error::Overflow)?;
        if duration.as_nanos().is_multiple_of(unit_nanos) {
            return Ok(count);
        }
        Err(Error::NotWhole(match self {
            Self::Milliseconds => "milliseconds",
            Self::Seconds => "seconds",
            Self::Days => "days",
        }))
    }
}

/// Parses a duration that has a unit.
///
/// # Errors
///
/// [`Error::MissingUnit`] for a plain number, [`Error::CalendarUnit`] for months and years, [`Error::Negative`],
/// [`Error::Overflow`], [`Error::Empty`], [`Error::TooLong`] and [`Error::Syntax`].
pub fn parse(text: &str) -> Result<Duration, Error> {
    parse_with(text, None)
}

/// Like [`parse`], but a plain number has the unit `plain`.
///
/// # Errors
///
/// Those of [`parse`], except [`Error::MissingUnit`].
pub fn parse_or(text: &str, plain: Unit) -> Result<Duration, Error> {
    parse_with(text, Some(plain))
}

/// Parses a duration to a whole number of `unit`, which is also the unit of a plain number.
///
/// # Errors
///
/// Those of [`parse_or`] and [`Unit::count`].
pub fn parse_whole(text: &str, unit: Unit) -> Result<u64, Error> {
    unit.count(parse_or(text, unit)?)
}

fn parse_with(text: &str, plain: Option<Unit>) -> Result<Duration, Error> {
    let text = without_commas_in_days(trimmed(text)?);
    // One number is computed here, because jiff has no fractions of days and no durations above 20,000 years.
    let (number, unit_ms) = match number::split_unit(&text) {
        Some((number, "")) => (number, plain.ok_or(Error::MissingUnit)?.ms()),
        Some((number, "w")) => (number, 7 * DAY_MS),
        Some((number, "min")) => (number, MINUTE_MS),
        Some((number, unit)) if let Some((_, ms)) = UNITS.iter().find(|(name, _)| *name == unit) => (number, *ms),
        _ => return parse_span(&text),
    };
    let nanos = number::multiply(number, u128::from(unit_ms) * NANOS_PER_MS)?;
    if Duration::MAX.as_nanos() < nanos {
        return Err(Error::Overflow);
    }
    Ok(Duration::from_nanos_u128(nanos))
}

fn parse_span(text: &str) -> Result<Duration, Error> {
    let classify = |error: jiff::Error| if error.is_range() { Error::Overflow } else { Error::Syntax };
    let span: Span = text.parse().map_err(classify)?;
    if span.get_years() != 0 || span.get_months() != 0 {
        return Err(Error::CalendarUnit);
    }
    let duration = span.to_duration(SpanRelativeTo::days_are_24_hours()).map_err(|_| Error::Overflow)?;
    Duration::try_from(duration).map_err(|_| Error::Negative)
}

/// Removes the commas that [`spaced`] writes in `3,650 d`. Before smaller units, a comma is a decimal separator.
fn without_commas_in_days(text: &str) -> Cow<'_, str> {
    let Some((days, rest)) = text.split_once(" d") else { return text.into() };
    match days.replace(',', "").parse() {
        Ok(count) if grouped(count) == days => format!("{count} d{rest}").into(),
        _ => text.into(),
    }
}

/// Formats milliseconds without rounding, in the largest unit that divides them: `1500ms`, `90s`, `2m`.
pub fn exact(ms: u64) -> String {
    let (unit, unit_ms) = UNITS.into_iter().find(|(_, unit_ms)| ms.is_multiple_of(*unit_ms)).unwrap_or(("ms", 1));
    format!("{}{unit}", ms / unit_ms)
}

/// Formats milliseconds for a table, rounded down to at most two units: `850ms`, `12s`, `3m05s`, `2d05h`.
pub fn compact(ms: u64) -> String {
    match rounded(ms) {
        ((count, unit), None) => format!("{count}{unit}"),
        ((count, unit), Some((rest, rest_unit))) => format!("{count}{unit}{rest:02}{rest_unit}"),
    }
}

/// Formats milliseconds for a sentence, rounded down to at most two units: `850 ms`, `12 s`, `3 min 5 s`, `2 d`.
pub fn spaced(ms: u64) -> String {
    let words = |(count, unit): Amount| format!("{} {}", grouped(count), if unit == "m" { "min" } else { unit });
    match rounded(ms) {
        (first, None | Some((0, _))) => words(first),
        (first, Some(second)) => format!("{} {}", words(first), words(second)),
    }
}

/// A number with its unit.
type Amount = (u64, &'static str);

/// The amount of the largest unit, and from a minute on also that of the next unit.
fn rounded(ms: u64) -> (Amount, Option<Amount>) {
    match ms {
        ..SECOND_MS => ((ms, "ms"), None),
        SECOND_MS..MINUTE_MS => ((ms / SECOND_MS, "s"), None),
        MINUTE_MS..HOUR_MS => ((ms / MINUTE_MS, "m"), Some((ms / SECOND_MS % 60, "s"))),
        HOUR_MS..DAY_MS => ((ms / HOUR_MS, "h"), Some((ms / MINUTE_MS % 60, "m"))),
        DAY_MS.. => ((ms / DAY_MS, "d"), Some((ms / HOUR_MS % 24, "h"))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_duration_has_one_or_several_units() {
        for (text, ms) in [
            ("500ms", 500),
            ("1.5s", 1_500),
            (".5s", 500),
            ("1e3ms", 1_000),
            ("+2s", 2_000),
            ("-0s", 0),
            ("1m", 60_000),
            (" 2 min ", 120_000),
            ("1h30m", 5_400_000),
            ("1h 30m", 5_400_000),
            ("1,5h", 5_400_000),
            ("1,500 h", 5_400_000),
            ("01:30:00", 5_400_000),
            ("PT1H30M", 5_400_000),
            ("2 hours", 7_200_000),
            ("1.5d", 36 * HOUR_MS),
            ("1000.1d", 1_000 * DAY_MS + DAY_MS / 10),
            ("1d01h", 25 * HOUR_MS),
            ("3,650 d 1 h", 3_650 * DAY_MS + HOUR_MS),
            ("1w", 7 * DAY_MS),
            ("1w2d", 9 * DAY_MS),
            ("18446744073709551615ms", u64::MAX),
        ] {
            assert_eq!(parse(text), Ok(Duration::from_millis(ms)), "{text}");
        }
        assert_eq!(["0.5ms", "500µs"].map(parse), [500, 500].map(|micros| Ok(Duration::from_micros(micros))));
    }

    #[test]
    fn each_invalid_duration_has_its_error() {
        for (text, error) in [
            ("", Error::Empty),
            ("  ", Error::Empty),
            (&"1s".repeat(129), Error::TooLong),
            ("30", Error::MissingUnit),
            ("-1s", Error::Negative),
            ("-1h30m", Error::Negative),
            ("5m ago", Error::Negative),
            ("1mo", Error::CalendarUnit),
            ("1y 2d", Error::CalendarUnit),
            ("1e99d", Error::Overflow),
            ("18446744073709551616s", Error::Overflow),
            ("99999999d 1h", Error::Overflow),
            (&format!("{}w", "9".repeat(255)), Error::Overflow),
        ] {
            assert_eq!(parse(text), Err(error), "{text}");
        }
        for text in ["s", "soon", "nan", "inf s", "1M", "1x", "30m1h", "1,5 d", "1GiB", "注文"] {
            assert_eq!(parse(text), Err(Error::Syntax), "{text}");
        }
    }

    #[test]
    fn the_caller_chooses_the_unit_of_a_plain_number() {
        assert_eq!(parse_or("1.5", Unit::Seconds), Ok(Duration::from_millis(1_500)));
        for (text, unit, expected) in [
            ("150", Unit::Milliseconds, Ok(150)),
            ("1.5s", Unit::Milliseconds, Ok(1_500)),
            ("1.5", Unit::Milliseconds, Err(Error::NotWhole("milliseconds"))),
            ("999999999999d", Unit::Milliseconds, Err(Error::Overflow)),
            ("18446744073709551615", Unit::Seconds, Ok(u64::MAX)),
            ("2000ms", Unit::Seconds, Ok(2)),
            ("150ms", Unit::Seconds, Err(Error::NotWhole("seconds"))),
            ("90", Unit::Days, Ok(90)),
            ("2w", Unit::Days, Ok(14)),
            ("36h", Unit::Days, Err(Error::NotWhole("days"))),
        ] {
            assert_eq!(parse_whole(text, unit), expected, "{text}");
        }
    }

    #[test]
    fn each_printer_has_its_style() {
        assert_eq!([1_500, 90_000, 120_000, 86_400_000].map(exact), ["1500ms", "90s", "2m", "1d"]);
        let texts = [0, 999, 59_999, 60_000, 3_599_000, 3_660_000, 90_000_000].map(compact);
        assert_eq!(texts, ["0ms", "999ms", "59s", "1m00s", "59m59s", "1h01m", "1d01h"]);
        let texts = [850, 59_999, 60_000, 200_000, 3_660_000, 53 * HOUR_MS, 3_650 * DAY_MS].map(spaced);
        assert_eq!(texts, ["850 ms", "59 s", "1 min", "3 min 20 s", "1 h 1 min", "2 d 5 h", "3,650 d"]);
    }

    #[test]
    fn every_printed_duration_is_parsed() {
        let parsed = |text: String| parse_whole(&text, Unit::Milliseconds).expect(&text);
        let around_units = UNITS.into_iter().flat_map(|(_, ms)| [ms - 1, ms, ms + 1]);
        // The last power is about 7,000 years.
        for ms in around_units.chain((0..=30).map(|power| 3_u64.pow(power))) {
            assert_eq!(parsed(exact(ms)), ms);
            assert_eq!(parsed(format!("{:?}", Duration::from_millis(ms))), ms);
            let precision = match ms {
                ..SECOND_MS => 1,
                SECOND_MS..HOUR_MS => SECOND_MS,
                HOUR_MS..DAY_MS => MINUTE_MS,
                DAY_MS.. => HOUR_MS,
            };
            assert_eq!([compact(ms), spaced(ms)].map(parsed), [ms - ms % precision; 2]);
        }
        assert_eq!(parsed(exact(u64::MAX)), u64::MAX);
    }
}
