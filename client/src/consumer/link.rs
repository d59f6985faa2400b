//! The call of a consumer at one node, and the next call after a failure.

use std::time::Duration;

use futures_util::future::BoxFuture;
use http::HeaderValue;
use millstream_proto::v1 as pb;
use millstream_proto::v1::consume_request::Message as Sent;
use millstream_proto::v1::consume_response::Message as Received;
use prost::Message;
use tokio::time::Instant;

use crate::call::backoff::Backoff;
use crate::call::retry::{named_leader, query_error};
use crate::call::rpc::undecodable;
use crate::login::Authorization;
use crate::transport::endpoints::Address;
use crate::transport::grpc::{self, CallError, Messages, Requests};
use crate::{Client, Error};

const PATH: &str = "/millstream.v1.DeliveryService/Consume";
/// After this many failures, the delay between calls has reached its maximum.
const FAILURES_COUNTED: usize = 8;
/// How long a node has to end a call on which everything is confirmed.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);
const HEARTBEAT_INTERVAL_MIN: Duration = Duration::from_millis(100);
const HEARTBEAT_INTERVAL_MAX: Duration = Duration::from_secs(3_600);

pub(super) struct Link {
    client: Client,
    start: pb::ConsumeStart,
    address: Address,
    /// Calls that have failed since a node last delivered or confirmed something.
    failures: usize,
    /// False from a redirection until a call has started: the leader may be unreachable, or two nodes may name each other.
    seeks_leader: bool,
    /// A follower has named `address`. Other calls of the client go there only after it has answered.
    is_redirected: bool,
    state: State,
}

enum State {
    Opening(BoxFuture<'static, Result<Opened, Error>>),
    Open(Call),
}

#[allow(clippy::large_enum_variant, reason = "it is returned once for each call")]
enum Opened {
    Started(Call, pb::ConsumeStarted),
    /// The node is a follower, and this endpoint is its leader.
    Redirected(Address),
}

struct Call {
    requests: Requests,
    responses: Messages,
    /// The number of the connection in the pool.
    connection: u64,
    /// The credentials with which the call began.
    authorization: Option<Authorization>,
    has_sent_drain: bool,
    is_drained: bool,
    /// See [`Link::is_receiving`].
    partial_bytes: usize,
    /// The window that the node knows.
    max_entries: u32,
    heartbeat_interval: Duration,
    next_heartbeat: Instant,
}

impl Link {
    pub(super) fn new(client: Client, start: pb::ConsumeStart) -> Self {
        let address = client.shared.endpoints.pick(false);
        let opening = open(client.clone(), address.clone(), start.clone(), true, Duration::ZERO);
        let state = State::Opening(Box::pin(opening));
        Self { client, start, address, failures: 0, seeks_leader: true, is_redirected: false, state }
    }

    pub(super) fn address(&self) -> String {
        self.address.to_string()
    }

    pub(super) fn is_open(&self) -> bool {
        matches!(self.state, State::Open(_))
    }

    /// Whether no more entries can arrive, unless another call is opened.
    pub(super) fn is_drained(&self) -> bool {
        match &self.state {
            State::Opening(_) => true,
            State::Open(call) => call.is_drained,
        }
    }

    /// The next message of the node. Cancelling this loses nothing. After an error, [`Link::reopen`] must come first.
    pub(super) async fn next(&mut self) -> Result<Received, Error> {
        loop {
            match &mut self.state {
                State::Opening(opening) => match opening.await? {
                    Opened::Started(call, started) => {
                        if self.is_redirected {
                            self.client.shared.endpoints.redirect(&self.address);
                        }
                        (self.state, self.seeks_leader) = (State::Open(call), true);
                        return Ok(Received::Started(started));
                    }
                    Opened::Redirected(leader) => {
                        (self.seeks_leader, self.is_redirected) = (false, true);
                        self.open_at(leader, Duration::ZERO);
                    }
                },
                State::Open(call) => {
                    let failed = |error| {
                        failed(&self.client, &self.address, call.connection, call.authorization.as_ref(), error)
                    };
                    let message = receive(&mut call.responses, failed).await?;
                    call.is_drained |= matches!(message, Received::Drained(_));
                    self.failures = 0;
                    return Ok(message);
                }
            }
        }
    }

    /// Cancels the call, and opens one at another node after a delay.
    pub(super) fn reopen(&mut self) {
        let shared = &self.client.shared;
        shared.endpoints.move_on(&self.address);
        let address = shared.endpoints.pick(false);
        let delay = Backoff::new(&*shared.random).nth(self.failures).unwrap_or_default();
        self.failures = (self.failures + 1).min(FAILURES_COUNTED);
        self.is_redirected = false;
        self.open_at(address, delay);
    }

    fn open_at(&mut self, address: Address, delay: Duration) {
        let opening = open(self.client.clone(), address.clone(), self.start.clone(), self.seeks_leader, delay);
        (self.address, self.state) = (address, State::Opening(Box::pin(opening)));
    }

    /// Asks the node of an open call to deliver no more entries.
    pub(super) fn drain(&mut self) {
        if let State::Open(call) = &mut self.state
            && !std::mem::replace(&mut call.has_sent_drain, true)
        {
            call.requests.send(&request(Sent::Drain(true)));
        }
    }

    /// Changes the most unsettled entries of an open call.
    pub(super) fn resize(&mut self, max_entries: u32) {
        if let State::Open(call) = &mut self.state
            && std::mem::replace(&mut call.max_entries, max_entries) != max_entries
        {
            call.requests.send(&request(Sent::MaxEntries(max_entries)));
        }
    }

    /// When [`Link::send_heartbeat`] has work.
    pub(super) fn next_heartbeat(&self) -> Option<Instant> {
        let State::Open(call) = &self.state else { return None };
        Some(call.next_heartbeat)
    }

    /// Sends a heartbeat if one is due. A proxy would otherwise end the call during a long job.
    pub(super) fn send_heartbeat(&mut self, now: Instant) {
        if let State::Open(call) = &mut self.state
            && call.next_heartbeat <= now
        {
            call.next_heartbeat = now + call.heartbeat_interval;
            call.requests.send(&request(Sent::Heartbeat(true)));
        }
    }

    /// Whether more of a message has arrived since this was last called. Confirmations wait behind that message.
    pub(super) fn is_receiving(&mut self) -> bool {
        let State::Open(call) = &mut self.state else { return false };
        let bytes = call.responses.partial_bytes();
        std::mem::replace(&mut call.partial_bytes, bytes) != bytes && 0 < bytes
    }

    /// Sends settlements if the call is open.
    pub(super) fn settle(&mut self, settlements: pb::Settlements) {
        if let State::Open(call) = &mut self.state {
            call.requests.send(&request(Sent::Settle(settlements)));
        }
    }

    /// Ends the call regularly, so that the node does not see a cancellation.
    pub(super) async fn close(self) {
        if let State::Open(mut call) = self.state {
            call.requests.close();
            let end = async { while let Ok(Some(_)) = call.responses.next().await {} };
            let _ = tokio::time::timeout(CLOSE_TIMEOUT, end).await;
        }
    }
}

fn request(message: Sent) -> pb::ConsumeRequest {
    pb::ConsumeRequest { message: Some(message) }
}

/// Starts a call after `delay`, and waits until the node has accepted it or named the leader.
async fn open(
    client: Client,
    address: Address,
    start: pb::ConsumeStart,
    seeks_leader: bool,
    delay: Duration,
) -> Result<Opened, Error> {
    tokio::time::sleep(delay).await;
    let opening = async {
        let endpoints = &client.shared.endpoints;
        let connection = client.shared.pool.get(&address).await.map_err(|message| {
            endpoints.avoid(&address);
            Error::Unavailable { reason: None, message }
        })?;
        let authorization = client.authorization();
        let failed = |error| failed(&client, &address, connection.number, authorization.as_ref(), error);
        let max_entries = start.max_entries;
        let start = request(Sent::Start(start));
        let wanted = if seeks_leader { endpoints.list() } else { &[] };
        let named = HeaderValue::try_from(wanted.join(",")).ok().filter(|_| seeks_leader);
        let (requests, (metadata, mut responses)) = loop {
            let cluster = client.shared.cluster.get();
            let opened = grpc::open(&connection, PATH, authorization.as_ref(), Some(&cluster), named.as_ref(), None);
            let (sent, mut requests) = opened.map_err(failed)?;
            requests.send(&start);
            match sent.response().await {
                Err(error) if client.shared.cluster.learn(&cluster, &error) => {}
                Err(error) => {
                    let leader = named_leader(&error).map(Address::from).filter(|leader| wanted.contains(leader));
                    return leader.map(Opened::Redirected).ok_or_else(|| failed(error));
                }
                Ok(response) => break (requests, response),
            }
        };
        client.discover(&metadata);
        let Received::Started(started) = receive(&mut responses, failed).await? else {
            return Err(protocol_error("the node did not start the call"));
        };
        let heartbeat_interval =
            Duration::from_millis(started.heartbeat_ms).clamp(HEARTBEAT_INTERVAL_MIN, HEARTBEAT_INTERVAL_MAX);
        let connection = connection.number;
        let call = Call {
            requests,
            responses,
            connection,
            authorization,
            has_sent_drain: false,
            is_drained: false,
            partial_bytes: 0,
            max_entries,
            heartbeat_interval,
            next_heartbeat: Instant::now() + heartbeat_interval,
        };
        Ok(Opened::Started(call, started))
    };
    tokio::time::timeout(client.deadline, opening).await.unwrap_or(Err(Error::Deadline))
}

/// The next message that this version knows.
async fn receive(responses: &mut Messages, failed: impl Fn(CallError) -> Error) -> Result<Received, Error> {
    loop {
        let encoded =
            responses.next().await.map_err(&failed)?.ok_or_else(|| protocol_error("the node ended the call"))?;
        if let Some(message) = pb::ConsumeResponse::decode(encoded).map_err(|error| undecodable(false, &error))?.message
        {
            return Ok(message);
        }
    }
}

/// Classifies the failure of a call, and discards its connection if that has failed.
fn failed(
    client: &Client,
    address: &Address,
    connection: u64,
    used: Option<&Authorization>,
    error: CallError,
) -> Error {
    if !matches!(error, CallError::Status(_)) {
        client.shared.pool.discard(address, connection);
    }
    client.retry_if_renewed(used, query_error(error))
}

/// An error after which the consumer tries another node.
pub(super) fn protocol_error(problem: &str) -> Error {
    Error::Unavailable { reason: None, message: problem.to_owned() }
}
