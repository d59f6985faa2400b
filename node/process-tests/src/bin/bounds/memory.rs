//! The bounds of resident memory, by the size of a run.
//!
//! To set a bound, measure several runs of its size with sled and entries of 100 bytes, and add about a quarter to the
//! largest value.

use crate::table::Bound;

/// Bounds in MiB for three sizes, each as `(size, bound)`.
///
/// A run that is not larger than the first or the second size has the bound of that size, because the caches fill
/// faster than the data grows. Above the second size, the bound follows the line through the second and the third.
pub(crate) struct MemoryBounds([(u64, u64); 3]);

/// The peak of a single node, by entries.
pub(crate) const NODE: MemoryBounds = MemoryBounds([(200_000, 360), (10_000_000, 740), (50_000_000, 1_200)]);
/// The peak of `millstream-node verify`, by entries.
pub(crate) const VERIFY: MemoryBounds = MemoryBounds([(200_000, 150), (10_000_000, 340), (50_000_000, 660)]);
/// The peak of each of three nodes while one catches up, by entries.
pub(crate) const CATCH_UP: MemoryBounds = MemoryBounds([(200_000, 360), (10_000_000, 640), (50_000_000, 1_024)]);
/// A node at rest, by streams of one entry.
pub(crate) const STREAMS: MemoryBounds = MemoryBounds([(100_000, 325), (1_000_000, 1_200), (2_000_000, 2_400)]);
/// The peak of that node during a restart.
pub(crate) const STREAMS_RESTART: MemoryBounds = MemoryBounds([(100_000, 490), (1_000_000, 1_450), (2_000_000, 2_900)]);
/// Bytes for each idle RESP connection.
pub(crate) const IDLE_CONNECTION_BYTES: u64 = 5_500;

impl MemoryBounds {
    /// The bound in bytes for a run of this size.
    pub(crate) fn at(&self, size: u64) -> Bound {
        Bound::AtMost(self.mebibytes(size) * f64::from(1 << 20))
    }

    fn mebibytes(&self, size: u64) -> f64 {
        let [(small, small_bound), (medium, medium_bound), (large, large_bound)] = self.0;
        if size <= small {
            return small_bound as f64;
        }
        let progress = size.saturating_sub(medium) as f64 / (large - medium) as f64;
        medium_bound as f64 + progress * (large_bound - medium_bound) as f64
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_bound_grows_in_steps_and_then_linearly() {
        let bounds = MemoryBounds([(10, 100), (100, 200), (300, 400)]);
        let found = [1, 10, 11, 100, 200, 300, 500].map(|size| bounds.mebibytes(size));
        assert_eq!(found, [100.0, 100.0, 200.0, 200.0, 300.0, 400.0, 600.0]);
    }
}
