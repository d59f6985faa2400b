//! The commands that add elements to a value.

use super::kind::Kind;
use crate::error::Result;
use crate::key::{Key, PAGE_BYTES, Writes};
use crate::net::commands::words;

/// Adds elements, which are in the form of a page, or appends to a string.
pub(super) async fn add(key: &Key<'_, '_>, kind: Kind, mut strings: Vec<&[u8]>, writes: &mut Writes<'_>) -> Result<()> {
    let verb = match kind {
        Kind::String => "APPEND",
        Kind::Hash => "HSET",
        Kind::List => "RPUSH",
        Kind::Set => "SADD",
        Kind::SortedSet => "ZADD",
    };
    if kind == Kind::SortedSet {
        strings.as_chunks_mut::<2>().0.iter_mut().for_each(|pair| pair.reverse());
    }
    write(key, verb, &strings, kind.width(), writes).await
}

/// Passes elements of `width` strings to as many commands as their size needs.
pub(super) async fn write(
    key: &Key<'_, '_>,
    verb: &str,
    strings: &[&[u8]],
    width: usize,
    writes: &mut Writes<'_>,
) -> Result<()> {
    for part in parts(strings, width) {
        writes.flush_if_full().await?;
        writes.commands.add_list(words![verb, key.name], part, &[]);
    }
    Ok(())
}

/// Divides elements of `width` strings into parts for one command each.
pub(super) fn parts<'a, 'b>(mut strings: &'a [&'b [u8]], width: usize) -> Vec<&'a [&'b [u8]]> {
    let mut parts = Vec::new();
    while !strings.is_empty() {
        let (part, rest) = strings.split_at(fitting(strings, width));
        parts.push(part);
        strings = rest;
    }
    parts
}

/// The number of strings for one command: whole elements, and at least one.
fn fitting(strings: &[&[u8]], width: usize) -> usize {
    let mut bytes = 0;
    let fits = |element: &&[&[u8]]| {
        bytes += element.iter().map(|string| string.len()).sum::<usize>();
        bytes <= PAGE_BYTES
    };
    (strings.chunks(width).take(1_000).take_while(fits).count().max(1) * width).min(strings.len())
}
