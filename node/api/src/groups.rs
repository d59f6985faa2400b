//! `millstream.v1.ConsumerGroupService`.

use std::time::Duration;

use bytes::Bytes;
use millstream_node_access::Caller;
use millstream_node_config::Limits;
use millstream_node_service::{Blocking, Freshness};
use millstream_proto::v1 as pb;
use millstream_streams::limits::GROUP_READ_STREAMS_MAX;
use millstream_streams::{
    Ack, AckAndDelete, Answer, AutoClaim, Claim, Command, ConsumerName, ConsumerPending, CreateConsumer, CreateGroup,
    DeleteConsumer, DeleteGroup, DeliveredEntry, Delivery, DeliveryTime, EntryId, GroupName, GroupRead, GroupReadFrom,
    Nack, NackMode, PendingEntry, PendingQuery, Query, ReadGroup, Redelivery, Reply, SetGroupPosition,
};
use prost::Message;
use tokio::time::Instant;

use super::call::{Api, Call, Encoded, Envelope, RpcResult, Rpcs, call, query_call, session_of, write_call};
use super::codec::decode;
use super::credentials;
use super::delivery::public_token;
use super::errors::{ApiError, Result};
use super::parse::{
    self, DELIVERY_DEFAULT, PAGE_DEFAULT, check_streams, consumer, count, counts, foreign_token, group, group_position,
    id, ids, must_be_true, name_in_token, range_end, range_start, references, stream, stream_in, token_after,
    unknown_value, unset,
};
use super::response::{self, Payloads, bare_entry, removals};

/// How long a response with delivered entries waits for their tokens.
pub(super) const TOKEN_WAIT: Duration = Duration::from_millis(250);

pub(super) const RPCS: Rpcs = &[
    ("CreateGroup", call::<pb::CreateGroupRequest>),
    ("SetGroupPosition", call::<pb::SetGroupPositionRequest>),
    ("DeleteGroup", call::<pb::DeleteGroupRequest>),
    ("CreateConsumer", call::<pb::CreateConsumerRequest>),
    ("DeleteConsumer", call::<pb::DeleteConsumerRequest>),
    ("ReadGroup", |api, caller, request| Box::pin(api.deliver(caller, request))),
    ("Ack", call::<pb::AckRequest>),
    ("AckAndDelete", call::<pb::AckAndDeleteRequest>),
    ("Nack", call::<pb::NackRequest>),
    ("Claim", call::<pb::ClaimRequest>),
    ("AutoClaim", call::<pb::AutoClaimRequest>),
    ("GetPending", call::<pb::GetPendingRequest>),
    ("ListPending", call::<pb::ListPendingRequest>),
    ("ListGroups", call::<pb::ListGroupsRequest>),
    ("ListConsumers", call::<pb::ListConsumersRequest>),
];

impl Call for pb::CreateGroupRequest {
    write_call!("create_group", pb::CreateGroupResponse);

    fn command(self, _: &Limits) -> Result<Command> {
        let create = CreateGroup {
            stream: stream(&self.stream)?,
            group: group(&self.group)?,
            position: group_position(self.position)?,
            create_stream: self.create_stream,
            entries_read: self.entries_read,
            defaults: None,
        };
        Ok(create.into())
    }

    fn response(_: &Command, reply: Reply, _: &mut Payloads) -> Result<pb::CreateGroupResponse> {
        let Reply::GroupCreated(_) = reply else { return Err(ApiError::mismatched()) };
        Ok(pb::CreateGroupResponse::default())
    }
}

impl Call for pb::SetGroupPositionRequest {
    write_call!("set_group_position", pb::SetGroupPositionResponse);

    fn command(self, _: &Limits) -> Result<Command> {
        let set = SetGroupPosition {
            stream: stream(&self.stream)?,
            group: group(&self.group)?,
            position: group_position(self.position)?,
            entries_read: self.entries_read,
        };
        Ok(set.into())
    }

    fn response(_: &Command, reply: Reply, _: &mut Payloads) -> Result<pb::SetGroupPositionResponse> {
        let Reply::GroupPositionSet(_) = reply else { return Err(ApiError::mismatched()) };
        Ok(pb::SetGroupPositionResponse::default())
    }
}

impl Call for pb::DeleteGroupRequest {
    write_call!("delete_group", pb::DeleteGroupResponse);

    fn command(self, _: &Limits) -> Result<Command> {
        Ok(DeleteGroup { stream: stream(&self.stream)?, group: group(&self.group)? }.into())
    }

    fn response(_: &Command, reply: Reply, _: &mut Payloads) -> Result<pb::DeleteGroupResponse> {
        let Reply::GroupDeleted(deleted) = reply else { return Err(ApiError::mismatched()) };
        Ok(pb::DeleteGroupResponse { deleted: deleted.existed, ..Default::default() })
    }
}

impl Call for pb::CreateConsumerRequest {
    write_call!("create_consumer", pb::CreateConsumerResponse);

    fn command(self, _: &Limits) -> Result<Command> {
        let stream = stream(&self.stream)?;
        let group = group(&self.group)?;
        Ok(CreateConsumer { stream, group, consumer: consumer(&self.consumer)? }.into())
    }

    fn response(_: &Command, reply: Reply, _: &mut Payloads) -> Result<pb::CreateConsumerResponse> {
        let Reply::ConsumerCreated(created) = reply else { return Err(ApiError::mismatched()) };
        Ok(pb::CreateConsumerResponse { created: created.created, ..Default::default() })
    }
}

impl Call for pb::DeleteConsumerRequest {
    write_call!("delete_consumer", pb::DeleteConsumerResponse);

    fn command(self, _: &Limits) -> Result<Command> {
        let stream = stream(&self.stream)?;
        let group = group(&self.group)?;
        Ok(DeleteConsumer { stream, group, consumer: consumer(&self.consumer)?, if_empty: false }.into())
    }

    fn response(_: &Command, reply: Reply, _: &mut Payloads) -> Result<pb::DeleteConsumerResponse> {
        let Reply::ConsumerDeleted(deleted) = reply else { return Err(ApiError::mismatched()) };
        Ok(pb::DeleteConsumerResponse { pending: deleted.pending, ..Default::default() })
    }
}

impl Call for pb::ReadGroupRequest {
    write_call!("read_group", pb::ReadGroupResponse, wait);

    fn command(self, _: &Limits) -> Result<Command> {
        let (count, total_max) = counts(self.count, self.total_count, DELIVERY_DEFAULT)?;
        let read = ReadGroup {
            group: group(&self.group)?,
            consumer: consumer(&self.consumer)?,
            streams: group_reads(&self.streams)?,
            count,
            no_ack: self.no_ack,
            bytes_max: self.max_bytes,
            total_max,
            claim_min_idle_ms: self.claim_min_idle_ms,
            is_continuation: false,
        };
        Ok(read.into())
    }

    fn response(command: &Command, reply: Reply, payloads: &mut Payloads) -> Result<pb::ReadGroupResponse> {
        let (Command::ReadGroup(call), Reply::Delivered(delivered)) = (command, reply) else {
            return Err(ApiError::mismatched());
        };
        let checked = call.check_payloads(&delivered, payloads.0.as_slice());
        let delivery = |(read, delivery): (&GroupRead, &Delivery)| {
            let entries = delivered_entries(call, read, delivery, payloads);
            pb::StreamDelivery { stream: read.stream.to_string(), entries }
        };
        let streams = call.streams.iter().zip(&delivered.streams).map(delivery).collect();
        // Only now, because the next operation of a batch needs the payloads after these.
        checked?;
        Ok(pb::ReadGroupResponse { streams, more: delivered.more, ..Default::default() })
    }
}

pub(super) fn group_reads(streams: &[pb::GroupReadPosition]) -> Result<Vec<GroupRead>> {
    use pb::group_read_position::Position;
    check_streams(streams.len(), GROUP_READ_STREAMS_MAX)?;
    let read = |(i, asked): (usize, &pb::GroupReadPosition)| {
        let from = match asked.position {
            Some(Position::NewEntries(true)) => GroupReadFrom::New,
            Some(Position::NewEntries(false)) => return Err(must_be_true(format!("streams[{i}].new_entries"))),
            Some(Position::PendingAfter(after)) => GroupReadFrom::PendingAfter(id(after)),
            None => return Err(unset(format!("streams[{i}].position"))),
        };
        Ok(GroupRead { stream: stream_in(&format!("streams[{i}].stream"), &asked.stream)?, from })
    };
    streams.iter().enumerate().map(read).collect()
}

/// The entries that `call` has delivered from the stream of `read`.
fn delivered_entries(
    call: &ReadGroup,
    read: &GroupRead,
    delivery: &Delivery,
    payloads: &mut Payloads,
) -> Vec<pb::DeliveredEntry> {
    let is_new = read.from == GroupReadFrom::New;
    let claims = is_new && call.claim_min_idle_ms.is_some();
    let convert =
        |DeliveredEntry { id, entry, before: Redelivery { idle_ms, delivery_count }, token }| pb::DeliveredEntry {
            entry: Some(entry.as_ref().map_or_else(|| bare_entry(id), response::entry)),
            deleted: entry.is_none(),
            redelivery: claims.then_some(pb::Redelivery { idle_ms, delivery_count }),
            token: public_token(token),
            delivery_count: if is_new { delivery_count.saturating_add(1) } else { 0 },
        };
    delivery.entries(read.from, &mut payloads.0).map(convert).collect()
}

impl Call for pb::AckRequest {
    write_call!("ack", pb::AckResponse);

    fn command(self, _: &Limits) -> Result<Command> {
        Ok(Ack { stream: stream(&self.stream)?, group: group(&self.group)?, ids: ids(&self.ids, 1)? }.into())
    }

    fn response(_: &Command, reply: Reply, _: &mut Payloads) -> Result<pb::AckResponse> {
        let Reply::Acked(acked) = reply else { return Err(ApiError::mismatched()) };
        Ok(pb::AckResponse { acknowledged: acked.acknowledged, ..Default::default() })
    }
}

impl Call for pb::AckAndDeleteRequest {
    write_call!("ack_and_delete", pb::AckAndDeleteResponse);

    fn command(self, _: &Limits) -> Result<Command> {
        let ack = AckAndDelete {
            stream: stream(&self.stream)?,
            group: group(&self.group)?,
            ids: ids(&self.ids, 1)?,
            references: references("references", self.references)?,
        };
        Ok(ack.into())
    }

    fn response(_: &Command, reply: Reply, _: &mut Payloads) -> Result<pb::AckAndDeleteResponse> {
        let Reply::AckedAndDeleted(done) = reply else { return Err(ApiError::mismatched()) };
        Ok(pb::AckAndDeleteResponse { results: removals(&done.results), ..Default::default() })
    }
}

impl Call for pb::NackRequest {
    write_call!("nack", pb::NackResponse);

    fn command(self, _: &Limits) -> Result<Command> {
        let nack = Nack {
            stream: stream(&self.stream)?,
            group: group(&self.group)?,
            ids: ids(&self.ids, 1)?,
            mode: match pb::NackMode::try_from(self.mode) {
                Ok(pb::NackMode::Unspecified | pb::NackMode::Fail) => NackMode::Fail,
                Ok(pb::NackMode::Silent) => NackMode::Silent,
                Ok(pb::NackMode::Fatal) => NackMode::Fatal,
                Err(_) => return Err(unknown_value("mode")),
            },
            delivery_count: self.delivery_count,
            force: self.force,
            skip_released: false,
            consumer: self.consumer.as_deref().map(consumer).transpose()?,
        };
        Ok(nack.into())
    }

    fn response(_: &Command, reply: Reply, _: &mut Payloads) -> Result<pb::NackResponse> {
        let Reply::Nacked(nacked) = reply else { return Err(ApiError::mismatched()) };
        Ok(pb::NackResponse { released: nacked.released, ..Default::default() })
    }
}

impl Call for pb::ClaimRequest {
    write_call!("claim", pb::ClaimResponse);

    fn command(self, _: &Limits) -> Result<Command> {
        let claim = Claim {
            stream: stream(&self.stream)?,
            group: group(&self.group)?,
            consumer: consumer(&self.consumer)?,
            min_idle_ms: self.min_idle_ms,
            ids: ids(&self.ids, 0)?,
            delivery_time: delivery_time(self.delivery_time),
            delivery_count: self.delivery_count,
            force: self.force,
            ids_only: self.ids_only,
            last_id: self.last_id.map(id),
            is_continuation: false,
        };
        Ok(claim.into())
    }

    fn response(command: &Command, reply: Reply, payloads: &mut Payloads) -> Result<pb::ClaimResponse> {
        let (Command::Claim(call), Reply::Claimed(claimed)) = (command, reply) else {
            return Err(ApiError::mismatched());
        };
        let entries = claimed_entries(&claimed.ids, call.ids_only, payloads)?;
        Ok(pb::ClaimResponse { entries, more: claimed.more, ..Default::default() })
    }
}

pub(super) fn delivery_time(time: Option<pb::claim_request::DeliveryTime>) -> DeliveryTime {
    match time {
        None => DeliveryTime::Now,
        Some(pb::claim_request::DeliveryTime::IdleMs(ms)) => DeliveryTime::IdleMs(ms),
        Some(pb::claim_request::DeliveryTime::UnixMs(ms)) => DeliveryTime::UnixMs(ms),
    }
}

fn claimed_entries(ids: &[EntryId], ids_only: bool, payloads: &mut Payloads) -> Result<Vec<pb::Entry>> {
    if ids_only { Ok(ids.iter().map(|id| bare_entry(*id)).collect()) } else { payloads.entries(ids) }
}

impl Call for pb::AutoClaimRequest {
    write_call!("auto_claim", pb::AutoClaimResponse);

    fn command(self, _: &Limits) -> Result<Command> {
        let claim = AutoClaim {
            stream: stream(&self.stream)?,
            group: group(&self.group)?,
            consumer: consumer(&self.consumer)?,
            min_idle_ms: self.min_idle_ms,
            start: range_start(self.start)?,
            count: count("count", self.count, DELIVERY_DEFAULT)?,
            ids_only: self.ids_only,
        };
        Ok(claim.into())
    }

    fn response(command: &Command, reply: Reply, payloads: &mut Payloads) -> Result<pb::AutoClaimResponse> {
        let (Command::AutoClaim(call), Reply::AutoClaimed(claimed)) = (command, reply) else {
            return Err(ApiError::mismatched());
        };
        Ok(pb::AutoClaimResponse {
            cursor: Some(response::id(claimed.cursor)),
            entries: claimed_entries(&claimed.ids, call.ids_only, payloads)?,
            deleted_ids: claimed.deleted.into_iter().map(response::id).collect(),
            ..Default::default()
        })
    }
}

impl Call for pb::GetPendingRequest {
    query_call!("get_pending", pb::GetPendingResponse);

    fn command(self, _: &Limits) -> Result<Command> {
        Ok(Query::PendingSummary { stream: stream(&self.stream)?, group: group(&self.group)? }.into())
    }

    fn response(_: &Command, reply: Reply, _: &mut Payloads) -> Result<pb::GetPendingResponse> {
        let Reply::Answer(Answer::PendingSummary(summary)) = reply else { return Err(ApiError::mismatched()) };
        let show = |row: &ConsumerPending| pb::ConsumerPending { consumer: row.consumer.to_string(), count: row.count };
        let consumers = summary.consumers.iter().map(show).collect();
        Ok(pb::GetPendingResponse {
            count: summary.count,
            min_id: summary.min_id.map(response::id),
            max_id: summary.max_id.map(response::id),
            more_consumers: summary.more,
            consumers,
            ..Default::default()
        })
    }
}

impl Call for pb::ListPendingRequest {
    query_call!("list_pending", pb::ListPendingResponse);

    fn command(self, _: &Limits) -> Result<Command> {
        let query = PendingQuery {
            stream: stream(&self.stream)?,
            group: group(&self.group)?,
            start: range_start(self.start)?,
            end: range_end(self.end)?,
            count: count("count", self.count, PAGE_DEFAULT)?,
            consumer: self.consumer.as_deref().map(consumer).transpose()?,
            min_idle_ms: self.min_idle_ms,
        };
        Ok(Query::Pending(query).into())
    }

    fn response(command: &Command, reply: Reply, _: &mut Payloads) -> Result<pb::ListPendingResponse> {
        let (Command::Query(Query::Pending(query)), Reply::Answer(Answer::Pending(page))) = (command, reply) else {
            return Err(ApiError::mismatched());
        };
        let show = |row: &PendingEntry| pb::PendingEntry {
            id: Some(response::id(row.id)),
            consumer: row.consumer.as_ref().map(ToString::to_string),
            idle_ms: row.idle_ms,
            delivery_count: row.delivery_count,
        };
        let entries: Vec<_> = page.entries.iter().map(show).collect();
        let next = page.next;
        // A full page may be the last one. Then the next is empty.
        let more = query.count as usize <= entries.len() || next.is_some();
        Ok(pb::ListPendingResponse { more, next_start: next.map(response::id), entries, ..Default::default() })
    }
}

impl Call for pb::ListGroupsRequest {
    query_call!("list_groups", pb::ListGroupsResponse);

    fn command(self, _: &Limits) -> Result<Command> {
        let after = name_in_token(&self.page_token)?.map(GroupName::new).transpose();
        let query = Query::Groups {
            stream: stream(&self.stream)?,
            after: after.map_err(|_| foreign_token())?,
            count: count("page_size", self.page_size, PAGE_DEFAULT)?,
        };
        Ok(query.into())
    }

    fn response(_: &Command, reply: Reply, _: &mut Payloads) -> Result<pb::ListGroupsResponse> {
        let Reply::Answer(Answer::Groups { groups, more }) = reply else { return Err(ApiError::mismatched()) };
        let next_page_token = if more { groups.last().map(|last| token_after(last.group.as_str())) } else { None };
        let groups = groups.into_iter().map(|info| pb::GroupInfo {
            group: info.group.to_string(),
            consumers: info.consumers,
            pending: info.pending,
            last_delivered_id: Some(response::id(info.last_delivered_id)),
            entries_read: info.entries_read,
            lag: info.lag,
            released: info.released,
        });
        let groups = groups.collect();
        let next_page_token = next_page_token.unwrap_or_default();
        Ok(pb::ListGroupsResponse { groups, next_page_token, ..Default::default() })
    }
}

impl Call for pb::ListConsumersRequest {
    query_call!("list_consumers", pb::ListConsumersResponse);

    fn command(self, _: &Limits) -> Result<Command> {
        let after = name_in_token(&self.page_token)?.map(ConsumerName::new).transpose();
        let query = Query::Consumers {
            stream: stream(&self.stream)?,
            group: group(&self.group)?,
            after: after.map_err(|_| foreign_token())?,
            count: count("page_size", self.page_size, PAGE_DEFAULT)?,
        };
        Ok(query.into())
    }

    fn response(_: &Command, reply: Reply, _: &mut Payloads) -> Result<pb::ListConsumersResponse> {
        let Reply::Answer(Answer::Consumers { consumers, more }) = reply else {
            return Err(ApiError::mismatched());
        };
        let next_page_token =
            if more { consumers.last().map(|last| token_after(last.consumer.as_str())) } else { None };
        let consumers = consumers.into_iter().map(|info| pb::ConsumerInfo {
            consumer: info.consumer.to_string(),
            pending: info.pending,
            idle_ms: info.idle_ms,
            inactive_ms: info.inactive_ms,
        });
        let consumers = consumers.collect();
        let next_page_token = next_page_token.unwrap_or_default();
        Ok(pb::ListConsumersResponse { consumers, next_page_token, ..Default::default() })
    }
}

impl Api {
    /// ReadGroup, which may wait for the first entry. The response has a receipt only if entries were delivered.
    async fn deliver(&self, caller: &Caller, request: Bytes) -> RpcResult<Encoded> {
        let arrived = Instant::now();
        let mut request = decode::<pb::ReadGroupRequest>(request)?;
        let Envelope { request: identity, wait, .. } = request.take_envelope();
        let deadline = arrived + parse::wait(wait)?;
        let identity = parse::request_id(identity, caller.user_id())?;
        let command = request.command(&self.service.limits)?;
        let caller = &*self.permit(caller, &command).await?;
        self.permit_session(caller, session_of(identity)).await?;
        let Command::ReadGroup(read) = &command else { return Err(ApiError::mismatched().into()) };
        let cancel = async { drop(credentials::revoked(&self.service, caller).await) };
        let delivered = self
            .service
            .execute_waiting(identity, caller, &read.clone().into(), Blocking::until(deadline, cancel))
            .await;
        let Some(mut committed) = delivered.map_err(|error| self.failed(caller, error))? else {
            self.still_permits(caller, &command)?;
            let empty = |read: &GroupRead| pb::StreamDelivery { stream: read.stream.to_string(), entries: Vec::new() };
            let streams = read.streams.iter().map(empty).collect();
            return self.executed(None, |header| {
                Ok(pb::ReadGroupResponse { header: Some(header), streams, ..Default::default() }.encode_to_vec())
            });
        };
        let receipt = Some(response::receipt(&mut committed, identity));
        let reply = committed.outcome.map_err(ApiError::from)?;
        let is_empty = matches!(&reply, Reply::Delivered(delivered) if delivered.is_empty());
        let receipt = if is_empty { None } else { receipt };
        let mut response = pb::ReadGroupRequest::response(&command, reply, &mut Payloads::new(committed.entries))?;
        self.add_tokens(read, committed.log_index, Instant::now() + TOKEN_WAIT, &mut response).await;
        self.executed(receipt, |header| {
            Ok(pb::ReadGroupResponse { header: Some(header), receipt, ..response }.encode_to_vec())
        })
    }

    /// Completes the response to the read at `log_index` from the state. The format of its reply has tokens only for new entries of
    /// a group with a policy. The entries are delivered, so they are also returned if this node has not applied the read at `deadline`.
    pub(super) async fn add_tokens(
        &self,
        read: &ReadGroup,
        log_index: u64,
        deadline: Instant,
        response: &mut pb::ReadGroupResponse,
    ) {
        if read.no_ack || response.streams.iter().flat_map(|stream| &stream.entries).all(|entry| entry.token != 0) {
            return;
        }
        let node = self.service.node();
        if node.applied_index() < log_index {
            let applied = tokio::time::timeout_at(deadline, self.service.barrier(Freshness::Linearizable));
            let Ok(Ok(())) = Box::pin(applied).await else { return };
        }
        for (GroupRead { stream, .. }, delivery) in read.streams.iter().zip(&mut response.streams) {
            node.with_deliveries((stream, &read.group, &read.consumer), |_, find| {
                for delivered in delivery.entries.iter_mut().filter(|delivered| delivered.token == 0) {
                    let found = delivered.entry.as_ref().and_then(|entry| find(parse::id(entry.id?)));
                    // Another count belongs to a later delivery.
                    if let Some((token, count)) =
                        found.filter(|(_, count)| [0, *count].contains(&delivered.delivery_count))
                    {
                        (delivered.token, delivered.delivery_count) = (public_token(Some(token)), count);
                    }
                }
            });
        }
    }
}
