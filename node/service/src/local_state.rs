//! What the protocols may know about the state of their node, besides the answers to queries. They cannot reach the state itself.
//!
//! Each function takes the lock of the state once. Its result may be outdated, unless the caller has passed a
//! [barrier](crate::Service::barrier).

use millstream_node_watch::WatchedKeys;
use millstream_streams::{
    ClusterLimits, Command, ConsumerName, EntryId, GroupName, Guard, Key, KeyspaceEvents, ReadGroup, Refusal,
    RequestKeyMemory, State, StreamName,
};

use crate::LocalNode;

/// The memory of all values in bytes, and what has expired.
#[derive(Debug, Clone, Copy)]
pub struct ValueFigures {
    pub bytes: u64,
    pub peak_bytes: u64,
    pub bytes_max: u64,
    pub expired_keys: u64,
    pub expired_fields: u64,
}

/// What CONFIG SET changes for the whole cluster.
#[derive(Debug, Clone, Copy)]
pub struct ClusterSettings {
    pub limits: ClusterLimits,
    pub value_bytes_max: u64,
    pub events: KeyspaceEvents,
}

/// The keys of one database.
#[derive(Debug, Clone, Copy)]
pub struct DatabaseFigures {
    pub db: u8,
    pub keys: usize,
    pub keys_with_expiry: usize,
    /// The mean time until those expire, in milliseconds.
    pub mean_ttl_ms: u64,
    pub hashes_with_expiries: usize,
}

impl LocalNode<'_> {
    fn with_state<R>(self, read: impl FnOnce(&State) -> R) -> R {
        self.0.replica.with_state(read)
    }

    /// The index of the last log entry in the state.
    pub fn applied_index(self) -> u64 {
        self.with_state(State::applied_index)
    }

    /// The address that a node has registered for Redis clients.
    pub fn redis_address(self, node_id: u64) -> Option<String> {
        self.with_state(|state| state.node(node_id)?.redis_address.clone())
    }

    /// Whether a session belongs to a user; `None` if it does not exist or has no owner.
    pub fn is_session_of(self, session: u64, user: &str) -> Option<bool> {
        self.with_state(|state| Some(state.session_owner(session)? == user))
    }

    pub fn request_key_memory(self) -> RequestKeyMemory {
        self.with_state(State::request_key_memory)
    }

    pub fn settings(self) -> ClusterSettings {
        self.with_state(|state| ClusterSettings {
            limits: *state.limits(),
            value_bytes_max: state.value_memory().1,
            events: state.keyspace_events(),
        })
    }

    /// Returns true if values have reached their limit of memory.
    pub fn is_out_of_memory(self) -> bool {
        self.with_state(State::is_out_of_memory)
    }

    pub fn value_figures(self) -> ValueFigures {
        self.with_state(|state| {
            let (bytes, bytes_max) = state.value_memory();
            let (expired_keys, expired_fields) = state.expired_counts();
            ValueFigures { bytes, peak_bytes: state.peak_value_memory(), bytes_max, expired_keys, expired_fields }
        })
    }

    /// Leaves out the empty databases.
    pub fn database_figures(self) -> Vec<DatabaseFigures> {
        let now_ms = self.0.replica.time().now_ms();
        self.with_state(|state| {
            let figures =
                (0..=u8::MAX).zip(state.expiries()).map(|(db, (keys_with_expiry, mean_ms))| DatabaseFigures {
                    db,
                    keys: state.key_count(db),
                    keys_with_expiry,
                    mean_ttl_ms: mean_ms.saturating_sub(now_ms),
                    hashes_with_expiries: state.hashes_with_expiries(db),
                });
            figures.filter(|database| 0 < database.keys).collect()
        })
    }

    /// The keys that have expired by the clock of this node, or have such a field, but are still in the state.
    #[inline]
    pub fn expired_keys<'k>(self, keys: impl Iterator<Item = &'k Key>) -> Vec<Key> {
        self.with_state(|state| {
            // The clock takes longer to read than this check.
            if !state.may_have_expired(u64::MAX) {
                return Vec::new();
            }
            let now_ms = if millstream_streams::mutant!(ReadsExpireLocally) {
                self.0.replica.world().clock.wall_ms()
            } else {
                self.0.replica.time().now_ms_of(state)
            };
            if !state.may_have_expired(now_ms) {
                return Vec::new();
            }
            keys.filter(|key| state.has_expired_data(key, now_ms)).cloned().collect()
        })
    }

    /// Adds a guard for each key that has none (WATCH). It holds until the key changes.
    pub fn add_guards(self, watched: &mut WatchedKeys, keys: Vec<Key>) {
        let clock = &self.0.replica.world().clock;
        self.with_state(|state| {
            let now_ms =
                if millstream_streams::mutant!(WatchExpiresLocally) { clock.wall_ms() } else { state.clock_ms() };
            for key in keys {
                watched.add(state.watch(key, now_ms));
            }
        });
    }

    /// Returns true if a watched key has changed, even if the change was reverted.
    pub fn have_changed(self, watched: &WatchedKeys) -> bool {
        // This check would hide that planted bug.
        !millstream_streams::mutant!(WatchExpiresLocally) && self.with_state(|state| watched.have_changed(state))
    }

    pub fn guards_hold(self, guards: &[Guard]) -> bool {
        self.with_state(|state| state.check_guards(guards, state.clock_ms())).is_ok()
    }

    /// The lease of a group in milliseconds. Refuses with `StreamNotFound` and `GroupNotFound`.
    pub fn lease_ms(self, stream: &StreamName, group: &GroupName) -> Result<Option<u64>, Refusal> {
        let info = self.with_state(|state| state.policy_info(stream, group))?;
        Ok(info.policy.and_then(|policy| policy.lease_ms))
    }

    /// Returns true if the policy of a group allows only one delivery of each entry.
    pub fn delivers_once(self, stream: &StreamName, group: &GroupName) -> bool {
        let info = self.with_state(|state| state.policy_info(stream, group));
        info.is_ok_and(|info| info.policy.is_some_and(|policy| policy.max_deliveries == Some(1)))
    }

    /// Returns true if a quota applies to a key of these commands.
    pub fn has_quota<'c>(self, commands: impl Iterator<Item = &'c Command>) -> bool {
        let mut keys = commands.flat_map(Command::keys);
        self.with_state(|state| state.quotas().next().is_some() && keys.any(|key| state.has_quota(key)))
    }

    /// Returns true if a quota would refuse a group read of this consumer.
    pub fn lacks_room_for_read(self, stream: &StreamName, group: &GroupName, consumer: &ConsumerName) -> bool {
        self.with_state(|state| state.lacks_room_for_read(stream, group, consumer))
    }

    /// Calls `read` under the lock. It gets the applied index, and a function that returns the token and the delivery count of an
    /// entry that the consumer has.
    pub fn with_deliveries(
        self,
        (stream, group, consumer): (&StreamName, &GroupName, &ConsumerName),
        read: impl FnOnce(u64, &dyn Fn(EntryId) -> Option<(u64, u64)>),
    ) {
        self.with_state(|state| read(state.applied_index(), &state.deliveries_of(stream, group, consumer)));
    }

    /// The ids of the first `count` entries that a consumer has.
    pub fn pending_ids(
        self,
        (stream, group, consumer): (&StreamName, &GroupName, &ConsumerName),
        count: usize,
    ) -> Vec<EntryId> {
        self.with_state(|state| state.pending_ids(stream, group, consumer, count))
    }

    /// Keeps those ids of delivered entries that were [probably cancelled](millstream_streams::State::may_be_cancelled).
    pub fn retain_cancelled(self, stream: &StreamName, group: &GroupName, ids: &mut Vec<EntryId>) {
        self.with_state(|state| ids.retain(|id| state.may_be_cancelled(stream, group, *id)));
    }

    /// Refuses a read with `StreamNotFound` or `GroupNotFound` if one of its streams lacks the group.
    pub fn check_groups(self, read: &ReadGroup) -> Result<(), Refusal> {
        self.with_state(|state| {
            read.streams.iter().try_for_each(|it| state.group_has_new(&it.stream, &read.group).map(drop))
        })
    }

    /// Returns true if a read would probably deliver a suspect.
    pub fn has_suspect_for(self, read: &ReadGroup) -> bool {
        self.with_state(|state| state.has_suspect_for(read))
    }
}
