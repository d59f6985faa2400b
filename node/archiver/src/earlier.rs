//! The archives of earlier clusters and locations.
//!
//! Only the locations in the flags of the node count. Otherwise a client could make the node read any directory, or send requests
//! with its keys to any server.

use std::cmp::Reverse;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use millstream_node_archive::{Archive, ArchiveError, Bases, Point};
use millstream_node_replica::Freshness;
use millstream_objects::ObjectStore;
use millstream_streams::limits::CLUSTER_ID_BYTES_MAX;
use millstream_streams::{ClusterHold, OtherCluster, SetHold, State};

use crate::handle::Archiver;
use crate::progress::Subject;

/// The longest wait for the clusters of a location, which may have been lost with its site.
const LISTING_TIME: Duration = Duration::from_secs(5);
/// The time between two looks at the state and the role of a node whose cluster is new. Its first write waits for that.
const START_POLL: Duration = Duration::from_millis(20);
/// The time limit of the first look at the other clusters.
const START_TIME: Duration = Duration::from_secs(30);

impl Archiver {
    /// Finds an archive among the locations in the flags of this node. The present archive is the result only if no other one matches,
    /// or if neither argument is given. Without `cluster_id`, an earlier location of this cluster precedes the other clusters there.
    ///
    /// # Errors
    ///
    /// [`ArchiveError::Invalid`] with the choices, unless the arguments select one archive. The error of a location that might have
    /// the archive, and cannot be listed.
    pub async fn earlier_archive(
        &self,
        location: Option<&str>,
        cluster_id: Option<&str>,
    ) -> Result<Archive, ArchiveError> {
        select(self.config().archive.locations(), self.archive(), location, cluster_id).await
    }

    /// Each archive besides the present one, with its end if that is known, the newest first. Locations that do not answer are left out.
    pub async fn earlier_archives(&self) -> Vec<(Archive, Option<Point>)> {
        let (mut archives, _) = list(&self.config().archive.locations()).await;
        let present = self.archive();
        archives.retain(|archive| Some(archive) != present.as_ref());
        let with_end = |archive: Archive| async move {
            let end = tokio::time::timeout(LISTING_TIME, archive.end()).await;
            (archive, end.ok().and_then(Result::ok).flatten())
        };
        let mut earlier = join_all(archives.into_iter().map(with_end)).await;
        earlier.sort_by_key(|(_, end)| Reverse(end.map(|end| end.unix_ms)));
        earlier
    }
}

/// Lets a new cluster accept writes once its leader has found no earlier cluster in the archive, and holds it otherwise. After the loss
/// of all disks, the nodes form a new cluster, which clients would take for the old one. A cluster with data never waits for the store.
pub(crate) fn check_start(archiver: &Archiver) {
    let is_due =
        |archiver: &Archiver| archiver.replica.standby().awaits_start_check() && archiver.replica.health().is_new();
    if !is_due(archiver) {
        return archiver.replica.standby().end_start_check();
    }
    archiver.spawn_until_stopping(|archiver| async move {
        while is_due(&archiver) {
            let Some(archive) = archiver.archive().filter(|_| archiver.replica.leader().leads_for().is_some()) else {
                archiver.progress.report(Subject::FirstStart, None);
                tokio::time::sleep(START_POLL).await;
                continue;
            };
            let result = hold_if_preceded(&archiver, &archive).await;
            let failure = "this new cluster accepts no writes until it can look for an earlier one in its archive";
            archiver.progress.report_result(Subject::FirstStart, failure, &result);
            match result {
                Ok(true) => break,
                Ok(false) => tokio::time::sleep(START_POLL).await,
                Err(_) => tokio::time::sleep(archiver.config().archive.interval).await,
            }
        }
        archiver.progress.report(Subject::FirstStart, None);
        archiver.replica.standby().end_start_check();
        archiver.replica.health().record_observations().await;
    });
}

/// Returns false if this node could not act as the leader.
async fn hold_if_preceded(archiver: &Archiver, archive: &Archive) -> Result<bool, ArchiveError> {
    let replica = &archiver.replica;
    // Any cluster can look new while it replays the start of its log.
    if replica.reads().barrier(Freshness::Linearizable).await.is_err() || !replica.health().is_new() {
        return Ok(false);
    }
    let late = |_| ArchiveError::Unavailable(format!("{} does not answer", archive.location()));
    tokio::time::timeout(START_TIME, find_other_clusters(archiver, archive)).await.map_err(late)??;
    if !replica.health().has_empty_start() {
        return Ok(true);
    }
    // Another node may have led during the search.
    if replica.health().is_new() {
        let hold = SetHold { expected: None, hold: Some(ClusterHold::Restored) };
        let _ = replica.writes().propose(None, hold.into()).await;
    }
    Ok(replica.hold().is_some())
}

/// Looks for other clusters at the location of `archive`, until the future is dropped. A cluster with data may have got that location
/// later, or a file system may have been mounted late. A restored cluster has not begun empty.
pub(crate) async fn watch_other_clusters(archiver: &Archiver, archive: &Archive) -> Infallible {
    let options = &archiver.config().archive;
    while !archiver.replica.with_state(State::is_restored) {
        // A failure of the store has its own report.
        let is_done = find_other_clusters(archiver, archive).await.is_ok();
        tokio::time::sleep(if is_done { options.maintenance_interval() } else { options.interval }).await;
    }
    std::future::pending().await
}

/// Each cluster is judged once, because the first base of this one becomes newer as its window moves.
async fn find_other_clusters(archiver: &Archiver, archive: &Archive) -> Result<(), ArchiveError> {
    let first_ms = |bases: Bases| bases.complete.first().map(|base| base.id.point.unix_ms);
    let mut others = archive.others().await?;
    let known = archiver.replica.health().other_clusters();
    others.retain(|other| known.iter().all(|it| it.cluster_id != other.cluster_id()));
    // A longer id is that of a foreign object.
    others.retain(|other| other.cluster_id().len() <= CLUSTER_ID_BYTES_MAX);
    let mut found = Vec::new();
    for other in others {
        let (Some(end), Some(began_ms)) = (other.end().await?, first_ms(other.bases().await?)) else { continue };
        found.push(OtherCluster {
            cluster_id: other.cluster_id().to_owned(),
            location: archive.location().to_owned(),
            unix_ms: end.unix_ms,
            is_missed: first_ms(archive.bases().await?).is_none_or(|own_ms| began_ms < own_ms),
        });
    }
    for OtherCluster { cluster_id, .. } in found.iter().filter(|other| other.is_missed) {
        tracing::warn!(earlier = cluster_id, "this cluster began empty beside the archive of an earlier one");
    }
    archiver.replica.health().note_other_clusters(found);
    Ok(())
}

/// The archives in the stores that answer, and the first error of the others.
async fn list(stores: &[Arc<dyn ObjectStore>]) -> (Vec<Archive>, Option<ArchiveError>) {
    let listings = join_all(stores.iter().map(|store| tokio::time::timeout(LISTING_TIME, Archive::all(store))));
    let (mut archives, mut failure) = (Vec::new(), None);
    for (listed, store) in listings.await.into_iter().zip(stores) {
        match listed.unwrap_or_else(|_| Err(ArchiveError::Unavailable(format!("{} does not answer", store.location()))))
        {
            Ok(listed) => archives.extend(listed),
            Err(error) => failure = failure.or(Some(error)),
        }
    }
    (archives, failure)
}

async fn select(
    mut stores: Vec<Arc<dyn ObjectStore>>,
    present: Option<Archive>,
    location: Option<&str>,
    cluster_id: Option<&str>,
) -> Result<Archive, ArchiveError> {
    if let (Some(present), None, None) = (&present, location, cluster_id) {
        return Ok(present.clone());
    }
    let known = enumerate(stores.iter().map(|store| store.location().to_owned()));
    if let Some(name) = location.map(millstream_objects::location_name) {
        // The endpoint is needed only to tell two buckets of one name apart.
        let is_exact = stores.iter().any(|store| store.location() == name);
        stores.retain(|it| it.location() == name || !is_exact && it.location().split('?').next() == Some(&name));
    }
    if stores.is_empty() {
        // The message does not repeat the argument, which may contain a password.
        return Err(ArchiveError::Invalid(format!(
            "this node reads only the locations in its flags, which are: {known}; name another one in --segments-from"
        )));
    }
    let (archives, failure) = list(&stores).await;
    let mut matching: Vec<_> = archives.iter().filter(|it| cluster_id.is_none_or(|id| id == it.cluster_id())).collect();
    if let Some(present) = &present {
        if 1 < matching.len() || failure.is_some() {
            matching.retain(|archive| *archive != present);
        }
        if matching.iter().any(|archive| archive.cluster_id() == present.cluster_id()) {
            matching.retain(|archive| archive.cluster_id() == present.cluster_id());
        }
    }
    let problem = match (&matching[..], failure) {
        ([only], _) => return Ok((*only).clone()),
        ([], Some(error)) => return Err(error),
        ([], None) => "there is no such archive",
        _ => "several archives match, so name both the cluster and the location",
    };
    let choices = enumerate(archives.iter().map(|it| format!("cluster {} at {}", it.cluster_id(), it.location())));
    Err(ArchiveError::Invalid(format!("{problem}; these exist: {choices}")))
}

fn enumerate(items: impl Iterator<Item = String>) -> String {
    items.reduce(|list, item| format!("{list}, {item}")).unwrap_or_else(|| "none".to_owned())
}

#[cfg(test)]
mod tests {
    use millstream_objects::MemoryStore;

    use super::*;

    #[tokio::test]
    async fn only_listed_clusters_at_known_locations_are_selected() {
        let store: Arc<dyn ObjectStore> = Arc::new(MemoryStore::default());
        let [present, earlier, third] = ["aa", "bb", "cc"].map(|id| Archive::new(store.clone(), id));
        present.register().await.expect("it succeeds");
        earlier.register().await.expect("it succeeds");
        let find = |location, id| select(vec![store.clone()], Some(present.clone()), location, id);
        assert_eq!(find(None, None).await.expect("it succeeds"), present);
        assert_eq!(find(None, Some("aa")).await.expect("it succeeds"), present);
        assert_eq!(find(None, Some("bb")).await.expect("it succeeds"), earlier);
        assert_eq!(find(Some("memory/"), None).await.expect("it succeeds"), earlier);

        third.register().await.expect("it succeeds");
        for (location, id, part) in [
            (Some("elsewhere"), None, "which are: memory;"),
            (None, Some("../bb"), "cluster bb at memory"),
            (Some("memory"), None, "several archives match"),
        ] {
            let problem = find(location, id).await.expect_err("it is refused").to_string();
            assert!(problem.contains(part), "{problem}");
        }
    }
}
