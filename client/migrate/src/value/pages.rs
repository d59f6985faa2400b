//! Reads a value page by page.

use xxhash_rust::xxh3::xxh3_128;

use super::kind::Kind;
use crate::error::Result;
use crate::key::{Key, PAGE_BYTES, SMALL_PAGE_BYTES, read_page};
use crate::net::commands::command;
use crate::net::link::Link;
use crate::net::reply::Reply;

/// Elements of the first page of a collection, whose size is not known yet.
const FIRST_COUNT: usize = 16;

pub(super) struct Page {
    kind: Kind,
    reply: Reply,
    /// Elements of a list that belong to the previous page.
    repeated: usize,
}

impl Page {
    /// The strings of the elements, or the part of a string.
    pub(super) fn strings(&self) -> Result<Vec<&[u8]>> {
        let reply = self.reply.element();
        match self.kind {
            Kind::String => Ok(vec![reply.bytes()?]),
            Kind::List => reply.items()?.skip(self.repeated).map(|element| element.bytes()).collect(),
            _ => reply.first::<2>()?[1].items()?.strings(),
        }
    }
}

pub(super) struct Pages<'a> {
    link: &'a Link,
    kind: Kind,
    /// An offset or a cursor. `None`: the end has been reached.
    position: Option<u64>,
    /// Elements, or bytes of a string.
    count: usize,
    /// The hash of the last element of a list that has been read.
    last: u128,
}

impl<'a> Pages<'a> {
    pub(super) fn new(link: &'a Link, kind: Kind) -> Self {
        let count = if kind == Kind::String { SMALL_PAGE_BYTES } else { FIRST_COUNT };
        Self { link, kind, position: Some(0), count, last: 0 }
    }

    pub(super) async fn next(&mut self, key: &Key<'_, '_>) -> Result<Option<Page>> {
        let Some(position) = self.position else { return Ok(None) };
        let kind = self.kind;
        // Pushes and pops at the head move all elements of a list, so its pages overlap.
        let overlap = |count: usize| position.min(count as u64 / 4);
        let read = |count: usize| match kind {
            Kind::String => command!["GETRANGE", key.name, position, position + count as u64 - 1],
            Kind::List => command!["LRANGE", key.name, position - overlap(count), position + count as u64 - 1],
            Kind::Hash => command!["HSCAN", key.name, position, "COUNT", count],
            Kind::Set => command!["SSCAN", key.name, position, "COUNT", count],
            Kind::SortedSet => command!["ZSCAN", key.name, position, "COUNT", count],
        };
        let reply = read_page(self.link, &mut self.count, read).await?;
        let after = |length: usize| (self.count <= length).then_some(position + length as u64);
        let mut repeated = 0;
        let items;
        (items, self.position) = match kind {
            Kind::String => (1, after(reply.element().bytes()?.len())),
            Kind::List => {
                let elements = reply.element().items()?.strings()?;
                let expected = overlap(self.count) as usize;
                repeated = count_repeated(&elements, expected, self.last);
                self.last = elements.last().map_or(0, |element| xxh3_128(element));
                (elements.len(), after(elements.len().saturating_sub(expected)))
            }
            _ => {
                let [cursor, strings] = reply.element().first()?;
                (strings.items()?.len() / kind.width(), Some(cursor.parse()?).filter(|cursor| *cursor != 0))
            }
        };
        if self.position.is_some() && kind == Kind::String {
            key.reserve(PAGE_BYTES).await;
            self.count = PAGE_BYTES;
        } else if self.position.is_some() {
            self.count = key.next_count(items, reply.0.len()).await;
        }
        Ok(Some(Page { kind, reply, repeated }))
    }
}

/// The number of elements up to the last one of the previous page. It is `expected` unless the list has changed.
fn count_repeated(elements: &[&[u8]], expected: usize, last: u128) -> usize {
    let ends_with_last = |count: &usize| elements.get(count - 1).is_some_and(|element| xxh3_128(element) == last);
    if expected == 0 || ends_with_last(&expected) {
        return expected;
    }
    (1..=elements.len()).filter(ends_with_last).min_by_key(|count| count.abs_diff(expected)).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_page_continues_after_the_previous_one_although_the_list_has_moved() {
        let repeated = |page: &str| count_repeated(&page.as_bytes().chunks(1).collect::<Vec<_>>(), 3, xxh3_128(b"c"));
        assert_eq!(["abcde", "cdefg", "yzabc", "defgh", "cccde", ""].map(repeated), [3, 1, 5, 0, 3, 0]);
    }
}
