//! Explains an entry: where it is in a group, and what it waits for.

use millstream_proto::v1::Finding;
use millstream_streams::{
    COUNTED_MAX, ConsumerName, EntryId, EntryStatus, GroupHealth, LATE_MS, PendingStage, PendingStatus, age_ms,
};

use super::explanation::{
    CLOSE_CIRCUIT, END_HOLDS, Explanation, GroupFacts, MOVE_BACK, PREVENT_LOSS, RAISE_RATE, RAISE_TENANT_LIMIT, RESUME,
    quoted, rate, time_for, trend_time,
};
use super::words::{counted, date, duration, number};

/// What is known about an entry, besides its group.
#[derive(Debug)]
pub(super) struct EntryFacts {
    pub(super) id: EntryId,
    pub(super) status: EntryStatus,
    /// The stream contains the entry.
    pub(super) exists: bool,
    /// It does not match the filter of the group.
    pub(super) is_filtered: bool,
    /// The reason of its dead letter, if it is too late for a first delivery.
    pub(super) expiry: Option<&'static str>,
    /// The group has passed it, and will read it later.
    pub(super) is_deferred: bool,
    /// The exact number of entries that the group reads before this one, if they are few.
    pub(super) exactly_before: Option<u64>,
    pub(super) letter: Letter,
}

/// The result of the search for the dead letter of an entry.
#[derive(Debug)]
pub(super) enum Letter {
    Absent,
    Found {
        id: EntryId,
        consumer: Option<ConsumerName>,
        deliveries: u64,
        reason: String,
    },
    /// The search has examined only this many dead letters.
    NotAmong(u64),
    /// The user may not read the dead-letter stream.
    NotPermitted,
}

pub(super) fn explain(entry: &EntryFacts, group: &GroupFacts) -> Explanation {
    let id = entry.id;
    let can_expire = entry.is_deferred
        || matches!(
            entry.status,
            EntryStatus::NotDelivered { .. } | EntryStatus::Pending(PendingStatus { can_expire: true, .. })
        );
    match &entry.status {
        EntryStatus::NotAppended => Explanation::new(
            Finding::NotAppended,
            format!("Entry {id} does not exist: its id is greater than the last id of the stream."),
            "Check the id and the stream. A scheduled entry gets its id only when it is due.",
        ),
        EntryStatus::NotDelivered { .. } if !entry.exists => Explanation::new(
            Finding::RemovedBeforeDelivery,
            format!("Entry {id} was trimmed or deleted before the group reached it, or it never existed."),
            PREVENT_LOSS,
        ),
        EntryStatus::NotDelivered { .. } if entry.is_filtered => Explanation::new(
            Finding::NotDelivered,
            format!("The group has not reached entry {id}, and will skip it: it does not match the filter."),
            "Nothing to do. If the group should process it, change the filter in the policy.",
        ),
        _ if can_expire && let Some(reason) = entry.expiry => Explanation::new(
            Finding::NotDelivered,
            format!(
                "Entry {id} will not be delivered. A read that reaches it makes a dead letter with the reason {reason:?}."
            ),
            "To process it anyway, redrive that dead letter (XREDRIVE). A deadline is a Unix time in milliseconds.",
        ),
        EntryStatus::NotDelivered { before, .. } => not_delivered(entry, *before, group),
        EntryStatus::Pending(PendingStatus { is_unread: true, .. }) if group.info.policy.is_none() => {
            left_by_policy(id, group)
        }
        EntryStatus::Pending(status) => pending(entry, status, group),
        EntryStatus::Passed if entry.is_deferred => deferred(id, group),
        EntryStatus::Passed => passed(entry, group),
    }
}

/// Explains an entry that waited or was deferred when the policy was removed.
fn left_by_policy(id: EntryId, group: &GroupFacts) -> Explanation {
    let sentence = format!("Entry {id} was waiting when the policy was removed. Readers get it before new entries.");
    with_obstacle(Explanation::new(Finding::Ready, sentence, "Wait for a consumer to read it."), group)
}

fn deferred(id: EntryId, group: &GroupFacts) -> Explanation {
    if group.info.policy.is_none() {
        return left_by_policy(id, group);
    }
    let sentence = format!(
        "Entry {id} is deferred: enough entries with its key or value wait already. The group reads it when they are done."
    );
    let next_step = "Wait. If it takes too long, explain the group.";
    let related_id = group.report.oldest_pending.map(|(id, _)| id);
    let explanation = Explanation { related_id, ..Explanation::new(Finding::Deferred, sentence, next_step) };
    let stop = group.look_ahead_stop().map(|stop| stop.sentence);
    explanation.and(stop).and(group.rate_limit()).and(group.tenant_limit()).and(group.holds()).and(stopped(group))
}

/// Says that the group is paused, or that its circuit breaker is open.
fn stopped(group: &GroupFacts) -> Option<String> {
    if group.info.paused {
        return Some("The group is paused, so it delivers nothing.".to_owned());
    }
    group.open_circuit()
}

fn not_delivered(entry: &EntryFacts, estimate: u64, group: &GroupFacts) -> Explanation {
    let id = entry.id;
    let sentence = match entry.exactly_before {
        Some(0) => format!("Entry {id} is not delivered yet. It is the next new entry of the group."),
        exactly => {
            let entries = match exactly {
                Some(count) => counted(count, "entry is", "entries are"),
                None if COUNTED_MAX < estimate => format!("more than {} entries are", number(COUNTED_MAX)),
                None => format!("about {} entries are", number(estimate)),
            };
            format!("Entry {id} is not delivered yet: {entries} before it.")
        }
    };
    let age = age_ms(id, group.now_ms).map(|ms| format!("It was appended {} ago.", duration(ms)));
    let explanation = Explanation::new(Finding::NotDelivered, sentence, "Wait for a consumer to read it.");
    let passed = Some(group.passed_unread()).filter(|count| 0 < *count).map(|count| {
        format!(
            "The group has also passed {} for a first delivery.",
            counted(count, "entry that waits", "entries that wait")
        )
    });
    let explanation = explanation.and(age).and(passed).and(group.order());
    if let Some(stop) = group.look_ahead_stop() {
        let explanation = Explanation { next_step: stop.next_step.to_owned(), ..explanation.and([stop.sentence]) };
        return with_obstacle(explanation, group);
    }
    let is_waiting = group.report.health == GroupHealth::Paused || waits_for_rate_limit(group);
    match group.trend.filter(|trend| 0 < trend.read && !is_waiting) {
        Some(trend) => {
            let time = time_for(entry.exactly_before.unwrap_or(estimate), trend.read, trend);
            let reads = format!(
                "In the last {} the group read {} entries a second.",
                trend_time(trend),
                rate(trend.read, trend)
            );
            Explanation { next_step: format!("Wait about {time}, or add consumers."), ..explanation.and([reads]) }
        }
        None => with_obstacle(explanation, group),
    }
}

/// A limit for each value holds back only the entries that have the stage for it.
fn waits_for_rate_limit(group: &GroupFacts) -> bool {
    let limit = group.info.policy.as_ref().and_then(|policy| policy.rate_limit.as_ref());
    group.info.is_rate_limited && limit.is_some_and(|limit| limit.field.is_none())
}

/// Adds what keeps the group from delivering an entry that waits for a reader.
fn with_obstacle(explanation: Explanation, group: &GroupFacts) -> Explanation {
    if let Some(sentence) = stopped(group) {
        let (finding, next_step) =
            if group.info.paused { (Finding::Paused, RESUME) } else { (Finding::CircuitOpen, CLOSE_CIRCUIT) };
        return Explanation { finding, next_step: next_step.to_owned(), ..explanation.and([sentence]) };
    }
    if waits_for_rate_limit(group) {
        let explanation = explanation.and(group.rate_limit());
        return Explanation { finding: Finding::RateLimited, next_step: RAISE_RATE.to_owned(), ..explanation };
    }
    match group.obstacle() {
        Some(obstacle) => {
            Explanation { next_step: obstacle.next_step.to_owned(), ..explanation.and([obstacle.sentence]) }
        }
        None => explanation,
    }
}

fn pending(entry: &EntryFacts, status: &PendingStatus, group: &GroupFacts) -> Explanation {
    let id = entry.id;
    let mut explanation = match &status.stage {
        PendingStage::InFlight { consumer, delivered_ms, lease_end_ms } => {
            in_flight(id, consumer, *delivered_ms, *lease_end_ms, group)
        }
        PendingStage::Ready if group.info.policy.is_none() => Explanation::new(
            Finding::Ready,
            format!(
                "Entry {id} was released and has no consumer. Without a policy, readers of new entries do not get it."
            ),
            "Let a consumer claim it (XAUTOCLAIM), or set a policy, so that the server delivers it again.",
        ),
        PendingStage::Ready if status.is_tenant_at_limit => {
            let limit =
                counted(group.setting(|policy| policy.max_in_flight_per_tenant).unwrap_or(0), "entry", "entries");
            let sentence = format!("Entry {id} waits, because its tenant has reached the limit of {limit} in flight.");
            Explanation::new(Finding::TenantAtLimit, sentence, RAISE_TENANT_LIMIT)
        }
        PendingStage::Ready => {
            let sentence = match group.order() {
                Some(order) => format!("Entry {id} is ready, and waits for its turn. {order}"),
                None => format!("Entry {id} is ready: the next reader of the group gets it before new entries."),
            };
            with_obstacle(Explanation::new(Finding::Ready, sentence, "Wait for a consumer to read it."), group)
        }
        PendingStage::RateLimited { until_ms } => {
            let left = duration(until_ms.saturating_sub(group.now_ms));
            let sentence = format!("Entry {id} waits for the rate limit, which allows the next delivery in {left}.");
            Explanation::new(Finding::RateLimited, sentence, RAISE_RATE).and(group.rate_limit())
        }
        PendingStage::TenantOnHold { until_ms } => {
            let left = duration(until_ms.saturating_sub(group.now_ms));
            let sentence = format!(
                "Entry {id} waits, because a consumer has put its tenant on hold. That ends in {left} ({}).",
                date(*until_ms)
            );
            Explanation::new(Finding::RateLimited, sentence, END_HOLDS)
        }
        PendingStage::Backoff { until_ms } if status.is_wait => {
            let left = duration(until_ms.saturating_sub(group.now_ms));
            let sentence = format!(
                "Entry {id} waits at the request of its consumer, which uses up no delivery. That ends in {left} ({}).",
                date(*until_ms)
            );
            let next_step = "Wait: the server delivers it again by itself. To end the wait now, release it (XNACK with SILENT and FORCE), \
                and if its tenant is on hold, resume the group (XGROUP RESUME).";
            Explanation::new(Finding::InBackoff, sentence, next_step)
        }
        PendingStage::Backoff { until_ms } => {
            let left = duration(until_ms.saturating_sub(group.now_ms));
            let sentence = format!("Entry {id} waits for the end of its backoff, in {left} ({}).", date(*until_ms));
            Explanation::new(
                Finding::InBackoff,
                sentence,
                "Fix the cause of the failure. The server retries the entry by itself.",
            )
        }
        PendingStage::Held { behind } => {
            let other = behind.map_or_else(|| "another entry".to_owned(), |other| format!("entry {other}"));
            let field = quoted(&group.setting(|policy| policy.ordering_key.clone()).unwrap_or_default());
            let sentence = format!("Entry {id} waits behind {other}, which has the same value in the field {field}.");
            let next_step = format!("Explain {other}. This one follows when the earlier ones with its key are done.");
            Explanation { related_id: *behind, ..Explanation::new(Finding::Held, sentence, next_step) }
        }
        PendingStage::Dead => match group.setting(|policy| policy.dead_letter_stream.clone()) {
            // Without its name, because the user may lack the permissions for that stream and for the policy.
            Some(_) => Explanation::new(
                Finding::Dead,
                format!(
                    "Entry {id} has failed for good, and waits for its append to the dead-letter stream of the policy."
                ),
                "This usually takes 10 ms. If it lasts, check for full disks, and that the key of that stream has no other type.",
            ),
            None => Explanation::new(
                Finding::Dead,
                format!(
                    "Entry {id} has failed for good. It stays pending, because the policy has no dead-letter stream."
                ),
                "Add a dead-letter stream to the policy, or acknowledge the entry to discard it.",
            ),
        },
    };
    if status.is_unread {
        explanation
            .sentences
            .push("It counts in the lag and is not pending, so it cannot be acknowledged yet.".to_owned());
    } else {
        explanation.delivery_count = Some(status.delivery_count);
    }
    if 0 < status.delivery_count {
        let limit = group.setting(|policy| policy.max_deliveries).map(|max| format!(" of at most {}", number(max)));
        let deliveries = counted(status.delivery_count, "delivery", "deliveries");
        explanation.sentences.push(format!("It has had {deliveries}{}.", limit.unwrap_or_default()));
    }
    if let Some((consumer, reason)) = &status.failure {
        explanation.sentences.push(match consumer {
            Some(consumer) if status.is_wait => {
                format!("Consumer {consumer:?} asked for the last wait, with the reason {reason:?}.")
            }
            _ => last_failure(consumer.as_ref(), reason),
        });
        explanation.consumer = explanation.consumer.or(consumer.clone());
        explanation.reason = Some(reason.clone());
    }
    if status.is_suspect {
        explanation.sentences.push("It may have crashed its last consumer, so it is delivered alone.".to_owned());
        let cost = "A worker that gets it first finishes its other entries, and receives no new ones until it has settled this one.";
        explanation.sentences.push(cost.to_owned());
    }
    if status.is_redriven {
        explanation.sentences.push("It was a dead letter, and was redriven.".to_owned());
    } else if status.is_kept {
        explanation.sentences.push("It was removed from the stream, but the group keeps its fields.".to_owned());
    } else if !entry.exists {
        explanation
            .sentences
            .push("It was trimmed or deleted from the stream, so no consumer can get its fields again.".into());
    }
    if !matches!(explanation.finding, Finding::Paused | Finding::CircuitOpen) {
        explanation.sentences.extend(stopped(group));
    }
    explanation
}

fn in_flight(
    id: EntryId,
    consumer: &ConsumerName,
    delivered_ms: u64,
    lease_end_ms: Option<u64>,
    group: &GroupFacts,
) -> Explanation {
    let held_ms = group.now_ms.saturating_sub(delivered_ms);
    let sentence =
        format!("Consumer {consumer:?} has had entry {id} for {}, since {}.", duration(held_ms), date(delivered_ms));
    let silence =
        group.silence_ms(consumer).map(|ms| format!("That consumer has not tried to read for {}.", duration(ms)));
    let (lease, next_step) = match lease_end_ms {
        Some(end_ms) => (
            format!(
                "Its lease ends in {}, unless the consumer extends it.",
                duration(end_ms.saturating_sub(group.now_ms))
            ),
            "Wait for the consumer or for the end of the lease. To retry the entry now, fail it (XFAIL).",
        ),
        None => (
            "The group has no lease, so the entry stays there until it is acknowledged or claimed.".to_owned(),
            match held_ms < LATE_MS {
                true => "Wait for the consumer to acknowledge it.",
                false if group.info.policy.is_some() => {
                    "Check that consumer. If it is gone, fail the entry (XFAIL), so that the server delivers it again. A lease \
                     in the policy does that by itself."
                }
                false => {
                    "Check that consumer. If it is gone, let another one claim the entry (XAUTOCLAIM), or set a policy with a \
                     lease, so that the server delivers it again."
                }
            },
        ),
    };
    let explanation = Explanation::new(Finding::InFlight, sentence, next_step).and(silence).and([lease]);
    Explanation { consumer: Some(consumer.clone()), ..explanation }
}

fn last_failure(consumer: Option<&ConsumerName>, reason: &str) -> String {
    let at = consumer.map(|consumer| format!(" at consumer {consumer:?}")).unwrap_or_default();
    format!("Its last failure{at} was {reason:?}.")
}

fn passed(entry: &EntryFacts, group: &GroupFacts) -> Explanation {
    let id = entry.id;
    let doubt = match &entry.letter {
        Letter::Found { id: letter, consumer, deliveries, reason } => {
            let stream =
                group.setting(|policy| Some(policy.dead_letter_stream.as_ref()?.to_string())).unwrap_or_default();
            let after = counted(*deliveries, "delivery", "deliveries");
            let sentence =
                format!("Entry {id} became a dead letter after {after}. It is entry {letter} of {stream:?}.");
            let next_step = "Fix the cause of the failure, and then redrive the dead letter (XREDRIVE).";
            let explanation = Explanation::new(Finding::DeadLettered, sentence, next_step);
            return Explanation {
                consumer: consumer.clone(),
                related_id: Some(*letter),
                delivery_count: Some(*deliveries),
                reason: Some(reason.clone()),
                ..explanation.and([last_failure(consumer.as_ref(), reason)])
            };
        }
        Letter::Absent => missing_letters(group),
        Letter::NotAmong(count) => Some(format!(
            "It may also be a dead letter, but it is not among the {} that are closest in time.",
            number(*count)
        )),
        Letter::NotPermitted => {
            Some("It may also be a dead letter: this user may not read the dead-letter stream.".to_owned())
        }
    };
    if let Some(sentence) = group.skipping() {
        let skipped = format!("It has not delivered entry {id}, unless it did so before it was moved.");
        return Explanation::new(Finding::Skipping, sentence, MOVE_BACK).and([skipped]);
    }
    if entry.is_filtered {
        let sentence = format!("The group has passed entry {id}, which does not match its filter.");
        let next_step = "Nothing to do. To process it, change the filter, and move the group back (XGROUP SETID).";
        return Explanation::new(Finding::Filtered, sentence, next_step).and(doubt);
    }
    if !entry.exists {
        let sentence = format!("The stream has no entry {id}: it was trimmed or deleted, or it never existed.");
        let next_step = "Check the id. The logs of the consumers show whether they have processed it.";
        let record = "The group has passed this id, and keeps no record of whether it was delivered.".to_owned();
        return Explanation::new(Finding::Removed, sentence, next_step).and([record]).and(group.loss()).and(doubt);
    }
    let sentence = format!("The group has passed entry {id}, and it is not pending.");
    if let Some(doubt) = doubt {
        let next_step = "Look for its id in the dead letters, or in the logs of the consumers.";
        let outcome = "The group keeps no record of whether a consumer has finished it.".to_owned();
        return Explanation::new(Finding::Acknowledged, sentence, next_step).and([outcome, doubt]);
    }
    let next_step = "Nothing to do. To process it again, append it again, or move the group back (XGROUP SETID).";
    let outcome = "It was acknowledged, unless the group was created or moved after it, its consumer was deleted, or an earlier \
                   policy skipped it or made it a dead letter.";
    Explanation::new(Finding::Acknowledged, sentence, next_step).and([outcome.to_owned()])
}

/// Says that the group has made dead letters that no search can find.
fn missing_letters(group: &GroupFacts) -> Option<String> {
    let counters = &group.info.counters;
    let missing = counters.dead_lettered.saturating_sub(counters.redriven).saturating_sub(group.report.dead_letters);
    if missing == 0 {
        return None;
    }
    let letters = counted(missing, "dead letter of the group was", "dead letters of the group were");
    Some(format!("It may be a dead letter: {letters} deleted, or put in a stream that the policy no longer names."))
}
