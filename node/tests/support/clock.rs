//! A wall clock that a test can set.

use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use millstream_node::world::{Clock, SystemClock};

#[derive(Default)]
pub(crate) struct ShiftedClock {
    real: SystemClock,
    shift_ms: AtomicI64,
}

impl ShiftedClock {
    pub(crate) fn shift(&self, ms: i64) {
        self.shift_ms.store(ms, Ordering::SeqCst);
    }
}

impl Clock for ShiftedClock {
    fn wall(&self) -> Duration {
        let shift_ms = self.shift_ms.load(Ordering::SeqCst);
        let shift = Duration::from_millis(shift_ms.unsigned_abs());
        if shift_ms < 0 { self.real.wall() - shift } else { self.real.wall() + shift }
    }

    fn monotonic(&self) -> Duration {
        self.real.monotonic()
    }

    fn thread_cpu(&self) -> Duration {
        self.real.thread_cpu()
    }
}
