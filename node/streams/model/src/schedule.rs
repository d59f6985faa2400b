//! Scheduled entries, which are an extension, and the command that fires timers.

use millstream_streams::limits::SCHEDULE_MS_MAX;
use millstream_streams::*;

use crate::budget::Budget;
use crate::outcome::{Step, too_large};
use crate::state::Model;

impl Model {
    /// XSCHEDULE ADD.
    pub(crate) fn schedule_entry(&mut self, index: u64, command: &ScheduleEntry) -> Step<EntryScheduled> {
        let due_ms = match command.due {
            Due::AfterMs(delay_ms) => self.unix_ms().saturating_add(delay_ms),
            Due::AtMs(due_ms) => due_ms,
        };
        if due_ms > self.unix_ms() + SCHEDULE_MS_MAX {
            return Err(too_large(SCHEDULE_MS_MAX).into());
        }
        let stream = self.streams.entry(command.stream.clone()).or_default();
        stream.tickets += 1;
        let ticket = EntryId::new(due_ms, stream.tickets);
        stream.scheduled.push((ticket, command.fields.clone()));
        stream.scheduled.sort_by_key(|(ticket, _)| *ticket);
        stream.last_change_index = index;
        Ok(EntryScheduled { ticket })
    }

    /// XSCHEDULE CANCEL.
    pub(crate) fn cancel_scheduled(&mut self, index: u64, command: &CancelScheduled) -> ScheduledCancelled {
        let Some(stream) = self.streams.get_mut(&command.stream) else { return ScheduledCancelled { cancelled: 0 } };
        let cancelled = stream.scheduled.extract_if(.., |(ticket, _)| command.tickets.contains(ticket)).count() as u64;
        if cancelled > 0 {
            self.corners.reach("schedule: cancelled");
            stream.last_change_index = index;
        }
        ScheduledCancelled { cancelled }
    }

    /// XSCHEDULE LIST.
    pub(crate) fn list_scheduled(
        &self,
        stream: &StreamName,
        start: EntryId,
        count: u32,
        budget: &mut Budget<'_>,
    ) -> ScheduledPage {
        let all = self.streams.get(stream).map_or(&[][..], |stream| &stream.scheduled);
        let mut entries: Vec<_> = all.iter().filter(|(ticket, _)| *ticket >= start).cloned().collect();
        let fit =
            entries.iter().take(count as usize).take_while(|(_, it)| budget.admit(it.packed_len() as u64)).count();
        let next = entries.drain(fit..).next().map(|(ticket, _)| ticket);
        ScheduledPage { entries, next, total: all.len() as u64 }
    }

    /// No command gives a key an expiry, so the timer of a key only enforces retention. [`Cluster`](crate::Cluster) closes the
    /// sessions.
    pub(crate) fn fire_timers(&mut self, index: u64, FireTimers { timers }: &FireTimers) -> Step<TimersFired> {
        let (mut retention, mut fired) = (RetentionEnforced { trimmed: 0, expired: 0 }, DeliveriesFired::default());
        for timer in timers {
            match timer {
                Timer::Key(key) => {
                    let streams = vec![key.clone()];
                    let enforced = self.enforce_retention(index, &EnforceRetention { streams })?;
                    retention.trimmed += enforced.trimmed;
                    retention.expired += enforced.expired;
                }
                Timer::Values | Timer::Sessions => {}
                Timer::Retries { stream, group } => self.fire_retries(index, stream, group, &mut fired),
                Timer::DeadLetters { stream, group } => self.fire_dead_letters(index, stream, group, &mut fired),
                Timer::Schedule(stream) => self.fire_schedule(index, stream, &mut fired),
            }
        }
        let deliveries = (fired != DeliveriesFired::default()).then_some(fired);
        Ok(TimersFired { retention, keys: 0, sessions: 0, deliveries })
    }

    fn fire_schedule(&mut self, index: u64, name: &StreamName, fired: &mut DeliveriesFired) {
        while let Some((ticket, fields)) = self.streams.get(name).and_then(|stream| stream.scheduled.first()).cloned()
            && ticket.ms <= self.unix_ms()
            && self.append_by_timer(index, name, fields)
        {
            self.corners.reach("schedule: appended");
            self.streams.get_mut(name).unwrap().scheduled.remove(0);
            fired.scheduled += 1;
        }
    }

    /// Returns false if the stream has used its last id.
    pub(crate) fn append_by_timer(&mut self, index: u64, stream: &StreamName, fields: Fields) -> bool {
        let (stream, id) = (stream.clone(), NewId::Auto);
        let append = Append { stream, id, fields, no_create: false, trim: None, idempotency: None, defaults: None };
        let is_appended = self.append(index, &append, None).is_ok();
        self.corners.reach_if(!is_appended, "timers: the stream has used its last id");
        is_appended
    }
}
