//! Uploads the audit records of this node as lines of JSON.

use std::collections::VecDeque;
use std::time::Duration;

use bytes::Bytes;
use futures::future::join;
use millstream_node_archive::{ArchiveError, Folder, LogName};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use crate::Service;
use crate::audit::log::Record;

/// No record is older than the time in the name of its object by more than this, also after an outage of the store.
pub const OBJECT_SPAN_MS: u64 = 10_000;
/// How often the node looks for counts of omitted records that are due.
const COUNT_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// How long the last upload may delay the stop of the node.
const STOP_TIME_MAX: Duration = Duration::from_secs(1);

impl Service {
    /// Writes the counts of omitted records and uploads all records, for the last time when `stopping` becomes true.
    pub(crate) async fn run_audit_log(self, mut stopping: watch::Receiver<bool>) {
        let options = &self.replica.config().archive;
        let mut unsent = VecDeque::new();
        let count = async {
            loop {
                sleep(COUNT_CHECK_INTERVAL).await;
                self.audit_log.write_counts(false, || self.present_point());
            }
        };
        let upload = async {
            while options.store.is_some() {
                sleep(options.interval / 2).await;
                if let Err(error) = self.upload_records(&mut unsent).await {
                    tracing::warn!(%error, "audit records cannot be archived yet");
                    sleep(10 * options.interval).await;
                }
            }
        };
        let is_clean_stop = tokio::select! {
            biased;
            // An error means that the whole node was dropped.
            stopped = stopping.wait_for(|stop| *stop) => stopped.is_ok(),
            _ = join(count, upload) => false,
        };
        if is_clean_stop {
            self.audit_log.write_counts(true, || self.present_point());
            if timeout(STOP_TIME_MAX, self.upload_records(&mut unsent)).await != Ok(Ok(())) {
                tracing::warn!("the last audit records are only in this log, and not in the archive");
            }
        }
    }

    /// Uploads `unsent`, and then the new records. An object stays in `unsent` until it is stored, so a retry adds no duplicate.
    async fn upload_records(&self, unsent: &mut VecDeque<(LogName, Bytes)>) -> Result<(), ArchiveError> {
        let Some(archive) = self.archiver.own_archive() else { return Ok(()) };
        for takes_new in [false, true] {
            if takes_new {
                unsent.extend(objects(&self.audit_log.take()));
            }
            while let Some((name, lines)) = unsent.front() {
                archive.put(Folder::Audit, name, lines.clone()).await?;
                unsent.pop_front();
            }
        }
        Ok(())
    }
}

/// Encodes records, each of which comes with a log index.
pub fn objects(records: &[(u64, Record)]) -> Vec<(LogName, Bytes)> {
    let object = |records: &[(u64, Record)]| {
        let lines: String = records.iter().filter_map(|(_, it)| Some(serde_json::to_string(it).ok()? + "\n")).collect();
        let name = LogName {
            last: records.iter().map(|(index, _)| *index).max()?,
            first: records.iter().map(|(index, _)| *index).min()?,
            unix_ms: records.iter().map(|(_, record)| record.unix_ms).max()?,
            checksum: crc32c::crc32c(lines.as_bytes()),
        };
        Some((name, lines.into()))
    };
    records
        .chunk_by(|(_, a), (_, b)| a.unix_ms / OBJECT_SPAN_MS == b.unix_ms / OBJECT_SPAN_MS)
        .filter_map(object)
        .collect()
}
