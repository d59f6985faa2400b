//! Counts the places of waiters, and numbers the waiters.

#[derive(Debug, Default)]
pub(super) struct Places {
    /// A waiter takes one place for each of its keys.
    pub(super) taken: usize,
    last_ticket: u64,
}

impl Places {
    /// Takes `count` places for one waiter and returns its ticket. Tickets increase, so their order is that of arrival.
    pub(super) fn take(&mut self, count: usize) -> u64 {
        self.taken += count;
        self.last_ticket += 1;
        self.last_ticket
    }
}
