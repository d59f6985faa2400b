//! The leader starts the state's clock, and follows the steps of the wall clocks of a majority.

use std::time::Duration;

use futures::future::BoxFuture;
use millstream_node_world::spawn;
use millstream_streams::{Command, Reply, SetTimeOffset, State, TimeOffsetSet};
use openraft::async_runtime::WatchReceiver;

use super::majority::{Majority, TOLERANCE_US};
use crate::handle::{Replica, Time};
use crate::outcome::{Committed, Leadership, Unavailable};
use crate::write::queues::Submitted;

/// How often a leader compares the cluster's time with the wall clocks of the voters.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// How long a proposal waits for the start of the state's clock, or for a step.
const WAIT_MAX: Duration = Duration::from_secs(2);

/// The pause while a new leader waits for what it needs to start the state's clock.
const START_INTERVAL: Duration = Duration::from_millis(1);

/// Keeps the cluster's time near the wall clocks while the replica runs and leads, also when no client writes.
pub(crate) fn follow_wall_clocks(replica: &Replica) {
    let replica = replica.clone();
    let mut ready = replica.inner.ready.subscribe();
    spawn(async move {
        loop {
            let leadership_changed = replica.leader().changed();
            let leads = matches!(replica.leader().current(), Leadership::Leader { .. });
            if leads {
                // The next check repeats what fails.
                let _ = replica.time().correct_time().await;
            }
            tokio::select! {
                biased;
                stopping = ready.wait_for(|ready| !ready) => { drop(stopping); return }
                () = leadership_changed => {}
                () = tokio::time::sleep(CHECK_INTERVAL), if leads => {}
            }
        }
    });
}

impl<'a> Time<'a> {
    /// Returns when this node can give a time to a command. A step of its own wall clock that a majority shares takes effect
    /// before that command. Fails if the state's clock does not run, and this node cannot start it.
    pub async fn synchronize(self) -> Result<(), Unavailable> {
        match self.replica.inner.shared.clock.wall_ahead_us(self.replica.with_state(State::time_offset)) {
            Some(ahead_us) if ahead_us.abs() <= TOLERANCE_US => Ok(()),
            _ => self.correct_time().await,
        }
    }

    /// The milliseconds by which this node's wall clock is ahead of the cluster's time; 0 while it does not know that time.
    pub(crate) fn clock_offset_ms(self) -> i64 {
        self.replica.inner.shared.clock.wall_ahead_us(self.replica.with_state(State::time_offset)).unwrap_or(0) / 1_000
    }

    /// The milliseconds by which the cluster's time is ahead of the wall clocks of a majority; 0 if this node does not lead.
    pub(crate) fn cluster_time_offset_ms(self) -> i64 {
        let offset = self.replica.with_state(State::time_offset);
        self.majority()
            .and_then(|majority| self.replica.inner.shared.clock.cluster_ahead_us(offset, majority))
            .unwrap_or(0)
            / 1_000
    }

    /// The wall clocks of the voters, if this node leads and knows enough of them.
    fn majority(self) -> Option<Majority> {
        let Leadership::Leader { .. } = self.replica.leader().current() else { return None };
        let voters: Vec<_> = self.replica.inner.raft.metrics().borrow_watched().membership_config.voter_ids().collect();
        self.replica.inner.shared.clock.majority(self.replica.inner.shared.node_id(), &voters)
    }

    /// Boxed, because a proposal calls it, and it makes a proposal.
    fn correct_time(self) -> BoxFuture<'a, Result<(), Unavailable>> {
        Box::pin(async move {
            if self.replica.inner.shared.hold.stops_clock() {
                return Ok(());
            }
            let correct = async {
                let _only_one = self.replica.inner.time_change.lock().await;
                self.start_clock().await?;
                self.follow_step().await;
                Ok(())
            };
            match tokio::time::timeout(WAIT_MAX, correct).await {
                Ok(result) => result,
                // A step that is not committed yet is no reason to refuse a command.
                Err(_) if self.replica.inner.shared.clock.is_running() => Ok(()),
                Err(_) => Err(Unavailable::NotReady),
            }
        })
    }

    async fn start_clock(self) -> Result<(), Unavailable> {
        let shared = &self.replica.inner.shared;
        while !shared.clock.is_running() {
            let term = match self.replica.leader().current() {
                Leadership::Leader { term } => term,
                Leadership::Follower { leader } => return Err(Unavailable::NotLeader(leader)),
                Leadership::NoLeader => return Err(Unavailable::NoLeader),
            };
            if let Some(majority) = self.majority() {
                let machine = shared.machine();
                // An entry of an earlier term that is not applied yet may change the offset.
                if machine.last_applied.is_some_and(|last| term <= last.committed_leader_id().term) {
                    shared.clock.start(&machine.state, majority);
                    break;
                }
            }
            tokio::time::sleep(START_INTERVAL).await;
        }
        Ok(())
    }

    async fn follow_step(self) {
        let clock = &self.replica.inner.shared.clock;
        let (state_ms, offset) = self.replica.with_state(|state| (state.clock_ms(), state.time_offset()));
        // This node's continuation of the clock may be behind the state.
        clock.stamp_ms(state_ms);
        let Some(corrected) = self.majority().and_then(|majority| clock.corrected(offset, majority)) else { return };
        // It cannot wait in the queue, because commands in progress and scripts wait for it. It changes no key.
        let command = Command::from(SetTimeOffset { offset_ms: corrected.0 });
        if let Ok(Committed { outcome: Ok(Reply::TimeOffsetSet(TimeOffsetSet { step_ms })), .. }) =
            self.replica.writes().propose_now(Submitted::new(command, 0), None).await
        {
            self.replica.mark("time_stepped");
            tracing::warn!(step_ms, "the cluster's time has followed the wall clocks of a majority of the voters");
        }
    }
}
