//! Decides whether an entry is still a job that can be cancelled. A cancellation deletes the entry, and a finished one is history.

use millstream_proto::v1::Finding;

use crate::failure::{Failure, Result};
use crate::visit::Visit;

/// The groups that are asked. Each may need a search for a dead letter.
const GROUPS_MAX: usize = 100;

/// Fails unless a group still has to process the entry that the address names, or has it as a dead letter. In a stream without groups,
/// every entry waits for the first one.
pub(super) async fn check_unfinished(Visit { admin, caller, parameters, .. }: &Visit) -> Result<()> {
    let (stream, id) = (parameters.stream()?, parameters.id()?);
    let groups = admin.groups_for(caller, &stream, None, GROUPS_MAX as u32 + 1).await?;
    if groups.is_empty() {
        return Ok(());
    }
    for report in groups.iter().take(GROUPS_MAX) {
        if !is_finished(admin.explain(caller, (&stream, &report.group), Some(id), false).await?.finding) {
            return Ok(());
        }
    }
    Err(Failure::outdated(if groups.len() <= GROUPS_MAX {
        format!("No group has the job {id} any more, so there is nothing to cancel. Nothing was deleted.")
    } else {
        format!(
            "None of the first {GROUPS_MAX} groups has the job {id}, and the console asks no others. Nothing was deleted."
        )
    }))
}

fn is_finished(finding: Finding) -> bool {
    use Finding::{Acknowledged, Filtered, Removed, RemovedBeforeDelivery, Skipping};
    matches!(finding, Acknowledged | Filtered | Removed | RemovedBeforeDelivery | Skipping)
}
