//! The whole state: applies commands, and provides checkpoints with the changes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use minicbor::{Decode, Encode};

use crate::block::{Block, BlockError, Blocks};
use crate::budget::Budget;
use crate::codec::{self, Proposal, RequestId};
use crate::commands::{Command, Context, Reply};
use crate::digest::{self, Summary};
use crate::entry::Entry;
use crate::error::{ApplyError, Outcome, Refusal};
use crate::freeze::{Frozen, FrozenBody, Piece};
use crate::names::{GroupName, StreamName};
use crate::rows::RowKey;
use crate::session::{Admission, Sessions};
use crate::streams::Streams;
use crate::users::{UserRecord, Users};

/// A proposal with its bytes, for a caller that examines the command before it is applied.
#[derive(Debug, Clone)]
pub struct Decoded {
    bytes: Bytes,
    proposal: Proposal,
    /// A hash of the command.
    fingerprint: u64,
}

impl Decoded {
    /// Fails if the bytes are damaged, or of a later version.
    pub fn new(bytes: &Bytes) -> Result<Decoded, ApplyError> {
        let (proposal, fingerprint) = codec::decode_proposal(bytes)?;
        Ok(Decoded { bytes: bytes.clone(), proposal, fingerprint })
    }

    pub fn proposal(&self) -> &Proposal {
        &self.proposal
    }
}

/// The result of applying a proposal.
#[derive(Debug, Clone)]
pub struct Applied {
    /// The log index of the proposal.
    pub index: u64,
    /// Equal on every replica.
    pub outcome: Outcome,
    /// The outcome is the recorded one of an earlier attempt; nothing was applied now.
    pub repeated: bool,
    /// The payloads of the ids in the reply, in the same order; `None` for an entry that was deleted. Only if
    /// requested, and only for group reads, queries, claims and auto-claims without `ids_only`, and batches of these.
    pub entries: Vec<Option<Entry>>,
    /// Events for waiting readers. Empty for repeated and refused commands.
    pub changes: Vec<Change>,
}

/// A change that waiting readers may wait for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Change {
    /// Entries were appended.
    Appended {
        stream: StreamName,
        entries: u64,
    },
    /// A stream was deleted with its groups.
    StreamDeleted {
        stream: StreamName,
    },
    /// All streams were deleted.
    AllDeleted,
    /// Pending entries of a group were released.
    Released {
        stream: StreamName,
        group: GroupName,
        entries: u64,
    },
    GroupDeleted {
        stream: StreamName,
        group: GroupName,
    },
    /// The position of a group was lowered, so it may have entries to deliver that are not new.
    GroupMovedBack {
        stream: StreamName,
        group: GroupName,
    },
}

/// The addresses of a node.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct NodeRecord {
    /// Never reused.
    #[n(0)]
    pub node_id: u64,
    /// The random number of the node's data directory.
    #[n(1)]
    pub incarnation: u64,
    /// The address for other nodes: `host:port`.
    #[n(2)]
    pub peer_address: String,
    /// The address for clients: `host:port`.
    #[n(3)]
    pub client_address: String,
}

#[derive(Debug, Clone, Default, Encode, Decode)]
pub(crate) struct Meta {
    /// See [`State::clock_ms`].
    #[n(0)]
    pub(crate) clock_ms: u64,
    /// See [`State::digest`].
    #[n(1)]
    #[cbor(with = "codec::wide")]
    pub(crate) digest: u128,
    /// See [`State::applied_index`].
    #[n(2)]
    pub(crate) applied: u64,
    /// See [`State::cluster_id`].
    #[n(3)]
    pub(crate) cluster_id: Option<String>,
    /// The last incarnation given to a stream or group.
    #[n(4)]
    pub(crate) incarnations: u64,
    /// See [`State::users_changed_at`]. `None`: there are no users.
    #[n(5)]
    pub(crate) users_changed_at: Option<u64>,
}

/// Whether a repeated request can be applied again instead of returning this outcome. An empty delivery has changed
/// nothing, and a reader that continues to wait with the same request must not get it.
fn is_empty_delivery(outcome: &Outcome) -> bool {
    matches!(outcome, Ok(Reply::Delivered(delivered)) if delivered.is_empty() || crate::mutant!(DeliveriesNotRecorded))
}

/// Streams, groups, sessions, and the records of the cluster and its nodes.
#[derive(Debug, Default)]
pub struct State {
    meta: Meta,
    nodes: BTreeMap<u64, NodeRecord>,
    pub(crate) streams: Streams,
    pub(crate) sessions: Sessions,
    pub(crate) users: Users,
    /// A command was applied since the last freeze.
    dirty_meta: bool,
    /// Nodes that registered since the last freeze.
    dirty_nodes: BTreeSet<u64>,
    dirty_bytes: u64,
}

/// Bytes of rows that a checkpoint writes per command, besides those of the command and its outcome: heads, keys and
/// others.
const DIRTY_OVERHEAD: u64 = 64;

impl State {
    /// The state before the first command.
    pub fn new() -> State {
        State::default()
    }

    /// Applies the proposal at log index `index`, which must be greater than the previous one. If `serve` is set, also
    /// returns the payloads of the reply ([`Applied::entries`]), which only a node with a waiting client needs.
    ///
    /// After an error, the state may be partly changed and must not be used again.
    pub fn apply(
        &mut self,
        index: u64,
        proposal: &Bytes,
        blocks: &dyn Blocks,
        serve: bool,
    ) -> Result<Applied, ApplyError> {
        self.apply_decoded(index, Decoded::new(proposal)?, blocks, serve)
    }

    /// The same as [`State::apply`], for a proposal that is decoded already.
    pub fn apply_decoded(
        &mut self,
        index: u64,
        decoded: Decoded,
        blocks: &dyn Blocks,
        serve: bool,
    ) -> Result<Applied, ApplyError> {
        let Decoded { bytes, proposal: Proposal { at_ms, request, command, bytes_max, users_at }, fingerprint } =
            decoded;
        debug_assert!(self.meta.applied < index);
        let at_ms = at_ms + u64::from(serve && crate::mutant!(NodeLocalTime));
        self.meta.clock_ms = if crate::mutant!(ClockGoesBack) { at_ms } else { self.meta.clock_ms.max(at_ms) };

        let admission = match request {
            Some(request) => self.sessions.admit(request, fingerprint, self.meta.clock_ms),
            None => Admission::New,
        };
        let (mut changes, mut entries) = (Vec::new(), Vec::new());
        let (outcome, repeated) = match admission {
            // Not recorded: the request is repeated after another check.
            Admission::New if command.needs_permission() && users_at != self.users.changed_at() => {
                (Err(Refusal::UsersChanged { changed_at: self.users.changed_at() }), false)
            }
            Admission::New => {
                let payloads = serve.then_some(&mut entries);
                let (now_ms, budget) = (self.meta.clock_ms, Budget::shared(bytes_max));
                let changes = &mut changes;
                let mut context = Context { state: self, index, now_ms, blocks, changes, budget, payloads };
                let outcome = context.run(&command)?;
                if let Some(request) = request
                    && !is_empty_delivery(&outcome)
                {
                    let encoded = codec::encode_outcome(&outcome);
                    self.dirty_bytes += encoded.len() as u64;
                    self.sessions.record(request, fingerprint, encoded);
                }
                (outcome, false)
            }
            Admission::Repeated(encoded) => {
                let outcome = codec::decode_outcome(&encoded)?;
                if serve && let Ok(reply) = &outcome {
                    self.collect_payloads(&command, reply, blocks, &mut entries)?;
                }
                (outcome, true)
            }
            Admission::Refused(refusal) => (Err(refusal), false),
        };

        let mut summary = Summary::new();
        summary.outcome(&command, &outcome);
        self.meta.digest = digest::chain(self.meta.digest, index, &bytes, &summary);
        self.meta.applied = index;
        self.dirty_meta = true;
        self.dirty_bytes += (bytes.len() + summary.len()) as u64 + DIRTY_OVERHEAD;

        Ok(Applied { index, outcome, repeated, entries, changes })
    }

    /// Adds the current payloads of the ids in a reply, in the same order.
    pub(crate) fn collect_payloads(
        &self,
        command: &Command,
        reply: &Reply,
        blocks: &dyn Blocks,
        payloads: &mut Vec<Option<Entry>>,
    ) -> Result<(), BlockError> {
        for (stream, ids) in command.delivered(reply) {
            // The stream may have been deleted if the reply is a recorded one.
            let mut cursor = self.streams.get(stream).map(|stream| stream.entries.cursor(blocks));
            for id in ids {
                payloads.push(match &mut cursor {
                    Some(cursor) => cursor.get(*id)?.map(|entry| entry.to_entry()),
                    None => None,
                });
            }
        }
        Ok(())
    }

    /// Milliseconds since the Unix epoch, as of the last command. Never decreases.
    pub fn clock_ms(&self) -> u64 {
        self.meta.clock_ms
    }

    /// A hash of all applied proposals and their outcomes: equal on replicas that have applied the same log.
    pub fn digest(&self) -> u128 {
        self.meta.digest
    }

    /// The log index of the last applied proposal; 0 before the first.
    pub fn applied_index(&self) -> u64 {
        self.meta.applied
    }

    /// Whether the outcome of a request is recorded, so that applying it again only returns that.
    pub fn request_recorded(&self, request: &RequestId) -> bool {
        self.sessions.is_recorded(request)
    }

    /// `None` until the cluster is created.
    pub fn cluster_id(&self) -> Option<&str> {
        self.meta.cluster_id.as_deref()
    }

    /// Sets the cluster's id if it has none, and returns the current one.
    pub(crate) fn create_cluster(&mut self, cluster_id: &str) -> &str {
        self.meta.cluster_id.get_or_insert_with(|| cluster_id.to_owned())
    }

    /// The registered nodes, by id.
    pub fn nodes(&self) -> impl Iterator<Item = &NodeRecord> {
        self.nodes.values()
    }

    /// `None` if the node never registered.
    pub fn node(&self, node_id: u64) -> Option<&NodeRecord> {
        self.nodes.get(&node_id)
    }

    /// Adds a node or updates its addresses.
    pub(crate) fn set_node(&mut self, node: NodeRecord) {
        self.dirty_nodes.insert(node.node_id);
        self.nodes.insert(node.node_id, node);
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

    /// Approximate size of the next checkpoint in bytes. Mostly an upper bound, since a row that changes several times
    /// is counted several times.
    pub fn dirty_bytes(&self) -> u64 {
        self.dirty_bytes + self.streams.dirty_bytes() + self.sessions.dirty_bytes()
    }

    /// Size of all entries of all streams in bytes, as in [`StreamInfo::bytes`](crate::StreamInfo::bytes). Visits each
    /// stream.
    pub fn entry_bytes(&self) -> u64 {
        self.streams.iter_from("").map(|(_, stream)| stream.entries.counters().bytes).sum()
    }

    /// Starts to take all changes since the last freeze, as of now; later commands do not affect them. It only sorts
    /// the numbers of the changed streams, so commands wait some milliseconds at most. A freeze must be completed with [`State::continue_freeze`],
    /// or its changes are lost.
    pub fn begin_freeze(&mut self) {
        let mut frozen = Piece::default();
        if std::mem::take(&mut self.dirty_meta) {
            frozen.put(RowKey::meta(), self.meta_row());
        }
        for node_id in std::mem::take(&mut self.dirty_nodes) {
            if let Some(node) = self.nodes.get(&node_id) {
                frozen.put(RowKey::node(node_id), codec::encode(node).into());
            }
        }
        self.sessions.freeze(&mut frozen);
        self.users.freeze(&mut frozen);
        self.streams.begin_freeze(frozen);
        self.dirty_bytes = 0;
    }

    /// Continues a freeze with up to `streams_max` streams, at some microseconds each. Returns all changes when it is
    /// complete. Commands can be applied between the steps: a command that changes a stream first takes its changes for
    /// the freeze.
    pub fn continue_freeze(&mut self, streams_max: usize) -> Option<Frozen> {
        self.streams.continue_freeze(streams_max)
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
        bodies.iter().filter_map(|body| self.streams.thaw(body)).collect()
    }

    /// All rows, including bodies of blocks, in key order: for tests and integrity checks. Does not depend on which
    /// entries are in memory or on how bodies are split into rows.
    pub fn all_rows(&self, blocks: &dyn Blocks) -> Result<Vec<(RowKey, Bytes)>, BlockError> {
        let mut all = Piece::default();
        all.put(RowKey::meta(), self.meta_row());
        for node in self.nodes.values() {
            all.put(RowKey::node(node.node_id), codec::encode(node).into());
        }
        self.streams.all_rows(blocks, &mut all)?;
        self.sessions.all_rows(&mut all);
        self.users.all_rows(&mut all);
        Ok(Frozen::from(all).into_rows().rows.into_iter().filter_map(|(key, value)| Some((key, value?))).collect())
    }

    /// A hash of [`State::all_rows`].
    pub fn logical_hash(&self, blocks: &dyn Blocks) -> Result<u128, BlockError> {
        Ok(digest::rows(&self.all_rows(blocks)?))
    }

    fn meta_row(&self) -> Bytes {
        let users_changed_at = Some(self.users.changed_at()).filter(|index| *index != 0);
        codec::encode(&Meta { incarnations: self.streams.incarnations(), users_changed_at, ..self.meta.clone() }).into()
    }

    /// Starts to restore a state from its rows.
    pub(crate) fn from_meta(meta: Meta) -> State {
        let users = Users::restored(meta.users_changed_at.unwrap_or_default());
        State { streams: Streams::restore(meta.incarnations), users, meta, ..State::default() }
    }

    pub(crate) fn restore_node(&mut self, node: NodeRecord) {
        self.nodes.insert(node.node_id, node);
    }
}
