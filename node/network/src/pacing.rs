//! When the leader sends the next request to a follower. Each request costs both nodes CPU time, and one with entries costs the
//! follower a sync, so a busy leader avoids those that no client waits for. Nothing here decides what is committed.

use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use millstream_node_types::TypeConfig;
use openraft::raft::AppendEntriesRequest;
use tokio::time::{Instant, Sleep};

/// How long the announcement of a commit waits for the next entries.
pub(super) const COMMIT_DELAY: Duration = Duration::from_millis(1);
/// How long entries wait for a follower that may lag. A commit waits as long, once, if the other follower fails.
const PAUSE: Duration = Duration::from_millis(4);
/// A follower gets one small request in flight for each such part of its round trip.
const ROUND_TRIP_PER_REQUEST: Duration = Duration::from_micros(500);
/// On a fast disk, the follower writes one request to its log while the next arrives.
const WINDOW_MIN: usize = 2;
const WINDOW_MAX: usize = 32;

type Append = AppendEntriesRequest<TypeConfig>;

/// How many small requests may be in flight. Entries that are proposed meanwhile share a request, which saves CPU time.
///
/// But a request that waits for an answer arrives just after the follower has begun its next sync, and so waits for one sync more. The
/// window therefore grows with the round trip, which includes the sync. The rate of requests stays the same.
#[derive(Default)]
pub(super) struct Window {
    /// The shortest of the recent ones, because a busy node also delays answers.
    round_trip: Option<Duration>,
}

impl Window {
    /// Notes the time from a small request to its answer.
    pub(super) fn answered(&mut self, round_trip: Duration) {
        let limit = self.round_trip.map_or(round_trip, |shortest| shortest + shortest.max(ROUND_TRIP_PER_REQUEST) / 8);
        self.round_trip = Some(round_trip.min(limit));
    }

    pub(super) fn size(&self) -> usize {
        let requests = self.round_trip.unwrap_or_default().div_duration_f64(ROUND_TRIP_PER_REQUEST);
        (requests as usize).clamp(WINDOW_MIN, WINDOW_MAX)
    }
}

/// The pause between requests to a follower that commits do not wait for.
///
/// A commit needs only a majority. While the others commit entries before this follower answers, and no client reads from it, it
/// gets the entries of [`PAUSE`] in one request. If one of the others slows down or fails, the next answer of this follower
/// arrives before the commit, which ends the pauses.
#[derive(Default)]
pub(super) struct Pause {
    /// The last entries that the follower confirmed were committed without it, and it has no readers.
    may_lag: bool,
    /// When entries were last sent.
    last_sent: Option<Instant>,
    end: Option<Pin<Box<Sleep>>>,
}

impl Pause {
    /// Records a request and its number of entries, at least one. A follower that needs large requests has no time for pauses.
    /// Returns whether a pause begins.
    pub(super) fn sent(&mut self, entries: usize, is_small: bool) -> bool {
        let now = Instant::now();
        // A pause saves nothing unless two entries arrive during it.
        let is_busy = self.last_sent.replace(now).is_some_and(|last| now - last < PAUSE / 2 * entries as u32);
        self.end = (self.may_lag && is_small && is_busy).then(|| Box::pin(tokio::time::sleep_until(now + PAUSE)));
        self.end.is_some()
    }

    /// Notes the answer to entries. Returns whether it has ended a pause.
    pub(super) fn answered(&mut self, may_lag: bool) -> bool {
        self.may_lag = may_lag;
        !may_lag && self.end.take().is_some()
    }

    /// Ready when the next request may be sent.
    pub(super) fn poll_end(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        if let Some(end) = &mut self.end {
            ready!(end.as_mut().poll(cx));
            self.end = None;
        }
        Poll::Ready(())
    }
}

/// The announcements of commits.
///
/// After each commit, openraft makes a request without entries to announce it. While entries follow each other closely, such a
/// request waits for the next entries, which announce the commit as well: one client that waits for each answer would otherwise
/// cause twice as many messages.
#[derive(Default)]
pub(super) struct Commits {
    /// One that waits for the next entries.
    pub(super) held: Option<Append>,
    /// Ends that wait.
    due: Option<Pin<Box<Sleep>>>,
    /// When openraft last made such a request.
    last: Option<Instant>,
    /// Entries have followed the last one within [`COMMIT_DELAY`], so they probably will again.
    is_busy: bool,
}

impl Commits {
    /// Holds back a request that only announces a commit, if entries will probably follow. A later request replaces it.
    pub(super) fn pass(&mut self, request: Append) -> Option<Append> {
        let now = Instant::now();
        if !request.entries.is_empty() {
            self.held = None;
            self.is_busy = self.last.take().is_some_and(|last| now - last < COMMIT_DELAY);
            return Some(request);
        }
        self.last = Some(now);
        if !self.is_busy {
            return Some(request);
        }
        self.held = Some(request);
        let at = now + COMMIT_DELAY;
        match &mut self.due {
            Some(due) => due.as_mut().reset(at),
            None => self.due = Some(Box::pin(tokio::time::sleep_until(at))),
        }
        None
    }

    /// Ready with the request that was held back when it has waited long enough.
    pub(super) fn poll_due(&mut self, cx: &mut Context<'_>) -> Poll<Append> {
        if self.held.is_some()
            && let Some(due) = &mut self.due
        {
            ready!(due.as_mut().poll(cx));
        }
        self.held.take().map_or(Poll::Pending, Poll::Ready)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: Duration = Duration::from_millis(1);

    async fn length(pause: &mut Pause) -> Duration {
        let began = Instant::now();
        std::future::poll_fn(|cx| pause.poll_end(cx)).await;
        began.elapsed()
    }

    #[test]
    fn the_window_follows_a_slow_disk_but_not_a_single_late_answer() {
        let mut window = Window::default();
        let mut size_after = |answers: usize, round_trip: Duration| {
            (0..answers).for_each(|_| window.answered(round_trip));
            window.size()
        };
        assert_eq!(size_after(0, MS), 2);
        assert_eq!(size_after(100, MS / 4), 2);
        assert_eq!(size_after(1, 500 * MS), 2);
        assert_eq!(size_after(50, 4 * MS), 8);
        assert_eq!(size_after(50, 200 * MS), 32);
        assert_eq!(size_after(1, MS), 2);
    }

    #[tokio::test(start_paused = true)]
    async fn only_frequent_small_requests_to_a_follower_that_may_lag_are_followed_by_a_pause() {
        for (may_lag, after, entries, is_small, expected) in [
            (true, MS, 1, true, PAUSE),
            (true, PAUSE, 3, true, PAUSE),
            (true, PAUSE, 1, true, Duration::ZERO),
            (true, MS, 1, false, Duration::ZERO),
            (false, MS, 1, true, Duration::ZERO),
        ] {
            let mut pause = Pause::default();
            assert!(!pause.sent(1, true), "nothing is known about the follower");
            pause.answered(may_lag);
            tokio::time::advance(after).await;
            pause.sent(entries, is_small);
            assert_eq!(length(&mut pause).await, expected, "{may_lag} {after:?} {entries} {is_small}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn an_answer_that_a_commit_waited_for_ends_the_pause() {
        let mut pause = Pause::default();
        pause.sent(1, true);
        pause.answered(true);
        assert!(pause.sent(1, true));
        assert!(!pause.answered(true));
        assert!(pause.answered(false));
        assert_eq!(length(&mut pause).await, Duration::ZERO);
        assert!(!pause.sent(1, true));
    }
}
