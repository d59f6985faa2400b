//! Values that take their full size in the store, so that the bounds hold for any data.

use bytes::Bytes;
use millstream_workload::entropy::Rng;

/// The values repeat after about this many bytes, which is far more than the store compresses together.
const PERIOD_BYTES: usize = 1 << 20;

/// Random bytes, from which the values are cut.
pub(crate) struct Payloads {
    random: Bytes,
    length: usize,
}

impl Payloads {
    /// Each value has `length` bytes.
    pub(crate) fn new(length: usize) -> Self {
        let mut rng = Rng::stream(0, "payloads");
        let random = std::iter::repeat_with(|| rng.next_u64().to_le_bytes()).flatten();
        Self { random: random.take(PERIOD_BYTES + length).collect(), length }
    }

    /// The value of the entry with this number.
    pub(crate) fn get(&self, number: u64) -> Bytes {
        let start = (number as usize).wrapping_mul(self.length) % PERIOD_BYTES;
        self.random.slice(start..start + self.length)
    }
}
