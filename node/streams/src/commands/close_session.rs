use minicbor::{Decode, Encode};

use super::common::apply::{Apply, Context, Stop};
use crate::types::names::StreamName;

/// Closes a session and discards its recorded outcomes.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct CloseSession {
    #[n(0)]
    pub session: u64,
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct SessionClosed {
    /// False if the session was not open.
    #[n(0)]
    pub existed: bool,
}

impl Apply for CloseSession {
    type Reply = SessionClosed;

    fn keys(&self) -> Vec<&StreamName> {
        Vec::new()
    }

    fn byte_len(&self) -> usize {
        0
    }

    fn apply(&self, context: &mut Context<'_>) -> Result<SessionClosed, Stop> {
        let existed = context.state.sessions.close(self.session);
        context.state.sessions.schedule(&mut context.state.timers, context.now_ms);
        Ok(SessionClosed { existed })
    }
}
