//! Feature levels, for upgrades of one node at a time.
//!
//! A level is a set of formats. The leader uses a format only when all members support its level. The command table names the
//! level of each command.
//!
//! From [`VERSION_0_7`] on, support is not enough: the cluster reaches a level only with the command
//! [`FinishUpgrade`](crate::FinishUpgrade). Until then, each node must be able to go back to the previous version. So a new format
//! in a node's own files, in a backup or in the archive must wait for [`State::feature_level`](crate::State::feature_level) too.

use minicbor::{Decode, Encode};

/// The first release, which did not send its level.
pub const FIRST_RELEASE: u32 = 0;
/// Owners of sessions, and releases that skip released entries.
pub const WITH_ALL_FIELDS: u32 = 1;
/// Users.
pub const WITH_USERS: u32 = 2;
/// Commands with settings of the node that received them.
pub const WITH_NODE_SETTINGS: u32 = 3;
/// Pipelines and queries for a length in the log, and the call Confirm.
pub const WITH_PIPELINES: u32 = 4;
/// State stores with packs.
pub const WITH_PACKS: u32 = 5;
/// The command that fires timers.
pub const WITH_TIMERS: u32 = 6;
/// Policies of consumer groups, and scheduled entries.
pub const WITH_POLICIES: u32 = 7;
/// Values of other types than streams, expiry, databases, binary names, scripts and pub/sub.
pub const WITH_VALUES: u32 = 8;
/// The addresses of the nodes for Redis clients.
pub const WITH_REDIS_ADDRESSES: u32 = 9;
/// All formats that version 0.4.0 adds.
pub const VERSION_0_4: u32 = 10;
/// All formats that version 0.5.0 adds.
pub const VERSION_0_5: u32 = 11;
/// All formats that version 0.6.0 adds.
pub const VERSION_0_6: u32 = 12;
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
