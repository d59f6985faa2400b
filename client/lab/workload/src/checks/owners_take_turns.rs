//! An entry of a group has at most one owner. A consumer can read an entry again only if it can have owned it at that
//! time. Claims transfer the ownership; acknowledgements and releases end it.

use super::groups::{GroupEvents, Kind};
use super::{Evidence, Finding, Ledger};

pub(super) fn check(evidence: &Evidence, ledger: &Ledger<'_>) -> Result<(), Finding> {
    for (group, book) in GroupEvents::all(evidence, ledger) {
        for (id, events) in &book.entries {
            for event in events.iter().filter(|event| event.kind == Kind::Again && event.is_certain) {
                let consumer = event.consumer();
                if !book.can_own(*id, Some(consumer), event.call.made, event.by()) {
                    let made = event.call.made;
                    let problem =
                        format!("{consumer} of {group:?} read {id} again (call {made}), which it did not own");
                    return Err(Finding::at(event.call, problem).with(events.iter().map(|event| event.call)));
                }
            }
            // An entry can be claimed only if it was delivered before.
            for event in events.iter().filter(|event| event.kind == Kind::Claimed && event.is_certain) {
                let is_delivered = events
                    .iter()
                    .chain(&book.open)
                    .any(|other| other.kind == Kind::New && other.call.made < event.by());
                if !is_delivered {
                    let client = &event.call.client;
                    let problem = format!("{client} claimed {id} of {group:?}, which was never delivered");
                    return Err(Finding::at(event.call, problem));
                }
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::super::testing::*;
    use crate::history::{Action, Call, Id};

    fn check(calls: Vec<Call>) -> Result<(), super::Finding> {
        let evidence = only(calls);
        super::check(&evidence, &super::Ledger::new(&evidence))
    }

    fn again(client: &str, made: u64, answered: u64, entries: &[(u64, &str)]) -> Call {
        let action = Action::ReadPending { group: group(), consumer: client.into(), after: Id::MIN, count: 10 };
        call(client, made, action, answered, delivered(entries))
    }

    #[test]
    fn cases() {
        let got = || read("c1", 1, 2, &[(1, "a")]);
        let lost = |mut call: Call| {
            call.response = None;
            call
        };
        assert_eq!(check(vec![got(), again("c1", 3, 4, &[(1, "a")])]), Ok(()));
        assert_eq!(check(vec![lost(got()), again("c1", 3, 4, &[(1, "a")])]), Ok(()));
        let taken = || vec![got(), claim("c2", 3, 5, &[(1, "a")])];
        let and = |mut calls: Vec<Call>, call| {
            calls.push(call);
            check(calls)
        };
        assert_eq!(and(taken(), again("c2", 6, 7, &[(1, "a")])), Ok(()));
        assert_eq!(and(taken(), again("c1", 4, 6, &[(1, "a")])), Ok(()), "while it was taken over");
        assert!(and(taken(), again("c1", 6, 7, &[(1, "a")])).is_err(), "taken over before");
        assert!(and(vec![got()], again("c2", 3, 4, &[(1, "a")])).is_err(), "another's");
        assert!(and(vec![got(), nack("c1", 3, 4, &[1])], again("c1", 5, 6, &[(1, "a")])).is_err(), "given back");
        assert!(and(vec![], claim("c2", 3, 4, &[(1, "a")])).is_err(), "never delivered");
        let back = vec![got(), claim("c2", 3, 4, &[(1, "a")]), lost(claim("c1", 5, 6, &[]))];
        assert_eq!(and(back, again("c1", 7, 8, &[(1, "a")])), Ok(()), "perhaps taken back");
    }
}
