//! The writes of a [`Trial`](crate::Trial), which are proposed at its end.

use crate::commands::Command;
use crate::keyspace::Keyspace;
use crate::state::State;

/// The writes that have changed something in a trial, in their order.
#[derive(Debug)]
pub struct Effects {
    commands: Vec<Command>,
    bytes: usize,
    /// A clone of the key space after the first `saved_len` effects.
    saved: Keyspace,
    saved_len: usize,
    /// The limit on the entries of each effect.
    pub(super) bytes_max: u64,
}

impl Effects {
    /// No effects, in a trial that starts with `state`.
    pub(crate) fn new(state: &State, bytes_max: u64) -> Self {
        Effects { commands: Vec::new(), bytes: 0, saved: state.keyspace.clone(), saved_len: 0, bytes_max }
    }

    pub(crate) fn push(&mut self, effect: Command) {
        self.bytes += effect.byte_len_in_batch();
        self.commands.push(effect);
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &Command> {
        self.commands.iter()
    }

    pub fn len(&self) -> usize {
        self.commands.len()
    }

    pub fn is_empty(&self) -> bool {
        self.commands.is_empty()
    }

    /// Their approximate size in the log.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    pub(crate) fn into_commands(self) -> Vec<Command> {
        self.commands
    }

    /// Keeps the first `len` effects, whose size is `bytes`.
    pub(super) fn truncate(&mut self, len: usize, bytes: usize) {
        self.commands.truncate(len);
        self.bytes = bytes;
    }

    /// Clones the key space of a state that has exactly these effects. It must follow each undo, so that no effect is applied again
    /// more than once, and the clone has none that was removed.
    pub(super) fn save(&mut self, state: &State) {
        self.saved = state.keyspace.clone();
        self.saved_len = self.len();
    }

    /// The last clone, and the effects since then.
    pub(super) fn saved(&self) -> (Keyspace, &[Command]) {
        (self.saved.clone(), self.commands.get(self.saved_len..).unwrap_or_default())
    }
}
