//! Reads synced batches again, to find damage before the data is needed.

use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;

use super::frame::{self, BATCH_HEADER};
use super::segment::{SEGMENT_HEADER, Segment};
use super::window::Window;

/// Bytes of one read, unless one batch is larger.
const WINDOW_BYTES: u64 = 64 << 10;

/// Where a scrub of the log continues. The default is the beginning of the log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub struct ScrubCursor {
    segment: u64,
    /// Where the next batch starts in the segment; 0 for the first one.
    offset: u64,
}

/// The result of one step of a scrub.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Scrubbed {
    /// Bytes that were read and verified.
    pub bytes: u64,
    /// Where to continue. `None` at the end of the synced part: the next round starts with the default cursor.
    pub next: Option<ScrubCursor>,
}

/// The segments of the log. Weak references, so that a purged segment can be removed.
#[derive(Debug, Default)]
pub(super) struct Registry(Mutex<BTreeMap<u64, Weak<Segment>>>);

impl Registry {
    pub(super) fn add(&self, segment: &Arc<Segment>) {
        let mut segments = self.0.lock();
        segments.retain(|_, segment| 0 < segment.strong_count());
        segments.insert(segment.sequence, Arc::downgrade(segment));
    }

    /// The first segment from `sequence` on.
    fn from(&self, sequence: u64) -> Option<Arc<Segment>> {
        let segments = self.0.lock();
        segments.range(sequence..).find_map(|(_, segment)| segment.upgrade())
    }

    /// Verifies about `bytes_max` bytes of synced batches, but at least one batch. Blocks on files.
    pub(super) fn scrub(&self, from: ScrubCursor, bytes_max: u64) -> io::Result<Scrubbed> {
        let mut at = from;
        let mut bytes = 0;
        while let Some(segment) = self.from(at.segment) {
            if at.segment != segment.sequence || at.offset < SEGMENT_HEADER {
                at = ScrubCursor { segment: segment.sequence, offset: SEGMENT_HEADER };
            }
            let synced = segment.synced();
            let mut window = Window::new(Arc::clone(&segment), WINDOW_BYTES, synced.min(segment.size));
            while at.offset < synced {
                if bytes_max <= bytes && 0 < bytes {
                    return Ok(Scrubbed { bytes, next: Some(at) });
                }
                let (header, _) = window.batch(at.offset)?.ok_or_else(|| damaged(&segment, at.offset))?;
                let next = frame::align(at.offset + BATCH_HEADER as u64 + u64::from(header.length));
                bytes += next - at.offset;
                at.offset = next;
            }
            at = ScrubCursor { segment: segment.sequence + 1, offset: SEGMENT_HEADER };
        }
        Ok(Scrubbed { bytes, next: None })
    }
}

fn damaged(segment: &Segment, offset: u64) -> io::Error {
    io::Error::new(
        io::ErrorKind::InvalidData,
        format!(
            "the log file {} is damaged at byte {offset}: if the cluster serves without this node, \
             remove this node's data directory and let it rejoin under a new node id",
            segment.path.display()
        ),
    )
}
