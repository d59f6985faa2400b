//! The limits at which a stream refuses new entries.

use millstream_proto::v1 as pb;

use crate::types::receipt;
use crate::{Capacity, CapacityInfo, Client, Error, Receipt};

impl Client {
    /// Replaces all limits of a stream; [`Capacity::new`] removes them. Deletes no entry.
    /// A stream that has reached a limit refuses new entries with [`Error::StreamFull`] (XCAPACITY).
    ///
    /// Errors: STREAM_NOT_FOUND; INVALID_ARGUMENT if a limit is 0, or not greater than that of the retention.
    pub async fn set_capacity(&self, stream: impl Into<String>, capacity: Capacity) -> Result<Receipt, Error> {
        let request =
            pb::SetCapacityRequest { stream: stream.into(), capacity: Some(capacity.into_message()), request: None };
        Ok(receipt(self.call(request).await?.receipt))
    }

    /// Returns the capacity of a stream, and how full it is. Errors: STREAM_NOT_FOUND.
    pub async fn get_capacity(&self, stream: impl Into<String>) -> Result<CapacityInfo, Error> {
        self.send(pb::GetCapacityRequest { stream: stream.into(), options: None }).await
    }
}
