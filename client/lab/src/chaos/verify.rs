//! The lab's own workload, and the checks after the repair.

use std::sync::Arc;
use std::time::Duration;

use millstream_client::{Client, ClientOptions, TcpConnector};
use millstream_text::number::grouped;
use millstream_timeline::{CheckResult, Failure};
use millstream_workload::checks::{self, Check, Evidence, ReplicaEnd};
use millstream_workload::clients::Workload;
use millstream_workload::history::History;
use millstream_workload::load::Load;
use millstream_workload::marks::Marks;
use millstream_workload::trace::Trace;
use tokio::time::{Instant, sleep, timeout};

use super::activity::PREFIX;
use crate::cluster::{Cluster, POLL_INTERVAL};
use crate::error::Error;
use crate::fault::{Fault, Target, Targets};

/// The checks of the history. `node/interop/lab` shows that each one fails with a planted bug.
const CHECKS: [Check; 11] = [
    Check::AcknowledgedAppendsStay,
    Check::NothingIsInvented,
    Check::ErrorsTellTheTruth,
    Check::ReadsFollowTheOrder,
    Check::BatchesAreWhole,
    Check::NewEntriesAreDeliveredOnce,
    Check::ClaimsWait,
    Check::AcknowledgedEntriesRest,
    Check::DeliveriesAreComplete,
    Check::EndingsAgree,
    Check::ReplicasAgree,
];
/// The time limit of each step of the recovery.
const RECOVERY: Duration = Duration::from_secs(60);
/// All processes have the same clock, but the times of the history are rounded.
const CLOCK_SKEW_MS: u64 = 5;

/// Clients that make about 100 calls in a second. Beyond ten minutes they are slower, so that the history stays small.
pub(super) fn workload(cluster: &Cluster, seed: u64, duration: Duration) -> Result<Workload, Error> {
    let load = Load {
        producers: 3,
        careless: 2,
        small_streams: 2,
        keyed: 0,
        guarded: 0,
        trimmers: 0,
        deleters: 0,
        changers: 0,
        large_one_in: 0,
        // Each error in the timeline then has a fault as its cause.
        leave_one_in: 0,
        hurry_one_in: 2,
        resp_one_in: 2,
        pause_max_ms: (duration.as_secs() / 3).max(200),
        ..Load::default()
    };
    let history = History::new(Trace::new(cluster.time.clone(), Some(&cluster.data_dir().join("history.log")))?);
    let workload = Workload::new(Arc::new(TcpConnector), cluster.endpoints(), load, seed, history, Marks::default());
    Ok(workload.on_shared_cluster(cluster.addresses(|ports| Some(ports.redis)), PREFIX))
}

/// Repeats an attempt until it succeeds. Returns its last error after [`RECOVERY`].
async fn eventually<T>(cluster: &Cluster, attempt: impl AsyncFn() -> Result<T, String>) -> Result<T, String> {
    let start = Instant::now();
    loop {
        if let Some(node) = cluster.members().find(|node| node.pid().is_none()) {
            return Err(format!("node {} is down", node.number));
        }
        match attempt().await {
            Err(_) if start.elapsed() < RECOVERY => sleep(5 * POLL_INTERVAL).await,
            result => return result.map_err(|problem| format!("after {RECOVERY:?}, {problem}")),
        }
    }
}

/// Waits until all nodes serve, and new entries are appended and delivered.
pub(super) async fn until_serving(cluster: &Cluster, workload: &Workload) -> Result<(), String> {
    eventually(cluster, async || cluster.agreement().await).await?;
    for (node, endpoint) in cluster.members().zip(cluster.endpoints()) {
        let reads = async || Client::connect(ClientOptions::new([&endpoint]))?.list_streams(PREFIX, None).await;
        eventually(cluster, async || {
            reads().await.map_err(|error| format!("node {} serves no read: {error}", node.number))
        })
        .await?;
    }
    let before = workload.history().tally();
    let works = async || {
        let now = workload.history().tally();
        let has_progress = before.appended < now.appended && before.delivered < now.delivered;
        has_progress.then_some(()).ok_or_else(|| "no new entry was appended and delivered".to_owned())
    };
    eventually(cluster, works).await
}

/// Drains the groups and reads everything, before and after all nodes are killed.
async fn read_twice(cluster: &Cluster, workload: &Workload, replicas: &mut Vec<ReplicaEnd>) -> Result<(), String> {
    let has_read = async || {
        workload.has_read().then_some(()).ok_or_else(|| format!("the clients wait for {}", workload.waits_for()))
    };
    let has_same_index = async || {
        let statuses = cluster.agreement().await?;
        let indexes: Vec<_> = statuses.iter().map(|status| status.applied_index).collect();
        let is_same = indexes.windows(2).all(|pair| pair[0] == pair[1]);
        is_same.then_some(statuses).ok_or_else(|| format!("the nodes have applied the indexes {indexes:?}"))
    };
    until_serving(cluster, workload).await?;
    workload.drain();
    eventually(cluster, has_read).await?;
    // Before the restart, because a replay of the log can remove a difference.
    replicas.extend(cluster.members().zip(eventually(cluster, has_same_index).await?).map(|(node, status)| {
        ReplicaEnd {
            node: format!("node {}", node.number),
            applied_index: status.applied_index,
            state_digest: status.state_digest,
        }
    }));
    for fault in [Fault::Kill(Targets(vec![Target::All])), Fault::Heal(None)] {
        cluster.inject(&fault).await.map_err(|error| error.to_string())?;
    }
    eventually(cluster, async || cluster.agreement().await).await?;
    workload.read_again();
    eventually(cluster, has_read).await
}

/// Collects the final state of a repaired cluster, and checks that it has recovered.
pub(super) async fn collect(cluster: &Cluster, workload: &Workload) -> (Evidence, Vec<CheckResult>) {
    let (mut replicas, faults) = (Vec::new(), grouped(cluster.faults.lock().record.len() as u64));
    let stalled = read_twice(cluster, workload, &mut replicas).await.err().map(|problem| (cluster.now_ms(), problem));
    let mut evidence = Evidence { replicas, clock_skew_ms: Some(CLOCK_SKEW_MS), ..workload.evidence() };
    if workload.readings() == 0 {
        // What can still be read may show the cause. Calls that are under way must end first, or their entries would seem lost.
        workload.set_suspended(true);
        let is_quiet = || workload.history().with_calls(|calls| calls.iter().all(|call| call.response.is_some()));
        let read = async {
            while !is_quiet() {
                sleep(5 * POLL_INTERVAL).await;
            }
            workload.read_all().await
        };
        if let Ok(Ok(end)) = timeout(RECOVERY / 3, read).await {
            evidence = Evidence { end, calls: workload.history().calls(), ..evidence };
        }
    }
    let result = |check: Check, counted, problem: Option<(u64, String)>| CheckResult {
        name: check.name().to_owned(),
        counted,
        failure: problem.map(|(at_ms, problem)| Failure { problem, at_ms: Some(at_ms), calls: Vec::new() }),
    };
    let results = vec![
        result(Check::NodesKeepRunning, format!("{} nodes", cluster.nodes.len()), cluster.first_crash.lock().clone()),
        result(Check::ServiceReturns, format!("{faults} faults"), stalled),
    ];
    (evidence, results)
}

/// Runs the checks for which the evidence suffices. If it lacks a part, [`collect`] has reported a failure.
pub(super) fn check(evidence: &Evidence) -> Vec<CheckResult> {
    let can_run = |check: &Check| match check {
        Check::EndingsAgree => !evidence.later.is_empty(),
        Check::ReplicasAgree => !evidence.replicas.is_empty(),
        _ => !evidence.end.streams.is_empty(),
    };
    let violations = checks::check(evidence);
    // The workload gives the other checks little to examine, so they appear only if they fail.
    let others = violations.iter().map(|violation| violation.property).filter(|check| !CHECKS.contains(check));
    CHECKS
        .into_iter()
        .chain(others)
        .filter(can_run)
        .map(|check| CheckResult::of(check, evidence, &violations))
        .collect()
}
