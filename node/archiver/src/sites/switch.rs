//! What the nodes of a cluster do during and after a planned switch. The client library directs its steps.

use std::time::Duration;

use millstream_node_archive::{Archive, ArchiveError};
use millstream_streams::{ClusterHold, SetHold, Switch};

use super::agreement::{another_follows, store_state};
use super::record::Record;
use crate::handle::Archiver;
use crate::progress::Subject;
use millstream_node_replica::{HoldKind, is_planned};

/// In the name of a standby, these words are between its addresses and its archive.
const WITH_ARCHIVE: &str = " with the archive ";

/// A cluster or a standby, as one of its nodes knows it.
#[derive(Debug, Clone)]
pub struct Site {
    /// The id of the cluster, or of the one that a standby follows.
    pub cluster_id: String,
    /// The name of a standby, which is equal on all its nodes.
    pub standby: Option<String>,
    /// The last applied log index.
    pub log_index: u64,
    pub switch: Option<Switch>,
    /// For a standby whose cluster may still accept writes: the time since its last sign of life.
    pub source_seen: Option<Duration>,
}

impl Site {
    /// The switch, if it is final and names this standby.
    pub(crate) fn handed_over(&self) -> Option<&Switch> {
        self.switch.as_ref().filter(|switch| switch.is_final && Some(&switch.standby) == self.standby.as_ref())
    }

    /// The problem of a standby whose cluster has switched to another one. The old cluster still gives signs of life.
    pub(crate) fn switched_elsewhere(&self) -> Option<String> {
        let Switch { standby, successor_id, .. } =
            self.switch.as_ref().filter(|switch| switch.is_final && self.handed_over().is_none())?;
        if standby.is_empty() {
            return Some(format!(
                "the cluster that this standby follows was replaced by the cluster {successor_id}; to follow that one, restart this \
                 standby with its archive in --standby-of, and --source-cluster {successor_id}"
            ));
        }
        let (addresses, first, location) = match standby.split_once(WITH_ARCHIVE) {
            Some((addresses, location)) => (addresses, "", location),
            None => (standby.as_str(), "give it --archive LOCATION, and ", "LOCATION"),
        };
        Some(format!(
            "the cluster that this standby follows has switched to the site at {addresses}; to follow that site, {first}restart this \
             standby with --standby-of {location} --source-cluster {successor_id}"
        ))
    }
}

impl Archiver {
    /// The site of this node.
    pub fn site(&self) -> Site {
        let (log_index, switch) =
            self.replica.reads().with_complete_state(|index, state| (index, state.switch().cloned()));
        let standby = self.is_standby().then(|| {
            let addresses = self.config().initial_members.values().cloned().collect::<Vec<_>>().join(",");
            let archive = self.config().archive.store.as_ref().map(|it| format!("{WITH_ARCHIVE}{}", it.location()));
            addresses + &archive.unwrap_or_default()
        });
        let cluster_id = self.cluster_id().to_string();
        let source_seen = self.source_seen.lock().map(|(at, age)| at.elapsed() + age);
        Site { cluster_id, standby, log_index, switch, source_seen }
    }

    /// The cluster that this node has followed as a standby, before it was released.
    pub fn former_cluster(&self) -> Option<String> {
        self.record().chosen.map(|promotion| promotion.source_id)
    }

    /// The successor of this node's former cluster, until the node has loaded a base of it.
    pub(crate) fn awaited_successor(&self) -> Option<String> {
        let follows = self.record().follows;
        follows.filter(|id| self.site().switch.is_some_and(|switch| switch.successor_id == *id))
    }

    /// Returns true if the archive of `--standby-of` has a base of the successor.
    pub async fn has_found_successor(&self, switch: &Switch) -> Result<bool, ArchiveError> {
        let Some(store) = &self.config().archive.source else { return Ok(false) };
        Ok(!Archive::new(store.clone(), &switch.successor_id).bases().await?.complete.is_empty())
    }

    /// Why this standby could not archive anything after a switch.
    pub fn future_archive_problem(&self) -> Option<String> {
        self.progress.problem(Subject::FutureArchive)
    }
}

/// Reacts to the changes of the cluster's hold.
pub(crate) fn watch_hold(archiver: &Archiver) {
    archiver.spawn_until_stopping(|archiver| async move {
        let mut hold = archiver.replica.standby().hold_of_cluster();
        if hold.borrow().is_some() {
            hold.mark_changed();
        }
        loop {
            let is_switch = archiver.site().switch.is_some();
            let has_changed = tokio::select! {
                biased;
                _ = hold.changed() => true,
                () = tokio::time::sleep(archiver.config().archive.interval), if is_switch => false,
            };
            if has_changed {
                // The standby waits for this entry while no site accepts writes.
                archiver.progress.upload_now.notify_one();
                // A start with --standby-of looks for the hold in the checkpoint.
                let _ = store_state(&archiver).await;
            }
            let result = follow_successor(&archiver).await;
            archiver.progress.report_result(Subject::Standby, "this node cannot become a standby", &result);
        }
    });
}

/// Lets this node restart as a standby when its cluster has found a base of the successor. Until then, the switch may have to
/// be repeated or aborted, and this cluster may have the only copy of the data.
async fn follow_successor(archiver: &Archiver) -> Result<(), ArchiveError> {
    // After a promotion, this cluster may have the only copy of its last writes. But a leader of the preceding release can have
    // decided to follow, and then the other nodes have left.
    let may_follow = |switch: &Switch| is_planned(switch) || switch.found_by.is_some();
    let Some(switch) = archiver.site().switch.filter(may_follow) else { return Ok(()) };
    if archiver.config().archive.source.is_none() || !agree_to_follow(archiver, &switch).await? {
        return Ok(());
    }
    store_state(archiver).await.map_err(ArchiveError::Local)?;
    let record = Record { follows: Some(switch.successor_id), ..Record::default() };
    archiver.in_data_dir(move |world, data_dir| record.store(world, data_dir)).await?;
    archiver.store_hold(Some(HoldKind::Switched)).await?;
    archiver.restarts.send_replace(true);
    std::future::pending().await
}

/// Returns true if [`Switch::found_by`] is committed; the leader proposes it. The log orders that step against a forced abort, and only
/// the first of them has an effect. A node that decided alone could discard an abort, and the writes after it.
async fn agree_to_follow(archiver: &Archiver, switch: &Switch) -> Result<bool, ArchiveError> {
    if switch.found_by.is_some() {
        return Ok(true);
    }
    if archiver.replica.leader().leads_for().is_some() {
        if !archiver.has_found_successor(switch).await? {
            return Ok(false);
        }
        let found = Switch { is_final: true, found_by: Some(archiver.config().node_id), ..switch.clone() };
        let step = SetHold {
            expected: Some(ClusterHold::Switch(switch.clone())),
            hold: Some(ClusterHold::Switch(found.clone())),
        };
        // The next look repeats what fails.
        let _ = archiver.replica.writes().propose(None, step.into()).await;
        if archiver.site().switch == Some(found) {
            return Ok(true);
        }
    }
    // The nodes that know of the step leave the cluster, so no leader may remain to tell this one.
    Ok(another_follows(archiver, &switch.successor_id).await)
}
