//! Collects the entries of XRANGE and XREAD, page by page and stream by stream.

use std::collections::VecDeque;

use super::encode;
use super::resp::{Resp, Written};
use crate::commands::{Answer, Query};
use crate::limits::{COUNT_MAX, ENTRY_REPLY_BYTES_MAX};
use crate::queries::RangeQuery;
use crate::types::entry::Entry;
use crate::types::entry_id::EntryId;

/// The usual bytes of an entry in a reply, beside its fields.
const ENTRY_BYTES: usize = 48;

/// What is known of one stream.
struct Source {
    /// The entries after those in `reply`.
    range: RangeQuery,
    /// The first of them.
    page: Vec<Option<Entry>>,
    has_more: bool,
    reply: Resp,
    len: u64,
}

pub(super) struct Ranges {
    /// The streams that are not complete, in the order of the request.
    sources: VecDeque<Source>,
    /// The complete streams that have entries, with their names.
    replies: Vec<(Resp, Resp)>,
    is_xread: bool,
    /// Entries for a client are encoded at once, which takes much less memory.
    is_for_client: bool,
    /// COUNT, for each stream.
    wanted: u64,
    /// What is left of MAXCOUNT and MAXSIZE.
    entries_left: u64,
    bytes_left: u64,
    encoded_bytes: usize,
}

impl Ranges {
    pub(super) fn new(query: &Query, wanted: Option<u64>, is_for_client: bool) -> Self {
        let read = if let Query::Read(read) = query { Some(read) } else { None };
        let limit = |max: Option<u64>| max.filter(|max| *max != 0).unwrap_or(u64::MAX);
        Self {
            sources: VecDeque::new(),
            replies: Vec::new(),
            is_xread: read.is_some(),
            is_for_client,
            wanted: limit(wanted),
            entries_left: limit(read.map(|read| read.total_max.into())),
            bytes_left: limit(read.map(|read| read.bytes_max)),
            encoded_bytes: 0,
        }
    }

    /// Adds the answer to the request's `query`, or to the range that the last call has returned. Returns the next range to read.
    pub(super) fn add(&mut self, query: &Query, answer: Answer, entries: Vec<Option<Entry>>) -> Option<RangeQuery> {
        match (self.sources.front_mut(), query, answer) {
            (Some(source), _, Answer::Entries { more, .. }) => {
                source.has_more = more && !entries.is_empty();
                source.page = entries;
            }
            (_, Query::Range(range), Answer::Entries { more, .. }) => self.push(range.clone(), entries, more),
            (_, Query::Read(read), Answer::Read(pages)) => {
                let mut entries = entries.into_iter();
                for (read, found) in read.streams.iter().zip(pages) {
                    let Some(start) = found.ids.first().copied().or(found.next_after.next()) else { continue };
                    let range = RangeQuery {
                        stream: read.stream.clone(),
                        start,
                        end: EntryId::MAX,
                        reverse: false,
                        count: 0,
                        key: None,
                    };
                    self.push(range, entries.by_ref().take(found.ids.len()).collect(), found.more);
                }
            }
            _ => return None,
        }
        while let Some(mut source) = self.sources.pop_front() {
            if let Some(next) = self.take_page(&mut source) {
                self.sources.push_front(source);
                return Some(next);
            }
            self.finish(source);
        }
        None
    }

    fn push(&mut self, range: RangeQuery, page: Vec<Option<Entry>>, has_more: bool) {
        let reply = if self.is_for_client { Resp::Written(Written::default()) } else { Resp::Array(Vec::new()) };
        self.sources.push_back(Source { range, page, has_more, reply, len: 0 });
    }

    /// Moves the page of a stream into its reply, and returns the range of the next page.
    fn take_page(&mut self, source: &mut Source) -> Option<RangeQuery> {
        let page = std::mem::take(&mut source.page);
        if let Resp::Written(written) = &mut source.reply {
            written.reserve(page.iter().flatten().map(|entry| ENTRY_BYTES + entry.fields.packed_len()).sum());
        }
        for entry in page.iter().flatten() {
            let bytes = entry.fields.packed_len() as u64;
            let is_first = source.len == 0 && self.replies.is_empty();
            if !is_first && self.bytes_left < bytes || self.is_xread && ENTRY_REPLY_BYTES_MAX < self.encoded_bytes {
                self.entries_left = 0;
            }
            self.entries_left = self.entries_left.checked_sub(1)?;
            self.bytes_left = self.bytes_left.saturating_sub(bytes);
            source.len += 1;
            if let Resp::Written(written) = &mut source.reply {
                let before = written.len();
                encode::push_entry(written, entry);
                self.encoded_bytes += written.len() - before;
            } else if let Resp::Array(items) = &mut source.reply {
                items.push(encode::entry(entry));
            }
        }
        match page.iter().flatten().next_back() {
            Some(last) if source.range.reverse => source.range.end = last.id.prev()?,
            Some(last) => source.range.start = last.id.next()?,
            None => {}
        }
        let count = self.wanted.saturating_sub(source.len).min(self.entries_left).min(COUNT_MAX.into()) as u32;
        (source.has_more && 0 < count).then(|| RangeQuery { count, ..source.range.clone() })
    }

    fn finish(&mut self, source: Source) {
        if 0 < source.len {
            self.replies.push((encode::bulk(source.range.stream.as_bytes()), source.reply));
        }
    }

    /// The size of the reply for a client, in bytes.
    pub(super) fn bytes(&self) -> usize {
        self.encoded_bytes
    }

    pub(super) fn reply(mut self) -> Resp {
        if let Some(incomplete) = self.sources.pop_front() {
            self.finish(incomplete);
        }
        match self.is_xread {
            true if self.replies.is_empty() => Resp::NullArray,
            true => Resp::Pairs(self.replies),
            false => self.replies.pop().map_or(Resp::Array(Vec::new()), |(_, entries)| entries),
        }
    }
}
