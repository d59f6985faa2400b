//! The trace: one line for each event of a simulation, and a hash of all lines.
//!
//! Two runs of a seed must have the same hash. If they differ, `sim meta` repeats both, writes the lines to files and
//! prints the first difference.

use std::collections::BTreeMap;
use std::fmt::{self, Write as _};
use std::fs::File;
use std::io::{self, BufWriter, Write as _};
use std::path::Path;
use std::sync::Arc;

use parking_lot::{Mutex, MutexGuard};
use xxhash_rust::xxh3::Xxh3Default;

use crate::entropy::Time;

/// Cheap to clone.
#[derive(Clone)]
pub struct Trace {
    time: Time,
    lines: Arc<Mutex<Lines>>,
}

struct Lines {
    hash: Xxh3Default,
    count: u64,
    by_kind: BTreeMap<&'static str, u64>,
    line: String,
    file: Option<BufWriter<File>>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Digest {
    /// Of all lines.
    pub hash: u128,
    /// Number of lines.
    pub events: u64,
    /// Number of lines of each kind.
    pub by_kind: BTreeMap<&'static str, u64>,
}

impl Trace {
    /// Creates a trace that is also written to `file`, if given.
    pub fn new(time: Time, file: Option<&Path>) -> io::Result<Self> {
        let file = file.map(File::create).transpose()?.map(BufWriter::new);
        let lines = Lines { hash: Xxh3Default::new(), count: 0, by_kind: BTreeMap::new(), line: String::new(), file };
        Ok(Self { time, lines: Arc::new(Mutex::new(lines)) })
    }

    pub fn elapsed(&self) -> std::time::Duration {
        self.time.elapsed()
    }

    /// Adds the line `time kind event`. The event must not contain anything that depends on addresses, real time or the
    /// process.
    pub fn line(&self, kind: &'static str, event: fmt::Arguments<'_>) {
        let mut lines = self.lock();
        let lines = &mut *lines;
        let elapsed = self.time.elapsed();
        lines.line.clear();
        // Writing to a string cannot fail.
        let _ = writeln!(lines.line, "{:>6}.{:03} {kind} {event}", elapsed.as_secs(), elapsed.subsec_millis());
        lines.hash.update(lines.line.as_bytes());
        lines.count += 1;
        *lines.by_kind.entry(kind).or_default() += 1;
        if let Some(file) = &mut lines.file {
            // An incomplete file is noticed when the traces are compared.
            let _ = file.write_all(lines.line.as_bytes());
        }
    }

    pub fn digest(&self) -> Digest {
        let mut lines = self.lock();
        if let Some(file) = &mut lines.file {
            let _ = file.flush();
        }
        Digest { hash: lines.hash.digest128(), events: lines.count, by_kind: lines.by_kind.clone() }
    }

    fn lock(&self) -> MutexGuard<'_, Lines> {
        self.lines.lock()
    }
}

/// A short hash for use in lines.
pub fn fingerprint(bytes: &[u8]) -> u64 {
    xxhash_rust::xxh3::xxh3_64(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    fn digest(events: &[(u64, &str)]) -> Digest {
        let time = Time::default();
        let trace = Trace::new(time.clone(), None).expect("no file is involved");
        for (ms, event) in events {
            time.set(Duration::from_millis(*ms));
            trace.line("test", format_args!("{event}"));
        }
        trace.digest()
    }

    #[test]
    fn hash_depends_on_content_order_and_time() {
        let base = digest(&[(1, "a"), (2, "b")]);
        assert_eq!(base, digest(&[(1, "a"), (2, "b")]));
        assert_eq!(base.events, 2);
        assert_ne!(base.hash, digest(&[(1, "b"), (2, "a")]).hash);
        assert_ne!(base.hash, digest(&[(1, "a"), (3, "b")]).hash);
        assert_ne!(base.hash, digest(&[(1, "a"), (2, "c")]).hash);
    }
}
