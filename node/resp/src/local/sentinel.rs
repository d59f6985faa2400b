//! SENTINEL. Every node acts as a Sentinel that monitors one master: the leader.

use bytes::Bytes;
use millstream_node_config::RespMode;
use millstream_streams::redis::arguments::{Arguments, ErrorReply, Parsed};
use millstream_streams::redis::local::{ClientCommand, Local, SentinelCommand};
use millstream_streams::redis::topology::is_sentinel_event;
use millstream_streams::redis::{CommandSpec, Execution, Resp, encode};

use super::info::{REDIS_VERSION, lines, port_of, sections};
use crate::errors;
use crate::server::Server;
use crate::server::topology::{Node, Shard};

/// The port at which a client asks.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Port {
    Redis,
    /// The port that is only a Sentinel.
    Sentinel,
}

impl Port {
    /// Clients check the role of a replica. So the Sentinel port names none in the mode in which every node reports `master`.
    fn replicas<'a>(self, server: &Server, shard: &'a Shard) -> &'a [Node] {
        if self == Port::Sentinel && server.options.mode == RespMode::Standalone { &[] } else { &shard.replicas }
    }

    /// The other nodes, each with the address of its port of this kind.
    fn other_sentinels(self, shard: &Shard) -> impl Iterator<Item = Node> {
        shard.nodes().filter(|node| !node.is_myself).filter_map(move |node| match self {
            Port::Redis => Some(node.clone()),
            Port::Sentinel => Some(Node { address: node.sentinel_address.clone()?, ..node.clone() }),
        })
    }
}

/// The reply to INFO at the Sentinel port.
pub(crate) fn info(server: &Server, asked: &[Bytes]) -> String {
    let of_server = |server: &Server| {
        lines(&[
            ("redis_version", REDIS_VERSION.into()),
            ("redis_mode", "sentinel".into()),
            ("millstream_version", env!("CARGO_PKG_VERSION").into()),
            ("run_id", server.discovery.current().myself.id),
            ("tcp_port", port_of(server.options.sentinel_listen.as_deref()).into()),
            ("uptime_in_seconds", server.since.elapsed().as_secs().to_string()),
        ])
    };
    let of_clients = |server: &Server| lines(&[("connected_clients", server.sentinel_clients.count().to_string())]);
    sections(&[("Server", of_server), ("Clients", of_clients), ("Sentinel", sentinel_section)], server, asked)
}

fn sentinel_section(server: &Server) -> String {
    let topology = server.discovery.current();
    let shard = topology.own_shard();
    let address = &shard.map_or(&topology.myself, |shard| &shard.primary).address;
    let master = format!(
        "name={},status={},address={}:{},slaves={},sentinels={}",
        server.options.sentinel_name,
        if shard.is_some() { "ok" } else { "odown" },
        address.host,
        address.port,
        shard.map_or(0, |shard| Port::Sentinel.replicas(server, shard).len()),
        1 + shard.map_or(0, |shard| Port::Sentinel.other_sentinels(shard).count()),
    );
    lines(&[("sentinel_masters", "1".into()), ("sentinel_tilt", "0".into()), ("master0", master)])
}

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

/// Executes a subcommand. Without a primary, it answers in a way that makes clients ask the next Sentinel.
pub(crate) async fn answer(
    server: &Server,
    port: Port,
    subcommand: SentinelCommand,
    left: &Arguments<'_>,
) -> Parsed<Resp> {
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
        (SentinelCommand::Masters, Some(shard)) => Resp::Array(vec![master(server, port, shard, "master")]),
        // redis-py does not ask the next Sentinel after an error.
        (SentinelCommand::Masters, None) => {
            let shard = Shard { slots: 0..=0, epoch: 0, primary: topology.myself.clone(), replicas: Vec::new() };
            Resp::Array(vec![master(server, port, &shard, "s_down,o_down,master,disconnected")])
        }
        (SentinelCommand::CheckQuorum, None) => Resp::Error(format!(
            "NOQUORUM {}",
            server.service.node().hold_advice().unwrap_or("this node reaches no majority")
        )),
        (_, None) => return Err(errors::no_primary(&server.service)),
        (SentinelCommand::CheckQuorum, Some(shard)) => Resp::Line(format!(
            "OK {} usable Sentinels. Quorum and failover authorization can be reached",
            shard.nodes().filter(|node| node.is_connected).count()
        )),
        (SentinelCommand::GetMasterAddress, Some(Shard { primary: Node { address, .. }, .. })) => {
            Resp::Array(vec![Resp::text(&*address.host), Resp::text(address.port.to_string())])
        }
        (SentinelCommand::Master, Some(shard)) => master(server, port, shard, "master"),
        (SentinelCommand::Replicas, Some(shard)) => {
            Resp::Array(port.replicas(server, shard).iter().map(|node| replica(node, &shard.primary)).collect())
        }
        (SentinelCommand::Sentinels, Some(shard)) => {
            let others = port.other_sentinels(shard);
            Resp::Array(others.map(|node| describe(&node, node.id.clone(), flags(&node, "sentinel"), [])).collect())
        }
    })
}

fn master(server: &Server, port: Port, shard: &Shard, flags: &str) -> Resp {
    let more = [
        ("down-after-milliseconds", server.service.node().config().raft.election_ms_max.to_string()),
        ("role-reported", "master".to_owned()),
        ("config-epoch", shard.epoch.to_string()),
        ("num-slaves", port.replicas(server, shard).len().to_string()),
        ("num-other-sentinels", port.other_sentinels(shard).count().to_string()),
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
