//! The RESP server: clients of Redis Streams, unchanged.
//!
//! Any node accepts any command. The state of a connection (MULTI, WATCH, names) is known only to the node that holds it.
//!
//! - [`protocol`] reads requests from a socket and writes replies. [`millstream_streams::redis`] has the commands.
//! - [`errors`] has the replies for failures of the node.
//! - [`connection`] executes the requests of one client through [`millstream_node_service`].
//! - [`local`] executes the commands about the connection, the node, the cluster and the users.
//! - [`sentinel_port`] serves the clients of the port that is only a Sentinel.
//! - [`server`] has what all connections share.

mod connection;
mod errors;
mod local;
mod protocol;
mod sentinel_port;
mod server;

use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use futures::StreamExt;
use millstream_node_config::RespOptions;
use millstream_node_service::Service;
use millstream_node_world::{BoxedIo, Incoming, World, spawn};
use server::Server;
use tokio::sync::watch;
use tokio::task::{JoinHandle, JoinSet};
use tokio::time::Instant;

/// How long a node that was removed from its cluster waits until that no longer counts its subscribers.
const LAST_REPORT_TIME_MAX: Duration = Duration::from_millis(250);
/// How long a node that stops waits for the requests in progress, and how often it looks.
const DRAIN_TIME_MAX: Duration = Duration::from_secs(2);
const DRAIN_INTERVAL: Duration = Duration::from_millis(5);

/// The clients of a RESP server.
pub struct RedisClients(Arc<Server>);

impl RedisClients {
    /// Disconnects the subscribers, and waits at most 2 s until the cluster no longer counts them. Then it ends the other connections after
    /// their replies, so that no client has to guess an outcome. Both need the log, so a node must call this before it stops its replica.
    pub async fn disconnect(self) {
        self.0.subscriber_reports.withdraw().await;
        let (clients, end) = (&self.0.clients, Instant::now() + DRAIN_TIME_MAX);
        clients.stop();
        // Blocked calls end with the replica.
        while clients.blocked() < clients.count() && Instant::now() < end {
            tokio::time::sleep(DRAIN_INTERVAL).await;
        }
    }
}

/// Serves clients until `stop` is set. `keepalive` is that of the `incoming` connections, and `sentinel` has those of the
/// port that is only a Sentinel.
pub fn serve(
    service: Service,
    world: World,
    options: RespOptions,
    keepalive: Option<Duration>,
    incoming: Incoming,
    sentinel: Option<Incoming>,
    stop: watch::Receiver<bool>,
) -> (JoinHandle<()>, RedisClients) {
    let server = Server::new(service, world, options, keepalive);
    server.service.node().set_redis_server(Arc::<Server>::downgrade(&server));
    let is_advertised = server.options.advertise.is_some();
    let clients = RedisClients(server.clone());
    let listener = spawn(async move {
        let serve_sentinel = async {
            if let Some(incoming) = sentinel {
                let serve = |io| sentinel_port::serve(server.clone(), io, stop.clone());
                // The remaining connections end at once.
                drop(accept(incoming, stop.clone(), serve).await);
            }
        };
        tokio::select! {
            biased;
            _ = futures::future::join(serve_clients(&server, incoming, stop.clone()), serve_sentinel) => {}
            () = server.subscriber_reports.run() => {}
            () = server::dismissal::run(&server) => {}
            () = server.discovery.announce_changes(&server.options.sentinel_name), if is_advertised => {}
        }
    });
    (listener, clients)
}

/// Serves the connections of the Redis port until `stop` is set, and waits for their end.
async fn serve_clients(server: &Arc<Server>, incoming: Incoming, stop: watch::Receiver<bool>) {
    let serve = |io| {
        let connection = Box::pin(connection::serve(server.clone(), io, stop.clone()));
        // A panic is logged, and ends only this connection.
        server.service.compute_pool.clone().run(connection).map(drop)
    };
    let mut connections = accept(incoming, stop.clone(), serve).await;
    // Each connection ends by itself after the reply to its current request.
    server.clients.stop();
    while connections.join_next().await.is_some() {}
    // After a failure, the cluster counts the former subscribers until their numbers expire.
    let _ = server.subscriber_reports.flush(LAST_REPORT_TIME_MAX).await;
}

/// Starts a task for each connection until `stop` is set, and returns the tasks that have not ended.
async fn accept<F: Future<Output = ()> + Send + 'static>(
    mut incoming: Incoming,
    mut stop: watch::Receiver<bool>,
    serve: impl Fn(BoxedIo) -> F,
) -> JoinSet<()> {
    let mut connections = JoinSet::new();
    loop {
        tokio::select! {
            biased;
            // The sender is gone only when the whole node is.
            _ = stop.wait_for(|stop| *stop) => break,
            accepted = incoming.next() => match accepted {
                Some(Ok(io)) => drop(connections.spawn(serve(io))),
                Some(Err(error)) => tracing::debug!(%error, "the connection of a Redis client could not be accepted"),
                None => break,
            },
            Some(_) = connections.join_next() => {}
        }
    }
    connections
}
