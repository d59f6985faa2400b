use serde_json::json;

use super::client::{APPEND, JSON, RANGE, call, send, start};
use crate::api::support::{Node, field};

#[tokio::test]
async fn an_entry_is_the_same_over_http_and_grpc() {
    let node = start().await;
    let fields = json!({ "cents": 250, "order": "7", "raw": { "$base64": "/w==" } });
    let appended = call(&node, APPEND, json!({ "stream": "s", "id": { "explicit": "1-0" }, "fields": fields })).await;
    assert_eq!((&appended["id"], &appended["duplicate"]), (&json!("1-0"), &json!(false)));
    assert_eq!(
        call(&node, RANGE, json!({ "stream": "s" })).await["entries"],
        json!([{ "id": "1-0", "fields": fields }])
    );
    let stored = node.clients.info("s").await.first_entry.unwrap().fields;
    assert_eq!(
        [&stored[0], &stored[1], &stored[3]],
        [&field("cents", "250"), &field("order", "7"), &field("json-fields", r#"["cents"]"#)]
    );
    assert_eq!(stored[2].value, &b"\xff"[..]);

    let generated = [JSON, ("connect-protocol-version", "1")];
    let standard = send(&node, &format!("POST {RANGE}"), &generated, r#"{"stream": "s"}"#).await.json;
    assert_eq!(standard["entries"][0]["fields"][1], json!({ "name": "b3JkZXI=", "value": "Nw==" }));
}

#[tokio::test]
async fn the_header_is_the_request_key() {
    let node = start().await;
    let append = async |value: &str| {
        let body = json!({ "stream": "s", "fields": { "a": value } }).to_string();
        send(&node, &format!("POST {APPEND}"), &[JSON, ("idempotency-key", "k")], body).await
    };
    let (first, repeated, other) = (append("1").await, append("1").await, append("2").await);
    assert_eq!((&repeated.json["id"], &repeated.json["duplicate"]), (&first.json["id"], &json!(true)));
    assert_eq!((other.status, &other.json["reason"]), (409, &json!("IDEMPOTENCY_CONFLICT")));
    assert_eq!(node.clients.ids("s").await.len(), 1);
}

#[tokio::test]
async fn a_full_stream_says_when_to_retry_and_a_deadline_leaves_the_outcome_open() {
    let node = start().await;
    node.clients.append("s", "x").await;
    call(&node, "StreamService/SetCapacity", json!({ "stream": "s", "capacity": { "maxLength": 1 } })).await;
    let full = send(&node, &format!("POST {APPEND}"), &[JSON], r#"{"stream": "s", "fields": {"a": "b"}}"#).await;
    assert_eq!((full.status, full.headers["retry-after"].to_str().unwrap()), (429, "1"));
    assert_eq!((&full.json["code"], &full.json["reason"]), (&json!("resource_exhausted"), &json!("STREAM_FULL")));
    assert_eq!(full.json["details"][0]["type"], "google.rpc.ErrorInfo");

    let read = r#"{"streams": [{"stream": "s", "newEntries": true}], "wait": "60s"}"#;
    let late = send(&node, "POST /millstream.v1.StreamService/Read", &[JSON, ("connect-timeout-ms", "20")], read).await;
    assert_eq!((late.status, late.headers.get("retry-after")), (504, None));
}

#[tokio::test]
async fn a_wrong_request_is_explained_and_changes_nothing() {
    let node = start().await;
    let (before, append, good) = (node.trace(), format!("POST {APPEND}"), r#"{"stream": "s", "fields": {"a": "b"}}"#);
    let form = ("content-type", "application/x-www-form-urlencoded");
    for (line, headers, body, status, part) in [
        (&*append, &[JSON][..], r#"{"stream": "s", "feilds": {}}"#, 400, "feilds: is unknown"),
        (&append, &[JSON], r#"{"stream": "s"}"#, 400, "fields"),
        (&append, &[form], good, 415, "--json"),
        (&append, &[JSON, ("content-encoding", "gzip")], good, 415, "Content-Encoding"),
        (&append, &[JSON, ("idempotency-key", "")], good, 400, "Idempotency-Key"),
        (&format!("GET {APPEND}"), &[], "", 405, "POST"),
        ("POST /millstream.v1.DeliveryService/Consume", &[JSON], "{}", 501, "ReadGroup"),
        ("POST /millstream.admin.v1.ClusterService/GetStatus", &[JSON], "{}", 501, "command line"),
        ("POST /millstream.v1.StreamService/declareQueue", &[JSON], "{}", 404, "DeliveryService/DeclareQueue?"),
        ("POST /streams/s/", &[], "a", 400, "slash"),
        ("PUT /streams/s", &[], "a", 405, "GET, POST"),
    ] {
        let reply = send(&node, line, headers, body).await;
        assert!(reply.status == status && reply.json["message"].as_str().unwrap().contains(part), "{line}: {reply:?}");
    }
    assert_eq!(node.trace(), before);
}

#[tokio::test]
async fn it_is_off_by_default() {
    let node = Node::start(|_| ()).await;
    let reply = send(&node, "POST /streams/s", &[], "a").await;
    assert!(reply.status == 415 && reply.json["message"].as_str().unwrap().contains("--http-api"), "{reply:?}");
    assert_eq!(node.clients.ids("s").await, []);
}
