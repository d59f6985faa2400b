//! The DeliveryService of the fake nodes. It delivers what a test provides, and records what the client sends.

use std::collections::VecDeque;

use millstream_client::proto as pb;
use millstream_proto::v1::consume_request::Message as Received;
use millstream_proto::v1::consume_response::Message as Sent;
use millstream_proto::v1::delivery_service_server::DeliveryService;
use tokio::sync::mpsc;
use tokio_stream::wrappers::UnboundedReceiverStream;
use tonic::{Request, Response, Status, Streaming};

use super::{Answer, Cluster, Node};

pub(crate) const LEASE_MS: u64 = 3_000;

#[derive(Default)]
pub(super) struct Deliveries {
    undelivered: VecDeque<pb::LeasedEntry>,
    /// The tokens whose settlements are not accepted.
    lost: Vec<u64>,
    /// The messages of all calls of Consume, except their starts.
    messages: Vec<String>,
    /// The node of each call of Consume, and the endpoints that the client has named.
    calls: Vec<String>,
    /// Each change of the window.
    windows: Vec<u32>,
    policy: Option<pb::Policy>,
    /// The options that the last request of SetPolicy has named in `update`.
    update: Vec<pb::PolicyOption>,
    /// The `Debug` text of each request of DeclareQueue, Redrive and Schedule.
    requests: Vec<String>,
}

impl Cluster {
    /// Provides entries for Consume: 1-1 with the token 1, and so on. Each has its value in the field `n`. The value `retry` was
    /// delivered before.
    pub(crate) fn provide(&self, values: &[&str]) {
        self.provide_in("n", values);
    }

    /// The same with another field.
    pub(crate) fn provide_in(&self, field: &'static str, values: &[&str]) {
        let entry = |(value, seq): (&&str, u64)| {
            let fields = vec![pb::Field { name: field.into(), value: (*value).to_owned().into() }];
            let delivery_count = if *value == "retry" { 2 } else { 1 };
            pb::LeasedEntry { entry: Some(pb::Entry { id: id(seq), fields }), token: seq, delivery_count }
        };
        self.world().deliveries.undelivered.extend(values.iter().zip(1..).map(entry));
    }

    pub(crate) fn lose_lease(&self, token: u64) {
        self.world().deliveries.lost.push(token);
    }

    /// `drain`, and `Action token reason` for each settlement, in the order of their arrival.
    pub(crate) fn consume_messages(&self) -> Vec<String> {
        self.world().deliveries.messages.clone()
    }

    pub(crate) fn consume_calls(&self) -> Vec<String> {
        self.world().deliveries.calls.clone()
    }

    pub(crate) fn windows(&self) -> Vec<u32> {
        self.world().deliveries.windows.clone()
    }

    /// The policy and the field `update` of the last request of SetPolicy.
    pub(crate) fn policy_request(&self) -> (Option<pb::Policy>, Vec<pb::PolicyOption>) {
        let deliveries = &self.world().deliveries;
        (deliveries.policy.clone(), deliveries.update.clone())
    }

    pub(crate) fn delivery_requests(&self) -> Vec<String> {
        self.world().deliveries.requests.clone()
    }
}

fn id(seq: u64) -> Option<pb::EntryId> {
    Some(pb::EntryId { ms: 1, seq })
}

type Responses = mpsc::UnboundedSender<Result<pb::ConsumeResponse, Status>>;

impl Node {
    /// Serves a call of Consume. Each message with settlements follows the script of `settlements`.
    async fn serve_consume(
        &self,
        mut requests: Streaming<pb::ConsumeRequest>,
        responses: &Responses,
    ) -> Result<(), Status> {
        let send = |message| drop(responses.send(Ok(pb::ConsumeResponse { message: Some(message) })));
        let (mut window, mut unsettled, mut is_draining) = (0, 0_usize, false);
        while let Some(request) = requests.message().await? {
            match request.message.expect("a message") {
                Received::Start(start) => {
                    window = start.max_entries as usize;
                    send(Sent::Started(pb::ConsumeStarted {
                        lease_ms: LEASE_MS,
                        heartbeat_ms: 10_000,
                        ..Default::default()
                    }));
                }
                Received::MaxEntries(entries) => {
                    window = entries as usize;
                    self.cluster.world().deliveries.windows.push(entries);
                }
                Received::Heartbeat(_) => {}
                Received::Drain(_) => {
                    is_draining = true;
                    self.cluster.world().deliveries.messages.push("drain".to_owned());
                    send(Sent::Drained(true));
                }
                Received::Settle(pb::Settlements { settlements }) => {
                    let results = settlements.iter().map(|settlement| self.record(settlement)).collect();
                    let ended = settlements.iter().filter(|sent| sent.action() != pb::SettleAction::Extend).count();
                    unsettled = unsettled.saturating_sub(ended);
                    self.step("settlements", None, None, |_| ()).await?;
                    send(Sent::Settled(pb::SettlementResults { results }));
                }
            }
            let undelivered = &mut self.cluster.world().deliveries.undelivered;
            let count = if is_draining { 0 } else { window.saturating_sub(unsettled).min(undelivered.len()) };
            if 0 < count {
                unsettled += count;
                send(Sent::Entries(pb::LeasedEntries {
                    entries: undelivered.drain(..count).collect(),
                    lease_ms: LEASE_MS,
                }));
            }
        }
        Ok(())
    }

    fn record(&self, settlement: &pb::Settlement) -> pb::SettlementResult {
        let pb::Settlement { id, token, action, ref reason, delay_ms, hold_tenant } = *settlement;
        let tenant = if hold_tenant { "with its tenant " } else { "" };
        let delay = delay_ms.map(|ms| format!("{tenant}after {ms} ms: ")).unwrap_or_default();
        let deliveries = &mut self.cluster.world().deliveries;
        deliveries.messages.push(format!("{:?} {token} {delay}{reason}", settlement.action()).trim_end().to_owned());
        pb::SettlementResult { id, token, action, accepted: !deliveries.lost.contains(&token) }
    }
}

/// Methods that follow the script, and whose answer depends on the request.
macro_rules! answers {
    ($($name:ident($request:ident: $type:ident, $state:ident) -> $response:ident $answer:block)+) => {$(
        fn $name<'a, 'b>(&'a self, request: Request<pb::$type>) -> Answer<'b, pb::$response>
        where
            'a: 'b,
            Self: 'b,
        {
            let $request = request.into_inner();
            Box::pin(self.step(stringify!($name), None, None, move |world| {
                let $state = &mut world.deliveries;
                $answer
            }))
        }
    )+};
}

impl DeliveryService for Node {
    answers! {
        declare_queue(request: DeclareQueueRequest, state) -> DeclareQueueResponse {
            state.requests.push(format!("{request:?}"));
            state.policy = request.policy;
            pb::DeclareQueueResponse { changed: true, ..Default::default() }
        }
        set_policy(request: SetPolicyRequest, state) -> SetPolicyResponse {
            state.update = request.update().collect();
            state.policy = request.policy;
            pb::SetPolicyResponse::default()
        }
        get_policy(_request: GetPolicyRequest, state) -> GetPolicyResponse {
            pb::GetPolicyResponse {
                policy: state.policy.clone(),
                in_flight: 1,
                dead_lettered: 2,
                filtered: 3,
                deferred: 4,
                circuit_open: true,
                ..Default::default()
            }
        }
        pause_group(_request: PauseGroupRequest, _state) -> PauseGroupResponse {
            pb::PauseGroupResponse { changed: true, ..Default::default() }
        }
        resume_group(_request: ResumeGroupRequest, _state) -> ResumeGroupResponse {
            pb::ResumeGroupResponse::default()
        }
        settle(_request: SettleRequest, _state) -> SettleResponse {
            pb::SettleResponse::default()
        }
        // Two pages.
        redrive(request: RedriveRequest, state) -> RedriveResponse {
            state.requests.push(format!("{request:?}"));
            let next_start = id(7).filter(|_| request.start.is_none());
            if request.dead_letter_stream == "misspelt" {
                pb::RedriveResponse::default()
            } else {
                pb::RedriveResponse { redriven: 2, skipped: 1, next_start, ..Default::default() }
            }
        }
        schedule(request: ScheduleRequest, state) -> ScheduleResponse {
            state.requests.push(format!("{request:?}"));
            pb::ScheduleResponse { ticket: id(3), duplicate: request.idempotency.is_some(), ..Default::default() }
        }
        // 1-1 and 1-2, each on its own page.
        list_scheduled(request: ListScheduledRequest, _state) -> ListScheduledResponse {
            let (ticket, next_start) = if request.start.is_none() { (id(1), id(2)) } else { (id(2), None) };
            let fields = vec![pb::Field { name: "n".into(), value: "\x1b".into() }];
            pb::ListScheduledResponse { header: None, entries: vec![pb::ScheduledEntry { ticket, fields }], next_start, total: 2 }
        }
        cancel_scheduled(request: CancelScheduledRequest, _state) -> CancelScheduledResponse {
            pb::CancelScheduledResponse { cancelled: request.tickets.len() as u64, ..Default::default() }
        }
        // The id of each entry is a millisecond after its ticket.
        run_scheduled(request: RunScheduledRequest, _state) -> RunScheduledResponse {
            let ids = request.tickets.iter().map(|ticket| pb::EntryId { ms: ticket.ms + 1, seq: ticket.seq }).collect();
            pb::RunScheduledResponse { ids, ..Default::default() }
        }
        set_recurring_schedule(_request: SetRecurringScheduleRequest, _state) -> SetRecurringScheduleResponse {
            pb::SetRecurringScheduleResponse::default()
        }
        list_schedules(_request: ListSchedulesRequest, _state) -> ListSchedulesResponse {
            pb::ListSchedulesResponse::default()
        }
        pause_schedule(_request: PauseScheduleRequest, _state) -> PauseScheduleResponse {
            pb::PauseScheduleResponse::default()
        }
        resume_schedule(_request: ResumeScheduleRequest, _state) -> ResumeScheduleResponse {
            pb::ResumeScheduleResponse::default()
        }
        trigger_schedule(_request: TriggerScheduleRequest, _state) -> TriggerScheduleResponse {
            pb::TriggerScheduleResponse::default()
        }
        delete_schedule(_request: DeleteScheduleRequest, _state) -> DeleteScheduleResponse {
            pb::DeleteScheduleResponse::default()
        }
    }

    type ConsumeStream = UnboundedReceiverStream<Result<pb::ConsumeResponse, Status>>;

    fn consume<'a, 'b>(&'a self, request: Request<Streaming<pb::ConsumeRequest>>) -> Answer<'b, Self::ConsumeStream>
    where
        'a: 'b,
        Self: 'b,
    {
        Box::pin(async move {
            let endpoints = request.metadata().get("millstream-endpoints").and_then(|it| it.to_str().ok());
            let call = format!("{} {}", self.address, endpoints.unwrap_or("-"));
            self.cluster.world().deliveries.calls.push(call);
            self.step("consume", None, None, |_| ()).await?;
            let (node, (responses, sent)) = (self.clone(), mpsc::unbounded_channel());
            tokio::spawn(async move {
                if let Err(status) = node.serve_consume(request.into_inner(), &responses).await {
                    let _ = responses.send(Err(status));
                }
            });
            Ok(Response::new(UnboundedReceiverStream::new(sent)))
        })
    }
}
