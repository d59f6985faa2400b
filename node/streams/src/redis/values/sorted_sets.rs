//! Commands on sorted sets.

use std::ops::Bound;

use super::request::{KeyCheck, Request, empty_scan, reads, writes};
use crate::commands::values::End::{Back, Front};
use crate::commands::values::SetOperation::{self, Difference, Intersection, Union};
use crate::commands::values::{
    AddMembers, Aggregate, Combination, Interval, NameBound, Selection, SetIf, SortedSetRead as Read,
    SortedSetWrite as Write,
};
use crate::redis::arguments::{ErrorReply, Parsed, integer};
use crate::redis::spec::KeyPositions::Counted;
use crate::redis::spec::{ALL_BUT_LAST, ANY, CommandSpec, FIRST, FIRST_TWO, READ, READ_WRITE, WRITE, spec};
use crate::types::number::{Score, parse_score_bound};

#[rustfmt::skip]
pub(crate) const ROWS: &[CommandSpec] = &[
    spec("bzmpop", -5, "write blocking @sortedset", writes!(|it| it.timeout_and(zmpop)))
        .keys(Counted { at: 2, after_key: false }, READ_WRITE)
        .docs("sorted-set", "7.0.0", "Pops from the first sorted set that has members, and can wait for them.",
            "timeout:double numkeys:integer key ... where(MIN|MAX) [COUNT count:integer]"),
    spec("bzpopmax", -3, "write fast blocking @sortedset",
        writes!(|it| it.keys_except(1)?.timeout()?.then(Write::PopFirst(Back, None))))
        .keys(ALL_BUT_LAST, READ_WRITE)
        .docs("sorted-set", "5.0.0", "Pops the member with the highest score, and can wait for one.",
            "key ... timeout:double"),
    spec("bzpopmin", -3, "write fast blocking @sortedset",
        writes!(|it| it.keys_except(1)?.timeout()?.then(Write::PopFirst(Front, None))))
        .keys(ALL_BUT_LAST, READ_WRITE)
        .docs("sorted-set", "5.0.0", "Pops the member with the lowest score, and can wait for one.",
            "key ... timeout:double"),
    spec("zadd", -4, "write denyoom fast @sortedset", writes!(zadd))
        .keys(FIRST, WRITE)
        .docs("sorted-set", "1.2.0", "Adds members or changes their scores.",
            "key [condition(NX|XX)] [comparison(GT|LT)] [CH] [INCR] data(score:double member) ..."),
    spec("zcard", 2, "readonly fast @sortedset", reads!(|it| it.key()?.then(Read::Count(Interval::Ranks(0, -1)))))
        .keys(FIRST, ANY)
        .docs("sorted-set", "1.2.0", "Returns the number of members.", "key"),
    spec("zcount", 4, "readonly fast @sortedset", reads!(|it| interval(it, By::Score).map(Read::Count)))
        .keys(FIRST, READ)
        .docs("sorted-set", "2.0.0", "Counts the members between two scores.", "key min:double max:double"),
    spec("zdiff", -3, "readonly @sortedset", reads!(|it| combine(it, Difference)))
        .keys(Counted { at: 1, after_key: false }, READ)
        .docs("sorted-set", "6.2.0", "Returns the difference of sorted sets.", "numkeys:integer key ... [WITHSCORES]"),
    spec("zdiffstore", -4, "write denyoom @sortedset", writes!(|it| store(it, Difference)))
        .keys(Counted { at: 2, after_key: true }, WRITE).other_keys(READ)
        .docs("sorted-set", "6.2.0", "Stores the difference of sorted sets.",
            "destination:key numkeys:integer key ..."),
    spec("zincrby", 4, "write denyoom fast @sortedset", writes!(zincrby))
        .keys(FIRST, READ_WRITE)
        .docs("sorted-set", "1.2.0", "Adds to the score of a member.", "key increment:double member"),
    spec("zinter", -3, "readonly @sortedset", reads!(|it| combine(it, Intersection)))
        .keys(Counted { at: 1, after_key: false }, READ)
        .docs("sorted-set", "6.2.0", "Returns the intersection of sorted sets.",
            "numkeys:integer key ... [WEIGHTS weight:integer ...] [AGGREGATE aggregate(SUM|MIN|MAX)] [WITHSCORES]"),
    spec("zintercard", -3, "readonly @sortedset",
        reads!(|it| inputs(it).and_then(|_| it.limit()).map(Read::IntersectionLength)))
        .keys(Counted { at: 1, after_key: false }, READ)
        .docs("sorted-set", "7.0.0", "Returns the size of the intersection of sorted sets.",
            "numkeys:integer key ... [LIMIT limit:integer]"),
    spec("zinterstore", -4, "write denyoom @sortedset", writes!(|it| store(it, Intersection)))
        .keys(Counted { at: 2, after_key: true }, WRITE).other_keys(READ)
        .docs("sorted-set", "2.0.0", "Stores the intersection of sorted sets.",
            "destination:key numkeys:integer key ... [WEIGHTS weight:integer ...] [AGGREGATE \
             aggregate(SUM|MIN|MAX)]"),
    spec("zlexcount", 4, "readonly fast @sortedset", reads!(|it| interval(it, By::Name).map(Read::Count)))
        .keys(FIRST, READ)
        .docs("sorted-set", "2.8.9", "Counts the members between two names.", "key min max"),
    spec("zmpop", -4, "write @sortedset", writes!(zmpop))
        .keys(Counted { at: 1, after_key: false }, READ_WRITE)
        .docs("sorted-set", "7.0.0", "Pops from the first sorted set that has members.",
            "numkeys:integer key ... where(MIN|MAX) [COUNT count:integer]"),
    spec("zmscore", -3, "readonly fast @sortedset", reads!(|it| it.key()?.blobs().map(Read::Scores)))
        .keys(FIRST, READ)
        .docs("sorted-set", "6.2.0", "Returns the scores of several members.", "key member ..."),
    spec("zpopmax", -2, "write fast @sortedset", writes!(|it| Ok(Write::Pop(Back, it.key()?.optional_count()?))))
        .keys(FIRST, READ_WRITE)
        .docs("sorted-set", "5.0.0", "Pops the members with the highest scores.", "key [count:integer]"),
    spec("zpopmin", -2, "write fast @sortedset", writes!(|it| Ok(Write::Pop(Front, it.key()?.optional_count()?))))
        .keys(FIRST, READ_WRITE)
        .docs("sorted-set", "5.0.0", "Pops the members with the lowest scores.", "key [count:integer]"),
    spec("zrandmember", -2, "readonly @sortedset",
        reads!(|it| it.key()?.random_count("WITHSCORES").map(|(count, with)| Read::Random(count, with))))
        .keys(FIRST, READ)
        .docs("sorted-set", "6.2.0", "Returns random members.", "key [options(count:integer [WITHSCORES])]"),
    spec("zrange", -4, "readonly @sortedset", reads!(|it| range(it, None)))
        .keys(FIRST, READ)
        .docs("sorted-set", "1.2.0", "Returns the members between two ranks, scores or names.",
            "key start stop [sortby(BYSCORE|BYLEX)] [REV] [LIMIT limit(offset:integer count:integer)] \
             [WITHSCORES]"),
    spec("zrangebylex", -4, "readonly @sortedset", reads!(|it| range(it, Some((By::Name, false)))))
        .keys(FIRST, READ)
        .docs("sorted-set", "2.8.9", "Returns the members between two names.",
            "key min max [LIMIT limit(offset:integer count:integer)]"),
    spec("zrangebyscore", -4, "readonly @sortedset", reads!(|it| range(it, Some((By::Score, false)))))
        .keys(FIRST, READ)
        .docs("sorted-set", "1.0.5", "Returns the members between two scores.",
            "key min:double max:double [WITHSCORES] [LIMIT limit(offset:integer count:integer)]"),
    spec("zrangestore", -5, "write denyoom @sortedset",
        writes!(|it| Ok(Write::StoreSelection(selection(it.keys(2)?, None, false)?.0))))
        .keys(FIRST_TWO, WRITE).other_keys(READ)
        .docs("sorted-set", "6.2.0", "Stores the members between two ranks, scores or names.",
            "dst:key src:key min max [sortby(BYSCORE|BYLEX)] [REV] [LIMIT limit(offset:integer count:integer)]"),
    spec("zrank", -3, "readonly fast @sortedset", reads!(|it| rank(it, false)))
        .keys(FIRST, READ)
        .docs("sorted-set", "2.0.0", "Returns the rank of a member.", "key member [WITHSCORE]"),
    spec("zrem", -3, "write fast @sortedset", writes!(|it| it.key()?.blobs().map(Write::Remove)))
        .keys(FIRST, WRITE)
        .docs("sorted-set", "1.2.0", "Removes members.", "key member ..."),
    spec("zremrangebylex", 4, "write @sortedset", writes!(|it| interval(it, By::Name).map(Write::RemoveInterval)))
        .keys(FIRST, WRITE)
        .docs("sorted-set", "2.8.9", "Removes the members between two names.", "key min max"),
    spec("zremrangebyrank", 4, "write @sortedset", writes!(|it| interval(it, By::Rank).map(Write::RemoveInterval)))
        .keys(FIRST, WRITE)
        .docs("sorted-set", "2.0.0", "Removes the members between two ranks.", "key start:integer stop:integer"),
    spec("zremrangebyscore", 4, "write @sortedset", writes!(|it| interval(it, By::Score).map(Write::RemoveInterval)))
        .keys(FIRST, WRITE)
        .docs("sorted-set", "1.2.0", "Removes the members between two scores.", "key min:double max:double"),
    spec("zrevrange", -4, "readonly @sortedset", reads!(|it| range(it, Some((By::Rank, true)))))
        .keys(FIRST, READ)
        .docs("sorted-set", "1.2.0", "Returns the members between two ranks, in reverse order.",
            "key start:integer stop:integer [WITHSCORES]"),
    spec("zrevrangebylex", -4, "readonly @sortedset", reads!(|it| range(it, Some((By::Name, true)))))
        .keys(FIRST, READ)
        .docs("sorted-set", "2.8.9", "Returns the members between two names, in reverse order.",
            "key max min [LIMIT limit(offset:integer count:integer)]"),
    spec("zrevrangebyscore", -4, "readonly @sortedset", reads!(|it| range(it, Some((By::Score, true)))))
        .keys(FIRST, READ)
        .docs("sorted-set", "2.2.0", "Returns the members between two scores, in reverse order.",
            "key max:double min:double [WITHSCORES] [LIMIT limit(offset:integer count:integer)]"),
    spec("zrevrank", -3, "readonly fast @sortedset", reads!(|it| rank(it, true)))
        .keys(FIRST, READ)
        .docs("sorted-set", "2.0.0", "Returns the rank of a member in reverse order.", "key member [WITHSCORE]"),
    spec("zscan", -3, "readonly @sortedset", reads!(zscan))
        .keys(FIRST, READ)
        .docs("sorted-set", "2.8.0", "Iterates over members and scores.",
            "key cursor:integer [MATCH pattern:pattern] [COUNT count:integer]"),
    spec("zscore", 3, "readonly fast @sortedset", reads!(|it| it.key()?.blob().map(Read::Score)))
        .keys(FIRST, READ)
        .docs("sorted-set", "1.2.0", "Returns the score of a member.", "key member"),
    spec("zunion", -3, "readonly @sortedset", reads!(|it| combine(it, Union)))
        .keys(Counted { at: 1, after_key: false }, READ)
        .docs("sorted-set", "6.2.0", "Returns the union of sorted sets.",
            "numkeys:integer key ... [WEIGHTS weight:integer ...] [AGGREGATE aggregate(SUM|MIN|MAX)] [WITHSCORES]"),
    spec("zunionstore", -4, "write denyoom @sortedset", writes!(|it| store(it, Union)))
        .keys(Counted { at: 2, after_key: true }, WRITE).other_keys(READ)
        .docs("sorted-set", "2.0.0", "Stores the union of sorted sets.",
            "destination:key numkeys:integer key ... [WEIGHTS weight:integer ...] [AGGREGATE \
             aggregate(SUM|MIN|MAX)]"),
];

/// What the ends of an interval are.
#[derive(Clone, Copy, PartialEq, Eq)]
enum By {
    Rank,
    Score,
    Name,
}

impl By {
    fn interval(self, min: &[u8], max: &[u8]) -> Parsed<Interval> {
        let score = |bound: &[u8]| match bound {
            [b'(', score @ ..] => parse_score_bound(score).map(Score).map(Bound::Excluded),
            score => parse_score_bound(score).map(Score).map(Bound::Included),
        };
        let name = |bound: &[u8]| match bound {
            b"-" => Some(NameBound::BeforeAll),
            b"+" => Some(NameBound::AfterAll),
            [b'[', name @ ..] => Some(NameBound::Included(name.into())),
            [b'(', name @ ..] => Some(NameBound::Excluded(name.into())),
            _ => None,
        };
        match self {
            By::Rank => Ok(Interval::Ranks(integer(min)?, integer(max)?)),
            By::Score => {
                let (min, max) =
                    score(min).zip(score(max)).ok_or_else(|| ErrorReply::err("min or max is not a float"))?;
                Ok(Interval::Scores(min, max))
            }
            By::Name => {
                let invalid = || ErrorReply::err("min or max not valid string range item");
                name(min).zip(name(max)).map(|(min, max)| Interval::Names(min, max)).ok_or_else(invalid)
            }
        }
    }
}

fn interval(request: &mut Request<'_>, by: By) -> Parsed<Interval> {
    by.interval(request.key()?.next()?, request.next()?)
}

/// Takes the arguments of ZRANGE after its key, and returns WITHSCORES too. `fixed`: what an older command implies instead of
/// BYSCORE or BYLEX, and REV.
fn selection(request: &mut Request<'_>, fixed: Option<(By, bool)>, may_have_scores: bool) -> Parsed<(Selection, bool)> {
    let first = request.next()?;
    let second = request.next()?;
    let (mut by, mut reverse) = fixed.unzip();
    let mut limit = None;
    let mut with_scores = false;
    while !request.is_empty() {
        if may_have_scores && request.take_word("WITHSCORES") {
            with_scores = true;
        } else if request.take_option("LIMIT", 2) {
            limit = Some((request.integer()?, request.integer()?));
        } else if reverse.is_none() && request.take_word("REV") {
            reverse = Some(true);
        } else if by.is_none() && request.take_word("BYLEX") {
            by = Some(By::Name);
        } else if by.is_none() && request.take_word("BYSCORE") {
            by = Some(By::Score);
        } else {
            return Err(ErrorReply::syntax());
        }
    }
    let by = by.unwrap_or(By::Rank);
    let reverse = reverse.unwrap_or(false);
    if by == By::Rank && limit.take().is_some_and(|(_, count)| count != -1) {
        return Err(ErrorReply::err(
            "syntax error, LIMIT is only supported in combination with either BYSCORE or BYLEX",
        ));
    }
    if by == By::Name && with_scores {
        return Err(ErrorReply::err("syntax error, WITHSCORES not supported in combination with BYLEX"));
    }
    let interval = if reverse && by != By::Rank { by.interval(second, first) } else { by.interval(first, second) }?;
    Ok((Selection { interval, reverse, limit }, with_scores))
}

fn range(request: &mut Request<'_>, fixed: Option<(By, bool)>) -> Parsed<Read> {
    selection(request.key()?, fixed, true).map(|(selection, with_scores)| Read::Select(selection, with_scores))
}

fn rank(request: &mut Request<'_>, reverse: bool) -> Parsed<Read> {
    if 3 < request.len() {
        return Err(ErrorReply::arity(request.name()));
    }
    Ok(Read::Rank { member: request.key()?.blob()?, reverse, with_score: request.take_word("WITHSCORE") })
}

fn zadd(request: &mut Request<'_>) -> Parsed<Write> {
    request.key()?;
    let mut given = [false; 6];
    while let Some(option) = ["NX", "XX", "GT", "LT", "CH", "INCR"].iter().position(|word| request.take_word(word)) {
        given[option] = true;
    }
    let [nx, xx, gt, lt, counts_changes, increments] = given;
    let problem = match () {
        () if request.is_empty() || !request.len().is_multiple_of(2) => Some("syntax error"),
        () if nx && xx => Some("XX and NX options at the same time are not compatible"),
        () if nx && (gt || lt) || gt && lt => Some("GT, LT, and/or NX options at the same time are not compatible"),
        () if increments && 2 < request.len() => Some("INCR option supports a single increment-element pair"),
        () => None,
    };
    problem.map_or(Ok(()), |problem| Err(ErrorReply::err(problem)))?;
    let members = (0..request.len() / 2).map(|_| Ok((request.score()?, request.blob()?))).collect::<Parsed<_>>()?;
    let condition = nx.then_some(SetIf::Absent).or(xx.then_some(SetIf::Present));
    let towards = gt.then_some(Back).or(lt.then_some(Front));
    Ok(Write::Add(AddMembers { members, condition, towards, counts_changes, increments }))
}

fn zincrby(request: &mut Request<'_>) -> Parsed<Write> {
    let members = vec![(request.key()?.score()?, request.blob()?)];
    Ok(Write::Add(AddMembers { members, increments: true, ..AddMembers::default() }))
}

fn zscan(request: &mut Request<'_>) -> Parsed<Read> {
    let check: KeyCheck = || (Read::Count(Interval::Ranks(0, -1)).into(), empty_scan());
    request.key()?.scan(Some(check), |_| Ok(false)).map(Read::Scan)
}

fn zmpop(request: &mut Request<'_>) -> Parsed<Write> {
    request.multi_pop(["MIN", "MAX"]).map(|(end, count)| Write::PopFirst(end, count))
}

/// Takes the number of combined keys and the keys, and returns that number.
fn inputs(request: &mut Request<'_>) -> Parsed<usize> {
    let count = usize::try_from(request.integer()?).ok().filter(|count| 0 < *count);
    let none = || ErrorReply::err(format!("at least 1 input key is needed for '{}' command", request.name()));
    let count = count.ok_or_else(none)?;
    request.keys(count)?.after_check(|| (Read::IntersectionLength(1).into(), None)).then(count)
}

/// Takes the keys and the options of a combination, and returns WITHSCORES too.
fn combination(
    request: &mut Request<'_>,
    operation: SetOperation,
    may_have_scores: bool,
) -> Parsed<(Combination, bool)> {
    let count = inputs(request)?;
    let mut weights = Vec::new();
    let mut aggregate = Aggregate::Sum;
    let mut with_scores = false;
    loop {
        if operation != Difference && request.take_option("WEIGHTS", count) {
            weights = (0..count).map(|_| request.score_or("weight value is not a float")).collect::<Parsed<_>>()?;
        } else if operation != Difference && request.take_option("AGGREGATE", 1) {
            let choices = [("SUM", Aggregate::Sum), ("MIN", Aggregate::Min), ("MAX", Aggregate::Max)];
            aggregate = choices.into_iter().find(|(word, _)| request.take_word(word)).ok_or_else(ErrorReply::syntax)?.1;
        } else if may_have_scores && request.take_word("WITHSCORES") {
            with_scores = true;
        } else {
            return Ok((Combination { operation, weights, aggregate }, with_scores));
        }
    }
}

fn combine(request: &mut Request<'_>, operation: SetOperation) -> Parsed<Read> {
    combination(request, operation, true).map(|(combination, with_scores)| Read::Combine(combination, with_scores))
}

fn store(request: &mut Request<'_>, operation: SetOperation) -> Parsed<Write> {
    let destination = request.stream()?;
    let (combination, _) = combination(request, operation, false)?;
    request.end()?;
    // Only now, because a check after an error must not see the destination, which may have any type.
    request.keys.insert(0, destination);
    Ok(Write::StoreCombination(combination))
}
