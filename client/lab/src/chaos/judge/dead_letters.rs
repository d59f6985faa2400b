//! `--max-dead-letters`: entries that a worker has given up.

use std::collections::BTreeSet;
use std::time::{Duration, SystemTime};

use futures::{StreamExt, TryStreamExt};
use millstream_client::{Client, DeadLetter, Error, Range};
use millstream_timeline::{Case, Fault, Finding, Judgement, ProgramCheck};
use millstream_workload::history::GroupName;

use super::cases::{CASES_MAX, between, case, cause, count};
use crate::chaos::killer::KILL;

pub(super) const OPTION: &str = "--max-dead-letters";

/// A worker that gives an entry up during a fault can tell the cluster only after that fault.
const RECOVERY_MS: u64 = 2_000;

pub(super) fn name(allowed: u64) -> String {
    format!("{OPTION} {allowed}")
}

/// `now_ms` is the time since the start of the run.
pub(super) async fn check(
    allowed: u64,
    client: &Client,
    groups: &[GroupName],
    faults: &[Fault],
    now_ms: u64,
) -> Result<ProgramCheck, Error> {
    if groups.is_empty() {
        return Ok(ProgramCheck::not_judged(name(allowed), "the program has no group".to_owned()));
    }
    let (mut total, mut streams, mut lease) = (0, BTreeSet::new(), Duration::ZERO);
    for (stream, group) in groups {
        let info = client.get_policy(stream, group).await?;
        // Some entries wait for their dead-letter stream, or have none.
        total += info.dead_lettered + info.dead;
        if 0 < info.dead_lettered
            && let Some(policy) = info.policy
        {
            streams.extend(policy.dead_letter_stream);
            lease = lease.max(policy.lease.unwrap_or_default());
        }
    }
    let counted = count(total as usize, "dead letter", "dead letters");
    if total <= allowed {
        return Ok(ProgramCheck::judged(name(allowed), counted, None));
    }
    let mut letters: Vec<DeadLetter> = Vec::new();
    for stream in &streams {
        let first = client.dead_letters(Range::of(stream)).take(CASES_MAX - letters.len());
        // The count is the finding, even without examples.
        letters.extend(first.try_collect::<Vec<_>>().await.unwrap_or_default());
    }
    let mut cases: Vec<_> = letters.iter().map(|letter| case_of(letter, lease, faults, now_ms)).collect();
    let advice = if !cases.is_empty() && cases.iter().all(|case| case.fault.is_some()) {
        "An error during a fault is temporary: let the entry be retried instead of giving it up. A crash uses up a delivery too, \
         so allow several."
    } else {
        // If entries also fail without a fault, then a fault at the same time is a coincidence.
        cases.iter_mut().for_each(|case| case.fault = None);
        "Correct what the reasons name. If a restart has used up the deliveries of an entry, allow more of them. If you expect dead \
         letters, raise --max-dead-letters."
    };
    let finding = Finding { problem: format!("The workers have made {counted}."), advice: advice.to_owned(), cases };
    Ok(ProgramCheck::judged(name(allowed), counted, Some(finding)))
}

/// What a run without the option reports. The absence of dead letters alone must not let a program pass, but no program passes if
/// they cannot be counted, which the error then says.
pub(super) fn unless_clean(check: Result<ProgramCheck, ProgramCheck>) -> Option<ProgramCheck> {
    match check {
        Ok(check) => (check.result == Judgement::Failed).then_some(check),
        Err(unread) => Some(unread),
    }
}

fn case_of(letter: &DeadLetter, lease: Duration, faults: &[Fault], now_ms: u64) -> Case {
    // The server gives a dead letter an id with the time of this machine.
    let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
    let age_ms = (now.as_millis() as u64).saturating_sub(letter.entry.id.ms);
    let at_ms = now_ms.saturating_sub(age_ms);
    let (subject, period) = (format!("{} / {}: {}", letter.stream, letter.group, letter.reason), between(at_ms, at_ms));
    let (waited_ms, likely) = if letter.reason == "lease expired" { (lease.as_millis() as u64, KILL) } else { (0, "") };
    let searched = between(at_ms.saturating_sub(RECOVERY_MS + waited_ms), at_ms);
    Case { fault: cause(faults, searched, likely), ..case(subject, [letter.original_id], period) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn without_the_option_only_dead_letters_and_read_errors_are_reported() {
        let result = |check| unless_clean(check).map(|it| it.result);
        let not_judged = |reason: &str| ProgramCheck::not_judged(name(0), reason.to_owned());
        let finding = Finding { problem: String::new(), advice: String::new(), cases: Vec::new() };
        assert_eq!(result(Ok(ProgramCheck::judged(name(0), String::new(), None))), None);
        assert_eq!(result(Ok(not_judged("the program has no group"))), None);
        assert_eq!(result(Ok(ProgramCheck::judged(name(0), String::new(), Some(finding)))), Some(Judgement::Failed));
        assert_eq!(result(Err(not_judged("the lab cannot read"))), Some(Judgement::NotJudged));
    }
}
