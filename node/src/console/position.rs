//! Parses durations, and places in a stream that are given as ids or times.

use jiff::civil::DateTime;
use jiff::tz::Offset;
use jiff::{Span, SpanRelativeTo, Timestamp, Unit};
use millstream_streams::EntryId;

use super::failure::{Failure, Result};

/// Parses a duration with units, such as `500ms` or `1h 30m`, to milliseconds. `label` names it in an error.
pub(super) fn duration_ms(text: &str, label: &str) -> Result<u64> {
    parse_duration(text)
        .ok_or_else(|| Failure::invalid(format!("{label} must be a duration with a unit, such as 30s or 5m.")))
}

fn parse_duration(text: &str) -> Option<u64> {
    let span: Span = text.trim().parse().ok()?;
    let ms = span.total((Unit::Millisecond, SpanRelativeTo::days_are_24_hours())).ok()?;
    (0.0 <= ms).then_some(ms as u64)
}

/// The shortest text that [`duration_ms`] reads as exactly this duration.
pub(super) fn exact_duration(ms: u64) -> String {
    let units = [(86_400_000, "d"), (3_600_000, "h"), (60_000, "m"), (1_000, "s")];
    let (size, unit) = units.into_iter().find(|(size, _)| ms.is_multiple_of(*size)).unwrap_or((1, "ms"));
    format!("{}{unit}", ms / size)
}

/// Returns the first id at a place: an id, a duration before `now_ms`, or an ISO date that is in UTC unless it has an offset.
pub(super) fn first_id(text: &str, now_ms: u64) -> Result<EntryId> {
    let text = text.trim();
    let text = text.strip_suffix("UTC").or(text.strip_suffix("ago")).unwrap_or(text).trim_end();
    if let Ok(id) = EntryId::parse_with_seq(text, 0) {
        return Ok(id);
    }
    // A date with the offset Z is no civil date, so this order loses no offset.
    let date =
        || text.parse::<Timestamp>().ok().or_else(|| Offset::UTC.to_timestamp(text.parse::<DateTime>().ok()?).ok());
    let ms = parse_duration(text).map(|ms| now_ms.saturating_sub(ms));
    let ms = ms.or_else(|| Some(u64::try_from(date()?.as_millisecond()).unwrap_or(0)));
    ms.map(|ms| EntryId::new(ms, 0)).ok_or_else(|| {
        Failure::invalid("Enter an id, a duration such as 10m, or a date such as 2030-01-31 12:00, which is in UTC.")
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
            ("2020-02-29", day, 0),
            ("2020-02-29 00:00:01 UTC", day + 1_000, 0),
            ("2020-02-29T01:00+01:00", day, 0),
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
            assert_eq!(duration_ms(&exact_duration(ms), "It").ok(), Some(ms));
        }
        assert!(duration_ms("30", "It").is_err());
    }
}
