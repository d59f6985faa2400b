//! The wall clock of a node, which libfaketime moves while the node runs. Its monotonic clock is not affected.

use std::path::{Path, PathBuf};

use millstream_process_tests::Outcome;

/// Seconds for which libfaketime uses a time offset without reading it again.
pub(crate) const CACHED_SECONDS: u64 = 1;

pub(crate) struct Clock {
    /// Contains the difference from the real time, as in `+12.5`.
    file: PathBuf,
}

impl Clock {
    pub(crate) fn create(file: PathBuf) -> Outcome<Self> {
        let clock = Self { file };
        clock.set(0.0)?;
        Ok(clock)
    }

    /// Sets the difference from the real time, in seconds.
    pub(crate) fn set(&self, seconds: f64) -> Outcome<()> {
        // Renamed into place, since a node may read the file at any time.
        let new = self.file.with_extension("new");
        std::fs::write(&new, format!("{seconds:+}\n"))?;
        Ok(std::fs::rename(&new, &self.file)?)
    }

    /// Environment variables of a program with this clock, as `NAME=VALUE`.
    pub(crate) fn environment(&self, library: &Path) -> Vec<String> {
        let file = self.file.display();
        vec![
            format!("LD_PRELOAD={}", library.display()),
            format!("FAKETIME_TIMESTAMP_FILE={file}"),
            format!("FAKETIME_CACHE_DURATION={CACHED_SECONDS}"),
            "FAKETIME_DONT_FAKE_MONOTONIC=1".to_owned(),
            // The name in versions before 0.9.10.
            "DONT_FAKE_MONOTONIC=1".to_owned(),
            "NO_FAKE_STAT=1".to_owned(),
        ]
    }
}

/// The library, if it is installed.
pub(crate) fn library() -> Option<PathBuf> {
    let folders = std::fs::read_dir("/usr/lib").ok()?.flatten().map(|folder| folder.path());
    let places = folders.map(|folder| folder.join("faketime/libfaketimeMT.so.1"));
    places.chain([PathBuf::from("/usr/lib/faketime/libfaketimeMT.so.1")]).find(|path| path.is_file())
}
