//! Sends traces to a collector, in the JSON format of OTLP over HTTP.
//!
//! Each node sends what it did with a log entry. The ids follow from the cluster and the entry's index, so the
//! collector joins the spans of all nodes to one trace, although the log contains no ids of traces.

use std::io;
use std::time::Duration;

use bytes::Bytes;
use http::{Request, StatusCode, header};
use http_body_util::Full;
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use millstream_node_metrics::{TracedEntry, Traces};
use millstream_node_service::Service;
use millstream_node_world::{World, spawn};
use ring::digest;
use serde_json::{Value, json};
use tokio::sync::watch;
use tokio::task::JoinHandle;

const INTERVAL: Duration = Duration::from_secs(1);
const TIMEOUT: Duration = Duration::from_secs(10);
/// The kinds of spans in OTLP.
const INTERNAL: u8 = 1;
const SERVER: u8 = 2;

/// Sends the traces of this node to `collector`, a `host:port`, until `stop` is set.
pub(crate) fn send_traces(
    service: Service,
    world: World,
    collector: String,
    mut stop: watch::Receiver<bool>,
) -> JoinHandle<()> {
    spawn(async move {
        let mut last_call = Duration::ZERO;
        loop {
            tokio::select! {
                // The sender is gone only when the whole node is.
                _ = stop.wait_for(|stop| *stop) => return,
                () = tokio::time::sleep(INTERVAL) => {}
            }
            let Some(traces) = service.metrics.as_ref().and_then(|metrics| metrics.traces.as_ref()) else { return };
            let now = world.clock.monotonic();
            let body =
                body(&service, traces, last_call, Duration::from_millis(world.clock.wall_ms()).saturating_sub(now));
            last_call = now;
            let Some(body) = body else { continue };
            let sent = tokio::time::timeout(TIMEOUT, post(&world, &collector, body.to_string())).await;
            if let Err(error) = sent.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into())) {
                tracing::warn!(collector, %error, "the collector does not accept traces");
            }
        }
    })
}

async fn post(world: &World, collector: &str, body: String) -> io::Result<()> {
    let io = world.net.connect(collector).await?;
    let (mut sender, connection) = http1::handshake(TokioIo::new(io)).await.map_err(io::Error::other)?;
    let request = Request::post("/v1/traces")
        .header(header::HOST, collector)
        .header(header::CONTENT_TYPE, "application/json")
        .body(Full::new(Bytes::from(body)))
        .map_err(io::Error::other)?;
    // Ends with the sender. The sender returns its errors.
    drop(spawn(connection));
    match sender.send_request(request).await.map_err(io::Error::other)?.status() {
        StatusCode::OK => Ok(()),
        status => Err(io::Error::other(format!("it answers {status}"))),
    }
}

/// The message with the complete traces, if there are any. `epoch`: the Unix time at which the node's monotonic clock was 0.
fn body(service: &Service, traces: &Traces, last_call: Duration, epoch: Duration) -> Option<Value> {
    let position = service.node().position();
    let entries = traces.take(last_call);
    let spans: Vec<_> = entries
        .iter()
        .flat_map(|(index, entry)| spans(&position.cluster_id, position.node_id, *index, entry, epoch))
        .collect();
    let attribute = |key: &str, value: String| json!({ "key": key, "value": { "stringValue": value } });
    let resource = json!({ "attributes": [
        attribute("service.name", "millstream".to_owned()),
        attribute("service.version", env!("CARGO_PKG_VERSION").to_owned()),
        attribute("service.instance.id", position.node_id.to_string()),
    ] });
    let scope = json!({ "name": "millstream-node" });
    (!spans.is_empty()).then(
        || json!({ "resourceSpans": [{ "resource": resource, "scopeSpans": [{ "scope": scope, "spans": spans }] }] }),
    )
}

fn spans(cluster_id: &str, node_id: u64, index: u64, entry: &TracedEntry, epoch: Duration) -> Vec<Value> {
    let trace = hex(format!("{cluster_id}/{index}"));
    let (trace_id, root) = (&trace[..32], &trace[32..48]);
    let span = |kind: u8, name: &str, start: Duration, end: Duration| {
        let is_root = kind == SERVER;
        let id = hex(format!("{trace_id}/{node_id}/{name}"));
        json!({
            "traceId": trace_id,
            "spanId": if is_root { root } else { &id[..16] },
            "parentSpanId": if is_root { "" } else { root },
            "name": name,
            "kind": kind,
            "startTimeUnixNano": (epoch + start).as_nanos().to_string(),
            "endTimeUnixNano": (epoch + end).as_nanos().to_string(),
            "attributes": [{ "key": "millstream.log_index", "value": { "intValue": index.to_string() } }],
        })
    };
    let TracedEntry { appended, synced, committed, applied, call } = entry.clone();
    let applying = committed.zip(applied).map(|(start, end)| span(INTERNAL, "apply", start.min(end), end));
    [
        call.map(|(name, start, end)| span(SERVER, name, start, end)),
        synced.map(|end| span(INTERNAL, "sync", appended, end)),
        committed.map(|end| span(INTERNAL, "commit", appended, end)),
        applying,
    ]
    .into_iter()
    .flatten()
    .collect()
}

fn hex(text: String) -> String {
    let digest = digest::digest(&digest::SHA256, text.as_bytes());
    digest.as_ref().iter().map(|byte| format!("{byte:02x}")).collect()
}
