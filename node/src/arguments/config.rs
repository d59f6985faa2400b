//! Builds the configuration of a node from its flags.

use std::collections::BTreeMap;
use std::time::Duration;

use millstream_node::config::{
    self, Advertised, CheckOptions, CheckpointOptions, Config, ConsoleOptions, Limits, LogOptions, RaftTimes,
    RespOptions, Told, TraceOptions,
};
use millstream_node::storage;
use millstream_node::world::World;

use super::Arguments;

impl Arguments {
    /// The number of threads of the runtime. By default one core is left to the log, to checkpoints and to the kernel.
    pub(crate) fn threads(&self) -> usize {
        // Version 0.1.0 left the number to tokio, which reads this variable.
        let of_tokio = || std::env::var("TOKIO_WORKER_THREADS").ok()?.parse().ok();
        let by_cores = || std::thread::available_parallelism().map_or(1, |cores| cores.get() - 1);
        self.threads.or_else(of_tokio).map_or_else(by_cores, usize::from).max(1)
    }

    /// The address of the HTTP server, if there is one.
    pub(crate) fn http_address(&self) -> Option<&str> {
        self.http_listen.0.as_deref()
    }

    /// Fails with a message for the operator if flags contradict each other or a secret cannot be read.
    pub(crate) fn config(mut self) -> Result<Config, String> {
        if self.join {
            // A new node may keep the list of a copied configuration. With it, a forgotten `join` is refused. Without it, the node
            // would form a second cluster.
            let may_be_listed = |(id, _): &(u64, String)| self.node_id == 0 || *id == self.node_id;
            if self.initial_members.iter().any(may_be_listed) {
                return Err(
                    "join and initial-members exclude each other, unless node-id is a number that is not in that list"
                        .to_owned(),
                );
            }
            self.initial_members.clear();
        }
        if self.rejoin && self.node_id != 0 {
            return Err("rejoin needs node-id auto, because ids are never reused".to_owned());
        }
        let security = self.security()?;
        let mut archive = self.archive.options()?;
        archive.restore = self.restore.options(&self.archive.store, &archive)?;
        if archive.source.is_some() && self.join {
            return Err("standby-of excludes join: name the nodes of a standby in initial-members".to_owned());
        }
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
        let sentinel_advertise = self.sentinel_listen.0.as_deref().zip(resp_advertise.as_deref());
        let sentinel_advertise = sentinel_advertise
            .map(|(listen, resp)| config::with_host_of(self.sentinel_advertise.as_deref().unwrap_or(listen), resp));
        let engine = self.engine.or_else(|| storage::engine_of(&World::real(), &self.data_dir)).unwrap_or_default();
        Ok(Config {
            node_id: self.node_id,
            chose_id: false,
            rejoins: self.rejoin,
            manual_upgrade: self.manual_upgrade,
            creates_previous_version: false,
            preferred_leader: self.preferred_leader,
            data_dir: self.data_dir,
            advertise: clients,
            listen: self.listen,
            peer_listen: self.peer_listen,
            peer_advertise: peers,
            initial_members,
            engine,
            http_listen: self.http_listen.0,
            http_api: self.http_api,
            console: ConsoleOptions { listen: self.console_listen.0, hosts: self.console_host },
            traces: self.traces_to.map(|collector| TraceOptions { collector, every: self.trace_every }),
            tcp_keepalive: (0 < self.tcp_keepalive).then(|| Duration::from_secs(self.tcp_keepalive)),
            limits: Limits {
                entry_bytes_max: self.entry_bytes_max,
                allows_scripts: !self.no_scripts,
                script_time_max: Duration::from_millis(self.script_time_ms),
                ..Limits::default()
            },
            raft: raft_times(self.heartbeat_ms, self.election_ms, self.leader_timeout_ms),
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
                sentinel_listen: self.sentinel_listen.0,
                sentinel_advertise,
                sentinel_name: self.sentinel_name,
                sentinel_without_auth: self.sentinel_without_auth,
                wait: Duration::from_millis(self.resp_wait_ms),
                clients_bytes_max: self.resp_clients_bytes_max,
                ..RespOptions::default()
            },
            security,
            archive,
        })
    }
}

/// An operator who has chosen the heartbeat or the election timeout relies on them, so the leader timeout has no default then.
fn raft_times(heartbeat_ms: Option<u64>, election_ms: Option<(u64, u64)>, leader_timeout_ms: Option<u64>) -> RaftTimes {
    let default = RaftTimes::default();
    let is_tuned = heartbeat_ms.is_some() || election_ms.is_some();
    let (election_ms_min, election_ms_max) = election_ms.unwrap_or((default.election_ms_min, default.election_ms_max));
    RaftTimes {
        heartbeat_ms: heartbeat_ms.unwrap_or(default.heartbeat_ms),
        election_ms_min,
        election_ms_max,
        leader_timeout_ms: leader_timeout_ms.or(default.leader_timeout_ms.filter(|_| !is_tuned)),
    }
}
