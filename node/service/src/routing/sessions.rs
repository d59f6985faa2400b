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
pub(crate) const BORROW_TIME_MAX: Duration = Duration::from_millis(SESSION_IDLE_MS_MAX / 4);

#[derive(Debug)]
struct Idle {
    session: u64,
    next: u64,
    since: Instant,
}

/// The idle sessions.
#[derive(Debug, Clone, Default)]
pub(crate) struct Sessions(Arc<Mutex<Vec<Idle>>>);

/// A session that one command uses. Dropping it returns the session to the pool; the number is never used again, whatever
/// the outcome of the command.
#[derive(Debug)]
pub(crate) struct BorrowedSession {
    sessions: Sessions,
    taken: Instant,
    pub(crate) request: RequestId,
    is_discarded: bool,
}

impl Sessions {
    /// Borrows the session that was used last. Returns `None` if a new one must be opened.
    pub(crate) fn take(&self) -> Option<BorrowedSession> {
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
        Some(self.lend(session, next))
    }

    /// Adds a session that was just opened, and borrows it.
    pub(crate) fn opened(&self, session: u64) -> BorrowedSession {
        self.lend(session, 1)
    }

    fn lend(&self, session: u64, sequence: u64) -> BorrowedSession {
        let request = RequestId { session, sequence, completed_below: sequence };
        BorrowedSession { sessions: self.clone(), taken: Instant::now(), request, is_discarded: false }
    }

    fn idle(&self) -> MutexGuard<'_, Vec<Idle>> {
        self.0.lock()
    }
}

impl BorrowedSession {
    /// Does not return the session to the pool, as it has expired.
    pub(crate) fn discard(mut self) {
        self.is_discarded = true;
    }
}

impl Drop for BorrowedSession {
    fn drop(&mut self) {
        if !self.is_discarded {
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
        let borrowed = sessions.opened(7);
        assert_eq!(borrowed.request, RequestId { session: 7, sequence: 1, completed_below: 1 });
        assert!(sessions.take().is_none(), "it is in use");
        drop(borrowed);
        let borrowed = sessions.take().expect("given back");
        assert_eq!(borrowed.request, RequestId { session: 7, sequence: 2, completed_below: 2 });
        borrowed.discard();
        assert!(sessions.take().is_none(), "discarded");

        drop(sessions.opened(8));
        let waited = sessions.opened(10);
        tokio::time::advance(IDLE_MAX).await;
        drop(waited);
        assert!(sessions.take().is_none(), "the session was idle during the wait");
        drop(sessions.opened(9));
        assert_eq!(sessions.take().map(|borrowed| borrowed.request.session), Some(9));
        tokio::time::advance(IDLE_MAX).await;
        assert!(sessions.take().is_none(), "both are too old");
    }
}
