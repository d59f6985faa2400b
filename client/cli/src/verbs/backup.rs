//! `backup`: writes a backup to a file or to stdout.

use std::fs::{self, File, OpenOptions};
use std::io::{self, ErrorKind, IsTerminal, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use clap::Args;
use indicatif::{ProgressBar, ProgressStyle};
use millstream_client::Client;
use serde_json::json;

use crate::error::CliError;
use crate::output::{Output, say};

/// Writes a backup of the whole cluster without interrupting service. `millstream-node restore` creates a new cluster
/// from it
#[derive(Args)]
pub(crate) struct Backup {
    /// The file, named FILE.partial until it is complete. - is stdout: the backup is complete only if the exit code is
    /// 0
    file: PathBuf,
    /// Replace an existing file, unless it is the backup of an unrelated cluster
    #[arg(long)]
    force: bool,
    /// Leave out the offloaded entries. A restore then needs the archive too
    #[arg(long)]
    without_offloaded: bool,
}

impl Backup {
    pub(crate) async fn run(self, client: &Client, out: &mut Output) -> Result<(), CliError> {
        let Self { file, force, without_offloaded } = self;
        if file == Path::new("-") {
            return to_stdout(client, without_offloaded).await;
        }
        if !force && file.exists() {
            return Err(already_exists(&file));
        }
        let mut name = file.file_name().unwrap_or_default().to_owned();
        name.push(".partial");
        let partial = file.with_file_name(name);

        let mut backup = begin(client, without_offloaded).await?;
        super::backup_owner::check_replaceable(&file, &backup.cluster_id)?;
        let mut target = create_for_owner(&partial)
            .map_err(|error| io::Error::new(error.kind(), format!("{}: {error}", partial.display())))?;
        let bar = progress_bar(backup.length);
        while let Some(bytes) = backup.next().await? {
            target.write_all(&bytes)?;
            bar.inc(bytes.len() as u64);
        }
        target.sync_all()?;
        drop(target);
        if force {
            fs::rename(&partial, &file)?;
        } else {
            rename_new(&partial, &file)?;
        }
        let directory = file.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."));
        File::open(directory)?.sync_all()?;
        bar.finish_and_clear();

        let text = summary(&backup);
        let json = json!({
            "file": file.display().to_string(),
            "bytes": backup.length,
            "log_index": backup.log_index,
            "cluster_id": backup.cluster_id,
            "needs_segments": backup.needs_segments,
        });
        Ok(out.result(text, json)?)
    }
}

async fn begin(client: &Client, without_offloaded: bool) -> Result<millstream_client::Backup, CliError> {
    if without_offloaded {
        return Ok(client.backup_without_offloaded().await?);
    }
    let backup = client.backup().await?;
    if backup.needs_segments {
        let problem = "this node is too old to copy the offloaded entries: upgrade it, or pass --without-offloaded for a backup \
                       that lacks them";
        return Err(CliError::Usage(problem.to_owned()));
    }
    Ok(backup)
}

/// Creates a file that only its owner can read: a backup has all data and the hashes of the passwords.
fn create_for_owner(path: &Path) -> io::Result<File> {
    // The file of an earlier attempt may have another mode, or be open in another process.
    match fs::remove_file(path) {
        Err(error) if error.kind() != ErrorKind::NotFound => Err(error),
        _ => OpenOptions::new().write(true).create_new(true).mode(0o600).open(path),
    }
}

/// Prints the summary to stderr, since stdout receives the backup.
async fn to_stdout(client: &Client, without_offloaded: bool) -> Result<(), CliError> {
    let mut stdout = io::stdout();
    if stdout.is_terminal() {
        return Err(CliError::Usage("cannot write a backup to a terminal: redirect stdout".to_owned()));
    }
    let unread = |error: io::Error| match error.kind() {
        ErrorKind::BrokenPipe => CliError::BackupNotRead,
        _ => error.into(),
    };
    let mut backup = begin(client, without_offloaded).await?;
    while let Some(bytes) = backup.next().await? {
        stdout.write_all(&bytes).map_err(unread)?;
    }
    stdout.flush().map_err(unread)?;
    say(summary(&backup));
    Ok(())
}

fn summary(backup: &millstream_client::Backup) -> String {
    let millstream_client::Backup { length, log_index, cluster_id, .. } = backup;
    let without =
        if backup.needs_segments { ", without the offloaded entries: a restore also needs the archive" } else { "" };
    format!("{length} bytes up to log index {log_index} of cluster {cluster_id}{without}")
}

fn already_exists(file: &Path) -> CliError {
    CliError::Usage(format!("{} already exists: choose another name or use --force", file.display()))
}

/// Renames a complete backup, unless `file` has been created in the meantime.
fn rename_new(partial: &Path, file: &Path) -> Result<(), CliError> {
    match fs::hard_link(partial, file) {
        Ok(()) => Ok(fs::remove_file(partial)?),
        Err(error) if error.kind() == ErrorKind::AlreadyExists => Err(already_exists(file)),
        // A file system without hard links, such as FAT. Here the check and the renaming are not atomic.
        Err(error) if matches!(error.kind(), ErrorKind::Unsupported | ErrorKind::PermissionDenied) => {
            match file.try_exists()? {
                true => Err(already_exists(file)),
                false => Ok(fs::rename(partial, file)?),
            }
        }
        Err(error) => Err(error.into()),
    }
}

/// indicatif draws it on stderr, and only if that is a terminal.
fn progress_bar(bytes: u64) -> ProgressBar {
    let bar = ProgressBar::new(bytes);
    match ProgressStyle::with_template("{bar:30} {bytes}/{total_bytes} ({eta} left)") {
        Ok(style) => bar.with_style(style),
        Err(_) => bar,
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "in a test a panic is a failure")]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    #[test]
    fn only_the_owner_can_read_a_backup_even_after_an_earlier_attempt() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("backup.partial");
        for _ in 0..2 {
            let mut file = create_for_owner(&path).unwrap();
            let found = file.metadata().unwrap();
            assert_eq!((found.permissions().mode() & 0o777, found.len()), (0o600, 0));
            file.write_all(b"a part").unwrap();
            file.set_permissions(fs::Permissions::from_mode(0o644)).unwrap();
        }
    }
}
