//! One connection: requests are executed, and replies sent, in the order in which the requests arrive.
//!
//! This file has the state of a connection, its start and its end.
//!
//! - [`requests`] takes requests from the input, checks the permission, and parses them.
//! - [`pipeline`] decides which of them share a log entry.
//! - [`execute`] executes a request; [`writes`] and [`queries`] do the work on the log and on the state of this node.
//! - [`transactions`]: MULTI and WATCH.
//! - [`waiting`]: XREAD, XREADGROUP and pops, which may wait.
//! - [`parts`]: group reads of very many streams.
//! - [`subscriptions`] and [`messages`]: pub/sub, with the data in [`subscription_state`].
//! - [`own_subscribers`]: the numbers of subscribers in cluster mode.
//! - [`listings`]: which names SCAN and the like return.
//! - [`large_replies`]: how a connection waits for memory and for its client.
//! - [`deliveries`]: which consumer has sent an XNACK.
//! - [`deadline`]: how long the requests of a pipeline wait for the cluster.
//! - [`debezium`]: the replies that Debezium's sink needs.
//! - [`bullmq`]: why the workers of BullMQ are disconnected instead of getting some errors.

mod bullmq;
mod deadline;
mod debezium;
mod deliveries;
mod execute;
mod large_replies;
mod listings;
mod messages;
mod own_subscribers;
mod parts;
mod pipeline;
mod queries;
mod requests;
mod subscription_state;
mod subscriptions;
mod transactions;
mod waiting;
mod write_rate;
mod writes;

use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use millstream_node_access::{Caller, Denied, Protocol};
use millstream_node_config::RespOptions;
use millstream_node_service as service;
use millstream_node_service::Unavailable;
use millstream_node_watch::WatchedKeys;
use millstream_node_world::{BoxedIo, return_to_runtime};
use millstream_streams::redis::CommandSpec;
use millstream_streams::redis::{Resp, Version};
use millstream_streams::{ClusterLimit, DEFAULT_DB, Refusal};
use tokio::sync::watch;
use tokio::time::Instant;

use self::deadline::Deadline;
use self::debezium::DebeziumSink;
use self::deliveries::Deliveries;
pub(super) use self::messages::to_push;
use self::subscription_state::{Subscriptions, mailbox_changed};
use crate::errors;
use crate::protocol::request::Bounds;
use crate::protocol::wire::Wire;
use crate::server::Server;
use crate::server::clients::{Client, Connected, LARGE_REPLY_BYTES};
use crate::server::slow_log::Timing;

/// Memory of an argument beside its bytes.
const ARGUMENT_BYTES: usize = 32;

/// An error that names a limit is shorter than this.
const LIMIT_ERROR_BYTES_MAX: usize = 512;

/// Bytes of a request before the client has authenticated, if it must.
const UNAUTHENTICATED_BYTES_MAX: usize = 64 << 10;
const UNAUTHENTICATED_ARGUMENTS_MAX: usize = 1_000;

/// How long a client may take to read the last replies and to close a connection that the server ends.
pub(super) const CLOSE_TIME_MAX: Duration = Duration::from_secs(10);
/// How long a refused client may take for that. Its connection does not count against the limit.
pub(super) const REFUSAL_TIME_MAX: Duration = Duration::from_secs(1);

/// Which replies are sent (CLIENT REPLY).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Replies {
    On,
    Off,
    /// All but the next.
    Skip,
}

/// A transaction that MULTI has begun.
#[derive(Debug, Default)]
pub(crate) struct Multi {
    pub(crate) queued: Vec<(&'static CommandSpec, Vec<Bytes>)>,
    pub(crate) bytes: usize,
    /// A command could not be queued, so EXEC will refuse the transaction.
    pub(crate) is_broken: bool,
}

/// A read barrier that has succeeded, or a write that replaces one.
#[derive(Debug, Clone, Copy)]
struct Barrier {
    /// The number of reads from the socket before the barrier began.
    arrivals: u64,
    /// The log index of the write, until this node is known to have applied it.
    unapplied: Option<u64>,
}

pub(crate) struct Connection {
    pub(crate) server: Arc<Server>,
    pub(crate) client: Arc<Client>,
    _connected: Connected,
    connected_at: Instant,
    /// When the last request began, or when its blocking ended.
    last_used: Instant,
    timing: Timing,
    /// The last reply must not be sent before this time.
    delayed_until: Option<Instant>,
    pub(crate) wire: Wire,
    pub(crate) version: Version,
    /// The selected database.
    pub(crate) db: u8,
    pub(crate) replies: Replies,
    pub(crate) multi: Option<Multi>,
    /// `None` until WATCH names a key.
    pub(crate) watched: Option<WatchedKeys>,
    /// `None` without subscriptions.
    subscriptions: Option<Box<Subscriptions>>,
    /// The authenticated user, or the reason why the connection has none.
    pub(crate) caller: Result<Caller, Denied>,
    /// The last change of the users that `caller` takes into account.
    pub(crate) users_at: u64,
    /// Log index of the last write of this connection, for WAIT.
    pub(crate) last_write: u64,
    deliveries: Deliveries,
    deadline: Deadline,
    /// `None` unless the client is Debezium's sink.
    pub(crate) debezium: Option<DebeziumSink>,
    /// The requests in progress include the script with which BullMQ completes a job.
    completes_job: bool,
    /// The last barrier. Requests that arrived before it need no other one.
    barrier: Option<Barrier>,
    /// No command has been executed yet.
    is_new: bool,
    pub(crate) closing: bool,
    /// It closes without the reply to a request, so the client would take any further reply for that one.
    lacks_reply: bool,
    /// It closes because its user may not have it.
    pub(crate) is_refused: bool,
    /// The node has ended a call that the client will repeat as soon as the connection closes.
    delays_closing: bool,
    /// Approximate bytes held by the current requests and their replies.
    pub(crate) current_bytes: usize,
}

/// Serves a connection until it ends.
pub(crate) async fn serve(server: Arc<Server>, io: BoxedIo, mut stop: watch::Receiver<bool>) {
    let options = &server.options;
    let connected = server.clients.connect(Protocol::Redis, io.peer(), io.local(), options.connections_max);
    let mut wire =
        Wire::new(io, unauthenticated_bounds(options), options.write_time_max, server.statistics.traffic.clone());
    let Some(connected) = connected else {
        server.count(&server.statistics.refused_connections);
        wire.put(&Resp::Error("ERR max number of clients reached".into()), Version::Two);
        if wire.finish().await.is_ok() {
            close(wire, REFUSAL_TIME_MAX, &mut stop).await;
        }
        return;
    };
    let mut connection = Connection {
        client: connected.client.clone(),
        _connected: connected,
        connected_at: Instant::now(),
        last_used: Instant::now(),
        timing: Timing::default(),
        delayed_until: None,
        wire,
        version: Version::Two,
        db: DEFAULT_DB,
        replies: Replies::On,
        multi: None,
        watched: None,
        subscriptions: None,
        users_at: server.service.node().users_changed_at(),
        caller: server.service.accounts().anonymous(),
        last_write: 0,
        deliveries: Deliveries::default(),
        deadline: Deadline::default(),
        debezium: None,
        completes_job: false,
        barrier: None,
        is_new: true,
        closing: false,
        lacks_reply: false,
        is_refused: false,
        delays_closing: false,
        current_bytes: 0,
        server,
    };
    connection.publish_user();
    connection.client.with_info(|info| info.first_hold = connection.server.service.node().hold());
    let _counted = connection.server.service.metrics.as_ref().map(|metrics| metrics.redis_clients.clone());
    let client = connection.client.clone();
    let ended = {
        let mut running = pin!(connection.run());
        let run = |cx: &mut Context<'_>| match client.is_killed(cx) {
            // The connection can be closed at any point, because a client that does not read its replies keeps them in
            // memory.
            true => Poll::Ready(None),
            false => running.as_mut().poll(cx).map(Some),
        };
        std::future::poll_fn(run).await
    };
    match ended {
        None => {}
        Some(Ok(())) => {
            let Connection { wire, _connected: connected, is_refused, .. } = connection;
            // It no longer counts as a client.
            drop(connected);
            close(wire, if is_refused { REFUSAL_TIME_MAX } else { CLOSE_TIME_MAX }, &mut stop).await;
        }
        Some(Err(error)) => tracing::debug!(client = client.id, %error, "the connection of a Redis client failed"),
    }
}

/// The limits of the requests of a client that has not authenticated. It shares the memory of the others, and needs little.
pub(super) fn unauthenticated_bounds(options: &RespOptions) -> Bounds {
    let arguments_max = UNAUTHENTICATED_ARGUMENTS_MAX.min(options.arguments_max);
    let bytes_max = UNAUTHENTICATED_BYTES_MAX;
    Bounds { arguments_max, argument_bytes_max: bytes_max, request_bytes_max: bytes_max }
}

pub(super) async fn close(wire: Wire, time: Duration, stop: &mut watch::Receiver<bool>) {
    tokio::select! {
        // The sender is gone only when the whole node is.
        _ = stop.wait_for(|stop| *stop) => {}
        () = wire.close(time) => {}
    }
}

impl Connection {
    async fn run(&mut self) -> io::Result<()> {
        self.client.connection.begin_work();
        loop {
            // Boxed, as the future of an idle connection would otherwise be as large as that of the largest command.
            Box::pin(self.execute_buffered()).await?;
            self.completes_job = false;
            if self.deadline.has_passed() && !self.closing {
                // The rest of a long pipeline may still be in the socket. It is read before the errors are sent,
                // because requests that the client sends after the errors get a new deadline.
                if self.wire.read_some().await? {
                    continue;
                }
                if self.wire.is_between_requests() {
                    self.deadline = Deadline::default();
                    // Most clients stay with a node that answers with errors.
                    if self.server.service.node().is_cut_off() {
                        self.disconnect_unavailable(&Unavailable::NoLeader);
                    }
                }
            }
            self.deliver_messages().await;
            self.wire.send_some().await?;
            self.report_memory();
            return_to_runtime();
            let is_idle = self.is_idle();
            if is_idle {
                self.client.connection.end_work(self.last_used);
            }
            if self.closing || !self.more().await? {
                self.subscriptions = None;
                if self.delays_closing {
                    tokio::time::sleep_until(self.connected_at + service::CONNECTION_AGE_MIN).await;
                }
                return self.wire.finish().await;
            }
            if is_idle {
                self.client.connection.begin_work();
            }
            self.report_memory();
        }
    }

    /// Returns true if the client would lose nothing but its connection. One without a user has nothing to lose.
    fn is_idle(&self) -> bool {
        let has_state = self.subscriptions.is_some() || self.multi.is_some() || self.watched.is_some();
        !has_state && !self.wire.has_unsent() && self.wire.is_between_requests() || self.caller.is_err()
    }

    /// Waits for more input or a message; false: the client has closed the connection or is dismissed, or the server stops.
    async fn more(&mut self) -> io::Result<bool> {
        let clients = self.server.clients.clone();
        let mailbox = self.mailbox();
        let (client, is_between_requests) = (&self.client, self.wire.is_between_requests());
        let mut exchange = pin!(self.wire.exchange(true));
        let mut message = pin!(mailbox_changed(mailbox.as_deref()));
        // [`Clients::stop`] and [`Client::set_dismissed`] wake this task.
        std::future::poll_fn(|cx| match clients.is_stopping() {
            true => Poll::Ready(Ok(false)),
            false => match exchange.as_mut().poll(cx) {
                // A request that has arrived gets its reply, or the client would not know its outcome.
                Poll::Pending if is_between_requests && client.is_dismissed() => Poll::Ready(Ok(false)),
                Poll::Pending => message.as_mut().poll(cx).map(|()| Ok(true)),
                ready => ready,
            },
        })
        .await
    }

    /// Prepares a wait for the cluster: sends the finished replies, and returns the time for [`Deadline::note`]. Fails if
    /// the deadline has passed or the connection is broken; the request must not be executed then.
    async fn begin_wait(&mut self) -> service::Result<Instant> {
        self.deadline.check()?;
        // The client will send a request again if it gets no reply to it.
        if self.lacks_reply || self.wire.has_unsent() && self.wire.send_some().await.is_err() {
            // Nobody gets this error, so it must not count among the errors of the node.
            (self.closing, self.lacks_reply) = (true, true);
            return Err(Unavailable::NotReady.into());
        }
        Ok(Instant::now())
    }

    /// Closes the connection after the current request, because this node cannot reach the cluster. Clients repeat a call that
    /// waits or subscribes after they have connected again, but not after an error.
    fn disconnect_unavailable(&mut self, why: &Unavailable) {
        tracing::debug!(client = self.client.id, ?why, "a client is disconnected, as the cluster is unavailable");
        self.server.outage.note_disconnection();
        self.closing = true;
    }

    /// The reply to a request that has failed.
    pub(crate) fn failed(&self, error: &service::Error) -> Resp {
        let is_loading =
            matches!(error, service::Error::Unavailable(Unavailable::NoLeader | Unavailable::NotLeader(_)))
                && self.server.is_loading(self.connected_at);
        if is_loading { Resp::Error(errors::LEADER_STILL_NOT_FOUND.into()) } else { errors::failed(error) }
    }

    /// Replies, unless CLIENT REPLY says otherwise. A node that stops closes the connection instead of reporting that, as Redis does:
    /// clients repeat their requests after they have connected again, but give an error to the program.
    fn reply(&mut self, reply: Resp) {
        if self.lacks_reply || errors::is_unavailable(&reply) && !self.server.service.node().is_ready() {
            (self.closing, self.lacks_reply) = (true, true);
            return;
        }
        let mut advised = None;
        if reply.is_error() {
            self.count_error(&reply);
            advised = self.note_hold(&reply);
            if self.completes_job && (errors::is_unavailable(&reply) || errors::is_read_only(&reply)) {
                (self.closing, self.lacks_reply, self.delays_closing) = (true, true, true);
                return;
            }
            if let (Some(sink), Resp::Error(error)) = (&mut self.debezium, advised.as_ref().unwrap_or(&reply)) {
                advised = Some(sink.fail_batch(error, &self.client.address()));
            }
        }
        match self.replies {
            Replies::On => {
                self.wire.put_owned(advised.unwrap_or(reply), self.version);
                self.report_memory();
            }
            Replies::Off => {}
            Replies::Skip => self.replies = Replies::On,
        }
    }

    /// If a hold has caused this error, marks the connection for its dismissal, and returns the error with the advice for the hold.
    fn note_hold(&self, error: &Resp) -> Option<Resp> {
        let (Resp::Error(text), Some(advice)) = (error, self.server.service.node().hold_advice()) else { return None };
        let code = text.strip_suffix(&Refusal::Held.to_string())?;
        self.client.with_info(|info| info.was_refused = true);
        Some(Resp::Error(format!("{code}{advice}")))
    }

    /// Counts an error reply, and reports it to the operator if it names a limit of the cluster or of its user.
    fn count_error(&mut self, reply: &Resp) {
        if let Some(meter) = &self.wire.meter {
            meter.count_error();
        }
        self.server.statistics.count_error(reply);
        let text = match reply {
            Resp::Error(text) => text.as_bytes(),
            Resp::Encoded(bytes) => bytes.get(1..).unwrap_or_default(),
            _ => return,
        };
        let text = String::from_utf8_lossy(text.get(..LIMIT_ERROR_BYTES_MAX).unwrap_or(text));
        if let Some(limit) = ClusterLimit::named_by(&text) {
            let user = self.caller.as_ref().map_or("", Caller::name);
            self.server.service.records().note_refusal(limit, user, text.trim_end());
        } else if let Ok(caller) = &self.caller
            && let Some(ms) = caller.account.limits().max_script_ms
            && text.contains(service::USER_SCRIPT_LIMIT)
        {
            self.server.service.records().note_refusal(ClusterLimit::ScriptTime, caller.name(), text.trim_end());
            self.delayed_until = Some(caller.account.usage.throttle.after_stopped_script(Duration::from_millis(ms)));
        }
    }

    /// The error for a request or a reply that exceeds a limit of the cluster.
    fn limit_error(&self, limit: ClusterLimit) -> String {
        format!("ERR {}", self.server.service.node().cluster_limits().refusal(limit))
    }

    /// The current value of a limit of the cluster.
    fn limit(&self, limit: ClusterLimit) -> usize {
        usize::try_from(self.server.service.node().cluster_limits().get(limit)).unwrap_or(usize::MAX)
    }

    /// Updates the bytes that this connection holds: input and replies that wait, queued commands, current requests.
    pub(crate) fn report_memory(&self) {
        if LARGE_REPLY_BYTES <= self.wire.unsent() {
            self.client.note_sent(self.wire.total_sent());
        }
        self.server.clients.hold(&self.client, self.held());
    }

    pub(crate) fn held(&self) -> usize {
        self.wire.held() + self.multi.as_ref().map_or(0, |multi| multi.bytes) + self.current_bytes
    }

    /// Replies after the waiting messages, and sends the replies if they have many bytes.
    async fn send(&mut self, reply: Resp) -> io::Result<()> {
        self.deliver_messages().await;
        self.reply(reply);
        if let Some(until) = self.delayed_until.take() {
            Box::pin(tokio::time::sleep_until(until)).await;
        }
        if self.wire.send_much().await? {
            Box::pin(self.wait_while_client_reads()).await?;
        }
        Ok(())
    }
}
