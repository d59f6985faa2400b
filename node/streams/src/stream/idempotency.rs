//! Idempotent appends (IDMP): producer ids and keys.

use bytes::Bytes;
use minicbor::{Decode, Decoder, Encode, Encoder, decode, encode};
use xxhash_rust::xxh3::{Xxh3Default, xxh3_128};

use crate::limits::{PRODUCER_BYTES_MAX, PRODUCER_STORED_BYTES_MAX};
use crate::types::entry::Fields;
use crate::types::names::NameError;

/// Its first byte keeps it apart from the names that people choose.
const WEBHOOK_PRODUCER: &[u8] = b"\0webhooks";

/// How a producer id or key is stored: as it is, or, if it has more than [`PRODUCER_STORED_BYTES_MAX`] bytes, as its
/// first bytes and the XXH3-128 of all, little-endian. This must never change, since it is part of the state.
fn shortened(bytes: Bytes) -> Bytes {
    const KEPT: usize = PRODUCER_STORED_BYTES_MAX - size_of::<u128>();
    match bytes.get(..KEPT) {
        Some(first) if PRODUCER_STORED_BYTES_MAX < bytes.len() => {
            [first, &xxh3_128(&bytes).to_le_bytes()].concat().into()
        }
        // The state must not keep the buffer of a request.
        _ => Bytes::copy_from_slice(&bytes),
    }
}

macro_rules! opaque {
    ($(#[$doc:meta])* $name:ident) => {
        $(#[$doc])*
        #[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub struct $name(Bytes);

        impl $name {
            /// Accepts 1 to [`PRODUCER_BYTES_MAX`] bytes. More than [`PRODUCER_STORED_BYTES_MAX`] are shortened in a
            /// way that keeps different values different.
            pub fn new(bytes: impl Into<Bytes>) -> Result<Self, NameError> {
                let bytes = bytes.into();
                if bytes.is_empty() {
                    return Err(NameError::Empty);
                }
                if bytes.len() > PRODUCER_BYTES_MAX {
                    return Err(NameError::TooLong { bytes: bytes.len(), max: PRODUCER_BYTES_MAX });
                }
                Ok(Self(shortened(bytes)))
            }

            /// The bytes, shortened if there were more than [`PRODUCER_STORED_BYTES_MAX`].
            pub fn as_bytes(&self) -> &[u8] {
                &self.0
            }
        }

        impl<C> Encode<C> for $name {
            fn encode<W: encode::Write>(&self, e: &mut Encoder<W>, _: &mut C) -> Result<(), encode::Error<W::Error>> {
                e.bytes(&self.0)?.ok()
            }
        }

        impl<'b, C> Decode<'b, C> for $name {
            fn decode(d: &mut Decoder<'b>, _: &mut C) -> Result<Self, decode::Error> {
                let bytes = d.bytes()?;
                if PRODUCER_STORED_BYTES_MAX < bytes.len() {
                    return Err(decode::Error::message("a producer id or idempotency key is too long"));
                }
                Self::new(Bytes::copy_from_slice(bytes)).map_err(decode::Error::message)
            }
        }
    };
}

opaque! {
    /// Identifies a producer: 1 to [`PRODUCER_BYTES_MAX`] bytes.
    ProducerId
}

opaque! {
    /// Identifies one append of a producer: 1 to [`PRODUCER_BYTES_MAX`] bytes.
    IdempotencyKey
}

impl ProducerId {
    /// The producer of webhooks. Their senders retry for days, so the settings of a stream do not apply to its keys.
    pub const WEBHOOKS: ProducerId = ProducerId(Bytes::from_static(WEBHOOK_PRODUCER));

    pub(crate) fn is_of_webhooks(&self) -> bool {
        self.0 == WEBHOOK_PRODUCER
    }
}

/// Prevents duplicate appends by a key that is remembered for a limited time, in any session (IDMP, IDMPAUTO).
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Idempotency {
    /// Keys of different producers, or in different streams, are independent.
    #[n(0)]
    pub producer: ProducerId,
    /// The key of the append. `None`: derived from the fields, in any order (IDMPAUTO).
    #[n(1)]
    pub key: Option<IdempotencyKey>,
}

impl Idempotency {
    /// The given key, or the one derived from the fields.
    pub(crate) fn key_for(&self, fields: &Fields) -> IdempotencyKey {
        self.key.clone().unwrap_or_else(|| IdempotencyKey::of_fields(fields))
    }

    /// The same for a scheduled entry. It differs from the keys of appends, because it leads to a ticket and not to an id.
    pub(crate) fn key_for_scheduled(&self, fields: &Fields) -> IdempotencyKey {
        let hash = xxh3_128(self.key_for(fields).as_bytes()).to_le_bytes();
        IdempotencyKey([b"\0scheduled\0".as_slice(), &hash].concat().into())
    }
}

impl IdempotencyKey {
    /// The key derived from the fields, in any order. Same algorithm as IDMPAUTO in Redis 8.6, so that producers can be
    /// migrated. It must never change, since the key is part of the state.
    ///
    /// ```text
    /// hash of a pair:  XXH3-128 of  name | length of the name: 8, little-endian | value
    /// low:             wrapping sum of the hashes' low halves    ^ (xor of their high halves, rotated left by 1)
    /// high:            wrapping sum of the hashes' high halves   ^ (xor of their low halves, rotated left by 1)
    /// key:             low: 8, little-endian | high: 8, little-endian
    /// ```
    fn of_fields(fields: &Fields) -> IdempotencyKey {
        let mut sum_low = 0u64;
        let mut sum_high = 0u64;
        let mut xor_low = 0u64;
        let mut xor_high = 0u64;
        for (name, value) in fields.iter() {
            let mut hasher = Xxh3Default::new();
            hasher.update(name);
            hasher.update(&(name.len() as u64).to_le_bytes());
            hasher.update(value);
            let hash = hasher.digest128();
            let low = hash as u64;
            let high = (hash >> 64) as u64;
            sum_low = sum_low.wrapping_add(low);
            sum_high = sum_high.wrapping_add(high);
            xor_low ^= low;
            xor_high ^= high;
        }
        let low = sum_low ^ xor_high.rotate_left(1);
        let high = sum_high ^ xor_low.rotate_left(1);
        IdempotencyKey(Bytes::copy_from_slice(&[low.to_le_bytes(), high.to_le_bytes()].concat()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::encoding::codec;

    fn key(name: &str) -> IdempotencyKey {
        IdempotencyKey::new(name.to_owned()).unwrap()
    }

    /// These bytes are part of stored states. They were computed by another implementation of XXH3.
    #[test]
    fn keys_that_follow_from_fields_are_for_ever() {
        let long = "x".repeat(300);
        let cases: &[(&[(&str, &str)], &str)] = &[
            (&[("a", "1")], "034b44ffc743320ce2cb07999104fc02"),
            (&[("a", "1"), ("a", "1")], "7cd8847868842eaf3c2706c3f301a55b"),
            (&[("item", "book"), ("price", "12")], "d90ed88e3b820910879a94247eb498cb"),
            (&[("price", "12"), ("item", "book")], "d90ed88e3b820910879a94247eb498cb"),
            (&[("", "")], "1a9f7ebbaea1d61d30b6b8daa3e38da7"),
            (&[("payload", &long)], "7fef78ac9da88ba9ef913cdedafbdbc0"),
        ];
        for (pairs, expected) in cases {
            let fields = Fields::from_pairs(pairs.iter().copied()).unwrap();
            let key = IdempotencyKey::of_fields(&fields);
            let hex: String = key.as_bytes().iter().map(|byte| format!("{byte:02x}")).collect();
            assert_eq!(hex, *expected, "{pairs:?}");
        }
    }

    /// These bytes are part of stored states.
    #[test]
    fn long_keys_are_shortened_for_ever() {
        let of = |text: String| IdempotencyKey::new(text);
        let short = "k".repeat(PRODUCER_STORED_BYTES_MAX);
        assert_eq!(key(&short).as_bytes(), short.as_bytes());
        let long = key(&"k".repeat(PRODUCER_BYTES_MAX));
        assert_eq!(long.as_bytes().len(), PRODUCER_STORED_BYTES_MAX);
        let (first, hash) = long.as_bytes().split_at(1008);
        assert_eq!(first, &short.as_bytes()[..1008]);
        let hex: String = hash.iter().map(|byte| format!("{byte:02x}")).collect();
        assert_eq!(hex, "ec562c36dfe3b2d0a904a4f796a69343");
        assert_eq!(long, key(&"k".repeat(PRODUCER_BYTES_MAX)));
        assert_ne!(long, key(&"k".repeat(PRODUCER_BYTES_MAX - 1)));
        assert_eq!(codec::decode::<IdempotencyKey>(&codec::encode(&long)), Ok(long));
        let bytes = PRODUCER_BYTES_MAX + 1;
        assert_eq!(of("k".repeat(bytes)), Err(NameError::TooLong { bytes, max: PRODUCER_BYTES_MAX }));
        let stored = minicbor::bytes::ByteVec::from(vec![b'k'; PRODUCER_STORED_BYTES_MAX + 1]);
        assert!(codec::decode::<IdempotencyKey>(&codec::encode(&stored)).is_err());
    }
}
