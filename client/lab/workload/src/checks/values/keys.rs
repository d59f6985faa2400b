//! The calls on each key are linearizable.
//!
//! A key with an expiry may vanish at any point of the order, but never comes back. If the cluster can measure durations, it also vanishes
//! neither early nor late.
//!
//! The search goes through the responses in their order, and keeps all states that the key may have. It puts a call into the
//! order as late as possible: at its own response, or before a call that is answered earlier.
//!
//! Calls with unknown outcomes can explain one value in exponentially many ways. So the search first keeps only a few
//! of these ways, and more only if it then finds no order. Only the complete search rejects a history.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use crate::checks::Evidence;
use crate::history::values::{Key, KeyAction, KeyKind, Moment, ValueAction, ValueCall, ValueOutcome};

/// Allows for the rounding of times to milliseconds.
const ROUNDING_MS: u64 = 2;

/// The widths of the incomplete searches.
const WIDTHS: [usize; 4] = [1, 4, 32, 256];

/// A value, with the earliest and the latest time at which it may expire.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Held {
    value: i64,
    expiry_ms: (u64, u64),
}

const NO_EXPIRY: (u64, u64) = (u64::MAX, u64::MAX);

/// The positions of calls.
type Calls = BTreeSet<usize>;

/// The result of one possible order.
#[derive(Debug, Clone, Default)]
struct State {
    held: Option<Held>,
    /// The calls in the order whose responses are yet to come.
    early: Calls,
    /// The calls in the order whose outcomes are unknown.
    unknown: Calls,
}

/// A set of states. A state is left out if another one differs only by needing fewer calls with unknown outcomes.
struct States {
    states: BTreeMap<(Option<Held>, Calls), Vec<Calls>>,
    /// The largest number of states that differ only in those calls. The states that need the fewest are kept.
    width: usize,
}

impl States {
    fn new(width: usize) -> Self {
        Self { states: BTreeMap::new(), width }
    }

    /// Returns false if the state is left out.
    fn insert(&mut self, state: &State) -> bool {
        let others = self.states.entry((state.held, state.early.clone())).or_default();
        if others.iter().any(|other| other.is_subset(&state.unknown)) {
            return false;
        }
        others.retain(|other| !other.is_superset(&state.unknown));
        let position = others.partition_point(|other| other.len() <= state.unknown.len());
        others.insert(position, state.unknown.clone());
        others.truncate(self.width);
        position < self.width
    }

    fn into_queue(self) -> VecDeque<State> {
        let states = |((held, early), all): ((_, Calls), Vec<Calls>)| {
            all.into_iter().map(move |unknown| State { held, early: early.clone(), unknown })
        };
        self.states.into_iter().flat_map(states).collect()
    }
}

pub(in crate::checks) fn check(evidence: &Evidence) -> Result<(), String> {
    let mut by_key: BTreeMap<Key, Vec<_>> = BTreeMap::new();
    for call in &evidence.values {
        if let ValueAction::OnKey(key, action) = call.action
            && (call.returned().is_some() || call.outcome == ValueOutcome::Unknown && action != KeyAction::Get)
        {
            by_key.entry(key).or_default().push((action, call));
        }
    }
    let skew_ms = evidence.clock_skew_ms;
    by_key.into_iter().try_for_each(|(key, calls)| Search { kind: key.kind, calls, skew_ms }.run())
}

struct Search<'a> {
    kind: KeyKind,
    /// In the order in which they were made.
    calls: Vec<(KeyAction, &'a ValueCall)>,
    skew_ms: Option<u64>,
}

impl Search<'_> {
    fn run(&self) -> Result<(), String> {
        if WIDTHS.into_iter().any(|width| self.search(width).is_ok()) {
            return Ok(());
        }
        self.search(usize::MAX)
    }

    fn search(&self, width: usize) -> Result<(), String> {
        let responses = self.calls.iter().enumerate().map(|(position, (_, call))| (call.answered, position));
        let responses: BTreeSet<_> = responses.filter(|(answered, _)| *answered != Moment::NEVER).collect();
        let mut states = VecDeque::from([State::default()]);
        for (now, position) in responses {
            let before: BTreeSet<_> = states.iter().map(|state| state.held).collect();
            let is_open = |other: &usize| (self.calls[*other].1.made..=self.calls[*other].1.answered).contains(&now);
            let open: Vec<_> = (0..self.calls.len()).filter(is_open).collect();
            states = self.answer(states, position, &open, width);
            if states.is_empty() {
                let others: Vec<_> = open.iter().filter(|it| **it != position).map(|it| self.calls[*it].1).collect();
                let call = self.calls[position].1;
                return Err(format!(
                    "no order explains {call:?}; the key held one of {before:?}; open calls: {others:?}"
                ));
            }
        }
        Ok(())
    }

    /// Extends each order by `open` calls until it has the call at `position`.
    fn answer(&self, mut queue: VecDeque<State>, position: usize, open: &[usize], width: usize) -> VecDeque<State> {
        let mut seen = States::new(width);
        let mut done = States::new(width);
        while let Some(mut state) = queue.pop_front() {
            if state.early.remove(&position) {
                done.insert(&state);
                continue;
            }
            let mut tried_unknown = Vec::new();
            for &next in open.iter().filter(|it| !state.early.contains(it) && !state.unknown.contains(it)) {
                let (action, call) = self.calls[next];
                // Equal calls with unknown outcomes are interchangeable.
                if call.returned().is_none() {
                    if tried_unknown.contains(&action) {
                        continue;
                    }
                    tried_unknown.push(action);
                }
                for held in visible(state.held, call).filter_map(|held| self.apply(held, action, call)) {
                    let mut after = State { held, ..state.clone() };
                    if call.returned().is_some() { &mut after.early } else { &mut after.unknown }.insert(next);
                    queue.extend(seen.insert(&after).then_some(after));
                }
            }
        }
        done.into_queue()
    }

    /// What the key holds after a call. `None`: the call would have returned something else.
    fn apply(&self, held: Option<Held>, action: KeyAction, call: &ValueCall) -> Option<Option<Held>> {
        let old = held.map(|held| held.value);
        let new = |value, ttl_ms: Option<u64>| {
            Some(Held { value, expiry_ms: ttl_ms.map_or(NO_EXPIRY, |ttl_ms| self.expiry_ms(ttl_ms, call)) })
        };
        let (result, after) = match action {
            KeyAction::Get => (old, held),
            KeyAction::Set { value, ttl_ms } => return Some(new(value, ttl_ms)),
            KeyAction::Increment => {
                let value = old.unwrap_or(0) + 1;
                (Some(value), Some(Held { value, expiry_ms: held.map_or(NO_EXPIRY, |held| held.expiry_ms) }))
            }
            KeyAction::Delete => (Some(held.is_some().into()), None),
            // A transaction is also aborted by a write of the same value, or by one before the read.
            KeyAction::Replace { expected, .. } if expected != old || call.returned() == Some(&[]) => (None, held),
            KeyAction::Replace { value, .. } => (Some(1), new(value, None)),
            KeyAction::Acquire { .. } if held.is_some() => (None, held),
            KeyAction::Acquire { token, ttl_ms } => (Some(1), new(token, Some(ttl_ms))),
            KeyAction::Extend { token, .. } | KeyAction::Release { token } if old != Some(token) => (Some(0), held),
            KeyAction::Extend { token, ttl_ms } => (Some(1), new(token, Some(ttl_ms))),
            KeyAction::Release { .. } => (Some(1), None),
        };
        call.returned().is_none_or(|returned| returned == result.as_slice()).then_some(after)
    }

    /// The earliest and the latest expiry of a value that `call` sets.
    fn expiry_ms(&self, ttl_ms: u64, call: &ValueCall) -> (u64, u64) {
        let Some(skew_ms) = self.skew_ms else { return (0, u64::MAX) };
        let earliest_ms = (call.made.ms + ttl_ms).saturating_sub(ROUNDING_MS + skew_ms);
        match self.kind {
            // XRANGE returns the entries of a stream until the leader has deleted it.
            KeyKind::Stream => (earliest_ms, u64::MAX),
            _ => (earliest_ms, call.answered.ms.saturating_add(ttl_ms + ROUNDING_MS + skew_ms)),
        }
    }
}

/// What a call may find: the value unless it must have expired, and nothing if it may have.
fn visible(held: Option<Held>, call: &ValueCall) -> impl Iterator<Item = Option<Held>> {
    let may_be_gone = held.is_none_or(|held| held.expiry_ms != NO_EXPIRY && held.expiry_ms.0 <= call.answered.ms);
    let value = held.filter(|held| call.made.ms <= held.expiry_ms.1);
    value.map(Some).into_iter().chain(may_be_gone.then_some(None))
}
