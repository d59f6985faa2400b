//! A worker that builds a projection from two streams, while its group is paused, changed and moved back.
//!
//! Like the clients of the [queues](super::queues), it ignores errors, and the witness checks it from the log.

use std::time::Duration;

use tokio::time::sleep;

use super::resp::{Reply, Request, RespClient};
use super::{Stage, Workload};
use crate::entropy::Rng;

/// The names of its streams begin with this.
pub const PREFIX: &str = "projection-";
/// Has an ordering key and no lease.
pub const EVENTS: &str = "projection-events";
/// Its entries are never settled, and have two deliveries. So each retry is a suspect.
pub const RISKY: &str = "projection-risky";
/// Its entries are deleted with their delivery, so a repeated read finds no fields.
const SHORT_LIVED: &str = "projection-short-lived";

const DEADLINE: Duration = Duration::from_secs(3);

struct Client(RespClient);

pub(super) async fn run(workload: Workload) {
    let mut rng = Rng::stream(workload.seed, "projection");
    let Workload { net, resp_addresses, marks, .. } = &workload;
    let mut client = Client(RespClient::new(net.clone(), resp_addresses, rng.fork("resp"), DEADLINE, marks.clone()));
    for (stream, policy) in [
        (EVENTS, "ORDERBY key LOOKAHEAD 2 BACKOFF 200 200"),
        (RISKY, "LEASE 200 BACKOFF 1 1 MAXDELIVERIES 2 DEADLETTER projection-dead"),
        (SHORT_LIVED, "NONE"),
    ] {
        let set_up = format!("XGROUP CREATE {stream} g 0 MKSTREAM; XGROUP POLICY {stream} g {policy}");
        while client.send(&set_up).await.is_none() {
            sleep(Duration::from_millis(50)).await;
        }
    }
    while workload.stage() == Stage::Work {
        let request = match rng.below(16) {
            0 => format!("XGROUP SETID {EVENTS} g 0"),
            1 => format!("XGROUP PAUSE {EVENTS} g"),
            2..6 => format!("XGROUP RESUME {EVENTS} g"),
            6 => format!("XGROUP POLICY {EVENTS} g UPDATE PRIORITY field{}", rng.below(3)),
            7 => format!("XGROUP POLICY {EVENTS} g UPDATE UNSET PRIORITY"),
            _ => format!("XADD {RISKY} * n 1; XADD {EVENTS} * key {}", rng.below(3)),
        };
        client.send(&request).await;
        client.work(&mut rng).await;
        client.read_short_lived().await;
        sleep(Duration::from_millis(50 + rng.below(200))).await;
    }
}

/// The ids and the fields in the reply to a read of one stream.
fn entries(reply: Option<&Reply>) -> Vec<(String, Reply)> {
    let Some(Reply::Array(streams)) = reply else { return Vec::new() };
    let Some(Reply::Array(stream)) = streams.first() else { return Vec::new() };
    let Some(Reply::Array(entries)) = stream.get(1) else { return Vec::new() };
    let parse = |entry: &Reply| match entry {
        Reply::Array(parts) if let [Reply::Bulk(id), fields] = &parts[..] => {
            Some((String::from_utf8_lossy(id).into_owned(), fields.clone()))
        }
        _ => None,
    };
    entries.iter().filter_map(parse).collect()
}

impl Client {
    /// Sends requests that are separated by semicolons. Returns the last reply, or `None` after an error.
    async fn send(&mut self, requests: &str) -> Option<Reply> {
        self.0.request(requests.split("; ").map(Request::of).collect(), false).await.ok()
    }

    async fn work(&mut self, rng: &mut Rng) {
        let [first, second] = if rng.one_in(2) { [EVENTS, RISKY] } else { [RISKY, EVENTS] };
        self.send(&format!("XREADGROUP GROUP g ada COUNT 3 BLOCK 50 STREAMS {first} {second} > >")).await;
        let own = self.send(&format!("XREADGROUP GROUP g ada STREAMS {EVENTS} 0")).await;
        for (id, _) in entries(own.as_ref()) {
            let request = match rng.below(5) {
                0 => format!("XFAIL {EVENTS} g ada down {id}"),
                1 => format!("XCLAIM {EVENTS} g ada 0 {id}"),
                _ => format!("XACK {EVENTS} g {id}"),
            };
            self.send(&request).await;
        }
    }

    /// The log does not show what a node makes of a repeated read, so the client checks that itself.
    async fn read_short_lived(&mut self) {
        let read = format!("XREADGROUP GROUP g ada NOACK STREAMS {SHORT_LIVED} >");
        let transaction = format!("MULTI; XADD {SHORT_LIVED} * n 1; {read}; XTRIM {SHORT_LIVED} MAXLEN 0; EXEC");
        let Some(Reply::Array(results)) = self.send(&transaction).await else { return };
        let has_fields = matches!(entries(results.get(1))[..], [(_, Reply::Array(_))]);
        assert!(
            has_fields || matches!(results.get(1), Some(Reply::Error(_))),
            "a read has lost its entry: {results:?}"
        );
    }
}
