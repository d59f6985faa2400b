//! Checks that a follower still runs before the leader takes elements or entries for one of its waiting clients.
//!
//! The connection of a frozen follower stays open for a second or two. What the leader pops for it in that time is lost, and
//! what the leader delivers is lost too, or stays pending for a consumer that never got it. So the follower must have answered
//! after the element arrived. If it does not, its call ends without an effect, which passes the element to the next call in the
//! queue. A follower that was only slow sends the call again.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;

use super::{Result, Service};
use crate::replica::Unavailable;
use crate::types::NodeId;

/// The questions of the leader to each follower.
#[derive(Default)]
pub(super) struct Followers(Mutex<BTreeMap<NodeId, Arc<Questions>>>);

/// The questions to one follower. One is in progress at a time, and the calls that wait meanwhile share the next one.
#[derive(Default)]
struct Questions {
    /// How many have been sent.
    sent: AtomicU64,
    /// Locked while a question is in progress.
    last: tokio::sync::Mutex<Question>,
}

#[derive(Default)]
struct Question {
    number: u64,
    is_answered: bool,
}

impl Questions {
    fn sent(&self) -> u64 {
        self.sent.load(Ordering::SeqCst)
    }

    /// Returns true if the follower answers a question that is sent from now on.
    ///
    /// `sent_before` is the number of questions that were sent before the call of the follower arrived. If a later one has had no
    /// answer, this fails at once, so a frozen follower delays a queue once and not for each of its calls.
    async fn ask(&self, sent_before: u64, question: impl Future<Output = bool>) -> bool {
        let sent = self.sent();
        let mut last = self.last.lock().await;
        let is_known = if last.is_answered { sent < last.number } else { sent_before < last.number };
        if !is_known {
            let number = self.sent.fetch_add(1, Ordering::SeqCst) + 1;
            *last = Question { number, is_answered: question.await };
        }
        last.is_answered
    }
}

/// What the leader knows about the node that has the client of a waiting call.
pub(super) struct Presence {
    /// `None`: the client is connected to this node, or the call does not wait.
    follower: Option<(NodeId, Arc<Questions>)>,
    /// The number of questions to the follower that were sent before the call arrived.
    sent_before: u64,
    /// The call has just arrived, which shows as much as an answer.
    is_new: bool,
}

impl Service {
    /// Must be called when the call arrives. `follower` is the node that has sent it, if it may wait.
    pub(super) fn presence(&self, follower: Option<NodeId>) -> Presence {
        let follower = follower.map(|id| (id, self.followers.0.lock().entry(id).or_default().clone()));
        let sent_before = follower.as_ref().map_or(0, |(_, questions)| questions.sent());
        Presence { follower, sent_before, is_new: true }
    }

    /// Returns true if a call may take what it finds next. `is_ready` tells whether the state has something for it; if not, the
    /// call must repeat this check before it takes anything. Fails if the follower does not answer.
    ///
    /// It must precede [`begin_check`](crate::watch::GroupWaiter::begin_check), so that further elements wake other calls
    /// meanwhile.
    pub(super) async fn may_take(&self, presence: &mut Presence, is_ready: impl FnOnce() -> bool) -> Result<bool> {
        let Some((follower, questions)) = &presence.follower else { return Ok(true) };
        let is_new = std::mem::take(&mut presence.is_new);
        if !is_ready() {
            return Ok(false);
        }
        let timeout = Duration::from_millis(self.replica.config().raft.election_ms_min);
        if is_new || Box::pin(questions.ask(presence.sent_before, self.replica.answers(*follower, timeout))).await {
            return Ok(true);
        }
        self.replica.mark("waiting_follower_silent");
        Err(Unavailable::NotReady.into())
    }
}

#[cfg(test)]
mod tests {
    use std::future::ready;

    use futures::FutureExt;
    use tokio::sync::oneshot;

    use super::*;

    #[test]
    fn calls_share_a_question_only_if_it_is_sent_after_they_ask() {
        let questions = Questions::default();
        let (answer, answered) = oneshot::channel();
        let mut first = Box::pin(questions.ask(0, answered.map(|it| it == Ok(()))));
        let mut second = Box::pin(questions.ask(0, ready(true)));
        let mut third = Box::pin(questions.ask(0, ready(false)));
        assert_eq!([(&mut first).now_or_never(), (&mut second).now_or_never(), (&mut third).now_or_never()], [None; 3]);
        assert_eq!(answer.send(()), Ok(()));
        assert_eq!([first.now_or_never(), second.now_or_never(), third.now_or_never()], [Some(true); 3]);
        assert_eq!(questions.sent(), 2);
    }

    #[test]
    fn a_missing_answer_ends_the_earlier_calls_without_another_question() {
        let questions = Questions::default();
        assert_eq!(questions.ask(0, ready(false)).now_or_never(), Some(false));
        assert_eq!(questions.ask(0, ready(true)).now_or_never(), Some(false));
        assert_eq!(questions.ask(1, ready(true)).now_or_never(), Some(true), "this call arrived later");
        assert_eq!(questions.ask(0, ready(true)).now_or_never(), Some(true), "the follower answers again");
    }
}
