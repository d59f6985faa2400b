//! The RESP server: clients of Redis Streams, unchanged.
//!
//! [`request`] parses a request, [`dispatch`] finds its command in the [`table`], whose row has the parser of the arguments and
//! the encoder of the reply. The result is a [`call`], which a [`connection`] executes through [`crate::service`]. Any node
//! accepts any command. The state of a connection (MULTI, WATCH, names) is known only to the node that holds it.
//!
//! - [`streams`], [`keys`]: the commands on streams, and on keys, all of which are streams.
//! - [`transactions`]: MULTI and WATCH, which become one entry of the log.
//! - [`waiting`]: XREAD and XREADGROUP, which may wait.
//! - [`deadline`]: how long the requests of a pipeline wait for the cluster.
//! - [`parts`]: requests that need several commands of the state machine.
//! - [`local`], [`commands`], [`syntax`], [`info`], [`settings`]: commands about the connection and the node.
//! - [`stream_settings`]: the parameters of CONFIG SET that become part of commands.
//! - [`clients`], [`client_commands`]: the connected clients, and CLIENT.
//! - [`acl`]: users and their permissions.
//!
//! There are no types other than streams, no scripts and no subscriptions.

mod acl;
mod arguments;
mod call;
mod client_commands;
mod clients;
mod commands;
mod connection;
mod deadline;
mod dispatch;
mod encode;
mod info;
mod keys;
mod local;
mod pages;
mod parts;
mod reply;
mod request;
mod server;
mod settings;
mod slow_log;
mod stream_settings;
mod streams;
mod syntax;
mod table;
mod transactions;
mod waiting;
mod wire;

use std::time::Duration;

use futures::StreamExt;
use tokio::sync::watch;
use tokio::task::{JoinHandle, JoinSet};

use crate::config::RespOptions;
use crate::service::Service;
use crate::world::{Incoming, World, spawn};
use server::Server;

/// Serves clients until `stop` is set. `keepalive` is that of the `incoming` connections.
pub(crate) fn serve(
    service: Service,
    world: World,
    options: RespOptions,
    keepalive: Option<Duration>,
    mut incoming: Incoming,
    stop: watch::Receiver<bool>,
) -> JoinHandle<()> {
    let server = Server::new(service, world, options, keepalive);
    spawn(async move {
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
    })
}
