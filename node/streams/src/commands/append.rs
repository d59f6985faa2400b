//! XADD: chooses the id, checks the capacity of the stream, [appends](Stream::append) the entry, and trims.

use minicbor::{Decode, Encode};

use super::common::apply::{Apply, Context, Stop};
use super::common::rule_set::RuleSet;
use crate::encoding::block::BlockError;
use crate::encoding::digest::Summary;
use crate::limits::{APPEND_EXPIRES_MAX, APPEND_SCAN_MAX, TRIM_SCAN_MAX};
use crate::stream::Stream;
use crate::stream::append::FieldsFrom;
use crate::stream::config::StreamDefaults;
use crate::stream::idempotency::Idempotency;
use crate::stream::removal::Trimming;
use crate::stream::trim::TrimPolicy;
use crate::types::capacity::CapacityLimit;
use crate::types::change::Change;
use crate::types::entry::Fields;
use crate::types::entry_id::EntryId;
use crate::types::key_hash::KeyHash;
use crate::types::names::StreamName;
use crate::types::refusal::Refusal;

/// Appends one entry (XADD).
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Append {
    /// A missing stream is created, unless `no_create` is set.
    #[n(0)]
    pub stream: StreamName,
    #[n(1)]
    pub id: NewId,
    #[n(2)]
    pub fields: Fields,
    /// Refuse instead of creating a missing stream (NOMKSTREAM).
    #[n(3)]
    pub no_create: bool,
    /// Trim the stream after the append. The new entry is counted and can be deleted itself. `None`: no trimming.
    #[n(4)]
    pub trim: Option<TrimPolicy>,
    /// Append only if the producer has not used this key before; only with [`NewId::Auto`]. `None`: always append.
    #[n(5)]
    pub idempotency: Option<Idempotency>,
    /// The settings of the stream if this command creates it. `None`: [`StreamDefaults::BUILT_IN`].
    #[n(6)]
    pub defaults: Option<StreamDefaults>,
    /// Append only if the last entry with the same value in the stream's key field has this id; 0-0: only if there is none. A repeated
    /// idempotency key ignores this. `None`: always append.
    #[n(7)]
    pub if_key_last_id: Option<EntryId>,
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Appended {
    /// The id of the entry; if `duplicate`, of the one that was appended first.
    #[n(0)]
    pub id: EntryId,
    /// Number of entries that the trim deleted.
    #[n(1)]
    pub trimmed: u64,
    /// The idempotency key was used before: nothing was appended. The first entry may have been deleted since.
    #[n(2)]
    pub duplicate: bool,
}

/// How the id of a new entry is chosen.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub enum NewId {
    /// From the cluster's time (`*`).
    #[n(0)]
    Auto,
    /// With this millisecond part; the sequence part is generated (`ms-*`).
    #[n(1)]
    Ms(#[n(0)] u64),
    #[n(2)]
    Explicit(#[n(0)] EntryId),
}

impl Apply for Append {
    type Reply = Appended;

    fn keys(&self) -> Vec<&StreamName> {
        vec![&self.stream]
    }

    fn byte_len(&self) -> usize {
        self.fields.byte_len()
    }

    fn check(&self) -> Result<(), Refusal> {
        if matches!(self.id, NewId::Explicit(id) if id.is_zero()) {
            return Err(Refusal::IdZero);
        }
        if self.idempotency.is_some() && self.id != NewId::Auto {
            return Err(Refusal::invalid("idempotency", "only with an automatic id"));
        }
        self.defaults.map_or(Ok(()), StreamDefaults::check)?;
        self.trim.map_or(Ok(()), |policy| policy.check("trim"))
    }

    fn summarize(&self, reply: &Appended, summary: &mut Summary) {
        summary.id(reply.id);
        summary.number(reply.trimmed);
        summary.number(reply.duplicate.into());
    }

    fn apply(&self, context: &mut Context<'_>) -> Result<Appended, Stop> {
        let index = context.index;
        let rules = context.state.rule_set();
        let trimming = context.trimming(&self.stream);
        let now_ms = trimming.unix_ms;
        let is_at_quota = self.trim.is_some() && context.state.full_quota(&self.stream).is_some();
        let may_be_expired = self.id != NewId::Auto && rules.refuses_expired_ids;
        let keyspace = &mut context.state.keyspace;
        let key = self.idempotency.as_ref().map(|given| (&given.producer, given.key_for(&self.fields)));
        let (id, mut stream) = match keyspace.stream_mut(&self.stream) {
            Some(mut stream) => {
                if let Some((producer, key)) = &key
                    && let Some(id) = stream.appended_under(producer, key, now_ms)
                {
                    stream.expire_keys(now_ms, APPEND_EXPIRES_MAX);
                    stream.producers_mut().count_duplicate();
                    stream.touch(index);
                    return Ok(Appended { id, trimmed: 0, duplicate: true });
                }
                if self.trim.is_some() {
                    stream.check_trimmable("trim")?;
                }
                if let Some(expected) = self.if_key_last_id {
                    let key = self.key_in(&stream.entries.require_key_index(&self.stream)?.field)?;
                    check_key_last_id(stream.entries.last_id_of(key, trimming.blocks)?, expected)?;
                }
                let id = self.id.resolve(stream.entries.counters().last_id, now_ms)?;
                if may_be_expired {
                    stream.config().retention.check_age(id, now_ms)?;
                }
                (id, stream)
            }
            None if self.no_create => return Err(Refusal::StreamNotFound { stream: self.stream.clone() }.into()),
            None => {
                // The checks come before the stream is created: a refusal must not leave an empty stream.
                if let Some(expected) = self.if_key_last_id {
                    let field = keyspace.defaults.for_stream(&self.stream, None).key_field.filter(|it| !it.is_empty());
                    self.key_in(&field.ok_or_else(|| Refusal::NoKeyField { stream: self.stream.clone() })?)?;
                    check_key_last_id(EntryId::MIN, expected)?;
                }
                let id = self.id.resolve(EntryId::MIN, now_ms)?;
                if may_be_expired {
                    keyspace
                        .defaults
                        .for_stream(&self.stream, None)
                        .retention
                        .unwrap_or_default()
                        .check_age(id, now_ms)?;
                }
                (id, keyspace.stream_or_create_with_defaults(&self.stream, self.defaults, None))
            }
        };

        stream.index_unfinished();
        let reached_limit = stream.full(trimming.blocks)?;
        // A trim examines a limited number of entries. That of a full stream gets more, because a refusal forgets where it has stopped.
        let work_max =
            context.budget.available_work(if reached_limit.is_some() { TRIM_SCAN_MAX } else { APPEND_SCAN_MAX });
        let mut work_left = work_max;
        // A trim helps against a limit on the length or the bytes, but not against one on unfinished entries.
        let is_too_large = reached_limit.is_some_and(|(limit, _)| limit != CapacityLimit::Unfinished);
        // An approximate trim leaves up to a node of entries beyond its threshold, for which a full stream may have no room.
        let trim = if is_too_large || is_at_quota { self.trim.map(TrimPolicy::in_single_entries) } else { self.trim };
        // A transaction or a script has `full_streams`, and checks the capacities at its end.
        if let Some((limit, value)) = reached_limit
            && context.full_streams.is_none()
        {
            if !is_too_large || !self.makes_room(&stream, id, &mut work_left, trimming, rules)? {
                context.budget.spend_work(work_max - work_left);
                return Err(Refusal::StreamFull { stream: self.stream.clone(), limit, value }.into());
            }
            work_left = work_max;
        }

        // This is `Stream::append`, unless the log is that of an earlier release.
        (rules.append)(&mut stream, id, &self.fields, FieldsFrom::Command);
        if let Some((producer, key)) = &key {
            stream.expire_keys(now_ms, APPEND_EXPIRES_MAX);
            let keys_max = stream.config().idempotency_keys_max;
            stream.producers_mut().record(producer, key, id, keys_max);
        }
        let trimmed = match trim {
            Some(policy) => (rules.trim)(&mut stream, &policy, true, &mut work_left, trimming)?,
            None => 0,
        };
        context.budget.spend_work(work_max - work_left);
        stream.touch(index);
        context.changes.push(Change::Appended { stream: self.stream.clone(), entries: 1 });
        Ok(Appended { id, trimmed, duplicate: false })
    }
}

fn check_key_last_id(last_id: EntryId, expected: EntryId) -> Result<(), Refusal> {
    if last_id == expected || crate::mutant!(KeyConditionAcceptsOlderId) && !expected.is_zero() && expected < last_id {
        Ok(())
    } else {
        Err(Refusal::KeyLastIdDiffers { last_id })
    }
}

impl Append {
    /// The key of the new entry in a stream with this key field. Refuses an entry that lacks the field.
    pub(super) fn key_in(&self, field: &[u8]) -> Result<KeyHash, Refusal> {
        let lacks = || format!("an entry with a condition needs the key field \"{}\"", field.escape_ascii());
        Fields::find_packed(self.fields.packed(), field)
            .map(KeyHash::of)
            .ok_or_else(|| Refusal::invalid("fields", lacks()))
    }

    /// Returns true if its own trim deletes entries. A stream that only such appends trim must not stay full.
    #[cold]
    fn makes_room(
        &self,
        stream: &Stream,
        id: EntryId,
        work_left: &mut u64,
        trimming: Trimming<'_>,
        rules: &RuleSet,
    ) -> Result<bool, BlockError> {
        let Some(policy) = &self.trim else { return Ok(false) };
        let mut copy = stream.clone();
        (rules.append)(&mut copy, id, &self.fields, FieldsFrom::Command);
        Ok(0 < (rules.trim)(&mut copy, &policy.in_single_entries(), true, work_left, trimming)?)
    }
}

impl NewId {
    /// The id of the entry after `last_id`.
    pub(super) fn resolve(self, last_id: EntryId, now_ms: u64) -> Result<EntryId, Refusal> {
        let after_last = last_id.next().ok_or(Refusal::IdExhausted)?;
        let id = match self {
            // If the clock has not advanced, the sequence part continues with the last millisecond.
            NewId::Auto if last_id.ms < now_ms || crate::mutant!(IdsNotClamped) => EntryId::new(now_ms, 0),
            NewId::Auto => after_last,
            // A sequence part at its maximum must not increase the millisecond part, which the producer has given.
            NewId::Ms(ms) if ms == last_id.ms && after_last.ms == ms => after_last,
            NewId::Ms(ms) => EntryId::new(ms, 0),
            NewId::Explicit(id) => id,
        };
        if last_id < id || crate::mutant!(IdsNotClamped) { Ok(id) } else { Err(Refusal::IdNotGreater { last_id }) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_follow_the_rules() {
        let id = EntryId::new;
        let refused = |last_id| Err(Refusal::IdNotGreater { last_id });
        let cases = [
            (NewId::Auto, id(5, 3), 6, Ok(id(6, 0))),
            (NewId::Auto, id(5, 3), 5, Ok(id(5, 4))),
            (NewId::Auto, id(5, 3), 1, Ok(id(5, 4))),
            (NewId::Auto, id(5, u64::MAX), 5, Ok(id(6, 0))),
            (NewId::Auto, EntryId::MIN, 0, Ok(id(0, 1))),
            (NewId::Auto, EntryId::MAX, 5, Err(Refusal::IdExhausted)),
            (NewId::Ms(0), EntryId::MIN, 9, Ok(id(0, 1))),
            (NewId::Ms(5), id(5, 3), 9, Ok(id(5, 4))),
            (NewId::Ms(7), id(5, 3), 9, Ok(id(7, 0))),
            (NewId::Ms(4), id(5, 3), 9, refused(id(5, 3))),
            (NewId::Ms(5), id(5, u64::MAX), 9, refused(id(5, u64::MAX))),
            (NewId::Explicit(id(5, 4)), id(5, 3), 9, Ok(id(5, 4))),
            (NewId::Explicit(id(5, 3)), id(5, 3), 9, refused(id(5, 3))),
            (NewId::Explicit(id(9, 9)), EntryId::MAX, 9, Err(Refusal::IdExhausted)),
        ];
        for (choice, last_id, now_ms, expected) in cases {
            assert_eq!(choice.resolve(last_id, now_ms), expected, "{choice:?} after {last_id} at {now_ms}");
        }
    }
}
