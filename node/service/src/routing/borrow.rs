//! Gives a command without a request id one from a [session of this node](crate::routing::sessions).

use millstream_node_network::Committed;
use millstream_node_replica::Unavailable;
use millstream_streams::{OpenSession, Refusal, Reply, RequestId};
use tokio::time::Instant;

use super::retries::Routed;
use crate::routing::sessions::{BorrowedSession, Sessions};
use crate::{Error, Result, Service};

impl Service {
    /// Borrows a session for a command without a request id. Opens a session if none is idle.
    pub(super) async fn borrow_session(&self, request: Option<RequestId>) -> Result<Option<BorrowedSession>> {
        if request.is_some() {
            return Ok(None);
        }
        let Some(sessions) = &self.sessions else { return Ok(None) };
        match sessions.take() {
            Some(session) => Ok(Some(session)),
            None => Box::pin(self.open_session(sessions)).await.map(Some),
        }
    }

    async fn open_session(&self, sessions: &Sessions) -> Result<BorrowedSession> {
        let command = OpenSession { owner: Some(String::new()) }.into();
        match self.send_with_retries(&mut Routed::new(None, &command, 0), Instant::now()).await {
            Ok(Some(Committed { outcome: Ok(Reply::SessionOpened(opened)), .. })) => {
                Ok(sessions.opened(opened.session))
            }
            Ok(_) => Err(Error::Internal("the reply does not fit the command")),
            // The client's command was not proposed, and an unused session expires.
            Err(Error::Unavailable(Unavailable::CommitUnknown(_))) if self.replica.writes().makes_progress() => {
                Err(Unavailable::Overloaded { limit: self.limits.proposals_max as u64 }.into())
            }
            Err(Error::Unavailable(Unavailable::CommitUnknown(_))) => Err(Unavailable::NoLeader.into()),
            Err(error) => Err(error),
        }
    }
}

/// Whether a session of this node cannot be used any more: it has expired, or a client has used its id.
pub(super) fn ends_session(refusal: &Refusal) -> bool {
    matches!(refusal, Refusal::SessionNotFound { .. } | Refusal::SequenceOutOfWindow { .. })
}
