//! Lets the leader try commands on a clone of its state, for scripts.
//!
//! The clone shares its memory with the state, so it takes constant time. No lock is held while a script runs.

use std::sync::Arc;

use millstream_node_access::Users;
use millstream_node_watch::Watch;
use millstream_node_world::Clock;
use millstream_streams::{BlockError, Blocks, Command, RequestId, TimeOffset, Trial, Tried};

use crate::handle::Replica;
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
    /// The term in which this node leads, if the clone contains its whole log and no key that has expired. Reads of such a clone need
    /// no log entry: see [`Replica::confirm_newest`].
    pub newest_in_term: Option<u64>,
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

impl Replica {
    /// Runs `work` with a clone of the current state, on a thread that may wait.
    pub async fn in_sandbox<R: Send + 'static>(
        &self,
        work: impl FnOnce(&Sandbox<'_>, Trial) -> Result<R, BlockError> + Send + 'static,
    ) -> Result<R, Interrupted> {
        let shared = self.inner.shared.data.clone();
        let stamp_ms = self.stamp_ms();
        let leadership = self.leadership();
        let job = move || {
            let machine = shared.machine();
            let versions = (machine.applied_index(), shared.checkpoint_index());
            let trial = machine.state.trial(stamp_ms, shared.config.limits.response_bytes_max as u64);
            let now_ms = trial.state().clock_ms();
            let newest = machine.last_applied.filter(|last| last.index == shared.log.last_index());
            let newest_in_term = newest.map(|last| last.leader_id.term).filter(|term| {
                leadership == Leadership::Leader { term: *term } && !machine.state.may_have_expired(now_ms)
            });
            let offset = machine.state.time_offset();
            let sandbox = Sandbox { shared: &shared, users: shared.users(), now_ms, offset, newest_in_term };
            drop(machine);
            Ok(work(&sandbox, trial).map_err(|error| {
                let has_changed = versions != (shared.machine().applied_index(), shared.checkpoint_index());
                match error {
                    BlockError::Missing { .. } if has_changed => Interrupted::Outdated,
                    error => Interrupted::Storage(error),
                }
            }))
        };
        let running = self.inner.shared.world.blocking(job);
        self.inner.shared.busy.during(running).await.unwrap_or(Err(Interrupted::Panicked))
    }

    /// Confirms that a clone with this [term](Sandbox::newest_in_term) had all acknowledged writes. After a read barrier this node has
    /// applied them, so it would know of another leader that had committed one.
    pub async fn confirm_newest(&self, term: u64) -> Result<(), Unavailable> {
        self.read_barrier(Freshness::Linearizable).await?;
        let last_applied = self.inner.shared.machine().last_applied;
        if last_applied.is_none_or(|last| last.leader_id.term != term) {
            return Err(Unavailable::NoLeader);
        }
        // The scripts that still wait in the queue will be answered, too.
        self.inner.shared.admission.note_success();
        Ok(())
    }
}
