//! Numbers as Redis reads and writes them.

use std::cmp::Ordering;

use minicbor::{Decode, Encode};

/// Digits after the point that a sum of decimal numbers keeps, as in Redis.
const DECIMALS: u32 = 17;
/// Redis reads no longer number.
const FLOAT_BYTES_MAX: usize = 5 * 1024;

/// A floating-point number that is compared as a number, so 0 and -0 are equal. Parsers and commands never make a NaN.
#[derive(Debug, Clone, Copy, Encode, Decode)]
#[cbor(transparent)]
pub struct Score(#[n(0)] pub f64);

impl Ord for Score {
    fn cmp(&self, other: &Self) -> Ordering {
        (self.0 + 0.0).total_cmp(&(other.0 + 0.0))
    }
}

impl PartialOrd for Score {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Score {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for Score {}

/// Parses an integer in the format of Redis: an optional `-`, no leading zeros, no spaces.
#[inline]
pub fn parse_integer(digits: &[u8]) -> Option<i64> {
    let (sign, digits) = match digits {
        [b'0'] => return Some(0),
        [b'-', b'1'..=b'9', ..] => (-1, digits.get(1..)?),
        [b'1'..=b'9', ..] => (1, digits),
        _ => return None,
    };
    digits.iter().try_fold(0, |number: i64, digit| {
        number.checked_mul(10)?.checked_add(sign * i64::from(char::from(*digit).to_digit(10)?))
    })
}

/// Parses a decimal or hexadecimal number, or an infinity. Returns `None` for NaN, and for a number that is too large or too small.
pub fn parse_float(text: &[u8]) -> Option<f64> {
    let (number, is_rounded_away) = parse_any_float(text)?;
    (!is_rounded_away).then_some(number)
}

/// Parses an end of a range of scores. Unlike [`parse_float`], it accepts leading spaces, numbers of any size, and nothing as 0.
pub(crate) fn parse_score_bound(text: &[u8]) -> Option<f64> {
    if text.is_empty() { Some(0.0) } else { parse_any_float(text.trim_ascii_start()).map(|(number, _)| number) }
}

/// Parses the syntax of C's `strtod`, except NaN. The flag is set if a number other than 0 was rounded to 0 or to an infinity.
fn parse_any_float(text: &[u8]) -> Option<(f64, bool)> {
    let text = std::str::from_utf8(text).ok().filter(|text| text.len() < FLOAT_BYTES_MAX)?;
    let unsigned = text.strip_prefix(['+', '-']).unwrap_or(text);
    let (number, has_digits) = match unsigned.strip_prefix("0x").or_else(|| unsigned.strip_prefix("0X")) {
        Some(digits) => {
            let (mantissa, exponent) = parse_hexadecimal(digits)?;
            // In two steps, because a power of two may be out of range although the product is not.
            let number = if mantissa == 0.0 { 0.0 } else { mantissa * 2f64.powi(exponent / 2) };
            let number = if number == 0.0 { 0.0 } else { number * 2f64.powi(exponent - exponent / 2) };
            (if text.starts_with('-') { -number } else { number }, mantissa != 0.0)
        }
        None => {
            let mut mantissa = text.bytes().take_while(|byte| !matches!(byte, b'e' | b'E'));
            (text.parse().ok()?, mantissa.any(|byte| matches!(byte, b'1'..=b'9')))
        }
    };
    (!number.is_nan()).then_some((number, has_digits && (number.is_infinite() || number == 0.0)))
}

/// Parses the text after `0x`, such as `1.8p3`. Returns an integer and the power of two by which to multiply it.
fn parse_hexadecimal(text: &str) -> Option<(f64, i32)> {
    let (mantissa, exponent) = text.split_once(['p', 'P']).unwrap_or((text, "0"));
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    let mut digits = whole.chars().chain(fraction.chars()).map(|digit| digit.to_digit(16).map(f64::from));
    let first = digits.next()??;
    let integer = digits.try_fold(first, |sum, digit| Some(16.0 * sum + digit?))?;
    Some((integer, exponent.parse::<i32>().ok()?.saturating_sub(4 * fraction.len() as i32)))
}

/// Formats a number with the fewest digits that identify it, and with an exponent where Redis uses one.
pub fn format_float(number: f64) -> String {
    if number.is_nan() {
        return "nan".to_owned();
    }
    if number.fract() == 0.0 && number != 0.0 && number.abs() <= (i64::MAX / 2) as f64 {
        return (number as i64).to_string();
    }
    let scientific = format!("{number:e}");
    let Some((mantissa, exponent)) = scientific.split_once('e') else { return scientific };
    let exponent: i32 = exponent.parse().unwrap_or_default();
    let digits = mantissa.bytes().filter(u8::is_ascii_digit).count() as i32;
    let last_digit = exponent + 1 - digits;
    let is_plain = if last_digit < 0 { -7 < last_digit || exponent.abs() < 4 } else { exponent < digits + 7 };
    if is_plain { number.to_string() } else { format!("{mantissa}e{exponent:+}") }
}

/// Adds two numbers that [`parse_float`] accepts, and formats the sum without an exponent. Returns `None` if it is not finite.
///
/// Redis uses the processor's extended precision, so that 0.1 + 0.2 is 0.3. That is not portable, so numbers below 10^21 are added
/// as decimals.
pub(crate) fn add_floats(a: &[u8], b: &[u8]) -> Option<String> {
    let text = match decimal(a).zip(decimal(b)).and_then(|(a, b)| a.checked_add(b)) {
        Some(sum) => {
            let unit = 10u128.pow(DECIMALS);
            let sign = if sum < 0 { "-" } else { "" };
            format!("{sign}{}.{:017}", sum.unsigned_abs() / unit, sum.unsigned_abs() % unit)
        }
        None => format!("{:.17}", Some(parse_float(a)? + parse_float(b)?).filter(|sum| sum.is_finite())?),
    };
    let text = text.trim_end_matches('0').trim_end_matches('.');
    Some(if text == "-0" { "0" } else { text }.to_owned())
}

/// A number in units of 10^-[`DECIMALS`], rounded. Returns `None` if it does not fit.
fn decimal(text: &[u8]) -> Option<i128> {
    let text = std::str::from_utf8(text).ok()?;
    let (mantissa, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    let digits: i128 = [whole, fraction].concat().parse().ok()?;
    let shift = exponent.parse::<i32>().ok()?.checked_add(DECIMALS as i32 - fraction.len() as i32)?;
    let power = 10i128.checked_pow(shift.unsigned_abs())?;
    if 0 <= shift {
        digits.checked_mul(power)
    } else {
        Some(digits.checked_add(digits.signum() * (power / 2))? / power)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn floats_are_formatted_as_in_redis() {
        for (number, text) in [
            (0.0, "0"),
            (-0.0, "-0"),
            (1.5, "1.5"),
            (0.1 + 0.2, "0.30000000000000004"),
            (7365520197111808.0, "7365520197111808"),
            (1e18, "1000000000000000000"),
            (1e19, "1e+19"),
            (0.000001, "0.000001"),
            (1.5e-7, "1.5e-7"),
            (f64::NEG_INFINITY, "-inf"),
        ] {
            assert_eq!(format_float(number), text);
        }
    }

    #[test]
    fn floats_must_be_in_range() {
        assert_eq!(
            ["+inf", "1e3", ".5", "0e-999"].map(|it| parse_float(it.as_bytes())),
            [f64::INFINITY, 1e3, 0.5, 0.0].map(Some)
        );
        assert_eq!(["nan", "", " 1", "1 ", "1e999", "1e-999"].map(|it| parse_float(it.as_bytes())), [None; 6]);
    }

    #[test]
    fn floats_may_be_hexadecimal() {
        let parsed = |text: &str| parse_float(text.as_bytes());
        assert_eq!(["0x10", "-0X1.8p1", "0x.8", "0x0p9999"].map(parsed), [16.0, -3.0, 0.5, 0.0].map(Some));
        assert_eq!(["0x", "0x.", "0xg", "0x1p", "0xep9999", "0x1p-2147483648", "+-0x1"].map(parsed), [None; 7]);
    }

    #[test]
    fn sums_are_exact_for_decimal_numbers() {
        for (a, b, sum) in [
            ("0.1", "0.2", Some("0.3")),
            ("5.0e3", "-5000", Some("0")),
            ("-1.25", "1e-18", Some("-1.25")),
            ("17179869184", "1.5", Some("17179869185.5")),
            ("1e22", "0", Some("10000000000000000000000")),
            ("0", "-1e-300", Some("0")),
            ("inf", "1", None),
        ] {
            assert_eq!(add_floats(a.as_bytes(), b.as_bytes()).as_deref(), sum);
        }
    }
}
