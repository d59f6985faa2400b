//! The flow control of a call of Consume: the deliveries that the client has not settled.

use std::collections::BTreeMap;
use std::time::Duration;

use millstream_streams::EntryId;
use tokio::time::Instant;

/// The shortest time between two searches for expired leases. Each search examines all deliveries.
const EXPIRY_INTERVAL: Duration = Duration::from_millis(20);

#[derive(Debug)]
pub(super) struct Window {
    entries_max: u32,
    /// What `entries_max` was at the start.
    initial_entries_max: u32,
    /// See [`Window::allow_growth`].
    may_grow: bool,
    bytes_max: u64,
    /// By token.
    unsettled: BTreeMap<u64, Unsettled>,
    bytes: u64,
    /// No lease ends before this time, apart from [`EXPIRY_INTERVAL`].
    next_expiry: Option<Instant>,
    /// See [`Window::close_until_settled`].
    suspect: Option<u64>,
    /// A [deadline](Unsettled::deadline) for all deliveries.
    deadline: Option<Instant>,
    /// See [`Window::expect_message_by`].
    message_due: Option<Instant>,
    /// See [`Window::take_lost`].
    lost: Vec<EntryId>,
}

/// A delivery that the client has not settled.
#[derive(Debug, Clone, Copy)]
pub(super) struct Unsettled {
    pub(super) id: EntryId,
    /// A state that has applied this index contains the delivery.
    pub(super) log_index: u64,
    pub(super) bytes: u64,
    pub(super) lease: Duration,
    /// When the lease started, or was last extended.
    pub(super) renewed: Instant,
    /// The server extends the lease while it ends before this time.
    pub(super) deadline: Instant,
}

impl Unsettled {
    fn lease_end(&self) -> Instant {
        self.renewed + self.lease
    }
}

impl Window {
    pub(super) fn new(entries_max: u32, bytes_max: u64) -> Self {
        Self {
            entries_max,
            initial_entries_max: entries_max,
            may_grow: true,
            bytes_max,
            unsettled: BTreeMap::new(),
            bytes: 0,
            next_expiry: None,
            suspect: None,
            deadline: None,
            message_due: None,
            lost: Vec::new(),
        }
    }

    /// A client may ignore an entry to get it again later. It would otherwise lose a part of its window each time.
    pub(super) fn forget_expired(&mut self, now: Instant) {
        if self.next_expiry.is_some_and(|expiry| expiry <= now) {
            self.retain(|delivery| now < delivery.lease_end());
            let first_end = self.unsettled.values().map(Unsettled::lease_end).min();
            self.next_expiry = first_end.map(|end| end.max(now + EXPIRY_INTERVAL));
        }
    }

    /// The entries and the bytes that may be delivered. Returns `None` if the window is full.
    pub(super) fn free(&mut self, now: Instant) -> Option<(u32, u64)> {
        self.forget_expired(now);
        if self.suspect.is_some_and(|token| self.unsettled.contains_key(&token))
            || self.message_due.is_some_and(|due| due <= now)
        {
            return None;
        }
        let entries_max = if self.may_grow { self.entries_max } else { self.entries_max.min(self.initial_entries_max) };
        let entries = entries_max.saturating_sub(self.unsettled.len() as u32);
        let bytes = self.bytes_max.saturating_sub(self.bytes);
        (0 < entries && 0 < bytes).then_some((entries, bytes))
    }

    /// Libraries enlarge the window of fast handlers. If a group allows only one delivery, a crash would then make dead letters of
    /// hundreds of entries that no handler has seen.
    pub(super) fn allow_growth(&mut self, may_grow: bool) {
        self.may_grow = may_grow;
    }

    pub(super) fn len(&self) -> usize {
        self.unsettled.len()
    }

    /// The size of the fields of the deliveries.
    pub(super) fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Sets the most deliveries. Returns true if that is fewer than before.
    pub(super) fn resize(&mut self, entries_max: u32) -> bool {
        entries_max < std::mem::replace(&mut self.entries_max, entries_max)
    }

    /// Removes the deliveries that the consumer no longer has, although the client has not settled them.
    pub(super) fn remove_lost(&mut self, is_lost: impl Fn(&Unsettled) -> bool) {
        for (_, delivery) in self.unsettled.extract_if(.., |_, delivery| is_lost(delivery)) {
            self.bytes -= delivery.bytes;
            self.lost.push(delivery.id);
        }
    }

    /// The same for one delivery.
    pub(super) fn lose(&mut self, token: u64) {
        self.lost.extend(self.unsettled.get(&token).map(|delivery| delivery.id));
        self.remove(token);
    }

    /// Notes lost deliveries that the window may not have.
    pub(super) fn note_lost(&mut self, ids: impl Iterator<Item = EntryId>) {
        self.lost.extend(ids);
    }

    /// The ids of the deliveries that were lost since the last call.
    pub(super) fn take_lost(&mut self) -> Vec<EntryId> {
        std::mem::take(&mut self.lost)
    }

    fn retain(&mut self, keep: impl Fn(&Unsettled) -> bool) {
        self.unsettled.retain(|_, delivery| keep(delivery));
        self.bytes = self.unsettled.values().map(|delivery| delivery.bytes).sum();
    }

    /// Returns the tokens and ids of the deliveries whose leases the server must extend now. `lease` is
    /// the current one of the group. Two thirds of it remain for a slow commit or an election.
    pub(super) fn due_extensions(&mut self, lease: Duration, now: Instant) -> Vec<(u64, EntryId)> {
        let mut due = Vec::new();
        for (token, delivery) in &mut self.unsettled {
            delivery.lease = lease;
            let deadline = self.deadline.map_or(delivery.deadline, |of_all| of_all.max(delivery.deadline));
            if delivery.renewed + lease / 3 <= now && delivery.lease_end() < deadline {
                due.push((*token, delivery.id));
            }
        }
        due
    }

    /// See [`Unsettled::deadline`].
    pub(super) fn deadline_of(&self, token: u64) -> Option<Instant> {
        self.unsettled.get(&token).map(|delivery| delivery.deadline)
    }

    /// Returns false if the delivery has ended.
    pub(super) fn set_deadline(&mut self, token: u64, deadline: Instant) -> bool {
        self.unsettled.get_mut(&token).map(|delivery| delivery.deadline = deadline).is_some()
    }

    /// Lets the server extend every lease that ends before `deadline`.
    pub(super) fn extend_all_until(&mut self, deadline: Instant) {
        self.deadline = self.deadline.max(Some(deadline));
    }

    pub(super) fn insert(&mut self, token: u64, delivery: Unsettled) {
        let lease_end = delivery.lease_end();
        let replaced = self.unsettled.insert(token, delivery);
        self.bytes = self.bytes + delivery.bytes - replaced.map_or(0, |delivery| delivery.bytes);
        self.next_expiry = Some(self.next_expiry.map_or(lease_end, |expiry| expiry.min(lease_end)));
    }

    /// Allows no deliveries while the one with this token is unsettled. Its entry may crash the client, and with it the entries
    /// that the client has fetched ahead.
    pub(super) fn close_until_settled(&mut self, token: u64) {
        self.suspect = Some(token);
    }

    /// Allows no deliveries from this time on until the client sends a message. A client whose machine has lost its power would
    /// otherwise get entries again after each lease, until its connection times out.
    pub(super) fn expect_message_by(&mut self, due: Instant) {
        self.message_due.get_or_insert(due);
    }

    pub(super) fn note_message(&mut self) {
        self.message_due = None;
    }

    pub(super) fn extend_lease(&mut self, token: u64, now: Instant) {
        if let Some(delivery) = self.unsettled.get_mut(&token) {
            delivery.renewed = now;
        }
    }

    pub(super) fn remove(&mut self, token: u64) {
        self.bytes -= self.unsettled.remove(&token).map_or(0, |delivery| delivery.bytes);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn delivery(bytes: u64, lease: Duration, renewed: Instant) -> Unsettled {
        Unsettled { id: EntryId::new(1, 0), log_index: 1, bytes, lease, renewed, deadline: renewed + 2 * lease }
    }

    #[test]
    fn a_lease_is_extended_until_it_covers_the_deadline() {
        let (start, lease) = (Instant::now(), Duration::from_secs(9));
        let mut window = Window::new(1, 100);
        window.insert(1, delivery(10, lease, start));
        let extended = (0..30).filter(|s| {
            let now = start + Duration::from_secs(*s);
            // The first extension fails.
            let is_due = !window.due_extensions(lease, now).is_empty();
            if is_due && 3 < *s {
                window.extend_lease(1, now);
            }
            is_due
        });
        assert_eq!(extended.collect::<Vec<_>>(), [3, 4, 7, 10]);
    }

    #[test]
    fn a_silent_client_gets_nothing_after_its_leases() {
        let (start, lease) = (Instant::now(), Duration::from_secs(10));
        let mut window = Window::new(1, 100);
        window.insert(1, delivery(10, lease, start));
        window.expect_message_by(start + lease / 2);
        assert_eq!(window.free(start + lease), None);
        window.note_message();
        assert_eq!(window.free(start + lease), Some((1, 100)));
    }

    #[test]
    fn settlements_and_expired_leases_free_the_window() {
        let (start, lease) = (Instant::now(), Duration::from_secs(10));
        let mut window = Window::new(3, 100);
        window.insert(1, delivery(10, lease, start));
        window.insert(2, delivery(90, lease, start));
        assert_eq!(window.free(start), None, "the bytes are used up");
        window.remove(2);
        window.remove(2);
        assert_eq!(window.free(start), Some((2, 90)));
        window.insert(3, delivery(5, lease, start));
        window.insert(4, delivery(5, lease, start));
        assert_eq!(window.free(start), None, "the entries are used up");

        window.extend_lease(3, start + lease / 2);
        assert_eq!(window.next_expiry, Some(start + lease));
        assert_eq!(window.free(start + lease), Some((2, 95)));
        assert_eq!(window.next_expiry, Some(start + lease / 2 + lease));
        assert_eq!(window.free(start + 2 * lease), Some((3, 100)));
    }
}
