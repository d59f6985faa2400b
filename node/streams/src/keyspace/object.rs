//! A stream with the properties of its key.

use std::num::NonZeroU64;
use std::sync::Arc;

use crate::encoding::freeze::{Piece, Rows};
use crate::stream::Stream;
use crate::stream::rows::StreamKey;
use crate::types::key_info::{KeyInfo, Properties};
use crate::types::names::Key;
use crate::types::quota::Usage;
use crate::types::value_type::ValueType;

#[derive(Debug, Clone)]
pub(crate) struct Object {
    pub(crate) info: KeyInfo,
    pub(crate) stream: Stream,
    /// The number of the freeze that will take its changes; `None`: there are none.
    pub(super) dirty_for: Option<NonZeroU64>,
    /// What it adds to the dirty bytes of the key space until that freeze.
    pub(super) counted_bytes: u64,
    /// What it adds to the size of all scheduled entries; at most [`SCHEDULED_BYTES_MAX`](crate::limits::SCHEDULED_BYTES_MAX).
    pub(super) scheduled_bytes: u32,
    /// What its quota has counted for it; `None` for a new stream. It means nothing while no quota has counted the stream.
    pub(super) counted_usage: Option<Box<Usage>>,
    /// The deadline of its timer; `None`: it has none.
    pub(super) timer_ms: Option<u64>,
    /// How often its timer has fired without effect since the last change.
    pub(super) idle_firings: u8,
    pub(super) renamed: Option<Box<EarlierKeys>>,
}

/// Where a renamed stream still has an earlier key.
#[derive(Debug, Clone, Default)]
pub(super) struct EarlierKeys {
    /// Until the next freeze.
    in_rows: Option<Key>,
    /// Until the end of the log entry.
    pub(super) in_timers: Option<Key>,
}

impl EarlierKeys {
    pub(super) fn note(&mut self, key: &Key) {
        self.in_rows.get_or_insert_with(|| key.clone());
        self.in_timers.get_or_insert_with(|| key.clone());
    }
}

impl Object {
    pub(super) fn new(info: KeyInfo, stream: Stream) -> Arc<Object> {
        Arc::new(Object {
            info,
            stream,
            dirty_for: None,
            counted_bytes: 0,
            scheduled_bytes: 0,
            counted_usage: None,
            timer_ms: None,
            idle_firings: 0,
            renamed: None,
        })
    }

    pub(crate) fn properties(&self) -> Properties {
        let KeyInfo { last_change_index, expires_at_ms, .. } = self.info;
        Properties { kind: ValueType::Stream, last_change_index, expires_at_ms }
    }

    /// Returns false if the object has no deadline. It is faster than computing one.
    pub(super) fn may_have_deadline(&self) -> bool {
        self.info.expires_at_ms.is_some()
            || self.stream.can_expire()
            || self.stream.has_timers()
            || self.renamed.is_some()
    }

    /// Takes the changes since the last freeze.
    pub(super) fn freeze(&mut self, frozen: &mut Piece) {
        self.dirty_for = None;
        self.counted_bytes = 0;
        if let Some(name) = self.renamed.as_mut().and_then(|earlier| earlier.in_rows.take()) {
            frozen.delete(StreamKey { name });
        }
        self.renamed.take_if(|earlier| earlier.in_timers.is_none());
        self.stream.freeze(&self.info, frozen);
    }

    pub(super) fn delete_rows(&self, rows: &mut Rows) {
        let stored = self.renamed.as_ref().and_then(|earlier| earlier.in_rows.as_ref());
        self.stream.delete_rows(stored.unwrap_or(&self.info.key), &self.info, rows);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// mimalloc rounds the next larger allocation up to 768 bytes.
    #[test]
    fn a_stream_with_the_counters_of_its_arc_takes_at_most_640_bytes() {
        let bytes = size_of::<Object>() + 2 * size_of::<usize>();
        assert!(bytes <= 640, "{bytes}");
    }
}
