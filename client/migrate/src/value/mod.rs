//! Strings, hashes, lists, sets and sorted sets. They are compared by a digest. If it differs, a string or a small collection is
//! copied as a whole, and a large collection gets only the changes.

mod digest;
mod elements;
mod field_expiry;
mod kind;
mod list;
mod list_edits;
mod members;
mod pages;

use millstream_streams::EntryId;

use self::digest::Digest;
pub(super) use self::digest::Summary;
pub(super) use self::kind::Kind;
use self::pages::Pages;
use super::error::{Error, Result};
use super::key::{Key, SMALL_PAGE_BYTES, Writes};
use super::mark::Mark;
use super::net::commands::words;
use super::net::link::Link;
use super::report::Finding;

/// Up to this many elements, writing a collection again takes less time than finding its changes.
const SMALL_ELEMENTS: u64 = 256;

/// Reads the whole value from one side.
pub(super) async fn summarize(key: &Key<'_, '_>, link: &Link, kind: Kind) -> Result<Summary> {
    let mut pages = Pages::new(link, kind);
    let mut digest = Digest::new(kind, key.settled_ms);
    while let Some(page) = pages.next(key).await? {
        let strings = page.strings()?;
        digest.add(&strings, &field_expiry::read_if_copied(key, link, kind, &strings).await?)?;
    }
    Ok(digest.finish())
}

/// Makes the key in the target equal to that in the source, and marks it. `expiry_ms` is a Unix time. `target` is `None` if the
/// key is missing or is no value.
pub(super) async fn copy(
    key: &Key<'_, '_>,
    source: &Summary,
    expiry_ms: Option<i64>,
    target: Option<&Summary>,
) -> Result<()> {
    let is_large = |value: &Summary| SMALL_ELEMENTS < value.elements || SMALL_PAGE_BYTES < value.bytes;
    if let Some(target) = target.filter(|target| target.kind == source.kind && is_large(source) && is_large(target)) {
        match update(key, source, expiry_ms, target).await {
            Ok(true) => return Ok(()),
            // The reply to a lookup can be too large.
            Ok(false) | Err(Error::Rejected(_)) => {}
            Err(error) => return Err(error),
        }
    }
    replace(key, source.kind, expiry_ms).await
}

/// Writes only what differs. Returns false, and changes nothing, if that is not possible.
async fn update(key: &Key<'_, '_>, source: &Summary, expiry_ms: Option<i64>, target: &Summary) -> Result<bool> {
    let mut writes = Writes::new(key, EntryId::MIN);
    // The target may have an expiry that the source lacks.
    writes.set_expiry(None);
    match source.kind {
        _ if source.digest == target.digest => {
            return finish(key, writes, source.kind, Some(*target), expiry_ms).await.map(|()| true);
        }
        Kind::String => return Ok(false),
        Kind::List if list::ELEMENTS_MAX < target.elements => return Ok(false),
        Kind::List => list::update(key, &mut writes).await?,
        kind => members::update(key, kind, &mut writes).await?,
    }
    if source.has_expiring_fields || target.has_expiring_fields {
        field_expiry::update(key, &mut writes).await?;
    }
    finish(key, writes, source.kind, None, expiry_ms).await?;
    Ok(true)
}

async fn replace(key: &Key<'_, '_>, kind: Kind, expiry_ms: Option<i64>) -> Result<()> {
    let mut pages = Pages::new(&key.source, kind);
    let mut digest = Digest::new(kind, key.settled_ms);
    let mut page_count = 0;
    let mut writes = Writes::new(key, EntryId::MIN);
    writes.commands.add(words!["UNLINK", key.name]);
    while let Some(page) = pages.next(key).await? {
        let strings = page.strings()?;
        let expiries = field_expiry::read_if_copied(key, &key.source, kind, &strings).await?;
        digest.add(&strings, &expiries)?;
        page_count += 1;
        elements::add(key, kind, strings.clone(), &mut writes).await?;
        field_expiry::write(key, &strings, &expiries, &Vec::new(), &mut writes).await?;
    }
    // Several pages may repeat an element, if the source changes meanwhile. Only the target knows the result then.
    finish(key, writes, kind, (page_count == 1).then(|| digest.finish()), expiry_ms).await
}

/// Sets the expiry and the mark. `written` is the result of the writes, if it is known.
async fn finish(
    key: &Key<'_, '_>,
    mut writes: Writes<'_>,
    kind: Kind,
    written: Option<Summary>,
    expiry_ms: Option<i64>,
) -> Result<()> {
    if expiry_ms.is_some() {
        writes.set_expiry(expiry_ms);
    }
    let written = match written {
        Some(written) => written,
        None => {
            writes.flush().await?;
            summarize(key, key.target, kind).await?
        }
    };
    writes.commands.extend(&key.mark(Mark::Copied(written.mark_digest(key.expiry_in_mark(expiry_ms)))));
    writes.flush().await.map(drop)
}

/// Reports what a copy of the value lacks.
pub(super) async fn report_omissions(key: &Key<'_, '_>, source: &Summary) -> Result<()> {
    if source.is_hyperloglog && key.context.limits.is_millstream() {
        key.report(Finding::Note, "a HyperLogLog is copied as a string, but Millstream has no commands for it")?;
    }
    let mut pages = Pages::new(&key.source, Kind::Hash);
    while source.kind == Kind::Hash
        && !key.context.limits.has_field_expiry
        && key.context.source_may_expire_fields.get()
        && let Some(page) = pages.next(key).await?
    {
        if field_expiry::read(key, &key.source, &page.strings()?).await?.iter().flatten().any(|time| 0 < *time) {
            return key.report(
                Finding::NotCopied,
                "the expiry of hash fields, which the target lacks; the fields are copied without it",
            );
        }
    }
    Ok(())
}
