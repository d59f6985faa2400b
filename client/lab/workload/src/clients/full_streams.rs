//! RESP clients that append to a stream at its quota, and to one at its capacity. Only their plain appends lack room.
//!
//! They record nothing, because the witness checks their refusals from the log. They use database 1, since the model has no sizes. The
//! scenario sets the quota of `full:quota` over gRPC, because the model does not follow a change of quotas in a shared entry.

use std::time::Duration;

use tokio::time::sleep;

use super::resp::{Request, RespClient};
use super::{Stage, Workload};
use crate::entropy::Rng;
use crate::history::Outcome;

const SET_UP: [&str; 3] = [
    "XADD full:quota IDMP shop order * f v",
    "XADD full:capacity IDMP shop order * f v",
    "XCAPACITY full:capacity MAXLEN 1",
];
const STREAMS: [&str; 2] = ["full:quota", "full:capacity"];
/// The options of a plain append, a repeated one, and one that makes room for itself.
const OPTIONS: [&str; 3] = ["", "IDMP shop order", "MAXLEN 1"];
/// Time limit of a call.
const DEADLINE: Duration = Duration::from_secs(3);
const PAUSE_MAX_MS: u64 = 50;

/// Sends single appends and short pipelines until the drain begins.
pub(super) async fn run(workload: Workload, number: u64) {
    let mut rng = Rng::stream(workload.seed, &format!("full streams {number}"));
    let Workload { net, resp_addresses, marks, .. } = &workload;
    let mut resp = RespClient::new(net.clone(), resp_addresses, rng.fork("resp"), DEADLINE, marks.clone());
    for line in SET_UP {
        while resp.request(vec![Request::of("SELECT 1"), Request::of(line)], false).await.is_err() {
            sleep(Duration::from_millis(PAUSE_MAX_MS)).await;
        }
    }
    while workload.stage() == Stage::Work {
        let mut requests = vec![Request::of("SELECT 1")];
        for _ in 0..=rng.below(3) {
            let (stream, options) = (STREAMS[rng.below(2) as usize], OPTIONS[rng.below(3) as usize]);
            requests.push(Request::of(&format!("XADD {stream} {options} * f v")));
        }
        if let Err(Outcome::NothingChanged { text, .. }) = resp.request(requests, false).await
            && text.starts_with("FULL")
        {
            marks.mark(if text.contains("quota of") { "quota_full" } else { "capacity_full" });
        }
        sleep(Duration::from_millis(1 + rng.below(PAUSE_MAX_MS))).await;
    }
}
