//! What a group stores when it [rewinds](super::rewinds).

use std::sync::Arc;

use minicbor::{Decode, Decoder, Encode, Encoder, decode, encode};

use crate::encoding::codec;
use crate::stream::group::policy::Policy;
use crate::stream::group::unread::Partition;
use crate::types::entry_id::EntryId;
use crate::types::id_ranges::IdRanges;

/// What a group had read among its unread entries, at each rewind that it has not caught up with. Cheap to clone.
#[derive(Debug, Clone, Default)]
pub(crate) struct Rewinds(pub(crate) Arc<Vec<Rewind>>);

#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct Rewind {
    /// The group has read the entries with these ids, except those in `deferred`.
    #[n(0)]
    pub(crate) passed: IdRanges,
    /// The policy that gives an entry its partition.
    #[n(1)]
    pub(crate) deferred_by: Policy,
    /// Ordered by partition. The first id of each range is exclusive.
    #[n(2)]
    pub(crate) deferred: Vec<(Partition, EntryId, EntryId)>,
    /// `Some(false)`: since the group has last started again, a newer rewind has known each entry that this one knows as read.
    #[n(3)]
    pub(crate) is_needed: Option<bool>,
    /// The partitions come from [`Partition::of_hash`].
    #[n(4)]
    #[cbor(with = "codec::flag", has_nil)]
    pub(crate) has_hashes: bool,
}

/// Keeps the lag of a group known until it has returned to the position that it had before a rewind.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct RewoundLag {
    #[n(0)]
    pub(crate) position: EntryId,
    #[n(1)]
    pub(crate) entries_read: Option<u64>,
    /// The unread entries up to there that the group has not found again.
    #[n(2)]
    pub(crate) unread: u64,
}

impl Rewind {
    pub(crate) fn has_read(&self, id: EntryId, packed: &[u8]) -> bool {
        let is_deferred = |partition: Partition| {
            let position = self.deferred.binary_search_by_key(&partition, |(partition, ..)| *partition).ok();
            position.and_then(|it| self.deferred.get(it)).is_some_and(|&(_, after, last)| after < id && id <= last)
        };
        let partition = || {
            let class = self.deferred_by.admit(packed)?;
            if self.has_hashes { class.partition().map(Partition::of_hash) } else { Some(Partition::of(class)) }
        };
        self.passed.contains(id) && !partition().is_some_and(|it| is_deferred(it) || is_deferred(it.whole_tenant()))
    }
}

impl<C> Encode<C> for Rewinds {
    fn encode<W: encode::Write>(&self, e: &mut Encoder<W>, context: &mut C) -> Result<(), encode::Error<W::Error>> {
        self.0.encode(e, context)
    }
}

impl<'b, C> Decode<'b, C> for Rewinds {
    fn decode(d: &mut Decoder<'b>, context: &mut C) -> Result<Self, decode::Error> {
        Vec::decode(d, context).map(|rewinds| Self(Arc::new(rewinds)))
    }
}
