//! Writes and replays the [archive](millstream_node_archive), and switches between sites. The [`Archiver`] starts the replica, and uses it
//! only through its handles.
//!
//! The leader uploads the applied log ([`upload`]) and the bases ([`base`]), and deletes what has left the window
//! ([`maintain`]). [`tasks`] runs them, and [`progress`] has what each node knows about them. Nothing in the path of a write waits
//! for any of this. [`sharing`] checks that all nodes have the same archive, and [`moved`] and [`ownership`] that no copy of the
//! cluster has it.
//!
//! [`replay`] rebuilds an earlier state, for [`restore`], [`verify`] and [`history`]. A [`standby`] applies the archive continuously,
//! and watches its [`source`]. [`sites`] lets it take the place of the cluster.
//!
//! The same store has the [`segments`] with old entries.

mod base;
mod crossing;
mod earlier;
mod events;
mod handle;
mod history;
mod lifecycle;
mod maintain;
mod moved;
mod ownership;
mod progress;
mod replay;
mod restore;
mod restore_at_start;
mod seek;
mod segments;
mod sharing;
mod sites;
mod source;
mod standby;
mod tasks;
mod undo;
mod upload;
mod verify;

pub use events::HistoryEvent;
pub use handle::Archiver;
pub use history::History;
pub use replay::{OnProgress, Replay, Replayer};
pub use restore::{engine_in_archive, restore_archive};
pub use restore_at_start::restore_at_start;
pub use segments::read::SEGMENT_WAIT;
pub use sites::convert::promote;
pub use sites::release::Released;
pub use sites::switch::Site;
pub use verify::Verification;
