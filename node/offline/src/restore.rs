//! `millstream-node restore`: creates the first node of a new cluster from a backup or an archive.

use std::io::Write;
use std::path::{Path, PathBuf};

use clap::Args;
use millstream_node_archive::{ArchiveError, Until};
use millstream_node_archiver::OnProgress;
use millstream_node_config::{Engine, LogOptions};
use millstream_node_replica::{self as replica, Offloaded, Restore, RestoreError, Restored};
use millstream_node_world::World;
use millstream_streams::Overdue;
use millstream_text::escape::bytes_as_text;
use millstream_text::time::{self, Zone};

use super::source::StoreArguments;

#[derive(Debug, Args)]
pub struct RestoreArguments {
    /// The backup file, as written by `millstream backup` or `millstream-node backup`; or an archive:
    /// s3://BUCKET/PREFIX or a directory
    pub file: PathBuf,
    /// The node's id in the new cluster
    #[arg(long, env = "MILLSTREAM_NODE_ID", default_value_t = 1, value_parser = clap::value_parser!(u64).range(1..))]
    pub node_id: u64,
    /// Address at which other nodes will reach this node; start it with the same --peer-advertise or --peer-listen
    #[arg(long, env = "MILLSTREAM_PEER_ADVERTISE", default_value = "127.0.0.1:7421")]
    pub peer_advertise: String,
    /// Storage engine of the state: sled, redb or memory [default: redb or memory if the node that made the backup had it, and
    /// otherwise that of a new node]
    #[arg(long, env = "MILLSTREAM_ENGINE")]
    pub engine: Option<Engine>,
    /// Restore without users and their passwords, for example if all administrators have lost theirs
    #[arg(long)]
    pub without_users: bool,
    /// Restore the archive up to the last command before this time, such as 14:05, 10m or 2026-12-26T14:05:30Z [default: its end]
    #[arg(long, value_name = "TIME")]
    pub before: Option<String>,
    /// Restore the archive up to this log index
    #[arg(long, value_name = "N", conflicts_with = "before")]
    pub index: Option<u64>,
    /// Restore the archive up to the entry before this log index, which `millstream history` shows for a mistake
    #[arg(long, value_name = "N", conflicts_with_all = ["before", "index"])]
    pub before_index: Option<u64>,
    /// Restore a backup file although its offloaded entries are not available. They cannot be read until a node finds them in an
    /// archive
    #[arg(long)]
    pub without_offloaded: bool,
}

/// Streams that the message names.
const STREAMS_MAX: usize = 10;

/// Restores a backup or an archive into an empty data directory, and returns a message with the next steps.
pub async fn restore(
    world: &World,
    data_dir: &Path,
    arguments: RestoreArguments,
    store: &StoreArguments,
    on_progress: OnProgress,
) -> Result<String, RestoreError> {
    let RestoreArguments {
        file,
        node_id,
        peer_advertise,
        engine,
        without_users,
        before,
        index,
        before_index,
        without_offloaded,
    } = arguments;
    let before = before.map(|text| time::parse_past(&text, Zone::Local, world.clock.wall_ms())).transpose();
    let before = before.map_err(|error| ArchiveError::Invalid(format!("--before: {error}")))?;
    let until = before.map(Until::BeforeTime).or(index.map(Until::Index)).or(before_index.map(Until::BeforeIndex));
    // At once, because a restore can take hours.
    if let Some(unix_ms) = before.filter(|unix_ms| world.clock.wall_ms() < *unix_ms) {
        let _ = writeln!(
            std::io::stderr(),
            "millstream-node: warning: {} is in the future, so the restore includes any mistake up to now; check the date and the \
             time zone",
            time::format(unix_ms, Zone::Utc)
        );
    }
    let archive = store.archive_at(&file, &on_progress).await?;
    let engine = match (engine, &archive) {
        (Some(engine), _) => engine,
        (None, Some(archive)) => inherit(millstream_node_archiver::engine_in_archive(archive).await?),
        (None, None) => inherit(Restore::engine_of(world, &file)?),
    };
    let asked = Restore {
        data_dir: data_dir.to_owned(),
        node_id,
        peer_advertise,
        engine,
        segment_bytes: LogOptions::default().segment_bytes,
        with_users: !without_users,
        // An earlier state is often only examined, while the old cluster still runs.
        is_held: until.is_some(),
    };
    let mut new_archive = None;
    let restored = match (archive, until) {
        (Some(archive), _) => {
            millstream_node_archiver::restore_archive(world, archive, until.unwrap_or(Until::End), &asked, on_progress)
                .await?
        }
        (None, None) if without_offloaded => replica::restore(world, &file, &asked, Offloaded::LeftOut).await?,
        (None, None) => {
            let options = store.options().map_err(ArchiveError::Invalid)?;
            let restored = replica::restore(world, &file, &asked, Offloaded::Restored(&options)).await?;
            let is_complete = restored.segments_not_contained.is_empty();
            new_archive = options.store.filter(|_| is_complete).map(|store| store.location().to_owned());
            restored
        }
        (None, Some(_)) => {
            return Err(ArchiveError::Invalid(
                "--before, --before-index and --index need an archive, not a backup file".to_owned(),
            )
            .into());
        }
    };
    Ok(describe(&asked, &restored, new_archive))
}

/// Describes the new node, and the steps that make it a cluster that tolerates failures. `new_archive` is the location that has got the
/// segments of a backup.
fn describe(asked: &Restore, restored: &Restored, new_archive: Option<String>) -> String {
    let Restore { data_dir, node_id, peer_advertise, engine, .. } = asked;
    let Restored {
        cluster_id,
        log_index,
        unix_ms,
        restored_at,
        keys,
        segments,
        segments_not_contained: _,
        is_held,
        overdue,
        digests_compared,
        damaged_bases,
    } = restored;
    let engine = engine.name();
    let noun = if *keys == 1 { "key" } else { "keys" };
    let mut lines = vec![format!(
        "restored {keys} {noun} up to log index {log_index} into {}, as node {node_id} of the new cluster {cluster_id}, with \
         the engine {engine}. Its log begins after index {restored_at}.",
        data_dir.display()
    )];
    let digest = if 0 < *digests_compared { ", and so does the digest of the replayed log" } else { "" };
    lines.push(format!("The last command is from {}. All checksums match{digest}.", time::format(*unix_ms, Zone::Utc)));
    lines.extend(damaged_bases.iter().map(|problem| format!("An older base was used, because {problem}.")));
    match new_archive {
        _ if *segments == 0 => {}
        Some(location) => lines.push(format!(
            "The offloaded entries are now in {segments} segments in the folder {cluster_id} at {location}. Start all nodes with that \
             location as --archive, or delete the folder if you discard this node."
        )),
        None => lines.push(format!(
            "Old entries are in {segments} segments in the archive of the old cluster. Start all nodes with that location as \
             --archive or --segments-from, and keep it until `millstream cluster health` reports no segments to copy."
        )),
    }
    if *is_held {
        lines.push(
            "The node is held, so that no retention, expiry, schedule or lease runs before you have checked the data."
                .to_owned(),
        );
        lines.extend(describe_overdue(overdue));
    }
    let release = if *is_held { " It serves only reads until `millstream cluster release`." } else { "" };
    lines.push(format!(
        "This node is the only voter: until others are promoted, a write is acknowledged when one disk has it.\n\
         1. Start it with --node-id {node_id} and --peer-advertise {peer_advertise}.{release}\n\
         2. Start each further node with its own id, an empty directory and --join.\n\
         3. For each of them, run `millstream cluster add ID HOST:PORT` and then `millstream cluster promote ID`.\n\
         4. Check that `millstream cluster status` shows all nodes, and no learner."
    ));
    lines.join("\n")
}

fn describe_overdue(Overdue { keys, trimmed, scheduled }: &Overdue) -> Vec<String> {
    let mut lines: Vec<_> = trimmed
        .iter()
        .take(STREAMS_MAX)
        .map(|(stream, entries)| {
            format!("- the retention of {} deletes about {entries} entries", bytes_as_text(stream.as_bytes()))
        })
        .collect();
    if STREAMS_MAX < trimmed.len() {
        lines.push(format!("- the retention of {} further streams deletes entries", trimmed.len() - STREAMS_MAX));
    }
    lines.extend((0 < *keys).then(|| format!("- {keys} keys, or fields of them, expire")));
    lines.extend((0 < *scheduled).then(|| format!("- {scheduled} scheduled entries are appended")));
    if !lines.is_empty() {
        lines.insert(0, "As soon as the node is released:".to_owned());
    }
    lines
}

/// The engine for a copy of a node. sled is not safe on every system, so it gives way to the default.
fn inherit(original: Option<Engine>) -> Engine {
    match original {
        None | Some(Engine::Sled) => Engine::default(),
        Some(engine) => engine,
    }
}
