//! Points in time as arguments. They become milliseconds since the Unix epoch, the first part of an id.

use std::sync::LazyLock;
use std::time::{Duration, SystemTime};

use jiff::fmt::temporal::Pieces;
use jiff::tz::TimeZone;

/// All arguments of a command count from the same moment.
static NOW_MS: LazyLock<u64> = LazyLock::new(|| ms(SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default()));

/// The time `span` ago; 0 if that is before the epoch.
pub(crate) fn ago(span: Duration) -> u64 {
    NOW_MS.saturating_sub(ms(span))
}

/// The time `span` from now.
pub(crate) fn ahead(span: Duration) -> u64 {
    NOW_MS.saturating_add(ms(span))
}

fn ms(span: Duration) -> u64 {
    u64::try_from(span.as_millis()).unwrap_or(u64::MAX)
}

/// An ISO 8601 date, or date and time; 0 if it is before the epoch. A date alone is the start of that day, and without
/// an offset the time is local. `None` if the text does not begin like `2026-12-`, which no id does.
pub(crate) fn date(text: &str) -> Option<Result<u64, String>> {
    let is_date = matches!(text.as_bytes(), [b'0'..=b'9', _, _, _, b'-', _, _, b'-', ..]);
    is_date.then(|| date_in(text, local_zone))
}

fn date_in(text: &str, local_zone: impl FnOnce() -> Result<TimeZone, String>) -> Result<u64, String> {
    let invalid = |error| format!("expected a date such as 2026-12-26 or 2026-12-26T09:15:30+01:00: {error}");
    let pieces = Pieces::parse(text).map_err(invalid)?;
    let zone = match pieces.to_numeric_offset() {
        Some(offset) => TimeZone::fixed(offset),
        None => pieces.to_time_zone().map_err(invalid)?.map_or_else(local_zone, Ok)?,
    };
    let time = zone.to_timestamp(pieces.date().to_datetime(pieces.time().unwrap_or_default())).map_err(invalid)?;
    Ok(u64::try_from(time.as_millisecond()).unwrap_or(0))
}

fn local_zone() -> Result<TimeZone, String> {
    match TimeZone::try_system() {
        Ok(zone) => Ok(zone),
        // A guess could trim the entries of the wrong hours.
        Err(_) if std::env::var_os("TZ").is_some() => {
            Err("the time zone in TZ is unknown: correct it, or add Z or an offset to the time".to_owned())
        }
        // Containers often have no time zone, and other programs use UTC there.
        Err(_) => Ok(TimeZone::UTC),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// 2026-12-26T00:00Z.
    const DAY: u64 = 1_798_243_200_000;
    const HOUR: u64 = 3_600_000;

    fn in_berlin(text: &str) -> Result<u64, String> {
        date_in(text, || Ok(TimeZone::posix("CET-1CEST,M3.5.0,M10.5.0/3").expect("valid")))
    }

    #[test]
    fn a_time_without_an_offset_is_local() {
        for (text, expected) in [
            ("2026-12-26", DAY - HOUR),
            ("2026-12-26T09:15", DAY + 8 * HOUR + 900_000),
            ("2026-12-26 09:00:01.2349", DAY + 8 * HOUR + 1_234),
            ("2026-12-26T09:00Z", DAY + 9 * HOUR),
            ("2026-12-26T09:00:00-05:30", DAY + 14 * HOUR + HOUR / 2),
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
    fn invalid_dates_are_errors_and_ids_are_no_dates() {
        for text in ["2026-02-30", "2026-13-01", "2026-12-26T25:00", "2026-12-26T", "2026-12-", "9999-12-31T23:59Z"] {
            assert!(matches!(date(text), Some(Err(_))), "{text}");
        }
        for text in ["", "2026", "2026-12", "20261226", "10m", "注文注文"] {
            assert_eq!(date(text), None, "{text}");
        }
    }
}
