//! Which clusters continue the same data.
//!
//! A cluster that is restored or promoted keeps the first half of its predecessor's id, the *lineage*. So the relation holds along a
//! chain of any length, and between two restores of one backup. A list of predecessors would grow, and would be a new format, which
//! a cluster with an unfinished upgrade could not store.

/// The hexadecimal digits of 64 random bits.
const LINEAGE_BYTES: usize = 16;

/// The part of an id that a cluster shares with its predecessors and successors.
pub fn lineage(cluster_id: &str) -> &str {
    cluster_id.get(..LINEAGE_BYTES).unwrap_or(cluster_id)
}

/// The id of a cluster that begins with the state of the cluster `predecessor_id`.
pub fn successor_id(predecessor_id: &str, random: u64) -> String {
    format!("{}{random:016x}", lineage(predecessor_id))
}
