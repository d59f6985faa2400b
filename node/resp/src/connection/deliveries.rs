//! Remembers the last deliveries on a connection, to recognise a late XNACK.
//!
//! XNACK names no consumer. If a connection has received an entry, the XNACK of that entry counts as sent by the consumer that got it.
//! Otherwise the sender is unknown, because a pool may give a worker any connection.

use std::collections::VecDeque;
use std::ops::RangeInclusive;

use millstream_streams::{
    Command, ConsumerName, Delivery, EntryId, GroupName, Nack, Outcome, ReadGroup, Reply, StreamName,
};

/// Limits the memory of a connection. An XNACK for an older delivery is applied, as in Redis.
const DELIVERIES_MAX: usize = 64;

struct Received {
    stream: StreamName,
    group: GroupName,
    consumer: ConsumerName,
    ids: RangeInclusive<EntryId>,
}

/// The oldest first. All deliveries of one group have the same consumer.
#[derive(Default)]
pub(super) struct Deliveries(VecDeque<Received>);

impl Deliveries {
    /// Remembers what a command has delivered, if it is a group read or a claim.
    pub(super) fn note(&mut self, command: &Command, outcome: &Outcome) {
        match (command, outcome) {
            (Command::ReadGroup(read), Ok(Reply::Delivered(delivered))) => self.note_read(read, &delivered.streams),
            (Command::Claim(claim), Ok(Reply::Claimed(claimed))) => {
                self.add(&claim.stream, &claim.group, &claim.consumer, &claimed.ids)
            }
            (Command::AutoClaim(claim), Ok(Reply::AutoClaimed(claimed))) => {
                self.add(&claim.stream, &claim.group, &claim.consumer, &claimed.ids)
            }
            _ => {}
        }
    }

    /// `deliveries` has one item for each stream of the read.
    fn note_read(&mut self, read: &ReadGroup, deliveries: &[Delivery]) {
        for (source, delivery) in read.streams.iter().zip(deliveries) {
            self.add(&source.stream, &read.group, &read.consumer, &delivery.ids);
        }
    }

    fn add(&mut self, stream: &StreamName, group: &GroupName, consumer: &ConsumerName, ids: &[EntryId]) {
        let is_of_group = |it: &Received| it.stream == *stream && it.group == *group;
        if self.0.iter().rfind(|it| is_of_group(it)).is_some_and(|it| it.consumer != *consumer) {
            // The connection has passed to another worker, so its earlier deliveries say nothing about a sender.
            self.0.retain(|it| !is_of_group(it));
        }
        let Some((&first, &last)) = ids.iter().min().zip(ids.iter().max()) else { return };
        if self.0.len() == DELIVERIES_MAX {
            self.0.pop_front();
        }
        self.0.push_back(Received {
            stream: stream.clone(),
            group: group.clone(),
            consumer: consumer.clone(),
            ids: first..=last,
        });
    }

    /// The consumer for which this connection has received one of the released entries.
    pub(super) fn sender(&self, nack: &Nack) -> Option<ConsumerName> {
        let mut of_group = self.0.iter().filter(|it| it.stream == nack.stream && it.group == nack.group);
        of_group.rfind(|it| nack.ids.iter().any(|id| it.ids.contains(id))).map(|it| it.consumer.clone())
    }
}
