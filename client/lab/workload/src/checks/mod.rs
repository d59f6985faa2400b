//! Checks of the clients' history, with one file for each property.
//!
//! A checker knows only the guarantee and not its implementation. It returns the first violation.

mod acknowledged_appends_stay;
mod acknowledged_entries_are_not_redelivered;
mod batches_are_whole;
#[cfg(test)]
mod changes;
mod claims_wait;
mod conditions_are_linearizable;
mod counts;
mod deliveries_are_complete;
mod descriptions_fit;
mod endings_agree;
mod errors_tell_the_truth;
mod finding;
#[cfg(test)]
mod generator;
mod groups;
mod guards_hold;
mod keys_take_effect_once;
mod ledger;
mod names;
mod new_entries_are_delivered_once;
mod nothing_is_invented;
mod order_is_kept;
mod owners_take_turns;
mod pending_lists_agree;
mod pipelines_keep_their_order;
mod reads_follow_the_order;
mod refusals_have_a_cause;
mod removed_entries_are_gone;
mod replicas_agree;
mod search;
#[cfg(test)]
mod testing;
mod values;
mod waiting_reads_wake;

use std::collections::{BTreeMap, BTreeSet};

use crate::history::aggregates::AggregateCall;
use crate::history::values::ValueCall;
use crate::history::{Call, Entry, GroupName, Id, JobReceipts};
pub use counts::counted;
use finding::Finding;
pub use finding::short_content;
use ledger::{Ledger, NEVER};
pub use names::Check;

/// Everything that was recorded in a simulation.
#[derive(Debug, Clone, Default)]
pub struct Evidence {
    pub calls: Vec<Call>,
    pub jobs: JobReceipts,
    pub values: Vec<ValueCall>,
    /// In the order of their responses.
    pub aggregates: Vec<AggregateCall>,
    /// Streams and groups after producers have stopped and consumers have read everything.
    pub end: Ending,
    /// Further reads of everything, including one after a power loss of all nodes.
    pub later: Vec<Ending>,
    /// The nodes, after they had time to catch up.
    pub replicas: Vec<ReplicaEnd>,
    /// Periods without faults and with time to recover from earlier ones, in simulated milliseconds.
    pub calm: Vec<(u64, u64)>,
    /// The period in which the archive was not mounted, in simulated milliseconds.
    pub unmounted: Option<(u64, u64)>,
    /// By how much the cluster's measure of a duration may be wrong, in milliseconds; `None` if unknown.
    pub clock_skew_ms: Option<u64>,
}

/// All streams and groups, from linearizable reads.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Ending {
    pub streams: BTreeMap<String, Vec<Entry>>,
    /// The groups that were drained.
    pub groups: BTreeMap<GroupName, GroupEnd>,
    /// The nodes that answered a linearizable read in time.
    pub serving: BTreeSet<String>,
}

/// The final state of a group.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct GroupEnd {
    /// The group delivers entries after this id.
    pub start: Id,
    /// Number of entries delivered and not acknowledged.
    pub pending: u64,
    /// Number of entries not delivered; `None` if the server does not know it.
    pub lag: Option<u64>,
    pub last_delivered: Id,
}

/// The final state of a node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReplicaEnd {
    pub node: String,
    pub applied_index: u64,
    pub state_digest: String,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Violation {
    pub property: Check,
    pub problem: String,
    /// The time of the response that breaks the guarantee. `None` if the check names no such response.
    pub at_ms: Option<u64>,
    /// The calls involved, by [`Call::made`], in increasing order.
    pub calls: Vec<u64>,
}

impl Violation {
    /// A violation without a time and without calls.
    pub fn new(property: Check, problem: String) -> Self {
        Self { property, problem, at_ms: None, calls: Vec::new() }
    }
}

impl std::fmt::Display for Violation {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}: {}", self.property, self.problem)
    }
}

type Checker = fn(&Evidence, &Ledger<'_>) -> Result<(), Finding>;

const CHECKS: [(Check, Checker); 29] = [
    (Check::AcknowledgedAppendsStay, acknowledged_appends_stay::check),
    (Check::NothingIsInvented, nothing_is_invented::check),
    (Check::ErrorsTellTheTruth, errors_tell_the_truth::check),
    (Check::RefusalsHaveACause, refusals_have_a_cause::check),
    (Check::OrderIsKept, order_is_kept::check),
    (Check::PipelinesKeepTheirOrder, pipelines_keep_their_order::check),
    (Check::ReadsFollowTheOrder, reads_follow_the_order::check),
    (Check::SearchAgrees, search::check),
    (Check::DescriptionsFit, descriptions_fit::check),
    (Check::KeysTakeEffectOnce, keys_take_effect_once::check),
    (Check::BatchesAreWhole, batches_are_whole::check),
    (Check::GuardsHold, guards_hold::check),
    (Check::ConditionsAreLinearizable, |evidence, _| conditions_are_linearizable::check(&evidence.aggregates)),
    (Check::RemovedEntriesAreGone, removed_entries_are_gone::check),
    (Check::WaitingReadsWake, waiting_reads_wake::check),
    (Check::NewEntriesAreDeliveredOnce, new_entries_are_delivered_once::check),
    (Check::OwnersTakeTurns, owners_take_turns::check),
    (Check::ClaimsWait, claims_wait::check),
    (Check::PendingListsAgree, pending_lists_agree::check),
    (Check::AcknowledgedEntriesRest, acknowledged_entries_are_not_redelivered::check),
    (Check::DeliveriesAreComplete, deliveries_are_complete::check),
    (Check::EndingsAgree, endings_agree::check),
    (Check::ReplicasAgree, replicas_agree::check),
    (Check::RepliesOnValuesAreValid, |evidence, _| Ok(values::replies_are_valid(evidence)?)),
    (Check::LockHasOneHolder, |evidence, _| Ok(values::locks::check(evidence)?)),
    (Check::KeysAreLinearizable, |evidence, _| Ok(values::keys::check(evidence)?)),
    (Check::ElementsArePoppedOnce, |evidence, _| Ok(values::queues::popped_once(evidence)?)),
    (Check::PopsFindElements, |evidence, _| Ok(values::queues::pops_find_elements(evidence)?)),
    (Check::TransfersAreAtomic, |evidence, _| Ok(values::transfers::check(evidence)?)),
];

/// Checks all properties. Returns at most one violation for each.
pub fn check(evidence: &Evidence) -> Vec<Violation> {
    let ledger = Ledger::new(evidence);
    CHECKS
        .iter()
        .filter_map(|&(property, check)| {
            let Finding { problem, at_ms, calls } = check(evidence, &ledger).err()?;
            Some(Violation { property, problem, at_ms, calls })
        })
        .collect()
}

/// Number of errors by their reason in the error contract. The name is empty if no node was reached.
pub fn reasons(calls: &[Call]) -> BTreeMap<String, u64> {
    refusals_have_a_cause::count(calls)
}

/// The checks of the history, in the order in which they run.
pub fn names() -> impl Iterator<Item = Check> {
    CHECKS.iter().map(|(check, _)| *check)
}
