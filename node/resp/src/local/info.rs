//! INFO, with the fields that Redis clients and dashboards read.

use std::fmt::Write;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use millstream_node_config::RespMode;
use millstream_node_metrics::{cpu_times, resident_bytes};
use millstream_node_service::{DatabaseFigures, Leadership, RedisServer, Role, ValueFigures};
use millstream_streams::ClusterLimit;
use millstream_streams::SubscriptionKind;
use millstream_streams::redis::arguments::is_word;
use tokio::time::Instant;

use super::role;
use crate::server::Server;

/// The version of Redis whose stream commands are supported.
pub(crate) const REDIS_VERSION: &str = "8.10.0";

pub(super) type Section = (&'static str, fn(&Server) -> String);

/// As in Redis, this section is not among the default ones.
const COMMAND_STATISTICS: &str = "Commandstats";
const MEMORY: &str = "Memory";

const SECTIONS: [Section; 11] = [
    ("Server", server),
    ("Clients", clients),
    (MEMORY, memory),
    ("Persistence", persistence),
    ("Stats", stats),
    ("Replication", replication),
    ("CPU", cpu),
    (COMMAND_STATISTICS, |server| server.statistics.command_lines()),
    ("Errorstats", |server| server.statistics.error_lines()),
    ("Cluster", cluster),
    ("Keyspace", keyspace),
];

/// The reply to INFO at the Redis port.
pub(crate) fn info(server: &Server, asked: &[Bytes]) -> String {
    sections(&SECTIONS, server, asked)
}

/// The reply for Debezium's sink, which shows no `maxmemory`. That limit does not apply to streams. But the sink counts its entries against
/// it for as long as `used_memory` stays the same, and would then wait forever.
pub(super) fn for_debezium(server: &Server, asked: &[Bytes]) -> String {
    let unlimited: Section = (MEMORY, |server| memory_with_limit(server, 0));
    sections(&SECTIONS.map(|section| if section.0 == MEMORY { unlimited } else { section }), server, asked)
}

impl RedisServer for Server {
    fn info(&self, sections: &[Bytes]) -> String {
        info(self, sections)
    }

    fn named_clients(&self) -> String {
        self.clients.list_for_other_nodes(self.service.node().config().node_id)
    }
}

/// The requested sections among `all`.
pub(super) fn sections(all: &[Section], server: &Server, asked: &[Bytes]) -> String {
    let wants = |word: &str| asked.iter().any(|name| is_word(name, word));
    let wants_all = wants("ALL") || wants("EVERYTHING");
    let wants_default = asked.is_empty() || wants("DEFAULT");
    let mut text = String::new();
    for &(name, section) in all {
        if wants_all || wants(name) || wants_default && name != COMMAND_STATISTICS {
            if !text.is_empty() {
                text.push_str("\r\n");
            }
            let _ = write!(text, "# {name}\r\n{}", section(server));
        }
    }
    text
}

/// The mode that INFO and HELLO report.
pub(super) fn mode(server: &Server) -> &'static str {
    if server.options.mode == RespMode::Cluster { "cluster" } else { "standalone" }
}

pub(super) fn lines(info: &[(&str, String)]) -> String {
    info.iter().map(|(name, value)| format!("{name}:{value}\r\n")).collect()
}

pub(super) fn port_of(address: Option<&str>) -> &str {
    address.and_then(|address| address.rsplit(':').next()).unwrap_or("0")
}

/// A size as Redis shows it: `512B`, `1.50M`.
fn human(bytes: u64) -> String {
    let units = ["K", "M", "G", "T", "P"].into_iter().zip(1..).map(|(unit, power)| (unit, 1 << (10 * power)));
    match units.take_while(|(_, size)| *size <= bytes).last() {
        Some((unit, size)) => format!("{:.2}{unit}", bytes as f64 / size as f64),
        None => format!("{bytes}B"),
    }
}

fn server(server: &Server) -> String {
    let uptime = server.since.elapsed().as_secs();
    lines(&[
        ("redis_version", REDIS_VERSION.into()),
        ("redis_mode", mode(server).into()),
        ("millstream_version", env!("CARGO_PKG_VERSION").into()),
        ("millstream_build", if millstream_node_config::IS_UNOPTIMISED { "unoptimised" } else { "optimised" }.into()),
        ("millstream_engine", server.service.node().config().engine.name().into()),
        ("os", std::env::consts::OS.into()),
        ("arch_bits", usize::BITS.to_string()),
        ("process_id", std::process::id().to_string()),
        ("run_id", server.run_id.clone()),
        ("tcp_port", port_of(server.options.listen.as_deref()).into()),
        ("uptime_in_seconds", uptime.to_string()),
        ("uptime_in_days", (uptime / 86_400).to_string()),
    ])
}

fn clients(server: &Server) -> String {
    lines(&[
        ("connected_clients", server.clients.count().to_string()),
        ("maxclients", server.options.connections_max.to_string()),
        ("blocked_clients", server.clients.blocked().to_string()),
        ("pubsub_clients", server.service.node().watch().channels().subscribers().to_string()),
    ])
}

/// As in Redis, `used_memory` is the number that `maxmemory` limits: alerts divide one by the other.
fn memory(server: &Server) -> String {
    memory_with_limit(server, server.service.node().value_figures().bytes_max)
}

fn memory_with_limit(server: &Server, limit: u64) -> String {
    let ValueFigures { bytes: of_values, peak_bytes: peak, .. } = server.service.node().value_figures();
    let resident = resident_bytes();
    lines(&[
        ("used_memory", of_values.to_string()),
        ("used_memory_human", human(of_values)),
        ("used_memory_rss", resident.to_string()),
        ("used_memory_rss_human", human(resident)),
        ("used_memory_peak", peak.to_string()),
        ("used_memory_peak_human", human(peak)),
        ("mem_clients_normal", server.clients.held().to_string()),
        ("used_memory_dataset", of_values.to_string()),
        ("maxmemory", limit.to_string()),
        ("maxmemory_human", human(limit)),
        ("maxmemory_policy", "noeviction".into()),
        ("proto_max_bulk_len", server.service.node().cluster_limits().get(ClusterLimit::String).to_string()),
    ])
}

fn persistence(server: &Server) -> String {
    let status = server.service.node().status();
    lines(&[
        // ioredis holds back its commands until this is 0.
        ("loading", u8::from(server.is_loading(Instant::now())).to_string()),
        ("aof_enabled", "1".into()),
        ("aof_last_write_status", "ok".into()),
        ("millstream_last_log_index", status.last_log_index.to_string()),
        ("millstream_durable_index", status.durable_index.to_string()),
        ("millstream_applied_index", status.applied_index.to_string()),
        ("millstream_checkpoint_index", status.checkpoint_index.to_string()),
    ])
}

fn stats(server: &Server) -> String {
    let channels = server.service.node().watch().channels();
    let statistics = &server.statistics;
    let [requests_per_second, received_per_second, sent_per_second] = statistics.rates();
    let ValueFigures { expired_keys, expired_fields, .. } = server.service.node().value_figures();
    let (keys_before, fields_before) = *statistics.expired_before.lock();
    lines(&[
        ("total_connections_received", server.connections_received().to_string()),
        ("total_commands_processed", statistics.requests.load(Ordering::Relaxed).to_string()),
        ("total_error_replies", statistics.errors.load(Ordering::Relaxed).to_string()),
        ("rejected_connections", statistics.refused_connections.load(Ordering::Relaxed).to_string()),
        ("total_net_input_bytes", statistics.traffic.received.load(Ordering::Relaxed).to_string()),
        ("total_net_output_bytes", statistics.traffic.sent.load(Ordering::Relaxed).to_string()),
        ("instantaneous_ops_per_sec", format!("{requests_per_second:.0}")),
        ("instantaneous_input_kbps", format!("{:.2}", received_per_second / 1_024.0)),
        ("instantaneous_output_kbps", format!("{:.2}", sent_per_second / 1_024.0)),
        ("expired_subkeys", expired_fields.saturating_sub(fields_before).to_string()),
        ("expired_keys", expired_keys.saturating_sub(keys_before).to_string()),
        ("evicted_keys", "0".into()),
        ("pubsub_channels", channels.names(SubscriptionKind::Channel).to_string()),
        ("pubsub_patterns", channels.names(SubscriptionKind::Pattern).to_string()),
        ("pubsubshard_channels", channels.names(SubscriptionKind::ShardChannel).to_string()),
        ("client_output_buffer_limit_disconnections", channels.slow_subscribers.load(Ordering::Relaxed).to_string()),
    ])
}

fn replication(server: &Server) -> String {
    let status = server.service.node().status();
    let others = status.members.iter().filter(|member| member.node_id != status.node_id);
    let role = match status.role {
        Role::Leader => "leader",
        Role::Follower => "follower",
        Role::Candidate => "candidate",
        Role::Learner => "learner",
        Role::LeaderWithoutQuorum => "leader_without_quorum",
    };
    let leader = match server.service.node().leadership() {
        Leadership::Leader { .. } => status.node_id,
        Leadership::Follower { leader } => leader.node_id,
        Leadership::NoLeader => 0,
    };
    let info = [
        ("millstream_cluster_id", status.cluster_id.to_string()),
        ("millstream_node_id", status.node_id.to_string()),
        ("millstream_role", role.to_owned()),
        ("millstream_leader_id", leader.to_string()),
        ("millstream_term", status.term.to_string()),
    ];
    let nodes: Vec<String> = others
        .map(|member| {
            let stored = member.matched_index.map_or_else(|| "?".to_owned(), |index| index.to_string());
            format!("id={},address={},voter={},stored={stored}", member.node_id, member.client_address, member.voter)
        })
        .collect();
    // Numbered like Redis's replicas, so that each key is unique.
    let numbered = nodes.into_iter().enumerate().map(|(n, node)| format!("millstream_member{n}:{node}\r\n"));
    role::info(server) + &lines(&info) + &numbered.collect::<String>()
}

fn cpu(_: &Server) -> String {
    let [user, system] = cpu_times().map(|time| format!("{:.6}", time.as_secs_f64()));
    lines(&[("used_cpu_sys", system), ("used_cpu_user", user)])
}

fn cluster(server: &Server) -> String {
    lines(&[("cluster_enabled", u8::from(server.options.mode == RespMode::Cluster).to_string())])
}

fn keyspace(server: &Server) -> String {
    let line = |DatabaseFigures { db, keys, keys_with_expiry, mean_ttl_ms, hashes_with_expiries }| {
        format!(
            "db{db}:keys={keys},expires={keys_with_expiry},avg_ttl={mean_ttl_ms},subexpiry={hashes_with_expiries}\r\n"
        )
    };
    server.service.node().database_figures().into_iter().map(line).collect()
}
