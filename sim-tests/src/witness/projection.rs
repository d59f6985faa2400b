//! Checks the rules of a group read for the [projection](crate::workload::projection), from the log and without the model.

use std::collections::{BTreeMap, BTreeSet};

use millstream_streams::{Command, Delivered, EntryId, Fields, GroupReadFrom, Outcome, ReadGroup, Reply};

use super::queues::operations;
use crate::workload::projection::{EVENTS, RISKY};

/// What the group of the stream [`EVENTS`] has done.
#[derive(Debug, Default)]
pub(super) struct Projection {
    /// The ordering key is the only field.
    keys: BTreeMap<EntryId, Fields>,
    /// Both since the last move to 0.
    delivered: BTreeSet<EntryId>,
    finished: BTreeSet<EntryId>,
    in_flight: BTreeSet<EntryId>,
    is_paused: bool,
}

impl Projection {
    /// The error describes the broken rule.
    pub(super) fn step(&mut self, command: &Command, outcome: &Outcome) -> Result<(), String> {
        for (operation, outcome) in operations(command, outcome) {
            if let Ok(reply) = outcome
                && operation.keys().iter().any(|key| key.as_str() == EVENTS)
            {
                self.follow(operation, reply)?;
            }
        }
        Ok(())
    }

    fn follow(&mut self, operation: &Command, reply: &Reply) -> Result<(), String> {
        match (operation, reply) {
            (Command::Append(append), Reply::Appended(appended)) => {
                _ = self.keys.insert(appended.id, append.fields.clone())
            }
            (Command::ReadGroup(read), Reply::Delivered(delivered)) => return self.check_read(read, delivered),
            (Command::Ack(ack), Reply::Acked(acked)) => {
                // A delivery from before a move ends without counting.
                self.finished.extend(ack.ids.iter().filter(|id| 0 < acked.acknowledged && self.delivered.contains(id)));
                self.in_flight.retain(|id| !ack.ids.contains(id));
            }
            (Command::Settle(failure), _) => {
                self.in_flight.retain(|id| failure.settlements.iter().all(|it| it.id != *id))
            }
            (Command::SetGroupPosition(_), _) => (self.delivered, self.finished) = Default::default(),
            (Command::PauseGroup(pause), _) => self.is_paused = pause.paused,
            (Command::Claim(claim), Reply::Claimed(claimed)) => {
                if self.is_paused && claim.ids.iter().any(|id| self.in_flight.contains(id)) {
                    return Err(format!("a claim of idle entries has succeeded during a pause: {claimed:?}"));
                }
                self.in_flight.extend(&claimed.ids);
            }
            _ => {}
        }
        Ok(())
    }

    fn check_read(&mut self, read: &ReadGroup, reply: &Delivered) -> Result<(), String> {
        let total: usize = reply.streams.iter().map(|delivery| delivery.ids.len()).sum();
        for (source, delivery) in read.streams.iter().zip(&reply.streams) {
            if source.stream.as_str() == RISKY {
                if !delivery.claimed.is_empty() && 1 < total {
                    return Err(format!("a suspect is not alone: {reply:?}"));
                }
            } else if source.from == GroupReadFrom::New {
                delivery.ids.iter().try_for_each(|id| self.check_delivery(*id))?;
            } else if !delivery.ids.iter().eq(&self.in_flight) {
                return Err(format!("the consumer has {:?}, but its read returns {:?}", self.in_flight, delivery.ids));
            }
        }
        Ok(())
    }

    fn check_delivery(&mut self, id: EntryId) -> Result<(), String> {
        let has_same_key = |other: &&EntryId| self.keys.get(other) == self.keys.get(&id);
        let next = self.keys.keys().filter(has_same_key).find(|id| !self.finished.contains(id));
        let other = self.in_flight.iter().find(has_same_key);
        if self.is_paused || next != Some(&id) || other.is_some() {
            return Err(format!(
                "{id} was delivered; next of its key: {next:?}, in flight: {other:?}, paused: {}",
                self.is_paused
            ));
        }
        self.delivered.insert(id);
        self.in_flight.insert(id);
        Ok(())
    }
}
