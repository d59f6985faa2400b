//! Sends snapshots.

use std::io;
use std::pin::pin;
use std::sync::Arc;

use futures::{Stream, StreamExt};
use millstream_node_types::wire::{log_id_to_pb, stored_membership_to_pb, vote_from_pb, vote_to_pb};
use millstream_node_types::{SnapshotMeta, Vote};
use millstream_node_world::{OnAnswer, OnRequest, RpcKind, World};
use millstream_proto::internal::v1 as pb;
use millstream_proto::internal::v1::install_snapshot_request::Part;
use millstream_proto::internal::v1::install_snapshot_response::Progress;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Streaming;

use super::error::PeerError;
use super::link::{Lane, Link};
use super::options::NetworkOptions;
use super::peers::{Peers, Target};
use super::receive_snapshot::CHUNK_BYTES_MAX;
use super::snapshot::{SnapshotBytes, SnapshotSource};

/// Messages that are prepared before the connection takes them.
const AHEAD: usize = 2;

/// Sends a snapshot, starting where an earlier attempt broke off, and waits until it is installed. Returns the peer's vote.
/// Dropping the future ends the transfer. Only silence of the peer is limited, not the total time.
pub(super) async fn send_snapshot(
    peers: &Peers,
    target: &Target,
    vote: Vote,
    meta: SnapshotMeta,
    source: Box<dyn SnapshotSource>,
) -> Result<Vote, PeerError> {
    // An error here must not stop this node: if the disk has no space for the copy, it still leads and tries again later.
    let bytes: Arc<dyn SnapshotBytes> = Arc::from(source.spool().await.map_err(|error| cannot_read(target, error))?);
    let header = header(peers.context.envelope(target.id), Some(&vote), &meta, &*bytes);

    let link = peers.link(target, Lane::Snapshot)?;
    let mut client = link.client();
    let (parts, requests) = mpsc::channel(AHEAD);
    // The channel is empty, so this cannot fail.
    let _ = parts.try_send(pb::InstallSnapshotRequest { part: Some(Part::Header(header)) });
    let deadline = peers.options.snapshot_idle_timeout;
    let answers = match tokio::time::timeout(deadline, client.install_snapshot(ReceiverStream::new(requests))).await {
        Ok(answers) => answers.map_err(|status| peers.failed(target, Lane::Snapshot, &link, &status))?.into_inner(),
        Err(_) => {
            peers.discard(target, Lane::Snapshot, &link);
            return Err(peers.silent(target, deadline));
        }
    };
    let mut answers = Answers { peers, target, link: &link, answers };
    let from = match answers.next().await? {
        Progress::Received(received) if received <= bytes.len() => received,
        Progress::Received(received) => {
            return Err(PeerError::Other(format!(
                "the peer reports {received} bytes of a snapshot of {}",
                bytes.len()
            )));
        }
        Progress::Vote(vote) => return Ok(vote_from_pb(vote)?),
        Progress::Installing(_) => return answers.vote().await,
    };
    if 0 < from {
        peers.world.probe.mark("snapshot_resumed");
        tracing::info!(peer = target.id, from, "a snapshot transfer continues where it was interrupted");
    }

    let sending = send_parts(peers, target, bytes, from, parts);
    let installed = answers.vote();
    tokio::pin!(sending, installed);
    // The peer may refuse before everything is sent. When everything is sent, its installation continues.
    tokio::select! {
        biased;
        vote = &mut installed => vote,
        sent = &mut sending => match sent {
            Ok(()) => {
                peers.world.probe.mark("snapshot_sent");
                installed.await
            }
            Err(error) => {
                peers.discard(target, Lane::Snapshot, &link);
                Err(error)
            }
        }
    }
}

pub(super) fn header(
    envelope: pb::Envelope,
    vote: Option<&Vote>,
    meta: &SnapshotMeta,
    bytes: &dyn SnapshotBytes,
) -> pb::SnapshotHeader {
    pb::SnapshotHeader {
        envelope: Some(envelope),
        vote: vote.map(vote_to_pb),
        last_log_id: meta.last_log_id.as_ref().map(log_id_to_pb),
        membership: Some(stored_membership_to_pb(&meta.last_membership)),
        snapshot_id: bytes.id(),
        length: bytes.len(),
    }
}

/// The progress messages of the peer.
struct Answers<'a> {
    peers: &'a Peers,
    target: &'a Target,
    link: &'a Arc<Link>,
    answers: Streaming<pb::InstallSnapshotResponse>,
}

impl Answers<'_> {
    async fn next(&mut self) -> Result<Progress, PeerError> {
        let Self { peers, target, link, answers } = self;
        let deadline = peers.options.snapshot_idle_timeout;
        let answer = match tokio::time::timeout(deadline, answers.message()).await {
            Ok(Ok(Some(answer))) => answer,
            Ok(Ok(None)) => return Err(PeerError::Other("the answers to a snapshot ended without a result".into())),
            Ok(Err(status)) => return Err(peers.failed(target, Lane::Snapshot, link, &status)),
            Err(_) => {
                peers.discard(target, Lane::Snapshot, link);
                return Err(peers.silent(target, deadline));
            }
        };
        match peers.world.rpc.answer(RpcKind::SnapshotPart, target.id) {
            OnAnswer::Pass => {}
            OnAnswer::Delay(delay) => tokio::time::sleep(delay).await,
            OnAnswer::Drop => {
                tokio::time::sleep(deadline).await;
                peers.discard(target, Lane::Snapshot, link);
                return Err(peers.silent(target, deadline));
            }
        }
        peers.check_answer(target, Lane::Snapshot, link, answer.envelope.as_ref())?;
        answer.progress.ok_or_else(|| PeerError::Other("an answer without content".into()))
    }

    /// Waits until the snapshot is installed.
    async fn vote(&mut self) -> Result<Vote, PeerError> {
        loop {
            if let Progress::Vote(vote) = self.next().await? {
                return Ok(vote_from_pb(vote)?);
            }
        }
    }
}

/// Sends the chunks as fast as the connection takes them. Timeouts are detected by the reader of the answers.
async fn send_parts(
    peers: &Peers,
    target: &Target,
    bytes: Arc<dyn SnapshotBytes>,
    from: u64,
    parts: mpsc::Sender<pb::InstallSnapshotRequest>,
) -> Result<(), PeerError> {
    let send = async |part| {
        if parts.send(pb::InstallSnapshotRequest { part: Some(part) }).await.is_err() {
            // gRPC has dropped the requests. The answers will contain the reason.
            std::future::pending::<()>().await;
        }
    };
    let mut chunks = pin!(chunks(&peers.world, &bytes, from, &peers.options));
    while let Some(chunk) = chunks.next().await {
        let chunk = chunk.map_err(|error| cannot_read(target, error))?;
        match peers.world.rpc.request(RpcKind::SnapshotPart, target.id) {
            OnRequest::Pass => {}
            // Later chunks cannot be sent without this one, so the transfer ends.
            OnRequest::Drop => std::future::pending::<()>().await,
            OnRequest::Delay(delay) => tokio::time::sleep(delay).await,
            OnRequest::Duplicate(delay) => {
                send(Part::Chunk(chunk.clone())).await;
                tokio::time::sleep(delay).await;
            }
        }
        send(Part::Chunk(chunk)).await;
    }
    send(Part::End(pb::SnapshotEnd { length: bytes.len() })).await;
    Ok(())
}

/// Reads the chunks from offset `from` on. Ends after the first error.
pub(super) fn chunks(
    world: &World,
    bytes: &Arc<dyn SnapshotBytes>,
    from: u64,
    options: &NetworkOptions,
) -> impl Stream<Item = io::Result<pb::SnapshotChunk>> + Send + use<> {
    let world = world.clone();
    let bytes = bytes.clone();
    let end = bytes.len();
    let chunk_bytes = options.snapshot_chunk_bytes.clamp(1, CHUNK_BYTES_MAX) as u64;
    futures::stream::unfold(from, move |offset| {
        let world = world.clone();
        let bytes = bytes.clone();
        let length = chunk_bytes.min(end.saturating_sub(offset));
        async move {
            if length == 0 {
                return None;
            }
            let read = move || {
                let mut data = vec![0; length as usize];
                bytes.read_at(offset, &mut data)?;
                Ok(pb::SnapshotChunk { offset, crc32c: crc32c::crc32c(&data), data: data.into() })
            };
            let chunk = world.blocking(read).await;
            let next = if chunk.is_ok() { offset + length } else { end };
            Some((chunk, next))
        }
    })
}

fn cannot_read(target: &Target, error: io::Error) -> PeerError {
    tracing::warn!(peer = target.id, %error, "cannot read the snapshot to send");
    PeerError::Other(format!("cannot read the snapshot to send: {error}"))
}
