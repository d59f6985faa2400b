//! Chooses the connections that end while the node has an [`Obstacle`].
//!
//! Unlike a gRPC client, a Redis client notices the end of its connection. So a held node keeps the connections of those who
//! have come to read.

use std::time::Duration;

use millstream_node_service::{CONNECTION_AGE_MIN, HoldKind, Obstacle};

use super::Server;
use super::clients::Client;

/// Time between two passes over the connections, while there is an obstacle.
const INTERVAL: Duration = Duration::from_millis(250);

/// Dismisses clients, and never returns.
pub(crate) async fn run(server: &Server) {
    loop {
        let obstacle = server.service.node().obstacle();
        for client in server.clients.all() {
            let must_leave = obstacle.is_some_and(|obstacle| must_leave(&client, obstacle));
            if must_leave && obstacle == Some(Obstacle::Unavailable) {
                server.outage.note_disconnection();
            }
            // A client whose request outlasts the obstacle may stay.
            client.set_dismissed(must_leave);
        }
        match obstacle {
            Some(_) => tokio::time::sleep(INTERVAL).await,
            None => _ = server.service.node().obstructed().await,
        }
    }
}

fn must_leave(client: &Client, obstacle: Obstacle) -> bool {
    CONNECTION_AGE_MIN <= client.connection.since.elapsed()
        && match obstacle {
            Obstacle::Unavailable => true,
            Obstacle::Held { kind } => {
                // No message will ever be published at a site that has switched.
                let is_final = kind == HoldKind::Switched;
                client.with_info(|info| {
                    info.first_hold != Some(kind) || info.was_refused || is_final && info.is_subscriber()
                })
            }
        }
}
