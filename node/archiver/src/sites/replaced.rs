//! Holds a cluster that another site has replaced.
//!
//! Each node looks for the [notice](super::other) of a released standby before it serves, and the leader goes on looking. The hold is
//! that of a final switch, so clients move to the other site, and the last writes still reach the archive. Only an operator ends it, and
//! the cluster then remembers that it has overruled that successor.
//!
//! A store that fails stops nothing: the leader finds the notice when the store answers again.

use std::time::Duration;

use futures::stream::{FuturesUnordered, StreamExt};
use millstream_node_archive::{Archive, ArchiveError};
use millstream_node_config::ArchiveOptions;
use millstream_node_replica::{Freshness, HoldKind, ReplicaParts};
use millstream_node_world::World;
use millstream_streams::limits::CLUSTER_ID_BYTES_MAX;
use millstream_streams::{ClusterHold, SetHold, Switch};
use tokio::time::timeout;

use super::hold_file;
use super::record::Record;
use crate::handle::Archiver;

/// How long a store that does not answer delays the start of a node.
const START_TIME: Duration = Duration::from_secs(3);
/// The time limit of the leader's looks.
const LOOK_TIME: Duration = Duration::from_secs(20);
/// The time between those looks, in intervals of the archive.
const LOOK_INTERVALS: u32 = 5;
/// The time between two attempts to hold the cluster.
const HOLD_INTERVAL: Duration = Duration::from_millis(100);

/// The successors that the notices for `cluster_id` name, each as soon as its location has answered.
fn read_notices<'a>(
    world: &'a World,
    options: &'a ArchiveOptions,
    cluster_id: &'a str,
) -> FuturesUnordered<impl Future<Output = Result<Option<String>, ArchiveError>> + use<'a>> {
    let reads = FuturesUnordered::new();
    for store in options.store.iter().chain(&options.source) {
        let archive = Archive::new(store.clone(), cluster_id);
        reads.push(async move {
            let Some(notice) = archive.release_notice().await? else { return Ok(None) };
            let age = Duration::from_millis(world.clock.wall_ms().saturating_sub(notice.unix_ms));
            let counts = notice.is_lasting || age <= options.silence_max();
            Ok(Some(notice.cluster_id).filter(|id| counts && id.len() <= CLUSTER_ID_BYTES_MAX))
        });
    }
    reads
}

/// The clusters that have replaced the one of a starting node, as far as the stores answer in time.
pub(crate) async fn find_at_start(parts: &ReplicaParts, record: &Record) -> Vec<String> {
    let ReplicaParts { world, config, data_dir, .. } = parts;
    let is_standby = matches!(hold_file::load(world, data_dir), Ok(Some(HoldKind::Standby)));
    let Some(cluster_id) = data_dir.identity().cluster_id.filter(|_| !is_standby) else { return Vec::new() };
    let (mut successors, mut first_site) = (Vec::new(), None);
    let notices = async {
        let mut reads = read_notices(world, &config.archive, &cluster_id);
        while let Some(read) = reads.next().await {
            successors.extend(read.ok().flatten());
        }
    };
    // The first site may have taken the writes back while this one was down. If that happens while it runs, it is a split.
    let heartbeat = async {
        let (Some(store), Some(promotion)) = (&config.archive.source, &record.chosen) else { return };
        let heartbeat = Archive::new(store.clone(), &promotion.source_id).heartbeat().await.ok().flatten();
        if heartbeat.is_some_and(|heartbeat| heartbeat.overruled.contains(&cluster_id)) {
            first_site = Some(promotion.source_id.clone());
        }
    };
    let _ = timeout(START_TIME, futures::future::join(notices, heartbeat)).await;
    successors.extend(first_site);
    successors
}

/// The successor that a notice names now, unless it is overruled.
async fn find(archiver: &Archiver) -> Option<String> {
    let cluster_id = archiver.cluster_id();
    let mut reads = read_notices(archiver.world(), &archiver.config().archive, &cluster_id);
    while let Some(read) = reads.next().await {
        // Other tasks report a store that fails.
        if let Ok(Some(id)) = read
            && !archiver.replica.health().overruled_clusters().contains(&id)
        {
            return Some(id);
        }
    }
    None
}

/// Starts the task that holds the cluster for these successors, and for those that it finds later.
pub(crate) fn hold_when_replaced(archiver: &Archiver, mut successors: Vec<String>) {
    let options = &archiver.config().archive;
    if options.store.is_none() && options.source.is_none() {
        return;
    }
    delay_writes(archiver, &mut successors);
    archiver.spawn_until_stopping(|archiver| async move {
        let replica = &archiver.replica;
        loop {
            // Subscribed before the look, so that a new leader looks at once.
            let changed = replica.leader().changed();
            let leads = replica.leader().leads_for().is_some();
            if leads && successors.is_empty() && !archiver.cluster_id().is_empty() {
                successors.extend(timeout(LOOK_TIME, find(&archiver)).await.ok().flatten());
            }
            delay_writes(&archiver, &mut successors);
            if leads && !successors.is_empty() && replica.hold().is_none() {
                hold(&archiver, &mut successors).await;
            }
            let pause = match successors.is_empty() {
                true => LOOK_INTERVALS * archiver.config().archive.interval,
                false => HOLD_INTERVAL,
            };
            let _ = timeout(pause, changed).await;
        }
    });
}

/// Forgets the successors that are overruled. If any remain, this node proposes no writes.
fn delay_writes(archiver: &Archiver, successors: &mut Vec<String>) {
    if !successors.is_empty() {
        let overruled = archiver.replica.health().overruled_clusters();
        successors.retain(|id| !overruled.contains(id));
    }
    archiver.replica.standby().set_replaced(!successors.is_empty());
}

/// The next attempt repeats what fails.
async fn hold(archiver: &Archiver, successors: &mut Vec<String>) {
    // The decision of an operator may be in the part of the log that is not applied yet.
    if archiver.replica.reads().barrier(Freshness::Linearizable).await.is_err() {
        return;
    }
    delay_writes(archiver, successors);
    let Some(successor_id) = successors.first().cloned().filter(|_| archiver.replica.hold().is_none()) else { return };
    tracing::warn!(successor_id, "another site has replaced this cluster, which stops its writes");
    let switch = Switch { successor_id, standby: String::new(), stopped_at: 0, is_final: true, found_by: None };
    let command = SetHold { expected: None, hold: Some(ClusterHold::Switch(switch)) };
    let _ = archiver.replica.writes().propose(None, command.into()).await;
}
