//! Numbers and times as people read them.

pub(crate) use millstream_text::duration::spaced as duration;
pub use millstream_text::number::grouped as number;
use millstream_text::time::{self, Zone};

/// A number with the words that fit it: `1 entry waits`, `2 entries wait`.
pub fn counted(count: u64, singular: &str, plural: &str) -> String {
    format!("{} {}", number(count), if count == 1 { singular } else { plural })
}

/// Formats milliseconds since the Unix epoch: `2030-01-31 12:00:00 UTC`.
pub(crate) fn date(unix_ms: u64) -> String {
    time::format(unix_ms, Zone::Utc)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_and_times_are_formatted() {
        assert_eq!([0, 999, 1_000, 12_345_678].map(number), ["0", "999", "1,000", "12,345,678"]);
        assert_eq!([1, 2].map(|n| counted(n, "entry", "entries")), ["1 entry", "2 entries"]);
        let expected = ["850 ms", "59 s", "1 min", "3 min 20 s", "1 h 1 min", "2 d 5 h"];
        assert_eq!([850, 59_999, 60_000, 200_000, 3_660_000, 53 * 3_600_000].map(duration), expected);
        assert_eq!([1_582_934_401_999, u64::MAX].map(date), ["2020-02-29 00:00:01 UTC", "18446744073709551615"]);
    }
}
