//! Deletion by time: entries beyond a stream's retention, and expired idempotency keys. Both depend on the times in
//! ids, so all times here are Unix times.

use super::config::{Retention, StreamConfig};
use super::counters::Counters;
use super::entries::BlockSpan;
use super::finished_trim::Charge;
use super::group::Group;
use super::idempotency::{IdempotencyKey, ProducerId};
use super::producers::Lifetime;
use super::references::References;
use super::removal::Trimming;
use super::trim::Bound;
use crate::encoding::block::BlockError;
use crate::limits::{
    FEW_GROUPS, RETENTION_INTERVAL_MS, URGENT_FINISHED_BYTES, URGENT_FINISHED_RANGES, URGENT_RETENTION_INTERVAL_MS,
    WEBHOOK_KEY_DURATION_S,
};
use crate::stream::Stream;
use crate::types::entry_id::EntryId;
use crate::types::refusal::Refusal;

impl StreamConfig {
    /// For how long an idempotency key is remembered.
    fn key_duration_ms(&self, lifetime: Lifetime) -> u64 {
        let seconds = match lifetime {
            Lifetime::Configured => self.idempotency_duration_s,
            Lifetime::OfWebhooks => WEBHOOK_KEY_DURATION_S,
        };
        u64::from(seconds) * 1000
    }

    /// Idempotency keys of entries up to this millisecond have expired at `now_ms`; `None`: none has.
    fn expired_ms(&self, lifetime: Lifetime, now_ms: u64) -> Option<u64> {
        now_ms.checked_sub(self.key_duration_ms(lifetime))
    }
}

impl Retention {
    /// Returns false if it deletes nothing.
    pub fn has_limit(&self) -> bool {
        let Retention { max_length, min_id, max_age_ms, max_bytes, references: _ } = self;
        max_length.is_some() || min_id.is_some() || max_age_ms.is_some() || max_bytes.is_some()
    }

    /// Refuses the id of a new entry that the maximum age would delete at once.
    pub(crate) fn check_age(&self, id: EntryId, now_ms: u64) -> Result<(), Refusal> {
        if self.max_age_ms.is_some_and(|age_ms| id.ms.saturating_add(age_ms) < now_ms) {
            let problem = format!(
                "the time in {id} is beyond the maximum age of the stream's retention, which would delete the entry at once; let \
                 the server choose the id, or remove that age"
            );
            return Err(Refusal::invalid("id", problem));
        }
        Ok(())
    }

    /// The limits that are set, as of `now_ms`.
    pub(crate) fn bounds(&self, now_ms: u64) -> impl Iterator<Item = Bound> + use<> {
        let Retention { max_length, min_id, max_age_ms, max_bytes, references: _ } = *self;
        let young = max_age_ms.and_then(|age_ms| now_ms.checked_sub(age_ms)).map(|ms| EntryId::new(ms, 0));
        [
            // `None` is less than any id.
            min_id.max(young).map(Bound::MinId),
            max_length.map(Bound::Length),
            max_bytes.map(Bound::Bytes),
        ]
        .into_iter()
        .flatten()
    }
}

impl Stream {
    /// What the retention does with the references of the present groups. It is never [`References::Spare`].
    #[inline]
    pub(crate) fn references_of_retention(&self) -> References {
        match self.config.retention.references {
            References::Spare if self.groups.is_empty() => References::Keep,
            References::Spare => References::Acked,
            named => named,
        }
    }

    /// Returns true if the stream has a retention or idempotency keys, so that it can have a deadline.
    pub(crate) fn can_expire(&self) -> bool {
        self.config.retention.has_limit() || self.producers().keys() > 0
    }

    /// The time from which [`Stream::enforce_retention`] has something to delete, unless the stream changes before. It may
    /// find nothing if entries that a group refers to are kept, since only reading the entries shows which those are.
    pub(crate) fn deadline_ms(&self) -> Option<u64> {
        let of_keys =
            |lifetime| self.producers().oldest_ms(lifetime)?.checked_add(self.config.key_duration_ms(lifetime));
        Lifetime::ALL.into_iter().filter_map(of_keys).chain(self.trim_deadline_ms()).min()
    }

    /// The same for its entries alone.
    pub(crate) fn trim_deadline_ms(&self) -> Option<u64> {
        let &Counters { length, bytes, first_id, .. } = self.entries.counters();
        let retention = &self.config.retention;
        let is_acked = self.references_of_retention() == References::Acked;
        let finished = self.finished().filter(|_| is_acked && !self.groups.is_empty());
        let first_id = match finished {
            Some(finished) => {
                finished.first().filter(|(first, _)| Some(*first) <= self.entries.last_live())?.0.max(first_id)
            }
            None => first_id,
        };
        // At time 0 no entry is too old, so this checks the other limits.
        let deadline_ms = match retention.bounds(0).all(|bound| bound.holds(length, bytes, first_id)) {
            true => first_id.ms.checked_add(retention.max_age_ms?)?.checked_add(1)?,
            false => 0,
        };
        // A group that has not read the first entry refers to all of them.
        let is_held = match finished {
            // This runs with each change of the stream, and a run in vain costs little.
            Some(_) => self.groups.values().take(FEW_GROUPS).any(|group| group.refers_after() < first_id),
            None if !is_acked => false,
            None => self.referenced_after().map_or(self.extensions().waits_for_group, |position| position < first_id),
        };
        (length > 0 && !is_held).then_some(deadline_ms)
    }

    /// The retention runs at multiples of this time, in milliseconds. Producers must not wait for a second until it makes room.
    pub(crate) fn retention_interval_ms(&self) -> u64 {
        if !self.has_extensions() && self.finished().is_none() {
            return RETENTION_INTERVAL_MS;
        }
        let (retention, capacity) = (&self.config.retention, self.extensions().capacity);
        let &Counters { length, bytes, .. } = self.entries.counters();
        let is_half_used = |value: u64, kept: Option<u64>, max: Option<u64>| {
            max.is_some_and(|max| kept.unwrap_or(0).midpoint(max) <= value)
        };
        let is_behind = retention.max_age_ms.is_none()
            && self.finished().is_some_and(|it| URGENT_FINISHED_RANGES <= it.len() || self.has_many_finished_bytes());
        let is_urgent = is_behind
            || is_half_used(length, retention.max_length, capacity.max_length)
            || is_half_used(bytes, retention.max_bytes, capacity.max_bytes);
        // Under earlier rules, each run with ACKED reads the backlog.
        let is_cheap = self.references_of_retention() != References::Acked || self.finished().is_some();
        match is_urgent && is_cheap && retention.has_limit() {
            true if retention.max_age_ms.is_none() && capacity.reached(length, bytes, 0).is_some() => 1,
            true => URGENT_RETENTION_INTERVAL_MS,
            false => RETENTION_INTERVAL_MS,
        }
    }

    /// Returns true if the retention could delete [`URGENT_FINISHED_BYTES`] that its groups have finished, judged by the average size.
    fn has_many_finished_bytes(&self) -> bool {
        let counters @ &Counters { length, bytes, .. } = self.entries.counters();
        let retention = &self.config.retention;
        if bytes < URGENT_FINISHED_BYTES || FEW_GROUPS < self.groups.len() {
            return false;
        }
        let unfinished_of = |group: &Group| {
            let (position, entries_read) = group.position().lag_position();
            let lag = counters.lag(entries_read, position).unwrap_or(length);
            lag.saturating_add(group.unread_count() + group.pending().len())
        };
        let Some(unfinished) = self.groups.values().map(|group| unfinished_of(group)).max() else { return false };
        let beyond_length = retention.max_length.map_or(0, |kept| length.saturating_sub(kept));
        let beyond_bytes = retention.max_bytes.map_or(0, |kept| bytes.saturating_sub(kept));
        let average = bytes / length.max(1);
        let beyond_limits = beyond_bytes.max(beyond_length * average);
        URGENT_FINISHED_BYTES <= beyond_limits.min(length.saturating_sub(unfinished) * average)
    }

    /// The stored blocks that the retention examines at `now_ms`. `None`: only enforcing it on a clone shows that.
    pub(crate) fn blocks_for_retention(&self, now_ms: u64) -> Option<Vec<BlockSpan>> {
        let retention = (self.references_of_retention() == References::Acked).then_some(&self.config.retention)?;
        self.blocks_of_finished(retention.bounds(now_ms))
    }

    /// Returns true if the retention deletes nothing until the stream has a group.
    pub(crate) fn waits_for_group(&self) -> bool {
        self.config.retention.references == References::Acked
            && self.groups.is_empty()
            && self.extensions().waits_for_group
    }

    /// Returns true if the retention keeps entries only because the stream has no group yet.
    pub(crate) fn has_waiting_entries(&self) -> bool {
        0 < self.entries.counters().length && self.waits_for_group()
    }

    /// About how many entries are beyond the limits of a retention at `now_ms`. It reads no block.
    pub(crate) fn estimate_beyond(&self, retention: &Retention, now_ms: u64) -> u64 {
        let &Counters { length, bytes, .. } = self.entries.counters();
        let beyond = |bound| match bound {
            Bound::Length(max) => length.saturating_sub(max),
            Bound::MinId(id) => self.entries.estimate_before(id, u64::MAX),
            Bound::Bytes(max) => bytes.saturating_sub(max).div_ceil((bytes / length.max(1)).max(1)).min(length),
        };
        retention.bounds(now_ms).map(beyond).max().unwrap_or(0)
    }

    /// Trims at most `limit` entries by the stream's retention, and removes at most `limit` expired keys; returns both
    /// numbers. `passes`: see [`Stream::trim_to`].
    pub(crate) fn enforce_retention(
        &mut self,
        limit: u64,
        passes: &mut u64,
        trimming: Trimming<'_>,
    ) -> Result<(u64, u64), BlockError> {
        let Trimming { unix_ms: now_ms, trims_scattered, room_for_copies: mut room, blocks } = trimming;
        let references = self.references_of_retention();
        let names = if trims_scattered && references == References::Acked { self.outlined_fields() } else { None };
        let bounds: Vec<_> = self.config.retention.bounds(now_ms).filter(|_| !self.waits_for_group()).collect();
        let trimmed =
            self.trim_for_groups((&bounds, Some(limit)), references, passes, trimming, |stream, limit, passes| {
                let mut trimmed = 0;
                for &bound in &bounds {
                    let left = limit.map(|limit| limit.saturating_sub(trimmed));
                    let trim = |stream: &mut Stream| match references == References::Acked {
                        true => stream.trim_finished((bound, left), passes, Charge::Read(names.as_ref()), blocks),
                        false => stream.trim_to(bound, left, references, passes, &mut room, blocks),
                    };
                    trimmed += stream.trim_locally(bound, references, trim)?;
                }
                Ok(trimmed)
            })?;
        Ok((trimmed, self.expire_keys(now_ms, limit.saturating_sub(trimmed))))
    }

    /// The entry that the producer appended with this key; `None` if there is none, or if the key has expired at
    /// `now_ms`.
    pub(crate) fn appended_under(&self, producer: &ProducerId, key: &IdempotencyKey, now_ms: u64) -> Option<EntryId> {
        let expired_ms = self.config().expired_ms(Lifetime::of(producer), now_ms);
        self.producers().find(producer, key).filter(|id| expired_ms.is_none_or(|expired_ms| expired_ms < id.ms))
    }

    /// Removes at most `limit` expired idempotency keys, the oldest first; returns their number.
    pub(crate) fn expire_keys(&mut self, now_ms: u64, limit: u64) -> u64 {
        let mut expired = 0;
        for lifetime in Lifetime::ALL {
            if let Some((ms, keys)) = self.config().expired_ms(lifetime, now_ms).zip(self.producers.as_mut()) {
                expired += keys.expire(lifetime, ms, limit - expired);
            }
        }
        expired
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::*;

    fn stream() -> StreamName {
        StreamName::new("s").unwrap()
    }

    fn apply(state: &mut State, at_ms: u64, command: impl Into<Command>) -> Outcome {
        let proposal = Proposal { at_ms, request: None, command: command.into(), bytes_max: 0, users_at: 0 }.encode();
        state.apply(state.applied_index() + 1, &proposal, &NoBlocks, false).unwrap().outcome
    }

    fn append(key: Option<&str>) -> Append {
        let idempotency = key.map(|key| Idempotency {
            producer: ProducerId::new("p").unwrap(),
            key: Some(IdempotencyKey::new(key.to_owned()).unwrap()),
        });
        let fields = Fields::from_pairs([("f", [b'x'; 80])]).unwrap();
        Append {
            stream: stream(),
            id: NewId::Auto,
            fields,
            no_create: false,
            trim: None,
            idempotency,
            defaults: None,
            if_key_last_id: None,
        }
    }

    fn configure(duration_s: Option<u32>, keys_max: Option<u32>, retention: Option<Retention>) -> ConfigureStream {
        ConfigureStream {
            stream: stream(),
            create_stream: true,
            idempotency_duration_s: duration_s,
            idempotency_keys_max: keys_max,
            retention,
        }
    }

    fn enforce(state: &mut State, at_ms: u64) -> (u64, u64) {
        match apply(state, at_ms, EnforceRetention { streams: vec![stream()] }) {
            Ok(Reply::RetentionEnforced(RetentionEnforced { trimmed, expired })) => (trimmed, expired),
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn every_bound_holds_afterwards() {
        let none = Retention::default();
        let min_id = |ms| Some(EntryId::new(ms, 0));
        // Of 250 entries of 100 bytes, appended at 1,001 to 1,250; enforced at 1,300.
        let cases = [
            (none, 0),
            (Retention { max_length: Some(250), ..none }, 0),
            (Retention { max_length: Some(120), ..none }, 130),
            (Retention { max_length: Some(0), ..none }, 250),
            (Retention { min_id: min_id(1001), ..none }, 0),
            (Retention { min_id: min_id(1003), ..none }, 2),
            (Retention { max_age_ms: Some(5_000), ..none }, 0),
            // The entry of 1,200 is not older than 100 ms.
            (Retention { max_age_ms: Some(100), ..none }, 199),
            (Retention { max_age_ms: Some(100), min_id: min_id(1003), ..none }, 199),
            (Retention { max_bytes: Some(25_000), ..none }, 0),
            (Retention { max_bytes: Some(24_999), ..none }, 1),
            (Retention { max_bytes: Some(12_050), ..none }, 130),
            (Retention { max_bytes: Some(99), ..none }, 250),
            (Retention { max_bytes: Some(12_050), max_length: Some(110), ..none }, 140),
        ];
        for (retention, trimmed) in cases {
            let mut state = State::new();
            for n in 1..=250 {
                apply(&mut state, 1000 + n, append(None)).unwrap();
            }
            assert_eq!(state.keyspace.stream(&stream()).unwrap().entries.counters().bytes, 25_000);
            apply(&mut state, 1300, configure(None, None, Some(retention))).unwrap();
            let found = state.keyspace.stream(&stream()).unwrap();
            let before = state.last_change_index(&stream());
            assert_eq!(found.deadline_ms().is_some_and(|ms| ms <= 1300), trimmed > 0, "{retention:?}");
            assert_eq!(enforce(&mut state, 1300), (trimmed, 0), "{retention:?}");
            let found = state.keyspace.stream(&stream()).unwrap();
            assert!(found.deadline_ms().is_none_or(|ms| 1300 < ms), "{retention:?}");
            assert_eq!(before < state.last_change_index(&stream()), trimmed > 0, "{retention:?}");
            assert_eq!(state.timers().count(), usize::from(retention.max_age_ms.is_some()), "{retention:?}");
            assert_eq!(enforce(&mut state, 1300), (0, 0), "{retention:?}");
        }
    }

    #[test]
    fn keys_expire_to_the_millisecond() {
        let mut state = State::new();
        let appended = |outcome: Outcome| match outcome {
            Ok(Reply::Appended(Appended { id, duplicate, .. })) => (id.ms, duplicate),
            other => panic!("{other:?}"),
        };
        apply(&mut state, 0, configure(Some(1), None, None)).unwrap();
        assert_eq!(appended(apply(&mut state, 500, append(Some("k")))), (500, false));
        assert_eq!(state.timers().count(), 1);
        assert_eq!(appended(apply(&mut state, 1499, append(Some("k")))), (500, true));
        assert_eq!(appended(apply(&mut state, 1500, append(Some("k")))), (1500, false));
        // Only the new key is left, and it has not expired.
        assert_eq!(enforce(&mut state, 2499), (0, 0));
        assert_eq!(enforce(&mut state, 2500), (0, 1));
        assert_eq!(state.timers().count(), 0);
        let counters = state.keyspace.stream(&stream()).unwrap().producers().counters();
        assert_eq!((counters.added, counters.duplicates), (2, 1));
    }

    #[test]
    fn only_a_change_of_the_settings_discards_the_keys() {
        let mut state = State::new();
        let keys = |state: &State| state.keyspace.stream(&stream()).map_or(0, |stream| stream.producers().keys());
        let cases = [(Some(100), None, 1), (None, Some(10_000), 1), (Some(99), None, 0), (Some(99), Some(9), 0)];
        for (duration_s, keys_max, left) in cases {
            apply(&mut state, 0, append(Some("k"))).unwrap();
            assert_eq!(keys(&state), 1);
            let before = state.last_change_index(&stream());
            apply(&mut state, 0, configure(duration_s, keys_max, None)).unwrap();
            assert_eq!(keys(&state), left, "{duration_s:?} {keys_max:?}");
            let after = state.last_change_index(&stream());
            assert_eq!(before < after, left == 0, "{duration_s:?} {keys_max:?}");
        }
    }
}
