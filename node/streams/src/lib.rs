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
pub mod queries;
pub mod rows;

mod block;
mod budget;
mod codec;
mod config;
mod describe;
mod digest;
mod entries;
mod entry;
mod entry_id;
mod error;
mod freeze;
mod group;
mod idempotency;
mod lag;
#[cfg(feature = "mutants")]
pub mod mutants;
mod names;
mod node_size;
mod pending;
mod producers;
mod read_ahead;
mod removal;
mod restore;
mod retention;
mod sample;
mod session;
mod state;
mod stream;
mod streams;
mod trim;
mod users;

pub use block::{Block, BlockError, BlockFormatError, BlockKey, Blocks, NoBlocks};
pub use codec::{Proposal, RequestId, decode_applied, decode_outcome, encode_applied, encode_outcome, encode_proposal};
pub use commands::*;
pub use config::{Retention, StreamConfig, StreamDefaults};
pub use describe::{describe, describe_proposal};
pub use entry::{Entry, Fields, FieldsError};
pub use entry_id::{EntryId, ParseEntryIdError};
pub use error::{ApplyError, DecodeError, LastIdBound, Outcome, Refusal, RestoreError};
pub use freeze::{Frozen, FrozenBody, FrozenRows};
pub use idempotency::{Idempotency, IdempotencyKey, ProducerId};
pub use names::{ConsumerName, GroupName, NameError, StreamName};
pub use node_size::NodeSize;
pub use queries::*;
pub use read_ahead::ReadAhead;
pub use removal::{References, Removal};
pub use rows::RowKey;
pub use sample::{SAMPLE_VERSION, SamplePlan};
pub use state::{Applied, Change, Decoded, NodeRecord, State};
pub use trim::{TrimPolicy, TrimThreshold};
pub use users::{DEFAULT_USER, PasswordHash, StreamPattern, User, UserRecord};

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
