//! Limits what a command returns and examines: its own limits, and those it shares with the other operations of its
//! batch.
//!
//! The arguments of a command do not determine its cost: with a count of one, it may have to skip 100,000 entries. So
//! the actual work is counted, in the same way on every replica.

use crate::limits::{RECORDED_BYTES_MAX, REPLY_ELEMENT_BYTES, TRIM_SCAN_MAX, WORK_MAX};
use crate::types::cluster_limits::{ClusterLimit, ClusterLimits};
use crate::types::datum::Size;
use crate::types::refusal::{Refusal, ValueError};

/// Bytes of a row in an answer besides its name: approximately its size in a response.
const ROW_BYTES: u64 = 64;

/// What a command can still return and examine.
///
/// Bytes are limited at two levels: for the command itself and for its batch. The first entry at each level is always
/// returned, or an entry that is larger than the limit could never be read. After the first entry that does not fit, no
/// other is returned, even if it would fit: entries must not be returned out of order.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Budget {
    own: Level,
    shared: Level,
    /// Number of entries that can still be returned; `None`: no limit.
    entries_left: Option<u64>,
    /// The work units that are left. Examining an object costs one.
    work_left: u64,
    /// The bytes that commands on values can still return. Such a command is refused instead of being cut.
    value_bytes_left: u64,
    /// What each element counts in those bytes.
    element_bytes: u64,
    /// Results of more encoded bytes are only measured. It differs between replicas, so no outcome may depend on it.
    kept_bytes_left: u64,
    /// The elements of values that were examined. They only end a pipeline: a command on values is never cut.
    elements: u64,
    /// The limit in bytes or work was reached.
    is_cut: bool,
}

/// What a command has used of its budget.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Used {
    pub(crate) work: u64,
    pub(crate) elements: u64,
    /// 0 if there is no limit.
    pub(crate) bytes: u64,
    /// An entry or a row did not fit.
    pub(crate) has_reached_bytes_max: bool,
}

#[derive(Debug, Clone, Copy)]
struct Level {
    /// `None`: no limit.
    bytes_left: Option<u64>,
    started: bool,
    full: bool,
}

impl Level {
    /// 0: no limit.
    fn new(bytes_max: u64) -> Level {
        Level { bytes_left: (bytes_max > 0).then_some(bytes_max), started: false, full: false }
    }

    fn has_room(&mut self, bytes: u64) -> bool {
        self.full |= self.started && self.bytes_left.is_some_and(|left| left < bytes);
        !self.full
    }

    fn spend(&mut self, bytes: u64) {
        self.bytes_left = self.bytes_left.map(|left| left.saturating_sub(bytes));
        self.started = true;
    }
}

impl Budget {
    /// For a command or a whole batch: at most `bytes_max` bytes (0: no limit) and [`WORK_MAX`] work units.
    pub(crate) fn shared(bytes_max: u64) -> Budget {
        Budget {
            own: Level::new(0),
            shared: Level::new(bytes_max),
            entries_left: None,
            work_left: WORK_MAX,
            value_bytes_left: u64::MAX,
            element_bytes: REPLY_ELEMENT_BYTES,
            kept_bytes_left: u64::MAX,
            elements: 0,
            is_cut: false,
        }
    }

    /// For a command that may return values: [`Budget::shared`] with the limit of a reply, in which each element counts
    /// `element_bytes`.
    #[inline]
    pub(crate) fn for_command(bytes_max: u64, limits: &ClusterLimits, element_bytes: u64) -> Budget {
        Budget { value_bytes_left: limits.get(ClusterLimit::Reply), element_bytes, ..Budget::shared(bytes_max) }
    }

    /// For a command whose reply no client of this node gets: results are built only as long as a session could record them.
    pub(crate) fn omit_large_results(&mut self) {
        self.kept_bytes_left = RECORDED_BYTES_MAX as u64;
    }

    /// For entries that are read outside the log: at most `bytes_max` bytes (0: no limit), and unlimited work.
    pub(crate) fn bytes(bytes_max: u64) -> Budget {
        Budget { work_left: u64::MAX, ..Budget::shared(bytes_max) }
    }

    /// For a command within this budget, with its own limits: at most `bytes_max` bytes and `entries_max` entries; 0:
    /// no limit.
    pub(crate) fn narrowed(&self, bytes_max: u64, entries_max: u32) -> Budget {
        let entries_left = (entries_max > 0).then_some(entries_max.into());
        Budget { own: Level::new(bytes_max), entries_left, is_cut: false, ..*self }
    }

    /// Subtracts what a command has used of [`Budget::narrowed`].
    pub(crate) fn settle(&mut self, spent: &Budget) {
        self.shared = spent.shared;
        self.work_left = spent.work_left;
        self.value_bytes_left = spent.value_bytes_left;
        self.kept_bytes_left = spent.kept_bytes_left;
        self.elements = spent.elements;
    }

    /// What was used since this budget was `full`.
    pub(crate) fn used_of(&self, full: &Budget) -> Used {
        let bytes = full.bytes_left().unwrap_or(0).saturating_sub(self.bytes_left().unwrap_or(0));
        let bytes = bytes + full.value_bytes_left.saturating_sub(self.value_bytes_left);
        Used {
            work: full.work_left.saturating_sub(self.work_left),
            elements: self.elements - full.elements,
            bytes,
            has_reached_bytes_max: self.shared.full,
        }
    }

    /// The bytes that a command or a whole batch can still return; `None`: no limit.
    pub(crate) fn bytes_left(&self) -> Option<u64> {
        self.shared.bytes_left
    }

    pub(crate) fn value_bytes_left(&self) -> u64 {
        self.value_bytes_left
    }

    pub(crate) fn element_bytes(&self) -> u64 {
        self.element_bytes
    }

    pub(crate) fn kept_bytes_left(&self) -> u64 {
        self.kept_bytes_left
    }

    pub(crate) fn spend_on_result(&mut self, size: Size) {
        self.spend_on_values(size.counted(self.element_bytes));
        self.count_elements(size.items);
        self.kept_bytes_left = self.kept_bytes_left.saturating_sub(size.encoded_bytes_min);
    }

    pub(crate) fn spend_on_values(&mut self, bytes: u64) {
        self.value_bytes_left = self.value_bytes_left.saturating_sub(bytes);
    }

    pub(crate) fn count_elements(&mut self, elements: u64) {
        self.elements = self.elements.saturating_add(elements);
    }

    /// Halves the bytes for values if a command was refused for the size of its reply. That reply may have been built up to the limit, and
    /// a transaction must not repeat this work for each of its commands.
    pub(crate) fn note_refusal(&mut self, refusal: &Refusal) {
        if *refusal == ValueError::ReplyTooLarge.into() {
            self.value_bytes_left /= 2;
        }
    }

    /// Counts one examined object and returns true, unless the limit is reached.
    pub(crate) fn examine(&mut self) -> bool {
        match self.work_left.checked_sub(1) {
            Some(left) => self.work_left = left,
            None => self.is_cut = true,
        }
        !self.is_cut
    }

    /// Counts an entry of this size and returns true, unless a limit is reached.
    pub(crate) fn admit(&mut self, bytes: u64) -> bool {
        if self.entries_left == Some(0) {
            return false;
        }
        self.is_cut |= !self.own.has_room(bytes) || !self.shared.has_room(bytes);
        if self.is_cut || !self.examine() {
            return false;
        }
        self.entries_left = self.entries_left.map(|left| left - 1);
        self.own.spend(bytes);
        self.shared.spend(bytes);
        true
    }

    /// Counts the bytes of a row with this name and returns true, unless the limit is reached. Work is counted
    /// separately: see [`Budget::examine`].
    pub(crate) fn admit_row(&mut self, name: &str) -> bool {
        let bytes = ROW_BYTES + name.len() as u64;
        self.is_cut |= !self.own.has_room(bytes) || !self.shared.has_room(bytes);
        if !self.is_cut {
            self.own.spend(bytes);
            self.shared.spend(bytes);
        }
        !self.is_cut
    }

    /// Whether nothing more can be returned, whatever its size.
    pub(crate) fn is_spent(&self) -> bool {
        self.work_left == 0 || self.shared.full || self.own.full || self.entries_left == Some(0)
    }

    /// Whether the limit in bytes or work was reached. The maximum number of entries does not count.
    pub(crate) fn is_cut(&self) -> bool {
        self.is_cut
    }

    /// Whether the bytes or the work units that a whole batch shares are used up.
    pub(crate) fn is_exhausted(&self) -> bool {
        self.shared.full || self.work_left == 0
    }

    /// Allows one more work unit, so that a batch which needs exactly [`WORK_MAX`] does not exhaust the budget.
    pub(crate) fn add_spare_work(&mut self) {
        self.work_left = self.work_left.saturating_add(1);
    }

    /// Calls the trim of XTRIM or of a retention with the number of entries that it may skip, and counts those that it has skipped.
    /// `per_unit` of them cost one work unit.
    pub(crate) fn skipping<R>(&mut self, per_unit: u64, trim: impl FnOnce(&mut u64) -> R) -> R {
        let given = self.available_work(TRIM_SCAN_MAX) * per_unit;
        let mut passes = given;
        let result = trim(&mut passes);
        self.spend_work((given - passes).div_ceil(per_unit));
        result
    }

    /// The available work units, at most `max`. Report those that were used with [`Budget::spend_work`].
    pub(crate) fn available_work(&self, max: u64) -> u64 {
        self.work_left.min(max)
    }

    /// Counts work units that were taken from [`Budget::available_work`].
    pub(crate) fn spend_work(&mut self, work: u64) {
        self.work_left = self.work_left.saturating_sub(work);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_entry_goes_whatever_its_size() {
        let mut budget = Budget::shared(0).narrowed(10, 0);
        assert!(budget.admit(50) && !budget.is_cut() && !budget.admit(1) && budget.is_cut());
    }

    #[test]
    fn nothing_is_served_out_of_turn() {
        let mut budget = Budget::shared(0).narrowed(10, 0);
        assert!(budget.admit(6) && !budget.admit(5) && !budget.admit(1) && budget.is_spent());
    }

    #[test]
    fn a_batch_is_bounded_as_a_whole() {
        let mut batch = Budget::shared(10);
        let mut first = batch.narrowed(0, 0);
        assert!(first.admit(8));
        batch.settle(&first);
        let mut second = batch.narrowed(100, 0);
        assert!(second.admit(2) && !second.admit(1));
        batch.settle(&second);
        let mut third = batch.narrowed(0, 0);
        assert!(third.is_spent() && !third.admit(0) && third.is_cut(), "nothing is the first any more");
    }

    #[test]
    fn entries_and_work_are_counted() {
        let mut batch = Budget::shared(0);
        let mut budget = batch.narrowed(0, 2);
        assert!(budget.admit(1) && budget.admit(1) && !budget.admit(0) && !budget.is_cut());
        batch.settle(&budget);
        assert_eq!(batch.available_work(u64::MAX), WORK_MAX - 2);
        batch.spend_work(WORK_MAX - 3);
        let mut budget = batch.narrowed(0, 0);
        assert!(budget.examine() && !budget.examine() && !budget.admit(1) && budget.is_cut());
    }
}
