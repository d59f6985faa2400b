//! The `struct` library, with the sizes and the default byte order of x86-64.

use mlua::{Error, Result};

use super::call::{Call, Functions};
use crate::lua::stack::Exit;

pub(super) const FUNCTIONS: Functions = &[("pack", pack), ("unpack", unpack), ("size", size)];

#[derive(Clone, Copy, PartialEq)]
enum Kind {
    Signed,
    Unsigned,
    Float,
    Padding,
    /// A string of the field's size. With the size 0, it is a whole string, whose length is the preceding value.
    Characters,
    /// A string that ends with a zero byte.
    Terminated,
}

struct Field {
    kind: Kind,
    size: usize,
    /// The offset after the padding that aligns the field.
    offset: usize,
}

struct Format<'a, 'h> {
    call: &'a Call<'a, 'h>,
    rest: &'a [u8],
    is_big_endian: bool,
    alignment: usize,
}

impl<'a, 'h> Format<'a, 'h> {
    fn new(call: &'a Call<'a, 'h>, rest: &'a [u8]) -> Self {
        Self { call, rest, is_big_endian: false, alignment: 1 }
    }

    /// Returns the field that follows `offset`.
    fn next(&mut self, offset: usize) -> Result<Option<Field>> {
        while let Some(&option) = self.rest.split_off_first() {
            self.call.step(0)?;
            let integer = if option.is_ascii_lowercase() { Kind::Signed } else { Kind::Unsigned };
            let (kind, size) = match option {
                b'b' | b'B' => (integer, 1),
                b'h' | b'H' => (integer, 2),
                b'l' | b'L' | b'T' => (integer, 8),
                b'i' | b'I' => match self.count(4)? {
                    size @ 1..=32 => (integer, size),
                    size => return Err(Error::runtime(format!("integral size {size} is larger than limit of 32"))),
                },
                b'f' => (Kind::Float, 4),
                b'd' => (Kind::Float, 8),
                b'x' => (Kind::Padding, 1),
                b'c' => (Kind::Characters, self.count(1)?),
                b's' => (Kind::Terminated, 0),
                _ => {
                    self.configure(option)?;
                    continue;
                }
            };
            let alignment = if kind == Kind::Characters { 1 } else { size.clamp(1, self.alignment) };
            // Redis's formula, which gives a multiple only for a power of 2.
            let padding = (alignment - (offset & (alignment - 1))) & (alignment - 1);
            return Ok(Some(Field { kind, size, offset: offset + padding }));
        }
        Ok(None)
    }

    fn configure(&mut self, option: u8) -> Result<()> {
        match option {
            b' ' => {}
            b'<' | b'>' => self.is_big_endian = option == b'>',
            b'!' => match self.count(8)? {
                alignment if alignment.is_power_of_two() => self.alignment = alignment,
                other => return Err(Error::runtime(format!("alignment {other} is not a power of 2"))),
            },
            _ => return Err(self.call.bad_argument(1, &format!("invalid format option '{}'", option.escape_ascii()))),
        }
        Ok(())
    }

    fn count(&mut self, default: usize) -> Result<usize> {
        let length = self.rest.iter().take_while(|byte| byte.is_ascii_digit()).count();
        match self.rest.split_off(..length).and_then(|digits| str::from_utf8(digits).ok()) {
            None | Some("") => Ok(default),
            Some(digits) => Ok(digits.parse::<i32>().map_err(|_| Error::runtime("integral size overflow"))? as usize),
        }
    }

    /// Converts between little-endian bytes and the format's order.
    fn ordered(&self, mut bytes: Vec<u8>) -> Vec<u8> {
        if self.is_big_endian {
            bytes.reverse();
        }
        bytes
    }
}

fn pack(call: &Call) -> Result<Exit> {
    let text = call.string(1)?;
    let mut format = Format::new(call, &text);
    let mut out = Vec::new();
    let mut position = 1;
    while let Some(Field { kind, size, offset }) = format.next(out.len())? {
        call.step(offset)?;
        out.resize(offset, 0);
        position += usize::from(kind != Kind::Padding);
        match kind {
            Kind::Padding => out.push(0),
            Kind::Signed | Kind::Unsigned => {
                let number = call.number(position)?;
                // The conversions of C on x86-64.
                let bits = match number {
                    _ if number >= u64::MAX as f64 => 0,
                    _ if number >= 0.0 => number as u64,
                    _ => call.integer(position)? as u64,
                };
                let mut bytes = bits.to_le_bytes().to_vec();
                bytes.resize(size, 0);
                out.extend(format.ordered(bytes));
            }
            Kind::Float if size == 4 => {
                out.extend(format.ordered((call.number(position)? as f32).to_le_bytes().into()))
            }
            Kind::Float => out.extend(format.ordered(call.number(position)?.to_le_bytes().into())),
            Kind::Characters | Kind::Terminated => {
                let string = call.string(position)?;
                let part = string.get(..if size == 0 { string.len() } else { size });
                out.extend_from_slice(part.ok_or_else(|| call.bad_argument(position + 1, "string too short"))?);
                if kind == Kind::Terminated {
                    out.push(0);
                }
            }
        }
    }
    call.returns_string(out)
}

fn unpack(call: &Call) -> Result<Exit> {
    let text = call.string(1)?;
    let data = call.string(2)?;
    let start = usize::try_from(call.integer_or(3, 1)?).ok().and_then(|start| start.checked_sub(1));
    let mut end = start.ok_or_else(|| call.bad_argument(3, "offset must be 1 or greater"))?;
    let mut format = Format::new(call, &text);
    while let Some(Field { kind, mut size, offset }) = format.next(end)? {
        let too_short = || call.bad_argument(2, "data string too short");
        let rest = data.get(offset..).ok_or_else(too_short)?;
        if kind == Kind::Terminated {
            size = memchr::memchr(0, rest).ok_or_else(|| Error::runtime("unfinished string in data"))?;
        } else if size == 0 {
            let previous = if call.stack.pushed() == 0 { None } else { call.stack.pop(|[length]| length.number()) };
            size = previous.ok_or_else(|| Error::runtime("format 'c0' needs a previous size"))? as usize;
        }
        let bytes = rest.get(..size).ok_or_else(too_short)?;
        end = offset + size + usize::from(kind == Kind::Terminated);
        match kind {
            Kind::Padding => {}
            Kind::Characters | Kind::Terminated => call.stack.push_string(bytes)?,
            _ => call.stack.push_number(read_number(kind, &format.ordered(bytes.into())))?,
        }
    }
    call.returns_number(end as f64 + 1.0)
}

fn read_number(kind: Kind, little_endian: &[u8]) -> f64 {
    let bits = little_endian.iter().rev().fold(0, |bits: u64, byte| bits << 8 | u64::from(*byte));
    let unused = 64 - 8 * little_endian.len().clamp(1, 8);
    match kind {
        Kind::Float if little_endian.len() == 4 => f32::from_bits(bits as u32).into(),
        Kind::Float => f64::from_bits(bits),
        Kind::Signed => ((bits << unused) as i64 >> unused) as f64,
        _ => bits as f64,
    }
}

fn size(call: &Call) -> Result<Exit> {
    let text = call.string(1)?;
    let mut format = Format::new(call, &text);
    let mut end = 0;
    while let Some(Field { kind, size, offset }) = format.next(end)? {
        if size == 0 {
            let option = if kind == Kind::Terminated { "s" } else { "c0" };
            return Err(call.bad_argument(1, &format!("option '{option}' has no fixed size")));
        }
        end = offset + size;
    }
    call.returns_number(end as f64)
}
