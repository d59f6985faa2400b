//! How far the archive has come. The leader sends its index with each message, and every node measures the lag by itself, so
//! it also notices a leader that has no archive.

use std::collections::{BTreeMap, VecDeque};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::Instant;

use crate::archive::ArchiveError;

/// A larger lag is a problem. The alert in `deploy/prometheus` has the same limit.
const LAG_MAX: Duration = Duration::from_secs(30);
/// With this many samples, every second one is dropped.
const SAMPLES_MAX: usize = 1_024;

/// The archive of the cluster, or the one that a standby follows.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ArchiveStatus {
    /// The last log index that is known to be in the archive; 0 if none is.
    pub log_index: u64,
    /// For how long an applied entry has been missing in the archive. On a standby, the time since it last had all of the archive.
    pub lag: Duration,
    /// What needs attention, as sentences for the operator.
    pub problems: Vec<String>,
}

impl ArchiveStatus {
    /// The status of a node that has records of segments, and no archive for them.
    pub(crate) fn missing() -> Self {
        Self {
            problems: vec!["streams have offloaded entries, but --archive is not set".to_owned()],
            ..Self::default()
        }
    }
}

/// What a problem is about. Each subject has at most one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Subject {
    Log,
    Maintenance,
    Base,
    OtherCluster,
    Sharing,
    Standby,
    Offload,
    Segments,
}

#[derive(Default)]
pub(crate) struct Progress {
    index: AtomicU64,
    /// Applied indexes that the archive lacks, each with a time by which it was applied.
    samples: Mutex<VecDeque<(u64, Instant)>>,
    problems: Mutex<BTreeMap<Subject, String>>,
    /// The bytes of log that can still be uploaded before a base is due.
    pub(super) bytes_until_base: AtomicU64,
    /// Start the next upload of the log and the next check before their time.
    pub(super) upload_now: Notify,
    pub(super) check_now: Notify,
}

impl Progress {
    /// The archive needs no log entry up to this index any more.
    pub(crate) fn index(&self) -> u64 {
        self.index.load(Ordering::Relaxed)
    }

    pub(crate) fn advance(&self, index: u64) {
        self.index.fetch_max(index, Ordering::Relaxed);
    }

    /// Notes that the lag counts from now, at the latest, until the archive has this index.
    pub(super) fn expect(&self, index: u64) {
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

    /// Lets the lag of a standby count from now.
    pub(super) fn restart_lag(&self) {
        *self.samples.lock() = [(u64::MAX, Instant::now())].into();
    }

    /// Sets or removes a problem, and logs its beginning and its end.
    pub(super) fn report(&self, subject: Subject, problem: Option<String>) {
        let mut problems = self.problems.lock();
        match (problems.remove(&subject), &problem) {
            (None, Some(problem)) => tracing::warn!(problem, "the archive needs attention"),
            (Some(problem), None) => tracing::info!(problem, "a problem of the archive has ended"),
            _ => {}
        }
        problems.extend(problem.map(|problem| (subject, problem)));
    }

    /// Reports the error of an attempt, after the words `failure`.
    pub(super) fn report_result<T>(&self, subject: Subject, failure: &str, result: &Result<T, ArchiveError>) {
        self.report(subject, result.as_ref().err().map(|error| format!("{failure}: {error}")));
    }

    /// The next leader reports the problems that remain.
    pub(super) fn forget_problems(&self) {
        self.problems.lock().clear();
    }

    pub(crate) fn status(&self, is_standby: bool) -> ArchiveStatus {
        let log_index = self.index();
        let since = self.samples.lock().iter().find(|(expected, _)| log_index < *expected).map(|(_, since)| *since);
        let lag = since.map_or(Duration::ZERO, |since| since.elapsed());
        let mut problems: Vec<_> = self.problems.lock().values().cloned().collect();
        if LAG_MAX < lag {
            let who = if is_standby { "standby" } else { "archive" };
            problems.push(format!("the {who} is {} s behind", lag.as_secs()));
        }
        ArchiveStatus { log_index, lag, problems }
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
