//! Commands on keys, all of which are streams: DEL, UNLINK, EXISTS, TYPE, KEYS, SCAN, FLUSHALL, OBJECT ENCODING.

use std::collections::BTreeMap;

use bytes::Bytes;
use millstream_streams::limits::BATCH_OPERATIONS_MAX;
use millstream_streams::{Command, DeleteAll, DeleteStream, KeyName, StreamName};
use parking_lot::Mutex;

use super::arguments::{Arguments, ErrorReply, Parsed, is_word};
use super::call::{Call, Encoder};
use crate::access;
use crate::resp::protocol::reply::Reply;

/// Streams that are listed under one lock of the state.
const PAGE: usize = 1_000;
/// SCAN's default of COUNT.
const SCAN_COUNT: i64 = 10;
/// Scans that a node remembers. The oldest is forgotten for a new one.
const SCANS_MAX: usize = 1_024;

/// The names that a stream can have, without the others: no stream has those.
pub(crate) fn names(arguments: &[Bytes]) -> Vec<StreamName> {
    let text = |name: &Bytes| std::str::from_utf8(name).ok().and_then(|name| StreamName::new(name).ok());
    arguments.iter().filter_map(text).collect()
}

fn check_count(names: &[Bytes], at_once: &str) -> Parsed<()> {
    match names.len() <= BATCH_OPERATIONS_MAX {
        true => Ok(()),
        false => Err(ErrorReply::err(format!("at most {BATCH_OPERATIONS_MAX} keys {at_once} in Millstream"))),
    }
}

/// DEL, UNLINK: one entry of the log for all streams.
pub(crate) fn del(arguments: &mut Arguments<'_>, encode: Encoder) -> Parsed<Call> {
    check_count(arguments.rest(), "can be deleted at once")?;
    let commands: Vec<Command> =
        names(arguments.rest()).into_iter().map(|stream| DeleteStream { stream }.into()).collect();
    Ok(if commands.is_empty() { Call::Reply(Reply::Integer(0)) } else { Call::commands(commands, encode) })
}

pub(crate) fn exists(arguments: &mut Arguments<'_>, _: Encoder) -> Parsed<Call> {
    check_count(arguments.rest(), "at once")?;
    Ok(Call::existing(names(arguments.rest())))
}

pub(crate) fn key_type(arguments: &mut Arguments<'_>, _: Encoder) -> Parsed<Call> {
    Ok(described(arguments, Reply::Simple("none"), Reply::Simple("stream")))
}

/// OBJECT ENCODING.
pub(crate) fn encoding(arguments: &mut Arguments<'_>, _: Encoder) -> Parsed<Call> {
    Ok(described(arguments, Reply::Null, Reply::text("stream")))
}

fn described(arguments: &Arguments<'_>, missing: Reply, present: Reply) -> Call {
    match names(arguments.rest()).pop() {
        Some(stream) => Call::presence(stream, None, missing, present),
        None => Call::Reply(missing),
    }
}

/// FLUSHALL, FLUSHDB. Both forms delete at once.
pub(crate) fn flush(arguments: &mut Arguments<'_>, encode: Encoder) -> Parsed<Call> {
    match arguments.rest() {
        [] => Ok(Call::command(DeleteAll {}, encode)),
        [word] if is_word(word, "ASYNC") || is_word(word, "SYNC") => Ok(Call::command(DeleteAll {}, encode)),
        _ => Err(ErrorReply::syntax()),
    }
}

/// FUNCTION FLUSH, SCRIPT FLUSH: there are neither functions nor scripts.
pub(crate) fn flush_nothing(_: &mut Arguments<'_>, _: Encoder) -> Parsed<Call> {
    Ok(Call::Reply(Reply::OK))
}

pub(crate) fn expire(_: &mut Arguments<'_>, _: Encoder) -> Parsed<Call> {
    Err(ErrorReply::err(
        "streams do not expire in Millstream: XADD and XTRIM take MAXLEN and MINID, and a stream can be given a retention",
    ))
}

pub(crate) fn rename(_: &mut Arguments<'_>, _: Encoder) -> Parsed<Call> {
    Err(ErrorReply::err("a stream keeps its name in Millstream"))
}

/// The name of a key in a reply.
pub(crate) fn bulk(name: &KeyName) -> Reply {
    Reply::Bulk(Bytes::copy_from_slice(name.as_bytes()))
}

/// The bytes that a reply may still take.
struct ByteBudget(usize);

impl ByteBudget {
    fn take(&mut self, name: &KeyName) -> bool {
        let bytes = name.as_bytes().len() + 16;
        let fits = bytes <= self.0;
        self.0 = self.0.saturating_sub(bytes);
        fits
    }
}

/// KEYS: all names that match, by name. `None`: they have more than `bytes_max` bytes. The state is locked for one page at a
/// time.
pub(crate) async fn matching(
    pattern: &[u8],
    bytes_max: usize,
    page: impl Fn(Option<&KeyName>, usize) -> Vec<KeyName>,
) -> Option<Vec<KeyName>> {
    let (mut found, mut after, mut budget) = (Vec::new(), None, ByteBudget(bytes_max));
    loop {
        let names = page(after.as_ref(), PAGE);
        let is_last = names.len() < PAGE;
        after = names.last().cloned();
        for name in names {
            if access::matches(pattern, name.as_bytes()) {
                if !budget.take(&name) {
                    return None;
                }
                found.push(name);
            }
        }
        if is_last {
            return Some(found);
        }
        tokio::task::yield_now().await;
    }
}

/// The arguments of SCAN.
#[derive(Debug)]
pub(crate) struct Scan {
    cursor: u64,
    pattern: Option<Bytes>,
    count: usize,
    /// TYPE names another type than streams.
    nothing: bool,
}

pub(crate) fn scan(arguments: &mut Arguments<'_>) -> Parsed<Scan> {
    let cursor = arguments.next()?;
    let cursor = std::str::from_utf8(cursor).ok().and_then(|cursor| cursor.parse().ok());
    let cursor = cursor.ok_or_else(|| ErrorReply::err("invalid cursor"))?;
    let (mut pattern, mut count, mut nothing) = (None, SCAN_COUNT, false);
    while 0 < arguments.len() {
        if arguments.take_option("COUNT", 1) {
            count = arguments.integer()?;
            if count < 1 {
                return Err(ErrorReply::syntax());
            }
        } else if arguments.take_option("MATCH", 1) {
            pattern = Some(arguments.next()?.clone());
        } else if arguments.take_option("TYPE", 1) {
            nothing = !is_word(arguments.next()?, "stream");
        } else {
            return Err(ErrorReply::syntax());
        }
    }
    let count = usize::try_from(count).unwrap_or(PAGE).min(PAGE);
    Ok(Scan { cursor, pattern, count, nothing })
}

/// The positions of scans on this node. A cursor of Redis is a number; here it stands for the name after which the scan
/// continues, so a scan returns each stream that exists all the time, and returns it once.
#[derive(Debug, Default)]
pub(crate) struct Scans(Mutex<Places>);

#[derive(Debug, Default)]
struct Places {
    last: u64,
    after: BTreeMap<u64, KeyName>,
}

impl Scans {
    /// A step of a scan: the next cursor, 0 at the end, and names.
    pub(crate) fn step(&self, scan: &Scan, page: impl Fn(Option<&KeyName>, usize) -> Vec<KeyName>) -> Parsed<Reply> {
        let after = match scan.cursor {
            0 => None,
            cursor => {
                let places = self.0.lock();
                let after = places.after.get(&cursor).cloned();
                Some(after.ok_or_else(|| ErrorReply::err("invalid cursor"))?)
            }
        };
        let names = if scan.nothing { Vec::new() } else { page(after.as_ref(), scan.count) };
        let next = names.last().filter(|_| names.len() == scan.count).cloned();
        let cursor = next.map_or(0, |next| self.remember(next));
        let fits =
            |name: &&KeyName| scan.pattern.as_ref().is_none_or(|pattern| access::matches(pattern, name.as_bytes()));
        let names = names.iter().filter(fits).map(bulk).collect();
        Ok(Reply::Array(vec![Reply::text(cursor.to_string()), Reply::Array(names)]))
    }

    fn remember(&self, after: KeyName) -> u64 {
        let mut places = self.0.lock();
        places.last += 1;
        let cursor = places.last;
        places.after.insert(cursor, after);
        if SCANS_MAX < places.after.len() {
            places.after.pop_first();
        }
        cursor
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pages(all: Vec<&'static str>) -> impl Fn(Option<&KeyName>, usize) -> Vec<KeyName> {
        move |after, count| {
            let behind = all.iter().filter(|name| after.is_none_or(|after| after.as_bytes() < name.as_bytes()));
            behind.take(count).map(|name| KeyName::new(name.as_bytes())).collect()
        }
    }

    fn step(scans: &Scans, words: &[&'static str]) -> Result<(String, Vec<String>), ErrorReply> {
        let words: Vec<Bytes> = words.iter().map(|word| Bytes::from_static(word.as_bytes())).collect();
        let scan = scan(&mut Arguments::new(&words))?;
        let text = |reply: &Reply| match reply {
            Reply::Bulk(bytes) => String::from_utf8_lossy(bytes).into_owned(),
            other => panic!("{other:?}"),
        };
        match scans.step(&scan, pages(vec!["a", "b", "c", "d", "e"]))? {
            Reply::Array(parts) => match parts.as_slice() {
                [cursor, Reply::Array(names)] => Ok((text(cursor), names.iter().map(text).collect())),
                other => panic!("{other:?}"),
            },
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn a_scan_returns_each_key_once() {
        let scans = Scans::default();
        let (cursor, names) = step(&scans, &["0", "COUNT", "2"]).expect("a step");
        assert_eq!((cursor.as_str(), names.join(",").as_str()), ("1", "a,b"));
        // The same cursor may be used again.
        for _ in 0..2 {
            let (_, names) = step(&scans, &["1", "COUNT", "2", "MATCH", "[d-z]"]).expect("a step");
            assert_eq!(names, ["d"]);
        }
        let (cursor, names) = step(&scans, &["2", "COUNT", "2"]).expect("a step");
        assert_eq!((cursor.as_str(), names.join(",").as_str()), ("0", "e"));
        assert_eq!(step(&scans, &["0", "TYPE", "string"]).expect("a step"), ("0".into(), Vec::new()));
        assert_eq!(step(&scans, &["77"]), Err(ErrorReply::err("invalid cursor")));
        assert_eq!(step(&scans, &["x"]), Err(ErrorReply::err("invalid cursor")));
        assert_eq!(step(&scans, &["0", "COUNT", "0"]), Err(ErrorReply::syntax()));
    }

    #[tokio::test]
    async fn keys_are_listed_page_by_page_within_a_bound() {
        let page = |after: Option<&KeyName>, _: usize| match after {
            None => (0..PAGE).map(|n| KeyName::new(format!("a{n:04}").as_bytes())).collect(),
            Some(_) => vec![KeyName::new(b"b")],
        };
        assert_eq!(matching(b"*", usize::MAX, page).await.map(|names| names.len()), Some(PAGE + 1));
        assert_eq!(matching(b"b", 20, page).await.map(|names| names.len()), Some(1));
        assert_eq!(matching(b"*", 1_000, page).await, None);
    }
}
