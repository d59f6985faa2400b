//! What a group stores when it [rewinds](super::rewind).

use std::sync::Arc;

use minicbor::{Decode, Decoder, Encode, Encoder, decode, encode};

use super::policy::Policy;
use super::unread::Partition;
use crate::types::entry_id::EntryId;
use crate::types::id_ranges::IdRanges;

/// What a group had read among its unread entries, at each rewind that it has not caught up with. Cheap to clone.
#[derive(Debug, Clone, Default)]
pub(crate) struct Rewinds(pub(super) Arc<Vec<Rewind>>);

#[derive(Debug, Clone, Encode, Decode)]
pub(super) struct Rewind {
    /// The group has read the entries with these ids, except those in `deferred`.
    #[n(0)]
    pub(super) passed: IdRanges,
    /// The policy that gives an entry its partition.
    #[n(1)]
    pub(super) deferred_by: Policy,
    /// Ordered by partition. The first id of each range is exclusive.
    #[n(2)]
    pub(super) deferred: Vec<(Partition, EntryId, EntryId)>,
}

impl Rewind {
    pub(super) fn has_read(&self, id: EntryId, packed: &[u8]) -> bool {
        let is_deferred = |partition: Partition| {
            let position = self.deferred.binary_search_by_key(&partition, |(partition, ..)| *partition).ok();
            position.and_then(|it| self.deferred.get(it)).is_some_and(|&(_, after, last)| after < id && id <= last)
        };
        let partition = || self.deferred_by.admit(packed).map(Partition::of);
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
