//! Operations on sorted sets.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::ops::{Bound, Range};

use minicbor::{Decode, Encode};

use super::access::{Checked, Found, Reader, Scan, Writer, ranks};
use super::limit::Limit;
use super::lists::End;
use super::sets::{SetOperation, collections};
use super::strings::SetIf;
use crate::types::blob::Blob;
use crate::types::datum::Datum;
use crate::types::number::{Score, format_float};
use crate::types::refusal::ValueError;
use crate::types::value_type::ValueType::{Set, SortedSet};
use crate::value::collection::Collection;
use crate::value::pages::Item;

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum SortedSetWrite {
    #[n(0)]
    Add(#[n(0)] AddMembers),
    #[n(1)]
    Remove(#[n(0)] Vec<Blob>),
    #[n(2)]
    RemoveInterval(#[n(0)] Interval),
    /// ZPOPMIN and ZPOPMAX. Without a count, the result is a flat array in both versions of the protocol.
    #[n(3)]
    Pop(#[n(0)] End, #[n(1)] Option<u64>),
    /// Pops from the first key that has a sorted set, and returns the key too: ZMPOP, or BZPOPMIN without a count.
    #[n(4)]
    PopFirst(#[n(0)] End, #[n(1)] Option<u64>),
    /// Stores members of the second key under the first.
    #[n(5)]
    StoreSelection(#[n(0)] Selection),
    /// Combines the other keys, and stores the result under the first.
    #[n(6)]
    StoreCombination(#[n(0)] Combination),
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum SortedSetRead {
    #[n(0)]
    Count(#[n(0)] Interval),
    #[n(1)]
    Score(#[n(0)] Blob),
    /// ZMSCORE.
    #[n(2)]
    Scores(#[n(0)] Vec<Blob>),
    #[n(3)]
    Rank {
        #[n(0)]
        member: Blob,
        #[n(1)]
        reverse: bool,
        #[n(2)]
        with_score: bool,
    },
    /// The second field of this and the next two variants is WITHSCORES.
    #[n(4)]
    Select(#[n(0)] Selection, #[n(1)] bool),
    #[n(5)]
    Combine(#[n(0)] Combination, #[n(1)] bool),
    /// ZRANDMEMBER. Without a count it returns one member and no array.
    #[n(6)]
    Random(#[n(0)] Option<i64>, #[n(1)] bool),
    /// ZINTERCARD, with its limit. 0: none.
    #[n(7)]
    IntersectionLength(#[n(0)] u64),
    #[n(8)]
    Scan(#[n(0)] Scan),
}

/// ZADD.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct AddMembers {
    #[n(0)]
    pub members: Vec<(Score, Blob)>,
    #[n(1)]
    pub condition: Option<SetIf>,
    /// An existing member only moves towards this end: LT and GT.
    #[n(2)]
    pub towards: Option<End>,
    /// CH: the result also counts changed scores.
    #[n(3)]
    pub counts_changes: bool,
    /// INCR: the score of the only member is added, and the result is its new score.
    #[n(4)]
    pub increments: bool,
}

/// Consecutive members, with the lower end first.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum Interval {
    /// Both are included, and negative ranks count from the end.
    #[n(0)]
    Ranks(#[n(0)] i64, #[n(1)] i64),
    #[n(1)]
    Scores(#[n(0)] Bound<Score>, #[n(1)] Bound<Score>),
    /// For members that have equal scores.
    #[n(2)]
    Names(#[n(0)] NameBound, #[n(1)] NameBound),
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum NameBound {
    #[n(0)]
    BeforeAll,
    #[n(1)]
    AfterAll,
    #[n(2)]
    Included(#[n(0)] Blob),
    #[n(3)]
    Excluded(#[n(0)] Blob),
}

/// The members that ZRANGE returns.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Selection {
    #[n(0)]
    pub interval: Interval,
    /// The highest score comes first, and has the rank 0.
    #[n(1)]
    pub reverse: bool,
    /// LIMIT. A negative offset selects nothing, and a negative count everything after the offset.
    #[n(2)]
    pub limit: Option<(i64, i64)>,
}

/// ZUNION, ZINTER or ZDIFF. The members of a set have the score 1.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Combination {
    #[n(0)]
    pub operation: SetOperation,
    /// One for each combined key; missing ones are 1.
    #[n(1)]
    pub weights: Vec<Score>,
    #[n(2)]
    pub aggregate: Aggregate,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum Aggregate {
    #[n(0)]
    Sum,
    #[n(1)]
    Min,
    #[n(2)]
    Max,
}

impl Interval {
    pub(crate) fn ranks(&self, set: &Collection) -> Range<usize> {
        let count = |is_before: &dyn Fn(Item<'_>) -> bool| set.items.rank(set.items.partition_point(is_before));
        // The number of members below a bound. An included upper bound and an excluded lower one count their own value too.
        let below_score = |bound: &Bound<Score>, is_upper: bool| match bound {
            Bound::Unbounded => usize::from(is_upper) * set.len(),
            Bound::Included(score) | Bound::Excluded(score) => {
                let counts_equal = is_upper == matches!(bound, Bound::Included(_));
                count(&|(_, value)| Score::of(value) < *score || counts_equal && Score::of(value) == *score)
            }
        };
        let below_name = |bound: &NameBound, is_upper: bool| match bound {
            NameBound::BeforeAll => 0,
            NameBound::AfterAll => set.len(),
            NameBound::Included(name) | NameBound::Excluded(name) => {
                let counts_equal = is_upper == matches!(bound, NameBound::Included(_));
                count(&|(member, _)| member < &**name || counts_equal && member == &**name)
            }
        };
        let (start, end) = match self {
            Interval::Ranks(start, stop) => return ranks(*start, *stop, set.len()),
            Interval::Scores(min, max) => (below_score(min, false), below_score(max, true)),
            Interval::Names(min, max) => (below_name(min, false), below_name(max, true)),
        };
        start.min(end)..end
    }
}

impl Selection {
    pub(super) fn ranks(&self, set: &Collection) -> Range<usize> {
        let Range { mut start, mut end } = self.interval.ranks(set);
        if self.reverse && matches!(self.interval, Interval::Ranks(..)) {
            (start, end) = (set.len() - end, set.len() - start);
        }
        let (offset, count) = self.limit.unwrap_or((0, -1));
        let offset = usize::try_from(offset).unwrap_or(usize::MAX).min(end - start);
        let count = usize::try_from(count).unwrap_or(usize::MAX).min(end - start - offset);
        if self.reverse { end - offset - count..end - offset } else { start + offset..start + offset + count }
    }
}

impl Combination {
    /// The members of the result, by their scores.
    fn members<'a>(&self, sets: &'a [Cow<'a, Collection>]) -> Vec<(Score, &'a [u8])> {
        // As in Redis, a product or a sum that is not a number counts as 0.
        let number = |number: f64| Score(if number.is_nan() { 0.0 } else { number });
        let aggregate = |a: Score, b: f64| match self.aggregate {
            Aggregate::Sum => number(a.0 + b),
            Aggregate::Min if b < a.0 => Score(b),
            Aggregate::Max if a.0 < b => Score(b),
            Aggregate::Min | Aggregate::Max => a,
        };
        // Rounding and infinities make the result depend on the order. Redis begins with the smallest set.
        let weights = self.weights.iter().map(|weight| weight.0).chain(std::iter::repeat(1.0));
        let mut inputs: Vec<_> = sets.iter().zip(weights).collect();
        inputs.sort_by_key(|(set, _)| set.len());
        let mut members: Vec<_> = if self.operation == SetOperation::Union {
            let mut scores = BTreeMap::new();
            for (set, weight) in inputs {
                for (member, value) in set.items.iter() {
                    let score = number(Score::of(value).0 * weight);
                    scores.entry(member).and_modify(|sum| *sum = aggregate(*sum, score.0)).or_insert(score);
                }
            }
            scores.into_iter().map(|(member, score)| (score, member)).collect()
        } else {
            let scored = |member: &'a [u8]| {
                let mut scores = inputs.iter().filter_map(|(set, weight)| Some(set.score(member)?.0 * weight));
                let first = number(scores.next()?);
                Some((scores.fold(first, aggregate), member))
            };
            self.operation.members(sets).filter_map(scored).collect()
        };
        members.sort_unstable();
        members
    }
}

impl AddMembers {
    fn apply(&self, set: &mut Collection) -> Checked<Datum> {
        let mut count = 0;
        let mut last = None;
        for (given, member) in &self.members {
            let (old, at) = set.find_member(member);
            if self.condition.is_some_and(|condition| !condition.holds(old.is_some())) {
                continue;
            }
            let score = old.filter(|_| self.increments).map_or(*given, |old| Score(old.0 + given.0));
            // Only an increment can cause this, and then there is no other member.
            if score.0.is_nan() {
                return Err(ValueError::ScoreNotANumber.into());
            }
            let is_kept = |(old, towards): (Score, End)| if towards == End::Back { score <= old } else { old <= score };
            if old.zip(self.towards).is_some_and(is_kept) {
                continue;
            }
            last = Some(score);
            if old != Some(score) {
                set.set_score(member, (old, at), stored(score));
                count += usize::from(old.is_none() || self.counts_changes);
            }
        }
        Ok(if self.increments { last.map_or(Datum::Null, Datum::Score) } else { Datum::count(count) })
    }
}

/// Converts -0 to 0, as Redis does in all but large sorted sets.
fn stored(score: Score) -> Score {
    Score(score.0 + 0.0)
}

fn scored(limit: &mut Limit, (score, member): (Score, &[u8])) -> Checked<(Blob, Score)> {
    limit.count(0)?;
    Ok((limit.take(member)?, score))
}

fn with_score((member, value): Item<'_>) -> (Score, &[u8]) {
    (Score::of(value), member)
}

fn listed<'a>(
    members: impl Iterator<Item = (Score, &'a [u8])>,
    with_scores: bool,
    limit: &mut Limit,
) -> Checked<Datum> {
    if !with_scores {
        return limit.array(members.map(|(_, member)| member));
    }
    limit.check(members.size_hint().0.saturating_mul(2), 0)?;
    limit.collect(members, scored, Datum::Scored)
}

fn pop(set: &mut Collection, end: End, count: Option<u64>, limit: &mut Limit) -> Checked<Vec<(Blob, Score)>> {
    let ranks = end.ranks(count.unwrap_or(1), set.len());
    limit.check(2 * ranks.len(), 0)?;
    let members = set.items.range(ranks.clone(), end == End::Back).map(with_score);
    let popped = members.map(|member| scored(limit, member)).collect::<Checked<_>>()?;
    set.remove_ranks(ranks);
    Ok(popped)
}

fn pair((member, score): (Blob, Score)) -> Vec<Datum> {
    vec![Datum::Bytes(member), Datum::Score(score)]
}

impl SortedSetWrite {
    /// Its keyspace notification.
    fn event(&self) -> &'static str {
        match self {
            SortedSetWrite::Add(add) if add.increments => "zincr",
            SortedSetWrite::Add(_) => "zadd",
            SortedSetWrite::Remove(_) => "zrem",
            SortedSetWrite::RemoveInterval(Interval::Ranks(..)) => "zremrangebyrank",
            SortedSetWrite::RemoveInterval(Interval::Scores(..)) => "zremrangebyscore",
            SortedSetWrite::RemoveInterval(Interval::Names(..)) => "zremrangebylex",
            SortedSetWrite::Pop(end, _) | SortedSetWrite::PopFirst(end, _) => end.event("zpopmin", "zpopmax"),
            SortedSetWrite::StoreSelection(_) => "zrangestore",
            SortedSetWrite::StoreCombination(combination) => match combination.operation {
                SetOperation::Union => "zunionstore",
                SetOperation::Intersection => "zinterstore",
                SetOperation::Difference => "zdiffstore",
            },
        }
    }

    pub(super) fn apply(&self, writer: &mut Writer<'_, '_>) -> Checked<Datum> {
        let event = self.event();
        let key = writer.key(0)?;
        match self {
            SortedSetWrite::Add(add) => writer.edit(key, SortedSet, event, |set, _| add.apply(set)),
            SortedSetWrite::Remove(members) => writer.edit(key, SortedSet, event, |set, _| {
                Ok(Datum::count(members.iter().filter(|member| set.remove_member(member)).count()))
            }),
            SortedSetWrite::RemoveInterval(interval) => writer.edit(key, SortedSet, event, |set, _| {
                let ranks = interval.ranks(set);
                set.remove_ranks(ranks.clone());
                Ok(Datum::count(ranks.len()))
            }),
            SortedSetWrite::Pop(end, count) => {
                let popped = writer.edit(key, SortedSet, event, |set, limit| pop(set, *end, *count, limit))?;
                Ok(if count.is_some() {
                    Datum::Scored(popped)
                } else {
                    Datum::Array(popped.into_iter().flat_map(pair).collect())
                })
            }
            SortedSetWrite::PopFirst(end, count) => {
                let Some(key) = writer.first_filled(SortedSet)? else { return Ok(Datum::NullArray) };
                let pairs = writer
                    .edit(key, SortedSet, event, |set, limit| pop(set, *end, *count, limit))?
                    .into_iter()
                    .map(pair);
                let mut result = vec![Datum::bytes(key.as_bytes())];
                match count {
                    Some(_) => result.push(Datum::Array(pairs.map(Datum::Array).collect())),
                    None => result.extend(pairs.flatten()),
                }
                Ok(Datum::Array(result))
            }
            SortedSetWrite::StoreSelection(selection) => {
                let found = writer.find(writer.key(1)?);
                let set = found.collection(&[SortedSet])?;
                let members: Vec<_> = set.items.range(selection.ranks(&set), false).map(with_score).collect();
                writer.store(Collection::from_scored(&members), event)
            }
            SortedSetWrite::StoreCombination(combination) => {
                let found = writer.find_from(1);
                let sets = collections(&found, &[SortedSet, Set])?;
                let mut members = combination.members(&sets);
                members.iter_mut().for_each(|(score, _)| *score = stored(*score));
                writer.store(Collection::from_scored(&members), event)
            }
        }
    }
}

impl SortedSetRead {
    pub(super) fn answer(&self, reader: &mut Reader<'_>) -> Checked<Datum> {
        let takes_sets = matches!(self, SortedSetRead::Combine(..) | SortedSetRead::IntersectionLength(_));
        let sets = collections(reader.found, if takes_sets { &[SortedSet, Set] } else { &[SortedSet] })?;
        let Some(set) = sets.first() else { return Ok(Datum::Null) };
        if takes_sets {
            reader.elements += reader.found.iter().map(Found::len).sum::<u64>();
        }
        let Reader { limit, random, .. } = reader;
        let score = |member: &Blob| set.score(member).map_or(Datum::Null, Datum::Score);
        match self {
            SortedSetRead::Count(interval) => Ok(Datum::count(interval.ranks(set).len())),
            SortedSetRead::Score(member) => Ok(score(member)),
            SortedSetRead::Scores(members) => Ok(Datum::Array(members.iter().map(score).collect())),
            SortedSetRead::Rank { member, reverse, with_score } => {
                let Some(score) = set.score(member) else {
                    return Ok(if *with_score { Datum::NullArray } else { Datum::Null });
                };
                let rank = set.items.rank(set.position_of(member, score));
                let rank = Datum::count(if *reverse { set.len() - 1 - rank } else { rank });
                Ok(if *with_score { Datum::Array(vec![rank, Datum::Score(score)]) } else { rank })
            }
            SortedSetRead::Select(selection, with_scores) => {
                let ranks = selection.ranks(set);
                limit.check(ranks.len(), 0)?;
                listed(set.items.range(ranks, selection.reverse).map(with_score), *with_scores, limit)
            }
            SortedSetRead::Combine(combination, with_scores) => {
                listed(combination.members(&sets).into_iter(), *with_scores, limit)
            }
            SortedSetRead::Random(None, _) => limit.optional(random.choose(set, -1).next().map(|(member, _)| member)),
            SortedSetRead::Random(Some(count), with_scores) => {
                listed(random.choose(set, *count).map(with_score), *with_scores, limit)
            }
            SortedSetRead::IntersectionLength(at_most) => Ok(SetOperation::Intersection.count(&sets, *at_most)),
            SortedSetRead::Scan(scan) => {
                scan.of(set, reader, |value| Some(format_float(Score::of(value).0).as_str().into()))
            }
        }
    }
}
