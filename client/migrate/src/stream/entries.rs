//! Reads entries, and compares those of both sides.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use futures::future::try_join;
use millstream_streams::EntryId;

use super::info::StreamInfo;
use crate::error::Result;
use crate::key::{Key, SMALL_PAGE_BYTES, read_page};
use crate::net::commands::command;
use crate::net::link::Link;
use crate::net::reply::{Element, Items, Reply};

/// Entries of the first page, when only the sizes of two entries are known.
const FIRST_COUNT_MAX: usize = 128;

pub(super) struct Entry<'a> {
    pub(super) id: EntryId,
    /// Names and values in turn.
    pub(super) fields: Items<'a>,
}

impl<'a> Entry<'a> {
    pub(super) fn parse(entry: Element<'a>) -> Result<Self> {
        let [id, fields] = entry.first()?;
        Ok(Self { id: id.parse()?, fields: fields.items()? })
    }
}

/// Parses the reply to XRANGE or XREVRANGE.
pub(super) fn parse(page: &Reply) -> Result<Vec<Entry<'_>>> {
    page.element().items()?.map(Entry::parse).collect()
}

pub(super) fn first_count(stream: &StreamInfo) -> usize {
    (SMALL_PAGE_BYTES / stream.entry_bytes.max(1)).clamp(1, FIRST_COUNT_MAX)
}

/// Reads the first entries of a range. It may lower `count`.
pub(super) async fn read(
    key: &Key<'_, '_>,
    link: &Link,
    ids: RangeInclusive<EntryId>,
    count: &mut usize,
) -> Result<Reply> {
    read_page(link, count, |count| command!["XRANGE", key.name, ids.start(), ids.end(), "COUNT", count]).await
}

/// Reads a range of entries in ascending order.
pub(super) struct Pages<'a> {
    link: &'a Link,
    /// `None`: the end has been reached.
    next: Option<EntryId>,
    last: EntryId,
    count: usize,
    first_count: usize,
}

impl<'a> Pages<'a> {
    pub(super) fn new(link: &'a Link, stream: &StreamInfo, ids: RangeInclusive<EntryId>) -> Self {
        let count = first_count(stream);
        Self { link, next: Some(*ids.start()), last: *ids.end(), count, first_count: count }
    }

    /// Leaves out the entries before the next one that is wanted.
    pub(super) fn skip_to(&mut self, wanted: &BTreeSet<EntryId>) {
        self.next = self.next.and_then(|next| wanted.range(next..).next().copied());
        // The wanted entries may be far apart.
        self.count = self.first_count;
    }

    pub(super) async fn next(&mut self, key: &Key<'_, '_>) -> Result<Option<Reply>> {
        let Some(start) = self.next.filter(|start| *start <= self.last) else { return Ok(None) };
        let page = read(key, self.link, start..=self.last, &mut self.count).await?;
        let last = page.element().items()?.nth(self.count - 1).map(Entry::parse).transpose()?;
        self.next = last.and_then(|entry| entry.id.next());
        if self.next.is_some() {
            self.count = key.next_count(self.count, page.0.len()).await;
        }
        Ok(Some(page))
    }
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Mismatch {
    /// Entries that only the target has, in descending order.
    OnlyInTarget(Vec<EntryId>),
    /// An entry that the target lacks, or that has other fields there. Appending cannot correct that.
    Wrong(EntryId),
}

/// Compares entries from the newest to the oldest, since deletions are usually recent.
pub(super) struct Comparison {
    /// The greatest id that has not been compared.
    next: Option<EntryId>,
    count: usize,
}

impl Comparison {
    pub(super) fn new(source: &StreamInfo, from: EntryId) -> Self {
        Self { next: Some(from), count: first_count(source) }
    }

    /// Whether all ids above `id` have been compared.
    pub(super) fn has_reached(&self, id: EntryId) -> bool {
        self.next.is_none_or(|next| next <= id)
    }

    /// Compares the next page of the entries from `lowest` on.
    pub(super) async fn step(&mut self, key: &Key<'_, '_>, lowest: EntryId) -> Result<Option<Mismatch>> {
        let Some(highest) = self.next else { return Ok(None) };
        let read = |count: usize| command!["XREVRANGE", key.name, highest, lowest, "COUNT", count];
        let mut source_count = self.count;
        let mut target_count = self.count;
        let source = read_page(&key.source, &mut source_count, read);
        let (source, target) = try_join(source, read_page(key.target, &mut target_count, read)).await?;

        // A full page says nothing about the ids below its last one.
        let end = |page: &Reply, count: usize| match page.element().items()? {
            entries if entries.len() < count => Ok(lowest),
            entries => entries.last().map_or(Ok(lowest), |entry| Entry::parse(entry).map(|entry| entry.id)),
        };
        let (end, mismatch) = if source.0 == target.0 && source_count == target_count {
            (end(&source, source_count)?, None)
        } else {
            let end = end(&source, source_count)?.max(end(&target, target_count)?);
            (end, mismatch(&parse(&source)?, &parse(&target)?, end))
        };
        self.next = end.prev();
        let larger = if source.0.len() < target.0.len() { &target } else { &source };
        let entries = larger.element().items()?.len();
        key.context.report.advance(|progress| progress.entries += entries as u64);
        if lowest < end {
            self.count = key.next_count(entries, larger.0.len()).await;
        }
        Ok(mismatch)
    }
}

/// Compares the entries from `lowest` on. Both lists are in descending order.
fn mismatch(source: &[Entry<'_>], target: &[Entry<'_>], lowest: EntryId) -> Option<Mismatch> {
    let mut target = target.iter().take_while(|entry| lowest <= entry.id).peekable();
    let mut only_in_target = Vec::new();
    for entry in source.iter().take_while(|entry| lowest <= entry.id) {
        while let Some(extra) = target.next_if(|copy| entry.id < copy.id) {
            only_in_target.push(extra.id);
        }
        if target.next().is_none_or(|copy| copy.id != entry.id || copy.fields != entry.fields) {
            return Some(Mismatch::Wrong(entry.id));
        }
    }
    only_in_target.extend(target.map(|entry| entry.id));
    (!only_in_target.is_empty()).then_some(Mismatch::OnlyInTarget(only_in_target))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn page(entries: &[(u64, char)]) -> Reply {
        let entry = |(ms, value): &(u64, char)| format!("*2\r\n$3\r\n{ms}-0\r\n*2\r\n$1\r\nf\r\n$1\r\n{value}\r\n");
        Reply(format!("*{}\r\n{}", entries.len(), entries.iter().map(entry).collect::<String>()).into())
    }

    #[test]
    fn additional_entries_are_distinguished_from_missing_and_changed_ones() {
        let id = |ms| EntryId::new(ms, 0);
        let source = page(&[(7, 'a'), (5, 'b'), (1, 'c')]);
        let compare = |target: &[(u64, char)]| {
            mismatch(&parse(&source).expect("entries"), &parse(&page(target)).expect("entries"), id(2))
        };
        assert_eq!(compare(&[(7, 'a'), (5, 'b')]), None);
        let additional = Some(Mismatch::OnlyInTarget(vec![id(8), id(6), id(2)]));
        assert_eq!(compare(&[(8, 'x'), (7, 'a'), (6, 'x'), (5, 'b'), (2, 'x'), (1, 'x')]), additional);
        assert_eq!(compare(&[(7, 'a'), (4, 'b')]), Some(Mismatch::Wrong(id(5))));
        assert_eq!(compare(&[(7, 'x'), (5, 'b')]), Some(Mismatch::Wrong(id(7))));
    }
}
