//! Clients that race to append events to a few keys of one stream, each on condition of the key's last id.
//!
//! They also delete and erase the entries of other keys. The model checks those from the log.
//!
//! A second stream is compacted, and has a group. Its keys get conditional appends too, so no key may lose its last entry.

use std::time::Duration;

use tokio::time::sleep;

use super::resp::{Reply, Request, RespClient};
use super::{Stage, Workload};
use crate::entropy::Rng;
use crate::history::aggregates::{AggregateCall, AggregateResult};
use crate::history::{Id, Outcome};

pub const STREAM: &str = "aggregates";
pub const TABLE: &str = "aggregates-table";
/// The keys whose entries stay are the numbers below this. Those of the table are the next ones.
const KEYS: u64 = 3;
/// The keys whose entries are deleted.
const SHORT_LIVED_KEYS: u64 = 5;
const DEADLINE: Duration = Duration::from_secs(3);
const RETRY_PAUSE: Duration = Duration::from_millis(50);

struct Client {
    workload: Workload,
    resp: RespClient,
    rng: Rng,
}

pub(super) async fn run(workload: Workload, number: u64) {
    let rng = Rng::stream(workload.seed, &format!("aggregates {number}"));
    let Workload { net, resp_addresses, marks, .. } = &workload;
    let resp = RespClient::new(net.clone(), resp_addresses, rng.fork("resp"), DEADLINE, marks.clone());
    let mut client = Client { workload, resp, rng };
    // The stream has an entry first, so that it must be indexed.
    let requests = [
        format!("XADD {STREAM} * key short-0"),
        format!("XKEYFIELD {STREAM} key"),
        format!("XKEYFIELD {TABLE} key MKSTREAM"),
        format!("XCOMPACT {TABLE} KEEP 1 TOMBSTONE deleted yes LIFETIME 500"),
        format!("XGROUP QUEUE {TABLE} readers LEASE 2000"),
    ];
    for request in requests {
        while client.send(&request).await.is_err() {
            sleep(RETRY_PAUSE).await;
        }
    }
    while client.workload.stage() == Stage::Work {
        client.append_event().await;
        client.change_table().await;
        client.delete_event().await;
        sleep(Duration::from_millis(client.rng.below(40))).await;
    }
    for key in 0..KEYS {
        while client.read_history(key).await.is_none() {
            sleep(RETRY_PAUSE).await;
        }
    }
}

fn id_of(reply: &Reply) -> Option<Id> {
    let Reply::Bulk(text) = reply else { return None };
    parse_id(str::from_utf8(text).ok()?)
}

fn parse_id(text: &str) -> Option<Id> {
    let (ms, seq) = text.split_once('-')?;
    Some(Id { ms: ms.parse().ok()?, seq: seq.parse().ok()? })
}

/// The id of each entry, and the one in its last field.
fn events(reply: &Reply) -> Option<Vec<(Id, Id)>> {
    let Reply::Array(entries) = reply else { return None };
    let event = |entry: &Reply| match entry {
        Reply::Array(parts) if let [id, Reply::Array(fields)] = &parts[..] => id_of(id).zip(id_of(fields.last()?)),
        _ => None,
    };
    entries.iter().map(event).collect()
}

/// The id that the refusal of a condition names.
fn conflict(outcome: &Outcome) -> Option<Id> {
    let Outcome::NothingChanged { text, .. } = outcome else { return None };
    parse_id(text.strip_prefix("CONFLICT ")?.rsplit(' ').next()?)
}

impl Client {
    async fn send(&mut self, request: &str) -> Result<Reply, Outcome> {
        self.resp.request(vec![Request::of(request)], false).await
    }

    /// Sends a request, and records it if `parse` finds a result. Returns the key's last id.
    async fn call(
        &mut self,
        (key, if_last_id): (u64, Option<Id>),
        request: &str,
        parse: impl FnOnce(Result<Reply, Outcome>) -> Option<AggregateResult>,
    ) -> Option<Id> {
        let earlier_calls = self.workload.aggregates.lock().len();
        let result = parse(self.send(request).await)?;
        let last_id = result.last_id();
        self.workload.aggregates.lock().push(AggregateCall { key, earlier_calls, if_last_id, result });
        Some(last_id)
    }

    async fn read_history(&mut self, key: u64) -> Option<Id> {
        let parse = |reply: Result<Reply, Outcome>| events(&reply.ok()?).map(AggregateResult::History);
        self.call((key, None), &format!("XHISTORY {STREAM} {key}"), parse).await
    }

    async fn append_event(&mut self) -> Option<Id> {
        let key = self.rng.below(KEYS);
        let last_id =
            if self.rng.one_in(10) { self.read_history(key).await? } else { self.read_last_id(STREAM, key).await? };
        self.append_after(STREAM, key, last_id).await
    }

    async fn read_last_id(&mut self, stream: &str, key: u64) -> Option<Id> {
        let last_id = |events: Vec<(Id, Id)>| AggregateResult::LastId(events.first().map_or(Id::MIN, |it| it.0));
        let request = format!("XHISTORY {stream} {key} REV COUNT 1");
        self.call((key, None), &request, |reply| events(&reply.ok()?).map(last_id)).await
    }

    async fn append_after(&mut self, stream: &str, key: u64, last_id: Id) -> Option<Id> {
        let request = format!("XADD {stream} IFKEYLAST {last_id} * key {key} previous {last_id}");
        let parse = |reply| match reply {
            Ok(reply) => id_of(&reply).map(AggregateResult::Appended),
            Err(outcome) => conflict(&outcome).map(AggregateResult::LastId),
        };
        self.call((key, Some(last_id)), &request, parse).await
    }

    /// Updates or deletes a key of the table, or lets its group read. The group leaves some entries pending until their lease ends.
    async fn change_table(&mut self) -> Option<()> {
        match self.rng.below(4) {
            0 => {
                let key = KEYS + self.rng.below(4 * KEYS);
                let last_id = self.read_last_id(TABLE, key).await?;
                self.append_after(TABLE, key, last_id).await?;
            }
            1 => {
                let (key, deleted) =
                    (self.rng.below(4 * SHORT_LIVED_KEYS), if self.rng.one_in(2) { "yes" } else { "no" });
                self.send(&format!("XADD {TABLE} * key short-{key} deleted {deleted}")).await.ok()?;
            }
            _ => {
                let options = if self.rng.one_in(8) { "COUNT 1" } else { "COUNT 5 NOACK" };
                self.send(&format!("XREADGROUP GROUP readers reader {options} STREAMS {TABLE} >")).await.ok()?;
            }
        }
        Some(())
    }

    /// Appends the first entry of a key. If the key has entries, it deletes the last one or all.
    async fn delete_event(&mut self) {
        let key = format!("short-{}", self.rng.below(SHORT_LIVED_KEYS));
        let appended = self.send(&format!("XADD {STREAM} IFKEYLAST 0 * key {key}")).await;
        let Some(last_id) = appended.as_ref().err().and_then(conflict) else { return };
        let request = match self.rng.below(3) {
            0 => format!("XDEL {STREAM} {last_id}"),
            1 => format!("XERASE {STREAM} {key}"),
            _ => format!("XADD {STREAM} IFKEYLAST {last_id} * key {key}"),
        };
        let _checked_by_the_model = self.send(&request).await;
    }
}
