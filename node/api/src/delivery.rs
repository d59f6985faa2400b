//! The unary calls of `millstream.v1.DeliveryService`. [`schedules`](super::schedules) has those for schedules.

use millstream_node_config::Limits;
use millstream_proto::v1 as pb;
use millstream_streams::limits::IDS_MAX;
use millstream_streams::{
    Answer, Command, DeclareQueue, PauseGroup, Query, Redrive, Reply, SetPolicy, Settle, SettleAction, Settlement,
    shortened_reason,
};

use super::call::{Call, Rpcs, call, query_call, write_call};
use super::errors::{ApiError, Result};
use super::parse::{
    PAGE_DEFAULT, consumer, count, group, id, range_end, range_start, stream, stream_in, unknown_value,
};
use super::policy;
use super::response::{self, Payloads};

pub(super) const RPCS: Rpcs = &[
    ("DeclareQueue", call::<pb::DeclareQueueRequest>),
    ("SetPolicy", call::<pb::SetPolicyRequest>),
    ("GetPolicy", call::<pb::GetPolicyRequest>),
    ("PauseGroup", call::<pb::PauseGroupRequest>),
    ("ResumeGroup", call::<pb::ResumeGroupRequest>),
    ("Settle", call::<pb::SettleRequest>),
    ("Redrive", call::<pb::RedriveRequest>),
    ("Schedule", call::<pb::ScheduleRequest>),
    ("ListScheduled", call::<pb::ListScheduledRequest>),
    ("CancelScheduled", call::<pb::CancelScheduledRequest>),
    ("RunScheduled", call::<pb::RunScheduledRequest>),
    ("SetRecurringSchedule", call::<pb::SetRecurringScheduleRequest>),
    ("ListSchedules", call::<pb::ListSchedulesRequest>),
    ("PauseSchedule", call::<pb::PauseScheduleRequest>),
    ("ResumeSchedule", call::<pb::ResumeScheduleRequest>),
    ("TriggerSchedule", call::<pb::TriggerScheduleRequest>),
    ("DeleteSchedule", call::<pb::DeleteScheduleRequest>),
];

impl Call for pb::DeclareQueueRequest {
    write_call!("declare_queue", pb::DeclareQueueResponse);

    fn command(self, _: &Limits) -> Result<Command> {
        let options = policy::parse(self.policy.unwrap_or_default())?;
        Ok(DeclareQueue::new(stream(&self.stream)?, group(&self.group)?, options, self.delete_finished)?.into())
    }

    fn response(_: &Command, reply: Reply, _: &mut Payloads) -> Result<pb::DeclareQueueResponse> {
        let Reply::QueueDeclared(declared) = reply else { return Err(ApiError::mismatched()) };
        Ok(pb::DeclareQueueResponse { changed: declared.changed, ..Default::default() })
    }
}

impl Call for pb::SetPolicyRequest {
    write_call!("set_policy", pb::SetPolicyResponse);

    fn command(self, _: &Limits) -> Result<Command> {
        let policy = self.policy.map(policy::parse).transpose()?;
        let update = policy::options(&self.update)?;
        Ok(SetPolicy {
            stream: stream(&self.stream)?,
            group: group(&self.group)?,
            policy: policy.map(Box::new),
            update,
        }
        .into())
    }

    fn response(_: &Command, reply: Reply, _: &mut Payloads) -> Result<pb::SetPolicyResponse> {
        let Reply::PolicySet(_) = reply else { return Err(ApiError::mismatched()) };
        Ok(pb::SetPolicyResponse::default())
    }
}

impl Call for pb::GetPolicyRequest {
    query_call!("get_policy", pb::GetPolicyResponse);

    fn command(self, _: &Limits) -> Result<Command> {
        Ok(Query::Policy { stream: stream(&self.stream)?, group: group(&self.group)? }.into())
    }

    fn response(_: &Command, reply: Reply, _: &mut Payloads) -> Result<pb::GetPolicyResponse> {
        let Reply::Answer(Answer::Policy(info)) = reply else { return Err(ApiError::mismatched()) };
        Ok(pb::GetPolicyResponse {
            header: None,
            policy: info.policy.map(policy::message),
            paused: info.paused,
            in_flight: info.in_flight,
            ready: info.ready,
            in_backoff: info.in_backoff,
            held: info.held,
            dead: info.dead,
            failed: info.counters.failed,
            leases_expired: info.counters.leases_expired,
            dead_lettered: info.counters.dead_lettered,
            redriven: info.counters.redriven,
            filtered: info.counters.filtered.unwrap_or(0),
            expired: info.counters.expired.unwrap_or(0),
            deferred: info.deferred.unwrap_or(0),
            waiting: info.waiting.unwrap_or(0),
            circuit_open: info.is_circuit_open,
            rate_limited: info.is_rate_limited,
        })
    }
}

impl Call for pb::PauseGroupRequest {
    write_call!("pause_group", pb::PauseGroupResponse);

    fn command(self, _: &Limits) -> Result<Command> {
        Ok(PauseGroup { stream: stream(&self.stream)?, group: group(&self.group)?, paused: true }.into())
    }

    fn response(_: &Command, reply: Reply, _: &mut Payloads) -> Result<pb::PauseGroupResponse> {
        let Reply::GroupPaused(paused) = reply else { return Err(ApiError::mismatched()) };
        Ok(pb::PauseGroupResponse { changed: paused.changed, ..Default::default() })
    }
}

impl Call for pb::ResumeGroupRequest {
    write_call!("resume_group", pb::ResumeGroupResponse);

    fn command(self, _: &Limits) -> Result<Command> {
        Ok(PauseGroup { stream: stream(&self.stream)?, group: group(&self.group)?, paused: false }.into())
    }

    fn response(_: &Command, reply: Reply, _: &mut Payloads) -> Result<pb::ResumeGroupResponse> {
        let Reply::GroupPaused(resumed) = reply else { return Err(ApiError::mismatched()) };
        Ok(pb::ResumeGroupResponse { changed: resumed.changed, ..Default::default() })
    }
}

impl Call for pb::SettleRequest {
    write_call!("settle", pb::SettleResponse);

    fn command(self, _: &Limits) -> Result<Command> {
        let stream = stream(&self.stream)?;
        let group = group(&self.group)?;
        let consumer = consumer(&self.consumer)?;
        Ok(Settle { stream, group, consumer, settlements: settlements(self.settlements)? }.into())
    }

    fn response(command: &Command, reply: Reply, _: &mut Payloads) -> Result<pb::SettleResponse> {
        let (Command::Settle(settle), Reply::Settled(settled)) = (command, reply) else {
            return Err(ApiError::mismatched());
        };
        let result = |(settlement, accepted): (&Settlement, bool)| {
            let action = match settlement.action {
                SettleAction::Ack => pb::SettleAction::Ack,
                SettleAction::Extend => pb::SettleAction::Extend,
                SettleAction::Release => pb::SettleAction::Release,
                SettleAction::Fail(_) => pb::SettleAction::Fail,
                SettleAction::Reject(_) => pb::SettleAction::Reject,
                SettleAction::Wait { .. } => pb::SettleAction::Wait,
            };
            let id = Some(response::id(settlement.id));
            let token = public_token(settlement.token);
            pb::SettlementResult { id, token, action: action.into(), accepted }
        };
        let results = settle.settlements.iter().zip(settled.accepted).map(result).collect();
        Ok(pb::SettleResponse { results, ..Default::default() })
    }
}

/// The tokens of the state machine start at 0, which in protobuf means that there is none.
pub(super) fn public_token(token: Option<u64>) -> u64 {
    token.map_or(0, |token| token.saturating_add(1))
}

pub(super) fn settlements(settlements: Vec<pb::Settlement>) -> Result<Vec<Settlement>> {
    check_length("settlements", settlements.len())?;
    let convert = |(i, settlement): (usize, pb::Settlement)| {
        let field = |name| format!("settlements[{i}].{name}");
        let action = match pb::SettleAction::try_from(settlement.action) {
            Ok(pb::SettleAction::Unspecified) => return Err(ApiError::invalid(field("action"), "must be set")),
            Ok(pb::SettleAction::Ack) => SettleAction::Ack,
            Ok(pb::SettleAction::Extend) => SettleAction::Extend,
            Ok(pb::SettleAction::Release) => SettleAction::Release,
            Ok(pb::SettleAction::Fail) => SettleAction::Fail(shortened_reason(&settlement.reason)),
            Ok(pb::SettleAction::Reject) => SettleAction::Reject(shortened_reason(&settlement.reason)),
            Ok(pb::SettleAction::Wait) => SettleAction::Wait {
                reason: shortened_reason(&settlement.reason),
                holds_tenant: settlement.hold_tenant,
            },
            Err(_) => return Err(unknown_value(field("action"))),
        };
        if settlement.hold_tenant && !matches!(action, SettleAction::Wait { .. }) {
            return Err(ApiError::invalid(field("hold_tenant"), "only for a wait"));
        }
        let id = settlement.id.map(id).ok_or_else(|| ApiError::invalid(field("id"), "must be set"))?;
        Ok(Settlement { id, token: settlement.token.checked_sub(1), action, delay_ms: settlement.delay_ms })
    };
    settlements.into_iter().enumerate().map(convert).collect()
}

pub(super) fn check_length(field: &str, length: usize) -> Result<()> {
    match length {
        0 => Err(ApiError::invalid(field, "at least one is needed")),
        1..=IDS_MAX => Ok(()),
        _ => Err(ApiError::too_large(field, IDS_MAX as u64, field)),
    }
}

impl Call for pb::RedriveRequest {
    write_call!("redrive", pb::RedriveResponse);

    fn command(self, _: &Limits) -> Result<Command> {
        let redrive = Redrive {
            stream: stream(&self.stream)?,
            group: group(&self.group)?,
            dead_letter_stream: stream_in("dead_letter_stream", &self.dead_letter_stream)?,
            start: range_start(self.start)?,
            end: range_end(self.end)?,
            count: count("count", self.count, PAGE_DEFAULT)?,
        };
        Ok(redrive.into())
    }

    fn response(_: &Command, reply: Reply, _: &mut Payloads) -> Result<pb::RedriveResponse> {
        let Reply::Redriven(done) = reply else { return Err(ApiError::mismatched()) };
        let next_start = done.next.map(response::id);
        Ok(pb::RedriveResponse { redriven: done.redriven, skipped: done.skipped, next_start, ..Default::default() })
    }
}
