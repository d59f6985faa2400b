//! The part of [`FireTimers`](crate::FireTimers) for groups with a policy, and for scheduled entries.

use minicbor::{Decode, Encode};

use crate::commands::append::NewId;
use crate::commands::common::apply::Context;
use crate::encoding::block::BlockError;
use crate::limits::{APPEND_RETRY_MS, COPIED_BYTES_MAX, FIRED_ENTRIES_MAX};
use crate::stream::append::FieldsFrom;
use crate::stream::dead_letter;
use crate::timers::Timer;
use crate::types::change::Change;
use crate::types::entry::Fields;
use crate::types::entry_id::EntryId;
use crate::types::events::EventFlag;
use crate::types::names::{GroupName, StreamName};

/// Together at most [`FIRED_ENTRIES_MAX`] entries.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Encode, Decode)]
pub struct DeliveriesFired {
    /// Entries whose backoff has ended, and waits for a circuit breaker or a rate limit that have ended.
    #[n(0)]
    pub backoffs: u64,
    /// Deliveries whose lease has expired.
    #[n(1)]
    pub leases: u64,
    /// Entries that were appended to a dead-letter stream and acknowledged.
    #[n(2)]
    pub dead_letters: u64,
    /// Scheduled entries that were appended.
    #[n(3)]
    pub scheduled: u64,
    /// Recurring schedules that have moved on to a later tick, with or without an entry. `None`: none.
    #[n(4)]
    pub recurring: Option<u64>,
}

/// What a command has done so far. At its limits it leaves the other timers due.
#[derive(Default)]
pub(super) struct Firing {
    pub(super) fired: DeliveriesFired,
    /// It includes the blocks that recurring schedules have read.
    pub(super) appended_bytes: u64,
}

impl Firing {
    pub(super) fn entries_left(&self) -> u64 {
        let DeliveriesFired { backoffs, leases, dead_letters, scheduled, recurring } = self.fired;
        FIRED_ENTRIES_MAX - backoffs - leases - dead_letters - scheduled - recurring.unwrap_or(0)
    }

    pub(super) fn may_append(&self) -> bool {
        0 < self.entries_left() && self.appended_bytes < COPIED_BYTES_MAX
    }

    /// Ends the backoffs and the leases of a group that are over.
    pub(super) fn retry(&mut self, stream: &StreamName, group: &GroupName, context: &mut Context<'_>) {
        let rules = context.state.rule_set();
        let Ok((_, found)) = context.state.keyspace.find_group_mut(stream, group) else { return };
        let (backoffs, leases) = found.fire_retries(context.now_ms, self.entries_left(), rules.retry_of_lost);
        self.fired.backoffs += backoffs;
        self.fired.leases += leases;
        if 0 < backoffs + leases {
            context.state.keyspace.touch(stream, context.index);
        }
    }

    /// Appends the dead letters of a group to its dead-letter stream, the smallest ids first, and acknowledges them.
    pub(super) fn move_dead_letters(
        &mut self,
        timer: &Timer,
        stream: &StreamName,
        group: &GroupName,
        context: &mut Context<'_>,
    ) -> Result<(), BlockError> {
        while self.may_append()
            && let Ok((source, found)) = context.state.keyspace.find_group(stream, group)
            && let Some((id, note)) = found.first_dead_letter()
            && let Some(target) = found.policy().and_then(|policy| policy.dead_letter_stream.clone())
        {
            if context.state.keyspace.lacks_room_for_dead_letters(&target) {
                retry_later(stream, timer, context);
                break;
            }
            let fields = match &note.copy {
                Some(copy) => Some(copy.clone()),
                None => source.entries.cursor(context.blocks).get(id)?.map(|entry| entry.to_entry().fields),
            };
            let join = context.state.rule_set().join_dead_letter;
            let letter = dead_letter::encode((stream, group, id), fields.as_ref(), note.failure.as_deref(), join);
            // RENAME can give a stream the name of its own dead-letter stream.
            let letter = letter.filter(|_| target != *stream);
            context.expire_key(&target);
            context.state.keyspace.protect_dead_letters(&target, stream);
            if !letter.is_some_and(|letter| {
                crate::mutant!(DeadLetterLost) || self.append(&target, &letter, Some(stream), context).is_some()
            }) {
                retry_later(stream, timer, context);
                break;
            }
            if let Ok((_, found)) = context.state.keyspace.find_group_mut(stream, group) {
                found.acknowledge_dead_letter(id);
            }
            context.state.keyspace.touch(stream, context.index);
            self.fired.dead_letters += 1;
        }
        Ok(())
    }

    /// Appends the scheduled entries of a stream that are due, in the order of their tickets.
    pub(super) fn append_scheduled(&mut self, timer: &Timer, stream: &StreamName, context: &mut Context<'_>) {
        while self.may_append()
            && let Some(schedule) = context.state.keyspace.stream(stream).and_then(|it| it.schedule.as_ref())
            && let Some((ticket, fields)) =
                schedule.first().filter(|(ticket, _)| ticket.ms <= context.unix_ms() || crate::mutant!(ScheduledEarly))
        {
            if self.append(stream, &fields.clone(), None, context).is_none() {
                return retry_later(stream, timer, context);
            }
            if let Some(mut found) = context.state.keyspace.stream_mut(stream) {
                found.schedule_mut().set(ticket, None);
                found.touch(context.index);
            }
            self.fired.scheduled += 1;
        }
    }

    /// Appends an entry, and creates a missing stream. Returns its id; `None` if the stream has used its last one, or if the key
    /// has another type. It ignores the capacity, because the entry was accepted before. `source` is the stream of a dead letter.
    pub(super) fn append(
        &mut self,
        name: &StreamName,
        fields: &Fields,
        source: Option<&StreamName>,
        context: &mut Context<'_>,
    ) -> Option<EntryId> {
        context.state.keyspace.check_stream(name).ok()?;
        let last_id = context.state.keyspace.stream(name).map_or(EntryId::MIN, |it| it.entries.counters().last_id);
        let id = NewId::Auto.resolve(last_id, context.unix_ms()).ok()?;
        if context.state.keyspace.stream(name).is_none() {
            context.notify(EventFlag::New, "new", name);
        }
        context.notify(EventFlag::Stream, "xadd", name);
        let rules = context.state.rule_set();
        let mut stream = context.state.keyspace.stream_or_create_with_defaults(name, None, source);
        (rules.append)(&mut stream, id, fields, FieldsFrom::State);
        stream.touch(context.index);
        context.changes.push(Change::Appended { stream: name.clone(), entries: 1 });
        self.appended_bytes += fields.packed_len() as u64;
        Some(id)
    }

    pub(super) fn finish(self) -> Option<DeliveriesFired> {
        Some(self.fired).filter(|fired| *fired != DeliveriesFired::default())
    }
}

/// Delays a timer that could not append, because the target has used its last id or its quota.
pub(super) fn retry_later(stream: &StreamName, timer: &Timer, context: &mut Context<'_>) {
    let until_ms = context.now_ms.saturating_add(APPEND_RETRY_MS);
    context.state.keyspace.postpone(stream, timer, &mut context.state.timers, until_ms);
}
