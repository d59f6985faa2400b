//! `millstream.v1.DeliveryService/Consume`.
//!
//! A call runs two loops on the node that has the client. One repeats a group read while the [`Window`] has space; the other
//! executes the client's settlements, all that have arrived as one command. Both use this node's sessions, like the commands
//! of Redis clients, so they continue at the next leader and take effect once. The call has no state that another node needs.
//! A third loop sends heartbeats and reports cancelled entries, and on request a fourth one extends the leases of the entries in the window.

mod window;

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::StreamExt;
use futures::future::ready;
use millstream_node_access::Caller;
use millstream_node_admin::Admin;
use millstream_node_service::{Blocking, Committed, Error, Freshness, LeaderHint, Leadership, Obstacle, Unavailable};
use millstream_node_transport::grpc::Handler;
use millstream_node_world::spawn;
use millstream_proto::v1 as pb;
use millstream_proto::v1::consume_request::Message as Received;
use millstream_proto::v1::consume_response::Message as Sent;
use millstream_streams::limits::{IDS_MAX, POLICY_MS_MAX};
use millstream_streams::{
    Command, ConsumerName, CreateConsumer, DeleteConsumer, EntryId, GroupName, GroupRead, GroupReadFrom, QuotaPart,
    ReadGroup, Refusal, Reply, Settle, SettleAction, Settlement, StreamName,
};
use parking_lot::Mutex;
use prost::Message;
use tokio::sync::{Notify, mpsc, watch};
use tokio::time::Instant;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status, Streaming};

use self::window::{Unsettled, Window};
use super::call::{Api, Call, Encoded};
use super::codec::{self, decode};
use super::errors::{ApiError, Result, explain_unreadable_message};
use super::parse::{self, DELIVERY_DEFAULT, must_be_true, unset};
use super::response::{self, Payloads};
use super::{advice, credentials, delivery};

pub(super) const PATH: &str = "/millstream.v1.DeliveryService/Consume";

/// On a call: the addresses, separated by commas, at which the client would rather consume if one is the leader's.
const ENDPOINTS: &str = "millstream-endpoints";

const WINDOW_BYTES_DEFAULT: u64 = 16 << 20;
/// How long one group read waits for entries. The next one follows at once.
const READ_WAIT: Duration = Duration::from_secs(600);
/// Messages of the client that are taken at once, if they have arrived.
const MESSAGES_MAX: usize = 1_024;
/// Messages that wait for a client that reads slowly.
const RESPONSES_MAX: usize = 2;
/// The shortest and the longest pause between two searches of a full window for entries that the consumer no longer has.
const SEARCH_PAUSE_MIN: Duration = Duration::from_millis(1);
const SEARCH_PAUSE_MAX: Duration = Duration::from_millis(100);
/// What each entry adds to that pause, so that the searches of a large window take little of the node's time.
const SEARCH_PAUSE_PER_ENTRY: Duration = Duration::from_micros(10);
/// The shortest and the longest pause between two searches for leases to extend. The group may get a shorter lease meanwhile.
const EXTENSION_PAUSE_MIN: Duration = Duration::from_millis(10);
const EXTENSION_PAUSE_MAX: Duration = Duration::from_millis(500);
/// The pause between two checks whether a quota has room for the next read.
const QUOTA_PAUSE: Duration = Duration::from_millis(100);
/// Well below the idle timeouts of proxies and load balancers, which begin at about 10 s.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(3);
/// The rate of the slowest link on which a lease must not expire before its entry has arrived: 1 Mbit/s, less the headers.
const SLOW_LINK_BYTES_PER_MS: u64 = 100;
/// How long a suspect waits for the other entries of its client, if its lease can be extended. One of those may hang.
const SUSPECT_WAIT_MAX: Duration = Duration::from_secs(60);

type Responses = mpsc::Sender<std::result::Result<Encoded, Status>>;

/// The handler of [`PATH`]. Its calls end when `stopping` is set, or when the node has an obstacle.
pub(super) fn handler(admin: &Admin, request_bytes_max: usize, stopping: watch::Receiver<bool>) -> Handler {
    let admin = admin.clone().for_streaming_calls();
    let api = Arc::new(Api { service: admin.service.clone(), admin });
    Arc::new(move |request, _| {
        let api = api.clone();
        let stopping = stopping.clone();
        let consume = tower::service_fn(move |request: Request<Streaming<Bytes>>| {
            ready(credentials::of(&request).and_then(|caller| {
                if let Some(leader) = leader_to_prefer(&api, &request) {
                    return Err(ApiError::not_leader(leader).into());
                }
                let (responses, sent) = mpsc::channel(RESPONSES_MAX);
                let requests = Requests { messages: request.into_inner(), bytes_max: request_bytes_max };
                spawn(serve(api.clone(), caller, requests, responses, stopping.clone()));
                Ok(Response::new(ReceiverStream::new(sent)))
            }))
        });
        let mut grpc = codec::server().max_decoding_message_size(request_bytes_max);
        Box::pin(async move { Ok::<_, Infallible>(grpc.streaming(consume, request).await) })
    })
}

/// The leader, if this node follows it and the client would rather go there. That saves each job two messages between nodes.
fn leader_to_prefer<T>(api: &Api, request: &Request<T>) -> Option<LeaderHint> {
    let endpoints = request.metadata().get(ENDPOINTS)?.to_str().ok()?;
    let Leadership::Follower { leader } = api.service.node().leadership() else { return None };
    endpoints.split(',').any(|address| !address.is_empty() && address == leader.client_address).then_some(leader)
}

async fn serve(
    api: Arc<Api>,
    caller: Caller,
    requests: Requests,
    responses: Responses,
    stopping: watch::Receiver<bool>,
) {
    let consumed = tokio::select! {
        biased;
        consumed = consume(&api, caller, requests, &responses, stopping) => consumed,
        // The client continues at another node, and repeats the settlements that were not confirmed.
        () = api.service.node().cut_off() => Err(Unavailable::NoLeader.into()),
    };
    if let Err(error) = consumed {
        // The client may be gone.
        let _ = responses.send(Err(advice::complete(error.into(), &api.service))).await;
    }
}

async fn consume(
    api: &Api,
    caller: Caller,
    requests: Requests,
    responses: &Responses,
    mut stopping: watch::Receiver<bool>,
) -> Result<()> {
    let mut requests = requests.decoded();
    let mut must_end = std::pin::pin!(async {
        tokio::select! {
            biased;
            _ = stopping.wait_for(|stop| *stop) => Err(Unavailable::NotReady.into()),
            obstacle = api.service.node().obstructed() => Err(match obstacle {
                Obstacle::Unavailable => Unavailable::NotReady.into(),
                Obstacle::Held { .. } => Refusal::Held.into(),
            }),
            denied = credentials::revoked(&api.service, &caller) => Err(denied.into()),
            () = responses.closed() => Ok(()),
        }
    });
    let start = tokio::select! {
        biased;
        result = &mut must_end => return result,
        first = tokio::time::timeout(api.service.limits.call_time_max, requests.next()) => match first {
            Ok(Some(Ok(Received::Start(start)))) => start,
            Ok(Some(Err(error))) => return Err(error),
            _ => return Err(ApiError::invalid("start", "must be the first message")),
        },
    };
    let is_temporary = start.delete_consumer;
    let (consumer, lease_ms) = Consumer::start(api, &caller, start, responses).await?;
    let earlier = api.service.node().pending_ids((&consumer.stream, &consumer.group, &consumer.name), IDS_MAX);
    let settling = async {
        let result = tokio::select! {
            biased;
            result = &mut must_end => result,
            result = consumer.settle_all(requests) => result,
            result = consumer.extend_all(), if consumer.may_extend() => result,
            result = consumer.send_heartbeats(lease_ms, earlier) => result,
        };
        let before = consumer.phase.send_replace(Phase::Ending);
        result.map(|()| before == Phase::Draining)
    };
    let mut delivering = std::pin::pin!(consumer.deliver_all());
    let mut settling = std::pin::pin!(settling);
    let has_drained = tokio::select! {
        biased;
        // A read in progress is completed, so that its entries do not wait for the end of their leases.
        settled = &mut settling => {
            let delivered = delivering.await;
            settled.and_then(|has_drained| delivered.map(|()| has_drained))
        }
        delivered = &mut delivering => match delivered {
            Ok(()) => settling.await,
            Err(error) => Err(error),
        },
    }?;
    if has_drained && is_temporary {
        // The results are stored, so the client has no use for an error. The consumer then stays, as after a crash.
        let _ = tokio::time::timeout(api.service.limits.call_time_max, consumer.delete_if_empty()).await;
    }
    Ok(())
}

/// The messages of the client.
struct Requests {
    messages: Streaming<Bytes>,
    bytes_max: usize,
}

impl Requests {
    fn decoded(self) -> impl futures::Stream<Item = Result<Received>> + Unpin {
        self.messages.map(move |message| {
            let message = message.map_err(|status| explain_unreadable_message(&status, self.bytes_max))?;
            decode::<pb::ConsumeRequest>(message)?.message.ok_or_else(|| unset("message"))
        })
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Phase {
    Delivering,
    /// The call ends with an error as soon as the client has settled its entries.
    Failing,
    /// The client wants no more entries, but still settles.
    Draining,
    /// The client settles nothing more on this call.
    Ending,
}

/// The state of one call.
struct Consumer<'a> {
    api: &'a Api,
    /// Replaced when the users change.
    caller: Mutex<Caller>,
    stream: StreamName,
    group: GroupName,
    name: ConsumerName,
    /// For how long after a delivery its lease is extended.
    processing_time_max: Duration,
    /// The client extends leases itself.
    extends_leases: bool,
    window: Mutex<Window>,
    window_freed: Notify,
    /// Ends a read that waits, because its count is too large now.
    window_shrunk: Notify,
    phase: watch::Sender<Phase>,
    responses: &'a Responses,
}

impl<'a> Consumer<'a> {
    /// Checks the first message, and answers it. Also returns the lease in that answer.
    async fn start(
        api: &'a Api,
        caller: &Caller,
        start: pb::ConsumeStart,
        responses: &'a Responses,
    ) -> Result<(Self, u64)> {
        let entries_max = parse::count("start.max_entries", start.max_entries, DELIVERY_DEFAULT)?;
        let bytes_max = if start.max_bytes == 0 { WINDOW_BYTES_DEFAULT } else { start.max_bytes };
        let max_processing_ms = start.max_processing_ms;
        if POLICY_MS_MAX < max_processing_ms {
            return Err(ApiError::too_large("start.max_processing_ms", POLICY_MS_MAX, "milliseconds"));
        }
        let consumer = Consumer {
            api,
            caller: Mutex::new(caller.clone()),
            stream: parse::stream(&start.stream)?,
            group: parse::group(&start.group)?,
            name: parse::consumer(&start.consumer)?,
            processing_time_max: Duration::from_millis(max_processing_ms),
            extends_leases: start.extends_leases,
            window: Mutex::new(Window::new(entries_max, bytes_max)),
            window_freed: Notify::new(),
            window_shrunk: Notify::new(),
            phase: watch::Sender::new(Phase::Delivering),
            responses,
        };
        api.service.barrier(Freshness::Linearizable).await?;
        // Before `started`, after which clients reconnect without a pause. A standby may also lack the group.
        if api.service.node().hold().is_some() {
            return Err(Refusal::Held.into());
        }
        let reader = consumer.permit(&consumer.read(1, 0).into()).await?;
        let (stream, group, name) = (&consumer.stream, &consumer.group, &consumer.name);
        if api.service.node().lacks_room_for_read(stream, group, name) {
            // A worker for which the quota has no room must learn that, because none of its acknowledgements can change it.
            let create = CreateConsumer { stream: stream.clone(), group: group.clone(), consumer: name.clone() };
            api.service.execute(None, &reader, &create.into()).await?.outcome?;
        }
        if consumer.may_extend() {
            let extension = extension((0, EntryId::MIN));
            let mut settlements = Vec::new();
            if start.extends_leases {
                let results = [SettleAction::Ack, SettleAction::Fail(String::new())];
                settlements.extend(results.map(|action| Settlement { action, ..extension.clone() }));
            }
            settlements.push(extension);
            consumer.permit(&consumer.settle_command(settlements)).await?;
        }
        let (lease_ms, heartbeat_ms) = (consumer.lease_ms()?, HEARTBEAT_INTERVAL.as_millis() as u64);
        let started = pb::ConsumeStarted { header: Some(api.header()), lease_ms, max_processing_ms, heartbeat_ms };
        consumer.send(Sent::Started(started)).await;
        Ok((consumer, lease_ms))
    }

    /// Whether the server may extend leases on this call.
    fn may_extend(&self) -> bool {
        self.extends_leases || !self.processing_time_max.is_zero()
    }

    /// Returns false if the client is gone.
    async fn send(&self, message: Sent) -> bool {
        self.responses.send(Ok(pb::ConsumeResponse { message: Some(message) }.encode_to_vec())).await.is_ok()
    }

    /// Checks a command against the current users, and returns the caller as of those.
    async fn permit(&self, command: &Command) -> Result<Caller> {
        let node = self.api.service.node();
        let mut caller = self.caller.lock().clone();
        if caller.users_at != node.users_changed_at() {
            caller = caller.current(&node.users())?;
            *self.caller.lock() = caller.clone();
        }
        Ok(self.api.permit(&caller, command).await?.into_owned())
    }

    /// The lease of the group, by the state of this node.
    fn lease_ms(&self) -> Result<u64> {
        let lease_ms = self.api.service.node().lease_ms(&self.stream, &self.group)?;
        let problem = "needs a policy with a lease, so that the entries of a broken call are delivered again; declare it as a queue, or give the group of a view a lease and an ordering key";
        lease_ms.ok_or_else(|| ApiError::invalid("group", problem))
    }

    fn read(&self, count: u32, bytes_max: u64) -> ReadGroup {
        ReadGroup {
            group: self.group.clone(),
            consumer: self.name.clone(),
            streams: vec![GroupRead { stream: self.stream.clone(), from: GroupReadFrom::New }],
            count,
            no_ack: false,
            bytes_max,
            total_max: 0,
            claim_min_idle_ms: None,
            is_continuation: false,
        }
    }

    async fn left(&self, phase: Phase) {
        // The sender lives as long as `self`.
        let _ = self.phase.subscribe().wait_for(|current| *current != phase).await;
    }

    /// Delivers entries until the client drains or the call ends.
    async fn deliver_all(&self) -> Result<()> {
        loop {
            let delivers_once = self.api.service.node().delivers_once(&self.stream, &self.group);
            self.window.lock().allow_growth(!delivers_once);
            let (count, bytes_max) = tokio::select! {
                biased;
                () = self.left(Phase::Delivering) => break,
                free = self.wait_for_window(|window| window.free(Instant::now())) => free,
            };
            // It receives notifications from its creation on.
            let shrunk = self.window_shrunk.notified();
            let read = self.read(count, bytes_max);
            let caller = self.permit(&read.clone().into()).await?;
            let lease_ms = self.lease_ms()?;
            let deadline = Instant::now() + READ_WAIT;
            let cancel = async {
                tokio::select! {
                    biased;
                    () = self.left(Phase::Delivering) => {}
                    () = shrunk => {}
                }
            };
            let blocking = Blocking::until(deadline, cancel);
            match self.api.service.execute_waiting(None, &caller, &read.into(), blocking).await {
                // The call must continue, because only its acknowledgements may make room.
                Err(Error::Refused(Refusal::QuotaReached(reached)))
                | Ok(Some(Committed { outcome: Err(Refusal::QuotaReached(reached)), .. }))
                    if reached.part != Some(QuotaPart::Groups) =>
                {
                    self.wait_for_quota().await
                }
                // The policy may have changed during the wait.
                Ok(Some(committed)) => self.pass_on(committed, self.lease_ms().unwrap_or(lease_ms)).await?,
                Ok(None) => {}
                Err(error) => return Err(error.into()),
            }
        }
        self.left(Phase::Failing).await;
        if *self.phase.borrow() == Phase::Draining {
            self.send(Sent::Drained(true)).await;
        }
        Ok(())
    }

    /// Waits until the quota has room for a read, or the client wants no more entries. It looks at the state of this node, because each
    /// refused read takes a log entry.
    async fn wait_for_quota(&self) {
        while tokio::time::timeout(QUOTA_PAUSE, self.left(Phase::Delivering)).await.is_err() {
            if !self.api.service.node().lacks_room_for_read(&self.stream, &self.group, &self.name) {
                break;
            }
        }
    }

    /// Waits until `check` has a result for the window. Many commands can take an entry from a consumer, at any node, so this looks at
    /// the state instead of waiting for events. It looks less often the longer the client takes.
    async fn wait_for_window<T>(&self, check: impl Fn(&mut Window) -> Option<T>) -> T {
        let full_since = Instant::now();
        let mut searched_at = 0;
        loop {
            let entries = {
                let mut window = self.window.lock();
                match check(&mut window) {
                    Some(result) => return result,
                    None => window.len() as u32,
                }
            };
            let pause =
                (full_since.elapsed() / 8).clamp(SEARCH_PAUSE_MIN, SEARCH_PAUSE_MAX) + entries * SEARCH_PAUSE_PER_ENTRY;
            if tokio::time::timeout(pause, self.window_freed.notified()).await.is_ok() {
                continue;
            }
            self.search_window(&mut searched_at);
        }
    }

    /// Removes the entries from the window that the consumer no longer has. `searched_at` is the log index of the last search.
    fn search_window(&self, searched_at: &mut u64) {
        self.api.service.node().with_deliveries((&self.stream, &self.group, &self.name), |applied_index, find| {
            if std::mem::replace(searched_at, applied_index) != applied_index {
                // The token does not matter: XCLAIM by the same consumer changes it, and the client still has the entry.
                let is_lost = |delivery: &Unsettled| delivery.log_index <= applied_index && find(delivery.id).is_none();
                self.window.lock().remove_lost(is_lost);
            }
        });
    }

    /// Tells the client which of its entries were cancelled. `earlier` has those from before this call, which are not in the window.
    async fn report_cancelled(&self, earlier: &mut Vec<EntryId>, searched_at: &mut u64) {
        self.search_window(searched_at);
        let (node, mut ids) = (self.api.service.node(), self.window.lock().take_lost());
        if !earlier.is_empty() {
            node.with_deliveries((&self.stream, &self.group, &self.name), |_, find| {
                ids.extend(earlier.extract_if(.., |id| find(*id).is_none()));
            });
        }
        node.retain_cancelled(&self.stream, &self.group, &mut ids);
        if !ids.is_empty() {
            self.send(Sent::Cancelled(pb::CancelledEntries { ids: ids.into_iter().map(response::id).collect() })).await;
        }
    }

    /// Extends the leases of the entries in the window. Returns only with an error.
    async fn extend_all(&self) -> Result<()> {
        loop {
            let lease = Duration::from_millis(self.lease_ms()?);
            let now = Instant::now();
            let due = self.window.lock().due_extensions(lease, now);
            if !due.is_empty() {
                match self.settle(due.into_iter().map(extension).collect()).await {
                    Ok(results) => {
                        let mut window = self.window.lock();
                        for pb::SettlementResult { token, accepted, .. } in results {
                            if accepted { window.extend_lease(token, now) } else { window.lose(token) }
                        }
                    }
                    // The next extension may still be in time.
                    Err(error) if error.is_retryable() => {}
                    Err(error) => return Err(error),
                }
            }
            tokio::time::sleep((lease / 9).clamp(EXTENSION_PAUSE_MIN, EXTENSION_PAUSE_MAX)).await;
        }
    }

    /// Tells the client the group's lease at intervals, and soon after a change. Also reports cancelled entries. Never returns.
    async fn send_heartbeats(&self, mut told_ms: u64, mut earlier: Vec<EntryId>) -> Result<()> {
        let (mut due, mut searched_at) = (Instant::now() + HEARTBEAT_INTERVAL, 0);
        loop {
            tokio::time::sleep(EXTENSION_PAUSE_MAX).await;
            self.report_cancelled(&mut earlier, &mut searched_at).await;
            // A change of the policy ends the call with its next read or extension.
            let Ok(lease_ms) = self.lease_ms() else { continue };
            if std::mem::replace(&mut told_ms, lease_ms) != lease_ms || due <= Instant::now() {
                self.send(Sent::Heartbeat(pb::ConsumeHeartbeat { lease_ms })).await;
                due = Instant::now() + HEARTBEAT_INTERVAL;
            }
        }
    }

    /// A user who may read can create consumers, and so needs no permission to delete an empty one.
    async fn delete_if_empty(&self) -> Result<()> {
        let (stream, group, consumer) = (self.stream.clone(), self.group.clone(), self.name.clone());
        let caller = self.permit(&self.read(1, 0).into()).await?;
        let delete = DeleteConsumer { stream, group, consumer, if_empty: true };
        self.api.service.execute(None, &caller, &delete.into()).await?;
        Ok(())
    }

    /// Sends the entries of a group read to the client. Releases them if it can no longer settle them.
    async fn pass_on(&self, committed: Committed, lease_ms: u64) -> Result<()> {
        let Reply::Delivered(delivered) = committed.outcome? else { return Err(ApiError::mismatched()) };
        let Some(read) = delivered.streams.first().filter(|read| !read.ids.is_empty()) else { return Ok(()) };
        let token = |i: usize| read.first_token.map(|first| first + i as u64);
        let mut entries = Vec::with_capacity(read.ids.len());
        {
            let mut window = self.window.lock();
            let (now, lease) = (Instant::now(), Duration::from_millis(lease_ms));
            // The client cannot extend a lease before the whole message has arrived, which may wait behind earlier ones.
            let bytes: usize = committed.entries.iter().flatten().map(|entry| entry.fields.packed_len()).sum();
            let transfer = Duration::from_millis((window.bytes() + bytes as u64) / SLOW_LINK_BYTES_PER_MS);
            let deadline = now + transfer + self.processing_time_max;
            if self.extends_leases {
                // Such a client settles or extends well before that.
                window.expect_message_by(now + lease * 3 / 4);
            }
            if self.extends_leases && lease / 4 < transfer {
                // The confirmations of its extensions wait too, and its first extension follows after a third of the lease.
                window.extend_all_until(now + transfer + lease / 2);
            }
            for delivered in read.entries(GroupReadFrom::New, committed.entries.into_iter()) {
                let Some(entry) = &delivered.entry else { continue };
                let token = delivery::public_token(delivered.token);
                let delivery_count = delivered.before.delivery_count.saturating_add(1);
                let unsettled = Unsettled {
                    id: entry.id,
                    log_index: committed.log_index,
                    bytes: entry.fields.packed_len() as u64,
                    lease,
                    renewed: now,
                    deadline,
                };
                window.insert(token, unsettled);
                if read.is_suspect {
                    window.close_until_settled(token);
                }
                entries.push(pb::LeasedEntry { entry: Some(response::entry(entry)), token, delivery_count });
            }
        }
        let may_send = match entries.first() {
            Some(suspect) if read.is_suspect => self.hold_back(suspect.token, Duration::from_millis(lease_ms)).await,
            _ => true,
        };
        let is_sent = entries.is_empty()
            || may_send
                && tokio::select! {
                    biased;
                    () = async { drop(self.phase.subscribe().wait_for(|phase| *phase == Phase::Ending).await) } => false,
                    is_sent = self.send(Sent::Entries(pb::LeasedEntries { entries, lease_ms })) => is_sent,
                };
        if !is_sent {
            let release = |(i, id): (usize, &_)| Settlement {
                id: *id,
                token: token(i),
                action: SettleAction::Release,
                delay_ms: None,
            };
            // If this fails, the leases end later.
            let _ = self.settle(read.ids.iter().enumerate().map(release).collect()).await;
        }
        Ok(())
    }

    /// Waits until the client has settled its other entries, because one of those could crash it during the last delivery of a suspect,
    /// and the suspect could crash it during theirs. Returns false if the client must not get the suspect any more.
    async fn hold_back(&self, token: u64, lease: Duration) -> bool {
        let (started, time_max) = (Instant::now(), if self.may_extend() { SUSPECT_WAIT_MAX } else { lease / 3 });
        let Some(deadline) = self.window.lock().deadline_of(token) else { return false };
        if self.window.lock().len() == 1 {
            return true;
        }
        // A client that extends leases begins with that after a third of the lease.
        let deadline = deadline.max(started + lease / 2);
        self.window.lock().set_deadline(token, deadline + time_max);
        let is_alone = |window: &mut Window| {
            window.forget_expired(Instant::now());
            (window.len() <= 1).then_some(())
        };
        tokio::select! {
            biased;
            () = self.left(Phase::Delivering) => false,
            _ = tokio::time::timeout(time_max, self.wait_for_window(is_alone)) => {
                self.window.lock().set_deadline(token, deadline + started.elapsed())
            }
        }
    }

    /// Executes the client's messages until it closes its side. The messages before an invalid one take effect.
    ///
    /// The policy or an unfinished upgrade can rule out a wait. That entry is released, and the error follows when the client has settled
    /// its other entries. Otherwise their leases would expire, which uses up a delivery of each.
    async fn settle_all(&self, requests: impl futures::Stream<Item = Result<Received>> + Unpin) -> Result<()> {
        let mut arrived = requests.ready_chunks(MESSAGES_MAX);
        let mut refusal = None;
        let is_empty = |window: &mut Window| {
            window.forget_expired(Instant::now());
            (window.len() == 0).then_some(())
        };
        loop {
            let messages = tokio::select! {
                biased;
                messages = arrived.next() => messages,
                () = self.wait_for_window(is_empty), if refusal.is_some() => None,
            };
            let Some(messages) = messages else { return refusal.map_or(Ok(()), Err) };
            let mut settlements = Vec::new();
            let accepted = messages.into_iter().try_for_each(|message| self.accept(message?, &mut settlements));
            self.note_in_window(&settlements);
            while !settlements.is_empty() {
                let rest = settlements.split_off(settlements.len().min(IDS_MAX));
                let sent = std::mem::replace(&mut settlements, rest);
                let extended_id = |it: &Settlement| matches!(it.action, SettleAction::Extend).then_some(it.id);
                let extended: Vec<_> = sent.iter().map(extended_id).collect();
                let without_waits = releasing_waits(&sent);
                let results = match (self.settle(sent).await, without_waits) {
                    (Err(error), Some(without_waits)) if error.is_invalid_argument() => {
                        refusal.get_or_insert(error);
                        if *self.phase.borrow() == Phase::Delivering {
                            self.phase.send_replace(Phase::Failing);
                        }
                        self.settle(without_waits).await?
                    }
                    (results, _) => results?,
                };
                // An entry that was cancelled between two calls of the client is in no window.
                let refused = extended.into_iter().zip(&results).filter(|(_, result)| !result.accepted);
                self.window.lock().note_lost(refused.filter_map(|(id, _)| id));
                self.send(Sent::Settled(pb::SettlementResults { results })).await;
            }
            accepted?;
        }
    }

    fn accept(&self, message: Received, settlements: &mut Vec<Settlement>) -> Result<()> {
        match message {
            Received::Start(_) => return Err(ApiError::invalid("start", "must only be the first message")),
            Received::Settle(settle) => settlements.extend(delivery::settlements(settle.settlements)?),
            Received::MaxEntries(entries) => {
                if self.window.lock().resize(parse::count("max_entries", entries, 0)?) {
                    self.window_shrunk.notify_waiters();
                }
            }
            Received::Heartbeat(false) => return Err(must_be_true("heartbeat")),
            Received::Heartbeat(true) => {}
            Received::Drain(false) => return Err(must_be_true("drain")),
            Received::Drain(true) => self.phase.send_modify(|phase| *phase = Phase::Draining),
        }
        Ok(())
    }

    /// Frees the window before the settlements are committed, so that the next read shares their commit.
    fn note_in_window(&self, settlements: &[Settlement]) {
        let mut window = self.window.lock();
        let now = Instant::now();
        window.note_message();
        for Settlement { token, action, .. } in settlements {
            match action {
                SettleAction::Extend => window.extend_lease(delivery::public_token(*token), now),
                _ => window.remove(delivery::public_token(*token)),
            }
        }
        self.window_freed.notify_one();
    }

    fn settle_command(&self, settlements: Vec<Settlement>) -> Command {
        Settle { stream: self.stream.clone(), group: self.group.clone(), consumer: self.name.clone(), settlements }
            .into()
    }

    async fn settle(&self, settlements: Vec<Settlement>) -> Result<Vec<pb::SettlementResult>> {
        let command = self.settle_command(settlements);
        let caller = self.permit(&command).await?;
        let reply = self.api.service.execute(None, &caller, &command).await?.outcome?;
        Ok(pb::SettleRequest::response(&command, reply, &mut Payloads::new(Vec::new()))?.results)
    }
}

/// The same settlements with a release in place of each wait; `None` if there is no wait.
fn releasing_waits(settlements: &[Settlement]) -> Option<Vec<Settlement>> {
    let is_wait = |settlement: &Settlement| matches!(settlement.action, SettleAction::Wait { .. });
    let replace = |settlement: &Settlement| {
        if is_wait(settlement) {
            Settlement { action: SettleAction::Release, delay_ms: None, ..*settlement }
        } else {
            settlement.clone()
        }
    };
    settlements.iter().any(is_wait).then(|| settlements.iter().map(replace).collect())
}

/// Extends the lease of the delivery with this token of the API.
fn extension((token, id): (u64, EntryId)) -> Settlement {
    Settlement { id, token: token.checked_sub(1), action: SettleAction::Extend, delay_ms: None }
}
