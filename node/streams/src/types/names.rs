//! Names of keys, groups, consumers and schedules: any bytes, and for a key the number of a database.
//!
//! Every name also has a text form, for gRPC, the command line and metrics. For most names it is the name itself. The others are
//! *escaped*: `millstream://3/orders` is the key `orders` in database 3, and `millstream://0/a%FF` has the byte 0xFF.

use std::cmp::Ordering;
use std::fmt::{self, Write as _};
use std::sync::Arc;

use minicbor::{Decode, Decoder, Encode, Encoder, decode, encode};
use smol_str::SmolStr;

use super::value_type::ValueType;
use crate::limits::{DATABASES, NAME_BYTES_MAX};

/// The database that a client has until it selects another one.
pub const DEFAULT_DB: u8 = 0;
/// The database in which nodes keep scripts and functions. Clients cannot reach it.
pub const SCRIPTS_DB: u8 = DATABASES;
/// The database in which nodes keep the numbers of their subscribers. Clients cannot reach it.
pub const SUBSCRIBERS_DB: u8 = DATABASES + 1;
/// The first of the databases with the deadlines of the fields of hashes, one for each database of clients. No command names a key there.
pub(crate) const DEADLINES_DB: u8 = DATABASES + 2;
/// The number of all databases.
pub(crate) const ALL_DATABASES: usize = (DEADLINES_DB + DATABASES) as usize;

/// The database of clients whose keys or deadlines a database has. `None` for those of scripts and subscribers.
pub(crate) fn owning_database(db: u8) -> Option<u8> {
    if db < DATABASES { Some(db) } else { db.checked_sub(DEADLINES_DB) }
}

const ESCAPED: &str = "millstream://";

/// Why a text is not a valid name.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum NameError {
    /// The text form of a key must not be empty.
    #[error("a stream name must not be empty")]
    Empty,
    /// The name has too many bytes.
    #[error("a name of {bytes} bytes is longer than {max}")]
    TooLong { bytes: usize, max: usize },
}

#[derive(Clone, PartialEq, Eq, Hash)]
enum Name {
    /// In the default database, and equal to its text form. A short one needs no allocation.
    Plain(SmolStr),
    Escaped(Arc<Escaped>),
}

#[derive(PartialEq, Eq, Hash)]
struct Escaped {
    db: u8,
    bytes: Box<[u8]>,
    text: String,
}

impl Name {
    fn from_bytes(db: u8, bytes: &[u8], is_key: bool) -> Result<Name, NameError> {
        match std::str::from_utf8(bytes) {
            Ok(text) if db == DEFAULT_DB => Name::literal(text, is_key),
            _ => Name::escaped(db, bytes),
        }
    }

    /// The name in the default database that has the bytes of this text.
    #[inline]
    fn literal(text: &str, is_key: bool) -> Result<Name, NameError> {
        let looks_escaped = text.starts_with(ESCAPED) && unescape(text, is_key).is_some();
        if NAME_BYTES_MAX < text.len() || is_key && text.is_empty() || looks_escaped {
            return Name::escaped(DEFAULT_DB, text.as_bytes());
        }
        Ok(Name::Plain(SmolStr::new(text)))
    }

    fn escaped(db: u8, bytes: &[u8]) -> Result<Name, NameError> {
        if NAME_BYTES_MAX < bytes.len() {
            return Err(NameError::TooLong { bytes: bytes.len(), max: NAME_BYTES_MAX });
        }
        let mut text = String::with_capacity(ESCAPED.len() + 3 + bytes.len());
        text.extend([ESCAPED, itoa::Buffer::new().format(db), "/"]);
        for &byte in bytes {
            match byte.is_ascii_graphic() && byte != b'%' {
                true => text.push(byte.into()),
                false => _ = write!(text, "%{byte:02X}"),
            }
        }
        Ok(Name::Escaped(Arc::new(Escaped { db, bytes: bytes.into(), text })))
    }

    fn from_text(text: &str, is_key: bool) -> Result<Name, NameError> {
        match unescape(text, is_key) {
            Some((db, bytes)) => Name::from_bytes(db, &bytes, is_key),
            None if is_key && text.is_empty() => Err(NameError::Empty),
            None => Name::literal(text, is_key),
        }
    }

    #[inline]
    fn parts(&self) -> (u8, &[u8]) {
        match self {
            Name::Plain(text) => (DEFAULT_DB, text.as_bytes()),
            Name::Escaped(name) => (name.db, &name.bytes),
        }
    }

    fn text(&self) -> &str {
        match self {
            Name::Plain(text) => text,
            Name::Escaped(name) => &name.text,
        }
    }

    /// The name if it has the plain encoding: text in the default database.
    #[inline]
    fn as_utf8(&self) -> Option<&str> {
        match self {
            Name::Plain(text) => Some(text),
            Name::Escaped(name) => {
                std::str::from_utf8(&name.bytes).ok().filter(|text| name.db == DEFAULT_DB && !text.is_empty())
            }
        }
    }

    fn encode_parts<W: encode::Write>(&self, e: &mut Encoder<W>) -> Result<(), encode::Error<W::Error>> {
        let (db, bytes) = self.parts();
        e.array(2)?.u8(db)?.bytes(bytes)?.ok()
    }

    #[inline]
    fn decode(d: &mut Decoder<'_>, is_key: bool) -> Result<Name, decode::Error> {
        // The first three bits are the major type of CBOR, and 3 is text. `Decoder::datatype` takes longer.
        match d.input().get(d.position()).is_some_and(|first| first >> 5 == 3) {
            true => Name::literal(d.str()?, is_key).map_err(decode::Error::message),
            false => Name::decode_parts(d, is_key),
        }
    }

    #[cold]
    fn decode_parts(d: &mut Decoder<'_>, is_key: bool) -> Result<Name, decode::Error> {
        let length = d.array()?;
        let db = d.u8()?;
        if length != Some(2) || DEADLINES_DB <= db || !is_key && db != DEFAULT_DB {
            return Err(decode::Error::message("not a name"));
        }
        Name::from_bytes(db, d.bytes()?, is_key).map_err(decode::Error::message)
    }
}

/// The database and the bytes of an escaped name. Returns `None` for any other text.
fn unescape(text: &str, is_key: bool) -> Option<(u8, Vec<u8>)> {
    let (db, rest) = text.strip_prefix(ESCAPED)?.split_once('/')?;
    let db = db.parse().ok().filter(|db| *db < if is_key { DATABASES } else { 1 })?;
    let mut parts = rest.split('%');
    let mut bytes = parts.next()?.as_bytes().to_vec();
    for part in parts {
        let (digits, rest) = part.split_at_checked(2)?;
        bytes.push(u8::from_str_radix(digits, 16).ok()?);
        bytes.extend(rest.bytes());
    }
    Some((db, bytes))
}

macro_rules! name {
    ($(#[$doc:meta])* $name:ident, is_key: $is_key:literal) => {
        $(#[$doc])*
        #[derive(Clone, PartialEq, Eq, Hash)]
        pub struct $name(Name);

        impl $name {
            /// Parses the text form of a name.
            pub fn new(text: impl AsRef<str>) -> Result<Self, NameError> {
                Name::from_text(text.as_ref(), $is_key).map(Self)
            }

            /// The text form.
            pub fn as_str(&self) -> &str {
                self.0.text()
            }

            /// The name as Redis clients see it.
            #[inline]
            pub fn as_bytes(&self) -> &[u8] {
                self.0.parts().1
            }
        }

        impl Ord for $name {
            #[inline(always)]
            fn cmp(&self, other: &Self) -> Ordering {
                match (&self.0, &other.0) {
                    (Name::Plain(left), Name::Plain(right)) => left.as_bytes().cmp(right.as_bytes()),
                    (left, right) => left.parts().cmp(&right.parts()),
                }
            }
        }

        impl PartialOrd for $name {
            fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
                Some(self.cmp(other))
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(self.as_str())
            }
        }

        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                fmt::Debug::fmt(self.as_str(), f)
            }
        }

        impl AsRef<str> for $name {
            fn as_ref(&self) -> &str {
                self.as_str()
            }
        }

        impl std::str::FromStr for $name {
            type Err = NameError;

            fn from_str(name: &str) -> Result<Self, Self::Err> {
                Self::new(name)
            }
        }

        impl<C> Encode<C> for $name {
            fn encode<W: encode::Write>(&self, e: &mut Encoder<W>, _: &mut C) -> Result<(), encode::Error<W::Error>> {
                match self.0.as_utf8() {
                    Some(text) => e.str(text)?.ok(),
                    None => self.0.encode_parts(e),
                }
            }
        }

        impl<'b, C> Decode<'b, C> for $name {
            fn decode(d: &mut Decoder<'b>, _: &mut C) -> Result<Self, decode::Error> {
                Name::decode(d, $is_key).map(Self)
            }
        }
    };
}

name! {
    /// A database and a name of at most [`NAME_BYTES_MAX`] bytes, ordered by both. Cheap to clone.
    Key, is_key: true
}

/// The key of a stream.
pub type StreamName = Key;

name! {
    /// The name of a consumer group: at most [`NAME_BYTES_MAX`] bytes, ordered by bytes. Cheap to clone.
    GroupName, is_key: false
}

name! {
    /// The name of a consumer: at most [`NAME_BYTES_MAX`] bytes, ordered by bytes. Cheap to clone.
    ConsumerName, is_key: false
}

name! {
    /// The name of a schedule: at most [`NAME_BYTES_MAX`] bytes, ordered by bytes. Cheap to clone.
    ScheduleName, is_key: false
}

impl Key {
    /// Returns true if the name is empty, not text, or not in the default database. Rows store such a name in another form.
    #[inline]
    pub(crate) fn is_extended(&self) -> bool {
        self.0.as_utf8().is_none()
    }

    pub fn from_bytes(db: u8, name: &[u8]) -> Result<Key, NameError> {
        Name::from_bytes(db, name, true).map(Key)
    }

    #[inline]
    pub fn db(&self) -> u8 {
        self.0.parts().0
    }

    /// Returns true if the key is in the database of `prefix`, and its name starts with that of `prefix`.
    pub fn starts_with(&self, prefix: &Key) -> bool {
        self.db() == prefix.db() && self.as_bytes().starts_with(prefix.as_bytes())
    }

    /// Encodes the key as a database and bytes even if it is plain text, as timers do.
    pub(crate) fn encode_parts<C, W: encode::Write>(
        &self,
        e: &mut Encoder<W>,
        _: &mut C,
    ) -> Result<(), encode::Error<W::Error>> {
        self.0.encode_parts(e)
    }
}

impl GroupName {
    /// The name of a type, for code that treats the clients that wait for its elements like a group.
    pub fn of_type(kind: ValueType) -> GroupName {
        GroupName(Name::Plain(SmolStr::new_static(kind.name())))
    }

    /// Returns true for the [name](Self::of_type) of a type whose elements a client can wait for.
    pub fn is_of_type(&self) -> bool {
        [ValueType::List, ValueType::SortedSet].iter().any(|kind| *self == Self::of_type(*kind))
    }

    pub fn from_bytes(name: &[u8]) -> Result<GroupName, NameError> {
        Name::from_bytes(DEFAULT_DB, name, false).map(GroupName)
    }
}

impl ScheduleName {
    /// It precedes all others. No schedule has it.
    pub const EMPTY: ScheduleName = ScheduleName(Name::Plain(SmolStr::new_static("")));

    pub fn from_bytes(name: &[u8]) -> Result<ScheduleName, NameError> {
        Name::from_bytes(DEFAULT_DB, name, false).map(ScheduleName)
    }
}

impl ConsumerName {
    pub fn from_bytes(name: &[u8]) -> Result<ConsumerName, NameError> {
        Name::from_bytes(DEFAULT_DB, name, false).map(ConsumerName)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_key_has_a_text_form_and_an_encoding() {
        for (db, bytes, text, is_extended) in [
            (0, &b"orders 100%"[..], "orders 100%", false),
            (3, b"orders 100%", "millstream://3/orders%20100%25", true),
            (0, b"a\xff", "millstream://0/a%FF", true),
            (0, b"", "millstream://0/", true),
            (0, b"millstream://3/a", "millstream://0/millstream://3/a", false),
            (0, b"millstream://16/a", "millstream://16/a", false),
        ] {
            let key = Key::from_bytes(db, bytes).expect("valid");
            assert_eq!((key.as_str(), key.is_extended()), (text, is_extended));
            assert_eq!(Key::new(text).map(|key| (key.db(), key.as_bytes().to_vec())), Ok((db, bytes.to_vec())));
            assert_eq!(minicbor::decode(&minicbor::to_vec(&key).expect("encoded")).ok(), Some(key));
        }
    }

    #[test]
    fn the_limit_applies_to_the_bytes_and_not_to_the_text_form() {
        let key = Key::from_bytes(1, &[0xff; NAME_BYTES_MAX]).expect("valid");
        assert_eq!(Key::new(key.as_str()), Ok(key));
        assert_eq!(Key::from_bytes(0, &[b'a'; 1_025]), Err(NameError::TooLong { bytes: 1_025, max: 1_024 }));
    }
}
