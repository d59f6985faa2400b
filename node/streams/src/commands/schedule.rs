//! Schedules an entry, and cancels scheduled entries.

use minicbor::{Decode, Encode};

use super::common::apply::{Apply, Context, Stop, check_ids};
use crate::encoding::digest::Summary;
use crate::levels;
use crate::limits::SCHEDULE_MS_MAX;
use crate::stream::schedule;
use crate::types::cluster_limits::ClusterLimit;
use crate::types::entry::Fields;
use crate::types::entry_id::EntryId;
use crate::types::names::StreamName;
use crate::types::refusal::Refusal;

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
}

impl Apply for ScheduleEntry {
    type Reply = EntryScheduled;

    fn keys(&self) -> Vec<&StreamName> {
        vec![&self.stream]
    }

    fn byte_len(&self) -> usize {
        self.fields.byte_len()
    }

    fn summarize(&self, reply: &EntryScheduled, summary: &mut Summary) {
        summary.id(reply.ticket);
    }

    fn apply(&self, context: &mut Context<'_>) -> Result<EntryScheduled, Stop> {
        let due_ms = match self.due {
            Due::AfterMs(delay_ms) => context.unix_ms().saturating_add(delay_ms),
            Due::AtMs(due_ms) => due_ms,
        };
        Refusal::check_limit("delay_ms", due_ms.saturating_sub(context.unix_ms()), SCHEDULE_MS_MAX)?;
        let total_bytes = context.state.keyspace.scheduled_bytes() + schedule::size(&self.fields);
        context.state.limits_in_log().check(ClusterLimit::Scheduled, total_bytes)?;
        let counters_start = context.state.counters_start();
        // The schedule of a new stream has space for any entry, so a refusal leaves no empty stream.
        let mut stream = context.state.keyspace.stream_or_create(&self.stream, None);
        let ticket = stream.schedule_mut().add(due_ms, &self.fields, counters_start)?;
        stream.touch(context.index);
        context.state.require_level(levels::WITH_POLICIES);
        Ok(EntryScheduled { ticket })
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
