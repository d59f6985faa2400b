//! Reads a log that is not open, without changing it: `verify` and `dump`.

use std::collections::{BTreeMap, VecDeque};
use std::path::{Path, PathBuf};

use millstream_node_types::{LogEntry, LogId, Vote};
use millstream_node_world::{OpenMode, World};

use super::error::WalError;
use super::frame::{BATCH_HEADER, Frame, Kind};
use super::recovery::Replay;
use super::walk::{Batch, Walk};

/// The progress of [`verify`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Progress {
    /// Bytes of batches verified so far.
    pub bytes: u64,
    pub segment: u64,
    /// Segments after the current one.
    pub segments_left: usize,
}

/// The result of [`verify`] for a valid log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Verified {
    /// Segments with at least one batch.
    pub segments: u64,
    pub batches: u64,
    pub bytes: u64,
    /// Includes entries that were purged or replaced later.
    pub entries: u64,
    /// Where the log ends: the file, and the offset after its last batch. `None` if nothing was ever written. A crash
    /// can leave a torn batch there, which was never acknowledged; the next start cuts it off.
    pub end: Option<(PathBuf, u64)>,
    /// By group id.
    pub groups: BTreeMap<u32, GroupSummary>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GroupSummary {
    pub vote: Option<Vote>,
    pub purged: Option<LogId>,
    /// The last entry, or the last purged one if there is none.
    pub last: Option<LogId>,
    /// Index of the first entry, or of the next one if there is none.
    pub first: u64,
    /// The last saved committed id, if the log holds that entry.
    pub committed: Option<LogId>,
}

/// Reads the log in the directory `path` and checks every checksum, the order of batches and entries, and that every
/// frame can be decoded. The rules are those of recovery, so a node does not start with a log that fails here. Writes
/// nothing. Calls `progress` after each batch. Blocks on files.
pub fn verify(world: &World, path: &Path, progress: &mut dyn FnMut(Progress)) -> Result<Verified, WalError> {
    let mut walk = Walk::open(world, path, OpenMode::Read)?;
    let mut replay = Replay::new(0);
    let mut batches = 0;
    let mut bytes = 0;
    while let Some(batch) = walk.next()? {
        replay.batch(&batch)?;
        frames_of(&batch)?;
        batches += 1;
        bytes += (BATCH_HEADER + batch.frames.len()) as u64;
        progress(Progress { bytes, segment: batch.segment.sequence, segments_left: walk.ahead() });
    }
    let walked = walk.finish();
    replay.check_beginning(walked.parts.first())?;
    let groups = replay.groups.iter().map(|(id, group)| {
        let log = group.lock();
        let vote = log.vote;
        let purged = log.purged;
        let committed = log.committed;
        (*id, GroupSummary { vote, purged, last: log.last_log_id(), first: log.first, committed })
    });
    Ok(Verified {
        segments: walked.parts.len() as u64,
        batches,
        bytes,
        entries: replay.entries,
        end: walked.parts.last().map(|part| (part.segment.path.clone(), part.end)),
        groups: groups.collect(),
    })
}

#[derive(Debug, Clone, PartialEq)]
pub struct DumpedFrame {
    pub segment: u64,
    pub batch: u64,
    /// Where the batch starts in the file.
    pub batch_offset: u64,
    /// Where the frame starts in the file.
    pub offset: u64,
    pub group: u32,
    pub content: Content,
}

#[derive(Debug, Clone, PartialEq)]
pub enum Content {
    Append(LogEntry),
    Vote(Vote),
    /// Removes the entries after this one, or all if it is `None`.
    Truncate(Option<LogId>),
    /// Removes the entries up to this one.
    Purge(LogId),
    /// Entries up to this one are committed.
    Committed(Option<LogId>),
    /// At the start of a segment: index of the Raft group's next entry.
    Next(u64),
}

/// Iterates over the frames of a log. Ends after the first error.
pub struct Dump<'w> {
    walk: Option<Walk<'w>>,
    ready: VecDeque<DumpedFrame>,
}

/// Reads the log in the directory `path` frame by frame. Changes nothing. Blocks on files.
pub fn dump<'w>(world: &'w World, path: &Path) -> Result<Dump<'w>, WalError> {
    Ok(Dump { walk: Some(Walk::open(world, path, OpenMode::Read)?), ready: VecDeque::new() })
}

impl Iterator for Dump<'_> {
    type Item = Result<DumpedFrame, WalError>;

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            if let Some(frame) = self.ready.pop_front() {
                return Some(Ok(frame));
            }
            let read = self.walk.as_mut()?.next().transpose()?;
            match read.and_then(|batch| frames_of(&batch)) {
                Ok(frames) => self.ready = frames,
                Err(error) => {
                    self.walk = None;
                    return Some(Err(error));
                }
            }
        }
    }
}

fn frames_of(batch: &Batch) -> Result<VecDeque<DumpedFrame>, WalError> {
    let undecodable = |source| WalError::Undecodable { path: batch.segment.path.clone(), offset: batch.offset, source };
    let mut frames = VecDeque::new();
    let mut at = 0;
    while at < batch.frames.len() {
        let frame = Frame::read(&batch.frames, at).map_err(undecodable)?;
        let content = match frame.kind {
            Kind::Append => frame.entry(&batch.frames, at).map(Content::Append),
            Kind::Vote => Ok(Content::Vote(frame.vote())),
            Kind::Truncate => Ok(Content::Truncate(frame.optional_log_id())),
            Kind::Purge => Ok(Content::Purge(frame.log_id)),
            Kind::Committed => Ok(Content::Committed(frame.optional_log_id())),
            Kind::Next => Ok(Content::Next(frame.log_id.index)),
        };
        frames.push_back(DumpedFrame {
            segment: batch.segment.sequence,
            batch: batch.sequence,
            batch_offset: batch.offset,
            offset: batch.offset + (BATCH_HEADER + at) as u64,
            group: frame.group,
            content: content.map_err(undecodable)?,
        });
        at = frame.end(at);
    }
    Ok(frames)
}
