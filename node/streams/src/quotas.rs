//! The quotas by their prefixes, each with the sum of what its keys use.
//!
//! Every change of a key updates that sum, so a write costs the same for any number of keys. A new quota counts the existing keys in
//! steps, and ignores the changes of those that it has not reached yet. The sums are not stored: a restart counts the same keys again.

use std::sync::Arc;

use minicbor::{Decode, Encode};

use crate::encoding::freeze::Piece;
use crate::encoding::row::row_kind;
use crate::limits::{DATABASES, QUOTA_PREFIX_BYTES_MAX};
use crate::timers::{Timer, Timers};
use crate::types::blob::Blob;
use crate::types::cow_map::{CowMap, CowSet};
use crate::types::names::owning_database;
use crate::types::quota::{Quota, QuotaInfo, QuotaUsage};

row_kind! {
    38 "Quota" QuotaKey { prefix: Blob } => QuotaRow, ["quota", "uncounted", "initial_usage"]
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub(crate) struct QuotaRow {
    #[n(0)]
    pub(crate) quota: Quota,
    /// The keys from here on are not counted yet. `None`: all are counted.
    #[n(1)]
    uncounted: Option<Position>,
    /// The usage when the limits were set, or when the counting ended.
    #[n(2)]
    pub(crate) initial_usage: QuotaUsage,
}

/// The place of a key in the order in which a new quota counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub(crate) enum Position {
    /// An incarnation.
    #[n(0)]
    Stream(#[n(0)] u64),
    /// A database and a cursor.
    #[n(1)]
    Value(#[n(0)] u8, #[n(1)] u64),
}

impl Position {
    pub(crate) const FIRST: Position = Position::Stream(0);
}

#[derive(Debug, Clone)]
pub(crate) struct QuotaState {
    pub(crate) row: QuotaRow,
    pub(crate) usage: QuotaUsage,
    /// The part of the values of each database, because a flush does not visit them.
    of_values: [QuotaUsage; DATABASES as usize],
}

/// No prefix begins with another one, so a key has at most one quota.
#[derive(Debug, Clone, Default)]
pub(crate) struct Quotas {
    all: CowMap<Blob, Arc<QuotaState>>,
    /// The quotas that have uncounted keys.
    counting: CowSet<Blob>,
    /// Changed or deleted since the last freeze.
    dirty: CowSet<Blob>,
    timer_ms: Option<u64>,
}

/// The part of a name that a prefix must match. It omits the brace of a hash tag, so `shop:` also covers `{shop:orders}:dead`.
pub(crate) fn matched_part(name: &[u8]) -> &[u8] {
    let name = name.strip_prefix(b"{").unwrap_or(name);
    &name[..name.len().min(QUOTA_PREFIX_BYTES_MAX)]
}

impl Quotas {
    #[inline]
    pub(crate) fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

    pub(crate) fn len(&self) -> u64 {
        self.all.len() as u64
    }

    pub(crate) fn get(&self, prefix: &Blob) -> Option<&QuotaState> {
        self.all.get(prefix).map(|state| &**state)
    }

    /// The quota of the keys with this name, with its prefix.
    pub(crate) fn find(&self, name: &[u8]) -> Option<(&Blob, &QuotaState)> {
        let name = matched_part(name);
        let (prefix, state) = self.all.floor(&name.into())?;
        name.starts_with(prefix).then_some((prefix, state))
    }

    /// An existing prefix that would share keys with a new one.
    pub(crate) fn overlapping(&self, prefix: &Blob) -> Option<&Blob> {
        let next = self.all.range(prefix.clone()..).next().map(|(next, _)| next);
        self.find(prefix).map(|(shorter, _)| shorter).or(next.filter(|next| next.starts_with(prefix)))
    }

    /// In byte order.
    pub(crate) fn list(&self) -> impl Iterator<Item = QuotaInfo> {
        self.all.iter().map(|(prefix, state)| QuotaInfo {
            prefix: prefix.clone(),
            quota: state.row.quota,
            usage: state.usage,
            is_counting: state.row.uncounted.is_some(),
        })
    }

    /// Creates a quota that has counted nothing, changes its limits, or deletes it.
    pub(crate) fn set(&mut self, prefix: &Blob, quota: Option<Quota>) {
        self.dirty.insert(prefix.clone());
        match (quota, self.all.get_mut(prefix)) {
            (Some(quota), Some(state)) => Arc::make_mut(state).row.quota = quota,
            (Some(quota), None) => self.insert(
                prefix.clone(),
                QuotaRow { quota, uncounted: Some(Position::FIRST), initial_usage: Default::default() },
            ),
            (None, _) => {
                self.all.remove(prefix);
                self.counting.remove(prefix);
            }
        }
        self.record_initial_usage(prefix);
    }

    /// Must follow a change of the row.
    pub(crate) fn record_initial_usage(&mut self, prefix: &Blob) {
        if let Some(state) = self.all.get_mut(prefix).map(Arc::make_mut) {
            state.row.initial_usage = state.usage;
        }
    }

    /// Adds a quota without any usage.
    pub(crate) fn insert(&mut self, prefix: Blob, row: QuotaRow) {
        if row.uncounted.is_some() {
            self.counting.insert(prefix.clone());
        }
        self.all.insert(prefix, Arc::new(QuotaState { row, usage: Default::default(), of_values: Default::default() }));
    }

    /// Replaces what a key adds to its quota, unless it has none or is not counted yet.
    pub(crate) fn count(&mut self, name: &[u8], position: Position, before: QuotaUsage, after: QuotaUsage) {
        let name = matched_part(name);
        let Some((prefix, state)) = self.all.floor_mut(&name.into()) else { return };
        if !name.starts_with(prefix) || state.row.uncounted.is_some_and(|first| first <= position) {
            return;
        }
        let state = Arc::make_mut(state);
        if let Position::Value(db, _) = position {
            let Some(owner) = owning_database(db) else { return };
            let of_values = &mut state.of_values[usize::from(owner)];
            *of_values = *of_values + after - before;
        }
        state.usage = state.usage + after - before;
    }

    /// Must be called when the values of a database of clients are flushed.
    pub(crate) fn count_flush(&mut self, db: u8) {
        let used = self.all.iter().filter(|(_, state)| 0 < state.of_values[usize::from(db)].bytes);
        for prefix in used.map(|(prefix, _)| prefix.clone()).collect::<Vec<_>>() {
            if let Some(state) = self.all.get_mut(&prefix).map(Arc::make_mut) {
                state.usage = state.usage - std::mem::take(&mut state.of_values[usize::from(db)]);
            }
        }
    }

    /// A quota that has uncounted keys, and the position of the first one.
    pub(crate) fn next_to_count(&self) -> Option<(Blob, Position)> {
        let prefix = self.counting.first()?;
        Some((prefix.clone(), self.get(prefix)?.row.uncounted?))
    }

    /// Moves the position of the first uncounted key. The caller then [counts](Self::count) the keys that it has passed.
    pub(crate) fn advance(&mut self, prefix: &Blob, uncounted: Option<Position>) {
        if let Some(state) = self.all.get_mut(prefix) {
            Arc::make_mut(state).row.uncounted = uncounted;
            self.dirty.insert(prefix.clone());
        }
        if uncounted.is_none() {
            self.counting.remove(prefix);
        }
    }

    /// The timer is due while a quota has uncounted keys.
    pub(crate) fn update_timer(&mut self, timers: &mut Timers) {
        timers.set(|| Timer::Quotas, &mut self.timer_ms, self.counting.first().map(|_| 0));
    }

    /// Takes the changes since the last freeze.
    pub(crate) fn freeze(&mut self, frozen: &mut Piece) {
        for prefix in std::mem::take(&mut self.dirty).iter() {
            frozen.set(QuotaKey { prefix: prefix.clone() }, self.get(prefix).map(|state| state.row));
        }
    }

    pub(crate) fn all_rows(&self, frozen: &mut Piece) {
        for (prefix, state) in &self.all {
            frozen.put(QuotaKey { prefix: prefix.clone() }, state.row);
        }
    }
}
