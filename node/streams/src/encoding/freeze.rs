//! What a checkpoint writes. Changes are taken from the state first and encoded as rows later.
//!
//! [`State::freeze`](crate::State::freeze) runs under the lock that commands wait for. It therefore copies small values
//! and shares large ones: it encodes nothing, copies no body, and hands over deleted streams as they are. If many
//! streams have changed, it runs in steps, and commands are applied between them. [`Frozen::into_rows`] does the rest
//! without the lock.

use std::any::{Any, TypeId};
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use minicbor::Encode;

use super::block::{Block, BlockKey};
use super::codec;
use super::outline::FieldNames;
use super::row::{RowKey, RowKind};
use crate::types::names::GroupName;

/// The size of an allocation that small values share.
const VALUES_BYTES: usize = 16 << 10;

/// Everything that changed since the last freeze.
#[derive(Debug, Default)]
pub struct Frozen {
    /// Several small ones: a large one would be moved in memory as it grows.
    pub(crate) pieces: Vec<Piece>,
}

/// A part of the changes. All changes of a stream are in one part.
#[derive(Default)]
pub(crate) struct Piece {
    /// One list for each type of change, so that a single change needs no allocation.
    lists: Vec<(TypeId, Box<dyn List>)>,
    pub(crate) bodies: Vec<FrozenBody>,
    /// Asks [`State::all_rows`](crate::State::all_rows) for [blanks](Block::with_blanks) in place of deleted entries.
    pub(crate) has_blanks: bool,
}

/// Something that was deleted from the state, and whose rows a checkpoint must delete. It is freed without the lock.
pub(crate) trait Deleted: Send + Sync + 'static {
    fn delete_rows(self, rows: &mut Rows);
}

/// A change whose rows take long to find, so that it is done without the lock.
pub(crate) trait Deferred: Send + Sync + 'static {
    /// The number of the kind of its rows.
    const KIND: u8;

    fn write_rows(self, rows: &mut Rows);
}

impl<D: Deferred> List for Vec<D> {
    fn order(&self) -> u8 {
        D::KIND
    }

    fn len(&self) -> usize {
        self.as_slice().len()
    }

    fn write(self: Box<Self>, rows: &mut Rows) {
        self.into_iter().for_each(|change| change.write_rows(rows));
    }
}

/// Changes of one type.
trait List: Any + Send + Sync {
    /// The number of the kind of row, or 0 for deleted objects.
    fn order(&self) -> u8;
    fn len(&self) -> usize;
    fn write(self: Box<Self>, rows: &mut Rows);
}

/// Rows of one kind. `None` deletes the row.
struct Changes<K: RowKind>(Vec<(K, Option<K::Value>)>);

impl<K: RowKind<Value: Encode<()> + Send + Sync>> List for Changes<K> {
    fn order(&self) -> u8 {
        K::NUMBER
    }

    fn len(&self) -> usize {
        self.0.len()
    }

    fn write(self: Box<Self>, rows: &mut Rows) {
        for (key, value) in self.0 {
            match value {
                Some(value) => rows.put(&key, &value),
                None => rows.delete(key.encode()),
            }
        }
    }
}

struct Deletions<D>(Vec<D>);

impl<D: Deleted> List for Deletions<D> {
    fn order(&self) -> u8 {
        0
    }

    fn len(&self) -> usize {
        self.0.len()
    }

    fn write(self: Box<Self>, rows: &mut Rows) {
        self.0.into_iter().for_each(|deleted| deleted.delete_rows(rows));
    }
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
    /// Set if commands are going to ask for the body's outline with these fields.
    pub outlined_fields: Option<FieldNames>,
    /// `None` for a block with the entries of a stream.
    pub(crate) owner: Option<Box<BodyOwner>>,
}

/// The part of a stream that has blocks of its own. The number is the incarnation of the stream.
#[derive(Debug, Clone)]
pub(crate) enum BodyOwner {
    DeferredIds(u64, GroupName),
    KeyIndex(u64),
}

impl FrozenBody {
    /// The number of entries to write.
    pub fn written(&self) -> u32 {
        self.held_from + self.entries.len() as u32
    }
}

impl Frozen {
    /// Encodes everything that was frozen and frees the memory of deleted streams. It takes long, so do not hold a lock.
    pub fn into_rows(self) -> FrozenRows {
        let mut lists = Vec::new();
        let mut bodies = Vec::new();
        for piece in self.pieces {
            lists.extend(piece.lists.into_iter().map(|(_, list)| list));
            bodies.extend(piece.bodies);
        }
        // Deletions come first, so rows that were created again under the same key overwrite them. The other rows follow by
        // kind, which leaves little to sort.
        lists.sort_by_key(|list| list.order());
        let mut rows = Rows::with_capacity(lists.iter().map(|list| list.len()).sum::<usize>() + bodies.len());
        lists.into_iter().for_each(|list| list.write(&mut rows));
        for FrozenBody { key, written_from, held_from, entries, .. } in &bodies {
            rows.rows.push((key.part(*written_from), Some(entries.row_from((written_from - held_from) as usize))));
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
    /// Adds a change whose rows are found later.
    pub(crate) fn defer<D: Deferred>(&mut self, change: D) {
        if let Some(list) = self.list(Vec::new) {
            list.push(change);
        }
    }

    /// Adds a row to write.
    pub(crate) fn put<K: RowKind<Value: Encode<()> + Send + Sync>>(&mut self, key: K, value: K::Value) {
        self.set(key, Some(value));
    }

    /// Adds a row to write or, if the value is `None`, to delete.
    pub(crate) fn set<K: RowKind<Value: Encode<()> + Send + Sync>>(&mut self, key: K, value: Option<K::Value>) {
        if let Some(list) = self.list(|| Changes(Vec::new())) {
            list.0.push((key, value));
        }
    }

    /// Adds an object whose rows are to be deleted.
    pub(crate) fn delete<D: Deleted>(&mut self, deleted: D) {
        if let Some(list) = self.list(|| Deletions(Vec::new())) {
            list.0.push(deleted);
        }
    }

    /// Finds or adds the list of this type. The result is never `None`.
    fn list<L: List>(&mut self, empty: impl FnOnce() -> L) -> Option<&mut L> {
        let id = TypeId::of::<L>();
        let position = self.lists.iter().position(|(other, _)| *other == id).unwrap_or_else(|| {
            self.lists.push((id, Box::new(empty())));
            self.lists.len() - 1
        });
        let list: &mut dyn Any = &mut *self.lists.get_mut(position)?.1;
        list.downcast_mut()
    }
}

impl std::fmt::Debug for Piece {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Piece").field("lists", &self.lists.len()).field("bodies", &self.bodies).finish()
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

    pub(crate) fn put<K: RowKind<Value: Encode<()>>>(&mut self, key: &K, value: &K::Value) {
        self.put_at(key.encode(), value);
    }

    /// Adds a row whose value is the same for several kinds of keys.
    pub(crate) fn put_at(&mut self, key: RowKey, value: &impl Encode<()>) {
        self.encoded.clear();
        self.encoded = codec::encode_into(std::mem::take(&mut self.encoded), value);
        if self.values.capacity() < self.encoded.len() {
            self.values = BytesMut::with_capacity(VALUES_BYTES);
        }
        self.values.extend_from_slice(&self.encoded);
        self.rows.push((key, Some(self.values.split().freeze())));
    }

    pub(crate) fn delete(&mut self, key: RowKey) {
        self.rows.push((key, None));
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
