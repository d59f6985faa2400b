//! The rows of a key index. Its head is a part of the stream's head, and the keys of its other rows begin with its own incarnation.

use std::sync::Arc;

use minicbor::{Decode, Encode};

use super::buffer::{Buffer, BufferHead, JournalKey};
use super::cleaner::{Cleaned, Cleaner};
use super::obsolete::{ObsoleteIds, ObsoleteKey};
use super::record::Indexing;
use super::run::{PageKey, RunHead};
use crate::encoding::block::{Block, BlockError, Blocks};
use crate::encoding::codec::DecodeError;
use crate::encoding::freeze::{BodyOwner, FrozenBody, Piece};
use crate::encoding::row::RowKind;
use crate::stream::entries::{IndexRow, KeyIndex, Run};
use crate::types::blob::Blob;
use crate::types::entry_id::EntryId;

#[derive(Debug, Encode, Decode)]
pub(crate) struct KeyIndexHead {
    #[n(0)]
    incarnation: u64,
    #[n(1)]
    field: Blob,
    #[n(2)]
    indexing: Option<Indexing>,
    #[n(3)]
    buffer: BufferHead,
    #[n(4)]
    run: RunHead,
    #[n(5)]
    cleaner: Option<Box<Cleaner>>,
    /// `None` until compaction has deleted an entry.
    #[n(6)]
    cleaned: Option<Cleaned>,
}

impl KeyIndex {
    pub(crate) fn head(&self) -> KeyIndexHead {
        let (field, indexing) = (self.field.clone(), self.indexing);
        KeyIndexHead {
            incarnation: self.incarnation(),
            field,
            indexing,
            buffer: self.buffer.head(),
            run: self.run.head(),
            cleaner: self.cleaner.clone(),
            cleaned: Some(self.cleaned).filter(|cleaned| *cleaned != Cleaned::default()),
        }
    }

    /// The approximate size of the rows that the next freeze takes.
    pub(crate) fn dirty_bytes(&self) -> u64 {
        self.buffer.dirty_bytes() + self.run.dirty_bytes() + self.obsolete.dirty_bytes()
    }

    /// Takes the changes since the last freeze, except those of the head. `stream` is the incarnation of the stream.
    pub(crate) fn freeze(&mut self, stream: u64, frozen: &mut Piece) {
        let earlier = frozen.bodies.len();
        self.buffer.freeze(self.incarnation(), frozen);
        self.obsolete.freeze(self.incarnation(), frozen);
        self.run.freeze(frozen);
        frozen.bodies.iter_mut().skip(earlier).for_each(|it| it.owner = Some(Box::new(BodyOwner::KeyIndex(stream))));
    }

    /// See [`Entries::thaw`](crate::stream::entries::Entries::thaw). The body may be that of an earlier index of the stream.
    pub(crate) fn thaw(&mut self, body: &FrozenBody) -> Option<Arc<Block>> {
        if body.key.stream == self.incarnation() { self.run.stored.thaw(body) } else { None }
    }

    pub(crate) fn all_rows(&self, blocks: &dyn Blocks, frozen: &mut Piece) -> Result<(), BlockError> {
        self.buffer.all_rows(self.incarnation(), frozen);
        self.obsolete.all_rows(self.incarnation(), frozen);
        self.run.all_rows(blocks, frozen)
    }

    /// Starts to restore with the head. The other rows are added later, in the order of their keys.
    pub(crate) fn restore(head: KeyIndexHead) -> KeyIndex {
        let KeyIndexHead { incarnation, field, indexing, buffer, run, cleaner, cleaned } = head;
        let (buffer, run) = (Buffer::restore(buffer), Run::restore(incarnation, run));
        KeyIndex {
            field,
            indexing,
            buffer,
            run,
            cleaner,
            cleaned: cleaned.unwrap_or_default(),
            obsolete: ObsoleteIds::default(),
        }
    }

    pub(crate) fn restore_block(&mut self, first: EntryId, row: IndexRow) -> Result<(), DecodeError> {
        self.run.stored.restore_block(first, row)
    }

    pub(crate) fn restore_page(&mut self, key: &PageKey, row: &[u8]) -> Result<(), DecodeError> {
        self.run.restore_page(key.first, PageKey::decode_value(row)?)
    }

    pub(crate) fn restore_journal(&mut self, key: &JournalKey, row: &[u8]) -> Result<(), DecodeError> {
        self.buffer.restore_page(key.number, JournalKey::decode_value(row)?)
    }

    pub(crate) fn restore_obsolete(&mut self, key: &ObsoleteKey, row: &[u8]) -> Result<(), DecodeError> {
        self.obsolete.restore(key.first, ObsoleteKey::decode_value(row)?);
        Ok(())
    }

    pub(crate) fn finish_restore(&mut self) -> Result<(), DecodeError> {
        self.buffer.finish_restore()?;
        self.run.stored.finish_restore()
    }
}
