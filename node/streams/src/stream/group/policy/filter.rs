//! The filter of a policy: which entries a group receives.

use std::collections::BTreeSet;

use minicbor::{Decode, Encode};

use crate::limits::{FILTER_BYTES_MAX, FILTER_CONDITIONS_MAX, FILTER_VALUES_MAX};
use crate::types::blob::Blob;
use crate::types::entry::Fields;
use crate::types::refusal::Refusal;

/// A condition on the first field of an entry with a given name.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct FieldCondition {
    #[n(0)]
    #[cbor(with = "minicbor::bytes")]
    pub field: Vec<u8>,
    #[n(1)]
    pub test: FieldTest,
}

/// What the value of a field must be. An entry without the field meets no test.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum FieldTest {
    /// One of 1 to [`FILTER_VALUES_MAX`] values.
    #[n(0)]
    OneOf(#[n(0)] BTreeSet<Blob>),
    #[n(1)]
    Prefix(#[n(0)] Blob),
    #[n(2)]
    Exists,
}

impl FieldCondition {
    pub(crate) fn is_met_by(&self, packed: &[u8]) -> bool {
        Fields::find_packed(packed, &self.field).is_some_and(|value| match &self.test {
            FieldTest::OneOf(values) => values.contains(value),
            FieldTest::Prefix(prefix) => value.starts_with(prefix) || crate::mutant!(FilterIgnoresPrefix),
            FieldTest::Exists => true,
        })
    }

    pub(crate) fn value_count(&self) -> usize {
        if let FieldTest::OneOf(values) = &self.test { values.len() } else { 1 }
    }

    /// The bytes of its name and values.
    pub(crate) fn byte_len(&self) -> usize {
        let values = match &self.test {
            FieldTest::OneOf(values) => values.iter().map(|value| value.len()).sum(),
            FieldTest::Prefix(prefix) => prefix.len(),
            FieldTest::Exists => 0,
        };
        self.field.len() + values
    }
}

/// Refuses a filter that is empty or too large. The caller checks the names of the fields.
pub(crate) fn check(filter: &[FieldCondition]) -> Result<(), Refusal> {
    if filter.is_empty() {
        return Err(Refusal::invalid("policy.filter", "needs at least one condition"));
    }
    Refusal::check_limit("policy.filter", filter.len() as u64, FILTER_CONDITIONS_MAX)?;
    for condition in filter {
        if let FieldTest::OneOf(values) = &condition.test {
            if values.is_empty() {
                return Err(Refusal::invalid("policy.filter.one_of", "needs at least one value"));
            }
            Refusal::check_limit("policy.filter.one_of", values.len() as u64, FILTER_VALUES_MAX)?;
        }
    }
    let bytes: usize = filter.iter().map(FieldCondition::byte_len).sum();
    Refusal::check_limit("bytes of policy.filter", bytes as u64, FILTER_BYTES_MAX)
}
