//! SENTINEL. Every node acts as a Sentinel that monitors one master: the leader.

use bytes::Bytes;
use millstream_streams::redis::arguments::{Arguments, ErrorReply, Parsed};
use millstream_streams::redis::local::{ClientCommand, Local, SentinelCommand};
use millstream_streams::redis::topology::is_sentinel_event;
use millstream_streams::redis::{CommandSpec, Execution, Resp, encode};

use crate::resp::errors;
use crate::resp::server::Server;
use crate::resp::server::topology::{Node, Shard};

/// Returns true if a client of Sentinel needs this request to find the leader. None of them reveals data.
pub(super) fn is_for_discovery(found: &CommandSpec, request: &[Bytes]) -> bool {
    match found.execution {
        Execution::Node(Local::Subscribe(kind)) => request.iter().skip(1).all(|name| is_sentinel_event(kind, name)),
        Execution::Node(Local::Client(subcommand)) => {
            matches!(subcommand, ClientCommand::SetInfo | ClientCommand::SetName)
        }
        Execution::Node(local) => matches!(local, Local::Sentinel(_) | Local::Ping | Local::Unsubscribe(_)),
        _ => false,
    }
}

/// Executes a subcommand. Without a leader, it answers in a way that makes clients ask the next Sentinel.
pub(super) async fn answer(server: &Server, subcommand: SentinelCommand, left: &Arguments<'_>) -> Parsed<Resp> {
    if left.peek().is_some_and(|name| *name != server.options.sentinel_name) {
        return match subcommand {
            SentinelCommand::GetMasterAddress => Ok(Resp::NullArray),
            _ => Err(ErrorReply::err("No such master with that name")),
        };
    }
    let topology = match subcommand {
        SentinelCommand::MyId => server.discovery.current(),
        _ => server.discovery.confirmed().await,
    };
    Ok(match (subcommand, topology.own_shard()) {
        (SentinelCommand::MyId, _) => Resp::text(&*topology.myself.id),
        (SentinelCommand::Masters, Some(shard)) => Resp::Array(vec![master(server, shard, "master")]),
        // redis-py does not ask the next Sentinel after an error.
        (SentinelCommand::Masters, None) => {
            let shard = Shard { slots: 0..=0, epoch: 0, primary: topology.myself.clone(), replicas: Vec::new() };
            Resp::Array(vec![master(server, &shard, "s_down,o_down,master,disconnected")])
        }
        (SentinelCommand::CheckQuorum, None) => Resp::Error("NOQUORUM this node reaches no majority".into()),
        (_, None) => return Err(errors::no_leader()),
        (SentinelCommand::CheckQuorum, Some(shard)) => Resp::Line(format!(
            "OK {} usable Sentinels. Quorum and failover authorization can be reached",
            shard.nodes().filter(|node| node.is_connected).count()
        )),
        (SentinelCommand::GetMasterAddress, Some(Shard { primary: Node { address, .. }, .. })) => {
            Resp::Array(vec![Resp::text(&*address.host), Resp::text(address.port.to_string())])
        }
        (SentinelCommand::Master, Some(shard)) => master(server, shard, "master"),
        (SentinelCommand::Replicas, Some(shard)) => {
            Resp::Array(shard.replicas.iter().map(|node| replica(node, &shard.primary)).collect())
        }
        (SentinelCommand::Sentinels, Some(shard)) => {
            let others = shard.nodes().filter(|node| !node.is_myself);
            Resp::Array(others.map(|node| describe(node, node.id.clone(), flags(node, "sentinel"), [])).collect())
        }
    })
}

fn master(server: &Server, shard: &Shard, flags: &str) -> Resp {
    let more = [
        ("down-after-milliseconds", server.service.replica.config().raft.election_ms_max.to_string()),
        ("role-reported", "master".to_owned()),
        ("config-epoch", shard.epoch.to_string()),
        ("num-slaves", shard.replicas.len().to_string()),
        ("num-other-sentinels", shard.nodes().filter(|node| !node.is_myself).count().to_string()),
        ("quorum", (shard.nodes().count() / 2 + 1).to_string()),
    ];
    describe(&shard.primary, server.options.sentinel_name.clone(), flags.to_owned(), more)
}

fn replica(node: &Node, primary: &Node) -> Resp {
    let more = [
        ("role-reported", "slave".to_owned()),
        ("master-link-status", if node.is_connected { "ok" } else { "err" }.to_owned()),
        ("master-host", primary.address.host.clone()),
        ("master-port", primary.address.port.to_string()),
        ("slave-priority", "100".to_owned()),
    ];
    let offset = node.offset.map(|offset| ("slave-repl-offset", offset.to_string()));
    let name = format!("{}:{}", node.address.host, node.address.port);
    describe(node, name, flags(node, "slave"), more.into_iter().chain(offset))
}

fn flags(node: &Node, role: &str) -> String {
    if node.is_connected { role.to_owned() } else { format!("s_down,{role},disconnected") }
}

/// The fields that all descriptions have, followed by `more`.
fn describe(node: &Node, name: String, flags: String, more: impl IntoIterator<Item = (&'static str, String)>) -> Resp {
    let fields = [
        ("name", name),
        ("ip", node.address.host.clone()),
        ("port", node.address.port.to_string()),
        ("runid", node.id.clone()),
        ("flags", flags),
    ];
    encode::map(fields.into_iter().chain(more).map(|(name, value)| (name, Resp::text(value))).collect())
}
