//! The `bit` library: operations on signed 32-bit integers.

use mlua::Result;

use super::call::{Call, Functions};
use crate::lua::stack::Exit;

pub(super) const FUNCTIONS: Functions = &[
    ("tobit", |call| call.returns_number(bits(call, 1)?)),
    ("bnot", |call| call.returns_number(!bits(call, 1)?)),
    ("bswap", |call| call.returns_number(bits(call, 1)?.swap_bytes())),
    ("band", |call| fold(call, |a, b| a & b)),
    ("bor", |call| fold(call, |a, b| a | b)),
    ("bxor", |call| fold(call, |a, b| a ^ b)),
    ("lshift", |call| shift(call, i32::wrapping_shl)),
    ("rshift", |call| shift(call, |value, count| (value as u32).wrapping_shr(count) as i32)),
    ("arshift", |call| shift(call, i32::wrapping_shr)),
    ("rol", |call| shift(call, i32::rotate_left)),
    ("ror", |call| shift(call, i32::rotate_right)),
    ("tohex", tohex),
];

/// Adding 2^52 + 2^51 rounds the number and moves its lowest 32 bits to the end of the mantissa.
fn bits(call: &Call, position: usize) -> Result<i32> {
    Ok((call.number(position)? + 6_755_399_441_055_744.0).to_bits() as i32)
}

fn fold(call: &Call, operation: fn(i32, i32) -> i32) -> Result<Exit> {
    let mut result = bits(call, 1)?;
    for position in 2..=call.count() {
        call.step(0)?;
        result = operation(result, bits(call, position)?);
    }
    call.returns_number(result)
}

fn shift(call: &Call, operation: fn(i32, u32) -> i32) -> Result<Exit> {
    call.returns_number(operation(bits(call, 1)?, bits(call, 2)? as u32))
}

/// A negative number of digits selects capitals.
fn tohex(call: &Call) -> Result<Exit> {
    let value = bits(call, 1)?;
    let count = if call.count() < 2 { 8 } else { bits(call, 2)? };
    let mut digits = if count < 0 { format!("{value:08X}") } else { format!("{value:08x}") };
    call.returns_string(digits.split_off(8 - count.unsigned_abs().min(8) as usize))
}
