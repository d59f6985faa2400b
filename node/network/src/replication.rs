//! Sends the requests of the replication stream.
//!
//! openraft passes in a stream of requests and polls a stream of answers. gRPC polls the requests in its own task, so
//! that the next batch is sent while answers are outstanding. But the requests must end when the answers are dropped:
//! openraft purges no log while a read for them is unfinished. So both sides share [`Shared`], and dropping its [`Guard`] ends
//! the requests.

use std::collections::VecDeque;
use std::pin::Pin;
use std::sync::{Arc, Weak};
use std::task::{Context, Poll, Waker, ready};
use std::time::Duration;

use futures::stream::BoxStream;
use futures::{Stream, StreamExt};
use millstream_node_types::{LogEntry, LogPayload, NodeId, TypeConfig};
use millstream_node_world::{OnAnswer, OnRequest, RpcKind};
use millstream_proto::internal::v1 as pb;
use openraft::errors::RPCError;
use openraft::raft::{AppendEntriesRequest, AppendResult};
use parking_lot::{Mutex, MutexGuard};
use tokio::time::{Instant, Sleep};
use tonic::Streaming;

use super::convert::{append_to_pb, result_from_pb, unreachable};
use super::error::PeerError;
use super::link::{Lane, Link};
use super::options::NetworkOptions;
use super::pacing::{Commits, Pause, Window};
use super::peers::{Peers, Target, later};

/// A request with more bytes than this is not small: 64 KiB. It ignores the [`Window`], since many such requests fill a fast network.
const SMALL_BYTES_MAX: usize = 64 << 10;

type Append = AppendEntriesRequest<TypeConfig>;
type Answer = AppendResult<TypeConfig>;

/// Streams `input` to a peer. The answers end with the requests, or after the first answer that is an error of any kind.
pub(super) fn replicate<S>(
    peers: Arc<Peers>,
    target: Target,
    input: S,
) -> BoxStream<'static, Result<Answer, RPCError<TypeConfig>>>
where
    S: Stream<Item = Append> + Send + Unpin + 'static,
{
    let answers = futures::stream::unfold(Stage::Idle { peers, target, input }, |stage| async move {
        let mut session = match stage {
            Stage::Idle { peers, target, mut input } => {
                let first = input.next().await?;
                let last = first.last_log_id();
                match Session::open(peers, target, first, input).await {
                    Ok(session) => Box::new(session),
                    Err(_) if millstream_streams::mutant!(AckBeforeQuorum) => {
                        return Some((Ok(Ok(last)), Stage::Ended));
                    }
                    Err(error) => return Some((Err(unreachable(error)), Stage::Ended)),
                }
            }
            Stage::Running(session) => session,
            Stage::Ended => return None,
        };
        match session.answer().await {
            Ok(Some(answer)) => {
                let next = if answer.is_ok() { Stage::Running(session) } else { Stage::Ended };
                Some((Ok(answer), next))
            }
            Ok(None) => None,
            Err(error) => Some((Err(unreachable(error)), Stage::Ended)),
        }
    });
    Box::pin(answers)
}

enum Stage<S> {
    Idle { peers: Arc<Peers>, target: Target, input: S },
    Running(Box<Session<S>>),
    Ended,
}

/// An open stream.
struct Session<S> {
    peers: Arc<Peers>,
    target: Target,
    link: Arc<Link>,
    shared: Guard<S>,
    answers: Streaming<pb::StreamAppendResponse>,
}

impl<S> Session<S>
where
    S: Stream<Item = Append> + Send + Unpin + 'static,
{
    async fn open(peers: Arc<Peers>, target: Target, first: Append, input: S) -> Result<Self, PeerError> {
        let link = peers.link(&target, Lane::Append)?;
        let deadline = peers.options.answer_timeout + NetworkOptions::time_for(payload_bytes(&first));
        let shared = Guard::new(first, input);
        let requests = Requests {
            shared: shared.0.clone(),
            peers: Arc::downgrade(&peers),
            to: target.id,
            link: Arc::downgrade(&link),
            held: None,
        };
        let mut client = link.client();
        let answers = match tokio::time::timeout(deadline, client.stream_append(requests)).await {
            Ok(Ok(response)) => response.into_inner(),
            Ok(Err(status)) => return Err(peers.failed(&target, Lane::Append, &link, &status)),
            Err(_) => {
                peers.discard(&target, Lane::Append, &link);
                return Err(peers.silent(&target, deadline));
            }
        };
        Ok(Self { peers, target, link, shared, answers })
    }

    /// The next answer. `None` when the peer has ended the stream.
    async fn answer(&mut self) -> Result<Option<Answer>, PeerError> {
        let never = millstream_streams::mutant!(StreamsWithoutDeadline);
        let timeout = if never { Duration::from_secs(86_400) } else { self.peers.options.answer_timeout };
        let answer = loop {
            let until = self.shared.lock().deadline(timeout);
            match tokio::time::timeout_at(until, self.answers.message()).await {
                Ok(Ok(Some(answer))) => break answer,
                Ok(Ok(None)) => return Ok(None),
                Ok(Err(status)) => return Err(self.peers.failed(&self.target, Lane::Append, &self.link, &status)),
                // Nothing was outstanding when the deadline was set, so it has moved.
                Err(_) if Instant::now() < self.shared.lock().deadline(timeout) => {}
                Err(_) => {
                    self.peers.discard(&self.target, Lane::Append, &self.link);
                    return Err(self.peers.silent(&self.target, timeout));
                }
            }
        };
        match self.peers.world.rpc.answer(RpcKind::Append, self.target.id) {
            OnAnswer::Pass => {}
            OnAnswer::Delay(delay) => tokio::time::sleep(delay).await,
            OnAnswer::Drop => {
                tokio::time::sleep(timeout).await;
                self.peers.discard(&self.target, Lane::Append, &self.link);
                return Err(self.peers.silent(&self.target, timeout));
            }
        }
        self.peers.check_answer(&self.target, Lane::Append, &self.link, answer.envelope.as_ref())?;
        let result = result_from_pb(answer.result)?;
        let may_lag = answer.envelope.is_some_and(|envelope| envelope.no_readers)
            && matches!(result, Ok(Some(matched)) if self.peers.context.is_committed(matched.index));
        let Some(waker) = self.shared.lock().answered(may_lag) else {
            return Err(PeerError::Other(format!("node {} sent an answer without a request", self.target.id)));
        };
        if let Some(waker) = waker {
            waker.wake();
        }
        Ok(Some(result))
    }
}

/// The requests and the times of those without an answer. Shared by gRPC's task and the reader of the answers.
struct Shared<S> {
    /// The first request. It was read before the stream was opened.
    first: Option<Append>,
    /// `None` after its end, and after the drop of the [`Guard`].
    input: Option<S>,
    /// The [`Guard`] was dropped: nothing more is sent.
    is_over: bool,
    commits: Commits,
    pause: Pause,
    window: Window,
    /// The requests without an answer.
    outstanding: VecDeque<Sent>,
    /// The time of the last answer, or of the end of the requests.
    progress: Instant,
    /// Wakes gRPC's task if it waits for a request.
    waker: Option<Waker>,
    /// gRPC's task waits for an answer before it sends the next request.
    is_full: bool,
}

struct Sent {
    at: Instant,
    /// When it should have arrived, even on a slow connection.
    arrived_at: Instant,
    has_entries: bool,
    /// It has entries, but few bytes.
    is_small: bool,
}

impl<S> Shared<S> {
    /// When the next answer times out. For a stream without outstanding requests the deadline moves on with the clock,
    /// so it has to be computed again when it is reached.
    fn deadline(&self, timeout: Duration) -> Instant {
        let waiting_since = match self.outstanding.front() {
            Some(sent) => sent.arrived_at.max(self.progress),
            // Everything is answered, and the peer should end the stream.
            None if self.input.is_none() => self.progress,
            None => Instant::now(),
        };
        waiting_since + timeout
    }

    /// Records an answer. Returns the task to wake, if any; `None` if no request was outstanding.
    /// For `may_lag`, see [`Pause`].
    fn answered(&mut self, may_lag: bool) -> Option<Option<Waker>> {
        self.progress = Instant::now();
        let sent = self.outstanding.pop_front()?;
        if sent.is_small {
            self.window.answered(self.progress.saturating_duration_since(sent.at));
        }
        let ends_pause = sent.has_entries && self.pause.answered(may_lag);
        Some(if std::mem::take(&mut self.is_full) || ends_pause { self.waker.take() } else { None })
    }
}

impl<S: Stream<Item = Append> + Unpin> Shared<S> {
    /// The next request to send.
    fn poll_request(&mut self, cx: &mut Context<'_>) -> Poll<Option<Append>> {
        if let Some(first) = self.first.take() {
            return Poll::Ready(Some(first));
        }
        ready!(self.pause.poll_end(cx));
        while let Some(input) = &mut self.input {
            match input.poll_next_unpin(cx) {
                Poll::Ready(Some(request)) => {
                    if let Some(request) = self.commits.pass(request) {
                        return Poll::Ready(Some(request));
                    }
                }
                Poll::Ready(None) => {
                    self.input = None;
                    self.progress = Instant::now();
                    return Poll::Ready(self.commits.held.take());
                }
                Poll::Pending => return self.commits.poll_due(cx).map(Some),
            }
        }
        Poll::Ready(None)
    }
}

/// Bytes of the proposals in a request.
fn payload_bytes(request: &Append) -> usize {
    let bytes = |entry: &LogEntry| match &entry.payload {
        LogPayload::Normal(proposal) => proposal.0.len(),
        LogPayload::Blank | LogPayload::Membership(_) => 0,
    };
    request.entries.iter().map(bytes).sum()
}

/// The side that reads the answers. Dropping it ends the requests.
struct Guard<S>(Arc<Mutex<Shared<S>>>);

impl<S> Guard<S> {
    fn new(first: Append, input: S) -> Self {
        let outstanding = VecDeque::new();
        let first = Some(first);
        let input = Some(input);
        let commits = Commits::default();
        let progress = Instant::now();
        let shared = Shared {
            first,
            input,
            is_over: false,
            commits,
            pause: Pause::default(),
            window: Window::default(),
            outstanding,
            progress,
            waker: None,
            is_full: false,
        };
        Self(Arc::new(Mutex::new(shared)))
    }

    fn lock(&self) -> MutexGuard<'_, Shared<S>> {
        self.0.lock()
    }
}

impl<S> Drop for Guard<S> {
    fn drop(&mut self) {
        let (input, waker) = {
            let mut shared = self.lock();
            shared.is_over = true;
            (shared.input.take(), shared.waker.take())
        };
        // Outside the lock, because both run code of other crates.
        drop(input);
        if let Some(waker) = waker {
            waker.wake();
        }
    }
}

/// The side that gRPC polls for requests.
struct Requests<S> {
    shared: Arc<Mutex<Shared<S>>>,
    /// The [`Session`] owns this and the link. A request that owned its channel would never be freed if the runtime ended while it is queued.
    peers: Weak<Peers>,
    to: NodeId,
    link: Weak<Link>,
    /// For fault injection: a request that is delayed, or lost if there is no time. The later ones wait behind it.
    held: Option<(pb::StreamAppendRequest, Option<Pin<Box<Sleep>>>)>,
}

impl<S: Stream<Item = Append> + Send + Unpin + 'static> Stream for Requests<S> {
    type Item = pb::StreamAppendRequest;

    fn poll_next(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let Self { shared, peers, to, link, held } = self.get_mut();
        let (Some(peers), Some(link)) = (peers.upgrade(), link.upgrade()) else { return Poll::Ready(None) };
        // The lock is held while openraft reads its log. The other side needs it only for a moment, to drop the input
        // or to record an answer.
        let mut shared = shared.lock();
        let shared = &mut *shared;
        if shared.is_over {
            return Poll::Ready(None);
        }
        if let Some((_, sleep)) = held {
            shared.waker = Some(cx.waker().clone());
            match sleep {
                Some(sleep) => ready!(sleep.as_mut().poll(cx)),
                None => return Poll::Pending,
            }
            shared.waker = None;
            return Poll::Ready(held.take().map(|(request, _)| request));
        }
        shared.is_full = shared.window.size() <= shared.outstanding.iter().filter(|sent| sent.is_small).count();
        let request = if shared.is_full { Poll::Pending } else { shared.poll_request(cx) };
        let Poll::Ready(request) = request else {
            shared.waker = Some(cx.waker().clone());
            return Poll::Pending;
        };
        let Some(request) = request else { return Poll::Ready(None) };
        let bytes = payload_bytes(&request);
        peers.check_size(*to, bytes);
        let has_entries = !request.entries.is_empty();
        let is_small = has_entries && bytes <= SMALL_BYTES_MAX;
        if has_entries && shared.pause.sent(request.entries.len(), is_small) {
            peers.world.probe.mark("replication_paused");
        }
        let at = Instant::now();
        let arrived_at = at + NetworkOptions::time_for(bytes);
        shared.outstanding.push_back(Sent { at, arrived_at, has_entries, is_small });
        let envelope = Some(peers.context.envelope(*to));
        let request = pb::StreamAppendRequest { envelope, append: Some(append_to_pb(request)) };
        let sleep = match peers.world.rpc.request(RpcKind::Append, *to) {
            OnRequest::Pass => return Poll::Ready(Some(request)),
            OnRequest::Duplicate(delay) => {
                let pb::StreamAppendRequest { envelope, append } = request.clone();
                let mut client = link.client();
                drop(later(delay, async move { client.append(pb::AppendRequest { envelope, append }).await }));
                return Poll::Ready(Some(request));
            }
            OnRequest::Delay(delay) => Some(Box::pin(tokio::time::sleep(delay))),
            OnRequest::Drop => None,
        };
        *held = Some((request, sleep));
        // Polls again at once, which sets the waker.
        cx.waker().wake_by_ref();
        Poll::Pending
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;
    use millstream_node_types::{CommittedLeaderId, LogId, Vote};
    use openraft::vote::RaftLeaderId;
    use tokio::sync::mpsc;
    use tokio_stream::wrappers::UnboundedReceiverStream;

    use super::*;
    use crate::pacing::COMMIT_DELAY;

    /// The request with the entry at `index`, or that announces its commit.
    fn request(index: u64, has_entry: bool) -> Append {
        let log_id = LogId { leader_id: CommittedLeaderId::new(1, 1), index };
        let entries = if has_entry { vec![LogEntry { log_id, payload: LogPayload::Blank }] } else { Vec::new() };
        Append { vote: Vote::new_committed(1, 1), prev_log_id: None, entries, leader_commit: Some(log_id) }
    }

    #[tokio::test(start_paused = true)]
    async fn a_commit_waits_for_entries_only_if_they_followed_the_last_one_soon() {
        let (send, input) = mpsc::unbounded_channel();
        let guard = Guard::new(request(0, true), UnboundedReceiverStream::new(input));
        // The commit of the next request, and whether it has entries.
        let next = async || {
            let request = std::future::poll_fn(|cx| guard.lock().poll_request(cx)).await;
            request.map(|request| (request.leader_commit.map_or(0, |id| id.index), !request.entries.is_empty()))
        };
        let sent = |index, has_entry| Some(Some((index, has_entry)));
        assert_eq!(next().now_or_never(), sent(0, true));

        send.send(request(0, false)).expect("open");
        assert_eq!(next().now_or_never(), sent(0, false), "it is not known whether entries will follow");
        send.send(request(1, true)).expect("open");
        assert_eq!(next().now_or_never(), sent(1, true));

        send.send(request(1, false)).expect("open");
        assert_eq!(next().now_or_never(), None, "entries will probably follow");
        send.send(request(2, true)).expect("open");
        assert_eq!(next().now_or_never(), sent(2, true), "with the commit");
        assert_eq!(next().now_or_never(), None);

        send.send(request(2, false)).expect("open");
        assert_eq!(next().now_or_never(), None);
        let began = Instant::now();
        assert_eq!(Some(next().await), sent(2, false), "none have followed");
        assert_eq!(began.elapsed(), COMMIT_DELAY);
        send.send(request(3, true)).expect("open");
        assert_eq!(next().now_or_never(), sent(3, true));
        send.send(request(3, false)).expect("open");
        assert_eq!(next().now_or_never(), sent(3, false), "the last ones did not follow soon");

        send.send(request(4, true)).expect("open");
        assert_eq!(next().now_or_never(), sent(4, true));
        send.send(request(4, false)).expect("open");
        drop(send);
        assert_eq!(next().now_or_never(), sent(4, false), "the requests end");
        assert_eq!(next().now_or_never(), Some(None));
    }
}
