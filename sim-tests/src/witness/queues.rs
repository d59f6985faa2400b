//! Follows each entry of the [queues](crate::workload::queues) through the log, without the model, and compares the replayed state
//! with that after each command.

use std::collections::{BTreeMap, BTreeSet};

use millstream_streams::limits::BLOCK_ENTRIES;
use millstream_streams::{
    Block, Command, DEAD_LETTER_FIELDS, EntryId, Fields, GroupName, GroupReport, NoBlocks, OffloadOptions, OffloadTask,
    Outcome, PendingEntry, PendingQuery, Policy, RangeQuery, References, Refusal, Reply, State, StreamName,
};
use millstream_streams_model::Done;

use super::canonical::is_queue;
use super::replayed::{Replayed, parts};
use crate::plan::OFFLOAD_SEGMENT_BYTES;
use crate::workload::queues::{CAPACITY, FILLER_BYTES, GROUP, KEYS, PAST_DEADLINE, TENANTS};

/// The deliveries to others, and the reads that wait for the object store, while a tenant could be served.
const MISSED_TURNS_MAX: u64 = 20;
/// The segments that stay local besides those with pending entries: three for waiting entries, two at the position, and two at
/// the end of the stream.
const PINNED_SEGMENTS_MAX: u64 = 7;
/// A plan with this many tasks for a stream may be incomplete.
const TASKS_MAX: usize = 16;

type Checked = Result<(), Box<dyn std::error::Error>>;

/// Each queue from its first command on.
#[derive(Debug, Default)]
pub(super) struct Ledgers(BTreeMap<StreamName, Ledger>);

#[derive(Debug, Default)]
struct Ledger {
    appended: BTreeSet<EntryId>,
    /// The entries that were not acknowledged, filtered, cancelled, moved to the dead letters or lost.
    unfinished: BTreeMap<EntryId, Fields>,
    /// The entries that were trimmed while they were unfinished and not pending.
    lost: u64,
    /// The state or the ledger has had to estimate a count, so the sums need not agree any more.
    is_estimated: bool,
    has_changed_policy: bool,
    has_cancelled: bool,
    /// By tenant.
    missed_turns: BTreeMap<u64, u64>,
    /// After the previous command.
    offloaded_entries: u64,
}

/// A queue in the state after a command.
struct View<'a> {
    state: &'a State,
    report: GroupReport,
    policy: Policy,
    pending: BTreeMap<EntryId, PendingEntry>,
}

fn require(holds: bool, problem: impl FnOnce() -> String) -> Checked {
    if holds { Ok(()) } else { Err(problem().into()) }
}

fn field<'a>(fields: &'a Fields, name: &str) -> Option<&'a str> {
    str::from_utf8(fields.iter().find(|(it, _)| *it == name.as_bytes())?.1).ok()
}

fn tenant_of(fields: &Fields) -> Option<u64> {
    field(fields, "tenant")?.parse().ok()
}

fn has_expired(fields: &Fields, policy: &Policy) -> bool {
    policy.has_expiry() && field(fields, "deadline") == Some(&PAST_DEADLINE.to_string())
}

/// The operations that were executed, in their order.
pub(super) fn operations<'a>(command: &'a Command, outcome: &'a Outcome) -> Vec<(&'a Command, &'a Outcome)> {
    match command {
        Command::Batch(_) | Command::Pipeline(_) => {
            parts(command, outcome).flat_map(|(part, outcome)| operations(part, outcome)).collect()
        }
        _ => vec![(command, outcome)],
    }
}

impl Ledgers {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// `state` is the state after the command. The error describes the broken guarantee.
    pub(super) fn step(&mut self, replayed: &Replayed, state: &State) -> Result<(), String> {
        if replayed.done == Done::Before {
            return Ok(());
        }
        let all = operations(&replayed.command, &replayed.outcome);
        for operation in &all {
            if let (Command::CreateGroup(create), Ok(_)) = operation
                && is_queue(&create.stream)
            {
                self.0.entry(create.stream.clone()).or_default();
            }
        }
        for (stream, ledger) in &mut self.0 {
            let own: Vec<_> = all.iter().copied().filter(|(command, _)| command.keys().contains(&stream)).collect();
            if !own.is_empty() || matches!(replayed.command, Command::FireTimers(_)) {
                let view = View::of(state, stream).map_err(|error| format!("{stream:?}: {error}"))?;
                let View { policy, report, .. } = &view;
                ledger.step(&own, &view).map_err(|problem| format!("{problem}; {policy:?}; {report:?}"))?;
            }
            ledger.offloaded_entries = state.offload_info(stream).map_or(0, |info| info.offloaded_entries);
        }
        Ok(())
    }
}

impl<'a> View<'a> {
    fn of(state: &'a State, stream: &StreamName) -> Result<Self, Box<dyn std::error::Error>> {
        let (stream, group, start, end) = (stream.clone(), GroupName::new(GROUP)?, EntryId::MIN, EntryId::MAX);
        let report = state.group_report(&stream, &group, state.time_offset().to_unix(state.clock_ms()))?;
        let policy = state.policy_info(&stream, &group)?.policy.unwrap_or_default();
        let query = PendingQuery { stream, group, start, end, count: u32::MAX, consumer: None, min_idle_ms: 0 };
        let pending = state.pending_list(&query, state.clock_ms())?.entries.into_iter().map(|it| (it.id, it)).collect();
        Ok(Self { state, report, policy, pending })
    }
}

impl Ledger {
    fn step(&mut self, operations: &[(&Command, &Outcome)], view: &View<'_>) -> Checked {
        let mut has_trimmed = false;
        for operation in operations {
            match operation {
                (Command::Append(append), Ok(Reply::Appended(appended))) => {
                    self.appended.insert(appended.id);
                    self.unfinished.insert(appended.id, append.fields.clone());
                }
                (_, Err(Refusal::StreamFull { .. })) => {
                    let count = self.unfinished.len() as u64;
                    require(self.is_estimated || CAPACITY <= count, || format!("full with {count} entries"))?;
                }
                (_, Ok(Reply::Delivered(delivered))) => {
                    for id in delivered.streams.iter().flat_map(|stream| &stream.ids) {
                        let fields = self.unfinished.get(id).ok_or_else(|| format!("{id} was finished before"))?;
                        require(!has_expired(fields, &view.policy), || {
                            format!("{id} was delivered after its deadline")
                        })?;
                        self.note_turn(tenant_of(fields));
                    }
                }
                (Command::ReadGroup(_), Err(Refusal::Offloaded(_))) => self.note_turn(None),
                // The clients acknowledge one entry with each command.
                (Command::Ack(ack), Ok(Reply::Acked(acked))) if 0 < acked.acknowledged => {
                    self.unfinished.retain(|id, _| !ack.ids.contains(id));
                }
                (Command::DeleteEntries(cancel), Ok(_)) => {
                    self.unfinished.retain(|id, _| !cancel.ids.contains(id));
                    self.has_cancelled = true;
                }
                (Command::Trim(trim), Ok(_)) => has_trimmed |= trim.policy.references != References::Acked,
                (Command::SetPolicy(_), Ok(_)) if !self.appended.is_empty() => {
                    self.has_changed_policy = true;
                    // A late attempt shares the log entry, and the state does not show which filter it has met.
                    self.is_estimated |= 1 < operations.len();
                }
                _ => {}
            }
        }
        // A group that looks ahead again cannot count its lag across deleted entries.
        self.is_estimated |= self.has_cancelled && self.has_changed_policy;
        if has_trimmed {
            self.remove_trimmed(view)?;
        }
        self.remove_filtered_and_dead(view)?;
        self.check_sums(view)?;
        self.check_in_flight(view)?;
        self.check_progress(view)?;
        self.check_waiting(view)?;
        if operations.is_empty() { Ok(()) } else { self.check_pinned(view) }
    }

    fn note_turn(&mut self, served: Option<u64>) {
        for (tenant, missed) in &mut self.missed_turns {
            *missed = if served == Some(*tenant) { 0 } else { *missed + 1 };
        }
    }

    fn remove_trimmed(&mut self, View { state, report, policy, pending }: &View<'_>) -> Checked {
        let first = state.stream_info(&report.stream)?.first.unwrap_or(EntryId::MAX);
        let removed = self.unfinished.extract_if(..first, |id, _| !pending.contains_key(id));
        self.lost += removed.filter(|(_, fields)| policy.accepts(fields)).count() as u64;
        // A trim deletes a whole segment without reading it.
        self.is_estimated |=
            state.offload_info(&report.stream).is_some_and(|info| info.offloaded_entries < self.offloaded_entries);
        Ok(())
    }

    fn remove_filtered_and_dead(&mut self, View { state, report, policy, .. }: &View<'_>) -> Checked {
        self.unfinished.retain(|id, fields| report.position < *id || policy.accepts(fields));
        let Some(stream) = policy.dead_letter_stream.clone() else { return Ok(()) };
        let all =
            RangeQuery { stream, start: EntryId::MIN, end: EntryId::MAX, reverse: false, count: u32::MAX, key: None };
        let [_, id_field, ..] = DEAD_LETTER_FIELDS;
        for letter in state.range(&all).run(&NoBlocks, usize::MAX)?.entries {
            self.unfinished.remove(&field(&letter.fields, id_field).unwrap_or_default().parse::<EntryId>()?);
        }
        Ok(())
    }

    /// Each entry is in the lag, pending, finished or counted as trimmed, and the capacity holds.
    fn check_sums(&self, View { state, report, pending, .. }: &View<'_>) -> Checked {
        let (count, lost) = (self.unfinished.len() as u64, self.lost);
        // After a deletion, a report counts the block with the group's position as a whole, if that is not in memory.
        let has_offloaded = state.offload_info(&report.stream).is_some_and(|info| 0 < info.offloaded_entries);
        let excess_max = if self.has_cancelled && has_offloaded { BLOCK_ENTRIES as u64 - 1 } else { 0 };
        let is_counted = (count..=count + excess_max).contains(&(report.lag + report.pending));
        let adds_up = is_counted && report.trimmed_unread == lost && count <= CAPACITY;
        require(adds_up || self.is_estimated, || format!("{count} entries are unfinished, and {lost} were lost"))?;
        // The clients end with an empty stream, so this also shows that each entry is finished at last.
        let first = state.stream_info(&report.stream)?.first.unwrap_or(EntryId::MAX);
        self.unfinished.range(..first).try_for_each(|(id, fields)| {
            let is_wanted = field(fields, "wanted") == Some("true");
            require(pending.contains_key(id) || !is_wanted, || format!("a trim of finished entries has removed {id}"))
        })
    }

    /// The limit of each tenant and the order of each key hold.
    fn check_in_flight(&self, View { policy, pending, .. }: &View<'_>) -> Checked {
        let (mut keys, mut tenants) = (BTreeSet::new(), BTreeMap::<_, u64>::new());
        // An expired entry does not hold its key while it waits for the dead-letter stream.
        let is_dead = |id, fields| has_expired(fields, policy) && pending.contains_key(id);
        for (id, fields) in self.unfinished.iter().filter(|(id, fields)| !is_dead(*id, *fields)) {
            let is_in_order = policy.ordering_key.is_none() || keys.insert(field(fields, "key"));
            if pending.get(id).is_some_and(|it| it.consumer.is_some()) {
                require(is_in_order, || format!("{id} is in flight before an earlier entry with its key"))?;
                *tenants.entry(tenant_of(fields)).or_default() += 1;
            }
        }
        let holds = policy.max_in_flight_per_tenant.is_none_or(|max| tenants.values().all(|count| *count <= max));
        require(holds, || format!("the tenants have too many entries in flight: {tenants:?}"))
    }

    /// A tenant soon gets its turn, unless it waits for one of its pending entries or for the object store.
    fn check_progress(&mut self, View { state, report, policy, pending }: &View<'_>) -> Checked {
        // After a change, the entries that have waited under the earlier policy come first.
        if policy.turn_field().is_none() || self.has_changed_policy {
            return Ok(());
        }
        let segments = state.segments().filter(|it| self.appended.contains(&it.first) && state.is_offloaded(*it));
        let offloaded: Vec<_> = segments.filter_map(|it| Some(it.first..=state.last_in_segment(it)?)).collect();
        let waiting: BTreeSet<_> = state.waiting_ids(&report.stream, &report.group, EntryId::MIN)?.collect();
        for tenant in 0..TENANTS {
            let own = self.unfinished.iter().filter(|(_, it)| tenant_of(it) == Some(tenant) && policy.accepts(it));
            let ids: Vec<_> = own.map(|(id, _)| *id).collect();
            let is_known = ids.first().is_some_and(|first| offloaded.is_empty() || waiting.contains(first));
            let must_wait = |id: &EntryId| pending.contains_key(id) || offloaded.iter().any(|range| range.contains(id));
            let missed = self.missed_turns.entry(tenant).or_default();
            if !is_known || ids.iter().any(must_wait) {
                *missed = 0;
            }
            require(*missed <= MISSED_TURNS_MAX, || format!("the tenant {tenant} gets no turn for {ids:?}"))?;
        }
        Ok(())
    }

    /// The entries in memory depend on the partitions of the present and the earlier policy, and not on the backlog.
    fn check_waiting(&self, View { report, policy, .. }: &View<'_>) -> Checked {
        let partitions = TENANTS * KEYS * (1 + u64::from(self.has_changed_policy));
        let holds = policy.lookahead.is_none_or(|each| report.waiting <= partitions * each);
        require(holds, || "too many entries wait".into())
    }

    /// Few entries must stay local. Those that the leader may move do not count, so the check holds while the store is down.
    fn check_pinned(&self, View { state, report, .. }: &View<'_>) -> Checked {
        let max = (PINNED_SEGMENTS_MAX + report.pending) * (OFFLOAD_SEGMENT_BYTES / FILLER_BYTES);
        let info = state.offload_info(&report.stream).unwrap_or_default();
        let own = state.segments().find(|segment| self.appended.contains(&segment.first));
        let Some(own) = own.filter(|_| info.limits.max_bytes.is_some() && max < info.local_entries) else {
            return Ok(());
        };
        let options = OffloadOptions { segment_bytes: OFFLOAD_SEGMENT_BYTES, loaded_ms: 0 };
        let tasks = state.plan_offloads(state.clock_ms(), options);
        // The uploads follow it.
        if tasks.iter().any(|task| matches!(task, OffloadTask::LookAhead(..))) {
            return Ok(());
        }
        let plans = tasks.into_iter().filter_map(|task| match task {
            OffloadTask::Upload(plan) => Some(plan),
            OffloadTask::Evict(segment) => state.loaded_segment(segment),
            OffloadTask::Load(_) | OffloadTask::LookAhead(..) => None,
        });
        let plans: Vec<_> = plans.filter(|plan| plan.stream == own.stream).collect();
        let mut pinned = info.local_entries;
        for plan in &plans {
            pinned -= plan.read(&NoBlocks)?.iter().map(Block::len).sum::<usize>() as u64;
        }
        require(pinned <= max || TASKS_MAX <= plans.len(), || format!("{pinned} entries must stay local"))
    }
}
