//! Deletes a consumer of a group with a policy. Failing a delivery costs much more than discarding it, so a consumer with very many
//! entries leaves in several steps.

use super::retries::{CONSUMER_DELETED, Retry, RetryOfLost};
use crate::stream::group::Group;
use crate::stream::group::queue::Queue;

impl Group {
    /// The number of a consumer whose deletion is incomplete, and the first token after that command.
    pub(crate) fn first_deleted_consumer(&self) -> Option<(u64, u64)> {
        let (number, token) = self.queue()?.flow()?.deleted_consumers.as_ref()?.first_key_value()?;
        Some((*number, *token))
    }

    /// Fails at most `limit` of a consumer's deliveries before `token`, and returns their number. If more are left, a timer continues.
    /// The consumer is deleted with its last entry, so it stays if it has read again meanwhile.
    pub(crate) fn fail_deliveries_of(
        &mut self,
        number: u64,
        token: u64,
        limit: u64,
        retry_of_lost: RetryOfLost,
        now_ms: u64,
    ) -> u64 {
        let ids = self.consumer(number).into_iter().flat_map(|consumer| consumer.pending().iter());
        let mut earlier = ids.filter_map(|id| self.pending.get(*id).copied()).filter(|it| it.put_number < token);
        let failed: Vec<_> = earlier.by_ref().take(usize::try_from(limit).unwrap_or(usize::MAX)).collect();
        let has_more = earlier.take(1).count() == 1;
        let retry = self.consumer(number).map_or(Retry::AfterBackoff, |it| retry_of_lost(it.name(), !token));
        failed.iter().for_each(|it| self.fail(it.id, it.delivery_count, CONSUMER_DELETED, retry, now_ms));
        if (has_more || self.first_deleted_consumer().is_some())
            && let Some(flow) = self.queue_mut().and_then(Queue::flow_mut)
        {
            let deleted = flow.deleted_consumers.get_or_insert_default();
            _ = if has_more { deleted.insert(number, token) } else { deleted.remove(&number) };
        }
        if let Some(name) = self.consumer(number).filter(|it| it.pending().is_empty()).map(|it| it.name().clone()) {
            self.delete_consumer(&name);
        }
        failed.len() as u64
    }
}
