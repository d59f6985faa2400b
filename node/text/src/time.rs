//! Points in time: `now`, `10m`, `10m ago`, `in 2h`, `2026-12-26`, `2026-12-26T14:00+01:00`, `2026-12-26 14:00:00 UTC`.
//!
//! This module reads no clock. All times are milliseconds since the Unix epoch.

use std::time::Duration;

use jiff::Timestamp;
use jiff::fmt::temporal::Pieces;
use jiff::tz::TimeZone;

use crate::duration;
use crate::error::{Error, trimmed};

/// The time zone of a date that names none.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Zone {
    Utc,
    /// The zone in the variable TZ, or else that of the system.
    Local,
}

/// The side of the present on which a [`Time::Distance`] lies.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Direction {
    Past,
    Future,
}

/// A point in time as it was written.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Time {
    /// A date in milliseconds since the Unix epoch; 0 if it is before the epoch.
    Date(u64),
    /// `10m ago`. The word `now` has a duration of zero.
    Ago(Duration),
    /// `in 10m`.
    In(Duration),
    /// `10m`. The caller decides whether that is in the past or in the future.
    Distance(Duration),
}

impl Time {
    /// The time in milliseconds since the Unix epoch, limited to the range of `u64`.
    pub fn unix_ms(self, now_ms: u64, direction: Direction) -> u64 {
        let ms = |duration: Duration| u64::try_from(duration.as_millis()).unwrap_or(u64::MAX);
        match (self, direction) {
            (Self::Date(unix_ms), _) => unix_ms,
            (Self::Ago(ago), _) | (Self::Distance(ago), Direction::Past) => now_ms.saturating_sub(ms(ago)),
            (Self::In(ahead), _) | (Self::Distance(ahead), Direction::Future) => now_ms.saturating_add(ms(ahead)),
        }
    }
}

/// Parses a point in time. A date has the format of ISO 8601, and without a time it is the start of that day. It is in
/// `zone`, unless an offset, `Z`, `UTC` or a name such as `[Europe/Berlin]` follows.
///
/// # Errors
///
/// [`Error::Date`] for an invalid date, [`Error::UnknownLocalZone`], and those of [`duration::parse`]. A plain number
/// is [`Error::MissingUnit`].
pub fn parse(text: &str, zone: Zone) -> Result<Time, Error> {
    let text = trimmed(text)?;
    if matches!(text, "now" | "just now") {
        return Ok(Time::Ago(Duration::ZERO));
    }
    if is_date(text) {
        let unix_ms = match zone {
            Zone::Utc => parse_date(text, || Ok(TimeZone::UTC)),
            Zone::Local => parse_date(text, local_zone),
        };
        return unix_ms.map(Time::Date);
    }
    if let Some(ago) = text.strip_suffix("ago") {
        return duration::parse(ago).map(Time::Ago);
    }
    match text.strip_prefix("in ") {
        Some(ahead) => duration::parse(ahead).map(Time::In),
        None => duration::parse(text).map(Time::Distance),
    }
}

/// Parses a point in the past, in milliseconds since the Unix epoch. Besides the forms of [`parse`], it accepts a time of day
/// such as `14:05` or `14:05:30` in `zone`, which means the last such time up to `now_ms`.
///
/// # Errors
///
/// Those of [`parse`].
pub fn parse_past(text: &str, zone: Zone, now_ms: u64) -> Result<u64, Error> {
    let text = trimmed(text)?;
    let Some((hour, rest)) = text.split_once(':').filter(|(hour, _)| (1..=2).contains(&hour.len())) else {
        return Ok(parse(text, zone)?.unix_ms(now_ms, Direction::Past));
    };
    // jiff would ignore an offset.
    if !rest.bytes().all(|byte| byte.is_ascii_digit() || b":.".contains(&byte)) {
        return Err(Error::Date("a time of day is 14:05 or 14:05:30; with a time zone, it needs a date".to_owned()));
    }
    let zone = if zone == Zone::Utc { TimeZone::UTC } else { local_zone()? };
    let last = || {
        let now = Timestamp::from_millisecond(i64::try_from(now_ms).unwrap_or(i64::MAX))?.to_zoned_datetime(zone);
        let today = now.with().time(format!("{hour:0>2}:{rest}").parse()?).build()?;
        if today <= now { Ok(today) } else { today.yesterday() }
    };
    let time = last().map_err(|error: jiff::Error| Error::Date(error.to_string()))?;
    Ok(u64::try_from(time.timestamp().as_millisecond()).unwrap_or(0))
}

/// Whether the text begins like `2026-12-`, or is a date in a rarer format of ISO 8601. Digits alone are a number.
fn is_date(text: &str) -> bool {
    let is_number = text.bytes().all(|byte| byte.is_ascii_digit());
    matches!(text.as_bytes(), [b'0'..=b'9', _, _, _, b'-', _, _, b'-', ..])
        || (!is_number && Pieces::parse(text.trim_end_matches("UTC").trim_end()).is_ok())
}

fn parse_date(text: &str, default_zone: impl FnOnce() -> Result<TimeZone, Error>) -> Result<u64, Error> {
    let invalid = |error: jiff::Error| Error::Date(error.to_string());
    let before_utc = text.strip_suffix("UTC").map(str::trim_end);
    let pieces = Pieces::parse(before_utc.unwrap_or(text)).map_err(invalid)?;
    let zone = match pieces.to_numeric_offset() {
        Some(offset) => TimeZone::fixed(offset),
        None if before_utc.is_some() => TimeZone::UTC,
        None => pieces.to_time_zone().map_err(invalid)?.map_or_else(default_zone, Ok)?,
    };
    let time = zone.to_timestamp(pieces.date().to_datetime(pieces.time().unwrap_or_default())).map_err(invalid)?;
    Ok(u64::try_from(time.as_millisecond()).unwrap_or(0))
}

fn local_zone() -> Result<TimeZone, Error> {
    match TimeZone::try_system() {
        Ok(zone) => Ok(zone),
        // With a guessed zone, a command could trim the entries of the wrong hours.
        Err(_) if std::env::var_os("TZ").is_some() => Err(Error::UnknownLocalZone),
        // Containers often have no time zone, and other programs use UTC there.
        Err(_) => Ok(TimeZone::UTC),
    }
}

/// Formats a time in whole seconds: `2026-12-26 14:00:00 UTC`, or `2026-12-26T15:00:00+01:00` in the local zone. A time
/// after the year 9999 stays a number.
pub fn format(unix_ms: u64, zone: Zone) -> String {
    let time = i64::try_from(unix_ms).ok().and_then(|ms| Timestamp::from_millisecond(ms).ok());
    match (time, zone) {
        (None, _) => unix_ms.to_string(),
        (Some(time), Zone::Utc) => time.strftime("%F %T UTC").to_string(),
        (Some(time), Zone::Local) => time.to_zoned_datetime(TimeZone::system()).strftime("%FT%T%:z").to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// 2026-12-26T00:00Z.
    const DAY: u64 = 1_798_243_200_000;
    const HOUR: u64 = 3_600_000;

    fn in_berlin(text: &str) -> Result<u64, Error> {
        parse_date(text, || Ok(TimeZone::posix("CET-1CEST,M3.5.0,M10.5.0/3").expect("valid")))
    }

    #[test]
    fn a_time_of_day_is_the_last_such_time() {
        const HOUR: u64 = 3_600_000;
        let past = |text| parse_past(text, Zone::Utc, 36 * HOUR).ok();
        assert_eq!(
            ["9:30", "12:00:00", "14:00", "2h"].map(past),
            [33 * HOUR + HOUR / 2, 36 * HOUR, 14 * HOUR, 34 * HOUR].map(Some)
        );
        assert_eq!(["25:00", "14:05+02:00", "2:05 pm", "1405"].map(past), [None; 4]);
    }

    #[test]
    fn a_date_without_an_offset_is_in_the_default_zone() {
        for (text, expected) in [
            ("2026-12-26", DAY - HOUR),
            ("2026-12-26T09:15", DAY + 8 * HOUR + 900_000),
            ("2026-12-26 09:00:01.2349", DAY + 8 * HOUR + 1_234),
            ("2026-12-26T09:00Z", DAY + 9 * HOUR),
            ("2026-12-26 14:00:00 UTC", DAY + 14 * HOUR),
            ("2026-12-26 UTC", DAY),
            ("2026-12-26T09:00:00-05:30", DAY + 14 * HOUR + HOUR / 2),
            ("2026-12-26T09:00[+03:00]", DAY + 6 * HOUR),
            ("1969-12-31", 0),
        ] {
            assert_eq!(in_berlin(text), Ok(expected), "{text}");
        }
        // Summer time, an hour that is skipped, and one that occurs twice.
        assert_eq!(in_berlin("2026-07-01T12:00"), in_berlin("2026-07-01T10:00Z"));
        assert_eq!(in_berlin("2026-03-29T02:30"), in_berlin("2026-03-29T01:30Z"));
        assert_eq!(in_berlin("2026-10-25T02:30"), in_berlin("2026-10-25T00:30Z"));
    }

    #[test]
    fn only_a_distance_depends_on_the_direction() {
        for (text, past, future) in [
            ("now", DAY, DAY),
            ("just now", DAY, DAY),
            ("1h", DAY - HOUR, DAY + HOUR),
            ("1d 2h ago", DAY - 26 * HOUR, DAY - 26 * HOUR),
            ("in 1 h 60 min", DAY + 2 * HOUR, DAY + 2 * HOUR),
            ("1e17s", 0, u64::MAX),
            ("2026-12-26 01:00", DAY + HOUR, DAY + HOUR),
            ("20261226T0100", DAY + HOUR, DAY + HOUR),
        ] {
            let time = parse(text, Zone::Utc).expect(text);
            let times = [Direction::Past, Direction::Future].map(|direction| time.unix_ms(DAY, direction));
            assert_eq!(times, [past, future], "{text}");
        }
    }

    #[test]
    fn each_invalid_time_has_its_error() {
        for text in ["2026-02-30", "2026-13-01", "2026-12-26T25:00", "2026-12-26T", "2026-12-", "9999-12-31T23:59Z"] {
            assert!(matches!(parse(text, Zone::Utc), Err(Error::Date(_))), "{text}");
        }
        for (text, error) in [
            ("", Error::Empty),
            (&format!("2026-12-26{}", "0".repeat(300)), Error::TooLong),
            ("2026", Error::MissingUnit),
            ("20261226", Error::MissingUnit),
            ("5 ago", Error::MissingUnit),
            ("-5m", Error::Negative),
            ("2026-12", Error::Syntax),
            ("yesterday", Error::Syntax),
            ("注文注文", Error::Syntax),
        ] {
            assert_eq!(parse(text, Zone::Utc), Err(error), "{text}");
        }
    }

    #[test]
    fn a_printed_date_is_the_same_time_in_every_zone() {
        let texts = [1_582_934_401_999, u64::MAX].map(|ms| format(ms, Zone::Utc));
        assert_eq!(texts, ["2020-02-29 00:00:01 UTC", "18446744073709551615"]);
        for unix_ms in [DAY, DAY + 14 * HOUR + 1_999, DAY + 4_500 * HOUR, 100 * DAY] {
            for text in [format(unix_ms, Zone::Utc), format(unix_ms, Zone::Local)] {
                let expected = unix_ms - unix_ms % 1_000;
                assert_eq!(parse(&text, Zone::Utc), Ok(Time::Date(expected)), "{text}");
                assert_eq!(in_berlin(&text), Ok(expected), "{text}");
            }
        }
    }
}
