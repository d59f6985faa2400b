//! What the key space knows about a key besides its value.

use super::names::Key;
use super::value_type::ValueType;

/// The properties of a stream's key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeyInfo {
    pub key: Key,
    /// A number that is never reused. It is part of the keys of the value's rows.
    pub incarnation: u64,
    /// The log index of the last command that changed the value.
    pub last_change_index: u64,
    /// When a timer deletes the key, in milliseconds of the state's clock. `None`: never.
    pub expires_at_ms: Option<u64>,
}

/// The properties of a key.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Properties {
    pub(crate) kind: ValueType,
    pub(crate) last_change_index: u64,
    /// In milliseconds of the state's clock.
    pub(crate) expires_at_ms: Option<u64>,
}

impl Properties {
    pub(crate) fn has_expired(&self, now_ms: u64) -> bool {
        self.expires_at_ms.is_some_and(|at_ms| at_ms <= now_ms)
    }
}
