//! Schedules with a name, which are an extension.

use millstream_streams::limits::SET_BACK_WAIT_MS_MAX;
use millstream_streams::*;

use crate::budget::Budget;
use crate::outcome::{Step, invalid};
use crate::state::{Model, Stream};

impl Stream {
    /// The ticket of the entry that waits with this name.
    pub(crate) fn ticket_of(&self, name: &ScheduleName) -> Option<EntryId> {
        self.names.get(name).copied().filter(|ticket| self.scheduled.iter().any(|(it, _)| it == ticket))
    }

    fn is_unfinished(&self, group: &GroupName, id: EntryId) -> bool {
        let Some(group) = self.groups.get(group) else { return false };
        let is_new = |entry: &Entry| if group.last_id < id { !group.was_read(entry) } else { group.will_read(entry) };
        let is_unread = |entry: &Entry| is_new(entry) || group.is_unread(entry);
        group.find(id).is_some() || self.entry(id).is_some_and(is_unread)
    }
}

fn is_ahead(ms: Option<u64>, now_ms: u64) -> bool {
    Some(now_ms + SET_BACK_WAIT_MS_MAX) < ms
}

fn has_wrong_times(recurring: &Recurring, now_ms: u64) -> bool {
    is_ahead(recurring.moved_ms.max(recurring.last.map(|last| last.planned_ms)), now_ms)
}

/// Lets a schedule continue after this time, and after its last entry unless a wrong clock has planned that.
fn restart(recurring: &mut Recurring, now_ms: u64) {
    if let Some(last) = recurring.last.as_mut().filter(|last| is_ahead(Some(last.planned_ms), now_ms)) {
        last.planned_ms = now_ms;
    }
    recurring.moved_ms = Some(now_ms);
    let after_ms = recurring.last.map_or(now_ms, |last| now_ms.max(last.planned_ms));
    let step_ms = if let Recurrence::EveryMs(interval_ms) = recurring.recurrence { interval_ms } else { 1_000 };
    (recurring.due_ms, recurring.outstanding) = ((after_ms / step_ms + 1) * step_ms, 0);
}

fn fields_of_tick(own: &Fields, name: &ScheduleName, planned_ms: u64, missed: u64) -> Fields {
    let values = [name.as_bytes().to_vec(), planned_ms.to_string().into_bytes(), missed.to_string().into_bytes()];
    let added = TICK_FIELDS.iter().zip(&values).map(|(name, value)| (name.as_bytes(), &value[..]));
    Fields::from_pairs(own.iter().chain(added).collect::<Vec<_>>()).unwrap()
}

impl Model {
    fn recurring_mut(&mut self, stream: &StreamName, name: &ScheduleName) -> Step<&mut (Fields, Recurring)> {
        self.stream(stream)?;
        Ok(self.streams.get_mut(stream).unwrap().recurring.get_mut(name).ok_or_else(invalid)?)
    }

    /// XSCHEDULE REPEAT.
    pub(crate) fn set_recurring(&mut self, index: u64, command: &SetRecurring) -> Step<RecurringSet> {
        let SetRecurring { stream, name, recurrence, fields, no_overlap, declarer } = command.clone();
        if let Some(group) = &no_overlap {
            self.group(&stream, group)?;
        }
        let now_ms = self.unix_ms();
        let stream = self.streams.entry(stream).or_default();
        if stream.ticket_of(&name).is_some() {
            return Err(invalid().into());
        }
        let old = stream.recurring.get(&name).cloned();
        let counters = TickCounters::default();
        let mut new = Recurring {
            recurrence,
            no_overlap,
            due_ms: 0,
            is_paused: false,
            outstanding: 0,
            last: None,
            counters,
            before_triggers: None,
            user: None,
            moved_ms: None,
            skipped_in_a_row: None,
        };
        if let Some((_, old)) = &old {
            new = Recurring { recurrence: new.recurrence, no_overlap: new.no_overlap, ..old.clone() };
        }
        if old.as_ref().is_none_or(|(_, old)| old.recurrence != new.recurrence || has_wrong_times(old, now_ms)) {
            restart(&mut new, now_ms);
        }
        let due_ms = (!new.is_paused).then_some(new.due_ms);
        let changed = old != Some((fields.clone(), new.clone()));
        self.corners.reach_if(!changed, "recurring: declared again");
        // The model has no sizes, so a log must reach no write rate.
        if changed || new.user.is_none() && declarer.is_some() {
            new.user = declarer.map(|declarer| declarer.user).or(new.user);
            stream.recurring.insert(name, (fields, new));
            stream.last_change_index = index;
        }
        Ok(RecurringSet { changed, due_ms })
    }

    /// XSCHEDULE PAUSE and XSCHEDULE RESUME.
    pub(crate) fn pause_schedule(&mut self, index: u64, command: &PauseSchedule) -> Step<SchedulePaused> {
        let now_ms = self.unix_ms();
        let (_, recurring) = self.recurring_mut(&command.stream, &command.name)?;
        let changed = std::mem::replace(&mut recurring.is_paused, command.paused) != command.paused;
        if changed && !command.paused && (recurring.due_ms <= now_ms || has_wrong_times(recurring, now_ms)) {
            restart(recurring, now_ms);
        }
        if changed {
            self.touch(&command.stream, index);
        }
        Ok(SchedulePaused { changed })
    }

    /// XSCHEDULE TRIGGER.
    pub(crate) fn trigger_schedule(&mut self, index: u64, command: &TriggerSchedule) -> Step<ScheduleTriggered> {
        let TriggerSchedule { stream, name } = command;
        if let Some(ticket) = self.stream(stream)?.ticket_of(name) {
            let run = self.run_scheduled(index, &RunScheduled { stream: stream.clone(), tickets: vec![ticket] })?;
            return Ok(ScheduleTriggered { id: run.ids[0] });
        }
        let planned_ms = self.unix_ms();
        let fields = fields_of_tick(&self.recurring_mut(stream, name)?.0, name, planned_ms, 0);
        if !self.ignores_capacity {
            self.streams[stream].refusal(stream).map_or(Ok(()), Err)?;
        }
        let id = self.append_plainly(index, stream, fields)?.id;
        let (_, recurring) = self.recurring_mut(stream, name)?;
        let planned_ms = planned_ms.max(recurring.last.map_or(0, |last| last.planned_ms));
        let earlier = recurring.before_triggers.or(recurring.last.map(|last| last.id));
        recurring.before_triggers = if recurring.no_overlap.is_some() { earlier } else { None };
        recurring.last = Some(LastTick { planned_ms, id });
        recurring.counters.appended += 1;
        Ok(ScheduleTriggered { id })
    }

    /// XSCHEDULE DEL.
    pub(crate) fn delete_schedule(&mut self, index: u64, command: &DeleteSchedule) -> ScheduleDeleted {
        let Some(stream) = self.streams.get_mut(&command.stream) else { return ScheduleDeleted { existed: false } };
        let ticket = stream.ticket_of(&command.name);
        stream.scheduled.retain(|(it, _)| Some(*it) != ticket);
        let existed = stream.recurring.remove(&command.name).is_some() || ticket.is_some();
        if existed {
            stream.last_change_index = index;
        }
        ScheduleDeleted { existed }
    }

    /// XSCHEDULE NAMES.
    pub(crate) fn list_schedules(
        &self,
        stream: &StreamName,
        start: &ScheduleName,
        count: u32,
        budget: &mut Budget<'_>,
    ) -> SchedulesPage {
        let Some(stream) = self.streams.get(stream) else { return SchedulesPage::default() };
        let mut schedules = Vec::new();
        for (name, (fields, recurring)) in stream.recurring.clone() {
            schedules.push(ScheduleInfo { name, fields, ticket: None, recurring: Some(recurring) });
        }
        for (name, ticket) in stream.names.clone() {
            if let Some((_, fields)) = stream.scheduled.iter().find(|(it, _)| *it == ticket).cloned() {
                schedules.push(ScheduleInfo { name, fields, ticket: Some(ticket), recurring: None });
            }
        }
        let total = schedules.len() as u64;
        schedules.retain(|it| *start <= it.name);
        schedules.sort_by_key(|it| it.name.clone());
        let fits = |it: &&ScheduleInfo| budget.admit((it.name.as_bytes().len() + it.fields.packed_len()) as u64);
        let fit = schedules.iter().take(count as usize).take_while(fits).count();
        let next = schedules.drain(fit..).next().map(|it| it.name);
        SchedulesPage { schedules, next, total }
    }

    pub(crate) fn fire_recurring(
        &mut self,
        index: u64,
        stream: &StreamName,
        computed: &[CronTicks],
        fired: &mut DeliveriesFired,
    ) {
        let now_ms = self.unix_ms();
        if let Some(found) = self.streams.get_mut(stream) {
            for (_, recurring) in found.recurring.values_mut() {
                if !recurring.is_paused && is_ahead(recurring.moved_ms, now_ms) {
                    restart(recurring, now_ms);
                    found.last_change_index = index;
                    *fired.recurring.get_or_insert(0) += 1;
                }
            }
        }
        let mut due: Vec<_> = self.streams.get(stream).into_iter().flat_map(|it| it.recurring.clone()).collect();
        due.retain(|(_, (_, it))| !it.is_paused && it.due_ms <= now_ms);
        due.sort_by_key(|(_, (_, it))| it.due_ms);
        for (name, (fields, mut recurring)) in due {
            let ticks = match &recurring.recurrence {
                Recurrence::EveryMs(interval_ms) => {
                    let planned_ms = now_ms / interval_ms * interval_ms;
                    let count = now_ms / interval_ms - recurring.due_ms / interval_ms + 1;
                    Ticks { count, planned_ms: Some(planned_ms), next_ms: planned_ms + interval_ms }
                }
                Recurrence::Cron(cron) => {
                    let found = computed.iter().find(|it| it.cron == *cron && it.due_ms == recurring.due_ms);
                    self.corners.reach_if(found.is_none(), "recurring: the leader had not computed the ticks");
                    let Some(found) = found else { continue };
                    found.ticks
                }
            };
            (recurring.due_ms, recurring.moved_ms) = (ticks.next_ms, Some(now_ms));
            recurring.outstanding += ticks.count;
            if let Some(planned_ms) = ticks.planned_ms {
                let missed = std::mem::take(&mut recurring.outstanding) - 1;
                self.corners.reach_if(0 < missed, "recurring: ticks were missed");
                recurring.counters.missed += missed;
                let previous = [recurring.before_triggers, recurring.last.map(|last| last.id)];
                let overlaps = |group: &GroupName| {
                    previous.iter().flatten().any(|id| self.streams[stream].is_unfinished(group, *id))
                };
                if recurring.no_overlap.as_ref().is_some_and(overlaps) {
                    self.corners.reach("recurring: a tick would have overlapped");
                    recurring.counters.skipped_overlap += 1;
                    *recurring.skipped_in_a_row.get_or_insert(0) += 1;
                } else if self.streams[stream].refusal(stream).is_some() {
                    self.corners.reach("recurring: a tick waited for room");
                    continue;
                } else if self.append_by_timer(index, stream, fields_of_tick(&fields, &name, planned_ms, missed)) {
                    self.corners.reach("recurring: a tick was appended");
                    let planned_ms = planned_ms.max(recurring.last.map_or(0, |last| last.planned_ms));
                    recurring.last = Some(LastTick { planned_ms, id: self.streams[stream].last_id });
                    (recurring.before_triggers, recurring.skipped_in_a_row) = (None, None);
                    recurring.counters.appended += 1;
                } else {
                    return;
                }
            }
            self.streams.get_mut(stream).unwrap().recurring.insert(name, (fields, recurring));
            self.touch(stream, index);
            *fired.recurring.get_or_insert(0) += 1;
        }
    }
}
