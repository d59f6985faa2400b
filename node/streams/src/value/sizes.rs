//! Estimates of the bytes that a checkpoint writes for a value.
//!
//! They depend only on the stored and the current version of a key, so they do not grow with the number of its changes.

use std::sync::Arc;

use super::collection::Collection;
use super::record::Value;

/// What each row of a value takes besides the name of the key and the content. A deletion writes only these two.
const ROW_BYTES: u64 = 24;
/// The type, the last change and the expiry in a head.
const HEAD_BYTES: u64 = 32;
/// The number of a page in the head of a large collection.
const PAGE_NUMBER_BYTES: u64 = 3;

fn row_bytes(name: &[u8]) -> u64 {
    ROW_BYTES + name.len() as u64
}

/// The bytes that delete a key. `stored` is the large collection whose pages are stored under it.
pub(super) fn deletion_bytes(name: &[u8], stored: Option<&Arc<Collection>>) -> u64 {
    row_bytes(name) * (1 + stored.map_or(0, |it| it.page_count()))
}

/// The bytes that store `value` under a key instead of `stored`.
pub(crate) fn written_bytes(name: &[u8], stored: Option<&Arc<Collection>>, value: &Value) -> u64 {
    let collection = match value {
        Value::String(bytes) => return deletion_bytes(name, stored) + HEAD_BYTES + bytes.len() as u64,
        Value::Small { page, .. } => return deletion_bytes(name, stored) + HEAD_BYTES + page.len() as u64,
        Value::Large(collection) => collection,
    };
    let pages = collection.page_count();
    let bytes = collection.items.bytes() + collection.index.bytes();
    let stored_pages = stored.map_or(0, |it| it.page_count());
    let (changed_pages, changed_bytes) = match (stored, &collection.edits) {
        (Some(stored), _) if Arc::ptr_eq(stored, collection) => (0, 0),
        (Some(stored), Some(edits)) if edits.base.as_ptr() == Arc::as_ptr(stored) => {
            let at_most = |number: i64, max: u64| u64::try_from(number).unwrap_or(0).min(max);
            (at_most(edits.dirty.count, pages), at_most(edits.dirty.bytes, bytes))
        }
        _ => (pages, bytes),
    };
    let rows = 1 + changed_pages + stored_pages.saturating_sub(pages);
    rows * row_bytes(name) + HEAD_BYTES + PAGE_NUMBER_BYTES * pages + changed_bytes
}
