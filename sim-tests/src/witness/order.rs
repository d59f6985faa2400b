//! Real time: a command that was sent after a response must be later in the log than the command of that response.

use std::collections::BTreeMap;

use super::finding::{Finding, Place};
use super::responses::{Request, Requests, identified};
use crate::history::{Action, Call, Fresh};

/// For each call, the highest log index in any response before it.
pub(super) type Acknowledged = BTreeMap<u64, u64>;

/// Computes [`Acknowledged`]. For a response without an index, such as one over RESP, it uses the only matching
/// request, if there is one.
pub(super) fn acknowledged(calls: &[Call], requests: Option<&Requests>) -> Acknowledged {
    let effect = |(call, request): (&Call, &Request)| {
        let effect = *request.effects.first()?;
        call.outcome().filter(|outcome| !outcome.had_no_effect())?;
        Some((call.made, effect))
    };
    let identified = requests.map(|requests| identified(calls, requests)).unwrap_or_default();
    let meant: BTreeMap<u64, u64> = identified.into_values().filter_map(effect).collect();
    // All numbers come from one counter, so they are unique.
    let answered = calls.iter().filter_map(|call| {
        let response = call.response.as_ref()?;
        call.settled()?;
        Some((response.moment, response.index.or_else(|| meant.get(&call.made).copied())?))
    });
    let answered: BTreeMap<u64, u64> = answered.collect();
    let mut most = 0;
    let mut answered = answered.into_iter().peekable();
    let mut made: Vec<u64> = calls.iter().map(|call| call.made).collect();
    made.sort_unstable();
    let at = |made: u64| {
        while let Some((_, index)) = answered.next_if(|(moment, _)| *moment < made) {
            most = most.max(index);
        }
        (made, most)
    };
    made.into_iter().map(at).collect()
}

/// For each answered query, the highest index of the state that it can have seen. Commands sent after the response have
/// higher indexes.
pub(super) fn not_beyond(calls: &[Call], requests: &Requests) -> BTreeMap<u64, u64> {
    let mut asked: Vec<(u64, u64)> = Vec::new();
    for call in calls {
        if let Some(first) = first_of(call, requests) {
            asked.push((call.made, first));
        }
    }
    asked.extend(identified(calls, requests).into_iter().map(|(made, (_, request))| (made, request.first)));
    asked.sort_unstable();
    // The lowest index of all commands sent from a given time on.
    let mut least = u64::MAX;
    let mut from: BTreeMap<u64, u64> = BTreeMap::new();
    for (made, first) in asked.into_iter().rev() {
        least = least.min(first);
        from.insert(made, least);
    }
    let bound = |call: &Call| {
        let answered = call.response.as_ref()?.moment;
        let first = from.range(answered..).next().map_or(u64::MAX, |(_, first)| *first);
        Some((call.made, first.saturating_sub(1)))
    };
    calls.iter().filter(|call| call.action.is_query()).filter_map(bound).collect()
}

/// The first entry of the call's request, by the index in the response.
fn first_of(call: &Call, requests: &Requests) -> Option<u64> {
    let index = call.response.as_ref()?.index.filter(|_| !call.action.is_query())?;
    requests.of.get(&index).copied()
}

/// Checks that changes and linearizable queries reflect everything that was acknowledged before they were sent.
pub(super) fn check(calls: &[Call], requests: &Requests, acknowledged: &Acknowledged) -> Result<(), Finding> {
    let identified = identified(calls, requests);
    for call in calls {
        let before = acknowledged.get(&call.made).copied().unwrap_or_default();
        let first = first_of(call, requests).or(identified.get(&call.made).map(|(_, request)| request.first));
        if let Some(first) = first
            && first <= before
        {
            return Err(Place::of(call).finding(format!(
                "{} made call {} ({:?}) after entry {before} was acknowledged, but its command is entry {first}",
                call.client, call.made, call.action
            )));
        }
        let query = call.response.as_ref().and_then(|response| response.index).filter(|_| call.action.is_query());
        if let (Some(index), Some(least)) = (query, least_index(&call.action, before))
            && index < least
        {
            return Err(Place::of(call).finding(format!(
                "{} made call {} ({:?}) after entry {before} was acknowledged, but received the state of {index}",
                call.client, call.made, call.action
            )));
        }
    }
    Ok(())
}

/// The lowest index that the response to a query may reflect, if `acknowledged` was acknowledged before.
pub(super) fn least_index(action: &Action, acknowledged: u64) -> Option<u64> {
    let fresh = action.reads().map_or(Fresh::Linearizable, |(_, fresh)| fresh);
    match fresh {
        Fresh::Linearizable => Some(acknowledged),
        Fresh::AtLeast(index) => Some(index),
        Fresh::Local => None,
    }
}
