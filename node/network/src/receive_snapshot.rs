//! Receives snapshots.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use millstream_node_types::wire::vote_to_pb;
use millstream_node_world::World;
use millstream_proto::internal::v1 as pb;
use millstream_proto::internal::v1::install_snapshot_request::Part;
use millstream_proto::internal::v1::install_snapshot_response::Progress;
use tokio::sync::mpsc;
use tokio::time::Instant;
use tonic::{Status, Streaming};

use super::calls::RaftCalls;
use super::snapshot::{Reception, SnapshotOffer, SnapshotSink};

/// Largest chunk of a snapshot, in bytes: 1 MiB.
pub(super) const CHUNK_BYTES_MAX: usize = 1 << 20;
/// The sender gets a progress message at least once per this many bytes: 4 MiB.
const PROGRESS_BYTES: u64 = 4 << 20;

/// The messages to the sender.
pub(super) type Answers = mpsc::Sender<Result<Progress, Status>>;

/// A snapshot that is being received.
pub(super) struct Receiver {
    parts: Streaming<pb::InstallSnapshotRequest>,
    idle_timeout: Duration,
}

impl Receiver {
    pub(super) fn new(parts: Streaming<pb::InstallSnapshotRequest>, idle_timeout: Duration) -> Self {
        Self { parts, idle_timeout }
    }

    pub(super) async fn header(&mut self) -> Result<pb::SnapshotHeader, Status> {
        match self.part().await? {
            Part::Header(header) => Ok(header),
            Part::Chunk(_) | Part::End(_) => Err(Status::invalid_argument("a snapshot must begin with its header")),
        }
    }

    /// Receives and installs the offered snapshot, and reports progress to the sender. When all bytes have arrived, the
    /// snapshot is installed even if the sender disconnects.
    pub(super) async fn run(
        mut self,
        world: &World,
        calls: &Arc<dyn RaftCalls>,
        offer: SnapshotOffer,
        answers: &Answers,
    ) -> Result<(), Status> {
        let mut installing = match calls.receive_snapshot(&offer).map_err(Status::aborted)? {
            Reception::Wanted(sink) => {
                let sink = self.body(world, sink, offer.length, answers).await?;
                calls.install_snapshot(offer, sink)
            }
            Reception::InHand(installing) => installing,
        };
        loop {
            tokio::select! {
                biased;
                installed = &mut installing => {
                    let vote = installed.map_err(Status::aborted)?;
                    return send(answers, Progress::Vote(vote_to_pb(&vote))).await;
                }
                () = tokio::time::sleep(self.idle_timeout / 4) => send(answers, Progress::Installing(true)).await?,
            }
        }
    }

    /// Receives everything after the header into `sink`. Fails if anything is missing, repeated or changed.
    async fn body(
        &mut self,
        world: &World,
        mut sink: Box<dyn SnapshotSink>,
        length: u64,
        answers: &Answers,
    ) -> Result<Box<dyn SnapshotSink>, Status> {
        let mut received = sink.received();
        send(answers, Progress::Received(received)).await?;
        let mut reported = received;
        let mut reported_at = Instant::now();
        loop {
            match self.part().await? {
                Part::Header(_) => return Err(Status::invalid_argument("a snapshot must have one header")),
                Part::Chunk(chunk) => {
                    sink = take(world, sink, chunk, &mut received, length).await?;
                    if PROGRESS_BYTES <= received - reported || self.idle_timeout / 4 <= reported_at.elapsed() {
                        send(answers, Progress::Received(received)).await?;
                        reported = received;
                        reported_at = Instant::now();
                    }
                }
                Part::End(end) => return check_end(&end, received, length).map(|()| sink),
            }
        }
    }

    async fn part(&mut self) -> Result<Part, Status> {
        let message = match tokio::time::timeout(self.idle_timeout, self.parts.message()).await {
            Ok(message) => message?,
            Err(_) => return Err(Status::aborted("the snapshot transfer makes no progress")),
        };
        let message = message.ok_or_else(|| Status::data_loss("the snapshot ended without its last message"))?;
        message.part.ok_or_else(|| Status::invalid_argument("a snapshot message without content"))
    }
}

async fn send(answers: &Answers, progress: Progress) -> Result<(), Status> {
    answers.send(Ok(progress)).await.map_err(|_| Status::cancelled("the sender has disconnected"))
}

fn check(chunk: &pb::SnapshotChunk, received: u64) -> Result<(), Status> {
    if chunk.offset != received {
        return Err(Status::data_loss(format!("a chunk at {} where {received} was expected", chunk.offset)));
    }
    if chunk.data.is_empty() || CHUNK_BYTES_MAX < chunk.data.len() {
        return Err(Status::invalid_argument(format!("a chunk of {} bytes", chunk.data.len())));
    }
    if crc32c::crc32c(&chunk.data) != chunk.crc32c {
        return Err(Status::data_loss(format!("the chunk at {received} does not match its checksum")));
    }
    Ok(())
}

/// Writes the next chunk of a snapshot of `length` bytes, of which `received` are there. Fails if the chunk is not the
/// next one or does not match its checksum. The write may block, so the sink moves to a blocking job and back.
pub(super) async fn take(
    world: &World,
    mut sink: Box<dyn SnapshotSink>,
    chunk: pb::SnapshotChunk,
    received: &mut u64,
    length: u64,
) -> Result<Box<dyn SnapshotSink>, Status> {
    check(&chunk, *received)?;
    *received += chunk.data.len() as u64;
    if length < *received {
        return Err(Status::data_loss(format!("more than the {length} bytes of the snapshot")));
    }
    world
        .blocking(move || {
            sink.write(&chunk.data)?;
            Ok(sink)
        })
        .await
        .map_err(cannot_store)
}

/// Fails if the snapshot is not complete.
pub(super) fn check_end(end: &pb::SnapshotEnd, received: u64, length: u64) -> Result<(), Status> {
    if end.length != received || length != received {
        return Err(Status::data_loss(format!("the snapshot has {length} bytes, but {received} were received")));
    }
    Ok(())
}

pub(super) fn cannot_store(error: io::Error) -> Status {
    Status::aborted(format!("cannot store the snapshot: {error}"))
}
