//! Restores a whole cluster from nodes that start empty with `--restore`.
//!
//! The initial member with the lowest id restores the archive, with all initial members as voters. The others elect it and get its
//! snapshot. The cluster is held until all have the data.
//!
//! The flag stays in the configuration, so a node that has lost its disk must not take its start for a restore. It therefore needs the
//! answers of *all* other initial members that they have no cluster.

use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use millstream_node_archive::{Archive, ArchiveError, Until};
use millstream_node_config::{Config, RestorePoint};
use millstream_node_network::{JoinRequest, ask_to_join};
use millstream_node_storage::{DataDir, Restoring, Wal, WalOptions};
use millstream_node_world::World;
use millstream_objects::Retries;
use millstream_streams::{ClusterHold, SetHold};
use parking_lot::Mutex;

use super::replay::OnProgress;
use super::restore::restore_with_members;
use crate::handle::Archiver;
use millstream_node_replica::HoldKind;
use millstream_node_replica::Locations;
use millstream_node_replica::MemberStatus;
use millstream_node_replica::stored::GROUP;
use millstream_node_replica::{Restore, RestoreError, Restored};

/// The time limit of a question to another member.
const ASK_TIME: Duration = Duration::from_secs(2);
/// The time between two looks at the other members.
const INTERVAL: Duration = Duration::from_millis(200);
/// The time between two lines of the log with the progress.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);

/// Fills the data directory if this node must restore its cluster. `world` reaches the other nodes.
pub async fn restore_at_start(world: &World, config: &Config) -> Result<(), RestoreError> {
    let Some(options) = &config.archive.restore else { return Ok(()) };
    let is_empty = Restoring::is_possible(world, &config.data_dir)?;
    if !is_empty && !is_unused(world, config).await? {
        tracing::info!("--restore does nothing, because the data directory is not empty");
        return Ok(());
    }
    if config.initial_members.keys().next() != Some(&config.node_id) {
        tracing::info!("this node waits for the member with the lowest id, which restores the archive");
        return Ok(());
    }
    if has_cluster(world, config).await {
        return Ok(());
    }
    // Checked again, because the directory was not locked during the wait.
    if !is_empty && is_unused(world, config).await? {
        DataDir::abandon(world, &config.data_dir)?;
    }
    let until = match options.point {
        RestorePoint::Latest => Until::End,
        RestorePoint::Index(index) => Until::Index(index),
        RestorePoint::BeforeIndex(index) => Until::BeforeIndex(index),
        RestorePoint::BeforeTime(unix_ms) if unix_ms <= world.clock.wall_ms() => Until::BeforeTime(unix_ms),
        RestorePoint::BeforeTime(_) => {
            let problem =
                "the time is in the future, so it would include any mistake; check the date and the time zone";
            return Err(ArchiveError::Invalid(problem.to_owned()).into());
        }
    };
    let on_progress = log_progress(world);
    let store = Retries::reporting_to(&on_progress).around(options.store.clone());
    let archive = Archive::select(&store, config.archive.source_cluster.as_deref()).await?;
    let doubt = doubt(world, config, &archive).await?;
    if let Some(doubt) = &doubt {
        tracing::warn!(
            doubt,
            "--restore may be outdated, so the cluster stays held until `millstream cluster release`"
        );
    }
    let restore = Restore {
        data_dir: config.data_dir.clone(),
        node_id: config.node_id,
        peer_advertise: config.peer_advertise.clone(),
        engine: config.engine,
        segment_bytes: config.log.segment_bytes,
        with_users: true,
        is_held: doubt.is_some(),
    };
    tracing::info!(location = archive.location(), cluster_id = archive.cluster_id(), "restoring the archive");
    let Restored { cluster_id, log_index, unix_ms, keys, is_held, overdue, damaged_bases, .. } =
        restore_with_members(world, archive, until, &restore, Some(&config.initial_members), on_progress.clone())
            .await?;
    tracing::info!(cluster_id, log_index, unix_ms, keys, ?damaged_bases, "restored the archive");
    if is_held {
        tracing::warn!(
            keys_to_expire = overdue.keys,
            streams_to_trim = overdue.trimmed.len(),
            entries_to_append = overdue.scheduled,
            "the restored cluster serves only reads, and no retention, expiry, schedule or lease runs until `millstream cluster release`"
        );
    }
    if doubt.is_some() {
        let data_dir = DataDir::open(world, &config.data_dir, config.node_id)?;
        let stored = Locations { restore_doubt: doubt, ..Locations::default() }.store(world, &data_dir);
        stored.map_err(|source| RestoreError::Io { path: config.data_dir.clone(), source })?;
    }
    Ok(())
}

/// Returns true if the node has run, but has never voted or received data, as after a start at which the flag was forgotten.
async fn is_unused(world: &World, config: &Config) -> Result<bool, RestoreError> {
    if DataDir::owner(world, &config.data_dir)?.is_none_or(|owner| owner.cluster_id.is_some()) {
        return Ok(false);
    }
    let data_dir = DataDir::open(world, &config.data_dir, config.node_id)?;
    let options = WalOptions {
        segment_bytes: config.log.segment_bytes,
        must_exist: data_dir.identity().has_log,
        ..WalOptions::default()
    };
    let wal = Wal::open(world, &data_dir.wal_path(), options)?;
    let log = wal.group(GROUP);
    let is_unused = log.vote().is_none() && log.last_index() == 0;
    wal.close().await;
    Ok(is_unused)
}

fn log_progress(world: &World) -> OnProgress {
    let (clock, next) = (world.clock.clone(), Mutex::new(Duration::ZERO));
    Arc::new(move |progress| {
        let mut next = next.lock();
        if *next <= clock.monotonic() {
            *next = clock.monotonic() + PROGRESS_INTERVAL;
            tracing::info!(progress, "the restore continues");
        }
    })
}

/// Waits until another initial member has a cluster, or until all have answered that they have none.
async fn has_cluster(world: &World, config: &Config) -> bool {
    let request = JoinRequest { node_id: config.node_id, incarnation: 0, peer_address: String::new(), only_ask: true };
    let mut logged = Vec::new();
    loop {
        let ask = |address| ask_to_join(world, address, request.clone(), ASK_TIME);
        let asking: Vec<_> = config.other_initial_members().map(ask).collect();
        let answers = join_all(asking).await;
        if let Some(member) = answers.iter().flatten().find(|answer| !answer.cluster_id.is_empty()) {
            tracing::warn!(member = member.node_id, "--restore does nothing, because an initial member has a cluster");
            return true;
        }
        let silent: Vec<_> = answers.into_iter().filter_map(Result::err).collect();
        if silent.is_empty() {
            return false;
        }
        if silent != logged {
            tracing::warn!(?silent, "the restore waits until all initial members run");
            logged = silent;
        }
        tokio::time::sleep(INTERVAL).await;
    }
}

/// A sign that the flag is left from an earlier restore, and that the initial members have only lost their disks.
async fn doubt(world: &World, config: &Config, source: &Archive) -> Result<Option<String>, ArchiveError> {
    let since_ms = world.clock.wall_ms().saturating_sub(config.archive.silence_max().as_millis() as u64);
    if source.heartbeat().await?.is_some_and(|it| since_ms < it.writer.unix_ms)
        && config.initial_members.len() < source.nodes().await?.len()
    {
        let doubt = "the old cluster was alive shortly before, and has had more nodes than --initial-members names, on which it may \
                     still run";
        return Ok(Some(doubt.to_owned()));
    }
    let (Some(store), Some(end)) = (&config.archive.store, source.end().await?) else { return Ok(None) };
    let newer = Archive::new(store.clone(), source.cluster_id()).newer_cluster(end.log_index, 0).await?;
    Ok(newer.map(|id| format!("--archive has the newer cluster {id}")))
}

/// Ends the hold of a restored cluster when this node leads, and all voters have the data.
pub(crate) fn release_when_formed(archiver: &Archiver) {
    archiver.spawn_until_stopping(|archiver| async move {
        let mut hold = archiver.replica.standby().hold_of_cluster();
        while hold.wait_for(|hold| *hold == Some(HoldKind::Forming)).await.is_ok() {
            let status = archiver.replica.status();
            let is_ready =
                |it: &MemberStatus| Some(status.applied_index) <= it.matched_index && !it.client_address.is_empty();
            if archiver.replica.leader().leads_for().is_some()
                && status.members.iter().filter(|it| it.voter).all(is_ready)
            {
                // The next look repeats what fails.
                let _ = archiver
                    .replica
                    .writes()
                    .propose(None, SetHold { expected: Some(ClusterHold::Forming), hold: None }.into())
                    .await;
            }
            tokio::time::sleep(INTERVAL).await;
        }
    });
}
