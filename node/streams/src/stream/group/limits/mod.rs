//! The limits on the deliveries of a group: its pause, its policy, and what the policy remembers between commands.
//!
//! Methods that concern single values of a field get the [`Turns`], which have the buckets and the ready entries of those values.

pub(crate) mod flow;
mod rates;
mod rows_of_0_4;

use minicbor::{Decode, Encode};

use self::flow::{Circuit, Flow};
use super::pending::Pending;
use super::policy::{Policy, PolicyCounters};
use super::turns::Turns;
use crate::encoding::freeze::Piece;
use crate::encoding::row::row_kind;
use crate::limits::NEW_VALUES_MAX;
use crate::stream::group::policy::expiry::DeadlineClock;
use crate::types::entry_id::EntryId;

/// The approximate size of the stored [`Flow`], and of the record of a partition's deferred entries in it.
const FLOW_BYTES: u64 = 32;

row_kind! {
    14 "Policy" PolicyKey { group: u64 } => PolicyRow,
    [
        "policy", "policy.lease_ms", "policy.backoff", "policy.max_deliveries", "policy.dead_letter_stream", "policy.ordering_key",
        "policy.max_in_flight", "policy.max_in_flight_per_consumer", "policy.jitter_percent", "policy.circuit_breaker",
        "policy.filter", "policy.rate_limit", "policy.priority_field", "policy.fairness_field", "policy.lookahead",
        "policy.max_in_flight_per_tenant", "policy.max_wait_ms", "policy.deadline_field",
        "counters", "counters.failed", "counters.leases_expired", "counters.dead_lettered", "counters.redriven",
        "counters.filtered", "counters.expired", "flow", "flow.circuit", "flow.bucket", "flow.last_value", "flow.deferred", "flow.new_values",
        "flow.had_extra_turn", "flow.deleted_consumers", "flow.reclassify_after", "flow.leases_last_until_ms",
    ]
}

#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct PolicyRow {
    #[n(0)]
    policy: Policy,
    #[n(1)]
    counters: PolicyCounters,
    /// `None` until it is needed, so that the row of an earlier version stays as it is.
    #[n(2)]
    flow: Option<Flow>,
}

#[derive(Debug, Clone)]
pub(crate) struct Limits {
    is_paused: bool,
    row: Option<Box<PolicyRow>>,
    dirty_head: bool,
    dirty_row: bool,
}

impl Limits {
    pub(super) fn new(is_paused: bool) -> Limits {
        Limits { is_paused, row: None, dirty_head: false, dirty_row: false }
    }

    /// A paused group gives no consumer another entry.
    pub(crate) fn is_paused(&self) -> bool {
        self.is_paused
    }

    pub(crate) fn set_paused(&mut self, is_paused: bool) {
        self.is_paused = is_paused;
        self.dirty_head = true;
    }

    pub(super) fn policy(&self) -> Option<&Policy> {
        self.row.as_ref().map(|row| &row.policy)
    }

    /// Keeps the counters and the flow, unless the policy is removed. A changed circuit breaker starts closed.
    pub(super) fn set_policy(&mut self, policy: Option<&Policy>) {
        if self.policy().and_then(|old| old.circuit_breaker) != policy.and_then(|new| new.circuit_breaker) {
            self.forget_failures();
        }
        let (counters, flow) = self.row.take().map(|row| (row.counters, row.flow)).unwrap_or_default();
        self.row = policy.map(|policy| Box::new(PolicyRow { policy: policy.clone(), counters, flow }));
        self.dirty_row = true;
    }

    /// All are zero without a policy.
    pub(crate) fn counters(&self) -> PolicyCounters {
        self.row.as_ref().map(|row| row.counters).unwrap_or_default()
    }

    pub(super) fn count(&mut self, counter: impl FnOnce(&mut PolicyCounters) -> &mut u64) {
        if let Some(row) = self.row_mut() {
            *counter(&mut row.counters) += 1;
        }
    }

    fn row_mut(&mut self) -> Option<&mut PolicyRow> {
        self.dirty_row |= self.row.is_some();
        self.row.as_deref_mut()
    }

    fn flow(&self) -> Option<&Flow> {
        self.row.as_ref()?.flow.as_ref()
    }

    /// `None` without a policy.
    fn flow_mut(&mut self) -> Option<&mut Flow> {
        Some(self.row_mut()?.flow.get_or_insert_default())
    }

    /// Returns true if the circuit breaker has reached its limit of consecutive failures. The group then delivers only probes.
    pub(crate) fn is_circuit_open(&self) -> bool {
        let breaker = self.policy().and_then(|policy| policy.circuit_breaker);
        breaker.zip(self.flow()).is_some_and(|(breaker, flow)| breaker.failures <= flow.circuit.failures)
    }

    /// Counts a failed delivery, which may open the circuit breaker. The deliveries of one `lost_batch` count once.
    pub(super) fn note_failure(&mut self, lost_batch: Option<u64>, now_ms: u64) {
        let Some(breaker) = self.policy().and_then(|policy| policy.circuit_breaker) else { return };
        if !self.is_circuit_open()
            && let Some(Flow { circuit, .. }) = self.flow_mut()
            && lost_batch.is_none_or(|batch| circuit.lost_batch.replace(batch) != Some(batch))
        {
            circuit.failures += 1;
            if breaker.failures <= circuit.failures {
                circuit.paused_until_ms = Some(now_ms.saturating_add(breaker.pause_ms));
            }
        }
    }

    /// Closes the circuit breaker, and forgets the failures.
    pub(super) fn forget_failures(&mut self) {
        if self.flow().is_some_and(|flow| flow.circuit != Circuit::default())
            && let Some(flow) = self.flow_mut()
        {
            flow.circuit = Circuit::default();
        }
    }

    /// Closes the circuit breaker. Returns false if it was not open.
    pub(crate) fn close_circuit(&mut self) -> bool {
        let is_open = self.is_circuit_open();
        if is_open {
            self.forget_failures();
        }
        is_open
    }

    /// How many entries the circuit breaker and the rate limit allow, as far as that is known without the time.
    pub(super) fn capacity(&self) -> u64 {
        match self.flow() {
            Some(flow) if flow.bucket.is_blocked => 0,
            Some(flow) if flow.circuit.paused_until_ms.is_some() && !crate::mutant!(OpenCircuitDelivers) => 0,
            Some(_) if self.is_circuit_open() => 1,
            _ => u64::MAX,
        }
    }

    /// When the lease of a delivery ends, in milliseconds of the state's clock; `None` if the group has no lease.
    pub(crate) fn lease_end_ms(&self, pending: &Pending) -> Option<u64> {
        let end_ms = pending.delivered_ms.saturating_add(self.policy()?.lease_ms?);
        Some(end_ms.max(self.flow().and_then(|flow| flow.leases_last_until_ms).unwrap_or(0)))
    }

    /// Consumers need time to learn of a shorter lease, so it counts from the change.
    pub(crate) fn postpone_shorter_leases(&mut self, old_lease_ms: Option<u64>, now_ms: u64) {
        if let Some(lease_ms) = self.policy().and_then(|policy| policy.lease_ms)
            && Some(lease_ms) < old_lease_ms
            && let Some(flow) = self.flow_mut()
        {
            flow.leases_last_until_ms = Some(now_ms.saturating_add(lease_ms));
        }
    }

    /// Returns true if it counts as a delivery when a consumer reads its own pending entry again. With a lease or during a pause it
    /// does not, and otherwise only after the backoff, so that a loop of such reads cannot use up the deliveries at once.
    pub(crate) fn counts_repetition(&self, pending: &Pending, now_ms: u64) -> bool {
        !self.is_paused
            && self.policy().is_none_or(|policy| {
                policy.lease_ms.is_none()
                    && !self.is_circuit_open()
                    && policy.backoff_ms(pending.delivery_count).unwrap_or(0) <= pending.idle_ms(now_ms)
            })
    }

    /// See [`Policy::expiry_reason`].
    #[inline]
    pub(crate) fn expiry_reason(&self, id: EntryId, packed: &[u8], clock: DeadlineClock) -> Option<&'static str> {
        self.policy().filter(|policy| policy.has_expiry())?.expiry_reason(id, packed, clock)
    }

    /// Gives the first entry of a value an extra turn.
    pub(super) fn note_new_value(&mut self, value: u64) {
        if let Some(flow) = self.flow_mut() {
            let values = flow.new_values.get_or_insert_default();
            values.drain(..values.len().saturating_sub(NEW_VALUES_MAX - 1));
            values.push(value);
        }
    }

    /// The value that had the last regular turn.
    pub(super) fn last_value(&self) -> u64 {
        self.flow().map_or(0, |flow| flow.last_value)
    }

    /// The value whose turn it is.
    #[inline]
    pub(super) fn next_value(&self, turns: &Turns) -> Option<u64> {
        let new_values = self.flow().filter(|flow| !flow.had_extra_turn).and_then(|flow| flow.new_values.as_ref());
        let new_value = new_values.and_then(|values| values.iter().copied().find(|value| turns.is_open(*value)));
        new_value.or_else(|| turns.next_after(self.last_value()))
    }

    /// Passes the turn on from a value.
    pub(crate) fn end_turn(&mut self, value: u64) {
        let Some(flow) = self.flow_mut() else { return };
        let could_be_extra = !std::mem::take(&mut flow.had_extra_turn);
        if let Some(values) = &mut flow.new_values {
            // A limit stops the values that were passed over, so they would gain nothing from an extra turn.
            match (could_be_extra, values.iter().position(|new| *new == value)) {
                (true, Some(position)) => {
                    values.drain(..=position);
                    flow.had_extra_turn = true;
                    return;
                }
                (true, None) => flow.new_values = None,
                (false, _) => values.retain(|new| *new != value),
            }
        }
        flow.last_value = value;
    }

    /// When the first wait for the circuit breaker or for a rate limit ends, in milliseconds of the state's clock.
    pub(super) fn deadline_ms(&self, turns: &Turns) -> Option<u64> {
        let Some(flow) = self.flow() else { return turns.deadline_ms() };
        let deadlines = [flow.circuit.paused_until_ms, flow.bucket.blocked_until_ms(), turns.deadline_ms()];
        deadlines.into_iter().flatten().min()
    }

    /// Ends one such wait that is over. Returns false if there is none.
    pub(super) fn end_wait(&mut self, turns: &mut Turns, now_ms: u64) -> bool {
        let is_over = |until_ms: Option<u64>| until_ms.is_some_and(|until_ms| until_ms <= now_ms);
        if !is_over(self.deadline_ms(turns)) {
            return false;
        }
        let has_rate_limit = self.rate_limit(true).is_some();
        match self.flow_mut() {
            Some(flow) if is_over(flow.circuit.paused_until_ms) => flow.circuit.paused_until_ms = None,
            Some(flow) if is_over(flow.bucket.blocked_until_ms()) => flow.bucket.is_blocked = false,
            _ => return turns.unblock_first(has_rate_limit, now_ms),
        }
        true
    }

    /// The number of a consumer whose deletion is incomplete, and the first token after that command.
    pub(super) fn first_deleted_consumer(&self) -> Option<(u64, u64)> {
        let (number, token) = self.flow()?.deleted_consumers.as_ref()?.first_key_value()?;
        Some((*number, *token))
    }

    /// Records that a timer must fail the deliveries of a deleted consumer before a token. `None`: none are left.
    pub(super) fn set_deleted_consumer(&mut self, number: u64, token: Option<u64>) {
        if (token.is_some() || self.first_deleted_consumer().is_some())
            && let Some(flow) = self.flow_mut()
        {
            let deleted = flow.deleted_consumers.get_or_insert_default();
            match token {
                Some(token) => deleted.insert(number, token),
                None => deleted.remove(&number),
            };
        }
    }

    /// The id after which the waiting entries were classified by an earlier policy.
    pub(crate) fn reclassify_after(&self) -> Option<EntryId> {
        self.flow()?.reclassify_after
    }

    pub(crate) fn set_reclassify_after(&mut self, after: Option<EntryId>) {
        if let Some(flow) = self.flow_mut() {
            flow.reclassify_after = after;
        }
    }

    /// Returns true if the head row of the group must be written again.
    pub(super) fn take_dirty_head(&mut self) -> bool {
        std::mem::take(&mut self.dirty_head)
    }

    /// The approximate size of the rows that the next freeze takes.
    pub(super) fn dirty_bytes(&self) -> u64 {
        let (true, Some(row)) = (self.dirty_row, &self.row) else { return 0 };
        row.policy.byte_len() as u64 + self.flow().map_or(0, |flow| FLOW_BYTES * (1 + flow.deferred.len() as u64))
    }

    /// Takes the changes since the last freeze. `group` is the group's incarnation.
    pub(super) fn freeze(&mut self, group: u64, frozen: &mut Piece) {
        if std::mem::take(&mut self.dirty_row) {
            frozen.set(PolicyKey { group }, self.row.as_deref().cloned());
        }
    }

    pub(super) fn all_rows(&self, group: u64, frozen: &mut Piece) {
        if let Some(row) = self.row.as_deref() {
            frozen.put(PolicyKey { group }, row.clone());
        }
    }

    pub(super) fn restore(&mut self, row: PolicyRow) {
        self.row = Some(Box::new(row));
    }

    /// The row has no lease and no dead-letter stream, so that no timer removes pending entries before all have arrived.
    pub(super) fn export(&self) -> Option<PolicyRow> {
        self.row.as_deref().cloned().map(|row| PolicyRow {
            policy: Policy { lease_ms: None, dead_letter_stream: None, ..row.policy },
            // The consumers get other numbers.
            flow: row.flow.map(|flow| Flow { deleted_consumers: None, leases_last_until_ms: None, ..flow }),
            ..row
        })
    }

    pub(super) fn import(&mut self, row: PolicyRow) {
        self.restore(row);
        self.dirty_row = true;
    }
}
