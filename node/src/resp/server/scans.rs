//! KEYS and SCAN, which read the key space one page at a time.

use std::collections::BTreeMap;

use bytes::Bytes;
use millstream_streams::KeyName;
use millstream_streams::redis::Resp;
use millstream_streams::redis::arguments::{Arguments, ErrorReply, Parsed, is_word};
use millstream_streams::redis::glob;
use parking_lot::Mutex;

/// Keys that are listed under one lock of the state.
const PAGE: usize = 1_000;
/// SCAN's default of COUNT.
const SCAN_COUNT: i64 = 10;
/// Scans that a node remembers. The oldest is forgotten for a new one.
const SCANS_MAX: usize = 1_024;

/// The name of a key in a reply.
pub(crate) fn bulk(name: &KeyName) -> Resp {
    Resp::Bulk(Bytes::copy_from_slice(name.as_bytes()))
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
            if glob::matches(pattern, name.as_bytes()) {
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
    while !arguments.is_empty() {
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
pub(crate) struct Scans(Mutex<Cursors>);

#[derive(Debug, Default)]
struct Cursors {
    last: u64,
    after: BTreeMap<u64, KeyName>,
}

impl Scans {
    /// A step of a scan: the next cursor, 0 at the end, and names.
    pub(crate) fn step(&self, scan: &Scan, page: impl Fn(Option<&KeyName>, usize) -> Vec<KeyName>) -> Parsed<Resp> {
        let after = match scan.cursor {
            0 => None,
            cursor => {
                let cursors = self.0.lock();
                let after = cursors.after.get(&cursor).cloned();
                Some(after.ok_or_else(|| ErrorReply::err("invalid cursor"))?)
            }
        };
        let names = if scan.nothing { Vec::new() } else { page(after.as_ref(), scan.count) };
        let next = names.last().filter(|_| names.len() == scan.count).cloned();
        let cursor = next.map_or(0, |next| self.remember(next));
        let fits =
            |name: &&KeyName| scan.pattern.as_ref().is_none_or(|pattern| glob::matches(pattern, name.as_bytes()));
        let names = names.iter().filter(fits).map(bulk).collect();
        Ok(Resp::Array(vec![Resp::text(cursor.to_string()), Resp::Array(names)]))
    }

    fn remember(&self, after: KeyName) -> u64 {
        let mut cursors = self.0.lock();
        cursors.last += 1;
        let cursor = cursors.last;
        cursors.after.insert(cursor, after);
        if SCANS_MAX < cursors.after.len() {
            cursors.after.pop_first();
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
        let text = |reply: &Resp| match reply {
            Resp::Bulk(bytes) => String::from_utf8_lossy(bytes).into_owned(),
            other => panic!("{other:?}"),
        };
        match scans.step(&scan, pages(vec!["a", "b", "c", "d", "e"]))? {
            Resp::Array(parts) => match parts.as_slice() {
                [cursor, Resp::Array(names)] => Ok((text(cursor), names.iter().map(text).collect())),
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
