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
mod parts;
mod prepare;
mod probe;
mod probes;
mod problems;
mod read;
mod remote;
mod shared;
mod snapshot;
mod standby;
mod start_error;
mod state_machine;
mod status;
mod stopping;
mod storage;
mod subsystems;
#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "in a test a panic is a failure")]
mod testing;
mod time;
mod users;
mod write;

pub use archive::{ArchiveStatus, ArchivedIndex};
pub use expectations::AcceptableProblem;
pub use handle::{ArchiverCalls, Health, Leader, Members, Reads, Remote, Replica, Standby, Storage, Time, Writes};
pub use health::Unhealthy;
pub use hold::{HoldKind, is_planned};
pub use integrity::digests::Comparison;
pub use integrity::inspect;
pub use integrity::scrub::ScrubStatus;
pub use lifecycle::check_times;
pub use locations::Locations;
pub use membership::change::MembershipError;
pub use membership::join::choose_id;
pub use outcome::{Committed, Freshness, LeaderHint, Leadership, Unavailable};
pub use parts::ReplicaParts;
pub use probe::{StateAccess, StateProbe};
pub use read::readers::PageSource;
pub use snapshot::backup::{Backup, BackupError, Offloaded, Restore, RestoreError, Restored, restore};
pub use snapshot::export::Export;
pub use snapshot::replay::{Replayed, replay_to_file};
pub use snapshot::segment_rows::add_segments;
pub use start_error::StartError;
pub use status::{MemberStatus, Position, Role, Status};
pub use write::admission::SMALL_BYTES_MAX;
pub use write::clone::clone_in_steps;
pub use write::queues::Turn;
pub use write::sandbox::{Interrupted, Sandbox};

/// Reads and converts a stored state that no running replica uses, for replays, restores and the changes of a standby's role.
pub mod stored {
    pub use crate::checkpoint::blocks::StoredBlocks;
    pub use crate::checkpoint::gc::next_batch as next_garbage;
    pub use crate::checkpoint::rows::{core_key, engine_in_coverage};
    pub use crate::checkpoint::successor::copy_without_deleted;
    pub use crate::membership::identity::GROUP;
    pub use crate::snapshot::backup::{Founding, begin_cluster};
    pub use crate::snapshot::restored_index::restored_index;
    pub use crate::standby::{convert_to_standby, cover_as_standby, standby_log_id};
}
