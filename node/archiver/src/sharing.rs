//! Checks that the nodes have the same archive and the same window, and that the archive is the one that they had before.
//!
//! The same `--archive` can be a different directory on each machine, or an empty mount point. Every upload then succeeds, but the only
//! copy of offloaded entries would be on one disk, or hidden by the next mount. So each node writes an object with its id and its window,
//! remembers that it has done so, and reads the objects of the other members.

use std::collections::{BTreeMap, BTreeSet};

use millstream_node_archive::{Addresses, Archive, ArchiveError, Folder, NodeName, NodeObject, find_segment};
use millstream_node_types::NodeId;
use millstream_streams::mutant;
use millstream_text::duration;
use tokio::time::Instant;

use super::progress::Subject;
use crate::handle::Archiver;
use millstream_node_replica::Locations;

/// The longest pause after failures, in intervals of the archive. Earlier failures are not reported, because nodes start in turn.
const BACKOFF_MAX: u32 = 16;

/// Runs on every node until the future is dropped.
pub(crate) async fn watch_sharing(archiver: &Archiver, archive: &Archive) {
    let (options, progress) = (&archiver.config().archive, &archiver.progress);
    let mut intervals = 1;
    loop {
        let asked = progress.checks_asked();
        let result = round(archiver, archive).await;
        if result.is_ok() || intervals == BACKOFF_MAX {
            progress.report_result(Subject::Sharing, "the archive may not be the same on all nodes", &result);
        }
        let is_well = result == Ok(true);
        let pause = if is_well { options.maintenance_interval() } else { intervals * options.interval };
        intervals = if is_well { 1 } else { BACKOFF_MAX.min(2 * intervals) };
        let _ = tokio::time::timeout(pause, asked).await;
    }
}

/// Returns false if the archive was emptied.
async fn round(archiver: &Archiver, archive: &Archive) -> Result<bool, ArchiveError> {
    let nodes = register(archiver, archive).await?;
    let is_emptied = nodes.contains(&NodeName::Emptied);
    archiver.progress.report(Subject::Emptied, is_emptied.then(|| emptied(archive)));
    let absent = absent(archiver.replica.members().ids(), &nodes);
    if !absent.is_empty() {
        return Err(not_shared(archive, &absent));
    }
    let windows = windows_ms(archiver, archive).await?;
    if windows.values().flatten().min() == windows.values().flatten().max() {
        return Ok(!is_emptied);
    }
    let texts = windows.iter().filter_map(|(id, ms)| Some(format!("{} on node {id}", duration::exact((*ms)?))));
    Err(ArchiveError::Invalid(format!(
        "--archive-window is {}; the longest applies",
        texts.collect::<Vec<_>>().join(", ")
    )))
}

/// Writes the object of this node unless it is current, and returns the names of all objects.
async fn register(archiver: &Archiver, archive: &Archive) -> Result<BTreeSet<NodeName>, ArchiveError> {
    let (id, object) = (archiver.config().node_id, own_object(archiver));
    let locations = archiver.in_data_dir(Locations::load).await?;
    let remembers = locations.is_some();
    let mut locations = locations.unwrap_or_else(|| Locations::new(archiver.config()));
    let was_here = locations.archive.as_deref() == Some(archive.location());
    let mut nodes = archive.nodes().await?;
    nodes.insert(NodeName::Node(id));
    let stored = archive.node(id).await?;
    if stored.is_none()
        && (was_here || !remembers && lacks_first_segment(archiver, archive).await?)
        && !mutant!(EmptiedArchiveTrusted)
    {
        // Before the object of the node, with which the leader could offload again.
        archive.put_node(NodeName::Emptied, &object).await?;
        nodes.insert(NodeName::Emptied);
    }
    // A flag that was forgotten must not delete the history before an operator has seen the report.
    let delay = archiver.config().archive.base_interval();
    let left = delay.saturating_sub(archiver.progress.window_compared.get_or_init(Instant::now).elapsed());
    let mut earlier = stored.as_ref().filter(|stored| object.window_ms < stored.window_ms && !left.is_zero());
    if earlier.is_some() {
        // The window of the other members is a correction, and no mistake.
        let others = windows_ms(archiver, archive).await?.into_iter().filter(|(other, _)| *other != id);
        earlier.take_if(|_| others.filter_map(|(_, ms)| ms).max() == Some(object.window_ms));
    }
    let problem = earlier.map(|earlier| {
        let [before, now, delay] = [earlier.window_ms, object.window_ms, delay.as_millis() as u64].map(duration::exact);
        format!("node {id} had --archive-window {before}, and now has {now}; the shorter window applies {delay} after its start")
    });
    archiver.progress.report(Subject::Window, problem);
    let object = NodeObject { window_ms: earlier.unwrap_or(&object).window_ms, ..object };
    if stored.as_ref() != Some(&object) {
        archive.put_node(NodeName::Node(id), &object).await?;
    }
    if !was_here && !nodes.contains(&NodeName::Emptied) {
        locations.archive = Some(archive.location().to_owned());
        archiver.in_data_dir(move |world, data_dir| locations.store(world, data_dir)).await?;
    }
    Ok(nodes)
}

/// Recognises an empty mount point at the first start after version 0.4.0. Several nodes notice one by their objects, and the
/// state of a follower may name segments that were deleted long ago.
async fn lacks_first_segment(archiver: &Archiver, archive: &Archive) -> Result<bool, ArchiveError> {
    let first = archiver.replica.with_state(|state| state.segments().find(|segment| state.is_offloaded(*segment)));
    let Some(first) = first.filter(|_| archiver.replica.members().ids() == [archiver.config().node_id].into()) else {
        return Ok(false);
    };
    match find_segment(Some(archive), &archiver.config().archive.segment_sources(), first.id).await {
        Err(ArchiveError::Damaged(_)) => Ok(true),
        found => found.map(|_| false),
    }
}

pub(crate) fn own_object(archiver: &Archiver) -> NodeObject {
    let config = archiver.config();
    NodeObject {
        window_ms: config.archive.window.as_millis().try_into().unwrap_or(u64::MAX),
        addresses: Some(Addresses { peer: config.peer_advertise.clone(), client: config.advertise.clone() }),
    }
}

/// The window of each member, also of one that is down; `None` if the archive does not have it.
async fn windows_ms(archiver: &Archiver, archive: &Archive) -> Result<BTreeMap<NodeId, Option<u64>>, ArchiveError> {
    let mut windows = BTreeMap::new();
    for id in archiver.replica.members().ids() {
        windows.insert(id, archive.node(id).await?.map(|node| node.window_ms));
    }
    Ok(windows)
}

/// The longest window of the members, in milliseconds; `None` if that of one member is unknown.
pub(crate) async fn longest_window_ms(archiver: &Archiver, archive: &Archive) -> Result<Option<u64>, ArchiveError> {
    if mutant!(OwnWindowUsed) {
        return Ok(Some(own_object(archiver).window_ms));
    }
    // The object of this node may still be that of its previous start.
    let own_ms = own_object(archiver).window_ms;
    Ok(windows_ms(archiver, archive).await?.into_values().try_fold(own_ms, |longest, ms| Some(ms?.max(longest))))
}

/// Fails unless the archive may get the only copy of entries: a majority of the voters has written to it, and it has kept that. A node
/// that is down must not stop the uploads of segments.
pub(crate) async fn require_shared(archiver: &Archiver, archive: &Archive) -> Result<(), ArchiveError> {
    let (mut nodes, voters) = (archive.nodes().await?, archiver.replica.members().voters());
    // The object of a node stays when the node gets another location.
    for (id, location) in archiver.replica.health().archive_flags() {
        if location != archive.location() {
            nodes.remove(&NodeName::Node(id));
        }
    }
    // A mount point can have the objects that version 0.4.0 has left there.
    if nodes.contains(&NodeName::Emptied) || archive.node(archiver.config().node_id).await?.is_none() {
        return Err(ArchiveError::Invalid("the archive has lost its objects".to_owned()));
    }
    let count = voters.len();
    let absent = absent(voters, &nodes);
    if 2 * absent.len() < count { Ok(()) } else { Err(not_shared(archive, &absent)) }
}

fn absent(ids: BTreeSet<NodeId>, nodes: &BTreeSet<NodeName>) -> Vec<NodeId> {
    ids.into_iter().filter(|id| !nodes.contains(&NodeName::Node(*id))).collect()
}

fn emptied(archive: &Archive) -> String {
    let (location, path) = (archive.location(), archive.path(Folder::Nodes, NodeName::Emptied));
    let root = location.split("?endpoint=").next().unwrap_or(location);
    format!(
        "the archive at {location} has lost its objects, so no entries are offloaded; mount its file system, or accept the loss by \
         deleting {root}/{path}"
    )
}

fn not_shared(archive: &Archive, absent: &[NodeId]) -> ArchiveError {
    let absent: Vec<_> = absent.iter().map(|id| format!("node {id}")).collect();
    ArchiveError::Invalid(format!(
        "{} has no object of {}; all nodes need the same --archive, and a directory must be one that they share",
        archive.location(),
        absent.join(" or ")
    ))
}
