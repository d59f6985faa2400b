//! Reads Lua values with the coercions of Lua 5.1.

use mlua::{BorrowedBytes, Value};

/// Returns the value of a number. mlua presents whole numbers as integers, although Lua has only one type.
pub(super) fn number(value: &Value) -> Option<f64> {
    match value {
        Value::Integer(integer) => Some(*integer as f64),
        Value::Number(number) => Some(*number),
        _ => None,
    }
}

/// Returns the bytes of a string.
pub(super) fn bytes(value: &Value) -> Option<BorrowedBytes> {
    value.as_string().map(|string| string.as_bytes())
}

/// Returns the result of Lua's `type`.
pub(super) fn type_name(value: &Value) -> &'static str {
    match value {
        Value::Integer(_) => "number",
        Value::LightUserData(_) => "userdata",
        _ => value.type_name(),
    }
}

/// Formats a number as C's `%.{precision}g` does. Lua 5.1 uses the precision 14.
pub(super) fn format_number(number: f64, precision: usize) -> String {
    if number.is_nan() {
        return if number.is_sign_negative() { "-nan" } else { "nan" }.into();
    }
    if number.fract() == 0.0 && number != 0.0 && number.abs() < 10f64.powi(precision as i32) {
        return (number as i64).to_string();
    }
    let decimals = precision.saturating_sub(1);
    let scientific = format!("{number:.decimals$e}");
    let Some((mantissa, exponent)) = scientific.split_once('e') else { return scientific };
    let exponent: i32 = exponent.parse().unwrap_or_default();
    if (-4..precision as i32).contains(&exponent) {
        trim_zeros(&format!("{number:.*}", (decimals as i32 - exponent) as usize)).into()
    } else {
        format!("{}e{exponent:+03}", trim_zeros(mantissa))
    }
}

fn trim_zeros(digits: &str) -> &str {
    if digits.contains('.') { digits.trim_end_matches('0').trim_end_matches('.') } else { digits }
}
