//! Batches, which are an extension: several commands and queries as one command, atomic on request.

use std::collections::BTreeMap;

use millstream_streams::*;

use crate::arguments::check;
use crate::capacity::UsedStream;
use crate::idempotency::{is_expired, key_of};
use crate::outcome::{Step, Stop, invalid, is_same_refusal};
use crate::state::{Model, Stream};

impl Model {
    pub(crate) fn batch(&mut self, index: u64, command: &Batch, observed: Option<&Outcome>) -> Step<Batched> {
        let Batch { operations, guards, mode } = command;
        if *mode != BatchMode::ContinueOnError {
            self.check_repetition(operations)?;
        }
        for (guard, number) in guards.iter().zip(0..) {
            let (stream, expected) = match guard {
                Guard::Unchanged { stream, last_change_index } => (stream, Some(*last_change_index)),
                Guard::Absent { stream } => (stream, None),
                Guard::LastId { stream, last_id: expected } => {
                    let last_id = self.streams.get(stream).map_or(EntryId::MIN, |stream| stream.last_id);
                    if last_id == *expected {
                        continue;
                    }
                    return Err(Refusal::LastIdDiffers { guard: number, last_id }.into());
                }
                Guard::SameContent { .. } => return Err(Stop::Broken("the model has no hashes of streams".into())),
            };
            let last_change_index = self.streams.get(stream).map(|stream| stream.last_change_index);
            if last_change_index != expected {
                return Err(Refusal::GuardFailed { guard: number, last_change_index }.into());
            }
        }

        let observed_of = |at: usize| match observed {
            Some(Ok(Reply::Batched(batched))) => batched.results.get(at),
            _ => None,
        };
        let observed_refusal = match observed {
            Some(Err(refusal)) => Some(refusal),
            _ => None,
        };
        let is_transaction = matches!(mode, BatchMode::Transaction { .. });
        let before = (self.streams.clone(), self.tokens);
        let mut results = Vec::new();
        // The first approximate trim whose extent is unknown: the outcome of a refused batch does not contain it.
        let mut unsure_after = None;
        let (mut used, mut is_watching) = (BTreeMap::new(), self.ignores_capacity);
        for (at, operation) in operations.iter().enumerate() {
            is_watching &= !matches!(operation, Command::SetCapacity(_));
            for key in operation.keys().into_iter().filter(|_| is_watching && !matches!(operation, Command::Query(_))) {
                let stream = self.streams.get(key).filter(|stream| stream.capacity != Capacity::default());
                let first_use = || UsedStream { before: stream.cloned().unwrap_or_default(), pending: Vec::new() };
                used.entry(key.clone()).or_insert_with(first_use).pending.extend(stream.map(Stream::pending_count));
            }
            if observed_of(at).is_none() && trims_approximately(operation) {
                unsure_after.get_or_insert(at);
            }
            let was_full = self.shared.full;
            let mut outcome = self.run(index, operation, observed_of(at));
            if let (BatchMode::AllOrNothing, Command::Settle(settle), Ok(Reply::Settled(settled))) =
                (mode, operation, &outcome)
                && let Some(lost) = settled.accepted.iter().position(|accepted| !accepted)
            {
                outcome = Err(Refusal::LeaseLost { id: settle.settlements[lost].id }.into());
            }
            if let (Command::Append(append), Err(Stop::Refused(refusals))) = (operation, &outcome)
                && let [Refusal::KeyLastIdDiffers { last_id }] = refusals[..]
                && *mode != BatchMode::ContinueOnError
                && operations.iter().zip(&results).any(|earlier| has_appended(earlier, &append.stream, last_id))
            {
                outcome = Err(invalid().into());
            }
            self.corners.reach_if(self.shared.full, "batch: bounded in bytes");
            self.corners.reach_if(was_full && outcome.is_ok(), "batch: went on without room");
            let is_conditional = matches!(operation, Command::Append(append) if append.if_key_last_id.is_some());
            let limits = match (mode, &outcome) {
                (BatchMode::Transaction { .. }, Err(Stop::Refused(refusals))) if is_conditional => refusals.clone(),
                (BatchMode::Transaction { wants_more }, _) => {
                    self.reached_limits(&outcome, wants_more.contains(&(at as u32)))
                }
                _ => Vec::new(),
            };
            // An invalid operation may have several faults, of which only some are limits.
            let is_ambiguous = matches!(&outcome, Err(Stop::Refused(all)) if limits.len() < all.len());
            let is_observed = matches!(observed_refusal, Some(Refusal::OperationRefused { operation, .. }) if *operation as usize == at);
            if !limits.is_empty() && (is_observed || !is_ambiguous) {
                self.corners.reach("batch: transaction refused at a limit");
                self.undo(before);
                let mut expected: Vec<_> = limits.into_iter().map(|limit| limit.of_operation(at as u32)).collect();
                expected.extend(any_refusal_after(unsure_after, observed_refusal));
                return Err(Stop::Refused(expected));
            }
            match outcome {
                Ok(reply) => results.push(Ok(reply)),
                Err(Stop::Broken(problem)) => return Err(Stop::Broken(format!("operation {at}: {problem}"))),
                Err(Stop::Refused(refusals)) if *mode == BatchMode::AllOrNothing => {
                    self.corners.reach("batch: all-or-nothing, refused");
                    self.corners.reach_if(at > 0, "batch: all-or-nothing, refused and undone");
                    self.undo(before);
                    let number = at as u32;
                    let mut expected: Vec<_> = refusals
                        .into_iter()
                        .map(|refusal| Refusal::OperationRefused { operation: number, refusal: Box::new(refusal) })
                        .collect();
                    expected.extend(any_refusal_after(unsure_after, observed_refusal));
                    return Err(Stop::Refused(expected));
                }
                Err(Stop::Refused(refusals)) => {
                    self.corners.reach("batch: continued after a refusal");
                    let malformed = !check(operation).is_empty();
                    self.corners.reach_if(malformed, "batch: continued after a malformed operation");
                    let same = match observed_of(at) {
                        Some(Err(observed)) => refusals.iter().find(|refusal| is_same_refusal(refusal, observed)),
                        _ => None,
                    };
                    results.push(Err(same.unwrap_or(&refusals[0]).clone()));
                }
            }
        }
        if let Some(refusal) = any_refusal_after(unsure_after, observed_refusal)
            && (*mode == BatchMode::AllOrNothing || is_transaction)
        {
            self.undo(before);
            return Err(refusal.into());
        }
        if let Some(refusal) = self.refusal_of_transaction(&used) {
            self.corners.reach("capacity: a transaction was refused");
            self.undo(before);
            return Err(refusal.into());
        }
        self.corners.reach_if(!guards.is_empty(), "batch: guards held");
        Ok(Batched { results })
    }

    /// A duplicate with a condition shows that the whole transaction was stored before.
    fn check_repetition(&self, operations: &[Command]) -> Result<(), Refusal> {
        let first_id = |operation: &Command| {
            let Command::Append(Append { stream, idempotency: Some(idempotency), fields, .. }) = operation else {
                return None;
            };
            let stream = self.streams.get(stream)?;
            let found = stream.producers.find(&idempotency.producer, &key_of(idempotency, fields));
            found.filter(|id| !is_expired(stream, *id, self.unix_ms()))
        };
        let is_harmless = |it: &Command| matches!(it, Command::Query(_) | Command::Ack(_) | Command::Settle(_));
        for (operation, number) in operations.iter().zip(0..) {
            if let (Command::Append(Append { if_key_last_id: Some(_), .. }), Some(first)) =
                (operation, first_id(operation))
                && !operations.iter().all(|it| is_harmless(it) || first_id(it).is_some())
            {
                return Err(Refusal::StoredBefore { first_id: first }.of_operation(number));
            }
        }
        Ok(())
    }

    /// The limits that an operation of a transaction has reached. `wants_more`: a read must return all that there is.
    fn reached_limits(&self, outcome: &Step<Reply>, wants_more: bool) -> Vec<Refusal> {
        let has_more = match outcome {
            Err(Stop::Broken(_)) => return Vec::new(),
            Err(Stop::Refused(refusals)) => {
                return refusals.iter().filter(|it| matches!(it, Refusal::LimitExceeded { .. })).cloned().collect();
            }
            Ok(Reply::Answer(
                Answer::Entries { more, .. } | Answer::Groups { more, .. } | Answer::Consumers { more, .. },
            )) => *more,
            Ok(Reply::Answer(Answer::Read(found))) => found.iter().any(|found| found.more),
            Ok(Reply::Answer(Answer::Pending(page))) => page.next.is_some(),
            Ok(_) => false,
        };
        if self.shared.full || wants_more && has_more { vec![invalid()] } else { Vec::new() }
    }

    fn undo(&mut self, before: (BTreeMap<StreamName, Stream>, u64)) {
        (self.streams, self.tokens) = before;
        self.changes.clear();
        self.payloads.clear();
    }
}

fn has_appended((operation, result): (&Command, &Outcome), stream: &StreamName, id: EntryId) -> bool {
    let is_new = matches!(result, Ok(Reply::Appended(appended)) if appended.id == id && !appended.duplicate);
    is_new && operation.keys() == [stream]
}

fn trims_approximately(command: &Command) -> bool {
    let policy = match command {
        Command::Append(Append { trim: Some(policy), .. }) | Command::Trim(Trim { policy, .. }) => policy,
        _ => return false,
    };
    policy.approximate && policy.node_size.is_none() && policy.references == References::Keep
}

/// Accepts the observed refusal if it is that of an operation after one whose result the model does not know.
fn any_refusal_after(unsure_after: Option<usize>, observed: Option<&Refusal>) -> Option<Refusal> {
    match observed {
        Some(Refusal::OperationRefused { operation, .. }) if unsure_after? < *operation as usize => observed.cloned(),
        Some(Refusal::StreamFull { .. }) => unsure_after.and(observed.cloned()),
        _ => None,
    }
}
