//! The limits at which a stream refuses new entries.

use millstream_proto::v1 as pb;

use crate::types::receipt;
use crate::{Client, Error, Receipt};

/// A stream that has reached one of these limits refuses new entries with [`Error::StreamFull`] (XCAPACITY). Each is at least 1.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
#[non_exhaustive]
pub struct Capacity {
    /// Number of entries. It must be greater than that of the retention.
    pub max_length: Option<u64>,
    /// Size in bytes, which the last entry can exceed. It must be greater than that of the retention.
    pub max_bytes: Option<u64>,
    /// The lag and the pending entries of the group that has the most. A stream without groups has none.
    pub max_unfinished: Option<u64>,
}

impl Capacity {
    /// No limits.
    pub fn new() -> Self {
        Self::default()
    }

    /// Sets [`max_length`](field@Self::max_length).
    pub fn max_length(self, entries: u64) -> Self {
        Self { max_length: Some(entries), ..self }
    }

    /// Sets [`max_bytes`](field@Self::max_bytes).
    pub fn max_bytes(self, bytes: u64) -> Self {
        Self { max_bytes: Some(bytes), ..self }
    }

    /// Sets [`max_unfinished`](field@Self::max_unfinished).
    pub fn max_unfinished(self, entries: u64) -> Self {
        Self { max_unfinished: Some(entries), ..self }
    }

    pub(super) fn into_message(self) -> pb::Capacity {
        pb::Capacity { max_length: self.max_length, max_bytes: self.max_bytes, max_unfinished: self.max_unfinished }
    }

    pub(super) fn from_message(pb::Capacity { max_length, max_bytes, max_unfinished }: pb::Capacity) -> Self {
        Self { max_length, max_bytes, max_unfinished }
    }
}

/// The capacity of a stream, and how full it is (XINFO CAPACITY).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct CapacityInfo {
    /// Without limits if the stream has none.
    pub capacity: Capacity,
    /// Number of entries.
    pub length: u64,
    /// Size of all entries in bytes.
    pub bytes: u64,
    /// See [`Capacity::max_unfinished`](field@Capacity::max_unfinished). If a lag is unknown, it can include up to 99 finished entries.
    pub unfinished: u64,
    /// One of these numbers has reached its limit.
    pub full: bool,
    /// The stream has no group, and its retention of acknowledged entries deletes nothing until it has one.
    pub waits_for_group: bool,
}

impl Client {
    /// Replaces all limits of a stream; [`Capacity::new`] removes them. Deletes no entry. Needs 0.5.0 on all members.
    ///
    /// Errors: STREAM_NOT_FOUND; INVALID_ARGUMENT if a limit is 0, or not greater than that of the retention.
    pub async fn set_capacity(&self, stream: impl Into<String>, capacity: Capacity) -> Result<Receipt, Error> {
        let request =
            pb::SetCapacityRequest { stream: stream.into(), capacity: Some(capacity.into_message()), request: None };
        Ok(receipt(self.call(request).await?.receipt))
    }

    /// Returns the capacity of a stream, and how full it is. Errors: STREAM_NOT_FOUND.
    pub async fn get_capacity(&self, stream: impl Into<String>) -> Result<CapacityInfo, Error> {
        let pb::GetCapacityResponse { header: _, capacity, length, bytes, unfinished, full, waits_for_group } =
            self.call(pb::GetCapacityRequest { stream: stream.into(), options: None }).await?;
        Ok(CapacityInfo {
            capacity: Capacity::from_message(capacity.unwrap_or_default()),
            length,
            bytes,
            unfinished,
            full,
            waits_for_group,
        })
    }
}
