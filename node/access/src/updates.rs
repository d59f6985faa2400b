//! Lets callers share the work of bringing the users of this node up to date.
//!
//! A follower learns of a new user or permission a moment after the change was acknowledged, so it asks the leader before it
//! refuses a call. Anybody who reaches a port can cause refusals. So only one update runs at a time, updates are spaced out, and
//! each serves all callers that waited when it began.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tokio::sync::Mutex;
use tokio::time::{Instant, sleep_until, timeout};

/// The shortest time between the beginnings of two updates.
const INTERVAL: Duration = Duration::from_millis(5);
/// The longest wait of a caller. It covers an ordinary election, and is below the timeouts of most clients.
const WAIT_MAX: Duration = Duration::from_secs(2);

#[derive(Debug, Default)]
pub struct Updates {
    /// The number of updates that have begun.
    begun: AtomicU64,
    /// Locked during an update.
    last: Mutex<Last>,
}

#[derive(Debug, Default)]
struct Last {
    /// The number of the last update that has ended, from 1.
    ended: u64,
    began_at: Option<Instant>,
    /// The last update that began did not succeed.
    has_failed: bool,
}

impl Updates {
    /// Waits for the end of an update that begins after this call, for [`WAIT_MAX`] at most.
    ///
    /// `update` returns whether it has succeeded. Its argument says whether it may wait for a leader: after a failure it may
    /// not, so that a node without a leader refuses at once.
    pub async fn join<F: Future<Output = bool>>(&self, update: impl FnOnce(bool) -> F) {
        let earlier = self.begun.load(Ordering::SeqCst);
        let updating = async {
            let mut last = self.last.lock().await;
            if earlier < last.ended {
                return;
            }
            if let Some(began_at) = last.began_at {
                sleep_until(began_at + INTERVAL).await;
            }
            let number = self.begun.fetch_add(1, Ordering::SeqCst) + 1;
            // Set first, as the timeout may end the update.
            let may_wait = !std::mem::replace(&mut last.has_failed, true);
            last.began_at = Some(Instant::now());
            last.has_failed = !update(may_wait).await;
            last.ended = number;
        };
        // After the timeout, the caller decides by the users that this node knows.
        let _ = timeout(WAIT_MAX, updating).await;
    }
}

#[cfg(test)]
mod tests {
    use std::cell::{Cell, RefCell};

    use futures::future::join_all;
    use tokio::time::sleep;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn callers_share_an_update_that_begins_after_them() {
        let (updates, count) = (Updates::default(), Cell::new(0));
        let caller = async || {
            let update = |_| async {
                count.set(count.get() + 1);
                sleep(Duration::from_millis(1)).await;
                true
            };
            updates.join(update).await;
            count.get()
        };
        let start = Instant::now();
        let seen = join_all((0..1_000).map(|_| caller())).await;
        assert_eq!(seen[0], 1);
        assert!(seen[1..].iter().all(|count| *count == 2), "the first update had begun before them");
        assert!(INTERVAL <= start.elapsed());
    }

    #[tokio::test(start_paused = true)]
    async fn only_the_first_caller_waits_for_a_leader_that_does_not_come() {
        let (updates, waits) = (Updates::default(), RefCell::new(Vec::new()));
        let start = Instant::now();
        for has_leader in [false, false, true, true] {
            let update = |may_wait| {
                waits.borrow_mut().push(may_wait);
                async move { if may_wait && !has_leader { std::future::pending().await } else { has_leader } }
            };
            updates.join(update).await;
        }
        assert_eq!(waits.into_inner(), [true, false, false, true]);
        assert_eq!(start.elapsed(), WAIT_MAX + 2 * INTERVAL);
    }
}
