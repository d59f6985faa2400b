//! Finds the pending entries that a group's policy would deliver again.
//!
//! The target has no policies. It keeps such an entry pending, so a worker that reads only new entries would never get it.

use std::collections::{BTreeMap, BTreeSet};

use millstream_escape::bytes_as_text;
use millstream_streams::EntryId;
use millstream_streams::limits::DELIVERY_COUNT_MAX;

use super::info::{Group, StreamInfo};
use super::{entries, pending};
use crate::error::Result;
use crate::key::Key;
use crate::net::commands::command;
use crate::options::RetryMethod;
use crate::report::Finding;

const PENDING_COUNT: usize = 1_000;

/// The ids of the entries to deliver again, by group. No set is empty.
pub(crate) type Retries = BTreeMap<Vec<u8>, BTreeSet<EntryId>>;

/// Reports the policies and pauses of a stream, and what happens to its retries. In the final step it also records them.
pub(super) async fn plan(key: &Key<'_, '_>, source: &StreamInfo) -> Result<()> {
    let method = key.context.retries;
    let mut retries = Retries::new();
    for (name, group) in &source.groups {
        let [policy] = key.source.call(command!["XINFO", "POLICY", key.name, name]).await?;
        let policy = policy.element();
        let shown = bytes_as_text(name);
        if policy.field("paused")?.parse::<u64>()? != 0 {
            key.report(Finding::NotCopied, &format!("the pause of the group {shown}"))?;
        }
        // Nodes before 0.4.0 lack the field.
        if let Some(deferred) = policy.optional_field("deferred")? {
            report_deferred(key, name, deferred.parse()?)?;
        }
        if policy.field("has-policy")?.parse::<u64>()? == 0 {
            continue;
        }
        match method {
            Some(_) => {
                key.report(Finding::Note, &format!("the policy of the group {shown} does not apply in the target"))?
            }
            None => key.report(Finding::NotCopied, &format!("the policy of the group {shown}"))?,
        }
        let waiting = waiting_ids(key, name, group, policy.optional_field("lease")?.is_some()).await?;
        let deliverable = plan_group(key, source, name, group, waiting).await?;
        if !deliverable.is_empty() {
            retries.insert(name.clone(), deliverable);
        }
    }
    if method == Some(RetryMethod::Append) {
        report_other_readers(key, source, &retries)?;
    }
    if key.context.is_final.get() && !retries.is_empty() {
        key.database.retries.borrow_mut().insert(key.name.to_vec(), retries);
    }
    Ok(())
}

/// Deferred entries are before the group's position without being pending, so the target would treat them as
/// acknowledged. No command lists them, so they cannot be handed over.
fn report_deferred(key: &Key<'_, '_>, name: &[u8], deferred: u64) -> Result<()> {
    if deferred == 0 {
        return Ok(());
    }
    let shown = bytes_as_text(name);
    let problem = format!("group {shown}: {deferred} deferred entries, which the group would never get in the target");
    let advice = "stop the producers, let the workers run until `millstream policy show` prints 0 deferred entries, \
                  and migrate then (with --replace after a final step)";
    key.report(Finding::NotCopied, &format!("{problem}; {advice}"))
}

/// The ids of all groups together.
pub(super) fn all_ids(retries: &Retries) -> BTreeSet<EntryId> {
    retries.values().flatten().copied().collect()
}

/// Whether a group can be moved past appended retries: they are not its own, and it has read all entries before them.
pub(super) fn skips_appended(stream: &StreamInfo, name: &[u8], group: &Group, retries: &Retries) -> bool {
    !retries.contains_key(name) && stream.ends[1].is_none_or(|(last, _)| last <= group.last_id)
}

/// The pending entries before the group's position that have no consumer, or a lease that will expire.
async fn waiting_ids(key: &Key<'_, '_>, name: &[u8], group: &Group, has_lease: bool) -> Result<BTreeSet<EntryId>> {
    let mut waiting = BTreeSet::new();
    let mut rejected = 0;
    let mut next = (0 < group.pending).then_some(EntryId::MIN);
    while let Some(start) = next.filter(|start| *start <= group.last_id) {
        let (page, _) = pending::read(&key.source, key.name, name, &(start..=group.last_id), PENDING_COUNT).await?;
        next = page.get(PENDING_COUNT - 1).and_then(|last| last.id.next());
        for pending in page {
            if pending.deliveries == DELIVERY_COUNT_MAX {
                rejected += 1;
            } else if pending.consumer.is_none() || has_lease {
                waiting.insert(pending.id);
            }
        }
    }
    if 0 < rejected {
        let shown = bytes_as_text(name);
        key.report(Finding::Note, &format!("group {shown}: {rejected} entries that failed with FATAL stay pending"))?;
    }
    Ok(waiting)
}

/// Reports what happens to the waiting entries of a group, and returns those that can be delivered again.
async fn plan_group(
    key: &Key<'_, '_>,
    source: &StreamInfo,
    name: &[u8],
    group: &Group,
    waiting: BTreeSet<EntryId>,
) -> Result<BTreeSet<EntryId>> {
    let report = |finding, reason: String| key.report(finding, &format!("group {}: {reason}", bytes_as_text(name)));
    let mut found = BTreeSet::new();
    let Some(&first) = waiting.first() else { return Ok(found) };
    let method = match key.context.retries {
        // The group would not read the appended entries.
        Some(RetryMethod::Append) if source.last_id < group.last_id => {
            Err("its position is in the future, which needs --retries rewind")
        }
        Some(method) => Ok(method),
        None => Err("--retries delivers them"),
    };
    let method = match method {
        Ok(method) => method,
        Err(advice) => {
            let count = waiting.len();
            let problem =
                format!("the retries of {count} pending entries, which no read of new entries gets in the target");
            report(Finding::NotCopied, format!("{problem}; {advice}"))?;
            return Ok(found);
        }
    };

    let mut pages = entries::Pages::new(&key.source, source, first..=group.last_id);
    let mut others = 0;
    while let Some(page) = pages.next(key).await? {
        for entry in entries::parse(&page)? {
            if waiting.contains(&entry.id) {
                found.insert(entry.id);
            } else if !found.is_empty() {
                others += 1;
            }
        }
        if method == RetryMethod::Append {
            pages.skip_to(&waiting);
        }
    }
    let missing = waiting.len() - found.len();
    if 0 < missing {
        let advice = "the group may still have their fields, so let workers process them before the final step";
        report(
            Finding::NotCopied,
            format!("the retries of {missing} pending entries that the stream no longer has; {advice}"),
        )?;
    }
    match (method, found.len()) {
        (_, 0) => {}
        (RetryMethod::Append, count) => {
            report(Finding::Note, format!("{count} pending entries will be appended again"))?
        }
        (RetryMethod::Rewind, count) => {
            report(
                Finding::Note,
                format!("it will be moved back, and gets {count} pending entries and {others} others again"),
            )?;
        }
    }
    Ok(found)
}

/// Reports the groups that get the appended retries of other groups.
fn report_other_readers(key: &Key<'_, '_>, source: &StreamInfo, retries: &Retries) -> Result<()> {
    let all = all_ids(retries).len();
    for (name, group) in &source.groups {
        let foreign = all - retries.get(name).map_or(0, BTreeSet::len);
        if 0 < foreign && !skips_appended(source, name, group, retries) {
            let shown = bytes_as_text(name);
            key.report(
                Finding::Note,
                &format!("group {shown}: it also gets {foreign} entries that are appended for other groups"),
            )?;
        }
    }
    Ok(())
}
