//! Consumers of a group. They read, acknowledge, delete and release entries, drop some without an acknowledgement,
//! restart under another name and claim entries of others. Claimers mainly claim, all at the same time.

use std::time::Duration;

use millstream_client::Error;
use tokio::time::Instant;

use super::Stage;
use super::worker::Worker;
use crate::history::{Action, GroupName, Id, Outcome};

/// This consumer is never slow, so that there is always progress.
const STEADY: &str = "c1-1";
/// Interval at which all claimers become active.
const STORM_EVERY_MS: u64 = 1_500;

pub(super) async fn run(mut worker: Worker, group: String, is_claimer: bool) -> Result<(), Error> {
    let groups: Vec<GroupName> = worker.workload.groups().into_iter().filter(|(_, name)| *name == group).collect();
    if groups.is_empty() {
        return Ok(());
    }
    let began = Instant::now();
    let mut consumer = worker.name.clone();
    // Set if a response was lost, since this consumer may then own entries that it does not know.
    let mut may_have_more = false;
    while worker.stage() != Stage::Done {
        // Mostly the hot stream; during the drain all streams equally.
        let is_any = worker.stage() != Stage::Work || worker.rng.one_in(4);
        let place = if is_any { worker.rng.below(groups.len() as u64) as usize } else { 0 };
        let group = groups[place].clone();
        if is_claimer && worker.stage() == Stage::Work {
            let into = began.elapsed().as_millis() as u64 % STORM_EVERY_MS;
            if 200 < into {
                tokio::time::sleep(Duration::from_millis(STORM_EVERY_MS - into)).await;
            }
        }
        let asked = ask(&mut worker, &group, &consumer, is_claimer, may_have_more).await;
        let is_read = matches!(asked, Action::ReadGroup { .. });
        let result = worker.call(asked).await;
        let ids: Vec<Id> = match &result.outcome {
            Outcome::Delivered { entries, deleted } => {
                entries.iter().map(|entry| entry.id).chain(deleted.iter().copied()).collect()
            }
            _ => Vec::new(),
        };
        may_have_more = is_read && matches!(result.outcome, Outcome::Unknown(_));
        worker.pause().await;
        // Drops its entries without an acknowledgement, as a consumer that crashes.
        if worker.stage() == Stage::Work && worker.rng.one_in(15) {
            if worker.rng.one_in(2) {
                worker.restart()?;
                consumer = format!("{}.{}", worker.name, worker.lives());
                may_have_more = false;
            }
            continue;
        }
        if ids.is_empty() {
            continue;
        }
        if worker.stage() == Stage::Work && worker.name != STEADY && worker.rng.one_in(12) {
            // Slow enough for others to claim its entries.
            let idle_min = Duration::from_millis(worker.workload.load.idle_min_ms);
            let slow = worker.rng.duration(idle_min, 2 * idle_min);
            tokio::time::sleep(slow).await;
        }
        response(&mut worker, &group, ids).await;
    }
    Ok(())
}

/// Draws the next action.
async fn ask(worker: &mut Worker, group: &GroupName, consumer: &str, is_claimer: bool, may_have_more: bool) -> Action {
    let (group, consumer) = (group.clone(), consumer.to_owned());
    let idle_min_ms = worker.workload.load.idle_min_ms;
    let is_draining = worker.stage() != Stage::Work;
    if may_have_more && !worker.rng.one_in(3) {
        return Action::ReadPending { group, consumer, after: Id::MIN, count: 50 };
    }
    let draw = worker.rng.below(if is_draining { 9 } else { 20 });
    match draw {
        _ if is_claimer && draw.is_multiple_of(2) => {
            let listed = worker.call(Action::ListPending { group: group.clone(), count: 40 }).await;
            let ids: Vec<Id> = match listed.outcome {
                Outcome::Pending { entries, .. } => entries.iter().map(|pending| pending.id).collect(),
                _ => Vec::new(),
            };
            match ids.is_empty() {
                true => Action::CountPending { group },
                false => Action::Claim { group, consumer, ids, idle_min_ms: idle_min_ms / 2 },
            }
        }
        _ if is_claimer => Action::AutoClaim { group, consumer, idle_min_ms: idle_min_ms / 2, count: 40 },
        0..=2 => Action::AutoClaim { group, consumer, idle_min_ms, count: if is_draining { 200 } else { 20 } },
        3 => Action::ReadPending { group, consumer, after: Id::MIN, count: 20 },
        _ => {
            let (count, wait_ms) = match is_draining {
                true => (200, 0),
                false => (1 + worker.rng.below(20), worker.workload.load.wait_unit_ms * worker.rng.below(10)),
            };
            Action::ReadGroup { group, consumer, count, wait_ms }
        }
    }
}

/// Acknowledges or releases the received entries.
async fn response(worker: &mut Worker, group: &GroupName, ids: Vec<Id>) {
    let group = group.clone();
    let action = match worker.rng.below(24) {
        // Not during the drain, which would not end.
        0 | 1 if worker.stage() == Stage::Work => Action::Nack { group, ids },
        2..=4 => Action::AckAndDelete { group, ids },
        _ => Action::Ack { group, ids },
    };
    worker.call(action).await;
}
