//! SHA-1, by which Redis names scripts.

use ring::digest::{Context, SHA1_FOR_LEGACY_USE_ONLY};

/// A SHA-1 in lowercase hexadecimal digits.
pub(crate) type Sha = [u8; 40];

/// Returns the SHA-1 of `bytes`, and calls `poll` between parts of a long input.
pub(crate) fn sha1<E>(bytes: &[u8], mut poll: impl FnMut() -> Result<(), E>) -> Result<Sha, E> {
    let mut context = Context::new(&SHA1_FOR_LEGACY_USE_ONLY);
    for (index, part) in bytes.chunks(8192).enumerate() {
        if index > 0 {
            poll()?;
        }
        context.update(part);
    }
    let mut sha = [0; 40];
    for (digits, byte) in sha.as_chunks_mut().0.iter_mut().zip(context.finish().as_ref()) {
        *digits = [byte >> 4, byte & 15].map(|digit| b"0123456789abcdef"[usize::from(digit)]);
    }
    Ok(sha)
}
