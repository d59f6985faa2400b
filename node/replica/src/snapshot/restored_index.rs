//! The log index at which a restored cluster begins.
//!
//! Log indexes are also the ids of sessions, and the numbers in receipts and guards. Clients may hold those that the old cluster
//! issued after the backup, and those of other clusters that were restored from the same backup. A fixed gap after the backup's
//! index would not separate two such clusters, so the new index is the time in microseconds. A cluster writes far fewer than a
//! million entries per second, so the indexes of all earlier clusters are smaller, and repeated restores add up no gaps.

use std::ops::Range;

/// The times that are accepted as an index, in microseconds since the Unix epoch: the years 2020 to 2112. The end leaves half
/// of the indexes below 2^53, which are exact in JSON and Prometheus, for the log itself.
const PLAUSIBLE_MICROS: Range<u64> = 1_577_836_800_000_000..1 << 52;

/// The smallest gap if the time cannot be used: the entries of a month, at 100,000 per second.
const GAP: u64 = 1 << 38;

/// The index after which the log of a restored cluster continues. If the wall clock is wrong, or was ahead at an earlier
/// restore, `random` separates the restores of one backup.
pub fn restored_index(backup_index: u64, wall_ms: u64, random: u64) -> u64 {
    let micros = wall_ms.saturating_mul(1_000);
    if PLAUSIBLE_MICROS.contains(&micros) && backup_index < micros {
        return micros;
    }
    backup_index.saturating_add(GAP + random % GAP)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// In the year 2027.
    const NOW_MS: u64 = 1_800_000_000_000;

    #[test]
    fn a_later_restore_of_the_same_backup_begins_after_the_entries_of_the_earlier_one() {
        for backup_index in [7, restored_index(7, NOW_MS - 1_000, 0) + 50] {
            let first = restored_index(backup_index, NOW_MS, 0);
            assert_eq!(first, 1_800_000_000_000_000);
            assert_eq!(restored_index(backup_index, NOW_MS + 60_000, 0) - first, 60_000_000);
        }
    }

    #[test]
    fn a_wrong_clock_gives_a_random_gap() {
        let ahead = restored_index(7, 2 * NOW_MS, 0);
        for (backup_index, wall_ms) in [(7, 5_000), (7, 9_000_000_000_000), (7, u64::MAX), (ahead, NOW_MS)] {
            let gaps = [0, 12_345, u64::MAX].map(|random| restored_index(backup_index, wall_ms, random) - backup_index);
            assert_eq!(gaps, [GAP, GAP + 12_345, 2 * GAP - 1]);
        }
    }

    #[test]
    fn indexes_stay_exact_as_floating_point_numbers_after_many_restores() {
        // One restore in each minute of two years, with 100,000 entries per second between them.
        let restore = |index, minute: u64| restored_index(index, NOW_MS + 60_000 * minute, u64::MAX) + 6_000_000;
        assert!((0..1_000_000).fold(7, restore) < 1 << 51);
        // The greatest plausible time, and then a clock that is never right again.
        let latest = restored_index(7, PLAUSIBLE_MICROS.end / 1_000, 0);
        assert!((0..8_000).fold(latest, |index, _| restored_index(index, 0, u64::MAX)) < 1 << 53);
    }
}
