//! The list of the *obsolete* entries of a compacted stream: those whose keys have enough later entries.
//!
//! The index has them in the order of their keys, and the cleaner needs them in the order of their ids. So each step of the
//! [search](super::search) sorts its ids, and stores them in short lists. Taking the first ids of all lists then merges them. An id takes
//! about 3 bytes.

use minicbor::{Decode, Encode};

use super::record::Record;
use crate::encoding::freeze::Piece;
use crate::encoding::row::row_kind;
use crate::encoding::tracked::{RowValue, TrackedMap};
use crate::limits::CLEANER_STEP_WORK;
use crate::types::blob::Blob;
use crate::types::entry_id::EntryId;
use crate::types::key_hash::KeyHash;
use crate::types::varint;

/// The ids in one list. Taking some of them copies the others.
const LIST_IDS_MAX: usize = 256;

row_kind! {
    39 "ObsoleteIds" ObsoleteKey { index: u64, first: EntryId } => IdList, ["later"]
}

#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct IdList {
    /// The ids after the first one, encoded as in a block.
    #[n(0)]
    later: Blob,
}

impl RowValue for IdList {
    fn stored_bytes(&self) -> u64 {
        (size_of::<Self>() + self.later.len()) as u64
    }
}

/// Lists of ascending ids, by their first ids. No id is in two lists.
#[derive(Debug, Clone, Default)]
pub(crate) struct ObsoleteIds(TrackedMap<EntryId, IdList>);

impl ObsoleteIds {
    pub(crate) fn first(&self) -> Option<EntryId> {
        self.0.items().keys().next().copied()
    }

    /// The ids must ascend.
    pub(crate) fn add(&mut self, ids: &[EntryId]) {
        for list in ids.chunks(LIST_IDS_MAX) {
            let mut later = Vec::new();
            for [previous, id] in list.array_windows() {
                varint::put_id(&mut later, *previous, *id);
            }
            if let Some(first) = list.first() {
                self.0.set(*first, Some(IdList { later: later[..].into() }));
            }
        }
    }

    /// Removes ids up to `last`, and returns them in ascending order. It may leave some if there are very many, as after a trim.
    pub(crate) fn take_up_to(&mut self, last: EntryId) -> Vec<EntryId> {
        let mut ids = Vec::new();
        while (ids.len() as u64) < CLEANER_STEP_WORK
            && let Some(first) = self.first().filter(|first| *first <= last)
            && let Some(list) = self.0.set(first, None)
        {
            let (mut next, mut rest) = (Some(first), &list.later[..]);
            while let Some(id) = next.take_if(|id| *id <= last) {
                ids.push(id);
                next = varint::take_id(&mut rest, id);
            }
            if let Some(id) = next {
                self.0.set(id, Some(IdList { later: rest.into() }));
            }
        }
        ids.sort_unstable();
        ids
    }

    /// Removes at most this many lists.
    pub(crate) fn discard(&mut self, lists: u64) {
        for _ in 0..lists {
            let Some(first) = self.first() else { return };
            self.0.set(first, None);
        }
    }

    pub(super) fn dirty_bytes(&self) -> u64 {
        self.0.dirty_bytes()
    }

    /// `index` is the incarnation of the index.
    pub(super) fn freeze(&mut self, index: u64, frozen: &mut Piece) {
        self.0.freeze(|first, list| frozen.set(ObsoleteKey { index, first }, list));
    }

    pub(super) fn all_rows(&self, index: u64, frozen: &mut Piece) {
        for (&first, list) in self.0.items() {
            frozen.put(ObsoleteKey { index, first }, list.clone());
        }
    }

    pub(super) fn restore(&mut self, first: EntryId, list: IdList) {
        self.0.restore(first, list);
    }
}

/// How far a search has come. It goes backwards, so that it meets the entries that a key keeps before the obsolete ones.
#[derive(Debug, Clone, Copy, Encode, Decode)]
pub(crate) struct Search {
    /// The greatest record that it has not examined.
    #[n(0)]
    pub(super) next: Record,
    /// The later entries of that key.
    #[n(1)]
    pub(super) later: u64,
}

impl Search {
    pub(crate) fn new() -> Search {
        Search { next: Record { key: KeyHash { high: u64::MAX, low: u64::MAX }, id: EntryId::MAX }, later: 0 }
    }
}
