//! A set of actions, by their positions in the command table.

use millstream_streams::redis::{CommandSpec, table};

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) struct ActionSet([u64; table::LEN.div_ceil(64)]);

impl ActionSet {
    pub(super) fn set(&mut self, action: &CommandSpec, is_in: bool) {
        let bit = 1 << (action.index % 64);
        if let Some(word) = self.0.get_mut(action.index / 64) {
            if is_in { *word |= bit } else { *word &= !bit }
        }
    }

    pub(super) fn has(&self, action: &CommandSpec) -> bool {
        self.0.get(action.index / 64).is_some_and(|word| word >> (action.index % 64) & 1 == 1)
    }
}
