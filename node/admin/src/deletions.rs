//! An operator makes deletions final, and follows that.

use std::collections::BTreeMap;
use std::time::Duration;

use millstream_node_archive::ArchiveError;
use millstream_node_replica::Freshness;
use millstream_node_service::audit::{Action, Effect};
use millstream_streams::redis::table;
use millstream_streams::{Copies, Finalization, FinalizeDeletions, Refusal, State};

use crate::archive::BEHIND;
use crate::{Admin, Caller, Error, Result, Unavailable};

/// How long a finalization waits for the archive to get the log before it.
const FLUSH_TIME: Duration = Duration::from_secs(3);

/// How far the last finalization has come.
#[derive(Debug)]
pub struct Deletions {
    pub finalization: Finalization,
    /// The ids of the members whose files may still have deleted data, each with what it is waiting for.
    pub unfinished: BTreeMap<u64, String>,
    /// From when on the archive has none, in milliseconds since the Unix epoch. `None` without an archive.
    pub archive_final_ms: Option<u64>,
    /// Empty until all members have finished.
    pub copies: Copies,
    /// The number of further streams with copies, which the caller may not read.
    pub hidden_copies: u64,
}

impl Admin {
    /// Makes all members remove the data that was deleted so far from their files. Returns the log index of that command.
    pub async fn finalize_deletions(&self, caller: &Caller) -> Result<u64> {
        if self.is_standby() {
            let problem =
                "this node is a standby; finalize them in the cluster that it follows, and the standby does the same";
            return Err(Refusal::invalid("deletions", problem).into());
        }
        let command = FinalizeDeletions {}.into();
        self.replica.reads().barrier(Freshness::Linearizable).await?;
        // An idle cluster never deletes its newest log object, so that one must not have earlier entries than this command.
        if self.replica.config().archive.store.is_some() && self.archiver.flush_archive(FLUSH_TIME).await.is_none() {
            return Err(ArchiveError::Unavailable(format!("{BEHIND}, so the finalization has not begun")).into());
        }
        let action = Action::administrative("cluster|deletions", "finalize");
        let committed = self.service.internal().execute_for_node(&command).await;
        if let Err(Error::Unavailable(Unavailable::CommitUnknown(_))) = committed {
            self.service.records().audit(caller, action.clone(), Effect::Unknown);
        }
        let committed = committed?;
        committed.outcome?;
        self.service.records().audit(caller, action, Effect::Done(None));
        Ok(committed.log_index)
    }

    /// Returns `None` if deletions were never finalized. A standby reports only this node.
    pub async fn deletions(&self, caller: &Caller) -> Result<Option<Deletions>> {
        self.replica.reads().barrier(Freshness::Linearizable).await?;
        let Some(finalization) = self.replica.with_state(State::finalization) else { return Ok(None) };
        let status = self.replica.status();
        let facts = self.replica.health().facts(&status);
        let members = status.members.iter().map(|member| member.node_id);
        let nodes: Vec<_> = if self.is_standby() { vec![status.node_id] } else { members.collect() };
        let cannot_follow = self.archiver.why_standby_is_behind();
        let waits_for = |id: u64| match facts.iter().find(|facts| facts.node_id == id) {
            _ if let Some(problem) = &cannot_follow => {
                Some(format!("it may not know the last finalization: {problem}"))
            }
            None => Some("it does not answer".to_owned()),
            Some(node) if finalization.log_index <= node.final_deletions_index => None,
            Some(node) if node.finalization_waits_for.is_empty() => Some("it has not begun".to_owned()),
            Some(node) => Some(format!("it waits for {}", node.finalization_waits_for)),
        };
        let unfinished: BTreeMap<_, _> = nodes.into_iter().filter_map(|id| Some((id, waits_for(id)?))).collect();
        let kept_ms = facts.iter().map(|facts| facts.archive_keeps_deleted_ms).max().filter(|ms| 0 < *ms);
        let mut copies = Copies::new();
        if unfinished.is_empty() {
            let state = self.replica.with_state(State::clone_keys);
            let found = self.replica.reads().with_blocks(move |_, _| state.copies()).await;
            copies = found.map_err(|_| Unavailable::Stopped)?;
        }
        let all_copies = copies.len();
        copies
            .retain(|(_, name)| caller.check(const { table::named("xrange") }, [name.as_bytes()].into_iter()).is_ok());
        let hidden_copies = (all_copies - copies.len()) as u64;
        let archive_final_ms = kept_ms.map(|ms| finalization.unix_ms.saturating_add(ms));
        Ok(Some(Deletions { finalization, unfinished, archive_final_ms, copies, hidden_copies }))
    }
}
