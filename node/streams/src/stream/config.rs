//! The settings of a stream: replicated state that [`ConfigureStream`](crate::ConfigureStream) changes.

use minicbor::{Decode, Encode};

use super::references::References;
use crate::encoding::codec;
use crate::limits::{
    IDEMPOTENCY_DURATION_S_DEFAULT, IDEMPOTENCY_DURATION_S_MAX, IDEMPOTENCY_KEYS_DEFAULT, IDEMPOTENCY_KEYS_MAX,
};
use crate::types::capacity::{Capacity, CapacityLimit};
use crate::types::entry_id::EntryId;
use crate::types::refusal::Refusal;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct StreamConfig {
    /// How long idempotency keys are remembered, in seconds: 1 to
    /// [`IDEMPOTENCY_DURATION_S_MAX`](crate::limits::IDEMPOTENCY_DURATION_S_MAX) (IDMP-DURATION).
    #[n(0)]
    pub idempotency_duration_s: u32,
    /// How many idempotency keys are remembered per producer: 1 to
    /// [`IDEMPOTENCY_KEYS_MAX`](crate::limits::IDEMPOTENCY_KEYS_MAX) (IDMP-MAXSIZE).
    #[n(1)]
    pub idempotency_keys_max: u32,
    #[n(2)]
    pub retention: Retention,
}

/// Automatic trimming of the oldest entries, within about a second, until all limits that are set hold.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Encode, Decode)]
pub struct Retention {
    /// Maximum number of entries. `None`: no limit.
    #[n(0)]
    pub max_length: Option<u64>,
    /// Delete entries with smaller ids. `None`: no such limit.
    #[n(1)]
    pub min_id: Option<EntryId>,
    /// Maximum age in milliseconds, at least 1, by the millisecond part of the entry's id. `None`: no limit.
    #[n(2)]
    pub max_age_ms: Option<u64>,
    /// Maximum size in bytes, as in [`StreamInfo::bytes`](crate::StreamInfo::bytes). `None`: no limit.
    #[n(3)]
    pub max_bytes: Option<u64>,
    /// What happens to the groups' references. With `Acked` and `Spare`, entries that a group refers to are kept. A retention without
    /// limits has `Keep` unless a client has named others.
    #[n(4)]
    pub references: References,
}

impl Retention {
    /// These limits with the references that a client has named, if it has.
    pub fn naming(self, references: Option<References>) -> Retention {
        let unnamed = if self.has_limit() { References::Spare } else { References::default() };
        Retention { references: references.unwrap_or(unnamed), ..self }
    }

    /// The references that a client has named.
    pub fn named_references(&self) -> Option<References> {
        (*self != self.naming(None)).then_some(self.references)
    }

    /// The retention after this one has replaced `present`. If it names no references, the present ones stay.
    pub(crate) fn replacing(self, present: Retention) -> Retention {
        if self.references == References::Spare { self.naming(present.named_references()) } else { self }
    }

    pub(crate) fn check(&self) -> Result<(), Refusal> {
        if self.max_age_ms == Some(0) {
            Err(Refusal::invalid("retention.max_age_ms", "must be at least 1"))
        } else {
            Ok(())
        }
    }
}

/// What few streams have. A million others must take little memory.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Extensions {
    #[n(0)]
    pub(crate) capacity: Capacity,
    /// A retention of acknowledged entries deletes nothing while the stream has no group. It is set with such a retention from the
    /// defaults, because a producer may create the stream before the workers create their group. From the rules of 0.6.0 on, it is also
    /// set when the last group is deleted, and from those of 0.7.0 on, when a client gives such a retention to a stream without groups.
    #[n(1)]
    pub(crate) waits_for_group: bool,
    /// Where the last trim of acknowledged entries has stopped. Only the rules of 0.5.0 use it.
    #[n(2)]
    pub(crate) trim_after: Option<EntryId>,
    /// The last group was deleted under a retention of acknowledged entries. Only the rules of 0.6.0 and 0.7.0 use it.
    #[n(3)]
    #[cbor(with = "codec::flag", has_nil)]
    pub(crate) has_lost_group: bool,
    /// A client has set the retention. Under the rules of 0.6.0, it is set only if the retention equals that of the defaults.
    #[n(4)]
    #[cbor(with = "codec::flag", has_nil)]
    pub(crate) has_own_retention: bool,
}

impl Capacity {
    /// Refuses a limit of 0, and one at which the stream would stay full because the retention never begins to delete.
    pub(crate) fn check(&self, retention: &Retention) -> Result<(), Refusal> {
        for (limit, max) in self.limits() {
            let field = &format!("capacity.{}", limit.name());
            let retained = match limit {
                CapacityLimit::Length => retention.max_length,
                CapacityLimit::Bytes => retention.max_bytes,
                _ => None,
            };
            if max == Some(0) {
                return Err(Refusal::invalid(field, "must be at least 1"));
            }
            if let Some((max, retained)) = max.zip(retained).filter(|(max, retained)| max <= retained) {
                let problem = format!(
                    "{max} must be more than the {retained} that the retention keeps, or the stream stays full"
                );
                return Err(Refusal::invalid(field, problem));
            }
        }
        Ok(())
    }
}

/// The settings that a stream gets when a command creates it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct StreamDefaults {
    /// See [`StreamConfig::idempotency_duration_s`].
    #[n(0)]
    pub idempotency_duration_s: u32,
    /// See [`StreamConfig::idempotency_keys_max`].
    #[n(1)]
    pub idempotency_keys_max: u32,
}

impl StreamDefaults {
    /// For commands that name none.
    pub const BUILT_IN: StreamDefaults = StreamDefaults {
        idempotency_duration_s: IDEMPOTENCY_DURATION_S_DEFAULT,
        idempotency_keys_max: IDEMPOTENCY_KEYS_DEFAULT,
    };

    /// Refuses values that no stream can have.
    pub(crate) fn check(self) -> Result<(), Refusal> {
        check_idempotency(Some(self.idempotency_duration_s), Some(self.idempotency_keys_max))
    }
}

impl Default for StreamDefaults {
    fn default() -> Self {
        StreamDefaults::BUILT_IN
    }
}

impl From<StreamDefaults> for StreamConfig {
    fn from(StreamDefaults { idempotency_duration_s, idempotency_keys_max }: StreamDefaults) -> Self {
        StreamConfig { idempotency_duration_s, idempotency_keys_max, retention: Retention::default() }
    }
}

impl Default for StreamConfig {
    fn default() -> Self {
        StreamDefaults::BUILT_IN.into()
    }
}

/// Refuses given settings of idempotency that are out of range.
pub(crate) fn check_idempotency(duration_s: Option<u32>, keys_max: Option<u32>) -> Result<(), Refusal> {
    let check = |field: &str, value: Option<u32>, max: u32| match value {
        Some(0) => Err(Refusal::invalid(field, "must be at least 1")),
        Some(value) => Refusal::check_limit(field, value.into(), max.into()),
        None => Ok(()),
    };
    check("idempotency_duration_s", duration_s, IDEMPOTENCY_DURATION_S_MAX)?;
    check("idempotency_keys_max", keys_max, IDEMPOTENCY_KEYS_MAX)
}
