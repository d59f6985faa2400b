//! `millstream.admin.v1.ClusterService`. Every node reports its own status and makes its own backups; the leader changes the
//! members.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::future::ready;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::StreamExt;
use millstream_node_access::Caller;
use millstream_node_admin::Admin;
use millstream_node_network::{MemberChange, MembersChanged, VOTERS_WAIT_MAX};
use millstream_node_service::audit::{Action, Effect};
use millstream_node_service::{AcceptableProblem, Error, HoldKind, LocalNode, Role, Status as NodeStatus, Unavailable};
use millstream_node_transport::grpc::Handler;
use millstream_node_world::spawn;
use millstream_proto::admin::v1 as pb;
use millstream_proto::admin::v1::backup_response::Part;
use prost::Message;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status};

use super::call::{Api, Encoded, RpcResult, Rpcs};
use super::codec::{self, decode};
use super::credentials;
use super::errors::ApiError;
use super::parse;

/// Bytes of a backup in one message.
const BACKUP_CHUNK_BYTES: usize = 512 << 10;
/// Messages of a backup that wait for the connection.
const BACKUP_AHEAD: usize = 2;
/// How often a client hears from a node that has no bytes for it yet.
const BACKUP_NOTICE: Duration = Duration::from_secs(1);
/// How long a client may take nothing of a backup.
const BACKUP_IDLE: Duration = Duration::from_secs(30);
/// Ids in one call.
const NODES_MAX: usize = 100;

/// The unary RPCs. The generated server cannot be used, because its status lacks the fields of [`pb::StatusExtension`].
pub(super) const RPCS: Rpcs = &[
    ("GetStatus", |api, caller, request| Box::pin(api.get_status(caller, request))),
    ("AddLearner", |api, caller, request| Box::pin(api.add_learner(caller, request))),
    ("ChangeVoters", |api, caller, request| Box::pin(api.change_voters(caller, request))),
    ("TransferLeader", |api, caller, request| Box::pin(api.transfer_leader(caller, request))),
    ("AcceptProblem", |api, caller, request| Box::pin(api.accept_problem(caller, request))),
    ("FinishUpgrade", |api, caller, request| Box::pin(api.finish_upgrade(caller, request))),
    ("FinalizeDeletions", |api, caller, request| Box::pin(api.finalize_deletions(caller, request))),
    ("GetDeletions", |api, caller, request| Box::pin(api.get_deletions(caller, request))),
];

/// The path of the streaming RPC, whose handler is [`backups`].
pub(super) const BACKUP: &str = "/millstream.admin.v1.ClusterService/Backup";

impl Api {
    async fn get_status(&self, caller: &Caller, request: Bytes) -> RpcResult<Encoded> {
        let pb::GetStatusRequest {} = decode(request)?;
        let (status, mut extension) = status(self.service.node());
        if !status.nodes_without_room.is_empty()
            && let Some(facts) = extension.health_facts.first_mut()
        {
            for (stream, bytes) in self.admin.largest_streams(caller).await {
                let mut size = pb::StreamSize::default();
                size.stream = millstream_text::escape::bytes_as_text(stream.as_bytes());
                size.db = stream.db().into();
                size.bytes = bytes;
                facts.largest_streams.push(size);
            }
        }
        if let Some(facts) = extension.health_facts.first_mut().filter(|facts| facts.leader_id == facts.node_id) {
            facts.group_problems = self.admin.group_warnings(caller).await;
        }
        // Protobuf reads two messages in a row as one with the fields of both.
        Ok(Response::new([status.encode_to_vec(), extension.encode_to_vec()].concat()))
    }

    async fn add_learner(&self, caller: &Caller, request: Bytes) -> RpcResult<Encoded> {
        let pb::AddLearnerRequest { node_id, peer_address } = decode(request)?;
        let node_id = self::node_id("node_id", node_id)?;
        let is_address = matches!(peer_address.rsplit_once(':'), Some((host, port))
            if !host.is_empty() && port.parse::<u16>().is_ok() && http::uri::Authority::try_from(&*peer_address).is_ok());
        if !is_address {
            return Err(ApiError::invalid("peer_address", "expected host:port").into());
        }
        let limit = millstream_streams::limits::ADDRESS_BYTES_MAX;
        if limit < peer_address.len() {
            return Err(ApiError::too_large("peer_address", limit as u64, "bytes").into());
        }
        let change = MemberChange::AddLearner { node_id, peer_address };
        let members = self.change_members(caller, "AddLearner", change).await?.members;
        self.executed(None, |_| Ok(pb::AddLearnerResponse { members }.encode_to_vec()))
    }

    async fn change_voters(&self, caller: &Caller, request: Bytes) -> RpcResult<Encoded> {
        let pb::ChangeVotersRequest { add_node_ids, remove_node_ids, wait } = decode(request)?;
        let add = node_ids("add_node_ids", &add_node_ids)?;
        let remove = node_ids("remove_node_ids", &remove_node_ids)?;
        if add.is_empty() && remove.is_empty() {
            return Err(ApiError::invalid("add_node_ids", "no node is to be added or removed").into());
        }
        let wait = parse::wait(wait)?;
        if VOTERS_WAIT_MAX < wait {
            return Err(ApiError::too_large("wait", VOTERS_WAIT_MAX.as_secs(), "seconds").into());
        }
        let change = MemberChange::ChangeVoters { add, remove, wait };
        let members = self.change_members(caller, "ChangeVoters", change).await?.members;
        self.executed(None, |_| Ok(pb::ChangeVotersResponse { members }.encode_to_vec()))
    }

    async fn transfer_leader(&self, caller: &Caller, request: Bytes) -> RpcResult<Encoded> {
        let pb::TransferLeaderRequest { node_id } = decode(request)?;
        let change = MemberChange::TransferLeader { node_id: self::node_id("node_id", node_id)? };
        let term = self.change_members(caller, "TransferLeader", change).await?.term;
        // The response names no leader, because this node may still follow the former one.
        Ok(Response::new(pb::TransferLeaderResponse { term }.encode_to_vec()))
    }

    async fn accept_problem(&self, caller: &Caller, request: Bytes) -> RpcResult<Encoded> {
        let problem = match decode::<pb::AcceptProblemRequest>(request)?.problem() {
            pb::AcceptableProblem::FewerVoters => AcceptableProblem::FewerVoters,
            pb::AcceptableProblem::NoArchive => AcceptableProblem::NoArchive,
            pb::AcceptableProblem::EmptyStart => AcceptableProblem::EmptyStart,
            pb::AcceptableProblem::NewAddress => AcceptableProblem::NewAddress,
            pb::AcceptableProblem::BothSites => AcceptableProblem::BothSites,
            _ => return Err(ApiError::invalid("problem", "is not known").into()),
        };
        let (admin, caller) = (self.admin.clone(), caller.clone());
        // In a task, so that it gets its audit record also if the client leaves.
        let accepted = spawn(async move { admin.accept_problem(&caller, problem).await }).await;
        let mut response = pb::AcceptProblemResponse::default();
        response.accepted = accepted.unwrap_or(Err(Error::from(Unavailable::Stopped))).map_err(ApiError::from)?;
        Ok(Response::new(response.encode_to_vec()))
    }

    async fn finish_upgrade(&self, caller: &Caller, request: Bytes) -> RpcResult<Encoded> {
        decode::<pb::FinishUpgradeRequest>(request)?;
        let (admin, caller) = (self.admin.clone(), caller.clone());
        // In a task, so that it gets its audit record also if the client leaves.
        let changed = spawn(async move { admin.finish_upgrade(&caller).await }).await;
        let mut response = pb::FinishUpgradeResponse::default();
        response.changed = changed.unwrap_or(Err(Error::from(Unavailable::Stopped))).map_err(ApiError::from)?;
        Ok(Response::new(response.encode_to_vec()))
    }

    async fn change_members(
        &self,
        caller: &Caller,
        rpc: &str,
        change: MemberChange,
    ) -> Result<MembersChanged, ApiError> {
        let action = super::credentials::permission_of(caller, &format!("/millstream.admin.v1.ClusterService/{rpc}"))?;
        self.admin.change_members(caller, action, &change).await
    }
}

/// The handler of [`BACKUP`].
pub(super) fn backups(admin: Admin) -> Handler {
    Arc::new(move |request, _| {
        let admin = admin.clone();
        let backup = tower::service_fn(move |request: Request<Bytes>| {
            ready(credentials::of(&request).and_then(|caller| {
                admin.service.records().audit(
                    &caller,
                    Action::administrative("cluster|backup", ""),
                    Effect::Done(None),
                );
                let pb::BackupRequest { without_offloaded } = decode(request.into_inner())?;
                let parts = begin_backup(admin.clone(), caller, !without_offloaded);
                Ok(Response::new(parts.map(|part| part.map(|part| part.encode_to_vec()))))
            }))
        });
        Box::pin(async move { Ok::<_, Infallible>(codec::server().server_streaming(backup, request).await) })
    })
}

fn begin_backup(
    admin: Admin,
    caller: Caller,
    with_offloaded: bool,
) -> ReceiverStream<Result<pb::BackupResponse, Status>> {
    let (parts, sent) = mpsc::channel(BACKUP_AHEAD);
    spawn(async move {
        let sending = send_backup(&admin, with_offloaded, &parts);
        if let Err(failure) = credentials::until_revoked(&admin.service, &caller, sending).await {
            // The client may be gone.
            let _ = parts.send(Err(failure.into())).await;
        }
    });
    ReceiverStream::new(sent)
}

/// Sends a backup until it is complete or the client stops reading.
async fn send_backup(
    admin: &Admin,
    with_offloaded: bool,
    parts: &mpsc::Sender<Result<pb::BackupResponse, Status>>,
) -> Result<(), ApiError> {
    let send = async |part| {
        let sending = parts.send(Ok(pb::BackupResponse { part: Some(part) }));
        matches!(tokio::time::timeout(BACKUP_IDLE, sending).await, Ok(Ok(())))
    };
    let preparing = admin.backup(with_offloaded);
    tokio::pin!(preparing);
    let mut backup = loop {
        tokio::select! {
            biased;
            backup = &mut preparing => break backup?,
            () = tokio::time::sleep(BACKUP_NOTICE) => if !send(Part::Preparing(true)).await { return Ok(()) },
        }
    };
    let cluster_id = backup.cluster_id.to_string();
    let log_index = backup.log_index;
    let length = backup.length;
    if !send(Part::Header(pb::BackupHeader { cluster_id, log_index, length, needs_segments: backup.needs_segments }))
        .await
    {
        return Ok(());
    }
    let mut offset = 0;
    let chunk = |offset, data: Bytes| Part::Chunk(pb::BackupChunk { offset, crc32c: crc32c::crc32c(&data), data });
    loop {
        let reading = backup.next();
        tokio::pin!(reading);
        let read = loop {
            tokio::select! {
                biased;
                read = &mut reading => break read?,
                () = tokio::time::sleep(BACKUP_NOTICE) => if !send(chunk(offset, Bytes::new())).await { return Ok(()) },
            }
        };
        let Some(bytes) = read else { break };
        for data in bytes.chunks(BACKUP_CHUNK_BYTES) {
            if !send(chunk(offset, bytes.slice_ref(data))).await {
                return Ok(());
            }
            offset += data.len() as u64;
        }
    }
    send(Part::End(pb::BackupEnd { length })).await;
    Ok(())
}

fn node_id(field: &str, node_id: u64) -> Result<u64, ApiError> {
    if node_id == 0 { Err(ApiError::invalid(field, "a node's id is at least 1")) } else { Ok(node_id) }
}

fn node_ids(field: &str, ids: &[u64]) -> Result<BTreeSet<u64>, ApiError> {
    if NODES_MAX < ids.len() {
        return Err(ApiError::too_large(field, NODES_MAX as u64, "nodes"));
    }
    ids.iter().map(|id| node_id(field, *id)).collect()
}

fn status(node: LocalNode<'_>) -> (pb::GetStatusResponse, pb::StatusExtension) {
    let status = node.status();
    let health_facts = node.health().facts(&status);
    let NodeStatus {
        cluster_id,
        node_id,
        role,
        leader_id,
        term,
        last_log_index,
        committed_index,
        applied_index,
        checkpoint_index,
        durable_index,
        first_log_index,
        log_counts,
        nodes_without_room,
        state_digest,
        members,
        voter_sets: _,
        comparison,
        scrub,
        removed,
        feature_level,
        store_format: _,
        snapshot_missing_bytes: _,
        redis_address,
        members_of_other_clusters,
        engine,
        clock_offset_ms,
        cluster_time_offset_ms,
        archive,
        hold,
    } = status;
    let role = match role {
        Role::Leader => pb::NodeRole::Leader,
        Role::Follower => pb::NodeRole::Follower,
        Role::Candidate => pb::NodeRole::Candidate,
        Role::Learner => pb::NodeRole::Learner,
        Role::LeaderWithoutQuorum => pb::NodeRole::LeaderWithoutQuorum,
    };
    let status = pb::GetStatusResponse {
        cluster_id: cluster_id.to_string(),
        node_id,
        role: role.into(),
        leader_id: leader_id.unwrap_or(0),
        term,
        last_log_index,
        committed_index,
        applied_index,
        checkpoint_index,
        state_digest: format!("{state_digest:032x}"),
        members: members.into_iter().map(Into::into).collect(),
        version: env!("CARGO_PKG_VERSION").to_owned(),
        durable_index,
        first_log_index,
        log_syncs: log_counts.syncs,
        log_entries_synced: log_counts.entries,
        nodes_without_room,
        states_equal_index: comparison.equal_index,
        states_disputed: comparison.disputed.unwrap_or_default(),
        scrub_rounds: scrub.rounds,
        scrub_last_round_ms: scrub.last_round_ms.unwrap_or(0),
        removed,
        feature_level,
    };
    let mut extension = pb::StatusExtension::default();
    extension.members_of_other_clusters = members_of_other_clusters;
    extension.redis_address = redis_address.unwrap_or_default();
    extension.engine = engine.name().to_owned();
    extension.clock_offset_ms = Some(clock_offset_ms);
    extension.cluster_time_offset_ms = Some(cluster_time_offset_ms);
    extension.archive_lag_ms = archive.as_ref().map(|archive| archive.lag.as_millis() as u64);
    extension.archive_problems = node.health().archive_problems();
    extension.health_facts = health_facts;
    extension.hold = hold.map_or("", HoldKind::name).to_owned();
    extension.unoptimised = millstream_node_config::IS_UNOPTIMISED;
    (status, extension)
}
