//! Checks that a follower still runs before the leader takes elements or entries for one of its waiting clients.
//!
//! The connection of a frozen follower stays open for a second or two. What the leader pops for it in that time is lost, and
//! what the leader delivers is lost too, or stays pending for a consumer that never got it. So the follower must have answered
//! after the element arrived. If it does not, its call ends without an effect, which passes the element to the next call in the
//! queue. A follower that was only slow sends the call again.

use std::sync::Arc;
use std::time::Duration;

use millstream_node_replica::Unavailable;
use millstream_node_types::NodeId;

use crate::leader::questions::Questions;
use crate::{Result, Service};

/// What the leader knows about the node that has the client of a waiting call.
pub(crate) struct Presence {
    /// `None`: the client is connected to this node, or the call does not wait.
    follower: Option<(NodeId, Arc<Questions>)>,
    /// The number of questions to the follower that were sent before the call arrived.
    sent_before: u64,
    /// The call has just arrived, which shows as much as an answer.
    is_new: bool,
}

impl Presence {
    /// Returns true if no follower must be asked.
    pub(crate) fn is_certain(&self) -> bool {
        self.follower.is_none()
    }
}

impl Service {
    /// Must be called when the call arrives. `follower` is the node that has sent it, if it may wait.
    pub(crate) fn presence(&self, follower: Option<NodeId>) -> Presence {
        let follower = follower.map(|id| (id, self.followers.questions(id)));
        let sent_before = follower.as_ref().map_or(0, |(_, questions)| questions.sent());
        Presence { follower, sent_before, is_new: true }
    }

    /// Returns true if a call may take what it finds next. `is_ready` tells whether the state has something for it; if not, the
    /// call must repeat this check before it takes anything. Fails if the follower does not answer.
    ///
    /// It must precede [`begin_check`](millstream_node_watch::GroupWaiter::begin_check), so that further elements wake other calls
    /// meanwhile.
    pub(crate) async fn may_take(&self, presence: &mut Presence, is_ready: impl FnOnce() -> bool) -> Result<bool> {
        let Some((follower, questions)) = &presence.follower else { return Ok(true) };
        let is_new = std::mem::take(&mut presence.is_new);
        if !is_ready() {
            return Ok(false);
        }
        let timeout = Duration::from_millis(self.replica.config().raft.election_ms_min);
        if is_new
            || Box::pin(questions.ask(presence.sent_before, self.replica.remote().answers(*follower, timeout))).await
        {
            return Ok(true);
        }
        self.replica.mark("waiting_follower_silent");
        Err(Unavailable::NotReady.into())
    }
}
