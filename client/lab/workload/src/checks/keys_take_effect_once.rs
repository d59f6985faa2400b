//! At most one entry is appended under an idempotency key, however often and with whatever content it is used. All
//! responses for the key contain the same id, and at most one attempt has appended the entry.

use std::collections::BTreeMap;

use super::{Evidence, Finding, Ledger};
use crate::history::{Id, Placed};

/// The attempts under a key.
#[derive(Default)]
struct Key<'a> {
    /// The contents sent under the key.
    contents: Vec<&'a [u8]>,
    /// Time of the first attempt that may have had an effect.
    made: Option<u64>,
    /// The entry's id, from the first response that contains it.
    id: Option<Id>,
    /// The client that reported to have appended the entry.
    maker: Option<&'a str>,
}

pub(super) fn check(evidence: &Evidence, ledger: &Ledger<'_>) -> Result<(), Finding> {
    let mut keys: BTreeMap<(&str, &(String, String)), Key<'_>> = BTreeMap::new();
    for call in &evidence.calls {
        for (put, placed) in call.placed() {
            let Some(key) = &put.key else { continue };
            let known = keys.entry((&put.stream, key)).or_default();
            if !known.contents.contains(&put.content.as_slice()) {
                known.contents.push(&put.content);
            }
            // An attempt that returned the id of an earlier entry has not appended one.
            let may_have_made = !matches!(placed, Some(Placed::Refused(_) | Placed::Before(_)));
            if call.may_have_effect() && may_have_made {
                known.made.get_or_insert(call.made);
            }
            let (id, is_maker) = match placed {
                Some(Placed::At { id, .. }) => (*id, true),
                Some(Placed::Before(id)) => (*id, false),
                _ => continue,
            };
            let (client, made) = (&call.client, call.made);
            if known.id.is_some_and(|other| other != id) {
                let problem = format!("{client} received the id {id} for {key:?} (call {made}), others {:?}", known.id);
                return Err(Finding::at(call, problem).with(ledger.attempts(&put.content)));
            }
            known.id = Some(id);
            if is_maker && let Some(other) = known.maker.replace(client) {
                let problem = format!("{client} appended {key:?} (call {made}), and so did {other}");
                return Err(Finding::at(call, problem).with(ledger.attempts(&put.content)));
            }
        }
    }
    // A second pass, when all attempts are known: an entry must have been sent before it was reported.
    for call in &evidence.calls {
        for (put, placed) in call.placed() {
            let (Some(key), Some(Placed::Before(id))) = (&put.key, placed) else { continue };
            let Some(known) = keys.get(&(&*put.stream, key)) else { continue };
            if known.made.is_none_or(|made| call.settled().is_some_and(|settled| settled < made)) {
                let problem =
                    format!("{} received the id {id} for {key:?}, but no attempt can have appended it", call.client);
                return Err(Finding::at(call, problem).with(ledger.attempts(&put.content)));
            }
        }
    }
    for ((stream, key), known) in keys {
        let written = known.contents.iter().filter_map(|content| ledger.written.get(content));
        let places: Vec<Id> = written.filter_map(|written| written.place).collect();
        if 1 < places.len() {
            let problem = format!("{key:?} has appended {places:?} to {stream}");
            return Err(Finding::from(problem).with(known.contents.iter().flat_map(|content| ledger.attempts(content))));
        }
        if let (Some(place), Some(id)) = (places.first(), known.id)
            && *place != id
        {
            let problem = format!("{key:?} has appended {place} to {stream}, and a client received {id}");
            return Err(Finding::from(problem).with(known.contents.iter().flat_map(|content| ledger.attempts(content))));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::super::testing::*;
    use crate::history::{Action, Call, Outcome, Put};

    use super::Placed;

    fn check(calls: Vec<Call>, entries: Vec<crate::history::Entry>) -> Result<(), super::Finding> {
        let evidence = evidence(calls, entries);
        super::check(&evidence, &super::Ledger::new(&evidence))
    }

    fn keyed(made: u64, content: &str, outcome: Outcome) -> Call {
        let put = Put { key: Some(("p".into(), "k".into())), ..put(content) };
        call("k1", made, Action::Append(put), made + 1, outcome)
    }

    fn before(ms: u64) -> Outcome {
        Outcome::Appended(vec![Placed::Before(id(ms))])
    }

    #[test]
    fn cases() {
        let lost = || keyed(1, "a", unknown());
        assert_eq!(check(vec![lost(), keyed(3, "a", before(1))], stream(&["a"])), Ok(()));
        assert_eq!(check(vec![lost(), keyed(3, "a", appended(1))], stream(&["a"])), Ok(()));
        assert_eq!(check(vec![keyed(1, "a", appended(1)), keyed(3, "b", before(1))], stream(&["a"])), Ok(()));
        for (what, calls, entries) in [
            ("two entries", vec![lost(), keyed(3, "b", unknown())], stream(&["a", "b"])),
            ("made twice", vec![keyed(1, "a", appended(1)), keyed(3, "a", appended(1))], stream(&["a"])),
            ("two ids", vec![keyed(1, "a", appended(1)), keyed(3, "b", before(2))], stream(&["a"])),
            ("another entry", vec![lost(), keyed(3, "b", before(2))], stream(&["a"])),
            ("by nobody", vec![keyed(1, "a", nothing("NO_LEADER")), keyed(3, "a", before(1))], vec![]),
        ] {
            assert!(check(calls, entries).is_err(), "{what}");
        }
    }
}
