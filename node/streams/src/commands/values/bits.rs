//! Operations on the bits of a string. Bit 0 is the most significant one of the first byte, and the bits after the end are 0.

use std::ops::Range;

use minicbor::{Decode, Encode};

use super::access::{Checked, Reader, Writer};
use super::strings::{check_length, write_part};
use crate::types::datum::Datum;
use crate::types::events::EventFlag;
use crate::types::refusal::Refusal;
use crate::value::string::Text;

/// An integer within a string.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct BitField {
    /// The position of its first bit.
    #[n(0)]
    pub offset: u32,
    /// The number of its bits: 1 to 64 with a sign, and 1 to 63 without.
    #[n(1)]
    pub width: u8,
    #[n(2)]
    pub is_signed: bool,
}

/// What happens to a number that does not fit into its field.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum Overflow {
    #[n(0)]
    Wrap,
    #[n(1)]
    Saturate,
    /// The field stays as it is, and the result is null.
    #[n(2)]
    Fail,
}

/// One step of BITFIELD.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub enum BitStep {
    #[n(0)]
    Get(#[n(0)] BitField),
    /// Returns the previous number.
    #[n(1)]
    Set(#[n(0)] BitField, #[n(1)] i64, #[n(2)] Overflow),
    /// Returns the new number.
    #[n(2)]
    Increment(#[n(0)] BitField, #[n(1)] i64, #[n(2)] Overflow),
}

/// BITFIELD, and SETBIT as its step on one bit.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct BitWrite(#[n(0)] pub Vec<BitStep>);

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum BitRead {
    /// BITFIELD_RO, and GETBIT as a field of one bit.
    #[n(0)]
    Fields(#[n(0)] Vec<BitField>),
    #[n(1)]
    Count(#[n(0)] BitRange),
    /// BITPOS, with the wanted bit.
    #[n(2)]
    Position(#[n(0)] bool, #[n(1)] BitRange),
}

/// Positions that are both included. Negative ones count from the end.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct BitRange {
    #[n(0)]
    pub start: i64,
    /// `None`: the end of the string.
    #[n(1)]
    pub stop: Option<i64>,
    /// The positions count bits, and not bytes.
    #[n(2)]
    pub in_bits: bool,
}

impl BitField {
    /// Returns true if Redis has a type of this width.
    pub fn is_valid(self) -> bool {
        (1..=63 + u8::from(self.is_signed)).contains(&self.width)
    }

    fn check(self) -> Checked<()> {
        if self.is_valid() { Ok(()) } else { Err(Refusal::invalid("width", "no bit field has this width")) }
    }

    /// The bytes that contain it: at most nine.
    fn bytes(self) -> Range<usize> {
        self.offset as usize / 8..(self.offset as usize + usize::from(self.width)).div_ceil(8)
    }

    /// Those bytes, as the most significant ones of a number.
    fn window(self, string: Option<Text<'_>>) -> u128 {
        let mut window = [0; 16];
        let bytes = string.into_iter().flat_map(|string| string.pieces(self.bytes())).flatten();
        window.iter_mut().zip(bytes).for_each(|(to, byte)| *to = *byte);
        u128::from_be_bytes(window)
    }

    /// The number of the bits of the window after the field.
    fn shift(self) -> u32 {
        128 - self.offset % 8 - u32::from(self.width)
    }

    fn min(self) -> i128 {
        if self.is_signed { -(1 << (self.width - 1)) } else { 0 }
    }

    fn max(self) -> i128 {
        self.min() + (1 << self.width) - 1
    }

    /// The number in its range that has the same lowest bits.
    fn wrap(self, number: i128) -> i64 {
        (self.min() + number.wrapping_sub(self.min()).rem_euclid(1 << self.width)) as i64
    }

    fn get(self, window: u128) -> i64 {
        self.wrap((window >> self.shift()).cast_signed())
    }

    fn set(self, window: u128, number: i64) -> u128 {
        let mask = ((1 << self.width) - 1) << self.shift();
        window & !mask | u128::from(number.cast_unsigned()) << self.shift() & mask
    }

    fn fit(self, number: i128, overflow: Overflow) -> Option<i64> {
        match overflow {
            Overflow::Wrap => Some(self.wrap(number)),
            Overflow::Saturate => Some(number.clamp(self.min(), self.max()) as i64),
            Overflow::Fail => (self.min()..=self.max()).contains(&number).then_some(number as i64),
        }
    }
}

impl BitStep {
    fn field(self) -> BitField {
        let (BitStep::Get(field) | BitStep::Set(field, ..) | BitStep::Increment(field, ..)) = self;
        field
    }

    /// Returns the new number and the result, or `None` after an overflow that fails.
    fn apply(self, old: i64) -> Option<(i64, i64)> {
        match self {
            BitStep::Get(_) => Some((old, old)),
            BitStep::Set(field, number, overflow) => {
                // As in Redis, a negative number is a very large one for a field without a sign.
                let number = if field.is_signed { number.into() } else { number.cast_unsigned().into() };
                field.fit(number, overflow).map(|new| (new, old))
            }
            BitStep::Increment(field, by, overflow) => {
                field.fit(i128::from(old) + i128::from(by), overflow).map(|new| (new, new))
            }
        }
    }
}

impl BitWrite {
    /// The number of bytes that the string has at least afterwards.
    pub(super) fn length(&self) -> usize {
        let writes = self.0.iter().filter(|step| !matches!(step, BitStep::Get(_)));
        writes.map(|step| step.field().bytes().end).max().unwrap_or(0)
    }

    pub(super) fn apply(&self, writer: &mut Writer<'_, '_>) -> Checked<Datum> {
        let key = writer.key(0)?;
        let old_length = writer.find(key).string()?.map_or(0, Text::len);
        let length = self.length();
        check_length(writer, length as u64)?;
        self.0.iter().try_for_each(|step| step.field().check().and(writer.limit.count(0)))?;
        let grows = old_length < length;
        if grows {
            write_part(Some(length as u64 - 1), &[0], key, writer)?;
        }
        let mut has_changed = false;
        let mut results = Vec::with_capacity(self.0.len());
        for step in &self.0 {
            let field = step.field();
            let window = field.window(writer.find(key).string()?);
            let old = field.get(window);
            let Some((new, result)) = step.apply(old) else {
                results.push(Datum::Null);
                continue;
            };
            if new != old {
                let bytes = field.set(window, new).to_be_bytes();
                write_part(Some(field.bytes().start as u64), &bytes[..field.bytes().len()], key, writer)?;
            }
            has_changed |= new != old || grows && !matches!(step, BitStep::Get(_));
            results.push(Datum::Integer(result));
        }
        if has_changed {
            writer.context.notify(EventFlag::String, "setbit", key);
        }
        Ok(Datum::Array(results))
    }
}

impl BitRange {
    /// The bits of a string of `length` bytes. As in GETRANGE, a stop before the start of the string means its first position.
    fn bits(self, length: usize) -> Range<usize> {
        let unit = if self.in_bits { 1 } else { 8 };
        let count = length * 8 / unit;
        let absolute = |index: i64| if index < 0 { (index + count as i64).max(0) } else { index } as usize;
        let end = absolute(self.stop.unwrap_or(-1)).saturating_add(1).min(count);
        absolute(self.start).min(end) * unit..end * unit
    }
}

/// The number of the bits in a range that are 1.
fn count_ones(string: Text<'_>, bits: Range<usize>) -> u64 {
    let bytes = bits.start / 8..bits.end.div_ceil(8);
    let ones_of_piece = |piece: &[u8]| {
        let (words, rest) = piece.as_chunks::<8>();
        let words = words.iter().map(|word| u64::from_ne_bytes(*word)).chain(rest.iter().map(|byte| u64::from(*byte)));
        words.map(|word| u64::from(word.count_ones())).sum::<u64>()
    };
    let outside = (8 * bytes.start..bits.start).chain(bits.end..8 * bytes.end).filter(|at| bit_at(string, *at)).count();
    string.pieces(bytes).map(ones_of_piece).sum::<u64>() - outside as u64
}

fn bit_at(string: Text<'_>, position: usize) -> bool {
    string.pieces(position / 8..position / 8 + 1).flatten().any(|byte| byte << (position % 8) & 0x80 != 0)
}

/// The position of the first bit in a range that equals `wanted`.
fn find_bit(string: Text<'_>, wanted: bool, bits: Range<usize>) -> Option<usize> {
    let other = if wanted { 0 } else { u8::MAX };
    let in_byte = |byte: usize| {
        ((8 * byte).max(bits.start)..(8 * byte + 8).min(bits.end)).find(|at| bit_at(string, *at) == wanted)
    };
    let first = bits.start / 8;
    in_byte(first).or_else(|| {
        let skipped = string.pieces(first + 1..bits.end.div_ceil(8)).flatten().position(|byte| *byte != other)?;
        in_byte(first + 1 + skipped)
    })
}

impl BitRead {
    pub(super) fn answer(&self, reader: &mut Reader<'_>) -> Checked<Datum> {
        let string = reader.first().string()?;
        match (self, string) {
            (BitRead::Fields(fields), _) => {
                fields.iter().try_for_each(|field| field.check().and(reader.limit.count(0)))?;
                Ok(Datum::Array(fields.iter().map(|field| Datum::Integer(field.get(field.window(string)))).collect()))
            }
            (BitRead::Count(_), None) => Ok(Datum::Integer(0)),
            (BitRead::Count(BitRange { start, stop: Some(stop), .. }), _) if stop < start && *start < 0 => {
                Ok(Datum::Integer(0))
            }
            (BitRead::Count(range), Some(string)) => {
                let bits = range.bits(string.len());
                reader.count_bytes(bits.len() / 8);
                Ok(Datum::Integer(count_ones(string, bits).cast_signed()))
            }
            (BitRead::Position(wanted, _), None) => Ok(Datum::Integer(if *wanted { -1 } else { 0 })),
            (BitRead::Position(wanted, range), Some(string)) => {
                let bits = range.bits(string.len());
                reader.count_bytes(bits.len() / 8);
                // Without a stop, the range includes the zeros after the string.
                let after_end = (!wanted && range.stop.is_none() && !bits.is_empty()).then_some(bits.end);
                Ok(find_bit(string, *wanted, bits).or(after_end).map_or(Datum::Integer(-1), Datum::count))
            }
        }
    }
}
