//! A RESP client, which connects to the RESP server of any node.
//!
//! It makes exactly one attempt for each call and reports everything the reply says. Published Redis clients retry
//! and interpret errors themselves; they are tested with real processes (docs/reference/redis.md).
//!
//! The client keeps one connection to one node. It moves on to the next node when that node does not answer or
//! reports that it cannot serve.

mod commands;
mod wire;

use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use millstream_client::{BoxedIo, Connector};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::Instant;

pub(super) use self::wire::{Reply, Request};
use crate::entropy::Rng;
use crate::history::{Action, Outcome};
use crate::marks::Marks;

/// Port of each node's RESP server.
pub const PORT: u16 = 7379;
/// Average number of calls after which a client moves to another node without a reason.
const MOVE_ONE_IN: u64 = 60;
/// Average number of writes after which a client sends WAIT.
const WAIT_ONE_IN: u64 = 25;

pub(super) struct RespClient {
    net: Arc<dyn Connector>,
    /// `host:port` of the RESP servers that it knows.
    addresses: Vec<String>,
    /// Index of the current address.
    at: usize,
    /// Bound on one call.
    timeout: Duration,
    rng: Rng,
    marks: Marks,
    connection: Option<Connection>,
}

struct Connection {
    stream: BoxedIo,
    input: Vec<u8>,
}

/// Why there is no reply.
enum Lost {
    /// The request was not sent.
    NotSent(String),
    /// The request may have arrived.
    OutcomeUnknown(String),
    /// The bytes received are not a reply, or no request was sent.
    Invalid(String),
}

impl From<Lost> for Outcome {
    fn from(lost: Lost) -> Self {
        match lost {
            Lost::NotSent(problem) => Outcome::NothingChanged { reason: String::new(), text: problem },
            Lost::OutcomeUnknown(problem) => Outcome::Unknown(problem),
            Lost::Invalid(what) => commands::invalid(&what),
        }
    }
}

/// The RESP addresses of nodes that have a host each, and these gRPC `endpoints`.
pub(super) fn addresses(endpoints: &[String]) -> Vec<String> {
    endpoints.iter().map(|endpoint| format!("{}:{PORT}", endpoint.split(':').next().unwrap_or_default())).collect()
}

impl RespClient {
    /// Does not connect yet.
    pub(super) fn new(
        net: Arc<dyn Connector>,
        addresses: &[String],
        mut rng: Rng,
        timeout: Duration,
        marks: Marks,
    ) -> Self {
        let addresses = addresses.to_vec();
        let at = rng.below(addresses.len().max(1) as u64) as usize;
        Self { net, addresses, at, timeout, rng, marks, connection: None }
    }

    /// See [`commands::supported`].
    pub(super) fn supported(action: &Action) -> Option<Action> {
        commands::supported(action)
    }

    /// Makes one attempt. Dropping the future closes the connection.
    pub(super) async fn perform(&mut self, action: &Action) -> Outcome {
        let outcome = self.perform_all(std::slice::from_ref(action)).await.pop();
        outcome.unwrap_or_else(|| commands::invalid("no outcome"))
    }

    /// Sends several actions as a pipeline. Returns an outcome for each.
    pub(super) async fn perform_all(&mut self, actions: &[Action]) -> Vec<Outcome> {
        if self.rng.one_in(MOVE_ONE_IN) {
            self.next_node();
        }
        let connection = self.connection.take();
        let deadline = Instant::now() + self.timeout;
        let (requests, mut replies) = (actions.iter().map(commands::requests).collect::<Vec<_>>(), Vec::new());
        let lost = self.ask(connection, deadline, &requests, &mut replies).await.err().map(Outcome::from);
        let answered = actions.iter().zip(replies).map(|(action, reply)| commands::outcome(action, reply));
        let outcomes: Vec<_> = answered.chain(lost.into_iter().cycle()).take(actions.len()).collect();
        let may_have_written = |(action, outcome): (&Action, &Outcome)| !action.is_query() && !outcome.had_no_effect();
        if actions.iter().zip(&outcomes).any(may_have_written) && self.rng.one_in(WAIT_ONE_IN) {
            self.wait(deadline).await;
        }
        let cannot_serve = outcomes.iter().filter(|outcome| !self.mark(outcome)).count();
        if self.connection.is_none() || 0 < cannot_serve {
            self.next_node();
        }
        outcomes
    }

    /// Sends requests at once, and returns the reply to the last one, or the first error. If they `continue` earlier requests,
    /// they are sent only on the connection of those. The client changes the node after an error.
    pub(super) async fn request(&mut self, requests: Vec<Request>, continues: bool) -> Result<Reply, Outcome> {
        if !continues && self.rng.one_in(MOVE_ONE_IN) {
            self.next_node();
        }
        let connection = self.connection.take().map(Connection::if_open).transpose()?.flatten();
        if continues && connection.is_none() {
            return Err(Lost::NotSent("the node has closed the connection".into()).into());
        }
        let mut replies = Vec::new();
        let asked = self.ask(connection, Instant::now() + self.timeout, &[requests], &mut replies).await;
        let failed = match (asked, replies.pop()) {
            (Err(lost), _) => lost.into(),
            (_, Some(Reply::Error(text))) => commands::failed(text),
            (_, reply) => return reply.ok_or_else(|| commands::invalid("no reply")),
        };
        self.next_node();
        Err(failed)
    }

    /// Sends a request on a new connection to the next node, and returns all replies that arrive within `time`.
    pub(super) async fn listen(&mut self, request: Request, time: Duration) -> Vec<Reply> {
        self.next_node();
        let (mut output, mut input, mut replies) = (Vec::new(), Vec::new(), Vec::new());
        request.encode(&mut output);
        let listening = async {
            let mut stream = self.net.connect(&self.addresses[self.at]).await?;
            stream.write_all(&output).await?;
            while 0 < stream.read_buf(&mut input).await? {}
            std::io::Result::Ok(())
        };
        // What has arrived counts, however the connection ends.
        let _ = tokio::time::timeout(time, listening).await;
        let mut rest = &input[..];
        while let Ok(Some((reply, length))) = wire::decode(rest) {
            replies.push(reply);
            rest = &rest[length..];
        }
        replies
    }

    /// Counts an outcome. Returns false if it says that the node cannot serve.
    fn mark(&self, outcome: &Outcome) -> bool {
        let reason = match outcome {
            Outcome::NothingChanged { reason, .. } => reason.as_str(),
            Outcome::Unknown(_) => "UNKNOWN",
            _ => "",
        };
        self.marks.mark(match reason {
            "NO_LEADER" => "resp_clusterdown",
            "OVERLOADED" => "resp_tryagain",
            "NOT_READY" => "resp_loading",
            "DISK_FULL" => "resp_oom",
            "UNKNOWN" => "resp_outcome_unknown",
            _ if outcome.had_no_effect() => "resp_refused",
            _ => "resp_answered",
        });
        !["NO_LEADER", "NOT_READY"].contains(&reason)
    }

    /// Sends WAIT. Every acknowledged write is on a majority, but the leader may know of no follower that has it yet,
    /// or may be unreachable, so no reply is wrong; the marks count them.
    async fn wait(&mut self, deadline: Instant) {
        let connection = self.connection.take();
        if connection.is_none() {
            return;
        }
        let mut replies = Vec::new();
        let asked = self.ask(connection, deadline, &[vec![Request::of("WAIT 1 200")]], &mut replies).await;
        match asked.ok().and(replies.pop()) {
            Some(Reply::Integer(1..)) => self.marks.mark("resp_wait_confirmed"),
            Some(Reply::Integer(0)) => self.marks.mark("resp_wait_in_vain"),
            _ => self.marks.mark("resp_wait_failed"),
        }
    }

    fn next_node(&mut self) {
        self.connection = None;
        self.at = (self.at + 1) % self.addresses.len().max(1);
    }

    /// Sends the requests of all actions at once, and adds the last reply of each action to `replies`. Keeps the connection
    /// only if all have arrived.
    async fn ask(
        &mut self,
        connection: Option<Connection>,
        deadline: Instant,
        requests: &[Vec<Request>],
        replies: &mut Vec<Reply>,
    ) -> Result<(), Lost> {
        let connection = connection.map(Connection::if_open).transpose()?.flatten();
        let mut connection = match connection {
            Some(connection) => connection,
            None => {
                let stream = tokio::time::timeout_at(deadline, self.net.connect(&self.addresses[self.at])).await;
                let stream = stream.map_err(|_| Lost::NotSent("no connection in time".into()))?;
                let stream = stream.map_err(|error| Lost::NotSent(error.to_string()))?;
                Connection { stream, input: Vec::new() }
            }
        };
        let exchange = tokio::time::timeout_at(deadline, connection.exchange(requests, replies)).await;
        exchange.unwrap_or_else(|_| Err(Lost::OutcomeUnknown("no reply in time".into())))?;
        self.connection = Some(connection);
        Ok(())
    }
}

impl Connection {
    /// Returns the connection, or `None` if the node has closed it.
    fn if_open(mut self) -> Result<Option<Self>, Lost> {
        match self.stream.read_buf(&mut self.input).now_or_never() {
            None => Ok(Some(self)),
            Some(Ok(0) | Err(_)) => Ok(None),
            Some(Ok(_)) => Err(self.unexpected()),
        }
    }

    /// Bytes arrived although no reply was outstanding.
    fn unexpected(&self) -> Lost {
        Lost::Invalid(format!("nobody has asked for {}", String::from_utf8_lossy(&self.input)))
    }

    async fn exchange(&mut self, requests: &[Vec<Request>], replies: &mut Vec<Reply>) -> Result<(), Lost> {
        let words = |error: std::io::Error| Lost::OutcomeUnknown(error.to_string());
        let mut out = Vec::new();
        requests.iter().flatten().for_each(|request| request.encode(&mut out));
        self.stream.write_all(&out).await.map_err(words)?;
        let (mut left, mut refusal) = (requests.first().map_or(0, Vec::len), None);
        loop {
            while let Some((reply, length)) = wire::decode(&self.input).map_err(Lost::Invalid)? {
                self.input.drain(..length);
                left = left.saturating_sub(1);
                match reply {
                    // The first refused command of a transaction is the reason why EXEC fails.
                    Reply::Error(text) if 0 < left => refusal = refusal.or(Some(text)),
                    _ if 0 < left => {}
                    _ if replies.len() + 1 == requests.len() && !self.input.is_empty() => return Err(self.unexpected()),
                    reply => {
                        replies.push(refusal.take().map_or(reply, Reply::Error));
                        let Some(next) = requests.get(replies.len()) else { return Ok(()) };
                        left = next.len();
                    }
                }
            }
            if self.stream.read_buf(&mut self.input).await.map_err(words)? == 0 {
                return Err(Lost::OutcomeUnknown("the node has closed the connection".into()));
            }
        }
    }
}
