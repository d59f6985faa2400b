use serde_json::json;

use super::client::{RANGE, call, send, start};

#[tokio::test]
async fn the_body_and_the_chosen_headers_are_stored_once() {
    let node = start().await;
    let line = "POST /streams/hooks%2F%C3%A9?headers=X-Signature,x-missing,x-list&idempotency-header=X-Delivery";
    let headers =
        |id| [("x-delivery", id), ("x-signature", "abc"), ("x-list", "1"), ("x-list", "2"), ("x-other", "no")];
    let first = send(&node, line, &headers("7"), &b"\xef\xbb\xbf{ }\r\n\xff"[..]).await.json;
    assert_eq!(send(&node, line, &headers("7"), "another").await.json, json!({ "id": first["id"], "duplicate": true }));
    assert_eq!(send(&node, line, &headers("8"), "").await.json["duplicate"], false);
    let entries = call(&node, RANGE, json!({ "stream": "hooks/é" })).await["entries"].take();
    let fields = json!({ "body": { "$base64": "77u/eyB9DQr/" }, "x-signature": "abc", "x-list": "1, 2" });
    assert_eq!(entries[0], json!({ "id": first["id"], "fields": fields }));
    assert_eq!((entries[1]["fields"]["body"].as_str(), entries.as_array().unwrap().len()), (Some(""), 2));
}

#[tokio::test]
async fn the_usual_header_needs_no_parameter() {
    let node = start().await;
    for headers in [&[("idempotency-key", "1")][..], &[("idempotency-key", "1")], &[], &[]] {
        assert_eq!(send(&node, "POST /streams/s", headers, "a").await.status, 200);
    }
    assert_eq!(node.clients.ids("s").await.len(), 3);
    let of_other_sender = send(&node, "POST /streams/s?idempotency-header=x-id", &[("x-id", "1")], "b").await;
    assert_eq!(of_other_sender.json["duplicate"], false);
}

#[tokio::test]
async fn a_url_that_would_lose_its_protection_or_store_a_password_is_refused() {
    let node = start().await;
    let before = node.trace();
    for (query, part) in [
        ("idempotency-header=x-delivery", "no value for the header x-delivery"),
        ("idempotency_header=x-id", "but not idempotency_header"),
        ("headers=Authorization", "password"),
        ("headers=body", "reserved"),
        ("headers=a&headers=b", "twice"),
    ] {
        let reply = send(&node, &format!("POST /streams/s?{query}"), &[("x-id", "1")], "a").await;
        assert!(reply.status == 400 && reply.json["message"].as_str().unwrap().contains(part), "{reply:?}");
    }
    assert_eq!(node.trace(), before);
}
