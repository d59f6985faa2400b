//! The witness: compares what all nodes apply with each other, with a model and with the responses to clients.
//!
//! The log gives the order of all commands, so the checks need no search. During the simulation, each node's probe
//! reports the entries that it applies ([`log`]) and shows its state from time to time ([`states`]); these must be the
//! same on all nodes. At the end, the log is replayed through a new state and through the model ([`replay`]), which
//! must give the same outcomes. Then the clients' calls are checked: responses agree with the log, each command was
//! sent by a client and took effect at most once, and calls reported to have had no effect had none ([`responses`]);
//! the log keeps the order in real time ([`order`]); queries were answered as by the model ([`queries`]); the state's
//! clock advances ([`time`]); groups with policies keep their guarantees ([`jobs`], [`queues`]); blocking pops have returned
//! the elements that they took ([`pops`]); subscribers have received the messages of the log ([`messages`]); requests that
//! share an entry have their own outcomes ([`merged`]).
//!
//! Entries that no node has applied are not checked here. The [`invariants`](crate::invariants) check logs on disks.

mod canonical;
mod coverage;
mod examined;
mod finding;
mod jobs;
mod log;
mod merged;
mod messages;
mod order;
mod permissions;
mod pops;
mod probe;
mod projection;
mod queries;
mod queues;
mod replay;
mod replayed;
mod responses;
mod segments;
mod states;
#[cfg(test)]
mod testing;
mod time;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use millstream_node::replica::StateAccess;
use millstream_streams::{Command, Entry, EntryId, RangeQuery, RowKey, State, StreamName};
use parking_lot::{Mutex, MutexGuard};
pub use probe::NodeProbe;

use self::coverage::AFTER_RESTART;
pub use self::coverage::marks;
use self::finding::{Finding, Place};
pub use self::log::{Applied, Committed, Life};
use self::queries::Queries;
pub use self::replay::Commands;
use self::replay::Replay;
pub use self::replayed::Replayed;
use self::responses::Requests;
use self::segments::LoadedSegments;
use self::states::States;
use crate::checks::{Check, Evidence, Violation};
use crate::trace::{Trace, fingerprint};

/// Collects the reports of all probes. Cheap to clone.
#[derive(Clone)]
pub struct Witness(Arc<Mutex<Inner>>);

struct Inner {
    trace: Trace,
    log: Committed,
    /// The indexes of the log entries that hold a part of a command, but not its last one.
    within_commands: BTreeSet<u64>,
    states: States,
    segments: LoadedSegments,
    node_states: BTreeMap<String, Weak<dyn StateAccess>>,
    marks: BTreeMap<&'static str, u64>,
    marks_of: BTreeMap<(String, &'static str), u64>,
    queries: u64,
    checkpoints: u64,
    /// Number of states with quotas.
    recounts: u64,
    /// Number of commands in the last replay.
    commands: u64,
    /// The checks that were made on the last replay.
    checked: Vec<Check>,
    /// When each log index was first applied.
    applied_at: BTreeMap<u64, Duration>,
    violation: Option<Violation>,
}

impl Witness {
    /// Applied entries are also traced.
    pub fn new(trace: Trace) -> Self {
        let (log, within_commands, states, segments) = Default::default();
        let (node_states, marks, marks_of) = Default::default();
        let inner = Inner {
            trace,
            log,
            within_commands,
            states,
            segments,
            node_states,
            marks,
            marks_of,
            queries: 0,
            checkpoints: 0,
            recounts: 0,
            commands: 0,
            checked: Vec::new(),
            applied_at: BTreeMap::new(),
            violation: None,
        };
        Self(Arc::new(Mutex::new(inner)))
    }

    /// The first violation, if there is one. To be called after each step.
    pub fn violation(&self) -> Option<Violation> {
        self.lock().violation.clone()
    }

    /// Marks that were reached, with their counts.
    pub fn marks(&self) -> BTreeMap<&'static str, u64> {
        self.lock().marks.clone()
    }

    /// How often a node has reached this mark.
    pub fn marks_of(&self, node: &str, mark: &'static str) -> u64 {
        self.lock().marks_of.get(&(node.to_owned(), mark)).copied().unwrap_or_default()
    }

    /// Requests answered from the record of their session: index of the first entry, and index of the repeat.
    pub fn repeats(&self) -> Vec<(u64, u64)> {
        let mut first = BTreeMap::new();
        let mut repeats = Vec::new();
        for (index, replayed) in replay::commands(&self.committed()) {
            let Some(request) = replayed.request else { continue };
            let done = *first.entry((request.session, request.sequence)).or_insert(index);
            if replayed.done == millstream_streams_model::Done::Before {
                repeats.push((done, index));
            }
        }
        repeats
    }

    /// Whether the log has effects of scripts that did not see the command before them, whatever their outcome was.
    pub fn has_outdated_scripts(&self) -> bool {
        let commands = replay::commands(&self.committed());
        commands.keys().zip(commands.values().skip(1)).any(|(previous, replayed)| match &replayed.command {
            Command::CommitScripts(commit) => commit.after < *previous,
            _ => false,
        })
    }

    /// The current process of a node; `None` if there was none yet.
    pub fn life(&self, node: &str) -> Option<Life> {
        self.lock().log.lives().get(node).and_then(|lives| lives.last()).copied()
    }

    /// The cluster's Unix time at the last committed command, in milliseconds.
    pub fn unix_ms(&self) -> u64 {
        time::unix_ms(&self.committed())
    }

    pub fn committed(&self) -> Committed {
        self.lock().log.clone()
    }

    /// Number of states compared.
    pub fn states_compared(&self) -> u64 {
        self.lock().states.compared
    }

    /// Compares the states of all running nodes.
    pub fn compare_states(&self) {
        // Without holding the lock, since the node's own lock must be taken first.
        let node_states: Vec<_> =
            self.lock().node_states.iter().map(|(node, access)| (node.clone(), access.clone())).collect();
        for (node, access) in node_states {
            let Some(access) = access.upgrade() else { continue };
            access.with_state(&mut |index, state, blocks| {
                self.recount(&node, state);
                let mut inner = self.lock();
                let seen = inner.states.observe(&node, index, state, blocks);
                inner.note(Check::ReplicasAreTheSame, seen);
            });
        }
    }

    /// Compares the usage of the quotas in a state with a recount. `owner` says whose state it is.
    pub fn recount(&self, owner: &str, state: &State) {
        if state.quotas().next().is_some() {
            let mut inner = self.lock();
            inner.recounts += 1;
            let seen = state.verify_quotas().map_err(|it| format!("{owner} at {}: {it}", state.applied_index()));
            inner.note(Check::QuotasMatchRecount, seen);
        }
    }

    /// The entries of a stream in the present state of a node. It is empty if the node does not run.
    pub fn entries_at(&self, node: &str, stream: &StreamName) -> Vec<Entry> {
        let (start, end, mut entries) = (EntryId::MIN, EntryId::MAX, Vec::new());
        let all = RangeQuery { stream: stream.clone(), start, end, reverse: false, count: u32::MAX, key: None };
        let access = self.lock().node_states.get(node).and_then(Weak::upgrade);
        if let Some(access) = access {
            access.with_state(&mut |_, state, blocks| {
                entries = state.range(&all).run(blocks, usize::MAX).map(|page| page.entries).unwrap_or_default();
            });
        }
        entries
    }

    /// Records the rows of a backup up to `index`. [`Witness::check`] compares its values with those of the replay.
    pub fn note_backup(&self, index: u64, rows: &[(RowKey, Bytes)]) {
        self.lock().states.note_backup(index, rows);
    }

    /// Records the rows of a state that was restored from the archive. [`Witness::check`] compares them with those of the replay.
    pub fn note_restored(&self, index: u64, rows: &[(RowKey, Bytes)]) {
        let mut inner = self.lock();
        let seen = inner.states.rows("the archive", index, rows);
        inner.note(Check::ReplicasAreTheSame, seen);
    }

    /// Number of queries that [`Witness::check`] has compared with the model.
    pub fn queries(&self) -> u64 {
        self.lock().queries
    }

    /// Replays the log and checks the evidence of the clients. Returns at most one violation for each property.
    pub fn check(&self, evidence: &Evidence) -> Vec<Violation> {
        self.compare_states();
        let (log, states, found) = {
            let inner = self.lock();
            (inner.log.clone(), inner.states.clone(), inner.violation.clone())
        };
        let mut violations: Vec<_> = found.into_iter().collect();
        violations.extend(log.check().err().map(|problem| Violation::new(Check::LogHasNoGaps, problem)));
        let (replay, problems) = hold(&log, &states, evidence);
        violations.extend(problems.into_iter().map(|(property, finding)| self.lock().locate(property, finding)));
        let after_restart = after_restart(&log, &replay.commands);
        let responses =
            evidence.calls.iter().filter(|call| call.response.as_ref().is_some_and(|it| it.index.is_some()));
        tracing::info!(
            entries = log.last(),
            commands = replay.commands.len(),
            responses = responses.count(),
            queries = replay.queries,
            states_compared = states.compared,
            "the witness has checked the log"
        );
        let mut inner = self.lock();
        inner.queries = replay.queries;
        inner.commands = replay.commands.len() as u64;
        inner.checked = replay.checked;
        if 0 < after_restart {
            *inner.marks.entry(AFTER_RESTART.0).or_default() += after_restart;
        }
        violations
    }

    fn lock(&self) -> MutexGuard<'_, Inner> {
        self.0.lock()
    }
}

impl Inner {
    fn locate(&self, property: Check, Finding { problem, place }: Finding) -> Violation {
        let (at_ms, calls) = match place {
            Place::End => (None, Vec::new()),
            Place::Entry(index) => (self.applied_at.get(&index).map(|at| at.as_millis() as u64), Vec::new()),
            Place::Time(ms) => (Some(ms), Vec::new()),
            Place::Call { made, ms } => (Some(ms), vec![made]),
        };
        Violation { property, problem, at_ms, calls }
    }

    fn note(&mut self, property: Check, seen: Result<(), String>) {
        if let Err(problem) = seen {
            let violation =
                self.locate(property, Place::Time(self.trace.elapsed().as_millis() as u64).finding(problem));
            self.violation.get_or_insert(violation);
        }
    }

    fn mark(&mut self, node: &str, name: &'static str) {
        self.trace.line("mark", format_args!("{node} {name}"));
        *self.marks.entry(name).or_default() += 1;
        *self.marks_of.entry((node.to_owned(), name)).or_default() += 1;
    }

    fn trace_applied(&mut self, node: &str, index: u64, applied: &Applied) {
        let Applied { term, proposal, outcome, repeated } = applied;
        let (proposal, is_refused) = (fingerprint(proposal), matches!(outcome, Some(Err(_))));
        self.trace.line(
            "apply",
            format_args!("{node} {index} {term} {proposal:016x} refused {is_refused} repeated {repeated}"),
        );
    }
}

/// Replays a log and checks the evidence. Returns all violations with their properties.
fn hold(log: &Committed, states: &States, evidence: &Evidence) -> (Replay, Vec<(Check, Finding)>) {
    let calls = &evidence.calls[..];
    // The order of the changes, which needs no replay, gives the range of states that a query may have seen.
    let places = replay::commands(log);
    let requests = Requests::of(&places, calls);
    let acknowledged = order::acknowledged(calls, requests.as_ref().ok());
    let not_beyond = requests.as_ref().map(|requests| order::not_beyond(calls, requests)).unwrap_or_default();
    let mut queries = Queries::new(calls, &acknowledged, &not_beyond, log.last().unwrap_or_default());
    let mut audit = jobs::audit();
    let mut replay =
        replay::replay(log, states, audit.as_mut(), &mut |index, cluster, entry| queries.ask(index, cluster, entry));
    replay.queries = queries.checked;
    let mut problems = Vec::new();
    let mut found = |property, problem: Option<Finding>| {
        replay.checked.push(property);
        problems.extend(problem.map(|problem| (property, problem)));
    };
    found(Check::PolicyIsKept, replay.policy.take());
    if !replay.ledgers.is_empty() {
        found(Check::QueuesKeepGuarantees, replay.queues.take());
    }
    found(Check::OutcomesMatchModel, replay.outcomes.take());
    found(Check::ReplicasAreTheSame, replay.states.take());
    if !problems.is_empty() {
        return (replay, problems);
    }
    let mut found = |property, problem: Option<Finding>| {
        replay.checked.push(property);
        problems.extend(problem.map(|problem| (property, problem)));
    };
    found(Check::QueriesMatchModel, replay.responses.take().or(queries.finish().err().map(Finding::from)));
    found(Check::AnswersMatchLog, responses::fit(calls, &replay.commands).err());
    found(Check::CommandsWerePermitted, replay.permissions.take());
    found(Check::MergedRequestsAreIndependent, replay.merged.take());
    found(Check::NoEntryIsAppendedTwice, responses::once(&replay.commands).err());
    found(
        Check::JobsAreAsConfirmed,
        audit.and_then(|it| jobs::check(&evidence.jobs, &replay.commands, &it).err()).map(Finding::from),
    );
    found(Check::PopsMatchLog, pops::check(&evidence.values, &replay.commands).err());
    found(Check::MessagesMatchLog, messages::check(&evidence.values, &replay.commands).err());
    found(Check::TimePasses, time::check(calls, log).err());
    match &requests {
        Ok(requests) => {
            found(Check::RequestsTakeEffectOnce, None);
            let meant = responses::match_without_index(calls, &replay.commands, requests);
            found(Check::AnswersWithoutIndexMatchLog, meant.err());
            found(Check::CommandsWereAskedFor, responses::belong(calls, requests).err());
            found(Check::RealTimeIsKept, order::check(calls, requests, &acknowledged).err());
        }
        Err(problem) => found(Check::RequestsTakeEffectOnce, Some(problem.clone())),
    }
    (replay, problems)
}

/// Number of repeats that a node answered from a session record restored from its store.
fn after_restart(log: &Committed, commands: &Commands) -> u64 {
    let mut first = BTreeMap::new();
    let mut hits = 0;
    for (index, replayed) in commands {
        let Some(request) = replayed.request else { continue };
        let done = *first.entry((request.session, request.sequence)).or_insert(*index);
        if replayed.done == millstream_streams_model::Done::Before {
            let read = |life: &Life| life.began.is_some_and(|began| done <= began && began < *index);
            hits += log.lives().values().flatten().filter(|life| read(life) && Some(*index) <= life.applied).count();
        }
    }
    hits as u64
}
