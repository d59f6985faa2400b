//! Changes to the log of a Raft group. Each is made in memory and queued for the files under one lock, so both have the same
//! order.

use std::io;
use std::sync::Arc;

use millstream_node_types::{LogEntry, LogId, Vote};

use super::frame::{self, Kind};
use super::queue::{Change, Done, Push, Queue};
use super::raft_group::RaftGroup;

impl RaftGroup {
    /// Appends entries. `done` completes when they are on stable storage, or with an error if they never will be.
    pub(super) fn append(
        self: &Arc<Self>,
        queue: &Queue,
        entries: impl Iterator<Item = LogEntry>,
        done: Done,
    ) -> io::Result<()> {
        match self.try_append(queue, entries) {
            Ok(push) if millstream_streams::mutant!(AckBeforeFsync) => {
                push.end();
                done.complete(Ok(()));
                Ok(())
            }
            Ok(push) => {
                push.end_with(done);
                Ok(())
            }
            Err(error) => {
                done.complete(Err(io::Error::new(error.kind(), error.to_string())));
                Err(error)
            }
        }
    }

    fn try_append<'q>(
        self: &Arc<Self>,
        queue: &'q Queue,
        entries: impl Iterator<Item = LogEntry>,
    ) -> io::Result<Push<'q>> {
        let mut log = self.lock();
        let mut push = queue.push()?;
        for entry in entries {
            let index = entry.log_id.index;
            log.check_next(index)?;
            let chunk = push.chunk();
            let frame = chunk.bytes.len() - frame::BATCH_HEADER;
            let bytes = frame::put_entry(&mut chunk.bytes, self.id, &entry)?;
            match chunk.changes.last_mut() {
                Some(Change::Append { group, epoch, next, .. })
                    if *next == index && *epoch == log.epoch() && Arc::ptr_eq(group, self) =>
                {
                    *next = index + 1;
                }
                _ => chunk.changes.push(Change::Append {
                    group: Arc::clone(self),
                    epoch: log.epoch(),
                    first: index,
                    next: index + 1,
                    frame,
                }),
            }
            log.push(entry, bytes as u64);
        }
        log.evict(self.tail_bytes_max);
        Ok(push)
    }

    /// Saves a vote. `done` completes when it is on stable storage.
    pub(super) fn save_vote(&self, queue: &Queue, vote: &Vote, done: Done) -> io::Result<()> {
        let mut log = self.lock();
        let mut push = queue.push()?;
        if millstream_streams::mutant!(VoteNotWritten) {
            log.vote = Some(*vote);
            push.end_with(done);
            return Ok(());
        }
        let chunk = push.chunk();
        frame::put_vote(&mut chunk.bytes, self.id, vote);
        chunk.changes.push(Change::Vote { group: self.id, vote: *vote });
        push.end_with(done);
        log.vote = Some(*vote);
        Ok(())
    }

    /// Saves the committed id. It becomes durable with the next flush.
    pub(super) fn save_committed(&self, queue: &Queue, committed: Option<LogId>) -> io::Result<()> {
        let mut log = self.lock();
        let mut push = queue.push()?;
        let chunk = push.chunk();
        frame::put_log_id(&mut chunk.bytes, self.id, Kind::Committed, committed.as_ref());
        chunk.changes.push(Change::Committed { group: self.id, log_id: committed });
        push.end_lazily();
        log.committed = committed;
        Ok(())
    }

    /// Removes the entries after `last`. This becomes durable with the next flush.
    pub(super) fn truncate_after(self: &Arc<Self>, queue: &Queue, last: Option<LogId>) -> io::Result<()> {
        let mut log = self.lock();
        let from = last.map_or(0, |last| last.index + u64::from(!millstream_streams::mutant!(TruncateOneTooMany)));
        if from >= log.next {
            return Ok(());
        }
        let mut push = queue.push()?;
        log.truncate(from);
        if millstream_streams::mutant!(TruncateNotWritten) {
            return Ok(());
        }
        let chunk = push.chunk();
        frame::put_log_id(&mut chunk.bytes, self.id, Kind::Truncate, last.as_ref());
        let epoch = log.epoch();
        let next = log.next;
        chunk.changes.push(Change::Truncate { group: Arc::clone(self), epoch, from, next });
        push.end_lazily();
        Ok(())
    }

    /// Removes the entries up to `log_id`. Flushed at once, to free disk space; the call does not wait for it.
    pub(super) fn purge(self: &Arc<Self>, queue: &Queue, log_id: LogId) -> io::Result<()> {
        let mut log = self.lock();
        if log.purged >= Some(log_id) {
            return Ok(());
        }
        let mut push = queue.push()?;
        log.purge(log_id);
        let chunk = push.chunk();
        frame::put_log_id(&mut chunk.bytes, self.id, Kind::Purge, Some(&log_id));
        let epoch = log.epoch();
        let next = log.next;
        chunk.changes.push(Change::Purge { group: Arc::clone(self), epoch, log_id, next });
        push.end();
        Ok(())
    }
}
