//! The quotas by their prefixes, each with the sum of what its keys use.
//!
//! Every change of a key updates that sum, so a write costs the same for any number of keys. A new quota counts the existing keys in
//! steps, and ignores the changes of those that it has not reached yet. The sums are not stored: a restart counts the same keys again.
//!
//! A team must be able to work off its backlog at a limit. So each [part](QuotaPart) of the usage has a *reserve*, which is measured from
//! the *base*: the size of that part at the end of the request that reached the limit.

use std::sync::Arc;

use minicbor::{Decode, Encode};

use crate::encoding::freeze::Piece;
use crate::encoding::row::row_kind;
use crate::limits::{DATABASES, QUOTA_PREFIX_BYTES_MAX};
use crate::timers::{Timer, Timers};
use crate::types::blob::Blob;
use crate::types::cow_map::{CowMap, CowSet};
use crate::types::names::owning_database;
use crate::types::quota::{Parts, Quota, QuotaInfo, QuotaLimit, QuotaPart, QuotaUsage, Usage};

/// A reserve is a fifth of the limit. It is bounded, because a worker may add more than it removes.
const RESERVE_DIVISOR: u64 = 5;
/// The least reserve for groups and for deliveries, in bytes. Even the smallest quota has room for a few workers.
const WORKER_RESERVE_BYTES_MIN: u64 = 64 << 10;

row_kind! {
    38 "Quota" QuotaKey { prefix: Blob } => QuotaRow, ["quota", "uncounted", "initial_usage", "bases"]
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub(crate) struct QuotaRow {
    #[n(0)]
    pub(crate) quota: Quota,
    /// The keys from here on are not counted yet. `None`: all are counted.
    #[n(1)]
    uncounted: Option<Position>,
    /// The usage when the limits were set, or when the counting ended. Only the rules of 0.7.0 use it.
    #[n(2)]
    pub(crate) initial_usage: QuotaUsage,
    /// `None` under the rules of 0.7.0.
    #[n(3)]
    bases: Option<Bases>,
}

/// The bases of the limits that were reached at the end of the last request.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Encode, Decode)]
struct Bases {
    #[n(0)]
    bytes: Option<Parts>,
    #[n(1)]
    memory: Option<Parts>,
    #[n(2)]
    keys: Option<Parts>,
}

impl Bases {
    fn of(self, limit: QuotaLimit) -> Option<Parts> {
        match limit {
            QuotaLimit::Bytes => self.bytes,
            QuotaLimit::Memory => self.memory,
            QuotaLimit::Keys => self.keys,
        }
    }

    /// A limit keeps its base for as long as it stays reached.
    fn updated(self, quota: Quota, usage: Usage) -> Bases {
        let base = |limit: QuotaLimit, max: Option<u64>| {
            let is_reached = max.is_some_and(|max| max <= usage.total.of(limit));
            is_reached.then(|| self.of(limit).unwrap_or_else(|| usage.parts(limit)))
        };
        Bases {
            bytes: base(QuotaLimit::Bytes, quota.max_bytes),
            memory: base(QuotaLimit::Memory, quota.max_memory_bytes),
            keys: base(QuotaLimit::Keys, quota.max_keys),
        }
    }
}

/// How far a part of the usage may grow beyond a limit.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Reserve {
    #[default]
    None = 0,
    Single = 1,
    /// For moves of jobs, which must continue when results have used up the single reserve.
    Double = 2,
}

impl QuotaRow {
    /// Returns true if a part of this usage may still grow, although the limit with the value `max` is reached.
    pub(crate) fn has_reserve(
        &self,
        usage: Usage,
        (limit, max): (QuotaLimit, u64),
        part: QuotaPart,
        reserve: Reserve,
    ) -> bool {
        let least = if part == QuotaPart::Data { 0 } else { WORKER_RESERVE_BYTES_MIN };
        let size = |total: u64| total.div_ceil(RESERVE_DIVISOR).max(least) * reserve as u64;
        match self.bases.and_then(|bases| bases.of(limit)) {
            _ if reserve == Reserve::None => false,
            // A quota is often set when the backlog is already much larger than its limit.
            Some(base) => usage.parts(limit).of(part) < base.of(part).saturating_add(size(base.sum().max(max))),
            // The current request has reached the limit.
            None => usage.total.of(limit) < max.saturating_add(size(max)),
        }
    }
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
    pub(crate) usage: Usage,
    /// The part of the values of each database, because a flush does not visit them.
    of_values: [QuotaUsage; DATABASES as usize],
}

impl QuotaState {
    /// The limits that are reached, with their values.
    pub(crate) fn reached(&self) -> impl Iterator<Item = (QuotaLimit, u64)> {
        self.row.quota.reached(self.usage.total)
    }

    /// The limits that are reached, and at which this part has used up its reserve.
    pub(crate) fn exhausted(&self, part: QuotaPart, reserve: Reserve) -> impl Iterator<Item = (QuotaLimit, u64)> {
        let applies = move |limit: QuotaLimit| limit != QuotaLimit::Keys || part == QuotaPart::Data;
        self.reached().filter(move |it| applies(it.0) && !self.row.has_reserve(self.usage, *it, part, reserve))
    }

    fn updated_bases(&self) -> Option<Bases> {
        self.row.bases.map(|bases| bases.updated(self.row.quota, self.usage))
    }
}

/// No prefix begins with another one, so a key has at most one quota.
#[derive(Debug, Clone, Default)]
pub(crate) struct Quotas {
    all: CowMap<Blob, Arc<QuotaState>>,
    /// The quotas that have uncounted keys.
    counting: CowSet<Blob>,
    /// Changed or deleted since the last freeze.
    dirty: CowSet<Blob>,
    /// The quotas whose usage has crossed a limit in the current request.
    crossed: CowSet<Blob>,
    timer_ms: Option<u64>,
    /// False under the rules of 0.7.0, which count only the entries and the schedule of a stream, and have no bases.
    pub(crate) counts_everything: bool,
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
            usage: state.usage.total,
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
                QuotaRow { quota, uncounted: Some(Position::FIRST), initial_usage: Default::default(), bases: None },
            ),
            (None, _) => {
                self.all.remove(prefix);
                self.counting.remove(prefix);
            }
        }
        self.record_initial_usage(prefix);
    }

    /// Measures the reserves from the present usage. It must follow a change of the row.
    pub(crate) fn record_initial_usage(&mut self, prefix: &Blob) {
        if let Some(state) = self.all.get_mut(prefix).map(Arc::make_mut) {
            state.row.initial_usage = state.usage.total;
            state.row.bases = self.counts_everything.then(|| Bases::default().updated(state.row.quota, state.usage));
        }
    }

    /// Measures the reserves of all quotas from their present usage.
    pub(crate) fn renew_reserves(&mut self) {
        for prefix in self.all.clone().keys() {
            self.dirty.insert(prefix.clone());
            self.record_initial_usage(prefix);
        }
    }

    /// Forgets which limits were crossed.
    pub(crate) fn keep_bases(&mut self) {
        self.crossed = CowSet::default();
    }

    /// Must be called at the end of each request. Within one, the usage may fall below a limit only for a moment, as in a RENAME.
    pub(crate) fn update_bases(&mut self) {
        while let Some(prefix) = self.crossed.pop_first() {
            if let Some(state) = self.all.get_mut(&prefix).map(Arc::make_mut) {
                state.row.bases = state.updated_bases();
                self.dirty.insert(prefix);
            }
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
    pub(crate) fn count(&mut self, name: &[u8], position: Position, before: Usage, after: Usage) {
        let name = matched_part(name);
        let Some((prefix, state)) = self.all.floor_mut(&name.into()) else { return };
        if !name.starts_with(prefix) || state.row.uncounted.is_some_and(|first| first <= position) {
            return;
        }
        let state = Arc::make_mut(state);
        if let Position::Value(db, _) = position {
            let Some(owner) = owning_database(db) else { return };
            let of_values = &mut state.of_values[usize::from(owner)];
            *of_values = *of_values + after.total - before.total;
        }
        state.usage = state.usage + after - before;
        if state.updated_bases() != state.row.bases {
            self.crossed.insert(prefix.clone());
        }
    }

    /// Must be called when the values of a database of clients are flushed.
    pub(crate) fn count_flush(&mut self, db: u8) {
        let used = self.all.iter().filter(|(_, state)| 0 < state.of_values[usize::from(db)].bytes);
        for prefix in used.map(|(prefix, _)| prefix.clone()).collect::<Vec<_>>() {
            if let Some(state) = self.all.get_mut(&prefix).map(Arc::make_mut) {
                state.usage = state.usage - std::mem::take(&mut state.of_values[usize::from(db)]).into();
            }
            if self.counts_everything {
                self.crossed.insert(prefix);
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
