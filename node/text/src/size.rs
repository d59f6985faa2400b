//! Numbers of bytes: `4096`, `64MiB`, `1.5 GiB`, `1gb`.

use crate::error::{Error, trimmed};
use crate::number;

/// Powers of 1,000.
const DECIMAL: [(&str, u64); 4] = [("TB", 1_000_000_000_000), ("GB", 1_000_000_000), ("MB", 1_000_000), ("kB", 1_000)];
/// Powers of 1,024, the largest first.
const BINARY: [(&str, u64); 4] = [("TiB", 1 << 40), ("GiB", 1 << 30), ("MiB", 1 << 20), ("KiB", 1 << 10)];
const BYTES: [(&str, u64); 3] = [("", 1), ("B", 1), ("bytes", 1)];

/// Parses a size to bytes. A plain number is bytes. The case of a unit does not matter, so `1gb` is 10^9 bytes like
/// `1GB`. A fraction of a larger unit is rounded up to whole bytes, because [`format()`] writes `1.1 KiB`.
///
/// # Errors
///
/// [`Error::NotWhole`] for a fraction of a byte, [`Error::Overflow`] above `u64::MAX`, [`Error::Negative`],
/// [`Error::Empty`], [`Error::TooLong`] and [`Error::Syntax`].
pub fn parse(text: &str) -> Result<u64, Error> {
    const PARTS_OF_A_BYTE: u128 = 1_000_000;
    let (number, unit) = number::split_unit(trimmed(text)?).ok_or(Error::Syntax)?;
    let mut units = BYTES.into_iter().chain(BINARY).chain(DECIMAL);
    let (_, unit_bytes) = units.find(|(name, _)| name.eq_ignore_ascii_case(unit)).ok_or(Error::Syntax)?;
    let parts = number::multiply(number, u128::from(unit_bytes) * PARTS_OF_A_BYTE)?;
    let bytes = u64::try_from(parts.div_ceil(PARTS_OF_A_BYTE)).map_err(|_| Error::Overflow)?;
    if unit_bytes == 1 && !parts.is_multiple_of(PARTS_OF_A_BYTE) {
        return Err(Error::NotWhole("bytes"));
    }
    Ok(bytes)
}

/// Formats bytes with one decimal place of the largest binary unit: `512 B`, `1.5 MiB`.
pub fn format(bytes: u64) -> String {
    match BINARY.into_iter().find(|(_, unit_bytes)| *unit_bytes <= bytes) {
        Some((unit, unit_bytes)) => format!("{:.1} {unit}", bytes as f64 / unit_bytes as f64),
        None => format!("{bytes} B"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_size_is_a_number_with_or_without_a_unit() {
        for (text, bytes) in [
            ("0", 0),
            ("4096", 4_096),
            ("+5", 5),
            ("7B", 7),
            ("9 bytes", 9),
            ("1kB", 1_000),
            ("1kb", 1_000),
            ("1KiB", 1_024),
            ("64MiB", 64 << 20),
            ("64mib", 64 << 20),
            (" 2 GB ", 2_000_000_000),
            ("1gb", 1_000_000_000),
            ("1.5GiB", 3 << 29),
            ("1.1 KiB", 1_127),
            ("0.0001kB", 1),
            ("3TB", 3_000_000_000_000),
            ("1.000000000000000000001TiB", 1 << 40),
            ("18446744073709551615", u64::MAX),
        ] {
            assert_eq!(parse(text), Ok(bytes), "{text}");
        }
    }

    #[test]
    fn each_invalid_size_has_its_error() {
        for (text, error) in [
            ("", Error::Empty),
            (&"0".repeat(257), Error::TooLong),
            ("-1", Error::Negative),
            ("-0.5GiB", Error::Negative),
            ("1.5", Error::NotWhole("bytes")),
            ("18446744073709551616", Error::Overflow),
            ("20000000TiB", Error::Overflow),
            (&"9".repeat(256), Error::Overflow),
            ("1e999", Error::Overflow),
        ] {
            assert_eq!(parse(text), Err(error), "{text}");
        }
        for text in ["MiB", "1 M", "1s", "1GiB1MiB", "1,5GiB", "inf B", ".", "１MiB"] {
            assert_eq!(parse(text), Err(Error::Syntax), "{text}");
        }
    }

    #[test]
    fn a_printed_size_is_parsed_within_its_precision() {
        assert_eq!([0, 1_023, 1_536, 5 << 30].map(format), ["0 B", "1023 B", "1.5 KiB", "5.0 GiB"]);
        for bytes in (0..40).map(|power| 3_u64.pow(power)).chain((0..64).map(|power| (1 << power) - 1)) {
            let parsed = parse(&format(bytes)).expect("a size");
            assert!(parsed.abs_diff(bytes) <= bytes / 20, "{bytes} became {parsed}");
        }
    }
}
