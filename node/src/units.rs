//! Sizes and durations as text: a number, with or without a unit.

const SIZES: &[(&str, u64)] = &[
    ("B", 1),
    ("kB", 1_000),
    ("MB", 1_000_000),
    ("GB", 1_000_000_000),
    ("KiB", 1 << 10),
    ("MiB", 1 << 20),
    ("GiB", 1 << 30),
    ("TiB", 1 << 40),
];

const MILLISECONDS: &[(&str, u64)] =
    &[("ms", 1), ("s", 1_000), ("m", 60_000), ("min", 60_000), ("h", 3_600_000), ("d", 86_400_000)];

pub(crate) fn bytes(text: &str) -> Result<u64, String> {
    parse(text, SIZES).ok_or_else(|| "expected a number of bytes, or a size such as 64MiB".to_owned())
}

pub(crate) fn milliseconds(text: &str) -> Result<u64, String> {
    parse(text, MILLISECONDS).ok_or_else(|| "expected a number of milliseconds, or a duration such as 2s".to_owned())
}

pub(crate) fn seconds(text: &str) -> Result<u64, String> {
    let with_unit = || parse(text, MILLISECONDS).filter(|ms| ms.is_multiple_of(1_000)).map(|ms| ms / 1_000);
    let seconds = parse(text, &[]).or_else(with_unit);
    seconds.ok_or_else(|| "expected a whole number of seconds, or a duration such as 5min".to_owned())
}

fn parse(text: &str, units: &[(&str, u64)]) -> Option<u64> {
    let (number, unit) = text.split_at(text.find(|c: char| !c.is_ascii_digit()).unwrap_or(text.len()));
    let factor = match unit.trim_start() {
        "" => 1,
        unit => units.iter().find(|(name, _)| *name == unit)?.1,
    };
    number.parse::<u64>().ok()?.checked_mul(factor)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_number_may_have_a_unit() {
        assert_eq!(["0", "4096", "64MiB", "2 GB", "7B"].map(bytes), [0, 4_096, 64 << 20, 2_000_000_000, 7].map(Ok));
        assert_eq!(["150", "150ms", "2s", "1min"].map(milliseconds), [150, 150, 2_000, 60_000].map(Ok));
        assert_eq!(["300", "5min", "5m", "1h", "2000ms", "1d"].map(seconds), [300, 300, 300, 3_600, 2, 86_400].map(Ok));
        for text in ["", "MiB", "-1", "1.5GiB", "1 M", "64mib", "1s", "20000000TiB", "99999999999999999999"] {
            assert!(bytes(text).is_err(), "{text:?}");
        }
        assert!(seconds("150ms").is_err());
    }
}
