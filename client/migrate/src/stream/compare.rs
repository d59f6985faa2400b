//! Compares a stream in the source with that in the target.

use millstream_streams::EntryId;
use millstream_text::escape::bytes_as_text;

use super::entries::{self, Mismatch};
use super::groups::consumers_of_both;
use super::info::StreamInfo;
use super::pending::{self, SUBSTITUTE_CONSUMER};
use crate::error::Result;
use crate::key::Key;
use crate::report::Finding;

/// Describes the first difference. Entries that were found equal earlier are only counted.
pub(crate) async fn difference(key: &Key<'_, '_>, source: &StreamInfo, target: &StreamInfo) -> Result<Option<String>> {
    if let Some(difference) = counters(source, target) {
        return Ok(Some(difference));
    }
    for (name, group) in &source.groups {
        let copied = target.groups.get(name);
        let difference = match copied {
            None => Some("the target lacks it".to_owned()),
            Some(copied) if source.position(group) != target.position(copied) => {
                Some("its position or entries-read differs".to_owned())
            }
            Some(copied) if group.pending != copied.pending => {
                unequal("pending entries", group.pending, copied.pending)
            }
            Some(copied) if 0 < group.consumers + copied.consumers + group.pending => {
                members(key, name, group.pending).await?
            }
            Some(_) => None,
        };
        if let Some(difference) = difference {
            return Ok(Some(format!("group {}: {difference}", bytes_as_text(name))));
        }
    }
    if let Some(name) = target.groups.keys().find(|name| !source.groups.contains_key(*name)) {
        return Ok(Some(format!("group {}: the source lacks it", bytes_as_text(name))));
    }
    // Up to the greatest id, so that an append during the comparison is noticed.
    let highest = if source.is_snapshot { source.last_id } else { EntryId::MAX };
    let mut comparison = entries::Comparison::new(source, highest);
    while !comparison.has_reached(key.compared()) {
        match comparison.step(key, key.compared()).await? {
            None => {}
            Some(Mismatch::Wrong(id)) => {
                return Ok(Some(format!("the target lacks the entry {id}, or has other fields")));
            }
            Some(Mismatch::OnlyInTarget(ids)) => return Ok(Some(format!("the source lacks the entry {}", ids[0]))),
        }
    }
    key.set_compared(source.last_id);
    if source.max_deleted_id != target.max_deleted_id {
        key.report(Finding::Note, "max-deleted-entry-id is 0-1 instead of 0-0, which no command can restore")?;
    }
    Ok(None)
}

fn unequal<T: PartialEq + std::fmt::Display>(what: &str, source: T, target: T) -> Option<String> {
    (source != target).then(|| format!("{what}: {source} in the source, {target} in the target"))
}

fn counters(source: &StreamInfo, target: &StreamInfo) -> Option<String> {
    let max_deleted_id = unequal("max-deleted-entry-id", source.max_deleted_id, target.max_deleted_id);
    let has_other_settings = source.idempotency.zip(target.idempotency).is_some_and(|(own, copy)| own != copy);
    unequal("length", source.length, target.length)
        .or_else(|| unequal("last id", source.last_id, target.last_id))
        .or_else(|| unequal("entries-added", source.entries_added, target.entries_added))
        .or(max_deleted_id.filter(|_| !source.has_max_deleted_id_of(target)))
        .or_else(|| (source.ends != target.ends).then(|| "the first or the last entry differs".to_owned()))
        .or_else(|| has_other_settings.then(|| "the settings of XCFGSET differ".to_owned()))
}

/// Compares the consumers of a group, and its pending entries, of which both sides have `pending`.
async fn members(key: &Key<'_, '_>, group: &[u8], pending: u64) -> Result<Option<String>> {
    let (source, target) = consumers_of_both(key, group).await?;
    if let Some(name) = source.symmetric_difference(&target).next() {
        return Ok(Some(format!("only one side has the consumer {}", bytes_as_text(name))));
    }
    let mut comparison = pending::Comparison::new(group, EntryId::MIN..=EntryId::MAX);
    while 0 < pending
        && let Some(differences) = comparison.next(key).await?
    {
        if let Some(id) = differences.wrong.first().map(|it| it.id).or(differences.only_in_target.first().copied()) {
            return Ok(Some(format!("the pending entry {id} differs")));
        }
    }
    if comparison.has_substituted {
        let group = bytes_as_text(group);
        key.report(
            Finding::Note,
            &format!("group {group}: pending entries without a consumer belong to {SUBSTITUTE_CONSUMER}"),
        )?;
    }
    Ok(None)
}
