//! Replays the log through a new state of the core and through the reference model. Both must give the observed
//! outcomes, and the new state must have the same rows as the observed states.

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};

use millstream_streams::{Command, NoBlocks, Outcome, Proposal, Refusal, State};
use millstream_streams_model::{Audit, Cluster, Done};

use super::finding::{Finding, Place};
use super::log::Committed;
use super::projection::Projection;
use super::queues::Ledgers;
use super::replayed::Replayed;
use super::states::States;
use super::{merged, permissions};
use crate::checks::Check;

/// The commands of a log, by index.
pub type Commands = BTreeMap<u64, Replayed>;

/// Called with the model after each entry, and with the entry's command.
pub(super) type Ask<'a> = dyn FnMut(u64, &Cluster, Option<&Replayed>) -> Result<(), String> + 'a;

/// The result of a replay.
#[derive(Debug, Default)]
pub(super) struct Replay {
    /// The commands, up to the first wrong outcome.
    pub commands: Commands,
    /// The first wrong outcome.
    pub outcomes: Option<Finding>,
    /// The first difference between an observed state and the new one.
    pub states: Option<Finding>,
    /// The first command that was applied without a permission.
    pub permissions: Option<Finding>,
    /// The first request whose outcome depended on the others in its entry.
    pub merged: Option<Finding>,
    /// The first broken guarantee of the group with a policy.
    pub policy: Option<Finding>,
    /// The same of the queues.
    pub queues: Option<Finding>,
    pub ledgers: Ledgers,
    /// The first error of [`Ask`].
    pub responses: Option<Finding>,
    /// Number of queries compared.
    pub queries: u64,
    /// The checks that were made on this replay.
    pub checked: Vec<Check>,
}

/// The commands of a log without the model. Payloads are unknown.
pub(super) fn commands(log: &Committed) -> Commands {
    let command = |(index, applied): (u64, &super::log::Applied)| {
        let Proposal { request, command, .. } = Proposal::decode(&applied.proposal).ok()?;
        let outcome = applied.outcome.clone()?;
        let refused = matches!(
            outcome,
            Err(Refusal::SessionNotFound { .. }
                | Refusal::SequenceOutOfWindow { .. }
                | Refusal::SequenceReused { .. }
                | Refusal::TooManyRequestKeys
                | Refusal::Offloaded(_)
                | Refusal::UsersChanged { .. })
        );
        let done = match applied.repeated {
            true => Done::Before,
            false if refused => Done::NotTaken,
            false => Done::Now,
        };
        Some((index, Replayed { command, request, outcome, done, payloads: Vec::new(), effects: Vec::new() }))
    };
    let mut commands: Commands = log.entries().filter_map(command).collect();
    let last_scripts = commands.iter().rfind(|(_, it)| matches!(it.command, Command::CommitScripts(_)));
    let Some((&last_scripts, _)) = last_scripts else { return commands };
    let mut state = State::before_first_entry();
    for (index, replayed) in commands.range_mut(..=last_scripts) {
        replayed.effects = effects(&state, &replayed.command);
        // The replay reports an entry that cannot be applied.
        if log.entry(*index).is_none_or(|entry| state.apply(*index, &entry.proposal, &NoBlocks, false).is_err()) {
            break;
        }
    }
    commands
}

/// The outcomes that the effects of scripts have in a state. Empty if the scripts ran on another state.
fn effects(state: &State, command: &Command) -> Vec<Outcome> {
    let commit = match command {
        Command::CommitScripts(commit) if commit.after == state.applied_index() => commit,
        _ => return Vec::new(),
    };
    let mut trial = state.trial(commit.now_ms, commit.bytes_max);
    commit.effects.iter().map_while(|effect| trial.replay(effect, &NoBlocks).ok()).collect()
}

pub(super) fn replay(log: &Committed, states: &States, mut audit: Option<&mut Audit>, ask: &mut Ask<'_>) -> Replay {
    let mut replay = Replay::default();
    let (mut fresh, mut cluster) = (State::before_first_entry(), Cluster::default());
    cluster.model.ignores_other_databases = true;
    let mut projection = Projection::default();
    let mut seen = states.indexes().peekable();
    for (index, applied) in log.entries() {
        let here = |problem| Place::Entry(index).finding(problem);
        if !applied.proposal.is_empty() {
            if let (Some(outcome), None, false) = (&applied.outcome, &replay.merged, applied.repeated)
                && let Ok(proposal) = Proposal::decode(&applied.proposal)
            {
                replay.merged = merged::check(index, &fresh, &proposal, outcome).err().map(here);
            }
            let stepped = step(&mut fresh, &mut cluster, index, applied);
            // Also if the model disagrees, because a broken guarantee is the better explanation.
            if let (Some(audit), Some(Ok(reply)), None) = (&mut audit, &applied.outcome, &replay.policy)
                && let Some(proposal) = Proposal::decode(&applied.proposal).ok().filter(|_| !applied.repeated)
            {
                let audited = audit.step(&proposal.command, reply, &fresh);
                replay.policy = audited.err().map(|problem| here(format!("entry {index}: {problem}")));
            }
            if let (Some(outcome), None, false) = (&applied.outcome, &replay.queues, applied.repeated)
                && let Ok(proposal) = Proposal::decode(&applied.proposal)
            {
                let checked = projection.step(&proposal.command, outcome);
                replay.queues = checked.err().map(|problem| here(format!("entry {index}: {problem}")));
            }
            match stepped {
                Ok(done) => {
                    let took_effect = done.done == Done::Now && done.outcome.is_ok();
                    if took_effect && replay.permissions.is_none() {
                        replay.permissions = permissions::check(index, &cluster, &done.command).err().map(here);
                    }
                    if replay.queues.is_none() {
                        let checked = replay.ledgers.step(&done, &fresh);
                        replay.queues = checked.err().map(|problem| here(format!("entry {index}: {problem}")));
                    }
                    replay.commands.insert(index, done);
                }
                Err(problem) => {
                    replay.outcomes = Some(here(format!("entry {index}: {problem}")));
                    return replay;
                }
            }
        }
        while let Some(at) = seen.next_if(|at| *at <= index) {
            if replay.states.is_none() && at == index {
                replay.states = states.compare(index, &fresh, &NoBlocks).err().map(here);
            }
        }
        if replay.responses.is_none() {
            replay.responses = ask(index, &cluster, replay.commands.get(&index)).err().map(here);
        }
    }
    replay
}

fn step(
    fresh: &mut State,
    cluster: &mut Cluster,
    index: u64,
    applied: &super::log::Applied,
) -> Result<Replayed, String> {
    let Some(observed) = &applied.outcome else { return Err("a command without an outcome".into()) };
    let proposal = Proposal::decode(&applied.proposal).map_err(|error| format!("it does not decode: {error}"))?;
    let effects = effects(fresh, &proposal.command);
    let again = fresh.apply(index, &applied.proposal, &NoBlocks, false);
    let again = again.map_err(|error| format!("a new state cannot apply it: {error}"))?;
    if (&again.outcome, again.repeated) != (observed, applied.repeated) {
        return Err(format!("a new state returns {:?}\nobserved: {observed:?}", again.outcome));
    }
    // The model panics if it contradicts itself.
    let judged = catch_unwind(AssertUnwindSafe(|| match proposal.command {
        Command::CommitScripts(_) => cluster.step_scripts(index, &proposal, observed, &effects).map(|()| Done::Now),
        _ => cluster.step(index, &proposal, observed, applied.repeated),
    }));
    let judged = judged.unwrap_or_else(|_| Err("the model panicked".into()));
    let Proposal { request, command, .. } = proposal;
    let done = judged.map_err(|problem| format!("{command:?}: the model does not agree.\n{problem}"))?;
    let payloads = std::mem::take(&mut cluster.model.payloads);
    Ok(Replayed { command, request, outcome: observed.clone(), done, payloads, effects })
}
