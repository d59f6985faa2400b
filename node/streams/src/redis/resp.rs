//! Replies in both versions of the protocol.
//!
//! A value has an encoding in each version: a map of RESP3 is a flat array in RESP2, and null is a bulk string or an array of
//! length -1. So the code that makes a reply does not depend on the version of the connection.
//!
//! Source: <https://redis.io/docs/latest/develop/reference/protocol-spec/>.

use bytes::{Bytes, BytesMut};

use crate::types::entry::Fields;
use crate::types::number::format_float;

/// The encoded bytes of a short string without its content.
pub(super) const BULK_BYTES: usize = 6;

/// The protocol version of a connection: 2 until `HELLO 3`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Version {
    #[default]
    Two,
    Three,
}

/// A value of the Redis protocol.
#[derive(Debug, Clone, PartialEq)]
pub enum Resp {
    /// A constant line.
    Simple(&'static str),
    /// A line. Line ends within it become spaces.
    Line(String),
    /// An error: a code in capitals, a space, and a message.
    Error(String),
    Integer(i64),
    /// In RESP2 a bulk string.
    Double(f64),
    /// In RESP2 the integer 0 or 1.
    Boolean(bool),
    /// Decimal digits; in RESP2 a bulk string.
    BigNumber(String),
    Bulk(Bytes),
    /// Formatted text; in RESP2 a bulk string.
    Verbatim(String),
    /// Null in place of a string.
    Null,
    /// Null in place of an array.
    NullArray,
    Array(Vec<Resp>),
    Set(Vec<Resp>),
    Map(Vec<(Resp, Resp)>),
    /// A map in RESP3 and an array of pairs in RESP2, for the streams of XREAD.
    Pairs(Vec<(Resp, Resp)>),
    /// An array of pairs in RESP3 and a flat array in RESP2, for members with their scores.
    Tuples(Vec<(Resp, Resp)>),
    /// A message that no request has asked for; in RESP2 an array.
    Push(Vec<Resp>),
    /// An array of the names and values of an entry. As separate values, short ones would take up to 50 times their size.
    Fields(Fields),
    /// An array that is encoded already.
    Written(Written),
    /// A reply that is encoded already, in the version of its connection.
    Encoded(Bytes),
}

/// An array of stream entries that are encoded one by one, for long replies: small entries take several times their size as
/// [`Resp`] values. Both versions of the protocol encode them alike.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Written {
    items: usize,
    bytes: BytesMut,
}

impl Written {
    /// Adds a stream entry: the two parts of its id, and `count` pairs of a name and a value.
    pub fn push_entry<'a>(&mut self, id: (u64, u64), count: usize, fields: impl Iterator<Item = (&'a [u8], &'a [u8])>) {
        let out = &mut self.bytes;
        let mut ms = itoa::Buffer::new();
        let mut seq = itoa::Buffer::new();
        let ms = ms.format(id.0).as_bytes();
        let seq = seq.format(id.1).as_bytes();
        out.extend_from_slice(b"*2\r\n");
        put_number(out, b'$', (ms.len() + 1 + seq.len()) as i64);
        out.extend_from_slice(ms);
        put_line(out, b'-', seq);
        put_fields(out, count, fields);
        self.items += 1;
    }

    /// Reserves capacity for at least `bytes` more bytes.
    pub fn reserve(&mut self, bytes: usize) {
        self.bytes.reserve(bytes);
    }

    pub fn is_empty(&self) -> bool {
        self.items == 0
    }

    /// Bytes of all items.
    pub fn len(&self) -> usize {
        self.bytes.len()
    }

    /// Adds the header of the array to `out`, and returns the bytes that must follow it, without copying them.
    pub fn into_items(self, out: &mut BytesMut) -> Bytes {
        put_number(out, b'*', self.items as i64);
        self.bytes.freeze()
    }

    /// Allocated bytes.
    pub fn held(&self) -> usize {
        self.bytes.capacity()
    }
}

impl Resp {
    pub const OK: Self = Self::Simple("OK");

    /// A bulk string.
    pub fn text(text: impl Into<String>) -> Self {
        Self::Bulk(text.into().into_bytes().into())
    }

    pub fn is_error(&self) -> bool {
        matches!(self, Self::Error(_)) || matches!(self, Self::Encoded(bytes) if bytes.starts_with(b"-"))
    }

    /// The approximate size in memory, in bytes.
    pub fn bytes(&self) -> usize {
        let pair = |(name, value): &(Self, Self)| name.bytes() + value.bytes();
        size_of::<Self>()
            + match self {
                Self::Line(text) | Self::Error(text) | Self::Verbatim(text) | Self::BigNumber(text) => text.len(),
                Self::Bulk(bytes) | Self::Encoded(bytes) => bytes.len(),
                Self::Array(items) | Self::Set(items) | Self::Push(items) => items.iter().map(Self::bytes).sum(),
                Self::Map(pairs) | Self::Pairs(pairs) | Self::Tuples(pairs) => pairs.iter().map(pair).sum(),
                Self::Fields(fields) => fields.packed_len() + 2 * fields.len() * BULK_BYTES,
                Self::Written(written) => written.len(),
                Self::Simple(_)
                | Self::Integer(_)
                | Self::Double(_)
                | Self::Boolean(_)
                | Self::Null
                | Self::NullArray => 0,
            }
    }

    pub fn encode(&self, version: Version, out: &mut BytesMut) {
        let three = version == Version::Three;
        match self {
            Self::Simple(line) => put_line(out, b'+', line.as_bytes()),
            Self::Line(line) => put_line(out, b'+', &one_line(line)),
            Self::Error(text) => put_line(out, b'-', &one_line(text)),
            Self::Integer(number) => put_number(out, b':', *number),
            Self::Double(number) if three => put_line(out, b',', format_float(*number).as_bytes()),
            Self::Double(number) => put_bulk(out, b'$', format_float(*number).as_bytes()),
            Self::Boolean(value) if three => put_line(out, b'#', if *value { b"t" } else { b"f" }),
            Self::Boolean(value) => put_number(out, b':', (*value).into()),
            Self::BigNumber(digits) if three => put_line(out, b'(', &one_line(digits)),
            Self::BigNumber(digits) => put_bulk(out, b'$', &one_line(digits)),
            Self::Encoded(bytes) => out.extend_from_slice(bytes),
            Self::Push(items) => put_all(out, if three { b'>' } else { b'*' }, items, version),
            Self::Bulk(bytes) => put_bulk(out, b'$', bytes),
            Self::Verbatim(text) if three => {
                let content = [b"txt:", text.as_bytes()].concat();
                put_bulk(out, b'=', &content);
            }
            Self::Verbatim(text) => put_bulk(out, b'$', text.as_bytes()),
            Self::Null | Self::NullArray if three => out.extend_from_slice(b"_\r\n"),
            Self::Null => out.extend_from_slice(b"$-1\r\n"),
            Self::NullArray => out.extend_from_slice(b"*-1\r\n"),
            Self::Array(items) => put_all(out, b'*', items, version),
            Self::Fields(fields) => put_fields(out, fields.len(), fields.iter()),
            Self::Written(Written { items, bytes }) => {
                put_number(out, b'*', *items as i64);
                out.extend_from_slice(bytes);
            }
            Self::Set(items) => put_all(out, if three { b'~' } else { b'*' }, items, version),
            Self::Map(pairs) | Self::Pairs(pairs) if three => {
                put_number(out, b'%', pairs.len() as i64);
                put_flat(out, pairs, version);
            }
            Self::Map(pairs) | Self::Tuples(pairs) if !three => {
                put_number(out, b'*', 2 * pairs.len() as i64);
                put_flat(out, pairs, version);
            }
            Self::Map(pairs) | Self::Pairs(pairs) | Self::Tuples(pairs) => {
                put_number(out, b'*', pairs.len() as i64);
                for (name, value) in pairs {
                    put_number(out, b'*', 2);
                    name.encode(version, out);
                    value.encode(version, out);
                }
            }
        }
    }
}

/// Replaces line ends, which would end the reply.
fn one_line(text: &str) -> Vec<u8> {
    text.bytes().map(|byte| if matches!(byte, b'\r' | b'\n') { b' ' } else { byte }).collect()
}

fn put_line(out: &mut BytesMut, kind: u8, line: &[u8]) {
    out.reserve(line.len() + 3);
    out.extend_from_slice(&[kind]);
    out.extend_from_slice(line);
    out.extend_from_slice(b"\r\n");
}

fn put_number(out: &mut BytesMut, kind: u8, number: i64) {
    // Most numbers are lengths of one or two digits, and one copy of a constant size is much faster than three others.
    match u8::try_from(number) {
        Ok(digit @ 0..10) => out.extend_from_slice(&[kind, b'0' + digit, b'\r', b'\n']),
        Ok(small @ 10..100) => out.extend_from_slice(&[kind, b'0' + small / 10, b'0' + small % 10, b'\r', b'\n']),
        _ => put_line(out, kind, itoa::Buffer::new().format(number).as_bytes()),
    }
}

fn put_bulk(out: &mut BytesMut, kind: u8, bytes: &[u8]) {
    put_number(out, kind, bytes.len() as i64);
    out.reserve(bytes.len() + 2);
    out.extend_from_slice(bytes);
    out.extend_from_slice(b"\r\n");
}

fn put_fields<'a>(out: &mut BytesMut, count: usize, fields: impl Iterator<Item = (&'a [u8], &'a [u8])>) {
    put_number(out, b'*', 2 * count as i64);
    for (name, value) in fields {
        put_bulk(out, b'$', name);
        put_bulk(out, b'$', value);
    }
}

fn put_all(out: &mut BytesMut, kind: u8, items: &[Resp], version: Version) {
    put_number(out, kind, items.len() as i64);
    items.iter().for_each(|item| item.encode(version, out));
}

fn put_flat(out: &mut BytesMut, pairs: &[(Resp, Resp)], version: Version) {
    for (name, value) in pairs {
        name.encode(version, out);
        value.encode(version, out);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn encoded(reply: &Resp, version: Version) -> String {
        let mut out = BytesMut::new();
        reply.encode(version, &mut out);
        String::from_utf8_lossy(&out).replace("\r\n", " ").trim_end().to_owned()
    }

    #[test]
    fn written_entries_are_arrays_of_an_id_and_fields() {
        let mut written = Written::default();
        written.push_entry((17, 0), 1, [(&b"f"[..], &b"value"[..])].into_iter());
        assert_eq!(encoded(&Resp::Written(written), Version::Three), "*1 *2 $4 17-0 *2 $1 f $5 value");
    }

    #[test]
    fn both_versions() {
        let pair = || vec![(Resp::text("a"), Resp::Integer(-7))];
        for (reply, two, three) in [
            (Resp::OK, "+OK", "+OK"),
            (Resp::Error("ERR a\r\nb".into()), "-ERR a  b", "-ERR a  b"),
            (Resp::Integer(i64::MIN), ":-9223372036854775808", ":-9223372036854775808"),
            (Resp::Array([9, 10, 99, 100].map(Resp::Integer).into()), "*4 :9 :10 :99 :100", "*4 :9 :10 :99 :100"),
            (Resp::Line("a\nb".into()), "+a b", "+a b"),
            (Resp::text(""), "$0", "$0"),
            (Resp::Verbatim("hi".into()), "$2 hi", "=6 txt:hi"),
            (Resp::Null, "$-1", "_"),
            (Resp::NullArray, "*-1", "_"),
            (Resp::Array(vec![Resp::Null, Resp::Array(Vec::new())]), "*2 $-1 *0", "*2 _ *0"),
            (Resp::Set(vec![Resp::Integer(1)]), "*1 :1", "~1 :1"),
            (Resp::Map(pair()), "*2 $1 a :-7", "%1 $1 a :-7"),
            (Resp::Pairs(pair()), "*1 *2 $1 a :-7", "%1 $1 a :-7"),
        ] {
            assert_eq!(encoded(&reply, Version::Two), two);
            assert_eq!(encoded(&reply, Version::Three), three);
        }
    }
}
