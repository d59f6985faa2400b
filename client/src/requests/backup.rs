//! Backups: the state of a running cluster at a log index, as bytes.

use std::time::Duration;

use bytes::Bytes;
use millstream_proto::admin::v1 as admin;
use millstream_proto::admin::v1::backup_response::Part;
use prost::Message;
use tokio::time::Instant;

use crate::call::backoff::Backoff;
use crate::call::retry::query_error;
use crate::transport::grpc::{self, Messages};
use crate::{Client, Error};

/// A node that prepares a backup sends a message every second.
const SILENCE_MAX: Duration = Duration::from_secs(15);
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
    received: u64,
    parts: Messages,
}

impl Client {
    /// Starts a backup on any node that can make one within the deadline. `millstream-node restore` reads the resulting
    /// file.
    pub async fn backup(&self) -> Result<Backup, Error> {
        // A backup changes nothing, so every failure can be retried.
        let deadline = Instant::now() + self.deadline;
        let mut delays = Backoff::new(&*self.shared.random);
        loop {
            let address = self.shared.endpoints.pick(true);
            let error = match self.begin_backup(&address).await {
                Err(error @ (Error::Unavailable { .. } | Error::Deadline)) => error,
                begun => return begun,
            };
            self.shared.endpoints.move_on(&address);
            let resume = Instant::now() + delays.next().unwrap_or_default();
            if deadline <= resume {
                return Err(error);
            }
            tokio::time::sleep_until(resume).await;
        }
    }

    async fn begin_backup(&self, address: &crate::transport::endpoints::Address) -> Result<Backup, Error> {
        let connection = tokio::time::timeout(self.deadline, self.shared.pool.get(address)).await;
        let connection =
            connection.map_err(|_| Error::Deadline)?.map_err(|message| Error::Unavailable { reason: None, message })?;
        let (authorization, body) = (self.shared.endpoints.authorization(), grpc::body(&admin::BackupRequest {}));
        let sent = grpc::send(&connection, PATH, authorization, None, body).map_err(query_error)?;
        let response = tokio::time::timeout(SILENCE_MAX, sent.response()).await.map_err(|_| Error::Deadline)?;
        let (_, mut parts) = response.map_err(query_error)?;
        loop {
            match part(&mut parts).await? {
                Part::Preparing(_) => {}
                Part::Header(admin::BackupHeader { cluster_id, log_index, length }) => {
                    return Ok(Backup { cluster_id, log_index, length, received: 0, parts });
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
    let message = tokio::time::timeout(SILENCE_MAX, parts.next()).await.map_err(|_| Error::Deadline)?;
    let message = message.map_err(query_error)?.map(admin::BackupResponse::decode).transpose();
    let message = message.map_err(|error| invalid(&error.to_string()))?;
    message.and_then(|message| message.part).ok_or_else(|| invalid("the backup ended before its end"))
}

fn invalid(problem: &str) -> Error {
    Error::Unavailable { reason: None, message: problem.to_owned() }
}
