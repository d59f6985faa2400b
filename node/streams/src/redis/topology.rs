//! The commands with which clients find the nodes: those of Sentinel and of the cluster protocol. A node executes them itself.

use super::local::Local::{Cluster, Role, Sentinel};
use super::local::{ClusterCommand, SentinelCommand};
use super::spec::Execution::{Container, Help, Node};
use super::spec::{CommandSpec, spec};
use crate::types::channel::SubscriptionKind;

/// The flags of the subcommands of SENTINEL. They only read, and every client needs them to connect.
const SENTINEL: &str = "noscript loading stale @connection";

#[rustfmt::skip]
pub(super) const ROWS: &[CommandSpec] = &[
    spec("asking", 1, "fast @connection", Node(Cluster(ClusterCommand::ConnectionMode)))
        .docs("cluster", "3.0.0", "Has no effect, because no node redirects a client.", ""),
    spec("cluster", -2, "", Container)
        .docs("cluster", "3.0.0", "A container for the commands of the cluster protocol.", ""),
    spec("cluster|help", 2, "loading stale", Help)
        .docs("cluster", "5.0.0", "Prints this help.", ""),
    spec("cluster|info", 2, "loading stale", Node(Cluster(ClusterCommand::Info)))
        .docs("cluster", "3.0.0", "Returns the state of the cluster.", ""),
    spec("cluster|keyslot", 3, "loading stale", Node(Cluster(ClusterCommand::KeySlot)))
        .docs("cluster", "3.0.0", "Returns the hash slot of a key.", "key-name"),
    spec("cluster|myid", 2, "loading stale", Node(Cluster(ClusterCommand::MyId)))
        .docs("cluster", "3.0.0", "Returns the id of the node.", ""),
    spec("cluster|myshardid", 2, "loading stale", Node(Cluster(ClusterCommand::MyShardId)))
        .docs("cluster", "7.2.0", "Returns the id of the node's shard.", ""),
    spec("cluster|nodes", 2, "loading stale", Node(Cluster(ClusterCommand::Nodes)))
        .docs("cluster", "3.0.0", "Returns the nodes with their roles and slots.", ""),
    spec("cluster|replicas", 3, "admin loading stale", Node(Cluster(ClusterCommand::Replicas)))
        .docs("cluster", "5.0.0", "Returns the replicas of a primary.", "node-id"),
    spec("cluster|shards", 2, "loading stale", Node(Cluster(ClusterCommand::Shards)))
        .docs("cluster", "7.0.0", "Returns the shards with their slots and nodes.", ""),
    spec("cluster|slaves", 3, "admin loading stale", Node(Cluster(ClusterCommand::Replicas)))
        .docs("cluster", "3.0.0", "Returns the replicas of a primary.", "node-id"),
    spec("cluster|slots", 2, "loading stale", Node(Cluster(ClusterCommand::Slots)))
        .docs("cluster", "3.0.0", "Returns the ranges of slots with their nodes.", ""),
    spec("readonly", 1, "loading stale fast @connection", Node(Cluster(ClusterCommand::ConnectionMode)))
        .docs("cluster", "3.0.0", "Has no effect, because every node answers reads.", ""),
    spec("readwrite", 1, "loading stale fast @connection", Node(Cluster(ClusterCommand::ConnectionMode)))
        .docs("cluster", "3.0.0", "Has no effect, because every node accepts writes.", ""),
    spec("role", 1, "noscript loading stale fast @admin @dangerous", Node(Role))
        .docs("server", "2.8.12", "Returns the role that the node has for Redis clients.", ""),
    spec("sentinel", -2, "", Container)
        .docs("sentinel", "2.8.4", "A container for the commands of Sentinel.", ""),
    spec("sentinel|ckquorum", 3, SENTINEL, Node(Sentinel(SentinelCommand::CheckQuorum)))
        .docs("sentinel", "2.8.4", "Checks that the node reaches a leader.", "master-name"),
    spec("sentinel|get-master-addr-by-name", 3, SENTINEL, Node(Sentinel(SentinelCommand::GetMasterAddress)))
        .docs("sentinel", "2.8.4", "Returns the address of the leader.", "master-name"),
    spec("sentinel|help", 2, SENTINEL, Help)
        .docs("sentinel", "6.2.0", "Prints this help.", ""),
    spec("sentinel|master", 3, SENTINEL, Node(Sentinel(SentinelCommand::Master)))
        .docs("sentinel", "2.8.4", "Describes the leader.", "master-name"),
    spec("sentinel|masters", 2, SENTINEL, Node(Sentinel(SentinelCommand::Masters)))
        .docs("sentinel", "2.8.4", "Returns a list with the description of the leader.", ""),
    spec("sentinel|myid", 2, SENTINEL, Node(Sentinel(SentinelCommand::MyId)))
        .docs("sentinel", "6.2.0", "Returns the id of the node.", ""),
    spec("sentinel|replicas", 3, SENTINEL, Node(Sentinel(SentinelCommand::Replicas)))
        .docs("sentinel", "5.0.0", "Describes the voters other than the leader.", "master-name"),
    spec("sentinel|sentinels", 3, SENTINEL, Node(Sentinel(SentinelCommand::Sentinels)))
        .docs("sentinel", "2.8.4", "Describes the voters other than this node.", "master-name"),
    spec("sentinel|slaves", 3, SENTINEL, Node(Sentinel(SentinelCommand::Replicas)))
        .docs("sentinel", "2.8.0", "Describes the voters other than the leader.", "master-name"),
];

/// The channel on which a node announces a new leader.
pub const SWITCH_MASTER: &str = "+switch-master";

/// The channels to which clients of Sentinel subscribe. They trust the addresses in the messages, so no client may publish there.
const SENTINEL_CHANNELS: [&str; 10] = [
    SWITCH_MASTER,
    "switch-master",
    "+sdown",
    "-sdown",
    "+odown",
    "-odown",
    "+slave",
    "+sentinel",
    "+slave-reconf-done",
    "+replica-reconf-done",
];
/// The patterns that these clients use besides. They match only the channels above.
const SENTINEL_PATTERNS: [&str; 2] = ["[-+]sdown", "[-+]odown"];

/// Returns true if a subscription can receive only the events of Sentinel.
pub fn is_sentinel_event(kind: SubscriptionKind, name: &[u8]) -> bool {
    let is_among = |names: &[&str]| names.iter().any(|known| known.as_bytes() == name);
    match kind {
        SubscriptionKind::Channel => is_among(&SENTINEL_CHANNELS),
        SubscriptionKind::Pattern => is_among(&SENTINEL_CHANNELS) || is_among(&SENTINEL_PATTERNS),
        SubscriptionKind::ShardChannel => false,
    }
}

/// The number of hash slots.
pub const SLOTS: u16 = 16_384;

/// The hash slot of a key: the CRC-16/XMODEM of its hash tag, or of the whole key if it has none.
pub fn key_slot(key: &[u8]) -> u16 {
    let after_brace = key.splitn(2, |byte| *byte == b'{').nth(1);
    let tag = after_brace.and_then(|rest| rest.get(..rest.iter().position(|byte| *byte == b'}')?));
    let shift = |crc: u16, _| if crc & 0x8000 == 0 { crc << 1 } else { crc << 1 ^ 0x1021 };
    let hashed = tag.filter(|tag| !tag.is_empty()).unwrap_or(key);
    hashed.iter().fold(0, |crc, byte| (0..8).fold(crc ^ u16::from(*byte) << 8, shift)) % SLOTS
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slots_are_those_of_redis() {
        let slot = |key: &str| key_slot(key.as_bytes());
        assert_eq!(["", "123456789", "foo", "somekey", "foo{hash_tag}"].map(slot), [0, 0x31c3, 12_182, 11_058, 2_515]);
        assert_eq!(slot("foo{bar}{zap}"), slot("bar"));
        assert_eq!(slot("foo{{bar}}zap"), slot("{bar"));
        assert_ne!(slot("foo{}{bar}"), slot("bar"));
    }
}
