//! The deadline of the script that runs, after which the leader gives up its round.
//!
//! Luau can be interrupted only at calls, returns and loops. A pattern, a sort or a long row of statements can run for hours without
//! any of them. A round works on a clone, so the leader needs no help from the interpreter to continue without it.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use millstream_node_world::Clock;
use millstream_streams::{ClusterLimit, Refusal};
use parking_lot::Mutex;

/// How long after its limit a script is given up. Most scripts stop by themselves meanwhile, which saves the interpreter.
pub(super) const GRACE: Duration = Duration::from_millis(100);
const CHECK_INTERVAL: Duration = Duration::from_millis(20);
/// What a cluster commits in a millisecond. A limit below the minimum does not lower the size of writes further.
const COMMITTED_BYTES_PER_MS: u64 = 256 << 10;
const COMMIT_MS_MIN: u64 = 50;

/// A script, or the scripts of a transaction.
#[derive(Clone, Copy)]
pub(super) struct RunningScript {
    /// The position of its request in the round.
    pub(super) request: usize,
    /// Its position among the scripts of that request.
    pub(super) position: usize,
    /// By the monotonic clock.
    pub(super) began: Duration,
    pub(super) limit: TimeLimit,
    /// The CPU time of the thread when the round began.
    pub(super) round_cpu_start: Duration,
    /// If so, the CPU time of that thread is not all that it has used.
    pub(super) has_compiled: bool,
}

#[derive(Clone, Copy)]
pub(super) enum TimeLimit {
    OfCluster(Duration),
    OfUser(Duration),
}

impl TimeLimit {
    pub(super) fn time(self) -> Duration {
        let (Self::OfCluster(time) | Self::OfUser(time)) = self;
        time
    }

    /// Refuses writes whose commit would take longer than the limit, because other writes wait for that too. A script can produce
    /// megabytes much faster than a cluster stores them.
    pub(super) fn check_writes(self, bytes: usize) -> Result<(), String> {
        let bytes_max = (self.time().as_millis() as u64).max(COMMIT_MS_MIN).saturating_mul(COMMITTED_BYTES_PER_MS);
        if bytes as u64 <= bytes_max {
            return Ok(());
        }
        Err(format!("{}. In that time, it may write {bytes_max} bytes more than its request has", self.error()))
    }

    /// The reply to a script that has reached the limit.
    pub(super) fn error(self) -> String {
        let value = self.time().as_millis() as u64;
        match self {
            Self::OfCluster(_) => format!("ERR {}", Refusal::LimitReached { limit: ClusterLimit::ScriptTime, value }),
            Self::OfUser(_) => format!("ERR {USER_SCRIPT_LIMIT}{value}, and had no effect"),
        }
    }
}

/// The error of a script that has reached the limit of its user contains this text.
pub const USER_SCRIPT_LIMIT: &str = "the script takes too long: it exceeds its user's max-script-ms=";

/// Shared by the thread of one round and the task that waits for it.
#[derive(Default)]
pub(super) struct Deadline {
    script: Mutex<Option<RunningScript>>,
    /// It changes under that lock, so a round that has cleared its script knows whether its result counts.
    is_given_up: AtomicBool,
}

impl Deadline {
    pub(super) fn set(&self, script: Option<RunningScript>) {
        *self.script.lock() = script;
    }

    pub(super) fn note_compiling(&self) {
        if let Some(script) = &mut *self.script.lock() {
            script.has_compiled = true;
        }
    }

    #[inline]
    pub(super) fn is_given_up(&self) -> bool {
        self.is_given_up.load(Ordering::Relaxed)
    }

    /// Waits until a script is overdue, gives up the round, and returns that script.
    pub(super) async fn give_up(&self, clock: &dyn Clock) -> RunningScript {
        loop {
            tokio::time::sleep(CHECK_INTERVAL).await;
            let script = self.script.lock();
            if let Some(script) = *script
                && script.limit.time() + GRACE <= clock.monotonic().saturating_sub(script.began)
            {
                self.is_given_up.store(true, Ordering::Relaxed);
                return script;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_writes_of_a_script_are_bounded_by_its_time() {
        for (ms, bytes_max) in [(1, 13_107_200), (50, 13_107_200), (1_000, 262_144_000)] {
            let limit = TimeLimit::OfUser(Duration::from_millis(ms));
            assert_eq!(limit.check_writes(bytes_max), Ok(()));
            assert!(
                limit.check_writes(bytes_max + 1).is_err_and(|error| error.contains(&format!("{bytes_max} bytes")))
            );
        }
    }
}
