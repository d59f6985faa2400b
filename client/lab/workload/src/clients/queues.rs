//! Queues whose policies have two options each, with tenants, a capacity, trims and one change of the policy.
//!
//! One RESP client is the producer, the worker and the operator of a queue. It records nothing and ignores errors, because the
//! witness checks the queues from the log.

use std::time::Duration;

use tokio::time::sleep;

use super::resp::{Reply, Request, RespClient};
use super::{Stage, Workload};
use crate::entropy::Rng;
use crate::history::Outcome;
use crate::load::Queues;

/// The number of queues in a run.
pub const COUNT: usize = 15;
/// The name of a queue's stream is this, and its number from 0.
pub const PREFIX: &str = "queue-";
pub const GROUP: &str = "workers";
/// The database of [`Queues::Offloaded`]. The model follows only database 0.
pub const OFFLOADED_DB: u8 = 2;
/// The values of the field `tenant` are the numbers below this.
pub const TENANTS: u64 = 3;
/// The ordering keys of each tenant, and the priorities.
pub const KEYS: u64 = 3;
/// The unfinished entries at which a queue is full.
pub const CAPACITY: u64 = 100;
/// An entry of [`Queues::Offloaded`] has more bytes than this.
pub const FILLER_BYTES: u64 = 3_000;

/// The value of the field `deadline` in the entries that have expired.
pub const PAST_DEADLINE: u64 = 1;

/// An option with those that it needs. Of two with the same word, the later one applies.
const OPTIONS: [&str; 15] = [
    "LEASE 400",
    "BACKOFF 100 400",
    "BACKOFF 100 400 JITTER 50",
    "MAXDELIVERIES 1 DEADLETTER dead-of-$",
    "ORDERBY key",
    "MAXINFLIGHT 2",
    "CONSUMERINFLIGHT 2",
    "BREAKER 2 300",
    "FILTER wanted EQ true",
    "RATE 2 300 BURST 2",
    "RATE 1 200 RATEBY tenant",
    "PRIORITY priority",
    "FAIRBY tenant",
    "FAIRBY tenant TENANTINFLIGHT 1",
    EXPIRY,
];
/// Every seventh entry has a deadline in the past. The client of such a queue also cancels some of its entries.
const EXPIRY: &str = "DEADLINE deadline DEADLETTER dead-of-$";
const CHANGES: [&str; 5] = [
    "NONE",
    "UPDATE FAIRBY tenant",
    "UPDATE PRIORITY priority",
    "UPDATE UNSET RATE UNSET FAIRBY UNSET PRIORITY UNSET TENANTINFLIGHT UNSET LOOKAHEAD",
    "UPDATE RATE 3 300 BURST 3 RATEBY tenant",
];
/// This many consecutive seeds cover all pairs of options.
const SEEDS: usize = 7;
/// The appends in one pipeline.
const APPENDS: u64 = 10;
/// Time limit of a call.
const DEADLINE: Duration = Duration::from_secs(3);
const RETRY_PAUSE: Duration = Duration::from_millis(50);

fn options_of(seed: u64, number: usize) -> [&'static str; 2] {
    let pairs: Vec<_> = (0..OPTIONS.len()).flat_map(|b| (0..b).map(move |a| [OPTIONS[a], OPTIONS[b]])).collect();
    pairs[number * SEEDS + (seed % SEEDS as u64) as usize]
}

struct Client {
    workload: Workload,
    kind: Queues,
    number: usize,
    rng: Rng,
    resp: RespClient,
    /// The appends that it has tried.
    serial: u64,
    has_policy: bool,
}

/// Runs the client of one queue until that has drained.
pub(super) async fn run(workload: Workload, kind: Queues, number: usize) {
    let rng = Rng::stream(workload.seed, &format!("queue {number}"));
    let Workload { net, resp_addresses, marks, .. } = &workload;
    let resp = RespClient::new(net.clone(), resp_addresses, rng.fork("resp"), DEADLINE, marks.clone());
    let mut client = Client { workload, kind, number, rng, resp, serial: 0, has_policy: true };
    client.set_up().await;
    client.work().await;
    client.drain().await;
}

impl Client {
    /// Sends a pipeline in which `$` stands for the stream. Returns the last reply, or `None` after an error.
    async fn send(&mut self, lines: &[impl AsRef<str>]) -> Option<Reply> {
        let db = if self.kind == Queues::Offloaded { OFFLOADED_DB } else { 0 };
        let stream = format!("{PREFIX}{}", self.number);
        let mut requests = vec![Request::of(&format!("SELECT {db}"))];
        requests.extend(lines.iter().map(|line| Request::of(&line.as_ref().replace('$', &stream))));
        match self.resp.request(requests, false).await {
            // An attempt without a reply has created it.
            Err(Outcome::NothingChanged { reason, .. }) if reason == "GROUP_EXISTS" => Some(Reply::Nil),
            Err(Outcome::NothingChanged { text, .. }) if text.starts_with("FULL") => {
                self.workload.marks.mark("queue_full");
                None
            }
            result => result.ok(),
        }
    }

    /// Creates the queue, and fills it with entries of the first tenant.
    async fn set_up(&mut self) {
        let options @ [first, second] = options_of(self.workload.seed, self.number);
        let reorders = options.iter().any(|option| option.contains("BY ") || option.starts_with("PRIORITY"));
        for line in [
            format!("XGROUP CREATE $ {GROUP} 0 MKSTREAM"),
            format!("XCAPACITY $ MAXUNFINISHED {CAPACITY}"),
            // The default backoff would outlast the run.
            format!("XGROUP POLICY $ {GROUP} BACKOFF 1 1"),
            format!("XGROUP POLICY $ {GROUP} UPDATE {first}"),
            format!("XGROUP POLICY $ {GROUP} UPDATE {second} {}", if reorders { "LOOKAHEAD 4" } else { "" }),
        ] {
            while self.send(&[&line]).await.is_none() {
                sleep(RETRY_PAUSE).await;
            }
        }
        while self.serial < CAPACITY - APPENDS {
            self.append(1).await;
        }
        self.append(TENANTS).await;
        self.append(TENANTS).await;
    }

    async fn append(&mut self, tenants: u64) {
        let filler = "x".repeat(if self.kind == Queues::Offloaded { FILLER_BYTES as usize } else { 1 });
        let mut lines = Vec::new();
        for _ in 0..APPENDS {
            self.serial += 1;
            // No other stream has this id, so the witness can tell the queue of a segment.
            let id = format!("{}-{}", self.serial, 1_000 + self.number);
            let tenant = self.rng.below(tenants).min(self.rng.below(tenants));
            let (key, priority, is_wanted) = (self.rng.below(KEYS), self.rng.below(KEYS), !self.rng.one_in(8));
            lines.push(format!(
                "XADD $ {id} content $/{id} tenant {tenant} key {tenant}-{key} priority {priority} wanted {is_wanted} \
                 filler {filler} deadline {}",
                if self.serial.is_multiple_of(7) { PAST_DEADLINE } else { u64::MAX }
            ));
        }
        self.send(&lines).await;
    }

    async fn work(&mut self) {
        let change = CHANGES[self.rng.below(CHANGES.len() as u64) as usize];
        let mut steps_to_change = Some(40 + self.rng.below(40));
        while self.workload.stage() == Stage::Work {
            self.consume(2).await;
            match self.rng.below(24) {
                0..6 => self.append(TENANTS).await,
                6 | 7 => _ = self.trim_finished().await,
                8 => self.trim_unfinished().await,
                _ => {}
            }
            steps_to_change = steps_to_change.map(|steps| steps.saturating_sub(1));
            // The removal is refused while the policy keeps the fields of a trimmed entry.
            if steps_to_change == Some(0) && self.send(&[format!("XGROUP POLICY $ {GROUP} {change}")]).await.is_some() {
                (steps_to_change, self.has_policy) = (None, change != "NONE");
                self.workload.marks.mark("queue_policy_changed");
            }
            sleep(Duration::from_millis(50 + self.rng.below(200))).await;
        }
    }

    /// Reads entries, and settles most of those in flight, including those of lost replies. Returns false if it has found none.
    async fn consume(&mut self, count: u64) -> bool {
        let block = if self.rng.one_in(4) { "BLOCK 100" } else { "" };
        self.send(&[format!("XREADGROUP GROUP {GROUP} ada COUNT {count} {block} STREAMS $ >")]).await;
        // An entry that was about to become a dead letter stays without a consumer when the policy is removed.
        let owner = if self.has_policy { "ada" } else { "" };
        let Some(Reply::Array(rows)) = self.send(&[format!("XPENDING $ {GROUP} - + 20 {owner}")]).await else {
            return false;
        };
        let is_working = self.workload.stage() == Stage::Work;
        let cancels = is_working && options_of(self.workload.seed, self.number).contains(&EXPIRY);
        let mut lines = Vec::new();
        for row in &rows {
            let Reply::Array(columns) = row else { continue };
            let Some(Reply::Bulk(id)) = columns.first() else { continue };
            let id = String::from_utf8_lossy(id);
            match self.rng.below(8) {
                0 | 1 if is_working => {}
                2 if is_working && self.has_policy => lines.push(format!("XFAIL $ {GROUP} ada down {id}")),
                3 if cancels => lines.push(format!("XDELEX $ DELREF IDS 1 {id}")),
                _ => lines.push(format!("XACK $ {GROUP} {id}")),
            }
        }
        self.send(&lines).await;
        !rows.is_empty()
    }

    /// Returns the length of the stream afterwards.
    async fn trim_finished(&mut self) -> Option<i64> {
        self.send(&["XTRIM $ MAXLEN 0 ACKED"]).await?;
        if let Reply::Integer(length) = self.send(&["XLEN $"]).await? { Some(length) } else { None }
    }

    /// Deletes a few of the oldest entries, whether or not the group has read them.
    async fn trim_unfinished(&mut self) {
        if let Some(length) = self.trim_finished().await {
            let kept = length.unsigned_abs().saturating_sub(1 + self.rng.below(5));
            self.send(&[format!("XTRIM $ MAXLEN {kept}")]).await;
        }
    }

    /// Ends when a trim of the finished entries leaves none, and none is pending. It does not rely on the lag.
    async fn drain(&mut self) {
        loop {
            while self.consume(10).await {}
            let length = self.trim_finished().await;
            let pending = self.send(&[format!("XPENDING $ {GROUP} - + 1")]).await;
            if length == Some(0) && pending == Some(Reply::Array(Vec::new())) {
                return;
            }
            self.workload.wait_for(format!("{PREFIX}{} with the length {length:?}, and {pending:?}", self.number));
            sleep(RETRY_PAUSE).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn consecutive_seeds_cover_all_pairs() {
        let of_seed = |seed| (0..COUNT).map(move |number| options_of(seed, number));
        let pairs: BTreeSet<_> = (5..).take(SEEDS).flat_map(of_seed).collect();
        assert_eq!(pairs.len(), OPTIONS.len() * (OPTIONS.len() - 1) / 2);
    }
}
