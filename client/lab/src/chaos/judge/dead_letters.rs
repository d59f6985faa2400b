//! `--max-dead-letters`: entries that a worker has given up.

use std::collections::BTreeSet;
use std::time::SystemTime;

use futures::{StreamExt, TryStreamExt};
use millstream_client::{DeadLetter, Error, Range};
use millstream_timeline::{Case, Finding, ProgramCheck};

use super::Judge;
use super::cases::{CASES_MAX, between, case, cause, count};

/// A worker that gives an entry up during a fault can tell the cluster only after that fault.
const RECOVERY_MS: u64 = 2_000;

pub(super) fn name(allowed: u64) -> String {
    format!("--max-dead-letters {allowed}")
}

impl Judge<'_> {
    pub(super) async fn dead_letters(&self, allowed: u64) -> Result<ProgramCheck, Error> {
        let (mut total, mut streams) = (0, BTreeSet::new());
        for (stream, group) in &self.groups {
            let info = self.client.get_policy(stream, group).await?;
            // Some entries wait for their dead-letter stream, or have none.
            total += info.dead_lettered + info.dead;
            if 0 < info.dead_lettered {
                streams.extend(info.policy.and_then(|policy| policy.dead_letter_stream));
            }
        }
        let counted = count(total as usize, "dead letter", "dead letters");
        if total <= allowed {
            return Ok(ProgramCheck::judged(name(allowed), counted, None));
        }
        let mut letters: Vec<DeadLetter> = Vec::new();
        for stream in &streams {
            let first = self.client.dead_letters(Range::of(stream)).take(CASES_MAX - letters.len());
            letters.extend(first.try_collect::<Vec<_>>().await?);
        }
        let mut cases: Vec<_> = letters.iter().map(|letter| self.case_of(letter)).collect();
        let advice = if !cases.is_empty() && cases.iter().all(|case| case.fault.is_some()) {
            "An error during a fault is temporary: let the entry be retried instead of giving it up. A crash uses up a delivery too, \
             so allow several."
        } else {
            // If entries also fail without a fault, then a fault at the same time is a coincidence.
            cases.iter_mut().for_each(|case| case.fault = None);
            "Correct what the reasons name. If a restart has used up the deliveries of an entry, allow more of them."
        };
        let finding =
            Finding { problem: format!("The workers have made {counted}."), advice: advice.to_owned(), cases };
        Ok(ProgramCheck::judged(name(allowed), counted, Some(finding)))
    }

    fn case_of(&self, letter: &DeadLetter) -> Case {
        // The server gives a dead letter an id with the time of this machine.
        let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
        let age_ms = (now.as_millis() as u64).saturating_sub(letter.entry.id.ms);
        let at_ms = self.cluster.now_ms().saturating_sub(age_ms);
        let (subject, period) =
            (format!("{} / {}: {}", letter.stream, letter.group, letter.reason), between(at_ms, at_ms));
        let searched = between(at_ms.saturating_sub(RECOVERY_MS), at_ms);
        Case { fault: cause(self.faults, searched, ""), ..case(subject, [letter.original_id], period) }
    }
}
