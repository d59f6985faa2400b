//! The commands that wait to share a log entry, and their division into batches.

use std::sync::atomic::{AtomicUsize, Ordering};

use millstream_streams::{Command, Growth};
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::oneshot;

use crate::access::Caller;
use crate::replica::SMALL_BYTES_MAX;

/// So many of the newest batches are searched for one that a command fits into.
const KINDS_MAX: usize = 16;

/// `R` is the result of a command.
pub(super) struct BatchQueue<R> {
    /// Number of [`InProgress`].
    in_progress: AtomicUsize,
    queued: Mutex<Vec<Queued<R>>>,
}

pub(super) struct Queued<R> {
    pub(super) caller: Caller,
    pub(super) command: Command,
    /// Of the command in a batch.
    pub(super) bytes: usize,
    pub(super) result: oneshot::Sender<R>,
}

/// Counts a command that could share an entry, until it is dropped.
pub(super) struct InProgress<'a> {
    count: &'a AtomicUsize,
    /// There was no other one when it began.
    pub(super) is_alone: bool,
}

impl Drop for InProgress<'_> {
    fn drop(&mut self) {
        self.count.fetch_sub(1, Ordering::Relaxed);
    }
}

impl<R> BatchQueue<R> {
    pub(super) fn new() -> Self {
        Self { in_progress: AtomicUsize::new(0), queued: Mutex::default() }
    }

    pub(super) fn begin(&self) -> InProgress<'_> {
        InProgress { count: &self.in_progress, is_alone: self.in_progress.fetch_add(1, Ordering::Relaxed) == 0 }
    }

    /// Returns whether the queue was empty. Then the caller must see to it that [`take`](Self::take) is called.
    pub(super) fn push(&self, command: Queued<R>) -> bool {
        let mut queued = self.queued();
        queued.push(command);
        queued.len() == 1
    }

    /// Takes all commands, in batches that still count as small commands, which pass large ones under overload.
    pub(super) fn take(&self) -> Vec<Vec<Queued<R>>> {
        let queued = std::mem::take(&mut *self.queued());
        let mut batches: Vec<(usize, Vec<Queued<R>>)> = Vec::new();
        for next in queued {
            let is_alike = |batch: &[Queued<R>]| batch.first().is_some_and(|first| first.kind() == next.kind());
            match batches.iter_mut().rev().take(KINDS_MAX).find(|(_, batch)| is_alike(batch)) {
                Some((bytes, batch)) if *bytes + next.bytes <= SMALL_BYTES_MAX => {
                    *bytes += next.bytes;
                    batch.push(next);
                }
                _ => batches.push((next.bytes, vec![next])),
            }
        }
        batches.into_iter().map(|(_, batch)| batch).collect()
    }

    fn queued(&self) -> MutexGuard<'_, Vec<Queued<R>>> {
        self.queued.lock()
    }
}

impl<R> Queued<R> {
    /// A batch has one permission, and a full disk refuses all of it. So its commands are alike in this.
    fn kind(&self) -> (Growth, u64, bool, &str) {
        (self.command.growth(), self.caller.users_at, self.caller.is_anonymous, self.caller.name())
    }
}
