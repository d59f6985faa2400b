//! The key field of a stream, and its compaction.

use bytes::Bytes;
use millstream_proto::v1 as pb;

use crate::types::receipt;
use crate::{Client, Compaction, CompactionInfo, Error, Receipt};

impl Client {
    /// Lets a stream index its entries by a field, for [`Client::history`] and [`Append::if_key_last_id`](crate::Append::if_key_last_id).
    /// An empty name removes the index. A missing stream is created, and existing entries are indexed after the call (XKEYFIELD).
    pub async fn set_key_field(&self, stream: impl Into<String>, field: impl Into<Bytes>) -> Result<Receipt, Error> {
        let request = pb::SetKeyFieldRequest {
            stream: stream.into(),
            key_field: field.into(),
            create_stream: true,
            request: None,
        };
        Ok(receipt(self.call(request).await?.receipt))
    }

    /// Returns the name of the key field, if the stream has one. Errors: STREAM_NOT_FOUND.
    pub async fn get_key_field(&self, stream: impl Into<String>) -> Result<Option<Bytes>, Error> {
        let response = self.call(pb::GetKeyFieldRequest { stream: stream.into(), options: None }).await?;
        Ok(Some(response.key_field).filter(|name| !name.is_empty()))
    }

    /// Makes a stream with a key field keep only the last entries of each key. `None` keeps all entries from now on. The server deletes the
    /// others after the call, once all groups have finished them (XCOMPACT).
    ///
    /// Errors: STREAM_NOT_FOUND; INVALID_ARGUMENT if the stream has no key field, is offloaded, or has a retention.
    pub async fn set_compaction(
        &self,
        stream: impl Into<String>,
        compaction: Option<Compaction>,
    ) -> Result<Receipt, Error> {
        let compaction = compaction.map(Compaction::into_message);
        let request = pb::SetCompactionRequest { stream: stream.into(), compaction, request: None };
        Ok(receipt(self.call(request).await?.receipt))
    }

    /// Returns the compaction of a stream, and how far it has come. Errors: STREAM_NOT_FOUND.
    pub async fn get_compaction(&self, stream: impl Into<String>) -> Result<CompactionInfo, Error> {
        self.send(pb::GetCompactionRequest { stream: stream.into(), options: None }).await
    }

    /// Deletes all entries with this value in the key field, with their retries, dead letters and scheduled entries, and returns the
    /// number of all these (XERASE). Each 1,000 entries are one command, so an error can leave a part of them deleted.
    /// It ignores a [request key](Client::with_request_key).
    pub async fn erase_key(&self, stream: impl Into<String>, key: impl Into<Bytes>) -> Result<u64, Error> {
        let client = Client { request_key: None, ..self.clone() };
        let request = pb::EraseKeyRequest { stream: stream.into(), key: key.into(), request: None };
        let mut erased = 0;
        loop {
            let response = client.call(request.clone()).await?;
            erased += response.erased;
            if !response.more {
                return Ok(erased);
            }
        }
    }
}
