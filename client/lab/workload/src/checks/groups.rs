//! Collects the events of each group's entries: possible and certain deliveries, acknowledgements and releases.

use std::collections::{BTreeMap, BTreeSet};

use super::ledger::Stream;
use super::{Evidence, Ledger, NEVER};
use crate::history::{Action, Call, GroupName, Id, Outcome, Removed};

/// A possible or certain event of an entry.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Event<'a> {
    pub call: &'a Call,
    pub kind: Kind,
    /// Whether the event occurred before the response.
    pub is_certain: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    /// Delivered as a new entry.
    New,
    /// Read again by its owner.
    Again,
    Claimed,
    /// Acknowledged by this call or before.
    Acknowledged,
    Released,
    /// Removed from the pending entries, since the entry is no longer in the stream.
    Dropped,
}

impl Kind {
    pub(crate) fn is_delivery(self) -> bool {
        matches!(self, Kind::New | Kind::Again | Kind::Claimed)
    }

    /// Whether the entry may not be pending any more afterwards.
    pub(crate) fn is_end(self) -> bool {
        matches!(self, Kind::Acknowledged | Kind::Dropped)
    }
}

impl<'a> Event<'a> {
    /// The consumer that received the entry.
    pub(crate) fn consumer(&self) -> &'a str {
        self.call.action.consumer().unwrap_or_default()
    }

    /// The time at which the event has certainly occurred.
    pub(crate) fn by(&self) -> u64 {
        if self.is_certain { self.call.settled().unwrap_or(NEVER) } else { NEVER }
    }
}

/// The events of a group.
#[derive(Default)]
pub(crate) struct GroupEvents<'a> {
    /// By entry.
    pub entries: BTreeMap<Id, Vec<Event<'a>>>,
    /// Calls without a response that may have delivered any entry.
    pub open: Vec<Event<'a>>,
    /// Answered claims. The response to a repeat contains only those entries of the first attempt that are still in the
    /// stream.
    answered: Vec<Event<'a>>,
    /// Answered reads of new entries.
    answered_reads: Vec<&'a Call>,
}

impl<'a> GroupEvents<'a> {
    /// All groups that were not created, moved or deleted during the simulation.
    pub(crate) fn all(evidence: &'a Evidence, ledger: &Ledger<'a>) -> BTreeMap<&'a GroupName, GroupEvents<'a>> {
        let mut books: BTreeMap<&GroupName, GroupEvents<'_>> = BTreeMap::new();
        for call in evidence.calls.iter().filter(|call| call.may_have_effect()) {
            let Some(group) = call.action.group().filter(|group| !ledger.changed_groups.contains(group)) else {
                continue;
            };
            books.entry(group).or_default().add(call);
        }
        for (group, book) in &mut books {
            if let Some(stream) = ledger.stream(&group.0) {
                book.add_omitted(stream);
            }
        }
        books
    }

    /// A repeated read leaves out the entries that were deleted since. So an entry that no read has returned may have been delivered by
    /// any read that was answered after its deletion.
    fn add_omitted(&mut self, stream: &Stream<'_>) {
        let mut reads = std::mem::take(&mut self.answered_reads);
        reads.sort_by_key(|read| read.settled());
        for &id in stream.entries.keys() {
            if self.entries.get(&id).is_some_and(|events| events.iter().any(|event| event.kind == Kind::New)) {
                continue;
            }
            let earlier = reads.partition_point(|read| !stream.may_be_gone(id, read.settled().unwrap_or(NEVER)));
            // A consumer makes one call at a time, so its first such read allows the most.
            let mut consumers = BTreeSet::new();
            for read in reads.iter().skip(earlier).filter(|read| consumers.insert(read.action.consumer())) {
                self.note(id, read, Kind::New, false);
            }
        }
    }

    fn add(&mut self, call: &'a Call) {
        let kind = match &call.action {
            Action::ReadGroup { .. } => Kind::New,
            Action::ReadPending { .. } => Kind::Again,
            Action::Claim { .. } | Action::AutoClaim { .. } => Kind::Claimed,
            Action::Ack { .. } | Action::AckAndDelete { .. } => Kind::Acknowledged,
            Action::Nack { .. } => Kind::Released,
            _ => return,
        };
        match (&call.action, call.outcome()) {
            (action, Some(Outcome::Delivered { entries, deleted })) => {
                for entry in entries {
                    self.note(entry.id, call, kind, true);
                }
                for id in deleted {
                    // A read of own entries lists deleted ones and leaves them pending. A claim may remove them from the
                    // pending entries.
                    let kind = if kind == Kind::Claimed { Kind::Dropped } else { kind };
                    self.note(*id, call, kind, kind == Kind::Dropped);
                }
                if kind == Kind::New {
                    self.answered_reads.push(call);
                }
                if matches!(action, Action::Claim { .. } | Action::AutoClaim { .. }) {
                    self.answered.push(Event { call, kind: Kind::Claimed, is_certain: false });
                }
                // The claim requested this id and did not return it, so the entry may be deleted.
                if let Action::Claim { ids, .. } = action {
                    let missing = ids.iter().filter(|id| entries.iter().all(|entry| entry.id != **id));
                    missing.for_each(|id| self.note(*id, call, Kind::Dropped, false));
                }
            }
            (Action::Claim { ids, .. }, _) => {
                for id in ids {
                    self.note(*id, call, Kind::Claimed, false);
                    self.note(*id, call, Kind::Dropped, false);
                }
            }
            (Action::Ack { ids, .. } | Action::AckAndDelete { ids, .. }, outcome) => {
                let is_certain = outcome.is_some_and(|outcome| outcome.acknowledged().is_some());
                ids.iter().for_each(|id| self.note(*id, call, Kind::Acknowledged, is_certain));
            }
            (Action::Nack { ids, .. }, outcome) => {
                let is_certain = matches!(outcome, Some(Outcome::Released(count)) if *count == ids.len() as u64);
                ids.iter().for_each(|id| self.note(*id, call, Kind::Released, is_certain));
            }
            _ => self.open.push(Event { call, kind, is_certain: false }),
        }
    }

    fn note(&mut self, id: Id, call: &'a Call, kind: Kind, is_certain: bool) {
        self.entries.entry(id).or_default().push(Event { call, kind, is_certain });
    }

    /// Whether this consumer can have owned the entry at any time between `from` and `to`. For `None`: whether the
    /// entry can have been without an owner after a release. Repeated reads are ignored, since only an owner gets a
    /// result.
    pub(crate) fn can_own(&self, id: Id, consumer: Option<&str>, from: u64, to: u64) -> bool {
        let events = self.entries.get(&id).map_or(&[][..], Vec::as_slice);
        let is_gain = |event: &&Event<'_>| match consumer {
            Some(consumer) => matches!(event.kind, Kind::New | Kind::Claimed) && event.consumer() == consumer,
            None => event.kind == Kind::Released,
        };
        // The latest event before `from` that certainly ended the ownership.
        let is_own_repeat = |event: &Event<'_>| event.kind == Kind::Again && Some(event.consumer()) == consumer;
        let is_loss = |event: &&Event<'_>| !is_gain(event) && !is_own_repeat(event) && event.by() < from;
        let losses = events.iter().filter(is_loss);
        let lost = losses.map(|event| event.call.made).max().unwrap_or(0);
        let is_open = |event: &Event<'_>| event.call.made < to;
        events.iter().filter(is_gain).any(|event| is_open(event) && lost <= event.by())
            || self.open.iter().chain(self.hidden(id, from, to)).filter(is_gain).any(is_open)
    }

    /// Claims in progress between `from` and `to` that may have taken the entry without returning it, because it was
    /// acknowledged or deleted before the response.
    pub(crate) fn hidden(&self, id: Id, from: u64, to: u64) -> impl Iterator<Item = &Event<'a>> {
        let events = self.entries.get(&id).map_or(&[][..], Vec::as_slice);
        self.answered.iter().filter(move |claim| {
            let settled = claim.call.settled().unwrap_or(NEVER);
            let is_end = |event: &Event<'_>| event.kind.is_end() && event.call.made < settled;
            claim.call.made < to && from < settled && events.iter().any(is_end)
        })
    }
}

/// The ids that an acknowledgement has removed from the pending entries; `None` if unknown.
pub(crate) fn acknowledged_by(call: &Call) -> Option<Vec<Id>> {
    let (_, ids) = call.action.acknowledges()?;
    match call.outcome()? {
        Outcome::Acknowledged(count) => (*count == ids.len() as u64).then(|| ids.to_vec()),
        Outcome::Removed(removed) => {
            let acknowledged = ids.iter().zip(removed).filter(|(_, removed)| **removed != Removed::NotFound);
            Some(acknowledged.map(|(id, _)| *id).collect())
        }
        _ => None,
    }
}
