//! Lets a test observe the state of a replica. The [probe of the world](millstream_node_world::Probe) reports all other events.

use std::sync::Weak;

use millstream_streams::{Blocks, Outcome, State};

/// The replica calls these methods under the lock of its state: they must return soon and must not call the replica.
pub trait StateProbe: Send + Sync + 'static {
    /// The entry at `index` and `term` was applied to this node's state, for the first time or again after a restart.
    /// `proposal`: the bytes of the command that it has or completes, empty if there is none; `outcome`: that of the
    /// command. `repeated`: the session had the outcome already, and nothing was executed.
    fn applied(&self, index: u64, term: u64, proposal: &[u8], outcome: Option<&Outcome>, repeated: bool) {
        let _ = (index, term, proposal, outcome, repeated);
    }

    /// The state was replaced by a stored or received one, in which all entries up to `index` are applied.
    fn restored(&self, index: u64, state: &State, blocks: &dyn Blocks) {
        let _ = (index, state, blocks);
    }

    /// A checkpoint of the state begins. All entries up to `index` are applied.
    fn checkpoint(&self, index: u64, state: &State, blocks: &dyn Blocks) {
        let _ = (index, state, blocks);
    }

    /// The replica has started. `access` gives access to its state while it runs.
    fn started(&self, access: Weak<dyn StateAccess>) {
        let _ = access;
    }
}

/// Access to the state of a node from outside.
pub trait StateAccess: Send + Sync {
    /// Calls `see` with the index of the last applied entry, the state, and the source of its stored blocks. Holds the
    /// lock of the state during the call.
    fn with_state(&self, see: &mut dyn FnMut(u64, &State, &dyn Blocks));
}
