//! The calls of `millstream.admin.v1.ClusterService` that make deletions final.

use bytes::Bytes;
use millstream_node_access::Caller;
use millstream_node_admin::Deletions;
use millstream_node_service::{Error, Unavailable};
use millstream_node_world::spawn;
use millstream_proto::admin::v1 as pb;
use millstream_streams::{CopyKind, StreamName};
use prost::Message;
use tonic::Response;

use super::call::{Api, Encoded, RpcResult};
use super::codec::decode;
use super::errors::ApiError;

/// The streams with copies that a response names.
const STREAMS_MAX: usize = 1_000;

impl Api {
    pub(super) async fn finalize_deletions(&self, caller: &Caller, request: Bytes) -> RpcResult<Encoded> {
        decode::<pb::FinalizeDeletionsRequest>(request)?;
        let (admin, caller) = (self.admin.clone(), caller.clone());
        // In a task, so that it gets its audit record also if the client leaves.
        let finalized = spawn(async move { admin.finalize_deletions(&caller).await }).await;
        let mut response = pb::FinalizeDeletionsResponse::default();
        response.log_index = finalized.unwrap_or(Err(Error::from(Unavailable::Stopped))).map_err(ApiError::from)?;
        Ok(Response::new(response.encode_to_vec()))
    }

    pub(super) async fn get_deletions(&self, caller: &Caller, request: Bytes) -> RpcResult<Encoded> {
        decode::<pb::GetDeletionsRequest>(request)?;
        let deletions = self.admin.deletions(caller).await.map_err(ApiError::from)?;
        Ok(Response::new(deletions.map(message).unwrap_or_default().encode_to_vec()))
    }
}

fn message(deletions: Deletions) -> pb::GetDeletionsResponse {
    let Deletions { finalization, unfinished, archive_final_ms, copies, hidden_copies } = deletions;
    let mut response = pb::GetDeletionsResponse::default();
    (response.log_index, response.unix_ms) = (finalization.log_index, finalization.unix_ms);
    response.unfinished_nodes = unfinished;
    response.archive_final_unix_ms = archive_final_ms.unwrap_or(0);
    response.streams_with_copies_count = copies.len() as u64 + hidden_copies;
    response.streams_with_copies = copies.into_iter().take(STREAMS_MAX).map(stream_message).collect();
    response
}

fn stream_message((kind, stream): (CopyKind, StreamName)) -> pb::StreamWithCopies {
    let mut message = pb::StreamWithCopies::default();
    message.stream = stream.to_string();
    message.kind = match kind {
        CopyKind::DeadLetters => "dead_letters",
        CopyKind::Scheduled => "scheduled",
        CopyKind::Pending => "pending",
    }
    .to_owned();
    message
}
