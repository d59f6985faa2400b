//! Workers that acknowledge, fail, reject, release, extend or ignore jobs, or let them wait. During the drain they only acknowledge.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::channel::mpsc;
use millstream_client::{AutoClaim, EntryId, Error, Nack, ReadGroup};
use millstream_proto::v1::consume_request::Message as Sent;
use millstream_proto::v1::consume_response::Message as Received;
use millstream_proto::v1::{self as pb, SettleAction};
use tokio::time::sleep;

use super::connection::{answer, connect};
use crate::clients::{Stage, Workload, perform, worker};
use crate::entropy::Rng;
use crate::history::{Id, JOBS};

/// A worker that uses Consume.
struct Consumer {
    workload: Workload,
    name: String,
    rng: Rng,
    /// The tokens of the deliveries that it has not settled.
    ignored: BTreeMap<Id, u64>,
}

/// Calls Consume at random nodes, one call after the other. Never returns.
pub(super) async fn consume(workload: Workload, name: String) {
    let rng = Rng::stream(workload.seed, &name);
    let mut consumer = Consumer { workload, name, rng, ignored: BTreeMap::new() };
    loop {
        consumer.call().await;
        sleep(Duration::from_millis(100)).await;
    }
}

impl Consumer {
    /// Returns when the call has ended.
    async fn call(&mut self) -> Option<()> {
        let (sender, requests) = mpsc::unbounded();
        let send = |message| sender.unbounded_send(pb::ConsumeRequest { message: Some(message) }).ok();
        let (stream, group, consumer) = (JOBS.0.into(), JOBS.1.into(), self.name.clone());
        let (max_entries, max_bytes) = (2 + self.rng.below(6) as u32, if self.rng.one_in(4) { 60 } else { 0 });
        let max_processing_ms = if self.workload.load.has_plain_stubs { self.rng.below(3_000) } else { 0 };
        send(Sent::Start(pb::ConsumeStart {
            stream,
            group,
            consumer,
            max_entries,
            max_bytes,
            max_processing_ms,
            ..Default::default()
        }))?;
        let mut client = connect(&self.workload, &mut self.rng);
        let mut responses = answer(client.consume(requests)).await?;
        loop {
            let settlements: Vec<_> = match responses.message().await.ok()??.message? {
                Received::Started(_) | Received::Heartbeat(_) | Received::Cancelled(_) => continue,
                Received::Drained(_) => {
                    sender.close_channel();
                    continue;
                }
                Received::Entries(leased) => leased.entries.iter().flat_map(|entry| self.receive(entry)).collect(),
                Received::Settled(settled) => settled.results.iter().filter_map(|it| self.confirm(it)).collect(),
            };
            if self.workload.stage() == Stage::Work {
                sleep(Duration::from_millis(self.rng.below(60))).await;
                match self.rng.below(60) {
                    // As a worker that crashes.
                    0 => return None,
                    1 => send(Sent::Drain(true))?,
                    _ => {}
                }
            }
            if !settlements.is_empty() {
                send(Sent::Settle(pb::Settlements { settlements }))?;
            }
        }
    }

    fn receive(&mut self, leased: &pb::LeasedEntry) -> Vec<pb::Settlement> {
        let id = seen(leased.entry.as_ref().and_then(|entry| entry.id));
        self.workload.jobs.lock().leases.push((id, leased.token, leased.delivery_count));
        // The acknowledgement of an earlier delivery must fail, although this worker has the entry again.
        let late = self.ignored.remove(&id).map(|token| settlement(id, token, SettleAction::Ack));
        late.into_iter().chain(self.decide(id, leased.token)).collect()
    }

    /// Records a confirmation. After an extension, the worker decides again.
    fn confirm(&mut self, result: &pb::SettlementResult) -> Option<pb::Settlement> {
        match result.action() {
            _ if !result.accepted => {}
            SettleAction::Extend => return self.decide(seen(result.id), result.token),
            SettleAction::Ack => drop(self.workload.jobs.lock().acknowledged.insert(seen(result.id))),
            SettleAction::Reject => self.workload.marks.mark("job_rejected"),
            SettleAction::Wait => self.workload.marks.mark("job_waited"),
            _ => {}
        }
        None
    }

    fn decide(&mut self, id: Id, token: u64) -> Option<pb::Settlement> {
        let action = match self.rng.below(20) {
            _ if self.workload.stage() != Stage::Work => SettleAction::Ack,
            0..3 => {
                self.ignored.insert(id, token);
                return None;
            }
            3..7 => SettleAction::Fail,
            7 | 8 => SettleAction::Reject,
            9 => SettleAction::Release,
            10..13 => SettleAction::Extend,
            13 => SettleAction::Wait,
            _ => SettleAction::Ack,
        };
        // Only with these options does the policy have tenants.
        let hold_tenant = action == SettleAction::Wait && self.workload.load.has_job_options && self.rng.one_in(2);
        Some(pb::Settlement { hold_tenant, ..settlement(id, token, action) })
    }
}

fn seen(id: Option<pb::EntryId>) -> Id {
    id.map_or(Id::MIN, |id| Id { ms: id.ms, seq: id.seq })
}

fn settlement(Id { ms, seq }: Id, token: u64, action: SettleAction) -> pb::Settlement {
    let has_reason = matches!(action, SettleAction::Fail | SettleAction::Reject | SettleAction::Wait);
    let reason = if has_reason { format!("attempt {token}") } else { String::new() };
    let has_delay = action == SettleAction::Wait || (action == SettleAction::Fail && token.is_multiple_of(4));
    let delay_ms = has_delay.then_some(token % 300);
    pb::Settlement {
        id: Some(pb::EntryId { ms, seq }),
        token,
        action: action.into(),
        reason,
        delay_ms,
        hold_tenant: false,
    }
}

/// A worker that does not know about policies: it reads, claims, acknowledges and releases until the drain.
pub(super) async fn read_plainly(workload: &Workload) -> Result<(), Error> {
    const NAME: &str = "plain";
    let ((stream, group), mut rng) = (JOBS, Rng::stream(workload.seed, "plain worker"));
    let client = worker::connect(&workload.net, workload.endpoints.clone(), rng.fork("client"), true)?;
    let read = async |read: ReadGroup| {
        let streams = client.read_group(read).await.map(|response| response.streams).unwrap_or_default();
        streams.into_iter().flat_map(|stream| stream.entries).map(|delivered| delivered.entry.id).collect()
    };
    while workload.stage() == Stage::Work {
        let request = ReadGroup::new(group, NAME).count(1 + rng.below(5) as u32);
        let ids: Vec<EntryId> = match rng.below(8) {
            0 => read(request.pending_after(stream, EntryId::new(0, 0))).await,
            1 => {
                let claimed = client.auto_claim(AutoClaim::new(stream, group, NAME, Duration::from_millis(300))).await;
                claimed.iter().flat_map(|claimed| &claimed.entries).map(|entry| entry.id).collect()
            }
            _ => read(request.new_entries(stream).wait(Duration::from_millis(500))).await,
        };
        sleep(Duration::from_millis(rng.below(workload.load.job_work_max_ms.max(1)))).await;
        for id in ids {
            match rng.below(4) {
                0 => {}
                1 => drop(client.nack(Nack::new(stream, group, [id])).await),
                _ => {
                    let is_confirmed = client.ack(stream, group, [id]).await.is_ok_and(|it| it.acknowledged == 1);
                    workload.jobs.lock().acknowledged.extend(is_confirmed.then(|| perform::id(id)));
                }
            }
        }
    }
    Ok(())
}
