//! Compares the responses that clients received with the log. Each response to a change contains the log index of its
//! command.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use millstream_streams::{AckedAndDeleted, Appended, EntriesDeleted, Entry as CoreEntry, EntryId, Outcome as Came};
use millstream_streams::{Batch, BatchMode, Command, Refusal, Removal, Reply};
use millstream_streams_model::Done;

use super::canonical::{self, content, seen_id};
use super::finding::{Finding, Place};
use super::replay::Commands;
use super::replayed::{Replayed, parts};
use crate::history::{Action, Call, Entry, Id, Outcome, Placed, Removed};

/// A request in the log: all entries with the same session and sequence number, or a single entry without a session.
/// If a node has batched the commands of several clients, each of them is a request.
#[derive(Debug)]
pub(super) struct Request {
    /// See [`canonical`].
    pub(super) description: String,
    /// Index of the first entry with the request.
    pub(super) first: u64,
    /// Its position in a batch that a node has made.
    position: Option<usize>,
    /// Indexes of the entries in which the request took effect.
    pub(super) effects: Vec<u64>,
}

#[derive(Debug, Default)]
pub(super) struct Requests {
    /// By the index of the first entry, and the position in it.
    requests: BTreeMap<(u64, Option<usize>), Request>,
    /// The first entry of an entry's request.
    pub(super) of: BTreeMap<u64, u64>,
}

/// Whether the command had an effect that a repeat could duplicate.
fn is_effect(replayed: &Replayed) -> bool {
    match &replayed.outcome {
        _ if replayed.done != Done::Now => false,
        Err(_) => false,
        Ok(Reply::Delivered(delivered)) => !delivered.is_empty(),
        Ok(Reply::Appended(appended)) => !appended.duplicate,
        Ok(_) => true,
    }
}

/// The command at a position of a batch, a pipeline or the effects of scripts, with its outcome. Without a position, the whole command.
fn part(replayed: &Replayed, position: Option<usize>) -> Option<Cow<'_, Replayed>> {
    let Some(position) = position else { return Some(Cow::Borrowed(replayed)) };
    let (command, outcome) = match &replayed.outcome {
        Ok(_) => parts(&replayed.command, &replayed.outcome).chain(replayed.effects()).nth(position)?,
        refused => (replayed.command.operations().nth(position)?, refused),
    };
    let (command, outcome) = (command.clone(), outcome.clone());
    Some(Cow::Owned(Replayed { command, outcome, payloads: Vec::new(), effects: Vec::new(), ..*replayed }))
}

/// The requests of an entry that have their own ids, each with its position if there are several.
fn with_own_ids(replayed: &Replayed) -> Vec<(Option<usize>, Cow<'_, Replayed>)> {
    match replayed.shared_reads() {
        Some(reads) => {
            reads.into_iter().enumerate().map(|(position, read)| (Some(position), Cow::Owned(read))).collect()
        }
        None => vec![(None, Cow::Borrowed(replayed))],
    }
}

impl Requests {
    /// Groups the commands of clients into requests. Fails if a request took effect twice, or if its repeats differ.
    pub(super) fn of(commands: &Commands, calls: &[Call]) -> Result<Self, Finding> {
        let sent: BTreeSet<_> = calls.iter().filter_map(|call| canonical::of_action(&call.action)).collect();
        let mut all = Self::default();
        let mut first = BTreeMap::new();
        let requests =
            commands.iter().flat_map(|(index, entry)| with_own_ids(entry).into_iter().map(move |it| (index, it)));
        for (index, (shared_at, replayed)) in requests {
            // Ignores requests that their session refused. The client opens another session and sends the command
            // again.
            let Some(description) =
                canonical::of_command(&replayed.command).filter(|_| replayed.done != Done::NotTaken)
            else {
                continue;
            };
            let key = replayed.request.map(|request| (request.session, request.sequence));
            let (at, first_shared_at, first_description) = match key {
                Some(key) => first.entry(key).or_insert_with(|| (*index, shared_at, description.clone())).clone(),
                None => (*index, shared_at, description.clone()),
            };
            if first_description != description {
                return Err(Place::Entry(*index).finding(format!(
                    "entries {at} and {index} have the same request id, but contain {first_description} and {description}"
                )));
            }
            let positions = match &replayed.command {
                Command::Batch(Batch { operations, guards, mode })
                    if *mode != BatchMode::AllOrNothing && guards.is_empty() && !sent.contains(&description) =>
                {
                    (0..operations.len()).map(Some).collect()
                }
                // Queries are compared with the model instead.
                Command::Pipeline(_) => parts(&replayed.command, &replayed.outcome)
                    .enumerate()
                    .filter(|(_, (request, _))| !matches!(request, Command::Query(_)))
                    .map(|(position, _)| Some(position))
                    .collect(),
                // Commands that a node has batched with scripts. The operations of a transaction are separate effects here,
                // which match no call.
                Command::CommitScripts(_) => replayed
                    .effects()
                    .enumerate()
                    .filter(|(_, (effect, _))| canonical::of_command(effect).is_some_and(|it| sent.contains(&it)))
                    .map(|(position, _)| Some(position))
                    .collect(),
                _ => vec![None],
            };
            for position in positions {
                let part = part(&replayed, position).ok_or_else(|| format!("entry {index} lacks an outcome"))?;
                if canonical::is_about_jobs(&part.command) || canonical::is_about_values(&part.command) {
                    continue;
                }
                let description = canonical::of_command(&part.command).unwrap_or_else(|| description.clone());
                let new = Request { description, first: at, position, effects: Vec::new() };
                let request = all.requests.entry((at, position.or(first_shared_at))).or_insert(new);
                if is_effect(&part) {
                    request.effects.push(*index);
                    request.position = position.or(shared_at);
                }
                if 1 < request.effects.len() {
                    return Err(Place::Entry(*index).finding(format!(
                        "one request took effect at {:?}: {}",
                        request.effects, request.description
                    )));
                }
            }
            all.of.insert(*index, if shared_at.is_some() { *index } else { at });
        }
        Ok(all)
    }
}

/// Checks that each response agrees with the log entry at its index.
pub(super) fn fit(calls: &[Call], commands: &Commands) -> Result<(), Finding> {
    let mut named = BTreeMap::new();
    for call in calls.iter().filter(|call| !call.action.is_query()) {
        let Some(response) = &call.response else { continue };
        if let (Action::ReadGroup { .. }, Outcome::Delivered { deleted, .. }) = (&call.action, &response.outcome)
            && !deleted.is_empty()
        {
            return Err(
                Place::of(call).finding(format!("{} received the new entries {deleted:?} without fields", call.client))
            );
        }
        let Some(index) = response.index else { continue };
        let about = || format!("{} (call {}, answered at {})", call.client, call.made, response.moment);
        let Some(replayed) = commands.get(&index) else {
            return Err(
                Place::of(call).finding(format!("{} received the index {index}, which no node applied", about()))
            );
        };
        let (asked, requests) = (canonical::of_action(&call.action), with_own_ids(replayed));
        let own = requests
            .iter()
            .find(|(_, it)| canonical::of_command(&it.command) == asked && agrees(&call.action, &response.outcome, it));
        let (position, replayed) = own.map_or((None, replayed), |(position, it)| (*position, &**it));
        let done = canonical::of_command(&replayed.command);
        if asked != done {
            return Err(Place::of(call)
                .finding(format!("{} sent {asked:?} and received the index {index}, which is {done:?}", about())));
        }
        if let Some(other) = named.insert((index, position), call) {
            return Err(Place::of(call).finding(format!(
                "{} and {} (call {}) received the same index {index}",
                about(),
                other.client,
                other.made
            )));
        }
        if !agrees(&call.action, &response.outcome, replayed) {
            return Err(Place::of(call).finding(format!(
                "{} received {:?}; entry {index} has {:?}, and entries {:?}",
                about(),
                response.outcome,
                replayed.outcome,
                seen(ids_of(&replayed.outcome), &replayed.payloads)
            )));
        }
    }
    Ok(())
}

/// Checks responses without a log index, such as those over RESP, if only one request in the log matches the call.
pub(super) fn match_without_index(calls: &[Call], commands: &Commands, requests: &Requests) -> Result<(), Finding> {
    for (call, Request { first, position, effects, .. }) in identified(calls, requests).into_values() {
        let Some(response) = call.response.as_ref().filter(|response| response.index.is_none()) else { continue };
        let Some(replayed) = effects.first().and_then(|effect| part(commands.get(effect)?, *position)) else {
            if let Outcome::Appended(placed) = &response.outcome
                && placed.iter().any(|placed| placed.id().is_some())
            {
                let (client, made) = (&call.client, call.made);
                return Err(Place::of(call)
                    .finding(format!("{client} received {placed:?} (call {made}); entry {first} had no such effect")));
            }
            continue;
        };
        let fits = match &response.outcome {
            // A repeat returns only entries that are still in the stream.
            Outcome::Delivered { entries, deleted } => {
                let mut came = canonical::seen_ids(&ids_of(&replayed.outcome));
                if let Ok(Reply::AutoClaimed(claimed)) = &replayed.outcome {
                    came.extend(canonical::seen_ids(&claimed.deleted));
                }
                entries
                    .iter()
                    .map(|entry| entry.id)
                    .chain(deleted.iter().copied())
                    .all(|received| came.contains(&received))
            }
            outcome => agrees(&call.action, outcome, &replayed),
        };
        if !fits {
            return Err(Place::of(call).finding(format!(
                "{} received {:?} (call {}); entry {:?} has {:?}",
                call.client, response.outcome, call.made, effects, replayed.outcome
            )));
        }
    }
    Ok(())
}

/// Whether the response agrees with the outcome in the log.
fn agrees(action: &Action, received: &Outcome, replayed: &Replayed) -> bool {
    let Ok(reply) = &replayed.outcome else { return false };
    let (entries, gone) = seen(ids_of(&replayed.outcome), &replayed.payloads);
    match (received, reply) {
        (Outcome::Appended(placed), Reply::Appended(appended)) => placed[..] == [placed_at(appended)],
        (Outcome::Appended(placed), Reply::Batched(batched)) => {
            placed.len() <= batched.results.len()
                && placed.len() == action.puts().len()
                && placed.iter().zip(&batched.results).all(|(placed, result)| match (placed, result) {
                    (Placed::Refused(_), Err(_)) => true,
                    (placed, Ok(Reply::Appended(appended))) => *placed == placed_at(appended),
                    _ => false,
                })
        }
        (Outcome::Removed(removed), Reply::EntriesDeleted(EntriesDeleted { results }))
        | (Outcome::Removed(removed), Reply::AckedAndDeleted(AckedAndDeleted { results })) => {
            *removed == results.iter().map(removed_as).collect::<Vec<_>>()
        }
        (Outcome::Trimmed(count), Reply::Trimmed(trimmed)) => *count == trimmed.trimmed,
        (Outcome::Delivered { entries: received, deleted }, Reply::Delivered(_)) => {
            *received == entries && (*deleted == gone || matches!(action, Action::ReadGroup { .. }))
        }
        (Outcome::Delivered { entries: received, .. }, Reply::Claimed(_)) => *received == entries,
        (Outcome::Delivered { entries: received, deleted }, Reply::AutoClaimed(claimed)) => {
            *received == entries && *deleted == canonical::seen_ids(&claimed.deleted)
        }
        (Outcome::Acknowledged(count), Reply::Acked(acked)) => *count == acked.acknowledged,
        (Outcome::Released(count), Reply::Nacked(nacked)) => *count == nacked.released,
        (Outcome::Done(existed), Reply::GroupDeleted(deleted)) => *existed == deleted.existed,
        (Outcome::Done(_), Reply::GroupCreated(_) | Reply::GroupPositionSet(_) | Reply::StreamConfigured(_)) => true,
        // These errors come from the client library and do not describe the outcome in the log.
        (Outcome::Unknown(_) | Outcome::NothingChanged { .. }, _) => true,
        _ => false,
    }
}

fn placed_at(appended: &Appended) -> Placed {
    match appended.duplicate {
        true => Placed::Before(seen_id(appended.id)),
        false => Placed::At { id: seen_id(appended.id), trimmed: appended.trimmed },
    }
}

fn removed_as(removal: &Removal) -> Removed {
    match removal {
        Removal::Deleted => Removed::Deleted,
        Removal::NotFound => Removed::NotFound,
        Removal::Referenced => Removed::Referenced,
    }
}

/// The ids whose payloads are part of an outcome.
fn ids_of(outcome: &Came) -> Vec<EntryId> {
    match outcome {
        Ok(Reply::Delivered(delivered)) => delivered.streams.iter().flat_map(|one| one.ids.iter().copied()).collect(),
        Ok(Reply::Claimed(claimed)) => claimed.ids.clone(),
        Ok(Reply::AutoClaimed(claimed)) => claimed.ids.clone(),
        _ => Vec::new(),
    }
}

/// The entries with a payload, and the ids without one.
fn seen(ids: Vec<EntryId>, payloads: &[Option<CoreEntry>]) -> (Vec<Entry>, Vec<Id>) {
    let (mut entries, mut gone) = (Vec::new(), Vec::new());
    for (place, id) in ids.into_iter().enumerate() {
        match payloads.get(place) {
            Some(Some(entry)) => entries.push(Entry { id: seen_id(id), content: content(&entry.fields) }),
            _ => gone.push(seen_id(id)),
        }
    }
    (entries, gone)
}

/// Checks that clients have sent each command in the log, at least as often as it is in the log, and that calls
/// reported to have had no effect had none.
pub(super) fn belong(calls: &[Call], requests: &Requests) -> Result<(), Finding> {
    #[derive(Default)]
    struct Count {
        calls: usize,
        without_effect: usize,
        /// A group read that may wait can first find nothing in a shared entry, and then be a request of its own.
        waiting_reads: usize,
        requests: Vec<u64>,
        effects: Vec<u64>,
    }
    let mut counts: BTreeMap<&str, Count> = BTreeMap::new();
    let canonical: Vec<_> = calls.iter().filter_map(|call| Some((canonical::of_action(&call.action)?, call))).collect();
    for (description, call) in &canonical {
        let count = counts.entry(description).or_default();
        count.calls += 1;
        count.waiting_reads += usize::from(matches!(call.action, Action::ReadGroup { wait_ms: 1.., .. }));
        count.without_effect += usize::from(call.outcome().is_some_and(Outcome::had_no_effect));
    }
    for request in requests.requests.values() {
        let count = counts.entry(&request.description).or_default();
        count.requests.push(request.first);
        count.effects.extend(&request.effects);
    }
    let last = |indexes: &[u64]| indexes.last().copied().map_or(Place::End, Place::Entry);
    for (description, Count { calls, without_effect, waiting_reads, requests, effects }) in &counts {
        if calls + waiting_reads < requests.len() {
            return Err(last(requests).finding(format!(
                "{calls} calls, but {} times in the log, at {requests:?}: {description}",
                requests.len()
            )));
        }
        if calls - without_effect < effects.len() {
            return Err(last(effects).finding(format!(
                "{calls} calls, {without_effect} of them reported to have had no effect, but effects at \
                 {effects:?}: {description}"
            )));
        }
    }
    Ok(())
}

/// Checks that no entry, identified by its content, was appended twice.
pub(super) fn once(commands: &Commands) -> Result<(), Finding> {
    let mut placed: BTreeMap<u64, u64> = BTreeMap::new();
    let mut place = |index: u64, command: &Command, outcome: &Result<Reply, Refusal>| {
        let (Command::Append(append), Ok(Reply::Appended(appended))) = (command, outcome) else {
            return Ok(());
        };
        if appended.duplicate || canonical::is_about_values(command) || canonical::has_repeated_entries(command) {
            return Ok(());
        }
        let print = crate::trace::fingerprint(&content(&append.fields));
        match placed.insert(print, index) {
            Some(before) => Err(Place::Entry(index)
                .finding(format!("the same entry was appended at {before} and at {index}: {}", appended.id))),
            None => Ok(()),
        }
    };
    for (index, replayed) in commands.iter().filter(|(_, replayed)| replayed.done == Done::Now) {
        let mut left = replayed.effects().chain([(&replayed.command, &replayed.outcome)]).collect::<Vec<_>>();
        while let Some((command, outcome)) = left.pop() {
            place(*index, command, outcome)?;
            left.extend(parts(command, outcome));
        }
    }
    Ok(())
}

/// The request of each call for which exactly one request in the log matches.
pub(super) fn identified<'a>(calls: &'a [Call], requests: &'a Requests) -> BTreeMap<u64, (&'a Call, &'a Request)> {
    let mut by_description: BTreeMap<String, Vec<&Call>> = BTreeMap::new();
    for call in calls {
        if let Some(description) = canonical::of_action(&call.action) {
            by_description.entry(description).or_default().push(call);
        }
    }
    let mut in_log: BTreeMap<&str, &Request> = BTreeMap::new();
    for request in requests.requests.values() {
        in_log.entry(&request.description).or_insert(request);
    }
    let mut found = BTreeMap::new();
    for (description, calls) in by_description {
        if let ([call], Some(request)) = (&calls[..], in_log.get(&description[..])) {
            found.insert(call.made, (*call, *request));
        }
    }
    found
}
