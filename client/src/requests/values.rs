//! Strings and hashes, for views and snapshots.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use millstream_proto::v1 as pb;
use millstream_proto::v1::batch_operation::Operation as Sent;

use crate::types::{Response, ms, receipt};
use crate::{Client, Error, Operation, Receipt};

impl Operation {
    /// Sets a string, which is deleted after `ttl` if that is given. A key of another type is refused with INVALID_ARGUMENT.
    /// [`Operation::delete_stream`] deletes a key of any type.
    pub fn set_string(key: impl Into<String>, value: impl Into<Bytes>, ttl: Option<Duration>) -> Self {
        let ttl_ms = ttl.map_or(0, |ttl| ms(ttl).max(1));
        Self(Sent::SetString(pb::SetStringRequest { key: key.into(), value: value.into(), ttl_ms, request: None }))
    }

    /// Sets 1 to 10,000 fields of a hash, and keeps the others. A missing hash is created.
    pub fn set_hash_fields(
        key: impl Into<String>,
        fields: impl IntoIterator<Item = (impl Into<Bytes>, impl Into<Bytes>)>,
    ) -> Self {
        let fields = fields.into_iter().map(|(name, value)| pb::Field { name: name.into(), value: value.into() });
        Self(Sent::SetHashFields(pb::SetHashFieldsRequest { key: key.into(), fields: fields.collect(), request: None }))
    }

    /// Deletes 1 to 10,000 fields of a hash. Unknown ones are ignored.
    pub fn delete_hash_fields(key: impl Into<String>, names: impl IntoIterator<Item = impl Into<Bytes>>) -> Self {
        let names = names.into_iter().map(Into::into).collect();
        Self(Sent::DeleteHashFields(pb::DeleteHashFieldsRequest { key: key.into(), names, request: None }))
    }
}

impl Response for pb::SetStringResponse {
    type Value = Receipt;

    fn value(self) -> Receipt {
        receipt(self.receipt)
    }
}

impl Response for pb::SetHashFieldsResponse {
    type Value = u64;

    fn value(self) -> u64 {
        self.added
    }
}

impl Response for pb::DeleteHashFieldsResponse {
    type Value = u64;

    fn value(self) -> u64 {
        self.deleted
    }
}

impl Client {
    /// Returns a string, or `None` if the key does not exist. Errors: INVALID_ARGUMENT for a key of another type.
    pub async fn get_string(&self, key: impl Into<String>) -> Result<Option<Bytes>, Error> {
        Ok(self.call(pb::GetStringRequest { key: key.into(), options: None }).await?.value)
    }

    /// Returns all fields of a hash. A missing one is empty. Each 1,000 fields take a call, so they can be from different times.
    pub async fn get_hash(&self, key: impl Into<String>) -> Result<BTreeMap<Bytes, Bytes>, Error> {
        self.read_hash(key.into(), Vec::new()).await
    }

    /// Returns those of up to 10,000 named fields that a hash has.
    pub async fn get_hash_fields(
        &self,
        key: impl Into<String>,
        names: impl IntoIterator<Item = impl Into<Bytes>>,
    ) -> Result<BTreeMap<Bytes, Bytes>, Error> {
        let names: Vec<_> = names.into_iter().map(Into::into).collect();
        if names.is_empty() { Ok(BTreeMap::new()) } else { self.read_hash(key.into(), names).await }
    }

    async fn read_hash(&self, key: String, names: Vec<Bytes>) -> Result<BTreeMap<Bytes, Bytes>, Error> {
        let mut request = pb::GetHashFieldsRequest { key, names, cursor: 0, options: None };
        let mut fields = BTreeMap::new();
        loop {
            let page = self.call(request.clone()).await?;
            fields.extend(page.fields.into_iter().map(|field| (field.name, field.value)));
            if page.next_cursor == 0 {
                return Ok(fields);
            }
            request.cursor = page.next_cursor;
        }
    }
}
