//! Feature levels, for upgrades of one node at a time.
//!
//! A level is a set of formats. A node replays the logs of all levels, and proposes only the formats of its own version and of the
//! previous one. [`Command::needs_newest_level`](crate::Command::needs_newest_level) tells them apart.
//!
//! The cluster reaches a level only with the command [`FinishUpgrade`](crate::FinishUpgrade). Until then, each node must be able to
//! go back to the previous version. So a new format in a node's own files, in a backup or in the archive must wait for
//! [`State::feature_level`](crate::State::feature_level) too.

use minicbor::{Decode, Encode};

/// All formats that version 0.7.0 adds.
pub const VERSION_0_7: u32 = 13;
/// All formats that version 0.8.0 adds.
pub const VERSION_0_8: u32 = 14;
/// The level of this version.
pub const FEATURE_LEVEL: u32 = Version::NEWEST.feature_level();

/// A version to which an upgrade can be finished. It is no number, so that an earlier program cannot decode it, and stops.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
#[cbor(index_only)]
pub enum Version {
    #[n(0)]
    V0_7,
    #[n(1)]
    V0_8,
}

impl Version {
    /// The version of this program.
    pub const NEWEST: Version = Version::V0_8;
    /// The oldest version whose formats this program proposes, and with whose nodes it works.
    pub const PREVIOUS: Version = Version::V0_7;

    /// The level of its formats.
    pub const fn feature_level(self) -> u32 {
        match self {
            Version::V0_7 => VERSION_0_7,
            Version::V0_8 => VERSION_0_8,
        }
    }
}
