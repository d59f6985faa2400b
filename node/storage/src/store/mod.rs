//! The state as rows: keys and values, which this module does not interpret.
//!
//! An engine (sled, redb, or memory for small data) stores small values under raw keys. `rows.rs` adds a checksum to
//! every row and splits values that are too large for a page of the engine. `packed/` joins small rows, so that the engine gets
//! few. [`StateDir`] replaces a whole store by another when a snapshot is installed.

mod error;
mod generation;
mod guard;
mod memory;
mod packed;
mod pages;
mod rebuild;
mod redb;
mod rows;
mod sled;
mod sled_database;
mod sled_eviction;
mod sled_leaves;
#[cfg(test)]
#[cfg(target_os = "linux")]
mod sled_power_tests;
#[cfg(all(target_os = "linux", target_env = "gnu"))]
mod sled_reads;
mod sled_segments;
// On other systems, sled syncs the whole file by itself.
#[cfg(target_os = "linux")]
mod sled_sync;
#[cfg(all(target_os = "linux", target_env = "gnu"))]
mod sled_writes;
mod space_wait;
mod state_store;

pub use self::error::StoreError;
pub use self::generation::{NextGeneration, StateDir};
pub use self::rebuild::Rebuild;
pub use self::state_store::{Batch, DAMAGED_MAX, PackSizes, Reusable, Rows, StateStore, Verified, verify_all};
