//! The current time of the cluster, for queries and proposals.

use millstream_streams::State;

use crate::handle::Time;

impl Time<'_> {
    /// The state's clock, continued to the present, in milliseconds: for idle times in queries. It does not decide
    /// whether a deadline has passed, because it differs between nodes.
    pub fn now_ms(self) -> u64 {
        self.replica.with_state(|state| self.now_ms_of(state))
    }

    /// Like [`Self::now_ms`], for a caller that holds the state's lock.
    pub fn now_ms_of(self, state: &State) -> u64 {
        self.replica.inner.shared.clock.now_us(state) / 1_000
    }

    /// The cluster's time, in microseconds since the Unix epoch.
    pub fn unix_us(self) -> u64 {
        self.replica.with_state(|state| self.replica.inner.shared.clock.unix_us(state))
    }

    /// The time of the state's clock that a proposal made now would get, in milliseconds.
    pub fn stamp_ms(self) -> u64 {
        self.replica.inner.shared.clock.stamp_ms(self.replica.with_state(State::clock_ms))
    }
}
