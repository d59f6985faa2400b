//! Digests of the state at certain log indexes, which replicas compare ([`super::compare`]).

use std::collections::VecDeque;
use std::sync::Arc;

use millstream_node_network::{Sample, StateDigest};
use millstream_node_world::spawn;
use millstream_streams::SAMPLE_VERSION;
use parking_lot::{Mutex, MutexGuard};

use super::failure::NodeFailure;
use crate::shared::{Machine, Shared};

/// A digest is recorded at each log index that is a multiple of this.
pub(crate) const STEP: u64 = 1_024;
/// Number of digests that are kept. A replica that is further behind is compared when it has caught up.
pub(crate) const KEPT: usize = 64;

/// The newest digests of this replica, and the result of comparing them with others.
#[derive(Default)]
pub(crate) struct Digests(Mutex<Memory>);

#[derive(Default)]
struct Memory {
    /// The newest last.
    digests: VecDeque<StateDigest>,
    comparison: Comparison,
}

/// The result of comparing the replicas' states. Only a node that leads, or led, has one.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Comparison {
    /// The newest log index at which all replicas that answered had the same state; 0 if there is none yet.
    pub equal_index: u64,
    /// Describes a difference between states that no majority resolves; `None` if the last comparison found none.
    pub disputed: Option<String>,
}

impl Digests {
    fn lock(&self) -> MutexGuard<'_, Memory> {
        self.0.lock()
    }

    /// Records the digest and a sample of the state at the index that it has applied. The blocks of the sample are read
    /// in the background: apply does not wait for them.
    pub(crate) fn record_state(self: &Arc<Self>, shared: &Arc<Shared>, machine: &Machine) {
        let index = machine.applied_index();
        self.record(index, machine.state.digest());
        let plan = machine.state.sample(index);
        let shared = shared.clone();
        let digests = self.clone();
        spawn(async move {
            let blocks = shared.blocks.clone();
            let hash = shared.world.blocking(move || plan.finish(&*blocks).map_err(std::io::Error::other)).await;
            // An error may mean that the state has moved on. Damage has been reported where it was read.
            if let Ok(hash) = hash {
                digests.add_sample(index, Sample { version: SAMPLE_VERSION, hash });
            }
        });
    }

    fn record(&self, index: u64, digest: u128) {
        let mut memory = self.lock();
        if memory.digests.len() == KEPT {
            memory.digests.pop_front();
        }
        memory.digests.push_back(StateDigest { index, digest, sample: None });
    }

    /// Adds the sample taken at `index`, if its digest is still kept.
    fn add_sample(&self, index: u64, sample: Sample) {
        if let Some(digest) = self.lock().digests.iter_mut().find(|digest| digest.index == index) {
            digest.sample = Some(sample);
        }
    }

    /// Removes all digests, because the state was replaced.
    pub(crate) fn clear(&self) {
        self.lock().digests.clear();
    }

    /// The newest last.
    pub(crate) fn all(&self) -> Vec<StateDigest> {
        self.lock().digests.iter().copied().collect()
    }

    /// Compares these digests with those that a majority of the voters has. If one differs, marks the state store of
    /// this node as corrupt, which stops the node.
    pub(crate) fn check(&self, failure: &NodeFailure, agreed: &[StateDigest]) {
        for ours in self.all() {
            let mixed_up = millstream_streams::mutant!(DigestsMixedUp);
            let found = agreed.iter().find(|theirs| theirs.index == ours.index || mixed_up);
            let Some(theirs) = found else { continue };
            let samples_differ = match (ours.sample, theirs.sample) {
                (Some(ours), Some(theirs)) => ours.version == theirs.version && ours.hash != theirs.hash,
                _ => false,
            };
            if ours.digest != theirs.digest || samples_differ {
                failure.mark_corrupt(&format!(
                    "at log index {} it differs from the state that a majority of the nodes has",
                    ours.index
                ));
                return;
            }
        }
    }

    pub(crate) fn comparison(&self) -> Comparison {
        self.lock().comparison.clone()
    }

    /// Stores the result of a comparison, and logs a new dispute as an error.
    pub(super) fn set_comparison(&self, equal_index: u64, disputed: Option<String>) {
        let mut memory = self.lock();
        if let Some(message) = &disputed
            && memory.comparison.disputed.as_ref() != Some(message)
        {
            tracing::error!("{message}");
        }
        memory.comparison.disputed = disputed;
        memory.comparison.equal_index = memory.comparison.equal_index.max(equal_index);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_newest_digests_are_kept() {
        let digests = Digests::default();
        for index in 1..=100 {
            digests.record(index, u128::from(index));
        }
        digests.add_sample(100, Sample { version: 1, hash: 9 });
        digests.add_sample(1, Sample { version: 1, hash: 9 });
        let all = digests.all();
        assert_eq!((all.len(), all[0].index), (KEPT, 37));
        assert!(all[63].sample.is_some() && all[62].sample.is_none());
        digests.clear();
        assert!(digests.all().is_empty());
    }
}
