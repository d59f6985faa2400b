//! One Raft group's replica on this node.
//!
//! A write: [`Writes::propose`] stamps the leader's time, encodes the proposal once and passes it through [`write`] to
//! openraft, which appends it to the log of this node and to those of the followers.
//! When a majority has it on stable storage, [`state_machine`] applies it and the caller gets the outcome. A read:
//! [`Reads::barrier`], then [`Replica::with_state`].
//!
//! The crates above this one do not use openraft. A fault stops the node: at once by `World::abort`, or cleanly by
//! [`Replica::failed`] if an operator has to repair something.
//!
//! The files build on each other, and no two import each other: [`outcome`] and [`shared`] hold types and data, and each
//! subsystem owns its state; [`subsystems`] puts these together; [`state_machine`] and [`handle`] use them; background
//! tasks work with the handle; [`lifecycle`] starts them all.

mod archive;
mod calls;
mod checkpoint;
mod disk;
mod expectations;
mod handle;
mod health;
mod hold;
mod integrity;
mod leader;
mod lifecycle;
mod locations;
mod membership;
mod outcome;
mod prepare;
mod probes;
mod problems;
mod read;
mod remote;
mod shared;
mod snapshot;
mod start_error;
mod state_machine;
mod status;
mod stopping;
mod subsystems;
#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "in a test a panic is a failure")]
mod testing;
mod time;
mod users;
mod write;

pub use archive::events::HistoryEvent;
pub use archive::history::History;
pub use archive::progress::ArchiveStatus;
pub use archive::replay::{OnProgress, Replay, Replayer};
pub use archive::restore::restore_archive;
pub use archive::restore_at_start::restore_at_start;
pub use archive::segments::read::SEGMENT_WAIT;
pub use archive::sites::convert::promote;
pub use archive::sites::release::Released;
pub use archive::sites::switch::Site;
pub use archive::verify::Verification;
pub use expectations::AcceptableProblem;
pub use handle::{Health, Leader, Members, Reads, Remote, Replica, Storage, Time, Writes};
pub use health::Unhealthy;
pub use hold::HoldKind;
pub use integrity::digests::Comparison;
pub use integrity::inspect;
pub use integrity::scrub::ScrubStatus;
pub use lifecycle::{ReplicaParts, check_times};
pub use membership::change::MembershipError;
pub use membership::join::choose_id;
pub use outcome::{Committed, Freshness, LeaderHint, Leadership, Unavailable};
pub use snapshot::backup::{Backup, BackupError, Restore, RestoreError, Restored, restore};
pub use snapshot::replay::{Replayed, replay_to_file};
pub use start_error::StartError;
pub use status::{MemberStatus, Position, Role, Status};
pub use write::admission::SMALL_BYTES_MAX;
pub use write::clone::clone_in_steps;
pub use write::queues::Turn;
pub use write::sandbox::{Interrupted, Sandbox};
