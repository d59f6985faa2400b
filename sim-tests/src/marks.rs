//! Coverage marks: counters of notable events in a run.
//!
//! A passing sweep is evidence only if faults had an effect. A sweep therefore fails if it misses a mark that its
//! number of seeds is almost certain to reach ([`required`]).

use std::collections::BTreeMap;

pub use millstream_workload::marks::Marks;

use crate::plan::{ACTIONS, EnginePlan};

/// Number of seeds from which the [`FREQUENT`] marks are required. All of them miss a mark that half of the seeds reach
/// with a probability of one in a million.
const SHORT_SWEEP: usize = 20;
/// Number of seeds from which all marks are required.
const LONG_SWEEP: usize = 100;

/// Marks that about half of the seeds reach, or more. `sim evidence` prints in how many seeds of a sweep each occurs.
pub const FREQUENT: &[&str] = &[
    "leader_elected",
    "leader_elected_under_fault",
    "leader_stepped_down",
    "log_truncated",
    "log_purged",
    "log_purged_past_follower",
    "segment_recycled",
    "checkpoint_written",
    "snapshot_installed",
    "stopped_by_disk",
    "name_lost",
    "forwarded",
    "outcome_unknown",
    "promise_nothing_changed",
    "asked_again",
    "dedup_hit",
    "batch_undone",
    "entry_taken_over",
    "resp_answered",
    "lease_expired",
    "read_followed_append",
];

/// Marks that a long sweep must contain, beside the [`FREQUENT`] ones and each of the [`ACTIONS`].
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
    "archive_restored",
    "resp_clusterdown",
    "resp_outcome_unknown",
    "commands_batched",
    "reads_shared_entry",
    "pipeline_applied",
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
    "scripts_only_read",
    "script_stopped",
    "command_in_parts",
    "heavy_command_applied",
    "leader_refused_connection",
    "leader_silent",
    "write_lost",
    "write_torn",
    "core_alone",
    "engine_memory",
    "engine_redb",
    "engine_sled",
    "five_voters",
];

/// The marks that a sweep of this number of seeds must contain.
pub fn required(seeds: usize) -> Vec<&'static str> {
    if seeds < SHORT_SWEEP {
        Vec::new()
    } else if seeds < LONG_SWEEP {
        FREQUENT.to_vec()
    } else {
        [FREQUENT, ACTIONS, EXPECTED].concat()
    }
}

/// Whether a sweep in which all seeds use `engine` can be expected to reach this mark.
pub fn occurs_on(engine: EnginePlan, mark: &str) -> bool {
    match mark {
        "engine_memory" => engine == EnginePlan::Memory,
        "engine_redb" => engine == EnginePlan::Redb,
        "engine_sled" => engine == EnginePlan::Sled,
        "disk" | "stopped_by_disk" | "name_lost" | "write_lost" | "write_torn" => engine != EnginePlan::Sled,
        _ => engine != EnginePlan::Sled || !mark.starts_with("power_cut"),
    }
}

/// The required marks that have no events in `counts`.
pub fn missing(required: &[&'static str], counts: &BTreeMap<String, u64>) -> Vec<&'static str> {
    required.iter().copied().filter(|name| counts.get(*name).copied().unwrap_or(0) == 0).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_short_sweep_needs_the_frequent_marks_and_a_long_one_all() {
        let marks = Marks::default();
        for name in FREQUENT.iter().chain(ACTIONS).skip(1).chain(&EXPECTED[1..]) {
            marks.mark(name);
        }
        marks.add(FREQUENT[0], 0);
        let missing_after = |seeds| missing(&required(seeds), &marks.counts());
        assert!(missing_after(SHORT_SWEEP - 1).is_empty());
        assert_eq!(missing_after(SHORT_SWEEP), [FREQUENT[0]]);
        assert_eq!(missing_after(LONG_SWEEP), [FREQUENT[0], EXPECTED[0]]);
        marks.add(FREQUENT[0], 2);
        assert!(missing_after(LONG_SWEEP - 1).is_empty());
        marks.mark(EXPECTED[0]);
        assert!(missing_after(LONG_SWEEP).is_empty());
    }
}
