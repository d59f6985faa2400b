use serde_json::json;

use super::client::{APPEND, Feed, call, send, start};
use crate::api::support::Node;

/// The field `k` is the number modulo 3.
async fn append(node: &Node, numbers: impl IntoIterator<Item = u64>) {
    let append =
        |n: u64| json!({ "append": { "stream": "s", "id": { "ms": n }, "fields": { "k": (n % 3).to_string() } } });
    call(node, "BatchService/Batch", json!({ "operations": numbers.into_iter().map(append).collect::<Vec<_>>() }))
        .await;
}

async fn trim_before(node: &Node, id: &str) {
    call(node, "StreamService/Trim", json!({ "stream": "s", "policy": { "minId": id } })).await;
}

fn ids(numbers: impl IntoIterator<Item = u64>) -> Vec<String> {
    numbers.into_iter().map(|n| format!("{n}-0")).collect()
}

#[tokio::test]
async fn a_feed_begins_now_and_resumes_without_a_gap() {
    let node = start().await;
    append(&node, 1..=2).await;
    let mut feed = Feed::open(&node, "/streams/s", &[]).await;
    assert_eq!(feed.next().await.unwrap(), "retry: 1000\nid: 2-0");
    call(&node, APPEND, json!({ "stream": "s", "id": { "ms": 3 }, "fields": { "text": "a\n\ndata: b" } })).await;
    assert_eq!(
        feed.next().await.unwrap(),
        concat!("id: 3-0\n", r#"data: {"id":"3-0","fields":{"text":"a\n\ndata: b"}}"#)
    );
    append(&node, 4..=2_500).await;
    let mut resumed = Feed::open(&node, "/streams/s?after=0-0", &[("last-event-id", "3-0")]).await;
    assert_eq!(resumed.ids(2_497).await, ids(4..=2_500));
}

#[tokio::test]
async fn a_feed_waits_for_a_missing_stream() {
    let node = start().await;
    let mut feed = Feed::open(&node, "/streams/s", &[]).await;
    append(&node, [1]).await;
    assert_eq!(feed.ids(1).await, ids([1]));
}

#[tokio::test]
async fn a_trim_is_reported_once_unless_the_feed_begins_with_the_first_entry() {
    let node = start().await;
    append(&node, 1..=5).await;
    trim_before(&node, "4-0").await;
    assert_eq!(Feed::open(&node, "/streams/s?after=0-0", &[]).await.ids(2).await, ids(4..=5));
    let mut behind = Feed::open(&node, "/streams/s", &[("last-event-id", "0-0")]).await;
    behind.next().await;
    assert_eq!(behind.next().await.unwrap(), "event: trimmed\ndata: {\"trimmedId\":\"3-0\"}");
    assert_eq!(behind.ids(2).await, ids(4..=5));

    trim_before(&node, "9-0").await;
    let mut empty = Feed::open(&node, "/streams/s?after=1-0", &[]).await;
    empty.next().await;
    assert_eq!(empty.next().await.unwrap(), "event: trimmed\ndata: {\"trimmedId\":\"5-0\"}");
    append(&node, [6]).await;
    assert_eq!(empty.ids(1).await, ids([6]));
}

#[tokio::test]
async fn a_feed_of_one_key_has_its_history_and_its_new_entries() {
    let node = start().await;
    append(&node, 1..=1_000).await;
    let refused = send(&node, "GET /streams/s?key=1", &[], "").await;
    assert!(refused.status == 400 && refused.json["message"].as_str().unwrap().contains("key field"), "{refused:?}");
    call(&node, "StreamService/SetKeyField", json!({ "stream": "s", "keyField": "k" })).await;
    while send(&node, "POST /millstream.v1.StreamService/History", &[super::client::JSON], r#"{"stream":"s"}"#)
        .await
        .status
        != 200
    {
        tokio::task::yield_now().await;
    }
    let mut feed = Feed::open(&node, "/streams/s?key=1&after=0-0", &[]).await;
    assert_eq!(feed.ids(334).await, ids((1..=1_000).step_by(3)));
    for n in 1_001..=1_006 {
        append(&node, [n]).await;
    }
    assert_eq!(feed.ids(2).await, ids([1_003, 1_006]));

    trim_before(&node, "1004-0").await;
    let mut behind = Feed::open(&node, "/streams/s?key=1&after=1000-0", &[]).await;
    behind.next().await;
    assert_eq!(behind.next().await.unwrap(), "event: trimmed\ndata: {\"trimmedId\":\"1003-0\"}");
    assert_eq!(behind.ids(1).await, ids([1_006]));
}
