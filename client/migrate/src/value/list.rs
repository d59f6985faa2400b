//! Changes the elements that differ in a list.

use std::hash::{BuildHasher, RandomState};

use super::elements;
use super::kind::Kind;
use super::list_edits::{Edit, Editor, hash};
use super::pages::Pages;
use crate::error::Result;
use crate::key::{Key, Writes};
use crate::net::commands::words;

/// A longer list is copied as a whole, because the comparison takes about 40 bytes of memory for each element.
pub(super) const ELEMENTS_MAX: u64 = 2_000_000;

pub(super) async fn update(key: &Key<'_, '_>, writes: &mut Writes<'_>) -> Result<()> {
    let mut hashes = Vec::new();
    let mut pages = Pages::new(key.target, Kind::List);
    while let Some(page) = pages.next(key).await? {
        hashes.extend(page.strings()?.into_iter().map(hash));
    }
    let mut editor = Editor::new(hashes);
    let mut pages = Pages::new(&key.source, Kind::List);
    while let Some(page) = pages.next(key).await? {
        for edit in editor.push(&page.strings()?) {
            apply(key, edit, writes).await?;
        }
    }
    for edit in editor.finish() {
        apply(key, edit, writes).await?;
    }
    Ok(())
}

async fn apply(key: &Key<'_, '_>, edit: Edit, writes: &mut Writes<'_>) -> Result<()> {
    writes.flush_if_full().await?;
    let name = key.name;
    match edit {
        Edit::DropHead(count) => writes.commands.add(words!["LTRIM", name, count, "-1"]),
        Edit::Prepend(list) => {
            let reversed: Vec<&[u8]> = list.iter().rev().map(Vec::as_slice).collect();
            elements::write(key, "LPUSH", &reversed, 1, writes).await?;
        }
        Edit::Resize { index, old, new } => {
            // LINSERT and LREM find elements only by their content, so it must occur nowhere else.
            let marker = format!("millstream-migrate:{:016x}", RandomState::new().hash_one(index));
            for index in index..index + old.saturating_sub(new).max(1) {
                writes.commands.add(words!["LSET", name, index, marker]);
            }
            for _ in old..new {
                writes.commands.add(words!["LINSERT", name, "BEFORE", marker, marker]);
            }
            if new < old {
                writes.commands.add(words!["LREM", name, old - new, marker]);
            }
        }
        Edit::Set(index, element) => writes.commands.add(words!["LSET", name, index, element]),
        Edit::Truncate(0) => writes.commands.add(words!["UNLINK", name]),
        Edit::Truncate(length) => writes.commands.add(words!["LTRIM", name, "0", length - 1]),
        Edit::Append(list) => elements::add(key, Kind::List, list.iter().map(Vec::as_slice).collect(), writes).await?,
    }
    Ok(())
}
