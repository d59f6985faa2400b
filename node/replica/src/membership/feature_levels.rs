//! The feature level of the cluster, for upgrades of one node at a time.
//!
//! Each node sends the level that its program supports in every envelope. Up to 0.6.0, the level of the cluster is the
//! lowest of its members; a later level needs a [finished upgrade](super::upgrade).
//!
//! The leader writes nothing to the log that a member of this level could not read, or would apply differently:
//! it omits the fields of commands that are newer, and refuses commands that are newer.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};

use millstream_node_types::NodeId;
use millstream_streams::Command;
use millstream_streams::levels::{FEATURE_LEVEL, VERSION_0_4, VERSION_0_7, WITH_ALL_FIELDS, WITH_NODE_SETTINGS};
use parking_lot::{Mutex, MutexGuard};

/// The command without the fields that a member would ignore; `None` if it has no such fields. `level` returns the level of the
/// cluster, and is not called for most commands.
pub(crate) fn without_newer_fields(command: &Command, level: impl FnOnce() -> u32) -> Option<Command> {
    if !command.is_newer_than_first_release() {
        return None;
    }
    match level() {
        ..WITH_ALL_FIELDS => Some(command.clone().for_first_release()),
        WITH_ALL_FIELDS..WITH_NODE_SETTINGS if command.has_node_settings() => {
            Some(command.clone().without_node_settings().without_transaction_mode())
        }
        WITH_ALL_FIELDS..VERSION_0_4 if command.has_transaction_mode() => {
            Some(command.clone().without_transaction_mode())
        }
        WITH_ALL_FIELDS..VERSION_0_7 if command.is_continuation() => Some(command.clone().without_continuation()),
        _ => None,
    }
}

/// What a node says about upgrades in each message.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Support {
    pub(crate) level: u32,
    /// It has `--manual-upgrade`.
    pub(crate) is_manual: bool,
}

/// The levels that other nodes support.
#[derive(Debug, Default)]
pub(crate) struct FeatureLevels {
    /// According to their last message.
    known: Mutex<BTreeMap<NodeId, Support>>,
    /// The highest level of the whole cluster that this node has heard of.
    cluster: AtomicU32,
    /// This process has created the cluster or continued that, and has met no earlier version since. So there is no version to go back to.
    pub(super) is_new_cluster: AtomicBool,
}

impl FeatureLevels {
    /// Notes the level of another node.
    pub(crate) fn note(&self, node_id: NodeId, support: Support) {
        if support.level < FEATURE_LEVEL {
            self.is_new_cluster.store(false, Ordering::Relaxed);
        }
        self.known().insert(node_id, support);
    }

    /// `None` if that node has sent no message yet.
    pub(crate) fn of(&self, node_id: NodeId) -> Option<Support> {
        self.known().get(&node_id).copied()
    }

    /// Notes that all members have supported this level.
    pub(crate) fn note_cluster(&self, level: u32) {
        self.cluster.fetch_max(level, Ordering::Relaxed);
    }

    /// The highest level that all members are known to have supported.
    pub(crate) fn cluster(&self) -> u32 {
        self.cluster.load(Ordering::Relaxed)
    }

    /// The lowest level of this node and of `others`. A node that has sent no message yet may be of the first release, and
    /// apply the log later.
    pub(crate) fn lowest(&self, others: impl Iterator<Item = NodeId>) -> u32 {
        let known = self.known();
        others.map(|id| known.get(&id).map_or(0, |support| support.level)).fold(FEATURE_LEVEL, u32::min)
    }

    fn known(&self) -> MutexGuard<'_, BTreeMap<NodeId, Support>> {
        self.known.lock()
    }
}

#[cfg(test)]
mod tests {
    use millstream_streams::levels::WITH_USERS;
    use millstream_streams::{
        Append, Batch, BatchMode, CreateGroup, EntryId, Fields, GroupName, GroupPosition, Nack, NackMode, NewId,
        NodeSize, Pipeline, References, StreamDefaults, StreamName, Trim, TrimPolicy, TrimThreshold,
    };

    use super::*;

    /// A batch with each command that has fields of a later level.
    fn batch(skip_released: Option<bool>, with_settings: bool) -> Command {
        let (stream, group) = (StreamName::new("s").expect("valid"), GroupName::new("g").expect("valid"));
        let defaults = with_settings.then_some(StreamDefaults::BUILT_IN);
        let policy = TrimPolicy {
            threshold: TrimThreshold::MaxLength(1),
            approximate: true,
            limit: None,
            references: References::Keep,
            node_size: with_settings.then_some(NodeSize::BLOCK),
        };
        let fields = Fields::from_pairs([("f", "v")]).expect("valid");
        let (ids, position) = (vec![EntryId::MIN], GroupPosition::End);
        let operations = vec![
            Append {
                stream: stream.clone(),
                id: NewId::Auto,
                fields,
                no_create: false,
                trim: Some(policy),
                idempotency: None,
                defaults,
                if_key_last_id: None,
            }
            .into(),
            CreateGroup {
                stream: stream.clone(),
                group: group.clone(),
                position,
                create_stream: true,
                entries_read: None,
                defaults,
            }
            .into(),
            Trim { stream: stream.clone(), policy }.into(),
            Nack {
                stream,
                group,
                ids,
                mode: NackMode::Fail,
                delivery_count: None,
                force: false,
                skip_released,
                consumer: None,
            }
            .into(),
        ];
        Batch { operations, guards: Vec::new(), mode: BatchMode::ContinueOnError }.into()
    }

    #[test]
    fn the_log_gets_only_fields_that_all_members_know() {
        let at = |level| without_newer_fields(&batch(Some(true), true), || level);
        assert_eq!(at(0), Some(batch(None, false)));
        assert_eq!(at(WITH_ALL_FIELDS), Some(batch(Some(true), false)));
        assert_eq!(at(WITH_USERS), Some(batch(Some(true), false)));
        assert_eq!(at(WITH_NODE_SETTINGS), None);
        assert_eq!(without_newer_fields(&batch(None, false), || 0), None);
    }

    #[test]
    fn the_mode_of_transactions_needs_all_members() {
        let older = batch(None, false);
        let Command::Batch(inner) = older.clone() else { panic!("not a batch") };
        let transaction = Command::from(Batch { mode: BatchMode::Transaction { wants_more: vec![1] }, ..inner });
        let pipeline =
            |request: &Command| Command::from(Pipeline { requests: vec![request.clone()], request_ids: None });
        for level in 0..VERSION_0_4 {
            assert_eq!(without_newer_fields(&transaction, || level), Some(older.clone()));
            assert_eq!(without_newer_fields(&pipeline(&transaction), || level), Some(pipeline(&older)));
        }
        assert_eq!(without_newer_fields(&transaction, || VERSION_0_4), None);
    }

    #[test]
    fn a_node_has_the_lowest_level_until_it_sends_another() {
        let levels = FeatureLevels::default();
        let lowest = |others: &[NodeId]| levels.lowest(others.iter().copied());
        assert_eq!(lowest(&[]), FEATURE_LEVEL, "there is no other member");
        let note = |node_id, level| levels.note(node_id, Support { level, is_manual: false });
        note(2, WITH_ALL_FIELDS);
        note(3, FEATURE_LEVEL + 1);
        assert_eq!([lowest(&[3]), lowest(&[3, 2]), lowest(&[3, 4])], [FEATURE_LEVEL, WITH_ALL_FIELDS, 0]);
        note(3, 0);
        assert_eq!(lowest(&[2, 3]), 0, "it was downgraded");
    }
}
