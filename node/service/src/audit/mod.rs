//! Records who has executed a destructive or administrative command. The node that has the client does that.
//!
//! `rules` describes the commands, `log` limits and writes their records, and `upload` archives those.

pub(crate) mod log;
pub(crate) mod rules;
mod upload;

use std::collections::BTreeSet;
use std::slice;

use millstream_node_archive::Point;
use millstream_node_replica::Committed;
use millstream_streams::{Command, Key, Reply};

use crate::audit::log::Loss;
pub use crate::audit::log::{Action, Effect, Record, text};
use crate::audit::rules::{Overwrite, join_losses};
pub use crate::audit::upload::{OBJECT_SPAN_MS, objects};
use crate::{Caller, Error, Origin, Records, Result, Service, Unavailable};

/// The actions of commands in progress. If it is dropped, because the client has left, their outcome is recorded as unknown.
pub(crate) struct Audited<'a> {
    service: &'a Service,
    caller: &'a Caller,
    /// Each with the position of its command, and that of its operation in a batch.
    actions: Vec<(usize, usize, Action)>,
}

impl Records<'_> {
    /// Records an action that is no command of a client.
    pub fn audit(self, caller: &Caller, action: Action, effect: Effect) {
        self.0.audit_as(caller.name(), caller.origin, action, effect);
    }
}

impl Service {
    pub(crate) fn audit_as(&self, user: &str, origin: Origin, action: Action, effect: Effect) {
        self.audit_log.add(user, origin, action, effect, || self.present_point());
    }

    fn present_point(&self) -> Point {
        Point { log_index: self.replica.position().applied_index, unix_ms: self.replica.time().unix_us() / 1_000 }
    }

    /// Must be called before the commands are executed, because it looks up what they will delete.
    pub(crate) fn begin_audit<'a>(&'a self, caller: &'a Caller, commands: &[Command]) -> Audited<'a> {
        let summary = |key: &Key| self.replica.with_state(|state| state.key_summary(key));
        let operations = commands.iter().enumerate().flat_map(|(position, command)| {
            let operations =
                if let Command::Batch(batch) = command { &batch.operations } else { slice::from_ref(command) };
            operations.iter().enumerate().map(move |(n, operation)| (position, n, operation))
        });
        let mut actions: Vec<_> =
            operations.clone().filter_map(|(position, n, it)| Some((position, n, Action::of(it, &summary)?))).collect();
        let mut overwrites =
            operations.filter_map(|(position, n, it)| Some((position, n, Overwrite::of(it)?))).peekable();
        if overwrites.peek().is_some() {
            // A whole pipeline of SETs takes the lock once, and allocates nothing.
            self.replica.with_state(|state| {
                for (position, n, overwrite) in overwrites {
                    actions.extend(overwrite.actions(state).map(|action| (position, n, action)));
                }
            });
            actions.sort_by_key(|(position, n, _)| (*position, *n));
        }
        Audited { service: self, caller, actions }
    }
}

impl Audited<'_> {
    pub(crate) fn end(self, result: &Result<Committed>) {
        self.end_all(result.as_ref().map(slice::from_ref));
    }

    /// `results` are those of the first commands. The others have had no effect.
    pub(crate) fn end_all(mut self, results: std::result::Result<&[Committed], &Error>) {
        let results = match results {
            Err(Error::Unavailable(Unavailable::CommitUnknown(_) | Unavailable::Stopped)) => return,
            results => results.unwrap_or_default(),
        };
        let is_overwrite = |action: &Action| matches!(action.loss, Some(Loss::Set | Loss::Stored));
        // All keys were looked up before the first command, so a SET may follow the command that has destroyed its stream.
        let mut lost = self.actions.iter().any(|(_, _, action)| is_overwrite(action)).then(BTreeSet::new);
        let effect = |position: usize| Effect::Done(results.get(position).map(|result| result.log_index));
        self.record(effect, |position, n, action| {
            let action = action.with_reply(match results.get(position)?.outcome.as_ref().ok()? {
                Reply::Batched(batched) => batched.results.get(n)?.as_ref().ok()?,
                reply => reply,
            })?;
            let was_lost = action.loss.and(lost.as_mut()).is_some_and(|lost| !lost.insert(action.key.clone()));
            (!was_lost || !is_overwrite(&action)).then_some(action)
        });
    }

    /// Records the actions that `complete` returns, command by command.
    fn record(
        &mut self,
        effect: impl Fn(usize) -> Effect,
        mut complete: impl FnMut(usize, usize, Action) -> Option<Action>,
    ) {
        let mut actions = self.actions.drain(..).peekable();
        while let Some(&(position, ..)) = actions.peek() {
            let of_command = std::iter::from_fn(|| actions.next_if(|(next, ..)| *next == position));
            for action in join_losses(of_command.filter_map(|(_, n, action)| complete(position, n, action)).collect()) {
                self.service.records().audit(self.caller, action, effect(position));
            }
        }
    }
}

impl Drop for Audited<'_> {
    fn drop(&mut self) {
        self.record(|_| Effect::Unknown, |_, _, action| Some(action));
    }
}
