//! Commands on the bits of a string.

use super::replies::{reply_with, to_resp};
use super::request::{Request, reads, writes};
use crate::commands::values::{BitField, BitRange, BitRead, BitStep, BitWrite, Overflow};
use crate::commands::{Command, Outcome};
use crate::redis::arguments::{ErrorReply, Parsed, number};
use crate::redis::encode::{self, Payloads};
use crate::redis::resp::Resp;
use crate::redis::spec::{CommandSpec, FIRST, READ, READ_WRITE, spec};
use crate::types::datum::Datum;

#[rustfmt::skip]
pub(crate) const ROWS: &[CommandSpec] = &[
    spec("bitcount", -2, "readonly @bitmap", reads!(bitcount))
        .keys(FIRST, READ)
        .docs("bitmap", "2.6.0", "Counts the bits of a string that are 1.",
            "key [range(start:integer end:integer [unit(BYTE|BIT)])]"),
    spec("bitfield", -2, "write denyoom @bitmap", writes!(|it| steps(it).map(BitWrite)))
        .keys(FIRST, READ_WRITE)
        .docs("bitmap", "3.2.0", "Reads and changes integers within a string.",
            "key [operation(GET get-block(encoding offset:integer)|OVERFLOW overflow-block(WRAP|SAT|FAIL)|SET \
             set-block(encoding offset:integer value:integer)|INCRBY incrby-block(encoding offset:integer \
             increment:integer)) ...]"),
    spec("bitfield_ro", -2, "readonly fast @bitmap", reads!(bitfield_ro))
        .keys(FIRST, READ)
        .docs("bitmap", "6.0.0", "Reads integers within a string.", "key [GET get-block(encoding offset:integer) ...]"),
    spec("bitpos", -3, "readonly @bitmap", reads!(bitpos))
        .keys(FIRST, READ)
        .docs("bitmap", "2.8.7", "Finds the first bit of a string that is 1, or 0.",
            "key bit:integer [range(start:integer [end-unit-block(end:integer [unit(BYTE|BIT)])])]"),
    spec("getbit", 3, "readonly fast @bitmap", reads!(|it| Ok(BitRead::Fields(vec![one_bit(it.key()?)?])), only_result))
        .keys(FIRST, READ)
        .docs("bitmap", "2.2.0", "Returns a bit of a string.", "key offset:integer"),
    spec("setbit", 4, "write denyoom @bitmap", writes!(setbit, only_result))
        .keys(FIRST, READ_WRITE)
        .docs("bitmap", "2.2.0", "Sets a bit of a string, and returns the previous one.",
            "key offset:integer value:integer"),
];

/// The reply of GETBIT and SETBIT, which have one field.
fn only_result(command: &Command, outcome: &Outcome, _: &mut Payloads) -> Resp {
    reply_with(command, outcome, |result| match result {
        Datum::Array(results) => results.first().map_or_else(encode::mismatched, to_resp),
        _ => encode::mismatched(),
    })
}

/// The position of a bit, from a number of units of `unit` bits.
fn offset(text: &[u8], unit: u8) -> Parsed<u32> {
    let offset = number(text).and_then(|units| u32::try_from(units.checked_mul(unit.into())?).ok());
    offset.ok_or_else(|| ErrorReply::err("bit offset is not an integer or out of range"))
}

fn one_bit(request: &mut Request<'_>) -> Parsed<BitField> {
    Ok(BitField { offset: offset(request.next()?, 1)?, width: 1, is_signed: false })
}

fn setbit(request: &mut Request<'_>) -> Parsed<BitWrite> {
    let field = one_bit(request.key()?)?;
    let bit = number(request.next()?).filter(|bit| matches!(bit, 0 | 1));
    let bit = bit.ok_or_else(|| ErrorReply::err("bit is not an integer or out of range"))?;
    Ok(BitWrite(vec![BitStep::Set(field, bit, Overflow::Wrap)]))
}

/// Takes a type such as `u8`, and an offset in bits or, after `#`, in fields.
fn field(request: &mut Request<'_>) -> Parsed<BitField> {
    let of_type = |(sign, width): (&u8, &[u8])| {
        let field = BitField { offset: 0, width: u8::try_from(number(width)?).ok()?, is_signed: *sign == b'i' };
        (matches!(sign, b'i' | b'u') && field.is_valid()).then_some(field)
    };
    let invalid = "Invalid bitfield type. Use something like i16 u8. Note that u64 is not supported but i64 is.";
    let field = request.next()?.split_first().and_then(of_type).ok_or_else(|| ErrorReply::err(invalid))?;
    let text = request.next()?;
    let offset = text.strip_prefix(b"#").map_or_else(|| offset(text, 1), |index| offset(index, field.width))?;
    Ok(BitField { offset, ..field })
}

fn steps(request: &mut Request<'_>) -> Parsed<Vec<BitStep>> {
    request.key()?;
    let mut steps = Vec::new();
    let mut overflow = Overflow::Wrap;
    while !request.is_empty() {
        if request.take_option("GET", 2) {
            steps.push(BitStep::Get(field(request)?));
        } else if request.take_option("SET", 3) {
            steps.push(BitStep::Set(field(request)?, request.integer()?, overflow));
        } else if request.take_option("INCRBY", 3) {
            steps.push(BitStep::Increment(field(request)?, request.integer()?, overflow));
        } else if request.take_option("OVERFLOW", 1) {
            let kinds = [("WRAP", Overflow::Wrap), ("SAT", Overflow::Saturate), ("FAIL", Overflow::Fail)];
            overflow = request.take_one_of(&kinds).ok_or_else(|| ErrorReply::err("Invalid OVERFLOW type specified"))?;
        } else {
            return Err(ErrorReply::syntax());
        }
    }
    Ok(steps)
}

fn bitfield_ro(request: &mut Request<'_>) -> Parsed<BitRead> {
    let only_get = |step| match step {
        BitStep::Get(field) => Ok(field),
        _ => Err(ErrorReply::err("BITFIELD_RO only supports the GET subcommand")),
    };
    steps(request)?.into_iter().map(only_get).collect::<Parsed<_>>().map(BitRead::Fields)
}

/// Takes the unit of a range if there is one, and returns true for bits.
fn in_bits(request: &mut Request<'_>) -> Parsed<bool> {
    if request.is_empty() {
        return Ok(false);
    }
    request.take_one_of(&[("BIT", true), ("BYTE", false)]).ok_or_else(ErrorReply::syntax)
}

const WHOLE: BitRange = BitRange { start: 0, stop: None, in_bits: false };

fn bitcount(request: &mut Request<'_>) -> Parsed<BitRead> {
    Ok(BitRead::Count(match request.key()?.len() {
        0 => WHOLE,
        2 | 3 => BitRange { start: request.integer()?, stop: Some(request.integer()?), in_bits: in_bits(request)? },
        _ => return Err(ErrorReply::syntax()),
    }))
}

fn bitpos(request: &mut Request<'_>) -> Parsed<BitRead> {
    let wanted = match request.key()?.integer()? {
        0 => false,
        1 => true,
        _ => return Err(ErrorReply::err("The bit argument must be 1 or 0.")),
    };
    let range = match request.len() {
        0 => WHOLE,
        1 => BitRange { start: request.integer()?, ..WHOLE },
        2 | 3 => {
            let start = request.integer()?;
            // As in Redis, the unit is checked before the stop.
            let stop = request.integer();
            BitRange { start, in_bits: in_bits(request)?, stop: Some(stop?) }
        }
        _ => return Err(ErrorReply::syntax()),
    };
    Ok(BitRead::Position(wanted, range))
}
