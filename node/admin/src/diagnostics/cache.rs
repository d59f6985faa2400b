//! Keeps results that took long to compute, so that clients who poll cost a node a small, fixed share of its time.

use std::sync::Arc;
use std::time::Duration;

use millstream_node_access::Caller;
use tokio::sync::Mutex;
use tokio::time::Instant;

/// A result that examined fewer streams and groups is not kept.
const WORK_MIN: u64 = 1_000;
/// How long a result is kept for each stream and group that it examined. It is about 200 times the time of that work.
const KEPT_PER_WORK_UNIT: Duration = Duration::from_micros(50);
const KEPT_MAX: Duration = Duration::from_secs(60);
const RESULTS_MAX: usize = 16;

/// The name of a user and the last change of the users; `None` for a user without restrictions.
type User = Option<(String, u64)>;

/// A request must contain everything on which its result depends, except the user and the state.
pub(super) struct Cache<Request, Value>(Mutex<Vec<Kept<Request, Value>>>);

struct Kept<Request, Value> {
    user: User,
    request: Request,
    until: Instant,
    value: Arc<Value>,
}

impl<Request, Value> Default for Cache<Request, Value> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<Request: PartialEq, Value> Cache<Request, Value> {
    /// Returns a kept result, or else computes one. Only one is computed at a time. `compute` also returns the number of streams,
    /// groups, consumers and blocks that it has examined.
    pub(super) async fn get(
        &self,
        caller: Option<&Caller>,
        request: Request,
        compute: impl Future<Output = (Value, u64)>,
    ) -> Arc<Value> {
        let restricted = caller.filter(|caller| !caller.is_unrestricted());
        self.get_for(restricted.map(|caller| (caller.name().to_owned(), caller.users_at)), request, compute).await
    }

    async fn get_for(&self, user: User, request: Request, compute: impl Future<Output = (Value, u64)>) -> Arc<Value> {
        let mut kept = self.0.lock().await;
        let now = Instant::now();
        kept.retain(|earlier| now < earlier.until);
        if let Some(earlier) = kept.iter().find(|earlier| earlier.user == user && earlier.request == request) {
            return earlier.value.clone();
        }
        let (value, work) = compute.await;
        let value = Arc::new(value);
        if WORK_MIN <= work {
            // A page that an operator has left must give way to the one that polls now.
            if kept.len() == RESULTS_MAX {
                kept.remove(0);
            }
            // Different requests share the time of the node.
            let until = Instant::now() + kept_for(work * (kept.len() as u64 + 1));
            kept.push(Kept { user, request, until, value: value.clone() });
        }
        value
    }
}

/// How long a result is kept that has examined this many streams and groups.
pub(super) fn kept_for(work: u64) -> Duration {
    KEPT_MAX.min(KEPT_PER_WORK_UNIT * u32::try_from(work).unwrap_or(u32::MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_large_results_are_kept_and_only_for_their_user() {
        let cache = Cache::default();
        let get = async |user: &str, work, value: u32| {
            *cache.get_for(Some((user.to_owned(), 1)), "request", async { (value, work) }).await
        };
        assert_eq!((get("a", 999, 1).await, get("a", 999, 2).await), (1, 2));
        assert_eq!((get("a", 200_000, 3).await, get("a", 200_000, 4).await, get("b", 200_000, 5).await), (3, 3, 5));
        tokio::time::advance(Duration::from_secs(10)).await;
        assert_eq!((get("a", 200_000, 6).await, get("b", 200_000, 7).await), (6, 5));
    }

    #[tokio::test(start_paused = true)]
    async fn a_new_result_replaces_the_oldest_one() {
        let cache = Cache::default();
        let get = async |page: usize, value: u32| *cache.get_for(None, page, async { (value, 200_000) }).await;
        for page in 0..=RESULTS_MAX {
            get(page, 1).await;
        }
        assert_eq!((get(RESULTS_MAX, 2).await, get(1, 2).await, get(0, 2).await), (1, 1, 2));
    }
}
