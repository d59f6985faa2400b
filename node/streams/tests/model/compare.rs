//! Compares everything that can be read of the state machine with the model.

use std::collections::{BTreeMap, BTreeSet};

use millstream_streams::*;

use super::run::sum;
use crate::support::Store;
use millstream_streams_model::{Corners, Model, Wait, expire, retain};

fn same<T: PartialEq + std::fmt::Debug>(what: &str, model: &T, core: &T) -> Result<(), String> {
    if model == core { Ok(()) } else { Err(format!("{what}:\n  model: {model:?}\n  core:  {core:?}")) }
}

/// Compares everything that is returned besides the outcome, which the model has checked.
pub(crate) fn applied(model: &Model, applied: &Applied) -> Result<(), String> {
    same("repeated", &false, &applied.repeated)?;
    if applied.outcome.is_err() {
        same("changes after a refusal", &Vec::new(), &applied.changes)?;
    } else if model.changes != applied.changes {
        same("changes", &sum(&model.changes), &sum(&applied.changes))?;
    }

    if applied.outcome.is_err() {
        return same("payloads after a refusal", &Vec::new(), &applied.entries);
    }
    same("payloads", &model.payloads, &applied.entries)
}

/// A stream, a group with a policy, and a consumer.
pub(crate) type Reader = (StreamName, GroupName, ConsumerName);

/// The consumers of groups with a policy for which a read of new entries would change something.
pub(crate) fn readers_with_work(model: &Model) -> Vec<Reader> {
    let mut readers = Vec::new();
    for (stream_name, stream) in &model.streams {
        for (name, group) in stream.groups.iter().filter(|(_, group)| group.policy.is_some() || group.has_unread()) {
            if group.has_backlog(stream) {
                let consumers = group.consumers.keys().filter(|consumer| group.capacity(consumer) > 0);
                readers.extend(consumers.map(|consumer| (stream_name.clone(), name.clone(), consumer.clone())));
            }
        }
    }
    readers
}

/// A command that gives a reader work must have an event that wakes it.
pub(crate) fn readers_are_woken(before: &[Reader], model: &Model, applied: &Applied) -> Result<(), String> {
    // A new consumer has no call that waits, and only a group with a policy reports each change.
    let has_policy = |(stream, group, _): &Reader| model.streams[stream].groups[group].policy.is_some();
    for reader in readers_with_work(model).iter().filter(|reader| !before.contains(reader) && has_policy(reader)) {
        let wakes = |change: &Change| match change {
            Change::Appended { stream, .. } => *stream == reader.0,
            Change::Available { stream, group, .. } => (stream, group) == (&reader.0, &reader.1),
            _ => false,
        };
        if !applied.changes.iter().any(wakes) {
            return Err(format!("{reader:?} has work, but is not woken by {:?}", applied.changes));
        }
    }
    Ok(())
}

/// Each lease, backoff, dead letter and scheduled entry has a timer that fires in time, and there are no other such timers.
fn delivery_timers(model: &Model, core: &State) -> Result<(), String> {
    let mut expected = BTreeMap::new();
    for (name, stream) in &model.streams {
        let latest_ms = model.clock_ms.saturating_add_signed(model.offset_ms) + limits::SET_BACK_WAIT_MS_MAX;
        let running = stream.recurring.values().filter(|(_, it)| !it.is_paused);
        let recurring = running.map(|(_, it)| if Some(latest_ms) < it.moved_ms { 0 } else { it.due_ms });
        let due_ms = stream.scheduled.iter().map(|(ticket, _)| ticket.ms).chain(recurring).min();
        let due_ms = due_ms.map(|unix_ms| unix_ms.saturating_sub_signed(model.offset_ms));
        expected.extend(due_ms.map(|due_ms| (Timer::Schedule(name.clone()), due_ms)));
        // The model does not know when a sweep is due.
        let may_sweep = stream.key_field.is_some() && core.timers().any(|(_, it)| *it == Timer::KeyIndex(name.clone()));
        if stream.is_indexing || may_sweep {
            expected.insert(Timer::KeyIndex(name.clone()), 0);
        }
        for (group_name, group) in &stream.groups {
            let first_ms = group.pending.iter().filter_map(|pending| group.deadline_ms(pending));
            let first_ms = first_ms.chain(group.flow.deadlines_ms()).min();
            expected
                .extend(first_ms.map(|ms| (Timer::Retries { stream: name.clone(), group: group_name.clone() }, ms)));
            let has_target = group.policy.as_ref().is_some_and(|policy| policy.dead_letter_stream.is_some());
            if has_target && !group.waiting_for(Wait::DeadLetter).is_empty() {
                expected.insert(Timer::DeadLetters { stream: name.clone(), group: group_name.clone() }, 0);
            }
        }
    }
    cleaner_timers(model, core)?;
    let is_other = |timer: &Timer| matches!(timer, Timer::Key(_) | Timer::Cleaning(_) | Timer::Tombstones(_));
    for (at_ms, timer) in core.timers().filter(|(_, timer)| !is_other(timer)) {
        let deadline_ms = expected.remove(timer).ok_or_else(|| format!("{timer:?} at {at_ms} has nothing to do"))?;
        let causes = [
            "timers: the stream has used its last id",
            "recurring: the leader had not computed the ticks",
            "recurring: a tick waited for room",
        ];
        let may_be_postponed = timer.appends() && causes.iter().any(|cause| model.corners.0.contains_key(cause));
        let delay_ms = if may_be_postponed { limits::APPEND_RETRY_MS } else { limits::DELIVERY_INTERVAL_MS };
        if !(deadline_ms..=deadline_ms.max(model.clock_ms) + delay_ms).contains(&at_ms) {
            return Err(format!("{timer:?} fires at {at_ms} for a deadline of {deadline_ms}"));
        }
    }
    same("missing timers", &BTreeMap::new(), &expected)
}

/// A pass is due within its longest pause exactly while a compacted stream has unexamined entries, and each tombstone has a timer.
fn cleaner_timers(model: &Model, core: &State) -> Result<(), String> {
    let deadline_ms = |wanted: Timer| core.timers().find(|(_, timer)| **timer == wanted).map(|(at_ms, _)| at_ms);
    for (name, stream) in &model.streams {
        let cleaner = if stream.is_indexing { None } else { stream.cleaner.as_ref() };
        let cleaned_id = cleaner.map(|cleaner| cleaner.cleaned_id);
        let has_unexamined = cleaned_id.zip(stream.entries.last()).is_some_and(|(id, last)| id < last.id);
        let pass_ms = deadline_ms(Timer::Cleaning(name.clone()));
        let pause_ms = (limits::CLEANER_PAUSE_MS << limits::CLEANER_DOUBLINGS_MAX) + limits::CLEANER_PAUSE_MS;
        if pass_ms.is_some() != has_unexamined || Some(model.clock_ms + pause_ms) < pass_ms {
            return Err(format!("the next pass over {name} is at {pass_ms:?}; it is clean up to {cleaned_id:?}"));
        }
        if let Some((id, due_ms)) = stream.expiring_tombstones().first() {
            let latest_ms = model.clock_ms.max(*due_ms) + limits::TOMBSTONE_RETRY_MS + limits::DELIVERY_INTERVAL_MS;
            if deadline_ms(Timer::Tombstones(name.clone())).is_none_or(|at_ms| latest_ms < at_ms) {
                return Err(format!("the tombstone {id} of {name} has no timer for {due_ms}"));
            }
        }
    }
    Ok(())
}

/// A query must have the same answer outside the log. `bytes_max` is that of its proposal.
pub(crate) fn without_log(
    query: &Query,
    applied: &Applied,
    core: &State,
    store: &Store,
    bytes_max: u64,
) -> Result<(), String> {
    // In the log, the rows and entries of `Details` share one limit.
    let is_comparable = bytes_max == 0 || !matches!(query, Query::Details { .. });
    if !is_comparable || Command::from(query.clone()).check().is_err() {
        return Ok(());
    }
    let answered = match core.plan_query(query, core.clock_ms(), bytes_max) {
        Ok(plan) => plan.run(store, bytes_max).map_err(|error| format!("query: {error}"))?,
        Err(refusal) => return same("refusal outside the log", &applied.outcome, &Err(refusal)),
    };
    let (answer, entries) = answered;
    same("answer outside the log", &applied.outcome, &Ok(answer.into()))?;
    same("entries outside the log", &applied.entries, &entries.into_iter().map(Some).collect())
}

/// Compares all streams with all queries.
pub(crate) fn all(model: &Model, core: &State, store: &Store) -> Result<(), String> {
    same("clock", &model.clock_ms, &core.clock_ms())?;
    let streams: Vec<_> = model
        .streams
        .iter()
        .map(|(name, stream)| StreamSummary {
            stream: name.clone(),
            length: stream.length(),
            last_id: stream.last_id,
            groups: stream.groups.len() as u64,
        })
        .collect();
    let listed = core.list_streams(None, None, usize::MAX);
    if streams != listed {
        return Err(format!("streams:\n  model: {streams:?}\n  core:  {listed:?}"));
    }
    retention(model, core)?;
    delivery_timers(model, core)?;
    for name in model.streams.keys() {
        stream(name, model, core, store)?;
        questions(name, model, core)?;
    }
    Ok(())
}

/// Checks the timers. A stream with something to remove has a timer that fires at the next tick. If groups may refer to its
/// entries, the timer can fire later, or without need.
fn retention(model: &Model, core: &State) -> Result<(), String> {
    let of_streams =
        core.timers().filter(|(_, timer)| model.streams.keys().any(|name| **timer == Timer::Key(name.clone())));
    same(
        "timers of existing streams",
        &core.timers().filter(|(_, timer)| matches!(timer, Timer::Key(_))).count(),
        &of_streams.count(),
    )?;
    for (name, stream) in &model.streams {
        let mut after = stream.clone();
        let trimmed = retain(&mut after, model.unix_ms(), &mut Corners::default());
        let has_work = trimmed + expire(&mut after, model.unix_ms()) > 0;
        let may_keep = matches!(stream.config.retention.references, References::Acked | References::Spare);
        let timers: Vec<_> =
            core.timers().filter(|(_, timer)| **timer == Timer::Key(name.clone())).map(|(ms, _)| ms).collect();
        let delay_ms = limits::RETENTION_INTERVAL_MS << if may_keep { limits::RETENTION_DOUBLINGS_MAX } else { 0 };
        let is_right = match timers[..] {
            [] => !has_work,
            [at_ms] if has_work => at_ms <= model.clock_ms.saturating_add(delay_ms),
            [at_ms] => may_keep || model.clock_ms < at_ms || at_ms == u64::MAX,
            _ => false,
        };
        if !is_right {
            return Err(format!("{name:?} has timers {timers:?} at {}, and work to do: {has_work}", model.clock_ms));
        }
    }
    Ok(())
}

/// Compares one stream: its entries, and the complete description of the stream and its groups.
pub(crate) fn stream(name: &StreamName, model: &Model, core: &State, store: &Store) -> Result<(), String> {
    let known = model.streams.get(name);
    same("last change", &known.map(|stream| stream.last_change_index), &core.last_change_index(name))?;

    let range = RangeQuery {
        stream: name.clone(),
        start: EntryId::MIN,
        end: EntryId::MAX,
        reverse: false,
        count: 100_000,
        key: None,
    };
    let page = core.range(&range).run(store, usize::MAX).map_err(|error| format!("range: {error}"))?;
    let entries = known.map_or(&[][..], |stream| &stream.entries);
    if entries != page.entries {
        return Err(format!("entries of {name:?}:\n  model: {entries:?}\n  core:  {:?}", page.entries));
    }
    same("more", &false, &page.more)?;
    if let Some(stream) = known.filter(|stream| stream.key_field.is_some() && !stream.is_indexing) {
        // The short keys are also compared when they have no entries left.
        let short = ["1", "2", "", "-0.5"].map(|key| KeyHash::of(key.as_bytes()));
        for key in BTreeSet::from_iter(entries.iter().filter_map(|entry| stream.key_of(&entry.fields)).chain(short)) {
            let query = RangeQuery { key: Some(key), ..range.clone() };
            let page = core.range(&query).run(store, usize::MAX).map_err(|error| format!("history: {error}"))?;
            same("history", &stream.history(name, key), &Ok(page.entries.iter().collect()))?;
        }
    }
    same("details", &model.details(name, 100_000), &core.stream_details(name, 100_000))?;

    for group in known.into_iter().flat_map(|stream| stream.groups.keys()) {
        same("policy", &model.policy_info(name, group), &core.policy_info(name, group))?;
        for min_idle_ms in [0, 7] {
            let first = model.next_claimable_ms(name, group, min_idle_ms, None).0;
            for after in [None, first, Some(model.clock_ms)] {
                let (expected, earlier) = model.next_claimable_ms(name, group, min_idle_ms, after);
                let observed = core.next_claimable_ms(name, group, min_idle_ms, after);
                if !matches!(observed, Ok(Some(at_ms)) if earlier.contains(&at_ms)) {
                    same("next claimable", &Ok(expected), &observed)?;
                }
            }
        }
    }
    Ok(())
}

/// Compares the queries that the complete description does not cover.
fn questions(name: &StreamName, model: &Model, core: &State) -> Result<(), String> {
    let stream = &model.streams[name];
    same("info", &Ok(stream.info()), &core.stream_info(name))?;
    same("groups", &Ok(stream.groups_info()), &core.groups(name, None, 100_000))?;
    same("last id", &stream.last_id, &core.last_id(name))?;
    same("scheduled", &(stream.scheduled.len() as u64), &core.scheduled_count(name))?;
    let with_work = readers_with_work(model);
    let last = stream.entries.last().map(|last| last.id);
    same("last entry", &last, &core.last_entry_id(name))?;
    for (group_name, group) in &stream.groups {
        same(
            "consumers",
            &model.consumers(name, group_name),
            &core.consumers(name, group_name, None, 100_000, model.clock_ms),
        )?;
        same("pending", &model.pending_summary(name, group_name), &core.pending_summary(name, group_name))?;
        let query = PendingQuery {
            stream: name.clone(),
            group: group_name.clone(),
            start: EntryId::MIN,
            end: EntryId::MAX,
            count: 100_000,
            consumer: None,
            min_idle_ms: 0,
        };
        same("pending list", &model.pending_list(&query), &core.pending_list(&query, model.clock_ms))?;
        same("policy", &model.policy_info(name, group_name), &core.policy_info(name, group_name))?;
        same(
            "trimmed unread",
            &Ok(group.trimmed_unread),
            &core.group_report(name, group_name, 0).map(|it| it.trimmed_unread),
        )?;
        let has_new = last.is_some_and(|last| last > group.last_id);
        same("has new", &Ok(has_new), &core.group_has_new(name, group_name))?;
        same("has entries after", &has_new, &core.has_entries_after(name, group.last_id))?;
        for consumer in group.consumers.keys() {
            same("consumer exists", &Ok(true), &core.consumer_exists(name, group_name, consumer))?;
            let has_work = with_work.contains(&(name.clone(), group_name.clone(), consumer.clone()));
            let availability = core.availability(name, group_name, consumer);
            same("availability", &has_work, &(availability == Ok(Availability::Entries { has_policy: true })))?;
        }
    }
    Ok(())
}
