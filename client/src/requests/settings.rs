//! A stream's settings: retention and idempotent production.

use bytes::Bytes;
use millstream_proto::v1 as pb;

use super::messages;
use crate::{Client, EntryId, Error, IdempotencyRecorded, Retention, StreamConfigured, StreamSettings};

impl From<Retention> for pb::Retention {
    fn from(retention: Retention) -> Self {
        retention.into_message()
    }
}

impl From<pb::Retention> for Retention {
    fn from(retention: pb::Retention) -> Self {
        Self::from_message(retention)
    }
}

/// Settings to change (XCFGSET), at least one. The others are unchanged. The duration of idempotency keys is rounded up
/// to whole seconds.
#[derive(Debug, Clone, PartialEq)]
pub struct ConfigureStream(pub(crate) pb::ConfigureStreamRequest);

impl ConfigureStream {
    /// Changes settings of `stream`.
    pub fn of(stream: impl Into<String>) -> Self {
        Self(pb::ConfigureStreamRequest { stream: stream.into(), ..Default::default() })
    }

    /// Creates the stream if it does not exist.
    pub fn create_stream(mut self) -> Self {
        self.0.create_stream = true;
        self
    }
}

impl Client {
    /// Changes a stream's settings: retention and idempotent production.
    pub async fn configure_stream(&self, configure: ConfigureStream) -> Result<StreamConfigured, Error> {
        self.send(configure.0).await
    }

    /// Returns the settings that [`configure_stream`](Self::configure_stream) changes. Errors: STREAM_NOT_FOUND.
    pub async fn get_stream_settings(&self, stream: impl Into<String>) -> Result<StreamSettings, Error> {
        let described = self.call(messages::get_stream(stream)).await?;
        Ok(StreamSettings::from_message(described.config.unwrap_or_default()))
    }

    /// Records that `producer` appended the entry `id` with `key`, for migrations (XIDMPRECORD). The entry must be in
    /// the stream. Producer and key have 1 to 1,024 bytes.
    pub async fn record_idempotency(
        &self,
        stream: impl Into<String>,
        producer: impl Into<Bytes>,
        key: impl Into<Bytes>,
        id: EntryId,
    ) -> Result<IdempotencyRecorded, Error> {
        self.send(messages::record_idempotency(stream, producer, key, id)).await
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::References;

    #[test]
    fn retention_survives_the_wire() {
        let all = Retention {
            max_length: Some(1),
            min_id: Some(EntryId::new(2, 3)),
            max_age: Some(Duration::from_millis(4)),
            max_bytes: Some(0),
            references: References::Acked,
        };
        for retention in [Retention::default(), all] {
            assert_eq!(Retention::from(pb::Retention::from(retention)), retention);
        }
    }

    #[test]
    fn a_retention_has_references_only_if_they_are_named() {
        let plain = Retention { max_length: Some(10), ..Default::default() };
        assert_eq!(pb::Retention::from(plain).references(), pb::References::Unspecified);
        let keep = Retention { references: References::Keep, ..plain };
        assert_eq!(pb::Retention::from(keep).references(), pb::References::Keep);
    }

    #[test]
    fn the_reported_settings_are_converted() {
        let retention = Retention { max_length: Some(3), ..Default::default() };
        let mut message = pb::StreamConfig { retention: Some(retention.into()), ..Default::default() };
        (message.idempotency_duration_s, message.idempotency_keys_max) = (60, 7);
        let settings = StreamSettings::from_message(message);
        let expected = (Duration::from_secs(60), 7, retention);
        assert_eq!((settings.idempotency_duration, settings.idempotency_keys_max, settings.retention), expected);
    }

    #[test]
    fn durations_are_whole_seconds() {
        for (ms, seconds) in [(0, 0), (1, 1), (1000, 1), (1001, 2), (u64::MAX, u32::MAX)] {
            let configure = ConfigureStream::of("s").idempotency_duration(Duration::from_millis(ms));
            assert_eq!(configure.0.idempotency_duration_s, Some(seconds), "{ms}");
        }
    }
}
