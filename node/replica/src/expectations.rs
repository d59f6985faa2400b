//! Problems that last until they are repaired, or until an operator accepts them.
//!
//! The leader records in the [`Expectations`] of the cluster what it observes. While the cluster is held, it cannot, so each
//! node judges by the record together with its own observations.
//!
//! The record also has the *overruled* clusters: other sites beside which an operator has let this one accept writes.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::sync::atomic::Ordering;
use std::time::Duration;

use millstream_node_types::NodeId;
use millstream_streams::limits::DATABASES;
use millstream_streams::{Expectations, OtherCluster, SetExpectations, State};
use millstream_text::time::{self, Zone};

use super::handle::{Health, Replica};
use super::hold::HoldKind;
use super::locations::Locations;

/// The time between two comparisons of the record with the leader's observations.
const INTERVAL: Duration = Duration::from_millis(250);
/// The earlier clusters that a problem names.
const NAMED_MAX: usize = 3;

const NO_ARCHIVE: &str = "this data has had an archive, but --archive is not set, so there is no backup and no mistake can be undone; \
                          restart the nodes with --archive, or run `millstream cluster accept no-archive` if that is intended";

/// A problem whose cause an operator may have intended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AcceptableProblem {
    /// The cluster has fewer voters than it has had.
    FewerVoters,
    /// It has had an archive, and has none now.
    NoArchive,
    /// It began empty beside the archive of an earlier cluster.
    EmptyStart,
    /// It has other addresses than the cluster that has written its archive.
    NewAddress,
    /// It was the standby of a cluster that also accepts writes.
    BothSites,
}

/// Records the observations of this node while it leads.
pub(crate) fn record_expectations(replica: &Replica) {
    replica.spawn_until_stopping(|replica| async move {
        let shared = &replica.inner.shared;
        let data = shared.data.clone();
        // The tasks of the archive report a file that cannot be read.
        if let Ok(Some(locations)) = shared.world.blocking(move || Locations::load(&data.world, &data.data_dir)).await {
            shared.archive.was_used.store(locations.archive.is_some(), Ordering::Relaxed);
            *shared.hold.reason.lock() = locations.restore_doubt;
        }
        loop {
            replica.health().record_observations().await;
            tokio::time::sleep(INTERVAL).await;
        }
    });
}

/// The voters that a cluster must keep once it has had these. A further voter beyond an odd number lets it survive no further failure, and
/// is usual during a replacement.
fn voters_to_keep(voters: u32) -> u32 {
    if voters < 3 { 0 } else { (voters - 1) / 2 * 2 + 1 }
}

fn has_no_keys(state: &State) -> bool {
    (0..DATABASES).all(|db| state.key_count(db) == 0)
}

fn overruled(expectations: &Expectations) -> impl Iterator<Item = &String> {
    expectations.other_clusters.iter().filter(|other| other.location.is_empty()).map(|other| &other.cluster_id)
}

fn overrule(expectations: &mut Expectations, cluster_id: String) {
    if overruled(expectations).all(|id| *id != cluster_id) {
        let other = OtherCluster { cluster_id, location: String::new(), unix_ms: 0, is_missed: false };
        expectations.other_clusters.push(other);
    }
}

impl Health<'_> {
    /// The record in the state, and the same with the observations of this node.
    pub(crate) fn expectations(self) -> (Expectations, Expectations) {
        let shared = &self.replica.inner.shared;
        let (recorded, successor) =
            self.replica.with_state(|state| (state.expectations().clone(), shared.hold.overruled(state)));
        let mut observed = recorded.clone();
        observed.voters = recorded.voters.max(voters_to_keep(self.replica.members().voters().len() as u32));
        // Earlier versions have no record, and the flag may have been lost with the upgrade, or be missing on a released standby.
        let had_archive = shared.archive.was_used.load(Ordering::Relaxed) || shared.config.archive.source.is_some();
        if shared.config.archive.store.is_some() || had_archive && recorded.has_archive.is_none() {
            observed.has_archive = Some(true);
        }
        let known: BTreeSet<_> = recorded.other_clusters.iter().map(|other| &other.cluster_id).collect();
        let found = shared.archive.other_clusters.lock().clone();
        observed.other_clusters.extend(found.into_iter().filter(|other| !known.contains(&other.cluster_id)));
        if let Some(cluster_id) = successor {
            overrule(&mut observed, cluster_id);
        }
        (recorded, observed)
    }

    /// Whether the cluster has neither data nor a record of an archive, as at its first start and after the loss of all disks.
    pub fn is_new(self) -> bool {
        self.replica.with_state(|state| {
            !state.is_restored() && state.expectations().has_archive.is_none() && has_no_keys(state)
        })
    }

    /// The ids of the other sites beside which an operator has let this cluster accept writes.
    pub fn overruled_clusters(self) -> Vec<String> {
        overruled(&self.expectations().1).cloned().collect()
    }

    /// The command that adds a cluster to [those](Self::overruled_clusters); `None` if the record has it. The state must be current.
    pub fn overruling(self, cluster_id: String) -> Option<SetExpectations> {
        let from = self.replica.with_state(|state| state.expectations().clone());
        let mut to = from.clone();
        overrule(&mut to, cluster_id);
        (to != from).then(|| SetExpectations { from: from.into(), to: to.into() })
    }

    /// Brings the record up to date if this node leads and can. The next call repeats what fails.
    pub async fn record_observations(self) {
        // With a record of its archive, a cluster no longer counts as new.
        if self.replica.leader().leads_for().is_none()
            || self.replica.standby().awaits_start_check()
            || self.replica.hold().is_some_and(|kind| kind != HoldKind::Empty)
        {
            return;
        }
        let (from, to) = self.expectations();
        if from != to && self.replica.with_state(|state| state.cluster_id().is_some()) {
            let _ =
                self.replica.writes().propose(None, SetExpectations { from: from.into(), to: to.into() }.into()).await;
        }
    }

    /// Whether this cluster began empty beside the archive of an earlier one, and no operator has accepted that.
    pub fn has_empty_start(self) -> bool {
        !self.replica.inner.shared.hold.is_standby()
            && self.expectations().1.other_clusters.iter().any(|it| it.is_missed)
    }

    /// The problems of the archive that follow from the expectations.
    pub(crate) fn unmet(self, expectations: &Expectations) -> impl Iterator<Item = String> {
        // While the flag is added or removed node by node, the archive depends on the leader.
        let lacks_archive = expectations.has_archive == Some(true)
            && self.replica.config().archive.store.is_none()
            && (self.replica.leader().leads_for().is_some() || self.members_with_archive().is_empty());
        self.describe_empty_start(&expectations.other_clusters)
            .into_iter()
            .chain(lacks_archive.then(|| NO_ARCHIVE.to_owned()))
    }

    fn describe_empty_start(self, others: &[OtherCluster]) -> Option<String> {
        let mut missed: Vec<_> = others.iter().filter(|other| other.is_missed).collect();
        missed.sort_by_key(|other| Reverse(other.unix_ms));
        let is_held = self.replica.hold() == Some(HoldKind::Empty);
        let Some(OtherCluster { location, .. }) = missed.first() else {
            // Until the leader has recorded what it has found.
            return is_held
                .then(|| "this cluster accepts no writes until `millstream cluster accept empty-start`".to_owned());
        };
        let name =
            |it: &&OtherCluster| format!("cluster {} up to {}", it.cluster_id, time::format(it.unix_ms, Zone::Utc));
        let mut names: Vec<_> = missed.iter().take(NAMED_MAX).map(name).collect();
        names.extend((NAMED_MAX < missed.len()).then(|| format!("{} more", missed.len() - NAMED_MAX)));
        let (condition, loss) = match self.replica.with_state(has_no_keys) {
            true if is_held => ("accepts no writes: it is", ""),
            true => ("is", ""),
            false => ("began", " in place of the present keys"),
        };
        Some(format!(
            "this cluster {condition} empty, but {location} has the archive of {}; if that cluster still runs, leave its nodes as \
             they are, and check whether this node lacks --join; otherwise, to get that data back{loss}, start all nodes with empty \
             data directories, --restore latest and --source-cluster ID, or run `millstream cluster accept empty-start` if the new \
             start is intended",
            names.join(" and ")
        ))
    }

    /// The clusters that have been found beside the archive.
    pub fn other_clusters(self) -> Vec<OtherCluster> {
        self.expectations().1.other_clusters
    }

    /// Adds to [those clusters](Self::other_clusters).
    pub fn note_other_clusters(self, found: Vec<OtherCluster>) {
        self.replica.inner.shared.archive.other_clusters.lock().extend(found);
    }

    /// The `--archive` of each other member that answers this node, or the words "not set".
    pub fn archive_flags(self) -> impl Iterator<Item = (NodeId, String)> + use<> {
        let others = self.replica.inner.shared.contact.reach.facts(None).into_iter();
        others.filter_map(|(id, mut facts)| Some((id, facts.flags.remove("--archive")?)))
    }

    /// The members that answer this node and have `--archive`.
    fn members_with_archive(self) -> BTreeSet<NodeId> {
        let others = self.archive_flags().filter(|(_, location)| location != "not set");
        let own = self.replica.config().archive.store.as_ref().map(|_| self.replica.config().node_id);
        others.map(|(id, _)| id).chain(own).collect()
    }

    /// The command that accepts a problem as it is now; `None` if the cluster does not have it. The state must be current.
    ///
    /// # Errors
    ///
    /// The reason why the problem cannot be accepted, for the operator.
    pub fn acceptance(self, problem: AcceptableProblem) -> Result<Option<SetExpectations>, String> {
        let (from, observed) = self.expectations();
        let mut to = observed.clone();
        match problem {
            AcceptableProblem::FewerVoters => to.voters = to.voters.min(self.replica.members().voters().len() as u32),
            AcceptableProblem::NoArchive => {
                // Such a member would record the archive again as soon as it leads.
                let members = self.members_with_archive();
                if !members.is_empty() {
                    return Err(format!("--archive is still set on {}", millstream_health::nodes(&members)));
                }
                to.has_archive = to.has_archive.map(|_| false);
            }
            AcceptableProblem::EmptyStart => to.other_clusters.iter_mut().for_each(|other| other.is_missed = false),
            // Only the archiver knows these.
            AcceptableProblem::NewAddress | AcceptableProblem::BothSites => {}
        }
        Ok((to != observed).then(|| SetExpectations { from: from.into(), to: to.into() }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_voters_that_add_to_the_tolerated_failures_must_stay() {
        assert_eq!([0, 1, 2, 3, 4, 5, 6, 7].map(voters_to_keep), [0, 0, 0, 3, 3, 5, 5, 7]);
    }
}
