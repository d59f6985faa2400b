//! Which keys are packed, and the keys under which packs and their index are stored.
//!
//! ```text
//! 01 ef 00                  the manifest
//! 01 ef 01 | number u64     a run                      big-endian
//! 01 ef 02 | number u64     a pack
//! ```
//! Versions without packs take `01 ef` for a kind of row that a newer version wrote, and refuse to start. They get that far only
//! if they find their checkpoint under a key that begins with `00`, so such keys are never packed.

/// Packing begins at this key.
pub(super) const FIRST_PACKED: &[u8] = &[0x01];
/// Keys with this prefix belong to the store itself.
pub(super) const RESERVED: &[u8] = &[0x01, 0xef];
/// The first key after the reserved ones.
pub(super) const RESERVED_END: &[u8] = &[0x01, 0xf0];
/// Only packs that begin at this key or later are compressed: those with the bodies of blocks. A start reads all others.
pub(super) const FIRST_COMPRESSED: &[u8] = &[0x01, 0xf0];
/// Greater than all keys that the store accepts.
pub(super) const END: &[u8] = &[0xff; 9];
/// Bytes of a key at most.
const KEY_BYTES_MAX: usize = 8 << 10;

pub(super) const MANIFEST: &[u8] = &[0x01, 0xef, 0x00];

pub(super) fn run(number: u64) -> Vec<u8> {
    [RESERVED, &[0x01], &number.to_be_bytes()].concat()
}

pub(super) fn pack(number: u64) -> Vec<u8> {
    [RESERVED, &[0x02], &number.to_be_bytes()].concat()
}

/// Whether a caller may write a row with this key.
pub(super) fn is_allowed(key: &[u8]) -> bool {
    key.len() <= KEY_BYTES_MAX && key < END && !key.starts_with(RESERVED)
}

/// The parts of `start..end` before and after the reserved keys. They are not empty.
pub(super) fn without_reserved<'k>(start: &'k [u8], end: &'k [u8]) -> impl Iterator<Item = (&'k [u8], &'k [u8])> {
    [(start, end.min(RESERVED)), (start.max(RESERVED_END), end)].into_iter().filter(|(start, end)| start < end)
}

/// The smallest key that is greater than `key`.
pub(super) fn after(key: &[u8]) -> Vec<u8> {
    [key, &[0]].concat()
}
