//! Adds and removes packs in an order in which sled 0.34 writes each of them once. Only the amount that is written depends on
//! these details of sled. None of this uses batches, because a batch keeps all pages that it touches in memory.
//!
//! - sled logs up to nine changes of a leaf by themselves. It writes the whole leaf again with the tenth, and when it splits or
//!   merges leaves. So the leaves are first created with empty values, among them *spacers*: keys that never get a value. A leaf
//!   then has four packs, which take four changes to write and four to empty before their keys are removed.
//! - sled moves all leaves out of a segment that is half unused. So a leaf gets its values right after its creation, in the same
//!   segment, and all obsolete values are emptied before the first key is removed.
//! - While half of the segments that sled has ever had are free, it moves one segment of data for each one that it writes. A
//!   segment becomes free only when the keys of its leaves are removed. So some keys stay until the next packs need their space.

use std::collections::VecDeque;

use sled::{IVec, Tree};

use super::rows::{KeyRange, Piece};

/// The number of spacers after each of four new values. Together they are the nine keys that a leaf has after a split.
const SPACERS: [u8; 4] = [1, 1, 1, 2];
/// A value is written this many pieces after its key, when its leaf has been split off.
const PIECES_AHEAD: usize = 12;
/// A key is read this many keys before its removal, which is before a merge changes its leaf.
const KEYS_AHEAD: usize = 18;
/// So many reads of each key are more than 64 for a leaf: see [`remove_empty`].
const READS_PER_KEY: usize = 8;

/// The keys that were emptied, and are not removed yet.
#[derive(Default)]
pub(super) struct Leaves {
    /// The oldest first, each with the bytes that its removal frees, which are never 0.
    emptied: VecDeque<(IVec, usize)>,
    /// Bytes that were added since the last commit.
    added_bytes: usize,
    /// Bytes that were added for the last commit. The next one probably adds as many.
    committed_bytes: usize,
}

impl Leaves {
    /// Writes pieces with new keys in ascending order, after freeing as much space as they take.
    pub(super) fn add(&mut self, tree: &Tree, pieces: &[Piece]) -> sled::Result<()> {
        let bytes = pieces.iter().map(Piece::bytes).sum();
        self.added_bytes += bytes;
        self.free(tree, bytes)?;
        let write = |piece: &Piece| tree.insert(&piece.key, &*piece.value()).map(drop);
        let mut unwritten = pieces.iter();
        for (at, (piece, spacers)) in pieces.iter().zip(SPACERS.into_iter().cycle()).enumerate() {
            tree.insert(&piece.key, &[])?;
            for spacer in 0..spacers {
                tree.insert([&piece.key[..], &[spacer]].concat(), &[])?;
            }
            if PIECES_AHEAD <= at {
                unwritten.next().map_or(Ok(()), write)?;
            }
        }
        unwritten.try_for_each(write)
    }

    /// Must precede each commit. After a crash, only the removals that followed the last commit are repeated.
    pub(super) fn before_commit(&mut self, tree: &Tree) -> sled::Result<()> {
        self.committed_bytes = std::mem::take(&mut self.added_bytes);
        self.free(tree, usize::MAX)
    }

    /// Removes all emptied keys. Returns whether there were any.
    pub(super) fn free_all(&mut self, tree: &Tree) -> sled::Result<bool> {
        let has_keys = !self.emptied.is_empty();
        self.free(tree, usize::MAX)?;
        Ok(has_keys)
    }

    /// Empties all values in these ranges, and removes their keys except those whose space the next commit will use.
    pub(super) fn remove(&mut self, tree: &Tree, ranges: Vec<KeyRange>) -> sled::Result<()> {
        for row in ranges.into_iter().flat_map(|(start, end)| tree.range(start..end)) {
            let (key, value) = row?;
            if !value.is_empty() {
                tree.insert(&key, &[])?;
            }
            self.emptied.push_back((key, value.len().max(1)));
        }
        let bytes: usize = self.emptied.iter().map(|(_, bytes)| bytes).sum();
        self.free(tree, bytes.saturating_sub(self.committed_bytes))
    }

    /// Removes the oldest emptied keys, until that frees this many bytes.
    fn free(&mut self, tree: &Tree, mut bytes: usize) -> sled::Result<()> {
        let mut keys = Vec::new();
        while 0 < bytes
            && let Some((key, freed)) = self.emptied.pop_front()
        {
            bytes = bytes.saturating_sub(freed);
            keys.push(key);
        }
        // Backwards, because sled merges a small leaf into the one before it, and then writes that one again.
        keys.reverse();
        remove_empty(tree, &keys)
    }
}

/// Removes those of the keys that have no value.
///
/// Each shard of sled's cache decides on evictions after 64 accesses, and may then evict the leaf that is being changed. To read
/// that leaf again, sled must sync its log. The additional reads make the shard decide before the leaf changes.
fn remove_empty(tree: &Tree, keys: &[IVec]) -> sled::Result<()> {
    let remove = |key: &IVec| tree.compare_and_swap(key, Some(&[]), None::<IVec>).map(drop);
    let mut left = keys.iter();
    for (at, key) in keys.iter().enumerate() {
        (0..READS_PER_KEY).try_for_each(|_| tree.get(key).map(drop))?;
        if KEYS_AHEAD <= at {
            left.next().map_or(Ok(()), remove)?;
        }
    }
    left.try_for_each(remove)
}
