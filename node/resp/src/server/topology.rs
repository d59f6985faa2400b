//! The nodes of the cluster as Redis clients see them. Sentinel, the cluster protocol, ROLE and INFO all describe a [`Topology`].
//!
//! Each Raft group is a shard, and its leader is the primary. There is one group, which has all slots. A site that
//! accepts no writes has no primary, so that clients look for the other site.

use std::ops::RangeInclusive;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use millstream_node_config::{RespMode, RespOptions};
use millstream_node_service::{Freshness, MemberStatus, Service, Status};
use millstream_node_watch::Channels;
use millstream_streams::Message;
use millstream_streams::redis::topology::{SLOTS, SWITCH_MASTER};
use tokio::time::{Instant, timeout};

/// Time between two comparisons of the replicas. Redis's Sentinel also checks them once a second.
const REPLICA_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Where Redis clients reach a node.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Address {
    /// A name or an IP address, without brackets.
    pub(crate) host: String,
    pub(crate) port: u16,
}

impl Address {
    fn parse(text: &str) -> Option<Self> {
        let (host, port) = text.rsplit_once(':')?;
        Some(Self { host: host.trim_matches(['[', ']']).to_owned(), port: port.parse().ok()? })
    }
}

/// A member that Redis clients can reach.
#[derive(Debug, Clone)]
pub(crate) struct Node {
    /// 40 hexadecimal digits: the beginning of the cluster's id, and the id of the node.
    pub(crate) id: String,
    pub(crate) address: Address,
    /// Where clients reach the port that is only a Sentinel, if this is another node and has one.
    pub(crate) sentinel_address: Option<Address>,
    pub(crate) is_myself: bool,
    /// The node answers the leader.
    pub(crate) is_connected: bool,
    /// The last log index that the node has. Only the leader knows it for other nodes.
    pub(crate) offset: Option<u64>,
}

/// A Raft group that has a leader.
#[derive(Debug, Clone)]
pub(crate) struct Shard {
    pub(crate) slots: RangeInclusive<u16>,
    /// The term of the leader.
    pub(crate) epoch: u64,
    /// The leader. If it has registered no address, this node takes its place, because it forwards all commands.
    pub(crate) primary: Node,
    /// The other voters.
    pub(crate) replicas: Vec<Node>,
}

impl Shard {
    /// The primary, and then the replicas.
    pub(crate) fn nodes(&self) -> impl Iterator<Item = &Node> {
        std::iter::once(&self.primary).chain(&self.replicas)
    }

    /// The events of Sentinel for the replicas that have changed since `before`: the channel and the replica.
    fn replica_events<'s>(&'s self, before: &'s Self) -> Vec<(&'static str, &'s Node)> {
        let find = |shard: &'s Self, node: &Node| shard.nodes().find(|other| other.address == node.address);
        let changed = self.replicas.iter().filter_map(|replica| {
            match (find(before, replica).map(|known| known.is_connected), replica.is_connected) {
                (None, true) => Some(("+slave", replica)),
                (Some(false), true) => Some(("-sdown", replica)),
                (None | Some(true), false) => Some(("+sdown", replica)),
                _ => None,
            }
        });
        // Sentinel has no event for a removal, but clients must stop reading from that node.
        let removed = before.nodes().filter(|known| known.is_connected && find(self, known).is_none());
        changed.chain(removed.map(|node| ("+sdown", node))).collect()
    }

    /// A replica as the events of Sentinel name it.
    fn describe_replica(&self, replica: &Node, master_name: &str) -> String {
        let (Address { host, port }, primary) = (&replica.address, &self.primary.address);
        format!("slave {host}:{port} {host} {port} @ {master_name} {} {}", primary.host, primary.port)
    }
}

/// The cluster at one moment.
#[derive(Debug)]
pub(crate) struct Topology {
    pub(crate) myself: Node,
    /// The id of this node's shard: 40 hexadecimal digits.
    pub(crate) shard_id: String,
    /// Empty if this node knows no leader, or is held.
    pub(crate) shards: Vec<Shard>,
    /// The number of other members that receive the log. 0 if this node knows no leader.
    pub(crate) connected_members: usize,
}

impl Topology {
    fn new(status: &Status, own_address: &Address) -> Self {
        let id = |node_id: u64| format!("{:0<24.24}{node_id:016x}", status.cluster_id);
        let myself = Node {
            id: id(status.node_id),
            address: own_address.clone(),
            sentinel_address: None,
            is_myself: true,
            is_connected: true,
            offset: Some(status.applied_index),
        };
        let node = |member: &MemberStatus| match member.node_id == status.node_id {
            true => Some(myself.clone()),
            false => Some(Node {
                id: id(member.node_id),
                address: Address::parse(member.redis_address.as_deref()?)?,
                sentinel_address: member.sentinel_address.as_deref().and_then(Address::parse),
                is_myself: false,
                is_connected: member.is_connected,
                offset: member.matched_index,
            }),
        };
        let shard = |leader_id| {
            let leader = status.members.iter().find(|member| member.node_id == leader_id);
            let primary = leader.and_then(node).unwrap_or_else(|| myself.clone());
            let voters = status.members.iter().filter(|member| member.voter).filter_map(node);
            let replicas = voters.filter(|voter| voter.id != primary.id).collect();
            Shard { slots: 0..=SLOTS - 1, epoch: status.term, primary, replicas }
        };
        let shards = status.leader_id.filter(|_| status.hold.is_none()).map(shard).into_iter().collect();
        let connected = status.members.iter().filter(|member| member.is_connected && member.node_id != status.node_id);
        Self { shard_id: id(0), shards, connected_members: connected.count(), myself }
    }

    /// The shard of this node; `None` if it has no primary.
    pub(crate) fn own_shard(&self) -> Option<&Shard> {
        self.shards.first()
    }
}

/// Provides the topology, and announces its changes.
pub(crate) struct Discovery {
    service: Service,
    own_address: Address,
    mode: RespMode,
    started: Instant,
    /// The longest election timeout. Most elections end within it, and load balancers must not drop all nodes meanwhile.
    election_time: Duration,
    /// The subscriptions at the port that is only a Sentinel.
    pub(crate) events: Arc<Channels>,
}

impl Discovery {
    pub(super) fn new(service: Service, options: &RespOptions) -> Self {
        let own_address = options.advertise.as_ref().or(options.listen.as_ref()).and_then(|text| Address::parse(text));
        Self {
            own_address: own_address.unwrap_or_default(),
            mode: options.mode,
            started: Instant::now(),
            election_time: Duration::from_millis(service.node().config().raft.election_ms_max),
            events: Arc::default(),
            service,
        }
    }

    /// The topology as far as this node knows it. The leader may have failed a moment ago.
    pub(crate) fn current(&self) -> Topology {
        Topology::new(&self.service.node().status(), &self.own_address)
    }

    /// The topology after a majority has confirmed the leader, so that clients are not sent to a node that has just failed. It
    /// waits for an election. A node that is cut off answers at once, so that clients ask the next one.
    pub(crate) async fn confirmed(&self) -> Topology {
        let barrier = self.service.barrier(Freshness::Linearizable);
        match self.may_know_primary() && matches!(timeout(2 * self.election_time, barrier).await, Ok(Ok(()))) {
            true => self.current(),
            false => Topology { shards: Vec::new(), connected_members: 0, ..self.current() },
        }
    }

    /// Returns true if this node has known no leader for longer than an election takes.
    pub(crate) fn is_cut_off(&self) -> bool {
        let time = self.service.node().time_without_leader();
        time.is_some_and(|time| self.election_time <= time.min(self.started.elapsed()))
    }

    pub(crate) fn is_held(&self) -> bool {
        self.service.node().hold().is_some()
    }

    /// Returns false if clients should ask another node for the primary.
    pub(crate) fn may_know_primary(&self) -> bool {
        !self.is_cut_off() && !self.is_held()
    }

    /// Returns true if this node reports the role `master`.
    pub(crate) fn is_primary(&self, topology: &Topology) -> bool {
        match self.mode {
            RespMode::Standalone => self.may_know_primary(),
            RespMode::OnePrimary | RespMode::Cluster => topology.own_shard().is_some_and(|it| it.primary.is_myself),
        }
    }

    /// Publishes the events of Sentinel to the subscribers of this node. It never returns.
    pub(crate) async fn announce_changes(&self, master_name: &str) {
        futures::future::join(self.announce_primaries(master_name), self.announce_replicas(master_name)).await;
    }

    /// These events go only to the Sentinel port. At the Redis port, they would also reach an application's `PSUBSCRIBE *`.
    async fn announce_replicas(&self, master_name: &str) {
        if self.service.node().config().resp.sentinel_listen.is_none() {
            return;
        }
        let mut known: Option<Shard> = None;
        loop {
            // Only a leader knows which replicas answer, so nothing changes while there is none.
            if let Some(shard) = self.current().shards.into_iter().next() {
                // A client may have subscribed before the first comparison, so all replicas are new then.
                let before = known.unwrap_or_else(|| Shard { replicas: Vec::new(), ..shard.clone() });
                for (channel, replica) in shard.replica_events(&before) {
                    self.events.announce(self.message(channel, &shard.describe_replica(replica, master_name)));
                }
                known = Some(shard);
            }
            tokio::time::sleep(REPLICA_CHECK_INTERVAL).await;
        }
    }

    async fn announce_primaries(&self, master_name: &str) {
        let node = self.service.node();
        let mut known_id = None;
        let mut is_down = false;
        let master = |Address { host, port }: &Address| format!("{master_name} {host} {port}");
        loop {
            let changed = node.leadership_changed();
            let status = node.status();
            // The address is looked up now, because the first leader registers it after its election.
            let known = known_id.map(|id| self.address_of(id));
            match (Topology::new(&status, &self.own_address).own_shard(), known) {
                (Some(shard @ Shard { primary: Node { address: new, .. }, .. }), Some(old)) if old != *new => {
                    self.publish(SWITCH_MASTER, format!("{} {} {}", master(&old), new.host, new.port));
                    // node-redis reacts only to these events and to the next two.
                    for replica in &shard.replicas {
                        self.publish("+slave", shard.describe_replica(replica, master_name));
                    }
                }
                (Some(_), Some(old)) if is_down => self.publish("-sdown", format!("master {}", master(&old))),
                (None, Some(old)) if !is_down && status.hold.is_none() => {
                    let mut changed = pin!(changed);
                    if timeout(self.election_time, &mut changed).await.is_err() {
                        self.publish("+sdown", format!("master {}", master(&old)));
                        is_down = true;
                        changed.await;
                    }
                    continue;
                }
                _ => {}
            }
            known_id = status.leader_id.or(known_id);
            is_down = is_down && status.leader_id.is_none();
            changed.await;
        }
    }

    /// The address that stands for a node: its own if it has registered one, otherwise that of this node.
    fn address_of(&self, node_id: u64) -> Address {
        let registered = self.service.node().redis_address(node_id);
        registered.and_then(|address| Address::parse(&address)).unwrap_or_else(|| self.own_address.clone())
    }

    fn message(&self, channel: &str, payload: &str) -> Message {
        // Later than every subscription so far.
        let index = self.service.node().applied_index() + 1;
        Message { index, channel: channel.into(), is_sharded: false, payload: payload.into(), key: None }
    }

    /// Publishes an event at both ports.
    fn publish(&self, channel: &str, payload: String) {
        let message = self.message(channel, &payload);
        self.events.announce(message.clone());
        self.service.node().watch().channels().announce(message);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_replicas_that_change_have_events() {
        let node = |(port, is_connected): (u16, bool)| Node {
            id: String::new(),
            address: Address { host: "host".to_owned(), port },
            sentinel_address: None,
            is_myself: false,
            is_connected,
            offset: None,
        };
        let shard = |primary, replicas: [_; 4]| Shard {
            slots: 0..=0,
            epoch: 1,
            primary: node((primary, true)),
            replicas: replicas.map(node).into(),
        };
        let before = shard(1, [(2, true), (3, false), (4, false), (5, true)]);
        let after = shard(2, [(1, false), (3, true), (4, false), (6, true)]);
        let events: Vec<_> =
            after.replica_events(&before).iter().map(|(channel, node)| (*channel, node.address.port)).collect();
        assert_eq!(events, [("+sdown", 1), ("-sdown", 3), ("+slave", 6), ("+sdown", 5)]);
        assert!(after.replica_events(&after).is_empty());
    }

    #[test]
    fn an_ipv6_address_loses_its_brackets() {
        let address = |host: &str| Some(Address { host: host.to_owned(), port: 6379 });
        assert_eq!(Address::parse("[fd00::1]:6379"), address("fd00::1"));
        assert_eq!(Address::parse("a.example:6379"), address("a.example"));
        assert_eq!(Address::parse("a.example"), None);
    }
}
