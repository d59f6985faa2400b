//! What a node's storage has acknowledged, and which unacknowledged operations may have taken effect.

use std::collections::BTreeMap;
use std::path::Path;

use bytes::Bytes;
use millstream_node::storage::{DataDir, StateStore, Wal};
use millstream_node::types::{CommittedLeaderId, LogEntry, LogId, LogPayload, Proposal, Vote};
use openraft::RaftLogReader;
use openraft::storage::RaftLogStorage;
use openraft::vote::RaftLeaderId;

use super::script::{DATA, Machine, empty_spool, open_state, options, run};

pub(crate) type Rows = BTreeMap<Vec<u8>, Bytes>;

/// Expected and possible content.
#[derive(Debug, Clone, Default)]
pub(crate) struct Promises {
    /// Known after the first start.
    pub(crate) incarnation: Option<u64>,
    /// The last acknowledged vote.
    pub(crate) vote: Option<Vote>,
    /// The last requested vote.
    pub(crate) vote_asked: Option<Vote>,
    /// The log begins after this index. It is 0 except after a restore.
    pub(crate) start: u64,
    /// Terms of the acknowledged entries after `start`, including purged ones.
    pub(crate) terms: Vec<u64>,
    /// The terms after the operation in progress.
    pub(crate) terms_asked: Vec<u64>,
    /// Last acknowledged entry for which no truncation was requested.
    pub(crate) kept: u64,
    /// Last entry for which a purge was requested.
    pub(crate) purge_asked: u64,
    /// Rows after the last acknowledged commit.
    pub(crate) rows: Rows,
    /// Rows after the commit in progress.
    pub(crate) rows_asked: Rows,
    /// The state on other nodes, from the time when this node's state may be corrupt.
    pub(crate) elsewhere: Option<Rows>,
}

/// An entry whose content follows from `term` and `index`.
pub(crate) fn entry(term: u64, index: u64) -> LogEntry {
    let bytes = (0..150 + 37 * (index % 20)).map(|at| (at * 7 + index * 13 + term) as u8).collect::<Vec<_>>();
    LogEntry { log_id: log_id(term, index), payload: LogPayload::Normal(Proposal(Bytes::from(bytes))) }
}

pub(crate) fn log_id(term: u64, index: u64) -> LogId {
    LogId { leader_id: CommittedLeaderId::new(term, 1), index }
}

impl Promises {
    /// Opens the storage and compares it with the expectation. Possible content that was found is expected from now on.
    pub(crate) fn verify(&mut self, machine: &Machine) -> Result<(), String> {
        let world = machine.world();
        let data_dir = DataDir::open(&world, Path::new(DATA), 1).map_err(|error| error.to_string())?;
        let incarnation = data_dir.identity().incarnation;
        if *self.incarnation.get_or_insert(incarnation) != incarnation {
            return Err("the directory has another incarnation".to_owned());
        }
        empty_spool(&world, &data_dir).map_err(|error| error.to_string())?;

        run(async {
            let wal = Wal::open(&world, &data_dir.wal_path(), options()).map_err(|error| error.to_string())?;
            let mut log = wal.group(0);
            let vote = log.read_vote_now().await;
            if vote != self.vote && vote != self.vote_asked {
                return Err(format!("the vote is {vote:?}, not {:?} or {:?}", self.vote, self.vote_asked));
            }
            let state = log.get_log_state().await.map_err(|error| error.to_string())?;
            let purged = state.last_purged_log_id.map_or(0, |id| id.index);
            let last = state.last_log_id.map_or(0, |id| id.index);
            if self.purge_asked < purged {
                return Err(format!("the log is purged up to {purged}, not {}", self.purge_asked));
            }
            let found = log.try_get_log_entries(purged + 1..=last).await.map_err(|error| error.to_string())?;
            let terms = self.settle_terms(purged, last, &found)?;
            wal.close().await;
            self.vote = vote;
            self.vote_asked = vote;
            self.terms_asked.clone_from(&terms);
            self.kept = self.start + terms.len() as u64;
            self.terms = terms;
            Ok(())
        })?;

        let (_state_dir, store) = open_state(machine, &world, &data_dir, self)
            .map_err(|error| format!("the state does not open and cannot be made anew: {error}"))?;
        let rows = all_rows(&*store)?;
        if rows != self.rows && rows != self.rows_asked {
            let (found, wanted, asked) = (rows.len(), self.rows.len(), self.rows_asked.len());
            return Err(format!("the state has {found} rows, and not the {wanted} acknowledged or {asked} asked for"));
        }
        self.rows_asked.clone_from(&rows);
        self.rows = rows;
        Ok(())
    }

    /// The terms of all entries in the log, or a description of the first error.
    fn settle_terms(&self, purged: u64, last: u64, found: &[LogEntry]) -> Result<Vec<u64>, String> {
        if found.len() as u64 != last.saturating_sub(purged) {
            return Err(format!("{} entries are found after {purged} and up to {last}", found.len()));
        }
        let at = |terms: &[u64], index: u64| terms.get((index - self.start) as usize - 1).copied();
        let purged_entries = purged.checked_sub(self.start).ok_or_else(|| format!("the log begins after {purged}"))?;
        let mut terms = self.terms.clone();
        terms.truncate(purged_entries as usize);
        for entry_found in found {
            let index = entry_found.log_id.index;
            let term = entry_found.log_id.leader_id.term;
            if *entry_found != entry(term, index) {
                return Err(format!("entry {index} of term {term} is not what was appended"));
            }
            let wanted = [at(&self.terms, index), at(&self.terms_asked, index)];
            if !wanted.contains(&Some(term)) {
                return Err(format!("entry {index} is of term {term}, not {wanted:?}"));
            }
            terms.push(term);
        }
        if last < self.kept {
            return Err(format!("the log ends at {last}, but {} were acknowledged", self.kept));
        }
        Ok(terms)
    }
}

/// All rows, with verified checksums.
pub(crate) fn all_rows(store: &dyn StateStore) -> Result<Rows, String> {
    store.scan(&[], &[0xff]).map(|row| row.map_err(|error| error.to_string())).collect()
}

/// openraft has moved the method that reads the vote between traits in recent releases. This trait hides that.
trait ReadVote {
    async fn read_vote_now(&mut self) -> Option<Vote>;
}

impl ReadVote for millstream_node::storage::LogStore {
    async fn read_vote_now(&mut self) -> Option<Vote> {
        self.read_vote().await.unwrap_or_default()
    }
}
