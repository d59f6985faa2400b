//! Declares, pauses, triggers and deletes the schedules of a stream by their names.

use minicbor::{Decode, Encode};

use super::append::NewId;
use super::common::apply::{Apply, Context, Stop};
use super::schedule::{RunScheduled, check_name};
use crate::encoding::digest::Summary;
use crate::state::State;
use crate::stream::append::FieldsFrom;
use crate::stream::recurring::{Recurring, TICK_FIELDS, tick_fields};
use crate::stream::schedule::{Named, Schedule};
use crate::types::change::Change;
use crate::types::cluster_limits::ClusterLimit;
use crate::types::entry::Fields;
use crate::types::entry_id::EntryId;
use crate::types::events::EventFlag;
use crate::types::names::{GroupName, ScheduleName, StreamName};
use crate::types::recurrence::Recurrence;
use crate::types::refusal::Refusal;

fn schedule_of<'a>(stream: &StreamName, context: &'a Context<'_>) -> Option<&'a Schedule> {
    context.state.keyspace.stream(stream)?.schedule.as_deref()
}

/// A copy of a recurring schedule, to change it.
fn find_recurring(
    stream: &StreamName,
    name: &ScheduleName,
    context: &Context<'_>,
) -> Result<(Fields, Recurring), Refusal> {
    let found = context.state.keyspace.find_stream(stream)?.schedule.as_ref().and_then(|it| it.recurring(name));
    let (fields, recurring) =
        found.ok_or_else(|| Refusal::invalid("name", "the stream has no such recurring schedule"))?;
    Ok((fields.clone(), recurring.clone()))
}

/// Lets a schedule continue with its next tick if it `is_outdated`, or if it has followed a clock that was far ahead.
fn restart_if(is_outdated: bool, recurring: &mut Recurring, context: &Context<'_>) {
    let now_ms = context.unix_ms();
    if context.state.rule_set().tracks_ticks && (is_outdated || recurring.is_ahead(now_ms)) {
        recurring.restart_at_present(now_ms);
    } else if is_outdated {
        recurring.restart(now_ms);
    }
}

/// The fields of a tick's entry, or the refusal of a schedule whose own fields leave no room for the others.
fn checked_tick_fields(own: &Fields, name: &ScheduleName, planned_ms: u64, missed: u64) -> Result<Fields, Refusal> {
    tick_fields(own, name, planned_ms, missed)
        .map_err(|error| Refusal::invalid("fields", format!("with the three fields of a tick: {error}")))
}

/// Creates or changes a recurring schedule (XSCHEDULE REPEAT). A change keeps the pause and the counters. It also keeps the next tick,
/// unless the times change or the clocks were far ahead.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct SetRecurring {
    /// A missing stream is created. Deleting the stream deletes its schedules.
    #[n(0)]
    pub stream: StreamName,
    /// Not empty, and not that of a scheduled entry.
    #[n(1)]
    pub name: ScheduleName,
    #[n(2)]
    pub recurrence: Recurrence,
    /// Each entry has these fields, followed by the [`TICK_FIELDS`](crate::TICK_FIELDS).
    #[n(3)]
    pub fields: Fields,
    /// See [`Recurring::no_overlap`]. The group must exist, or a misspelt name would have no effect.
    #[n(4)]
    pub no_overlap: Option<GroupName>,
    /// The node sets it from [`VERSION_0_8`](crate::levels::VERSION_0_8) on, with [`Command::declared_by`](crate::Command::declared_by).
    #[n(5)]
    pub declarer: Option<Declarer>,
}

/// The user who declares a recurring schedule. Ticks need no request, so the write rate must bound them in advance.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Declarer {
    #[n(0)]
    pub user: String,
    /// The bytes per second that all recurring schedules of the user may append. `None`: no limit.
    #[n(1)]
    pub max_write_rate: Option<u64>,
}

impl SetRecurring {
    /// Refuses a declaration that raises the rate of its user's schedules, if that is too high afterwards.
    fn check_rate(&self, new: &Named, context: &Context<'_>) -> Result<(), Refusal> {
        let Some(Declarer { user, max_write_rate: Some(max) }) = &self.declarer else { return Ok(()) };
        let own_rate = |named: &Named| named.rate(&self.name).filter(|(of, _)| of == user).map_or(0, |(_, rate)| rate);
        let old = schedule_of(&self.stream, context).and_then(|schedule| schedule.named().get(&self.name));
        let before = context.state.keyspace.tick_rate(user);
        let after = (before + own_rate(new)).saturating_sub(old.map_or(0, own_rate));
        if after <= before.max(*max) {
            return Ok(());
        }
        let problem = format!(
            "the recurring schedules of the user {user:?} would append {after} bytes per second, but its max-write-rate is {max}; \
             use longer intervals or smaller entries, or delete schedules"
        );
        Err(Refusal::invalid("schedule", problem))
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct RecurringSet {
    /// False if the schedule was like this already.
    #[n(0)]
    pub changed: bool,
    /// See [`Recurring::due_ms`]. `None`: it is paused.
    #[n(1)]
    pub due_ms: Option<u64>,
}

impl Apply for SetRecurring {
    type Reply = RecurringSet;

    fn keys(&self) -> Vec<&StreamName> {
        vec![&self.stream]
    }

    fn byte_len(&self) -> usize {
        self.fields.byte_len() + self.name.as_bytes().len() + self.recurrence.byte_len()
    }

    fn check(&self) -> Result<(), Refusal> {
        check_name(&self.name)?;
        self.recurrence.check()?;
        if let Some(name) = TICK_FIELDS.iter().find(|name| self.fields.iter().any(|(it, _)| it == name.as_bytes())) {
            return Err(Refusal::invalid("fields", format!("must not have {name}, which each tick adds")));
        }
        checked_tick_fields(&self.fields, &self.name, u64::MAX, u64::MAX).map(drop)
    }

    fn summarize(&self, reply: &RecurringSet, summary: &mut Summary) {
        summary.number(reply.due_ms.unwrap_or(0));
    }

    fn apply(&self, context: &mut Context<'_>) -> Result<RecurringSet, Stop> {
        if let Some(group) = &self.no_overlap {
            context.state.keyspace.find_group(&self.stream, group)?;
        }
        let (now_ms, schedule) = (context.unix_ms(), schedule_of(&self.stream, context));
        let (recurrence, no_overlap) = (self.recurrence.clone(), self.no_overlap.clone());
        let (mut recurring, changed) = match schedule.and_then(|schedule| schedule.named().get(&self.name)) {
            None => {
                let moved_ms = context.state.rule_set().tracks_ticks.then_some(now_ms);
                (Recurring { moved_ms, ..Recurring::new(recurrence, no_overlap, now_ms) }, true)
            }
            Some(Named::Once(_)) => {
                return Err(Refusal::invalid("name", "belongs to an entry that waits; delete that first").into());
            }
            Some(Named::Recurring(fields, old)) => {
                let mut new = Recurring { recurrence, no_overlap, ..Recurring::clone(old) };
                restart_if(new.recurrence != old.recurrence, &mut new, context);
                let changed = new != **old || *fields != self.fields;
                (new, changed)
            }
        };
        let reply = RecurringSet { changed, due_ms: if recurring.is_paused { None } else { Some(recurring.due_ms) } };
        // A schedule from an earlier version gets its user when a program declares it again.
        if !changed && (recurring.user.is_some() || self.declarer.is_none()) {
            return Ok(reply);
        }
        if let Some(declarer) = &self.declarer {
            recurring.user = Some(declarer.user.clone());
        }
        let named = Named::Recurring(self.fields.clone(), Box::new(recurring));
        if changed {
            self.check_rate(&named, context)?;
        }
        let (added, removed) = (named.size(&self.name), schedule.map_or(0, |it| it.size_of_named(&self.name)));
        schedule.map_or(Ok(()), |schedule| schedule.check_space(added, removed))?;
        let total_bytes = context.state.keyspace.scheduled_bytes() + added - removed;
        context.state.limits_in_log().check(ClusterLimit::Scheduled, total_bytes)?;
        let mut stream = context.state.keyspace.stream_or_create_with_defaults(&self.stream, None, None);
        stream.schedule_mut().set_named(&self.name, Some(named));
        stream.touch(context.index);
        Ok(reply)
    }
}

/// Pauses or resumes a recurring schedule (XSCHEDULE PAUSE, XSCHEDULE RESUME). The ticks during a pause are not made up or counted.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct PauseSchedule {
    #[n(0)]
    pub stream: StreamName,
    #[n(1)]
    pub name: ScheduleName,
    /// False resumes the schedule.
    #[n(2)]
    pub paused: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct SchedulePaused {
    /// False if the schedule was in this state already.
    #[n(0)]
    pub changed: bool,
}

impl Apply for PauseSchedule {
    type Reply = SchedulePaused;

    fn keys(&self) -> Vec<&StreamName> {
        vec![&self.stream]
    }

    fn byte_len(&self) -> usize {
        self.name.as_bytes().len()
    }

    fn apply(&self, context: &mut Context<'_>) -> Result<SchedulePaused, Stop> {
        let (fields, mut recurring) = find_recurring(&self.stream, &self.name, context)?;
        if recurring.is_paused == self.paused {
            return Ok(SchedulePaused { changed: false });
        }
        recurring.is_paused = self.paused;
        if !self.paused {
            restart_if(recurring.due_ms <= context.unix_ms(), &mut recurring, context);
        }
        let mut stream = context.state.keyspace.find_stream_mut(&self.stream)?;
        stream.schedule_mut().set_named(&self.name, Some(Named::Recurring(fields, Box::new(recurring))));
        stream.touch(context.index);
        Ok(SchedulePaused { changed: true })
    }
}

/// Appends the entry of a named schedule now (XSCHEDULE TRIGGER). For a recurring one that is an additional entry, whose planned time is
/// the present. Neither a pause nor an unfinished entry prevents it.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct TriggerSchedule {
    #[n(0)]
    pub stream: StreamName,
    #[n(1)]
    pub name: ScheduleName,
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct ScheduleTriggered {
    /// The id of the appended entry.
    #[n(0)]
    pub id: EntryId,
}

impl TriggerSchedule {
    /// The size of the name, and of the fields of a recurring schedule with that name.
    pub fn entry_bytes(&self, state: &State) -> usize {
        let found = state.keyspace.stream(&self.stream).and_then(|it| it.schedule.as_ref()?.recurring(&self.name));
        self.byte_len() + found.map_or(0, |(fields, _)| fields.byte_len())
    }
}

impl Apply for TriggerSchedule {
    type Reply = ScheduleTriggered;

    fn keys(&self) -> Vec<&StreamName> {
        vec![&self.stream]
    }

    fn byte_len(&self) -> usize {
        self.name.as_bytes().len()
    }

    fn summarize(&self, reply: &ScheduleTriggered, summary: &mut Summary) {
        summary.id(reply.id);
    }

    fn apply(&self, context: &mut Context<'_>) -> Result<ScheduleTriggered, Stop> {
        if let Some(Named::Once(ticket)) = schedule_of(&self.stream, context).and_then(|it| it.named().get(&self.name))
        {
            let run = RunScheduled { stream: self.stream.clone(), tickets: vec![*ticket] }.apply(context)?;
            return Ok(ScheduleTriggered { id: run.ids.first().copied().unwrap_or_default() });
        }
        let (now_ms, rules) = (context.unix_ms(), context.state.rule_set());
        let (own_fields, mut recurring) = find_recurring(&self.stream, &self.name, context)?;
        let fields = checked_tick_fields(&own_fields, &self.name, now_ms, 0)?;
        let mut stream = context.state.keyspace.find_stream_mut(&self.stream)?;
        stream.index_unfinished();
        // A transaction judges the capacity at its end.
        if context.full_streams.is_none()
            && let Some((limit, value)) = stream.full(context.blocks)?
        {
            return Err(Refusal::StreamFull { stream: self.stream.clone(), limit, value }.into());
        }
        let id = NewId::Auto.resolve(stream.entries.counters().last_id, now_ms)?;
        (rules.append)(&mut stream, id, &fields, FieldsFrom::State);
        recurring.note_triggered(now_ms, id);
        stream.schedule_mut().set_named(&self.name, Some(Named::Recurring(own_fields, Box::new(recurring))));
        stream.touch(context.index);
        context.changes.push(Change::Appended { stream: self.stream.clone(), entries: 1 });
        context.notify(EventFlag::Stream, "xadd", &self.stream);
        Ok(ScheduleTriggered { id })
    }
}

/// Deletes a recurring schedule, or the entry that waits with this name (XSCHEDULE DEL).
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct DeleteSchedule {
    #[n(0)]
    pub stream: StreamName,
    #[n(1)]
    pub name: ScheduleName,
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct ScheduleDeleted {
    #[n(0)]
    pub existed: bool,
}

impl Apply for DeleteSchedule {
    type Reply = ScheduleDeleted;

    fn keys(&self) -> Vec<&StreamName> {
        vec![&self.stream]
    }

    fn byte_len(&self) -> usize {
        self.name.as_bytes().len()
    }

    fn apply(&self, context: &mut Context<'_>) -> Result<ScheduleDeleted, Stop> {
        let existed = schedule_of(&self.stream, context).is_some_and(|it| it.named().contains_key(&self.name));
        if existed {
            let mut stream = context.state.keyspace.find_stream_mut(&self.stream)?;
            stream.schedule_mut().remove_named(&self.name);
            stream.touch(context.index);
        }
        Ok(ScheduleDeleted { existed })
    }
}
