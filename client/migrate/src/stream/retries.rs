//! Finds the pending entries that a group's policy would deliver again, and the entries that wait for their first delivery.
//!
//! The target has no policies. It keeps the former pending and treats the latter as acknowledged, so a worker that reads only new
//! entries would never get them. Both are handed over as *retries*.

use std::collections::{BTreeMap, BTreeSet};

use millstream_streams::EntryId;
use millstream_streams::limits::DELIVERY_COUNT_MAX;
use millstream_text::escape::bytes_as_text;

use super::info::{Group, StreamInfo};
use super::{entries, pending};
use crate::error::Result;
use crate::key::Key;
use crate::net::commands::command;
use crate::options::RetryMethod;
use crate::report::Finding;

const PENDING_COUNT: usize = 1_000;
const WAITING_COUNT: usize = 1_000;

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
        report_deferred(key, name, policy.field("deferred")?.parse()?)?;
        // These entries remain when a policy is removed.
        let waiting = match policy.field("waiting")?.parse::<u64>()? {
            0 => BTreeSet::new(),
            _ => waiting_ids(key, name).await?,
        };
        let mut pending = BTreeSet::new();
        if policy.field("has-policy")?.parse::<u64>()? != 0 {
            match method {
                Some(_) => {
                    key.report(Finding::Note, &format!("the policy of the group {shown} does not apply in the target"))?
                }
                None => key.report(Finding::NotCopied, &format!("the policy of the group {shown}"))?,
            }
            pending = pending_ids(key, name, group, policy.optional_field("lease")?.is_some()).await?;
        }
        let deliverable = plan_group(key, source, name, group, &pending, &waiting).await?;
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

/// The entries that the group has passed, and that wait for a turn or an ordering key.
async fn waiting_ids(key: &Key<'_, '_>, name: &[u8]) -> Result<BTreeSet<EntryId>> {
    let mut ids = BTreeSet::new();
    let mut next = Some(EntryId::MIN);
    while let Some(start) = next {
        let [page] = key.source.call(command!["XINFO", "WAITING", key.name, name, start, WAITING_COUNT]).await?;
        let page = page.element().items()?.map(|id| id.parse()).collect::<Result<Vec<EntryId>>>()?;
        // The node may shorten a page, so only an empty one is the last.
        next = page.last().and_then(|last| last.next()).filter(|next| start < *next);
        ids.extend(page);
    }
    Ok(ids)
}

/// The pending entries before the group's position that have no consumer, or a lease that will expire.
async fn pending_ids(key: &Key<'_, '_>, name: &[u8], group: &Group, has_lease: bool) -> Result<BTreeSet<EntryId>> {
    let mut ids = BTreeSet::new();
    let mut rejected = 0;
    let mut next = (0 < group.pending).then_some(EntryId::MIN);
    while let Some(start) = next.filter(|start| *start <= group.last_id) {
        let (page, _) = pending::read(&key.source, key.name, name, &(start..=group.last_id), PENDING_COUNT).await?;
        next = page.get(PENDING_COUNT - 1).and_then(|last| last.id.next());
        for pending in page {
            if pending.deliveries == DELIVERY_COUNT_MAX {
                rejected += 1;
            } else if pending.consumer.is_none() || has_lease {
                ids.insert(pending.id);
            }
        }
    }
    if 0 < rejected {
        let shown = bytes_as_text(name);
        key.report(Finding::Note, &format!("group {shown}: {rejected} entries that failed with FATAL stay pending"))?;
    }
    Ok(ids)
}

/// Reports what happens to these entries of a group, and returns those that can be handed over.
async fn plan_group(
    key: &Key<'_, '_>,
    source: &StreamInfo,
    name: &[u8],
    group: &Group,
    pending: &BTreeSet<EntryId>,
    waiting: &BTreeSet<EntryId>,
) -> Result<BTreeSet<EntryId>> {
    let report = |finding, reason: String| key.report(finding, &format!("group {}: {reason}", bytes_as_text(name)));
    let mut found = BTreeSet::new();
    let ids = pending | waiting;
    let Some(&first) = ids.first() else { return Ok(found) };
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
            let problem = format!("which no read of new entries gets in the target; {advice}");
            if !pending.is_empty() {
                report(Finding::NotCopied, format!("the retries of {} pending entries, {problem}", pending.len()))?;
            }
            if !waiting.is_empty() {
                report(Finding::NotCopied, format!("{} waiting entries, {problem}", waiting.len()))?;
            }
            return Ok(found);
        }
    };

    let mut pages = entries::Pages::new(&key.source, source, first..=group.last_id);
    let mut others = 0;
    while let Some(page) = pages.next(key).await? {
        for entry in entries::parse(&page)? {
            if ids.contains(&entry.id) {
                found.insert(entry.id);
            } else if !found.is_empty() {
                others += 1;
            }
        }
        if method == RetryMethod::Append {
            pages.skip_to(&ids);
        }
    }
    // A waiting entry that was deleted is not delivered in the source either.
    let missing = pending.difference(&found).count();
    if 0 < missing {
        let advice = "the group may still have their fields, so let workers process them before the final step";
        report(
            Finding::NotCopied,
            format!("the retries of {missing} pending entries that the stream no longer has; {advice}"),
        )?;
    }
    let counts = match (pending.len() - missing, found.difference(pending).count()) {
        (0, 0) => return Ok(found),
        (pending, 0) => format!("{pending} pending"),
        (0, waiting) => format!("{waiting} waiting"),
        (pending, waiting) => format!("{pending} pending and {waiting} waiting"),
    };
    match method {
        RetryMethod::Append => report(Finding::Note, format!("{counts} entries will be appended again"))?,
        RetryMethod::Rewind => {
            report(
                Finding::Note,
                format!("it will be moved back, and gets {counts} entries and {others} others again"),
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
