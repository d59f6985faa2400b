//! Parses durations, times, and places in a stream that are given as ids or times.

use millstream_streams::EntryId;
use millstream_text::Error;
use millstream_text::duration::{self, Unit};
use millstream_text::time::{self, Direction, Zone};

use super::failure::{Failure, Result};

/// Parses a duration with units, such as `500ms` or `1h 30m`, to milliseconds. The error continues a sentence that begins with the
/// name of the duration.
pub(super) fn duration_ms(text: &str) -> std::result::Result<u64, &'static str> {
    duration::parse(text).and_then(|time| Unit::Milliseconds.count(time)).map_err(|error| match error {
        Error::Overflow => "is too long",
        Error::Negative => "must not be negative",
        Error::NotWhole(_) => "must be a whole number of milliseconds",
        Error::CalendarUnit => "must be in days, such as 30d, because months and years have no fixed length",
        _ => "must be a duration with a unit, such as 30s or 5m",
    })
}

/// The text with one unit that [`duration_ms`] reads as exactly this duration.
pub(super) fn exact_duration(ms: u64) -> String {
    duration::exact(ms)
}

/// Returns the first id at a place: an id, a duration before `now_ms`, or a date that is in UTC unless it names a zone.
pub(super) fn first_id(text: &str, now_ms: u64) -> Result<EntryId> {
    const ADVICE: &str = "Enter an id, a duration such as 10m, or a date such as 2030-01-31 12:00, which is in UTC";
    if let Ok(id) = EntryId::parse_with_seq(text.trim(), 0) {
        return Ok(id);
    }
    let time = time::parse(&with_joined_offset(text), Zone::Utc).map_err(|error| invalid(ADVICE, &error))?;
    Ok(EntryId::new(time.unix_ms(now_ms, Direction::Past), 0))
}

/// Parses a time that is not after `now_ms` to milliseconds since the Unix epoch.
pub(super) fn past_ms(text: &str, now_ms: u64) -> Result<u64> {
    const ADVICE: &str = "Enter a duration such as 10m, or a time such as 14:05 or 2030-01-31 12:00, which is in UTC";
    match time::parse_past(&with_joined_offset(text), Zone::Utc, now_ms).map_err(|error| invalid(ADVICE, &error))? {
        unix_ms if now_ms < unix_ms => {
            Err(Failure::invalid("This time is in the future. A time without an offset is in UTC."))
        }
        unix_ms => Ok(unix_ms),
    }
}

/// In the mode Local, the pages show a space before the offset of a time, which ISO 8601 does not permit.
fn with_joined_offset(text: &str) -> String {
    match text.trim().rsplit_once(char::is_whitespace) {
        Some((time, offset)) if time.contains(':') && offset.starts_with(['+', '-']) => {
            [time.trim_end(), offset].concat()
        }
        _ => text.to_owned(),
    }
}

/// Ends the sentence `advice`, with the reason if that says more.
fn invalid(advice: &str, error: &Error) -> Failure {
    Failure::invalid(match error {
        Error::Syntax | Error::Empty | Error::MissingUnit => format!("{advice}."),
        // The reason is in the words of the parser.
        Error::Date(_) => format!("This is not a valid date or time. {advice}."),
        _ => format!("{advice} ({error})."),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_place_is_an_id_a_duration_or_a_date() {
        let day = 1_582_934_400_000;
        for (text, ms, seq) in [
            ("5-3", 5, 3),
            (" 5 ", 5, 0),
            ("10m", day - 600_000, 0),
            ("1d 2h ago", day - 26 * 3_600_000, 0),
            ("99999d", 0, 0),
            ("1.5d", day - 36 * 3_600_000, 0),
            ("now", day, 0),
            ("2020-02-29", day, 0),
            ("2020-02-29 00:00:01 UTC", day + 1_000, 0),
            ("2020-02-29T01:00+01:00", day, 0),
            ("2020-02-29 05:30:01 +05:30", day + 1_000, 0),
            (" 2020-02-28 16:00:00 -08:00 ", day, 0),
            ("2020-02-29T00:00:00.250Z", day + 250, 0),
        ] {
            assert_eq!(first_id(text, day).ok(), Some(EntryId::new(ms, seq)), "{text}");
        }
        for text in ["", "soon", "-5m", "1mo", "2021-02-29"] {
            assert!(first_id(text, day).is_err(), "{text}");
        }
    }

    #[test]
    fn a_duration_survives_its_form() {
        assert_eq!([1_500, 90_000, 120_000, 86_400_000].map(exact_duration), ["1500ms", "90s", "2m", "1d"]);
        for ms in [1, 1_500, 90_000, 30 * 86_400_000 - 1] {
            assert_eq!(duration_ms(&exact_duration(ms)).ok(), Some(ms));
        }
        assert!(duration_ms("30").is_err() && duration_ms("1.5ms").is_err());
    }
}
