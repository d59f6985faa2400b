//! Counts the keys for their [quotas](crate::quotas).

use super::object::Object;
use super::{Keyspace, object_mut};
use crate::limits::{QUOTA_COUNTED_KEYS_MAX, STREAM_MEMORY_BYTES};
use crate::quotas::{Position, Quotas, matched_part};
use crate::types::names::{ALL_DATABASES, owning_database};
use crate::types::quota::{QuotaUsage, Usage};
use crate::value::Values;

impl Object {
    /// What the stream uses. `of_groups` is the sum for its groups; `None` under the rules of 0.7.0.
    fn quota_usage(&self, of_groups: Option<Usage>) -> Usage {
        let scheduled = Usage::in_memory(self.stream.schedule.as_ref().map_or(0, |schedule| schedule.bytes()));
        let key = Usage::from(QuotaUsage { keys: 1, ..QuotaUsage::default() });
        let common = key + scheduled + Usage::stored(self.stream.entries.local_bytes());
        let Some(of_groups) = of_groups else { return common + Usage::stored(STREAM_MEMORY_BYTES) };
        let own = Usage::in_memory(STREAM_MEMORY_BYTES + self.info.key.as_bytes().len() as u64);
        common + own + self.stream.usage_of_indexes() + of_groups
    }

    /// Updates its quota after a change.
    #[inline(never)]
    pub(super) fn count_for_quota(&mut self, quotas: &mut Quotas) {
        if self.counted_usage.is_none() && quotas.find(self.info.key.as_bytes()).is_none() {
            return;
        }
        let of_groups = quotas.counts_everything.then(|| self.stream.usage_of_groups());
        let after = self.quota_usage(of_groups);
        let before = std::mem::replace(&mut **self.counted_usage.get_or_insert_default(), after);
        if before != after && !(after.total.bytes < before.total.bytes && crate::mutant!(QuotaMissesTrims)) {
            quotas.count(self.info.key.as_bytes(), Position::Stream(self.info.incarnation), before, after);
        }
    }

    /// Must be called when the stream loses its key.
    pub(super) fn leave_quota(&self, quotas: &mut Quotas) {
        if let Some(counted) = &self.counted_usage {
            quotas.count(
                self.info.key.as_bytes(),
                Position::Stream(self.info.incarnation),
                **counted,
                Usage::default(),
            );
        }
    }
}

impl Keyspace {
    #[inline]
    pub(crate) fn quotas(&self) -> &Quotas {
        &self.values.quotas
    }

    /// The keys of clients from a position on, each with its usage if it has this prefix. It visits the groups of those streams.
    pub(crate) fn usages_from(
        &self,
        start: Position,
        prefix: &[u8],
    ) -> impl Iterator<Item = (Position, Option<Usage>)> {
        let matches = move |name: &[u8]| matched_part(name).starts_with(prefix);
        let of_stream = |object: &Object| {
            object.quota_usage(self.quotas().counts_everything.then(|| object.stream.recount_groups()))
        };
        let first = if let Position::Stream(incarnation) = start { incarnation } else { u64::MAX };
        let streams = self.objects_from(first).map(move |it| {
            (Position::Stream(it.info.incarnation), matches(it.info.key.as_bytes()).then(|| of_stream(it)))
        });
        streams.chain(self.values_from(start).map(move |(at, name, usage)| (at, matches(name).then_some(usage))))
    }

    /// The values of clients from a position on, each with its name and its usage.
    fn values_from(&self, start: Position) -> impl Iterator<Item = (Position, &[u8], Usage)> {
        let (first_db, first_cursor) = if let Position::Value(db, cursor) = start { (db, cursor) } else { (0, 0) };
        let databases = (first_db..ALL_DATABASES as u8).filter(|db| owning_database(*db).is_some());
        databases.flat_map(move |db| {
            self.values.scan(db, if db == first_db { first_cursor } else { 0 }).map(move |(cursor, name, record)| {
                (Position::Value(db, cursor), &name[..], Values::quota_usage(db, record.memory_bytes(name)).into())
            })
        })
    }

    /// Takes one step for a quota that has uncounted keys.
    pub(crate) fn continue_counting(&mut self) {
        let Some((prefix, start)) = self.quotas().next_to_count() else { return };
        let (mut found, mut previous, mut uncounted) = (Vec::new(), None, None);
        for (examined, (position, usage)) in self.usages_from(start, &prefix).enumerate() {
            // A position cannot point between two names with the same hash.
            if QUOTA_COUNTED_KEYS_MAX <= examined && previous != Some(position) {
                uncounted = Some(position);
                break;
            }
            previous = Some(position);
            if let Some(usage) = usage {
                found.push((position, usage));
            }
        }
        self.values.change_quotas().advance(&prefix, uncounted);
        for (position, usage) in found {
            self.values.quotas.count(&prefix, position, Usage::default(), usage);
            if let Position::Stream(incarnation) = position
                && let Some(object) = object_mut(&mut self.objects, incarnation)
            {
                object.counted_usage = Some(Box::new(usage));
            }
        }
        self.values.quotas.record_initial_usage(&prefix);
    }

    /// Adds the quotas from their rows, after all keys.
    pub(super) fn restore_quotas(&mut self, mut quotas: Quotas) {
        if !quotas.is_empty() {
            for (position, name, usage) in self.values_from(Position::FIRST) {
                quotas.count(name, position, Usage::default(), usage);
            }
        }
        *self.values.change_quotas() = quotas;
        self.count_streams_again();
        // The limits were crossed only by the counting.
        self.values.quotas.keep_bases();
    }

    /// Switches to the rules of 0.8.0. It counts all streams in one step, as a restart does, so that no limit lapses meanwhile.
    pub(crate) fn count_everything(&mut self) {
        if !std::mem::replace(&mut self.values.quotas.counts_everything, true) {
            self.count_streams_again();
            self.values.quotas.renew_reserves();
        }
    }

    fn count_streams_again(&mut self) {
        if !self.quotas().is_empty() {
            let covered = self.objects.values().filter(|it| self.quotas().find(it.info.key.as_bytes()).is_some());
            self.count_streams(&covered.map(|it| it.info.incarnation).collect::<Vec<_>>());
        }
    }

    fn count_streams(&mut self, incarnations: &[u64]) {
        for &incarnation in incarnations {
            if let Some(object) = object_mut(&mut self.objects, incarnation) {
                object.count_for_quota(&mut self.values.quotas);
            }
        }
    }

    /// Must be called at the end of each log entry, and of each request in a pipeline. It also counts the changes after which no command
    /// has touched the stream, because a replica that restarts would count them.
    #[inline]
    pub(crate) fn settle_quotas(&mut self) {
        if self.quotas().is_empty() && self.changes.opened_with_quota.is_empty() {
            return;
        }
        let mut opened = std::mem::take(&mut self.changes.opened_with_quota);
        if self.quotas().counts_everything {
            self.count_streams(&opened);
            self.values.quotas.update_bases();
        }
        // The next request needs no new allocation.
        opened.clear();
        self.changes.opened_with_quota = opened;
    }
}
