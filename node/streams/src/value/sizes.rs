//! Estimates of the bytes that a checkpoint writes for a value, and of the memory that it frees.
//!
//! They are bounded by the stored and the current version of a key, so they do not grow with the number of its changes.

use std::sync::Arc;

use super::collection::Collection;
use super::record::Value;

/// What each row of a value takes besides the name of the key and the content. A deletion writes only these two.
pub(super) const ROW_BYTES: u64 = 24;
/// The type, the last change and the expiry in a head.
const HEAD_BYTES: u64 = 32;
/// The number of a page in the head of a large collection without an incarnation.
const PAGE_NUMBER_BYTES: u64 = 3;
/// A deletion of a collection with an incarnation writes about this many rows at most: it deletes a few parts, or marks many.
const DELETED_ROWS_MAX: u64 = 8;

/// What a changed key adds to the next checkpoint.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct DirtySize {
    /// The size of its rows.
    pub(super) rows: u64,
    /// The memory of earlier versions of pages beyond that size, which the checkpoint frees.
    pub(super) replaced: u64,
}

fn row_bytes(name: &[u8]) -> u64 {
    ROW_BYTES + name.len() as u64
}

/// The bytes that delete a key. `stored` is the large collection that is stored under it.
pub(super) fn deletion_bytes(name: &[u8], stored: Option<&Arc<Collection>>) -> u64 {
    row_bytes(name)
        + stored.map_or(0, |it| match it.incarnation {
            Some(_) => ROW_BYTES * DELETED_ROWS_MAX.min(it.part_count() as u64),
            None => row_bytes(name) * it.page_count(),
        })
}

/// The bytes that store all of `value` under a key.
pub(crate) fn whole_bytes(name: &[u8], value: &Value) -> u64 {
    match value {
        Value::Large(collection) if collection.incarnation.is_some() => row_bytes(name) + all_parts_bytes(collection),
        _ => dirty_size(name, None, value, 0).rows,
    }
}

fn all_parts_bytes(collection: &Collection) -> u64 {
    ROW_BYTES * collection.part_count() as u64 + collection.by_name().bytes()
}

/// What it takes to store `value` under a key instead of `stored`. `freezes` is the number of freezes that have begun.
pub(super) fn dirty_size(name: &[u8], stored: Option<&Arc<Collection>>, value: &Value, freezes: u64) -> DirtySize {
    let instead =
        |bytes: usize| DirtySize { rows: deletion_bytes(name, stored) + HEAD_BYTES + bytes as u64, replaced: 0 };
    let collection = match value {
        Value::String(bytes) => return instead(bytes.len()),
        Value::Small { page, .. } => return instead(page.len()),
        Value::Large(collection) => collection,
    };
    let at_most = |number: i64, max: u64| u64::try_from(number).unwrap_or(0).min(max);
    let pages = collection.page_count();
    let bytes = collection.items.bytes() + collection.index.bytes();
    if collection.incarnation.is_some() {
        let dirty = collection.edits.as_ref().filter(|edits| edits.freeze == freezes).map(|edits| edits.dirty);
        let dirty = dirty.unwrap_or_default();
        let earlier = stored.filter(|stored| stored.incarnation == collection.incarnation);
        let removed = earlier.map_or(0, |it| it.part_count().saturating_sub(collection.part_count())) as u64;
        let changed_bytes = at_most(dirty.bytes, bytes);
        let written = match collection.is_hashed {
            true => dirty.item_bytes.min(all_parts_bytes(collection)),
            false => ROW_BYTES * at_most(dirty.count, pages) + changed_bytes,
        };
        let head = if earlier.is_some() { row_bytes(name) + HEAD_BYTES } else { instead(0).rows };
        return DirtySize {
            rows: head + written + ROW_BYTES * removed,
            replaced: changed_bytes.saturating_sub(written),
        };
    }
    let stored_pages = stored.map_or(0, |it| it.page_count());
    let (changed_pages, changed_bytes) = match (stored, &collection.edits) {
        (Some(stored), _) if Arc::ptr_eq(stored, collection) => (0, 0),
        (Some(stored), Some(edits)) if edits.base.as_ptr() == Arc::as_ptr(stored) => {
            (at_most(edits.dirty.count, pages), at_most(edits.dirty.bytes, bytes))
        }
        _ => (pages, bytes),
    };
    let rows = 1 + changed_pages + stored_pages.saturating_sub(pages);
    DirtySize { rows: rows * row_bytes(name) + HEAD_BYTES + PAGE_NUMBER_BYTES * pages + changed_bytes, replaced: 0 }
}
