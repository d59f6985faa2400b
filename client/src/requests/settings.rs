//! A stream's settings: retention and idempotent production.

use std::time::Duration;

use bytes::Bytes;
use millstream_proto::v1 as pb;

use super::messages;
use crate::{Client, EntryId, Error, IdempotencyRecorded, Retention, StreamConfigured};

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

/// The settings of a stream.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StreamConfig {
    /// How long idempotency keys are remembered, from the millisecond part of the entry's id: 1 to 86,400 whole
    /// seconds, initially 100 (IDMP-DURATION).
    pub idempotency_duration: Duration,
    /// Number of idempotency keys remembered for each producer: 1 to 10,000, initially 100 (IDMP-MAXSIZE).
    pub idempotency_keys_max: u32,
    /// Initially without limits.
    pub retention: Retention,
}

impl From<pb::StreamConfig> for StreamConfig {
    fn from(config: pb::StreamConfig) -> Self {
        Self::from_message(config)
    }
}

impl StreamConfig {
    pub(crate) fn from_message(config: pb::StreamConfig) -> Self {
        let pb::StreamConfig { idempotency_duration_s, idempotency_keys_max, retention, .. } = config;
        let idempotency_duration = Duration::from_secs(idempotency_duration_s.into());
        Self { idempotency_duration, idempotency_keys_max, retention: retention.unwrap_or_default().into() }
    }
}

/// Settings to change (XCFGSET), at least one. The others are unchanged.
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

    /// See [`StreamConfig`]. Fractions of a second are rounded up. A new value discards all keys of the stream.
    pub fn idempotency_duration(mut self, duration: Duration) -> Self {
        let seconds = duration.as_secs().saturating_add((0 < duration.subsec_nanos()).into());
        self.0.idempotency_duration_s = Some(u32::try_from(seconds).unwrap_or(u32::MAX));
        self
    }
}

impl Client {
    /// Changes a stream's settings: retention and idempotent production.
    pub async fn configure_stream(&self, configure: ConfigureStream) -> Result<StreamConfigured, Error> {
        self.send(configure.0).await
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
    fn durations_are_whole_seconds() {
        for (ms, seconds) in [(0, 0), (1, 1), (1000, 1), (1001, 2), (u64::MAX, u32::MAX)] {
            let configure = ConfigureStream::of("s").idempotency_duration(Duration::from_millis(ms));
            assert_eq!(configure.0.idempotency_duration_s, Some(seconds), "{ms}");
        }
    }
}
