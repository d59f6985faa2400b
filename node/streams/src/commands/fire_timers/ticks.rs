//! The part of [`FireTimers`] for recurring schedules.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use super::FireTimers;
use super::deliveries::{Firing, retry_later};
use crate::commands::common::apply::Context;
use crate::encoding::block::BlockError;
use crate::limits::{APPEND_RETRY_MS, BLOCK_BYTES, CRON_RETRY_MS, CRON_STEPS_MAX, FIRED_ENTRIES_MAX, TICK_RETRY_MS};
use crate::state::State;
use crate::stream::recurring::{Recurring, tick_fields};
use crate::stream::schedule::Named;
use crate::timers::Timer;
use crate::types::entry::Fields;
use crate::types::names::{ScheduleName, StreamName};
use crate::types::recurrence::{CronTicks, Recurrence, Ticks};

impl State {
    /// The command for timers that are due at `now_ms` of the state's clock, with the ticks of their cron expressions. The leader calls
    /// it. Its work is limited, so it may leave out later timers of schedules.
    pub fn plan_timers(&self, mut timers: Vec<Timer>, now_ms: u64) -> FireTimers {
        let unix_ms = self.time_offset().to_unix(now_ms);
        let (mut steps_left, mut schedules_left) = (CRON_STEPS_MAX, FIRED_ENTRIES_MAX);
        let mut computed = BTreeMap::new();
        timers.retain(|timer| {
            let Timer::Schedule(stream) = timer else { return true };
            let has_work_left = 0 < steps_left && 0 < schedules_left;
            let schedule = self.keyspace.stream(stream).and_then(|stream| stream.schedule.as_ref());
            for (_, recurring) in schedule.into_iter().flat_map(|schedule| schedule.due_at(unix_ms)) {
                if steps_left == 0 || schedules_left == 0 {
                    break;
                }
                schedules_left -= 1;
                if let Recurrence::Cron(cron) = &recurring.recurrence
                    && let Entry::Vacant(entry) = computed.entry((recurring.due_ms, cron))
                {
                    let ticks = entry.insert(cron.ticks(recurring.due_ms, unix_ms, steps_left));
                    steps_left = steps_left.saturating_sub(1 + ticks.map_or(0, |ticks| ticks.count));
                }
            }
            has_work_left
        });
        let known = computed
            .into_iter()
            .filter_map(|((due_ms, cron), ticks)| Some(CronTicks { due_ms, cron: cron.clone(), ticks: ticks? }));
        FireTimers { timers, cron_ticks: Some(known.collect::<Vec<_>>()).filter(|known| !known.is_empty()) }
    }
}

/// What has become of the ticks of a schedule. It stays due unless they are done.
enum Fired {
    Done,
    /// The stream is full, and the first of them has been due since this time in milliseconds since the Unix epoch.
    WaitsForRoom(u64),
    /// The stream has used its last id.
    LacksId,
}

impl Firing {
    /// Moves the recurring schedules of a stream that are due on to their next ticks, and appends their entries.
    pub(super) fn fire_recurring(
        &mut self,
        timer: &Timer,
        stream: &StreamName,
        computed: &[CronTicks],
        context: &mut Context<'_>,
    ) -> Result<(), BlockError> {
        self.restart_ahead(stream, context);
        let Some(schedule) = context.state.keyspace.stream(stream).and_then(|it| it.schedule.as_ref()) else {
            return Ok(());
        };
        let now_ms = context.unix_ms();
        let due = || schedule.due_at(if crate::mutant!(TickFiresTwice) { u64::MAX } else { now_ms });
        let known = due().take(self.entries_left() as usize).filter_map(|(name, recurring)| {
            Some((name.clone(), recurring.recurrence.ticks(recurring.due_ms, now_ms, computed)?))
        });
        let known: Vec<_> = known.collect();
        // The leader does not know a time zone that a newer one has accepted. Its timer must not fire without a pause.
        if known.is_empty() && self.fired == Default::default() && schedule.due_at(now_ms).next().is_some() {
            let until_ms = context.now_ms.saturating_add(CRON_RETRY_MS);
            context.state.keyspace.postpone(stream, timer, &mut context.state.timers, until_ms);
        }
        let mut waits_since_ms = None;
        for (name, ticks) in known {
            if !self.may_append() {
                break;
            }
            match self.fire_ticks(stream, &name, ticks, context)? {
                Fired::Done => {}
                Fired::WaitsForRoom(due_ms) => _ = waits_since_ms.get_or_insert(due_ms),
                Fired::LacksId => {
                    retry_later(stream, timer, context);
                    return Ok(());
                }
            }
        }
        if let Some(since_ms) = waits_since_ms {
            wait_for_room(stream, timer, since_ms, context);
        }
        Ok(())
    }

    /// Lets the schedules that have followed a wrong clock continue from the present.
    fn restart_ahead(&mut self, stream: &StreamName, context: &mut Context<'_>) {
        let now_ms = context.unix_ms();
        while 0 < self.entries_left()
            && let Some(schedule) = context.state.keyspace.stream(stream).and_then(|it| it.schedule.as_ref())
            && let Some(name) = schedule.first_ahead(now_ms).cloned()
            && let Some((fields, recurring)) = schedule.recurring(&name)
        {
            let (fields, mut recurring) = (fields.clone(), recurring.clone());
            recurring.restart_at_present(now_ms);
            self.store(stream, &name, fields, recurring, context);
        }
    }

    fn store(
        &mut self,
        stream: &StreamName,
        name: &ScheduleName,
        fields: Fields,
        recurring: Recurring,
        context: &mut Context<'_>,
    ) {
        if let Some(mut found) = context.state.keyspace.stream_mut(stream) {
            found.schedule_mut().set_named(name, Some(Named::Recurring(fields, Box::new(recurring))));
            found.touch(context.index);
        }
        *self.fired.recurring.get_or_insert(0) += 1;
    }

    fn fire_ticks(
        &mut self,
        stream: &StreamName,
        name: &ScheduleName,
        ticks: Ticks,
        context: &mut Context<'_>,
    ) -> Result<Fired, BlockError> {
        let found = context.state.keyspace.stream(stream).and_then(|it| it.schedule.as_ref()?.recurring(name));
        let Some((own_fields, mut recurring)) = found.map(|(fields, it)| (fields.clone(), it.clone())) else {
            return Ok(Fired::Done);
        };
        let rules = context.state.rule_set();
        let due_ms = std::mem::replace(&mut recurring.due_ms, ticks.next_ms);
        recurring.moved_ms = rules.tracks_ticks.then_some(context.unix_ms());
        recurring.outstanding += ticks.count;
        if let Some(planned_ms) = ticks.planned_ms {
            let missed = std::mem::take(&mut recurring.outstanding).saturating_sub(1);
            recurring.counters.missed += missed;
            if self.overlaps(stream, &recurring, context)? {
                recurring.counters.skipped_overlap += 1;
                recurring.skipped_in_a_row = rules.tracks_ticks.then_some(recurring.skipped_in_a_row.unwrap_or(0) + 1);
            } else if is_full(stream, context)? {
                if !(rules.skip_tick_when_full)(&mut recurring.counters) {
                    return Ok(Fired::WaitsForRoom(due_ms));
                }
            } else {
                let fields = tick_fields(&own_fields, name, planned_ms, missed).ok();
                let Some(id) = fields.and_then(|fields| self.append(stream, &fields, None, context)) else {
                    return Ok(Fired::LacksId);
                };
                recurring.note_appended(planned_ms, id);
                recurring.skipped_in_a_row = None;
            }
        }
        self.store(stream, name, own_fields, recurring, context);
        Ok(Fired::Done)
    }

    /// Returns true if the schedule names a group that has not finished its last entry, or the one before the triggers.
    fn overlaps(
        &mut self,
        stream: &StreamName,
        recurring: &Recurring,
        context: &Context<'_>,
    ) -> Result<bool, BlockError> {
        let Some((group, ids)) = recurring.awaited() else { return Ok(false) };
        let Ok((stream, group)) = context.state.keyspace.find_group(stream, group) else { return Ok(false) };
        for id in ids {
            let is_unfinished = match stream.is_known_unfinished(group, id) {
                Some(is_unfinished) => is_unfinished,
                None => {
                    self.appended_bytes += BLOCK_BYTES as u64;
                    stream.is_unread(group, id, context.blocks)?
                }
            };
            if is_unfinished {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

/// Delays the timer of a full stream until something else is due. A change of the stream ends the delay. Other keys can make room in a
/// quota, so the timer also fires again after as long as the tick has waited.
fn wait_for_room(stream: &StreamName, timer: &Timer, since_ms: u64, context: &mut Context<'_>) {
    let now_ms = context.unix_ms();
    let pause_ms = now_ms.saturating_sub(since_ms).clamp(TICK_RETRY_MS, APPEND_RETRY_MS);
    let next_ms = context.state.keyspace.stream(stream).and_then(|it| it.schedule.as_ref()?.next_due_ms(now_ms));
    let until_ms = context.now_ms.saturating_add(next_ms.map_or(pause_ms, |next_ms| pause_ms.min(next_ms - now_ms)));
    context.state.keyspace.postpone(stream, timer, &mut context.state.timers, until_ms);
}

fn is_full(stream: &StreamName, context: &mut Context<'_>) -> Result<bool, BlockError> {
    if context.state.full_quota(stream).is_some() {
        return Ok(true);
    }
    let Some(mut stream) = context.state.keyspace.stream_mut(stream) else { return Ok(false) };
    stream.index_unfinished();
    Ok(stream.full(context.blocks)?.is_some())
}
