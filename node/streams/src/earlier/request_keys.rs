//! Requests with keys before 0.7.0.

use crate::cluster::sessions::{Admission, RequestId};
use crate::commands::Outcome;
use crate::commands::common::requests::only_lacked_room;
use crate::state::State;
use crate::types::refusal::Refusal;

/// 0.6.0 recorded a refusal at `maxmemory`.
pub(super) fn record_unless_full(
    state: &mut State,
    request: RequestId,
    fingerprint: u64,
    outcome: &Outcome,
    index: u64,
) {
    if !only_lacked_room(outcome, Refusal::lacks_room) {
        state.store_key(request, fingerprint, outcome, index);
    }
}

/// Before 0.5.0, a key was taken for an unknown session.
pub(super) fn admit_as_session(state: &mut State, request: RequestId, fingerprint: u64) -> Admission {
    state.sessions.admit(request, fingerprint, state.meta.clock_ms)
}

/// 0.5.0 had no shares for users.
pub(super) fn admit_without_user(state: &mut State, request: RequestId, fingerprint: u64) -> Admission {
    state.admit_key(without_user(request), fingerprint)
}

/// It also recorded a batch whose appends were all refused by full streams.
pub(super) fn record_without_user(
    state: &mut State,
    request: RequestId,
    fingerprint: u64,
    outcome: &Outcome,
    index: u64,
) {
    if !matches!(outcome, Err(Refusal::StreamFull { .. })) {
        state.store_key(without_user(request), fingerprint, outcome, index);
    }
}

fn without_user(request: RequestId) -> RequestId {
    RequestId { completed_below: 0, ..request }
}
