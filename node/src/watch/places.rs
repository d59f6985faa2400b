//! Bounds how many reads wait at once, and numbers them.

/// Too many reads are waiting.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the limit of {limit} waiting calls is reached")]
pub struct Full {
    /// The number of places. A waiter takes one for each of its streams.
    pub limit: u64,
}

#[derive(Debug, Default)]
pub(super) struct Places {
    pub(super) taken: usize,
    last_ticket: u64,
}

impl Places {
    /// Takes `count` places for one waiter and returns its ticket. Tickets increase, so their order is that of arrival.
    pub(super) fn take(&mut self, count: usize, places_max: usize) -> Result<u64, Full> {
        if places_max.saturating_sub(self.taken) < count {
            return Err(Full { limit: places_max as u64 });
        }
        self.taken += count;
        self.last_ticket += 1;
        Ok(self.last_ticket)
    }
}
