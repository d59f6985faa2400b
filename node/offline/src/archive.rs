//! `millstream-node archive`: examines an archive or a backup file without a running cluster.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use clap::Subcommand;
use futures::TryStreamExt;
use millstream_node_archive::{ArchiveError, LocatedSegments, Point, Window};
use millstream_node_archiver::{OnProgress, Replayer, Verification};
use millstream_node_config::Engine;
use millstream_node_replica::{self as replica, Offloaded, Restore, RestoreError};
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
    /// Restores an archive or a backup file into a temporary directory. Exit code: 1 if it is damaged, 2 if something could not be
    /// checked
    Verify {
        /// s3://BUCKET/PREFIX, a directory, or a backup file
        source: PathBuf,
        /// Check all bases, the whole log and all offloaded entries, and not only the newest base and the log after it
        #[arg(long)]
        all: bool,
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
        ArchiveTool::Verify { source, all, scratch, json } => {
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
                check_segments(segments, store, &on_progress).await?;
                result["segments_not_contained"] = json!(count);
                result["segments_in_archive"] = json!(count);
                text +=
                    &format!("\nnot contained, but intact in the archive: the offloaded entries in {count} segments");
            }
            Ok((output(json, result, text), true))
        }
    }
}

/// Reads the segments that a backup does not contain from the archive.
async fn check_segments(
    wanted: BTreeSet<SegmentId>,
    store: &StoreArguments,
    on_progress: &OnProgress,
) -> Result<(), ArchiveError> {
    let count = wanted.len();
    let locations = store.options().map_err(ArchiveError::Invalid)?.locations();
    if locations.is_empty() {
        return Err(ArchiveError::Invalid(format!(
            "the backup does not contain the offloaded entries of {count} segments, so they cannot be checked; name the archive that \
             has them: `millstream-node archive verify FILE --archive LOCATION`"
        )));
    }
    let mut objects = LocatedSegments::find(&locations, None, wanted).await?.download();
    let mut checked = 0;
    while objects.try_next().await?.is_some() {
        checked += 1;
        on_progress(format!("reading segment {checked} of {count}"));
    }
    Ok(())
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
    let restored = replica::restore(world, file, &restore, Offloaded::LeftOut).await.map_err(|error| match error {
        RestoreError::Backup { .. } => ArchiveError::Damaged(error.to_string()),
        RestoreError::Store(StoreError::Corrupt { what }) => ArchiveError::Damaged(what),
        error => ArchiveError::local(error),
    })?;
    let point = Point { log_index: restored.log_index, unix_ms: restored.unix_ms };
    let window = Window { first: point, last: point };
    Ok((Verification { window, log_entries: 0, digests_compared: 0 }, restored.segments_not_contained))
}
