//! The role that a node has for Redis clients: ROLE, and Redis's own fields of INFO replication.

use millstream_streams::redis::{Resp, encode};

use crate::server::Server;
use crate::server::topology::{Address, Node, Topology};

/// The connected replicas with their offsets. Only the leader knows them.
fn replicas(topology: &Topology) -> impl Iterator<Item = (&Address, u64)> {
    let replicas = topology.own_shard().filter(|shard| shard.primary.is_myself).into_iter().flat_map(|it| &it.replicas);
    replicas.filter(|node| node.is_connected).filter_map(|Node { address, offset, .. }| Some((address, (*offset)?)))
}

/// The host and the port of the primary, and whether there is one.
fn primary(topology: &Topology) -> (&str, u16, bool) {
    topology.own_shard().map_or(("?", 0, false), |it| (&it.primary.address.host, it.primary.address.port, true))
}

/// The reply to ROLE.
pub(super) fn role(server: &Server) -> Resp {
    let topology = server.discovery.current();
    let offset = encode::integer(topology.myself.offset.unwrap_or(0));
    if server.discovery.is_primary(&topology) {
        let replica = |(address, offset): (&Address, u64)| {
            Resp::Array([address.host.clone(), address.port.to_string(), offset.to_string()].map(Resp::text).into())
        };
        let replicas = Resp::Array(replicas(&topology).map(replica).collect());
        return Resp::Array(vec![encode::text("master"), offset, replicas]);
    }
    let (host, port, is_connected) = primary(&topology);
    let link = encode::text(if is_connected { "connected" } else { "connect" });
    Resp::Array(vec![encode::text("slave"), Resp::text(host), Resp::Integer(port.into()), link, offset])
}

/// The first lines of INFO replication.
pub(super) fn info(server: &Server) -> String {
    let topology = server.discovery.current();
    let offset = topology.myself.offset.unwrap_or(0);
    let mut lines = Vec::new();
    if server.discovery.is_primary(&topology) {
        lines.extend(["role:master".to_owned(), format!("connected_slaves:{}", topology.connected_members)]);
        lines.extend(replicas(&topology).enumerate().map(|(n, (Address { host, port }, offset))| {
            format!("slave{n}:ip={host},port={port},state=online,offset={offset},lag=0")
        }));
    } else {
        let (host, port, is_connected) = primary(&topology);
        lines.extend([
            "role:slave".to_owned(),
            format!("master_host:{host}"),
            format!("master_port:{port}"),
            format!("master_link_status:{}", if is_connected { "up" } else { "down" }),
            format!("slave_repl_offset:{offset}"),
            format!("slave_read_only:{}", u8::from(server.discovery.is_held())),
            "connected_slaves:0".to_owned(),
        ]);
    }
    lines.push(format!("master_repl_offset:{offset}"));
    lines.join("\r\n") + "\r\n"
}
