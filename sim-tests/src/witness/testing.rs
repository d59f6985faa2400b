//! Tests the witness with generated histories: it must accept valid ones and reject each of them after a single change.

mod histories;

use bytes::Bytes;
use millstream_streams::{Ack, Command, EntryId, NoBlocks, Proposal, Reply, RequestId, State};

use self::histories::{Generated, STREAMS, append, group, make, stream};
use super::log::Applied;
use crate::checks::Check;
use crate::entropy::Rng;
use crate::history::{Action, Call, Id, Outcome, Placed, Put};

/// All violations in a history.
fn violations(history: &Generated) -> Vec<(Check, String)> {
    let found = super::hold(&history.log, &history.states, &history.evidence).1;
    let mut problems: Vec<_> = found.into_iter().map(|(check, finding)| (check, finding.problem)).collect();
    problems.extend(history.log.check().err().map(|problem| (Check::LogHasNoGaps, problem)));
    problems
}

#[test]
fn valid_histories_pass() {
    let mut queries = 0;
    for seed in 1..=60 {
        let history = make(seed, 400);
        let (replay, problems) = super::hold(&history.log, &history.states, &history.evidence);
        assert!(problems.is_empty(), "seed {seed}: {problems:#?}");
        assert_eq!(history.log.check(), Ok(()));
        queries += replay.queries;
    }
    assert!(1_000 < queries, "{queries}");
}

/// Removes the log index from the responses of these clients, or of all if the list is empty, as if they used RESP.
fn without_places(history: &mut Generated, clients: &[&str]) {
    let calls = history.evidence.calls.iter_mut().filter(|call| clients.contains(&&*call.client) || clients.is_empty());
    calls.filter_map(|call| call.response.as_mut()).for_each(|response| response.index = None);
}

#[test]
fn valid_histories_without_log_indexes_pass() {
    for (seed, clients) in (1..=60).zip([&["c1", "c2"][..], &["c5"], &[]].into_iter().cycle()) {
        let mut history = make(seed, 400);
        without_places(&mut history, clients);
        let problems = violations(&history);
        assert!(problems.is_empty(), "seed {seed}: {problems:#?}");
    }
}

/// Makes one change. Returns false if the history has nothing to change.
type Change = fn(&mut Generated, &mut Rng) -> bool;

fn pick<'a, T>(rng: &mut Rng, from: impl Iterator<Item = &'a mut T>) -> Option<&'a mut T> {
    let mut all: Vec<_> = from.collect();
    match all.len() {
        0 => None,
        count => Some(all.swap_remove(rng.below(count as u64) as usize)),
    }
}

/// A random call with such an outcome.
fn answered<'a>(history: &'a mut Generated, rng: &mut Rng, which: fn(&Outcome) -> bool) -> Option<&'a mut Call> {
    let fits = |call: &&mut Call| call.outcome().is_some_and(which);
    pick(rng, history.evidence.calls.iter_mut().filter(fits))
}

fn outcome(call: &mut Call) -> &mut Outcome {
    &mut call.response.as_mut().expect("answered").outcome
}

fn extend(history: &mut Generated, request: Option<RequestId>, command: Command) {
    let proposal = Proposal { at_ms: 1, request, command, bytes_max: 0, users_at: 0 }.encode();
    let index = history.log.last().map_or(0, |last| last + 1);
    let done = history.core.apply(index, &proposal, &NoBlocks, false).expect("decodes");
    let applied = Applied { term: 1, proposal, outcome: Some(done.outcome), repeated: done.repeated };
    history.log.applied("n1", index, &applied).expect("the next");
}

fn is_append(outcome: &Outcome) -> bool {
    matches!(outcome, Outcome::Appended(placed) if matches!(placed[..], [Placed::At { .. }]))
}

const CHANGES: [(&str, Change); 22] = [
    ("an answer that names no place has another id", |history, rng| {
        without_places(history, &[]);
        let Some(call) = answered(history, rng, is_append) else { return false };
        *outcome(call) = Outcome::Appended(vec![Placed::At { id: Id { ms: 5, seq: 5 }, trimmed: 0 }]);
        true
    }),
    ("an entry whose answer named no place is refused in the log", |history, rng| {
        let Some(call) = answered(history, rng, is_append) else { return false };
        let index = call.response.as_ref().and_then(|response| response.index).expect("an append names its place");
        without_places(history, &[]);
        let refusal = millstream_streams::Refusal::StreamNotFound { stream: stream("hot") };
        let Some(applied) = history.log.tamper().get_mut(&index) else { return false };
        applied.outcome = Some(Err(refusal));
        true
    }),
    ("a read is stale, by answers that named no places", |history, rng| {
        let appends = history.evidence.calls.iter().filter(|call| call.outcome().is_some_and(is_append));
        let acknowledged = appends.filter_map(|call| call.response.as_ref()?.index).max();
        let end = history.evidence.calls.iter().filter_map(|call| Some(call.response.as_ref()?.moment)).max();
        for call in history.evidence.calls.iter_mut().filter(|call| !call.action.is_query()) {
            call.response.iter_mut().for_each(|response| response.index = None);
        }
        let Some(call) = answered(history, rng, |outcome| matches!(outcome, Outcome::Read { .. })) else {
            return false;
        };
        let (end, response) = (end.expect("answers"), call.response.as_mut().expect("answered"));
        (call.made, response.moment) = (end + 1, end + 2);
        response.index < acknowledged
    }),
    ("an acknowledged entry is lost", |history, rng| {
        let Some(call) = answered(history, rng, is_append) else { return false };
        let index = call.response.as_ref().and_then(|response| response.index).expect("an append names its place");
        let lost = Applied { term: 1, proposal: Bytes::new(), outcome: None, repeated: false };
        history.log.tamper().insert(index, lost);
        true
    }),
    ("an acknowledged entry is lost, and nobody applies anything in its place", |history, _| {
        let index = history.log.last().expect("a log") / 2;
        history.log.tamper().remove(&index).is_some()
    }),
    ("a command is done twice", |history, rng| {
        let Some(call) = answered(history, rng, is_append) else { return false };
        let Action::Append(put) = call.action.clone() else { return false };
        extend(history, None, append(&put).into());
        true
    }),
    ("nobody asked for a command", |history, _| {
        let put = Put { stream: "hot".into(), content: b"phantom".to_vec(), ..Put::default() };
        extend(history, None, append(&put).into());
        true
    }),
    ("nobody asked for an acknowledgement", |history, _| {
        let ids = vec![EntryId::new(1, 1)];
        extend(history, None, Ack { stream: stream("hot"), group: group(), ids }.into());
        true
    }),
    ("what is asked for later stands earlier", |history, rng| {
        // Exchanges the times of the first and the last append.
        let appends = history.evidence.calls.iter_mut().filter(|call| call.outcome().is_some_and(is_append));
        let mut appends: Vec<_> = appends.collect();
        if appends.len() < 6 {
            return false;
        }
        let last = appends.len() - 1;
        let (first, last) = (rng.below(2) as usize, last - rng.below(2) as usize);
        let moments = |call: &Call| (call.made, call.response.as_ref().expect("answered").moment);
        let (one, other) = (moments(appends[first]), moments(appends[last]));
        for (place, (made, moment)) in [(first, other), (last, one)] {
            appends[place].made = made;
            appends[place].response.as_mut().expect("answered").moment = moment;
        }
        true
    }),
    ("a read is stale", |history, rng| {
        let end = history.evidence.calls.iter().filter_map(|call| Some(call.response.as_ref()?.moment)).max();
        let acknowledged = history.evidence.calls.iter().filter_map(|call| call.response.as_ref()?.index).max();
        let Some(call) = answered(history, rng, |outcome| matches!(outcome, Outcome::Read { .. })) else {
            return false;
        };
        let (end, response) = (end.expect("answers"), call.response.as_mut().expect("answered"));
        (call.made, response.moment) = (end + 1, end + 2);
        response.index < acknowledged
    }),
    ("a description is stale", |history, rng| {
        let end = history.evidence.calls.iter().filter_map(|call| Some(call.response.as_ref()?.moment)).max();
        let infos = STREAMS.map(|name| history.core.stream_info(&stream(name)).map(|info| info.last_change_index).ok());
        let acknowledged = history.evidence.calls.iter().filter_map(|call| call.response.as_ref()?.index).max();
        let Some(call) = answered(history, rng, |outcome| matches!(outcome, Outcome::Described { .. })) else {
            return false;
        };
        let Outcome::Described { last_change, .. } = *outcome(call) else { return false };
        let end = end.expect("answers");
        call.made = end + 1;
        call.response.as_mut().expect("answered").moment = end + 2;
        // The description is stale only if the stream has changed since and the change was acknowledged.
        !infos.contains(&Some(last_change)) && infos.iter().flatten().all(|change| Some(*change) <= acknowledged)
    }),
    ("a read lacks an entry", |history, rng| {
        let Some(call) =
            answered(history, rng, |outcome| matches!(outcome, Outcome::Read { entries, .. } if !entries.is_empty()))
        else {
            return false;
        };
        let Outcome::Read { entries, .. } = outcome(call) else { return false };
        entries.remove(entries.len() / 2);
        true
    }),
    ("a read has another content", |history, rng| {
        let Some(call) =
            answered(history, rng, |outcome| matches!(outcome, Outcome::Read { entries, .. } if !entries.is_empty()))
        else {
            return false;
        };
        let Outcome::Read { entries, .. } = outcome(call) else { return false };
        entries[0].content.push(b'!');
        true
    }),
    ("a delivery lacks an entry", |history, rng| {
        let has_some = |outcome: &Outcome| matches!(outcome, Outcome::Delivered { entries, .. } if !entries.is_empty());
        let Some(call) = answered(history, rng, has_some) else { return false };
        let Outcome::Delivered { entries, .. } = outcome(call) else { return false };
        entries.pop();
        true
    }),
    ("an answer has another id", |history, rng| {
        let Some(call) = answered(history, rng, is_append) else { return false };
        *outcome(call) = Outcome::Appended(vec![Placed::At { id: Id { ms: 5, seq: 5 }, trimmed: 0 }]);
        true
    }),
    ("an answer has another number", |history, rng| {
        let Some(call) = answered(history, rng, |outcome| matches!(outcome, Outcome::Acknowledged(_))) else {
            return false;
        };
        let Outcome::Acknowledged(count) = outcome(call) else { return false };
        *count += 1;
        true
    }),
    ("a count of pending entries is wrong", |history, rng| {
        let Some(call) = answered(history, rng, |outcome| matches!(outcome, Outcome::PendingCount { .. })) else {
            return false;
        };
        let Outcome::PendingCount { count, .. } = outcome(call) else { return false };
        *count += 1_000;
        true
    }),
    ("an answer names another place", |history, rng| {
        let Some(call) = answered(history, rng, is_append) else { return false };
        let response = call.response.as_mut().expect("answered");
        response.index = response.index.map(|index| index + 1);
        true
    }),
    ("an answer names a place that nobody has", |history, rng| {
        let beyond = history.log.last().map(|last| last + 5);
        let Some(call) = answered(history, rng, is_append) else { return false };
        call.response.as_mut().expect("answered").index = beyond;
        true
    }),
    ("what had an effect was promised to have none", |history, rng| {
        let Some(call) = answered(history, rng, is_append) else { return false };
        *outcome(call) = Outcome::NothingChanged { reason: "NO_LEADER".into(), text: "nothing was proposed".into() };
        call.response.as_mut().expect("answered").index = None;
        true
    }),
    ("an outcome is another one", |history, rng| {
        let is_appended = |applied: &&mut Applied| matches!(applied.outcome, Some(Ok(Reply::Appended(_))));
        let Some(applied) = pick(rng, history.log.tamper().values_mut().filter(is_appended)) else { return false };
        let Some(Ok(Reply::Appended(appended))) = &mut applied.outcome else { return false };
        appended.id = EntryId::new(appended.id.ms, appended.id.seq + 1);
        true
    }),
    ("a state that was seen is another one", |history, _| {
        let index = history.log.last().expect("a log");
        // If another state was observed at this index, the comparison fails at once.
        history.states.observe("n3", index, &State::new(), &NoBlocks).is_ok()
    }),
];

#[test]
fn every_change_of_a_history_is_detected() {
    for (what, change) in CHANGES {
        let mut detected = 0;
        for seed in 1..=12 {
            let mut history = make(seed, 300);
            if change(&mut history, &mut Rng::stream(seed, what)) {
                assert!(!violations(&history).is_empty(), "{what}, seed {seed}: not noticed");
                detected += 1;
            }
        }
        assert!(3 < detected, "{what}: tried in {detected} histories only");
    }
}

#[test]
fn other_bytes_on_one_node_are_detected() {
    let mut history = make(1, 100);
    let entries: Vec<_> = history.log.entries().map(|(index, applied)| (index, applied.clone())).collect();
    for (index, applied) in entries.into_iter().filter(|(_, applied)| !applied.proposal.is_empty()) {
        let mut bytes = applied.proposal.to_vec();
        let last = bytes.len() - 1;
        bytes[last] ^= 1;
        history.log.begin("n2");
        let changed = Applied { proposal: bytes.into(), ..applied };
        assert!(history.log.applied("n2", index, &changed).is_err());
    }
}
