//! The questions with which a leader checks that a follower still runs. See [`presence`](crate::leader::presence).

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use millstream_node_types::NodeId;
use parking_lot::Mutex;

/// The questions of the leader to each follower.
#[derive(Default)]
pub(crate) struct Followers(Mutex<BTreeMap<NodeId, Arc<Questions>>>);

impl Followers {
    pub(crate) fn questions(&self, follower: NodeId) -> Arc<Questions> {
        self.0.lock().entry(follower).or_default().clone()
    }
}

/// The questions to one follower. One is in progress at a time, and the calls that wait meanwhile share the next one.
#[derive(Default)]
pub(crate) struct Questions {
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
    pub(crate) fn sent(&self) -> u64 {
        self.sent.load(Ordering::SeqCst)
    }

    /// Returns true if the follower answers a question that is sent from now on.
    ///
    /// `sent_before` is the number of questions that were sent before the call of the follower arrived. If a later one has had no
    /// answer, this fails at once, so a frozen follower delays a queue once and not for each of its calls.
    pub(crate) async fn ask(&self, sent_before: u64, question: impl Future<Output = bool>) -> bool {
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
