//! XREADGROUP on the leader.
//!
//! A delivery is a command in the log; a read that finds nothing is not. So the leader checks its state first, and
//! proposes the read only if it will have an effect: there are entries to deliver or to repeat, the consumer must be
//! created, or the request has a recorded outcome. Otherwise the call waits in the queue of its group, and checks again
//! when it is woken. A check can be outdated. If the entries that it found are gone, the log gets an empty delivery. If
//! it finds no entries, the leader confirms that after a read barrier.
//!
//! An append wakes the call before its commit, with an [`Offer`]. The read then enters the log behind the append, and shares its commit.
//! If the append is refused or filtered, that read is an empty delivery too.
//!
//! With `claim_min_idle_ms`, a read also claims pending entries that have been idle for as long, or were released. As entries
//! become idle by time alone, such a call wakes up when the next one is due.
//!
//! Of several calls that are woken at once, each proposes its read after those before it in the queue.
//!
//! If a client disconnects during its delivery, the entries stay pending, as in Redis.

use std::task::Poll;
use std::time::Duration;

use millstream_node_network::Committed;
use millstream_node_network::Execute;
use millstream_node_replica::{Freshness, Leadership, Unavailable};
use millstream_node_watch::{Attempt, Demand, GroupWaiter, Offer};
use millstream_streams::limits::COUNT_MAX;
use millstream_streams::{
    Availability, GroupRead, GroupReadFrom, ReadGroup, Refusal, Reply, RequestId, State, StreamName,
};
use tokio::time::Instant;

use super::consumer_times;
use crate::leader::presence::Presence;
use crate::{Error, Result, Service};

/// Of several calls that wait for the same entries to become due, each checks this much later than the one before
/// it in the queue, but at most [`CLAIM_STAGGER_MS_MAX`]. By then the first has claimed them, and the others write
/// nothing to the log.
const CLAIM_STAGGER_MS: u64 = 5;
/// Redis does not wake up more precisely either.
const CLAIM_STAGGER_MS_MAX: u64 = 100;

impl Service {
    /// Delivers entries, and waits for them until `deadline`; calls `on_blocked` before it waits. `None`: there was nothing to
    /// deliver, and no outcome is on record. The result may be an empty delivery, too.
    pub(crate) async fn read_group_here(
        &self,
        identity: Option<RequestId>,
        call: &ReadGroup,
        users_at: u64,
        deadline: Instant,
        mut presence: Presence,
        on_blocked: &(dyn Fn() + Sync),
    ) -> Result<Option<Committed>> {
        self.require_leader()?;

        // A read of a consumer's history never waits, nor does a read of other streams in the same call.
        let may_wait = Instant::now() < deadline && call.streams.iter().all(|read| read.from == GroupReadFrom::New);
        let mut waiter = match may_wait {
            true => {
                let streams = call.streams.iter().map(|read| &read.stream);
                let claims = call.claim_min_idle_ms.is_some();
                let count = if call.count == 0 { COUNT_MAX } else { call.count };
                // If the commit stalls and the client leaves meanwhile, entries that it has read with NOACK would be lost.
                let entries = if call.no_ack { 0 } else { count.into() };
                // A follower must first answer, which may take as long as a commit on a fast disk.
                let is_awaited = presence.is_certain() || self.replica.writes().has_slow_commits();
                Some(self.replica.watch().group_waiter(&call.group, streams, claims, Demand { entries, is_awaited }))
            }
            false => None,
        };
        let is_recorded =
            || identity.is_some_and(|identity| self.replica.with_state(|state| state.request_recorded(&identity)));
        // Registered when this call begins to wait.
        let mut attempt: Option<Attempt> = None;
        let mut is_fresh = false;
        let mut offer: Option<Offer> = None;
        // Entries that were due before this time could not be claimed, as they have been deleted. The state shows that only
        // after reading their blocks.
        let mut claimed_until_ms: Option<u64> = None;
        loop {
            // Subscribed before the check, so that a later change wakes this call.
            let leadership_changed = self.replica.leader().changed();
            // A barrier may have succeeded although this node became a follower meanwhile.
            self.require_leader()?;
            let has_offer = waiter.as_ref().is_some_and(GroupWaiter::ask_for_offer) || offer.is_some();
            let is_ready = || {
                let found =
                    self.replica.with_state(|state| check(state, call, identity.as_ref(), claimed_until_ms, has_offer));
                found.is_ok_and(|found| found.has_effect(self.replica.time().stamp_ms()))
            };
            let may_take = self.may_take(&mut presence, is_ready).await?;
            begin_check(&mut waiter, call)?;
            if let Some(waiter) = &waiter {
                tokio::select! {
                    biased;
                    () = waiter.turn() => {}
                    // An outcome on record is returned in any case, and takes nothing from the others.
                    () = tokio::time::sleep_until(deadline) => if !is_recorded() {
                        let now_ms = self.replica.time().stamp_ms();
                        self.replica.with_state(|state| consumer_times::note(state, call, now_ms));
                        return Ok(None);
                    }
                }
            }

            offer = waiter.as_ref().and_then(GroupWaiter::take_offer).or(offer);
            let now_ms = self.replica.time().stamp_ms();
            let found = self.replica.with_state(|state| {
                consumer_times::note(state, call, now_ms);
                check(state, call, identity.as_ref(), claimed_until_ms, offer.is_some())
            });
            let has_effect = found.as_ref().is_ok_and(|found| found.has_effect(now_ms));
            if !has_effect {
                offer = None;
            }
            if !has_effect && !is_fresh {
                // This state may be older than an acknowledged write.
                self.barrier(Freshness::Linearizable).await?;
                is_fresh = true;
                continue;
            }
            if has_effect && !may_take {
                continue;
            }
            let found = found?;
            if let Some(waiter) = &waiter {
                found.only_for_others.iter().for_each(|stream| waiter.wake_next(stream));
            }
            if has_effect {
                let command = call.clone().into();
                let read = Execute::new(identity, &command, users_at);
                let done = self.propose_in_turn(read, waiter.as_ref(), offer.take()).await?;
                let is_empty = match &done.outcome {
                    // The read has only filtered, deferred or held back entries. Others may follow them.
                    Ok(Reply::Delivered(delivered)) if delivered.is_empty() && delivered.more && found.has_policy => {
                        continue;
                    }
                    // The entries of the other streams are left for the next readers.
                    Ok(Reply::Delivered(delivered))
                        if delivered.has_suspect()
                            && let Some(waiter) = &waiter =>
                    {
                        call.streams.iter().for_each(|read| waiter.wake_next(&read.stream));
                        false
                    }
                    Ok(Reply::Delivered(delivered)) => delivered.is_empty(),
                    Ok(_) => return Err(Error::Internal("the reply does not fit the command")),
                    Err(_) => false,
                };
                // A continuation that has met a suspect would meet it again.
                let is_blocked = call.is_continuation && self.replica.with_state(|state| state.has_suspect_for(call));
                if !is_empty || !may_wait || is_blocked {
                    if let Some(attempt) = &attempt {
                        attempt.record();
                    }
                    end_check(&mut waiter);
                    return Ok(Some(done));
                }
                // Another consumer was faster, or only the consumer was created. The call keeps its place in the queue.
                claimed_until_ms = Some(now_ms);
                if Instant::now() < deadline {
                    continue;
                }
            }

            end_check(&mut waiter);
            let Some(waiter) = &waiter else { return Ok(None) };
            if attempt.is_none()
                && let Some(identity) = &identity
            {
                attempt = Some(self.replica.watch().attempt(identity));
                // Another call may have recorded the outcome since the check.
                if is_recorded() {
                    continue;
                }
            }
            on_blocked();
            tokio::select! {
                // The deadline first: wake-ups without an entry must not postpone it.
                biased;
                () = tokio::time::sleep_until(deadline) => if !is_recorded() {
                    return Ok(None);
                },
                // The same request has arrived twice, and the other call got the entries.
                () = recorded(&mut attempt) => {}
                // Entries that were released meanwhile are due at once.
                () = waiter.woken() => claimed_until_ms = None,
                () = leadership_changed => self.require_leader()?,
                () = until_claimable(call, found.due_ms, waiter, now_ms) => {}
            }
        }
    }

    async fn propose_in_turn(
        &self,
        read: Execute<'_>,
        waiter: Option<&GroupWaiter>,
        offer: Option<Offer>,
    ) -> Result<Committed> {
        if offer.is_some() {
            self.replica.mark("read_followed_append");
        }
        let awaited = offer.and_then(|offer| offer.awaited);
        let mut proposing = std::pin::pin!(self.replica.writes().submit_awaited(read, awaited));
        // The first poll fixes its order. The next call in the queue may propose its read after that.
        let made = futures::poll!(proposing.as_mut());
        if let Some(waiter) = waiter {
            waiter.proposed();
        }
        Ok(match made {
            Poll::Ready(done) => done?,
            Poll::Pending => proposing.await?,
        })
    }

    pub(crate) fn require_leader(&self) -> Result<()> {
        if !self.replica.is_ready() {
            return Err(Unavailable::NotReady.into());
        }
        match self.replica.leader().current() {
            Leadership::Leader { .. } => Ok(()),
            Leadership::Follower { leader } => Err(Unavailable::NotLeader(leader).into()),
            Leadership::NoLeader => Err(Unavailable::NoLeader.into()),
        }
    }
}

/// Resolves when the next pending entry may be idle for long enough, and never if the call claims none. `due_ms`: see [`Found`].
async fn until_claimable(call: &ReadGroup, due_ms: Option<u64>, waiter: &GroupWaiter, now_ms: u64) {
    let Some(min_idle_ms) = call.claim_min_idle_ms else { return std::future::pending().await };
    // Without a pending entry, one that is delivered now is the earliest that can become due.
    let due_ms = due_ms.unwrap_or(now_ms.saturating_add(min_idle_ms));
    let stagger_ms = (waiter.claims_before() as u64 * CLAIM_STAGGER_MS).min(CLAIM_STAGGER_MS_MAX);
    tokio::time::sleep(Duration::from_millis(due_ms.saturating_sub(now_ms).saturating_add(stagger_ms))).await;
}

/// What a group read would find.
#[derive(Default)]
struct Found {
    /// A proposal would have an effect, whatever the time.
    always: bool,
    /// When the first pending entry becomes claimable, in milliseconds since the Unix epoch; 0 if it was given back.
    /// `None`: there is none, or none is wanted.
    due_ms: Option<u64>,
    /// Streams with entries that only other consumers can get.
    only_for_others: Vec<StreamName>,
    /// A group with a policy has entries for this consumer.
    has_policy: bool,
}

impl Found {
    /// Whether a proposal would have an effect now.
    fn has_effect(&self, now_ms: u64) -> bool {
        self.always || self.due_ms.is_some_and(|due_ms| due_ms <= now_ms)
    }
}

/// Checks whether the read would have an effect on this state, or with `has_offer` behind the appends that are in the log.
fn check(
    state: &State,
    call: &ReadGroup,
    identity: Option<&RequestId>,
    claimed_until_ms: Option<u64>,
    has_offer: bool,
) -> std::result::Result<Found, Refusal> {
    let mut found = Found::default();
    // First: the recorded outcome is the answer, even if the group has been deleted meanwhile.
    if identity.is_some_and(|identity| state.request_recorded(identity))
        && !millstream_streams::mutant!(RecordedDeliveryForgotten)
    {
        found.always = true;
        return Ok(found);
    }
    for GroupRead { stream, from } in &call.streams {
        let availability = state.availability(stream, &call.group, &call.consumer)?;
        found.has_policy |= availability == Availability::Entries { has_policy: true };
        if availability == Availability::OnlyForOthers {
            found.only_for_others.push(stream.clone());
        }
        found.always |= matches!(availability, Availability::Entries { .. })
            || has_offer && state.has_room_for_new_entry(stream, &call.group, &call.consumer)
            || *from != GroupReadFrom::New
            || !state.consumer_exists(stream, &call.group, &call.consumer)?;
        if let Some(min_idle_ms) = call.claim_min_idle_ms
            && *from == GroupReadFrom::New
        {
            let due_ms = match availability {
                Availability::Entries { .. } => None,
                Availability::Nothing { may_claim: true } => {
                    state.next_claimable_ms(stream, &call.group, min_idle_ms, claimed_until_ms)?
                }
                Availability::Nothing { may_claim: false } | Availability::OnlyForOthers => state
                    .next_claimable_at_limit_ms(stream, &call.group, &call.consumer, min_idle_ms, claimed_until_ms)?,
            };
            found.due_ms = found.due_ms.into_iter().chain(due_ms).min();
        }
    }
    Ok(found)
}

/// Resolves when another call for the same request has recorded its outcome.
pub(crate) async fn recorded(attempt: &mut Option<Attempt>) {
    match attempt {
        Some(attempt) => attempt.recorded().await,
        None => std::future::pending().await,
    }
}

fn begin_check(waiter: &mut Option<GroupWaiter>, call: &ReadGroup) -> Result<()> {
    match waiter.as_mut().and_then(GroupWaiter::begin_check) {
        None => Ok(()),
        Some(stream) => Err(Refusal::GroupNotFound { stream, group: call.group.clone() }.into()),
    }
}

fn end_check(waiter: &mut Option<GroupWaiter>) {
    if let Some(waiter) = waiter {
        waiter.end_check();
    }
}
