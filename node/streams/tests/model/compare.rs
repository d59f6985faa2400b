//! Compares everything that can be read of the state machine with the model.

use millstream_streams::*;

use super::run::sum;
use crate::support::Store;
use millstream_streams_model::{Corners, Model, expire, retain};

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
    let listed = core.list_streams("", None, usize::MAX);
    if streams != listed {
        return Err(format!("streams:\n  model: {streams:?}\n  core:  {listed:?}"));
    }
    retention(model, core)?;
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
        core.timers().filter(|(_, timer)| model.streams.keys().any(|name| **timer == Timer::Key(name.into())));
    same("timers of existing streams", &core.timers().count(), &of_streams.count())?;
    for (name, stream) in &model.streams {
        let mut after = stream.clone();
        let trimmed = retain(&mut after, model.clock_ms, &mut Corners::default());
        let has_work = trimmed + expire(&mut after, model.clock_ms) > 0;
        let may_keep = stream.config.retention.references == References::Acked;
        let timers: Vec<_> =
            core.timers().filter(|(_, timer)| **timer == Timer::Key(name.into())).map(|(ms, _)| ms).collect();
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

    let range =
        RangeQuery { stream: name.clone(), start: EntryId::MIN, end: EntryId::MAX, reverse: false, count: 100_000 };
    let page = core.range(&range).run(store, usize::MAX).map_err(|error| format!("range: {error}"))?;
    let entries = known.map_or(&[][..], |stream| &stream.entries);
    if entries != page.entries {
        return Err(format!("entries of {name:?}:\n  model: {entries:?}\n  core:  {:?}", page.entries));
    }
    same("more", &false, &page.more)?;
    same("details", &model.details(name, 100_000), &core.stream_details(name, 100_000))?;

    for group in known.into_iter().flat_map(|stream| stream.groups.keys()) {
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
        let has_new = last.is_some_and(|last| last > group.last_id);
        same("has new", &Ok(has_new), &core.group_has_new(name, group_name))?;
        same("has entries after", &has_new, &core.has_entries_after(name, group.last_id))?;
        for consumer in group.consumers.keys() {
            same("consumer exists", &Ok(true), &core.consumer_exists(name, group_name, consumer))?;
        }
    }
    Ok(())
}
