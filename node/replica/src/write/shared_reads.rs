//! Group reads that follow each other in the queue share a log entry: those of many workers, or those that one append has woken.
//!
//! Each keeps its request id, its limits and its place in the order. See [`Pipeline::request_ids`].

use futures::future::join_all;
use millstream_streams::{Command, Pipeline, Pipelined, Refusal, Reply};

use super::propose::ADMISSION_TIME;
use super::queues::{Job, Submitted};
use crate::handle::Writes;
use crate::outcome::Committed;

/// The names in a read of more streams could make the entry large.
const STREAMS_MAX: usize = 16;

impl Submitted {
    pub(super) fn is_small_read(&self) -> bool {
        matches!(&self.command, Command::ReadGroup(read) if read.streams.len() <= STREAMS_MAX)
    }
}

impl Writes<'_> {
    pub(super) fn may_share_entry(self, first: &Submitted, next: &Submitted) -> bool {
        next.is_small_read()
            && first.users_at == next.users_at
            && self
                .replica
                .with_state(|state| !first.command.may_need_segments(state) && !next.command.may_need_segments(state))
    }

    /// Proposes reads as one entry, and sends each caller its result. Ends early if all callers give up.
    pub(super) async fn propose_together(self, mut reads: Vec<Job>) {
        reads.retain(|(_, caller)| !caller.is_closed());
        let Some((first, _)) = reads.first() else { return };
        self.replica.mark("reads_shared_entry");
        let (requests, ids) = reads.iter().map(|(read, _)| (read.command.clone(), read.request)).unzip();
        let mut all = Submitted::new(Pipeline { requests, request_ids: Some(ids) }.into(), first.users_at);
        all.queue_timeout = reads.iter().map(|(read, _)| read.queue_timeout.unwrap_or(ADMISSION_TIME)).min();
        all.awaited = reads.iter_mut().flat_map(|(read, _)| std::mem::take(&mut read.awaited)).collect();
        let result = tokio::select! {
            biased;
            result = self.propose_now(all, None) => result,
            () = async { for (_, caller) in &mut reads { caller.closed().await } } => return,
        };
        let mut alone = Vec::new();
        match result {
            Ok(Committed {
                log_index,
                term,
                outcome: Ok(Reply::Pipelined(Pipelined { results })),
                entries,
                work_time,
                ..
            }) => {
                let mut entries = entries.into_iter();
                for ((read, caller), outcome) in reads.into_iter().zip(results) {
                    if outcome == Err(Refusal::Outdated) {
                        alone.push((read, caller));
                        continue;
                    }
                    let count = outcome.as_ref().map_or(0, |reply| read.command.payloads(reply));
                    let entries = entries.by_ref().take(count).collect();
                    let _ =
                        caller.send(Ok(Committed { log_index, term, outcome, entries, repeated: false, work_time }));
                }
            }
            // The refusal may not apply to a read whose outcome is on record.
            Ok(_) => alone = reads,
            Err(error) => reads.into_iter().for_each(|(_, caller)| drop(caller.send(Err(error.clone())))),
        }
        join_all(alone.into_iter().map(|job| self.propose_job(job, None))).await;
    }
}
