use base64::Engine;
use millstream_proto::admin::v1 as admin;
use millstream_proto::admin::v1::user_service_client::UserServiceClient;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::client::{APPEND, Feed, JSON, connect, send, start};
use crate::api::support::Node;

const ENTRY: &str = r#"{"stream": "s", "fields": {"a": "b"}}"#;

async fn set_user(node: &Node, name: &str, rules: &str) {
    let rules = rules.split(' ').map(str::to_owned).collect();
    let mut request = tonic::Request::new(admin::SetUserRequest { name: name.into(), rules });
    if name != "admin" {
        request.metadata_mut().insert("authorization", login("admin").parse().unwrap());
    }
    UserServiceClient::new(node.clients.channel.clone()).set_user(request).await.unwrap();
}

fn login(user: &str) -> String {
    format!("Basic {}", base64::engine::general_purpose::STANDARD.encode(format!("{user}:secret")))
}

async fn start_with_users() -> Node {
    let node = start().await;
    set_user(&node, "admin", "on >secret ~* +@all").await;
    set_user(&node, "reader", "on >secret ~s +xread").await;
    set_user(&node, "default", "off").await;
    node
}

/// Sends only the head of a request, and returns the beginning of the response.
async fn announce(node: &Node, path: &str, bytes: usize) -> String {
    let mut io = connect(node).await;
    let head = format!(
        "POST {path} HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: {bytes}\r\n\r\n"
    );
    io.write_all(head.as_bytes()).await.unwrap();
    let mut response = vec![0; 4_096];
    let count = io.read(&mut response).await.unwrap();
    String::from_utf8_lossy(&response[..count]).into_owned()
}

#[tokio::test]
async fn a_page_of_another_origin_can_neither_write_nor_read() {
    let node = start().await;
    let before = node.trace();
    for line in [&*format!("POST {APPEND}"), "POST /streams/s", "GET /streams/s", "OPTIONS /streams/s"] {
        for (header, status) in [
            (("origin", "https://other.example"), 403),
            (("origin", "http://localhost:3000"), 403),
            (("origin", "null"), 403),
            (("sec-fetch-site", "same-site"), 403),
            (("host", "rebound.example:7420"), 421),
        ] {
            let reply = send(&node, line, &[JSON, header, ("authorization", &login("default"))], ENTRY).await;
            assert_eq!(
                (reply.status, reply.headers.get("access-control-allow-origin")),
                (status, None),
                "{line} {header:?}"
            );
        }
    }
    assert_eq!(node.trace(), before);
    let own = [("origin", "https://localhost:7420"), ("sec-fetch-site", "same-origin")];
    assert_eq!(send(&node, "POST /streams/s", &own, "a").await.status, 200);
}

#[tokio::test]
async fn every_route_needs_a_login_and_a_permission() {
    let node = start_with_users().await;
    let (admin, reader) = (login("admin"), login("reader"));
    for line in [&*format!("POST {APPEND}"), "POST /streams/s", "GET /streams/t"] {
        let stranger = send(&node, line, &[JSON], ENTRY).await;
        assert!(stranger.status == 401 && stranger.headers.contains_key("www-authenticate"), "{stranger:?}");
        assert_eq!(send(&node, line, &[JSON, ("authorization", &reader)], ENTRY).await.status, 403, "{line}");
    }
    let behind_proxy = [("authorization", &*admin), ("host", "hooks.example")];
    assert_eq!(send(&node, "POST /streams/s", &behind_proxy, "a").await.status, 200);
    set_user(&node, "open", "on nopass ~* +@all").await;
    assert_eq!(send(&node, "POST /streams/s", &behind_proxy, "a").await.status, 421);
    assert!(announce(&node, APPEND, 1_000).await.starts_with("HTTP/1.1 401"), "it does not wait for the body");
}

#[tokio::test]
async fn a_sender_of_webhooks_can_do_nothing_else() {
    let node = start_with_users().await;
    set_user(&node, "sender", "on >secret %W~s +xadd|webhook").await;
    let sender = login("sender");
    let headers = [JSON, ("authorization", &*sender)];
    assert_eq!(send(&node, "POST /streams/s", &headers, "a").await.status, 200);
    assert_eq!(send(&node, "POST /streams/t", &headers, "a").await.status, 403);
    let with_trim = r#"{"stream": "s", "fields": {"a": "b"}, "trim": {"maxLength": 0}}"#;
    for request in [ENTRY, with_trim] {
        assert_eq!(send(&node, &format!("POST {APPEND}"), &headers, request).await.status, 403, "{request}");
    }
    set_user(&node, "sender", "-xadd").await;
    assert_eq!(send(&node, "POST /streams/s", &headers, "a").await.status, 403);

    set_user(&node, "sender", "+xadd").await;
    assert_eq!(send(&node, "POST /streams/s", &headers, "a").await.status, 200);
    assert_eq!(send(&node, &format!("POST {APPEND}"), &headers, with_trim).await.json["trimmed"], "3");
}

#[tokio::test]
async fn a_feed_ends_with_its_permission() {
    let node = start_with_users().await;
    let mut feed = Feed::open(&node, "/streams/s", &[("authorization", &login("reader"))]).await;
    feed.next().await;
    node.waiting(1).await;
    set_user(&node, "reader", "-xread").await;
    send(&node, "POST /streams/s", &[("authorization", &login("admin"))], "private").await;
    let last = feed.next().await.unwrap();
    assert!(last.starts_with("event: problem\n") && last.contains("PERMISSION_DENIED"), "{last}");
    assert_eq!(feed.next().await, None);
}

#[tokio::test]
async fn a_body_that_is_too_large_is_refused_before_it_arrives() {
    let node = start().await;
    for (path, limit) in [(APPEND, 4 << 20), ("/streams/s", 1 << 20)] {
        let response = announce(&node, path, limit + 1).await;
        assert!(
            response.starts_with("HTTP/1.1 413") && response.contains(&format!("limit of {limit} bytes")),
            "{response}"
        );
    }
}

#[tokio::test]
async fn a_client_that_sends_everything_first_sees_the_refusal() {
    let node = start().await;
    let mut io = connect(&node).await;
    let head = format!("POST /streams/s HTTP/1.1\r\nHost: localhost\r\nContent-Length: {}\r\n\r\n", 9 << 20);
    io.write_all(&[head.into_bytes(), vec![0; 9 << 20]].concat()).await.unwrap();
    let mut start = [0; 12];
    io.read_exact(&mut start).await.unwrap();
    assert_eq!(&start, b"HTTP/1.1 413");
}

#[tokio::test]
async fn a_redis_command_still_gets_http2() {
    let node = start().await;
    let mut io = connect(&node).await;
    io.write_all(b"*1\r\n$4\r\nPING\r\n").await.unwrap();
    assert_eq!(io.read_u8().await.unwrap(), 0, "the beginning of a SETTINGS frame");
}
