//! Collects what is known of each entry: when it can have been appended, when it was first seen, when it may have been
//! removed and when it certainly was.
//!
//! Entries of a stream are ordered by id, and a new entry gets the greatest id so far. When a client has seen an id,
//! all smaller ids were therefore assigned before. This makes a search for a valid order unnecessary.

use std::collections::{BTreeMap, BTreeSet};

use super::Evidence;
use crate::history::{Action, Call, Entry, GroupName, Id, Keep, Outcome, Placed, Put, Removed};

pub(crate) const NEVER: u64 = u64::MAX;

pub(crate) struct Ledger<'a> {
    calls: &'a [Call],
    /// Entries to append, by content.
    pub written: BTreeMap<&'a [u8], Written<'a>>,
    /// By name.
    pub streams: BTreeMap<&'a str, Stream<'a>>,
    /// Groups that were created or moved during the simulation and were not drained, for which few properties can be
    /// checked.
    pub changed_groups: BTreeSet<&'a GroupName>,
}

/// An entry to append, with all attempts.
pub(crate) struct Written<'a> {
    pub put: &'a Put,
    /// Time of the first attempt.
    pub made: u64,
    /// The id under which it was first found.
    pub place: Option<Id>,
    /// Whether an attempt may have had an effect.
    pub may_be: bool,
}

#[derive(Default)]
pub(crate) struct Stream<'a> {
    pub entries: BTreeMap<Id, KnownEntry<'a>>,
    /// The entries at the end of the simulation.
    pub last: BTreeMap<Id, &'a [u8]>,
    /// Earliest possible and latest time of each deletion.
    deleted: BTreeMap<Id, (u64, u64)>,
    /// For each trim: earliest possible time, and the id below which entries may have been removed. Increasing.
    may_trim: Vec<(u64, Id)>,
    /// For each trim: latest time, and the id below which entries have certainly been removed. Increasing.
    did_trim: Vec<(u64, Id)>,
    /// The greatest known id by time, increasing.
    known: Vec<(u64, Id)>,
    /// The greatest id by log index, increasing.
    appended: Vec<(u64, Id)>,
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct KnownEntry<'a> {
    pub content: &'a [u8],
    /// The entry did not exist before this time.
    pub made: u64,
    /// The entry existed before this time, unless it was removed.
    pub known: u64,
}

/// An entry in a response.
pub(crate) struct Sighting<'a> {
    pub stream: &'a str,
    pub id: Id,
    pub content: &'a [u8],
    pub moment: u64,
    /// `None` for the final read.
    pub call: Option<&'a Call>,
}

/// Who has seen an entry, given [`Sighting::call`].
pub(crate) fn reader(call: Option<&Call>) -> &str {
    call.map_or("the last reader", |call| &call.client)
}

/// All entries in responses.
pub(crate) fn sightings(calls: &[Call]) -> impl Iterator<Item = Sighting<'_>> {
    calls.iter().flat_map(|call| {
        let response = call.response.as_ref();
        let moment = response.map_or(NEVER, |response| response.moment);
        let sight = move |stream, id, content| Sighting { stream, id, content, moment, call: Some(call) };
        let placed =
            call.placed().filter_map(move |(put, placed)| Some(sight(&put.stream, placed?.id()?, &put.content[..])));
        let (stream, entries): (&str, &[Entry]) = match (call.outcome(), &call.action) {
            (Some(Outcome::Read { entries, .. }), Action::Range { stream, .. } | Action::Read { stream, .. }) => {
                (stream, entries)
            }
            (Some(Outcome::Delivered { entries, .. }), action) => {
                (action.group().map_or("", |(stream, _)| stream), entries)
            }
            _ => ("", &[]),
        };
        placed.chain(entries.iter().map(move |entry| sight(stream, entry.id, &entry.content[..])))
    })
}

/// See [`Ledger::changed_groups`].
pub(crate) fn changed_groups(evidence: &Evidence) -> BTreeSet<&GroupName> {
    let changed_groups = evidence.calls.iter().filter_map(|call| match &call.action {
        Action::DeleteGroup { group } | Action::MoveGroup { group, .. } => Some(group),
        Action::CreateGroup { group, .. } if !evidence.end.groups.contains_key(group) => Some(group),
        _ => None,
    });
    changed_groups.collect()
}

impl<'a> Ledger<'a> {
    pub(crate) fn new(evidence: &'a Evidence) -> Self {
        let mut written: BTreeMap<&[u8], Written<'_>> = BTreeMap::new();
        for call in &evidence.calls {
            for (put, placed) in call.placed() {
                let attempt =
                    written.entry(&put.content).or_insert(Written { put, made: call.made, place: None, may_be: false });
                attempt.may_be |= call.may_have_effect() && !matches!(placed, Some(Placed::Refused(_)));
            }
        }

        let mut streams: BTreeMap<&str, Stream<'_>> = BTreeMap::new();
        for sighting in sightings(&evidence.calls) {
            let stream = streams.entry(sighting.stream).or_default();
            stream.see(sighting.id, sighting.content, sighting.moment, &written);
        }
        for (name, entries) in &evidence.end.streams {
            let stream = streams.entry(name).or_default();
            for entry in entries {
                stream.see(entry.id, &entry.content, NEVER, &written);
                stream.last.insert(entry.id, &entry.content);
            }
        }
        for stream in streams.values() {
            for (id, known_entry) in &stream.entries {
                if let Some(written) = written.get_mut(known_entry.content) {
                    written.place.get_or_insert(*id);
                }
            }
        }
        let changed_groups = changed_groups(evidence);
        let mut ledger = Self { calls: &evidence.calls, written, streams, changed_groups };
        ledger.add_removals(&evidence.calls);
        ledger.add_orders(&evidence.calls);
        ledger
    }

    /// `None` if no entry of the stream was ever seen.
    pub(crate) fn stream(&self, name: &str) -> Option<&Stream<'a>> {
        self.streams.get(name)
    }

    /// The calls that have tried to append this content. Searches the whole history, so it is only for reports.
    pub(crate) fn attempts(&self, content: &[u8]) -> impl Iterator<Item = &'a Call> {
        self.calls.iter().filter(move |call| call.action.puts().iter().any(|put| put.content == content))
    }

    /// The [`attempts`](Self::attempts) to append an entry, and the call whose response has shown it first.
    pub(crate) fn origin(&self, stream: &str, id: Id) -> impl Iterator<Item = &'a Call> {
        let entry = self.stream(stream).and_then(|stream| stream.entries.get(&id));
        entry.into_iter().flat_map(|entry| {
            self.attempts(entry.content).chain(self.calls.iter().find(|call| call.settled() == Some(entry.known)))
        })
    }

    fn add_removals(&mut self, calls: &'a [Call]) {
        for call in calls.iter().filter(|call| call.may_have_effect()) {
            let (name, ids) = match &call.action {
                Action::Delete { stream, ids } => (stream, ids),
                Action::AckAndDelete { group: (stream, _), ids } => (stream, ids),
                _ => continue,
            };
            let stream = self.streams.entry(name).or_default();
            let results = match call.outcome() {
                Some(Outcome::Removed(results)) => &results[..],
                _ => &[],
            };
            for (place, id) in ids.iter().enumerate() {
                let (from, by) = stream.deleted.entry(*id).or_insert((NEVER, NEVER));
                match (results.get(place), &call.response) {
                    (Some(Removed::Deleted), Some(response)) => {
                        *from = (*from).min(call.made);
                        *by = (*by).min(response.moment);
                    }
                    (Some(_), _) => {}
                    (None, _) => *from = (*from).min(call.made),
                }
            }
        }
        // Entries that were never seen may count towards the length to which a trim reduces the stream.
        let seen: BTreeSet<&[u8]> = self
            .streams
            .values()
            .flat_map(|stream| stream.entries.values().map(|known_entry| known_entry.content))
            .collect();
        let mut unseen: BTreeMap<&str, Vec<u64>> = BTreeMap::new();
        for (content, written) in self.written.iter().filter(|(_, written)| written.may_be) {
            if !seen.contains(content) {
                unseen.entry(&written.put.stream).or_default().push(written.made);
            }
        }
        let mut trims: BTreeMap<&str, Vec<_>> = BTreeMap::new();
        for call in calls.iter().filter(|call| call.may_have_effect()) {
            if let Action::Trim { stream, trim } = &call.action {
                trims.entry(stream).or_default().push((call, *trim));
            }
            for (put, placed) in call.placed() {
                if let Some(trim) = put.trim
                    && !matches!(placed, Some(Placed::Refused(_) | Placed::Before(_)))
                {
                    trims.entry(&put.stream).or_default().push((call, trim));
                }
            }
        }
        // The clients that trim use a session, which refuses an abandoned command once a later one was applied. This
        // does not hold for RESP, whose responses have no log index: there the sessions belong to the node.
        let changes =
            || calls.iter().filter(|call| matches!(call.outcome(), Some(Outcome::Appended(_) | Outcome::Trimmed(_))));
        let has_index = |call: &&Call| call.response.as_ref().is_some_and(|response| response.index.is_some());
        let without: BTreeSet<&str> = changes().filter(|call| !has_index(call)).map(|call| &*call.client).collect();
        let mut fences: BTreeMap<&str, Vec<(u64, u64)>> = BTreeMap::new();
        for call in changes().filter(|call| !without.contains(&*call.client)) {
            fences.entry(&call.client).or_default().push((call.made, call.settled().unwrap_or(NEVER)));
        }
        let settled = |call: &Call| {
            let fences = fences.get(call.client.as_str()).map_or(&[][..], Vec::as_slice);
            let later = fences.get(fences.partition_point(|(made, _)| *made <= call.made));
            call.settled().or(later.map(|(_, settled)| *settled)).unwrap_or(NEVER)
        };
        for (name, trims) in trims {
            let stream = self.streams.entry(name).or_default();
            stream.add_trims(&trims, unseen.get(name).map_or(&[], Vec::as_slice), settled);
        }
    }

    fn add_orders(&mut self, calls: &'a [Call]) {
        for stream in self.streams.values_mut() {
            stream.known = stream.entries.iter().map(|(id, known_entry)| (known_entry.known, *id)).collect();
            stream.known = rising(std::mem::take(&mut stream.known));
        }
        let mut appended: BTreeMap<&str, Vec<(u64, Id)>> = BTreeMap::new();
        for call in calls {
            let Some(index) = call.response.as_ref().and_then(|response| response.index) else { continue };
            for shown in sightings(std::slice::from_ref(call)) {
                appended.entry(shown.stream).or_default().push((index, shown.id));
            }
        }
        for (name, appended) in appended {
            self.streams.entry(name).or_default().appended = rising(appended);
        }
    }
}

impl<'a> Stream<'a> {
    fn see(&mut self, id: Id, content: &'a [u8], moment: u64, written: &BTreeMap<&'a [u8], Written<'a>>) {
        let made = written.get(content).map_or(0, |written| written.made);
        let known_entry = self.entries.entry(id).or_insert(KnownEntry { content, made, known: moment });
        known_entry.known = known_entry.known.min(moment);
    }

    /// `settled` returns the latest time at which a call can take effect.
    fn add_trims(
        &mut self,
        trims: &[(&'a Call, crate::history::Trim)],
        unseen: &[u64],
        settled: impl Fn(&Call) -> u64,
    ) {
        for (call, trim) in trims {
            let by = settled(call);
            let may = match trim.keep {
                Keep::From(id) => id,
                Keep::Newest(count) => {
                    let unseen = unseen.iter().filter(|made| **made < by).count() as u64;
                    let possible =
                        self.entries.iter().rev().filter(|(_, known_entry)| known_entry.made < by).map(|(id, _)| *id);
                    kept(possible, count.saturating_sub(unseen))
                }
            };
            self.may_trim.push((call.made, may));
            if trim.exact && call.settled().is_some() {
                let certain = |(id, known_entry): &(&Id, &KnownEntry<'_>)| {
                    known_entry.known < call.made && self.deleted.get(*id).is_none_or(|(from, _)| by <= *from)
                };
                let mut there = self.entries.iter().rev().filter(certain).map(|(id, _)| *id);
                let did = match trim.keep {
                    Keep::From(id) => there.next().map_or(Id::MIN, |last| next(last).min(id)),
                    Keep::Newest(count) => kept(there, count),
                };
                self.did_trim.push((by, did));
            }
        }
        self.may_trim = rising(std::mem::take(&mut self.may_trim));
        self.did_trim = rising(std::mem::take(&mut self.did_trim));
    }

    /// Whether the entry may have been removed before `moment`.
    pub(crate) fn may_be_gone(&self, id: Id, moment: u64) -> bool {
        self.deleted.get(&id).is_some_and(|(from, _)| *from < moment) || id < at(&self.may_trim, moment)
    }

    /// Whether the entry, or the one before it, may have been trimmed before `moment`.
    pub(crate) fn may_be_trimmed(&self, id: Id, moment: u64) -> bool {
        let bound = at(&self.may_trim, moment);
        Id::MIN < bound && id <= bound
    }

    /// Whether the entry was certainly removed before `moment`.
    pub(crate) fn is_gone(&self, id: Id, moment: u64) -> bool {
        self.deleted.get(&id).is_some_and(|(_, by)| *by < moment) || id < at(&self.did_trim, moment)
    }

    /// The greatest id that any client had seen before `moment`.
    pub(crate) fn known_at(&self, moment: u64) -> Id {
        at(&self.known, moment)
    }

    /// The greatest id in responses up to this log index.
    pub(crate) fn appended_at(&self, index: u64) -> Id {
        at(&self.appended, index.saturating_add(1))
    }
}

/// The smallest remaining id if `count` entries are kept; 0-0 if all are.
fn kept(mut greatest_first: impl Iterator<Item = Id>, count: u64) -> Id {
    match count.checked_sub(1) {
        Some(before) => greatest_first.nth(before as usize).unwrap_or(Id::MIN),
        None => greatest_first.next().map_or(Id::MIN, next),
    }
}

pub(crate) fn next(id: Id) -> Id {
    Id { ms: id.ms, seq: id.seq.saturating_add(1) }
}

/// Sorts by time or log index, and replaces each id by the greatest so far.
fn rising(mut places: Vec<(u64, Id)>) -> Vec<(u64, Id)> {
    places.sort_unstable();
    let mut greatest = Id::MIN;
    for (_, id) in &mut places {
        greatest = greatest.max(*id);
        *id = greatest;
    }
    places
}

/// The last id before `place`.
fn at(rising: &[(u64, Id)], place: u64) -> Id {
    let before = rising.partition_point(|(other, _)| *other < place);
    before.checked_sub(1).and_then(|last| rising.get(last)).map_or(Id::MIN, |(_, id)| *id)
}
