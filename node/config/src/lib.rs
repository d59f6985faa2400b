//! The configuration of a node: each option with its unit, its default and what it trades.
//!
//! The program fills a [`Config`] from flags, environment variables and a file; tests and the simulation build one directly.

mod advertise;
mod archive;
mod common_flags;
mod conflicts;
mod member_warnings;
mod memory;
mod restore;
mod security;
mod unprotected;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

pub use advertise::{Advertised, Told, advertised, with_host_of};
pub use archive::ArchiveOptions;
pub use conflicts::{check_initial_members, check_listeners};
pub use member_warnings::{forms_own_cluster, unreachable_peer_port};
pub use memory::BLOCK_CACHE_BYTES_MIN;
use millstream_node_types::NodeId;
pub use restore::{RestoreOptions, RestorePoint};
pub use security::{Administrator, ClientCertificates, SECRET_BYTES_MIN, Secret, Security, TlsFiles};
pub use unprotected::{SHARED_CA, may_open_metrics, partly_protected, unprotected};

/// Whether this program was compiled without optimisation, as by `deploy/local/run.sh`. It is then several times slower.
pub const IS_UNOPTIMISED: bool = cfg!(unoptimised);

#[derive(Debug, Clone)]
pub struct Config {
    /// This node's id. Never reused, even after the node has lost its data. 0: the node chooses it at its first start, and
    /// perhaps joins a running cluster; see `choose_id` of the replica.
    pub node_id: NodeId,
    /// Set by `choose_id` of the replica.
    pub chose_id: bool,
    /// A node that chooses its id, and starts with the directory of a removed member, empties it and joins again.
    pub rejoins: bool,
    /// While any member has this, only an operator finishes an upgrade.
    pub manual_upgrade: bool,
    /// A new cluster gets the formats of the previous version. There is no flag for this: tests use it to get an unfinished upgrade.
    pub creates_previous_version: bool,
    /// A leader without this hands over to a voter that has it.
    pub preferred_leader: bool,
    /// Where the node keeps its log and state.
    pub data_dir: PathBuf,
    /// `host:port` where gRPC clients connect.
    pub listen: String,
    /// `host:port` where other nodes connect.
    pub peer_listen: String,
    /// `host:port` for health checks and metrics over HTTP. `None`: there is no server, and nothing is counted.
    pub http_listen: Option<String>,
    /// The port for gRPC also serves the API over HTTP and JSON.
    pub http_api: bool,
    pub console: ConsoleOptions,
    /// Traces of commands. `None`: there are none.
    pub traces: Option<TraceOptions>,
    /// `host:port` of this node as clients reach it. Followers forward calls to it, and errors that name the leader
    /// contain it.
    pub advertise: String,
    /// `host:port` of this node as other nodes reach it.
    pub peer_advertise: String,
    /// The initial members and their peer addresses. Used only for a new data directory: the node with the lowest id
    /// forms the cluster, the others wait for it. If empty, the node waits until it is added to a cluster.
    pub initial_members: BTreeMap<NodeId, String>,
    pub engine: Engine,
    /// A client's connection without data for this time is probed: 300 s, as in Redis. After the same time without an
    /// answer it is closed. `None`: no probes.
    pub tcp_keepalive: Option<Duration>,
    pub limits: Limits,
    pub raft: RaftTimes,
    pub log: LogOptions,
    pub checkpoint: CheckpointOptions,
    pub checks: CheckOptions,
    pub resp: RespOptions,
    pub security: Security,
    pub archive: ArchiveOptions,
}

/// The storage engine of the state.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Engine {
    /// sled 0.34.
    Sled,
    /// redb 4.
    Redb,
    /// Keeps everything in memory and rewrites one file at each checkpoint. For tests and simulation.
    Memory,
}

impl Default for Engine {
    /// sled takes a failed read during its start for the end of its data. Only with glibc can the node prevent that loss.
    fn default() -> Self {
        if cfg!(all(target_os = "linux", target_env = "gnu")) { Self::Sled } else { Self::Redb }
    }
}

impl Engine {
    /// The name in flags and in the status. Data directories contain it, so it must never change.
    pub fn name(self) -> &'static str {
        match self {
            Self::Sled => "sled",
            Self::Redb => "redb",
            Self::Memory => "memory",
        }
    }
}

impl std::str::FromStr for Engine {
    type Err = String;

    fn from_str(name: &str) -> Result<Self, String> {
        match name {
            "redb" => Ok(Self::Redb),
            "sled" => Ok(Self::Sled),
            "memory" => Ok(Self::Memory),
            _ => Err("expected sled, redb or memory".into()),
        }
    }
}

/// Limits that a node checks before it proposes a command. The state machine does not depend on them.
#[derive(Debug, Clone)]
pub struct Limits {
    /// Bytes of the field names and values of an entry: 1 MiB. At most `millstream_streams::limits::ENTRY_BYTES_MAX`.
    pub entry_bytes_max: usize,
    /// Bytes of entries in one answer: 2 MiB, plus one entry. This is below the default limit of gRPC clients, 4 MiB.
    pub response_bytes_max: usize,
    /// Waiting calls of this node's clients: 10,000. A call counts once, whatever the number of its keys.
    pub waiters_max: usize,
    /// Mutating calls in progress or queued at this node: 8,192. Further ones are answered OVERLOADED.
    pub proposals_max: usize,
    /// Bytes of those calls: 64 MiB. Further ones are answered OVERLOADED, except calls of less than 4 KiB.
    pub proposal_bytes_max: usize,
    /// Timeout of a call whose client sets no deadline: 30 s, plus the time that a blocking read asks to wait.
    pub call_time_max: Duration,
    /// Whether clients may run scripts and functions.
    pub allows_scripts: bool,
    /// The CPU time of a script, or of all scripts of a transaction, unless the cluster has a limit: 10 s. Other writes wait meanwhile.
    pub script_time_max: Duration,
    /// The system's limit of open files, which bounds the connections. `None`: there is none.
    pub open_files_max: Option<u64>,
    /// The system's limit of memory in bytes, as of a container. `None`: there is none.
    pub memory_bytes_max: Option<u64>,
    /// The physical memory of the machine in bytes. `None`: it is unknown.
    pub machine_memory_bytes: Option<u64>,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            entry_bytes_max: 1 << 20,
            response_bytes_max: 2 << 20,
            waiters_max: 10_000,
            proposals_max: 8_192,
            proposal_bytes_max: 64 << 20,
            call_time_max: Duration::from_secs(30),
            allows_scripts: true,
            script_time_max: Duration::from_secs(10),
            open_files_max: None,
            memory_bytes_max: None,
            machine_memory_bytes: None,
        }
    }
}

#[derive(Debug, Clone)]
pub struct TraceOptions {
    /// `host:port` of a collector that accepts OTLP over HTTP.
    pub collector: String,
    /// The sampling interval: one of every `every` log entries is traced.
    pub every: u64,
}

/// Raft timeouts, in milliseconds. Followers elect another leader at once when its process is gone, and after the leader timeout when
/// it is silent. Without a leader timeout they wait for its lease, and then for an election timeout chosen at random.
#[derive(Debug, Clone)]
pub struct RaftTimes {
    /// Heartbeat interval: 150. Must be longer than a round trip between the nodes.
    pub heartbeat_ms: u64,
    /// Shortest election timeout: 500.
    pub election_ms_min: u64,
    /// Longest election timeout, and the leader's lease: 1,000.
    pub election_ms_max: u64,
    /// A follower presumes a leader lost that has been silent for this time: 700.
    pub leader_timeout_ms: Option<u64>,
}

impl RaftTimes {
    /// The leader is considered reachable for this time after a majority has answered it, and by a follower after its
    /// last message.
    pub fn lease(&self) -> Duration {
        Duration::from_millis(self.election_ms_max)
    }
}

impl Default for RaftTimes {
    fn default() -> Self {
        Self { heartbeat_ms: 150, election_ms_min: 500, election_ms_max: 1_000, leader_timeout_ms: Some(700) }
    }
}

/// Size and retention of the log.
#[derive(Debug, Clone)]
pub struct LogOptions {
    /// Size of a segment file in bytes: 64 MiB. Disk space is freed in units of one segment.
    pub segment_bytes: u64,
    /// A larger command on values, transaction or script is written in parts of this many bytes: 2 MiB.
    pub part_bytes: usize,
    /// Bytes of the newest entries kept in memory, for followers and for apply: 32 MiB.
    pub tail_bytes_max: usize,
    /// Bytes of log kept for slow followers: 512 MiB. A follower that needs earlier entries gets a snapshot.
    pub bytes_kept: u64,
    /// Maximum number of entries kept before the newest checkpoint: 10 million. Bounds the memory of the index.
    pub entries_kept: u64,
    /// Maximum bytes of log kept for a follower that receives a snapshot or catches up: 4 GiB. It should be more than
    /// is written during a transfer, or the follower needs another snapshot afterwards.
    pub bytes_kept_for_transfer: u64,
    /// Free disk space reserved for consumers and for commands that shrink the state, in bytes: 256 MiB. Below it, this
    /// node reports a full disk and frees what it can; below a quarter of it, the node accepts no more data. Must be
    /// less than the size of the disk. 0: no check.
    pub reserve_bytes: u64,
    /// Duration of a simulated sync. Only used if the flusher runs as a task.
    pub simulated_sync: Option<Duration>,
}

impl Default for LogOptions {
    fn default() -> Self {
        Self {
            segment_bytes: 64 << 20,
            part_bytes: 2 << 20,
            tail_bytes_max: 32 << 20,
            bytes_kept: 512 << 20,
            entries_kept: 10_000_000,
            bytes_kept_for_transfer: 4 << 30,
            reserve_bytes: 256 << 20,
            simulated_sync: None,
        }
    }
}

/// When to write a checkpoint: as soon as one of the limits is reached. Each node multiplies them by 0.75 to 1.25,
/// depending on its id, so that not all nodes write at the same time.
#[derive(Debug, Clone)]
pub struct CheckpointOptions {
    /// Applied entries since the last checkpoint: 250,000. Bounds the replay after a restart.
    pub entries: u64,
    /// Bytes of log since the last checkpoint: 64 MiB. Bounds the replay as well.
    pub log_bytes: u64,
    /// Bytes of changed state: 32 MiB. Bounds memory.
    pub dirty_bytes: u64,
    /// Bytes of changed state that is not stored yet: 96 MiB. From half of it on, a leader slows down writes; at the limit,
    /// a follower waits for a checkpoint. Bounds memory if the disk is slow. At least `dirty_bytes`.
    pub dirty_bytes_max: u64,
    /// Blocks of entries that one commit deletes from the store: 20,000. The others are deleted later.
    pub deletions_max: usize,
    /// Time between two checks of the limits: 250 ms.
    pub interval: Duration,
}

impl Default for CheckpointOptions {
    fn default() -> Self {
        Self {
            entries: 250_000,
            log_bytes: 64 << 20,
            dirty_bytes: 32 << 20,
            dirty_bytes_max: 96 << 20,
            deletions_max: 20_000,
            interval: Duration::from_millis(250),
        }
    }
}

/// Checks of stored data.
#[derive(Debug, Clone)]
pub struct CheckOptions {
    /// Bytes of store and log that the scrub reads per second, round and round: 4 MiB. 0: no scrub. Damage is found
    /// within one round; the reads compete with those of clients.
    pub scrub_bytes_per_second: u64,
    /// Time between two comparisons of the replicas' digests by the leader: 10 s. Zero: never.
    pub compare_interval: Duration,
}

impl Default for CheckOptions {
    fn default() -> Self {
        Self { scrub_bytes_per_second: 4 << 20, compare_interval: Duration::from_secs(10) }
    }
}

/// The RESP server, for Redis clients.
#[derive(Debug, Clone)]
pub struct RespOptions {
    /// `host:port` to listen at. `None`: no RESP server.
    pub listen: Option<String>,
    /// `host:port` at which Redis clients reach this node. `None`: the other nodes do not name it to their clients.
    pub advertise: Option<String>,
    pub mode: RespMode,
    /// `host:port` of a second port that is only a Sentinel. `None`: there is none.
    pub sentinel_listen: Option<String>,
    /// `host:port` at which clients reach that port. `None`: the other nodes do not name it.
    pub sentinel_advertise: Option<String>,
    /// The name under which clients of Sentinel ask for the leader: `mymaster`.
    pub sentinel_name: String,
    /// Clients of Sentinel need no login to find the leader.
    pub sentinel_without_auth: bool,
    /// Timeout of a command that waits for a leader or for its answer: 4 s. A new leader takes about 2 s, and clients
    /// with a timeout of 5 s (redis-py) must get the error that allows a retry before that. A command that this node
    /// has proposed as the leader may take longer, while the node commits other commands.
    pub wait: Duration,
    /// Connections at a time: 10,000. An idle one takes a few KiB.
    pub connections_max: usize,
    /// Maximum number of arguments of a request: 1,048,576, as in Redis.
    pub arguments_max: usize,
    /// Bytes of requests and replies in memory, all connections together: 512 MiB. Above half of it, large replies
    /// wait for each other. Above it, connections are closed, first those that do not read. 0: no limit.
    pub clients_bytes_max: usize,
    /// Timeout for a client to read a reply: 60 s, plus 1 s per MiB. Then its connection is closed.
    pub write_time_max: Duration,
}

impl Default for RespOptions {
    fn default() -> Self {
        Self {
            listen: None,
            advertise: None,
            mode: RespMode::default(),
            sentinel_listen: None,
            sentinel_advertise: None,
            sentinel_name: "mymaster".to_owned(),
            sentinel_without_auth: false,
            wait: Duration::from_secs(4),
            connections_max: 10_000,
            arguments_max: 1 << 20,
            clients_bytes_max: 512 << 20,
            write_time_max: Duration::from_secs(60),
        }
    }
}

/// How a node describes itself to Redis clients. In every mode, it accepts all commands.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum RespMode {
    /// Every node that reaches a majority is a primary.
    #[default]
    Standalone,
    /// The leader is the primary, and the others are its replicas.
    OnePrimary,
    /// The same with the cluster protocol.
    Cluster,
}

impl std::str::FromStr for RespMode {
    type Err = String;

    fn from_str(name: &str) -> Result<Self, String> {
        match name {
            "standalone" => Ok(Self::Standalone),
            "one-primary" => Ok(Self::OnePrimary),
            "cluster" => Ok(Self::Cluster),
            _ => Err("expected standalone, one-primary or cluster".into()),
        }
    }
}

/// Default of [`Config::tcp_keepalive`].
pub const TCP_KEEPALIVE: Duration = Duration::from_secs(300);

/// The console for browsers.
#[derive(Debug, Clone, Default)]
pub struct ConsoleOptions {
    /// `host:port` where browsers connect. `None`: there is no console.
    pub listen: Option<String>,
    /// Host names under which browsers reach the console, besides those in [`Config::console_hosts`].
    pub hosts: Vec<String>,
}

impl Config {
    /// Whether the node asks the initial members to add it.
    pub fn joins(&self) -> bool {
        self.chose_id && !self.initial_members.is_empty() && !self.initial_members.contains_key(&self.node_id)
    }

    /// The peer addresses of the other initial members. A node that has replaced one of them has its address, but another id.
    pub fn other_initial_members(&self) -> impl Iterator<Item = &str> {
        let others = self.initial_members.iter().filter(|(id, it)| **id != self.node_id && **it != self.peer_advertise);
        others.map(|(_, address)| address.as_str())
    }

    /// The addresses at which the node listens, each with its flag.
    pub fn listeners(&self) -> Vec<(&'static str, &str)> {
        let all = [
            ("--listen", Some(&self.listen)),
            ("--peer-listen", Some(&self.peer_listen)),
            ("--resp-listen", self.resp.listen.as_ref()),
            ("--sentinel-listen", self.resp.sentinel_listen.as_ref()),
            ("--http-listen", self.http_listen.as_ref()),
            ("--console-listen", self.console.listen.as_ref()),
        ];
        all.into_iter().filter_map(|(flag, address)| Some((flag, address?.as_str()))).collect()
    }

    /// The host names that the console and the HTTP API accept besides IP addresses: `localhost`, those of the node, and the configured ones.
    pub fn console_hosts(&self) -> Vec<String> {
        let own = [
            Some(&self.advertise),
            Some(&self.peer_advertise),
            self.resp.advertise.as_ref(),
            self.console.listen.as_ref(),
        ];
        let own = own.into_iter().filter_map(|address| Some(address?.rsplit_once(':')?.0));
        own.chain(["localhost"]).map(str::to_owned).chain(self.console.hosts.iter().cloned()).collect()
    }

    /// The configuration of a node without any flag: a single-node cluster on loopback, with data in `./millstream-data`.
    pub fn single_node() -> Self {
        Self {
            node_id: 1,
            chose_id: false,
            rejoins: false,
            manual_upgrade: false,
            creates_previous_version: false,
            preferred_leader: false,
            data_dir: PathBuf::from("./millstream-data"),
            listen: "127.0.0.1:7420".into(),
            peer_listen: "127.0.0.1:7421".into(),
            advertise: "127.0.0.1:7420".into(),
            peer_advertise: "127.0.0.1:7421".into(),
            initial_members: BTreeMap::from([(1, "127.0.0.1:7421".into())]),
            engine: Engine::default(),
            http_listen: None,
            http_api: false,
            console: ConsoleOptions::default(),
            traces: None,
            tcp_keepalive: Some(TCP_KEEPALIVE),
            limits: Limits::default(),
            raft: RaftTimes::default(),
            log: LogOptions::default(),
            checkpoint: CheckpointOptions::default(),
            checks: CheckOptions::default(),
            resp: RespOptions::default(),
            security: Security::default(),
            archive: ArchiveOptions::default(),
        }
    }
}
