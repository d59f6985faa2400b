//! Converts what 0.3.0 and 0.4.0 have made pending or deferred into waiting and deferred entries.

use crate::stream::group::Group;
use crate::stream::group::limits::flow::Deferred;
use crate::stream::group::note::Stage;
use crate::stream::group::policy::Class;
use crate::stream::group::position::rewind_state::Rewind;
use crate::stream::group::unread::{DeferredRange, Partition, Waiting};
use crate::types::id_ranges::IdRanges;

impl Group {
    /// Does nothing if the group has no such rows. If they cannot be converted, the group looks ahead again.
    #[inline]
    pub(crate) fn convert_rows_of_0_4(&mut self) {
        if self.convert_to_unread() {
            return;
        }
        let last = self.position().last_id();
        let deferred = self.limits().deferred_0_4().map(|(hash, it)| (Partition::of_hash(hash), it.after, last));
        let rewind = Rewind {
            passed: IdRanges::from_iter([(self.unread_after(), last)]),
            deferred_by: self.policy().cloned().unwrap_or_default(),
            deferred: deferred.collect(),
            is_needed: None,
            has_hashes: true,
        };
        self.limits_mut().forget_deferred_0_4();
        self.convert_to_unread();
        self.start_again(rewind);
    }

    /// Returns false, and changes nothing, if the deferred entries cannot be converted. For example,
    /// an ordering key may have entries of several tenants, and so has no partition.
    pub(super) fn convert_to_unread(&mut self) -> bool {
        if self.queue().index().undelivered == 0 && !self.limits().has_deferred_0_4() {
            return true;
        }
        if self.limits().has_deferred_0_4()
            && self.policy().is_some_and(|it| it.ordering_key.is_some() && it.turn_field().is_some())
        {
            return false;
        }
        let notes = self.queue().notes().filter(|(_, note)| note.is_undelivered());
        let entries: Vec<_> = notes.map(|(id, note)| (*id, note.class(), note.stage == Stage::Held)).collect();
        let convert = |(hash, Deferred { after, entries: count })| {
            let (_, class, _) = entries.iter().rfind(|(_, class, _)| class.partition() == Some(hash))?;
            // The place of an entry with a key may come from an earlier policy.
            let class = Class { place: class.place.filter(|_| class.key.is_none()), ..*class };
            Some((
                Partition::of(class),
                DeferredRange { after, last: self.position().last_id(), entries: count, refill_at: 0, recounted: None },
            ))
        };
        let Some(ranges) = self.limits().deferred_0_4().map(convert).collect::<Option<Vec<_>>>() else { return false };
        self.limits_mut().forget_deferred_0_4();
        for &(id, class @ Class { key, place }, is_held) in &entries {
            self.make_waiting(id, Waiting { partition: Partition::of(class), key, place, is_held });
        }
        // The group was moved back, and will reach these again.
        for &(id, ..) in entries.iter().rev() {
            if !self.position().has_passed(id) {
                self.queue_mut().forget_waiting(id);
            }
        }
        ranges.into_iter().for_each(|(partition, range)| self.set_deferred_range(partition, range));
        true
    }
}
