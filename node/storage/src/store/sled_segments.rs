//! Finds out how much of its file sled 0.34 will use again, and makes it use more.
//!
//! sled writes only to segments that are entirely free. It empties a segment by itself when at most half of it is in use: each
//! time it replaces any page, it also moves one page out of such a segment. The segment is free two or three segments of writing
//! later. So the deletion of one among ten interleaved streams frees nothing.
//!
//! Those segments wait in a queue, in the order of their offsets. If sled starts with seven or more free segments, it queues nearly all
//! others, however full they are, and also each new one until the free segments are used up.
//!
//! sled reveals which segments are free, but not what the others hold. This module learns that from sled's log, and has leaves
//! rewritten until sled empties their segment. It changes no row, so a wrong conclusion only costs time.

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::sync::Arc;

use parking_lot::Mutex;
use sled::{DiskPtr, IVec, Log, LogKind, LogOffset, Lsn, PageId, Serialize, Tree};

use super::sled_database::Database;
use super::state_store::Reusable;

/// sled writes a whole page again with every tenth change.
const CHANGES_PER_REWRITE: usize = 10;
/// The bytes of log that those changes take.
const REWRITE_BYTES: u64 = 500;
/// The removal of all packs of a leaf takes this many changes: see [`super::sled_leaves`].
const CHANGES_PER_LEAF: u64 = 13;
/// A segment is emptied if that frees 1/N of it.
const GAIN_SHARE: u64 = 20;
/// Segments that one step reads.
const READS_PER_STEP: usize = 4;
/// Pages that sled is asked to move from its queue before their size is checked.
const MOVES_PER_CHECK: u64 = 32;
/// With this few free segments, sled queues no further full ones. It also counts those that it is about to free.
const FEW_FREE_SEGMENTS: u64 = 2;
/// Attempts to empty a segment. sled may move the pages of other segments first.
const ATTEMPTS_MAX: u8 = 3;
/// A segment without pages that is not free after this many further segments no longer counts as reusable.
const DELAY_SEGMENTS_MAX: Lsn = 6;
/// How often a step lets sled run its deferred work.
const COLLECTIONS_MAX: usize = 1_000;
/// Pages 0 and 1 are not part of a tree.
const FIRST_TREE_PAGE: PageId = 2;
/// No piece has a key that ends with this many zeros.
const SPACER_SUFFIX: [u8; 7] = [0; 7];

/// What is known about the segments in use. Each is identified by the position in the log at which it begins.
#[derive(Default)]
pub(super) struct Segments {
    /// Held during a step.
    known: Mutex<BTreeMap<Lsn, Segment>>,
    /// The segments that sled empties by itself, as of the last step.
    draining: Mutex<BTreeMap<Lsn, Draining>>,
    /// Held during a step.
    queue: Mutex<Queue>,
}

/// The progress with sled's queue.
#[derive(Default)]
struct Queue {
    /// The bytes that steps may still move from it.
    allowance: u64,
    /// The length of the file when an allowance was used up. The queue has no end then, because sled counts the segments that it has
    /// cut off the file as free.
    endless_at: Option<u64>,
}

#[derive(Clone, Copy)]
struct Draining {
    unused_bytes: u64,
    /// The end of the log when the segment was first found without pages.
    empty_since: Option<Lsn>,
}

struct Segment {
    /// The end of the log when the segment was read.
    read_at: Lsn,
    /// In the order of their ids, without those that a later segment is known to replace.
    pages: Vec<Page>,
    attempts: u8,
}

/// The part of a page that is in one segment.
#[derive(Default)]
struct Page {
    id: PageId,
    bytes: u64,
    /// The position of the last message that replaces the whole page.
    replaced_at: Option<Lsn>,
    /// The number of changes after that message, in this segment.
    changes: u8,
    /// The number of changes in later segments.
    later_changes: u8,
}

impl Segment {
    /// The bytes that are in use by sled's count.
    fn used_bytes(&self) -> u64 {
        self.pages.iter().map(|page| page.bytes).sum()
    }

    /// The approximate bytes that moving all pages writes. Later changes of a leaf are removals, because packs never change.
    fn moved_bytes(&self) -> u64 {
        let kept = |page: &Page| page.bytes * CHANGES_PER_LEAF.saturating_sub(page.later_changes.into());
        self.pages.iter().map(|page| kept(page) / CHANGES_PER_LEAF + REWRITE_BYTES).sum()
    }
}

impl Segments {
    /// The reusable part of sled's file, whose length is `file_bytes`. Does not wait for a commit or a step.
    pub(super) fn reusable(&self, database: &Database, file_bytes: u64) -> Reusable {
        let (log, segment_bytes) = (database.log(), database.segment_bytes());
        let (in_use, end) = (in_use(log), log.stable_offset());
        let newest = in_use.keys().next_back().copied().unwrap_or(0);
        let written = in_use.len().saturating_sub(1) as u64 * segment_bytes + (end + 1 - newest).max(0) as u64;
        let is_overdue = |since: Lsn| since + DELAY_SEGMENTS_MAX * (segment_bytes as Lsn) < end;
        let mut later = 0;
        for (start, draining) in self.draining.lock().iter() {
            if in_use.contains_key(start) && !draining.empty_since.is_some_and(is_overdue) {
                later += draining.unused_bytes;
            }
        }
        Reusable { now: file_bytes.saturating_sub(written), later }
    }

    /// Reads some segments, or empties one. Returns false if nothing is left to do. No commit may run meanwhile.
    pub(super) fn step(&self, database: &Database, file_bytes: u64) -> sled::Result<bool> {
        if !finish_deferred_work() {
            return Ok(true);
        }
        let (log, segment_bytes) = (database.log(), database.segment_bytes());
        let (in_use, end) = (in_use(log), log.stable_offset());
        let mut known = self.known.lock();
        known.retain(|start, segment| {
            in_use.contains_key(start) && end.min(start + segment_bytes as Lsn - 1) <= segment.read_at
        });
        let mut unread: Vec<Lsn> = in_use.keys().copied().filter(|start| !known.contains_key(start)).collect();
        for _ in 0..READS_PER_STEP {
            let Some(start) = unread.pop() else { break };
            known.insert(start, read(log, start));
            // From both ends, because a trim removes the oldest pages, and the newest segments say so.
            unread.reverse();
        }
        forget_replaced_pages(&mut known);
        let complete = ..in_use.keys().next_back().copied().unwrap_or(0);
        self.note_draining(known.range(complete), segment_bytes, end);
        if !unread.is_empty() {
            return Ok(true);
        }
        let is_sparse = |segment: &Segment| {
            !segment.pages.is_empty() && segment.moved_bytes() <= segment_bytes - segment_bytes / GAIN_SHARE
        };
        if !known.range(complete).any(|(_, segment)| is_sparse(segment)) {
            return Ok(false);
        }
        let used_bytes = in_use.len() as u64 * segment_bytes;
        if let ControlFlow::Break(has_more) = self.queue.lock().step(database, file_bytes, used_bytes)? {
            return Ok(has_more);
        }
        let sparsest = known
            .range_mut(complete)
            .filter(|(_, segment)| is_sparse(segment) && segment.attempts < ATTEMPTS_MAX)
            .min_by_key(|(_, segment)| segment.moved_bytes());
        let Some((start, segment)) = sparsest else { return Ok(false) };
        segment.attempts += 1;
        empty(database, segment, in_use[start])?;
        Ok(true)
    }

    fn note_draining<'s>(&self, segments: impl Iterator<Item = (&'s Lsn, &'s Segment)>, segment_bytes: u64, end: Lsn) {
        let mut draining = self.draining.lock();
        let before = std::mem::take(&mut *draining);
        for (start, segment) in segments.filter(|(_, segment)| segment.used_bytes() <= segment_bytes / 2) {
            let empty_since =
                before.get(start).and_then(|it| it.empty_since).or(segment.pages.is_empty().then_some(end));
            draining.insert(*start, Draining { unused_bytes: segment_bytes - segment.used_bytes(), empty_since });
        }
    }
}

impl Queue {
    /// Moves pages from the queue if that must precede the emptying of a segment. `Break` says whether another step is useful.
    ///
    /// Behind a long queue, a segment stays half empty, which takes space instead of freeing it. That may use up the free segments,
    /// because the queue has no end before that. It must not make the file grow, so the queue comes first from then on.
    fn step(&mut self, database: &Database, file_bytes: u64, used_bytes: u64) -> sled::Result<ControlFlow<bool>> {
        let few_bytes = FEW_FREE_SEGMENTS * database.segment_bytes();
        let has_free_segments = used_bytes + few_bytes < file_bytes;
        if self.allowance == 0 {
            if has_free_segments {
                self.endless_at = None;
                return Ok(ControlFlow::Continue(()));
            }
            if self.endless_at.is_none_or(|bytes| bytes + few_bytes < file_bytes) {
                // A queue with an end has each segment at most once.
                self.allowance = used_bytes + used_bytes / 4;
            }
        }
        let moved_bytes = move_queued_pages(database)?;
        if moved_bytes == 0 {
            return Ok(ControlFlow::Continue(()));
        }
        let was_allowed = self.allowance != 0;
        self.allowance = self.allowance.saturating_sub(moved_bytes);
        if was_allowed && self.allowance == 0 {
            self.endless_at = Some(file_bytes);
        }
        Ok(ControlFlow::Break(was_allowed))
    }
}

/// sled frees no segment until all earlier operations of this process have ended, also those on other databases. Returns false if
/// one still runs. Emptying further segments would then only make the file grow.
fn finish_deferred_work() -> bool {
    let marker = Arc::new(());
    let deferred = marker.clone();
    sled::crossbeam_pin().defer(move || drop(deferred));
    (0..COLLECTIONS_MAX).any(|_| {
        sled::crossbeam_pin().flush();
        Arc::strong_count(&marker) == 1
    })
}

/// The offsets in the file of the segments that are not free.
fn in_use(log: &Log) -> BTreeMap<Lsn, LogOffset> {
    log.iter_from(0).segments
}

fn read(log: &Log, start: Lsn) -> Segment {
    let read_at = log.stable_offset();
    let mut messages = log.iter_from(start);
    messages.segments.retain(|other, _| *other == start);
    let mut pages = BTreeMap::<PageId, Page>::new();
    for (kind, id, position, _, bytes) in messages {
        match kind {
            LogKind::Replace | LogKind::Free => {
                pages.insert(id, Page { id, bytes, replaced_at: Some(position), ..Page::default() });
            }
            LogKind::Link => {
                let page = pages.entry(id).or_insert(Page { id, ..Page::default() });
                page.bytes += bytes;
                page.changes = page.changes.saturating_add(1);
            }
            LogKind::Skip | LogKind::Corrupted => {}
        }
    }
    Segment { read_at, pages: pages.into_values().collect(), attempts: 0 }
}

/// Removes the pages that a later segment replaces, and counts the later changes of the others.
fn forget_replaced_pages(known: &mut BTreeMap<Lsn, Segment>) {
    let last_id = known.values().filter_map(|segment| segment.pages.last()).map(|page| page.id).max().unwrap_or(0);
    // By id, which sled assigns without gaps. `None`: the page is replaced.
    let mut later_changes = vec![Some(0_u8); last_id as usize + 1];
    for segment in known.values_mut().rev() {
        segment.pages.retain_mut(|page| {
            let later = &mut later_changes[page.id as usize];
            let Some(changes) = *later else { return false };
            page.later_changes = changes;
            *later = page.replaced_at.is_none().then_some(changes.saturating_add(page.changes));
            true
        });
    }
}

/// Lets sled move about half a segment of the pages in its queue. Returns their bytes, or 0 if it had next to nothing to move.
fn move_queued_pages(database: &Database) -> sled::Result<u64> {
    let flush = || database.tree.flush().map(|_| database.log().stable_offset() as u64);
    let start = flush()?;
    let mut end = start;
    while end - start < database.segment_bytes() / 2 {
        for _ in 0..MOVES_PER_CHECK {
            rewrite_leaf(database.empty_tree(), &[])?;
        }
        let new_end = flush()?;
        if new_end - end <= 2 * MOVES_PER_CHECK * REWRITE_BYTES {
            break;
        }
        end = new_end;
    }
    Ok(end - start)
}

/// Moves the pages out of the segment at this offset of the file.
fn empty(database: &Database, segment: &Segment, offset: LogOffset) -> sled::Result<()> {
    let segment_bytes = database.segment_bytes();
    let mut used_bytes = segment.used_bytes();
    // Backwards, because sled begins with the lowest id.
    for page in segment.pages.iter().rev() {
        if used_bytes <= segment_bytes / 2 {
            // sled now moves one page whenever another is replaced, and the empty tree has the smallest.
            rewrite_leaf(database.empty_tree(), &[])?;
        } else if FIRST_TREE_PAGE <= page.id
            && let Some(position) = page.replaced_at
        {
            let place = DiskPtr::Inline(offset + position as u64 % segment_bytes);
            // The message of a free page is empty.
            if let Some(node) = database.log().read(page.id, position, place)?.into_data().filter(|it| !it.is_empty()) {
                rewrite_leaf(&database.tree, &lowest_key(&node)?)?;
                used_bytes -= page.bytes;
            }
        }
    }
    Ok(())
}

/// The start of the key range of an encoded node.
fn lowest_key(mut node: &[u8]) -> sled::Result<IVec> {
    let _next = u64::deserialize(&mut node)?;
    let _merging_child = u64::deserialize(&mut node)?;
    let _is_merging = bool::deserialize(&mut node)?;
    let _prefix_length = u8::deserialize(&mut node)?;
    IVec::deserialize(&mut node)
}

/// Makes sled write the leaf that begins at this key again. A crash may leave a key without a value, which is not a row.
fn rewrite_leaf(tree: &Tree, lowest_key: &[u8]) -> sled::Result<()> {
    let spacer = [lowest_key, &SPACER_SUFFIX].concat();
    for _ in 0..CHANGES_PER_REWRITE / 2 {
        tree.insert(&spacer, &[])?;
        tree.remove(&spacer)?;
    }
    Ok(())
}
