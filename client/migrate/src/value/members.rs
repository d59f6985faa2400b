//! Changes the elements that differ in a hash, a set or a sorted set. Each page of one side is looked up in the other one, so
//! the memory does not depend on the size.

use super::digest::score;
use super::elements;
use super::kind::Kind;
use super::pages::Pages;
use crate::error::{Error, Result};
use crate::key::{Key, Writes};
use crate::net::commands::{Commands, command, words};
use crate::net::link::Link;
use crate::net::reply::Element;

pub(super) async fn update(key: &Key<'_, '_>, kind: Kind, writes: &mut Writes<'_>) -> Result<()> {
    let (length, remove) = match kind {
        Kind::Hash => ("HLEN", "HDEL"),
        Kind::SortedSet => ("ZCARD", "ZREM"),
        _ => ("SCARD", "SREM"),
    };
    let listed = add_missing(key, kind, writes).await?;
    writes.flush().await?;
    // The target now has all elements of the source, so with the same length it has no others.
    let length = async |link: &Link| link.number::<usize>(command![length, key.name]).await;
    if length(key.target).await? == listed && length(&key.source).await? == listed {
        return Ok(());
    }
    let mut pages = Pages::new(key.target, kind);
    while let Some(page) = pages.next(key).await? {
        let names: Vec<&[u8]> = page.strings()?.into_iter().step_by(kind.width()).collect();
        let found = look_up(key, &key.source, kind, &names).await?;
        let missing: Vec<&[u8]> =
            names.iter().zip(found).filter(|(_, it)| it.is_none()).map(|(name, _)| *name).collect();
        elements::write(key, remove, &missing, 1, writes).await?;
    }
    Ok(())
}

/// Writes the elements that the target lacks, or has with another value or score. Returns the number that the source has listed.
async fn add_missing(key: &Key<'_, '_>, kind: Kind, writes: &mut Writes<'_>) -> Result<usize> {
    let mut pages = Pages::new(&key.source, kind);
    let mut listed = 0;
    while let Some(page) = pages.next(key).await? {
        let strings = page.strings()?;
        let names: Vec<&[u8]> = strings.iter().copied().step_by(kind.width()).collect();
        listed += names.len();
        let mut changed = Vec::new();
        for (element, copy) in strings.chunks_exact(kind.width()).zip(look_up(key, key.target, kind, &names).await?) {
            let is_equal = match (kind, copy) {
                (_, None) => false,
                (Kind::Hash, Some(value)) => value == element[1],
                (Kind::SortedSet, Some(text)) => score(&text)? == score(element[1])?,
                (_, Some(_)) => true,
            };
            if !is_equal {
                changed.extend_from_slice(element);
            }
        }
        elements::add(key, kind, changed, writes).await?;
    }
    Ok(listed)
}

/// The value or the score for each name; `None` if it is missing.
async fn look_up(key: &Key<'_, '_>, link: &Link, kind: Kind, names: &[&[u8]]) -> Result<Vec<Option<Vec<u8>>>> {
    let (one, many) = match kind {
        Kind::Hash => ("HGET", "HMGET"),
        Kind::SortedSet => ("ZSCORE", "ZMSCORE"),
        _ => ("SISMEMBER", "SMISMEMBER"),
    };
    let parse = |found: Element<'_>| {
        let is_missing = found.is_null() || found.encoded() == b":0\r\n";
        if is_missing { Ok(None) } else { found.bytes().map(|bytes| Some(bytes.to_vec())) }
    };
    let mut found = Vec::with_capacity(names.len());
    for part in elements::parts(names, 1) {
        let mut reads = Commands::default();
        // Redis 6.0 lacks SMISMEMBER and ZMSCORE.
        if link.is_redis_6() {
            part.iter().for_each(|name| reads.add(words![one, key.name, name]));
            for reply in link.connection().call(reads).await? {
                found.push(parse(reply.element())?);
            }
        } else {
            reads.add_list(words![many, key.name], part, &[]);
            let [reply] = link.call(reads).await?;
            for element in reply.element().items()? {
                found.push(parse(element)?);
            }
        }
    }
    if found.len() == names.len() { Ok(found) } else { Err(Error::malformed()) }
}
