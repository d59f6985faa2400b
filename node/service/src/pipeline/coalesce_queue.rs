//! The commands that wait to share a log entry, and their division into entries.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use millstream_node_access::Caller;
use millstream_node_replica::SMALL_BYTES_MAX;
use millstream_streams::{Command, Growth};
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::{Notify, oneshot};

/// How many of the most recent entries to search for one with compatible commands.
const SEARCHED_ENTRIES_MAX: usize = 16;
/// The queue waits for an earlier commit at most this long, and only while it has fewer bytes.
const DELAY_MAX: Duration = Duration::from_millis(1);
const FULL_BYTES: usize = 4 * SMALL_BYTES_MAX;
/// The queue waits only if more commands are in progress. With few clients, latency limits the rate and CPU time does not.
const FEW_COMMANDS: usize = 32;

/// `R` is the result of a command.
pub(crate) struct CoalesceQueue<R> {
    /// The number of [`InProgress`] guards that exist.
    in_progress: AtomicUsize,
    queued: Mutex<Vec<Queued<R>>>,
    /// The sum of their bytes. It changes under that lock.
    queued_bytes: AtomicUsize,
    /// Notified when a command ends, or when the queue should not wait for that.
    due: Notify,
}

pub(crate) struct Queued<R> {
    pub(crate) caller: Caller,
    pub(crate) command: Command,
    /// What the command adds to the size of a shared entry.
    pub(crate) bytes: usize,
    pub(crate) result: oneshot::Sender<R>,
}

/// Counts a command that could share an entry, until it is dropped.
pub(crate) struct InProgress<'a> {
    count: &'a AtomicUsize,
    due: &'a Notify,
    /// True if no other command was in progress when this one began.
    pub(crate) is_alone: bool,
}

impl Drop for InProgress<'_> {
    fn drop(&mut self) {
        self.count.fetch_sub(1, Ordering::Relaxed);
        self.due.notify_waiters();
    }
}

impl<R> CoalesceQueue<R> {
    pub(crate) fn new() -> Self {
        Self {
            in_progress: AtomicUsize::new(0),
            queued: Mutex::default(),
            queued_bytes: AtomicUsize::new(0),
            due: Notify::new(),
        }
    }

    pub(crate) fn begin(&self) -> InProgress<'_> {
        InProgress {
            count: &self.in_progress,
            due: &self.due,
            is_alone: self.in_progress.fetch_add(1, Ordering::Relaxed) == 0,
        }
    }

    /// Returns whether the queue was empty. Then the caller must arrange a call of [`take`](Self::take).
    pub(crate) fn push(&self, command: Queued<R>) -> bool {
        let mut queued = self.queued();
        if FULL_BYTES <= self.queued_bytes.fetch_add(command.bytes, Ordering::Relaxed) + command.bytes
            || command.command.has_scripts()
        {
            self.due.notify_waiters();
        }
        queued.push(command);
        queued.len() == 1
    }

    /// Lets the queue grow until an earlier command is committed. Its entries would wait for that commit anyway, so the size of an entry
    /// does not depend on how soon a thread is free. Scripts do not wait, because they can run during the commit.
    pub(crate) async fn gather(&self) {
        let due = self.due.notified();
        let may_wait = {
            let queued = self.queued();
            queued.len().max(FEW_COMMANDS) < self.in_progress.load(Ordering::Relaxed)
                && self.queued_bytes.load(Ordering::Relaxed) < FULL_BYTES
                && !queued.iter().any(|it| it.command.has_scripts())
        };
        if may_wait {
            let _ = tokio::time::timeout(DELAY_MAX, due).await;
        }
    }

    /// Takes all commands, divided into log entries. Each entry stays small, because admission lets small commands pass
    /// large ones under overload.
    pub(crate) fn take(&self) -> Vec<Vec<Queued<R>>> {
        let queued = {
            let mut queued = self.queued();
            self.queued_bytes.store(0, Ordering::Relaxed);
            std::mem::take(&mut *queued)
        };
        let mut entries: Vec<(usize, Vec<Queued<R>>)> = Vec::new();
        for next in queued {
            let is_alike = |entry: &[Queued<R>]| entry.first().is_some_and(|first| first.kind() == next.kind());
            match entries.iter_mut().rev().take(SEARCHED_ENTRIES_MAX).find(|(_, entry)| is_alike(entry)) {
                Some((bytes, entry)) if *bytes + next.bytes <= SMALL_BYTES_MAX => {
                    *bytes += next.bytes;
                    entry.push(next);
                }
                _ => entries.push((next.bytes, vec![next])),
            }
        }
        entries.into_iter().map(|(_, entry)| entry).collect()
    }

    fn queued(&self) -> MutexGuard<'_, Vec<Queued<R>>> {
        self.queued.lock()
    }
}

impl<R> Queued<R> {
    /// What the commands of an entry must have in common: an entry has one permission, and a full disk refuses all of
    /// its commands.
    fn kind(&self) -> (Growth, u64, bool, &str) {
        (self.command.growth(), self.caller.users_at, self.caller.is_anonymous, self.caller.name())
    }
}
