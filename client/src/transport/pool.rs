//! One HTTP/2 connection for each address. It is opened when needed and replaced after a failure.
//!
//! This uses h2 instead of `tonic::transport::Channel`, which does not report whether a failed request had been sent. Only
//! requests that were not sent can be retried without a request identity. It also avoids the queues and tasks that the channel
//! and hyper need for each call. Load balancing and reconnection in the background are not supported.

use std::collections::{BTreeMap, BTreeSet};
use std::pin::pin;
use std::sync::{Arc, MutexGuard};
use std::time::Duration;

use futures_util::future::{BoxFuture, Either, FutureExt, Shared, select};
use http::uri::Scheme;
use millstream_proto::Yielding;

use super::connection::Connection;
use super::endpoints::Address;
use super::keep_alive::{Ask, KeepAlive, NODE};
use super::{grpc, port};
use crate::Connector;
use crate::lock::Mutex;

/// With HTTP/2's default of 64 KiB, a page of entries would need additional round trips.
const STREAM_WINDOW_BYTES: u32 = 4 << 20;
const CONNECTION_WINDOW_BYTES: u32 = 8 << 20;
/// Of the headers or trailers of a response.
const HEADER_BYTES_MAX: u32 = 16 << 10;
/// Concurrent calls until the server has named its limit. HTTP/2 recommends that no limit is lower.
const FIRST_STREAMS_MAX: usize = 100;
/// The handshakes of a second connection share the slow link with the first one.
const SECOND_CONNECTION_TIMEOUT: Duration = Duration::from_secs(3);

/// A connection, or why there is none.
type Connected = Result<Arc<Connection>, String>;
type Connecting = Shared<BoxFuture<'static, Connected>>;

pub(crate) struct Pool {
    connector: Arc<dyn Connector>,
    timeout: Duration,
    // A std mutex: it is never held across an await.
    slots: Mutex<Slots>,
}

#[derive(Default)]
struct Slots {
    by_address: BTreeMap<Address, (u64, Connecting)>,
    last_number: u64,
    /// The addresses whose last connection was ended before any response. They may be ports of another protocol.
    doubtful: BTreeSet<Address>,
}

impl Pool {
    /// `timeout` limits the time to connect.
    pub(crate) fn new(connector: Arc<dyn Connector>, timeout: Duration) -> Self {
        Self { connector, timeout, slots: Mutex::default() }
    }

    /// Returns the connection to `address`. Concurrent callers share an attempt to connect and its failure.
    pub(crate) async fn get(&self, address: &Address) -> Connected {
        loop {
            let (number, connecting) = self.slot(address);
            let connected = connecting.await;
            let closed = connected.as_ref().is_ok_and(|connection| connection.is_closed());
            if closed || connected.is_err() {
                self.discard(address, number);
            }
            if !closed {
                return connected;
            }
        }
    }

    fn slot(&self, address: &Address) -> (u64, Connecting) {
        let mut slots = self.slots();
        if let Some(slot) = slots.by_address.get(address) {
            return slot.clone();
        }
        slots.last_number += 1;
        let number = slots.last_number;
        let ask = ask(self.connector.clone(), address.clone());
        let (connector, timeout, target) = (self.connector.clone(), self.timeout, address.clone());
        let is_doubtful = slots.doubtful.contains(address);
        let connecting = async move {
            if is_doubtful
                && let Ok(Some(problem)) = tokio::time::timeout(timeout, port::mismatch(&*connector, &target)).await
            {
                return Err(format!("cannot connect to {target}: {problem}"));
            }
            connect(connector, target, number, timeout, Some(ask)).await
        };
        let connecting = connecting.boxed().shared();
        slots.by_address.insert(address.clone(), (number, connecting.clone()));
        (number, connecting)
    }

    /// The next call opens a new connection, unless that has already happened. Calls on the old one continue.
    pub(crate) fn discard(&self, address: &Address, number: u64) {
        let mut slots = self.slots();
        if slots.by_address.get(address).is_some_and(|(current, _)| *current == number)
            && let Some((_, connecting)) = slots.by_address.remove(address)
            && let Some(Ok(connection)) = connecting.peek()
        {
            match connection.keep_alive.was_turned_away() {
                true => slots.doubtful.insert(address.clone()),
                false => slots.doubtful.remove(address),
            };
        }
    }

    fn slots(&self) -> MutexGuard<'_, Slots> {
        self.slots.lock()
    }
}

/// Makes each health check on a new connection, which it needs only while a large request waits for a slow link.
fn ask(connector: Arc<dyn Connector>, address: Address) -> Ask {
    Box::new(move || {
        let connecting = connect(connector.clone(), address.clone(), 0, SECOND_CONNECTION_TIMEOUT, None);
        Box::pin(async move {
            let sent = grpc::check_health(&*connecting.await.ok()?).ok()?;
            sent.unary().await.ok()?.0.remove(NODE)
        })
    })
}

async fn connect(
    connector: Arc<dyn Connector>,
    address: Address,
    number: u64,
    timeout: Duration,
    ask: Option<Ask>,
) -> Connected {
    let authority = address.parse().map_err(|error| format!("{address} is not an address: {error}"))?;
    let connecting = async {
        let io = connector.connect(&address).await.map_err(|error| error.to_string())?;
        h2::client::Builder::new()
            .initial_window_size(STREAM_WINDOW_BYTES)
            .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
            .initial_max_send_streams(FIRST_STREAMS_MAX)
            .max_header_list_size(HEADER_BYTES_MAX)
            .enable_push(false)
            .handshake(io)
            .await
            .map_err(|error| error.to_string())
    };
    let made = tokio::time::timeout(timeout, connecting).await;
    let made = made.unwrap_or_else(|_| Err(format!("no answer within {timeout:?}")));
    let (send, mut connection) = made.map_err(|problem| format!("cannot connect to {address}: {problem}"))?;
    let pings = connection.ping_pong().ok_or("a new connection cannot send pings")?;
    let keep_alive = KeepAlive::new();
    let pinging = keep_alive.clone();
    tokio::spawn(async move {
        if let Either::Left((Err(error), _)) = select(Yielding::new(connection), pin!(pinging.run(pings, ask))).await {
            tracing::debug!(%error, "connection ended");
        }
    });
    let scheme = if connector.is_encrypted() { Scheme::HTTPS } else { Scheme::HTTP };
    Ok(Arc::new(Connection { send, keep_alive, number, scheme, authority }))
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "in a test a panic is a failure")]
mod tests {
    use tokio::sync::mpsc;

    use super::*;

    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn a_connection_runs_after_the_calls_that_are_ready() {
        let (sender, mut requests) = mpsc::unbounded_channel();
        let connection = async move {
            for _ in 0..10 {
                let sender = sender.clone();
                tokio::spawn(async move { sender.send(()) });
            }
            requests.recv_many(&mut Vec::new(), usize::MAX).await
        };
        assert_eq!(tokio::spawn(Yielding::new(Box::pin(connection))).await.unwrap(), 10);
    }
}
