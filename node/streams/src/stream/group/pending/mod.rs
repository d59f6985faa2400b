//! The pending entries of a group: by id, and in the order in which a group read with CLAIM examines them.
//!
//! Only the list by id is stored. Each pending entry contains the number of its last change, so that the exact order
//! can be rebuilt from the rows.

mod pages;

use minicbor::{Decode, Encode};

use crate::encoding::codec::DecodeError;
use crate::encoding::freeze::Piece;
use crate::types::cow_map::CowMap;
use crate::types::entry_id::EntryId;
use crate::types::id_ranges::IdRanges;
use pages::Pages;
pub(crate) use pages::PendingKey;

/// An entry that was delivered and not yet acknowledged. The entry itself may have been deleted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Pending {
    #[n(0)]
    pub(crate) id: EntryId,
    /// The number, in its group, of the consumer that it was delivered to. `None`: it was released.
    #[n(1)]
    pub(crate) consumer: Option<u64>,
    /// When it was last delivered, in milliseconds of the state's clock; 0 if it was released.
    #[n(2)]
    pub(crate) delivered_ms: u64,
    #[n(3)]
    pub(crate) delivery_count: u64,
    /// The number of its last change in its group. Every change gets a greater number than those before.
    #[n(4)]
    pub(crate) put_number: u64,
}

impl Pending {
    /// The state of an entry before its first delivery.
    pub(crate) fn undelivered(id: EntryId) -> Pending {
        Pending { id, consumer: None, delivered_ms: 0, delivery_count: 0, put_number: 0 }
    }

    /// Milliseconds since the last delivery; since the Unix epoch if it was released.
    pub(crate) fn idle_ms(&self, now_ms: u64) -> u64 {
        now_ms.saturating_sub(self.delivered_ms)
    }

    /// Whether it was released, or the last delivery was at least this many milliseconds ago.
    pub(crate) fn is_claimable(&self, min_idle_ms: u64, now_ms: u64) -> bool {
        self.consumer.is_none() || self.idle_ms(now_ms) >= min_idle_ms || crate::mutant!(ClaimIgnoresIdle)
    }

    fn rank(&self) -> Rank {
        Rank::new(self.consumer.map(|_| self.delivered_ms), self.put_number)
    }
}

/// The position in the order of pending entries: first the released ones, in the order of their release; then the
/// others by the time of their last delivery, and with equal times by their last change.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    /// 0: released; otherwise the time of the last delivery plus one. Not an `Option`, since there can be millions of
    /// these.
    delivered: u64,
    put_number: u64,
}

impl Rank {
    /// `delivered_ms` is `None` for a released entry.
    fn new(delivered_ms: Option<u64>, put_number: u64) -> Rank {
        Rank { delivered: delivered_ms.map_or(0, |ms| ms.saturating_add(1)), put_number }
    }
}

#[derive(Debug, Clone, Default)]
pub(crate) struct PendingList {
    pages: Pages,
    /// Contains all pending entries.
    order: CowMap<Rank, EntryId>,
    /// Number of released entries.
    released: u64,
    /// Greater than every [`Pending::put_number`] that the group has had.
    next_token: u64,
}

impl PendingList {
    pub(super) fn new(next_token: u64) -> PendingList {
        PendingList { next_token, ..PendingList::default() }
    }

    /// The token of the next delivery. It is the number of the change that makes the entry pending.
    pub(crate) fn next_token(&self) -> u64 {
        self.next_token
    }

    /// The number of entries that consumers have.
    pub(crate) fn in_flight(&self) -> u64 {
        self.len() - self.released
    }

    pub(crate) fn len(&self) -> u64 {
        self.order.len() as u64
    }

    pub(crate) fn released(&self) -> u64 {
        self.released
    }

    pub(crate) fn get(&self, id: EntryId) -> Option<&Pending> {
        self.pages.get(id)
    }

    /// Returns the previous pending entry with this id.
    #[inline(always)]
    pub(super) fn put(&mut self, pending: Pending) -> Option<Pending> {
        self.next_token = self.next_token.max(pending.put_number.saturating_add(1));
        let old = self.pages.put(pending);
        if let Some(old) = &old {
            self.leave_order(old);
        }
        let is_free = self.enter_order(&pending);
        debug_assert!(is_free, "{} has the same position as another pending entry", pending.id);
        old
    }

    pub(super) fn remove(&mut self, id: EntryId) -> Option<Pending> {
        let pending = self.pages.remove(id)?;
        self.leave_order(&pending);
        Some(pending)
    }

    /// In ascending order of ids, starting at `start`.
    pub(crate) fn iter_from(&self, start: EntryId) -> impl Iterator<Item = &Pending> {
        self.pages.iter_from(start)
    }

    /// The ids of the pending entries in these ranges.
    pub(crate) fn ids_in(&self, ranges: &IdRanges) -> Vec<EntryId> {
        let of_range = |(after, last)| {
            let ids = self.iter_from(after).map(|pending| pending.id);
            ids.filter(move |id| after < *id).take_while(move |id| *id <= last)
        };
        ranges.iter().flat_map(of_range).collect()
    }

    /// The pending entry with the greatest id.
    pub(crate) fn last(&self) -> Option<&Pending> {
        self.pages.last()
    }

    /// The released ones in the order of their release, then the others by the time of their last delivery.
    pub(crate) fn in_order(&self) -> impl Iterator<Item = &Pending> {
        self.in_order_from(None)
    }

    /// As [`PendingList::in_order`], but without released entries and without those delivered before `from_ms`. `None`:
    /// all.
    pub(crate) fn in_order_from(&self, from_ms: Option<u64>) -> impl Iterator<Item = &Pending> {
        let from = Rank::new(from_ms, 0);
        self.order.range(from..).filter_map(|(_, id)| self.pages.get(*id))
    }

    /// The entry whose last delivery is the earliest, among those that consumers have.
    pub(super) fn first_in_flight(&self) -> Option<&Pending> {
        self.in_order_from(Some(0)).next()
    }

    /// False if another entry has the same position.
    fn enter_order(&mut self, pending: &Pending) -> bool {
        self.released += u64::from(pending.consumer.is_none());
        self.order.insert(pending.rank(), pending.id).is_none()
    }

    fn leave_order(&mut self, pending: &Pending) {
        self.released -= u64::from(pending.consumer.is_none());
        let removed = self.order.remove(&pending.rank());
        debug_assert_eq!(removed, Some(pending.id), "a pending entry is missing in the order of deliveries");
        debug_assert!(self.released <= self.len(), "more entries are released than pending");
    }
}

/// Rows: one per page of the list by id.
impl PendingList {
    /// Takes the pages that changed since the last freeze. `group` is the group's incarnation.
    pub(super) fn freeze(&mut self, group: u64, frozen: &mut Piece) {
        self.pages.freeze(group, frozen);
    }

    pub(super) fn all_rows(&self, group: u64, frozen: &mut Piece) {
        self.pages.all_rows(group, frozen);
    }

    /// The approximate size of the rows that the next freeze takes.
    pub(super) fn dirty_bytes(&self) -> u64 {
        self.pages.dirty_bytes()
    }

    /// Adds a page from its row and returns its entries. Pages must be added in order.
    pub(super) fn restore_page(&mut self, from: EntryId, row: &[u8]) -> Result<Vec<Pending>, DecodeError> {
        let page = self.pages.restore_page(from, row)?.to_vec();
        for pending in &page {
            let is_whole = pending.consumer.is_some() || pending.delivered_ms == 0;
            if !self.enter_order(pending) || !is_whole {
                return Err(DecodeError::malformed(format!("pending entry {} contradicts the others", pending.id)));
            }
            if self.next_token <= pending.put_number {
                return Err(DecodeError::malformed(format!(
                    "{} is pending with a number that was never given",
                    pending.id
                )));
            }
        }
        Ok(page)
    }
}
