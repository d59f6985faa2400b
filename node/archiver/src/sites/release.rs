//! Releases a standby. Once a node has made its promise, the nodes complete the release without the operator.

use std::time::Duration;

use futures::future::join_all;
use millstream_node_archive::{Archive, ArchiveError, Point};
use millstream_node_network::{JoinRequest, ask_to_join};
use millstream_streams::State;
use tokio::time::{Instant, sleep, timeout};

use super::agreement::{self, others_needed, reach, store_state};
use super::hold_file;
use super::record::{Order, Promotion};
use crate::handle::Archiver;
use crate::progress::Subject;
use millstream_node_replica::HoldKind;

/// A release waits this long for the next part of the archive, which may have been lost with the cluster, and for the other nodes.
const CATCH_UP_TIME: Duration = Duration::from_secs(10);
/// The time between two questions whether the other nodes were released.
const ASK_INTERVAL: Duration = Duration::from_secs(1);
/// The longest pause between two attempts of a call, in milliseconds. It is random, so that concurrent calls do not displace each other.
const PAUSE_MS_MAX: u64 = 300;
/// The time between two questions whether the other nodes have restarted.
const RESTART_INTERVAL: Duration = Duration::from_millis(50);

/// The result of a release.
#[derive(Debug)]
pub struct Released {
    /// What the node was before.
    pub kind: Option<HoldKind>,
    pub at: Point,
    /// Why a standby may lack the end of the archive.
    pub problem: Option<String>,
}

impl Archiver {
    /// Ends the hold of this node, but not that of its cluster. A standby first applies the rest of the archive if it can, and
    /// [must restart](Self::promoted).
    pub async fn release(&self) -> Result<Released, ArchiveError> {
        let (kind, mut problem, mut chosen_index) = (self.replica.standby().hold_of_node(), None, None);
        if self.is_standby() {
            // This may be meant as the abort of a switch. Only if the successor is lost, the old data is better than none.
            if self.awaited_successor().is_some() && self.progress.problem(Subject::Standby).is_none() {
                let problem =
                    "the switch is complete, and this site is loading the data of the second one as its standby";
                return Err(ArchiveError::Invalid(problem.to_owned()));
            }
            if self.record().promised.is_none() {
                problem = self.wait_for_archive().await;
            }
            // The first site looks for its successor by the id of the switch.
            let (cluster_id, least_index) = match self.site().handed_over() {
                Some(switch) if self.is_past_cluster(&switch.successor_id).await => {
                    (self.new_cluster_id(), switch.stopped_at)
                }
                Some(switch) => (switch.successor_id.clone(), switch.stopped_at),
                None => (self.new_cluster_id(), 0),
            };
            chosen_index = Some(self.release_standby(cluster_id, least_index).await?);
        } else if kind.is_some() {
            let _turn = self.turn.lock().await;
            self.store_hold(None).await?;
            self.replica.standby().release_node();
        }
        let point = |index, state: &State| Point { log_index: chosen_index.unwrap_or(index), unix_ms: state.unix_ms() };
        let at = self.replica.reads().with_complete_state(point);
        Ok(Released { kind, at, problem })
    }

    /// Whether this standby is outdated, and its site has already been the cluster `cluster_id`. A second cluster with that id would
    /// write to the archive of the first.
    async fn is_past_cluster(&self, cluster_id: &str) -> bool {
        let is_outdated = self.progress.problem(Subject::Successor).is_some();
        let Some(store) = self.config().archive.store.clone().filter(|_| is_outdated) else { return false };
        let archive = Archive::new(store, cluster_id);
        matches!(timeout(CATCH_UP_TIME, archive.heartbeat()).await, Ok(Ok(Some(_))))
    }

    /// Turns this standby into the cluster `cluster_id`, with the log at least up to `least_index`. Returns the actual index.
    pub async fn release_standby(&self, cluster_id: String, least_index: u64) -> Result<u64, ArchiveError> {
        if self.applied_index() == 0 {
            return Err(ArchiveError::Invalid("the standby has no data yet".to_owned()));
        }
        let order = Order { cluster_id, least_index };
        // An attempt also fails if that of another node has succeeded, because the nodes then restart.
        let chosen = || self.record().chosen;
        let attempt = || async { agreement::propose(self, &order).await.or_else(|problem| chosen().ok_or(problem)) };
        let promotion = self.repeat("the standby cannot be released", attempt).await?;
        if timeout(CATCH_UP_TIME, self.promoted()).await.is_err() {
            return Err(ArchiveError::local(
                "the standby is released, but this node cannot restart yet; check its health",
            ));
        }
        Ok(promotion.log_index)
    }

    /// Waits until this node and a majority of the standby have the log up to `index`.
    pub async fn wait_for_standby(&self, index: u64) -> Result<(), ArchiveError> {
        self.repeat("the standby has not caught up", || agreement::check_majority(self, index)).await
    }

    /// A new id for a successor of this cluster, or of the one that this standby follows.
    pub fn new_cluster_id(&self) -> String {
        millstream_streams::successor_id(&self.cluster_id(), self.random())
    }

    /// Resolves when this node must restart: a standby to become a cluster, or a cluster to become the standby of its successor.
    pub async fn promoted(&self) {
        // The sender lives as long as `self`.
        let _ = self.restarts.subscribe().wait_for(|restarts| *restarts).await;
    }

    async fn repeat<T, F>(&self, failure: &str, attempt: impl Fn() -> F) -> Result<T, ArchiveError>
    where
        F: Future<Output = Result<T, String>>,
    {
        let config = self.config();
        if config.other_initial_members().count() == config.initial_members.len() {
            return Err(ArchiveError::Invalid(format!("{failure}: this node is not among its --initial-members")));
        }
        let end = Instant::now() + CATCH_UP_TIME;
        loop {
            match attempt().await {
                Err(_) if Instant::now() < end && self.replica.is_ready() => {}
                result => return result.map_err(|problem| ArchiveError::Invalid(format!("{failure}: {problem}"))),
            }
            sleep(Duration::from_millis(self.random() % PAUSE_MS_MAX)).await;
        }
    }

    pub(super) async fn store_hold(&self, kind: Option<HoldKind>) -> std::io::Result<()> {
        self.in_data_dir(move |world, data_dir| hold_file::store(world, data_dir, kind)).await
    }

    /// Waits while a standby gets closer to the present end of its archive. Returns why it may lack entries.
    async fn wait_for_archive(&self) -> Option<String> {
        let Some(archive) = self.archive() else { return Some("the standby has no archive".to_owned()) };
        let mut applied = self.replica.reads().applied();
        let index = *applied.borrow();
        let end = match timeout(CATCH_UP_TIME, archive.log_after(index)).await {
            Ok(Ok(log)) => log.last().map_or(index, |(name, _)| name.last),
            Ok(Err(error)) => return Some(error.to_string()),
            Err(_) => return Some("the object store does not answer".to_owned()),
        };
        self.progress.list_now.notify_one();
        while *applied.borrow_and_update() < end {
            if timeout(CATCH_UP_TIME, applied.changed()).await.is_err() {
                return Some(format!("the archive has entries up to log index {end}"));
            }
        }
        let progress = &self.progress;
        progress.problem_of_source().or_else(|| progress.problem(Subject::Standby))
    }
}

/// Lets this node of a standby restart as soon as a promotion is chosen.
pub(crate) fn complete_release(archiver: &Archiver) {
    archiver.spawn_until_stopping(|archiver| async move {
        let mut record = archiver.record.subscribe();
        tokio::select! {
            biased;
            chosen = record.wait_for(|record| record.chosen.is_some()) => drop(chosen),
            () = continue_agreement(&archiver) => {}
        }
        let Some(promotion) = archiver.record().chosen else { return };
        while let Err(problem) = prepare_restart(&archiver, &promotion).await {
            report(&archiver, &problem);
            sleep(ASK_INTERVAL).await;
        }
    });
}

fn report(archiver: &Archiver, problem: &str) {
    let problem = format!("the release of this standby has begun, but is not complete: {problem}");
    archiver.progress.report(Subject::Release, Some(problem));
}

/// Asks for the decision of the other nodes, and takes over an attempt that makes no progress.
async fn continue_agreement(archiver: &Archiver) {
    loop {
        let before = archiver.record();
        let mut result = agreement::learn(archiver).await;
        sleep(ASK_INTERVAL + Duration::from_millis(archiver.random() % PAUSE_MS_MAX)).await;
        let is_stuck = before == archiver.record() && archiver.applied_index() != 0;
        if let Some((_, order)) = before.promised.filter(|_| is_stuck) {
            result = agreement::propose(archiver, &order).await.map(drop);
        }
        if let Err(problem) = result {
            report(archiver, &problem);
        }
    }
}

async fn prepare_restart(archiver: &Archiver, promotion: &Promotion) -> Result<(), String> {
    if archiver.record().promised.is_some() {
        // If that fails, the node gets a snapshot from the new leader.
        reach(archiver, promotion.log_index).await;
    }
    let _turn = archiver.turn.lock().await;
    store_state(archiver).await?;
    archiver.store_hold(Some(HoldKind::Promoted)).await.map_err(|error| error.to_string())?;
    archiver.restarts.send_replace(true);
    Ok(())
}

/// Begins the first election of a released standby as soon as a majority has restarted. The election timeout would be most of the pause
/// of a switch.
pub(crate) fn elect_founder(archiver: &Archiver) {
    let node_id = archiver.config().node_id;
    let is_founder = |it: &Promotion| it.founder == node_id && 1 < it.members.len();
    let Some(promotion) = archiver.record().chosen.filter(is_founder) else { return };
    archiver.spawn_until_stopping(|archiver| async move {
        let request = JoinRequest { node_id, incarnation: 0, peer_address: String::new(), only_ask: true };
        while *archiver.replica.storage().log_indexes().end() <= promotion.restored_at {
            let ask = |address| ask_to_join(archiver.world(), address, request.clone(), 4 * RESTART_INTERVAL);
            let asking: Vec<_> = archiver.config().other_initial_members().map(ask).collect();
            let answers = join_all(asking).await;
            if others_needed(&archiver)
                <= answers.iter().flatten().filter(|it| it.cluster_id == promotion.cluster_id).count()
            {
                return archiver.replica.standby().start_election().await;
            }
            sleep(RESTART_INTERVAL).await;
        }
    });
}
