//! A producer for a list and a sorted set, and consumers that block on them.

use super::client::{Client, transaction};
use crate::clients::resp::Request;
use crate::history::values::{Queue, ValueAction};

/// Digits of an element. With its leading zeros, a burst fills several pages.
const ELEMENT_BYTES: usize = 120;
const BURST_ELEMENTS: usize = 24;

pub(super) async fn push(mut client: Client) {
    while client.pause().await {
        let count = if client.rng.one_in(80) { BURST_ELEMENTS } else { 1 };
        let elements: Vec<_> = (0..count).map(|_| client.unique()).collect();
        let padded = elements.iter().map(|element| format!("{element:0ELEMENT_BYTES$}"));
        let (queue, request) = match client.rng.one_in(3) {
            true => (Queue::SortedSet, padded.fold(Request::of("ZADD sorted"), |request, it| request.arg("0").arg(it))),
            false => (Queue::List, padded.fold(Request::of("RPUSH list"), Request::arg)),
        };
        client.call(ValueAction::Push(queue, elements), vec![request]).await;
    }
}

pub(super) async fn pop(mut client: Client) {
    while client.pause().await {
        let (tag, seconds) = (format!("tag:{}", client.unique()), format!("0.{}", 1 + client.rng.below(7)));
        let (command, action) = match client.rng.below(3) {
            0 => (format!("BLMOVE list moved LEFT RIGHT {seconds}"), ValueAction::Move),
            1 => (format!("BLPOP list {tag} {seconds}"), ValueAction::Pop { queue: Queue::List, tag }),
            _ => (format!("BZPOPMIN sorted {tag} {seconds}"), ValueAction::Pop { queue: Queue::SortedSet, tag }),
        };
        if let Some(popped) = client.call(action, vec![Request::of(&command)]).await {
            client.mark(if popped.is_empty() { "pop_timed_out" } else { "element_popped" });
        }
    }
}

pub(super) async fn read_all(client: &mut Client) {
    let reads = ["LRANGE list 0 -1", "LRANGE moved 0 -1", "ZRANGE sorted 0 -1"].map(Request::of);
    client.until_answered(ValueAction::ListElements, transaction(reads)).await;
}
