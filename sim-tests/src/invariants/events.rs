//! Events that nodes report through their probes.

use std::sync::Arc;

use millstream_node::replica::StateProbe;
use millstream_node::world::Probe;
use millstream_streams::{Blocks, State};
use parking_lot::Mutex;

use crate::trace::fingerprint;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Event {
    pub node: u64,
    pub kind: EventKind,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum EventKind {
    /// The node knows that all entries up to `index` are committed.
    Committed {
        index: u64,
        /// Term of the entry at `index`.
        term: u64,
    },
    /// The node applies the entry at `index`.
    Applied {
        index: u64,
        term: u64,
        /// Hash of the proposal, which is empty for blank entries and memberships.
        proposal: u64,
    },
    /// The node has restored or installed a state up to `index`.
    Restored { index: u64 },
    /// The node uses the members in the entry at `index`, which need not be durable yet.
    MembersAppended { index: u64 },
}

/// The events of all nodes, in order. Cheap to clone; shared by the [`Listener`] of each node and the driver.
#[derive(Debug, Clone, Default)]
pub struct Events(Arc<Mutex<Vec<Event>>>);

impl Events {
    pub fn push(&self, node: u64, kind: EventKind) {
        self.0.lock().push(Event { node, kind });
    }

    /// Returns and removes all events.
    pub fn take(&self) -> Vec<Event> {
        std::mem::take(&mut *self.0.lock())
    }

    pub fn listener(&self, node: u64) -> Listener {
        Listener { node, events: self.clone() }
    }
}

/// A probe that records the events that the invariants need.
#[derive(Debug, Clone)]
pub struct Listener {
    node: u64,
    events: Events,
}

impl StateProbe for Listener {
    fn restored(&self, index: u64, _: &State, _: &dyn Blocks) {
        self.events.push(self.node, EventKind::Restored { index });
    }
}

impl Probe for Listener {
    fn applied_payload(&self, index: u64, term: u64, payload: &[u8]) {
        self.events.push(self.node, EventKind::Applied { index, term, proposal: fingerprint(payload) });
    }

    fn members_appended(&self, index: u64) {
        self.events.push(self.node, EventKind::MembersAppended { index });
    }

    fn committed(&self, index: u64, term: u64) {
        self.events.push(self.node, EventKind::Committed { index, term });
    }
}
