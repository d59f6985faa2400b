//! Each transfer takes effect at most once and as a whole. The stream of the transfers gives their order, and all responses must
//! agree with it and with real time.

use std::collections::BTreeMap;

use crate::checks::Evidence;
use crate::history::values::{ValueAction, ValueCall, amount};

pub(in crate::checks) fn check(evidence: &Evidence) -> Result<(), String> {
    let lists = evidence.values.iter().filter(|call| call.action == ValueAction::ListTransfers);
    let Some((list, order)) = lists.filter_map(|call| Some((call, call.returned()?))).next_back() else {
        return Ok(());
    };
    let transfers = evidence.values.iter().filter(|call| call.may_have_effect()).filter_map(|call| match call.action {
        ValueAction::Transfer(id) => Some((id, call)),
        _ => None,
    });
    let mut transfers: BTreeMap<_, _> = transfers.collect();
    // The calls with their places in the order. An audit comes after the last transfer that it has seen.
    let mut places = Vec::new();
    for (count, id) in (1..).zip(order) {
        let call =
            transfers.remove(id).ok_or(format!("transfer {id} was done twice, was refused, or was never sent"))?;
        if call.returned().is_some_and(|returned| returned != [count]) {
            return Err(format!("{call:?} is transfer number {count}"));
        }
        places.push(((count, false), call));
    }
    if let Some(lost) = transfers.values().find(|call| call.returned().is_some()) {
        return Err(format!("{lost:?} is lost"));
    }
    for audit in evidence.values.iter().filter(|call| call.action == ValueAction::Audit && call.answered < list.made) {
        let Some(returned) = audit.returned() else { continue };
        let count =
            transfers_seen(returned, order).ok_or_else(|| format!("no state of the accounts fits {audit:?}"))?;
        places.push(((count, true), audit));
    }
    check_real_time(places)
}

/// The number of transfers after which an audit returns these numbers.
fn transfers_seen(returned: &[i64], order: &[i64]) -> Option<i64> {
    if returned.iter().all(|size| *size == 0) {
        return Some(0);
    }
    let (&[debit, credit, count], sizes) = returned.split_first_chunk()?;
    let sum: i64 = order.get(..usize::try_from(count).ok()?)?.iter().copied().map(amount).sum();
    let sizes_fit = match *sizes {
        [stream, hash, sorted_set, some, others] => [stream, hash, sorted_set, some + others] == [count; 4],
        _ => sizes.is_empty(),
    };
    (sizes_fit && (debit, credit) == (-sum, sum)).then_some(count)
}

/// Checks that no call was answered before a call with an earlier place was made.
fn check_real_time(mut places: Vec<((i64, bool), &ValueCall)>) -> Result<(), String> {
    // Audits at the same place may have any order, so they get that of their calls.
    places.sort_by_key(|(place, call)| (*place, call.made));
    let mut last_made: Option<&ValueCall> = None;
    for (_, call) in places {
        match last_made {
            Some(other) if call.answered < other.made => return Err(format!("{other:?} is ordered before {call:?}")),
            Some(other) if call.made < other.made => {}
            _ => last_made = Some(call),
        }
    }
    Ok(())
}
