//! The requests of a pipeline take effect in the order in which they were sent, although they overlap in time. An append
//! gets a greater id than every earlier request of its pipeline has seen, and a read of the newest entries sees at least that id.

use std::collections::BTreeMap;

use super::{Evidence, Finding, Ledger};
use crate::history::{Action, Id, Outcome, PIPELINE_SIGN};

pub(super) fn check(evidence: &Evidence, _: &Ledger<'_>) -> Result<(), Finding> {
    // By pipeline and stream. The newest entry of a stream that pipelines read is never removed.
    let mut greatest: BTreeMap<(&str, &str), Id> = BTreeMap::new();
    for call in evidence.calls.iter().filter(|call| call.client.contains(PIPELINE_SIGN)) {
        let (client, made) = (&*call.client, call.made);
        for (put, placed) in call.placed() {
            let Some(id) = placed.and_then(|placed| placed.id()) else { continue };
            if let Some(before) = greatest.insert((client, &put.stream), id).filter(|before| id <= *before) {
                let problem = format!("{client} appended {id} (call {made}) after it had seen {before}");
                return Err(Finding::at(call, problem));
            }
        }
        if let (Action::Range { stream, reverse: true, beyond: None, .. }, Some(Outcome::Read { entries, .. })) =
            (&call.action, call.outcome())
        {
            let newest = entries.first().map_or(Id::MIN, |entry| entry.id);
            if let Some(before) = greatest.insert((client, stream), newest).filter(|before| newest < *before) {
                let problem = format!("{client} read up to {newest} (call {made}) after it had seen {before}");
                return Err(Finding::at(call, problem));
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::super::testing::*;

    fn check(calls: Vec<crate::history::Call>) -> Result<(), super::Finding> {
        let evidence = only(calls);
        super::check(&evidence, &super::Ledger::new(&evidence))
    }

    #[test]
    fn cases() {
        let write = |client, id| append(client, 1, "a", 3, appended(id));
        assert_eq!(check(vec![write("p|1", 2), tail("p|1", 2, 4, &[(2, "a")])]), Ok(()));
        assert_eq!(check(vec![write("p|1", 2), tail("p|2", 2, 4, &[(1, "b")])]), Ok(()), "another pipeline");
        assert!(check(vec![write("p|1", 2), tail("p|1", 2, 4, &[(1, "b")])]).is_err(), "the read overtakes the write");
        assert!(check(vec![tail("p|1", 0, 2, &[(2, "a")]), write("p|1", 2)]).is_err(), "the write overtakes the read");
        assert!(check(vec![write("p|1", 2), write("p|1", 1)]).is_err());
    }
}
