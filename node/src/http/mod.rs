//! HTTP for orchestrators and Prometheus: `/livez`, `/readyz`, `/writez` and `/metrics`.
//!
//! - [`page`]: the metrics, read from the node for each request.
//! - [`rollout`]: what `/readyz?rollout` also waits for.
//! - [`scrapers`]: who may read the metrics.
//! - [`text`]: their two text formats.
//! - [`traces`]: what the node sends to a collector by itself.

mod page;
mod rollout;
mod scrapers;
mod teams;
mod text;
mod traces;

use std::sync::Arc;

use bytes::Bytes;
use http::header::{ACCEPT, ALLOW, CONTENT_TYPE, WWW_AUTHENTICATE};
use http::{HeaderValue, Method, Request, Response, StatusCode};
use http_body_util::Full;
use millstream_node_transport::http1;
use millstream_node_world::Incoming;
pub(crate) use page::MetricsPage;
use rollout::Rollout;
pub(crate) use scrapers::Scrapers;
use tokio::sync::watch;
use tokio::task::JoinHandle;
pub(crate) use traces::send_traces;

/// Further connections are closed.
const CONNECTIONS_MAX: usize = 100;

/// Serves until `stop` is set.
pub(crate) fn serve(
    metrics: MetricsPage,
    scrapers: Scrapers,
    incoming: Incoming,
    stop: watch::Receiver<bool>,
) -> JoinHandle<()> {
    let rollout = Arc::new(Rollout::default());
    let answer = move |request| {
        let (metrics, scrapers, rollout) = (metrics.clone(), scrapers.clone(), rollout.clone());
        async move { answer(&metrics, &scrapers, &rollout, &request).await }
    };
    http1::serve(answer, CONNECTIONS_MAX, incoming, stop)
}

async fn answer<B>(
    metrics: &MetricsPage,
    scrapers: &Scrapers,
    rollout: &Rollout,
    request: &Request<B>,
) -> Response<Full<Bytes>> {
    if request.method() != Method::GET && request.method() != Method::HEAD {
        let mut response = respond(StatusCode::METHOD_NOT_ALLOWED, "only GET is possible\n");
        response.headers_mut().insert(ALLOW, HeaderValue::from_static("GET, HEAD"));
        return response;
    }
    let node = metrics.admin.service.node();
    match request.uri().path() {
        // An orchestrator restarts a node that is not alive, so this does not depend on other nodes.
        "/livez" if node.is_ready() => respond(StatusCode::OK, "ok\n"),
        "/livez" => respond(StatusCode::SERVICE_UNAVAILABLE, "the node stops\n"),
        "/readyz" => match node.health().check() {
            Ok(()) if request.uri().query() == Some("rollout") => {
                match rollout.check(|| node.health().facts(&node.status())) {
                    Ok(()) => respond(StatusCode::OK, "ok\n"),
                    Err(reason) => respond(StatusCode::SERVICE_UNAVAILABLE, format!("{reason}\n")),
                }
            }
            Ok(()) => respond(StatusCode::OK, "ok\n"),
            Err(reason) => respond(StatusCode::SERVICE_UNAVAILABLE, format!("{reason}\n")),
        },
        // A standby must be ready, or its rollout would never end. But it must get no clients.
        "/writez" => match node.accepts_writes() {
            Ok(()) => respond(StatusCode::OK, "ok\n"),
            Err(reason) => respond(StatusCode::SERVICE_UNAVAILABLE, format!("{reason}\n")),
        },
        "/metrics" => {
            // A page without the names would silence the alerts on groups. A failed scrape is noticed.
            if let Err(refusal) = scrapers.check(request.headers()) {
                let mut response = respond(StatusCode::UNAUTHORIZED, refusal);
                response.headers_mut().insert(WWW_AUTHENTICATE, HeaderValue::from_static("Bearer"));
                return response;
            }
            let accepted = request.headers().get(ACCEPT).and_then(|accepted| accepted.to_str().ok());
            let (content_type, body) = text::encode(metrics.read().await, accepted.unwrap_or_default());
            let mut response = respond(StatusCode::OK, body);
            response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
            response
        }
        _ => respond(StatusCode::NOT_FOUND, "available paths: /livez, /readyz, /writez and /metrics\n"),
    }
}

/// The content of `/metrics`.
pub(crate) async fn metrics_text(metrics: &MetricsPage) -> String {
    text::encode(metrics.read().await, "").1
}

fn respond(status: StatusCode, body: impl Into<Bytes>) -> Response<Full<Bytes>> {
    let mut response = Response::new(Full::new(body.into()));
    *response.status_mut() = status;
    response
}
