//! Scheduled entries, which are an extension, and the command that fires timers.

use millstream_streams::limits::SCHEDULE_MS_MAX;
use millstream_streams::*;

use crate::budget::Budget;
use crate::idempotency::{expire, is_expired, key_of};
use crate::outcome::{Step, invalid, too_large};
use crate::state::{Key, Model};

impl Model {
    /// XSCHEDULE ADD.
    pub(crate) fn schedule_entry(&mut self, index: u64, command: &ScheduleEntry) -> Step<EntryScheduled> {
        let mut due_ms = match command.due {
            Due::AfterMs(delay_ms) => self.unix_ms().saturating_add(delay_ms),
            Due::AtMs(due_ms) if command.idempotency.is_some() => due_ms.max(self.unix_ms()),
            Due::AtMs(due_ms) => due_ms,
        };
        if due_ms > self.unix_ms() + SCHEDULE_MS_MAX {
            return Err(too_large(SCHEDULE_MS_MAX).into());
        }
        let now_ms = self.unix_ms();
        let stream = self.streams.entry(command.stream.clone()).or_default();
        let keyed =
            command.idempotency.as_ref().map(|it| (&it.producer, Key::Scheduled(key_of(it, &command.fields).into())));
        let found = keyed.as_ref().and_then(|(producer, key)| stream.producers.find(producer, key));
        if let Some(ticket) = found.filter(|ticket| !is_expired(stream, *ticket, now_ms)) {
            self.corners.reach("schedule: a duplicate");
            stream.producers.duplicates += 1;
            stream.last_change_index = index;
            return Ok(EntryScheduled { ticket, duplicate: true });
        }
        if command.debounce.as_ref().is_some_and(|it| stream.recurring.contains_key(&it.name)) {
            return Err(invalid().into());
        }
        if !self.ignores_capacity {
            stream.refusal(&command.stream).map_or(Ok(()), Err)?;
        }
        stream.last_change_index = index;
        stream.tickets += 1;
        if let Some(Debounce { name, keeps_due }) = &command.debounce {
            if let Some(replaced) = stream.ticket_of(name) {
                self.corners.reach("schedule: replaced by its name");
                stream.scheduled.retain(|(ticket, _)| *ticket != replaced);
                if *keeps_due {
                    due_ms = if keyed.is_some() { replaced.ms.max(now_ms) } else { replaced.ms };
                }
            }
            stream.names.insert(name.clone(), EntryId::new(due_ms, stream.tickets));
        }
        let ticket = EntryId::new(due_ms, stream.tickets);
        stream.scheduled.push((ticket, command.fields.clone()));
        stream.scheduled.sort_by_key(|(ticket, _)| *ticket);
        if let Some((producer, key)) = keyed {
            expire(stream, now_ms);
            stream.producers.add(producer, key, ticket, stream.config.idempotency_keys_max, &mut self.corners);
        }
        Ok(EntryScheduled { ticket, duplicate: false })
    }

    /// XSCHEDULE RUN.
    pub(crate) fn run_scheduled(&mut self, index: u64, command: &RunScheduled) -> Step<ScheduledRun> {
        let mut after = self.clone();
        let mut ids = Vec::new();
        for ticket in &command.tickets {
            let scheduled = after.streams.get_mut(&command.stream).map(|stream| &mut stream.scheduled);
            let Some((_, fields)) = scheduled.and_then(|all| all.extract_if(.., |(it, _)| it == ticket).next()) else {
                continue;
            };
            after.corners.reach("schedule: appended early");
            ids.push(after.append_plainly(index, &command.stream, fields)?.id);
        }
        *self = after;
        Ok(ScheduledRun { ids })
    }

    pub(crate) fn append_plainly(&mut self, index: u64, stream: &StreamName, fields: Fields) -> Step<Appended> {
        let stream = stream.clone();
        let append = Append {
            stream,
            id: NewId::Auto,
            fields,
            no_create: false,
            trim: None,
            idempotency: None,
            defaults: None,
            if_key_last_id: None,
        };
        self.append_unchecked(index, &append, None)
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
    pub(crate) fn fire_timers(
        &mut self,
        index: u64,
        FireTimers { timers, cron_ticks }: &FireTimers,
    ) -> Step<TimersFired> {
        let (mut retention, mut fired) = (RetentionEnforced { trimmed: 0, expired: 0 }, DeliveriesFired::default());
        for timer in timers {
            match timer {
                Timer::Key(key) => {
                    let streams = vec![key.clone()];
                    let enforced = self.enforce_retention(index, &EnforceRetention { streams })?;
                    retention.trimmed += enforced.trimmed;
                    retention.expired += enforced.expired;
                }
                Timer::Values | Timer::Sessions | Timer::Quotas => {}
                Timer::Retries { stream, group } => self.fire_retries(index, stream, group, &mut fired),
                Timer::DeadLetters { stream, group } => self.fire_dead_letters(index, stream, group, &mut fired),
                Timer::KeyIndex(stream) => self.fire_key_index(stream),
                Timer::Cleaning(stream) => self.fire_cleaning(index, stream),
                Timer::Tombstones(stream) => self.fire_tombstones(index, stream),
                Timer::Schedule(stream) => {
                    self.fire_schedule(index, stream, &mut fired);
                    self.fire_recurring(index, stream, cron_ticks.as_deref().unwrap_or_default(), &mut fired);
                }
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
        let is_appended = self.append_plainly(index, stream, fields).is_ok();
        self.corners.reach_if(!is_appended, "timers: the stream has used its last id");
        is_appended
    }
}
