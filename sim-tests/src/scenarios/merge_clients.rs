//! A producer and workers that continue through a mistake and its merge, and record what they see.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use millstream_client::{
    Append, AutoClaim, Client, ClientOptions, CreateGroup, Entry, EntryId, Error, ErrorReason, GroupPosition, ReadGroup,
};
use tokio::time::{Instant, sleep};

use super::tools::{ms, secs};
use crate::cluster::SITE_STREAM;

pub(super) const GROUP: &str = "billing";

/// Jobs are numbers in a field.
#[derive(Default)]
pub(super) struct Ledger {
    pub(super) appended: BTreeSet<u64>,
    /// When the first acknowledgement of each job was answered.
    pub(super) finished: BTreeMap<u64, Instant>,
    /// Jobs that a read has delivered although it began after that.
    pub(super) repeated: BTreeSet<u64>,
    /// Workers keep their jobs, so that a mistake finds pending entries and a backlog.
    pub(super) are_workers_paused: bool,
}

pub(super) fn job_of(entry: &Entry) -> Option<u64> {
    str::from_utf8(entry.get("job")?).ok()?.parse().ok()
}

pub(super) async fn produce(options: ClientOptions, ledger: Rc<RefCell<Ledger>>) -> Result<(), Error> {
    let (client, mut job) = (Client::connect(options)?, 0_u64);
    loop {
        job += 1;
        if client.append(Append::to(SITE_STREAM).field("job", job.to_string())).await.is_ok() {
            ledger.borrow_mut().appended.insert(job);
        }
        sleep(ms(80)).await;
    }
}

pub(super) async fn work(options: ClientOptions, name: &str, ledger: Rc<RefCell<Ledger>>) -> Result<(), Error> {
    let random = options.random.clone();
    let one_in = |n| random().is_multiple_of(n);
    let client = Client::connect(options)?;
    loop {
        sleep(ms(200)).await;
        let began = Instant::now();
        let entries = match receive(&client, name, one_in(4)).await {
            Err(error) if error.reason() == Some(ErrorReason::GroupNotFound) => {
                let is_first = ledger.borrow().finished.is_empty();
                let position =
                    if is_first || one_in(2) { GroupPosition::After(EntryId::MIN) } else { GroupPosition::End };
                // The other worker may be faster.
                let _ = client.create_group(CreateGroup::new(SITE_STREAM, GROUP, position).create_stream()).await;
                continue;
            }
            received => received.unwrap_or_default(),
        };
        for job in entries.iter().filter_map(job_of) {
            let Ledger { finished, repeated, .. } = &mut *ledger.borrow_mut();
            repeated.extend(finished.get(&job).is_some_and(|at| *at < began).then_some(job));
        }
        // Some jobs are left to a claim, as after a crash of the worker.
        if entries.is_empty() || one_in(8) {
            continue;
        }
        while ledger.borrow().are_workers_paused {
            sleep(ms(50)).await;
        }
        let ack = || client.ack(SITE_STREAM, GROUP, entries.iter().map(|entry| entry.id));
        while ack().await.is_err_and(|error| error.reason() != Some(ErrorReason::GroupNotFound)) {
            sleep(ms(50)).await;
        }
        for job in entries.iter().filter_map(job_of) {
            ledger.borrow_mut().finished.entry(job).or_insert_with(Instant::now);
        }
    }
}

async fn receive(client: &Client, name: &str, claims: bool) -> Result<Vec<Entry>, Error> {
    if claims {
        return Ok(client.auto_claim(AutoClaim::new(SITE_STREAM, GROUP, name, secs(1)).count(20)).await?.entries);
    }
    let read = client.read_group(ReadGroup::new(GROUP, name).new_entries(SITE_STREAM).count(20)).await?;
    Ok(read.streams.into_iter().flat_map(|stream| stream.entries).map(|delivered| delivered.entry).collect())
}
