//! Strings. A long one is a [`Collection`] of chunks, so that a change copies and stores only the chunks that it concerns.

use std::ops::Range;
use std::sync::Arc;

use super::collection::Collection;
use super::pages::Pages;
use super::record::Value;
use crate::types::blob::Blob;
use crate::types::value_type::ValueType;

/// The length of each chunk except the last. It is part of the stored format.
const CHUNK_BYTES: usize = 8 << 10;
/// A string that APPEND or SETRANGE makes longer than this is divided into chunks.
pub(crate) const EDITED_WHOLE_BYTES_MAX: usize = 2 * CHUNK_BYTES;
/// A string that is set as a whole is divided only beyond this length, because reading chunks copies them.
pub(crate) const WHOLE_BYTES_MAX: usize = 256 << 10;

/// A string in either form.
#[derive(Clone, Copy)]
pub(crate) enum Text<'a> {
    Whole(&'a Blob),
    Chunks(&'a Collection),
}

impl Value {
    /// Returns `None` for other types.
    pub(crate) fn text(&self) -> Option<Text<'_>> {
        match self {
            Value::String(bytes) => Some(Text::Whole(bytes)),
            Value::Large(chunks) if chunks.kind == ValueType::String => Some(Text::Chunks(chunks)),
            _ => None,
        }
    }

    /// A string of chunks. It must be longer than one chunk.
    pub(crate) fn chunked(bytes: &[u8]) -> Value {
        let items = Pages::from_items(bytes.chunks(CHUNK_BYTES).map(|chunk| (chunk, &[][..])));
        Value::Large(Arc::new(Collection { items, ..Collection::new(ValueType::String) }))
    }
}

impl<'a> Text<'a> {
    pub(crate) fn len(self) -> usize {
        match self {
            Text::Whole(bytes) => bytes.len(),
            Text::Chunks(chunks) => {
                let full = chunks.len().saturating_sub(1);
                full * CHUNK_BYTES + chunks.items.get(full).map_or(0, |(last, _)| last.len())
            }
        }
    }

    /// The bytes in a range in one or more pieces, without a copy. The range may extend beyond the string.
    pub(crate) fn pieces(self, range: Range<usize>) -> impl Iterator<Item = &'a [u8]> {
        let (whole, chunks) = match self {
            Text::Whole(bytes) => (Some((0, &**bytes)), None),
            Text::Chunks(chunks) => {
                let first = range.start / CHUNK_BYTES;
                let items = chunks.items.range(first..range.end.div_ceil(CHUNK_BYTES), false);
                (None, Some(items.zip(first..).map(|((chunk, _), rank)| (rank * CHUNK_BYTES, chunk))))
            }
        };
        whole.into_iter().chain(chunks.into_iter().flatten()).filter_map(move |(start, piece)| {
            piece.get(range.start.saturating_sub(start)..(range.end - start).min(piece.len()))
        })
    }

    /// The bytes in a range, which must be within the string.
    pub(crate) fn range(self, range: Range<usize>) -> Blob {
        match self {
            Text::Whole(bytes) if range.len() == bytes.len() => bytes.clone(),
            Text::Whole(bytes) => bytes.get(range).unwrap_or_default().into(),
            Text::Chunks(_) => self.pieces(range).collect::<Vec<_>>().concat()[..].into(),
        }
    }
}

impl Collection {
    /// Overwrites a part of a string of chunks. Zeros fill a gap after the end of the string.
    pub(crate) fn write_at(&mut self, offset: usize, part: &[u8]) {
        let end = offset + part.len();
        let first = (offset / CHUNK_BYTES).min(self.len().saturating_sub(1));
        for rank in first..end.div_ceil(CHUNK_BYTES) {
            let start = rank * CHUNK_BYTES;
            let old = self.items.get(rank).map(|(chunk, _)| chunk);
            let is_new = old.is_none();
            let mut chunk = old.unwrap_or_default().to_vec();
            chunk.resize(chunk.len().max((end - start).min(CHUNK_BYTES)), 0);
            let from = offset.max(start);
            let to = end.min(start + CHUNK_BYTES);
            if from < to {
                chunk[from - start..to - start].copy_from_slice(&part[from - offset..to - offset]);
            }
            match is_new {
                true => self.items.insert(self.items.position(rank), (&chunk, b"")),
                false => self.items.replace(self.items.position(rank), (&chunk, b"")),
            }
        }
    }
}
