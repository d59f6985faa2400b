//! Digests of the state, which the leader compares between replicas.

use bytes::Bytes;
use millstream_proto::internal::v1 as pb;

/// A digest of the state at a log index.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StateDigest {
    pub index: u64,
    /// The digest of all commands and outcomes up to there.
    pub digest: u128,
    /// A hash of a part of the state that the index selects. `None` if this replica did not compute one.
    pub sample: Option<Sample>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Sample {
    /// The version of the hash. Samples of different versions cannot be compared.
    pub version: u32,
    pub hash: u128,
}

impl StateDigest {
    pub(super) fn to_pb(self) -> pb::StateDigest {
        let Self { index, digest, sample } = self;
        pb::StateDigest {
            log_index: index,
            digest: bytes_of(digest),
            sample: sample.map(|sample| bytes_of(sample.hash)).unwrap_or_default(),
            sample_version: sample.map_or(0, |sample| sample.version),
        }
    }

    /// `None` if the message is invalid.
    pub(super) fn from_pb(digest: &pb::StateDigest) -> Option<Self> {
        let number = |bytes: &[u8]| bytes.try_into().ok().map(u128::from_be_bytes);
        let sample = match digest.sample.is_empty() {
            true => None,
            false => Some(Sample { version: digest.sample_version, hash: number(&digest.sample)? }),
        };
        Some(Self { index: digest.log_index, digest: number(&digest.digest)?, sample })
    }
}

fn bytes_of(hash: u128) -> Bytes {
    Bytes::copy_from_slice(&hash.to_be_bytes())
}
