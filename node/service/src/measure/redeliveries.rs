//! Counts the entries that the clients of this node receive after an earlier delivery.

use std::collections::BTreeMap;

use millstream_streams::{Command, GroupName, GroupReadFrom, Outcome, Reply, StreamName};
use parking_lot::Mutex;

/// Twice the number of groups that have metrics.
const GROUPS_MAX: usize = 2_000;

#[derive(Default)]
pub(crate) struct Redeliveries(pub(super) Mutex<BTreeMap<(StreamName, GroupName), u64>>);

impl Redeliveries {
    /// Adds the entries of a result. A claim of ids only is no delivery: consumers keep their entries in that way.
    pub(crate) fn count(&self, command: &Command, outcome: &Outcome) {
        let each = |commands: &[Command], outcomes: &[Outcome]| {
            commands.iter().zip(outcomes).for_each(|(command, outcome)| self.count(command, outcome));
        };
        let Ok(reply) = outcome else { return };
        match (command, reply) {
            (Command::Batch(batch), Reply::Batched(done)) => each(&batch.operations, &done.results),
            (Command::Pipeline(pipeline), Reply::Pipelined(done)) => each(&pipeline.requests, &done.results),
            (Command::Claim(claim), Reply::Claimed(done)) if !claim.ids_only => {
                self.add(&claim.stream, &claim.group, done.ids.len())
            }
            (Command::AutoClaim(claim), Reply::AutoClaimed(done)) if !claim.ids_only => {
                self.add(&claim.stream, &claim.group, done.ids.len())
            }
            (Command::ReadGroup(read), Reply::Delivered(done)) => {
                for (asked, delivery) in read.streams.iter().zip(&done.streams) {
                    let entries = match asked.from {
                        GroupReadFrom::New => delivery.claimed.iter().filter(|it| 0 < it.delivery_count).count(),
                        _ => delivery.ids.len(),
                    };
                    self.add(&asked.stream, &read.group, entries);
                }
            }
            _ => {}
        }
    }

    fn add(&self, stream: &StreamName, group: &GroupName, entries: usize) {
        if entries == 0 {
            return;
        }
        let mut counts = self.0.lock();
        *counts.entry((stream.clone(), group.clone())).or_default() += entries as u64;
        // The metrics show the first groups by name.
        if GROUPS_MAX < counts.len() {
            counts.pop_last();
        }
    }
}
