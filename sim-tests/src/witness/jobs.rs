//! Compares what the clients of the group with a policy were told with the log.

use std::collections::BTreeSet;

use millstream_streams::{Command, GroupName, Reply, StreamName};
use millstream_streams_model::{Audit, Done};

use super::canonical::{content, is_about_jobs, seen_id};
use super::replay::Commands;
use super::replayed::parts;
use crate::history::{JOBS, JobReceipts};

/// An audit of the group with a policy.
pub(super) fn audit() -> Option<Audit> {
    Some(Audit::new(StreamName::new(JOBS.0).ok()?, GroupName::new(JOBS.1).ok()?))
}

/// Checks that each confirmed job and acknowledgement is in the log, and that each lease is a delivery in the log that only one
/// worker has received. The audit has checked the rest: the log appends a scheduled job once, and delivers no acknowledged one.
pub(super) fn check(receipts: &JobReceipts, commands: &Commands, audit: &Audit) -> Result<(), String> {
    let (mut submitted, mut leases) = (BTreeSet::new(), BTreeSet::new());
    let applied = commands.values().filter(|replayed| replayed.done == Done::Now);
    let all = applied.flat_map(|it| parts(&it.command, &it.outcome).chain([(&it.command, &it.outcome)]));
    for part in all.filter(|(command, _)| is_about_jobs(command)) {
        match part {
            (Command::Append(append), Ok(_)) => submitted.extend([content(&append.fields)]),
            (Command::ScheduleEntry(schedule), Ok(_)) => submitted.extend([content(&schedule.fields)]),
            (_, Ok(Reply::Delivered(delivered))) => {
                for delivery in &delivered.streams {
                    let counts =
                        delivery.claimed.iter().map(|before| before.delivery_count + 1).chain(std::iter::repeat(1));
                    // The tokens of the API start at 1.
                    let tokens = delivery.first_token.into_iter().flat_map(|first| first + 1..);
                    leases.extend(
                        delivery
                            .ids
                            .iter()
                            .zip(tokens)
                            .zip(counts)
                            .map(|((id, token), count)| (seen_id(*id), token, count)),
                    );
                }
            }
            _ => {}
        }
    }
    if let Some(lost) = receipts.submitted.iter().find(|content| !submitted.contains(*content)) {
        return Err(format!("{} was confirmed, but is not in the log", lost.escape_ascii()));
    }
    if let Some(lease) = receipts.leases.iter().find(|lease| !leases.remove(lease)) {
        return Err(format!("the id, token and delivery count {lease:?} were received twice, or are not in the log"));
    }
    let acknowledged: BTreeSet<_> = audit.acknowledged().map(seen_id).collect();
    match receipts.acknowledged.difference(&acknowledged).next() {
        Some(id) => Err(format!("the acknowledgement of {id} was confirmed, but has no effect in the log")),
        None => Ok(()),
    }
}
