//! The cluster protocol. No node redirects a client or refuses keys of different slots, because each accepts all commands.

use millstream_node_config::RespMode;
use millstream_streams::redis::arguments::{Arguments, ErrorReply, Parsed};
use millstream_streams::redis::local::ClusterCommand;
use millstream_streams::redis::topology::{SLOTS, key_slot};
use millstream_streams::redis::{Resp, encode};

use crate::errors;
use crate::server::Server;
use crate::server::topology::{Node, Shard, Topology};

/// Executes a command. Without a primary, those that list nodes fail, so that clients ask another node.
pub(super) async fn answer(server: &Server, command: ClusterCommand, left: &mut Arguments<'_>) -> Parsed<Resp> {
    if server.options.mode != RespMode::Cluster {
        return Err(ErrorReply::err("This instance has cluster support disabled"));
    }
    let discovery = &server.discovery;
    Ok(match command {
        ClusterCommand::ConnectionMode => Resp::OK,
        ClusterCommand::Info => Resp::Verbatim(info(&discovery.current())),
        ClusterCommand::KeySlot => Resp::Integer(key_slot(left.next()?).into()),
        ClusterCommand::MyId => Resp::text(discovery.current().myself.id),
        ClusterCommand::MyShardId => Resp::text(discovery.current().shard_id),
        ClusterCommand::Nodes => {
            let shards = shards(server).await?;
            Resp::Verbatim(shards.iter().flat_map(|shard| shard.nodes().map(|node| line(shard, node) + "\n")).collect())
        }
        ClusterCommand::Replicas => replicas(&shards(server).await?, left.next()?)?,
        ClusterCommand::Shards => Resp::Array(shards(server).await?.iter().map(shard).collect()),
        ClusterCommand::Slots => Resp::Array(shards(server).await?.iter().map(slots).collect()),
    })
}

async fn shards(server: &Server) -> Parsed<Vec<Shard>> {
    let shards = server.discovery.confirmed().await.shards;
    if shards.is_empty() { Err(errors::no_primary(&server.service)) } else { Ok(shards) }
}

/// CLUSTER INFO.
fn info(topology: &Topology) -> String {
    let slots_ok: usize = topology.shards.iter().map(|shard| shard.slots.len()).sum();
    let epoch = topology.own_shard().map_or(0, |shard| shard.epoch);
    let fields = [
        ("state", if slots_ok == usize::from(SLOTS) { "ok" } else { "fail" }.to_owned()),
        ("slots_assigned", SLOTS.to_string()),
        ("slots_ok", slots_ok.to_string()),
        ("slots_pfail", "0".to_owned()),
        ("slots_fail", (usize::from(SLOTS) - slots_ok).to_string()),
        ("known_nodes", topology.shards.iter().flat_map(Shard::nodes).count().max(1).to_string()),
        ("size", topology.shards.len().to_string()),
        ("current_epoch", epoch.to_string()),
        ("my_epoch", epoch.to_string()),
    ];
    fields.map(|(name, value)| format!("cluster_{name}:{value}\r\n")).concat()
}

/// A line of CLUSTER NODES. There is no cluster bus, so its port is 0.
fn line(shard: &Shard, node: &Node) -> String {
    let Node { id, address, .. } = node;
    let myself = if node.is_myself { "myself," } else { "" };
    let (role, primary, slots) = match *id == shard.primary.id {
        true => ("master", "-", format!(" {}-{}", shard.slots.start(), shard.slots.end())),
        false => ("slave", &*shard.primary.id, String::new()),
    };
    let (failure, link) = if node.is_connected { ("", "connected") } else { (",fail", "disconnected") };
    let host = &address.host;
    let port = address.port;
    let epoch = shard.epoch;
    format!("{id} {host}:{port}@0 {myself}{role}{failure} {primary} 0 0 {epoch} {link}{slots}")
}

/// CLUSTER REPLICAS.
fn replicas(shards: &[Shard], id: &[u8]) -> Parsed<Resp> {
    let has_id = |node: &Node| node.id.as_bytes() == id;
    match shards.iter().find(|shard| shard.nodes().any(has_id)) {
        Some(shard) if has_id(&shard.primary) => {
            Ok(Resp::Array(shard.replicas.iter().map(|node| Resp::text(line(shard, node))).collect()))
        }
        Some(_) => Err(ErrorReply::err("The specified node is not a master")),
        None => Err(ErrorReply::err(format!("Unknown node {}", encode::lossy(id.get(..128).unwrap_or(id))))),
    }
}

fn first_and_last_slot(shard: &Shard) -> Vec<Resp> {
    vec![Resp::Integer((*shard.slots.start()).into()), Resp::Integer((*shard.slots.end()).into())]
}

/// An element of CLUSTER SLOTS. As in Redis, it omits the replicas that have failed.
fn slots(shard: &Shard) -> Resp {
    let node = |Node { id, address, .. }: &Node| {
        let host = Resp::text(&*address.host);
        let port = Resp::Integer(address.port.into());
        Resp::Array(vec![host, port, Resp::text(&**id), Resp::Map(Vec::new())])
    };
    let mut items = first_and_last_slot(shard);
    items.push(node(&shard.primary));
    items.extend(shard.replicas.iter().filter(|replica| replica.is_connected).map(node));
    Resp::Array(items)
}

/// An element of CLUSTER SHARDS.
fn shard(shard: &Shard) -> Resp {
    let node = |node: &Node| {
        encode::map(vec![
            ("id", Resp::text(&*node.id)),
            ("port", Resp::Integer(node.address.port.into())),
            ("ip", Resp::text(&*node.address.host)),
            ("endpoint", Resp::text(&*node.address.host)),
            ("role", encode::text(if node.id == shard.primary.id { "master" } else { "replica" })),
            ("replication-offset", encode::integer(node.offset.unwrap_or(0))),
            ("health", encode::text(if node.is_connected { "online" } else { "fail" })),
        ])
    };
    let nodes = Resp::Array(shard.nodes().map(node).collect());
    encode::map(vec![("slots", Resp::Array(first_and_last_slot(shard))), ("nodes", nodes)])
}
