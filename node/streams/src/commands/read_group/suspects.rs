//! Keeps a [suspect](Group::is_suspect) alone in the reply to a read, whatever streams that has.

use std::ops::Bound::{Excluded, Unbounded};

use super::{Delivery, GroupRead, GroupReadFrom, ReadGroup};
use crate::keyspace::Keyspace;
use crate::state::State;
use crate::stream::group::Group;
use crate::types::refusal::Refusal;

pub(super) struct Suspects {
    /// The positions of the streams that would probably deliver a suspect next.
    next_in: Vec<usize>,
    /// The position of the first stream that returns pending entries of the consumer.
    first_with_own: Option<usize>,
    /// The reply has no other entries.
    pub(super) is_allowed: bool,
    /// The reply has a suspect, and is complete.
    pub(super) is_delivered: bool,
}

impl Suspects {
    /// Refuses a read of several streams if one lacks the group.
    #[inline]
    pub(super) fn before(read: &ReadGroup, keyspace: &Keyspace, now_ms: u64) -> Result<Suspects, Refusal> {
        let mut suspects = Suspects {
            next_in: Vec::new(),
            first_with_own: None,
            is_allowed: !read.is_continuation,
            is_delivered: false,
        };
        if read.streams.len() == 1 {
            return Ok(suspects);
        }
        for (position, GroupRead { stream, from }) in read.streams.iter().enumerate() {
            let (_, group) = keyspace.find_group(stream, &read.group)?;
            match from {
                GroupReadFrom::New if has_suspect_next(group, read, now_ms) => suspects.next_in.push(position),
                GroupReadFrom::New => {}
                GroupReadFrom::PendingAfter(after) => {
                    let consumer = group.consumers().named(&read.consumer);
                    let next = consumer.and_then(|it| it.pending().range((Excluded(*after), Unbounded)).next());
                    suspects.is_allowed &= next.is_none();
                    suspects.first_with_own = suspects.first_with_own.or(next.map(|_| position));
                    if next.is_some_and(|id| group.is_suspect_if_repeated(*id)) {
                        suspects.next_in.push(position);
                    }
                }
            }
        }
        Ok(suspects)
    }

    /// The order in which the streams are read. Those with a suspect are first, or a busy stream before them would block them forever.
    #[inline]
    pub(super) fn order(&self, streams: usize) -> impl Iterator<Item = usize> + use<> {
        let first = self.next_in.clone();
        first.clone().into_iter().chain((0..streams).filter(move |position| first.binary_search(position).is_err()))
    }

    /// Returns true if a stream before this position returns pending entries of the consumer.
    pub(super) fn has_own_before(&self, position: usize) -> bool {
        self.first_with_own.is_some_and(|first| first < position)
    }

    pub(super) fn note(&mut self, delivery: &Delivery) {
        self.is_allowed &= delivery.ids.is_empty() || crate::mutant!(SuspectJoinsOtherStream);
        self.is_delivered |= delivery.is_suspect && !crate::mutant!(SuspectJoinsOtherStream);
    }
}

fn has_suspect_next(group: &Group, read: &ReadGroup, now_ms: u64) -> bool {
    if group.policy().is_none() {
        return false;
    }
    let probe = if group.limits().is_circuit_open() { group.next_probe() } else { None };
    let ready = group.queue().index().ready.first().copied();
    let in_turn = group.next_in_turn().map(|(id, _)| id);
    let idle = read.claim_min_idle_ms.and_then(|min_idle_ms| group.idle_suspect(min_idle_ms, now_ms));
    probe.or(idle).or(ready).or(in_turn).is_some_and(|id| group.is_suspect_if_claimed(id))
}

/// Returns true if the consumer is at its limit, and would claim a suspect among its own entries first.
fn has_own_idle_suspect(group: &Group, read: &ReadGroup, now_ms: u64) -> bool {
    let (Some(min_idle_ms), Some(consumer)) = (read.claim_min_idle_ms, group.consumers().number(&read.consumer)) else {
        return false;
    };
    if 0 < group.capacity_of(consumer) {
        return false;
    }
    let first = group.pending_of(consumer).find(|pending| pending.is_claimable(min_idle_ms, now_ms));
    first.is_some_and(|pending| group.is_suspect_if_claimed(pending.id))
}

impl State {
    /// Returns true if a read would probably deliver a suspect.
    pub fn has_suspect_for(&self, read: &ReadGroup) -> bool {
        let mut groups = read.streams.iter().filter_map(|it| self.keyspace.find_group(&it.stream, &read.group).ok());
        let now_ms = self.clock_ms();
        groups.any(|(_, group)| has_suspect_next(group, read, now_ms) || has_own_idle_suspect(group, read, now_ms))
    }
}
