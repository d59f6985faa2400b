//! Coverage marks: counters of notable events in a run.
//!
//! A passing sweep is evidence only if faults had an effect. A sweep of at least [`SEEDS_MIN`] seeds therefore fails if
//! it misses a kind of fault or one of the [`EXPECTED`] marks.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;

use crate::plan::ACTIONS;

/// Counters by name. Cheap to clone.
#[derive(Clone, Default)]
pub struct Marks(Arc<Mutex<BTreeMap<&'static str, u64>>>);

impl Marks {
    pub fn mark(&self, name: &'static str) {
        self.add(name, 1);
    }

    /// Adds `count`. A count of 0 does not create the mark.
    pub fn add(&self, name: &'static str, count: u64) {
        if 0 < count {
            *self.0.lock().entry(name).or_default() += count;
        }
    }

    pub fn counts(&self) -> BTreeMap<String, u64> {
        let counts = self.0.lock();
        counts.iter().map(|(name, count)| ((*name).to_owned(), *count)).collect()
    }
}

/// Number of seeds from which a missing mark is a failure.
pub const SEEDS_MIN: u64 = 100;

/// Marks that a long sweep must contain, beside each of the [`ACTIONS`].
pub const EXPECTED: &[&str] = &[
    "power_cut_of_all",
    "power_cut_while_writing",
    "crash_came",
    "learner_added",
    "learner_promoted",
    "follower_removed",
    "leader_removed",
    "leadership_transferred",
    "backup_made",
    "leader_elected",
    "leader_elected_under_fault",
    "stopped_by_disk",
    "outcome_unknown",
    "resp_answered",
    "resp_clusterdown",
    "resp_outcome_unknown",
    "asked_again",
    "commands_batched",
    "pipeline_applied",
    "promise_nothing_changed",
    "entry_taken_over",
    "lease_expired",
    "backoff_ended",
    "dead_letter_appended",
    "dead_letter_redriven",
    "scheduled_appended",
    "settlement_refused",
    "time_stepped",
    "key_expired",
    "lock_acquired",
    "lock_expired",
    "watched_key_changed",
    "element_popped",
    "pop_timed_out",
    "message_received",
    "scripts_committed",
    "write_lost",
    "write_torn",
    "name_lost",
    "core_alone",
    "store_migrated",
    "engine_memory",
    "engine_redb",
    "five_voters",
];

/// The expected marks that are missing.
pub fn missing(counts: &BTreeMap<String, u64>) -> Vec<&'static str> {
    ACTIONS.iter().chain(EXPECTED).copied().filter(|name| counts.get(*name).copied().unwrap_or(0) == 0).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn marks_without_events_are_missing() {
        let marks = Marks::default();
        ACTIONS.iter().chain(EXPECTED.iter().skip(1)).for_each(|name| marks.mark(name));
        marks.add(EXPECTED[0], 0);
        assert_eq!(missing(&marks.counts()), [EXPECTED[0]]);
        marks.add(EXPECTED[0], 2);
        assert!(missing(&marks.counts()).is_empty());
    }
}
