//! Compresses packs with LZ4.
//!
//! ```text
//! compressed pack:  one LZ4 block, without a frame; both lengths are in the `PackRef`
//! ```
//! Only the engine gets these bytes. Rows, and all decisions about merges, are the same with any compressor.

use bytes::Bytes;

/// Shorter packs gain too little, in bytes.
const BYTES_MIN: usize = 256;
/// Longer packs are not compressed, so a reader never allocates more than this for a pack. It is part of the format.
const BYTES_MAX: usize = 16 << 20;
/// LZ4 expands one byte to at most this many.
const RATIO_MAX: usize = 255;
/// A pack is stored compressed if that saves 1/N of it.
const GAIN_SHARE: usize = 8;
/// Of a pack that has more than four times this many bytes, a sample is tried first.
const SAMPLE_BYTES: usize = 16 << 10;
/// After this many attempts in a row without a gain, the compressor begins to skip packs.
const FAILURES_TOLERATED: u32 = 3;
/// The number of skipped packs doubles with each further failure, up to 2 to the power of this.
const DOUBLINGS_MAX: u32 = 6;

/// Compresses packs, and makes fewer attempts while they gain nothing.
#[derive(Debug, Default)]
pub(super) struct Compressor {
    /// The attempts since the last gain.
    failures: u32,
    /// The packs to skip before the next attempt.
    skips: u32,
}

impl Compressor {
    /// `None`: the pack should be stored as it is.
    pub(super) fn compress(&mut self, pack: &[u8]) -> Option<Bytes> {
        if !(BYTES_MIN..=BYTES_MAX).contains(&pack.len()) {
            return None;
        }
        if 0 < self.skips {
            self.skips -= 1;
            return None;
        }
        let compressed = if is_promising(pack) { compress_with_gain(pack) } else { None };
        self.failures = if compressed.is_some() { 0 } else { self.failures.saturating_add(1) };
        if let Some(doublings) = self.failures.checked_sub(FAILURES_TOLERATED) {
            self.skips = 1 << doublings.min(DOUBLINGS_MAX);
        }
        compressed.map(Bytes::from)
    }
}

fn is_promising(pack: &[u8]) -> bool {
    pack.len() <= 4 * SAMPLE_BYTES || compress_with_gain(&pack[pack.len() / 2..][..SAMPLE_BYTES]).is_some()
}

fn compress_with_gain(bytes: &[u8]) -> Option<Vec<u8>> {
    let compressed = lz4_flex::block::compress(bytes);
    if compressed.len() <= bytes.len() - bytes.len() / GAIN_SHARE { Some(compressed) } else { None }
}

/// Returns the pack, which has `length` bytes. `None`: the compressed bytes are malformed, or do not have that length.
pub(super) fn expand(compressed: &[u8], length: usize) -> Option<Bytes> {
    if BYTES_MAX.min(compressed.len().saturating_mul(RATIO_MAX)) < length {
        return None;
    }
    let mut pack = vec![0; length];
    let expanded = lz4_flex::block::decompress_into(compressed, &mut pack).ok()?;
    if expanded == length { Some(pack.into()) } else { None }
}

#[cfg(test)]
pub(super) mod tests {
    use proptest::prelude::*;

    use super::*;

    /// Bytes that do not compress.
    pub(in super::super) fn noise(length: usize) -> Vec<u8> {
        let next = |state: &u64| Some(state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1));
        std::iter::successors(Some(1), next).map(|state| (state >> 56) as u8).take(length).collect()
    }

    #[test]
    fn packs_within_the_limits_are_compressed_and_restored() {
        for (length, is_compressed) in [(255, false), (256, true), (BYTES_MAX, true), (BYTES_MAX + 1, false)] {
            let pack = vec![7; length];
            let compressed = Compressor::default().compress(&pack);
            assert_eq!(compressed.is_some(), is_compressed, "{length}");
            assert!(compressed.is_none_or(|bytes| expand(&bytes, length).is_some_and(|bytes| bytes == pack)));
        }
    }

    #[test]
    fn a_small_gain_is_not_worth_it() {
        for (zeros, is_compressed) in [(1_000, false), (2_000, true)] {
            let pack = [vec![0; zeros], noise(10_000 - zeros)].concat();
            assert_eq!(Compressor::default().compress(&pack).is_some(), is_compressed);
        }
    }

    #[test]
    fn a_long_pack_is_judged_by_a_sample() {
        let pack = [vec![0; 50_000], noise(50_000)].concat();
        assert_eq!(Compressor::default().compress(&pack), None);
    }

    #[test]
    fn few_attempts_are_made_without_a_gain_and_a_gain_ends_that() {
        let (mut compressor, random) = (Compressor::default(), noise(1_000));
        assert!((0..1_000).all(|_| compressor.compress(&random).is_none()));
        assert_eq!(compressor.failures, 23);
        assert!((0..=64).any(|_| compressor.compress(&[0; 1_000]).is_some()));
        for _ in 0..10 {
            assert!(compressor.compress(&random).is_none() && compressor.compress(&[0; 1_000]).is_some());
        }
    }

    #[test]
    fn a_wrong_length_is_refused() {
        let compressed = lz4_flex::block::compress(&[7; 1_000]);
        for length in [0, 999, 1_001, usize::MAX] {
            assert_eq!(expand(&compressed, length), None);
        }
        assert_eq!(expand(&lz4_flex::block::compress(&vec![7; BYTES_MAX + 1]), BYTES_MAX + 1), None);
    }

    proptest! {
        #[test]
        fn damage_causes_no_panic(at in any::<prop::sample::Index>(), byte: u8, cut in 0..4_usize) {
            let pack = [noise(100), noise(300), vec![0; 600]].concat();
            let mut compressed = lz4_flex::block::compress(&pack);
            *at.get_mut(&mut compressed) = byte;
            compressed.truncate(compressed.len() - cut);
            prop_assert!(expand(&compressed, pack.len()).is_none_or(|bytes| bytes.len() == pack.len()));
        }
    }
}
