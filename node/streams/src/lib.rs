//! The deterministic state machine of Millstream: streams, consumer groups and sessions, with the semantics of Redis
//! Streams.
//!
//! Its input is a [`Proposal`] from the replicated log; its output is an [`Applied`] with a [`Reply`] or a [`Refusal`],
//! equal on every replica.
//!
//! The modules form layers, and each imports only from those before it:
//!
//! 1. [`limits`], [`levels`] and `types`: constants, ids, names, keys, refusals, and the times of cron expressions.
//! 2. `encoding`: the bytes of rows and [`Block`]s, and what a checkpoint writes ([`Frozen`]). `timers`: the index of deadlines.
//! 3. `stream`, `value` and `cluster`: the data structures. Each encodes, freezes and restores its own rows.
//! 4. `keyspace`: maps keys to values.
//! 5. `state`: the whole [`State`]. It keeps the index of the blocks and the newest entries in memory, and reads older entries
//!    through [`Blocks`].
//! 6. [`queries`] read the state, and [`commands`] change it. The command table is in [`commands`].
//! 7. `apply`: [`State::apply`], which runs the command of a log entry. **Start reading there.**
//! 8. [`redis`]: converts requests of Redis clients to commands, and their outcomes to replies. [`undo`] plans the way back
//!    from a mistake. `earlier` applies the logs of earlier releases, as far as their rules differ from today's.
//!
//! This crate has no I/O, no clock, no randomness, no threads and no hash maps: time is part of the proposal. A command
//! is either answered or refused. Only a log or store that cannot be read is an error ([`ApplyError`]), and stops the
//! replica.

pub mod commands;
pub mod levels;
pub mod limits;
#[cfg(any(test, feature = "mutants"))]
pub mod mutants;
pub mod queries;
pub mod redis;
pub mod undo;

mod apply;
mod cluster;
mod earlier;
mod encoding;
mod keyspace;
mod quotas;
mod state;
mod stream;
mod timers;
mod types;
mod value;

pub use cluster::expectations::{Expectations, OtherCluster};
pub use cluster::hold::{ClusterHold, Switch};
pub use cluster::lineage::{lineage, successor_id};
pub use cluster::nodes::NodeRecord;
pub use cluster::request_keys::RequestKeyMemory;
pub use cluster::sessions::RequestId;
pub use cluster::users::{DEFAULT_USER, PasswordHash, StreamPattern, User, UserLimits, UserRecord};
pub use commands::*;
pub use encoding::block::{Block, BlockError, BlockFormatError, BlockKey, Blocks, NoBlocks};
pub use encoding::codec::DecodeError;
pub use encoding::freeze::{Frozen, FrozenBody, FrozenRows};
pub use encoding::outline::{FieldNames, Outline};
pub use encoding::row::RowKey;
pub use keyspace::defaults::Defaults;
pub use queries::*;
pub use state::describe::describe;
pub use state::meta::{Finalization, cluster_id_key, stored_cluster_id};
pub use state::restore::RestoreError;
pub use state::{State, rows};
pub use stream::config::{Retention, StreamConfig, StreamDefaults};
pub use stream::dead_letter::{DEAD_LETTER_FIELDS, DeadLetter};
pub use stream::entries::segments::BlockRange;
pub use stream::group::policy::filter::{FieldCondition, FieldTest};
pub use stream::group::policy::rate::RateLimit;
pub use stream::group::policy::{Backoff, CircuitBreaker, Policy, PolicyCounters, PolicyOption};
pub use stream::idempotency::{Idempotency, IdempotencyKey, ProducerId};
pub use stream::node_size::NodeSize;
pub use stream::recurring::{LastTick, Recurring, TICK_FIELDS, TickCounters};
pub use stream::references::{References, Removal};
pub use stream::settings::StreamSettings;
pub use stream::trim::{TrimPolicy, TrimThreshold};
pub use timers::Timer;
pub use types::blob::Blob;
pub use types::capacity::{Capacity, CapacityLimit};
pub use types::change::Change;
pub use types::channel::{ByKind, Message, SubscriptionKind};
pub use types::cluster_limits::{ClusterLimit, ClusterLimits};
pub use types::compaction::{Compaction, Tombstone};
pub use types::datum::Datum;
pub use types::entry::{Entry, Fields, FieldsError};
pub use types::entry_id::{EntryId, ParseEntryIdError};
pub use types::events::KeyspaceEvents;
pub use types::key_hash::KeyHash;
pub use types::key_info::KeyInfo;
pub use types::names::{
    ConsumerName, DEFAULT_DB, GroupName, Key, NameError, SCRIPTS_DB, SUBSCRIBERS_DB, ScheduleName, StreamName,
};
pub use types::number::{Score, format_float, parse_float, parse_integer};
pub use types::quota::{Quota, QuotaInfo, QuotaLimit, QuotaPart, QuotaReached, QuotaUsage};
pub use types::recurrence::{Cron, CronTicks, Recurrence, Ticks};
pub use types::refusal::{LastIdBound, Refusal, ValueError};
pub use types::rules::Rules;
pub use types::segment::{LocalLimits, SegmentId, SegmentRef};
pub use types::time_offset::TimeOffset;
pub use types::value_type::ValueType;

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
