//! Blocking pops on the leader: BLPOP, BLMOVE, BZPOPMIN and their relatives.
//!
//! They wait like [group reads](crate::leader::read_group): in a queue for each key, and without log entries until a key has an element.

use std::task::Poll;

use millstream_node_network::Committed;
use millstream_node_network::Execute;
use millstream_node_replica::Freshness;
use millstream_streams::{Command, Key, RequestId, State, ValueType};
use tokio::time::Instant;

use crate::leader::presence::Presence;
use crate::leader::read_group::recorded;
use crate::{Result, Service};

impl Service {
    /// Executes a pop when one of `keys` has a value of the type `kind`, and waits for that until `deadline`; calls `on_blocked`
    /// before it waits. `None`: there was no element, and no outcome is on record.
    pub(crate) async fn pop_here(
        &self,
        identity: Option<RequestId>,
        (command, kind, keys): (&Command, ValueType, &[Key]),
        users_at: u64,
        deadline: Instant,
        mut presence: Presence,
        on_blocked: &(dyn Fn() + Sync),
    ) -> Result<Option<Committed>> {
        self.replica.members().check_supported(command)?;
        // A call that may not wait has no permit for the memory of its keys.
        let mut waiter = (Instant::now() < deadline).then(|| self.replica.watch().element_waiter(kind, keys));
        let is_recorded = |state: &State| identity.is_some_and(|identity| state.request_recorded(&identity));
        // Registered before each check, so that the outcome of another call for the same request is not missed.
        let mut attempt = identity.as_ref().map(|identity| self.replica.watch().attempt(identity));
        let mut is_fresh = false;
        let mut has_waited = false;
        loop {
            let leadership_changed = self.replica.leader().changed();
            self.require_leader()?;
            // As in Redis, another type is an error at first, but does not end a wait.
            let is_ready = |state: &State, key| state.value_type(key).is_some_and(|found| found == kind || !has_waited);
            let has_effect =
                || self.replica.with_state(|state| is_recorded(state) || keys.iter().any(|key| is_ready(state, key)));
            let may_take = self.may_take(&mut presence, has_effect).await?;
            if let Some(waiter) = &mut waiter {
                waiter.begin_check();
                let _ = tokio::time::timeout_at(deadline, waiter.turn()).await;
            }
            if has_effect() {
                if !may_take {
                    continue;
                }
                let identity = identity.filter(|_| !millstream_streams::mutant!(PopWithoutRequestId));
                let mut proposing =
                    std::pin::pin!(self.replica.writes().submit(Execute::new(identity, command, users_at)));
                // The first poll fixes its order. The next call in the queue may propose its pop after that.
                let made = futures::poll!(proposing.as_mut());
                if let Some(waiter) = &waiter {
                    waiter.passed();
                }
                let done = if let Poll::Ready(done) = made { done } else { proposing.await }?;
                if !command.found_nothing(&done.outcome) {
                    if let Some(attempt) = &attempt {
                        attempt.record();
                    }
                    // Dropping the waiter wakes the next one of each key. This call may have been woken for another key.
                    return Ok(Some(done));
                }
                is_fresh = true;
                if Instant::now() < deadline {
                    continue;
                }
            } else if !is_fresh {
                // This state may be older than an acknowledged write.
                self.barrier(Freshness::Linearizable).await?;
                is_fresh = true;
                continue;
            }
            let Some(waiter) = &mut waiter else { return Ok(None) };
            waiter.end_check();
            has_waited = true;
            on_blocked();
            tokio::select! {
                biased;
                () = tokio::time::sleep_until(deadline) => if !self.replica.with_state(is_recorded) {
                    return Ok(None);
                },
                () = recorded(&mut attempt) => {}
                () = waiter.woken() => {}
                () = leadership_changed => {}
            }
        }
    }
}
