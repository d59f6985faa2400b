//! Checks the guarantees of a group with a policy, from the outcomes of commands and the answers to queries.
//!
//! The audit does not use the model, so it also finds a rule that is wrong in both implementations. It supports the commands of
//! producers and workers, redrives and pauses. It does not support commands with which an operator overrides
//! the guarantees: deletions, trims, changed policies, moved positions, forced claims and given delivery counts. In a batch
//! or pipeline, it supports only appends and settlements, or only reads.

use std::collections::{BTreeMap, BTreeSet};

use millstream_streams::*;

use crate::flow::passes;
use crate::policy::open_letter;

/// What has happened to the entries of one group.
#[derive(Debug)]
pub struct Audit {
    stream: StreamName,
    group: GroupName,
    /// Deliveries since the append or the last redrive, without those that the consumer gave back untried.
    deliveries: BTreeMap<EntryId, u64>,
    acknowledged: BTreeSet<EntryId>,
    /// Entries that were acknowledged, or have been in the dead-letter stream.
    finished: BTreeSet<EntryId>,
    /// The pending entries after the previous command.
    pending: BTreeSet<EntryId>,
    /// The fields of the scheduled entries by their tickets. They must be unique.
    scheduled: BTreeMap<EntryId, Fields>,
    cancelled: BTreeSet<EntryId>,
    /// Tickets whose entries may be appended before they are due.
    run_early: BTreeSet<EntryId>,
}

fn require(holds: bool, problem: impl FnOnce() -> String) -> Result<(), String> {
    if holds { Ok(()) } else { Err(problem()) }
}

fn entries(state: &State, stream: &StreamName) -> Vec<Entry> {
    let (start, end) = (EntryId::MIN, EntryId::MAX);
    let all = RangeQuery { stream: stream.clone(), start, end, reverse: false, count: u32::MAX, key: None };
    state.range(&all).run(&NoBlocks, usize::MAX).unwrap().entries
}

impl Audit {
    /// Starts before the group has read an entry.
    pub fn new(stream: StreamName, group: GroupName) -> Audit {
        let (deliveries, acknowledged, finished, pending, scheduled, cancelled, run_early) = Default::default();
        Audit { stream, group, deliveries, acknowledged, finished, pending, scheduled, cancelled, run_early }
    }

    /// The entries that were acknowledged so far.
    pub fn acknowledged(&self) -> impl Iterator<Item = EntryId> {
        self.acknowledged.iter().copied()
    }

    /// Checks a command that has taken effect. `state` is the state after it, with all entries in memory. The error describes
    /// the broken guarantee.
    pub fn step(&mut self, command: &Command, reply: &Reply, state: &State) -> Result<(), String> {
        let parts = match reply {
            Reply::Batched(Batched { results }) | Reply::Pipelined(Pipelined { results }) => {
                let commands = if let Command::Pipeline(it) = command {
                    it.requests.iter().collect()
                } else {
                    command.operations().collect::<Vec<_>>()
                };
                commands
                    .into_iter()
                    .zip(results)
                    .filter_map(|(part, result)| Some((part, result.as_ref().ok()?)))
                    .collect()
            }
            _ => vec![(command, reply)],
        };
        let own: Vec<_> = parts.into_iter().filter(|(part, _)| part.keys().contains(&&self.stream)).collect();
        if own.is_empty() && !matches!(reply, Reply::TimersFired(TimersFired { deliveries: Some(_), .. })) {
            return Ok(());
        }
        let mut delivered = Vec::new();
        for (part, reply) in own {
            let is_repetition =
                matches!(part, Command::ReadGroup(read) if read.streams.iter().all(|it| it.from != GroupReadFrom::New));
            delivered.extend(self.record(part, reply).into_iter().map(|id| (id, is_repetition)));
        }
        let entries = entries(state, &self.stream);
        self.check_schedule(&entries, state)?;
        let Ok(PolicyInfo { policy: Some(policy), paused, .. }) = state.policy_info(&self.stream, &self.group) else {
            return Ok(());
        };
        let (stream, group, start, end) = (self.stream.clone(), self.group.clone(), EntryId::MIN, EntryId::MAX);
        let query = PendingQuery { stream, group, start, end, count: u32::MAX, consumer: None, min_idle_ms: 0 };
        let pending = state.pending_list(&query, state.clock_ms()).unwrap().entries;
        self.pending = pending.iter().map(|pending| pending.id).collect();
        for &(ref id, is_repetition) in &delivered {
            require(!paused || is_repetition, || format!("the paused group delivered {id}"))?;
            require(!self.acknowledged.contains(id), || format!("{id} was delivered after its acknowledgement"))?;
            let is_filtered = entries.iter().any(|entry| entry.id == *id && !passes(&policy, &entry.fields));
            require(!is_filtered, || format!("{id} was delivered although it does not pass the filter"))?;
            // Neither a read within the lease nor a failure while the circuit breaker is open counts.
            if is_repetition || policy.circuit_breaker.is_some() {
                continue;
            }
            let count = self.deliveries.entry(*id).or_default();
            *count += 1;
            require(policy.max_deliveries.is_none_or(|max| *count <= max), || format!("{id} had {count} deliveries"))?;
        }
        self.check_places(&policy, &entries, state)?;
        self.check_order(&policy, &entries, &pending)?;
        check_limits(&policy, &pending)
    }

    /// Records what a command has done, and returns the ids that it has delivered.
    fn record(&mut self, command: &Command, reply: &Reply) -> Vec<EntryId> {
        match (command, reply) {
            (Command::ReadGroup(read), Reply::Delivered(delivered)) if read.group == self.group => {
                let own = read.streams.iter().zip(&delivered.streams).filter(|(read, _)| read.stream == self.stream);
                return own.flat_map(|(_, delivery)| delivery.ids.clone()).collect();
            }
            (Command::Claim(Claim { group, ids_only: false, .. }), Reply::Claimed(Claimed { ids, .. }))
            | (
                Command::AutoClaim(AutoClaim { group, ids_only: false, .. }),
                Reply::AutoClaimed(AutoClaimed { ids, .. }),
            ) if *group == self.group => {
                return ids.clone();
            }
            (Command::Ack(ack), _) if ack.group == self.group => {
                self.acknowledged.extend(ack.ids.iter().filter(|id| self.pending.contains(id)));
            }
            (Command::Settle(settle), Reply::Settled(settled)) if settle.group == self.group => {
                for (settlement, _) in
                    settle.settlements.iter().zip(&settled.accepted).filter(|(_, is_taken)| **is_taken)
                {
                    if settlement.action == SettleAction::Ack {
                        self.acknowledged.insert(settlement.id);
                    } else if matches!(settlement.action, SettleAction::Release | SettleAction::Wait { .. }) {
                        self.deliveries.entry(settlement.id).and_modify(|count| *count = count.saturating_sub(1));
                    }
                }
            }
            (Command::ScheduleEntry(schedule), Reply::EntryScheduled(scheduled)) => {
                self.scheduled.insert(scheduled.ticket, schedule.fields.clone());
            }
            (Command::RunScheduled(run), _) => self.run_early.extend(&run.tickets),
            (Command::CancelScheduled(cancel), Reply::ScheduledCancelled(done)) if done.cancelled > 0 => {
                self.cancelled.extend(&cancel.tickets);
            }
            _ => {}
        }
        Vec::new()
    }

    /// Each entry that the group has read is acknowledged, pending, deferred, or in the dead-letter stream exactly once.
    fn check_places(&mut self, policy: &Policy, all: &[Entry], state: &State) -> Result<(), String> {
        let letters = policy.dead_letter_stream.iter().flat_map(|stream| entries(state, stream));
        let dead: Vec<_> =
            letters.filter_map(|it| Some(open_letter(&it.fields, &self.stream, &self.group)?.0)).collect();
        let position = state.group_report(&self.stream, &self.group, 0).unwrap().position;
        for entry @ Entry { id, fields } in all {
            if !passes(policy, fields) {
                self.finished.insert(*id);
                continue;
            }
            let (is_acknowledged, is_pending) = (self.acknowledged.contains(id), self.pending.contains(id));
            let letters = dead.iter().filter(|dead| *dead == id).count();
            let is_deferred = *id <= position && !is_pending && state.is_deferred(&self.stream, &self.group, entry);
            let places = usize::from(is_acknowledged) + usize::from(is_pending || is_deferred) + letters;
            require(places == usize::from(*id <= position), || {
                format!(
                    "{id}: acknowledged {is_acknowledged}, pending {is_pending}, {letters} dead letters; read to {position}"
                )
            })?;
            if is_acknowledged || letters > 0 {
                self.finished.insert(*id);
                self.deliveries.remove(id);
            }
        }
        Ok(())
    }

    /// An entry is in flight only after all earlier ones with its key have finished, and alone. With tenants, the order applies within
    /// each.
    fn check_order(&self, policy: &Policy, all: &[Entry], pending: &[PendingEntry]) -> Result<(), String> {
        let delivered: BTreeSet<_> = pending.iter().filter(|it| it.consumer.is_some()).map(|it| it.id).collect();
        let (mut first_unfinished, mut in_flight) = (BTreeMap::new(), BTreeMap::new());
        for Entry { id, fields } in all {
            let Some((_, key)) = fields.iter().find(|(name, _)| Some(*name) == policy.ordering_key.as_deref()) else {
                continue;
            };
            let tenant = fields.iter().find(|(name, _)| Some(*name) == policy.turn_field());
            if delivered.contains(id)
                && let Some(earlier) = in_flight.insert(key, id).or(first_unfinished.get(&(tenant, key)).copied())
            {
                return Err(format!("{id} is in flight before {earlier}, which has the same key, has finished"));
            }
            if !self.finished.contains(id) {
                first_unfinished.entry((tenant, key)).or_insert(id);
            }
        }
        Ok(())
    }

    /// A scheduled entry is waiting, cancelled, or in the stream once, and not before its time. A command cancels one ticket.
    fn check_schedule(&self, all: &[Entry], state: &State) -> Result<(), String> {
        let mut waiting = 0;
        let latest_ms = state.time_offset().to_unix(state.clock_ms()) + state.set_back_ms();
        for (ticket, fields) in &self.scheduled {
            let ids: Vec<_> = all.iter().filter(|entry| entry.fields == *fields).map(|entry| entry.id).collect();
            let may_exist =
                (ticket.ms <= latest_ms || self.run_early.contains(ticket)) && !self.cancelled.contains(ticket);
            require(ids.len() <= usize::from(may_exist), || format!("{ticket} is {ids:?} at {latest_ms}"))?;
            waiting += u64::from(ids.is_empty() && !self.cancelled.contains(ticket));
        }
        let count = state.scheduled_count(&self.stream);
        require(waiting == count, || format!("{count} entries are scheduled instead of {waiting}"))
    }
}

fn check_limits(policy: &Policy, pending: &[PendingEntry]) -> Result<(), String> {
    let owners: Vec<_> = pending.iter().filter_map(|pending| pending.consumer.as_ref()).collect();
    let most = owners.iter().map(|owner| owners.iter().filter(|other| *other == owner).count()).max().unwrap_or(0);
    let holds = policy.max_in_flight.is_none_or(|max| owners.len() as u64 <= max)
        && policy.max_in_flight_per_consumer.is_none_or(|max| most as u64 <= max);
    require(holds, || format!("too many entries are in flight: {owners:?}"))
}
