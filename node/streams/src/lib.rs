//! The deterministic state machine of Millstream: streams, consumer groups and sessions, with the semantics of Redis
//! Streams.
//!
//! Its input is a [`Proposal`] from the replicated log; its output is an [`Applied`] with a [`Reply`] or a [`Refusal`],
//! equal on every replica.
//!
//! - [`State`] is the whole state. [`commands`] change it, [`queries`] read it.
//! - [`Block`]s contain up to 100 entries each. The state keeps their index and the newest entries in memory; older
//!   ones are in the node's store and are read through [`Blocks`].
//! - [`RowKey`] and [`Frozen`] define what a checkpoint writes; [`State::restore`] reads it.
//!
//! This crate has no I/O, no clock, no randomness, no threads and no hash maps: time is part of the proposal. A command
//! is either answered or refused. Only a log or store that cannot be read is an error ([`ApplyError`]), and stops the
//! replica.

pub mod commands;
pub mod limits;
#[cfg(feature = "mutants")]
pub mod mutants;
pub mod queries;

mod cluster;
mod encoding;
mod keyspace;
mod state;
mod stream;
mod timers;
mod types;

pub use cluster::nodes::NodeRecord;
pub use cluster::sessions::RequestId;
pub use cluster::users::{DEFAULT_USER, PasswordHash, StreamPattern, User, UserRecord};
pub use commands::*;
pub use encoding::block::{Block, BlockError, BlockFormatError, BlockKey, Blocks, NoBlocks};
pub use encoding::codec::DecodeError;
pub use encoding::freeze::{Frozen, FrozenBody, FrozenRows};
pub use encoding::row::RowKey;
pub use queries::*;
pub use state::describe::describe;
pub use state::restore::RestoreError;
pub use state::{State, rows};
pub use stream::config::{Retention, StreamConfig, StreamDefaults};
pub use stream::idempotency::{Idempotency, IdempotencyKey, ProducerId};
pub use stream::node_size::NodeSize;
pub use stream::references::{References, Removal};
pub use stream::trim::{TrimPolicy, TrimThreshold};
pub use timers::Timer;
pub use types::change::Change;
pub use types::entry::{Entry, Fields, FieldsError};
pub use types::entry_id::{EntryId, ParseEntryIdError};
pub use types::key::{DEFAULT_DB, Key, KeyInfo, KeyName};
pub use types::names::{ConsumerName, GroupName, NameError, StreamName};
pub use types::refusal::{LastIdBound, Refusal};

/// Whether a planted bug is on: `mutant!(DedupOff)`. Always `false` unless this crate is built with its feature
/// `mutants`. Also used by the node and the client.
#[cfg(feature = "mutants")]
#[macro_export]
macro_rules! mutant {
    ($name:ident) => {
        $crate::mutants::on($crate::mutants::Mutant::$name)
    };
}

#[cfg(not(feature = "mutants"))]
#[macro_export]
macro_rules! mutant {
    ($name:ident) => {
        false
    };
}
