//! The objects of the archive: their names and bytes, and how they are listed and read. docs/storage.md shows the layout.
//!
//! An archive has the applied log of a cluster, and *bases*: copies of the state at some log indexes. These never change, and the
//! log is equal on all nodes. So the uploads of two leaders may overlap or arrive late, and need no lock.
//!
//! This module does not interpret entries and rows. [`crate::replica`] writes and replays them.

mod catalog;
mod error;
mod format;
mod log_reader;
mod names;
mod point;
mod segments;
mod status;
mod store;
mod uptime;

pub use catalog::{Base, Content};
pub(crate) use catalog::{Bases, Coverage};
pub use error::ArchiveError;
pub(crate) use format::{LogObject, decode_rows, push_item, seal};
pub(crate) use log_reader::LogReader;
pub(crate) use names::{BaseId, Folder, LogName, PartName};
pub use point::{Point, Until, Window};
pub(crate) use segments::{Tombstone, decode_segment, encode_segment, find_segment};
pub(crate) use status::{Heartbeat, NodeName, NodeObject, Writer};
pub use store::Archive;
pub(crate) use uptime::Uptime;
