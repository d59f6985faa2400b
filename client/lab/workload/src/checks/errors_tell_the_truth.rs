//! If an error guarantees that nothing has changed, the entries of the call are never seen.

use super::ledger::{reader, sightings};
use super::{Evidence, Finding, Ledger, short_content};

pub(super) fn check(evidence: &Evidence, ledger: &Ledger<'_>) -> Result<(), Finding> {
    let seen = sightings(&evidence.calls).map(|seen| (seen.content, seen.id, seen.call));
    let stored = evidence.end.streams.values().flatten();
    let stored = stored.map(|entry| (entry.content.as_slice(), entry.id, None));
    for (content, id, call) in seen.chain(stored) {
        if ledger.written.get(content).is_some_and(|written| !written.may_be) {
            let who = reader(call);
            let written = short_content(content);
            let problem = format!("every attempt to append {written} changed nothing, but {who} found it at {id}");
            return Err(Finding::at_or_final(call, problem).with(ledger.attempts(content)));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::super::testing::*;
    use crate::history::{Outcome, Placed};

    fn check(calls: Vec<crate::history::Call>, entries: Vec<crate::history::Entry>) -> Result<(), super::Finding> {
        let evidence = evidence(calls, entries);
        super::check(&evidence, &super::Ledger::new(&evidence))
    }

    #[test]
    fn cases() {
        let failed = || append("p1", 1, "a", 2, nothing("NO_LEADER"));
        assert_eq!(check(vec![failed()], vec![]), Ok(()));
        assert!(check(vec![failed()], stream(&["a"])).is_err(), "stored");
        assert!(check(vec![failed(), read("c1", 3, 4, &[(1, "a")])], vec![]).is_err(), "seen, and gone since");
        assert_eq!(check(vec![append("p1", 1, "a", 2, unknown())], stream(&["a"])), Ok(()));
        let repeated = vec![failed(), append("p1", 3, "a", 4, appended(1))];
        assert_eq!(check(repeated, stream(&["a"])), Ok(()));
        let refused = Outcome::Appended(vec![Placed::Refused("ID_NOT_GREATER".into())]);
        assert!(check(vec![append("p1", 1, "a", 2, refused)], stream(&["a"])).is_err(), "refused and stored");
    }
}
