//! The scheduled entries and the named schedules of a stream.

use minicbor::{Decode, Encode};

use crate::limits::LISTED_SCHEDULES_MAX;
use crate::state::State;
use crate::stream::recurring::Recurring;
use crate::stream::schedule::Named;
use crate::types::budget::Budget;
use crate::types::entry::Fields;
use crate::types::entry_id::EntryId;
use crate::types::names::{GroupName, ScheduleName, StreamName};

/// The ticks of a recurring schedule that a list shows.
const NEXT_TIMES: usize = 3;
/// The schedules of a stream that [`State::skipping_schedules`] examines.
const SKIPPING_MAX: usize = 10;

/// A recurring schedule that has skipped its last ticks, because a group does not finish its entry.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SkippingSchedule {
    pub name: ScheduleName,
    pub group: GroupName,
    /// The ticks that it has skipped in a row.
    pub ticks: u64,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct ScheduledPage {
    /// Tickets and fields, in the order in which the entries are due.
    #[n(0)]
    pub entries: Vec<(EntryId, Fields)>,
    /// The ticket with which to continue; `None` at the end.
    #[n(1)]
    pub next: Option<EntryId>,
    /// The number of all scheduled entries of the stream.
    #[n(2)]
    pub total: u64,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct SchedulesPage {
    /// In byte order of their names; at most [`LISTED_SCHEDULES_MAX`].
    #[n(0)]
    pub schedules: Vec<ScheduleInfo>,
    /// The name with which to continue; `None` at the end.
    #[n(1)]
    pub next: Option<ScheduleName>,
    /// The number of all named schedules of the stream.
    #[n(2)]
    pub total: u64,
}

/// A named schedule. It has either a ticket or a recurrence.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct ScheduleInfo {
    #[n(0)]
    pub name: ScheduleName,
    #[n(1)]
    pub fields: Fields,
    #[n(2)]
    pub ticket: Option<EntryId>,
    #[n(3)]
    pub recurring: Option<Recurring>,
}

impl ScheduleInfo {
    /// When its next few entries are due, in milliseconds since the Unix epoch. A paused schedule has none.
    pub fn next_times_ms(&self) -> Vec<u64> {
        match &self.recurring {
            None => self.ticket.iter().map(|ticket| ticket.ms).collect(),
            Some(recurring) if recurring.is_paused => Vec::new(),
            Some(recurring) => recurring.recurrence.times_from(recurring.due_ms, NEXT_TIMES),
        }
    }
}

impl State {
    /// The number of scheduled entries; 0 if the stream does not exist.
    pub fn scheduled_count(&self, stream: &StreamName) -> u64 {
        self.keyspace.stream(stream).and_then(|stream| stream.schedule.as_ref()).map_or(0, |schedule| schedule.len())
    }

    /// At most `count` scheduled entries from the ticket `start` on.
    pub(crate) fn scheduled_within(
        &self,
        stream: &StreamName,
        start: EntryId,
        count: u32,
        budget: &mut Budget,
    ) -> ScheduledPage {
        let mut page = ScheduledPage { total: self.scheduled_count(stream), ..ScheduledPage::default() };
        let schedule = self.keyspace.stream(stream).and_then(|stream| stream.schedule.as_ref());
        for (ticket, fields) in schedule.iter().flat_map(|schedule| schedule.iter_from(start)) {
            if page.entries.len() == count as usize || !budget.admit(fields.packed_len() as u64) {
                page.next = Some(ticket);
                break;
            }
            page.entries.push((ticket, fields.clone()));
        }
        page
    }

    /// The ticks that the existing schedules of a stream have skipped because it was full, and to avoid an overlap. `None` if it has no
    /// named schedule.
    pub fn skipped_ticks(&self, stream: &StreamName) -> Option<(u64, u64)> {
        let schedule = self.keyspace.stream(stream)?.schedule.as_ref()?;
        (0 < self.named_schedule_count(stream)).then(|| schedule.skipped_ticks())
    }

    /// The few schedules of a stream that have skipped the most ticks in a row, except those that will append their next one.
    pub fn skipping_schedules(&self, name: &StreamName) -> Vec<SkippingSchedule> {
        let schedule = self.keyspace.stream(name).and_then(|stream| stream.schedule.as_ref());
        let examined = schedule.into_iter().flat_map(|schedule| schedule.skipping()).take(SKIPPING_MAX);
        let skipping = examined.filter_map(|(schedule_name, recurring, ticks)| {
            let (group_name, mut ids) = recurring.awaited()?;
            let (stream, group) = self.keyspace.find_group(name, group_name).ok()?;
            ids.any(|id| stream.is_known_unfinished(group, id) != Some(false)).then(|| SkippingSchedule {
                name: schedule_name.clone(),
                group: group_name.clone(),
                ticks,
            })
        });
        skipping.collect()
    }

    /// The number of named schedules; 0 if the stream does not exist.
    pub fn named_schedule_count(&self, stream: &StreamName) -> u64 {
        let schedule = self.keyspace.stream(stream).and_then(|stream| stream.schedule.as_ref());
        schedule.map_or(0, |schedule| schedule.named().len() as u64)
    }

    /// At most `count` named schedules from the name `start` on.
    pub(crate) fn schedules_within(
        &self,
        stream: &StreamName,
        start: &ScheduleName,
        count: u32,
        budget: &mut Budget,
    ) -> SchedulesPage {
        let mut page = SchedulesPage { total: self.named_schedule_count(stream), ..SchedulesPage::default() };
        let Some(schedule) = self.keyspace.stream(stream).and_then(|it| it.schedule.as_ref()) else { return page };
        for (name, named) in schedule.named().range(start.clone()..) {
            let (fields, ticket, recurring) = match named {
                Named::Once(ticket) => (schedule.get(*ticket), Some(*ticket), None),
                Named::Recurring(fields, recurring) => (Some(fields), None, Some(Recurring::clone(recurring))),
            };
            let Some(fields) = fields.cloned() else { continue };
            let is_full = page.schedules.len() == count.min(LISTED_SCHEDULES_MAX) as usize;
            if is_full || !budget.admit((name.as_bytes().len() + fields.packed_len()) as u64) {
                page.next = Some(name.clone());
                break;
            }
            page.schedules.push(ScheduleInfo { name: name.clone(), fields, ticket, recurring });
        }
        page
    }
}
