//! Reads Lua values, and formats numbers as Lua 5.1 does.

use mlua::Result;

use super::stack::{Table, Value};

impl<'a> Value<'a> {
    pub(super) fn number(self) -> Option<f64> {
        if let Self::Number(number) = self { Some(number) } else { None }
    }

    pub(super) fn bytes(self) -> Option<&'a [u8]> {
        if let Self::String(bytes) = self { Some(bytes) } else { None }
    }

    pub(super) fn table(self) -> Option<Table<'a>> {
        if let Self::Table(table) = self { Some(table) } else { None }
    }

    /// Returns whether a condition accepts the value.
    pub(super) fn is_true(self) -> bool {
        !matches!(self, Self::Nil | Self::Boolean(false))
    }

    /// Returns the result of Lua's `type`.
    pub(super) fn type_name(self) -> &'static str {
        match self {
            Self::Nil => "nil",
            Self::Null => "userdata",
            Self::Boolean(_) => "boolean",
            Self::Number(_) => "number",
            Self::String(_) => "string",
            Self::Table(_) => "table",
            Self::Other(name) => name,
        }
    }
}

impl Table<'_> {
    /// Lends the values from index 1 to `read`, up to the first nil.
    pub(super) fn sequence(self, mut read: impl FnMut(Value<'_>) -> Result<()>) -> Result<()> {
        for index in 1.. {
            match self.item(index, |item| (!matches!(item, Value::Nil)).then(|| read(item)))? {
                Some(result) => result?,
                None => break,
            }
        }
        Ok(())
    }
}

/// Returns a whole number of at most 14 digits, but not -0. Such numbers are frequent, and their text is cheap.
pub(super) fn small_integer(number: f64) -> Option<i64> {
    let integer = number as i64;
    ((integer as f64).to_bits() == number.to_bits() && number.abs() < 1e14).then_some(integer)
}

/// Formats a number as C's `%.{precision}g` does. Lua 5.1 uses the precision 14.
pub(super) fn format_number(number: f64, precision: usize) -> String {
    if number.is_nan() {
        return if number.is_sign_negative() { "-nan" } else { "nan" }.into();
    }
    if let Some(integer) = small_integer(number) {
        let mut buffer = itoa::Buffer::new();
        let text = buffer.format(integer);
        if text.len() - usize::from(integer < 0) <= precision {
            return text.into();
        }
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
