//! Schedules an entry, cancels scheduled entries, and appends them early.

use std::collections::BTreeSet;

use minicbor::{Decode, Encode};

use super::append::NewId;
use super::common::apply::{Apply, Context, Stop, check_ids};
use crate::encoding::codec;
use crate::encoding::digest::Summary;
use crate::limits::{APPEND_EXPIRES_MAX, RUN_SCHEDULED_BYTES_MAX, SCHEDULE_MS_MAX};
use crate::stream::append::FieldsFrom;
use crate::stream::idempotency::Idempotency;
use crate::stream::schedule::{self, Named};
use crate::types::change::Change;
use crate::types::cluster_limits::ClusterLimit;
use crate::types::entry::Fields;
use crate::types::entry_id::EntryId;
use crate::types::events::EventFlag;
use crate::types::names::{ScheduleName, StreamName};
use crate::types::refusal::Refusal;

/// The start of 1973. Any date before the year 4970 has fewer seconds.
const DUE_MS_MIN: u64 = 94_694_400_000;

pub(super) fn check_name(name: &ScheduleName) -> Result<(), Refusal> {
    if name.as_bytes().is_empty() { Err(Refusal::invalid("name", "must not be empty")) } else { Ok(()) }
}

/// Stores an entry that a timer appends later (XSCHEDULE ADD). The entry gets its id then.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct ScheduleEntry {
    /// A missing stream is created. Deleting the stream deletes its scheduled entries.
    #[n(0)]
    pub stream: StreamName,
    /// At most [`SCHEDULE_MS_MAX`] in the future.
    #[n(1)]
    pub due: Due,
    #[n(2)]
    pub fields: Fields,
    /// Schedule the entry only if the producer has not scheduled one with this key. The key is remembered until the stream's
    /// idempotency duration after the entry is due.
    #[n(3)]
    pub idempotency: Option<Idempotency>,
    #[n(4)]
    pub debounce: Option<Debounce>,
}

impl ScheduleEntry {
    /// Refuses a new request that cannot do what its sender wants. Logs have such commands, so [`Apply::check`] accepts them. The
    /// arguments are what the request calls the due time, and a key from the fields.
    pub fn check_request(&self, due_option: &str, key_option: &str) -> Result<(), Refusal> {
        if let Due::AtMs(due_ms @ 1..DUE_MS_MIN) = self.due {
            let problem = format!(
                "{due_ms} is before 1973, so it is probably in seconds; give milliseconds since the Unix epoch, or 0 for at once"
            );
            return Err(Refusal::invalid(due_option, problem));
        }
        if self.debounce.is_some() && self.idempotency.as_ref().is_some_and(|given| given.key.is_none()) {
            let problem = "cannot be used with a name, because a return to an earlier version would count as a duplicate; give each \
                           change its own idempotency key, or leave out the producer";
            return Err(Refusal::invalid(key_option, problem));
        }
        Ok(())
    }
}

/// Gives a scheduled entry a name. It replaces the entry that waits with that name.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Debounce {
    /// Not empty, and not that of a recurring schedule.
    #[n(0)]
    pub name: ScheduleName,
    /// The entry is due when the replaced one was, so that constant updates cannot postpone it forever.
    #[n(1)]
    pub keeps_due: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub enum Due {
    /// This many milliseconds after the command.
    #[n(0)]
    AfterMs(#[n(0)] u64),
    /// At this time, in milliseconds since the Unix epoch. A time in the past is due at once.
    #[n(1)]
    AtMs(#[n(0)] u64),
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct EntryScheduled {
    /// Identifies the entry until it is appended. Its first part is the time at which the entry is due.
    #[n(0)]
    pub ticket: EntryId,
    /// The idempotency key was used before, and `ticket` is that of the first command.
    #[n(1)]
    #[cbor(with = "codec::flag", has_nil)]
    pub duplicate: bool,
}

impl Apply for ScheduleEntry {
    type Reply = EntryScheduled;

    fn keys(&self) -> Vec<&StreamName> {
        vec![&self.stream]
    }

    fn byte_len(&self) -> usize {
        self.fields.byte_len() + self.debounce.as_ref().map_or(0, |debounce| debounce.name.as_bytes().len())
    }

    fn check(&self) -> Result<(), Refusal> {
        self.debounce.as_ref().map_or(Ok(()), |debounce| check_name(&debounce.name))
    }

    fn summarize(&self, reply: &EntryScheduled, summary: &mut Summary) {
        summary.id(reply.ticket);
    }

    fn apply(&self, context: &mut Context<'_>) -> Result<EntryScheduled, Stop> {
        let now_ms = context.unix_ms();
        let mut due_ms = match self.due {
            Due::AfterMs(delay_ms) => now_ms.saturating_add(delay_ms),
            // A key expires by the time in its ticket.
            Due::AtMs(due_ms) if self.idempotency.is_some() => due_ms.max(now_ms),
            Due::AtMs(due_ms) => due_ms,
        };
        Refusal::check_limit("delay_ms", due_ms.saturating_sub(now_ms), SCHEDULE_MS_MAX)?;
        let key = self.idempotency.as_ref().map(|given| (&given.producer, given.key_for_scheduled(&self.fields)));
        if let Some((producer, key)) = &key
            && let Some(mut stream) = context.state.keyspace.stream_mut(&self.stream)
            && let Some(ticket) = stream.appended_under(producer, key, now_ms)
        {
            stream.producers_mut().count_duplicate();
            stream.touch(context.index);
            return Ok(EntryScheduled { ticket, duplicate: true });
        }
        let (mut added_bytes, mut removed_bytes) = (schedule::size(&self.fields), 0);
        if let Some(Debounce { name, keeps_due }) = &self.debounce {
            let schedule = context.state.keyspace.stream(&self.stream).and_then(|stream| stream.schedule.as_ref());
            match schedule.and_then(|schedule| schedule.named().get(name)) {
                Some(Named::Recurring(..)) => {
                    return Err(Refusal::invalid("name", "belongs to a recurring schedule; delete that first").into());
                }
                Some(Named::Once(replaced)) if *keeps_due => {
                    due_ms = if key.is_some() { replaced.ms.max(now_ms) } else { replaced.ms };
                }
                Some(Named::Once(_)) | None => {}
            }
            added_bytes += Named::Once(EntryId::MIN).size(name);
            removed_bytes = schedule.map_or(0, |schedule| schedule.size_of_named(name));
        }
        let total_bytes = context.state.keyspace.scheduled_bytes() + added_bytes - removed_bytes;
        context.state.limits_in_log().check(ClusterLimit::Scheduled, total_bytes)?;
        let counters_start = context.state.restored_at();
        // The schedule of a new stream has space for any entry, so a refusal leaves no empty stream.
        let mut stream = context.state.keyspace.stream_or_create_with_defaults(&self.stream, None, None);
        stream.index_unfinished();
        if let Some((limit, value)) = stream.full(context.blocks)?.filter(|_| context.full_streams.is_none()) {
            return Err(Refusal::StreamFull { stream: self.stream.clone(), limit, value }.into());
        }
        let schedule = stream.schedule_mut();
        schedule.check_space(added_bytes, removed_bytes)?;
        let ticket = schedule.add(due_ms, &self.fields, counters_start);
        if let Some(Debounce { name, .. }) = &self.debounce {
            schedule.remove_named(name);
            schedule.set_named(name, Some(Named::Once(ticket)));
        }
        if let Some((producer, key)) = &key {
            stream.expire_keys(now_ms, APPEND_EXPIRES_MAX);
            let keys_max = stream.config().idempotency_keys_max;
            stream.producers_mut().record(producer, key, ticket, keys_max);
        }
        stream.touch(context.index);
        Ok(EntryScheduled { ticket, duplicate: false })
    }
}

/// Deletes scheduled entries that were not appended yet (XSCHEDULE CANCEL).
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct CancelScheduled {
    #[n(0)]
    pub stream: StreamName,
    /// 1 to [`IDS_MAX`](crate::limits::IDS_MAX) tickets. Unknown ones are ignored.
    #[n(1)]
    pub tickets: Vec<EntryId>,
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct ScheduledCancelled {
    /// Number of deleted entries.
    #[n(0)]
    pub cancelled: u64,
}

impl Apply for CancelScheduled {
    type Reply = ScheduledCancelled;

    fn keys(&self) -> Vec<&StreamName> {
        vec![&self.stream]
    }

    fn byte_len(&self) -> usize {
        size_of_val(self.tickets.as_slice())
    }

    fn check(&self) -> Result<(), Refusal> {
        check_ids(&self.tickets, 1)
    }

    fn ids(&self) -> u64 {
        self.tickets.len() as u64
    }

    fn ids_mut(&mut self) -> Option<&mut Vec<EntryId>> {
        Some(&mut self.tickets)
    }

    fn summarize(&self, reply: &ScheduledCancelled, summary: &mut Summary) {
        summary.number(reply.cancelled);
    }

    fn apply(&self, context: &mut Context<'_>) -> Result<ScheduledCancelled, Stop> {
        let mut cancelled = 0;
        if let Some(mut stream) = context.state.keyspace.stream_mut(&self.stream) {
            if let Some(schedule) = &mut stream.schedule {
                cancelled = self.tickets.iter().filter_map(|ticket| schedule.set(*ticket, None)).count() as u64;
            }
            if 0 < cancelled {
                stream.touch(context.index);
            }
        }
        Ok(ScheduledCancelled { cancelled })
    }
}

/// Appends scheduled entries now, before they are due (XSCHEDULE RUN).
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct RunScheduled {
    #[n(0)]
    pub stream: StreamName,
    /// 1 to [`IDS_MAX`](crate::limits::IDS_MAX) tickets, whose entries have at most [`RUN_SCHEDULED_BYTES_MAX`] together. Unknown
    /// ones are ignored.
    #[n(1)]
    pub tickets: Vec<EntryId>,
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct ScheduledRun {
    /// The ids of the appended entries, in the order of their tickets in the command.
    #[n(0)]
    pub ids: Vec<EntryId>,
}

impl Apply for RunScheduled {
    type Reply = ScheduledRun;

    fn keys(&self) -> Vec<&StreamName> {
        vec![&self.stream]
    }

    fn byte_len(&self) -> usize {
        size_of_val(self.tickets.as_slice())
    }

    fn check(&self) -> Result<(), Refusal> {
        check_ids(&self.tickets, 1)
    }

    fn ids(&self) -> u64 {
        self.tickets.len() as u64
    }

    fn summarize(&self, reply: &ScheduledRun, summary: &mut Summary) {
        summary.ids(&reply.ids);
    }

    fn apply(&self, context: &mut Context<'_>) -> Result<ScheduledRun, Stop> {
        let (now_ms, rules) = (context.unix_ms(), context.state.rule_set());
        let Some(mut stream) = context.state.keyspace.stream_mut(&self.stream) else {
            return Ok(ScheduledRun { ids: Vec::new() });
        };
        let mut found = Vec::new();
        let mut seen = BTreeSet::new();
        let mut bytes = 0;
        let mut id = stream.entries.counters().last_id;
        for &ticket in self.tickets.iter().filter(|ticket| seen.insert(**ticket)) {
            let Some(fields) = stream.schedule.as_ref().and_then(|schedule| schedule.get(ticket)) else { continue };
            bytes += fields.packed_len() as u64;
            id = NewId::Auto.resolve(id, now_ms)?;
            found.push((ticket, id, fields.clone()));
        }
        Refusal::check_limit("bytes of the scheduled entries", bytes, RUN_SCHEDULED_BYTES_MAX)?;
        for (ticket, id, fields) in &found {
            stream.schedule_mut().set(*ticket, None);
            (rules.append)(&mut stream, *id, fields, FieldsFrom::State);
        }
        if !found.is_empty() {
            stream.touch(context.index);
            context.changes.push(Change::Appended { stream: self.stream.clone(), entries: found.len() as u64 });
        }
        found.iter().for_each(|_| context.notify(EventFlag::Stream, "xadd", &self.stream));
        Ok(ScheduledRun { ids: found.into_iter().map(|(_, id, _)| id).collect() })
    }
}
