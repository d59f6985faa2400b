//! LEB128 numbers, byte strings and ascending ids, for packed fields and blocks, which do not use minicbor.

use super::entry_id::EntryId;

/// The number of bytes that [`put`] appends.
pub(crate) fn len(number: usize) -> usize {
    (number | 1).ilog2() as usize / 7 + 1
}

pub(crate) fn put(out: &mut Vec<u8>, mut number: u64) {
    while number >= 0x80 {
        out.push(number as u8 | 0x80);
        number >>= 7;
    }
    out.push(number as u8);
}

/// Removes a number from the front. `None` if the bytes are incomplete or the number exceeds 2^64-1.
#[inline]
pub(crate) fn take(rest: &mut &[u8]) -> Option<u64> {
    let mut number = 0u64;
    for shift in (0..64).step_by(7) {
        let (&byte, tail) = rest.split_first()?;
        *rest = tail;
        let bits = u64::from(byte & 0x7f);
        if (bits << shift) >> shift != bits {
            return None;
        }
        number |= bits << shift;
        if byte < 0x80 {
            return Some(number);
        }
    }
    None
}

/// Appends the length and the bytes.
pub(crate) fn put_bytes(out: &mut Vec<u8>, bytes: &[u8]) {
    put(out, bytes.len() as u64);
    out.extend_from_slice(bytes);
}

/// Removes a length and that many bytes from the front.
#[inline(always)]
pub(crate) fn take_bytes<'a>(rest: &mut &'a [u8]) -> Option<&'a [u8]> {
    // Most lengths have one byte.
    let length = match rest.split_first()? {
        (&length @ ..0x80, tail) => {
            *rest = tail;
            usize::from(length)
        }
        _ => usize::try_from(take(rest)?).ok()?,
    };
    let (bytes, tail) = rest.split_at_checked(length)?;
    *rest = tail;
    Some(bytes)
}

/// Appends an id that is not below `previous`: the step of the milliseconds, and the sequence number, or its step within a millisecond.
#[inline]
pub(crate) fn put_id(out: &mut Vec<u8>, previous: EntryId, id: EntryId) {
    put(out, id.ms - previous.ms);
    put(out, if id.ms == previous.ms { id.seq - previous.seq } else { id.seq });
}

/// Removes the id that follows `previous` from the front. `None` if the bytes are incomplete or a part of the id exceeds 2^64-1.
#[inline]
pub(crate) fn take_id(rest: &mut &[u8], previous: EntryId) -> Option<EntryId> {
    match (take(rest)?, take(rest)?) {
        (0, step) => Some(EntryId::new(previous.ms, previous.seq.checked_add(step)?)),
        (step, seq) => Some(EntryId::new(previous.ms.checked_add(step)?, seq)),
    }
}
