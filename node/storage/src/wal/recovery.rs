//! Reads the log at the start, and defines which files and batches are valid.
//!
//! # The end of the log
//! The log ends at the first batch that does not verify. This is normal for the very last batch that was written,
//! because its pages reach the disk in any order. But no batch is written before the one before it is synced. So if the
//! header of a later batch is found, the batch that does not verify *was* synced, and the node must not start: it would
//! forget votes or entries that it has acknowledged. At most one batch is not synced at any time, so only that one is
//! ever cut off.
//!
//! The last batch that verifies may come from the page cache and not be durable: after a crash of the process, or after
//! a failed sync. So it is written and synced again before the node acts on it.
//!
//! # Files
//! A file is created as `<sequence>.spare`. Its header is written and synced, it is renamed to `<sequence>.wal`, and the
//! directory is synced before the first batch is written. So after a power failure at any point:
//! - A `.spare` file is not part of the log, whatever its content. It is removed.
//! - A `.wal` file has a header that verifies and has its sequence. If not, the file is damaged.
//! - A `.wal` file without a batch of its own was not used yet. There is at most one, after all others. It is removed.
//! - The sequences of files have no gap, and neither have the numbers of batches. If there is one, a file is missing.
//!
//! After the last batch of a file there may be zeros, a torn batch, or batches of the segment that the file was before:
//! an old segment is renamed to `.spare`, the directory is synced, and only then a new header may be written to it. Old
//! batches are told from new ones in two ways: the header of a batch names its segment, and checksums are seeded with
//! the segment's sequence and salt. So they are taken neither for batches of the log nor for evidence of later ones.
//!
//! # The beginning of the log
//! The first batch of a segment names the purge point and the next entry of each Raft group. Entries between the two that
//! are not purged by the end of the log must be in earlier files. The log cannot know whether the node had a log
//! before: see [`WalOptions::must_exist`].

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::path::Path;
use std::sync::Arc;

use millstream_node_types::LogId;
use millstream_node_world::{OpenMode, World};

use super::error::WalError;
use super::flusher::{Durable, Files, Used};
use super::frame::{BATCH_HEADER, Frame, Kind};
use super::index::Place;
use super::janitor::Housekeeping;
use super::options::WalOptions;
use super::raft_group::RaftGroup;
use super::reader;
use super::segment::{self, SEGMENT_HEADER};
use super::walk::{Batch, Part, Walk};

pub(super) struct Recovered {
    pub(super) files: Files,
    pub(super) groups: BTreeMap<u32, Arc<RaftGroup>>,
}

/// Reads the log in `directory`, or creates one.
pub(super) fn recover(world: &World, directory: &Path, options: &WalOptions) -> Result<Recovered, WalError> {
    let at = |path: &Path| {
        let path = path.to_owned();
        move |source| WalError::Io { path, source }
    };
    world.fs.create_dir_all(directory).map_err(at(directory))?;
    if let Some(parent) = directory.parent() {
        world.fs.sync_dir(parent).map_err(at(parent))?;
    }
    let mut walk = Walk::open(world, directory, OpenMode::Write)?;
    let mut replay = Replay::new(options.tail_bytes_max);
    while let Some(batch) = walk.next()? {
        replay.batch(&batch)?;
    }
    let walked = walk.finish();
    if walked.parts.is_empty() {
        let began = |path: &&std::path::PathBuf| path.extension().is_some_and(|extension| extension == "wal");
        let first = segment::path_of(directory, 1);
        let other = walked.others.iter().filter(began).find(|path| **path != first);
        if options.must_exist || other.is_some() {
            return Err(WalError::Missing { path: directory.to_owned() });
        }
    }
    replay.check_beginning(walked.parts.first())?;
    for path in &walked.others {
        match world.fs.remove_file(path) {
            // A node that was killed within this process (in tests) may have removed it in the meantime.
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            removed => removed.map_err(at(path))?,
        }
    }
    world.fs.sync_dir(directory).map_err(at(directory))?;

    let housekeeping =
        Arc::new(Housekeeping::new(world.clone(), directory.to_owned(), options.segment_bytes, options.spares_max));
    let groups = replay.settle();
    let mut sealed: VecDeque<Used> =
        walked.parts.iter().map(|part| Used::recovered(part, replay.last.remove(&part.segment.sequence))).collect();
    let (active, end) = match (sealed.pop_back(), walked.parts.last()) {
        (Some(active), Some(part)) => {
            if !millstream_streams::mutant!(TailNotRewritten) {
                rewrite_tail(part).map_err(at(&part.segment.path))?;
            }
            (active, part.end)
        }
        _ => {
            let size = options.segment_bytes.max(SEGMENT_HEADER);
            let first = housekeeping.segment(1, size).map_err(at(directory))?;
            (Used::new(first), SEGMENT_HEADER)
        }
    };
    let mut files = Files::new(sealed, active, end, walked.next_batch, groups, housekeeping);
    fill_tails(&replay)?;
    files.write_mark().map_err(|error| at(directory)(error.into()))?;
    files.remove_purged();
    Ok(Recovered { files, groups: replay.groups })
}

/// Writes the last batch again and syncs it, and ensures that the bytes after it are not taken for a batch.
fn rewrite_tail(part: &Part) -> io::Result<()> {
    let Part { segment, last, end } = part;
    let file = &*segment.file;
    let length = file.len()?;
    let mut batch = vec![0; (end.min(&length) - last) as usize];
    file.read_exact_at(&mut batch, *last)?;
    file.write_all_at(&batch, *last)?;
    if end + BATCH_HEADER as u64 <= segment.size {
        // There may be the header of a torn batch.
        file.write_all_at(&[0; BATCH_HEADER], *end)?;
    }
    file.sync()?;
    // For a file that was truncated.
    segment::write_zeros(file, file.len()?, segment.size)
}

/// Reads the newest entries of each Raft group into memory.
fn fill_tails(replay: &Replay) -> Result<(), WalError> {
    for group in replay.groups.values() {
        let Some((epoch, spans)) = group.lock().missing_tail(replay.tail_bytes_max) else { continue };
        let Some(path) = spans.first().map(|span| span.place.segment.path.clone()) else { continue };
        let (entries, _) =
            reader::read(group.id, epoch, &spans, None, None).map_err(|source| WalError::Io { path, source })?;
        group.lock().fill_tail(entries, replay.tail_bytes_max);
    }
    Ok(())
}

/// The state of the Raft groups after the batches read so far.
pub(super) struct Replay {
    tail_bytes_max: usize,
    pub(super) groups: BTreeMap<u32, Arc<RaftGroup>>,
    /// By group the committed id that was saved last, whether or not the log holds that entry.
    saved: BTreeMap<u32, LogId>,
    /// The first segment, and by group the next entry at its beginning.
    begins: Option<(u64, BTreeMap<u32, u64>)>,
    /// By segment and group the greatest index of an entry.
    last: BTreeMap<u64, BTreeMap<u32, u64>>,
    /// Number of entries read, including those that were replaced later.
    pub(super) entries: u64,
}

impl Replay {
    pub(super) fn new(tail_bytes_max: usize) -> Self {
        Self {
            tail_bytes_max,
            groups: BTreeMap::new(),
            saved: BTreeMap::new(),
            begins: None,
            last: BTreeMap::new(),
            entries: 0,
        }
    }

    pub(super) fn batch(&mut self, batch: &Batch) -> Result<(), WalError> {
        let path = || batch.segment.path.clone();
        let offset = batch.offset;
        let undecodable = |source| WalError::Undecodable { path: path(), offset, source };
        let inconsistent = |error: io::Error| WalError::Inconsistent { path: path(), offset, what: error.to_string() };
        let frames = &batch.frames;
        let (begins_in, begins) = self.begins.get_or_insert((batch.segment.sequence, BTreeMap::new()));
        let is_beginning = batch.is_first && *begins_in == batch.segment.sequence;
        let last = self.last.entry(batch.segment.sequence).or_default();
        let mut place = Place { segment: Arc::clone(&batch.segment), offset: batch.offset, frame: 0 };
        while place.frame < frames.len() {
            let frame = Frame::read(frames, place.frame).map_err(undecodable)?;
            let group = self
                .groups
                .entry(frame.group)
                .or_insert_with(|| Arc::new(RaftGroup::new(frame.group, self.tail_bytes_max)));
            let mut log = group.lock();
            let end = frame.end(place.frame);
            match frame.kind {
                Kind::Append => {
                    let bytes = (end - place.frame) as u64;
                    log.recover_entry(&frame.log_id, bytes, &place).map_err(inconsistent)?;
                    let last = last.entry(frame.group).or_default();
                    *last = frame.log_id.index.max(*last);
                    self.entries += 1;
                }
                Kind::Vote => log.vote = Some(frame.vote()),
                Kind::Truncate => log.recover_truncation(frame.optional_log_id()),
                Kind::Purge => log.recover_purge(frame.log_id),
                Kind::Committed => match frame.optional_log_id() {
                    Some(log_id) => {
                        // The entry may not have become durable; then the id saved before is used.
                        if log.holds(&log_id) {
                            log.committed = Some(log_id);
                        }
                        self.saved.insert(frame.group, log_id);
                    }
                    None => {
                        log.committed = None;
                        self.saved.remove(&frame.group);
                    }
                },
                Kind::Next => {
                    if is_beginning {
                        begins.insert(frame.group, frame.log_id.index);
                    }
                }
            }
            place.frame = end;
        }
        Ok(())
    }

    /// Fails if the first entries are missing though they were not purged: then a file was lost.
    pub(super) fn check_beginning(&self, oldest: Option<&Part>) -> Result<(), WalError> {
        let Some(oldest) = oldest.filter(|oldest| 1 < oldest.segment.sequence) else { return Ok(()) };
        for group in self.groups.values() {
            let kept_from = group.lock().purged.map_or(0, |log_id| log_id.index + 1);
            // A group that the first batch does not name had no entry.
            let began = self.begins.as_ref().and_then(|(_, begins)| begins.get(&group.id)).copied().unwrap_or(0);
            if kept_from < began {
                let path = oldest.segment.path.clone();
                return Err(WalError::Corrupt { path, offset: 0, what: "the file before it is missing" });
            }
        }
        Ok(())
    }

    /// Sets the committed ids, and returns the durable state of each Raft group.
    fn settle(&self) -> BTreeMap<u32, Durable> {
        let durable = |(id, group): (&u32, &Arc<RaftGroup>)| {
            let mut log = group.lock();
            if let Some(saved) = self.saved.get(id).filter(|saved| log.holds(saved)) {
                log.committed = Some(*saved);
            }
            (*id, Durable { vote: log.vote, purged: log.purged, committed: log.committed, next: log.next })
        };
        self.groups.iter().map(durable).collect()
    }
}
