//! An acknowledged entry is never delivered again by a call made after the response to the acknowledgement, and no two
//! calls count the same entry as acknowledged.

use std::collections::BTreeMap;

use super::finding::earliest;
use super::groups::{Event, GroupEvents, Kind, acknowledged_by};
use super::{Evidence, Finding, Ledger};
use crate::history::{Call, GroupName, Id};

pub(super) fn check(evidence: &Evidence, ledger: &Ledger<'_>) -> Result<(), Finding> {
    let books = GroupEvents::all(evidence, ledger);
    let entries =
        books.iter().flat_map(|(group, book)| book.entries.iter().map(|(id, events)| check_entry(group, *id, events)));
    earliest(entries.chain([check_counts(evidence, ledger)]))
}

fn check_counts(evidence: &Evidence, ledger: &Ledger<'_>) -> Result<(), Finding> {
    let mut by: BTreeMap<(&GroupName, Id), &Call> = BTreeMap::new();
    for call in &evidence.calls {
        let Some((group, ids)) = call.action.acknowledges().filter(|(group, _)| !ledger.changed_groups.contains(group))
        else {
            continue;
        };
        let count = call.outcome().and_then(|outcome| outcome.acknowledged()).unwrap_or_default();
        if (ids.len() as u64) < count {
            let problem = format!("{} acknowledged {} entries and received the number {count}", call.client, ids.len());
            return Err(Finding::at(call, problem));
        }
        // Only if it is known which ids the call has counted.
        for id in acknowledged_by(call).unwrap_or_default() {
            if let Some(other) = by.insert((group, id), call) {
                let problem = format!("{id} was acknowledged by {} and again by {}", other.client, call.client);
                return Err(Finding::at(call, problem).with([other]));
            }
        }
    }
    Ok(())
}

fn check_entry(group: &GroupName, id: Id, events: &[Event<'_>]) -> Result<(), Finding> {
    let ends = events.iter().filter(|event| event.kind == Kind::Acknowledged && event.is_certain);
    let Some(end) = ends.min_by_key(|event| event.by()) else { return Ok(()) };
    if let Some(event) = events.iter().find(|event| {
        event.is_certain && (event.kind.is_delivery() || event.kind == Kind::Released) && end.by() < event.call.made
    }) {
        let problem = format!(
            "{} got {id} of {group:?} by call {}, after its acknowledgement was answered (call {})",
            event.call.client, event.call.made, end.call.made
        );
        return Err(Finding::at(event.call, problem).with([end.call]));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::super::testing::*;
    use crate::history::Removed::{Deleted, NotFound};

    fn check(calls: Vec<crate::history::Call>) -> Result<(), super::Finding> {
        let evidence = only(calls);
        super::check(&evidence, &super::Ledger::new(&evidence))
    }

    #[test]
    fn cases() {
        let delivered = || read("c1", 1, 2, &[(1, "a")]);
        assert_eq!(check(vec![delivered(), ack("c1", 3, 4, &[1], 1)]), Ok(()));
        // Another consumer claimed the entry during the acknowledgement.
        let raced = vec![delivered(), ack("c1", 3, 6, &[1], 1), claim("c2", 4, 5, &[(1, "a")])];
        assert_eq!(check(raced), Ok(()));
        let repeated = vec![delivered(), ack("c1", 3, 4, &[1], 1), ack("c2", 5, 6, &[1], 0)];
        assert_eq!(check(repeated), Ok(()));
        let removed = vec![delivered(), ack("c1", 3, 4, &[1], 1), ack_and_delete("c2", 5, 6, &[1], &[NotFound])];
        assert_eq!(check(removed), Ok(()));
        for (what, call) in [
            ("claimed afterwards", claim("c2", 5, 6, &[(1, "a")])),
            ("new afterwards", read("c2", 5, 6, &[(1, "a")])),
            ("given back afterwards", nack("c2", 5, 6, &[1])),
            ("counted twice", ack("c2", 5, 6, &[1], 1)),
            ("counted twice by removal", ack_and_delete("c2", 5, 6, &[1], &[Deleted])),
            ("more than asked for", ack("c2", 5, 6, &[2], 2)),
        ] {
            assert!(check(vec![delivered(), ack("c1", 3, 4, &[1], 1), call]).is_err(), "{what}");
        }
    }
}
