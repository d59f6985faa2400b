//! The time of this machine, in milliseconds since the Unix epoch like the first part of an id.

use std::sync::LazyLock;
use std::time::SystemTime;

use millstream_text::time::{self, Zone};

/// The current time; 0 if the clock is before the epoch.
pub(crate) fn now_ms() -> u64 {
    let elapsed = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
    u64::try_from(elapsed.as_millis()).unwrap_or(u64::MAX)
}

/// The time of the first call. All arguments of a command, such as `--since 10m`, count from this same moment.
pub(crate) fn start_ms() -> u64 {
    static START_MS: LazyLock<u64> = LazyLock::new(now_ms);
    *START_MS
}

/// A time as a local date, for messages.
pub(crate) fn date(unix_ms: u64) -> String {
    time::format(unix_ms, Zone::Local)
}
