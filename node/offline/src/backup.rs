//! `millstream-node backup`: makes a backup from the data directory of a node that does not run.

use std::io;
use std::path::{Path, PathBuf};

use clap::Args;
use millstream_node_config::ArchiveOptions;
use millstream_node_replica::{Replayed, add_segments, replay_to_file};
use millstream_node_storage::{Inspected, StoreError, Wal, WalError, WalOptions};
use millstream_node_world::World;
use time::OffsetDateTime;

use super::error::ToolError;
use super::scratch::{self, StoredState};

/// Size of the segments that the copy of the log prepares when it is opened: 1 MiB. Nothing is appended to them.
const SEGMENT_BYTES: u64 = 1 << 20;

#[derive(Debug, Args)]
pub struct BackupArguments {
    /// The backup file; it must not exist
    pub file: PathBuf,
    /// Directory for a temporary copy of the state and the log, which are read instead of the originals [default: the
    /// system's temporary directory]
    #[arg(long)]
    pub scratch: Option<PathBuf>,
    /// Leave out the offloaded entries, which are otherwise read from --archive. A restore then needs that archive too
    #[arg(long)]
    pub without_offloaded: bool,
}

/// Writes a backup with the state and the whole log of a data directory, and changes nothing in that directory. The file
/// gets its name only when it is complete and on stable storage. Calls `progress` with the name and the progress of the
/// current step. Blocks on files.
pub async fn backup(
    world: &World,
    data_dir: &Path,
    arguments: &BackupArguments,
    archive: &ArchiveOptions,
    progress: &mut dyn FnMut(&str, u64),
) -> Result<Replayed, ToolError> {
    let BackupArguments { file, scratch, without_offloaded } = arguments;
    let not_written = || ToolError::io(format!("{} cannot be written", file.display()));
    if file.as_os_str() == "-" {
        return Err(not_written()(io::Error::other("this command does not write to stdout; name a file")));
    }
    let file = std::path::absolute(file).map_err(not_written())?;
    if world.fs.exists(&file).map_err(not_written())? {
        return Err(not_written()(io::Error::other(
            "it exists, and may be the only other backup; choose another name",
        )));
    }
    let parent = file.parent().unwrap_or(&file);
    // Fails before the long copy if the directory is missing.
    world.fs.sync_dir(parent).map_err(not_written())?;

    let partial = file.with_added_extension("partial");
    let write = async {
        let replayed = replay(world, data_dir, scratch.as_deref(), &partial, progress).await?;
        if replayed.segments == 0 || *without_offloaded {
            return Ok(replayed);
        }
        let progress = |bytes| progress("bytes with the offloaded entries", bytes);
        match add_segments(world, &partial, archive, replayed.cluster_id.as_deref(), progress).await {
            Ok(length) => Ok(Replayed { length, segments: 0, ..replayed }),
            Err(error) => Err(ToolError::Offloaded(error)),
        }
    };
    let replayed = write.await;
    if replayed.is_err() {
        // It does not exist after most errors.
        let _ = world.fs.remove_file(&partial);
    }
    let replayed = replayed?;
    world.fs.rename(&partial, &file).and_then(|()| world.fs.sync_dir(parent)).map_err(not_written())?;
    Ok(replayed)
}

/// Opens copies of the state and the log, and writes their content to `file`.
async fn replay(
    world: &World,
    data_dir: &Path,
    scratch: Option<&Path>,
    file: &Path,
    progress: &mut dyn FnMut(&str, u64),
) -> Result<Replayed, ToolError> {
    let directory = Inspected::open(world, data_dir)?;
    let empty = || ToolError::NoData { path: data_dir.display().to_string() };
    let stored = StoredState::find(world, &directory.state_path()).map_err(store_failed)?.ok_or_else(empty)?;
    let copy = stored.copy(world, scratch, |bytes| progress("copy of the state", bytes))?;
    let state = stored.open(world, copy).map_err(store_failed)?;
    if let Some(rebuild) = state.directory.must_rebuild() {
        return Err(ToolError::Damaged(format!("the state is incomplete or corrupt ({})", rebuild.reason)));
    }
    let log =
        scratch::copy_directory(world, &directory.wal_path(), scratch, |bytes| progress("copy of the log", bytes))?;
    let options = WalOptions { segment_bytes: SEGMENT_BYTES, must_exist: true, ..WalOptions::default() };
    let wal = Wal::open(world, log.path(), options).map_err(|error| match error {
        WalError::Io { .. } => ToolError::io("the log cannot be read")(io::Error::other(error)),
        _ => ToolError::Damaged(error.to_string()),
    })?;
    let progress = |index| progress("log entries", index);
    let replayed = replay_to_file(world, state.store.clone(), stored.engine, wal.group(0), file, progress).await;
    wal.close().await;
    replayed.map_err(store_failed)?.ok_or_else(empty)
}

fn store_failed(error: StoreError) -> ToolError {
    match error {
        StoreError::Corrupt { what } => ToolError::Damaged(what),
        other => ToolError::io("the backup cannot be made")(io::Error::other(other)),
    }
}

/// Describes a backup to the operator: what it contains, and what it may lack.
pub(super) fn describe(file: &Path, replayed: &Replayed) -> String {
    let Replayed { log_index, term, unconfirmed, cluster_id: _, segments, clock_ms, length } = replayed;
    let offloaded = match segments {
        0 => String::new(),
        _ => format!(
            "\nnot contained: the offloaded entries in {segments} segments, for which a restore needs the archive"
        ),
    };
    let time =
        i64::try_from(clock_ms / 1_000).ok().and_then(|seconds| OffsetDateTime::from_unix_timestamp(seconds).ok());
    let time = time.map_or_else(
        || format!("{clock_ms} ms after 1970"),
        |time| format!("{} {:02}:{:02}:{:02} UTC", time.date(), time.hour(), time.minute(), time.second()),
    );
    format!(
        "wrote {length} bytes to {}: the log up to term {term}, index {log_index}; its last command is from {time}\n\
         may be missing: writes that other nodes acknowledged after that command. If other nodes still have their data, \
         use the one with the highest term, and then the highest index\n\
         may never have been acknowledged: the last {unconfirmed} commands, which this node did not know to be committed{offloaded}",
        file.display()
    )
}
