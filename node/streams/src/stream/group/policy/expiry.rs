//! Entries that must not get their first delivery, or the one after a wait, after a deadline.
//!
//! No timer watches them. A read checks an entry when it would deliver it, and makes a dead letter of it instead.

use super::Policy;
use crate::stream::group::note::{EXPIRED, INVALID_DEADLINE};
use crate::types::entry::{Entry, Fields};
use crate::types::entry_id::EntryId;

/// The time by which a read judges deadlines.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct DeadlineClock {
    /// In milliseconds since the Unix epoch.
    pub(crate) unix_ms: u64,
    /// A deadline of 0 is none, because that is the value of a number that a program has not set.
    pub(crate) zero_is_none: bool,
}

impl Policy {
    /// Returns true if entries can have a deadline.
    pub fn has_expiry(&self) -> bool {
        self.max_wait_ms.is_some() || self.deadline_field.is_some()
    }

    /// The reason of the dead letter that a first delivery of this entry would make at this time in milliseconds since the Unix epoch.
    pub fn expiry_reason_of(&self, entry: &Entry, unix_ms: u64) -> Option<&'static str> {
        self.expiry_reason(entry.id, entry.fields.packed(), DeadlineClock { unix_ms, zero_is_none: true })
    }

    /// Why an entry with these packed fields must not get its first delivery.
    pub(crate) fn expiry_reason(&self, id: EntryId, packed: &[u8], clock: DeadlineClock) -> Option<&'static str> {
        let DeadlineClock { unix_ms, zero_is_none } = clock;
        if self.max_wait_ms.is_some_and(|wait_ms| id.ms.saturating_add(wait_ms) < unix_ms) {
            return Some(EXPIRED);
        }
        let text = Fields::find_packed(packed, self.deadline_field.as_deref()?).filter(|text| !text.is_empty())?;
        // Some languages write the time with a fraction.
        match str::from_utf8(text).ok().and_then(|text| text.parse::<f64>().ok()).filter(|it| it.is_finite()) {
            Some(0.0) if zero_is_none => None,
            Some(deadline_ms) if deadline_ms < unix_ms as f64 => Some(EXPIRED),
            Some(_) => None,
            // It may have passed, so the entry must not be delivered.
            None => Some(INVALID_DEADLINE),
        }
    }
}
