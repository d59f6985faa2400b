use bytes::Bytes;
use http::{HeaderMap, Request, Response};
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper_util::rt::TokioIo;
use millstream_node::world::{BoxedIo, Net};
use serde_json::Value;

use crate::api::support::{Node, TIMEOUT};

pub(super) const APPEND: &str = "/millstream.v1.StreamService/Append";
pub(super) const RANGE: &str = "/millstream.v1.StreamService/Range";
pub(super) const JSON: (&str, &str) = ("content-type", "application/json");

pub(super) async fn start() -> Node {
    Node::start(|config| config.http_api = true).await
}

pub(super) async fn connect(node: &Node) -> BoxedIo {
    node.network.connect(&node.server.replica().config().advertise).await.unwrap()
}

/// `line` is the method and the path. Each request has a connection of its own.
pub(super) async fn open(
    node: &Node,
    line: &str,
    headers: &[(&str, &str)],
    body: impl Into<Bytes>,
) -> Response<Incoming> {
    let (mut sender, connection) =
        hyper::client::conn::http1::handshake(TokioIo::new(connect(node).await)).await.unwrap();
    tokio::spawn(connection);
    let (method, path) = line.split_once(' ').unwrap();
    let mut request = Request::builder().method(method).uri(path);
    for (name, value) in headers {
        request = request.header(*name, *value);
    }
    if headers.iter().all(|(name, _)| *name != "host") {
        request = request.header("host", "localhost:7420");
    }
    sender.send_request(request.body(Full::new(body.into())).unwrap()).await.unwrap()
}

#[derive(Debug)]
pub(super) struct Reply {
    pub(super) status: u16,
    pub(super) headers: HeaderMap,
    pub(super) json: Value,
}

pub(super) async fn send(node: &Node, line: &str, headers: &[(&str, &str)], body: impl Into<Bytes>) -> Reply {
    let (head, body) = open(node, line, headers, body).await.into_parts();
    let json = serde_json::from_slice(&body.collect().await.unwrap().to_bytes()).unwrap();
    Reply { status: head.status.as_u16(), headers: head.headers, json }
}

/// A call that must succeed. `path` may leave out the package.
pub(super) async fn call(node: &Node, path: &str, request: Value) -> Value {
    let line = format!("POST /millstream.v1.{}", path.trim_start_matches("/millstream.v1."));
    let reply = send(node, &line, &[JSON], request.to_string()).await;
    assert_eq!(reply.status, 200, "{reply:?}");
    reply.json
}

pub(super) struct Feed {
    body: Incoming,
    text: String,
}

impl Feed {
    pub(super) async fn open(node: &Node, path: &str, headers: &[(&str, &str)]) -> Self {
        let response = open(node, &format!("GET {path}"), headers, "").await;
        assert_eq!(
            (response.status().as_u16(), response.headers()["content-type"].to_str().unwrap()),
            (200, "text/event-stream")
        );
        Self { body: response.into_body(), text: String::new() }
    }

    /// The lines of the next event; `None` at the end.
    pub(super) async fn next(&mut self) -> Option<String> {
        while !self.text.contains("\n\n") {
            let frame = tokio::time::timeout(TIMEOUT, self.body.frame()).await.unwrap()?.ok()?;
            self.text.push_str(&String::from_utf8_lossy(frame.data_ref()?));
        }
        let (event, rest) = self.text.split_once("\n\n").map(|(event, rest)| (event.to_owned(), rest.to_owned()))?;
        self.text = rest;
        Some(event)
    }

    /// The ids of the next events with entries.
    pub(super) async fn ids(&mut self, count: usize) -> Vec<String> {
        let mut ids = Vec::new();
        while ids.len() < count {
            let event = self.next().await.unwrap();
            assert!(!event.starts_with("event:"), "{event}");
            if let Some((id, _)) = event.split_once("\ndata: ") {
                ids.push(id.trim_start_matches("id: ").to_owned());
            }
        }
        ids
    }
}
