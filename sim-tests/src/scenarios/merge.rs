//! Mistakes and their merges, with a crash after each step of the import.
//!
//! The witness's model has no imports, and the checks of the workload forbid that deleted entries return. So the scenario has a
//! cluster of its own on spare machines, and checks what its own clients have seen.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use futures::future::RemoteHandle;
use futures::{FutureExt, TryStreamExt};
use millstream_client::proto::admin::{KeySelection, UndoRequest, Undone, key_selection, undo_request};
use millstream_client::{Client, Entry, Error, Range, Trim};

use super::Scenario;
use super::merge_clients::{Ledger, job_of, produce, work};
use super::tools::*;
use crate::checks::Check;
use crate::cluster::{Cluster, Failure, Life, SITE_STREAM, Setup, failure};
use crate::workload::Order;

pub(super) const WITH_CRASHES: Scenario = Scenario { name: "merge_with_crashes", setup, run: with_crashes };

const NODES: [&str; 3] = ["n4", "n5", "n6"];
/// The group, its members, the entries, the head of the stream, and the merge.
const STEPS: u64 = 5;
/// The time limit of each wait.
const LIMIT: Duration = secs(90);

fn setup(setup: &mut Setup) {
    coarse(setup);
    setup.nodes.spares = 3;
    setup.nodes.checkpoint_entries = 20;
    setup.nodes.transfer_bytes_kept = 64 << 20;
}

fn with_crashes(cluster: &mut Cluster) -> Result<(), Failure> {
    boot(cluster)?;
    cluster.suspend_clients(true);
    cluster.start_site(&NODES, |_| {})?;
    let ledger = Rc::<RefCell<Ledger>>::default();
    let [producer, first, second] = [(); 3].map(|()| cluster.site_client(&NODES));
    let clients = [
        cluster.spawn_client(produce(producer, ledger.clone())),
        cluster.spawn_client(work(first, "first", ledger.clone())),
        cluster.spawn_client(work(second, "second", ledger.clone())),
    ];
    finish_jobs(cluster, &ledger, 30)?;
    let quota = begin(cluster, &NODES, async |client| client.call(Order::large_quota(SITE_STREAM)).await);
    join(cluster, quota)?.map_err(|error| failure(Check::OrderIsCarriedOut, error))?;
    for step in 1..=STEPS {
        for is_leader_victim in [false, true] {
            let mistake = make_mistake(cluster, &ledger)?;
            let undo = crash_undo(cluster, mistake, step, is_leader_victim)?;
            complete_undo(cluster, mistake, undo)?;
            check_jobs(cluster, &ledger)?;
        }
    }
    cycle(cluster, &NODES, Life::PoweredOff, secs(1))?;
    check_jobs(cluster, &ledger)?;

    drop(clients);
    let states =
        |cluster: &Cluster| NODES.map(|node| cluster.archive_view(node)).map(|it| (it.applied_index, it.state_digest));
    cluster.run_until(Check::ReplicasAgree, LIMIT, |cluster| BTreeSet::from(states(cluster)).len() == 1)?;
    set(cluster, &NODES, Life::Dead)?;
    cluster.suspend_clients(false);
    repair_and_verify(cluster)
}

type Call<T> = RemoteHandle<Result<T, Error>>;

fn begin<T: 'static>(
    cluster: &mut Cluster,
    nodes: &[&str],
    call: impl AsyncFnOnce(Client) -> Result<T, Error> + 'static,
) -> Call<T> {
    let options = cluster.site_client(nodes);
    cluster.spawn_client(async move { call(Client::connect(options)?).await })
}

fn join<T: 'static>(cluster: &mut Cluster, mut call: Call<T>) -> Result<Result<T, Error>, Failure> {
    let end = cluster.elapsed() + LIMIT;
    while cluster.elapsed() < end {
        match (&mut call).now_or_never() {
            Some(result) => return Ok(result),
            None => cluster.step()?,
        }
    }
    Err(failure(Check::OrderIsAnswered, format!("not within {LIMIT:?}")))
}

fn finish_jobs(cluster: &mut Cluster, ledger: &RefCell<Ledger>, jobs: usize) -> Result<(), Failure> {
    let goal = ledger.borrow().finished.len() + jobs;
    cluster.run_until(Check::WorkGoesOn, LIMIT, |_| goal <= ledger.borrow().finished.len())
}

/// Returns its log index, once the application works again.
fn make_mistake(cluster: &mut Cluster, ledger: &RefCell<Ledger>) -> Result<u64, Failure> {
    ledger.borrow_mut().are_workers_paused = true;
    cluster.run_for(ms(1_500))?;
    let mistake = ["DEL", "FLUSHALL", "XTRIM"][cluster.rng.below(3) as usize];
    cluster.phase(&format!("a wrong {mistake}"));
    let call = begin(cluster, &NODES, async move |client| match mistake {
        "DEL" => Ok(client.delete_stream(SITE_STREAM).await?.receipt),
        "FLUSHALL" => Ok(client.delete_all().await?.receipt),
        _ => Ok(client.trim(SITE_STREAM, Trim::max_length(2)).await?.receipt),
    });
    let receipt = join(cluster, call)?.map_err(|error| failure(Check::ServiceReturns, error))?;
    ledger.borrow_mut().are_workers_paused = false;
    cluster.run_for(secs(1))?;
    finish_jobs(cluster, ledger, 3)?;
    Ok(receipt.log_index)
}

fn begin_undo(cluster: &mut Cluster, nodes: &[&str], mistake: u64) -> Call<Undone> {
    let request = UndoRequest {
        selection: Some(KeySelection { database: 0, keys: Some(key_selection::Keys::Key(SITE_STREAM.into())) }),
        before: Some(undo_request::Before::BeforeLogIndex(mistake)),
        merge: true,
        ..UndoRequest::default()
    };
    begin(cluster, nodes, async move |client| client.archive(request, |_| {}).await)
}

/// Crashes the leader or the recovering node, which may be the same, soon after the leader has applied this step.
fn crash_undo(cluster: &mut Cluster, mistake: u64, step: u64, is_leader_victim: bool) -> Result<Call<Undone>, Failure> {
    let leader = NODES.into_iter().find(|node| cluster.archive_view(node).is_leader);
    let leader = leader.ok_or_else(|| failure(Check::LeaderEmerges, "gone again"))?;
    let recovering = NODES[cluster.rng.below(3) as usize];
    let victim = if is_leader_victim { leader } else { recovering };
    cluster.phase(&format!("{recovering} merges, and {victim} crashes after step {step}"));
    let goal = mark(cluster, leader, "import_step") + step;
    let mut undo = begin_undo(cluster, &[recovering], mistake);
    if !steps_until(cluster, LIMIT, |cluster| goal <= mark(cluster, leader, "import_step"))? {
        return Err(failure(
            Check::OrderIsCarriedOut,
            format!("no step {step} of the import: {:?}", (&mut undo).now_or_never()),
        ));
    }
    if cluster.rng.one_in(2) {
        // The next step may then be on its way.
        let delay = cluster.rng.duration(ms(0), ms(30));
        cluster.run_for(delay)?;
    }
    let life = if cluster.rng.one_in(2) { Life::Dead } else { Life::PoweredOff };
    cycle(cluster, &[victim], life, secs(2))?;
    Ok(undo)
}

/// Repeats the call until it succeeds.
fn complete_undo(cluster: &mut Cluster, mistake: u64, mut undo: Call<Undone>) -> Result<(), Failure> {
    let end = cluster.elapsed() + LIMIT;
    loop {
        match join(cluster, undo)? {
            Ok(undone) if undone.conflicts == 0 => return Ok(()),
            failed if end <= cluster.elapsed() => return Err(failure(Check::OrderIsCarriedOut, format!("{failed:?}"))),
            failed => cluster.nemesis(format_args!("the operator repeats the undo after {failed:?}")),
        }
        cluster.run_for(ms(500))?;
        undo = begin_undo(cluster, &NODES, mistake);
    }
}

/// Checks that each confirmed job is stored once, is finished, and was not delivered again after that.
fn check_jobs(cluster: &mut Cluster, ledger: &RefCell<Ledger>) -> Result<(), Failure> {
    finish_jobs(cluster, ledger, 3)?;
    let appended = ledger.borrow().appended.clone();
    let read = begin(cluster, &NODES, async |client| client.range_all(Range::of(SITE_STREAM)).try_collect().await);
    let entries: Vec<Entry> = join(cluster, read)?.map_err(|error| failure(Check::ServiceReturns, error))?;
    let stored: BTreeSet<_> = entries.iter().filter_map(job_of).collect();
    let lost = &appended - &stored;
    ensure(Check::AcknowledgedAppendsStay, &format!("the jobs {lost:?} are stored"), lost.is_empty(), cluster)?;
    ensure(Check::NoEntryIsAppendedTwice, "each job is stored once", stored.len() == entries.len(), cluster)?;
    cluster.run_until(Check::DeliveriesAreComplete, LIMIT, |_| {
        stored.iter().all(|job| ledger.borrow().finished.contains_key(job))
    })?;
    let repeated = &ledger.borrow().repeated;
    ensure(
        Check::AcknowledgedEntriesRest,
        &format!("the finished jobs {repeated:?} are not delivered"),
        repeated.is_empty(),
        cluster,
    )
}
