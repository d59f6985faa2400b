//! Applies one command and checks the observed outcome.

use millstream_streams::*;

use crate::arguments::check;
use crate::budget::ByteLimit;
use crate::outcome::{Step, Stop, is_same_refusal};
use crate::state::Model;

fn is_delivery_in_other_database(timer: &Timer) -> bool {
    matches!(timer, Timer::Retries { stream, .. } | Timer::DeadLetters { stream, .. } | Timer::Schedule(stream) if stream.db() != DEFAULT_DB)
}

impl Model {
    /// Applies a command. The error describes how `observed`, the outcome of the state machine, is wrong.
    pub fn step(&mut self, index: u64, proposal: &Proposal, observed: &Outcome) -> Result<(), String> {
        self.begin(proposal);
        self.judge(index, &proposal.command, observed)
    }

    /// Prepares the model for a command.
    pub(crate) fn begin(&mut self, proposal: &Proposal) {
        // The clock never goes back.
        self.clock_ms = self.clock_ms.max(proposal.at_ms);
        self.changes.clear();
        self.payloads.clear();
        self.ignores_capacity = false;
        self.shared = ByteLimit::new(proposal.bytes_max);
    }

    /// Applies the command and compares the outcomes.
    pub(crate) fn judge(&mut self, index: u64, command: &Command, observed: &Outcome) -> Result<(), String> {
        match self.run(index, command, Some(observed)) {
            Err(Stop::Broken(problem)) => Err(problem),
            Err(Stop::Refused(expected)) => match observed {
                Err(refusal) if expected.iter().any(|expected| is_same_refusal(expected, refusal)) => Ok(()),
                _ => Err(format!("expected a refusal: {expected:?}\nobserved: {observed:?}")),
            },
            Ok(expected) => match observed {
                Ok(reply) if is_same_reply(&expected, reply) => Ok(()),
                _ => Err(format!("expected: {expected:?}\nobserved: {observed:?}")),
            },
        }
    }

    /// `observed` is `None` if the outcome is unknown: for an operation of a refused batch.
    pub(crate) fn run(&mut self, index: u64, command: &Command, observed: Option<&Outcome>) -> Step<Reply> {
        for group in self.streams.values_mut().flat_map(|stream| stream.groups.values_mut()) {
            group.now_ms = self.clock_ms;
        }
        if self.ignores(command) {
            let observed = observed.ok_or_else(|| format!("the outcome of {} is unknown", command.name()))?;
            return Ok(observed.clone()?);
        }
        let wrong = check(command);
        if !wrong.is_empty() {
            return Err(Stop::Refused(wrong));
        }
        let reply = match command {
            Command::Append(command) => self.append(index, command, observed)?.into(),
            Command::DeleteEntries(command) => self.delete_entries(index, command)?.into(),
            Command::Trim(command) => self.trim(index, command, observed)?.into(),
            Command::DeleteStream(command) => self.delete_stream(command)?.into(),
            Command::SetLastId(command) => self.set_last_id(index, command)?.into(),
            Command::ConfigureStream(command) => self.configure_stream(index, command)?.into(),
            Command::RecordIdempotency(command) => self.record_idempotency(index, command)?.into(),
            Command::SetCapacity(command) => self.set_capacity(index, command)?.into(),
            Command::SetKeyField(command) => self.set_key_field(index, command)?.into(),
            Command::SetCompaction(command) => self.set_compaction(index, command)?.into(),
            Command::EraseKey(command) => self.erase_key(index, command)?.into(),
            Command::FinalizeDeletions(_) => DeletionsFinalized {}.into(),
            Command::DeleteAll(command) => self.delete_all(command)?.into(),
            Command::EnforceRetention(command) => self.enforce_retention(index, command)?.into(),
            Command::FireTimers(command) => {
                let mut expected = self.fire_timers(index, command)?;
                if let Some(Ok(Reply::TimersFired(fired))) = observed.filter(|_| self.ignores_other_databases) {
                    expected.keys = fired.keys;
                    if command.timers.iter().any(is_delivery_in_other_database) {
                        expected.deliveries = fired.deliveries;
                    }
                }
                expected.into()
            }
            Command::CreateGroup(command) => self.create_group(index, command)?.into(),
            Command::SetGroupPosition(command) => self.set_group_position(index, command)?.into(),
            Command::DeleteGroup(command) => self.delete_group(index, command)?.into(),
            Command::CreateConsumer(command) => self.create_consumer(index, command)?.into(),
            Command::DeleteConsumer(command) => self.delete_consumer(index, command)?.into(),
            Command::ReadGroup(command) => self.read_group(index, command)?.into(),
            Command::Ack(command) => self.ack(index, command)?.into(),
            Command::AckAndDelete(command) => self.ack_and_delete(index, command)?.into(),
            Command::Nack(command) => self.nack(index, command)?.into(),
            Command::Claim(command) => self.claim(index, command)?.into(),
            Command::AutoClaim(command) => self.auto_claim(index, command)?.into(),
            Command::DeclareQueue(command) => self.declare_queue(index, command)?.into(),
            Command::SetPolicy(command) => self.set_policy(index, command)?.into(),
            Command::PauseGroup(command) => self.pause_group(index, command)?.into(),
            Command::Settle(command) => self.settle(index, command)?.into(),
            Command::Redrive(command) => self.redrive(index, command)?.into(),
            Command::ScheduleEntry(command) => self.schedule_entry(index, command)?.into(),
            Command::CancelScheduled(command) => self.cancel_scheduled(index, command).into(),
            Command::RunScheduled(command) => self.run_scheduled(index, command)?.into(),
            Command::SetRecurring(command) => self.set_recurring(index, command)?.into(),
            Command::PauseSchedule(command) => self.pause_schedule(index, command)?.into(),
            Command::TriggerSchedule(command) => self.trigger_schedule(index, command)?.into(),
            Command::DeleteSchedule(command) => self.delete_schedule(index, command).into(),
            Command::SetTimeOffset(SetTimeOffset { offset_ms }) => {
                TimeOffsetSet { step_ms: offset_ms - std::mem::replace(&mut self.offset_ms, *offset_ms) }.into()
            }
            Command::Batch(command) => {
                self.ignores_capacity = command.mode != BatchMode::ContinueOnError;
                let batched = self.batch(index, command, observed);
                self.ignores_capacity = false;
                batched?.into()
            }
            Command::Pipeline(command) => self.pipeline(index, command, observed)?.into(),
            Command::Query(query) => self.query(query)?.into(),
            Command::OpenSession(_)
            | Command::CloseSession(_)
            | Command::CreateCluster(_)
            | Command::SetClusterId(_)
            | Command::RegisterNode(_)
            | Command::RegisterRedisAddress(_)
            | Command::SetHold(_)
            | Command::SetExpectations(_)
            | Command::FinishUpgrade(_)
            | Command::RecordRefusal(_)
            | Command::SetDefaults(_)
            | Command::SetQuota(_)
            | Command::ApplyDefaults(_)
            | Command::Import(_)
            | Command::Offload(_)
            | Command::WriteValues(_)
            | Command::RunScript(_)
            | Command::CommitScripts(_)
            | Command::Publish(_)
            | Command::ReportSubscribers(_)
            | Command::ChangeUsers(_) => panic!("not of the model"),
        };
        self.collect(command, &reply);
        Ok(reply)
    }

    /// See [`Model::ignores_other_databases`]. Values and channels are taken to be outside database 0.
    fn ignores(&self, command: &Command) -> bool {
        let is_on_values = matches!(
            command,
            Command::WriteValues(_)
                | Command::Query(Query::Values(_))
                | Command::Publish(_)
                | Command::ReportSubscribers(_)
        );
        self.ignores_other_databases && (is_on_values || command.keys().iter().any(|key| key.db() != DEFAULT_DB))
    }

    /// Collects the payloads of one reply, since later operations of a batch can delete the entries. Then applies NOACK.
    pub(crate) fn collect(&mut self, command: &Command, reply: &Reply) {
        let mut named: Vec<(&StreamName, EntryId)> = Vec::new();
        match (command, reply) {
            (Command::ReadGroup(ReadGroup { streams, .. }), Reply::Delivered(delivered)) => {
                for (read, delivery) in streams.iter().zip(&delivered.streams) {
                    named.extend(delivery.ids.iter().map(|id| (&read.stream, *id)));
                }
            }
            (Command::Query(Query::Read(read)), Reply::Answer(Answer::Read(found))) => {
                for (read, found) in read.streams.iter().zip(found) {
                    named.extend(found.ids.iter().map(|id| (&read.stream, *id)));
                }
            }
            (Command::Claim(Claim { stream, ids_only: false, .. }), Reply::Claimed(Claimed { ids, .. }))
            | (
                Command::AutoClaim(AutoClaim { stream, ids_only: false, .. }),
                Reply::AutoClaimed(AutoClaimed { ids, .. }),
            )
            | (Command::Query(Query::Range(RangeQuery { stream, .. })), Reply::Answer(Answer::Entries { ids, .. }))
            | (Command::Query(Query::Details { stream, .. }), Reply::Answer(Answer::Details { ids, .. }))
            | (Command::Query(Query::Stream(stream)), Reply::Answer(Answer::Stream { ids, .. })) => {
                named.extend(ids.iter().map(|id| (stream, *id)));
            }
            _ => {}
        }
        let group = match command {
            Command::ReadGroup(ReadGroup { group, .. })
            | Command::Claim(Claim { group, .. })
            | Command::AutoClaim(AutoClaim { group, .. }) => Some(group),
            _ => None,
        };
        let entry = |(stream, id)| {
            let stream = self.streams.get(stream)?;
            match group.and_then(|group| stream.groups.get(group)) {
                Some(group) => Some(Entry { id, fields: group.fields(stream, id)? }),
                None => stream.entry(id).cloned(),
            }
        };
        self.payloads.extend(named.into_iter().map(entry));
        if let (Command::ReadGroup(read @ ReadGroup { no_ack: true, .. }), Reply::Delivered(delivered)) =
            (command, reply)
        {
            for (source, delivery) in read.streams.iter().zip(&delivered.streams) {
                let group = self.group_mut(&source.stream, &read.group).unwrap();
                if group.policy.is_some() && source.from == GroupReadFrom::New {
                    delivery.ids.iter().for_each(|id| _ = group.take(*id));
                }
            }
        }
    }
}

fn is_same_reply(expected: &Reply, observed: &Reply) -> bool {
    match (expected, observed) {
        (Reply::Batched(Batched { results: expected }), Reply::Batched(Batched { results: observed }))
        | (Reply::Pipelined(Pipelined { results: expected }), Reply::Pipelined(Pipelined { results: observed })) => {
            expected.len() == observed.len()
                && expected.iter().zip(observed).all(|pair| match pair {
                    (Ok(expected), Ok(observed)) => is_same_reply(expected, observed),
                    (Err(expected), Err(observed)) => is_same_refusal(expected, observed),
                    _ => false,
                })
        }
        // If the limit in bytes was already reached, a query reads no block and can report more entries although there
        // are none.
        (
            Reply::Answer(Answer::Entries { ids, more: false }),
            Reply::Answer(Answer::Entries { ids: observed, more: true }),
        ) if ids.is_empty() => observed.is_empty(),
        _ => expected == observed,
    }
}
