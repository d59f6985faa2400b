//! Explains a group: whether it catches up, and what holds it back.

use millstream_proto::v1::Finding;
use millstream_streams::{GroupHealth, GroupReport, InFlight, LATE_MS, PolicyInfo, RECENT_LOSS_MS};

use super::explanation::{
    CLOSE_CIRCUIT, END_HOLDS, Explanation, GroupFacts, MOVE_BACK, PREVENT_LOSS, RAISE_RATE, RAISE_TENANT_LIMIT, RESUME,
    rate, time_for, trend_time,
};
use super::words::{counted, duration, number};

/// A shorter delivery is not worth a sentence.
const SLOW_MS: u64 = 1_000;
const NOTHING_TO_DO: &str = "Nothing to do.";

/// `warnings` concern the stream and the policy, the most important one first.
pub(super) fn explain(facts: &GroupFacts, warnings: impl Iterator<Item = Explanation>) -> Explanation {
    let explanation = progress(facts);
    let (explanation, loss) = match facts.loss() {
        Some(sentence) if facts.report.trimmed_unread_ago_ms < Some(RECENT_LOSS_MS) => {
            (explanation, Some(Explanation::new(Finding::TrimmedUnread, sentence, PREVENT_LOSS)))
        }
        earlier => (explanation.and(earlier), None),
    };
    let explanation = explanation.and(facts.holds());
    let explanation = match facts.report.longest_delivery.as_ref().filter(|delivery| is_long(delivery)) {
        Some(delivery) => with_long_delivery(explanation, delivery),
        None => explanation,
    };
    loss.into_iter().chain(warnings).fold(explanation, with_warning)
}

fn is_long(delivery: &InFlight) -> bool {
    delivery.is_long && !delivery.is_overdue
}

/// The server cannot tell a handler that hangs from one with a long job.
fn with_long_delivery(explanation: Explanation, InFlight { id, consumer, held_ms, .. }: &InFlight) -> Explanation {
    let sentence =
        format!("Consumer {consumer:?} has had entry {id} for {}, and keeps extending its lease.", duration(*held_ms));
    let next_step = "If no job takes that long, read the worker's log, and check whether the stream for its results is full. If the handler \
        hangs, fail the entry (XFAIL), and give the handler a time limit.";
    let explanation = with_warning(explanation, Explanation::new(Finding::Behind, sentence, next_step));
    Explanation { consumer: Some(consumer.clone()), related_id: Some(*id), ..explanation }
}

/// The more urgent of the two gives the finding and the next step. The advice of the other one becomes a sentence.
fn with_warning(explanation: Explanation, warning: Explanation) -> Explanation {
    let is_warning_first = match explanation.finding {
        Finding::UpToDate => true,
        Finding::CatchingUp | Finding::Behind => !matches!(
            warning.finding,
            Finding::FilterMatchesNothing | Finding::FieldMissing | Finding::HoldsRetention | Finding::HoldsCompaction
        ),
        _ => false,
    };
    let (consumer, related_id) = (explanation.consumer.clone(), explanation.related_id);
    let (first, second) = if is_warning_first { (warning, explanation) } else { (explanation, warning) };
    let advice = Some(second.next_step).filter(|step| step != NOTHING_TO_DO);
    Explanation { consumer, related_id, ..first.and(second.sentences).and(advice) }
}

fn progress(facts: &GroupFacts) -> Explanation {
    let GroupReport { is_paused, missed, dead_letters, ref longest_delivery, .. } = facts.report;
    let mut explanation = if is_paused {
        Explanation::new(Finding::Paused, "The group is paused, so it delivers nothing.", RESUME).and([waiting(facts)])
    } else if let Some(sentence) = facts.open_circuit() {
        Explanation::new(Finding::CircuitOpen, sentence, CLOSE_CIRCUIT).and([waiting(facts)])
    } else if let Some(sentence) = facts.skipping() {
        Explanation::new(Finding::Skipping, sentence, MOVE_BACK)
    } else if let Some(delivery) = longest_delivery.as_ref().filter(|delivery| delivery.is_overdue) {
        held_back(facts, delivery)
    } else if let Some(limited) = at_limit(facts) {
        // A limit explains only the entries that the group has seen. Those of other tenants may be behind them.
        let explanation = match facts.look_ahead_stop() {
            Some(stop) => Explanation::new(Finding::Behind, stop.sentence, stop.next_step).and(limited.sentences),
            None => limited,
        };
        explanation.and([waiting(facts)])
    } else if facts.report.lag == 0 {
        without_lag(facts)
    } else {
        with_lag(facts).and(stages(facts).filter(|_| 0 < facts.report.waiting))
    };
    let stop = facts.look_ahead_stop().map(|stop| stop.sentence);
    explanation = explanation.and(facts.skipping()).and(stop).and(facts.tenant_limit());
    if facts.waits_for_keys() {
        explanation.related_id = explanation.related_id.or(facts.report.oldest_pending.map(|(id, _)| id));
    }
    if let Some(deferred) = facts.info.deferred.filter(|deferred| 0 < *deferred) {
        let entries = counted(deferred, "entry of the lag was", "entries of the lag were");
        explanation.sentences.push(format!("{entries} deferred, because enough with the same key or value waited."));
    }
    // This number also covers deletions, and trims under the rules of earlier versions.
    if 0 < missed && facts.report.trimmed_unread == 0 {
        let entries = counted(missed, "entry was", "entries were");
        explanation.sentences.push(format!("{entries} trimmed or deleted before the group reached them."));
    }
    if 0 < dead_letters {
        explanation.sentences.push(format!("It has {}.", counted(dead_letters, "dead letter", "dead letters")));
        if explanation.finding == Finding::UpToDate {
            explanation.next_step =
                "Read the reasons of the dead letters, fix the cause, and redrive them (XREDRIVE).".into();
        }
    }
    explanation
}

/// Explains a group that waits for its rate limit, for the limit of its tenants, or for the end of their holds.
fn at_limit(facts: &GroupFacts) -> Option<Explanation> {
    if is_rate_limited(facts) {
        let explanation = Explanation::new(Finding::RateLimited, "The group waits for its rate limit.", RAISE_RATE);
        return Some(explanation.and(facts.rate_limit()));
    }
    let has_room = facts.setting(|policy| policy.max_in_flight).is_none_or(|max| facts.info.in_flight < max);
    match facts.tenant_limit() {
        _ if !facts.offers_nothing || !has_room => None,
        at_limit if facts.tenants_at_limit < facts.tenants_on_hold => {
            let sentence = "The group waits for the end of holds.";
            Some(Explanation::new(Finding::RateLimited, sentence, END_HOLDS).and(at_limit))
        }
        Some(sentence) => Some(Explanation::new(Finding::TenantAtLimit, sentence, RAISE_TENANT_LIMIT)),
        None => None,
    }
}

/// A group also has the condition `Behind` after a loss, although none of its entries is late.
fn is_on_time(report: &GroupReport) -> bool {
    report.health < GroupHealth::Behind || report.health == GroupHealth::Behind && report.waiting_ms < LATE_MS
}

/// A limit that is used up is no reason to wait if no entry needs a delivery.
fn is_rate_limited(facts: &GroupFacts) -> bool {
    let has_entries = 0 < facts.report.lag || facts.info.in_flight < facts.report.pending;
    facts.info.is_rate_limited && has_entries
}

fn waiting(facts: &GroupFacts) -> String {
    let GroupReport { lag, pending, .. } = facts.report;
    format!(
        "{} not delivered yet, and {} pending.",
        counted(lag, "entry is", "entries are"),
        counted(pending, "is", "are")
    )
}

fn held_back(facts: &GroupFacts, InFlight { id, consumer, held_ms, .. }: &InFlight) -> Explanation {
    let sentence =
        format!("Consumer {consumer:?} holds the group back: it has had entry {id} for {}.", duration(*held_ms));
    let silence =
        facts.silence_ms(consumer).map(|ms| format!("That consumer has not tried to read for {}.", duration(ms)));
    let next_step = match facts.info.policy {
        Some(_) => {
            "Check that consumer. If it is gone, fail its entries (XFAIL), so that the server delivers them again. A lease in \
             the policy does that by itself."
        }
        None => {
            "Check that consumer. If it is gone, let another one claim its entries (XAUTOCLAIM), or set a policy with a lease, so \
             that the server delivers them again."
        }
    };
    let explanation = Explanation::new(Finding::Stuck, sentence, next_step).and(silence).and([waiting(facts)]);
    Explanation { consumer: Some(consumer.clone()), related_id: Some(*id), ..explanation }
}

fn without_lag(facts: &GroupFacts) -> Explanation {
    let GroupReport { health, pending, oldest_pending, .. } = facts.report;
    let Some((id, age_ms)) = oldest_pending else {
        return Explanation::new(
            Finding::UpToDate,
            "The group is up to date: no entry waits or is pending.",
            NOTHING_TO_DO,
        );
    };
    let pending = counted(pending, "entry is", "entries are");
    if is_on_time(&facts.report) {
        let sentence = format!("The group is up to date: it has read all entries, and {pending} pending.");
        let next_step = if 0 < facts.info.in_backoff {
            format!("Some entries have failed, or were asked to wait. Explain a pending one, such as {id}, to see why.")
        } else {
            NOTHING_TO_DO.to_owned()
        };
        return Explanation::new(Finding::UpToDate, sentence, next_step).and(stages(facts));
    }
    let finding = if health == GroupHealth::Stuck { Finding::Stuck } else { Finding::Behind };
    let sentence =
        format!("The group has read all entries, but {pending} still pending. The oldest is {} old.", duration(age_ms));
    let explanation = Explanation::new(finding, sentence, format!("Explain entry {id}, which is the oldest."));
    Explanation { related_id: Some(id), ..explanation.and(stages(facts)) }
}

/// Says what the pending and the waiting entries wait for.
fn stages(facts: &GroupFacts) -> Option<String> {
    let PolicyInfo { in_flight, ready, in_backoff, held, dead, .. } = facts.info;
    let released = if facts.info.policy.is_none() { facts.report.pending.saturating_sub(in_flight) } else { 0 };
    let stages = [
        (in_flight, "in flight"),
        (released, "released"),
        (ready, "ready for a reader"),
        (in_backoff, "in backoff"),
        (held, "held for an ordering key"),
        (dead, "failed for good"),
    ];
    let parts: Vec<_> = stages
        .iter()
        .filter(|(count, _)| 0 < *count)
        .map(|(count, stage)| format!("{} {stage}", number(*count)))
        .collect();
    let label = if 0 < facts.report.waiting { "Pending or waiting" } else { "Pending" };
    (!parts.is_empty()).then(|| format!("{label}: {}.", parts.join(", ")))
}

fn with_lag(facts: &GroupFacts) -> Explanation {
    let GroupReport { health, lag, ref longest_delivery, .. } = facts.report;
    let entries = counted(lag, "entry", "entries");
    let slowest = longest_delivery.as_ref().filter(|delivery| SLOW_MS <= delivery.held_ms && !is_long(delivery));
    let explanation = match (facts.trend.filter(|trend| 0 < trend.read), facts.obstacle()) {
        (None, Some(obstacle)) => {
            let finding = if health == GroupHealth::Stuck { Finding::Stuck } else { Finding::Behind };
            Explanation::new(finding, format!("The group is {entries} behind."), obstacle.next_step)
                .and([obstacle.sentence])
        }
        (None, None) => {
            let sentence = match facts.trend {
                Some(trend) => {
                    let time = trend_time(trend);
                    format!("The group is {entries} behind, and has read none in the last {time}.")
                }
                None => format!("The group is {entries} behind. It takes a second to see whether it catches up."),
            };
            Explanation::new(
                Finding::Behind,
                sentence,
                "Look again in a moment. If nothing changes, check the consumers.",
            )
        }
        (Some(trend), obstacle) => {
            let read = rate(trend.read, trend);
            let appended = rate(trend.appended, trend);
            let rates =
                format!("In the last {} it read {read} entries a second, and {appended} arrived.", trend_time(trend));
            // A busy group always has some lag.
            if is_on_time(&facts.report) && lag as f64 * trend.time.as_secs_f64() <= trend.read as f64 {
                let sentence = format!("The group keeps up: its lag of {entries} is less than a second of work.");
                return Explanation::new(Finding::UpToDate, sentence, NOTHING_TO_DO).and([rates]);
            }
            if trend.appended < trend.read {
                let time = time_for(lag, trend.read - trend.appended, trend);
                let next_step = format!("Wait about {time}, or add consumers to catch up sooner.");
                let sentence = format!("The group is {entries} behind, and is catching up.");
                Explanation::new(Finding::CatchingUp, sentence, next_step).and([rates])
            } else {
                let next_step = obstacle.as_ref().map_or("Add consumers, or make them faster.", |it| it.next_step);
                let sentence = format!("The group is {entries} behind, and is not catching up.");
                Explanation::new(Finding::Behind, sentence, next_step).and([rates]).and(obstacle.map(|it| it.sentence))
            }
        }
    };
    let Some(InFlight { id, consumer, held_ms, .. }) = slowest else { return explanation };
    let sentence = format!("The slowest consumer is {consumer:?}: it has had entry {id} for {}.", duration(*held_ms));
    Explanation { consumer: Some(consumer.clone()), related_id: Some(*id), ..explanation.and([sentence]) }
}
