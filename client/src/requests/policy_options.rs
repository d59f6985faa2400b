//! The conditions in the filter of a policy.

use bytes::Bytes;
use millstream_proto::v1 as pb;
use millstream_proto::v1::field_condition::Test;

/// A condition of a filter. It examines the first field of an entry with the given name.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct FieldCondition {
    /// The name, 1 to 1,024 bytes.
    pub field: Bytes,
    /// What the field must meet.
    pub test: FieldTest,
}

/// What a [`FieldCondition`] requires.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum FieldTest {
    /// The field has this value.
    Equals(Bytes),
    /// The field has one of these 1 to 1,000 values.
    OneOf(Vec<Bytes>),
    /// The value starts with these bytes.
    Prefix(Bytes),
    /// The entry has the field.
    Exists,
    /// A test of a newer server that this version does not know. A policy that contains it is refused.
    Unknown,
}

impl FieldCondition {
    /// The field has this value.
    pub fn equals(field: impl Into<Bytes>, value: impl Into<Bytes>) -> Self {
        Self { field: field.into(), test: FieldTest::Equals(value.into()) }
    }

    /// The field has one of these 1 to 1,000 values.
    pub fn one_of(field: impl Into<Bytes>, values: impl IntoIterator<Item = impl Into<Bytes>>) -> Self {
        Self { field: field.into(), test: FieldTest::OneOf(values.into_iter().map(Into::into).collect()) }
    }

    /// The value of the field starts with `prefix`.
    pub fn prefix(field: impl Into<Bytes>, prefix: impl Into<Bytes>) -> Self {
        Self { field: field.into(), test: FieldTest::Prefix(prefix.into()) }
    }

    /// The entry has the field.
    pub fn exists(field: impl Into<Bytes>) -> Self {
        Self { field: field.into(), test: FieldTest::Exists }
    }

    pub(crate) fn into_message(self) -> pb::FieldCondition {
        let test = match self.test {
            FieldTest::Equals(value) => Some(Test::Equals(value)),
            FieldTest::OneOf(values) => Some(Test::OneOf(pb::FieldValues { values })),
            FieldTest::Prefix(prefix) => Some(Test::Prefix(prefix)),
            FieldTest::Exists => Some(Test::Exists(true)),
            FieldTest::Unknown => None,
        };
        pb::FieldCondition { field: self.field, test }
    }

    pub(crate) fn from_message(condition: pb::FieldCondition) -> Self {
        let test = match condition.test {
            Some(Test::Equals(value)) => FieldTest::Equals(value),
            Some(Test::OneOf(list)) => FieldTest::OneOf(list.values),
            Some(Test::Prefix(prefix)) => FieldTest::Prefix(prefix),
            Some(Test::Exists(true)) => FieldTest::Exists,
            Some(Test::Exists(false)) | None => FieldTest::Unknown,
        };
        Self { field: condition.field, test }
    }
}
