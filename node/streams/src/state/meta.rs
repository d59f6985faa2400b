//! The single values of the state.

use minicbor::{Decode, Encode};

use crate::cluster::hold::ClusterHold;
use crate::encoding::codec::{self, DecodeError};
use crate::encoding::row::{RowKey, RowKind, row_kind};
use crate::levels::Version;
use crate::types::rules::Rules;

row_kind! {
    1 "Meta" MetaKey {} => Meta, ["clock_ms", "digest", "applied", "cluster_id", "incarnations", "users_changed_at", "feature_level", "value_memory_bytes_max",
        "time_offset_ms", "set_back_ms", "hold", "last_merge", "tokens", "finalization", "finalization.log_index", "finalization.unix_ms"]
}

row_kind! {
    /// The rules from 0.5.0 on. An earlier version would ignore a new field of the meta row, but it refuses an unknown row.
    26 "Rules" RulesKey {} => RulesRow, ["rules"]
}

#[derive(Debug, Clone, Copy, Encode, Decode)]
pub(crate) struct RulesRow {
    #[n(0)]
    pub(crate) rules: Rules,
}

row_kind! {
    /// The version of the last finished upgrade. Earlier versions refuse this row.
    34 "Version" VersionKey {} => VersionRow, ["version"]
}

#[derive(Debug, Clone, Copy, Encode, Decode)]
pub(crate) struct VersionRow {
    #[n(0)]
    pub(crate) version: Version,
}

#[derive(Debug, Clone, Default, Encode, Decode)]
pub(crate) struct Meta {
    /// See [`crate::State::clock_ms`].
    #[n(0)]
    pub(crate) clock_ms: u64,
    /// See [`crate::State::digest`].
    #[n(1)]
    #[cbor(with = "codec::wide")]
    pub(crate) digest: u128,
    /// See [`crate::State::applied_index`].
    #[n(2)]
    pub(crate) applied: u64,
    /// See [`crate::State::cluster_id`].
    #[n(3)]
    pub(crate) cluster_id: Option<String>,
    /// The last incarnation given to a stream or group.
    #[n(4)]
    pub(crate) incarnations: u64,
    /// See [`crate::State::users_changed_at`]. `None`: there are no users.
    #[n(5)]
    pub(crate) users_changed_at: Option<u64>,
    /// See [`crate::State::feature_level`]. `None` below the level of policies.
    #[n(6)]
    pub(crate) feature_level: Option<u32>,
    /// The limit on the memory of values, if an operator has set one.
    #[n(7)]
    pub(crate) value_memory_bytes_max: Option<u64>,
    /// See [`crate::State::time_offset`]. `None` until the first step.
    #[n(8)]
    pub(crate) time_offset_ms: Option<i64>,
    /// See [`crate::State::set_back_ms`]. `None` until the first step.
    #[n(9)]
    pub(crate) set_back_ms: Option<u64>,
    /// See [`crate::State::hold`].
    #[n(10)]
    pub(crate) hold: Option<Box<ClusterHold>>,
    /// The id of the undo that has last merged a key, and the log index of that step.
    #[n(11)]
    pub(crate) last_merge: Option<(u64, u64)>,
    /// See [`crate::State::first_token`]. `None` until the first delivery under the rules of 0.6.0.
    #[n(12)]
    pub(crate) tokens: Option<u64>,
    /// See [`crate::State::finalization`].
    #[n(13)]
    pub(crate) finalization: Option<Finalization>,
}

/// When [`FinalizeDeletions`](crate::FinalizeDeletions) was applied.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct Finalization {
    #[n(0)]
    pub log_index: u64,
    /// In milliseconds since the Unix epoch.
    #[n(1)]
    pub unix_ms: u64,
}

/// The key of the row for [`stored_cluster_id`].
pub fn cluster_id_key() -> RowKey {
    MetaKey {}.encode()
}

/// The id in the value of that row. `None` if the cluster was not created yet.
pub fn stored_cluster_id(row: &[u8]) -> Result<Option<String>, DecodeError> {
    Ok(MetaKey::decode_value(row)?.cluster_id)
}
