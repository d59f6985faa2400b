//! The probe that reports the events of a node to the witness.

use std::sync::Weak;

use bytes::Bytes;
use millstream_node::replica::{StateAccess, StateProbe};
use millstream_node::world::Probe;
use millstream_streams::{Blocks, Outcome, Part, Reply, State};

use super::Witness;
use super::coverage::mark_outcome;
use super::log::Applied;
use crate::checks::Check;

/// The probe of one process.
pub struct NodeProbe {
    node: String,
    witness: Witness,
}

impl Witness {
    /// Creates the probe for a new process of a node.
    pub fn probe(&self, node: &str) -> NodeProbe {
        let mut inner = self.lock();
        inner.node_states.remove(node);
        inner.log.begin(node);
        NodeProbe { node: node.to_owned(), witness: self.clone() }
    }
}

impl NodeProbe {
    /// See [`Witness::recount`].
    pub fn recount(&self, state: &State) {
        self.witness.recount(&self.node, state);
    }
}

impl StateProbe for NodeProbe {
    fn applied(&self, index: u64, term: u64, proposal: &[u8], outcome: Option<&Outcome>, repeated: bool) {
        if repeated {
            self.mark("dedup_hit");
        }
        if let Some(outcome) = outcome {
            mark_outcome(outcome, &mut |mark| self.mark(mark));
        }
        let applied = Applied { term, proposal: Bytes::copy_from_slice(proposal), outcome: outcome.cloned(), repeated };
        let mut inner = self.witness.lock();
        let now = inner.trace.elapsed();
        inner.applied_at.entry(index).or_insert(now);
        inner.trace_applied(&self.node, index, &applied);
        if matches!(outcome, Some(Ok(Reply::Offloaded(_)))) {
            inner.segments.note(&applied.proposal);
        }
        inner.states.grew(proposal.len());
        let seen = inner.log.applied(&self.node, index, &applied);
        inner.note(Check::AllApplyTheSame, seen);
    }

    fn restored(&self, index: u64, state: &State, blocks: &dyn Blocks) {
        self.recount(state);
        let mut inner = self.witness.lock();
        let seen = inner.log.restored(&self.node, index);
        inner.note(Check::AllApplyTheSame, seen);
        let seen = inner.states.observe(&format!("{} (restored)", self.node), index, state, blocks);
        inner.note(Check::ReplicasAreTheSame, seen);
    }

    fn checkpoint(&self, index: u64, state: &State, blocks: &dyn Blocks) {
        self.recount(state);
        let mut inner = self.witness.lock();
        inner.checkpoints += 1;
        if inner.within_commands.contains(&index) {
            let problem =
                format!("{} begins a checkpoint at {index}, which is not the last part of its command", self.node);
            inner.note(Check::CheckpointsEndBetweenCommands, Err(problem));
        }
        let seen = inner.segments.check(&self.node, state, blocks);
        inner.note(Check::LoadedSegmentsAreUnchanged, seen);
        if inner.states.can_afford() {
            let seen = inner.states.observe(&format!("{} (checkpoint)", self.node), index, state, blocks);
            inner.note(Check::ReplicasAreTheSame, seen);
        }
    }

    fn started(&self, access: Weak<dyn StateAccess>) {
        self.witness.lock().node_states.insert(self.node.clone(), access);
    }
}

impl Probe for NodeProbe {
    fn applied_payload(&self, index: u64, _: u64, payload: &[u8]) {
        if Part::decode(&Bytes::copy_from_slice(payload)).is_some_and(|part| part.number + 1 < part.count) {
            self.witness.lock().within_commands.insert(index);
        }
    }

    fn committed(&self, index: u64, _: u64) {
        let mut inner = self.witness.lock();
        let seen = inner.log.committed(&self.node, index);
        inner.note(Check::CommitsAreFinal, seen);
    }

    fn mark(&self, name: &'static str) {
        self.witness.lock().mark(&self.node, name);
    }
}
