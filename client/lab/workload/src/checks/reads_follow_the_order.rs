//! Appends and reads are linearizable. Since ids order the entries, this follows without a search from these
//! conditions:
//!
//! - A linearizable read contains every entry that was known before the call, and with an entry all earlier ones,
//!   except those that may have been removed.
//! - If a client had seen an entry before an append was made, the appended entry has the greater id.
//! - A read contains no entry that was appended after the response, and none that was removed before the call.
//!
//! A local read may be stale, but must show an existing state: no entry before its last one is missing. If it requests
//! a minimum log index, it contains everything that was acknowledged up to that index.

use super::ledger::{Stream, next};
use super::{Evidence, Finding, Ledger, NEVER};
use crate::history::{Action, After, Call, Entry, Fresh, Id, Outcome};

const LAST: Id = Id { ms: u64::MAX, seq: u64::MAX };

pub(super) fn check(evidence: &Evidence, ledger: &Ledger<'_>) -> Result<(), Finding> {
    let nothing = Stream::default();
    for call in &evidence.calls {
        let (Some((name, fresh)), Some(response)) = (call.action.reads(), &call.response) else { continue };
        let Outcome::Read { entries, more } = &response.outcome else { continue };
        let stream = ledger.stream(name).unwrap_or(&nothing);
        let describe = |problem: String| {
            Finding::at(call, format!("{} read {name} (call {}, {fresh:?}): {problem}", call.client, call.made))
        };
        let view = View::new(call, entries, *more).map_err(describe)?;
        view.check(stream, fresh, call.made, response.moment)
            .map_err(|(id, problem)| describe(problem).with(ledger.origin(name, id)))?;
    }
    // Appended entries have greater ids than all known ones.
    for (name, stream) in &ledger.streams {
        for (id, known_entry) in &stream.entries {
            let known = stream.known_at(known_entry.made);
            if *id <= known {
                let problem = format!("{id} was appended to {name} by a call made after {known} had been seen");
                return Err(
                    Finding::at_or_final(ledger.origin(name, *id).next(), problem).with(ledger.origin(name, known))
                );
            }
        }
    }
    // The final reads are linearizable, and no command follows them.
    for (name, entries) in &evidence.end.streams {
        let stream = ledger.stream(name).unwrap_or(&nothing);
        let ids: Vec<Id> = entries.iter().map(|entry| entry.id).collect();
        View { ids, low: Id::MIN, high: LAST }.check(stream, Fresh::Linearizable, NEVER, NEVER).map_err(
            |(id, problem)| Finding::from(format!("{name} at the end: {problem}")).with(ledger.origin(name, id)),
        )?;
    }
    Ok(())
}

/// The result of a read: all ids from `low` to `high`.
pub(super) struct View {
    /// Increasing.
    pub ids: Vec<Id>,
    low: Id,
    high: Id,
}

impl View {
    fn new(call: &Call, entries: &[Entry], more: bool) -> Result<Self, String> {
        let (reverse, count, from) = match &call.action {
            Action::Range { reverse, beyond, count, .. } => (*reverse, *count, *beyond),
            Action::Read { after: After::Id(after), count, .. } => (false, *count, Some(*after)),
            // The read began at an unknown id before its first entry.
            Action::Read { count, .. } => {
                let before = entries.first().map_or(LAST, |first| first.id);
                (false, *count, (!entries.is_empty()).then_some(before).map(previous).or(Some(LAST)))
            }
            _ => (false, NEVER, None),
        };
        let mut ids: Vec<Id> = entries.iter().map(|entry| entry.id).collect();
        if reverse {
            ids.reverse();
        }
        if let Some(pair) = ids.windows(2).find(|pair| pair[1] <= pair[0]) {
            return Err(format!("{} and {} are not in order", pair[0], pair[1]));
        }
        if count < ids.len() as u64 {
            return Err(format!("{} entries, and it asked for {count}", ids.len()));
        }
        let is_cut = more || ids.len() as u64 == count;
        let (mut low, mut high) = (Id::MIN, LAST);
        match (reverse, from) {
            (false, Some(after)) => low = next(after),
            (true, Some(before)) => high = previous(before),
            _ => {}
        }
        if let (Some(first), Some(last)) = (ids.first(), ids.last()) {
            if *first < low || high < *last {
                return Err(format!("{first} to {last} is not between {low} and {high}"));
            }
            match reverse {
                true if is_cut => low = *first,
                false if is_cut => high = *last,
                _ => {}
            }
        }
        Ok(Self { ids, low, high })
    }

    /// An error has the id of the entry that is wrong or missing.
    fn check(&self, stream: &Stream<'_>, fresh: Fresh, made: u64, answered: u64) -> Result<(), (Id, String)> {
        let known = match fresh {
            Fresh::Linearizable => stream.known_at(made),
            Fresh::Local => Id::MIN,
            Fresh::AtLeast(index) => stream.appended_at(index),
        };
        let shown = self.ids.last().copied().unwrap_or(Id::MIN);
        let until = known.max(shown).min(self.high);
        if self.low <= until {
            let mut shown = self.ids.iter().peekable();
            for (id, known_entry) in stream.entries.range(self.low..=until) {
                let is_shown = shown.next_if(|shown| *shown <= id).is_some();
                if is_shown && answered < known_entry.made {
                    return Err((*id, format!("{id} is shown before its append was called")));
                }
                if is_shown && fresh == Fresh::Linearizable && stream.is_gone(*id, made) {
                    return Err((*id, format!("{id} is shown after it was removed")));
                }
                if !is_shown && !stream.may_be_gone(*id, answered) {
                    return Err((*id, format!("{id} is missing; {known} was known")));
                }
            }
        }
        Ok(())
    }
}

fn previous(id: Id) -> Id {
    match (id.ms, id.seq) {
        (ms, 0) => Id { ms: ms.saturating_sub(1), seq: u64::MAX },
        (ms, seq) => Id { ms, seq: seq - 1 },
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::*;
    use super::*;
    use crate::history::Fresh::{AtLeast, Linearizable, Local};
    use crate::history::Keep;

    fn check(mut calls: Vec<Call>) -> Result<(), super::Finding> {
        calls.sort_by_key(|call| call.made);
        let evidence = Evidence { calls, ..Evidence::default() };
        super::check(&evidence, &Ledger::new(&evidence))
    }

    fn and(calls: [Call; 2], more: impl IntoIterator<Item = Call>) -> Result<(), super::Finding> {
        check(calls.into_iter().chain(more).collect())
    }

    #[test]
    fn fresh_reads() {
        let both = || [append("p", 1, "a", 2, appended(1)), append("p", 5, "b", 8, appended(2))];
        let fresh = |made, answered, entries: &[(u64, &str)]| range("r", made, answered, Linearizable, entries);
        assert_eq!(and(both(), [fresh(3, 4, &[(1, "a")])]), Ok(()));
        assert_eq!(and(both(), [fresh(6, 7, &[(1, "a")])]), Ok(()), "b is under way");
        assert_eq!(and(both(), [fresh(6, 7, &[(1, "a"), (2, "b")])]), Ok(()), "b is under way");
        assert_eq!(and(both(), [tail("r", 9, 10, &[(2, "b")])]), Ok(()));
        assert_eq!(and(both(), [wait("r", 3, 9, &[(2, "b")])]), Ok(()));
        for (what, reads) in [
            ("stale", vec![fresh(9, 10, &[(1, "a")])]),
            ("empty", vec![fresh(3, 4, &[])]),
            ("a hole", vec![fresh(9, 10, &[(2, "b")])]),
            ("the future", vec![fresh(3, 4, &[(1, "a"), (2, "b")])]),
            ("a stale tail", vec![tail("r", 9, 10, &[(1, "a")])]),
            ("back again", vec![fresh(6, 7, &[(1, "a"), (2, "b")]), range("q", 8, 9, Linearizable, &[(1, "a")])]),
        ] {
            assert!(and(both(), reads).is_err(), "{what}");
        }
        let disorder = fresh(9, 10, &[(2, "b"), (1, "a")]);
        assert!(and(both(), [disorder]).is_err(), "disorder");
    }

    #[test]
    fn removed_entries() {
        let both = || [append("p", 1, "a", 2, appended(1)), append("p", 3, "b", 4, appended(2))];
        let fresh = |made, answered, entries: &[(u64, &str)]| range("r", made, answered, Linearizable, entries);
        for removal in [delete("d", 5, 8, 1), trim("t", 5, 8, Keep::Newest(1)), trim("t", 5, 8, Keep::From(id(2)))] {
            let with = |read| and(both(), [removal.clone(), read]);
            assert_eq!(with(fresh(6, 7, &[(1, "a"), (2, "b")])), Ok(()), "not yet");
            assert_eq!(with(fresh(6, 7, &[(2, "b")])), Ok(()), "already");
            assert_eq!(with(fresh(9, 10, &[(2, "b")])), Ok(()));
            assert!(with(fresh(9, 10, &[(1, "a"), (2, "b")])).is_err(), "still");
            assert!(with(fresh(6, 7, &[(1, "a")])).is_err(), "the other one");
        }
    }

    #[test]
    fn local_reads() {
        let both = || [at(7, append("p", 1, "a", 2, appended(1))), at(8, append("p", 3, "b", 4, appended(2)))];
        let local = |fresh, entries: &[(u64, &str)]| range("r", 5, 6, fresh, entries);
        assert_eq!(and(both(), [local(Local, &[])]), Ok(()));
        assert_eq!(and(both(), [local(Local, &[(1, "a")])]), Ok(()));
        assert_eq!(and(both(), [local(AtLeast(7), &[(1, "a")])]), Ok(()));
        assert!(and(both(), [local(AtLeast(8), &[(1, "a")])]).is_err(), "not as new as asked for");
        assert!(and(both(), [local(Local, &[(2, "b")])]).is_err(), "a hole");
        let future = vec![range("r", 1, 2, Local, &[(1, "a")]), append("p", 3, "a", 4, appended(1))];
        assert!(check(future).is_err());
    }
}
