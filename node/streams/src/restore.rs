//! Builds the state from its rows, in the order of their keys. Each row goes to its place at once, so a restart needs no more
//! memory than the state. Rows that contradict each other are an error: the node then moves the store aside and rebuilds it.

use std::collections::BTreeMap;

use bytes::Bytes;

use crate::codec;
use crate::error::{DecodeError, RestoreError};
use crate::group::Group;
use crate::names::GroupName;
use crate::producers::Producers;
use crate::rows::{Row, RowKey};
use crate::state::{NodeRecord, State};
use crate::stream::{Stream, StreamHead};

/// Why a row was not restored.
enum Problem {
    Undecodable(DecodeError),
    Inconsistent(String),
}

impl From<DecodeError> for Problem {
    fn from(error: DecodeError) -> Self {
        Self::Undecodable(error)
    }
}

impl From<String> for Problem {
    fn from(problem: String) -> Self {
        Self::Inconsistent(problem)
    }
}

#[derive(Default)]
struct Restorer {
    /// `None` before the meta row, which is the first.
    state: Option<State>,
    /// The stream and the name of each group by its incarnation, which is all that consumers and pending entries have of it.
    groups: BTreeMap<u64, (u64, GroupName)>,
    /// The pages of idempotency keys of one stream, with its incarnation.
    producers: Option<(u64, BTreeMap<u64, Bytes>)>,
    /// Incarnations of streams and groups that have rows but no head. These rows are garbage if a later row says so.
    orphans: BTreeMap<u64, &'static str>,
}

impl State {
    /// Builds the state from its rows, which must be in the order of their keys. Bodies of blocks are ignored and can be
    /// omitted. Without any rows, this is the state before the first command.
    pub fn restore<E>(rows: impl IntoIterator<Item = Result<(RowKey, Bytes), E>>) -> Result<State, RestoreError<E>> {
        let mut restorer = Restorer::default();
        let mut inconsistency = None;
        for row in rows {
            let (key, value) = row.map_err(RestoreError::Source)?;
            let undecodable = |error| RestoreError::Row { key: format!("{key:?}"), error };
            let unknown = || undecodable(DecodeError::Malformed { problem: "unknown kind of key".to_owned() });
            let row = key.parse().ok_or_else(unknown)?;
            // A row of an unknown kind may still follow. It would explain the inconsistency: a newer version wrote the rows.
            if inconsistency.is_none() {
                match restorer.add(row, value) {
                    Ok(()) => {}
                    Err(Problem::Undecodable(error)) => return Err(undecodable(error)),
                    Err(Problem::Inconsistent(problem)) => inconsistency = Some(problem),
                }
            }
        }
        inconsistency.map_or_else(|| restorer.finish(), Err).map_err(|problem| RestoreError::Inconsistent { problem })
    }
}

impl Restorer {
    fn add(&mut self, row: Row, value: Bytes) -> Result<(), Problem> {
        let state = match (&mut self.state, &row) {
            (Some(state), _) => state,
            (None, Row::Meta) => {
                self.state = Some(State::from_meta(codec::decode(&value)?));
                return Ok(());
            }
            (None, _) => return Err("no meta row".to_owned().into()),
        };
        match row {
            Row::Meta => return Err("a second meta row".to_owned().into()),
            Row::Node { node_id } => {
                let node: NodeRecord = codec::decode(&value)?;
                if node.node_id != node_id {
                    return Err(DecodeError::Malformed { problem: "the key belongs to another node".to_owned() }.into());
                }
                state.restore_node(node);
            }
            Row::Stream { name } => {
                let head: StreamHead = codec::decode(&value)?;
                if !state.streams.restore_stream(Stream::restored(name, &head)) {
                    let incarnation = head.incarnation;
                    return Err(
                        format!("incarnation {incarnation} of a stream is a duplicate or was never given").into()
                    );
                }
            }
            Row::BlockIndex { stream, first } => match state.streams.restoring(stream) {
                Some(stream) => {
                    let restored = stream.entries.restore_block(first, codec::decode(&value)?);
                    restored.map_err(|error| format!("stream {:?}: {error}", stream.name()))?;
                }
                None => drop(self.orphans.insert(stream, "blocks of stream")),
            },
            Row::Group { stream, name } => match state.streams.restoring(stream) {
                Some(found) => {
                    let group = Group::restore(&value)?;
                    if let Some((_, other)) = self.groups.insert(group.incarnation(), (stream, name.clone())) {
                        return Err(format!("another group has the same incarnation as {other:?}").into());
                    }
                    found.groups.insert(name, Box::new(group));
                }
                None => drop(self.orphans.insert(stream, "a group of stream")),
            },
            Row::Consumer { group, consumer } => {
                self.add_to_group(group, "consumer of group", |group| group.restore_consumer(consumer, &value))?;
            }
            Row::Pending { group, from } => {
                self.add_to_group(group, "pending entries of group", |group| group.restore_page(from, &value))?;
            }
            Row::Session { session } => {
                state.sessions.restore(session, &value).map_err(|error| format!("session {session}: {error}"))?;
            }
            Row::Replies { session, page } => {
                let restored = state.sessions.restore_page(session, page, &value);
                restored.map_err(|error| format!("session {session}: {error}"))?;
            }
            Row::Producers { stream, page } => {
                if self.producers.as_ref().is_some_and(|(other, _)| *other != stream) {
                    self.finish_producers()?;
                }
                self.producers.get_or_insert((stream, BTreeMap::new())).1.insert(page, value);
            }
            Row::Deleted { incarnation } => {
                if let Some(stream) = state.streams.restoring(incarnation) {
                    return Err(format!("stream {:?} exists although it is marked as deleted", stream.name()).into());
                }
                if let Some((_, name)) = self.groups.get(&incarnation) {
                    return Err(format!("group {name:?} exists although it is marked as deleted").into());
                }
                self.finish_producers()?;
                self.orphans.remove(&incarnation);
            }
            Row::User { name } => {
                state.users.restore(&name, &value).map_err(|error| format!("user {name:?}: {error}"))?;
            }
            Row::ObsoleteBlocks { .. } | Row::Body { .. } => {}
        }
        Ok(())
    }

    /// Passes the group with this incarnation to `add`. `what` describes the row, in case there is no such group.
    fn add_to_group(
        &mut self,
        incarnation: u64,
        what: &'static str,
        add: impl FnOnce(&mut Group) -> Result<(), DecodeError>,
    ) -> Result<(), String> {
        let found = self.groups.get(&incarnation).and_then(|(stream, name)| {
            Some((name, self.state.as_mut()?.streams.restoring(*stream)?.groups.get_mut(name)?))
        });
        match found {
            Some((name, group)) => add(group).map_err(|error| format!("group {name:?}: {error}"))?,
            None => drop(self.orphans.insert(incarnation, what)),
        }
        Ok(())
    }

    /// Passes the collected pages of idempotency keys to their stream.
    fn finish_producers(&mut self) -> Result<(), String> {
        let (Some((incarnation, pages)), Some(state)) = (self.producers.take(), &mut self.state) else { return Ok(()) };
        let Some(stream) = state.streams.restoring(incarnation) else {
            self.orphans.insert(incarnation, "idempotency keys of stream");
            return Ok(());
        };
        let name = stream.name().clone();
        let restored = Producers::restore(stream.producers.counters(), pages);
        stream.producers = restored.map_err(|error| format!("stream {name:?}: {error}"))?;
        state.streams.refresh_retained(&name);
        Ok(())
    }

    fn finish(mut self) -> Result<State, String> {
        self.finish_producers()?;
        if let Some((incarnation, what)) = self.orphans.first_key_value() {
            return Err(format!("{what} {incarnation}, which does not exist"));
        }
        let mut state = self.state.unwrap_or_default();
        for stream in state.streams.all_restoring() {
            stream.entries.finish_restore().map_err(|error| format!("stream {:?}: {error}", stream.name()))?;
        }
        Ok(state)
    }
}
