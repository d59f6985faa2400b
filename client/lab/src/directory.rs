//! The data directory of a local cluster.

use std::fs::{self, File, Permissions, TryLockError};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use crate::error::Error;
use crate::guard::Guard;
use crate::options::Options;

/// A directory that no other cluster uses.
pub(crate) struct Directory {
    /// Absolute.
    pub(crate) path: PathBuf,
    /// Whether no node had data at the start.
    pub(crate) is_new: bool,
    /// Removes a temporary directory.
    pub(crate) removal: Option<Guard>,
    _lock: File,
}

/// Whether a cluster has run in this directory.
pub(crate) fn has_nodes(path: &Path) -> bool {
    ["1", "2", "3"].iter().any(|node| path.join(node).exists())
}

impl Directory {
    pub(crate) fn open(options: &Options) -> Result<Self, Error> {
        let (path, removal) = match &options.data_dir {
            Some(path) => (std::path::absolute(path).map_err(Error::file(path))?, None),
            None => {
                let created = tempfile::Builder::new()
                    .prefix("millstream-dev-")
                    .permissions(Permissions::from_mode(0o700))
                    .tempdir()?;
                let removal = Guard::of_directory(created.path())?;
                (created.keep(), Some(removal))
            }
        };
        let lock =
            fs::create_dir_all(&path).and_then(|()| File::create(path.join("dev.lock"))).map_err(Error::file(&path))?;
        let shown = path.display();
        // A file system without locks is no obstacle, because each node also protects its own directory.
        if let Err(TryLockError::WouldBlock) = lock.try_lock() {
            return Err(Error::Refused(format!(
                "another cluster is running in {shown}; stop it, or choose another --data-dir"
            )));
        }
        let is_new = !has_nodes(&path);
        if !is_new && options.base_port.is_none() {
            return Err(Error::Usage(format!(
                "--free-ports needs a new cluster, and {shown} has data; add --temporary"
            )));
        }
        // Users may add nodes of their own, so only a count that the lab has written is reliable. Earlier versions always had three.
        let count = path.join("dev.nodes");
        let before = fs::read_to_string(&count).ok().and_then(|text| text.trim().parse().ok()).unwrap_or(3);
        if !is_new && before != options.nodes {
            return Err(Error::Usage(format!("the cluster in {shown} needs --nodes {before}")));
        }
        fs::write(&count, format!("{}\n", options.nodes)).map_err(Error::file(&count))?;
        // The members know each other's addresses.
        let file = path.join("dev.port");
        let (now, before) = (
            options.base_port.unwrap_or(0),
            fs::read_to_string(&file).ok().and_then(|text| text.trim().parse::<u16>().ok()),
        );
        if is_new {
            fs::write(&file, format!("{now}\n")).map_err(Error::file(&file))?;
        } else if before == Some(0) && 1 < options.nodes {
            return Err(Error::Usage(format!(
                "the cluster in {shown} had free ports, and cannot start again; `millstream-node dump` and `backup` read its data"
            )));
        } else if let Some(before) = before.filter(|before| *before != now && 1 < options.nodes) {
            return Err(Error::Usage(format!("the cluster in {shown} needs --base-port {before}")));
        }
        Ok(Self { path, is_new, removal, _lock: lock })
    }
}
