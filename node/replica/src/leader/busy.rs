//! Tells waiting commands that a node is busy with a long script or a large command, and has not failed.
//!
//! As in Redis, they wait until that work is done. Without this, they would end with an unknown outcome after a few seconds.

use std::pin::pin;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::{Instant, timeout};

/// Work is long from this time on.
const LONG: Duration = Duration::from_millis(500);
/// How long the leader counts as busy after the last sign of it. It then still has to send the reply, and to serve the commands that
/// have waited.
const GRACE: Duration = Duration::from_secs(4);

#[derive(Default)]
pub(crate) struct Busy {
    /// Until when this node counts as busy.
    own: Mutex<Option<Instant>>,
    /// The same for the leader, by its messages.
    leader: Mutex<Option<Instant>>,
}

fn is_ahead(until: &Mutex<Option<Instant>>) -> bool {
    let mut until = until.lock();
    // Later calls then need no clock.
    until.take_if(|until| *until <= Instant::now());
    until.is_some()
}

impl Busy {
    /// Waits for work that other commands must wait for.
    pub(crate) async fn during<T>(&self, work: impl Future<Output = T>) -> T {
        let mut work = pin!(work);
        loop {
            match timeout(LONG, &mut work).await {
                Ok(result) => return result,
                Err(_) => self.note(),
            }
        }
    }

    /// Marks this node as busy for the next few seconds.
    pub(crate) fn note(&self) {
        *self.own.lock() = Some(Instant::now() + GRACE);
    }

    /// Every envelope says this to the other nodes.
    pub(crate) fn is_busy(&self) -> bool {
        is_ahead(&self.own)
    }

    /// Notes a message of a busy leader.
    pub(crate) fn note_leader(&self) {
        *self.leader.lock() = Some(Instant::now() + GRACE);
    }

    pub(crate) fn is_leader_busy(&self) -> bool {
        is_ahead(&self.leader)
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::sleep;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_long_work_makes_a_node_busy_and_only_for_a_while() {
        let busy = Busy::default();
        busy.during(sleep(LONG / 2)).await;
        assert!(!busy.is_busy());
        busy.during(sleep(3 * GRACE + LONG / 2)).await;
        assert!(busy.is_busy() && !busy.is_leader_busy());
        sleep(GRACE).await;
        assert!(!busy.is_busy());
    }
}
