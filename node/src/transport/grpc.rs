//! Serves the HTTP/2 connections of a port for gRPC.
//!
//! This uses hyper instead of `tonic::transport::Server`, whose router and layers cost each call several allocations, copies of
//! the request and a timer.

use std::convert::Infallible;
use std::pin::pin;
use std::sync::Arc;

use futures::StreamExt;
use futures::future::BoxFuture;
use http::{Request, Response};
use hyper::server::conn::http2::Builder;
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use millstream_proto::Yielding;
use tokio::sync::watch;
use tokio::task::{JoinHandle, JoinSet};
use tonic::body::Body;

use crate::world::{BoxedIo, Connection, Incoming, spawn};

/// The response to a call. It is dropped if the client cancels the call.
pub type ResponseFuture = BoxFuture<'static, Result<Response<Body>, Infallible>>;

/// Answers the calls of a port.
pub type Handler = Arc<dyn Fn(Request<Body>, &Connection) -> ResponseFuture + Send + Sync>;

/// The handler for a server that tonic has generated.
pub fn handler<S>(server: S) -> Handler
where
    S: tower::Service<Request<Body>, Future = ResponseFuture> + Clone + Send + Sync + 'static,
{
    // Generated servers are always ready.
    Arc::new(move |request, _| server.clone().call(request))
}

/// Serves until `stop` is set and the calls in progress have ended. Aborting the task closes all connections.
pub fn serve(
    mut builder: Builder<TokioExecutor>,
    handler: Handler,
    mut incoming: Incoming,
    stop: watch::Receiver<bool>,
) -> JoinHandle<()> {
    // As in tonic, no limit on reset streams: a client that cancels many calls must keep its connection.
    builder.timer(TokioTimer::new()).auto_date_header(false).max_local_error_reset_streams(None);
    spawn(async move {
        let mut connections = JoinSet::new();
        loop {
            tokio::select! {
                biased;
                () = stopped(stop.clone()) => break,
                Some(_) = connections.join_next() => {}
                accepted = incoming.next() => match accepted {
                    Some(Ok(io)) => drop(connections.spawn(connection(builder.clone(), handler.clone(), io, stop.clone()))),
                    Some(Err(error)) => tracing::debug!(%error, "a connection could not be accepted"),
                    None => break,
                },
            }
        }
        drop(incoming);
        while connections.join_next().await.is_some() {}
    })
}

async fn connection(builder: Builder<TokioExecutor>, handler: Handler, io: BoxedIo, stop: watch::Receiver<bool>) {
    let connection = Connection { peer: io.peer(), ..Connection::default() };
    let service = service_fn(move |request: Request<_>| handler(request.map(Body::new), &connection));
    let mut serving = pin!(builder.serve_connection(TokioIo::new(io), service));
    let served = tokio::select! {
        biased;
        () = stopped(stop) => {
            serving.as_mut().graceful_shutdown();
            serving.await
        }
        served = Yielding::new(&mut serving) => served,
    };
    if let Err(error) = served {
        tracing::debug!(%error, "a gRPC connection failed");
    }
}

async fn stopped(mut stop: watch::Receiver<bool>) {
    // An error means that the whole node was dropped.
    let _ = stop.wait_for(|stop| *stop).await;
}
