//! Opens sled, and converts its errors.
//!
//! When sled 0.34 opens, it reads all that it has written since it was last opened, and overwrites all free space in its file. Opening
//! it periodically would shorten a restart, but reads would wait each time. So a store stays open while the node runs.

use std::io;
use std::path::Path;
use std::time::Duration;

use super::{StoreError, guard};

/// 32 MiB. sled's resident memory is up to ten times this.
const CACHE_BYTES: u64 = 32 << 20;
/// The name of sled's log.
pub(super) const LOG: &str = "db";
/// Time between two attempts to take sled's lock.
const PAUSE: Duration = Duration::from_millis(5);
/// Attempts to take sled's lock, for 30 s in all.
const LOCK_ATTEMPTS: u32 = 6_000;

pub(super) struct Database {
    pub(super) tree: sled::Tree,
    /// Keeps the database of the tree open; dropped after it.
    db: sled::Db,
}

impl Database {
    pub(super) fn log(&self) -> &sled::Log {
        &self.db.context.pagecache.log
    }

    pub(super) fn segment_bytes(&self) -> u64 {
        self.db.context.segment_size as u64
    }

    /// sled's default tree, which has no rows.
    pub(super) fn empty_tree(&self) -> &sled::Tree {
        &self.db
    }

    pub(super) fn open(directory: &Path, segment_bytes: usize) -> Result<Self, StoreError> {
        remove_unfinished_snapshots(directory)?;
        let config = sled::Config::new()
            .path(directory)
            .segment_size(segment_bytes)
            .cache_capacity(CACHE_BYTES)
            .flush_every_ms(None);
        #[cfg(all(target_os = "linux", target_env = "gnu"))]
        return super::sled_reads::stop_at_failed_read(&directory.join(LOG), move || recover(&config));
        #[cfg(not(all(target_os = "linux", target_env = "gnu")))]
        {
            static WARNING: std::sync::Once = std::sync::Once::new();
            WARNING.call_once(|| {
                tracing::warn!(
                    "on this system, sled can lose data if a read of the disk fails during a start; replace this node by a new one, which uses redb"
                );
            });
            recover(&config)
        }
    }
}

fn recover(config: &sled::Config) -> Result<Database, StoreError> {
    let mut attempts = 1;
    loop {
        let opened = guarded(|| {
            let db = config.open()?;
            Ok(Database { tree: db.open_tree("rows")?, db })
        });
        match opened {
            // sled's threads may keep the file locked for a moment after it was closed. No other process can have
            // it open: the data directory is locked.
            Err(StoreError::Io(error)) if is_lock(&error) && attempts < LOCK_ATTEMPTS => attempts += 1,
            opened => return opened,
        }
        std::thread::sleep(PAUSE);
    }
}

/// After a crash, sled would take such a file for its newest snapshot, and report damage. The previous one still exists.
fn remove_unfinished_snapshots(directory: &Path) -> io::Result<()> {
    if !directory.try_exists()? {
        return Ok(());
    }
    for entry in std::fs::read_dir(directory)? {
        let path = entry?.path();
        if path.extension().is_some_and(|extension| extension == "generating") {
            std::fs::remove_file(path)?;
        }
    }
    Ok(())
}

fn is_lock(error: &io::Error) -> bool {
    error.to_string().contains("could not acquire lock")
}

/// Calls sled. Panics and errors that report damage both become [`StoreError::Corrupt`].
pub(super) fn guarded<T>(call: impl FnOnce() -> sled::Result<T>) -> Result<T, StoreError> {
    guard::guarded("sled", || {
        call().map_err(|error| match error {
            sled::Error::Io(error) => StoreError::Io(error),
            // All other errors concern settings and names that only sled itself has written.
            error => StoreError::corrupt(error.to_string()),
        })
    })
}
