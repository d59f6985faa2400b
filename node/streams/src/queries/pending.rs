//! XPENDING.

use minicbor::{Decode, Encode};

use crate::state::State;
use crate::stream::group::pending::Pending;
use crate::types::budget::Budget;
use crate::types::entry_id::EntryId;
use crate::types::names::{ConsumerName, GroupName, StreamName};
use crate::types::refusal::Refusal;

/// Number of a group's pending entries.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct PendingSummary {
    /// Number of all pending entries, including released ones.
    #[n(0)]
    pub count: u64,
    /// The smallest pending id; `None` if there is none.
    #[n(1)]
    pub min_id: Option<EntryId>,
    /// The greatest pending id; `None` if there is none.
    #[n(2)]
    pub max_id: Option<EntryId>,
    /// The consumers with at least one pending entry, in byte order of their names.
    #[n(3)]
    pub consumers: Vec<ConsumerPending>,
    /// Consumers are missing, because the answer has reached its limit.
    #[n(4)]
    pub more: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct ConsumerPending {
    #[n(0)]
    pub consumer: ConsumerName,
    /// At least 1.
    #[n(1)]
    pub count: u64,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct PendingPage {
    /// In ascending order of their ids.
    #[n(0)]
    pub entries: Vec<PendingEntry>,
    /// The pending entry to continue with, if the answer has reached its limit in bytes or the maximum number of
    /// entries to examine. `None`: these are all entries, or as many as requested.
    #[n(1)]
    pub next: Option<EntryId>,
}

/// A range of a group's pending entries (XPENDING with a range).
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct PendingQuery {
    #[n(0)]
    pub stream: StreamName,
    #[n(1)]
    pub group: GroupName,
    /// Inclusive.
    #[n(2)]
    pub start: EntryId,
    /// Inclusive.
    #[n(3)]
    pub end: EntryId,
    /// Maximum number of entries.
    #[n(4)]
    pub count: u32,
    /// Only entries of this consumer. `None`: all.
    #[n(5)]
    pub consumer: Option<ConsumerName>,
    /// Only entries whose last delivery is at least this many milliseconds ago, and released ones.
    #[n(6)]
    pub min_idle_ms: u64,
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct PendingEntry {
    /// The entry itself may have been deleted.
    #[n(0)]
    pub id: EntryId,
    /// `None`: the entry was released.
    #[n(1)]
    pub consumer: Option<ConsumerName>,
    /// Milliseconds since the last delivery. `None`: the entry was released.
    #[n(2)]
    pub idle_ms: Option<u64>,
    #[n(3)]
    pub delivery_count: u64,
}

impl State {
    /// Returns a function that finds the token and the delivery count of an entry, if this consumer has it.
    pub fn deliveries_of<'a>(
        &'a self,
        stream: &StreamName,
        group: &GroupName,
        consumer: &ConsumerName,
    ) -> impl Fn(EntryId) -> Option<(u64, u64)> + use<'a> {
        let group = self.keyspace.find_group(stream, group).ok();
        let found = group.and_then(|(_, group)| Some((group, group.consumers().number(consumer)?)));
        move |id| {
            let (group, consumer) = found?;
            let pending = group.pending().get(id).filter(|pending| pending.consumer == Some(consumer))?;
            Some((pending.put_number, pending.delivery_count))
        }
    }

    /// Refuses with `GroupNotFound`.
    pub fn pending_summary(&self, stream: &StreamName, group: &GroupName) -> Result<PendingSummary, Refusal> {
        self.pending_summary_within(stream, group, &mut Budget::shared(0))
    }

    pub(crate) fn pending_summary_within(
        &self,
        stream: &StreamName,
        group: &GroupName,
        budget: &mut Budget,
    ) -> Result<PendingSummary, Refusal> {
        let (_, group) = self.keyspace.find_group(stream, group)?;
        let mut consumers = Vec::new();
        for consumer in group.consumers().iter_after(None) {
            let (name, count) = (consumer.name(), consumer.pending().len() as u64);
            if !budget.examine() || (count > 0 && !budget.admit_row(name.as_str())) {
                break;
            }
            if count > 0 {
                consumers.push(ConsumerPending { consumer: name.clone(), count });
            }
        }
        Ok(PendingSummary {
            count: group.pending().len(),
            min_id: group.pending().iter_from(EntryId::MIN).next().map(|pending| pending.id),
            max_id: group.pending().last().map(|pending| pending.id),
            consumers,
            more: budget.is_cut(),
        })
    }

    /// Refuses with `GroupNotFound`.
    pub fn pending_list(&self, query: &PendingQuery, now_ms: u64) -> Result<PendingPage, Refusal> {
        self.pending_list_within(query, now_ms, &mut Budget::shared(0))
    }

    pub(crate) fn pending_list_within(
        &self,
        query: &PendingQuery,
        now_ms: u64,
        budget: &mut Budget,
    ) -> Result<PendingPage, Refusal> {
        let PendingQuery { stream, group, start, end, count, consumer, min_idle_ms } = query;
        let (_, group) = self.keyspace.find_group(stream, group)?;
        let mut page = PendingPage::default();
        let mut visit = |pending: &Pending| {
            if page.entries.len() == *count as usize {
                return false;
            }
            let owner = group.consumers().owner_name(pending);
            let is_wanted = pending.is_claimable(*min_idle_ms, now_ms);
            if !budget.examine() || (is_wanted && !budget.admit_row(owner.map_or("", ConsumerName::as_str))) {
                page.next = Some(pending.id);
                return false;
            }
            if is_wanted {
                page.entries.push(PendingEntry {
                    id: pending.id,
                    consumer: owner.cloned(),
                    idle_ms: pending.consumer.map(|_| pending.idle_ms(now_ms)),
                    delivery_count: pending.delivery_count,
                });
            }
            true
        };
        if end < start {
            return Ok(page);
        }
        match consumer {
            None => {
                let mut in_range = group.pending().iter_from(*start).take_while(|pending| pending.id <= *end);
                in_range.all(&mut visit);
            }
            Some(name) => {
                if let Some(consumer) = group.consumers().named(name) {
                    let own = consumer.pending().range(*start..=*end);
                    own.filter_map(|id| group.pending().get(*id)).all(&mut visit);
                }
            }
        }
        Ok(page)
    }
}
