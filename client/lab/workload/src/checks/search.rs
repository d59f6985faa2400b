//! Searches for an order of the calls on one stream that explains all responses (Wing and Gong, with Lowe's
//! memoisation). This verifies the other checkers, since it does not rely on the order of ids. It is limited to streams
//! with few calls, without removals and without groups.

use std::collections::{BTreeMap, BTreeSet};

use super::{Evidence, Finding, Ledger, NEVER};
use crate::history::{Action, After, Call, Fresh, Id, Outcome};

/// Longer histories are not searched.
const CALLS_MAX: usize = 100;
/// Number of states after which a search is given up.
const STATES_MAX: usize = 100_000;

/// A call, as far as it concerns the stream.
struct Step {
    /// Time of the call, and latest time at which it took effect: [`NEVER`] if it possibly never does.
    made: u64,
    by: u64,
    what: StepKind,
}

enum StepKind {
    /// Appends these ids.
    Append(Vec<Id>),
    /// Finds exactly these ids after `beyond`, at most `count`.
    Read { beyond: Option<Id>, reverse: bool, count: usize, found: Vec<Id> },
}

/// The result of a search.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Verdict {
    /// A valid order exists.
    Explained,
    /// No valid order exists.
    Impossible,
    /// The search was given up.
    TooMuch,
}

pub(super) fn check(evidence: &Evidence, ledger: &Ledger<'_>) -> Result<(), Finding> {
    match verdicts(evidence, ledger).find(|(.., verdict)| *verdict == Verdict::Impossible) {
        Some((name, calls, _)) => {
            let problem = format!("no order of the {} calls on {name} explains their responses", calls.len());
            Err(Finding::from(problem).with(calls))
        }
        None => Ok(()),
    }
}

/// Each suitable stream with its calls and the result of its search.
pub(super) fn verdicts<'a>(
    evidence: &'a Evidence,
    ledger: &Ledger<'_>,
) -> impl Iterator<Item = (&'a str, Vec<&'a Call>, Verdict)> {
    // Collects the calls by stream, and excludes unsuitable streams.
    let mut streams: BTreeMap<&str, Vec<&Call>> = BTreeMap::new();
    let mut others: BTreeSet<&str> = evidence.end.groups.keys().map(|(stream, _)| stream.as_str()).collect();
    for call in &evidence.calls {
        match &call.action {
            Action::Delete { stream, .. } | Action::Trim { stream, .. } => drop(others.insert(stream)),
            action => {
                others.extend(action.group().map(|(stream, _)| stream.as_str()));
                let puts = action.puts().iter();
                others
                    .extend(puts.clone().filter(|put| put.trim.is_some() || put.key.is_some()).map(|put| &*put.stream));
                let named: BTreeSet<&str> = match action {
                    Action::Range { stream, .. } | Action::Read { stream, .. } => [stream.as_str()].into(),
                    _ => puts.map(|put| put.stream.as_str()).collect(),
                };
                named.into_iter().for_each(|stream| streams.entry(stream).or_default().push(call));
            }
        }
    }
    streams.into_iter().filter(move |(name, _)| !others.contains(name)).map(|(name, calls)| {
        let last = evidence.end.streams.get(name).map(|entries| entries.iter().map(|entry| entry.id).collect());
        let verdict = search(name, &calls, last, ledger);
        (name, calls, verdict)
    })
}

/// Searches for an order of these calls on `stream` that explains their responses and the final entries `last`.
pub(super) fn search(stream: &str, calls: &[&Call], last: Option<Vec<Id>>, ledger: &Ledger<'_>) -> Verdict {
    let mut steps: Vec<Step> = calls.iter().filter_map(|call| step(stream, call, ledger)).collect();
    if let Some(found) = last {
        let what = StepKind::Read { beyond: None, reverse: false, count: usize::MAX, found };
        steps.push(Step { made: NEVER - 1, by: NEVER - 1, what });
    }
    if CALLS_MAX < steps.len() {
        return Verdict::TooMuch;
    }
    steps.sort_by_key(|step| step.made);
    let mut search = Search { steps: &steps, seen: BTreeSet::new() };
    match search.go(0, &mut Vec::new()) {
        _ if STATES_MAX <= search.seen.len() => Verdict::TooMuch,
        true => Verdict::Explained,
        false => Verdict::Impossible,
    }
}

/// `None` if the call provides no information.
fn step(stream: &str, call: &Call, ledger: &Ledger<'_>) -> Option<Step> {
    let made = call.made;
    let what = match (&call.action, call.outcome()) {
        (Action::Append(_) | Action::Batch { .. }, _) if call.may_have_effect() => {
            let puts = call.placed().filter(|(put, _)| put.stream == stream);
            let place = |content: &[u8]| ledger.written.get(content).and_then(|written| written.place);
            // For acknowledged appends the ids in the response; for others the ids that were seen.
            let ids = puts.filter_map(|(put, placed)| match placed {
                Some(placed) => placed.id(),
                None => place(&put.content),
            });
            let ids: Vec<Id> = ids.collect();
            if ids.is_empty() {
                return None;
            }
            StepKind::Append(ids)
        }
        (
            Action::Range { beyond, reverse, count, fresh: Fresh::Linearizable, .. },
            Some(Outcome::Read { entries, more }),
        ) => {
            let found: Vec<Id> = entries.iter().map(|entry| entry.id).collect();
            // A response may be truncated because of its size, and then reports that there is more.
            let count = if *more { found.len() } else { *count as usize };
            StepKind::Read { beyond: *beyond, reverse: *reverse, count, found }
        }
        (
            Action::Read { after: After::Id(after), count, fresh: Fresh::Linearizable, .. },
            Some(Outcome::Read { entries, more }),
        ) => {
            let found: Vec<Id> = entries.iter().map(|entry| entry.id).collect();
            let count = if *more { found.len() } else { *count as usize };
            StepKind::Read { beyond: Some(*after), reverse: false, count, found }
        }
        _ => return None,
    };
    Some(Step { made, by: call.settled().unwrap_or(NEVER), what })
}

struct Search<'a> {
    steps: &'a [Step],
    /// Sets of executed steps that were tried. Since ids increase, a set determines the content of the stream.
    seen: BTreeSet<u128>,
}

impl Search<'_> {
    /// Whether the steps that are not in `done` can follow with the current content of the stream.
    fn go(&mut self, done: u128, stream: &mut Vec<Id>) -> bool {
        let open = |place: usize| done & (1 << place) == 0;
        let left = self.steps.iter().enumerate().filter(|(place, _)| open(*place));
        // The next step must have been called before every remaining step had to be complete.
        let Some(first_by) = left.map(|(_, step)| step.by).filter(|by| *by != NEVER).min() else { return true };
        if STATES_MAX <= self.seen.len() || !self.seen.insert(done) {
            return false;
        }
        for (place, step) in self.steps.iter().enumerate() {
            if !open(place) || first_by < step.made {
                continue;
            }
            let length = stream.len();
            if step.what.apply(stream) && self.go(done | (1 << place), stream) {
                return true;
            }
            stream.truncate(length);
        }
        false
    }
}

impl StepKind {
    /// Executes the step if its response fits.
    fn apply(&self, stream: &mut Vec<Id>) -> bool {
        match self {
            StepKind::Append(ids) => {
                let fits = stream.last().is_none_or(|last| ids.first().is_some_and(|first| last < first));
                if fits {
                    stream.extend(ids);
                }
                fits && ids.windows(2).all(|pair| pair[0] < pair[1])
            }
            StepKind::Read { beyond, reverse: false, count, found } => {
                let shown = stream.iter().filter(|id| beyond.is_none_or(|beyond| beyond < **id)).take(*count);
                shown.eq(found)
            }
            StepKind::Read { beyond, reverse: true, count, found } => {
                let shown = stream.iter().rev().filter(|id| beyond.is_none_or(|beyond| **id < beyond)).take(*count);
                shown.eq(found)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::*;
    use super::*;
    use crate::entropy::Rng;
    use crate::history::Entry;

    fn verdict(calls: &[Call], entries: Vec<Entry>) -> Verdict {
        let mut evidence = Evidence { calls: calls.to_vec(), ..Evidence::default() };
        evidence.calls.sort_by_key(|call| call.made);
        evidence.end.streams.insert(S.into(), entries);
        let ledger = Ledger::new(&evidence);
        let last = evidence.end.streams[S].iter().map(|entry| entry.id).collect();
        search(S, &evidence.calls.iter().collect::<Vec<_>>(), Some(last), &ledger)
    }

    fn fresh(made: u64, answered: u64, entries: &[(u64, &str)]) -> Call {
        range("r", made, answered, Fresh::Linearizable, entries)
    }

    #[test]
    fn cases() {
        let both = [append("p", 1, "a", 2, appended(1)), append("p", 5, "b", 8, appended(2))];
        let with = |read| verdict(&[both[0].clone(), both[1].clone(), read], stream(&["a", "b"]));
        assert_eq!(with(fresh(3, 4, &[(1, "a")])), Verdict::Explained);
        assert_eq!(with(fresh(6, 7, &[(1, "a")])), Verdict::Explained);
        assert_eq!(with(fresh(6, 7, &[(1, "a"), (2, "b")])), Verdict::Explained);
        assert_eq!(with(tail("r", 9, 10, &[(2, "b")])), Verdict::Explained);
        assert_eq!(with(fresh(9, 10, &[(1, "a")])), Verdict::Impossible);
        assert_eq!(with(fresh(3, 4, &[(1, "a"), (2, "b")])), Verdict::Impossible);
        assert_eq!(with(tail("r", 9, 10, &[(1, "a")])), Verdict::Impossible);
        let lost = append("p", 1, "a", 2, unknown());
        assert_eq!(verdict(std::slice::from_ref(&lost), vec![]), Verdict::Explained);
        assert_eq!(verdict(&[lost.clone(), fresh(3, 4, &[])], stream(&["a"])), Verdict::Explained);
        let (seen, unseen) = (fresh(3, 4, &[(1, "a")]), fresh(5, 6, &[]));
        assert_eq!(verdict(&[lost, seen, unseen], stream(&["a"])), Verdict::Impossible);
    }

    /// Random calls with responses that are mostly correct: the search and the other checkers must agree.
    #[test]
    fn the_search_agrees_with_the_order_of_ids() {
        let mut counts = [0; 2];
        for seed in 0..4_000 {
            let mut rng = Rng::stream(seed, "agreement");
            let count = 1 + rng.below(5) as usize;
            let contents = ["a", "b", "c", "d", "e"];
            // All times are different, and an append takes effect between its call and its response.
            let mut moments: Vec<u64> = (1..60).collect();
            for place in (1..moments.len()).rev() {
                moments.swap(place, rng.below(place as u64 + 1) as usize);
            }
            let mut span = || {
                let (one, two) = (moments.pop().unwrap_or(60), moments.pop().unwrap_or(61));
                (one.min(two), one.max(two))
            };
            let mut spans: Vec<_> = (0..count).map(|_| span()).collect();
            spans.sort_by_key(|(made, answered)| made + answered);
            if rng.one_in(4) && 1 < count {
                spans.swap(0, 1);
            }
            let mut calls = Vec::new();
            for (place, (made, answered)) in spans.into_iter().enumerate() {
                let outcome = if rng.one_in(4) { unknown() } else { appended(place as u64 + 1) };
                calls.push(append(&format!("p{place}"), made, contents[place], answered, outcome));
            }
            let all: Vec<_> = (1..).zip(contents).take(count).collect();
            for reader in 0..rng.below(4) {
                let (made, answered) = span();
                // Roughly the entries that exist at that time.
                let there = calls.iter().filter(|call| call.made < (made + answered) / 2).count() as u64;
                let shown = (there + rng.below(3)).saturating_sub(1).min(count as u64) as usize;
                calls.push(range(&format!("r{reader}"), made, answered, Fresh::Linearizable, &all[..shown]));
            }
            let mut evidence = Evidence { calls, ..Evidence::default() };
            evidence.calls.sort_by_key(|call| call.made);
            evidence.end.streams.insert(S.into(), stream(&contents[..count]));
            let ledger = Ledger::new(&evidence);
            let opinions = [
                super::super::order_is_kept::check,
                super::super::nothing_is_invented::check,
                super::super::acknowledged_appends_stay::check,
                super::super::reads_follow_the_order::check,
            ];
            let linear: Result<Vec<()>, Finding> = opinions.iter().map(|check| check(&evidence, &ledger)).collect();
            let calls: Vec<&Call> = evidence.calls.iter().collect();
            let last = stream(&contents[..count]).iter().map(|entry| entry.id).collect();
            let found = search(S, &calls, Some(last), &ledger);
            let expected = if linear.is_ok() { Verdict::Explained } else { Verdict::Impossible };
            assert_eq!(found, expected, "seed {seed}: {linear:?} {:#?}", evidence.calls);
            counts[usize::from(linear.is_ok())] += 1;
        }
        assert!(counts.iter().all(|count| 500 < *count), "both kinds are many: {counts:?}");
    }
}
