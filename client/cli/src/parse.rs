//! Parsers for the values of arguments.

use std::net::Ipv6Addr;
use std::ops::Bound;
use std::time::Duration;

use millstream_client::{EntryId, GroupPosition, NackMode};
use millstream_text::duration::{self, Unit};
use millstream_text::time::{self, Direction, Time, Zone};
use millstream_text::{Error, size};

use crate::clock;
use crate::hint::READ_GROUP_ORDER;

/// The default client port of a node.
const PORT: u16 = 7420;
/// A time in 1973 in milliseconds since the Unix epoch. It is larger than a plausible time in seconds.
const MS_MIN: u64 = 100_000_000_000;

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

/// An id, or a point in time in milliseconds since the Unix epoch.
#[derive(Debug, Clone, Copy)]
enum Point {
    Id(EntryId),
    Time(u64),
}

impl Point {
    /// Text that is an id is never a time. `ms` alone gets `seq`. `others` names what else the argument may be.
    fn parse(text: &str, seq: u64, others: &str) -> Result<Self, String> {
        if let Ok(id) = EntryId::parse_with_seq(text, seq) {
            return Ok(Self::Id(id));
        }
        let time = time(text, &format!("{others}an id (ms-seq or ms), or {TIMES}"))?;
        Ok(Self::Time(time.unix_ms(clock::start_ms(), Direction::Past)))
    }

    /// The id; for a time, the id with `seq` in its millisecond.
    fn id(self, seq: u64) -> EntryId {
        match self {
            Self::Id(id) => id,
            Self::Time(ms) => EntryId::new(ms, seq),
        }
    }
}

const TIMES: &str = "a time such as 10m, 2026-12-26 or 2026-12-26T09:15";

/// A point in time. A date without an offset is local time. `forms` names everything that the argument may be.
fn time(text: &str, forms: &str) -> Result<Time, String> {
    time::parse(text, Zone::Local).map_err(|error| match error {
        Error::Date(_) => error.expected("a date such as 2026-12-26 or 2026-12-26T09:15:30+01:00"),
        _ => error.expected(forms),
    })
}

/// A time, as the id with `seq` in its millisecond. An id is accepted only if its first part is a plausible time, so
/// that `10` is reported as a number without a unit.
fn time_as_id(text: &str, seq: u64, direction: Direction) -> Result<EntryId, String> {
    if let Ok(id) = EntryId::parse_with_seq(text, seq)
        && MS_MIN <= id.ms
    {
        return Ok(id);
    }
    let time = time(text, &format!("{TIMES}, or milliseconds since the Unix epoch"))?;
    Ok(EntryId::new(time.unix_ms(clock::start_ms(), direction), seq))
}

/// The first id of a time.
pub(crate) fn since(text: &str) -> Result<EntryId, String> {
    time_as_id(text, 0, Direction::Past)
}

/// The last id of a time.
pub(crate) fn until(text: &str) -> Result<EntryId, String> {
    time_as_id(text, u64::MAX, Direction::Past)
}

/// [`since`] for tickets, which lie in the future: `10m` is in ten minutes.
pub(crate) fn due_since(text: &str) -> Result<EntryId, String> {
    time_as_id(text, 0, Direction::Future)
}

/// [`until`] for tickets.
pub(crate) fn due_until(text: &str) -> Result<EntryId, String> {
    time_as_id(text, u64::MAX, Direction::Future)
}

/// The position from which a reader gets `first` and all later entries.
pub(crate) fn before(first: EntryId) -> EntryId {
    first.prev().unwrap_or(EntryId::MIN)
}

/// The position after an id, or before the entries of a time.
pub(crate) fn position(text: &str) -> Result<EntryId, String> {
    position_or(text, "")
}

fn position_or(text: &str, others: &str) -> Result<EntryId, String> {
    Ok(match Point::parse(text, 0, others)? {
        Point::Id(id) => id,
        time => before(time.id(0)),
    })
}

/// Milliseconds since the Unix epoch, or a time. `10m` alone is refused, because it could be in the past or the future.
pub(crate) fn unix_ms(text: &str) -> Result<u64, String> {
    const FORMS: &str = "milliseconds since the Unix epoch, or a date such as 2026-12-26T09:15";
    if let Ok(ms) = text.parse() {
        return match ms {
            1..MS_MIN => Err(format!("expected {FORMS}: this is before 1973; if it is in seconds, write {ms}000")),
            _ => Ok(ms),
        };
    }
    match time(text, FORMS)? {
        Time::Distance(_) => Err(format!("expected {FORMS}")),
        time => Ok(time.unix_ms(clock::start_ms(), Direction::Past)),
    }
}

/// An id, or the first id of a date. A relative time is refused, because a stored setting does not move with the clock.
pub(crate) fn id_or_date(text: &str) -> Result<EntryId, String> {
    const FORMS: &str = "an id: ms-seq or ms, or a date such as 2026-12-26T09:15";
    if let Ok(id) = id(text) {
        return Ok(id);
    }
    match time(text, FORMS)? {
        Time::Date(ms) => Ok(EntryId::new(ms, 0)),
        _ => Err(format!("expected {FORMS}")),
    }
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

/// The start of a range: `-`, an id or a time, with `(` before it to exclude it.
pub(crate) fn start(text: &str) -> Result<Bound<EntryId>, String> {
    bound(text, "-", 0)
}

/// The end of a range: `+`, an id or a time, with `(` before it to exclude it. `ms` alone is the last id of that
/// millisecond.
pub(crate) fn end(text: &str) -> Result<Bound<EntryId>, String> {
    bound(text, "+", u64::MAX)
}

fn bound(text: &str, open: &str, seq: u64) -> Result<Bound<EntryId>, String> {
    if text == open {
        return Ok(Bound::Unbounded);
    }
    let point = |text| Point::parse(text, seq, &format!("{open}, "));
    match text.strip_prefix('(') {
        // A time is included or excluded with its whole millisecond.
        Some(text) => Ok(Bound::Excluded(point(text)?.id(u64::MAX - seq))),
        None => Ok(Bound::Included(point(text)?.id(seq))),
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

/// `ID` or `~ID`, where ID may be a time.
pub(crate) fn min_id(text: &str) -> Result<Threshold<EntryId>, String> {
    threshold(text, |text| Ok(Point::parse(text, 0, "")?.id(0)))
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

/// `STREAM=ID`, where ID may be a time, `$` (new entries) or `+` (the last entry). The name may contain `=`.
pub(crate) fn read_from(text: &str) -> Result<ReadFrom, String> {
    let (stream, from) = text.rsplit_once('=').ok_or("expected STREAM=ID")?;
    let from = match from {
        "$" => From::New,
        "+" => From::Last,
        from => From::After(position_or(from, "$, +, ")?),
    };
    Ok(ReadFrom { stream: stream.to_owned(), from })
}

/// `STREAM=ID`, where ID may be a time or `>` (entries never delivered).
pub(crate) fn group_read_from(text: &str) -> Result<ReadFrom, String> {
    let (stream, from) = text.rsplit_once('=').ok_or_else(|| format!("expected STREAM=ID; {READ_GROUP_ORDER}"))?;
    let from = if from == ">" { From::New } else { From::After(position_or(from, ">, ")?) };
    Ok(ReadFrom { stream: stream.to_owned(), from })
}

/// `$`, an id or a time.
pub(crate) fn group_position(text: &str) -> Result<GroupPosition, String> {
    if text == "$" { Ok(GroupPosition::End) } else { Ok(GroupPosition::After(position_or(text, "$, ")?)) }
}

/// A plain number other than 0 is refused, because a wrong unit would run a job early, or delete entries.
fn with_unit(text: &str) -> Result<Duration, String> {
    match (duration::parse(text), text.trim()) {
        (Err(Error::MissingUnit), "0") => Ok(Duration::ZERO),
        (Err(Error::MissingUnit), number) => {
            Err(format!("expected a time with a unit: write {number}s for seconds, or {number}ms for milliseconds"))
        }
        (time, _) => time.map_err(|error| error.expected(WITH_UNIT)),
    }
}

const WITH_UNIT: &str = "a time with a unit, such as 500ms, 10s, 5m, 12h or 7d";

/// A time of at most a day, which is longer than any call, and does not overflow clocks.
pub(crate) fn duration(text: &str) -> Result<Duration, String> {
    let time = with_unit(text)?;
    if time <= Duration::from_secs(86_400) { Ok(time) } else { Err("expected at most a day".to_owned()) }
}

/// A time in whole milliseconds, as the store keeps it.
pub(crate) fn milliseconds(text: &str) -> Result<Duration, String> {
    let ms = Unit::Milliseconds.count(with_unit(text)?);
    ms.map(Duration::from_millis).map_err(|error| error.expected(WITH_UNIT))
}

/// For an option whose name is the unit of a plain number.
pub(crate) fn seconds(text: &str) -> Result<Duration, String> {
    if duration::parse(text) == Err(Error::MissingUnit) { duration(&format!("{text}s")) } else { duration(text) }
}

/// Whole days, from 1 to 3,650. A plain number is days.
pub(crate) fn days(text: &str) -> Result<u32, String> {
    match duration::parse_whole(text, Unit::Days) {
        Ok(days @ 1..=3_650) => Ok(days as u32),
        _ => Err("expected whole days from 1 to 3650, such as 90 or 90d".to_owned()),
    }
}

/// A size. A plain number is bytes.
pub(crate) fn bytes<T: TryFrom<u64>>(text: &str) -> Result<T, String> {
    let bytes = size::parse(text).and_then(|bytes| T::try_from(bytes).map_err(|_| Error::Overflow));
    bytes.map_err(|error| error.expected("a number of bytes, or a size such as 64MiB"))
}

/// A size of at least one byte.
pub(crate) fn positive_bytes(text: &str) -> Result<u64, String> {
    match bytes(text)? {
        0 => Err("expected at least 1 byte".to_owned()),
        bytes => Ok(bytes),
    }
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
    /// Remove unread and pending entries too; the ids of pending ones stay pending, without fields (KEEPREF)
    #[default]
    Keep,
    /// Remove unread and pending entries too; they are no longer pending in any group (DELREF)
    Delete,
    /// Remove no entry that is unread or pending in a group (ACKED)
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

/// The time to wait for entries. 0 means the store's maximum of an hour, while Redis
/// waits without a limit.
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
    fn a_time_stands_for_its_whole_millisecond() {
        let time = "1970-01-01T00:00:05Z";
        let ms = 5_000;
        assert_eq!((start(time), end(time)), (Ok(Bound::Included(at(ms, 0))), Ok(Bound::Included(at(ms, u64::MAX)))));
        assert_eq!(start(&format!("({time}")), Ok(Bound::Excluded(at(ms, u64::MAX))));
        assert_eq!(end(&format!("({time}")), Ok(Bound::Excluded(at(ms, 0))));
        assert_eq!((since(time), until(time)), (Ok(at(ms, 0)), Ok(at(ms, u64::MAX))));
        assert_eq!(min_id(&format!("~{time}")), Ok(Threshold { value: at(ms, 0), approximate: true }));
        assert_eq!((id_or_date(time), unix_ms(time)), (Ok(at(ms, 0)), Ok(ms)));

        let before = at(ms - 1, u64::MAX);
        assert_eq!(group_position(time), Ok(GroupPosition::After(before)));
        assert_eq!(read_from(&format!("s={time}")).map(|read| read.from), Ok(From::After(before)));
        assert_eq!(group_read_from(&format!("s={time}")).map(|read| read.from), Ok(From::After(before)));
        assert_eq!(position("1970-01-01T00:00Z"), Ok(EntryId::MIN));
    }

    #[test]
    fn spans_count_from_now_and_ids_stay_ids() {
        let now = clock::start_ms();
        assert_eq!((since("10m"), due_since("1.5s")), (Ok(at(now - 600_000, 0)), Ok(at(now + 1_500, 0))));
        assert_eq!((start("1h"), since("99999d")), (Ok(Bound::Included(at(now - 3_600_000, 0))), Ok(EntryId::MIN)));
        assert_eq!((position("2026-12"), position("20261226")), (Ok(at(2026, 12)), Ok(at(20_261_226, 0))));
        assert_eq!((start("(7"), end("(7")), (Ok(Bound::Excluded(at(7, 0))), Ok(Bound::Excluded(at(7, u64::MAX)))));
        assert_eq!(until("1798251419880"), Ok(at(1_798_251_419_880, u64::MAX)));
        for text in ["", "10", "2026-12", "1798251419", "-5m", "m", "1mo", "yesterday", "2026-02-30"] {
            assert!(since(text).is_err(), "{text}");
        }
        assert!(id_or_date("7d").is_err() && unix_ms("10m").is_err() && id("10m").is_err());
    }

    #[test]
    fn arguments_accept_what_the_programs_print() {
        let now = clock::start_ms();
        for (text, ms) in [("1h30m", 5_400_000), ("1.5s", 1_500), ("3 min 20 s", 200_000)] {
            let expected = Ok(Duration::from_millis(ms));
            for parse in [duration, milliseconds, seconds] {
                assert_eq!(parse(text), expected, "{text}");
            }
            assert_eq!(since(text), Ok(at(now - ms, 0)));
            assert_eq!(due_since(&format!("{text} ago")), Ok(at(now - ms, 0)));
            assert_eq!(unix_ms(&format!("in {text}")), Ok(now + ms));
        }
        assert_eq!((milliseconds("1w"), days("1w")), (Ok(Duration::from_secs(7 * 86_400)), Ok(7)));
        assert_eq!((until("now"), unix_ms("now")), (Ok(at(now, u64::MAX)), Ok(now)));
        assert_eq!(id_or_date("2026-12-26 14:00:00 UTC"), Ok(at(1_798_293_600_000, 0)));
        assert_eq!(["9", "1gb", "1.5GiB"].map(positive_bytes), [9, 1_000_000_000, 3 << 29].map(Ok));
        assert!(id_or_date("now").is_err() && positive_bytes("0").is_err() && bytes::<u32>("4GiB").is_err());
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
            [("500ms", 500), ("0", 0), ("1.5s", 1500), ("1m", 60_000), ("2min", 120_000), ("1h", 3_600_000)]
        {
            assert_eq!(duration(text), Ok(Duration::from_millis(ms)), "{text}");
        }
        for text in ["", "2", "s", "2d", "-1s", "1e9", "nan", "inf"] {
            assert!(duration(text).is_err(), "{text}");
        }
        for (text, ms) in
            [("500ms", 500), ("100s", 100_000), ("15m", 900_000), ("12h", 43_200_000), ("7d", 604_800_000)]
        {
            assert_eq!(milliseconds(text), Ok(Duration::from_millis(ms)), "{text}");
        }
        for text in ["", "5", "d", "0.5ms", "-1s", "1mo", "999999999999d"] {
            assert!(milliseconds(text).is_err(), "{text}");
        }
        for (text, ms) in
            [("0", 0), ("6s", 6_000), ("1.5s", 1_500), ("0.1s", 100), ("5m", 300_000), ("7d", 604_800_000)]
        {
            assert_eq!(milliseconds(text), Ok(Duration::from_millis(ms)), "{text}");
        }
        assert_eq!(milliseconds("18446744073709551615ms"), Ok(Duration::from_millis(u64::MAX)));
        for text in ["", "ms", "1.5", "-1", "-1s", "1mo", "5 x", "1e99d"] {
            assert!(milliseconds(text).is_err(), "{text}");
        }
        assert_eq!((block("6s"), block("1d")), (Ok(Duration::from_secs(6)), Ok(Duration::from_secs(3600))));
        assert_eq!(block("0"), Ok(Duration::from_secs(3600)));
        assert_eq!(block("250ms"), Ok(Duration::from_millis(250)));
        assert_eq!((seconds("5"), unix_ms("0")), (Ok(Duration::from_secs(5)), Ok(0)));
    }
}
