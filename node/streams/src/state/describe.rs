//! Describes rows as text, for tools that inspect a store.
//!
//! Rows are decoded by their format alone, not into the types of the state: this also works for rows that the state
//! would refuse, which are those that need inspection.

use std::fmt::Write;

use bytes::Bytes;
use minicbor::Decoder;
use minicbor::data::Type;

use super::kinds::field_names;
use crate::encoding::block::{Block, BlockFormatError};
use crate::encoding::codec::{self, DecodeError};
use crate::encoding::row::RowKey;
use crate::types::entry::Entry;

/// Bytes of a name, value or payload that are shown.
const SHOWN_BYTES: usize = 64;
/// Maximum depth of nested arrays. Valid rows have fewer levels, but damaged bytes can have any number.
const DEPTH_MAX: usize = 32;

/// The names of the fields of a kind of row: those within `parent`, or those at the top.
fn names(kind: u8, parent: Option<&str>) -> Vec<&'static str> {
    let within_parent = |name: &&'static str| match name.split_once('.') {
        Some((outer, inner)) => (Some(outer) == parent).then_some(inner),
        None => parent.is_none().then_some(*name),
    };
    field_names(kind).iter().filter_map(within_parent).collect()
}

/// Describes a row in one line. An invalid value is an error; an invalid key is described in the text.
pub fn describe(key: &RowKey, value: &Bytes) -> Result<String, DecodeError> {
    let mut text = format!("{key:?} = ");
    if key.is_body() {
        let block = Block::decode(value.clone());
        let block = block.map_err(|BlockFormatError(problem)| DecodeError::Malformed { problem })?;
        show_entries(&block, &mut text);
        return Ok(text);
    }
    let mut d = Decoder::new(codec::body(value)?);
    show_value(&mut d, key.kind(), &names(key.kind(), None), 0, &mut text)?;
    codec::at_end(&d)?;
    Ok(text)
}

fn show_entries(block: &Block, text: &mut String) {
    let _ = write!(text, "{} entries [", block.len());
    for (nth, Entry { id, fields }) in block.iter().map(|entry| entry.to_entry()).enumerate() {
        text.push_str(if nth == 0 { "" } else { ", " });
        let _ = write!(text, "{id}");
        for (nth, (name, value)) in fields.iter().enumerate() {
            text.push(if nth == 0 { ' ' } else { ',' });
            show_bytes(name, text);
            text.push('=');
            show_bytes(value, text);
        }
    }
    text.push(']');
}

/// Appends bytes as text, truncated to [`SHOWN_BYTES`].
fn show_bytes(bytes: &[u8], text: &mut String) {
    let shown = bytes.get(..SHOWN_BYTES).unwrap_or(bytes);
    let _ = write!(text, "\"{}\"", shown.escape_ascii());
    if shown.len() < bytes.len() {
        let _ = write!(text, "..({} bytes)", bytes.len());
    }
}

/// Appends the next value of any type. `names` are those of its elements.
fn show_value(
    d: &mut Decoder<'_>,
    kind: u8,
    names: &[&str],
    depth: usize,
    text: &mut String,
) -> Result<(), DecodeError> {
    let malformed = |problem: &str| DecodeError::Malformed { problem: problem.to_owned() };
    if depth == DEPTH_MAX {
        return Err(malformed("too many nested arrays"));
    }
    let written = match d.datatype()? {
        Type::Array => {
            let parts = codec::definite_array(d)?;
            // Entry ids are more readable as `ms-seq`.
            if depth > 0 && parts == 2 && names.is_empty() && is_pair_of_numbers(d) {
                let _ = write!(text, "{}-{}", d.u64()?, d.u64()?);
                return Ok(());
            }
            text.push('[');
            for nth in 0..parts {
                text.push_str(if nth == 0 { "" } else { ", " });
                let name = usize::try_from(nth).ok().and_then(|nth| names.get(nth)).copied().unwrap_or_default();
                if !name.is_empty() {
                    let _ = write!(text, "{name}: ");
                }
                if name == "passwords" {
                    d.skip()?;
                    text.push_str("(hidden)");
                    continue;
                }
                if matches!(name, "digest" | "dead" | "parts") && d.datatype()? == Type::Bytes {
                    let bytes = d.bytes()?;
                    for byte in bytes {
                        let _ = write!(text, "{byte:02x}");
                    }
                    continue;
                }
                // The elements of a row that is a list have no names.
                let within = if depth == 0 || !name.is_empty() { self::names(kind, Some(name)) } else { Vec::new() };
                show_value(d, kind, &within, depth + 1, text)?;
            }
            text.push(']');
            Ok(())
        }
        Type::Map => {
            let pairs = d.map()?.ok_or_else(|| malformed("a map without a length"))?;
            text.push('{');
            for nth in 0..pairs {
                text.push_str(if nth == 0 { "" } else { ", " });
                show_value(d, kind, &[], depth + 1, text)?;
                text.push_str(": ");
                show_value(d, kind, &[], depth + 1, text)?;
            }
            text.push('}');
            Ok(())
        }
        Type::F32 | Type::F64 => write!(text, "{}", d.f64()?),
        Type::Bytes => {
            show_bytes(d.bytes()?, text);
            Ok(())
        }
        Type::String => write!(text, "{:?}", d.str()?),
        Type::Bool => write!(text, "{}", d.bool()?),
        Type::Null => {
            d.null()?;
            text.push('-');
            Ok(())
        }
        Type::U8 | Type::U16 | Type::U32 | Type::U64 => write!(text, "{}", d.u64()?),
        Type::I8 | Type::I16 | Type::I32 | Type::I64 => write!(text, "{}", d.i64()?),
        other => return Err(malformed(&format!("unexpected value of type {other}"))),
    };
    // Writing to a String cannot fail.
    debug_assert!(written.is_ok());
    Ok(())
}

fn is_pair_of_numbers(d: &Decoder<'_>) -> bool {
    let mut ahead = d.clone();
    ahead.u64().is_ok() && ahead.u64().is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Policies contain maps.
    #[test]
    fn maps_and_fractions_are_not_damage() {
        let encoded = minicbor::to_vec(std::collections::BTreeMap::from([(1, 0.5), (7, 2.0)])).expect("encoded");
        let mut text = String::new();
        show_value(&mut Decoder::new(&encoded), 0, &[], 0, &mut text).expect("valid");
        assert_eq!(text, "{1: 0.5, 7: 2}");
    }
}
