//! Compares the responses to queries with the model.
//!
//! A range over gRPC returns the index of its state, and a description returns the stream's last change. Both are
//! compared with the model at that index. Other responses must agree with the model at some index in a range: from what
//! was acknowledged before the query to what was sent after its response. A query between the writes of
//! a pipeline is part of an entry in that range, whose outcome the replay has compared with the model.

use std::collections::BTreeMap;

use millstream_streams::{Answer, Command, EntryId, GroupName, PendingQuery, Reply, StreamName};
use millstream_streams_model::{Cluster, Stream};

use super::canonical::{content, seen_id, seen_ids};
use super::order::{Acknowledged, least_index};
use super::replayed::{Replayed, parts};
use crate::history::{Action, After, Call, Entry, Fresh, Id, Outcome, Pending};

/// The queries that remain to be compared.
pub(super) struct Queries<'a> {
    /// By the first index of their range.
    waiting: BTreeMap<u64, Vec<Query<'a>>>,
    open: Vec<Query<'a>>,
    /// Number of queries that agreed with the model.
    pub(super) checked: u64,
}

struct Query<'a> {
    call: &'a Call,
    /// First and last index of the state that the query can have seen.
    from: u64,
    to: u64,
    /// The stream's last change at the previous comparison, which need not be repeated without a change.
    tried: Option<Option<u64>>,
}

impl<'a> Queries<'a> {
    /// Selects the answered queries. `last` is the last index of the log.
    pub(super) fn new(
        calls: &'a [Call],
        acknowledged: &Acknowledged,
        not_beyond: &BTreeMap<u64, u64>,
        last: u64,
    ) -> Self {
        let mut waiting: BTreeMap<u64, Vec<Query<'a>>> = BTreeMap::new();
        for call in calls.iter().filter(|call| call.action.is_query()) {
            let Some(response) = &call.response else { continue };
            let before = acknowledged.get(&call.made).copied().unwrap_or_default();
            let window = match (&call.action, &response.outcome) {
                (_, Outcome::NothingChanged { .. } | Outcome::Unknown(_)) => None,
                // The stream did not change between this index and the query.
                (_, Outcome::Described { last_change, .. }) => {
                    let at = before.max(*last_change);
                    Some((at, at))
                }
                (Action::Range { .. }, _) if response.index.is_some() => response.index.map(|index| (index, index)),
                // A blocking read without a result may have seen an older state than the one at its response.
                (Action::Read { fresh: Fresh::Local, .. }, _) => None,
                (action, _) => {
                    let to = not_beyond.get(&call.made).copied().unwrap_or(last).min(last);
                    Some((least_index(action, before).unwrap_or(0), to))
                }
            };
            if let Some((from, to)) = window {
                waiting.entry(from).or_default().push(Query { call, from, to, tried: None });
            }
        }
        Self { waiting, open: Vec::new(), checked: 0 }
    }

    /// Compares the pending queries with the model after the entry at `index`.
    pub(super) fn ask(&mut self, index: u64, cluster: &Cluster, entry: Option<&Replayed>) -> Result<(), String> {
        while let Some(first) = self.waiting.first_entry()
            && *first.key() <= index
        {
            self.open.append(&mut first.remove());
        }
        let mut problem = None;
        let checked = &mut self.checked;
        self.open.retain_mut(|query| {
            if query.fits(cluster) || entry.is_some_and(|entry| is_answered_in(query.call, entry)) {
                *checked += 1;
                return false;
            }
            if query.to <= index {
                problem.get_or_insert_with(|| query.explain(index, cluster));
                return false;
            }
            true
        });
        problem.map_or(Ok(()), Err)
    }

    /// Fails if queries remain at the end of the log.
    pub(super) fn finish(self) -> Result<(), String> {
        match self.open.first().or(self.waiting.values().flatten().next()) {
            None => Ok(()),
            Some(query) => {
                let Query { call, from, to, .. } = query;
                Err(format!("the log ends before the state of a response, {from} to {to}: {call:?}"))
            }
        }
    }
}

impl Query<'_> {
    fn fits(&mut self, cluster: &Cluster) -> bool {
        let Some(response) = &self.call.response else { return true };
        let stream = stream_of(&self.call.action).and_then(|name| StreamName::new(name).ok());
        let Some(stream) = stream else { return true };
        let known = cluster.model.streams.get(&stream);
        let change = known.map(|stream| stream.last_change_index);
        if self.tried.replace(change) == Some(change) {
            return false;
        }
        fits(&self.call.action, &response.outcome, cluster, &stream)
    }

    fn explain(&self, index: u64, cluster: &Cluster) -> String {
        let Query { call, from, to, .. } = self;
        let stream = stream_of(&call.action).and_then(|name| StreamName::new(name).ok());
        let known = stream.and_then(|stream| cluster.model.streams.get(&stream));
        let known = known.map(|stream| {
            let (length, last_id, change) = (stream.length(), stream.last_id, stream.last_change_index);
            format!("{length} entries, last id {last_id}, last change {change}")
        });
        format!(
            "the model has another result at every index from {from} to {to}: {call:?}; at {index} the stream has {known:?}"
        )
    }
}

/// Whether a log entry contains the range of a call, with the ids that the call received.
fn is_answered_in(call: &Call, entry: &Replayed) -> bool {
    let (Action::Range { stream, reverse, count, .. }, Some(Outcome::Read { entries, .. })) =
        (&call.action, call.outcome())
    else {
        return false;
    };
    parts(&entry.command, &entry.outcome).any(|part| match part {
        (Command::Query(millstream_streams::Query::Range(range)), Ok(Reply::Answer(Answer::Entries { ids, .. }))) => {
            (range.stream.as_str(), range.reverse, u64::from(range.count)) == (stream, *reverse, *count)
                && seen_ids(ids).into_iter().eq(entries.iter().map(|entry| entry.id))
        }
        _ => false,
    })
}

fn stream_of(action: &Action) -> Option<&str> {
    match action {
        Action::Range { stream, .. } | Action::Read { stream, .. } | Action::Describe { stream } => Some(stream),
        Action::ListPending { group, .. } | Action::CountPending { group } => Some(&group.0),
        _ => None,
    }
}

fn fits(action: &Action, received: &Outcome, cluster: &Cluster, name: &StreamName) -> bool {
    let nothing = Stream::default();
    let stream = cluster.model.streams.get(name).unwrap_or(&nothing);
    match (action, received) {
        (Action::Range { reverse, beyond, count, .. }, Outcome::Read { entries, more }) => {
            is_page(stream, *reverse, *beyond, *count, entries, *more)
        }
        (Action::Read { after: After::Id(after), count, .. }, Outcome::Read { entries, more }) => {
            is_page(stream, false, Some(*after), *count, entries, *more)
        }
        (Action::Read { after: After::Arrival, .. }, Outcome::Read { entries, .. }) => is_run(stream, entries),
        (Action::Describe { .. }, Outcome::Described { length, last_id, added, last_change }) => {
            let known = (stream.length(), seen_id(stream.last_id), stream.entries_added, stream.last_change_index);
            (*length, *last_id, *added, *last_change) == known
        }
        (Action::ListPending { group, count }, Outcome::Pending { entries, more }) => {
            let Ok(group) = GroupName::new(&group.1) else { return false };
            let query = PendingQuery {
                stream: name.clone(),
                group,
                start: EntryId::MIN,
                end: EntryId::MAX,
                count: u32::MAX,
                consumer: None,
                min_idle_ms: 0,
            };
            let Ok(page) = cluster.model.pending_list(&query) else { return false };
            let all = page.entries.iter().map(|pending| Pending {
                id: seen_id(pending.id),
                consumer: pending.consumer.as_ref().map(|consumer| consumer.as_str().to_owned()),
                deliveries: pending.delivery_count,
            });
            let all: Vec<_> = all.collect();
            is_start(&all, entries, *count, *more)
        }
        (Action::CountPending { group }, Outcome::PendingCount { count, consumers }) => {
            let Ok(group) = GroupName::new(&group.1) else { return false };
            let Ok(summary) = cluster.model.pending_summary(name, &group) else { return false };
            let known = summary.consumers.iter().map(|one| (one.consumer.as_str().to_owned(), one.count));
            (*count, consumers) == (summary.count, &known.collect())
        }
        _ => false,
    }
}

/// Whether these are the first entries in this direction: all, `count`, or fewer if `more` is set.
fn is_page(stream: &Stream, reverse: bool, beyond: Option<Id>, count: u64, received: &[Entry], more: bool) -> bool {
    let is_beyond = |id: EntryId| match beyond {
        None => true,
        Some(bound) if reverse => seen_id(id) < bound,
        Some(bound) => bound < seen_id(id),
    };
    let is_same = |received: &Entry, entry: &millstream_streams::Entry| {
        received.id == seen_id(entry.id) && received.content == content(&entry.fields)
    };
    let wanted = stream.entries.iter().filter(|entry| is_beyond(entry.id)).count();
    let mut forwards = stream.entries.iter().filter(|entry| is_beyond(entry.id));
    let mut backwards = stream.entries.iter().rev().filter(|entry| is_beyond(entry.id));
    let mut next = || if reverse { backwards.next() } else { forwards.next() };
    received.iter().all(|received| next().is_some_and(|entry| is_same(received, entry)))
        && received.len() as u64 <= count
        && (received.len() == wanted || (more && !received.is_empty()))
}

/// Whether these entries are adjacent in the stream.
fn is_run(stream: &Stream, received: &[Entry]) -> bool {
    let Some(first) = received.first() else { return true };
    let behind = stream.entries.iter().skip_while(|entry| seen_id(entry.id) < first.id);
    let run: Vec<_> = behind.take(received.len()).collect();
    run.len() == received.len()
        && run
            .iter()
            .zip(received)
            .all(|(entry, received)| received.id == seen_id(entry.id) && received.content == content(&entry.fields))
}

/// Whether these are the first items: all, `count`, or fewer if `more` is set.
fn is_start<T: PartialEq>(all: &[T], received: &[T], count: u64, more: bool) -> bool {
    all.starts_with(received)
        && received.len() as u64 <= count
        && (received.len() == all.len() || (more && !received.is_empty()))
}
