//! A server for HTTP/1.1.

use std::convert::Infallible;
use std::time::Duration;

use futures::StreamExt;
use http::{Request, Response};
use hyper::body::{Body, Incoming as RequestBody};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use millstream_node_world::{Incoming, spawn};
use tokio::sync::watch;
use tokio::task::{JoinHandle, JoinSet};

/// How long a client may take to send the head of its next request.
const HEAD_TIME_MAX: Duration = Duration::from_secs(10);

/// Answers requests until `stop` is set. Each request has the address of its client as an extension, if that is known.
/// Connections beyond `connections_max` are closed.
pub fn serve<F, B>(
    answer: impl Fn(Request<RequestBody>) -> F + Clone + Send + 'static,
    connections_max: usize,
    mut incoming: Incoming,
    mut stop: watch::Receiver<bool>,
) -> JoinHandle<()>
where
    F: Future<Output = Response<B>> + Send + 'static,
    B: Body<Data: Send, Error: Into<Box<dyn std::error::Error + Send + Sync>>> + Send + 'static,
{
    spawn(async move {
        let mut connections = JoinSet::new();
        loop {
            let io = tokio::select! {
                // The sender is gone only when the whole node is.
                _ = stop.wait_for(|stop| *stop) => return,
                Some(_) = connections.join_next() => continue,
                accepted = incoming.next() => match accepted {
                    Some(Ok(io)) if connections.len() < connections_max => io,
                    Some(_) => continue,
                    None => return,
                },
            };
            let (answer, peer) = (answer.clone(), io.peer());
            let service = service_fn(move |mut request: Request<RequestBody>| {
                if let Some(peer) = peer {
                    request.extensions_mut().insert(peer);
                }
                let response = answer(request);
                async move { Ok::<_, Infallible>(response.await) }
            });
            let mut server = http1::Builder::new();
            server.timer(TokioTimer::new()).header_read_timeout(HEAD_TIME_MAX);
            let connection = server.serve_connection(TokioIo::new(io), service);
            connections.spawn(async move {
                if let Err(error) = connection.await {
                    tracing::debug!(%error, "an HTTP connection failed");
                }
            });
        }
    })
}
