//! Strings, hashes, lists, sets and sorted sets. They are compared by a digest, and copied as a whole if it differs.

use millstream_streams::EntryId;
use xxhash_rust::xxh3::{Xxh3Default, xxh3_128, xxh3_128_with_seed};

use super::error::{Error, Result};
use super::key::{Key, PAGE_BYTES, SMALL_PAGE_BYTES, Writes, read_page};
use super::mark::Mark;
use super::net::commands::{Commands, command, words};
use super::net::link::Link;
use super::net::reply::Reply;
use super::report::Finding;

/// Elements of the first page of a collection, whose size is not known yet.
const FIRST_COUNT: usize = 16;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    String,
    Hash,
    List,
    Set,
    SortedSet,
}

impl Kind {
    pub(super) fn named(name: &[u8]) -> Option<Self> {
        [Kind::String, Kind::Hash, Kind::List, Kind::Set, Kind::SortedSet]
            .into_iter()
            .find(|it| it.name().as_bytes() == name)
    }

    /// As in the reply to TYPE.
    pub(super) fn name(self) -> &'static str {
        match self {
            Kind::String => "string",
            Kind::Hash => "hash",
            Kind::List => "list",
            Kind::Set => "set",
            Kind::SortedSet => "zset",
        }
    }

    /// The number of strings that make up one element.
    fn width(self) -> usize {
        if matches!(self, Kind::Hash | Kind::SortedSet) { 2 } else { 1 }
    }
}

/// The digest and size of a value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Summary {
    pub(super) kind: Kind,
    pub(super) digest: u128,
    /// 0 for a string.
    pub(super) elements: u64,
    pub(super) bytes: usize,
    pub(super) largest_element_bytes: usize,
    pub(super) is_hyperloglog: bool,
}

impl Summary {
    /// The digest for a mark. `expiry_ms` is a Unix time.
    pub(super) fn mark_digest(&self, expiry_ms: Option<i64>) -> u128 {
        xxh3_128(format!("{:?}", (self.kind.name(), self.digest, expiry_ms)).as_bytes())
    }
}

/// Computes a summary that does not depend on the division into pages, nor on the order of unordered elements.
struct Digest {
    summary: Summary,
    /// Of a string or a list.
    sequence: Xxh3Default,
}

impl Digest {
    fn new(kind: Kind) -> Self {
        let summary =
            Summary { kind, digest: 0, elements: 0, bytes: 0, largest_element_bytes: 0, is_hyperloglog: false };
        Self { summary, sequence: Xxh3Default::new() }
    }

    fn add(&mut self, strings: &[&[u8]]) -> Result<()> {
        let summary = &mut self.summary;
        for element in strings.chunks_exact(summary.kind.width()) {
            let (first, bytes) = (element[0], element.iter().map(|string| string.len()).sum());
            if summary.kind == Kind::String {
                summary.is_hyperloglog |= summary.bytes == 0 && first.starts_with(b"HYLL");
                summary.bytes += bytes;
                self.sequence.update(first);
                continue;
            }
            let name = xxh3_128(first);
            let pair =
                |second: &[u8]| xxh3_128_with_seed([name, xxh3_128(second)].map(u128::to_le_bytes).as_flattened(), 1);
            let hash = match summary.kind {
                Kind::Hash => pair(element[1]),
                Kind::SortedSet => pair(&score(element[1])?.to_le_bytes()),
                _ => name,
            };
            match summary.kind {
                Kind::List => self.sequence.update(&hash.to_le_bytes()),
                _ => summary.digest = summary.digest.wrapping_add(hash),
            }
            summary.elements += 1;
            summary.bytes += bytes;
            summary.largest_element_bytes = summary.largest_element_bytes.max(bytes);
        }
        Ok(())
    }

    fn finish(self) -> Summary {
        Summary { digest: self.summary.digest ^ self.sequence.digest128(), ..self.summary }
    }
}

/// Servers print the same score with different digits, and some store -0 as 0.
fn score(text: &[u8]) -> Result<f64> {
    let score: f64 = str::from_utf8(text).ok().and_then(|text| text.parse().ok()).ok_or_else(Error::malformed)?;
    Ok(if score == 0.0 { 0.0 } else { score })
}

/// Reads a value page by page.
struct Pages<'a> {
    link: &'a Link,
    kind: Kind,
    /// An offset or a cursor. `None`: the end has been reached.
    position: Option<u64>,
    /// Elements, or bytes of a string.
    count: usize,
}

impl<'a> Pages<'a> {
    fn new(link: &'a Link, kind: Kind) -> Self {
        Self { link, kind, position: Some(0), count: if kind == Kind::String { SMALL_PAGE_BYTES } else { FIRST_COUNT } }
    }

    async fn next(&mut self, key: &Key<'_, '_>) -> Result<Option<Reply>> {
        let (Some(position), kind) = (self.position, self.kind) else { return Ok(None) };
        let read = |count: usize| match kind {
            Kind::String => command!["GETRANGE", key.name, position, position + count as u64 - 1],
            Kind::List => command!["LRANGE", key.name, position, position + count as u64 - 1],
            Kind::Hash => command!["HSCAN", key.name, position, "COUNT", count],
            Kind::Set => command!["SSCAN", key.name, position, "COUNT", count],
            Kind::SortedSet => command!["ZSCAN", key.name, position, "COUNT", count],
        };
        let page = read_page(self.link, &mut self.count, read).await?;
        let after = |length: usize| (self.count <= length).then_some(position + length as u64);
        let items;
        (items, self.position) = match kind {
            Kind::String => (1, after(page.element().bytes()?.len())),
            Kind::List => (page.element().items()?.len(), after(page.element().items()?.len())),
            _ => {
                let [cursor, strings] = page.element().first()?;
                (strings.items()?.len() / kind.width(), Some(cursor.parse()?).filter(|cursor| *cursor != 0))
            }
        };
        if self.position.is_some() && kind == Kind::String {
            key.reserve(PAGE_BYTES).await;
            self.count = PAGE_BYTES;
        } else if self.position.is_some() {
            self.count = key.next_count(items, page.0.len()).await;
        }
        Ok(Some(page))
    }
}

/// The strings of the elements of a page, or the part of a string.
fn strings(kind: Kind, page: &Reply) -> Result<Vec<&[u8]>> {
    match kind {
        Kind::String => Ok(vec![page.element().bytes()?]),
        Kind::List => page.element().items()?.strings(),
        _ => page.element().first::<2>()?[1].items()?.strings(),
    }
}

/// Reads the whole value from one side.
pub(super) async fn summarize(key: &Key<'_, '_>, link: &Link, kind: Kind) -> Result<Summary> {
    let (mut pages, mut digest) = (Pages::new(link, kind), Digest::new(kind));
    while let Some(page) = pages.next(key).await? {
        digest.add(&strings(kind, &page)?)?;
    }
    Ok(digest.finish())
}

/// Replaces the key in the target by the value in the source. `expiry_ms` is a Unix time.
pub(super) async fn copy(key: &Key<'_, '_>, kind: Kind, expiry_ms: Option<i64>) -> Result<()> {
    let (mut pages, mut digest, mut page_count) = (Pages::new(&key.source, kind), Digest::new(kind), 0);
    let mut writes = Writes::new(key, EntryId::MIN);
    writes.commands.add(words!["UNLINK", key.name]);
    while let Some(page) = pages.next(key).await? {
        let mut strings = strings(kind, &page)?;
        digest.add(&strings)?;
        page_count += 1;
        if kind == Kind::SortedSet {
            strings.chunks_exact_mut(2).for_each(<[_]>::reverse);
        }
        let mut rest = strings.as_slice();
        while !rest.is_empty() {
            writes.flush_if_full().await?;
            let (part, others) = rest.split_at(fitting(rest, kind.width()));
            add_elements(&mut writes.commands, key.name, kind, part);
            rest = others;
        }
    }
    if expiry_ms.is_some() {
        writes.set_expiry(expiry_ms);
    }
    // Several pages may repeat an element, if the source changes meanwhile. Only the target knows the result then.
    let written = match page_count {
        1 => digest.finish(),
        _ => {
            writes.flush().await?;
            summarize(key, key.target, kind).await?
        }
    };
    writes.commands.extend(&key.mark(Mark::Copied(written.mark_digest(key.expiry_in_mark(expiry_ms)))));
    writes.flush().await.map(drop)
}

/// The number of strings for one command: whole elements, and at least one.
fn fitting(strings: &[&[u8]], width: usize) -> usize {
    let mut bytes = 0;
    let fits = |element: &&[&[u8]]| {
        bytes += element.iter().map(|string| string.len()).sum::<usize>();
        bytes <= PAGE_BYTES
    };
    (strings.chunks(width).take(1_000).take_while(fits).count().max(1) * width).min(strings.len())
}

fn add_elements(commands: &mut Commands, name: &[u8], kind: Kind, strings: &[&[u8]]) {
    let verb = match kind {
        Kind::String => "APPEND",
        Kind::Hash => "HSET",
        Kind::List => "RPUSH",
        Kind::Set => "SADD",
        Kind::SortedSet => "ZADD",
    };
    commands.add_list(words![verb, name], strings, &[]);
}

/// Reports what a copy of the value lacks.
pub(super) async fn report_omissions(key: &Key<'_, '_>, source: &Summary) -> Result<()> {
    if source.is_hyperloglog && key.context.limits.is_millstream() {
        key.report(Finding::Note, "a HyperLogLog is copied as a string, but Millstream has no commands for it")?;
    }
    let may_expire = &key.context.source_may_expire_fields;
    let (mut pages, mut expiring) = (Pages::new(&key.source, Kind::Hash), 0);
    while source.kind == Kind::Hash
        && may_expire.get()
        && let Some(page) = pages.next(key).await?
    {
        let fields: Vec<&[u8]> = strings(Kind::Hash, &page)?.into_iter().step_by(2).collect();
        if fields.is_empty() {
            continue;
        }
        let mut read = Commands::default();
        read.add_list(words!["HPEXPIRETIME", key.name, "FIELDS", fields.len()], &fields, &[]);
        match key.source.call(read).await {
            // Negative numbers mean that a field has no expiry or is missing.
            Ok([times]) => expiring += times.element().items()?.filter(|it| !it.encoded().starts_with(b":-")).count(),
            Err(Error::Rejected(cause)) if cause.contains("ERR unknown command") => may_expire.set(false),
            Err(error) => return Err(error),
        }
    }
    if 0 < expiring {
        key.report(Finding::NotCopied, "the expiry of hash fields; the fields are copied without it")?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn digest(kind: Kind, pages: &[&[&str]]) -> u128 {
        let mut digest = Digest::new(kind);
        for page in pages {
            digest.add(&page.iter().map(|string| string.as_bytes()).collect::<Vec<_>>()).expect("valid");
        }
        digest.finish().digest
    }

    #[test]
    fn a_digest_ignores_pages_and_the_form_of_scores() {
        assert_eq!(digest(Kind::String, &[&["ab"], &["c"]]), digest(Kind::String, &[&["abc"]]));
        assert_eq!(digest(Kind::Hash, &[&["a", "1"], &["b", "2"]]), digest(Kind::Hash, &[&["b", "2", "a", "1"]]));
        assert_eq!(
            digest(Kind::SortedSet, &[&["a", "0.10000000000000001", "b", "-0", "c", "inf"]]),
            digest(Kind::SortedSet, &[&["a", "0.1", "b", "0", "c", "inf"]])
        );
    }

    #[test]
    fn a_digest_notices_order_in_lists_and_exchanged_values_in_hashes() {
        assert_ne!(digest(Kind::List, &[&["a", "b"]]), digest(Kind::List, &[&["b", "a"]]));
        assert_ne!(digest(Kind::List, &[&["ab", ""]]), digest(Kind::List, &[&["a", "b"]]));
        assert_ne!(digest(Kind::Hash, &[&["a", "1", "b", "2"]]), digest(Kind::Hash, &[&["a", "2", "b", "1"]]));
        assert_ne!(digest(Kind::Hash, &[&["a", "b"]]), digest(Kind::Hash, &[&["b", "a"]]));
    }
}
