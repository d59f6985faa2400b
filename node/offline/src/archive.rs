//! `millstream-node archive`: examines an archive or a backup file without a running cluster.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use clap::Subcommand;
use millstream_node_archive::{Archive, ArchiveError, Copies, Folder, Point, Window, decode_segment};
use millstream_node_archiver::{OnProgress, Replayer, Verification};
use millstream_node_config::Engine;
use millstream_node_replica::{self as replica, Restore, RestoreError};
use millstream_node_storage::StoreError;
use millstream_node_world::World;
use millstream_streams::SegmentId;
use serde_json::{Value, json};

use super::source::StoreArguments;

#[derive(Debug, Subcommand)]
pub enum ArchiveTool {
    /// Lists the points that can be restored. Exit code: 1 if there is a gap or a missing object
    Status {
        /// s3://BUCKET/PREFIX or a directory
        source: PathBuf,
        /// Print the result as JSON
        #[arg(long)]
        json: bool,
    },
    /// Restores an archive or a backup file into a temporary directory. Exit code: 1 if it is damaged
    Verify {
        /// s3://BUCKET/PREFIX, a directory, or a backup file
        source: PathBuf,
        /// Check all bases, the whole log and all offloaded entries, and not only the newest base and the log after it
        #[arg(long)]
        all: bool,
        /// For a backup file: check that this archive has its offloaded entries; may be repeated [default: they are not checked]
        #[arg(long, env = "MILLSTREAM_ARCHIVE", value_name = "LOCATION")]
        archive: Vec<String>,
        /// Directory for the temporary state [default: the system's temporary directory]
        #[arg(long)]
        scratch: Option<PathBuf>,
        /// Print the result as JSON
        #[arg(long)]
        json: bool,
    },
}

/// Returns the output, and whether it names no problem.
pub(super) async fn run(
    world: &World,
    tool: ArchiveTool,
    store: &StoreArguments,
    on_progress: OnProgress,
) -> Result<(String, bool), ArchiveError> {
    let output = |is_json: bool, json: Value, text: String| if is_json { json.to_string() } else { text };
    match tool {
        ArchiveTool::Status { source, json } => {
            let absent = || ArchiveError::Invalid(format!("{} is no directory and no URL", source.display()));
            let content = store.archive_at(&source, &on_progress).await?.ok_or_else(absent)?.content().await?;
            let size = millstream_text::size::format(content.bytes);
            let mut text = format!("cluster {}: {size}, bases: {}", content.cluster_id, content.bases);
            text.extend(content.windows.iter().map(|window| format!("\ncan be restored {window}")));
            text.extend(content.problems.iter().map(|problem| format!("\nproblem: {problem}")));
            Ok((output(json, json!(content), text), content.problems.is_empty()))
        }
        ArchiveTool::Verify { source, all, archive: locations, scratch, json } => {
            let scratch = super::scratch::create(world, scratch.as_deref()).map_err(ArchiveError::local)?;
            let (verified, segments) = match store.archive_at(&source, &on_progress).await? {
                Some(archive) => {
                    let replayer = Replayer::temporary(world, archive, scratch.path(), on_progress.clone())?;
                    (replayer.verify(all, None).await?, BTreeSet::new())
                }
                None => verify_file(world, &source, scratch.path()).await?,
            };
            let noun = if verified.digests_compared == 1 { "digest" } else { "digests" };
            let mut text = match verified.log_entries {
                0 => format!("restored {}; all checksums match", verified.window.last),
                _ => format!(
                    "restored {}; all checksums and {} {noun} match",
                    verified.window, verified.digests_compared
                ),
            };
            let mut result = json!(verified);
            if let count @ 1.. = segments.len() {
                result["segments_not_contained"] = json!(count);
                text += &if locations.is_empty() {
                    format!(
                        "\nnot contained and not checked: the old entries in {count} segments, for which a restore needs the \
                         archive; `millstream-node archive verify FILE --archive LOCATION` checks them"
                    )
                } else {
                    check_segments(segments, &archives_at(&locations, store, &on_progress).await?, all, &on_progress)
                        .await?;
                    result["segments_in_archive"] = json!(count);
                    format!("\nnot contained, but found in the archive: the old entries in {count} segments")
                };
            }
            Ok((output(json, result, text), true))
        }
    }
}

/// The folders of all clusters and standbys at these locations, because a restored node reads segments from any of them.
async fn archives_at(
    locations: &[String],
    store: &StoreArguments,
    on_progress: &OnProgress,
) -> Result<Vec<Archive>, ArchiveError> {
    let mut archives = Vec::new();
    for location in locations {
        let store = store.open_with_retries(location, on_progress)?;
        let mut found = Archive::all(&store).await?;
        found.extend(Copies::all(&store).await?.into_iter().map(|copies| copies.folder));
        if found.is_empty() {
            return Err(ArchiveError::Invalid(format!("there is no archive at {}", store.location())));
        }
        archives.extend(found);
    }
    Ok(archives)
}

/// Checks that the segments of a backup exist, and with `reads` that they are intact.
async fn check_segments(
    mut wanted: BTreeSet<SegmentId>,
    archives: &[Archive],
    reads: bool,
    on_progress: &OnProgress,
) -> Result<(), ArchiveError> {
    let count = wanted.len();
    for archive in archives {
        for id in archive.segments().await? {
            if wanted.remove(&id) && reads {
                on_progress(format!("reading segment {} of {count}", count - wanted.len()));
                decode_segment(&archive.get(Folder::Segments, id).await?)?;
            }
        }
    }
    let Some(first) = wanted.first() else { return Ok(()) };
    Err(ArchiveError::Damaged(format!(
        "the archive lacks {} of the {count} segments with the old entries of this backup; the first is {first}",
        wanted.len()
    )))
}

/// Also returns the segments that the backup names, and does not contain.
async fn verify_file(
    world: &World,
    file: &Path,
    scratch: &Path,
) -> Result<(Verification, BTreeSet<SegmentId>), ArchiveError> {
    if !world.fs.exists(file)? {
        return Err(ArchiveError::Invalid(format!("{} does not exist", file.display())));
    }
    let restore = Restore {
        data_dir: scratch.join("node"),
        node_id: 1,
        peer_advertise: String::new(),
        engine: Engine::Redb,
        segment_bytes: 1 << 20,
        with_users: true,
        is_held: true,
    };
    let restored = replica::restore(world, file, &restore).await.map_err(|error| match error {
        RestoreError::Backup { .. } => ArchiveError::Damaged(error.to_string()),
        RestoreError::Store(StoreError::Corrupt { what }) => ArchiveError::Damaged(what),
        error => ArchiveError::local(error),
    })?;
    let point = Point { log_index: restored.log_index, unix_ms: restored.unix_ms };
    let window = Window { first: point, last: point };
    Ok((Verification { window, log_entries: 0, digests_compared: 0 }, restored.segment_ids.into_iter().collect()))
}
