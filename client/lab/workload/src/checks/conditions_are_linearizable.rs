//! The conditional appends to a key, and the reads of its history, take effect in one order that agrees with real time.
//!
//! Each entry names the id of its condition, so the entries of a key must form a chain. That chain is the order.

use std::collections::BTreeMap;

use super::Finding;
use crate::history::Id;
use crate::history::aggregates::{AggregateCall, AggregateResult};

pub(super) fn check(calls: &[AggregateCall]) -> Result<(), Finding> {
    // By key and id: the id that follows.
    let mut successors: BTreeMap<(u64, Id), Id> = BTreeMap::new();
    // By key: the greatest id that the responses so far have shown, from each call on.
    let mut shown: BTreeMap<u64, BTreeMap<usize, Id>> = BTreeMap::new();
    for (number, AggregateCall { key, earlier_calls, if_last_id, result }) in calls.iter().enumerate() {
        let (shown, last_id) = (shown.entry(*key).or_default(), result.last_id());
        let before = shown.range(..*earlier_calls).next_back().map_or(Id::MIN, |(_, id)| *id);
        let (found, links) = match (result, if_last_id) {
            (AggregateResult::Appended(id), Some(expected)) => (*expected, vec![(*id, *expected)]),
            (AggregateResult::History(entries), _) => (last_id, entries.clone()),
            _ if *if_last_id == Some(last_id) => {
                return Err(format!("key {key}: a condition on {last_id} was refused with that id").into());
            }
            _ => (last_id, Vec::new()),
        };
        if found < before {
            return Err(format!("key {key}: a call found {found} as the last id after {before} was shown").into());
        }
        let mut expected = if_last_id.unwrap_or(Id::MIN);
        for (id, previous) in links {
            if previous != expected {
                return Err(format!("key {key}: {id} follows {expected}, but its condition was {previous}").into());
            }
            if let Some(other) = successors.insert((*key, previous), id).filter(|other| *other != id) {
                return Err(format!("key {key}: {other} and {id} were both appended after {previous}").into());
            }
            expected = id;
        }
        shown.insert(number, shown.last_key_value().map_or(last_id, |(_, id)| last_id.max(*id)));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::super::testing::id;
    use super::AggregateResult::{Appended, History, LastId};
    use super::*;

    /// Whether a call is right after the append of the id 1. `earlier_calls` is 0 if the two overlap.
    fn is_right(earlier_calls: usize, if_last_id: Option<Id>, result: AggregateResult) -> bool {
        let first = AggregateCall { key: 7, earlier_calls: 0, if_last_id: Some(Id::MIN), result: Appended(id(1)) };
        check(&[first, AggregateCall { key: 7, earlier_calls, if_last_id, result }]).is_ok()
    }

    #[test]
    fn cases() {
        assert!(is_right(1, Some(id(1)), Appended(id(2))));
        assert!(is_right(0, Some(Id::MIN), LastId(id(1))));
        assert!(is_right(0, None, LastId(Id::MIN)));
        assert!(is_right(1, None, History(vec![(id(1), Id::MIN), (id(2), id(1))])));
        assert!(!is_right(0, Some(Id::MIN), Appended(id(2))), "both have won the race");
        assert!(!is_right(1, None, LastId(Id::MIN)), "a stale read");
        assert!(!is_right(1, Some(id(1)), LastId(id(1))), "refused without a cause");
        assert!(!is_right(1, None, History(vec![(id(2), id(1))])), "an entry is missing");
        assert!(!is_right(1, None, History(vec![(id(2), Id::MIN)])), "an acknowledged entry is lost");
    }
}
