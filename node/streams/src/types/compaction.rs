//! The settings with which a stream keeps only the last entries of each value of its key field.

use minicbor::{Decode, Encode};

use super::blob::Blob;
use super::entry::Fields;
use super::refusal::Refusal;
use crate::limits::{KEPT_PER_KEY_MAX, NAME_BYTES_MAX, TOMBSTONE_MS_MAX};

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Compaction {
    /// The entries that each key keeps: 1 to [`KEPT_PER_KEY_MAX`].
    #[n(0)]
    pub keep: u64,
    /// `None`: every key stays.
    #[n(1)]
    pub tombstone: Option<Tombstone>,
}

/// Describes the entries that mark their keys as deleted.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Tombstone {
    /// 1 to [`NAME_BYTES_MAX`] bytes.
    #[n(0)]
    pub field: Blob,
    /// The field alone is not enough, because an entry with `deleted=false` must stay.
    #[n(1)]
    pub value: Blob,
    /// How long such an entry stays after the earlier entries of its key were deleted, in milliseconds. A reader that has seen one of
    /// those has this time to reach the tombstone.
    #[n(2)]
    pub lifetime_ms: u64,
}

impl Compaction {
    pub(crate) fn check(&self) -> Result<(), Refusal> {
        if self.keep == 0 {
            return Err(Refusal::invalid("keep", "must be at least 1"));
        }
        Refusal::check_limit("keep", self.keep, KEPT_PER_KEY_MAX)?;
        let Some(Tombstone { field, value, lifetime_ms }) = &self.tombstone else { return Ok(()) };
        if self.keep != 1 {
            let problem = "must be 1 with tombstones, because an earlier entry would bring a deleted key back";
            return Err(Refusal::invalid("keep", problem));
        }
        if field.is_empty() {
            return Err(Refusal::invalid("tombstone.field", "must not be empty"));
        }
        if *lifetime_ms == 0 {
            return Err(Refusal::invalid("tombstone.lifetime_ms", "must be at least 1"));
        }
        Refusal::check_limit("tombstone.field", field.len() as u64, NAME_BYTES_MAX as u64)?;
        Refusal::check_limit("tombstone.value", value.len() as u64, NAME_BYTES_MAX as u64)?;
        Refusal::check_limit("tombstone.lifetime_ms", *lifetime_ms, TOMBSTONE_MS_MAX)
    }

    /// The size of its texts.
    pub(crate) fn byte_len(&self) -> usize {
        self.tombstone.as_ref().map_or(0, |tombstone| tombstone.field.len() + tombstone.value.len())
    }
}

impl Tombstone {
    /// Returns true if an entry with these packed fields is a tombstone.
    pub(crate) fn matches(&self, packed: &[u8]) -> bool {
        Fields::find_packed(packed, &self.field) == Some(&self.value)
    }
}
