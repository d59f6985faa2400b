//! What a checkpoint writes. Changes are taken from the state first and encoded as rows later.
//!
//! [`State::freeze`](crate::State::freeze) runs under the lock that commands wait for. It therefore copies small values
//! and shares large ones: it encodes nothing, copies no body, and hands over deleted streams as they are. If many
//! streams have changed, it runs in steps, and commands are applied between them. [`Frozen::into_rows`] does the rest
//! without the lock.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use minicbor::Encode;

use crate::block::{Block, BlockKey};
use crate::codec;
use crate::entries::{GoneBlock, IndexRow};
use crate::entry_id::EntryId;
use crate::group::{ConsumerRow, Group, GroupHead};
use crate::names::{GroupName, StreamName};
use crate::pending::Pending;
use crate::producers::{self, Record};
use crate::rows::{DeletedRow, RowKey};
use crate::session::{self, SessionHead, SessionRecord};
use crate::stream::{Stream, StreamHead};

/// The size of an allocation that small values share.
const VALUES_BYTES: usize = 16 << 10;

type SharedPage = Arc<Vec<Pending>>;

/// Everything that changed since the last freeze.
#[derive(Debug, Default)]
pub struct Frozen {
    /// Several small ones: a large one would be moved in memory as it grows.
    pub(crate) pieces: Vec<Piece>,
}

/// A part of the changes. All changes of a stream are in one part.
#[derive(Debug, Default)]
pub(crate) struct Piece {
    /// Encoded rows, for kinds that have few of them.
    pub(crate) rows: Vec<(RowKey, Option<Bytes>)>,
    pub(crate) heads: Vec<(StreamName, StreamHead)>,
    /// With the stream's incarnation.
    pub(crate) index: Vec<(u64, EntryId, IndexRow)>,
    pub(crate) bodies: Vec<FrozenBody>,
    /// With the stream's incarnation.
    pub(crate) gone_blocks: Vec<(u64, Vec<GoneBlock>)>,
    pub(crate) gone_streams: Vec<BTreeMap<u64, Box<Stream>>>,
    /// With the stream's incarnation.
    pub(crate) groups: Vec<(u64, GroupName, GroupHead)>,
    pub(crate) gone_groups: Vec<(u64, Vec<(GroupName, Group)>)>,
    /// With the group's incarnation and the consumer's number; `None`: deleted.
    pub(crate) consumers: Vec<(u64, u64, Option<ConsumerRow>)>,
    /// With the group's incarnation; `None`: deleted.
    pub(crate) pending: Vec<(u64, EntryId, Option<SharedPage>)>,
    /// With the stream's incarnation and the page.
    pub(crate) producers: Vec<(u64, u64, Vec<Record>)>,
    pub(crate) sessions: Vec<(u64, Option<SessionHead>)>,
    /// With the session and the page.
    pub(crate) replies: Vec<(u64, u64, Vec<SessionRecord>)>,
}

/// What a checkpoint writes in one atomic batch.
#[derive(Debug, Clone, Default)]
pub struct FrozenRows {
    /// Every row that changed since the last freeze, in key order, including bodies of blocks. `None`: delete the row,
    /// which may never have been written.
    pub rows: Vec<(RowKey, Option<Bytes>)>,
    /// The bodies among the rows: for a cache, and for [`State::thaw`](crate::State::thaw) after the rows are stored.
    pub bodies: Vec<FrozenBody>,
}

/// The entries of a block that a checkpoint writes.
#[derive(Debug, Clone)]
pub struct FrozenBody {
    pub key: BlockKey,
    /// The position in the body of the first entry to write.
    pub written_from: u32,
    /// The position in the body of the first entry in `entries`: not greater than `written_from`.
    pub held_from: u32,
    /// Entries of the body up to the last one to write.
    pub entries: Arc<Block>,
}

impl FrozenBody {
    /// The number of entries to write.
    pub fn written(&self) -> u32 {
        self.held_from + self.entries.len() as u32
    }
}

impl Frozen {
    /// Encodes everything that was frozen and frees the memory of deleted streams. Takes a long time: not under a lock.
    pub fn into_rows(self) -> FrozenRows {
        let mut pieces = self.pieces;
        let count = |piece: &Piece| piece.heads.len() + piece.index.len() + piece.bodies.len() + piece.groups.len();
        let mut rows = Rows::with_capacity(pieces.iter().map(count).sum());
        // Deletions first: rows that were created again under the same key overwrite them.
        pieces.iter_mut().for_each(|piece| piece.list_deletions(&mut rows));
        // One kind after the other, which leaves little to sort.
        for (name, head) in pieces.iter_mut().flat_map(|piece| std::mem::take(&mut piece.heads)) {
            rows.put_encoded(RowKey::stream(&name), &head);
        }
        for (stream, first, row) in pieces.iter_mut().flat_map(|piece| std::mem::take(&mut piece.index)) {
            rows.put_encoded(RowKey::block_index(stream, first), &row);
        }
        let bodies: Vec<_> = pieces.iter_mut().flat_map(|piece| std::mem::take(&mut piece.bodies)).collect();
        pieces.into_iter().for_each(|piece| piece.list_others(&mut rows));
        for FrozenBody { key, written_from, held_from, entries } in &bodies {
            rows.put(RowKey::body(key, *written_from), entries.row_from((written_from - held_from) as usize));
        }
        FrozenRows { rows: rows.into_sorted(), bodies }
    }
}

impl From<Piece> for Frozen {
    fn from(piece: Piece) -> Frozen {
        Frozen { pieces: vec![piece] }
    }
}

impl Piece {
    pub(crate) fn put(&mut self, key: RowKey, value: Bytes) {
        self.put_or_delete(key, Some(value));
    }

    pub(crate) fn put_or_delete(&mut self, key: RowKey, value: Option<Bytes>) {
        self.rows.push((key, value));
    }

    fn list_deletions(&mut self, rows: &mut Rows) {
        for (stream, blocks) in std::mem::take(&mut self.gone_blocks) {
            blocks.iter().for_each(|block| block.list(stream, rows));
        }
        for (stream, groups) in std::mem::take(&mut self.gone_groups) {
            groups.into_iter().for_each(|(name, group)| list_group(stream, &name, &group, rows));
        }
        for (incarnation, stream) in std::mem::take(&mut self.gone_streams).into_iter().flatten() {
            list_stream(incarnation, &stream, rows);
        }
    }

    /// Lists all rows but deletions, heads of streams, and blocks.
    fn list_others(self, rows: &mut Rows) {
        rows.rows.extend(self.rows);
        for (stream, name, head) in self.groups {
            rows.put_encoded(RowKey::group(stream, &name), &head);
        }
        for (group, number, consumer) in self.consumers {
            rows.put_or_delete(RowKey::consumer(group, number), consumer.map(|row| codec::encode(&row)));
        }
        for (group, from, page) in self.pending {
            rows.put_or_delete(RowKey::pending(group, from), page.map(|page| codec::encode(&*page)));
        }
        for (stream, page, records) in self.producers {
            rows.put_or_delete(RowKey::producers(stream, page), producers::encode_page(&records));
        }
        for (session, head) in self.sessions {
            rows.put_or_delete(RowKey::session(session), head.map(|head| codec::encode(&head)));
        }
        for (session, page, records) in self.replies {
            rows.put_or_delete(RowKey::replies(session, page), session::encode_page(&records));
        }
    }
}

fn list_stream(incarnation: u64, stream: &Stream, rows: &mut Rows) {
    // The heads of its groups are among the rows of a deleted stream.
    let gone = stream.gone_groups().iter().map(|(_, group)| group);
    for group in stream.groups.values().map(|group| &**group).chain(gone).filter(|group| group.is_stored()) {
        rows.put(RowKey::deleted(group.incarnation()), codec::encode(&DeletedRow {}));
    }
    if stream.is_stored() {
        rows.delete(RowKey::stream(stream.name()));
        rows.put(RowKey::deleted(incarnation), codec::encode(&DeletedRow {}));
    }
}

fn list_group(stream: u64, name: &GroupName, group: &Group, rows: &mut Rows) {
    if group.is_stored() {
        rows.delete(RowKey::group(stream, name));
        rows.put(RowKey::deleted(group.incarnation()), codec::encode(&DeletedRow {}));
    }
}

/// Rows to write or, if `None`, to delete. If a key occurs several times, the last one applies.
#[derive(Debug)]
pub(crate) struct Rows {
    rows: Vec<(RowKey, Option<Bytes>)>,
    /// The value that is being encoded.
    encoded: Vec<u8>,
    /// Small values share allocations.
    values: BytesMut,
}

impl Rows {
    fn with_capacity(rows: usize) -> Rows {
        Rows { rows: Vec::with_capacity(rows), encoded: Vec::new(), values: BytesMut::new() }
    }

    fn put_encoded(&mut self, key: RowKey, value: &impl Encode<()>) {
        self.encoded.clear();
        self.encoded = codec::encode_into(std::mem::take(&mut self.encoded), value);
        if self.values.capacity() < self.encoded.len() {
            self.values = BytesMut::with_capacity(VALUES_BYTES);
        }
        self.values.extend_from_slice(&self.encoded);
        self.rows.push((key, Some(self.values.split().freeze())));
    }

    fn put(&mut self, key: RowKey, value: impl Into<Bytes>) {
        self.rows.push((key, Some(value.into())));
    }

    pub(crate) fn delete(&mut self, key: RowKey) {
        self.rows.push((key, None));
    }

    fn put_or_delete(&mut self, key: RowKey, value: Option<Vec<u8>>) {
        self.rows.push((key, value.map(Bytes::from)));
    }

    /// In key order, each key once.
    fn into_sorted(self) -> Vec<(RowKey, Option<Bytes>)> {
        let mut rows = self.rows;
        // The sort is stable, so the last entry of a key stays the last.
        rows.sort_by(|(a, _), (b, _)| a.cmp(b));
        rows.dedup_by(|later, earlier| {
            let same = later.0 == earlier.0;
            if same {
                std::mem::swap(&mut later.1, &mut earlier.1);
            }
            same
        });
        rows
    }
}
