//! Rows: how the state is stored.
//!
//! The first byte of a key is the kind of the row. Numbers follow in big-endian order and names as they are, so the order of
//! the keys is that of the state. Each part of the state declares its kinds with [`row_kind!`].

use minicbor::{Decode, Encode};

use super::codec::{self, DecodeError};
use crate::limits::DATABASES;
use crate::types::blob::Blob;
use crate::types::entry_id::EntryId;
use crate::types::names::{ALL_DATABASES, DEFAULT_DB, GroupName, Key, ScheduleName};

/// The key of a row.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RowKey(Vec<u8>);

impl RowKey {
    pub fn as_bytes(&self) -> &[u8] {
        &self.0
    }

    /// Does not validate the bytes: [`describe`](crate::describe) and reading the row do.
    pub fn from_bytes(bytes: impl Into<Vec<u8>>) -> RowKey {
        RowKey(bytes.into())
    }

    /// The number of the row's kind; 0 for an empty key.
    pub(crate) fn kind(&self) -> u8 {
        self.0.first().copied().unwrap_or_default()
    }
}

/// A kind of row. The type that implements it is the decoded key.
pub(crate) trait RowKind: Sized + std::fmt::Debug + Send + Sync + 'static {
    /// The first byte of the key. It never changes.
    const NUMBER: u8;
    /// The names of the value's fields, for tools. `a.b` names the field `b` within `a`, and `.b` a field of the elements
    /// of a list.
    const FIELDS: &[&str];
    type Value;

    fn encode(&self) -> RowKey;

    /// Returns `None` if the key is of another kind, or is not valid.
    fn decode(key: &RowKey) -> Option<Self>;

    fn decode_value<'b>(value: &'b [u8]) -> Result<Self::Value, DecodeError>
    where
        Self::Value: Decode<'b, ()>,
    {
        codec::decode(value)
    }
}

/// Why a row cannot be restored.
pub(crate) enum RowError {
    Undecodable(DecodeError),
    /// The row contradicts others. The text describes how.
    Inconsistent(String),
}

impl From<DecodeError> for RowError {
    fn from(error: DecodeError) -> Self {
        Self::Undecodable(error)
    }
}

impl From<String> for RowError {
    fn from(problem: String) -> Self {
        Self::Inconsistent(problem)
    }
}

/// Declares a kind of row: its number, its name in tools, the parts of its key, its value and the names of the value's fields.
macro_rules! row_kind {
    ($(#[$doc:meta])* $number:literal $label:literal $name:ident { $($part:ident: $type:ty),* } => $value:ty, $fields:expr) => {
        $(#[$doc])*
        pub(crate) struct $name {
            $(pub(crate) $part: $type,)*
        }

        impl $crate::encoding::row::RowKind for $name {
            const NUMBER: u8 = $number;
            const FIELDS: &[&str] = &$fields;
            type Value = $value;

            fn encode(&self) -> $crate::encoding::row::RowKey {
                $crate::encoding::row::encode_key($number, &[$(&self.$part),*])
            }

            fn decode(key: &$crate::encoding::row::RowKey) -> Option<Self> {
                let rest = &mut key.as_bytes().strip_prefix(&[$number])?;
                let decoded = $name { $($part: $crate::encoding::row::KeyPart::take(rest)?,)* };
                rest.is_empty().then_some(decoded)
            }
        }

        impl std::fmt::Debug for $name {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.debug_struct($label)$(.field(stringify!($part), &self.$part))*.finish()
            }
        }
    };
}

pub(crate) use row_kind;

row_kind! {
    /// Marks a deleted stream, group, collection or database, of which rows may be left. Garbage collection deletes these rows later, so the
    /// deletion itself is fast.
    11 "Deleted" DeletedKey { incarnation: u64 } => DeletedRow, []
}

#[derive(Debug, Encode, Decode)]
pub(crate) struct DeletedRow {}

#[inline]
pub(crate) fn encode_key(kind: u8, parts: &[&dyn KeyPart]) -> RowKey {
    let mut key = Vec::with_capacity(1 + parts.iter().map(|part| part.byte_len()).sum::<usize>());
    key.push(kind);
    parts.iter().for_each(|part| part.put(&mut key));
    RowKey(key)
}

/// A part of a key. A name takes all remaining bytes, so it must be the last part.
pub(crate) trait KeyPart {
    fn byte_len(&self) -> usize;

    fn put(&self, key: &mut Vec<u8>);

    /// Removes the part from the front of `rest`. Returns `None` if it is not valid.
    fn take(rest: &mut &[u8]) -> Option<Self>
    where
        Self: Sized;
}

impl KeyPart for u64 {
    fn byte_len(&self) -> usize {
        8
    }

    fn put(&self, key: &mut Vec<u8>) {
        key.extend_from_slice(&self.to_be_bytes());
    }

    fn take(rest: &mut &[u8]) -> Option<u64> {
        let (number, tail) = rest.split_first_chunk()?;
        *rest = tail;
        Some(u64::from_be_bytes(*number))
    }
}

/// The number of a database.
impl KeyPart for u8 {
    fn byte_len(&self) -> usize {
        1
    }

    fn put(&self, key: &mut Vec<u8>) {
        key.push(*self);
    }

    fn take(rest: &mut &[u8]) -> Option<u8> {
        rest.split_off_first().copied().filter(|db| usize::from(*db) < ALL_DATABASES)
    }
}

/// A name with its length, so that other parts can follow it.
impl KeyPart for Blob {
    fn byte_len(&self) -> usize {
        2 + self.len()
    }

    fn put(&self, key: &mut Vec<u8>) {
        key.extend_from_slice(&(self.len() as u16).to_be_bytes());
        key.extend_from_slice(self);
    }

    fn take(rest: &mut &[u8]) -> Option<Blob> {
        let length = u16::from_be_bytes(rest.split_off(..2)?.try_into().ok()?);
        rest.split_off(..usize::from(length)).map(Blob::from)
    }
}

impl KeyPart for EntryId {
    fn byte_len(&self) -> usize {
        16
    }

    fn put(&self, key: &mut Vec<u8>) {
        self.ms.put(key);
        self.seq.put(key);
    }

    fn take(rest: &mut &[u8]) -> Option<EntryId> {
        Some(EntryId::new(u64::take(rest)?, u64::take(rest)?))
    }
}

macro_rules! name_part {
    ($type:ty, $parse:expr) => {
        impl KeyPart for $type {
            fn byte_len(&self) -> usize {
                self.as_bytes().len()
            }

            fn put(&self, key: &mut Vec<u8>) {
                key.extend_from_slice(self.as_bytes());
            }

            fn take(rest: &mut &[u8]) -> Option<Self> {
                let parse: fn(&[u8]) -> Option<Self> = $parse;
                parse(std::mem::take(rest))
            }
        }
    };
}

name_part!(String, |bytes| String::from_utf8(bytes.to_vec()).ok());
name_part!(GroupName, |bytes| GroupName::from_bytes(bytes).ok());
name_part!(ScheduleName, |bytes| ScheduleName::from_bytes(bytes).ok());

/// A name that earlier versions accept is stored as it is. Any other follows the byte 0xFF, which UTF-8 does not contain, and the
/// number of its database.
impl KeyPart for Key {
    fn byte_len(&self) -> usize {
        self.as_bytes().len() + if self.is_extended() { 2 } else { 0 }
    }

    fn put(&self, key: &mut Vec<u8>) {
        if self.is_extended() {
            key.extend_from_slice(&[0xff, self.db()]);
        }
        key.extend_from_slice(self.as_bytes());
    }

    fn take(rest: &mut &[u8]) -> Option<Key> {
        match std::mem::take(rest) {
            [0xff, db @ ..DATABASES, name @ ..] => Key::from_bytes(*db, name).ok().filter(Key::is_extended),
            name => Key::from_bytes(DEFAULT_DB, name).ok().filter(|key| !key.is_extended()),
        }
    }
}
