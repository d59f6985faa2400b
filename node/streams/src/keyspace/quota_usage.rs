//! Counts the keys for their [quotas](crate::quotas).

use super::object::Object;
use super::{Keyspace, object_mut};
use crate::limits::{QUOTA_COUNTED_KEYS_MAX, STREAM_MEMORY_BYTES};
use crate::quotas::{Position, Quotas, matched_part};
use crate::types::names::{ALL_DATABASES, owning_database};
use crate::types::quota::QuotaUsage;
use crate::value::Values;

impl Object {
    pub(super) fn quota_usage(&self) -> QuotaUsage {
        let memory_bytes = self.stream.schedule.as_ref().map_or(0, |schedule| schedule.bytes());
        let bytes = STREAM_MEMORY_BYTES + self.stream.entries.local_bytes() + memory_bytes;
        QuotaUsage { bytes, memory_bytes, keys: 1 }
    }

    /// What the stream adds to its quota, if that has counted it.
    fn counted_usage(&self) -> QuotaUsage {
        if self.quota_bytes == 0 {
            return QuotaUsage::default();
        }
        QuotaUsage { bytes: self.quota_bytes, memory_bytes: self.scheduled_bytes.into(), keys: 1 }
    }

    /// Updates its quota after a change. It must be called before [`Object::scheduled_bytes`] is updated.
    #[inline(never)]
    pub(super) fn count_for_quota(&mut self, quotas: &mut Quotas) {
        let (before, after) = (self.counted_usage(), self.quota_usage());
        if before != after && !(after.bytes < before.bytes && crate::mutant!(QuotaMissesTrims)) {
            quotas.count(self.info.key.as_bytes(), Position::Stream(self.info.incarnation), before, after);
        }
        self.quota_bytes = after.bytes;
    }

    /// Must be called when the stream loses its key.
    pub(super) fn leave_quota(&self, quotas: &mut Quotas) {
        if !quotas.is_empty() {
            let position = Position::Stream(self.info.incarnation);
            quotas.count(self.info.key.as_bytes(), position, self.counted_usage(), QuotaUsage::default());
        }
    }
}

impl Keyspace {
    #[inline]
    pub(crate) fn quotas(&self) -> &Quotas {
        &self.values.quotas
    }

    /// The keys of clients from a position on, each with its name and its usage.
    pub(crate) fn usages_from(&self, start: Position) -> impl Iterator<Item = (Position, &[u8], QuotaUsage)> {
        let (incarnation, first_db, first_cursor) = match start {
            Position::Stream(incarnation) => (incarnation, 0, 0),
            Position::Value(db, cursor) => (u64::MAX, db, cursor),
        };
        let streams = self
            .objects_from(incarnation)
            .map(|it| (Position::Stream(it.info.incarnation), it.info.key.as_bytes(), it.quota_usage()));
        let databases = (first_db..ALL_DATABASES as u8).filter(|db| owning_database(*db).is_some());
        streams.chain(databases.flat_map(move |db| {
            self.values.scan(db, if db == first_db { first_cursor } else { 0 }).map(move |(cursor, name, record)| {
                (Position::Value(db, cursor), &name[..], Values::quota_usage(db, record.memory_bytes(name)))
            })
        }))
    }

    /// Takes one step for a quota that has uncounted keys.
    pub(crate) fn continue_counting(&mut self) {
        let Some((prefix, start)) = self.quotas().next_to_count() else { return };
        let (mut found, mut previous, mut uncounted) = (Vec::new(), None, None);
        for (examined, (position, name, usage)) in self.usages_from(start).enumerate() {
            // A position cannot point between two names with the same hash.
            if QUOTA_COUNTED_KEYS_MAX <= examined && previous != Some(position) {
                uncounted = Some(position);
                break;
            }
            previous = Some(position);
            if matched_part(name).starts_with(&prefix) {
                found.push((position, usage));
            }
        }
        self.values.change_quotas().advance(&prefix, uncounted);
        for (position, usage) in found {
            self.values.quotas.count(&prefix, position, QuotaUsage::default(), usage);
            if let Position::Stream(incarnation) = position
                && let Some(object) = object_mut(&mut self.objects, incarnation)
            {
                object.quota_bytes = usage.bytes;
            }
        }
        self.values.quotas.record_initial_usage(&prefix);
    }

    /// Adds the quotas from their rows, after all keys.
    pub(super) fn restore_quotas(&mut self, mut quotas: Quotas) {
        if !quotas.is_empty() {
            for (position, name, usage) in self.usages_from(Position::FIRST) {
                quotas.count(name, position, QuotaUsage::default(), usage);
            }
            *self.values.change_quotas() = quotas;
        }
    }
}
