//! Immutable bytes.

use std::borrow::Borrow;
use std::fmt;
use std::ops::Deref;
use std::sync::Arc;

use bytes::Bytes;
use minicbor::{Decode, Decoder, Encode, Encoder, decode, encode};

const INLINE_BYTES: usize = 22;

/// Bytes that are cheap to clone, and need no allocation if they are few. Unlike [`Bytes`], a blob never keeps a larger buffer
/// in memory.
#[derive(Clone)]
pub struct Blob(Repr);

#[derive(Clone)]
enum Repr {
    Inline(u8, [u8; INLINE_BYTES]),
    Shared(Arc<[u8]>),
}

impl Blob {
    /// The memory that it takes besides its own size, in bytes.
    pub(crate) fn allocated_bytes(&self) -> u64 {
        if let Repr::Shared(bytes) = &self.0 { 16 + bytes.len() as u64 } else { 0 }
    }
}

impl From<&[u8]> for Blob {
    #[inline]
    fn from(bytes: &[u8]) -> Blob {
        let mut inline = [0; INLINE_BYTES];
        let Some(used) = inline.get_mut(..bytes.len()) else { return Blob(Repr::Shared(bytes.into())) };
        used.copy_from_slice(bytes);
        Blob(Repr::Inline(bytes.len() as u8, inline))
    }
}

impl From<&Bytes> for Blob {
    fn from(bytes: &Bytes) -> Blob {
        Blob::from(&**bytes)
    }
}

impl From<&str> for Blob {
    fn from(text: &str) -> Blob {
        Blob::from(text.as_bytes())
    }
}

impl From<&Blob> for Bytes {
    fn from(blob: &Blob) -> Bytes {
        match &blob.0 {
            Repr::Inline(..) => Bytes::copy_from_slice(blob),
            Repr::Shared(bytes) => Bytes::from_owner(bytes.clone()),
        }
    }
}

impl Deref for Blob {
    type Target = [u8];

    #[inline]
    fn deref(&self) -> &[u8] {
        match &self.0 {
            Repr::Inline(length, bytes) => bytes.get(..usize::from(*length)).unwrap_or_default(),
            Repr::Shared(bytes) => bytes,
        }
    }
}

impl Borrow<[u8]> for Blob {
    fn borrow(&self) -> &[u8] {
        self
    }
}

impl PartialEq for Blob {
    fn eq(&self, other: &Blob) -> bool {
        **self == **other
    }
}

impl Eq for Blob {}

impl PartialOrd for Blob {
    fn partial_cmp(&self, other: &Blob) -> Option<std::cmp::Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Blob {
    fn cmp(&self, other: &Blob) -> std::cmp::Ordering {
        (**self).cmp(&**other)
    }
}

impl fmt::Debug for Blob {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "\"{}\"", self.escape_ascii())
    }
}

impl<C> Encode<C> for Blob {
    fn encode<W: encode::Write>(&self, e: &mut Encoder<W>, _: &mut C) -> Result<(), encode::Error<W::Error>> {
        e.bytes(self)?.ok()
    }
}

impl<'b, C> Decode<'b, C> for Blob {
    fn decode(d: &mut Decoder<'b>, _: &mut C) -> Result<Self, decode::Error> {
        d.bytes().map(Blob::from)
    }
}
