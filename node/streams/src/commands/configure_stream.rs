use minicbor::{Decode, Encode};

use super::common::apply::{Apply, Context, Stop};
use crate::stream::config::{Retention, StreamConfig, check_idempotency};
use crate::stream::references::References;
use crate::types::names::StreamName;
use crate::types::refusal::Refusal;

/// Changes a stream's settings (XCFGSET). Settings that are `None` are unchanged; at least one is required.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct ConfigureStream {
    #[n(0)]
    pub stream: StreamName,
    /// Create a missing stream.
    #[n(1)]
    pub create_stream: bool,
    /// See [`StreamConfig::idempotency_duration_s`]. A change of the value discards all keys of the stream.
    #[n(2)]
    pub idempotency_duration_s: Option<u32>,
    /// See [`StreamConfig::idempotency_keys_max`]. A change of the value discards all keys of the stream.
    #[n(3)]
    pub idempotency_keys_max: Option<u32>,
    /// See [`StreamConfig::retention`]. Replaces all limits. With [`References::Spare`], the references stay as they are.
    #[n(4)]
    pub retention: Option<Retention>,
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct StreamConfigured {
    /// All settings after the change.
    #[n(0)]
    pub config: StreamConfig,
}

impl Apply for ConfigureStream {
    type Reply = StreamConfigured;

    fn keys(&self) -> Vec<&StreamName> {
        vec![&self.stream]
    }

    fn byte_len(&self) -> usize {
        0
    }

    fn check(&self) -> Result<(), Refusal> {
        let &ConfigureStream { idempotency_duration_s, idempotency_keys_max, retention, .. } = self;
        if idempotency_duration_s.is_none() && idempotency_keys_max.is_none() && retention.is_none() {
            return Err(Refusal::invalid("settings", "at least one setting is needed"));
        }
        check_idempotency(idempotency_duration_s, idempotency_keys_max)?;
        retention.map_or(Ok(()), |retention| retention.check())
    }

    fn apply(&self, context: &mut Context<'_>) -> Result<StreamConfigured, Stop> {
        // A dead letter would otherwise take this retention for a default, even for a later one, and remove it.
        let has_limit = self.retention.is_some_and(|it| it.has_limit());
        let is_own = if has_limit { Some(true) } else { self.is_like_default(context) };
        let configured = self.configure(is_own, context)?;
        if has_limit && configured.config.retention.references == References::Acked {
            let mut stream = context.state.keyspace.find_stream_mut(&self.stream)?;
            // Without a group, every entry would count as acknowledged.
            if stream.groups.is_empty() && !stream.extensions().waits_for_group {
                stream.change_extensions(|it| it.waits_for_group = true);
                stream.touch(context.index);
            }
        }
        Ok(configured)
    }
}

impl ConfigureStream {
    /// Whether the new retention equals the default one; `None` if the command has no retention.
    pub(crate) fn is_like_default(&self, context: &Context<'_>) -> Option<bool> {
        let defaults = &context.state.keyspace.defaults;
        self.retention.map(|retention| defaults.for_stream(&self.stream, None).retention == Some(retention))
    }

    /// `is_own`: whether the new retention is marked as that of a client; `None` leaves that mark as it is.
    pub(crate) fn configure(&self, is_own: Option<bool>, context: &mut Context<'_>) -> Result<StreamConfigured, Stop> {
        let keyspace = &mut context.state.keyspace;
        let is_missing = keyspace.stream(&self.stream).is_none();
        if let Some(retention) = &self.retention {
            keyspace.stream(&self.stream).map_or(Ok(()), |stream| stream.check_retention(retention))?;
            let own = keyspace.stream(&self.stream).map(|stream| stream.extensions().capacity);
            let by_default =
                || keyspace.defaults.for_stream(&self.stream, None).capacity.filter(|_| self.create_stream);
            own.or_else(by_default).unwrap_or_default().check(retention)?;
        }
        let mut stream = match is_missing && self.create_stream {
            true => keyspace.stream_or_create_with_defaults(&self.stream, None, None),
            false => keyspace.find_stream_mut(&self.stream)?,
        };
        let old = *stream.config();
        let config = StreamConfig {
            idempotency_duration_s: self.idempotency_duration_s.unwrap_or(old.idempotency_duration_s),
            idempotency_keys_max: self.idempotency_keys_max.unwrap_or(old.idempotency_keys_max),
            retention: self.retention.map_or(old.retention, |new| new.replacing(old.retention)),
        };
        let idempotency_of = |config: &StreamConfig| (config.idempotency_duration_s, config.idempotency_keys_max);
        if idempotency_of(&config) != idempotency_of(&old) {
            stream.producers_mut().clear();
        }
        if config != old {
            stream.set_config(config);
        }
        let old_extensions = stream.extensions();
        if let Some(is_own) = is_own {
            stream.change_extensions(|it| it.has_own_retention = is_own);
        }
        if is_missing || config != old || stream.extensions() != old_extensions {
            stream.touch(context.index);
        }
        Ok(StreamConfigured { config })
    }
}
