//! The marks that the witness adds to those of the nodes.

use std::collections::BTreeMap;

use millstream_streams::{Outcome, Refusal, Reply};

/// All marks of nodes and probes, with their descriptions.
pub fn marks() -> BTreeMap<&'static str, &'static str> {
    millstream_node::world::MARKS.into_iter().chain(MARKS).chain([AFTER_RESTART]).collect()
}

pub(super) const AFTER_RESTART: (&str, &str) =
    ("dedup_hit_after_restart", "a session answered from a record that the node had read from its store");

/// Sets the marks that follow from an outcome.
pub(super) fn mark_outcome(outcome: &Outcome, mark: &mut impl FnMut(&'static str)) {
    match outcome {
        Err(Refusal::SessionNotFound { .. } | Refusal::SequenceOutOfWindow { .. } | Refusal::SequenceReused { .. }) => {
            mark("session_refused");
        }
        Err(Refusal::OperationRefused { .. }) => mark("batch_undone"),
        Err(Refusal::GuardFailed { .. }) => mark("guard_failed"),
        Ok(Reply::Claimed(claimed)) if !claimed.ids.is_empty() => mark("claim_took"),
        Ok(Reply::AutoClaimed(claimed)) if !claimed.ids.is_empty() => mark("claim_took"),
        Ok(Reply::Appended(appended)) if appended.duplicate => mark("idempotency_hit"),
        Ok(Reply::Redriven(redriven)) if 0 < redriven.redriven => mark("dead_letter_redriven"),
        Ok(Reply::Settled(settled)) if settled.accepted.contains(&false) => mark("settlement_refused"),
        Ok(Reply::TimersFired(fired)) => {
            let deliveries = fired.deliveries.unwrap_or_default();
            let counts = [
                (fired.retention.trimmed, "retention_trimmed"),
                (fired.keys, "key_expired"),
                (deliveries.backoffs, "backoff_ended"),
                (deliveries.leases, "lease_expired"),
                (deliveries.dead_letters, "dead_letter_appended"),
                (deliveries.scheduled, "scheduled_appended"),
            ];
            counts.into_iter().filter(|(count, _)| 0 < *count).for_each(|(_, name)| mark(name));
        }
        Ok(Reply::RetentionEnforced(enforced)) if 0 < enforced.trimmed => mark("retention_trimmed"),
        Ok(Reply::ScriptsCommitted(_)) => mark("scripts_committed"),
        Err(Refusal::Outdated) => mark("scripts_refused"),
        Ok(Reply::Batched(batched)) => batched.results.iter().for_each(|outcome| mark_outcome(outcome, mark)),
        _ => {}
    }
}

/// The marks that a probe sets in addition to those of the node.
const MARKS: [(&str, &str); 16] = [
    ("backoff_ended", "an entry became ready after its backoff"),
    ("batch_undone", "a batch was refused as a whole because of one operation"),
    ("claim_took", "a claim moved entries to another consumer"),
    ("dead_letter_appended", "an entry was moved to a dead-letter stream"),
    ("dead_letter_redriven", "a dead letter was returned to its group"),
    ("dedup_hit", "a session answered a repeated request from its record"),
    ("guard_failed", "a batch was refused because its guard did not hold"),
    ("idempotency_hit", "an append was found to have been done before, by its idempotency key"),
    ("key_expired", "a timer deleted keys that had expired"),
    ("lease_expired", "a delivery failed because its lease had ended"),
    ("retention_trimmed", "retention removed entries"),
    ("scheduled_appended", "a scheduled entry was appended"),
    ("scripts_committed", "the effects of scripts were applied"),
    ("scripts_refused", "the effects of scripts were refused, because the scripts had run on an outdated state"),
    ("session_refused", "a request was refused because of its session or sequence number"),
    ("settlement_refused", "a consumer settled a delivery that it no longer had"),
];
