//! What a cluster remembers for its health. Flags and the membership only say how it is now, so without this record, the loss of the
//! archive or of voters would look like a cluster that never had them.
//!
//! A restored cluster and a released standby inherit the record, because they continue the same data.

use minicbor::{Decode, Encode};

use crate::encoding::row::row_kind;

row_kind! {
    31 "Expectations" ExpectationsKey {} => Expectations, ["voters", "has_archive", "other_clusters"]
}

/// The leader raises these values, and only an operator lowers them.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct Expectations {
    /// Fewer voters are a problem.
    #[n(0)]
    pub voters: u32,
    /// `None`: the cluster has never had an archive. False: an operator has accepted its end.
    #[n(1)]
    pub has_archive: Option<bool>,
    /// The clusters that a leader has found beside its archive.
    #[n(2)]
    pub other_clusters: Vec<OtherCluster>,
}

/// Another cluster at the location of the archive.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct OtherCluster {
    #[n(0)]
    pub cluster_id: String,
    /// The URL or the directory. Empty for another site, beside which an operator has let this one accept writes.
    #[n(1)]
    pub location: String,
    /// The end of its archive when it was found, in milliseconds since the Unix epoch.
    #[n(2)]
    pub unix_ms: u64,
    /// It is older than this cluster, and no operator has accepted that this one lacks its data.
    #[n(3)]
    pub is_missed: bool,
}
