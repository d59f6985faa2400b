//! A value that is not a stream, with the properties of its key.

use std::borrow::Cow;
use std::num::NonZeroU64;
use std::sync::Arc;

use super::collection::Collection;
use super::page_tree::Page;
use super::pages::Pages;
use crate::types::blob::Blob;
use crate::types::key_info::Properties;
use crate::types::value_type::ValueType;

/// The memory of a key in its database, in bytes.
pub(crate) const KEY_OVERHEAD_BYTES: u64 = 104;
/// What an expiry adds to it.
const EXPIRY_BYTES: u64 = 64;

#[derive(Debug, Clone)]
pub(crate) struct Record {
    pub(crate) value: Value,
    /// In milliseconds of the state's clock.
    pub(crate) expires_at_ms: Option<NonZeroU64>,
    /// The log index of the last command that changed the key.
    pub(crate) last_change_index: u64,
}

/// A collection is never empty.
#[derive(Debug, Clone)]
pub(crate) enum Value {
    String(Blob),
    /// A collection that has one page and is not hashed. Most keys are that small, and this form takes one allocation.
    Small {
        kind: ValueType,
        len: u16,
        page: Arc<[u8]>,
    },
    Large(Arc<Collection>),
}

impl Record {
    pub(crate) fn properties(&self) -> Properties {
        let expires_at_ms = self.expires_at_ms.map(u64::from);
        Properties { kind: self.value.kind(), last_change_index: self.last_change_index, expires_at_ms }
    }

    /// The approximate memory in bytes. It is equal on all replicas, because the limit on memory depends on it.
    pub(crate) fn memory_bytes(&self, name: &Blob) -> u64 {
        let expiry_bytes = if self.expires_at_ms.is_some() { EXPIRY_BYTES } else { 0 };
        KEY_OVERHEAD_BYTES + expiry_bytes + name.allocated_bytes() + self.value.memory_bytes()
    }
}

impl Value {
    /// Returns `None` if the collection is empty.
    pub(crate) fn from_collection(mut collection: Collection) -> Option<Value> {
        collection.take_dirty();
        let first = collection.items.pages().next()?;
        if collection.items.page_count() == 1 && !collection.is_hashed && collection.kind != ValueType::String {
            return Some(Value::Small { kind: collection.kind, len: first.len as u16, page: first.bytes.clone() });
        }
        Some(Value::Large(Arc::new(collection)))
    }

    pub(crate) fn kind(&self) -> ValueType {
        match self {
            Value::String(_) => ValueType::String,
            Value::Small { kind, .. } => *kind,
            Value::Large(collection) => collection.kind,
        }
    }

    /// Returns `None` for a string in one piece.
    pub(crate) fn collection(&self) -> Option<Cow<'_, Collection>> {
        match self {
            Value::String(_) => None,
            Value::Small { kind, len, page } => {
                let items = Pages::from_pages([Page { number: 0, len: (*len).into(), bytes: page.clone() }], 1);
                Some(Cow::Owned(Collection { items, ..Collection::new(*kind) }))
            }
            Value::Large(collection) => Some(Cow::Borrowed(collection)),
        }
    }

    /// Returns `None` for a string in one piece.
    pub(super) fn into_collection(self) -> Option<Collection> {
        match self {
            Value::Large(collection) => Some(Arc::unwrap_or_clone(collection)),
            small => small.collection().map(Cow::into_owned),
        }
    }

    /// Returns true if a checkpoint writes no more than its head when it gets another key.
    pub(crate) fn has_incarnation(&self) -> bool {
        matches!(self, Value::Large(collection) if collection.incarnation.is_some())
    }

    /// The same value for another key that exists beside this one.
    pub(crate) fn copied(self) -> Value {
        match self {
            Value::Large(it) if it.incarnation.is_some() => {
                Value::Large(Arc::new(Collection { incarnation: None, ..Arc::unwrap_or_clone(it) }))
            }
            value => value,
        }
    }

    /// The number of items of a collection.
    pub(crate) fn len(&self) -> usize {
        match self {
            Value::String(_) => 1,
            Value::Small { len, .. } => (*len).into(),
            Value::Large(collection) => collection.len(),
        }
    }

    pub(crate) fn memory_bytes(&self) -> u64 {
        match self {
            Value::String(bytes) => bytes.allocated_bytes(),
            Value::Small { page, .. } => 16 + page.len() as u64,
            Value::Large(collection) => 160 + collection.memory_bytes(),
        }
    }
}
