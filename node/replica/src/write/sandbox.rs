//! Lets the leader try commands on a clone of its state, for scripts.
//!
//! The clone shares its memory with the state, so it takes constant time. No lock is held while a script runs.

use std::sync::Arc;

use millstream_node_access::Users;
use millstream_node_watch::Watch;
use millstream_node_world::{Clock, Worker};
use millstream_streams::{BlockError, Blocks, Command, CommitScripts, RequestId, State, TimeOffset, Trial, Tried};

use crate::handle::Writes;
use crate::outcome::{Freshness, Leadership, Unavailable};
use crate::shared::Shared;

/// Why the work in a sandbox has no result.
#[derive(Debug, Clone)]
pub enum Interrupted {
    /// The store no longer has a block of the clone.
    Outdated,
    Storage(BlockError),
    Panicked,
}

/// The environment of a [`Trial`]. Its methods may block, so it must not be used in a task.
pub struct Sandbox<'a> {
    shared: &'a Shared,
    /// The users of the cloned state.
    pub users: Arc<Users>,
    now_ms: u64,
    offset: TimeOffset,
}

impl Sandbox<'_> {
    pub fn blocks(&self) -> &dyn Blocks {
        &*self.shared.blocks
    }

    pub fn clock(&self) -> &dyn Clock {
        &*self.shared.world.clock
    }

    pub fn watch(&self) -> &Watch {
        &self.shared.watch
    }

    /// Returns the time of the trial in microseconds since the Unix epoch, and a greater one at each further call.
    pub fn unique_time_us(&self) -> u64 {
        self.shared.clock.unique_unix_us(self.now_ms, self.offset)
    }

    /// See [`State::known_outcome`](millstream_streams::State::known_outcome).
    pub fn known(&self, id: RequestId, fingerprint: u64, command: &Command) -> Result<Option<Tried>, BlockError> {
        self.shared.machine().state.known_outcome(id, fingerprint, command, self.blocks())
    }
}

impl Writes<'_> {
    /// Runs `work` with a clone of `state` or of the current state, on the thread of `worker`, or else on any thread that may wait.
    pub async fn in_sandbox<R: Send + 'static>(
        self,
        worker: Option<&Worker>,
        state: Option<State>,
        work: impl FnOnce(&Sandbox<'_>, Trial) -> Result<R, BlockError> + Send + 'static,
    ) -> Result<R, Interrupted> {
        let shared = self.replica.inner.shared.data.clone();
        let stamp_ms = self.replica.time().stamp_ms();
        let job = move || {
            let machine = shared.machine();
            let versions = (machine.applied_index(), shared.checkpoint_index());
            let trial = state
                .as_ref()
                .unwrap_or(&machine.state)
                .trial(stamp_ms, shared.config.limits.response_bytes_max as u64);
            let now_ms = trial.state().clock_ms();
            let offset = machine.state.time_offset();
            let sandbox = Sandbox { shared: &shared, users: shared.users(), now_ms, offset };
            drop(machine);
            work(&sandbox, trial).map_err(|error| {
                let has_changed = versions != (shared.machine().applied_index(), shared.checkpoint_index());
                match error {
                    BlockError::Missing { .. } if has_changed => Interrupted::Outdated,
                    error => Interrupted::Storage(error),
                }
            })
        };
        let running = async {
            match worker {
                Some(worker) => worker.run(job).await,
                None => self.replica.inner.shared.world.blocking(move || Ok(job())).await.ok(),
            }
        };
        self.replica.inner.shared.busy.during(running).await.unwrap_or(Err(Interrupted::Panicked))
    }

    /// The term in which this node leads, if the scripts of `commit` need no log entry: they have no effects, and their clone contains
    /// the whole log and no key that has expired.
    pub fn term_if_only_reads(self, commit: &CommitScripts) -> Option<u64> {
        let Leadership::Leader { term } = self.replica.leader().current() else { return None };
        if self.replica.standby().hold_of_node().is_some() {
            // Its clock stands still, so each script finds the same keys expired.
            return commit.only_deletes_expired().then_some(term);
        }
        let shared = &self.replica.inner.shared;
        let machine = shared.machine();
        let only_reads = commit.effects.is_empty()
            && machine.state.applied_index() == commit.after
            && machine
                .last_applied
                .is_some_and(|last| last.index == shared.log.last_index() && last.leader_id.term == term)
            && !machine.state.may_have_expired(commit.now_ms);
        only_reads.then_some(term)
    }

    /// Confirms that a clone with this [term](Self::term_if_only_reads) had all acknowledged writes. After a read barrier this node has
    /// applied them, so it would know of another leader that had committed one.
    pub async fn confirm_newest(self, term: u64) -> Result<(), Unavailable> {
        self.replica.reads().barrier(Freshness::Linearizable).await?;
        let last_applied = self.replica.inner.shared.machine().last_applied;
        if self.replica.standby().hold_of_node().is_none()
            && last_applied.is_none_or(|last| last.leader_id.term != term)
        {
            return Err(Unavailable::NoLeader);
        }
        // The scripts that still wait in the queue will be answered, too.
        self.replica.inner.shared.admission.note_success();
        Ok(())
    }
}
