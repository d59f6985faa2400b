//! Writes and replays the [archive](millstream_node_archive).
//!
//! The leader uploads the applied log ([`upload`]) and the bases ([`base`]), and deletes what has left the window
//! ([`maintain`]). [`tasks`] runs them, and [`progress`] has what each node knows about them. Nothing in the path of a write waits
//! for any of this. [`sharing`] checks that all nodes have the same archive, and [`ownership`] that no copy of the cluster has it.
//!
//! [`replay`] rebuilds an earlier state, for [`restore`], [`verify`] and [`history`]. A [`standby`] applies the archive continuously,
//! and watches its [`source`]. [`sites`] lets it take the place of the cluster.
//!
//! The same store has the [`segments`] with old entries.

mod base;
mod crossing;
mod earlier;
pub(super) mod events;
pub(super) mod history;
mod maintain;
mod ownership;
pub(super) mod progress;
pub(super) mod replay;
pub(super) mod restore;
pub(super) mod restore_at_start;
mod seek;
pub(super) mod segments;
mod sharing;
pub(super) mod sites;
mod source;
pub(super) mod standby;
pub(super) mod tasks;
mod undo;
mod upload;
pub(super) mod verify;
