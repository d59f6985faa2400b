//! Sessions make it safe to retry calls that change data.
//!
//! A session is a window of sequence numbers, which starts at the lowest number in flight, `completed_below`. The store
//! discards the outcomes of lower numbers and refuses these numbers from then on. A number leaves the window when its
//! [`Ticket`] is dropped, whatever the result of the call. So a cancelled call cannot be applied twice, nor after later
//! calls of the session.
//!
//! A call that waits for entries keeps the window from advancing, so such calls have a session of their own: there is
//! one [`Lane`] for each kind. When the window of a session is exhausted, a new session takes over while the last calls
//! of the old one finish.

use std::collections::VecDeque;
use std::sync::{Arc, MutexGuard};

use millstream_proto::v1::RequestIdentity;
use tokio::sync::{OnceCell, OwnedSemaphorePermit, Semaphore};

use crate::lock::Mutex;

/// Length of the window, and number of concurrent calls of a lane. The store refuses more.
pub(crate) const WINDOW: usize = 4096;

/// A session that is open or will be opened.
#[derive(Default)]
pub(crate) struct Session {
    /// Set when the session has been opened.
    pub(crate) id: OnceCell<u64>,
    // A std mutex: it is never held across an await.
    window: Mutex<Window>,
}

impl Session {
    fn window(&self) -> MutexGuard<'_, Window> {
        self.window.lock()
    }

    /// Takes the next number of the session `id`. Returns the permit if the window is exhausted.
    pub(crate) fn begin(
        self: &Arc<Self>,
        id: u64,
        permit: OwnedSemaphorePermit,
    ) -> Result<Ticket, OwnedSemaphorePermit> {
        let mut window = self.window();
        match window.begin() {
            Some(sequence) => {
                let completed_below = window.base;
                let identity = RequestIdentity { session_id: id, sequence, completed_below, key: String::new() };
                Ok(Ticket { session: self.clone(), identity, permit: Some(permit) })
            }
            None => Err(permit),
        }
    }
}

/// The number of a call in a session. It is dropped when the call will not be retried.
pub(crate) struct Ticket {
    session: Arc<Session>,
    identity: RequestIdentity,
    permit: Option<OwnedSemaphorePermit>,
}

impl Ticket {
    pub(crate) fn session(&self) -> &Arc<Session> {
        &self.session
    }

    pub(crate) fn identity(&self) -> RequestIdentity {
        self.identity.clone()
    }
}

impl Drop for Ticket {
    fn drop(&mut self) {
        self.session.window().finish(self.identity.sequence);
        // After `finish`, so that the next holder of the permit finds a free number.
        drop(self.permit.take());
    }
}

/// The numbers in flight.
struct Window {
    /// The lowest number in flight, or the next number if there is none.
    base: u64,
    /// Whether each number from `base` on is finished. The first one is not.
    finished: VecDeque<bool>,
}

impl Default for Window {
    fn default() -> Self {
        Self { base: 1, finished: VecDeque::new() }
    }
}

impl Window {
    fn begin(&mut self) -> Option<u64> {
        if self.finished.len() == WINDOW {
            return None;
        }
        self.finished.push_back(false);
        Some(self.base + self.finished.len() as u64 - 1)
    }

    fn finish(&mut self, sequence: u64) {
        if let Some(finished) = self.finished.get_mut((sequence - self.base) as usize) {
            *finished = true;
        }
        while self.finished.front() == Some(&true) {
            self.finished.pop_front();
            self.base += 1;
        }
    }
}

/// The sessions for one kind of call.
pub(crate) struct Lane {
    permits: Arc<Semaphore>,
    sessions: Mutex<Sessions>,
}

#[derive(Default)]
struct Sessions {
    current: Arc<Session>,
    /// Exhausted sessions with calls in flight. There are few, since each has used a whole window.
    retired: Vec<Arc<Session>>,
}

impl Default for Lane {
    fn default() -> Self {
        Self { permits: Arc::new(Semaphore::new(WINDOW)), sessions: Mutex::default() }
    }
}

impl Lane {
    /// Waits until fewer than [`WINDOW`] calls are in flight. Never `None`, as the semaphore is not closed.
    pub(crate) async fn permit(&self) -> Option<OwnedSemaphorePermit> {
        self.permits.clone().acquire_owned().await.ok()
    }

    pub(crate) fn current(&self) -> Arc<Session> {
        self.sessions().current.clone()
    }

    /// The store does not know `session`, so the next call opens another. Only the first of several callers has an
    /// effect.
    pub(crate) fn forget(&self, session: &Arc<Session>) {
        let mut sessions = self.sessions();
        if Arc::ptr_eq(&sessions.current, session) {
            sessions.current = Arc::default();
        }
    }

    /// The window of `session` is exhausted, so the next call opens another. Returns the ids of sessions without calls
    /// in flight, to be closed.
    pub(crate) fn retire(&self, session: &Arc<Session>) -> Vec<u64> {
        let mut sessions = self.sessions();
        if Arc::ptr_eq(&sessions.current, session) {
            let retired = std::mem::take(&mut sessions.current);
            sessions.retired.push(retired);
        }
        let idle = sessions.retired.extract_if(.., |session| session.window().finished.is_empty());
        idle.filter_map(|session| session.id.get().copied()).collect()
    }

    /// Removes all sessions and returns their ids, to be closed.
    pub(crate) fn take(&self) -> Vec<u64> {
        let Sessions { current, retired } = std::mem::take(&mut *self.sessions());
        retired.iter().chain([&current]).filter_map(|session| session.id.get().copied()).collect()
    }

    fn sessions(&self) -> MutexGuard<'_, Sessions> {
        self.sessions.lock()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_window_starts_at_the_lowest_number_in_flight() {
        let mut window = Window::default();
        assert_eq!([window.begin(), window.begin(), window.begin()], [Some(1), Some(2), Some(3)]);
        window.finish(2);
        assert_eq!(window.base, 1);
        window.finish(1);
        assert_eq!(window.base, 3);
        window.finish(3);
        assert_eq!(window.base, 4);
        assert_eq!(window.begin(), Some(4));
    }

    #[test]
    fn a_window_is_bounded_by_its_span() {
        assert_eq!(WINDOW as u64, millstream_streams::limits::SESSION_WINDOW, "the server's limit");
        let mut window = Window::default();
        let last = (0..WINDOW).filter_map(|_| window.begin()).last();
        assert_eq!(last, Some(WINDOW as u64));
        (2..=WINDOW as u64).for_each(|sequence| window.finish(sequence));
        assert_eq!(window.begin(), None, "number 1 is still in flight");
        window.finish(1);
        assert_eq!((window.base, window.begin()), (WINDOW as u64 + 1, Some(WINDOW as u64 + 1)));
    }

    #[tokio::test]
    async fn an_exhausted_session_retires_and_is_closed_when_its_last_call_ends() {
        let lane = Lane::default();
        let old = lane.current();
        old.id.set(7).expect("not opened before");
        let begin = async |session: &Arc<Session>| session.begin(7, lane.permit().await.expect("open")).ok();
        let straggler = begin(&old).await.expect("room");
        for _ in 1..WINDOW {
            drop(begin(&old).await.expect("room"));
        }
        assert!(begin(&old).await.is_none());
        assert!(lane.retire(&old).is_empty());
        let new = lane.current();
        assert!(!Arc::ptr_eq(&old, &new));
        drop(straggler);
        assert_eq!(lane.retire(&old), [7]);
        assert!(Arc::ptr_eq(&lane.current(), &new));
    }
}
