//! The numbers of the subscribers of all nodes, for the replies to PUBLISH and PUBSUB. The delivery of messages does not depend
//! on them.
//!
//! They are values in [`SUBSCRIBERS_DB`]. A node has one hash from names to numbers for each kind of subscription, and a string
//! with the version of its last report. All of them expire unless the node reports again, so the subscribers of a failed node are
//! soon not counted any more.

use std::collections::BTreeSet;
use std::num::NonZeroU64;

use minicbor::{Decode, Encode};

use super::common::apply::{Apply, Context, Stop};
use crate::limits::{NAME_BYTES_MAX, SUBSCRIBER_COUNTS_MAX, SUBSCRIBER_LEASE_MS};
use crate::state::State;
use crate::types::blob::Blob;
use crate::types::channel::SubscriptionKind;
use crate::types::glob;
use crate::types::names::{Key, SUBSCRIBERS_DB};
use crate::types::refusal::Refusal;
use crate::types::value_type::ValueType;
use crate::value::collection::Collection;
use crate::value::record::{Record, Value};

/// The first byte of the key of a version. The key of a hash begins with the number of its kind.
const VERSION: u8 = u8::MAX;

/// Sets numbers of subscribers of a node, and keeps all its numbers for another [`SUBSCRIBER_LEASE_MS`].
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct ReportSubscribers {
    #[n(0)]
    pub node_id: u64,
    /// Increases with each report of a running node.
    #[n(1)]
    pub version: u64,
    /// The last report that the node knows to be applied. The command is refused with `Outdated` if the state no longer has that
    /// report, or has a later one than this. `None`: the command replaces all numbers of the node.
    #[n(2)]
    pub base: Option<u64>,
    /// At most [`SUBSCRIBER_COUNTS_MAX`].
    #[n(3)]
    pub counts: Vec<SubscriberCount>,
}

/// The number of subscribers of a channel or a pattern on one node.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct SubscriberCount {
    #[n(0)]
    pub kind: SubscriptionKind,
    #[n(1)]
    pub name: Blob,
    #[n(2)]
    pub subscribers: u32,
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct SubscribersReported {}

impl ReportSubscribers {
    fn key(&self, first_byte: u8) -> Result<Key, Refusal> {
        let name = [&[first_byte][..], &self.node_id.to_be_bytes()].concat();
        Key::from_bytes(SUBSCRIBERS_DB, &name).map_err(|error| Refusal::invalid("node_id", error.to_string()))
    }
}

/// The version in a record, unless it has expired. The hashes of the node may be deleted before it.
fn version_in(record: &Record, now_ms: u64) -> Option<u64> {
    let Value::String(bytes) = &record.value else { return None };
    let version = u64::from_be_bytes((**bytes).try_into().ok()?);
    (now_ms < record.expires_at_ms?.get()).then_some(version)
}

impl Apply for ReportSubscribers {
    type Reply = SubscribersReported;

    fn keys(&self) -> Vec<&Key> {
        Vec::new()
    }

    fn byte_len(&self) -> usize {
        self.counts.iter().map(|count| size_of::<u64>() + count.name.len()).sum()
    }

    fn check(&self) -> Result<(), Refusal> {
        Refusal::check_limit("counts", self.counts.len() as u64, SUBSCRIBER_COUNTS_MAX as u64)?;
        let longest = self.counts.iter().map(|count| count.name.len()).max().unwrap_or_default();
        Refusal::check_limit("counts.name", longest as u64, NAME_BYTES_MAX as u64)
    }

    fn apply(&self, context: &mut Context<'_>) -> Result<SubscribersReported, Stop> {
        let Context { index, now_ms, .. } = *context;
        let values = &mut context.state.keyspace.values;
        let version_key = self.key(VERSION)?;
        let stored = values.get(&version_key).and_then(|record| version_in(record, now_ms));
        if self.base.is_some_and(|base| stored.is_none_or(|stored| !(base..self.version).contains(&stored))) {
            return Err(Refusal::Outdated.into());
        }
        let expires_at_ms = now_ms.saturating_add(SUBSCRIBER_LEASE_MS);
        for kind in SubscriptionKind::ALL {
            let key = self.key(kind as u8)?;
            if self.base.is_none() && values.get(&key).is_some() {
                values.set(&key, None);
            }
            if self.counts.iter().any(|count| count.kind == kind) {
                values.edit(&key, ValueType::Hash, index, |hash| {
                    for SubscriberCount { name, subscribers, .. } in self.counts.iter().filter(|it| it.kind == kind) {
                        match subscribers {
                            0 => hash.remove(name),
                            _ => hash.set(name, &subscribers.to_be_bytes()),
                        };
                    }
                });
            }
            values.set_expiry(&key, Some(expires_at_ms), index);
        }
        let value = Value::String(self.version.to_be_bytes()[..].into());
        let expires_at_ms = NonZeroU64::new(expires_at_ms);
        values.set(&version_key, Some(Record { value, expires_at_ms, last_change_index: index }));
        Ok(SubscribersReported {})
    }
}

/// The numbers of one kind: a hash for each node. They do not change with the state, so reading them needs no lock.
#[derive(Debug, Clone, Default)]
pub(super) struct Counts(Vec<Value>);

pub(super) fn counts(state: &State, kind: SubscriptionKind) -> Counts {
    let records = state.keyspace.values.scan(SUBSCRIBERS_DB, 0);
    let of_kind = records.filter(|(_, name, _)| name.first() == Some(&(kind as u8)));
    Counts(of_kind.map(|(_, _, record)| record.value.clone()).collect())
}

fn number(bytes: &[u8]) -> u64 {
    bytes.try_into().map_or(0, u32::from_be_bytes).into()
}

impl Counts {
    fn sum(&self, of_node: impl Fn(&Collection) -> u64) -> u64 {
        self.0.iter().filter_map(Value::collection).map(|hash| of_node(&hash)).sum()
    }

    /// The number of names. One that has subscribers at several nodes counts for each of them.
    pub(super) fn len(&self) -> u64 {
        self.0.iter().map(|hash| hash.len() as u64).sum()
    }

    /// The number of subscriptions to exactly this name.
    pub(super) fn of_name(&self, name: &[u8]) -> u64 {
        self.sum(|hash| hash.get(name).map_or(0, number))
    }

    /// The number of subscriptions to patterns that match a channel.
    pub(super) fn of_patterns_matching(&self, channel: &[u8]) -> u64 {
        self.sum(|hash| {
            let matching = hash.items.iter().filter(|(pattern, _)| glob::matches(pattern, channel));
            matching.map(|(_, subscribers)| number(subscribers)).sum()
        })
    }

    /// The names that have subscribers, and that match the pattern if there is one.
    pub(super) fn names(&self, pattern: Option<&[u8]>) -> BTreeSet<Blob> {
        let is_wanted = |name: &&[u8]| pattern.is_none_or(|pattern| glob::matches(pattern, name));
        let mut names = BTreeSet::new();
        for hash in self.0.iter().filter_map(Value::collection) {
            names.extend(hash.items.iter().map(|(name, _)| name).filter(is_wanted).map(Blob::from));
        }
        names
    }
}
