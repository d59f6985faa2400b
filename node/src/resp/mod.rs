//! The RESP server: clients of Redis Streams, unchanged.
//!
//! Any node accepts any command. The state of a connection (MULTI, WATCH, names) is known only to the node that holds it.
//!
//! - [`protocol`] reads requests from a socket and writes replies. [`millstream_streams::redis`] has the commands.
//! - [`errors`] has the replies for failures of the node.
//! - [`connection`] executes the requests of one client through [`crate::service`].
//! - [`local`] executes the commands about the connection, the node, the cluster and the users.
//! - [`server`] has what all connections share.

mod connection;
mod errors;
mod local;
mod protocol;
mod server;

use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use tokio::sync::watch;
use tokio::task::{JoinHandle, JoinSet};

use crate::config::RespOptions;
use crate::service::Service;
use crate::world::{Incoming, World, spawn};
use server::Server;

/// How long a node that was removed from its cluster waits until that no longer counts its subscribers.
const LAST_REPORT_TIME_MAX: Duration = Duration::from_millis(250);

/// The subscribers of a RESP server.
pub(crate) struct Subscribers(Arc<Server>);

impl Subscribers {
    /// Disconnects them, and waits at most 2 s until the cluster no longer counts them. That needs a log entry, so a node must call
    /// this before it stops its replica.
    pub(crate) async fn withdraw(self) {
        self.0.subscriber_reports.withdraw().await;
    }
}

/// Serves clients until `stop` is set. `keepalive` is that of the `incoming` connections.
pub(crate) fn serve(
    service: Service,
    world: World,
    options: RespOptions,
    keepalive: Option<Duration>,
    incoming: Incoming,
    stop: watch::Receiver<bool>,
) -> (JoinHandle<()>, Subscribers) {
    let server = Server::new(service, world, options, keepalive);
    let is_advertised = server.options.advertise.is_some();
    let subscribers = Subscribers(server.clone());
    let listener = spawn(async move {
        tokio::select! {
            biased;
            () = accept(&server, incoming, stop) => {}
            () = server.subscriber_reports.run() => {}
            () = server.discovery.announce_changes(&server.options.sentinel_name), if is_advertised => {}
        }
    });
    (listener, subscribers)
}

/// Accepts connections until `stop` is set, and waits for their end.
async fn accept(server: &Arc<Server>, mut incoming: Incoming, stop: watch::Receiver<bool>) {
    let mut stopping = stop.clone();
    let mut connections = JoinSet::new();
    loop {
        tokio::select! {
            biased;
            // The sender is gone only when the whole node is.
            _ = stopping.wait_for(|stop| *stop) => break,
            accepted = incoming.next() => match accepted {
                Some(Ok(io)) => drop(connections.spawn(connection::serve(server.clone(), io, stop.clone()))),
                Some(Err(error)) => tracing::debug!(%error, "the connection of a Redis client could not be accepted"),
                None => break,
            },
            Some(_) = connections.join_next() => {}
        }
    }
    drop(incoming);
    // Each connection ends by itself after the reply to its current request.
    server.clients.stop();
    while connections.join_next().await.is_some() {}
    // After a failure, the cluster counts the former subscribers until their numbers expire.
    let _ = server.subscriber_reports.flush(LAST_REPORT_TIME_MAX).await;
}
