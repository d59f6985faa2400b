//! The file for the timeline of a chaos run.

use std::fs::{self, File, TryLockError};
use std::io;
use std::path::{Path, PathBuf};

use crate::error::CliError;

/// More runs than these do not share a directory.
const RUNS_MAX: usize = 1_000;

/// A file that no other run uses. It is locked before the run, so that a mistake in its path does not cost a whole run, and keeps the
/// last page until it is written.
pub(super) struct Page {
    path: PathBuf,
    file: File,
    is_new: bool,
}

impl Page {
    /// `None`: the first of `timeline.html`, `timeline-2.html` and so on that no running run has.
    pub(super) fn reserve(named: Option<PathBuf>) -> Result<Self, CliError> {
        let numbered = (2..RUNS_MAX).map(|number| PathBuf::from(format!("timeline-{number}.html")));
        let others = numbered.take(if named.is_some() { 0 } else { RUNS_MAX });
        let first = named.unwrap_or_else(|| "timeline.html".into());
        for path in [first.clone()].into_iter().chain(others) {
            let is_new = path.symlink_metadata().is_err();
            let open = || Ok((std::path::absolute(&path)?, File::options().append(true).create(true).open(&path)?));
            let (path, file) = open().map_err(|error| unwritable(&path, &error))?;
            // Runs may share /dev/null, and a file system without locks is no obstacle.
            if !path.is_file() || !matches!(file.try_lock(), Err(TryLockError::WouldBlock)) {
                return Ok(Self { path, file, is_new });
            }
        }
        Err(CliError::Usage(format!("another run writes {}; choose another --report", first.display())))
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    pub(super) fn write(&self, html: &str) -> Result<(), CliError> {
        fs::write(&self.path, html).map_err(|error| unwritable(&self.path, &error))
    }
}

impl Drop for Page {
    fn drop(&mut self) {
        // A run that does not start leaves no empty page.
        if self.is_new && self.file.metadata().is_ok_and(|file| file.len() == 0) {
            let _ = fs::remove_file(&self.path);
        }
    }
}

fn unwritable(path: &Path, error: &io::Error) -> CliError {
    CliError::Usage(format!(
        "cannot write {}: {error}; name another file, as in --report /tmp/timeline.html",
        path.display()
    ))
}
