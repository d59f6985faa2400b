//! Operations on sets.

use std::borrow::Cow;
use std::collections::BTreeSet;

use minicbor::{Decode, Encode};

use super::access::{Checked, Found, Reader, Scan, Writer};
use super::limit::Limit;
use crate::limits::INTEGER_SET_MEMBERS_MAX;
use crate::types::blob::Blob;
use crate::types::datum::Datum;
use crate::types::number::parse_integer;
use crate::types::value_type::ValueType::{self, Set};
use crate::value::collection::Collection;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum SetOperation {
    #[n(0)]
    Union,
    #[n(1)]
    Intersection,
    /// The members of the first set that no other one has.
    #[n(2)]
    Difference,
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum SetWrite {
    #[n(0)]
    Add(#[n(0)] Vec<Blob>),
    #[n(1)]
    Remove(#[n(0)] Vec<Blob>),
    /// Without a count it returns one member and no array.
    #[n(2)]
    Pop(#[n(0)] Option<u64>),
    /// Moves a member from the first key to the second.
    #[n(3)]
    Move(#[n(0)] Blob),
    /// Combines the other keys, and stores the result under the first.
    #[n(4)]
    Store(#[n(0)] SetOperation),
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum SetRead {
    #[n(0)]
    Length,
    #[n(1)]
    Contains(#[n(0)] Blob),
    /// SMISMEMBER.
    #[n(2)]
    ContainsEach(#[n(0)] Vec<Blob>),
    /// Combines all keys. SMEMBERS is the intersection of one.
    #[n(3)]
    Combine(#[n(0)] SetOperation),
    /// SINTERCARD, with its limit. 0: none.
    #[n(4)]
    IntersectionLength(#[n(0)] u64),
    /// SRANDMEMBER. Without a count it returns one member and no array.
    #[n(5)]
    Random(#[n(0)] Option<i64>),
    #[n(6)]
    Scan(#[n(0)] Scan),
}

pub(super) fn collections<'a>(found: &'a [Found], kinds: &[ValueType]) -> Checked<Vec<Cow<'a, Collection>>> {
    found.iter().map(|found| found.collection(kinds)).collect()
}

impl SetOperation {
    /// The members of the result, each once.
    pub(super) fn members<'a>(self, sets: &'a [Cow<'a, Collection>]) -> Box<dyn Iterator<Item = &'a [u8]> + 'a> {
        let members = |set: &'a Cow<'a, Collection>| set.items.iter().map(|(member, _)| member);
        match self {
            SetOperation::Union => {
                let mut seen = BTreeSet::new();
                Box::new(sets.iter().flat_map(members).filter(move |member| seen.insert(*member)))
            }
            SetOperation::Intersection => {
                let smallest = sets.iter().enumerate().min_by_key(|(_, set)| set.len());
                Box::new(smallest.into_iter().flat_map(move |(chosen, set)| {
                    members(set)
                        .filter(move |it| sets.iter().enumerate().all(|(n, set)| n == chosen || set.get(it).is_some()))
                }))
            }
            SetOperation::Difference => {
                let is_only_in_first = |member: &&[u8]| sets.iter().skip(1).all(|set| set.get(member).is_none());
                Box::new(sets.iter().take(1).flat_map(members).filter(is_only_in_first))
            }
        }
    }

    /// The length of the result, but at most `limit`, unless that is 0.
    pub(super) fn count(self, sets: &[Cow<'_, Collection>], limit: u64) -> Datum {
        Datum::count(self.members(sets).take(if limit == 0 { usize::MAX } else { limit as usize }).count())
    }
}

/// As in Redis, a small set of integers is sorted.
fn sorted(mut members: Vec<Blob>) -> Vec<Blob> {
    if members.len() <= INTEGER_SET_MEMBERS_MAX && members.iter().all(|member| parse_integer(member).is_some()) {
        members.sort_by_cached_key(|member| parse_integer(member));
    }
    members
}

impl SetWrite {
    pub(super) fn apply(&self, writer: &mut Writer<'_, '_>) -> Checked<Datum> {
        let key = writer.key(0)?;
        match self {
            SetWrite::Add(members) => writer.edit(key, Set, "sadd", |set, _| {
                Ok(Datum::count(members.iter().filter(|it| set.set(it, b"")).count()))
            }),
            SetWrite::Remove(members) => writer
                .edit(key, Set, "srem", |set, _| Ok(Datum::count(members.iter().filter(|it| set.remove(it)).count()))),
            SetWrite::Pop(count) => {
                let mut random = writer.random(key, writer.len(key, Set)?);
                let mut members = writer.edit(key, Set, "spop", |set, limit| {
                    let count = count.unwrap_or(1).min(set.len() as u64) as i64;
                    limit.check(count as usize, 0)?;
                    let chosen = random.choose(set, count).map(|(member, _)| limit.take(member));
                    let members = sorted(chosen.collect::<Checked<_>>()?);
                    Ok(members.into_iter().filter(|member| set.remove(member)).collect::<Vec<_>>())
                })?;
                Ok(if count.is_some() { Datum::Set(members) } else { members.pop().map_or(Datum::Null, Datum::Bytes) })
            }
            SetWrite::Move(_) if writer.len(key, Set)? == 0 => Ok(Datum::flag(false)),
            SetWrite::Move(member) => {
                let target = writer.key(1)?;
                writer.len(target, Set)?;
                let take =
                    |set: &mut Collection| if key == target { set.get(member).is_some() } else { set.remove(member) };
                let is_moved = writer.edit(key, Set, "srem", |set, _| Ok(take(set)))?;
                if is_moved {
                    writer.edit(target, Set, "sadd", |set, _| Ok(set.set(member, b"")))?;
                }
                Ok(Datum::flag(is_moved))
            }
            SetWrite::Store(operation) => {
                let found = writer.find_from(1);
                let sets = collections(&found, &[Set])?;
                let event = match operation {
                    SetOperation::Union => "sunionstore",
                    SetOperation::Intersection => "sinterstore",
                    SetOperation::Difference => "sdiffstore",
                };
                writer.store(Collection::from_members(&operation.members(&sets).collect::<Vec<_>>()), event)
            }
        }
    }
}

impl SetRead {
    pub(super) fn answer(&self, reader: &mut Reader<'_>) -> Checked<Datum> {
        let sets = collections(reader.found, &[Set])?;
        let Some(set) = sets.first() else { return Ok(Datum::Null) };
        if matches!(self, SetRead::Combine(_) | SetRead::IntersectionLength(_)) {
            reader.elements += reader.found.iter().map(Found::len).sum::<u64>();
        }
        let Reader { limit, random, .. } = reader;
        let contains = |member: &Blob| Datum::flag(set.get(member).is_some());
        match self {
            SetRead::Length => Ok(Datum::count(set.len())),
            SetRead::Contains(member) => Ok(contains(member)),
            SetRead::ContainsEach(members) => Ok(Datum::Array(members.iter().map(contains).collect())),
            SetRead::Combine(operation) => {
                limit.collect(operation.members(&sets), Limit::take, |members| Datum::Set(sorted(members)))
            }
            SetRead::IntersectionLength(at_most) => Ok(SetOperation::Intersection.count(&sets, *at_most)),
            SetRead::Random(None) => limit.optional(random.choose(set, -1).next().map(|(member, _)| member)),
            SetRead::Random(Some(count)) => limit.array(random.choose(set, *count).map(|(member, _)| member)),
            SetRead::Scan(scan) => scan.of(set, reader, |_| None),
        }
    }
}
