//! An archive in the data directory that can fail.
//!
//! The nodes use a symbolic link. During an outage it points to itself, so that every access fails, also for root. A missing
//! directory would not do that, because the nodes would create it again.

use std::path::{Path, PathBuf};
use std::{fs, io};

const LINK: &str = "archive";
const OBJECTS: &str = "archive-objects";

/// The location for the nodes.
pub(crate) fn location(data_dir: &Path) -> PathBuf {
    data_dir.join(LINK)
}

pub(crate) fn set_available(data_dir: &Path, is_available: bool) -> io::Result<()> {
    let is_own = |target: PathBuf| [OBJECTS, LINK].map(Path::new).contains(&&*target);
    if location(data_dir).symlink_metadata().is_ok() && !fs::read_link(location(data_dir)).is_ok_and(is_own) {
        return Err(io::ErrorKind::AlreadyExists.into());
    }
    fs::create_dir_all(data_dir.join(OBJECTS))?;
    let next = data_dir.join("archive.next");
    let _ = fs::remove_file(&next);
    std::os::unix::fs::symlink(if is_available { OBJECTS } else { LINK }, &next)?;
    fs::rename(next, location(data_dir))
}
