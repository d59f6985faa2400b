//! A reference model of the state machine: a second implementation, written from the behaviour of Redis Streams and
//! independently of the first. It uses plain vectors and linear searches.
//!
//! [`Model::step`] applies a command and checks the observed outcome. Where the state machine has a choice (an
//! approximate trim deletes whole blocks, which the model does not have), the model checks the limits of the choice and
//! adopts it.
//!
//! Two programs compare the state machine with the model: `tests/model` of millstream-streams, after each command and
//! with all queries; and the witness of the simulator, which replays the log of a cluster. Only the latter uses
//! sessions and node records ([`Cluster`]).
//!
//! The model has only the present rules. Those of 0.7.0 differ from them only in quotas, which it lacks.
//!
//! The model does not implement the limits on what a command examines (`WORK_MAX`, `TRIM_SCAN_MAX` and others), nor
//! those on held, redriven and scheduled entries: its users must stay below them. A group must have at most 20 partitions with a
//! backlog and 100 tenants, and its unread entries must not be offloaded. The model has no defaults by pattern.
//!
//! One rare case depends on blocks, so the model is exact there only for a stream of one block: an entry in flight is deleted,
//! its group is moved before it, and a trim then reaches no block with a pending entry of that group.
//!
//! The model does not implement values and the expiry of keys. A log that has them must keep them outside database 0; see
//! [`Model::ignores_other_databases`].
//!
//! [`Audit`] checks the guarantees of a group with a policy without the model.

#![allow(clippy::unwrap_used, reason = "a model that contradicts itself must not go on")]

mod arguments;
mod audit;
mod batch;
mod budget;
mod capacity;
mod cluster;
mod compaction;
mod expiry;
mod flow;
mod flow_state;
mod groups;
mod idempotency;
mod key_field;
mod lag;
mod lists;
mod outcome;
mod pipeline;
mod policy;
mod policy_reads;
mod queries;
mod recurring;
mod schedule;
mod scripts;
mod state;
mod step;
mod streams;
mod trimming;
mod unread;

pub use audit::Audit;
pub use cluster::{Cluster, Done, Session};
pub use idempotency::expire;
pub use state::{Consumer, Corners, Group, Key, Model, Pending, Producers, Remembered, Stream, Wait};
pub use trimming::retain;
