//! Tools for the data directory of a node that does not run: `verify`, `dump`, `backup` and `restore`. `archive` needs no
//! data directory.
//!
//! Only `restore` changes the directory. The engines of the state store write when they open (sled always does), so the
//! state is copied to a scratch directory and opened there. `backup` also copies the log, to recover it as a start does.
//! All other files are read in place.

mod archive;
mod backup;
mod command;
mod dump;
mod error;
mod restore;
mod scratch;
mod source;
mod verify;

pub use archive::ArchiveTool;
pub use backup::{BackupArguments, backup};
pub use command::{DumpArguments, Tool, VerifyArguments, run};
pub use dump::{Dump, Part, dump};
pub use error::ToolError;
pub use restore::{RestoreArguments, restore};
pub use source::{ARCHIVE_HEADING, StoreArguments};
pub use verify::{Checked, Report, verify};
