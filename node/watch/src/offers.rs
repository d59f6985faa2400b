//! Offers the entries of an append to the waiters of its groups before the append is committed.
//!
//! A read that enters the log directly behind an append shares its commit, so a job waits for one sync instead of two. An offer
//! promises nothing, as the append may still be refused. If no waiter takes the entries, applying the append wakes the waiters, like any
//! other change.
//!
//! Offers follow the order of the queue. They never pass a waiter whose read is in the log, because that read may deliver nothing.

use std::collections::BTreeMap;
use std::sync::Arc;

use millstream_streams::{GroupName, StreamName};

use super::demand::{Awaited, Demand, Offer, Unoffered};
use super::queues::Queues;
use super::registry::Watch;

/// Only this many waiters at the front of a queue get offers, because each of them looks at those before it.
const OFFERS_MAX: usize = 64;

/// A command with appends that is on its way through the log. To be dropped when it is applied or has failed.
#[derive(Debug)]
pub struct Unapplied {
    watch: Arc<Watch>,
    command: u64,
    streams: Vec<StreamName>,
}

impl Watch {
    /// Of the streams of some appends, those that have waiters, each with its number of entries.
    pub fn awaited_entries<'a>(&self, appends: impl Iterator<Item = &'a StreamName>) -> Vec<(StreamName, u64)> {
        let queues = &self.waiting().queues.queues;
        let mut awaited = BTreeMap::new();
        if !queues.is_empty() {
            for stream in appends.filter(|stream| queues.contains_key(*stream)) {
                *awaited.entry(stream).or_default() += 1;
            }
        }
        awaited.into_iter().map(|(stream, entries)| (stream.clone(), entries)).collect()
    }

    /// Offers the [awaited entries](Self::awaited_entries) of a command whose place in the log is certain.
    pub fn offer(self: &Arc<Self>, entries: Vec<(StreamName, u64)>, awaited: Awaited) -> Unapplied {
        let queues = &mut self.waiting().queues;
        let command = queues.offered_commands;
        queues.offered_commands += 1;
        for (stream, entries) in &entries {
            let mut groups = Vec::new();
            for (group, queue) in queues.queues.get_mut(stream).into_iter().flatten() {
                if !group.is_of_type() && !queue.all.is_empty() {
                    queue.unoffered.push_back(Unoffered { command, entries: *entries });
                    groups.push(group.clone());
                }
            }
            for group in groups {
                queues.make_offers(stream, &group, Some(&awaited));
            }
        }
        Unapplied { watch: self.clone(), command, streams: entries.into_iter().map(|(stream, _)| stream).collect() }
    }
}

impl Queues {
    /// Offers the entries of a queue to its first waiters, and wakes those.
    pub(super) fn make_offers(&mut self, stream: &StreamName, group: &GroupName, mut awaited: Option<&Awaited>) {
        let Some(queue) = self.queues.get_mut(stream).and_then(|groups| groups.get_mut(group)) else { return };
        let mut woken = Vec::new();
        for ticket in queue.all.iter().take(OFFERS_MAX) {
            if queue.unoffered.is_empty() {
                break;
            }
            let Some(waiter) = self.waiters.get_mut(ticket).filter(|waiter| !waiter.is_reading) else { break };
            let Demand { entries, is_awaited } = waiter.demand;
            if entries == 0 {
                break;
            }
            // The waiters behind this one cannot propose their reads sooner than it does.
            awaited = awaited.filter(|_| is_awaited);
            let offer = waiter.offer.get_or_insert_with(|| {
                woken.push(*ticket);
                Offer { room: entries, awaited: awaited.cloned() }
            });
            while 0 < offer.room
                && let Some(first) = queue.unoffered.front_mut()
            {
                let taken = first.entries.min(offer.room);
                offer.room -= taken;
                first.entries -= taken;
                if first.entries == 0 {
                    queue.unoffered.pop_front();
                }
            }
        }
        woken.into_iter().for_each(|ticket| self.wake(ticket));
    }
}

impl Drop for Unapplied {
    fn drop(&mut self) {
        let queues = &mut self.watch.waiting().queues;
        for stream in &self.streams {
            let Some(groups) = queues.queues.get_mut(stream) else { continue };
            for queue in groups.values_mut() {
                // Commands are applied in order. If this one was only given up, the earlier ones merely lose their offers.
                while queue.unoffered.front().is_some_and(|first| first.command <= self.command) {
                    queue.unoffered.pop_front();
                }
            }
            groups.retain(|_, queue| queue.is_used());
            if groups.is_empty() {
                queues.queues.remove(stream);
            }
        }
    }
}
