//! The numbers in durations and sizes.

use crate::error::Error;

/// Further digits after the point are ignored. They are worth less than a nanosecond or a byte in every unit.
const FRACTION_DIGITS_MAX: usize = 15;

/// Separates thousands by commas: `12,345`.
pub fn grouped(number: u64) -> String {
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

/// Splits a text into a number and the letters at its end. `None` if the rest is not one number.
pub(crate) fn split_unit(text: &str) -> Option<(&str, &str)> {
    let (number, unit) = text.split_at(text.trim_end_matches(|c: char| c.is_ascii_alphabetic()).len());
    let number = number.trim_end();
    // The parser of floats also accepts `inf` and `nan`.
    let is_number = number.contains(|c: char| c.is_ascii_digit()) && number.parse::<f64>().is_ok();
    is_number.then_some((number, unit))
}

/// Multiplies a number from [`split_unit`] by `factor`, and rounds up. Only a number with an exponent loses precision.
pub(crate) fn multiply(number: &str, factor: u128) -> Result<u128, Error> {
    let approximate: f64 = number.parse().map_err(|_| Error::Syntax)?;
    if approximate < 0.0 {
        return Err(Error::Negative);
    }
    if number.contains(['e', 'E']) {
        // The conversion saturates, and every caller has a smaller maximum.
        return Ok((approximate * factor as f64).round() as u128);
    }
    let digits = number.trim_start_matches(['+', '-']);
    let (whole, fraction) = digits.split_once('.').unwrap_or((digits, ""));
    let fraction = &fraction[..fraction.len().min(FRACTION_DIGITS_MAX)];
    let product = |digits: &str| if digits.is_empty() { Some(0) } else { factor.checked_mul(digits.parse().ok()?) };
    let sum = || product(whole)?.checked_add(product(fraction)?.div_ceil(10_u128.pow(fraction.len() as u32)));
    sum().ok_or(Error::Overflow)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn thousands_are_separated() {
        assert_eq!([0, 999, 1_000, 12_345_678].map(grouped), ["0", "999", "1,000", "12,345,678"]);
    }
}
