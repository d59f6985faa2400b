//! The two scales of time in the state.
//!
//! The *state's clock* measures durations. It never goes back, and it does not jump when wall clocks are set. Expiries, leases,
//! backoffs, idle times and timers are stored by this clock. *Unix time* is the state's clock plus the [`TimeOffset`]. Ids and
//! tickets contain Unix time, and so does every date in a command or a reply.
//!
//! A step of the cluster's time changes only the offset. So everything that is stored by the state's clock keeps the time that it
//! has left.

/// Unix time minus the state's clock, in milliseconds. It is 0 until the cluster follows a step of its wall clocks.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct TimeOffset(pub i64);

impl TimeOffset {
    /// Converts a time of the state's clock to milliseconds since the Unix epoch. The result saturates.
    #[inline]
    pub fn to_unix(self, clock_ms: u64) -> u64 {
        clock_ms.saturating_add_signed(self.0)
    }

    /// Converts milliseconds since the Unix epoch to a time of the state's clock. The result saturates.
    #[inline]
    pub fn to_clock(self, unix_ms: u64) -> u64 {
        unix_ms.saturating_sub_signed(self.0)
    }
}
