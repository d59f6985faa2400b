//! Sums up the replies to the commands of an action, for the message on the next page.

use millstream_streams::{Command, Removal, Reply};

use crate::failure::{Failure, Result};
use crate::links;

#[derive(Default)]
pub(super) struct Outcome {
    /// The number of entries that were affected.
    pub(super) count: u64,
    /// Some entries were left out.
    pub(super) is_partial: bool,
    /// The page that shows the result, if it is not the one from which the user came.
    pub(super) link: Option<String>,
}

impl Outcome {
    pub(super) fn add(&mut self, command: &Command, reply: Reply) -> Result<()> {
        self.count += match (command, reply) {
            (Command::Append(append), Reply::Appended(appended)) => {
                self.link = Some(links::entry(&append.stream, &appended.id));
                1
            }
            (Command::Batch(batch), Reply::Batched(batched)) => {
                let mut refusal = None;
                for (operation, result) in batch.operations.iter().zip(batched.results) {
                    match result {
                        Ok(reply) => self.add(operation, reply)?,
                        Err(refused) => refusal = Some(refused),
                    }
                }
                return refusal.map_or(Ok(()), |refusal| Err(refusal.into()));
            }
            (_, Reply::Acked(acked)) => acked.acknowledged,
            (_, Reply::Nacked(nacked)) => nacked.released,
            (_, Reply::Trimmed(trimmed)) => trimmed.trimmed,
            (_, Reply::EntriesDeleted(deleted)) => {
                deleted.results.iter().filter(|result| **result == Removal::Deleted).count() as u64
            }
            (_, Reply::Redriven(redriven)) => {
                self.is_partial |= redriven.next.is_some() || 0 < redriven.skipped;
                redriven.redriven
            }
            (_, Reply::ScheduledRun(run)) => run.ids.len() as u64,
            (_, Reply::ScheduledCancelled(cancelled)) => cancelled.cancelled,
            (_, Reply::ScheduleDeleted(deleted)) => deleted.existed.into(),
            (_, Reply::RecurringSet(_) | Reply::SchedulePaused(_) | Reply::ScheduleTriggered(_)) => 1,
            (_, Reply::GroupPaused(_) | Reply::PolicySet(_) | Reply::GroupPositionSet(_)) => 1,
            (_, Reply::StreamConfigured(_) | Reply::KeyFieldSet(_) | Reply::CompactionSet(_)) => 1,
            (_, Reply::KeyErased(done)) => {
                self.is_partial |= done.more;
                done.erased
            }
            _ => return Err(Failure::mismatched()),
        };
        Ok(())
    }

    /// The page that shows the result, with the parameters for [`notice`](crate::frame::notice).
    pub(super) fn link(&self, action: &str, back: &str) -> String {
        let done = if self.is_partial { format!("{action}-some") } else { action.to_owned() };
        links::to(self.link.as_deref().unwrap_or(back), &[("done", &done), ("count", &self.count.to_string())])
    }
}
