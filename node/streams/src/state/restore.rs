//! Builds the state from its rows, in the order of their keys. Each row goes to its place at once, so a restart needs no more
//! memory than the state. Rows that contradict each other are an error: the node then moves the store aside and rebuilds it.

use bytes::Bytes;

use super::State;
use super::kinds::{self, Builder};
use super::meta::MetaKey;
use crate::cluster::users::Users;
use crate::encoding::codec::DecodeError;
use crate::encoding::row::{RowError, RowKey, RowKind};
use crate::keyspace::restore::KeyspaceBuilder;

/// Why a state cannot be built from rows.
#[derive(Debug, thiserror::Error)]
pub enum RestoreError<E> {
    #[error("cannot read the rows")]
    Source(#[source] E),
    #[error("row {key}: {error}")]
    Row {
        /// The row's key, for people.
        key: String,
        error: DecodeError,
    },
    /// Rows contradict each other, or some are missing.
    #[error("the rows are inconsistent: {problem}")]
    Inconsistent {
        /// A description for people.
        problem: String,
    },
}

impl State {
    /// Builds the state from its rows, which must be in the order of their keys. Bodies of blocks are ignored and can be
    /// omitted. Without any rows, this is [`State::before_first_entry`].
    pub fn restore<E>(rows: impl IntoIterator<Item = Result<(RowKey, Bytes), E>>) -> Result<State, RestoreError<E>> {
        // The builder exists from the meta row on, and until rows contradict each other.
        let mut builder = None;
        let mut inconsistency = None;
        for row in rows {
            let (key, value) = row.map_err(RestoreError::Source)?;
            let undecodable = |error| RestoreError::Row { key: format!("{key:?}"), error };
            if builder.is_none() && inconsistency.is_none() {
                if MetaKey::decode(&key).is_some() {
                    builder = Some(Builder::new(&value).map_err(undecodable)?);
                    continue;
                }
                inconsistency = Some("no meta row".to_owned());
            }
            match kinds::restore(builder.as_mut(), &key, value) {
                Some(Ok(())) => {}
                Some(Err(RowError::Undecodable(error))) => return Err(undecodable(error)),
                // A row of an unknown kind may still follow. It would explain the inconsistency: a newer version wrote the rows.
                Some(Err(RowError::Inconsistent(problem))) => (builder, inconsistency) = (None, Some(problem)),
                None => return Err(undecodable(DecodeError::malformed("unknown kind of key"))),
            }
        }
        let finished = match (inconsistency, builder) {
            (Some(problem), _) => Err(problem),
            (None, Some(builder)) => builder.finish(),
            (None, None) => Ok(State::before_first_entry()),
        };
        finished.map_err(|problem| RestoreError::Inconsistent { problem })
    }
}

impl Builder {
    fn new(meta_row: &[u8]) -> Result<Builder, DecodeError> {
        let meta = MetaKey::decode_value(meta_row)?;
        let keyspace = KeyspaceBuilder::new(meta.incarnations, meta.tokens.unwrap_or(0));
        let users = Users::restored(meta.users_changed_at.unwrap_or_default());
        Ok(Builder { state: State { meta, users, ..State::before_first_entry() }, keyspace })
    }

    fn finish(self) -> Result<State, String> {
        let Builder { mut state, mut keyspace } = self;
        keyspace.quotas.counts_everything = state.rule_set().quotas_count_everything;
        let offset = state.time_offset();
        state.keyspace = keyspace.finish(&mut state.timers, state.meta.clock_ms, offset)?;
        state.keyspace.built_in = state.rule_set().stream_defaults;
        state.keyspace.values.configured_bytes_max = state.meta.value_memory_bytes_max;
        state.sessions.schedule(&mut state.timers, state.meta.clock_ms);
        Ok(state)
    }
}
