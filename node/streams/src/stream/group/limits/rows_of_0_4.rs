//! The deferred entries in rows of 0.4.0. Trims and queries must respect them until the next read converts them.

use std::collections::BTreeMap;

use super::Limits;
use super::flow::Deferred;

impl Limits {
    pub(crate) fn has_deferred_0_4(&self) -> bool {
        self.flow().is_some_and(|flow| !flow.deferred.is_empty())
    }

    /// By partition.
    pub(crate) fn deferred_0_4(&self) -> impl Iterator<Item = (u64, Deferred)> {
        self.flow().into_iter().flat_map(|flow| flow.deferred.iter().map(|(partition, it)| (*partition, *it)))
    }

    pub(crate) fn deferred_0_4_of(&self, partition: u64) -> Option<Deferred> {
        self.flow()?.deferred.get(&partition).copied()
    }

    /// The deferred entries to change; `None` without a policy.
    pub(crate) fn deferred_0_4_mut(&mut self) -> Option<&mut BTreeMap<u64, Deferred>> {
        Some(&mut self.flow_mut()?.deferred)
    }

    /// Makes the deferred entries count as read.
    pub(crate) fn forget_deferred_0_4(&mut self) {
        if self.has_deferred_0_4()
            && let Some(deferred) = self.deferred_0_4_mut()
        {
            deferred.clear();
        }
    }
}
