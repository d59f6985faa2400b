//! HTTP for orchestrators and Prometheus: `/livez`, `/readyz` and `/metrics`.
//!
//! - [`page`]: the metrics, read from the node for each request.
//! - [`text`]: their two text formats.
//! - [`traces`]: what the node sends to a collector by itself.

mod page;
mod text;
mod traces;

use std::convert::Infallible;
use std::time::Duration;

use bytes::Bytes;
use futures::StreamExt;
use http::header::{ACCEPT, ALLOW, CONTENT_TYPE};
use http::{HeaderValue, Method, Request, Response, StatusCode};
use http_body_util::Full;
use hyper::body::Incoming as Body;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::sync::watch;
use tokio::task::{JoinHandle, JoinSet};

pub(crate) use traces::send_traces;

use crate::service::Service;
use crate::world::{BoxedIo, Incoming, spawn};

/// Further connections are closed.
const CONNECTIONS_MAX: usize = 100;
/// How long a client may take to send its request.
const REQUEST_TIME_MAX: Duration = Duration::from_secs(10);

/// Serves until `stop` is set.
pub(crate) fn serve(service: Service, mut incoming: Incoming, mut stop: watch::Receiver<bool>) -> JoinHandle<()> {
    spawn(async move {
        let mut connections = JoinSet::new();
        loop {
            tokio::select! {
                // The sender is gone only when the whole node is.
                _ = stop.wait_for(|stop| *stop) => return,
                Some(_) = connections.join_next() => {}
                accepted = incoming.next() => match accepted {
                    Some(Ok(io)) if connections.len() < CONNECTIONS_MAX => drop(connections.spawn(connection(service.clone(), io))),
                    Some(_) => {}
                    None => return,
                },
            }
        }
    })
}

async fn connection(service: Service, io: BoxedIo) {
    let answer = service_fn(move |request: Request<Body>| {
        let service = service.clone();
        async move { Ok::<_, Infallible>(answer(&service, &request).await) }
    });
    let mut server = http1::Builder::new();
    server.timer(TokioTimer::new()).header_read_timeout(REQUEST_TIME_MAX);
    if let Err(error) = server.serve_connection(TokioIo::new(io), answer).await {
        tracing::debug!(%error, "an HTTP connection failed");
    }
}

async fn answer<B>(service: &Service, request: &Request<B>) -> Response<Full<Bytes>> {
    if request.method() != Method::GET && request.method() != Method::HEAD {
        let mut response = respond(StatusCode::METHOD_NOT_ALLOWED, "only GET is possible\n");
        response.headers_mut().insert(ALLOW, HeaderValue::from_static("GET, HEAD"));
        return response;
    }
    let replica = &service.replica;
    match request.uri().path() {
        // An orchestrator restarts a node that is not alive, so this does not depend on other nodes.
        "/livez" if replica.is_ready() => respond(StatusCode::OK, "ok\n"),
        "/livez" => respond(StatusCode::SERVICE_UNAVAILABLE, "the node stops\n"),
        "/readyz" => match replica.health() {
            Ok(()) => respond(StatusCode::OK, "ok\n"),
            Err(reason) => respond(StatusCode::SERVICE_UNAVAILABLE, format!("{reason}\n")),
        },
        "/metrics" => {
            let accepted = request.headers().get(ACCEPT).and_then(|accepted| accepted.to_str().ok());
            let (content_type, body) = text::encode(page::read(service).await, accepted.unwrap_or_default());
            let mut response = respond(StatusCode::OK, body);
            response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
            response
        }
        _ => respond(StatusCode::NOT_FOUND, "available paths: /livez, /readyz and /metrics\n"),
    }
}

fn respond(status: StatusCode, body: impl Into<Bytes>) -> Response<Full<Bytes>> {
    let mut response = Response::new(Full::new(body.into()));
    *response.status_mut() = status;
    response
}
