//! Where the entries of a Raft group are in the files.
//!
//! Batches of a segment follow each other without gaps, so the index stores the place of one batch per 64 KiB, and a reader
//! walks forward from there. This takes 40 bytes of memory per 64 KiB of log.

use std::collections::VecDeque;
use std::sync::Arc;

use super::segment::Segment;

const RUN_BYTES: u64 = 64 << 10;

/// The entries from `first` on follow each other from `place` on, until the next run begins.
#[derive(Debug)]
struct Run {
    first: u64,
    place: Place,
}

#[derive(Debug, Default)]
pub(super) struct Index {
    runs: VecDeque<Run>,
    /// The index after the last entry.
    next: u64,
    /// The last run cannot be extended, because the entries after it in the file were truncated.
    broken: bool,
}

/// Where a frame is.
#[derive(Debug, Clone)]
pub(super) struct Place {
    pub(super) segment: Arc<Segment>,
    /// Where the batch starts in the file.
    pub(super) offset: u64,
    /// Where the frame starts within the frames of the batch.
    pub(super) frame: usize,
}

/// The entries `from..to`, to be read from `place` on.
#[derive(Debug, Clone)]
pub(super) struct Span {
    pub(super) place: Place,
    pub(super) from: u64,
    pub(super) to: u64,
}

impl Index {
    /// Adds the entries `first..next`, which follow each other from `place` on.
    pub(super) fn append(&mut self, first: u64, next: u64, place: &Place) {
        debug_assert!(first < next, "an append has no entries");
        debug_assert!(
            self.next <= first || millstream_streams::mutant!(TruncateNotWritten),
            "entry {first} is written again without a truncation"
        );
        let continues = !self.broken
            && first == self.next
            && self.runs.back().is_some_and(|run| {
                Arc::ptr_eq(&run.place.segment, &place.segment) && place.offset - run.place.offset < RUN_BYTES
            });
        if !continues {
            self.runs.push_back(Run { first, place: place.clone() });
            self.broken = false;
        }
        self.next = next;
    }

    /// Removes the entries from `from` on.
    pub(super) fn truncate(&mut self, from: u64) {
        while self.runs.back().is_some_and(|run| from <= run.first) {
            self.runs.pop_back();
        }
        self.next = self.next.min(from);
        self.broken = true;
    }

    /// Removes the entries up to `last`.
    pub(super) fn purge(&mut self, last: u64) {
        let first = last + 1;
        if self.next <= first {
            self.runs.clear();
            self.next = first;
            return;
        }
        while self.runs.get(1).is_some_and(|run| run.first <= first) {
            self.runs.pop_front();
        }
    }

    pub(super) fn spans(&self, start: u64, end: u64) -> Vec<Span> {
        let at = self.runs.partition_point(|run| run.first <= start).saturating_sub(1);
        let mut spans = Vec::new();
        let mut from = start;
        for (at, run) in self.runs.iter().enumerate().skip(at) {
            if end <= from {
                break;
            }
            let to = self.runs.get(at + 1).map_or(end, |next| next.first.min(end));
            spans.push(Span { place: run.place.clone(), from, to });
            from = to;
        }
        spans
    }
}
