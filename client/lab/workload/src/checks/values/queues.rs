//! Each element of a queue is popped once, or it is still there, or a pop with an unknown outcome may have taken it.

use std::collections::{BTreeMap, BTreeSet};

use crate::checks::Evidence;
use crate::history::values::{Queue, ValueAction, ValueCall, ValueOutcome};

/// Time within which a blocked pop gets a new element if there are no faults, in milliseconds.
const WAKE_MS: u64 = 300;

/// The calls that have added elements and that have returned them, by element.
struct Elements<'a> {
    pushed: BTreeMap<i64, (Queue, &'a ValueCall)>,
    taken: BTreeMap<i64, &'a ValueCall>,
}

/// The queue from which a call takes an element.
fn source(call: &ValueCall) -> Option<Queue> {
    match call.action {
        ValueAction::Pop { queue, .. } => Some(queue),
        ValueAction::Move => Some(Queue::List),
        _ => None,
    }
}

impl<'a> Elements<'a> {
    /// Fails if an element was returned twice, or without having been added.
    fn of(calls: &'a [ValueCall]) -> Result<Self, String> {
        let (mut pushed, mut taken) = (BTreeMap::new(), BTreeMap::new());
        for call in calls.iter().filter(|call| call.may_have_effect()) {
            if let ValueAction::Push(queue, elements) = &call.action {
                pushed.extend(elements.iter().map(|element| (*element, (*queue, call))));
            }
        }
        for call in calls {
            let (Some(queue), Some([element, ..])) = (source(call), call.returned()) else { continue };
            if !pushed.get(element).is_some_and(|(to, push)| *to == queue && push.made < call.answered) {
                return Err(format!("no call has added the element of {call:?}"));
            }
            if let Some(other) = taken.insert(*element, call) {
                return Err(format!("{element} was taken by {other:?} and by {call:?}"));
            }
        }
        Ok(Self { pushed, taken })
    }

    /// Checks a list of all elements, which was read after the other calls had ended.
    fn check_rest(&self, listed: &[i64], calls: &[ValueCall]) -> Result<(), String> {
        let is_popped = |element: &i64| self.taken.get(element).is_some_and(|call| call.action != ValueAction::Move);
        let mut rest = BTreeSet::new();
        if let Some(element) =
            listed.iter().find(|it| !self.pushed.contains_key(it) || is_popped(it) || !rest.insert(**it))
        {
            return Err(format!("{element} is left, but was popped, is there twice, or was never added"));
        }
        if let Some(element) = self.taken.keys().find(|it| !is_popped(it) && !rest.contains(it)) {
            return Err(format!("{element} was moved, and is lost"));
        }
        for queue in [Queue::List, Queue::SortedSet] {
            let acknowledged = self.pushed.iter().filter(|(_, (to, push))| *to == queue && push.returned().is_some());
            let lost: Vec<_> =
                acknowledged.map(|(it, _)| it).filter(|it| !is_popped(it) && !rest.contains(it)).collect();
            let pops = calls.iter().filter(|call| source(call) == Some(queue) && call.action != ValueAction::Move);
            let unknown = pops.filter(|call| call.outcome == ValueOutcome::Unknown).count();
            if unknown < lost.len() {
                return Err(format!("{lost:?} are lost, but only {unknown} pops have an unknown outcome"));
            }
        }
        Ok(())
    }
}

pub(in crate::checks) fn popped_once(evidence: &Evidence) -> Result<(), String> {
    let elements = Elements::of(&evidence.values)?;
    let lists = evidence.values.iter().filter(|call| call.action == ValueAction::ListElements);
    lists.filter_map(ValueCall::returned).try_for_each(|listed| elements.check_rest(listed, &evidence.values))
}

/// Checks that no pop has timed out while an element was there that only a later call has taken.
pub(in crate::checks) fn pops_find_elements(evidence: &Evidence) -> Result<(), String> {
    let Ok(Elements { pushed, taken }) = Elements::of(&evidence.values) else { return Ok(()) };
    for pop in evidence.values.iter().filter(|call| source(call).is_some() && call.returned() == Some(&[])) {
        let is_calm = evidence.calm.iter().any(|(from, to)| *from <= pop.made.ms && pop.answered.ms <= *to);
        let was_there = |(queue, push): &(Queue, &ValueCall)| {
            let has_waited = is_calm && push.answered.ms.saturating_add(WAKE_MS) < pop.answered.ms;
            source(pop) == Some(*queue) && (push.answered < pop.made || has_waited)
        };
        let mut later = taken.iter().filter(|(_, taker)| pop.answered < taker.made).map(|(element, _)| element);
        if let Some(element) = later.find(|element| pushed.get(element).is_some_and(was_there)) {
            return Err(format!("{element} was there, but {pop:?}"));
        }
    }
    Ok(())
}
