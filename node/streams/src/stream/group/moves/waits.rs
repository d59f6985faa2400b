//! Waits that a consumer asks for, because an entry cannot be processed yet.

use super::retries::Retry;
use crate::encoding::block::BlockError;
use crate::limits::WORK_MAX;
use crate::stream::entries::Cursor;
use crate::stream::group::Group;
use crate::stream::group::note::Stage;
use crate::stream::group::pending::Pending;
use crate::stream::group::policy::expiry::DeadlineClock;
use crate::types::entry_id::EntryId;

impl Group {
    /// Ends a delivery as if it had not happened. The entry, and if requested its tenant, then waits for `delay_ms`.
    pub(crate) fn postpone(&mut self, pending: Pending, reason: &str, delay_ms: u64, holds_tenant: bool, now_ms: u64) {
        if holds_tenant && let Some(value) = self.queue.value_of(pending.id) {
            self.queue.turns_mut().hold(value, now_ms.saturating_add(delay_ms));
        }
        self.fail(pending.id, pending.delivery_count.saturating_sub(1), reason, Retry::Wait(delay_ms), now_ms);
    }

    /// As [`Group::end_holds`], and also ends the waits of their entries that would have ended with the hold or before it. Otherwise the
    /// later entries of a tenant would overtake the one that has caused its hold.
    pub(crate) fn resume_tenants(&mut self) -> bool {
        let index = self.queue.index();
        if index.turns.held_count() == 0 {
            return false;
        }
        let ends_with_hold = |(until_ms, id): &&(u64, EntryId)| {
            let bucket = self.queue.last_wait(*id).and(self.queue.value_of(*id)).map(|value| index.turns.bucket(value));
            bucket.is_some_and(|bucket| bucket.is_held && Some(*until_ms) <= bucket.blocked_until_ms())
        };
        let ids: Vec<_> =
            index.backoff.iter().take(WORK_MAX as usize).filter(ends_with_hold).map(|(_, id)| *id).collect();
        for id in ids {
            self.queue.set_stage(id, Stage::Ready);
        }
        self.end_holds()
    }

    /// Lets all held tenants have turns again. Returns false if none was held.
    pub(crate) fn end_holds(&mut self) -> bool {
        let has_holds = 0 < self.queue.index().turns.held_count();
        if has_holds {
            self.queue.turns_mut().remove_buckets(|bucket| bucket.is_held);
        }
        has_holds
    }

    /// Why an entry that is back from a wait must not be delivered. Waits use up no deliveries, so only its deadline ends them. That
    /// includes a redriven entry, which could otherwise hold its tenant forever, and so keep the later entries from expiring.
    pub(crate) fn expiry_after_wait(
        &self,
        id: EntryId,
        cursor: &mut Cursor<'_>,
        clock: DeadlineClock,
    ) -> Result<Option<&'static str>, BlockError> {
        let Some(note) = self.queue.note(id).filter(|note| note.can_expire()) else { return Ok(None) };
        Ok(match &note.copy {
            Some(fields) => self.limits.expiry_reason(id, fields.packed(), clock),
            None => {
                let entry = cursor.get_outlined(id, || self.outlined_fields())?;
                entry.and_then(|entry| self.limits.expiry_reason(id, entry.packed(), clock))
            }
        })
    }
}
