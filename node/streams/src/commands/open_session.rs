use minicbor::{Decode, Encode};

use super::common::apply::{Apply, Context, Stop};
use crate::types::names::StreamName;

/// Opens a session, in which requests are safe to retry. Also closes sessions that have expired.
#[derive(Debug, Clone, PartialEq, Eq, Default, Encode, Decode)]
pub struct OpenSession {
    /// The user who may use it, or "" for the node itself. `None`: everybody, as in the first release.
    #[n(0)]
    pub owner: Option<String>,
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct SessionOpened {
    /// The log index of the command, so that it is never reused, not even by a cluster that is restored from a backup.
    #[n(0)]
    pub session: u64,
}

impl Apply for OpenSession {
    type Reply = SessionOpened;

    fn keys(&self) -> Vec<&StreamName> {
        Vec::new()
    }

    fn byte_len(&self) -> usize {
        0
    }

    fn apply(&self, context: &mut Context<'_>) -> Result<SessionOpened, Stop> {
        context.state.sessions.open(context.index, context.now_ms, self.owner.clone());
        context.state.sessions.schedule(&mut context.state.timers, context.now_ms);
        Ok(SessionOpened { session: context.index })
    }
}
