//! The objects of the archive: their names and bytes, and how they are listed and read. README.md of this crate shows the layout.
//!
//! An archive has the applied log of a cluster, and *bases*: copies of the state at some log indexes. These never change, and the
//! log is equal on all nodes. So the uploads of two leaders may overlap or arrive late, and need no lock.
//!
//! This crate does not interpret entries and rows. The replica writes and replays them.

mod catalog;
mod copies;
mod error;
mod format;
mod located;
mod log_reader;
mod names;
mod point;
mod segments;
mod status;
mod store;
mod uptime;

pub use catalog::{Base, Bases, Content, Coverage};
pub use copies::{Copies, CopiesStatus, Unused};
pub use error::ArchiveError;
pub use format::{LogObject, Sealed, decode_rows, push_item, seal};
pub use located::LocatedSegments;
pub use log_reader::LogReader;
pub use names::{BaseId, Folder, LogName, PartName};
pub use point::{Point, Until, Window};
pub use segments::{Tombstone, decode_segment, encode_segment, find_segment};
pub use status::{Addresses, Heartbeat, NodeName, NodeObject, ReleaseNotice, Writer};
pub use store::Archive;
pub use uptime::Uptime;
