//! What a node knows about the state's clock, and about the wall clocks of the other nodes.
//!
//! Every message between nodes contains the sender's clocks. The receiver measures the round trip as NTP does, so a delayed
//! message gives a less precise reading, but not a wrong one.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use millstream_node_types::NodeId;
use millstream_node_world::Clock;
use millstream_proto::internal::v1 as pb;
use millstream_streams::{State, TimeOffset};
use parking_lot::Mutex;

use super::majority::{Majority, Reading, TOLERANCE_US};

/// Larger times count as this one, about the year 38,500, so that no sum of times overflows.
const TIME_US_MAX: u64 = 1 << 60;

pub(crate) struct ClusterClock {
    clock: Arc<dyn Clock>,
    /// Older readings are not used, because the other node's clock may have been set since.
    age_us_max: i64,
    known: Mutex<Known>,
}

#[derive(Default)]
struct Known {
    /// The state's clock minus the monotonic clock. `None` until this node has learned it or has started the clock.
    lead_us: Option<i64>,
    peers: BTreeMap<NodeId, Peer>,
    /// The last result of [`ClusterClock::unique_unix_us`], by the state's clock.
    unique_us: i64,
    /// The node is held, so the time is that of the last command.
    is_stopped: bool,
}

/// The last message of another node.
struct Peer {
    /// By the monotonic clock of the other node.
    sent_us: u64,
    /// By the monotonic clock of this node.
    arrived_us: i64,
    /// Its wall clock. `None` if the round trip is unknown.
    wall: Option<Reading>,
}

fn signed(us: u64) -> i64 {
    us.min(TIME_US_MAX).cast_signed()
}

fn unsigned(us: i64) -> u64 {
    us.max(0).cast_unsigned()
}

fn duration_us(duration: Duration) -> i64 {
    signed(u64::try_from(duration.as_micros()).unwrap_or(u64::MAX))
}

fn ms_to_us(ms: u64) -> i64 {
    signed(ms.saturating_mul(1_000))
}

fn offset_us(offset: TimeOffset) -> i64 {
    offset.0.signum() * ms_to_us(offset.0.unsigned_abs())
}

impl ClusterClock {
    /// `lease` is the time within which a majority answers a leader.
    pub(crate) fn new(clock: Arc<dyn Clock>, lease: Duration) -> Self {
        Self { clock, age_us_max: 2 * duration_us(lease), known: Mutex::default() }
    }

    /// Stops the clock of a node that has not started it, or allows it to be started.
    pub(crate) fn set_stopped(&self, is_stopped: bool) {
        self.known.lock().is_stopped = is_stopped;
    }

    fn monotonic_us(&self) -> i64 {
        duration_us(self.clock.monotonic())
    }

    /// Reads the wall clock between two readings of the monotonic clock, because the thread may be interrupted.
    fn own_wall(&self) -> Reading {
        let before_us = self.monotonic_us();
        let wall_us = duration_us(self.clock.wall());
        Reading { min: wall_us - self.monotonic_us(), max: wall_us - before_us }
    }

    /// The clocks for a message to `peer`.
    pub(crate) fn clocks_for(&self, peer: NodeId) -> pb::Clocks {
        let known = self.known.lock();
        let now_us = self.monotonic_us();
        let last = known.peers.get(&peer);
        let last = last.filter(|last| now_us - last.arrived_us <= self.age_us_max);
        pb::Clocks {
            wall_us: unsigned(duration_us(self.clock.wall())),
            monotonic_us: unsigned(now_us),
            state_clock_us: known.lead_us.map(|lead_us| unsigned(now_us + lead_us)),
            echo_us: last.map(|last| last.sent_us),
            echo_age_us: last.map_or(0, |last| unsigned(now_us - last.arrived_us)),
        }
    }

    /// Notes the clocks in a message from `peer`. `is_leader`: this node has voted for it, or follows it.
    pub(crate) fn note(&self, peer: NodeId, clocks: &pb::Clocks, is_leader: bool) {
        let mut known = self.known.lock();
        let now_us = self.monotonic_us();
        // An echo from the future is that of an earlier process of this node.
        let echo_us = clocks.echo_us.map(signed).filter(|echo_us| *echo_us <= now_us);
        let round_trip_us = echo_us.map(|echo_us| (now_us - echo_us - signed(clocks.echo_age_us)).max(0));
        let reading = |time_us: u64| {
            let min = signed(time_us) - now_us;
            Some(Reading { min, max: min + round_trip_us? })
        };
        let wall = reading(clocks.wall_us);
        known.peers.insert(peer, Peer { sent_us: clocks.monotonic_us, arrived_us: now_us, wall });

        let Some(state_clock) = clocks.state_clock_us.and_then(reading) else { return };
        known.lead_us = Some(match known.lead_us {
            Some(lead_us) if is_leader => lead_us.clamp(state_clock.min, state_clock.max),
            Some(lead_us) => lead_us,
            // Usually the two clocks are equal, and the wall clock is read without the delay of a message.
            None => Some(self.own_wall().min).filter(|own| state_clock.distance(*own) == 0).unwrap_or(state_clock.min),
        });
    }

    /// The wall clocks of `voters`; `None` if too few of them are known.
    pub(super) fn majority(&self, own_id: NodeId, voters: &[NodeId]) -> Option<Majority> {
        let own = self.own_wall();
        let known = self.known.lock();
        let now_us = self.monotonic_us();
        let mut readings = Vec::with_capacity(voters.len());
        for voter in voters {
            match known.peers.get(voter) {
                _ if *voter == own_id => readings.push(own),
                Some(peer) if now_us - peer.arrived_us <= self.age_us_max => readings.extend(peer.wall),
                Some(_) | None => {}
            }
        }
        if readings.len() <= voters.len() / 2 {
            return None;
        }
        Majority::of(own, &readings, voters.len())
    }

    /// Returns true if this node can continue the state's clock.
    pub(super) fn is_running(&self) -> bool {
        self.known.lock().lead_us.is_some()
    }

    /// Starts the state's clock when no running node knows it. `state` must contain all committed entries.
    pub(super) fn start(&self, state: &State, majority: Majority) {
        let stopped_us = ms_to_us(state.clock_ms()) - self.monotonic_us();
        let mut passed_us = majority.reached() - offset_us(state.time_offset()) - stopped_us;
        // Clocks that were behind may have been corrected while the nodes were stopped. That is a step, and no time that has
        // passed. If they were not, deadlines are late once, which is safe.
        let set_back_us = ms_to_us(state.set_back_ms());
        if set_back_us <= passed_us + TOLERANCE_US {
            passed_us -= set_back_us;
        }
        self.known.lock().lead_us.get_or_insert(stopped_us + passed_us.max(0));
    }

    /// The time of a proposal that is made now, in milliseconds. `state_ms` is the state's clock, and the result until this
    /// node can continue it.
    pub(crate) fn stamp_ms(&self, state_ms: u64) -> u64 {
        if millstream_streams::mutant!(LeaderFollowsWall) {
            return self.clock.wall_ms();
        }
        let mut known = self.known.lock();
        let Some(lead_us) = &mut known.lead_us else { return state_ms };
        let now_us = self.monotonic_us();
        // The previous leader may have been slightly ahead. The clock must not stand still until this node has caught up.
        *lead_us = (*lead_us).max(ms_to_us(state_ms) - now_us);
        unsigned(now_us + *lead_us) / 1_000
    }

    /// The state's clock, continued to the present. Until this node has learned it, its wall clock gives an estimate.
    pub(crate) fn now_us(&self, state: &State) -> u64 {
        let known = self.known.lock();
        let now_us = match known.lead_us {
            _ if known.is_stopped => 0,
            Some(lead_us) => self.monotonic_us() + lead_us,
            None => duration_us(self.clock.wall()) - offset_us(state.time_offset()),
        };
        unsigned(now_us.max(ms_to_us(state.clock_ms())))
    }

    /// The cluster's time in microseconds since the Unix epoch.
    pub(crate) fn unix_us(&self, state: &State) -> u64 {
        unsigned(signed(self.now_us(state)) + offset_us(state.time_offset()))
    }

    /// The Unix time in microseconds within the millisecond `stamp_ms` of the state's clock, but after the previous result.
    pub(crate) fn unique_unix_us(&self, stamp_ms: u64, offset: TimeOffset) -> u64 {
        let mut known = self.known.lock();
        let first_us = ms_to_us(stamp_ms);
        let now_us = known.lead_us.map_or(first_us, |lead_us| self.monotonic_us() + lead_us);
        known.unique_us = now_us.clamp(first_us, first_us + 999).max(known.unique_us + 1);
        unsigned(known.unique_us + offset_us(offset))
    }

    /// The cluster's Unix time minus the monotonic clock, as in a [`Reading`]. `None` until this node has learned it.
    fn cluster_time(&self, offset: TimeOffset) -> Option<i64> {
        Some(self.known.lock().lead_us? + offset_us(offset))
    }

    /// The microseconds by which this node's wall clock is ahead of the cluster's time; `None` while that time is unknown.
    pub(super) fn wall_ahead_us(&self, offset: TimeOffset) -> Option<i64> {
        Some(-self.own_wall().distance(self.cluster_time(offset)?))
    }

    /// The microseconds by which the cluster's time is ahead of the clocks of a majority.
    pub(super) fn cluster_ahead_us(&self, offset: TimeOffset, majority: Majority) -> Option<i64> {
        Some(majority.bounds.distance(self.cluster_time(offset)?))
    }

    /// The offset with which the cluster's time follows the majority; `None` if `offset` is near enough.
    pub(super) fn corrected(&self, offset: TimeOffset, majority: Majority) -> Option<TimeOffset> {
        let time = self.cluster_time(offset)?;
        let step_us = majority.correction(time)? - time;
        Some(TimeOffset(offset.0.saturating_add((step_us + 500).div_euclid(1_000))))
    }
}

#[cfg(test)]
mod tests;
