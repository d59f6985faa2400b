//! Finds the pending entries that an action applies to.

use millstream_streams::limits::COUNT_MAX;
use millstream_streams::{Answer, ConsumerName, EntryId, PendingEntry, PendingQuery, Query};

use crate::failure::{Failure, Result};
use crate::visit::Visit;

/// The entry that the address names; `None` if it is not pending.
pub(super) async fn entry(visit: &Visit) -> Result<Option<PendingEntry>> {
    let id = visit.parameters.id()?;
    Ok(list(visit, (id, id), None).await?.0.pop())
}

/// The ids of as many entries of the consumer in the address as one command can have, and whether it may have more.
pub(super) async fn of_consumer(visit: &Visit) -> Result<(Vec<EntryId>, bool)> {
    let (entries, has_more) = list(visit, (EntryId::MIN, EntryId::MAX), Some(visit.parameters.consumer()?)).await?;
    Ok((entries.iter().map(|entry| entry.id).collect(), has_more))
}

async fn list(
    visit: &Visit,
    (start, end): (EntryId, EntryId),
    consumer: Option<ConsumerName>,
) -> Result<(Vec<PendingEntry>, bool)> {
    let (stream, group) = visit.parameters.stream_and_group()?;
    let query = PendingQuery { stream, group, start, end, count: COUNT_MAX, consumer, min_idle_ms: 0 };
    let Answer::Pending(page) = visit.admin.answer_for(&visit.caller, &Query::Pending(query)).await?.answer else {
        return Err(Failure::mismatched());
    };
    let has_more = page.next.is_some() || page.entries.len() == COUNT_MAX as usize;
    Ok((page.entries, has_more))
}
