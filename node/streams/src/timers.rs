//! Timers: an index of the deadlines in the state.
//!
//! The leader sleeps until the first deadline, and then proposes [`FireTimers`](crate::FireTimers) with the timers that are due.
//! That command checks each deadline against the state again. So the index only decides when the leader acts: it is not stored,
//! and may differ between replicas. A timer may be early, but must not be missing.
//!
//! # The time that a read sees
//!
//! Only the state's clock decides whether a deadline has passed, and only log entries advance that clock. So two nodes that have
//! applied the same log agree on which deadlines have passed, and a linearizable read cannot see one pass and then not pass. The
//! clock of a node measures idle times, and decides whether a read goes through the log because a key may have expired.

use std::collections::BTreeSet;

use minicbor::{Decode, Encode};

use crate::types::names::{GroupName, Key, StreamName};

/// Something in the state that has a deadline.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub enum Timer {
    /// The expiry of a key, or the deadline of its value: the retention and the idempotency keys of a stream.
    #[n(0)]
    Key(
        #[n(0)]
        #[cbor(encode_with = "Key::encode_parts")]
        Key,
    ),
    /// The expiry of the session that has been idle longest, or of the oldest request key.
    #[n(1)]
    Sessions,
    /// The first lease or backoff of a group that ends.
    #[n(2)]
    Retries {
        #[n(0)]
        stream: StreamName,
        #[n(1)]
        group: GroupName,
    },
    /// A group has entries for its dead-letter stream.
    #[n(3)]
    DeadLetters {
        #[n(0)]
        stream: StreamName,
        #[n(1)]
        group: GroupName,
    },
    /// The first scheduled entry of a stream.
    #[n(4)]
    Schedule(#[n(0)] StreamName),
    /// The first expiry of a value that is not a stream.
    #[n(5)]
    Values,
    /// The key index of a stream lacks entries, or needs a sweep.
    #[n(6)]
    KeyIndex(#[n(0)] StreamName),
    /// A new quota has not counted all keys yet.
    #[n(7)]
    Quotas,
    /// The cleaner of a compacted stream must begin or continue a pass.
    #[n(8)]
    Cleaning(#[n(0)] StreamName),
    /// Tombstones of a compacted stream expire.
    #[n(9)]
    Tombstones(#[n(0)] StreamName),
}

impl Timer {
    /// Returns true if the timer appends entries, or pages of an index. Such a timer waits while disks are nearly full.
    pub fn appends(&self) -> bool {
        matches!(self, Timer::DeadLetters { .. } | Timer::Schedule(_) | Timer::KeyIndex(_))
    }

    /// Returns true if the timer rewrites stored blocks, megabytes at a time.
    pub fn rewrites(&self) -> bool {
        matches!(self, Timer::KeyIndex(_) | Timer::Cleaning(_) | Timer::Tombstones(_))
    }
}

/// Timers by their deadlines, in milliseconds of the state's clock. The owner of a timer remembers its deadline.
#[derive(Debug, Clone, Default)]
pub(crate) struct Timers(BTreeSet<(u64, Timer)>);

impl Timers {
    /// Moves a timer from the deadline in `current` to a new one. `None` stands for a timer that is not set.
    pub(crate) fn set(&mut self, timer: impl Fn() -> Timer, current: &mut Option<u64>, new: Option<u64>) {
        if *current == new {
            return;
        }
        if let Some(deadline_ms) = std::mem::replace(current, new) {
            self.0.remove(&(deadline_ms, timer()));
        }
        if let Some(deadline_ms) = new {
            self.0.insert((deadline_ms, timer()));
        }
    }

    /// Removes the timers of all streams.
    pub(crate) fn remove_keys(&mut self) {
        self.0.retain(|(_, timer)| matches!(timer, Timer::Sessions | Timer::Values | Timer::Quotas));
    }

    /// The timers with their deadlines, the earliest first.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (u64, &Timer)> {
        self.0.iter().map(|(deadline_ms, timer)| (*deadline_ms, timer))
    }
}

/// The first multiple of `interval_ms` that is after `now_ms`, and not before `deadline_ms`.
pub(crate) fn next_tick(deadline_ms: u64, now_ms: u64, interval_ms: u64) -> u64 {
    deadline_ms.max(now_ms.saturating_add(1)).checked_next_multiple_of(interval_ms).unwrap_or(u64::MAX)
}

/// The tick for a deadline after a change at `now_ms`. `current` is the tick that the timer has.
pub(crate) fn updated_tick(current: Option<u64>, deadline_ms: u64, now_ms: u64, interval_ms: u64) -> u64 {
    let tick_ms = next_tick(deadline_ms, now_ms, interval_ms);
    // A timer that is due must stay due. Otherwise constant changes could postpone it without end.
    current.filter(|current| (deadline_ms..tick_ms).contains(current)).unwrap_or(tick_ms)
}
