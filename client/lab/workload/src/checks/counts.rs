//! What each check has examined. A report shows it, because a check that had nothing to examine proves nothing.

use super::ledger::{changed_groups, sightings};
use super::search::{Verdict, verdicts};
use super::{Check, Evidence, Ledger};
use crate::history::values::{KeyAction, ValueAction, ValueCall};
use crate::history::{Action, Call, Outcome, PIPELINE_SIGN, Placed, Removed};

/// A number, and what was counted, in the plural.
type Count = (usize, &'static str);

/// How many things `check` examines, and their name in the plural. `None` if it is not a check of the history.
pub fn counted(check: Check, evidence: &Evidence) -> Option<Count> {
    of_streams(check, evidence).or_else(|| of_groups(check, evidence)).or_else(|| of_values(check, evidence))
}

fn of_streams(check: Check, evidence: &Evidence) -> Option<Count> {
    let calls = |is_counted: &dyn Fn(&Call) -> bool| evidence.calls.iter().filter(|call| is_counted(call)).count();
    let sum = |count: fn(&Call) -> usize| evidence.calls.iter().map(count).sum();
    let stored: usize = evidence.end.streams.values().map(Vec::len).sum();
    let is_read = |call: &Call| matches!(call.outcome(), Some(Outcome::Read { .. }));
    Some(match check {
        Check::AcknowledgedAppendsStay => (sum(appended), "acknowledged entries"),
        Check::NothingIsInvented => (sightings(&evidence.calls).count() + stored, "entries in responses"),
        Check::ErrorsTellTheTruth => (sum(refused), "entries of refused appends"),
        Check::RefusalsHaveACause => (super::reasons(&evidence.calls).values().sum::<u64>() as usize, "refusals"),
        Check::OrderIsKept => (calls(&|call| 0 < appended(call)), "acknowledged appends"),
        Check::PipelinesKeepTheirOrder => {
            let is_counted = |call: &Call| call.client.contains(PIPELINE_SIGN) && (0 < appended(call) || is_read(call));
            (calls(&is_counted), "responses in pipelines")
        }
        Check::ReadsFollowTheOrder => (calls(&is_read), "reads"),
        Check::SearchAgrees => {
            let ledger = Ledger::new(evidence);
            let searched = verdicts(evidence, &ledger).filter(|(.., verdict)| *verdict != Verdict::TooMuch);
            (searched.map(|(_, calls, _)| calls.len()).sum(), "calls on searched streams")
        }
        Check::DescriptionsFit => {
            (calls(&|call| matches!(call.outcome(), Some(Outcome::Described { .. }))), "descriptions of streams")
        }
        Check::KeysTakeEffectOnce => {
            (sum(|call| call.action.puts().iter().filter(|put| put.key.is_some()).count()), "appends with a key")
        }
        Check::BatchesAreWhole => (calls(&|call| matches!(call.action, Action::Batch { .. })), "batches"),
        Check::GuardsHold => {
            (calls(&|call| matches!(call.action, Action::Batch { guard: Some(_), .. })), "batches with a guard")
        }
        Check::ConditionsAreLinearizable => (evidence.aggregates.len(), "answered calls on keys of entries"),
        Check::RemovedEntriesAreGone => (sum(removed), "deleted or trimmed entries"),
        Check::WaitingReadsWake => {
            let is_counted = |call: &Call| {
                let end_ms = call.response.as_ref().map_or(u64::MAX, |response| response.ms);
                let is_calm = evidence.calm.iter().any(|(from, to)| *from <= call.made_ms && end_ms <= *to);
                is_calm && is_read(call) && matches!(call.action, Action::Read { wait_ms: 1.., .. })
            };
            (calls(&is_counted), "blocking reads without faults")
        }
        Check::EndingsAgree => (stored * evidence.later.len(), "entries read again"),
        Check::ReplicasAgree => (evidence.replicas.len(), "replicas"),
        _ => return None,
    })
}

fn of_groups(check: Check, evidence: &Evidence) -> Option<Count> {
    let changed = changed_groups(evidence);
    let calls = evidence.calls.iter().filter(|call| call.action.group().is_some_and(|group| !changed.contains(group)));
    let outcomes = calls.clone().filter_map(Call::outcome);
    let delivered = |is_counted: fn(&Action) -> bool| {
        let count = |call: &Call| match call.outcome() {
            Some(Outcome::Delivered { entries, .. }) if is_counted(&call.action) => entries.len(),
            _ => 0,
        };
        calls.map(count).sum()
    };
    Some(match check {
        Check::NewEntriesAreDeliveredOnce => {
            (delivered(|action| matches!(action, Action::ReadGroup { .. })), "first deliveries")
        }
        Check::OwnersTakeTurns => {
            (delivered(|action| !matches!(action, Action::ReadGroup { .. })), "repeated deliveries")
        }
        Check::ClaimsWait if evidence.clock_skew_ms.is_none() => (0, "claims with reliable clocks"),
        Check::ClaimsWait => {
            (delivered(|action| matches!(action, Action::Claim { .. } | Action::AutoClaim { .. })), "claimed entries")
        }
        Check::PendingListsAgree => {
            let lists = outcomes.filter(|it| matches!(it, Outcome::Pending { .. } | Outcome::PendingCount { .. }));
            (lists.count(), "lists of pending entries")
        }
        Check::AcknowledgedEntriesRest => {
            (outcomes.filter_map(Outcome::acknowledged).sum::<u64>() as usize, "acknowledged deliveries")
        }
        Check::DeliveriesAreComplete => {
            let due = evidence.end.groups.iter().flat_map(|((stream, _), end)| {
                evidence.end.streams.get(stream).into_iter().flatten().filter(|entry| end.start < entry.id)
            });
            (due.count(), "required deliveries")
        }
        _ => return None,
    })
}

fn of_values(check: Check, evidence: &Evidence) -> Option<Count> {
    let answered = evidence.values.iter().filter_map(|call: &ValueCall| Some((&call.action, call.returned()?)));
    Some(match check {
        Check::RepliesOnValuesAreValid => (evidence.values.len(), "calls on values"),
        Check::LockHasOneHolder if evidence.clock_skew_ms.is_none() => (0, "leases with reliable clocks"),
        Check::LockHasOneHolder => (
            answered.filter(|it| matches!(it, (ValueAction::OnKey(_, KeyAction::Acquire { .. }), [1]))).count(),
            "leases",
        ),
        Check::KeysAreLinearizable => {
            (answered.filter(|it| matches!(it, (ValueAction::OnKey(..), _))).count(), "answered calls on keys")
        }
        Check::ElementsArePoppedOnce => {
            let pops = answered.filter(|it| matches!(it, (ValueAction::Pop { .. } | ValueAction::Move, [_, ..])));
            (pops.count(), "popped elements")
        }
        Check::PopsFindElements => {
            let pops = answered.filter(|it| matches!(it, (ValueAction::Pop { .. } | ValueAction::Move, [])));
            (pops.count(), "pops that timed out")
        }
        Check::TransfersAreAtomic => {
            (answered.filter(|it| matches!(it, (ValueAction::Transfer(_), _))).count(), "acknowledged transfers")
        }
        _ => return None,
    })
}

fn appended(call: &Call) -> usize {
    call.placed().filter_map(|(_, placed)| placed?.id()).count()
}

fn refused(call: &Call) -> usize {
    call.placed().filter(|(_, placed)| !call.may_have_effect() || matches!(placed, Some(Placed::Refused(_)))).count()
}

fn removed(call: &Call) -> usize {
    let trimmed = |placed: &Placed| if let Placed::At { trimmed, .. } = placed { *trimmed as usize } else { 0 };
    match call.outcome() {
        Some(Outcome::Trimmed(count)) => *count as usize,
        Some(Outcome::Removed(results)) => results.iter().filter(|result| **result == Removed::Deleted).count(),
        Some(Outcome::Appended(placed)) => placed.iter().map(trimmed).sum(),
        _ => 0,
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::*;
    use super::super::{Check, Evidence, counted, names};

    #[test]
    fn every_check_of_the_history_has_a_count() {
        for check in names() {
            assert!(matches!(counted(check, &Evidence::default()), Some((0, _))), "{check}");
        }
        assert_eq!(counted(Check::LogMatching, &Evidence::default()), None);
    }

    #[test]
    fn only_what_a_check_examines_is_counted() {
        let calls = vec![
            append_all("p", 1, &["a", "b"], 2, appended_all(&[1, 2])),
            append("p", 3, "c", 4, unknown()),
            append("p", 5, "d", 6, nothing("NO_LEADER")),
            read("c1", 7, 8, &[(1, "a"), (2, "b")]),
            claim("c2", 9, 10, &[(1, "a")]),
        ];
        let mut evidence = evidence(calls, stream(&["a", "b", "c"]));
        assert!(matches!(counted(Check::ClaimsWait, &evidence), Some((0, _))), "it does not run with unknown clocks");
        evidence.clock_skew_ms = Some(0);
        for (check, count) in [
            (Check::AcknowledgedAppendsStay, 2),
            (Check::ErrorsTellTheTruth, 1),
            (Check::NewEntriesAreDeliveredOnce, 2),
            (Check::ClaimsWait, 1),
            (Check::DeliveriesAreComplete, 3),
            (Check::EndingsAgree, 0),
        ] {
            assert_eq!(counted(check, &evidence).map(|it| it.0), Some(count), "{check}");
        }
    }
}
