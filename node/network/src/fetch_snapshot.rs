//! Fetches a snapshot from a peer: a node that has lost its state does this before it takes part in the cluster again.

use std::pin::pin;
use std::sync::Arc;

use futures::StreamExt;
use millstream_node_types::wire::snapshot_meta_from_pb;
use millstream_node_types::{NodeId, SnapshotMeta};
use millstream_node_world::{World, spawn};
use millstream_proto::internal::v1 as pb;
use millstream_proto::internal::v1::fetch_snapshot_response::Part;
use tokio::sync::mpsc;
use tokio::time::Instant;
use tonic::Status;

use super::calls::RaftCalls;
use super::error::PeerError;
use super::link::Lane;
use super::options::NetworkOptions;
use super::peers::{Peers, Target};
use super::receive_snapshot::{cannot_store, check_end, take};
use super::send_snapshot::{chunks, header};
use super::snapshot::{SnapshotBytes, SnapshotSink};

/// Makes a snapshot and sends its parts, starting with the first byte that the caller does not have. If the caller
/// disconnects, the snapshot is still completed, for the next attempt.
pub(super) async fn serve(
    world: &World,
    calls: &Arc<dyn RaftCalls>,
    envelope: pb::Envelope,
    request: pb::FetchSnapshotRequest,
    options: &NetworkOptions,
    parts: mpsc::Sender<Result<Part, Status>>,
) {
    let idle_timeout = options.snapshot_idle_timeout;
    let send = async |part| matches!(tokio::time::timeout(idle_timeout, parts.send(part)).await, Ok(Ok(())));
    let source = calls.clone();
    let wanted = request.snapshot_id;
    let mut making = spawn(async move { source.newest_snapshot(wanted).await });
    let made = loop {
        tokio::select! {
            biased;
            made = &mut making => break made,
            () = tokio::time::sleep(idle_timeout / 4) => {
                if !send(Ok(Part::Preparing(calls.snapshot_progress()))).await {
                    return;
                }
            }
        }
    };
    let (meta, bytes) = match made {
        Ok(Ok(snapshot)) => snapshot,
        Ok(Err(problem)) => {
            send(Err(Status::aborted(problem))).await;
            return;
        }
        Err(_) => {
            send(Err(Status::aborted("the snapshot could not be made"))).await;
            return;
        }
    };
    let bytes: Arc<dyn SnapshotBytes> = Arc::from(bytes);
    if !send(Ok(Part::Header(header(envelope, None, &meta, &*bytes)))).await {
        return;
    }
    let length = bytes.len();
    let same = request.snapshot_id == bytes.id() && request.received <= length;
    let from = if same { request.received } else { 0 };
    let mut chunks = pin!(chunks(world, &bytes, from, options));
    while let Some(chunk) = chunks.next().await {
        let failed = chunk.is_err();
        let part = chunk.map(Part::Chunk);
        let part = part.map_err(|error| Status::aborted(format!("cannot read the snapshot to send: {error}")));
        if !send(part).await || failed {
            return;
        }
    }
    send(Ok(Part::End(pb::SnapshotEnd { length }))).await;
}

impl Peers {
    /// Fetches the newest snapshot of a peer. `had` is the id and the number of received bytes of an interrupted
    /// attempt. `sink` is called with the id and the length of the snapshot, and returns where to write it;
    /// [`SnapshotSink::received`] says how much of it an earlier attempt has left. Returns what the snapshot covers.
    pub async fn fetch_snapshot(
        &self,
        to: NodeId,
        address: &str,
        had: Option<(u64, u64)>,
        sink: impl FnOnce(u64, u64) -> std::io::Result<Box<dyn SnapshotSink>>,
    ) -> Result<(SnapshotMeta, Box<dyn SnapshotSink>), PeerError> {
        let target = Target { id: to, address: address.to_owned() };
        let (snapshot_id, received) = had.unwrap_or_default();
        let request = pb::FetchSnapshotRequest { envelope: Some(self.context.envelope(to)), snapshot_id, received };
        let link = self.link(&target, Lane::Snapshot)?;
        let mut client = link.client();
        // The peer may have to write a checkpoint and copy it first. It reports its progress meanwhile.
        let deadline = self.options.snapshot_idle_timeout;
        let mut parts = match tokio::time::timeout(deadline, client.fetch_snapshot(request)).await {
            Ok(parts) => parts.map_err(|status| self.failed(&target, Lane::Snapshot, &link, &status))?.into_inner(),
            Err(_) => return Err(self.silent(&target, deadline)),
        };
        let mut next = async || {
            let part = match tokio::time::timeout(deadline, parts.message()).await {
                Ok(Ok(Some(part))) => part,
                Ok(Ok(None)) => return Err(PeerError::Other("a snapshot without its end".into())),
                Ok(Err(status)) => return Err(self.failed(&target, Lane::Snapshot, &link, &status)),
                Err(_) => {
                    self.discard(&target, Lane::Snapshot, &link);
                    return Err(self.silent(&target, deadline));
                }
            };
            self.check_answer(&target, Lane::Snapshot, &link, part.envelope.as_ref())?;
            part.part.ok_or_else(|| PeerError::Other("a snapshot message without content".into()))
        };

        let stall_timeout = self.options.snapshot_stall_timeout;
        let mut copied = None;
        let mut since = Instant::now();
        let header = loop {
            match next().await? {
                Part::Preparing(now) if copied != Some(now) => (copied, since) = (Some(now), Instant::now()),
                Part::Preparing(_) if since.elapsed() < stall_timeout => {}
                Part::Preparing(copied) => {
                    return Err(PeerError::Other(format!(
                        "node {to} has made no progress with its snapshot for {stall_timeout:?}, after \
                         {copied} bytes"
                    )));
                }
                Part::Header(header) => break header,
                Part::Chunk(_) | Part::End(_) => {
                    return Err(PeerError::Other("a snapshot must begin with its header".into()));
                }
            }
        };
        let meta = snapshot_meta_from_pb(header.last_log_id, header.membership)?;
        let refused = |status: Status| PeerError::Other(status.message().to_owned());
        let mut sink = sink(header.snapshot_id, header.length).map_err(cannot_store).map_err(refused)?;
        let mut received = sink.received();
        loop {
            match next().await? {
                Part::Header(_) | Part::Preparing(_) => {
                    return Err(PeerError::Other("a snapshot must have one header".into()));
                }
                Part::Chunk(chunk) => {
                    sink = take(&self.world, sink, chunk, &mut received, header.length).await.map_err(refused)?;
                }
                Part::End(end) => {
                    check_end(&end, received, header.length).map_err(refused)?;
                    return Ok((meta, sink));
                }
            }
        }
    }
}
