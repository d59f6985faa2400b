//! How far the archive has come. The leader sends its index with each message, and every node measures the lag by itself, so
//! it also notices a leader that has no archive.

use std::collections::{BTreeMap, VecDeque};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use millstream_node_archive::ArchiveError;
use millstream_node_replica::{ArchiveStatus, ArchivedIndex};
use millstream_streams::SegmentRef;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::Instant;

/// A larger lag is a problem. The alert in `deploy/prometheus` has the same limit.
const LAG_MAX: Duration = Duration::from_secs(30);
/// With this many samples, every second one is dropped.
const SAMPLES_MAX: usize = 1_024;
/// The unreadable segments that a node remembers.
const UNREADABLE_MAX: usize = 100;

/// What a problem is about. Each subject has at most one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Subject {
    Copy,
    Emptied,
    Heartbeat,
    Log,
    Maintenance,
    Base,
    OtherCluster,
    Sharing,
    Window,
    Standby,
    Source,
    Successor,
    Release,
    FirstSite,
    FirstStart,
    Offload,
    Segments,
    FutureArchive,
    StandbyCopies,
}

#[derive(Default)]
pub(crate) struct Progress {
    pub(crate) archived: ArchivedIndex,
    /// Applied indexes that the archive lacks, each with a time by which it was applied.
    samples: Mutex<VecDeque<(u64, Instant)>>,
    problems: Mutex<BTreeMap<Subject, String>>,
    /// The bytes of log that can still be uploaded before a base is due.
    pub(crate) bytes_until_base: AtomicU64,
    /// Start the next upload of the log and the next check before their time.
    pub(crate) upload_now: Notify,
    pub(crate) check_now: Notify,
    /// The same for the checks of the segments and of the nodes.
    other_checks: Notify,
    /// A standby lists the log at once.
    pub(crate) list_now: Notify,
    /// A base is due, whatever the archive has.
    pub(crate) needs_base: AtomicBool,
    writer: Mutex<Option<u64>>,
    /// The last such id, also after this node has lost its leadership.
    pub(crate) last_writer: Mutex<Option<u64>>,
    /// When this process has first compared its window with the one that the node had before.
    pub(crate) window_compared: OnceLock<Instant>,
    /// The segments that this node has found missing or damaged when it read them, with the error.
    pub(crate) unreadable: Mutex<Vec<(SegmentRef, String)>>,
}

impl Progress {
    /// The archive needs no log entry up to this index any more.
    pub(crate) fn index(&self) -> u64 {
        self.archived.get()
    }

    pub(crate) fn advance(&self, index: u64) {
        self.archived.advance(index);
    }

    /// The id in the heartbeats of this node, while it leads and the archive belongs to it.
    pub(crate) fn writer(&self) -> Option<u64> {
        *self.writer.lock()
    }

    pub(crate) fn set_writer(&self, id: Option<u64>) {
        *self.writer.lock() = id;
        if id.is_some() {
            *self.last_writer.lock() = id;
        }
    }

    /// Starts all checks of the archive before their time.
    pub(crate) fn check_all(&self) {
        self.check_now.notify_one();
        self.other_checks.notify_waiters();
    }

    /// Resolves at the first [`Self::check_all`] after this call.
    pub(crate) fn checks_asked(&self) -> impl Future<Output = ()> {
        self.other_checks.notified()
    }

    pub(crate) fn request_base(&self) {
        self.needs_base.store(true, Ordering::Relaxed);
        self.check_now.notify_one();
    }

    /// Reports a segment until it can be read again, or its record is gone.
    pub(crate) fn note_unreadable(&self, segment: SegmentRef, problem: &str) {
        let mut unreadable = self.unreadable.lock();
        if unreadable.len() < UNREADABLE_MAX && unreadable.iter().all(|(known, _)| *known != segment) {
            unreadable.push((segment, problem.to_owned()));
        }
    }

    /// Notes that the lag counts from now, at the latest, until the archive has this index.
    pub(crate) fn expect(&self, index: u64) {
        let mut samples = self.samples.lock();
        samples.retain(|(expected, _)| self.index() < *expected);
        if SAMPLES_MAX <= samples.len() {
            // The later index with the earlier time never understates the lag.
            let (pairs, _) = samples.make_contiguous().as_chunks();
            *samples = pairs.iter().map(|[(_, since), (index, _)]| (*index, *since)).collect();
        }
        if samples.back().is_none_or(|(expected, _)| *expected < index) {
            samples.push_back((index, Instant::now()));
        }
    }

    /// Lets the lag of a standby count from `since`, because it has all that the archive had then.
    pub(crate) fn restart_lag(&self, since: Instant) {
        *self.samples.lock() = [(u64::MAX, since)].into();
    }

    /// Sets or removes a problem, and logs its beginning and its end.
    pub(crate) fn report(&self, subject: Subject, problem: Option<String>) {
        let mut problems = self.problems.lock();
        match (problems.remove(&subject), &problem) {
            (None, Some(problem)) => tracing::warn!(problem, "the archive needs attention"),
            (Some(problem), None) => tracing::info!(problem, "a problem of the archive has ended"),
            _ => {}
        }
        problems.extend(problem.map(|problem| (subject, problem)));
    }

    /// Reports the error of an attempt, after the words `failure`.
    pub(crate) fn report_result<T>(&self, subject: Subject, failure: &str, result: &Result<T, ArchiveError>) {
        self.report(subject, result.as_ref().err().map(|error| format!("{failure}: {error}")));
    }

    /// Forgets the problems that a leader finds. The next leader reports those that remain.
    pub(crate) fn forget_problems(&self) {
        self.problems.lock().retain(|subject, _| {
            matches!(
                subject,
                Subject::FirstSite
                    | Subject::FirstStart
                    | Subject::Emptied
                    | Subject::Sharing
                    | Subject::Window
                    | Subject::FutureArchive
                    | Subject::StandbyCopies
            )
        });
    }

    /// Why the archive that a standby follows may lack what clients have written.
    pub(crate) fn problem_of_source(&self) -> Option<String> {
        self.problem(Subject::Successor).or_else(|| self.problem(Subject::Source))
    }

    pub(crate) fn problem(&self, subject: Subject) -> Option<String> {
        self.problems.lock().get(&subject).cloned()
    }

    fn lag(&self) -> Duration {
        let index = self.index();
        let since = self.samples.lock().iter().find(|(expected, _)| index < *expected).map(|(_, since)| *since);
        since.map_or(Duration::ZERO, |since| since.elapsed())
    }

    pub(crate) fn is_behind(&self) -> bool {
        LAG_MAX < self.lag()
    }

    pub(crate) fn status(&self, is_standby: bool) -> ArchiveStatus {
        let (log_index, lag) = (self.index(), self.lag());
        let is_source_stale = is_standby.then(|| self.problem_of_source().is_some());
        let mut problems: Vec<_> = self.problems.lock().values().cloned().collect();
        problems.extend(self.unreadable.lock().first().map(|(_, problem)| problem.clone()));
        if LAG_MAX < lag {
            let who = if is_standby { "standby" } else { "archive" };
            problems.push(format!("the {who} is {} s behind", lag.as_secs()));
        }
        ArchiveStatus { log_index, lag, problems, is_source_stale }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn the_lag_is_the_age_of_the_oldest_missing_entry() {
        let progress = Progress::default();
        for index in 1..=5_000 {
            progress.expect(index);
            tokio::time::advance(Duration::from_secs(1)).await;
        }
        assert_eq!(progress.status(false).problems, ["the archive is 5000 s behind"]);
        assert!(progress.samples.lock().len() <= SAMPLES_MAX);
        progress.advance(4_998);
        assert_eq!(progress.status(false).lag, Duration::from_secs(2));
        progress.advance(5_000);
        assert_eq!(progress.status(false), ArchiveStatus { log_index: 5_000, ..ArchiveStatus::default() });
    }
}
