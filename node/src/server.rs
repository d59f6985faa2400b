//! Starts and stops a node: data directory, log, replica, and the listeners for peers and clients.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use hyper::server::conn::http2::Builder;
use hyper_util::rt::TokioExecutor;
use millstream_node_access::Access;
use millstream_node_admin::Admin;
use millstream_node_archiver::{self as archiver, Archiver};
use millstream_node_config::{self as config, Config, Security};
use millstream_node_metrics::{Counted, Metrics, Traces};
use millstream_node_network::{NetworkOptions, raft_service, server_builder};
use millstream_node_replica::{self as replica, Replica, ReplicaParts, StateProbe};
use millstream_node_resp::RedisClients;
use millstream_node_service::{LeaderCalls, Service, operations};
use millstream_node_storage::{self as storage, DataDir, DataDirError, Wal, WalError, WalOptions};
use millstream_node_transport::{ConnectionLimits, Port, Role, Secrets, SecureNet, Tls, TlsError, grpc, http1};
use millstream_node_watch::Watch;
use millstream_node_world::{Incoming, Net, World, spawn};
use tokio::sync::watch;
use tokio::task::JoinHandle;

use crate::http::{MetricsPage, Scrapers};
use crate::rotation::Rotations;

/// HTTP/2 keepalive: a connection without data is pinged after this time, and closed after the same time without an
/// answer. This detects peers that have lost power.
const KEEPALIVE: Duration = Duration::from_secs(10);
/// HTTP/2 flow control windows: 4 MiB, so that a batch of large entries need not wait for window updates.
const WINDOW_BYTES: u32 = 4 << 20;
/// Concurrent calls on one connection. [`Limits`](millstream_node_config::Limits) bounds them; this limit must not be reached
/// before.
const STREAMS_MAX: u32 = 16_384;
/// Timeout for calls in progress when the node stops.
const DRAIN: Duration = Duration::from_secs(2);
/// The same for a standby. It has no writes in progress, and during a switch all writers wait for its restart.
const STANDBY_DRAIN: Duration = Duration::from_millis(200);

/// Why a node could not start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The data directory is in use, belongs to another node, or is not a data directory.
    #[error(transparent)]
    DataDir(#[from] DataDirError),
    #[error("{0}; check the files and flags for TLS")]
    Tls(#[from] TlsError),
    #[error(
        "other machines can reach this node, and it would accept connections without authentication: {0}; or set \
         --insecure if only trusted machines reach it"
    )]
    Unprotected(String),
    #[error(transparent)]
    Wal(#[from] WalError),
    #[error(transparent)]
    Replica(#[from] replica::StartError),
    #[error("--restore has failed: {0}")]
    Restore(replica::RestoreError),
    #[error("the node cannot change between standby and cluster: {0}")]
    Promotion(#[from] replica::RestoreError),
    #[error("cannot listen at {address}: {error}; choose another address or stop what uses it")]
    Listen { address: String, error: io::Error },
    #[error("the gRPC services cannot be built: {0}; this is a bug in this program, please report it")]
    Services(String),
}

/// What [`Server::check`] reports about a configuration that it accepts. Each item is a message for the operator.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct Checked {
    /// When the certificates expire.
    pub notes: Vec<String>,
    /// What needs attention, but does not prevent a start.
    pub warnings: Vec<String>,
    /// Those warnings with which the node starts, but cannot work with the other members.
    pub peer_problems: Vec<String>,
}

/// A running node.
pub struct Server {
    archiver: Archiver,
    wal: Wal,
    stop: watch::Sender<bool>,
    listeners: Vec<JoinHandle<()>>,
    /// `None` without a RESP server.
    redis_clients: Option<RedisClients>,
}

// `start` and `shutdown` return boxed futures: the code behind an `async fn` is compiled again in every program that calls
// it, and behind these is the whole server.
impl Server {
    /// Makes the checks with which a start begins, and changes nothing. Blocks on files.
    ///
    /// # Errors
    ///
    /// Those of a start, except the ones that need the ports, the lock of the data directory, its log or its state.
    pub fn check(world: &World, config: &Config) -> Result<Checked, StartError> {
        let ports = prepare(world, config)?;
        let mut checked = Checked::default();
        for tls in ports.all_tls() {
            checked.notes.extend(tls.notes());
            checked.warnings.extend(tls.warnings());
        }
        if config.initial_members.len() != 1
            && let Some(tls) = &ports.peer_tls
        {
            checked.peer_problems = tls.peer_problems();
        }
        // The ports usually share their certificate.
        for lines in [&mut checked.notes, &mut checked.warnings] {
            lines.sort();
            lines.dedup();
        }
        checked.warnings.extend(config::partly_protected(config, config.security.must_authenticate()));
        // A start decides this for a node with data, which may know users.
        let unprotected = config::unprotected(config, config.security.must_authenticate());
        checked.warnings.extend(unprotected.filter(|_| !config.security.insecure).map(|problem| {
            format!(
                "these ports may accept connections without authentication, and the node may refuse to start: {problem}"
            )
        }));
        Ok(checked)
    }

    /// Returns when the node listens. It may not have a leader yet.
    pub fn start(world: World, config: Config) -> BoxFuture<'static, Result<Self, StartError>> {
        Self::start_with_probe(world, config, None)
    }

    /// The same for a test that observes the state.
    pub fn start_with_probe(
        world: World,
        config: Config,
        probe: Option<Arc<dyn StateProbe>>,
    ) -> BoxFuture<'static, Result<Self, StartError>> {
        Box::pin(Self::start_node(world, config, probe))
    }

    async fn start_node(world: World, config: Config, probe: Option<Arc<dyn StateProbe>>) -> Result<Self, StartError> {
        let ports = prepare(&world, &config)?;
        // A restore waits for the other nodes, long before the certificates are followed.
        if let Some(tls) = ports.peer_tls.as_ref().filter(|_| config.archive.restore.is_some()) {
            for problem in tls.warnings() {
                tracing::warn!(port = "peers", problem, "a certificate needs attention");
            }
        }
        let all_tls: Arc<[_]> = ports.all_tls().cloned().collect();
        let client_tls = ports.client_tls.clone();
        let peer_net = ports.net(&world, Port::Peers, None);
        let must_authenticate = config.security.must_authenticate();
        let mut config = match config.node_id {
            0 => replica::choose_id(&World { net: peer_net.clone(), ..world.clone() }, config).await?,
            _ => config,
        };
        Box::pin(archiver::restore_at_start(&World { net: peer_net.clone(), ..world.clone() }, &config))
            .await
            .map_err(StartError::Restore)?;
        let traces = config.traces.as_ref().map(|options| Traces::new(world.clock.clone(), options.every.max(1)));
        let is_measured = config.http_listen.is_some() || traces.is_some();
        let metrics = is_measured.then(|| Metrics::new(operations(), traces));
        let world = match metrics.clone() {
            Some(metrics) => World { probe: Arc::new(Counted { metrics, next: world.probe.clone() }), ..world },
            None => world,
        };
        let data_dir = DataDir::open(&world, &config.data_dir, config.node_id)?;
        let access = Access::new(must_authenticate);
        let connections = ConnectionLimits::new(&config, access.connections.clone(), metrics.clone());
        if let Some(connections) = &connections {
            // Redis, too, reports a lower `maxclients` then.
            config.resp.connections_max = config.resp.connections_max.min(connections.clients_max());
        }
        let net = |port| ports.net(&world, port, connections.as_ref());
        // Listen first: if the address is in use, another node with the same configuration may be running.
        let keepalive = config.tcp_keepalive;
        let clients = listen(net(Port::Grpc), &config.listen, keepalive).await?;
        // Connections between peers have HTTP/2 pings instead.
        let peers = listen(net(Port::Peers), &config.peer_listen, None).await?;
        let resp_options = config.resp.clone();
        let resp = match &resp_options.listen {
            Some(address) => Some(listen(net(Port::Redis), address, keepalive).await?),
            None => None,
        };
        let sentinel = match &resp_options.sentinel_listen {
            Some(address) => Some(listen(net(Port::Sentinel), address, keepalive).await?),
            None => None,
        };
        let http = match &config.http_listen {
            Some(address) => Some(listen(net(Port::Http), address, keepalive).await?),
            None => None,
        };
        let console = match &config.console.listen {
            Some(address) => Some(listen(net(Port::Console), address, keepalive).await?),
            None => None,
        };

        Box::pin(archiver::promote(&world, &config, &data_dir)).await?;
        let options = WalOptions {
            segment_bytes: config.log.segment_bytes,
            tail_bytes_max: config.log.tail_bytes_max,
            must_exist: data_dir.identity().has_log,
            simulated_sync_latency: config.log.simulated_sync,
            ..WalOptions::default()
        };
        let wal = Wal::open(&world, &data_dir.wal_path(), options)?;
        data_dir.set_has_log()?;
        let watch = Watch::new(config.limits.waiters_max);
        let peer_world = World { net: peer_net, ..world.clone() };
        let parts =
            ReplicaParts { world: peer_world, config: config.clone(), data_dir, log: wal.group(0), watch, probe };
        let archiver = match Archiver::start(parts).await {
            Ok(archiver) => archiver,
            Err(error) => {
                // The caller may try again, and then no thread may use the files any more.
                wal.close().await;
                return Err(error.into());
            }
        };

        let replica = archiver.replica().clone();
        let is_closed = access.anonymous(&replica.reads().users()).is_err();
        if let Some(problem) = config::partly_protected(&config, is_closed) {
            tracing::warn!(problem, "only some ports are protected");
        }
        if let Err(problem) = check_protection(&config, is_closed) {
            let _ = archiver.shutdown().await;
            wal.close().await;
            return Err(problem);
        }

        let (stop, stopping) = watch::channel(false);
        for tls in all_tls.iter() {
            let replica = replica.clone();
            let report = move |port, reason| replica.health().set_ignored_certificate(port, reason);
            tls.follow_files(metrics.clone(), report, stopping.clone());
        }
        let options = NetworkOptions::default();
        let service = Service::new(archiver.clone(), access, metrics, all_tls.clone());
        let admin = Admin::new(service.clone(), archiver.clone());
        let rotations =
            Rotations { replica: replica.clone(), fs: world.fs.clone(), peers: ports.secure_net(&world, Port::Peers) };
        rotations.follow(all_tls, service.access.clone(), stopping.clone());
        let audit_log = service.start_tasks(&stopping);
        let commands = Arc::new(LeaderCalls(service.clone()));
        let raft = raft_service(
            world.clone(),
            replica.remote().calls(),
            commands,
            replica.remote().peer_context(),
            options.clone(),
        );
        let console_options =
            millstream_node_console::Options { hosts: config.console_hosts(), has_tls: client_tls.is_some() };
        let sender = config.traces.map(|options| {
            crate::http::send_traces(service.clone(), world.clone(), options.collector, stopping.clone())
        });
        let metrics_page = MetricsPage { admin: admin.clone(), replica: replica.clone(), users: Arc::default() };
        let bug_report = crate::bug_report::collector(metrics_page.clone(), world.logging.clone());
        let scrapers = Scrapers { service: service.clone(), replica: replica.clone(), fs: world.fs.clone() };
        let clients_stopping = until_removed(&replica, stopping.clone());
        let resp = resp.map(|incoming| {
            let service = service.clone().for_redis_clients(resp_options.wait);
            millstream_node_resp::serve(
                service,
                world,
                resp_options,
                keepalive,
                incoming,
                sentinel,
                clients_stopping.clone(),
            )
        });
        let (resp_listener, redis_clients) = resp.unzip();
        let http_listener = http.map(|incoming| crate::http::serve(metrics_page, scrapers, incoming, stopping.clone()));
        let console_listener = console.map(|incoming| {
            let answer = millstream_node_console::handler(admin.clone().for_streaming_calls(), console_options);
            http1::serve(answer, millstream_node_console::CONNECTIONS_MAX, incoming, clients_stopping.clone())
        });
        let client_connections = service.access.connections.clone();
        let dismissal = millstream_node_api::dismissal(service.clone());
        let api =
            millstream_node_api::handler(admin, bug_report, clients_stopping.clone()).map_err(StartError::Services)?;
        let http_api = millstream_node_api::http_handler(service, api.clone()).map_err(StartError::Services)?;
        let services = grpc::Services { grpc: api, http: Some(http_api), dismissal, clients: client_connections };
        let mut listeners = vec![
            grpc::serve(server_builder(&options), grpc::handler(raft), peers, stopping),
            grpc::serve_clients(client_builder(), services, clients, clients_stopping),
            audit_log,
        ];
        listeners.extend(resp_listener.into_iter().chain(http_listener).chain(console_listener).chain(sender));
        Ok(Self { archiver, wal, stop, listeners, redis_clients })
    }

    pub fn replica(&self) -> &Replica {
        self.archiver.replica()
    }

    /// The node's access to the archive.
    pub fn archiver(&self) -> &Archiver {
        &self.archiver
    }

    /// Resolves when the node must restart in a new role: a standby as a cluster, or a cluster as the standby of its successor.
    pub async fn promoted(&self) {
        self.archiver.promoted().await;
    }

    /// Resolves when the node must stop, with a message for the operator.
    pub async fn failed(&self) -> String {
        self.replica().failed().await
    }

    /// Stops cleanly: disconnects the Redis clients, refuses new calls, hands over the leadership, writes a checkpoint and flushes the log.
    pub fn shutdown(self) -> BoxFuture<'static, io::Result<()>> {
        Box::pin(self.stop_node())
    }

    async fn stop_node(self) -> io::Result<()> {
        if let Some(clients) = self.redis_clients {
            clients.disconnect().await;
        }
        let stopped = self.archiver.shutdown().await;
        self.stop.send_replace(true);
        let drain =
            if self.archiver.replica().hold() == Some(replica::HoldKind::Standby) { STANDBY_DRAIN } else { DRAIN };
        for listener in self.listeners {
            let abort = listener.abort_handle();
            // Closes connections that are still open, such as the idle channel of a client.
            if tokio::time::timeout(drain, listener).await.is_err() {
                abort.abort();
            }
        }
        self.wal.close().await;
        stopped
    }
}

/// The stop signal of the client ports. A removed node closes them, so that its clients connect to another node.
fn until_removed(replica: &Replica, mut stopping: watch::Receiver<bool>) -> watch::Receiver<bool> {
    let (replica, (stop, clients_stopping)) = (replica.clone(), watch::channel(false));
    spawn(async move {
        tokio::select! {
            biased;
            // An error means that the whole node was dropped.
            stopped = stopping.wait_for(|stop| *stop) => drop(stopped),
            () = replica.members().removed() => {}
        }
        stop.send_replace(true);
    });
    clients_stopping
}

/// Makes all checks that are possible before anything is created, and reads the certificates. `config check` shares this with
/// the start, so new checks of the configuration belong here.
fn prepare(world: &World, config: &Config) -> Result<Ports, StartError> {
    let ports = Ports::load(world, config)?;
    // A node that is alone connects to no other one, and only gets a warning.
    if let Some(tls) = ports.peer_tls.as_ref().filter(|_| config.initial_members.len() != 1) {
        tls.check_client_auth()?;
    }
    config::check_listeners(config).map_err(replica::StartError::Config)?;
    replica::check_times(config)?;
    // An interrupted restore may have left files, which the next one removes.
    let restores = config.archive.restore.is_some() && storage::Restoring::is_possible(world, &config.data_dir)?;
    let owner = if restores { None } else { DataDir::check(world, &config.data_dir, config.node_id)? };
    // A node with data may know users. The port for other nodes does not depend on them.
    check_protection(config, owner.is_some() || config.security.must_authenticate())?;
    if owner.is_none_or(|owner| owner.cluster_id.is_none()) {
        config::check_initial_members(config).map_err(replica::StartError::Config)?;
    }
    storage::check_engine(world, &config.data_dir, config.engine).map_err(replica::StartError::Store)?;
    Ok(ports)
}

/// What protects the ports.
struct Ports {
    client_tls: Option<Arc<Tls>>,
    peer_tls: Option<Arc<Tls>>,
    cluster_secret: Option<Arc<Secrets>>,
}

impl Ports {
    fn load(world: &World, config: &Config) -> Result<Self, TlsError> {
        let Security { client_tls, client_certificates, peer_tls, cluster_secret, .. } = &config.security;
        // A single initial member may have got others later, for example after a restore.
        let is_local = config.peer_advertise.starts_with("localhost:")
            || config.peer_advertise.parse::<std::net::SocketAddr>().is_ok_and(|it| it.ip().is_loopback());
        let has_peers = config.initial_members.len() != 1 || !is_local;
        let peer_address = |files: &config::TlsFiles| {
            let is_for_peers = peer_tls.as_ref().is_some_and(|peers| peers.certificate == files.certificate);
            (has_peers && is_for_peers).then_some(config.peer_advertise.as_str())
        };
        let load = |files: &Option<_>, role| {
            files.as_ref().map(|files| Tls::load(world, files, role, peer_address(files))).transpose()
        };
        let client_tls = load(client_tls, Role::Clients(*client_certificates))?;
        let peer_tls = load(peer_tls, Role::Peers { has_secret: cluster_secret.is_some() })?;
        Ok(Self { client_tls, peer_tls, cluster_secret: cluster_secret.clone().map(Secrets::new).map(Arc::new) })
    }

    /// The network of a port, with its handshakes and the limit on the connections that it accepts.
    fn net(&self, world: &World, port: Port, limits: Option<&ConnectionLimits>) -> Arc<dyn Net> {
        let mut secure = self.secure_net(world, port);
        if let Some(limits) = limits {
            secure.net = limits.around(secure.net, port, secure.tls.clone());
        }
        if secure.tls.is_none() && secure.secret.is_none() {
            return secure.net;
        }
        Arc::new(secure)
    }

    fn secure_net(&self, world: &World, port: Port) -> SecureNet {
        let (tls, secret) = match port {
            Port::Grpc | Port::Redis | Port::Sentinel | Port::Console => (self.client_tls.clone(), None),
            Port::Peers => (self.peer_tls.clone(), self.cluster_secret.clone()),
            Port::Http => (None, None),
        };
        SecureNet { net: world.net.clone(), random: world.random.clone(), tls, secret, protocol: port.protocol() }
    }

    fn all_tls(&self) -> impl Iterator<Item = &Arc<Tls>> {
        self.client_tls.iter().chain(&self.peer_tls)
    }
}

/// Refuses ports without authentication, unless the operator allows them.
fn check_protection(config: &Config, must_authenticate: bool) -> Result<(), StartError> {
    match config::unprotected(config, must_authenticate) {
        Some(problem) if !config.security.insecure => Err(StartError::Unprotected(problem)),
        _ => Ok(()),
    }
}

async fn listen(net: Arc<dyn Net>, address: &str, keepalive: Option<Duration>) -> Result<Incoming, StartError> {
    let listening = net.listen_with_keepalive(address, keepalive).await;
    listening.map_err(|error| StartError::Listen { address: address.to_owned(), error })
}

fn client_builder() -> Builder<TokioExecutor> {
    let mut builder = Builder::new(TokioExecutor::new());
    builder
        .keep_alive_interval(KEEPALIVE)
        .keep_alive_timeout(KEEPALIVE)
        .initial_stream_window_size(WINDOW_BYTES)
        .initial_connection_window_size(WINDOW_BYTES)
        .max_concurrent_streams(STREAMS_MAX);
    builder
}
