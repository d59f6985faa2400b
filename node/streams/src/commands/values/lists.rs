//! Operations on lists.

use minicbor::{Decode, Encode};

use super::access::{Checked, Reader, Writer, ranks};
use super::limit::Limit;
use crate::types::blob::Blob;
use crate::types::datum::Datum;
use crate::types::events::EventFlag;
use crate::types::refusal::ValueError;
use crate::types::value_type::ValueType::List;
use crate::value::pages::Pages;

/// To remove more elements than this, LREM copies the others.
const SINGLE_REMOVALS_MAX: usize = 64;

/// Comparing this many elements in a search counts as much as returning or changing one.
pub(super) const COMPARISONS_PER_ELEMENT: u64 = 16;

/// An end of a list or of a sorted set.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum End {
    /// LEFT, or the lowest scores.
    #[n(0)]
    Front,
    #[n(1)]
    Back,
}

impl End {
    /// Chooses the name of an event by this end.
    pub(super) fn event(self, front: &'static str, back: &'static str) -> &'static str {
        if self == End::Front { front } else { back }
    }

    /// The ranks of at most `count` items at this end of `len` items.
    pub(super) fn ranks(self, count: u64, len: usize) -> std::ops::Range<usize> {
        let count = count.min(len as u64) as usize;
        if self == End::Front { 0..count } else { len - count..len }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum ListWrite {
    /// Returns the new length.
    #[n(0)]
    Push {
        #[n(0)]
        end: End,
        #[n(1)]
        elements: Vec<Blob>,
        /// LPUSHX and RPUSHX.
        #[n(2)]
        if_present: bool,
    },
    /// LPOP and RPOP. Without a count it returns one element and no array.
    #[n(1)]
    Pop(#[n(0)] End, #[n(1)] Option<u64>),
    /// Pops from the first key that has a list, and returns the key too: LMPOP, or BLPOP without a count.
    #[n(2)]
    PopFirst(#[n(0)] End, #[n(1)] Option<u64>),
    /// Moves an element from the first key to the second.
    #[n(3)]
    Move {
        #[n(0)]
        from: End,
        #[n(1)]
        to: End,
    },
    #[n(4)]
    Set(#[n(0)] i64, #[n(1)] Blob),
    #[n(5)]
    Insert {
        #[n(0)]
        pivot: Blob,
        #[n(1)]
        element: Blob,
        #[n(2)]
        after: bool,
    },
    /// LREM, with the count and the element.
    #[n(6)]
    Remove(#[n(0)] i64, #[n(1)] Blob),
    #[n(7)]
    Trim(#[n(0)] i64, #[n(1)] i64),
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum ListRead {
    #[n(0)]
    Length,
    #[n(1)]
    Range(#[n(0)] i64, #[n(1)] i64),
    #[n(2)]
    Index(#[n(0)] i64),
    /// LPOS. Without a count it returns one index and no array. A count or a `max_len` of 0 means no limit.
    #[n(3)]
    Positions {
        #[n(0)]
        element: Blob,
        #[n(1)]
        rank: i64,
        #[n(2)]
        count: Option<u64>,
        #[n(3)]
        max_len: u64,
    },
}

fn push(list: &mut Pages, end: End, element: &[u8]) {
    list.insert(list.position(if end == End::Front { 0 } else { list.len() }), (element, b""));
}

fn pop(list: &mut Pages, end: End, count: Option<u64>, limit: &mut Limit) -> Checked<Datum> {
    let ranks = end.ranks(count.unwrap_or(1), list.len());
    limit.check(ranks.len(), 0)?;
    let mut elements = list.range(ranks.clone(), end == End::Back).map(|(element, _)| element);
    let popped = match count {
        None => limit.optional(elements.next())?,
        Some(_) if list.len() == 0 => Datum::NullArray,
        Some(_) => limit.array(elements.by_ref())?,
    };
    drop(elements);
    list.remove_range(ranks);
    Ok(popped)
}

/// The rank for an index that may count from the end; `None` if it is out of range.
fn rank_of(index: i64, len: usize) -> Option<usize> {
    usize::try_from(if index < 0 { index + len as i64 } else { index }).ok().filter(|rank| *rank < len)
}

/// The ranks of the elements that equal `wanted`, among the first or the last `max_len`.
fn matches<'a>(list: &'a Pages, wanted: &'a [u8], reverse: bool, max_len: usize) -> impl Iterator<Item = usize> {
    let found = list.range(0..list.len(), reverse).take(max_len).enumerate().filter(move |(_, item)| item.0 == wanted);
    found.map(move |(nth, _)| if reverse { list.len() - 1 - nth } else { nth })
}

/// Converts a limit for which 0 means none.
fn or_all(limit: u64) -> usize {
    if limit == 0 { usize::MAX } else { limit as usize }
}

fn remove(list: &mut Pages, count: i64, element: &[u8]) -> usize {
    let mut ranks: Vec<_> = matches(list, element, count < 0, usize::MAX).take(or_all(count.unsigned_abs())).collect();
    ranks.sort_unstable();
    if ranks.len() <= SINGLE_REMOVALS_MAX {
        ranks.iter().rev().for_each(|rank| list.remove(list.position(*rank)));
    } else {
        let kept = list.iter().enumerate().filter(|(rank, _)| ranks.binary_search(rank).is_err());
        *list = Pages::from_items(kept.map(|(_, item)| item));
    }
    ranks.len()
}

impl ListWrite {
    pub(super) fn apply(&self, writer: &mut Writer<'_, '_>) -> Checked<Datum> {
        let key = writer.key(0)?;
        if matches!(self, ListWrite::Remove(..) | ListWrite::Insert { .. }) {
            let len = writer.find(key).len();
            writer.context.budget.count_elements(len / COMPARISONS_PER_ELEMENT);
        }
        match *self {
            ListWrite::PopFirst(end, count) => {
                let Some(key) = writer.first_filled(List)? else { return Ok(Datum::NullArray) };
                let popped =
                    writer.edit(key, List, self.event(), |list, limit| pop(&mut list.items, end, count, limit))?;
                Ok(Datum::Array(vec![Datum::bytes(key.as_bytes()), popped]))
            }
            ListWrite::Move { .. } if writer.len(key, List)? == 0 => Ok(Datum::Null),
            ListWrite::Move { from, to } => {
                let target = writer.key(1)?;
                writer.len(target, List)?;
                let put = |list: &mut Pages, popped: &Datum| {
                    if let Datum::Bytes(element) = popped {
                        push(list, to, element);
                    }
                };
                let popped = writer.edit_silently(key, List, |list, limit| {
                    // In one edit, so that a list with one element keeps its expiry.
                    pop(&mut list.items, from, None, limit).inspect(|it| {
                        if key == target {
                            put(&mut list.items, it)
                        }
                    })
                })?;
                if key != target {
                    writer.edit_silently(target, List, |list, _| {
                        put(&mut list.items, &popped);
                        Ok(())
                    })?;
                }
                writer.context.notify(EventFlag::List, to.event("lpush", "rpush"), target);
                writer.context.notify_edit(EventFlag::List, self.event(), key, []);
                Ok(popped)
            }
            ListWrite::Trim(start, stop) => {
                let len = writer.len(key, List)?;
                if 0 < len && ranks(start, stop, len).len() == len {
                    // As in Redis, WATCH notices a trim that removes nothing.
                    writer.touch(key);
                    writer.context.notify(EventFlag::List, self.event(), key);
                    return Ok(Datum::Ok);
                }
                writer.edit(key, List, self.event(), |list, limit| self.change(&mut list.items, limit))
            }
            _ => writer.edit(key, List, self.event(), |list, limit| self.change(&mut list.items, limit)),
        }
    }

    /// The keyspace notification for the list that it changes first.
    fn event(&self) -> &'static str {
        match self {
            ListWrite::Push { end, .. } => end.event("lpush", "rpush"),
            ListWrite::Pop(end, _) | ListWrite::PopFirst(end, _) | ListWrite::Move { from: end, .. } => {
                end.event("lpop", "rpop")
            }
            ListWrite::Set(..) => "lset",
            ListWrite::Insert { .. } => "linsert",
            ListWrite::Remove(..) => "lrem",
            ListWrite::Trim(..) => "ltrim",
        }
    }

    /// Applies an operation on one list.
    fn change(&self, list: &mut Pages, limit: &mut Limit) -> Checked<Datum> {
        let len = list.len();
        Ok(match self {
            ListWrite::Push { if_present: true, .. } | ListWrite::Insert { .. } if len == 0 => Datum::Integer(0),
            ListWrite::Push { end, elements, .. } => {
                elements.iter().for_each(|element| push(list, *end, element));
                Datum::count(list.len())
            }
            ListWrite::Pop(end, count) => pop(list, *end, *count, limit)?,
            ListWrite::PopFirst(..) | ListWrite::Move { .. } => Datum::Null,
            ListWrite::Set(..) if len == 0 => return Err(ValueError::NoSuchKey.into()),
            ListWrite::Set(index, element) => {
                list.replace(list.position(rank_of(*index, len).ok_or(ValueError::IndexOutOfRange)?), (element, b""));
                Datum::Ok
            }
            ListWrite::Insert { pivot, element, after } => {
                let Some(rank) = matches(list, pivot, false, len).next() else { return Ok(Datum::Integer(-1)) };
                list.insert(list.position(rank + usize::from(*after)), (element, b""));
                Datum::count(len + 1)
            }
            ListWrite::Remove(count, element) => Datum::count(remove(list, *count, element)),
            ListWrite::Trim(start, stop) => {
                let kept = ranks(*start, *stop, len);
                list.remove_range(kept.end..len);
                list.remove_range(0..kept.start);
                Datum::Ok
            }
        })
    }
}

impl ListRead {
    pub(super) fn answer(&self, reader: &mut Reader<'_>) -> Checked<Datum> {
        let list = reader.first().collection(&[List])?;
        let len = list.len();
        let list = &list.items;
        if matches!(self, ListRead::Positions { .. }) {
            reader.elements += len as u64 / COMPARISONS_PER_ELEMENT;
        }
        let limit = &mut reader.limit;
        match self {
            ListRead::Length => Ok(Datum::count(len)),
            ListRead::Range(start, stop) => {
                let ranks = ranks(*start, *stop, len);
                limit.check(ranks.len(), 0)?;
                limit.array(list.range(ranks, false).map(|it| it.0))
            }
            ListRead::Index(index) => limit.optional(rank_of(*index, len).and_then(|rank| Some(list.get(rank)?.0))),
            ListRead::Positions { element, rank, count, max_len } => {
                let skipped = rank.unsigned_abs().saturating_sub(1) as usize;
                let mut found = matches(list, element, *rank < 0, or_all(*max_len)).skip(skipped).map(Datum::count);
                let Some(count) = count else { return Ok(found.next().unwrap_or(Datum::Null)) };
                limit.collect(found.take(or_all(*count)), |limit, it| limit.count(0).map(|()| it), Datum::Array)
            }
        }
    }
}
