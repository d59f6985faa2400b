//! Errors have a reason from the error contract that is possible for the action. For example, a group is reported as
//! missing only if it was deleted or never created, and an id as too small only if the client has chosen it.

use std::collections::BTreeSet;

use super::{Evidence, Finding, Ledger, short_content};
use crate::history::{Action, Call, Outcome, Placed, Put};

pub(super) fn check(evidence: &Evidence, ledger: &Ledger<'_>) -> Result<(), Finding> {
    let closers = evidence.calls.iter().filter(|call| call.action == Action::CloseSessions);
    let closers: BTreeSet<&str> = closers.map(|call| call.client.as_str()).collect();
    for call in &evidence.calls {
        match call.outcome() {
            Some(Outcome::NothingChanged { text, .. })
                if text.contains("is missing") && was_unmounted(evidence, call) => {}
            Some(Outcome::NothingChanged { reason, text }) if !fits(evidence, call, reason, ledger, &closers) => {
                let (client, made) = (&call.client, call.made);
                let problem = format!("{client} was refused with {reason:?} (call {made}): {text}");
                return Err(Finding::at(call, problem));
            }
            Some(Outcome::Appended(_)) => {
                for (put, placed) in call.placed() {
                    if let Some(Placed::Refused(reason)) = placed
                        && !(reason == "ID_NOT_GREATER" && put.id.is_some())
                        && reason != "PERMISSION_DENIED"
                    {
                        let problem =
                            format!("{} had {} refused with {reason:?}", call.client, short_content(&put.content));
                        return Err(Finding::at(call, problem));
                    }
                }
            }
            _ => {}
        }
    }
    Ok(())
}

fn was_unmounted(evidence: &Evidence, call: &Call) -> bool {
    let ended_ms = call.response.as_ref().map_or(u64::MAX, |response| response.ms);
    evidence.unmounted.is_some_and(|(from, to)| call.made_ms <= to && from <= ended_ms)
}

fn fits(evidence: &Evidence, call: &Call, reason: &str, ledger: &Ledger<'_>, closers: &BTreeSet<&str>) -> bool {
    let has_id = |put: &Put| put.id.is_some();
    // Clients that create and delete groups may use one that was not created yet or never is. Groups that are drained
    // at the end always exist.
    let may_lack = |action: &Action| {
        action
            .group()
            .is_some_and(|group| ledger.changed_groups.contains(group) || !evidence.end.groups.contains_key(group))
    };
    match reason {
        // No node was reached, or none could process the call.
        "" | "NOT_LEADER" | "NO_LEADER" | "OVERLOADED" | "NOT_READY" | "COMMIT_UNKNOWN" | "NODE_STOPPED" => true,
        // A node ends a call early only if its clock leaps forward.
        "DEADLINE_EXCEEDED" => !evidence.calm.iter().any(|(from, to)| {
            *from <= call.made_ms && call.response.as_ref().is_some_and(|response| response.ms <= *to)
        }),
        "DISK_FULL" => !call.action.is_query(),
        // Only the permission to append is ever withdrawn.
        "PERMISSION_DENIED" => !call.action.puts().is_empty(),
        "ID_NOT_GREATER" => call.action.puts().iter().any(has_id),
        "GUARD_FAILED" => matches!(call.action, Action::Batch { guard: Some(_), .. }),
        "GROUP_EXISTS" => matches!(call.action, Action::CreateGroup { .. }),
        "GROUP_NOT_FOUND" => may_lack(&call.action),
        "STREAM_NOT_FOUND" => match &call.action {
            Action::Batch { is_refused, .. } => *is_refused,
            // There may be no entry yet.
            Action::Describe { .. } => true,
            action => may_lack(action),
        },
        "SESSION_NOT_FOUND" | "SEQUENCE_OUT_OF_WINDOW" => closers.contains(&*call.client),
        _ => false,
    }
}

/// Number of errors by reason, including those of operations in batches. The name is empty if no node was reached.
pub(super) fn count(calls: &[Call]) -> std::collections::BTreeMap<String, u64> {
    let mut reasons = std::collections::BTreeMap::new();
    let mut add = |reason: &String| *reasons.entry(reason.clone()).or_default() += 1;
    for call in calls {
        match call.outcome() {
            Some(Outcome::NothingChanged { reason, .. }) => add(reason),
            Some(Outcome::Appended(placed)) => placed.iter().for_each(|placed| {
                if let Placed::Refused(reason) = placed {
                    add(reason);
                }
            }),
            _ => {}
        }
    }
    reasons
}

#[cfg(test)]
mod tests {
    use super::super::testing::*;
    use super::*;

    fn check(calls: Vec<Call>) -> Result<(), super::Finding> {
        let evidence = only(calls);
        super::check(&evidence, &Ledger::new(&evidence))
    }

    #[test]
    fn cases() {
        let refused = |reason| append("p", 1, "a", 2, nothing(reason));
        let with_id = |reason| {
            let put = Put { id: Some(id(1)), ..put("a") };
            call("p", 1, Action::Append(put), 2, nothing(reason))
        };
        let acked = |reason| call("c", 1, ack("c", 1, 2, &[1], 0).action, 2, nothing(reason));
        assert_eq!(check(vec![refused("NO_LEADER"), refused(""), with_id("ID_NOT_GREATER")]), Ok(()));
        for call in [
            refused("ID_NOT_GREATER"),
            refused("SEQUENCE_REUSED"),
            refused("SESSION_NOT_FOUND"),
            refused("UNSPECIFIED"),
            acked("GROUP_NOT_FOUND"),
        ] {
            assert!(check(vec![call.clone()]).is_err(), "{call:?}");
        }
        let deleted = call("x", 1, Action::DeleteGroup { group: group() }, 2, Outcome::Done(true));
        assert_eq!(check(vec![deleted, acked("GROUP_NOT_FOUND")]), Ok(()));
        // A group that was never created.
        let nobodys = Action::ListPending { group: ("s".into(), "nobody's".into()), count: 1 };
        assert_eq!(check(vec![call("x", 1, nobodys, 2, nothing("GROUP_NOT_FOUND"))]), Ok(()));
        let mut late = only(vec![refused("DEADLINE_EXCEEDED")]);
        assert_eq!(super::check(&late, &Ledger::new(&late)), Ok(()));
        late.calm = vec![(0, 10)];
        assert!(super::check(&late, &Ledger::new(&late)).is_err(), "no clock was wrong");
        let counted = count(&[refused("NO_LEADER"), refused("NO_LEADER"), refused("")]);
        assert_eq!(counted, [("NO_LEADER".to_owned(), 2), (String::new(), 1)].into());
    }
}
