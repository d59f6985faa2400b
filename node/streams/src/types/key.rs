//! Keys: the number of a database and a binary name.

use std::borrow::Borrow;
use std::cmp::Ordering;
use std::fmt;
use std::sync::Arc;

use minicbor::{Decode, Decoder, Encode, Encoder, decode, encode};

use super::names::StreamName;

/// The database that contains the streams.
pub const DEFAULT_DB: u8 = 0;

/// The address of a value in the key space.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub struct Key {
    #[n(0)]
    pub db: u8,
    #[n(1)]
    pub name: KeyName,
}

impl From<&StreamName> for Key {
    fn from(name: &StreamName) -> Key {
        Key { db: DEFAULT_DB, name: name.into() }
    }
}

/// The name of a key: any bytes, ordered by bytes. Cheap to clone.
#[derive(Clone)]
pub struct KeyName(Repr);

#[derive(Clone)]
enum Repr {
    /// Every name that is valid for a stream. A short one needs no allocation.
    Text(StreamName),
    Binary(Arc<[u8]>),
}

impl KeyName {
    pub fn new(bytes: &[u8]) -> KeyName {
        let text = std::str::from_utf8(bytes).ok().and_then(|text| StreamName::new(text).ok());
        KeyName(text.map_or_else(|| Repr::Binary(bytes.into()), Repr::Text))
    }

    #[inline]
    pub fn as_bytes(&self) -> &[u8] {
        match &self.0 {
            Repr::Text(name) => name.as_bytes(),
            Repr::Binary(bytes) => bytes,
        }
    }

    /// Returns `None` if no stream can have this name.
    pub fn as_stream_name(&self) -> Option<&StreamName> {
        match &self.0 {
            Repr::Text(name) => Some(name),
            Repr::Binary(_) => None,
        }
    }
}

impl From<&StreamName> for KeyName {
    fn from(name: &StreamName) -> KeyName {
        KeyName(Repr::Text(name.clone()))
    }
}

impl Borrow<[u8]> for KeyName {
    #[inline]
    fn borrow(&self) -> &[u8] {
        self.as_bytes()
    }
}

impl PartialEq for KeyName {
    fn eq(&self, other: &KeyName) -> bool {
        self.as_bytes() == other.as_bytes()
    }
}

impl Eq for KeyName {}

impl PartialOrd for KeyName {
    fn partial_cmp(&self, other: &KeyName) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for KeyName {
    fn cmp(&self, other: &KeyName) -> Ordering {
        self.as_bytes().cmp(other.as_bytes())
    }
}

impl fmt::Debug for KeyName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.0 {
            Repr::Text(name) => name.fmt(f),
            Repr::Binary(bytes) => write!(f, "b\"{}\"", bytes.escape_ascii()),
        }
    }
}

impl<C> Encode<C> for KeyName {
    fn encode<W: encode::Write>(&self, e: &mut Encoder<W>, _: &mut C) -> Result<(), encode::Error<W::Error>> {
        e.bytes(self.as_bytes())?.ok()
    }
}

impl<'b, C> Decode<'b, C> for KeyName {
    fn decode(d: &mut Decoder<'b>, _: &mut C) -> Result<Self, decode::Error> {
        d.bytes().map(KeyName::new)
    }
}

/// What the key space knows about a key, whatever the type of its value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeyInfo {
    pub key: Key,
    /// A number that is never reused. It is part of the keys of the value's rows.
    pub incarnation: u64,
    /// The log index of the last command that changed the value.
    pub last_change_index: u64,
    /// When a timer deletes the key, in milliseconds since the Unix epoch. `None`: never.
    pub expires_at_ms: Option<u64>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_ordered_by_bytes_whatever_their_representation() {
        let bytes: [&[u8]; 5] = [b"", b"a", b"a\xff", b"b", b"\xfe"];
        let names = bytes.map(KeyName::new);
        assert!(names.is_sorted_by(|a, b| a < b));
        assert_eq!(names.each_ref().map(KeyName::as_bytes), bytes);
        assert_eq!(names.each_ref().map(|name| name.as_stream_name().is_some()), [false, true, false, true, false]);
        for name in names {
            assert_eq!(minicbor::decode::<KeyName>(&minicbor::to_vec(&name).unwrap()).unwrap(), name);
        }
        assert_eq!(size_of::<KeyName>(), size_of::<StreamName>());
    }
}
