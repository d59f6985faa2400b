//! The whole state. It provides checkpoints with its changes, and is restored from their rows.

pub(crate) mod describe;
mod garbage;
mod kinds;
pub(crate) mod meta;
pub(crate) mod restore;
pub mod rows;

use std::ops::Bound;
use std::sync::Arc;

use bytes::Bytes;

use self::meta::{Meta, MetaKey, RulesKey, RulesRow, VersionKey, VersionRow};
use crate::cluster::expectations::{Expectations, ExpectationsKey};
use crate::cluster::hold::{ClusterHold, Switch};
use crate::cluster::nodes::{NodeRecord, Nodes};
use crate::cluster::origin::{Origin, OriginKey};
use crate::cluster::request_keys::RequestKeyMemory;
use crate::cluster::sessions::{RequestId, Sessions};
use crate::cluster::users::{UserRecord, Users};
use crate::encoding::block::{Block, BlockError, Blocks};
use crate::encoding::digest;
use crate::encoding::freeze::{Frozen, FrozenBody, Piece};
use crate::encoding::row::RowKey;
use crate::keyspace::Keyspace;
use crate::levels;
use crate::timers::{Timer, Timers};
use crate::types::cluster_limits::{ClusterLimit, ClusterLimits};
use crate::types::events::KeyspaceEvents;
use crate::types::names::StreamName;
use crate::types::rules::Rules;
use crate::types::time_offset::TimeOffset;

/// The key space, the sessions, and the records of the cluster, its nodes and its users.
///
/// A clone shares the key space, and copies the rest. It can write no checkpoint before it has [replaced](State::replace) its original.
#[derive(Debug, Clone)]
pub struct State {
    pub(crate) meta: Meta,
    pub(crate) keyspace: Keyspace,
    pub(crate) timers: Timers,
    pub(crate) nodes: Nodes,
    pub(crate) sessions: Sessions,
    pub(crate) users: Users,
    /// `None` unless the cluster was restored from a backup.
    pub(crate) origin: Option<Origin>,
    /// `None` until they are set. Earlier versions refuse their row.
    pub(crate) expectations: Option<Arc<Expectations>>,
    /// `None` before [`Rules::V0_5`]. Version 0.4.0 has marked its rules only by storing the limits.
    pub(crate) stored_rules: Option<Rules>,
    pub(crate) version: Option<levels::Version>,
    /// What the commands since the last freeze add to [`State::dirty_bytes`]. It is 0 only if there were none.
    pub(crate) command_bytes: u64,
    /// The sum of the memory of all flushed values, copied streams and notifications for single fields, which the limit on values does
    /// not count. It is not stored, so only its growth within one log entry is equal on all replicas.
    pub(crate) uncounted_bytes: u64,
    /// See [`State::peak_value_memory`]. It is not stored.
    pub(crate) peak_value_bytes: u64,
}

impl Default for State {
    fn default() -> State {
        State::new()
    }
}

impl State {
    /// An empty state with the rules and the feature level of a new cluster. It has no cluster id, and has applied no log entry.
    ///
    /// Do not apply a cluster's log to it: see [`State::before_first_entry`].
    pub fn new() -> State {
        let mut state = State::before_first_entry();
        state.finish_upgrade(levels::Version::NEWEST);
        // The first checkpoint must store the rules, even if no command follows.
        state.command_bytes = 1;
        state
    }

    /// The state to which a log is applied. It follows the oldest rules, because only the log says which release has written it.
    pub fn before_first_entry() -> State {
        let mut state = State {
            meta: Meta::default(),
            keyspace: Keyspace::default(),
            timers: Timers::default(),
            nodes: Nodes::default(),
            sessions: Sessions::default(),
            users: Users::default(),
            origin: None,
            expectations: None,
            stored_rules: None,
            version: None,
            command_bytes: 0,
            uncounted_bytes: 0,
            peak_value_bytes: 0,
        };
        state.keyspace.built_in = state.rule_set().stream_defaults;
        state
    }

    /// A clone without sessions, users, nodes and timers. It takes constant time.
    pub fn clone_keys(&self) -> State {
        State {
            meta: self.meta.clone(),
            keyspace: self.keyspace.clone(),
            origin: self.origin,
            stored_rules: self.stored_rules,
            ..State::before_first_entry()
        }
    }

    /// Continues with a clone that has applied further commands, and returns the previous state. No freeze may have begun or continued,
    /// and nothing may have been thawed, since it was cloned.
    pub fn replace(&mut self, clone: State) -> State {
        let mut previous = std::mem::replace(self, clone);
        self.keyspace.inherit_freeze(&mut previous.keyspace);
        previous
    }

    /// The state's clock in milliseconds, as of the last command. Never decreases. See [`TimeOffset`].
    pub fn clock_ms(&self) -> u64 {
        self.meta.clock_ms
    }

    /// Converts between the state's clock and Unix time.
    #[inline]
    pub fn time_offset(&self) -> TimeOffset {
        TimeOffset(self.meta.time_offset_ms.unwrap_or(0))
    }

    /// The time of the last command, in milliseconds since the Unix epoch.
    pub fn unix_ms(&self) -> u64 {
        self.time_offset().to_unix(self.clock_ms())
    }

    /// The milliseconds by which Unix time has been set back, less later steps forward.
    pub fn set_back_ms(&self) -> u64 {
        self.meta.set_back_ms.unwrap_or(0)
    }

    /// The feature level of the log: a node below it could not have applied the log.
    pub fn feature_level(&self) -> u32 {
        self.meta.feature_level.unwrap_or(0)
    }

    /// The version whose formats and rules the cluster uses. `None` before its creation, and for a release before 0.7.0.
    pub fn version(&self) -> Option<levels::Version> {
        self.version
    }

    /// Records that the log contains a command of this level.
    pub(crate) fn require_level(&mut self, level: u32) {
        self.meta.feature_level = self.meta.feature_level.max(Some(level));
    }

    /// The last [`FinalizeDeletions`](crate::FinalizeDeletions); `None` if there was none.
    pub fn finalization(&self) -> Option<meta::Finalization> {
        self.meta.finalization
    }

    /// The rules by which the next command is applied.
    #[inline]
    pub fn rules(&self) -> Rules {
        self.stored_rules.unwrap_or(if self.keyspace.values.limits().is_some() { Rules::V0_4 } else { Rules::V0_3 })
    }

    /// Switches to these rules, unless the state follows them or later ones already.
    pub(crate) fn raise_rules(&mut self, rules: Rules) {
        if self.rules() < rules {
            self.keyspace.values.set_limits(&[]);
            self.stored_rules = (Rules::V0_4 < rules).then_some(rules);
            self.keyspace.built_in = self.rule_set().stream_defaults;
            if self.rule_set().quotas_count_everything {
                self.keyspace.count_everything();
            }
        }
    }

    /// Switches to the feature level and the rules of a version, unless the state has those of a later one.
    pub(crate) fn finish_upgrade(&mut self, version: levels::Version) {
        self.version = self.version.max(Some(version));
        self.require_level(version.feature_level());
        self.raise_rules(Rules::supported_at(version.feature_level()));
    }

    /// The limits that an operator has set, and the defaults of the others.
    #[inline]
    pub fn limits(&self) -> &ClusterLimits {
        self.keyspace.values.limits().unwrap_or(&ClusterLimits::DEFAULT)
    }

    /// The limits for commands in the log.
    #[inline]
    pub fn limits_in_log(&self) -> &ClusterLimits {
        self.keyspace.values.limits().unwrap_or(&ClusterLimits::OF_0_3)
    }

    /// The keyspace notifications that commands publish.
    #[inline]
    pub fn keyspace_events(&self) -> KeyspaceEvents {
        self.keyspace.values.events()
    }

    /// The timers with their deadlines by the state's clock, the earliest first.
    pub fn timers(&self) -> impl Iterator<Item = (u64, &Timer)> {
        self.timers.iter()
    }

    /// A hash of all applied proposals and their outcomes: equal on replicas that have applied the same log.
    pub fn digest(&self) -> u128 {
        self.meta.digest
    }

    /// The log index of the last applied proposal; 0 before the first.
    pub fn applied_index(&self) -> u64 {
        self.meta.applied
    }

    /// Returns true if the outcome of a request is recorded. Applying the request again then only returns that outcome.
    pub fn request_recorded(&self, request: &RequestId) -> bool {
        self.sessions.is_recorded(request)
    }

    /// The memory of the kept results of request keys.
    pub fn request_key_memory(&self) -> RequestKeyMemory {
        let keys = self.sessions.keys();
        RequestKeyMemory {
            bytes: keys.bytes(),
            bytes_max: self.limits().get(ClusterLimit::RequestKeys),
            next_expiry_ms: keys.next_expiry_ms().map(|expires_ms| self.time_offset().to_unix(expires_ms)),
        }
    }

    /// `None` until the cluster is created.
    pub fn cluster_id(&self) -> Option<&str> {
        self.meta.cluster_id.as_deref()
    }

    /// Sets the cluster's id if it has none, and returns the current one.
    pub(crate) fn create_cluster(&mut self, cluster_id: &str) -> &str {
        self.meta.cluster_id.get_or_insert_with(|| cluster_id.to_owned())
    }

    /// The log index of the restore or promotion, from which delivery tokens and tickets count. It is 0 for a cluster that began empty.
    pub fn restored_at(&self) -> u64 {
        self.origin.map_or(0, |origin| origin.restored_at)
    }

    /// The first delivery token of a new group. The group may replace a deleted one, whose tokens workers still have, and have used in
    /// request keys.
    pub(crate) fn first_token(&self) -> u64 {
        self.restored_at().max(self.keyspace.tokens)
    }

    /// Returns true if the cluster began with the state of another one, by a restore or as a standby.
    pub fn is_restored(&self) -> bool {
        self.origin.is_some()
    }

    /// Why the cluster accepts no writes; `None` if it does.
    #[inline]
    pub fn hold(&self) -> Option<&ClusterHold> {
        self.meta.hold.as_deref()
    }

    /// The switch to a standby for which the cluster is held.
    pub fn switch(&self) -> Option<&Switch> {
        if let Some(ClusterHold::Switch(switch)) = self.hold() { Some(switch) } else { None }
    }

    /// What the health of the cluster expects.
    pub fn expectations(&self) -> &Expectations {
        static NONE: Expectations = Expectations { voters: 0, has_archive: None, other_clusters: Vec::new() };
        self.expectations.as_deref().unwrap_or(&NONE)
    }

    /// The registered nodes, by id.
    pub fn nodes(&self) -> impl Iterator<Item = &NodeRecord> {
        self.nodes.all()
    }

    /// `None` if the node never registered.
    pub fn node(&self, node_id: u64) -> Option<&NodeRecord> {
        self.nodes.get(node_id)
    }

    /// The users, by name. The default user is missing until it is changed.
    pub fn users(&self) -> impl Iterator<Item = &UserRecord> {
        self.users.all()
    }

    /// The user who may use a session, if it exists and has one. See [`OpenSession::owner`](crate::OpenSession::owner).
    pub fn session_owner(&self, session: u64) -> Option<&str> {
        self.sessions.owner(session)
    }

    /// The log index of the last change of the users; 0: there was none.
    pub fn users_changed_at(&self) -> u64 {
        self.users.changed_at()
    }

    /// The approximate bytes of the changes since the last freeze: [`State::checkpoint_bytes`], and the memory of deleted data
    /// that the next checkpoint frees.
    pub fn dirty_bytes(&self) -> u64 {
        self.command_bytes + self.keyspace.dirty_bytes() + self.sessions.dirty_bytes()
    }

    /// The memory of flushed values in bytes, which only the next checkpoint frees.
    pub fn flushed_bytes(&self) -> u64 {
        self.keyspace.values.flushed_memory_bytes()
    }

    /// The approximate bytes by which the streams have shrunk since the last freeze. Visits each changed stream.
    pub fn freed_bytes(&self) -> u64 {
        self.keyspace.freed_bytes()
    }

    /// An upper bound of [`State::freed_bytes`], in constant time.
    pub fn freed_bytes_max(&self) -> u64 {
        self.keyspace.freed_bytes_max()
    }

    /// Size of the entries of all streams in bytes, as in [`StreamInfo::bytes`](crate::StreamInfo::bytes), without those that are only in
    /// the object store. Visits each stream.
    pub fn local_entry_bytes(&self) -> u64 {
        self.keyspace.streams_from(Bound::Unbounded).map(|(_, stream)| stream.entries.local_bytes()).sum()
    }

    /// Those bytes for each stream of all databases.
    pub fn local_bytes_by_stream(&self) -> impl Iterator<Item = (&StreamName, u64)> {
        self.keyspace.streams_from(Bound::Unbounded).map(|(key, stream)| (key, stream.entries.local_bytes()))
    }

    /// Starts to take all changes since the last freeze, as of now; later commands do not affect them. It takes the values
    /// in constant time. A freeze must be completed with [`State::continue_freeze`], or its changes are lost.
    pub fn begin_freeze(&mut self) {
        let mut frozen = Piece::default();
        if 0 < std::mem::take(&mut self.command_bytes) {
            self.put_meta(&mut frozen);
        }
        self.nodes.freeze(&mut frozen);
        self.sessions.freeze(&mut frozen);
        self.users.freeze(&mut frozen);
        self.keyspace.begin_freeze(frozen);
    }

    /// Continues a freeze with up to `keys_max` streams, at some microseconds each. Returns all changes when it is
    /// complete. Commands can be applied between the steps: a command that changes a key first takes its changes for
    /// the freeze.
    pub fn continue_freeze(&mut self, keys_max: usize) -> Option<Frozen> {
        self.keyspace.continue_freeze(keys_max)
    }

    /// Takes all changes since the last freeze. The entries stay in memory until [`State::thaw`].
    pub fn freeze(&mut self) -> Frozen {
        self.begin_freeze();
        self.continue_freeze(usize::MAX).unwrap_or_default()
    }

    /// Removes entries from memory after their rows are on stable storage, unless their blocks have been replaced
    /// since. Can be called for some of the bodies at a time. Returns what contained the entries, so that the caller
    /// can free it later.
    #[must_use = "freeing it takes time: not under a lock"]
    pub fn thaw(&mut self, bodies: &[FrozenBody]) -> Vec<Arc<Block>> {
        bodies.iter().filter_map(|body| self.keyspace.thaw(body)).collect()
    }

    /// All rows, including bodies of blocks, in key order: for tests and integrity checks. Does not depend on which
    /// entries are in memory or on how bodies are split into rows.
    pub fn all_rows(&self, blocks: &dyn Blocks) -> Result<Vec<(RowKey, Bytes)>, BlockError> {
        let mut all = Piece::default();
        // From then on, some replicas may have blanks in their stores.
        all.has_blanks = self.version.is_some();
        self.put_meta(&mut all);
        self.nodes.all_rows(&mut all);
        self.keyspace.all_rows(blocks, &mut all)?;
        self.sessions.all_rows(&mut all);
        self.users.all_rows(&mut all);
        if let Some(origin) = self.origin {
            all.put(OriginKey {}, origin);
        }
        self.keyspace.values.all_rows(&mut all);
        Ok(Frozen::from(all).into_rows().rows.into_iter().filter_map(|(key, value)| Some((key, value?))).collect())
    }

    /// A hash of [`State::all_rows`].
    pub fn logical_hash(&self, blocks: &dyn Blocks) -> Result<u128, BlockError> {
        Ok(digest::rows(&self.all_rows(blocks)?))
    }

    fn put_meta(&self, frozen: &mut Piece) {
        if let Some(rules) = self.stored_rules {
            frozen.put(RulesKey {}, RulesRow { rules });
        }
        if let Some(version) = self.version {
            frozen.put(VersionKey {}, VersionRow { version });
        }
        if let Some(expectations) = &self.expectations {
            frozen.put(ExpectationsKey {}, Expectations::clone(expectations));
        }
        let users_changed_at = Some(self.users.changed_at()).filter(|index| *index != 0);
        frozen.put(
            MetaKey {},
            Meta {
                incarnations: self.keyspace.incarnations(),
                tokens: Some(self.keyspace.tokens).filter(|tokens| 0 < *tokens),
                users_changed_at,
                value_memory_bytes_max: self.keyspace.values.configured_bytes_max,
                hold: self.meta.hold.clone().filter(|_| !crate::mutant!(HoldNotStored)),
                ..self.meta.clone()
            },
        );
    }
}
