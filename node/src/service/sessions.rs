//! Sessions of this node, which number the commands of clients that send no request id.
//!
//! Each session has one command at a time, and the pool grows to the number of concurrent commands. So the window of a session
//! never fills, and the state keeps one outcome for each.

use std::sync::Arc;
use std::time::Duration;

use millstream_streams::RequestId;
use millstream_streams::limits::SESSION_IDLE_MS_MAX;
use parking_lot::{Mutex, MutexGuard};
use tokio::time::Instant;

/// A session that was idle for longer is not used again: it may have expired.
const IDLE_MAX: Duration = Duration::from_millis(SESSION_IDLE_MS_MAX / 2);
/// A group read that waits for longer continues in another session, as this one would expire.
pub(super) const LEASE_MAX: Duration = Duration::from_millis(SESSION_IDLE_MS_MAX / 4);

#[derive(Debug)]
struct Idle {
    session: u64,
    next: u64,
    since: Instant,
}

/// The idle sessions.
#[derive(Debug, Clone, Default)]
pub(super) struct Sessions(Arc<Mutex<Vec<Idle>>>);

/// The use of a session for one command. Dropping it returns the session to the pool; the number is never used again, whatever
/// the outcome of the command.
#[derive(Debug)]
pub(super) struct Lease {
    sessions: Sessions,
    taken: Instant,
    pub(super) request: RequestId,
    is_lost: bool,
}

impl Sessions {
    /// The session that was used last; `None`: another must be opened.
    pub(super) fn take(&self) -> Option<Lease> {
        let mut idle = self.idle();
        let newest = idle.pop().filter(|newest| newest.since.elapsed() < IDLE_MAX);
        let Some(Idle { session, next, since }) = newest else {
            // The others were idle for even longer.
            idle.clear();
            return None;
        };
        if millstream_streams::mutant!(RespSharesTurns) {
            idle.push(Idle { session, next, since });
        }
        drop(idle);
        Some(self.lease(session, next))
    }

    /// A session that was just opened.
    pub(super) fn opened(&self, session: u64) -> Lease {
        self.lease(session, 1)
    }

    fn lease(&self, session: u64, sequence: u64) -> Lease {
        let request = RequestId { session, sequence, completed_below: sequence };
        Lease { sessions: self.clone(), taken: Instant::now(), request, is_lost: false }
    }

    fn idle(&self) -> MutexGuard<'_, Vec<Idle>> {
        self.0.lock()
    }
}

impl Lease {
    /// Does not return the session to the pool, as it has expired.
    pub(super) fn lose(mut self) {
        self.is_lost = true;
    }
}

impl Drop for Lease {
    fn drop(&mut self) {
        if !self.is_lost {
            let RequestId { session, sequence, .. } = self.request;
            // A group read may only have waited: then the session has been idle since it was taken.
            self.sessions.idle().push(Idle { session, next: sequence + 1, since: self.taken });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_session_has_one_command_at_a_time_and_numbers_are_not_used_twice() {
        let sessions = Sessions::default();
        assert!(sessions.take().is_none());
        let lease = sessions.opened(7);
        assert_eq!(lease.request, RequestId { session: 7, sequence: 1, completed_below: 1 });
        assert!(sessions.take().is_none(), "it is in use");
        drop(lease);
        let lease = sessions.take().expect("given back");
        assert_eq!(lease.request, RequestId { session: 7, sequence: 2, completed_below: 2 });
        lease.lose();
        assert!(sessions.take().is_none(), "lost");

        drop(sessions.opened(8));
        let waited = sessions.opened(10);
        tokio::time::advance(IDLE_MAX).await;
        drop(waited);
        assert!(sessions.take().is_none(), "nothing was done in it for as long");
        drop(sessions.opened(9));
        assert_eq!(sessions.take().map(|lease| lease.request.session), Some(9));
        tokio::time::advance(IDLE_MAX).await;
        assert!(sessions.take().is_none(), "both are too old");
    }
}
