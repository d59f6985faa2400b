//! The policy of a group, and what its entries wait for.

use minicbor::{Decode, Encode};

use crate::encoding::codec;
use crate::state::State;
use crate::stream::group::policy::{Policy, PolicyCounters};
use crate::types::entry::Entry;
use crate::types::entry_id::EntryId;
use crate::types::names::{ConsumerName, GroupName, StreamName};
use crate::types::refusal::Refusal;

/// With a policy, each pending or waiting entry counts in exactly one of `in_flight`, `ready`, `in_backoff`, `held` and `dead`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct PolicyInfo {
    #[n(0)]
    pub policy: Option<Policy>,
    #[n(1)]
    pub paused: bool,
    /// Entries that consumers have.
    #[n(2)]
    pub in_flight: u64,
    /// Entries that the next reader gets.
    #[n(3)]
    pub ready: u64,
    #[n(4)]
    pub in_backoff: u64,
    /// Entries that wait for an earlier one with the same ordering key.
    #[n(5)]
    pub held: u64,
    /// Entries that wait for their append to the dead-letter stream.
    #[n(6)]
    pub dead: u64,
    #[n(7)]
    pub counters: PolicyCounters,
    /// Entries that the group has passed and will read later. They are not pending. `None`: none.
    #[n(8)]
    pub deferred: Option<u64>,
    /// The circuit breaker is open.
    #[n(9)]
    #[cbor(with = "codec::flag", has_nil)]
    pub is_circuit_open: bool,
    /// Entries of the group or of a value wait for the rate limit.
    #[n(10)]
    #[cbor(with = "codec::flag", has_nil)]
    pub is_rate_limited: bool,
    /// The ready and held entries that no consumer has received yet. They count in the lag, and are not pending. `None`: none.
    #[n(11)]
    pub waiting: Option<u64>,
    /// The position of the group, if [`GroupInfo::last_delivered_id`](crate::GroupInfo::last_delivered_id) is before it.
    #[n(12)]
    pub last_passed_id: Option<EntryId>,
}

/// What a read of new entries would find in a group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Availability {
    /// The read would deliver entries, or at least move the group's position. `has_policy` is also true until the unread
    /// entries of a removed policy are delivered.
    Entries { has_policy: bool },
    /// Only other consumers can get entries, because this one has as many as the policy allows.
    OnlyForOthers,
    /// There are no entries. `may_claim`: no limit restricts the pending ones that a read with CLAIM may find.
    Nothing { may_claim: bool },
}

impl State {
    /// Refuses with `StreamNotFound` and `GroupNotFound`.
    pub fn policy_info(&self, stream: &StreamName, group: &GroupName) -> Result<PolicyInfo, Refusal> {
        self.keyspace.find_stream(stream)?;
        let (_, group) = self.keyspace.find_group(stream, group)?;
        let info = PolicyInfo {
            paused: group.limits().is_paused(),
            in_flight: group.pending().in_flight(),
            deferred: Some(group.deferred_entries()).filter(|entries| 0 < *entries),
            waiting: Some(group.unread().waiting_count()).filter(|entries| 0 < *entries),
            last_passed_id: Some(group.position().last_id()).filter(|id| *id != (self.rule_set().reported_id)(group)),
            ..PolicyInfo::default()
        };
        let Some(policy) = group.policy() else { return Ok(info) };
        let index = group.queue().index();
        Ok(PolicyInfo {
            policy: Some(policy.clone()),
            ready: group.queue().ready_count(),
            in_backoff: index.backoff.len() as u64,
            held: index.held,
            dead: index.dead.len() as u64,
            counters: group.limits().counters(),
            is_circuit_open: group.limits().is_circuit_open(),
            is_rate_limited: group.limits().is_rate_limited(&index.turns),
            ..info
        })
    }

    /// Returns true if a group has passed an entry that is not pending, and will read it later.
    pub fn is_deferred(&self, stream: &StreamName, group: &GroupName, entry: &Entry) -> bool {
        let Ok((_, group)) = self.keyspace.find_group(stream, group) else { return false };
        group.position().has_passed(entry.id) && !group.has_read(entry)
    }

    /// The ids from `start` on that wait for their first delivery. Refuses with `GroupNotFound`.
    pub fn waiting_ids(
        &self,
        stream: &StreamName,
        group: &GroupName,
        start: EntryId,
    ) -> Result<impl Iterator<Item = EntryId> + use<'_>, Refusal> {
        let (_, group) = self.keyspace.find_group(stream, group)?;
        Ok(group.unread().all_waiting().range(start..).map(|(id, _)| *id))
    }

    /// Returns true if an entry that a consumer has received was probably cancelled: it is no longer pending, and may have been deleted.
    /// Only its block could tell for certain.
    pub fn may_be_cancelled(&self, stream: &StreamName, group: &GroupName, id: EntryId) -> bool {
        self.keyspace.find_group(stream, group).is_ok_and(|(stream, group)| {
            id <= stream.entries.counters().max_deleted_id && group.pending().get(id).is_none()
        })
    }

    /// The ids of the first `count` entries that a consumer has.
    pub fn pending_ids(
        &self,
        stream: &StreamName,
        group: &GroupName,
        consumer: &ConsumerName,
        count: usize,
    ) -> Vec<EntryId> {
        let group = self.keyspace.find_group(stream, group).ok().map(|(_, group)| group);
        let consumer = group.and_then(|group| group.consumers().named(consumer));
        consumer.into_iter().flat_map(|consumer| consumer.pending().iter()).take(count).copied().collect()
    }

    /// The number of tenants whose entries wait because they have as many in flight as the policy allows.
    pub fn tenants_at_limit(&self, stream: &StreamName, group: &GroupName) -> u64 {
        self.keyspace.find_group(stream, group).map_or(0, |(_, group)| group.queue().index().turns.count_at_limit())
    }

    /// The number of tenants that consumers have put on hold.
    pub fn tenants_on_hold(&self, stream: &StreamName, group: &GroupName) -> u64 {
        self.keyspace.find_group(stream, group).map_or(0, |(_, group)| group.queue().index().turns.held_count())
    }

    /// Returns true if a consumer that finds no entries now could get one that is appended next.
    pub fn has_room_for_new_entry(&self, stream: &StreamName, group: &GroupName, consumer: &ConsumerName) -> bool {
        self.keyspace.find_group(stream, group).is_ok_and(|(_, group)| {
            let consumer = group.consumers().number(consumer);
            !group.is_stalled() && consumer.is_some_and(|consumer| 0 < group.capacity_for(consumer))
        })
    }

    /// Refuses with `GroupNotFound` and `WrongType`.
    pub fn availability(
        &self,
        stream: &StreamName,
        group: &GroupName,
        consumer: &ConsumerName,
    ) -> Result<Availability, Refusal> {
        self.keyspace.check_stream(stream)?;
        let (stream, group) = self.keyspace.find_group(stream, group)?;
        let has_capacity = group.consumers().number(consumer).is_none_or(|consumer| 0 < group.capacity_for(consumer));
        Ok(match (0 < group.available(&stream.entries), has_capacity) {
            (true, true) => Availability::Entries {
                has_policy: group.policy().is_some() || !group.unread().is_empty() || group.position().is_rewound(),
            },
            (true, false) => Availability::OnlyForOthers,
            (false, may_claim) => Availability::Nothing { may_claim },
        })
    }
}
