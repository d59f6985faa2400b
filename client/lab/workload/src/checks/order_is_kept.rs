//! If an append was acknowledged before another one was made, it has the smaller id, regardless of the clients. Entries
//! of one batch are in the order of the call.

use std::collections::BTreeMap;

use super::{Evidence, Finding, Ledger};
use crate::history::{Call, Id};

enum Moment<'a> {
    Made { call: &'a Call, id: Id },
    Acknowledged { call: &'a Call, id: Id },
}

pub(super) fn check(evidence: &Evidence, _: &Ledger<'_>) -> Result<(), Finding> {
    let mut streams: BTreeMap<&str, Vec<(u64, Moment<'_>)>> = BTreeMap::new();
    for call in &evidence.calls {
        let client = &*call.client;
        let mut before: BTreeMap<&str, Id> = BTreeMap::new();
        for (put, placed) in call.placed() {
            let (Some(id), Some(answered)) = (placed.and_then(|placed| placed.id()), call.settled()) else { continue };
            if before.insert(&put.stream, id).is_some_and(|before| id <= before) {
                let problem = format!("{client} appended {id} after {before:?} in one call ({})", call.made);
                return Err(Finding::at(call, problem));
            }
            let moments = streams.entry(&put.stream).or_default();
            moments.push((call.made, Moment::Made { call, id }));
            moments.push((answered, Moment::Acknowledged { call, id }));
        }
    }
    for (stream, mut moments) in streams {
        // Goes through all calls in order, with the greatest id acknowledged so far.
        moments.sort_by_key(|(moment, _)| *moment);
        let mut greatest: Option<(Id, &Call)> = None;
        for (_, moment) in moments {
            match moment {
                Moment::Made { call, id } => {
                    if let Some((before, other)) = greatest
                        && id <= before
                    {
                        let problem = format!(
                            "{} appended {id} to {stream} after {} had received {before}",
                            call.client, other.client
                        );
                        return Err(Finding::at(call, problem).with([other]));
                    }
                }
                Moment::Acknowledged { call, id } => {
                    if greatest.is_none_or(|(before, _)| before < id) {
                        greatest = Some((id, call));
                    }
                }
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
        let in_order = vec![append("p1", 1, "a", 2, appended(1)), append("p2", 3, "b", 4, appended(2))];
        assert_eq!(check(in_order), Ok(()));
        let concurrent = vec![append("p1", 1, "a", 4, appended(2)), append("p2", 2, "b", 3, appended(1))];
        assert_eq!(check(concurrent), Ok(()));
        let backwards = vec![append("p1", 1, "a", 2, appended(2)), append("p2", 3, "b", 4, appended(1))];
        assert!(check(backwards).is_err());
        let same = vec![append("p1", 1, "a", 2, appended(2)), append("p1", 3, "b", 4, appended(2))];
        assert!(check(same).is_err());
        assert_eq!(check(vec![append_all("p1", 1, &["a", "b"], 2, appended_all(&[1, 2]))]), Ok(()));
        assert!(check(vec![append_all("p1", 1, &["a", "b"], 2, appended_all(&[2, 1]))]).is_err());
    }
}
