//! Numbers and times as people read them.

/// Separates thousands by commas: `12,345`.
pub(crate) fn number(number: u64) -> String {
    let digits = number.to_string();
    let mut text = String::with_capacity(digits.len() * 4 / 3);
    for (n, digit) in digits.chars().enumerate() {
        if 0 < n && (digits.len() - n).is_multiple_of(3) {
            text.push(',');
        }
        text.push(digit);
    }
    text
}

/// A number with the words that fit it: `1 entry waits`, `2 entries wait`.
pub(crate) fn counted(count: u64, singular: &str, plural: &str) -> String {
    format!("{} {}", number(count), if count == 1 { singular } else { plural })
}

/// Formats milliseconds with at most two units: `850 ms`, `12 s`, `3 min 20 s`, `2 d 5 h`.
pub(crate) fn duration(ms: u64) -> String {
    let two = |large: u64, unit: &str, small: u64, small_unit: &str| match small {
        0 => format!("{} {unit}", number(large)),
        _ => format!("{} {unit} {small} {small_unit}", number(large)),
    };
    match ms / 1_000 {
        0 => format!("{ms} ms"),
        seconds @ 1..60 => format!("{seconds} s"),
        seconds @ 60..3_600 => two(seconds / 60, "min", seconds % 60, "s"),
        seconds @ 3_600..86_400 => two(seconds / 3_600, "h", seconds / 60 % 60, "min"),
        seconds => two(seconds / 86_400, "d", seconds / 3_600 % 24, "h"),
    }
}

/// Formats milliseconds since the Unix epoch: `2030-01-31 12:00:00 UTC`.
pub(crate) fn date(unix_ms: u64) -> String {
    let time = i64::try_from(unix_ms).ok().and_then(|ms| jiff::Timestamp::from_millisecond(ms).ok());
    time.map_or_else(|| unix_ms.to_string(), |time| time.strftime("%F %T UTC").to_string())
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
