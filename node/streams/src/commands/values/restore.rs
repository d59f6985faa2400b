//! The writes that bring a lost value back.

use super::{AddMembers, End, HashWrite, ListWrite, SetWrite, SortedSetWrite, StringWrite, ValueWrite};
use crate::types::blob::Blob;
use crate::types::number::{Score, parse_integer};
use crate::types::value_type::ValueType;
use crate::value::record::Value;

/// One command merges a collection, and other writes wait for it.
const MERGED_ELEMENTS_MAX: usize = 1_000_000;
const ELEMENTS_PER_WRITE: usize = 1_000;

/// The number of lost elements that a live value lacks, and the writes that add them. The error is a conflict.
pub(crate) fn merge(lost: &Value, live: &Value, end: End, is_counter: bool) -> Result<(u64, Vec<ValueWrite>), String> {
    const REMEDY: &str = "recover a copy with --as";
    if let Some((lost, live)) = lost.text().zip(live.text()) {
        let number = (is_counter && lost.len() <= 20).then(|| parse_integer(&lost.range(0..lost.len()))).flatten();
        return match number {
            Some(number) => Ok((1, vec![StringWrite::Increment(number).into()])),
            None if lost.pieces(0..lost.len()).flatten().eq(live.pieces(0..live.len()).flatten()) => {
                Ok((0, Vec::new()))
            }
            None => Err(format!("the string now has another value; {REMEDY}")),
        };
    }
    let both = lost.collection().zip(live.collection()).filter(|(lost, live)| lost.kind == live.kind);
    let (lost, live) = both.ok_or_else(|| format!("the key now has another type; {REMEDY}"))?;
    if MERGED_ELEMENTS_MAX < lost.len() {
        return Err(format!("at most {MERGED_ELEMENTS_MAX} elements can be added to an existing key; {REMEDY}"));
    }
    let mut missing = Vec::new();
    for (name, value) in lost.items.iter() {
        match (lost.kind != ValueType::List).then(|| live.get(name)).flatten() {
            Some(other) if lost.kind == ValueType::Hash && other != value => {
                return Err(format!(
                    "the field {} now has another value; {REMEDY}",
                    name[..name.len().min(100)].escape_ascii()
                ));
            }
            Some(_) => {}
            None => missing.push((name, value)),
        }
    }
    if lost.kind == ValueType::List && end == End::Front {
        missing.reverse();
    }
    Ok((
        missing.len() as u64,
        missing.chunks(ELEMENTS_PER_WRITE).map(|items| add_items(lost.kind, items, end)).collect(),
    ))
}

/// `end` is for a list.
pub(crate) fn add_items(kind: ValueType, items: &[(&[u8], &[u8])], end: End) -> ValueWrite {
    let names = || items.iter().map(|(name, _)| Blob::from(*name)).collect();
    match kind {
        ValueType::Hash => HashWrite::Set(items.iter().map(|&(name, it)| (name.into(), it.into())).collect()).into(),
        ValueType::Set => SetWrite::Add(names()).into(),
        ValueType::SortedSet => {
            let members = items.iter().map(|&(name, score)| (Score::of(score), name.into())).collect();
            let add = AddMembers { members, condition: None, towards: None, counts_changes: false, increments: false };
            SortedSetWrite::Add(add).into()
        }
        _ => ListWrite::Push { end, elements: names(), if_present: false }.into(),
    }
}
