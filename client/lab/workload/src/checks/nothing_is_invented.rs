//! A stream contains only entries that clients have sent, each at most once, even if the outcome is unknown or the
//! entry was removed later. An id always has the same content.

use std::collections::BTreeMap;

use super::ledger::{Sighting, reader, sightings};
use super::{Evidence, Finding, Ledger, NEVER, short_content};
use crate::history::Id;

pub(super) fn check(evidence: &Evidence, ledger: &Ledger<'_>) -> Result<(), Finding> {
    let mut places = BTreeMap::new();
    for sighting in sightings(&evidence.calls) {
        check_sighting(ledger, &mut places, sighting)?;
    }
    for (stream, entries) in &evidence.end.streams {
        for entry in entries {
            let sighting = Sighting { stream, id: entry.id, content: &entry.content, moment: NEVER, call: None };
            check_sighting(ledger, &mut places, sighting)?;
        }
        if let Some(pair) = entries.windows(2).find(|pair| pair[1].id <= pair[0].id) {
            return Err(format!("{} follows {} in {stream}", pair[1].id, pair[0].id).into());
        }
    }
    Ok(())
}

/// Checks a seen entry. `places` contains the ids under which entries were seen before.
fn check_sighting<'a>(
    ledger: &Ledger<'_>,
    places: &mut BTreeMap<&'a [u8], (&'a str, Id)>,
    Sighting { stream, id, content, moment, call }: Sighting<'a>,
) -> Result<(), Finding> {
    let who = reader(call);
    let found =
        |problem| Finding::at_or_final(call, problem).with(ledger.attempts(content)).with(ledger.origin(stream, id));
    let Some(written) = ledger.written.get(content) else {
        let content = short_content(content);
        let problem = format!("{who} found {content} at {id} in {stream}, which nobody appended");
        return Err(found(problem));
    };
    if written.put.stream != stream {
        let (content, other) = (short_content(content), &written.put.stream);
        let problem = format!("{who} found {content} at {id} in {stream}; it was for {other}");
        return Err(found(problem));
    }
    if moment < written.made {
        let content = short_content(content);
        let problem = format!("{who} found {content} at {id} in {stream} before its append was called");
        return Err(found(problem));
    }
    let place = places.entry(content).or_insert((stream, id));
    if *place != (stream, id) {
        let problem = format!("{} is in {stream} at {id} and at {}", short_content(content), place.1);
        return Err(found(problem));
    }
    match ledger.stream(stream).and_then(|stream| stream.entries.get(&id)) {
        Some(known_entry) if known_entry.content == content => Ok(()),
        known_entry => {
            let (content, other) =
                (short_content(content), known_entry.map(|known_entry| short_content(known_entry.content)));
            let problem =
                format!("{who} found {content} at {id} in {stream}; others found {}", other.unwrap_or_default());
            Err(found(problem))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::*;
    use crate::history::Removed;

    fn check(calls: Vec<crate::history::Call>, entries: Vec<crate::history::Entry>) -> Result<(), super::Finding> {
        let evidence = evidence(calls, entries);
        super::check(&evidence, &super::Ledger::new(&evidence))
    }

    #[test]
    fn cases() {
        let lost = || append("p1", 1, "a", 2, unknown());
        assert_eq!(check(vec![lost()], stream(&["a"])), Ok(()));
        assert_eq!(check(vec![lost()], vec![]), Ok(()));
        assert_eq!(check(vec![unanswered(lost())], stream(&["a"])), Ok(()));
        assert_eq!(check(vec![lost(), read("c1", 3, 4, &[(1, "a")])], stream(&["a"])), Ok(()));
        let removed = || {
            let removal = ack_and_delete("c1", 5, 6, &[1], &[Removed::Deleted]);
            vec![lost(), read("c1", 3, 4, &[(1, "a")]), removal]
        };
        assert_eq!(check(removed(), vec![]), Ok(()));
        let mut changed = removed();
        changed.push(append("p1", 7, "b", 8, appended(2)));
        changed.push(claim("c2", 9, 10, &[(1, "b")]));
        assert!(check(changed, vec![entry(2, "b")]).is_err(), "removed, and delivered with two contents");
        let mut again = removed();
        again.push(read("c1", 7, 8, &[(2, "a")]));
        assert!(check(again, vec![]).is_err(), "appended twice, and removed both times");
        for (what, calls, entries) in [
            ("phantom", vec![], stream(&["a"])),
            ("a retry that took effect twice", vec![lost()], stream(&["a", "a"])),
            ("two contents", vec![lost(), read("c1", 3, 4, &[(1, "b")])], stream(&["a"])),
            ("the future", vec![read("c1", 1, 2, &[(1, "a")]), append("p1", 3, "a", 4, appended(1))], stream(&["a"])),
            ("disorder", vec![lost()], vec![entry(1, "a"), entry(1, "a")]),
        ] {
            assert!(check(calls, entries).is_err(), "{what}");
        }
    }
}
