//! Writes and replays the [archive](crate::archive).
//!
//! The leader uploads the applied log ([`upload`]) and the bases ([`base`]), and deletes what has left the window
//! ([`maintain`]). [`tasks`] runs them, and [`progress`] has what each node knows about them. Nothing in the path of a write waits
//! for any of this. [`sharing`] checks that all nodes have the same archive.
//!
//! [`replay`] rebuilds an earlier state, for [`restore`], [`verify`] and [`history`]. A [`standby`] applies the archive continuously.
//!
//! The same store has the [`segments`] with old entries.

mod base;
pub(super) mod history;
mod maintain;
pub(super) mod progress;
pub(super) mod replay;
pub(super) mod restore;
pub(super) mod segments;
mod sharing;
pub(super) mod standby;
pub(super) mod tasks;
mod upload;
pub(super) mod verify;
