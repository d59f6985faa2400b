//! The command line, the environment and the configuration file of a node.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::{CommandFactory, FromArgMatches, Parser, Subcommand};
use millstream_manual::Manual;
use millstream_node::config::{
    self, Administrator, Advertised, CheckOptions, CheckpointOptions, ClientCertificates, Config, ConsoleOptions,
    Engine, Limits, LogOptions, RaftTimes, RespMode, RespOptions, SECRET_BYTES_MIN, Secret, Security, TCP_KEEPALIVE,
    TlsFiles, Told, TraceOptions,
};
use millstream_node::offline::Tool;
use millstream_node::storage;
use millstream_node::world::World;
use millstream_streams::limits::ADDRESS_BYTES_MAX;

use crate::health_check::Health;
use crate::logging::LogFormat;
use crate::{config_file, units};

/// Headings of the help text.
const ADDRESSES: &str = "Addresses for other machines";
const CLIENTS: &str = "Clients";
const SECURITY: &str = "Security";
const RAFT: &str = "Raft";
const STORAGE: &str = "Storage";
const CHECKS: &str = "Checks of stored data";

/// Maximum of TCP keepalive on Linux, in seconds.
const TCP_KEEPALIVE_MAX: u64 = 32_767;

const AFTER_HELP: &str = "\
Sizes and durations may have units: 64MiB, 2s. Each flag can also be set by an environment variable. Further variables:
    MILLSTREAM_ADMIN  NAME:PASSWORD of the first administrator, instead of --admin-file
    MILLSTREAM_LOG    log level on stderr: error, warn or info; can be set per module, as in
                      info,millstream_node::replica=warn [default: info,openraft=error,openraft::raft=off,sled=warn]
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
#[command(name = "millstream-node", version, after_help = AFTER_HELP)]
pub(crate) struct Arguments {
    /// A tool to run instead of a node
    #[command(subcommand)]
    pub(crate) verb: Option<Verb>,
    /// TOML file with the names of flags as keys. Flags and environment variables take precedence
    #[arg(long, env = "MILLSTREAM_CONFIG", value_name = "FILE")]
    config: Option<PathBuf>,
    /// Id of this node: at least 1, and never reused, even after the node has lost its data. auto: a new node whose
    /// address is in --initial-members is that member; any other one chooses an id and joins the cluster by itself
    #[arg(long, env = "MILLSTREAM_NODE_ID", default_value = "1", value_parser = node_id)]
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
    #[arg(long, env = "MILLSTREAM_LISTEN", default_value = "127.0.0.1:7420", value_parser = address)]
    listen: String,
    /// Address to listen on for other nodes
    #[arg(long, env = "MILLSTREAM_PEER_LISTEN", default_value = "127.0.0.1:7421", value_parser = address)]
    peer_listen: String,
    /// Address to listen on for Redis clients; none: disabled
    #[arg(long, env = "MILLSTREAM_RESP_LISTEN", default_value = "127.0.0.1:7379", value_parser = address_or_none)]
    resp_listen: Listen,
    /// Address for /livez, /readyz and /metrics over HTTP, without TLS and users; none: no server
    #[arg(long, env = "MILLSTREAM_HTTP_LISTEN", default_value = "none", value_parser = address_or_none)]
    http_listen: Listen,
    /// Address of the console for browsers, such as 127.0.0.1:7424. It has the TLS and the users of the other ports for
    /// clients; none: no console
    #[arg(long, env = "MILLSTREAM_CONSOLE_LISTEN", default_value = "none", value_parser = address_or_none)]
    console_listen: Listen,
    /// Host names under which browsers reach the console, separated by commas. IP addresses, localhost and the advertised
    /// hosts of this node need not be named
    #[arg(long, env = "MILLSTREAM_CONSOLE_HOST", value_name = "NAME", value_delimiter = ',', value_parser = host_name)]
    console_host: Vec<String>,
    /// Address of a trace collector that accepts OTLP over HTTP, such as 127.0.0.1:4318
    #[arg(long, env = "MILLSTREAM_TRACES_TO", value_name = "HOST:PORT", value_parser = address)]
    traces_to: Option<String>,
    /// Sampling interval for traces: a value of 1000 traces one of every 1000 log entries
    #[arg(long, env = "MILLSTREAM_TRACE_EVERY", default_value_t = 1_000, value_parser = clap::value_parser!(u64).range(1..))]
    trace_every: u64,
    /// Milliseconds that a command of a Redis client waits for a leader before it is answered with CLUSTERDOWN
    #[arg(
        long,
        help_heading = CLIENTS,
        env = "MILLSTREAM_RESP_WAIT_MS",
        default_value_t = RespOptions::default().wait.as_millis() as u64,
        value_parser = units::milliseconds
    )]
    resp_wait_ms: u64,
    /// Maximum bytes of requests and replies in memory, all connections of Redis clients together; above it, the
    /// connections that use the most memory are closed. 0: no limit
    #[arg(
        long,
        help_heading = CLIENTS,
        env = "MILLSTREAM_RESP_CLIENTS_BYTES_MAX",
        default_value_t = RespOptions::default().clients_bytes_max,
        value_parser = size
    )]
    resp_clients_bytes_max: usize,
    /// Seconds without data after which a client's connection is probed; it is closed if the client does not answer. 0:
    /// never
    #[arg(
        long,
        help_heading = CLIENTS,
        env = "MILLSTREAM_TCP_KEEPALIVE",
        default_value_t = TCP_KEEPALIVE.as_secs(),
        value_parser = keepalive
    )]
    tcp_keepalive: u64,
    /// Address at which clients reach this node [default: its listen address; if that is 0.0.0.0, the host of
    /// --peer-advertise]
    #[arg(long, help_heading = ADDRESSES, env = "MILLSTREAM_ADVERTISE", value_parser = address)]
    advertise: Option<String>,
    /// Address at which Redis clients reach this node, for Sentinel and the cluster protocol [default: --resp-listen; if
    /// that is 0.0.0.0, with the host of --advertise]
    #[arg(long, help_heading = ADDRESSES, env = "MILLSTREAM_RESP_ADVERTISE", value_parser = redis_address)]
    resp_advertise: Option<String>,
    /// Address at which other nodes reach this node [default: its listen address; if that is 0.0.0.0, its address in
    /// --initial-members]
    #[arg(long, help_heading = ADDRESSES, env = "MILLSTREAM_PEER_ADVERTISE", value_parser = address)]
    peer_advertise: Option<String>,
    /// Initial members and their peer addresses, the same list on each: 1=HOST:PORT,2=HOST:PORT,3=HOST:PORT
    /// [default: this node alone]
    #[arg(long, env = "MILLSTREAM_INITIAL_MEMBERS", value_delimiter = ',', value_parser = member)]
    initial_members: Vec<(u64, String)>,
    /// Wait to be added to a running cluster (`millstream cluster add`) instead of forming one
    #[arg(long, env = "MILLSTREAM_JOIN")]
    join: bool,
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
    /// Certificates of the CAs that sign the certificates of nodes [default: those of --tls-ca]
    #[arg(long, help_heading = SECURITY, env = "MILLSTREAM_PEER_TLS_CA", value_name = "FILE")]
    peer_tls_ca: Option<PathBuf>,
    /// File with a secret that all nodes of the cluster have, at least 16 bytes. Nodes without it cannot connect
    #[arg(long, help_heading = SECURITY, env = "MILLSTREAM_CLUSTER_SECRET_FILE", value_name = "FILE")]
    cluster_secret_file: Option<PathBuf>,
    /// File with NAME:PASSWORD of the first administrator, who is created if the cluster has no users. Implies --require-auth
    #[arg(long, help_heading = SECURITY, env = "MILLSTREAM_ADMIN_FILE", value_name = "FILE")]
    admin_file: Option<PathBuf>,
    /// From the environment only: other users of a machine can read the arguments of a program.
    #[arg(skip)]
    administrator: Option<String>,
    /// Clients must authenticate, even if the user `default` has no password
    #[arg(long, help_heading = SECURITY, env = "MILLSTREAM_REQUIRE_AUTH")]
    require_auth: bool,
    /// Allow ports without authentication on addresses that other machines can reach
    #[arg(long, help_heading = SECURITY, env = "MILLSTREAM_INSECURE")]
    insecure: bool,
    /// Storage engine of the state: sled, redb, or memory (rewrites one file at each checkpoint; for small data only)
    /// [default: that of the data directory, or sled for a new one]
    #[arg(long, help_heading = STORAGE, env = "MILLSTREAM_ENGINE")]
    engine: Option<Engine>,
    /// Maximum size of an entry in bytes, field names and values together
    #[arg(
        long,
        help_heading = CLIENTS,
        env = "MILLSTREAM_ENTRY_BYTES_MAX",
        default_value_t = 1 << 20, value_parser = entry_bytes
    )]
    entry_bytes_max: usize,
    /// How this node describes itself to Redis clients. standalone: as a primary. one-primary: as a replica unless it is
    /// the leader. cluster: the same, with the cluster protocol
    #[arg(long, help_heading = CLIENTS, env = "MILLSTREAM_RESP_MODE", default_value = "standalone")]
    resp_mode: RespMode,
    /// Master name under which clients of Sentinel ask for the leader
    #[arg(long, help_heading = CLIENTS, env = "MILLSTREAM_SENTINEL_NAME", default_value = "mymaster", value_parser = word)]
    sentinel_name: String,
    /// Answers the commands of Sentinel without a login. They reveal the addresses of the nodes
    #[arg(long, help_heading = CLIENTS, env = "MILLSTREAM_SENTINEL_WITHOUT_AUTH")]
    sentinel_without_auth: bool,
    /// Refuses EVAL, FCALL and the other commands on scripts and functions
    #[arg(long, help_heading = CLIENTS, env = "MILLSTREAM_NO_SCRIPTS")]
    no_scripts: bool,
    /// Milliseconds after which a script is stopped without effect. Other writes wait while it runs
    #[arg(long, help_heading = CLIENTS, env = "MILLSTREAM_SCRIPT_TIME_MS", default_value_t = 1_000, value_parser = units::milliseconds)]
    script_time_ms: u64,
    /// Milliseconds between heartbeats
    #[arg(
        long,
        help_heading = RAFT,
        env = "MILLSTREAM_HEARTBEAT_MS",
        default_value_t = RaftTimes::default().heartbeat_ms,
        value_parser = units::milliseconds
    )]
    heartbeat_ms: u64,
    /// Minimum and maximum election timeout in milliseconds: MIN-MAX
    #[arg(long, help_heading = RAFT, env = "MILLSTREAM_ELECTION_MS", default_value = "500-1000", value_parser = range)]
    election_ms: (u64, u64),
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
        value_parser = units::bytes
    )]
    checkpoint_log_bytes: u64,
    /// Bytes of changed state that start a checkpoint
    #[arg(
        long,
        help_heading = STORAGE,
        env = "MILLSTREAM_CHECKPOINT_DIRTY_BYTES",
        default_value_t = CheckpointOptions::default().dirty_bytes,
        value_parser = units::bytes
    )]
    checkpoint_dirty_bytes: u64,
    /// Maximum bytes of changed state that is not stored yet; from half of it on, writes slow down
    #[arg(
        long,
        help_heading = STORAGE,
        env = "MILLSTREAM_CHECKPOINT_DIRTY_BYTES_MAX",
        default_value_t = CheckpointOptions::default().dirty_bytes_max,
        value_parser = units::bytes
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
        value_parser = units::bytes
    )]
    log_segment_bytes: u64,
    /// Bytes of log before the last checkpoint that are kept for slow nodes
    #[arg(
        long,
        help_heading = STORAGE,
        env = "MILLSTREAM_LOG_BYTES_KEPT",
        default_value_t = LogOptions::default().bytes_kept,
        value_parser = units::bytes
    )]
    log_bytes_kept: u64,
    /// Maximum bytes of log kept for a node that receives a snapshot or catches up
    #[arg(
        long,
        help_heading = STORAGE,
        env = "MILLSTREAM_LOG_BYTES_KEPT_FOR_TRANSFER",
        default_value_t = LogOptions::default().bytes_kept_for_transfer,
        value_parser = units::bytes
    )]
    log_bytes_kept_for_transfer: u64,
    /// Bytes of disk space reserved for consumers and deletions; appends are refused below it. Must be less than the
    /// size of the disk
    #[arg(
        long,
        help_heading = STORAGE,
        env = "MILLSTREAM_LOG_RESERVE_BYTES",
        default_value_t = LogOptions::default().reserve_bytes,
        value_parser = units::bytes
    )]
    log_reserve_bytes: u64,
    /// Bytes of stored data per second that are read again to find damage; 0: none
    #[arg(
        long,
        help_heading = CHECKS,
        env = "MILLSTREAM_SCRUB_BYTES",
        default_value_t = CheckOptions::default().scrub_bytes_per_second,
        value_parser = units::bytes
    )]
    scrub_bytes_per_second: u64,
    /// Milliseconds between two comparisons of the nodes' states by the leader; 0: never
    #[arg(
        long,
        help_heading = CHECKS,
        env = "MILLSTREAM_COMPARE_INTERVAL_MS",
        default_value_t = CheckOptions::default().compare_interval.as_millis() as u64,
        value_parser = units::milliseconds
    )]
    compare_interval_ms: u64,
}

fn address(text: &str) -> Result<String, String> {
    match text.rsplit_once(':') {
        Some((host, port)) if !host.is_empty() && port.parse::<u16>().is_ok() => Ok(text.to_owned()),
        _ => Err("expected HOST:PORT".into()),
    }
}

/// An empty name matches no host. It lets an environment variable be set without a value.
fn host_name(text: &str) -> Result<String, String> {
    let name = text.trim();
    match name.len() <= 253 && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-._".contains(&byte)) {
        true => Ok(name.to_owned()),
        false => Err("expected a host name without scheme, port and wildcards".into()),
    }
}

/// A text that the replies of Sentinel and of the cluster protocol can contain, which separate their fields by spaces and commas.
fn word(text: &str) -> Result<String, String> {
    let is_valid = |byte: u8| byte.is_ascii_graphic() && byte != b',';
    match (1..=ADDRESS_BYTES_MAX).contains(&text.len()) && text.bytes().all(is_valid) {
        true => Ok(text.to_owned()),
        false => Err(format!("expected 1 to {ADDRESS_BYTES_MAX} printable ASCII characters without spaces and commas")),
    }
}

fn redis_address(text: &str) -> Result<String, String> {
    word(&address(text)?)
}

/// `None`: do not listen.
#[derive(Debug, Clone)]
struct Listen(Option<String>);

fn address_or_none(text: &str) -> Result<Listen, String> {
    match text {
        "none" => Ok(Listen(None)),
        _ => address(text).map(|address| Listen(Some(address))).map_err(|error| error + ", or none"),
    }
}

/// 0: the node chooses its id.
fn node_id(text: &str) -> Result<u64, String> {
    match text.parse() {
        _ if text == "auto" => Ok(0),
        Ok(id) if 0 < id => Ok(id),
        _ => Err("expected a number from 1, or auto".to_owned()),
    }
}

fn member(text: &str) -> Result<(u64, String), String> {
    let (id, peer) = text.split_once('=').ok_or("expected ID=HOST:PORT")?;
    match id.parse() {
        Ok(id) if 0 < id => Ok((id, address(peer)?)),
        _ => Err("a node's id is a number from 1".into()),
    }
}

fn size(text: &str) -> Result<usize, String> {
    units::bytes(text).and_then(|bytes| usize::try_from(bytes).map_err(|error| error.to_string()))
}

fn entry_bytes(text: &str) -> Result<usize, String> {
    let max = millstream_streams::limits::ENTRY_BYTES_MAX;
    match size(text) {
        Ok(bytes) if (1..=max).contains(&bytes) => Ok(bytes),
        _ => Err(format!("expected 1 to {max} bytes")),
    }
}

fn keepalive(text: &str) -> Result<u64, String> {
    match units::seconds(text) {
        Ok(seconds) if TCP_KEEPALIVE_MAX < seconds => Err(format!("expected at most {TCP_KEEPALIVE_MAX} seconds")),
        parsed => parsed,
    }
}

fn range(text: &str) -> Result<(u64, u64), String> {
    match text.split_once('-').map(|(min, max)| (units::milliseconds(min), units::milliseconds(max))) {
        Some((Ok(min), Ok(max))) if min < max => Ok((min, max)),
        _ => Err("expected MIN-MAX".into()),
    }
}

impl Arguments {
    /// By default one core is left to the log, to checkpoints and to the kernel.
    pub(crate) fn threads(&self) -> usize {
        // The first release left the number to tokio, which reads this variable.
        let of_tokio = || std::env::var("TOKIO_WORKER_THREADS").ok()?.parse().ok();
        let by_cores = || std::thread::available_parallelism().map_or(1, |cores| cores.get() - 1);
        self.threads.or_else(of_tokio).map_or_else(by_cores, usize::from).max(1)
    }

    /// Reads the command line, the environment and the configuration file. If the command line is not valid, this prints
    /// a message and ends the process.
    pub(crate) fn read() -> Result<Self, String> {
        let command = Self::command();
        let matches = command.clone().get_matches();
        let matches = match matches.get_one::<PathBuf>("config") {
            Some(path) => config_file::apply(command, path)?.get_matches(),
            None => matches,
        };
        let arguments = Self::from_arg_matches(&matches).map_err(|error| config_file::problem_of(&error))?;
        Ok(Self { administrator: std::env::var("MILLSTREAM_ADMIN").ok(), ..arguments })
    }

    /// Reads a configuration file without the command line and the environment.
    pub(crate) fn from_file(path: &Path) -> Result<Self, String> {
        let command = config_file::apply(config_file::without_environment(Self::command()), path)?;
        let arguments = command.try_get_matches_from([""]).and_then(|matches| Self::from_arg_matches(&matches));
        arguments.map_err(|error| format!("{}: {}", path.display(), config_file::problem_of(&error)))
    }

    /// The address of the HTTP server, if there is one.
    pub(crate) fn http_address(&self) -> Option<&str> {
        self.http_listen.0.as_deref()
    }

    pub(crate) fn config(self) -> Result<Config, String> {
        // clap would count MILLSTREAM_JOIN=false as a conflict.
        if self.join && !self.initial_members.is_empty() {
            return Err("join and initial-members exclude each other".to_owned());
        }
        let security = self.security()?;
        let mut initial_members = BTreeMap::new();
        for (id, peer) in self.initial_members {
            if initial_members.insert(id, peer).is_some() {
                return Err(format!("node {id} is listed twice in --initial-members"));
            }
        }
        let Advertised { clients, peers, missing } = config::advertised(Told {
            listen: &self.listen,
            peer_listen: &self.peer_listen,
            advertise: self.advertise.as_deref(),
            peer_advertise: self.peer_advertise.as_deref(),
            initial: initial_members.get(&self.node_id).map(String::as_str),
            is_alone: !self.join && initial_members.keys().all(|id| *id == self.node_id),
        })?;
        if !missing.is_empty() {
            let flags = missing.join(" and ");
            tracing::warn!(
                clients,
                peers,
                "other machines cannot reach this node at its advertised addresses: set them with {flags}"
            );
        }
        if initial_members.is_empty() && !self.join {
            initial_members.insert(self.node_id.max(1), peers.clone());
        }
        let resp_advertise = self
            .resp_listen
            .0
            .as_deref()
            .map(|listen| config::with_host_of(self.resp_advertise.as_deref().unwrap_or(listen), &clients));
        let engine = self.engine.or_else(|| storage::engine_of(&World::real(), &self.data_dir)).unwrap_or_default();
        Ok(Config {
            node_id: self.node_id,
            chose_id: false,
            data_dir: self.data_dir,
            advertise: clients,
            listen: self.listen,
            peer_listen: self.peer_listen,
            peer_advertise: peers,
            initial_members,
            engine,
            http_listen: self.http_listen.0,
            console: ConsoleOptions { listen: self.console_listen.0, hosts: self.console_host },
            traces: self.traces_to.map(|collector| TraceOptions { collector, every: self.trace_every }),
            tcp_keepalive: (0 < self.tcp_keepalive).then(|| Duration::from_secs(self.tcp_keepalive)),
            limits: Limits {
                entry_bytes_max: self.entry_bytes_max,
                allows_scripts: !self.no_scripts,
                script_time_max: Duration::from_millis(self.script_time_ms),
                ..Limits::default()
            },
            raft: RaftTimes {
                heartbeat_ms: self.heartbeat_ms,
                election_ms_min: self.election_ms.0,
                election_ms_max: self.election_ms.1,
            },
            log: LogOptions {
                segment_bytes: self.log_segment_bytes,
                entries_kept: self.log_entries_kept,
                bytes_kept: self.log_bytes_kept,
                bytes_kept_for_transfer: self.log_bytes_kept_for_transfer,
                reserve_bytes: self.log_reserve_bytes,
                ..LogOptions::default()
            },
            checkpoint: CheckpointOptions {
                entries: self.checkpoint_entries,
                log_bytes: self.checkpoint_log_bytes,
                dirty_bytes: self.checkpoint_dirty_bytes,
                dirty_bytes_max: self.checkpoint_dirty_bytes_max,
                ..CheckpointOptions::default()
            },
            checks: CheckOptions {
                scrub_bytes_per_second: self.scrub_bytes_per_second,
                compare_interval: Duration::from_millis(self.compare_interval_ms),
            },
            resp: RespOptions {
                listen: self.resp_listen.0,
                advertise: resp_advertise,
                mode: self.resp_mode,
                sentinel_name: self.sentinel_name,
                sentinel_without_auth: self.sentinel_without_auth,
                wait: Duration::from_millis(self.resp_wait_ms),
                clients_bytes_max: self.resp_clients_bytes_max,
                // Larger than the largest entry, so that a command with a slightly larger one gets the proper error.
                argument_bytes_max: RespOptions::default().argument_bytes_max.max(2 * self.entry_bytes_max),
                ..RespOptions::default()
            },
            security,
        })
    }

    fn security(&self) -> Result<Security, String> {
        let files = |name: &str, certificate: &Option<PathBuf>, key: &Option<PathBuf>, ca: Option<&PathBuf>| match (
            certificate.clone(),
            key.clone(),
        ) {
            (Some(certificate), Some(key)) => Ok(Some(TlsFiles { certificate, key, ca: ca.cloned() })),
            (None, None) => Ok(None),
            _ => Err(format!("{name}-cert and {name}-key must be set together")),
        };
        let client_tls = files("tls", &self.tls_cert, &self.tls_key, self.tls_ca.as_ref())?;
        let peer_ca = self.peer_tls_ca.as_ref().or(self.tls_ca.as_ref());
        let peer_tls = files("peer-tls", &self.peer_tls_cert, &self.peer_tls_key, peer_ca)?.or_else(|| {
            let shared = client_tls.clone().map(|files| TlsFiles { ca: peer_ca.cloned(), ..files });
            shared.filter(|files| files.ca.is_some())
        });
        // Without an error, the operator would believe that the ports are encrypted.
        if client_tls.is_none() && self.tls_client_auth != ClientCertificates::None {
            return Err("tls-client-auth needs tls-cert".to_owned());
        }
        if peer_tls.is_none() && peer_ca.is_some() {
            return Err("tls-ca and peer-tls-ca need tls-cert or peer-tls-cert".to_owned());
        }
        let in_file = |path: &Path, problem: &dyn Display| format!("{}: {problem}", path.display());
        let read = |path: &PathBuf| std::fs::read(path).map_err(|error| in_file(path, &error));

        let cluster_secret = self.cluster_secret_file.as_ref().map(|path| {
            let content = read(path)?;
            let secret = millstream_secret_file::bytes(&content).map_err(|error| in_file(path, &error))?.trim_ascii();
            match secret.len() {
                ..SECRET_BYTES_MIN => Err(format!("{}: the secret must have {SECRET_BYTES_MIN} bytes", path.display())),
                _ => Ok(Secret::new(secret)),
            }
        });
        let administrator = match (&self.admin_file, &self.administrator) {
            (Some(path), _) => {
                let content = read(path)?;
                let text = millstream_secret_file::password(&content).map_err(|error| in_file(path, &error))?;
                Some(text.parse::<Administrator>().map_err(|problem| in_file(path, &problem))?)
            }
            (None, Some(text)) => Some(text.parse().map_err(|problem| format!("MILLSTREAM_ADMIN: {problem}"))?),
            (None, None) => None,
        };
        Ok(Security {
            client_tls,
            client_certificates: self.tls_client_auth,
            peer_tls,
            cluster_secret: cluster_secret.transpose()?,
            require_auth: self.require_auth,
            administrator,
            insecure: self.insecure,
        })
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "in a test a panic is a failure")]
mod tests {
    use super::*;

    /// The configuration from a file and flags, without the environment.
    fn read(content: &str, flags: &[&str]) -> Result<Config, String> {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), content).unwrap();
        let command = config_file::apply(config_file::without_environment(Arguments::command()), file.path())?;
        let matches = command.try_get_matches_from([&[""], flags].concat()).map_err(|error| error.to_string())?;
        Arguments::from_arg_matches(&matches).map_err(|error| error.to_string())?.config()
    }

    #[test]
    fn flags_take_precedence_over_the_configuration_file() {
        const FILE: &str = r#"
            node-id = 2
            data-dir = "/var/lib/millstream"
            peer-listen = "10.0.0.2:7421"
            checkpoint-log-bytes = "16MiB"
            heartbeat-ms = 100
            election-ms = "1s-2s"
            tcp-keepalive = "1min"

            [initial-members]
            1 = "10.0.0.1:7421"
            2 = "10.0.0.2:7421"
        "#;
        let config = read(FILE, &["--heartbeat-ms", "200ms"]).unwrap();
        assert_eq!((config.node_id, config.data_dir), (2, "/var/lib/millstream".into()));
        assert_eq!(config.checkpoint.log_bytes, 16 << 20);
        let times = config.raft;
        assert_eq!((times.heartbeat_ms, times.election_ms_min, times.election_ms_max), (200, 1_000, 2_000));
        assert_eq!(config.tcp_keepalive, Some(Duration::from_secs(60)));
        let members = [(1, "10.0.0.1:7421".to_owned()), (2, "10.0.0.2:7421".to_owned())];
        assert_eq!(config.initial_members, members.into());
        let tls = read("tls-cert = \"a\"\ntls-key = \"b\"\ntls-ca = \"c\"", &[]).unwrap().security;
        assert!(tls.client_tls.is_some() && tls.peer_tls == tls.client_tls);
        for hosts in [r#"["a.example", "b.example"]"#, r#""a.example, b.example""#] {
            assert_eq!(
                read(&format!("console-host = {hosts}"), &[]).unwrap().console.hosts,
                ["a.example", "b.example"]
            );
        }
        assert!(read("join = true\nnode-id = 4", &[]).unwrap().initial_members.is_empty());
    }

    #[test]
    fn every_duration_takes_units() {
        let flags =
            "--resp-wait-ms 1m --tcp-keepalive 2000ms --heartbeat-ms 1s --election-ms 5s-1min --compare-interval-ms 1d";
        let config = read("", &flags.split(' ').collect::<Vec<_>>()).unwrap();
        let durations = [config.resp.wait, config.tcp_keepalive.unwrap(), config.checks.compare_interval];
        assert_eq!(durations.map(|duration| duration.as_secs()), [60, 2, 86_400]);
        let times = config.raft;
        assert_eq!((times.heartbeat_ms, times.election_ms_min, times.election_ms_max), (1_000, 5_000, 60_000));
    }

    #[test]
    fn secret_files_exclude_byte_order_mark_and_line_end() {
        let security = |flag: &str, content: &[u8]| {
            let file = tempfile::NamedTempFile::new().unwrap();
            std::fs::write(file.path(), content).unwrap();
            read("", &[flag, file.path().to_str().unwrap()]).map(|config| config.security)
        };
        let administrator = security("--admin-file", b"\xef\xbb\xbfadmin:secret\r\n").unwrap().administrator;
        assert_eq!(administrator, Some(Administrator { name: "admin".into(), password: Secret::new("secret") }));
        let secret = security("--cluster-secret-file", b"\xef\xbb\xbfsixteen letters! \r\n").unwrap().cluster_secret;
        assert_eq!(secret, Some(Secret::new("sixteen letters!")));
        let utf16: Vec<u8> = "\u{feff}admin:sixteen letters!".encode_utf16().flat_map(u16::to_le_bytes).collect();
        for (flag, content, expected) in [
            ("--admin-file", &b"admin:secret \n"[..], "trailing spaces"),
            ("--admin-file", &utf16, "UTF-16"),
            ("--cluster-secret-file", &utf16, "UTF-16"),
        ] {
            let problem = security(flag, content).unwrap_err();
            assert!(problem.contains(expected), "{flag}: {problem}");
        }
    }

    #[test]
    fn a_node_has_1_to_1024_threads() {
        let threads = |value| {
            let command = config_file::without_environment(Arguments::command());
            let matches = command.try_get_matches_from(["", "--threads", value]).ok()?;
            Some(Arguments::from_arg_matches(&matches).unwrap().threads())
        };
        assert_eq!(["0", "1", "1024", "1025"].map(threads), [None, Some(1), Some(1_024), None]);
    }

    #[test]
    fn an_error_names_the_key() {
        for (content, expected) in [
            ("node-id = 0", "node-id: expected a number from 1, or auto"),
            ("heartbeat-ms = \"fast\"", "heartbeat-ms: expected a number of milliseconds"),
            ("engine = \"rocksdb\"", "engine: "),
            ("heartbeat-ms = 1.5", "heartbeat-ms: expected a string or a whole number"),
            ("listen = [\"a:1\"]", "listen: expected a string or a whole number"),
            ("console-host = [\"https://a.example\"]", "console-host: expected a host name"),
            ("join = 1", "join: expected true or false"),
            ("node_id = 1", "unknown key node_id; the key is node-id"),
            ("colour = 1", "unknown key colour"),
            ("config = \"other.toml\"", "unknown key config"),
            ("listen = ", "line 1"),
            ("tls-cert = \"node.pem\"", "tls-cert and tls-key must be set together"),
            ("tls-client-auth = \"required\"", "tls-client-auth needs tls-cert"),
            ("peer-tls-ca = \"ca.pem\"", "need tls-cert or peer-tls-cert"),
            ("join = true\n[initial-members]\n1 = \"a:1\"", "exclude each other"),
        ] {
            let problem = read(content, &[]).unwrap_err();
            assert!(problem.contains(expected), "{content}: {problem}");
        }
    }
}
