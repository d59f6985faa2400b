//! Limits the time without progress. With a limit on the whole request, a large object would never pass a slow link.

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

/// How long a request may make no progress.
const STALL_SECONDS: u64 = 30;
/// The kernel accepts about this much at once, and does not show how it drains. So each MiB up to this size adds [`STALL_SECONDS`].
const BUFFERED_BYTES_MAX: u64 = 4 << 20;
/// The bytes of one step of a transfer.
pub(crate) const CHUNK_BYTES: usize = 64 << 10;

#[derive(Debug, thiserror::Error)]
#[error("no progress for {0} s")]
pub(crate) struct Stalled(u64);

/// The progress of a request, which any thread may report.
#[derive(Debug, Default)]
pub(crate) struct Progress {
    steps: AtomicU64,
    written_bytes: AtomicU64,
}

impl Progress {
    /// Records a step that has passed this many bytes to the kernel.
    pub(crate) fn step(&self, written_bytes: usize) {
        self.written_bytes.fetch_add(written_bytes as u64, Relaxed);
        self.steps.fetch_add(1, Relaxed);
    }

    /// Awaits `work` for as long as steps are recorded.
    pub(crate) async fn watch<T>(&self, work: impl Future<Output = T>) -> Result<T, Stalled> {
        tokio::select! {
            biased;
            result = work => Ok(result),
            stalled = self.stalled() => Err(stalled),
        }
    }

    async fn stalled(&self) -> Stalled {
        let mut idle_seconds = 0;
        loop {
            let steps = self.steps.load(Relaxed);
            tokio::time::sleep(Duration::from_secs(1)).await;
            idle_seconds = if steps == self.steps.load(Relaxed) { idle_seconds + 1 } else { 0 };
            let buffered_bytes = self.written_bytes.load(Relaxed).min(BUFFERED_BYTES_MAX);
            if STALL_SECONDS + ((STALL_SECONDS * buffered_bytes) >> 20) <= idle_seconds {
                return Stalled(idle_seconds);
            }
        }
    }
}
