//! Backups: the state of a running cluster at a log index, as bytes.

use bytes::Bytes;
use millstream_proto::admin::v1 as admin;
use millstream_proto::admin::v1::backup_response::Part;

use crate::call::streaming::{invalid, next_message};
use crate::transport::endpoints::Address;
use crate::transport::grpc::{self, Messages};
use crate::{Client, Error};

const PATH: &str = "/millstream.admin.v1.ClusterService/Backup";

/// A backup while it is received. Each chunk is verified. The backup is complete when [`Backup::next`] has returned
/// `None`.
#[derive(Debug)]
pub struct Backup {
    /// The id of the cluster.
    pub cluster_id: String,
    /// The backup contains the effects of all commands up to this log index, which includes every command acknowledged
    /// before the call.
    pub log_index: u64,
    /// Total length in bytes.
    pub length: u64,
    /// The backup lacks offloaded entries, so a restore also needs the archive. Only a node of 0.7.0 leaves them out by itself.
    pub needs_segments: bool,
    received: u64,
    parts: Messages,
}

impl Client {
    /// Starts a backup on any node that can make one within the deadline. `millstream-node restore` reads the resulting
    /// file.
    pub async fn backup(&self) -> Result<Backup, Error> {
        // A backup changes nothing, so every failure can be retried.
        self.at_any_node(|address| self.begin_backup(address, false)).await
    }

    /// The same without the offloaded entries, so a restore also needs the archive.
    pub async fn backup_without_offloaded(&self) -> Result<Backup, Error> {
        self.at_any_node(|address| self.begin_backup(address, true)).await
    }

    async fn begin_backup(&self, address: Address, without_offloaded: bool) -> Result<Backup, Error> {
        let request = admin::BackupRequest { without_offloaded };
        let mut parts = self.open_stream(&address, PATH, grpc::body(&request)).await?;
        loop {
            match part(&mut parts).await? {
                Part::Preparing(_) => {}
                Part::Header(admin::BackupHeader { cluster_id, log_index, length, needs_segments }) => {
                    return Ok(Backup { cluster_id, log_index, length, needs_segments, received: 0, parts });
                }
                Part::Chunk(_) | Part::End(_) => return Err(invalid("the backup does not begin with a header")),
            }
        }
    }
}

impl Backup {
    /// The next bytes; `None` when the backup is complete.
    pub async fn next(&mut self) -> Result<Option<Bytes>, Error> {
        match part(&mut self.parts).await? {
            Part::Chunk(chunk) if chunk.offset == self.received && crc32c::crc32c(&chunk.data) == chunk.crc32c => {
                self.received += chunk.data.len() as u64;
                Ok(Some(chunk.data))
            }
            Part::End(end) if end.length == self.received && self.length == self.received => Ok(None),
            Part::Chunk(_) | Part::End(_) => Err(invalid("the backup is damaged")),
            Part::Preparing(_) | Part::Header(_) => Err(invalid("the backup has a second header")),
        }
    }
}

async fn part(parts: &mut Messages) -> Result<Part, Error> {
    let message: Option<admin::BackupResponse> = next_message(parts).await?;
    message.and_then(|message| message.part).ok_or_else(|| invalid("the backup ended before its end"))
}
