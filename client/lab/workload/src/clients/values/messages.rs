//! A publisher and subscribers of one channel. The scripts of [`transfers`](super::transfers) also publish there.

use std::time::Duration;

use super::client::{Client, transaction};
use crate::clients::resp::Request;
use crate::history::values::ValueAction;

pub(super) async fn publish(mut client: Client) {
    while client.pause().await {
        let message = client.unique();
        let publish = Request::of(&format!("PUBLISH news {message}"));
        let requests = if client.rng.one_in(4) { transaction([publish]) } else { vec![publish] };
        client.call(ValueAction::Publish(message), requests).await;
    }
}

pub(super) async fn subscribe(mut client: Client) {
    while client.pause().await {
        let time = client.rng.duration(Duration::from_millis(500), Duration::from_secs(3));
        client.subscribe("news", time).await;
    }
}
