//! The flags of a node, with their help texts, environment variables and defaults.
//!
//! [`parse`] has the parsers of their values, [`sources`] reads them, and [`config`] builds the configuration.

mod archive;
mod config;
mod parse;
mod restore;
mod security;
mod sources;
#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "in a test a panic is a failure")]
mod tests;

use std::path::PathBuf;

use clap::{Parser, Subcommand};
use millstream_man_pages::Manual;
use millstream_node::config::{
    CheckOptions, CheckpointOptions, ClientCertificates, Engine, LogOptions, RespMode, RespOptions, TCP_KEEPALIVE,
};
use millstream_node::offline::Tool;

use self::parse::Listen;
use crate::health_check::Health;
use crate::logging::LogFormat;

/// Headings of the help text.
const ADDRESSES: &str = "Addresses for other machines";
const CLIENTS: &str = "Clients";
const SECURITY: &str = "Security";
const RAFT: &str = "Raft";
const STORAGE: &str = "Storage";
const CHECKS: &str = "Checks of stored data";

const VERSION: &str = match millstream_node::config::IS_UNOPTIMISED {
    true => concat!(env!("CARGO_PKG_VERSION"), " (unoptimised)"),
    false => env!("CARGO_PKG_VERSION"),
};

const AFTER_HELP: &str = "\
Sizes and durations may have units: 64MiB, 2s. Each flag can also be set by an environment variable. Further variables:
    MILLSTREAM_ADMIN  NAME:PASSWORD of the first administrator, instead of --admin-file
    MILLSTREAM_LOG    log level on stderr: error, warn or info; can be set per module, as in
                      info,millstream_node_replica=warn [default: info,openraft=error,openraft::raft=off,sled=warn]
    NO_COLOR          disables colours in the log, which are used only on a terminal";

#[derive(Subcommand)]
pub(crate) enum Verb {
    #[command(flatten)]
    Tool(Tool),
    #[command(flatten)]
    Manual(Manual),
    /// Checks configuration files
    #[command(subcommand)]
    Config(ConfigVerb),
    /// Checks the health of a running node through its HTTP server. Exit code: 0 if it is healthy, otherwise 1
    Health(Health),
}

#[derive(Subcommand)]
pub(crate) enum ConfigVerb {
    /// Checks a configuration file, without flags and environment variables. Exit code: 0 if a node would accept it
    Check { file: PathBuf },
}

/// One node of a Millstream cluster. Without any flag: a single-node cluster on loopback.
#[derive(Parser)]
#[command(name = "millstream-node", version = VERSION, after_help = AFTER_HELP)]
pub(crate) struct Arguments {
    /// A tool to run instead of a node
    #[command(subcommand)]
    pub(crate) verb: Option<Verb>,
    /// TOML file with the names of flags as keys. Flags and environment variables take precedence
    #[arg(long, env = "MILLSTREAM_CONFIG", value_name = "FILE")]
    config: Option<PathBuf>,
    /// Id of this node: at least 1, and never reused, even after the node has lost its data. auto: a new node whose
    /// address is in --initial-members is that member; any other one chooses an id and joins the cluster by itself
    #[arg(long, env = "MILLSTREAM_NODE_ID", default_value = "1", value_parser = parse::node_id)]
    node_id: u64,
    /// Directory of the log and the state
    #[arg(long, env = "MILLSTREAM_DATA_DIR", default_value = "./millstream-data", global = true)]
    pub(crate) data_dir: PathBuf,
    /// Format of the log on stderr
    #[arg(long, env = "MILLSTREAM_LOG_FORMAT", value_enum, default_value = "text")]
    pub(crate) log_format: LogFormat,
    /// Threads for connections and Raft [default: the number of cores minus one, at least 1]
    #[arg(long, env = "MILLSTREAM_THREADS", value_parser = clap::value_parser!(u16).range(1..=1_024))]
    threads: Option<u16>,
    /// Address to listen on for clients
    #[arg(long, env = "MILLSTREAM_LISTEN", default_value = "127.0.0.1:7420", value_parser = parse::address)]
    listen: String,
    /// Also serve the API over HTTP and JSON at the address for clients, with its TLS and its users
    #[arg(long, env = "MILLSTREAM_HTTP_API")]
    http_api: bool,
    /// Address to listen on for other nodes
    #[arg(long, env = "MILLSTREAM_PEER_LISTEN", default_value = "127.0.0.1:7421", value_parser = parse::address)]
    peer_listen: String,
    /// Address to listen on for Redis clients; none: disabled
    #[arg(
        long,
        env = "MILLSTREAM_RESP_LISTEN",
        default_value = "127.0.0.1:7379",
        value_parser = parse::address_or_none
    )]
    resp_listen: Listen,
    /// Address of a port that is only a Sentinel, such as 127.0.0.1:26379. It has the TLS and the users of the other ports
    /// for clients; none: no such port
    #[arg(long, env = "MILLSTREAM_SENTINEL_LISTEN", default_value = "none", value_parser = parse::address_or_none)]
    sentinel_listen: Listen,
    /// Address for /livez, /readyz, /writez and /metrics over HTTP, without TLS; none: no server
    #[arg(long, env = "MILLSTREAM_HTTP_LISTEN", default_value = "none", value_parser = parse::address_or_none)]
    http_listen: Listen,
    /// Address of the console for browsers, such as 127.0.0.1:7424. It has the TLS and the users of the other ports for
    /// clients; none: no console
    #[arg(long, env = "MILLSTREAM_CONSOLE_LISTEN", default_value = "none", value_parser = parse::address_or_none)]
    console_listen: Listen,
    /// Host names under which clients reach the console, or the HTTP API of a node without passwords, separated by commas. IP
    /// addresses, localhost and the advertised hosts of this node need not be named
    #[arg(
        long,
        env = "MILLSTREAM_CONSOLE_HOST",
        value_name = "NAME",
        value_delimiter = ',',
        value_parser = parse::host_name
    )]
    console_host: Vec<String>,
    /// Address of a trace collector that accepts OTLP over HTTP, such as 127.0.0.1:4318
    #[arg(long, env = "MILLSTREAM_TRACES_TO", value_name = "HOST:PORT", value_parser = parse::address)]
    traces_to: Option<String>,
    /// Sampling interval for traces: a value of 1000 traces one of every 1000 log entries
    #[arg(
        long,
        env = "MILLSTREAM_TRACE_EVERY",
        default_value_t = 1_000,
        value_parser = clap::value_parser!(u64).range(1..)
    )]
    trace_every: u64,
    /// Milliseconds that a command of a Redis client waits for a leader before it is answered with CLUSTERDOWN
    #[arg(
        long,
        help_heading = CLIENTS,
        env = "MILLSTREAM_RESP_WAIT_MS",
        default_value_t = RespOptions::default().wait.as_millis() as u64,
        value_parser = parse::milliseconds
    )]
    resp_wait_ms: u64,
    /// Maximum bytes of requests and replies in memory, all connections of Redis clients together; above it, the
    /// connections that use the most memory are closed. 0: no limit
    #[arg(
        long,
        help_heading = CLIENTS,
        env = "MILLSTREAM_RESP_CLIENTS_BYTES_MAX",
        default_value_t = RespOptions::default().clients_bytes_max,
        value_parser = parse::size
    )]
    resp_clients_bytes_max: usize,
    /// Seconds without data after which a client's connection is probed; it is closed if the client does not answer. 0:
    /// never
    #[arg(
        long,
        help_heading = CLIENTS,
        env = "MILLSTREAM_TCP_KEEPALIVE",
        default_value_t = TCP_KEEPALIVE.as_secs(),
        value_parser = parse::keepalive
    )]
    tcp_keepalive: u64,
    /// Address at which clients reach this node [default: its listen address; if that is 0.0.0.0, the host of
    /// --peer-advertise]
    #[arg(long, help_heading = ADDRESSES, env = "MILLSTREAM_ADVERTISE", value_parser = parse::address)]
    advertise: Option<String>,
    /// Address at which Redis clients reach this node, for Sentinel and the cluster protocol [default: --resp-listen; if
    /// that is 0.0.0.0, with the host of --advertise]
    #[arg(long, help_heading = ADDRESSES, env = "MILLSTREAM_RESP_ADVERTISE", value_parser = parse::redis_address)]
    resp_advertise: Option<String>,
    /// Address at which clients reach the Sentinel of this node [default: --sentinel-listen; if that is 0.0.0.0, with the
    /// host of --resp-advertise]
    #[arg(long, help_heading = ADDRESSES, env = "MILLSTREAM_SENTINEL_ADVERTISE", value_parser = parse::redis_address)]
    sentinel_advertise: Option<String>,
    /// Address at which other nodes reach this node [default: its listen address; if that is 0.0.0.0, its address in
    /// --initial-members]
    #[arg(long, help_heading = ADDRESSES, env = "MILLSTREAM_PEER_ADVERTISE", value_parser = parse::address)]
    peer_advertise: Option<String>,
    /// Initial members and their peer addresses, the same list on each: 1=HOST:PORT,2=HOST:PORT,3=HOST:PORT
    /// [default: this node alone]
    #[arg(long, env = "MILLSTREAM_INITIAL_MEMBERS", value_delimiter = ',', value_parser = parse::member)]
    initial_members: Vec<(u64, String)>,
    /// Wait to be added to a running cluster (`millstream cluster add`) instead of forming one
    #[arg(long, env = "MILLSTREAM_JOIN")]
    join: bool,
    /// With --node-id auto: if the node starts with the data directory of a removed member, delete that data and join under a
    /// new id. The cluster must first confirm the removal with a majority
    #[arg(long, env = "MILLSTREAM_REJOIN")]
    rejoin: bool,
    /// After an upgrade, keep the formats of the previous version until `millstream cluster finish-upgrade`, so that the nodes can
    /// go back to that version
    #[arg(long, env = "MILLSTREAM_MANUAL_UPGRADE")]
    manual_upgrade: bool,
    /// Take the leadership over from nodes without this flag, for example to keep it in the main region
    #[arg(long, env = "MILLSTREAM_PREFERRED_LEADER")]
    preferred_leader: bool,
    /// Certificate of this node in PEM format, for all ports. Certificate and key files are reloaded when they change
    #[arg(long, help_heading = SECURITY, env = "MILLSTREAM_TLS_CERT", value_name = "FILE")]
    tls_cert: Option<PathBuf>,
    /// Private key of that certificate
    #[arg(long, help_heading = SECURITY, env = "MILLSTREAM_TLS_KEY", value_name = "FILE")]
    tls_key: Option<PathBuf>,
    /// Certificates of the CAs that sign the certificates of nodes and clients
    #[arg(long, help_heading = SECURITY, env = "MILLSTREAM_TLS_CA", value_name = "FILE")]
    tls_ca: Option<PathBuf>,
    /// Whether clients must present a certificate: none, optional or required
    #[arg(long, help_heading = SECURITY, env = "MILLSTREAM_TLS_CLIENT_AUTH", default_value = "none")]
    tls_client_auth: ClientCertificates,
    /// Certificate for other nodes [default: that of --tls-cert, if --tls-ca is set]
    #[arg(long, help_heading = SECURITY, env = "MILLSTREAM_PEER_TLS_CERT", value_name = "FILE")]
    peer_tls_cert: Option<PathBuf>,
    /// Private key of that certificate
    #[arg(long, help_heading = SECURITY, env = "MILLSTREAM_PEER_TLS_KEY", value_name = "FILE")]
    peer_tls_key: Option<PathBuf>,
    /// Certificates of the CAs that sign only the certificates of this cluster's nodes. Each such certificate makes a member
    /// [default: those of --tls-ca, which also need --cluster-secret-file]
    #[arg(long, help_heading = SECURITY, env = "MILLSTREAM_PEER_TLS_CA", value_name = "FILE")]
    peer_tls_ca: Option<PathBuf>,
    /// File with a secret that all nodes of the cluster have, at least 16 bytes. Nodes without it cannot connect
    #[arg(long, help_heading = SECURITY, env = "MILLSTREAM_CLUSTER_SECRET_FILE", value_name = "FILE")]
    cluster_secret_file: Option<PathBuf>,
    /// File with NAME:PASSWORD of the first administrator, who is created if the cluster has no users. Implies --require-auth
    #[arg(long, help_heading = SECURITY, env = "MILLSTREAM_ADMIN_FILE", value_name = "FILE")]
    admin_file: Option<PathBuf>,
    /// NAME:PASSWORD from the environment. It has no flag, because other users of the machine can read flags.
    #[arg(skip)]
    administrator: Option<String>,
    /// Clients must authenticate, even if the user `default` has no password
    #[arg(long, help_heading = SECURITY, env = "MILLSTREAM_REQUIRE_AUTH")]
    require_auth: bool,
    /// File with the bearer token for /metrics, at least 16 bytes. Without it, /metrics is served only if clients need no
    /// login, and only on loopback or with --insecure
    #[arg(long, help_heading = SECURITY, env = "MILLSTREAM_METRICS_TOKEN_FILE", value_name = "FILE")]
    metrics_token_file: Option<PathBuf>,
    /// Allow ports without authentication on addresses that other machines can reach
    #[arg(long, help_heading = SECURITY, env = "MILLSTREAM_INSECURE")]
    insecure: bool,
    /// Storage engine of the state: sled, redb, or memory (rewrites one file at each checkpoint; for small data only)
    /// [default: that of the data directory, or for a new one sled on Linux with glibc, and redb elsewhere]
    #[arg(long, help_heading = STORAGE, env = "MILLSTREAM_ENGINE")]
    engine: Option<Engine>,
    /// Maximum size of an entry in bytes, field names and values together
    #[arg(
        long,
        help_heading = CLIENTS,
        env = "MILLSTREAM_ENTRY_BYTES_MAX",
        default_value_t = 1 << 20,
        value_parser = parse::entry_bytes
    )]
    entry_bytes_max: usize,
    /// How this node describes itself to Redis clients. standalone: as a primary. one-primary: as a replica unless it is
    /// the leader. cluster: the same, with the cluster protocol
    #[arg(long, help_heading = CLIENTS, env = "MILLSTREAM_RESP_MODE", default_value = "standalone")]
    resp_mode: RespMode,
    /// Master name under which clients of Sentinel ask for the leader
    #[arg(
        long,
        help_heading = CLIENTS,
        env = "MILLSTREAM_SENTINEL_NAME",
        default_value = "mymaster",
        value_parser = parse::word
    )]
    sentinel_name: String,
    /// Answers the commands of Sentinel without a login. They reveal the addresses of the nodes
    #[arg(long, help_heading = CLIENTS, env = "MILLSTREAM_SENTINEL_WITHOUT_AUTH")]
    sentinel_without_auth: bool,
    /// Refuses EVAL, FCALL and the other commands on scripts and functions
    #[arg(long, help_heading = CLIENTS, env = "MILLSTREAM_NO_SCRIPTS")]
    no_scripts: bool,
    /// Milliseconds after which a script is stopped without effect. Other writes wait while it runs
    #[arg(
        long,
        help_heading = CLIENTS,
        env = "MILLSTREAM_SCRIPT_TIME_MS",
        default_value_t = 10_000,
        value_parser = parse::milliseconds
    )]
    script_time_ms: u64,
    /// Milliseconds between heartbeats [default: 150]
    #[arg(
        long,
        help_heading = RAFT,
        env = "MILLSTREAM_HEARTBEAT_MS",
        value_parser = parse::milliseconds
    )]
    heartbeat_ms: Option<u64>,
    /// Minimum and maximum election timeout in milliseconds: MIN-MAX [default: 500-1000]
    #[arg(
        long,
        help_heading = RAFT,
        env = "MILLSTREAM_ELECTION_MS",
        value_parser = parse::range
    )]
    election_ms: Option<(u64, u64)>,
    /// Milliseconds of silence after which followers replace their leader [default: 700, or none if one of the two flags above is set]
    #[arg(long, help_heading = RAFT, env = "MILLSTREAM_LEADER_TIMEOUT_MS", value_parser = parse::milliseconds)]
    leader_timeout_ms: Option<u64>,
    /// Maximum number of commands applied between two checkpoints
    #[arg(
        long,
        help_heading = STORAGE,
        env = "MILLSTREAM_CHECKPOINT_ENTRIES",
        default_value_t = CheckpointOptions::default().entries
    )]
    checkpoint_entries: u64,
    /// Maximum bytes of log between two checkpoints
    #[arg(
        long,
        help_heading = STORAGE,
        env = "MILLSTREAM_CHECKPOINT_LOG_BYTES",
        default_value_t = CheckpointOptions::default().log_bytes,
        value_parser = parse::bytes
    )]
    checkpoint_log_bytes: u64,
    /// Bytes of changed state that start a checkpoint
    #[arg(
        long,
        help_heading = STORAGE,
        env = "MILLSTREAM_CHECKPOINT_DIRTY_BYTES",
        default_value_t = CheckpointOptions::default().dirty_bytes,
        value_parser = parse::bytes
    )]
    checkpoint_dirty_bytes: u64,
    /// Maximum bytes of changed state that is not stored yet; from half of it on, writes slow down
    #[arg(
        long,
        help_heading = STORAGE,
        env = "MILLSTREAM_CHECKPOINT_DIRTY_BYTES_MAX",
        default_value_t = CheckpointOptions::default().dirty_bytes_max,
        value_parser = parse::bytes
    )]
    checkpoint_dirty_bytes_max: u64,
    /// Maximum number of applied commands kept in the log for slow nodes
    #[arg(
        long,
        help_heading = STORAGE,
        env = "MILLSTREAM_LOG_ENTRIES_KEPT",
        default_value_t = LogOptions::default().entries_kept
    )]
    log_entries_kept: u64,
    /// Size of a log segment in bytes
    #[arg(
        long,
        help_heading = STORAGE,
        env = "MILLSTREAM_LOG_SEGMENT_BYTES",
        default_value_t = LogOptions::default().segment_bytes,
        value_parser = parse::bytes
    )]
    log_segment_bytes: u64,
    /// Bytes of log before the last checkpoint that are kept for slow nodes
    #[arg(
        long,
        help_heading = STORAGE,
        env = "MILLSTREAM_LOG_BYTES_KEPT",
        default_value_t = LogOptions::default().bytes_kept,
        value_parser = parse::bytes
    )]
    log_bytes_kept: u64,
    /// Maximum bytes of log kept for a node that receives a snapshot or catches up
    #[arg(
        long,
        help_heading = STORAGE,
        env = "MILLSTREAM_LOG_BYTES_KEPT_FOR_TRANSFER",
        default_value_t = LogOptions::default().bytes_kept_for_transfer,
        value_parser = parse::bytes
    )]
    log_bytes_kept_for_transfer: u64,
    /// Bytes of disk space reserved for consumers and deletions; appends are refused below it. Must be less than the
    /// size of the disk
    #[arg(
        long,
        help_heading = STORAGE,
        env = "MILLSTREAM_LOG_RESERVE_BYTES",
        default_value_t = LogOptions::default().reserve_bytes,
        value_parser = parse::bytes
    )]
    log_reserve_bytes: u64,
    /// Bytes of stored data per second that are read again to find damage; 0: none
    #[arg(
        long,
        help_heading = CHECKS,
        env = "MILLSTREAM_SCRUB_BYTES",
        default_value_t = CheckOptions::default().scrub_bytes_per_second,
        value_parser = parse::bytes
    )]
    scrub_bytes_per_second: u64,
    /// Milliseconds between two comparisons of the nodes' states by the leader; 0: never
    #[arg(
        long,
        help_heading = CHECKS,
        env = "MILLSTREAM_COMPARE_INTERVAL_MS",
        default_value_t = CheckOptions::default().compare_interval.as_millis() as u64,
        value_parser = parse::milliseconds
    )]
    compare_interval_ms: u64,
    #[command(flatten)]
    pub(crate) archive: archive::ArchiveArguments,
    #[command(flatten)]
    restore: restore::RestoreFlags,
}
