//! Parsers for the values of arguments.

use std::net::Ipv6Addr;
use std::ops::Bound;
use std::time::Duration;

use millstream_client::{EntryId, GroupPosition, NackMode};

/// The default client port of a node.
const PORT: u16 = 7420;

/// `host:port`, or `host` for port 7420, with the scheme and `user:password@` before it. Surrounding spaces are ignored.
pub(crate) fn endpoint(text: &str) -> Result<String, String> {
    let rest = text.trim().trim_end_matches('/');
    let host_at = rest.rfind('@').map(|at| at + 1).or_else(|| rest.find("://").map(|at| at + 3)).unwrap_or_default();
    let (before, address) = rest.split_at(host_at);
    if address.is_empty() {
        return Err("expected HOST:PORT".to_owned());
    }
    if address.parse::<Ipv6Addr>().is_ok() {
        return Ok(format!("{before}[{address}]:{PORT}"));
    }
    let after_host = address.rsplit(']').next().unwrap_or_default();
    Ok(if after_host.contains(':') { rest.to_owned() } else { format!("{before}{address}:{PORT}") })
}

/// `FIELD=VALUE`; the value may contain more `=`.
pub(crate) fn field(text: &str) -> Result<(String, String), String> {
    let (name, value) = text.split_once('=').ok_or("expected FIELD=VALUE")?;
    Ok((name.to_owned(), value.to_owned()))
}

/// `ms-seq`, or `ms` for `ms-0`.
pub(crate) fn id(text: &str) -> Result<EntryId, String> {
    EntryId::parse_with_seq(text, 0).map_err(|_| "expected an id: ms-seq or ms".to_owned())
}

/// How the id of a new entry is chosen.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum NewId {
    Auto,
    Ms(u64),
    Explicit(EntryId),
}

/// `*`, `ms-*`, `ms-seq` or `ms`.
pub(crate) fn new_id(text: &str) -> Result<NewId, String> {
    if text == "*" {
        return Ok(NewId::Auto);
    }
    match text.strip_suffix("-*") {
        Some(ms) if !ms.contains('-') => Ok(NewId::Ms(id(ms)?.ms)),
        _ => Ok(NewId::Explicit(id(text)?)),
    }
}

/// The start of a range: `-`, an id, or `(` and an id to exclude it.
pub(crate) fn start(text: &str) -> Result<Bound<EntryId>, String> {
    bound(text, "-", 0)
}

/// The end of a range: `+`, an id, or `(` and an id to exclude it. `ms` alone is the last id of that millisecond.
pub(crate) fn end(text: &str) -> Result<Bound<EntryId>, String> {
    bound(text, "+", u64::MAX)
}

fn bound(text: &str, open: &str, seq: u64) -> Result<Bound<EntryId>, String> {
    if text == open {
        return Ok(Bound::Unbounded);
    }
    let id = |text| EntryId::parse_with_seq(text, seq).map_err(|_| format!("expected {open}, an id or (id"));
    match text.strip_prefix('(') {
        Some(text) => Ok(Bound::Excluded(id(text)?)),
        None => Ok(Bound::Included(id(text)?)),
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Threshold<T> {
    pub(crate) value: T,
    pub(crate) approximate: bool,
}

/// `N` or `~N`.
pub(crate) fn max_length(text: &str) -> Result<Threshold<u64>, String> {
    threshold(text, |number| number.parse().map_err(|_| "expected a number of entries: N or ~N".to_owned()))
}

/// `ID` or `~ID`.
pub(crate) fn min_id(text: &str) -> Result<Threshold<EntryId>, String> {
    threshold(text, id)
}

fn threshold<T>(text: &str, parse: impl Fn(&str) -> Result<T, String>) -> Result<Threshold<T>, String> {
    let (approximate, value) = text.strip_prefix('~').map_or((false, text), |value| (true, value));
    Ok(Threshold { value: parse(value)?, approximate })
}

/// The position from which a stream is read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ReadFrom {
    pub(crate) stream: String,
    pub(crate) from: From,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum From {
    After(EntryId),
    /// `$` for readers, `>` for groups.
    New,
    /// `+`.
    Last,
}

/// `STREAM=ID`, where ID may be `$` (new entries) or `+` (the last entry). The name may contain `=`.
pub(crate) fn read_from(text: &str) -> Result<ReadFrom, String> {
    let (stream, from) = text.rsplit_once('=').ok_or("expected STREAM=ID")?;
    let from = match from {
        "$" => From::New,
        "+" => From::Last,
        from => From::After(id(from)?),
    };
    Ok(ReadFrom { stream: stream.to_owned(), from })
}

/// `STREAM=ID`, where ID may be `>` (entries never delivered).
pub(crate) fn group_read_from(text: &str) -> Result<ReadFrom, String> {
    let (stream, from) = text.rsplit_once('=').ok_or("expected STREAM=ID")?;
    let from = if from == ">" { From::New } else { From::After(id(from)?) };
    Ok(ReadFrom { stream: stream.to_owned(), from })
}

/// `$` or an id.
pub(crate) fn group_position(text: &str) -> Result<GroupPosition, String> {
    if text == "$" { Ok(GroupPosition::End) } else { Ok(GroupPosition::After(id(text)?)) }
}

const UNITS: &str = "such as 500ms, 10s, 5m, 12h or 7d";

/// Splits a time into its number and the milliseconds of its unit, which is `None` for a plain number.
fn split_time(text: &str) -> Option<(&str, Option<u64>)> {
    let number = text.trim_end_matches(|c: char| c.is_ascii_alphabetic());
    let unit_ms = match &text[number.len()..] {
        "" => return Some((number, None)),
        "ms" => 1,
        "s" => 1_000,
        // The server's options have `min`.
        "m" | "min" => 60_000,
        "h" => 3_600_000,
        "d" => 86_400_000,
        _ => return None,
    };
    Some((number, Some(unit_ms)))
}

/// A whole number of units, without rounding.
fn whole(number: &str, unit_ms: u64) -> Option<Duration> {
    number.parse::<u64>().ok()?.checked_mul(unit_ms).map(Duration::from_millis)
}

/// Any number of units that is not negative.
fn fractional(number: &str, unit_ms: u64) -> Option<Duration> {
    let seconds = || Some(number.parse::<f64>().ok()? * unit_ms as f64 / 1_000.0);
    whole(number, unit_ms).or_else(|| Duration::try_from_secs_f64(seconds()?).ok())
}

/// A time of at most a day. A plain number is seconds.
pub(crate) fn duration(text: &str) -> Result<Duration, String> {
    match split_time(text).and_then(|(number, unit_ms)| fractional(number, unit_ms.unwrap_or(1_000))) {
        // A day is longer than any call, and does not overflow clocks.
        Some(time) if time <= Duration::from_secs(86_400) => Ok(time),
        Some(_) => Err("expected at most a day".to_owned()),
        None => Err(format!("expected seconds, or a time {UNITS}")),
    }
}

/// A time for an argument that Redis has too. A plain number is milliseconds, as there.
pub(crate) fn milliseconds(text: &str) -> Result<Duration, String> {
    let time = split_time(text).and_then(|(number, unit_ms)| match unit_ms {
        Some(unit_ms) => fractional(number, unit_ms),
        None => whole(number, 1),
    });
    time.ok_or_else(|| format!("expected milliseconds, or a time {UNITS}"))
}

/// Whole days, from 1 to 3,650. A plain number is days.
pub(crate) fn days(text: &str) -> Result<u32, String> {
    const DAY_MS: u64 = 86_400_000;
    let time = split_time(text).and_then(|(number, unit_ms)| whole(number, unit_ms.unwrap_or(DAY_MS)));
    let ms = time.map(|time| time.as_millis()).filter(|ms| ms.is_multiple_of(DAY_MS.into()));
    let days = ms.and_then(|ms| u32::try_from(ms / u128::from(DAY_MS)).ok()).filter(|days| (1..=3_650).contains(days));
    days.ok_or_else(|| "expected whole days from 1 to 3650, such as 90 or 90d".to_owned())
}

/// A whole number and a unit. A plain number is refused, because a wrong unit would delete entries.
pub(crate) fn age(text: &str) -> Result<Duration, String> {
    let time = split_time(text).and_then(|(number, unit_ms)| whole(number, unit_ms?));
    time.ok_or_else(|| format!("expected a whole number and a unit, {UNITS}"))
}

/// `STREAM=INDEX`. The name may contain `=`.
pub(crate) fn unchanged(text: &str) -> Result<(String, u64), String> {
    let (stream, index) = text.rsplit_once('=').ok_or("expected STREAM=INDEX")?;
    let index = index.parse().map_err(|_| "expected STREAM=INDEX, where INDEX is a number".to_owned())?;
    Ok((stream.to_owned(), index))
}

/// What to do with consumer groups' references to removed entries.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, clap::ValueEnum)]
pub(crate) enum References {
    /// Keep them: pending entries stay pending without being in the stream (KEEPREF)
    #[default]
    Keep,
    /// Remove them: the entries are no longer pending in any group (DELREF)
    Delete,
    /// Keep the entries that a group has yet to deliver or acknowledge (ACKED)
    Acked,
}

impl std::convert::From<References> for millstream_client::References {
    fn from(references: References) -> Self {
        match references {
            References::Keep => Self::Keep,
            References::Delete => Self::Delete,
            References::Acked => Self::Acked,
        }
    }
}

/// Effect of a release on the delivery count.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, clap::ValueEnum)]
pub(crate) enum Mode {
    /// The delivery does not count: the count decreases by one, but not below 0
    Silent,
    /// The delivery counts: the count is unchanged
    #[default]
    Fail,
    /// The entry should not be retried: the count becomes the maximum, 2^63-1
    Fatal,
}

impl std::convert::From<Mode> for NackMode {
    fn from(mode: Mode) -> Self {
        match mode {
            Mode::Silent => Self::Silent,
            Mode::Fail => Self::Fail,
            Mode::Fatal => Self::Fatal,
        }
    }
}

/// The time to wait for entries; a plain number is milliseconds. 0 is the store's maximum of an hour; in Redis it is unlimited.
pub(crate) fn block(text: &str) -> Result<Duration, String> {
    const MAX: Duration = Duration::from_secs(3600);
    let time = milliseconds(text)?;
    Ok(if time.is_zero() { MAX } else { time.min(MAX) })
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn at(ms: u64, seq: u64) -> EntryId {
        EntryId::new(ms, seq)
    }

    #[test]
    fn an_endpoint_needs_no_port() {
        for (text, expected) in [
            ("a:1", "a:1"),
            (" b ", "b:7420"),
            ("http://c/", "http://c:7420"),
            ("10.0.0.1", "10.0.0.1:7420"),
            ("::1", "[::1]:7420"),
            ("[::1]", "[::1]:7420"),
            ("[::1]:5", "[::1]:5"),
        ] {
            assert_eq!(endpoint(text).as_deref(), Ok(expected), "{text}");
        }
        assert!(endpoint(" ").is_err());
    }

    #[test]
    fn fields_split_at_the_first_equals_sign() {
        for (text, name, value) in [("a=b", "a", "b"), ("a=b=c==", "a", "b=c=="), ("=", "", ""), ("a=", "a", "")] {
            assert_eq!(field(text), Ok((name.to_owned(), value.to_owned())), "{text}");
        }
        assert!(field("a").is_err());
    }

    #[test]
    fn new_ids() {
        for (text, expected) in [
            ("*", NewId::Auto),
            ("5-*", NewId::Ms(5)),
            ("5-3", NewId::Explicit(at(5, 3))),
            ("5", NewId::Explicit(at(5, 0))),
        ] {
            assert_eq!(new_id(text), Ok(expected), "{text}");
        }
        for text in ["", "-*", "5-3-*", "a", "5-", "-5", "+5", "99999999999999999999"] {
            assert!(new_id(text).is_err(), "{text}");
        }
    }

    #[test]
    fn ends_of_ranges() {
        for (text, expected) in [
            ("-", Bound::Unbounded),
            ("7", Bound::Included(at(7, 0))),
            ("7-2", Bound::Included(at(7, 2))),
            ("(7-2", Bound::Excluded(at(7, 2))),
        ] {
            assert_eq!(start(text), Ok(expected), "{text}");
        }
        assert_eq!(end("+"), Ok(Bound::Unbounded));
        assert_eq!(end("7"), Ok(Bound::Included(at(7, u64::MAX))));
        assert_eq!(end("(7-2"), Ok(Bound::Excluded(at(7, 2))));
        assert!(start("+").is_err() && end("-").is_err() && start("(").is_err() && start("(-").is_err());
    }

    #[test]
    fn thresholds() {
        assert_eq!(max_length("10"), Ok(Threshold { value: 10, approximate: false }));
        assert_eq!(max_length("~10"), Ok(Threshold { value: 10, approximate: true }));
        assert_eq!(min_id("~7-1"), Ok(Threshold { value: at(7, 1), approximate: true }));
        assert!(max_length("~").is_err() && max_length("-1").is_err() && max_length("~~1").is_err());
    }

    #[test]
    fn positions() {
        let from = |stream: &str, from| Ok(ReadFrom { stream: stream.to_owned(), from });
        assert_eq!(read_from("s=$"), from("s", From::New));
        assert_eq!(read_from("s=+"), from("s", From::Last));
        assert_eq!(read_from("a=b=7-1"), from("a=b", From::After(at(7, 1))));
        assert!(read_from("s").is_err() && read_from("s=>").is_err());
        assert_eq!(group_read_from("s=>"), from("s", From::New));
        assert_eq!(group_read_from("s=0"), from("s", From::After(at(0, 0))));
        assert!(group_read_from("s=$").is_err());
        assert_eq!(unchanged("a=b=17"), Ok(("a=b".to_owned(), 17)));
        assert!(unchanged("s").is_err() && unchanged("s=").is_err() && unchanged("s=-1").is_err());
        assert_eq!(group_position("$"), Ok(GroupPosition::End));
        assert_eq!(group_position("0-0"), Ok(GroupPosition::After(at(0, 0))));
    }

    #[test]
    fn times() {
        assert_eq!(["90", "90d", "48h"].map(days), [90, 90, 2].map(Ok));
        assert!(["0", "3651", "36h", "1.5d"].iter().all(|text| days(text).is_err()));
        for (text, ms) in
            [("500ms", 500), ("2", 2000), ("1.5s", 1500), ("1m", 60_000), ("2min", 120_000), ("1h", 3_600_000)]
        {
            assert_eq!(duration(text), Ok(Duration::from_millis(ms)), "{text}");
        }
        for text in ["", "s", "2d", "-1s", "1e9", "nan", "inf"] {
            assert!(duration(text).is_err(), "{text}");
        }
        for (text, ms) in
            [("500ms", 500), ("100s", 100_000), ("15m", 900_000), ("12h", 43_200_000), ("7d", 604_800_000)]
        {
            assert_eq!(age(text), Ok(Duration::from_millis(ms)), "{text}");
        }
        for text in ["", "5", "d", "1.5h", "-1s", "1w", "999999999999d"] {
            assert!(age(text).is_err(), "{text}");
        }
        for (text, ms) in
            [("250", 250), ("6s", 6_000), ("1.5s", 1_500), ("0.1s", 100), ("5m", 300_000), ("7d", 604_800_000)]
        {
            assert_eq!(milliseconds(text), Ok(Duration::from_millis(ms)), "{text}");
        }
        assert_eq!(milliseconds("18446744073709551615"), Ok(Duration::from_millis(u64::MAX)));
        for text in ["", "ms", "1.5", "-1", "-1s", "1w", "5 m", "1e99d"] {
            assert!(milliseconds(text).is_err(), "{text}");
        }
        assert_eq!((block("6s"), block("1d")), (Ok(Duration::from_secs(6)), Ok(Duration::from_secs(3600))));
        assert_eq!(block("0"), Ok(Duration::from_secs(3600)));
        assert_eq!(block("250"), Ok(Duration::from_millis(250)));
    }
}
