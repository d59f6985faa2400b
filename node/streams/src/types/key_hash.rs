//! The hash by which the index of a stream knows a value of its key field.

use minicbor::{Decode, Encode};
use sha2::{Digest, Sha256};

use super::entry::Fields;
use super::pair_order::order_by_pair;

/// The first 128 bits of the SHA-256 of a key. Nobody can find two keys with the same hash, so it replaces the key everywhere. The
/// command that erases a key therefore does not write that key to the log.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Encode, Decode)]
pub struct KeyHash {
    #[n(0)]
    pub(crate) high: u64,
    #[n(1)]
    pub(crate) low: u64,
}

order_by_pair!(KeyHash, high, low);

impl KeyHash {
    /// The hash of a value of the key field.
    pub fn of(key: &[u8]) -> KeyHash {
        let digest: [u8; 32] = Sha256::digest(key).into();
        KeyHash::take(&mut &digest[..]).unwrap_or_default()
    }

    /// Returns true if an entry with these packed fields has this key in `field`.
    pub(crate) fn is_in(self, packed: &[u8], field: &[u8]) -> bool {
        Fields::find_packed(packed, field).is_some_and(|value| KeyHash::of(value) == self)
    }

    /// Appends its 16 bytes.
    #[inline]
    pub(crate) fn put(self, out: &mut Vec<u8>) {
        out.extend_from_slice(&(u128::from(self.high) << 64 | u128::from(self.low)).to_be_bytes());
    }

    /// Removes a hash from the front. `None` if the bytes are incomplete.
    #[inline]
    pub(crate) fn take(rest: &mut &[u8]) -> Option<KeyHash> {
        let (bytes, tail) = rest.split_first_chunk()?;
        *rest = tail;
        let number = u128::from_be_bytes(*bytes);
        Some(KeyHash { high: (number >> 64) as u64, low: number as u64 })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The example of FIPS 180-2.
    #[test]
    fn the_hash_is_the_beginning_of_sha_256() {
        assert_eq!(KeyHash::of(b"abc"), KeyHash { high: 0xba78_16bf_8f01_cfea, low: 0x4141_40de_5dae_2223 });
    }
}
