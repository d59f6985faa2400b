//! Policies and failures of deliveries.

use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::stream::Stream;
use crate::stream::counters::Counters;
use crate::stream::dead_letter::Origin;
use crate::stream::group::Group;
use crate::stream::group::moves::retries::Retry;
use crate::stream::group::pending::Pending;
use crate::stream::group::policy::Policy;
use crate::types::entry::Fields;
use crate::types::entry_id::EntryId;
use crate::types::names::ConsumerName;
use crate::types::refusal::Refusal;
use crate::types::rules::Rules;

/// A dead letter that would have exceeded the limits of an entry had only its origin.
pub(super) fn join_within_limits_of_entry(fields: Option<&Fields>, origin: Origin<'_>) -> Option<Fields> {
    let all: Vec<_> = fields.iter().flat_map(|fields| fields.iter()).chain(origin).collect();
    Fields::from_pairs(all).or_else(|_| Fields::from_pairs(origin)).ok()
}

/// A new filter did not apply to the waiting entries.
pub(super) fn set_policy_of_0_6(group: &mut Group, policy: Option<&Policy>, now_ms: u64) -> Result<(), Refusal> {
    let old_lease_ms = group.policy().and_then(|old| old.lease_ms);
    group.change_policy(policy, now_ms)?;
    group.limits_mut().postpone_shorter_leases(old_lease_ms, now_ms);
    Ok(())
}

/// A policy could not be removed while entries waited, and each new rate limit started with empty buckets.
pub(super) fn set_policy_of_0_4(group: &mut Group, policy: Option<&Policy>, _now_ms: u64) -> Result<(), Refusal> {
    if policy.is_none() && 0 < group.queue().index().dependent {
        return Err(Refusal::invalid("policy", "cannot be removed while pending entries depend on it"));
    }
    let has_new_limit =
        group.policy().and_then(|it| it.rate_limit.as_ref()) != policy.and_then(|it| it.rate_limit.as_ref());
    group.store_policy(policy)?;
    if has_new_limit && policy.is_some() {
        group.clear_buckets();
    }
    Ok(())
}

/// 0.4.0 took a release without a consumer for that of another consumer.
pub(super) fn may_be_late_without_sender(group: &Group, pending: &Pending, sender: Option<&ConsumerName>) -> bool {
    match group.consumers().owner_name(pending) {
        None => group.policy().is_some(),
        owner => {
            sender != owner && group.queue().silent_failure(pending.id).is_some_and(|it| it.consumer.as_ref() != owner)
        }
    }
}

/// In 0.5.0, the circuit breaker counted each lost read.
pub(super) fn retry_with_batch(consumer: &ConsumerName, batch: u64) -> Retry {
    Retry::WithBatch(xxh3_64_with_seed(consumer.as_bytes(), batch))
}

/// 0.3.0 had no suspects. In 0.4.0 and 0.5.0, one loss made an entry a suspect.
pub(super) fn is_suspect(group: &Group, id: EntryId, rules: Rules) -> bool {
    match rules {
        Rules::V0_3 => false,
        Rules::V0_4 | Rules::V0_5 => group.queue().silent_failure(id).is_some(),
        _ => group.is_suspect(id),
    }
}

/// A group at `$` was refused only if a last group had been deleted, and the retention would delete some of its entries at `now_ms`.
pub(super) fn keeps_backlog_of_deleted_group(stream: &Stream, now_ms: u64) -> bool {
    let &Counters { length, bytes, first_id, .. } = stream.entries.counters();
    stream.has_waiting_entries()
        && stream.extensions().has_lost_group
        && !stream.config().retention.bounds(now_ms).all(|bound| bound.holds(length, bytes, first_id))
}
