//! Recognises that all endpoints are held in a way that only an operator ends.

use std::collections::{BTreeMap, BTreeSet};

use crate::transport::endpoints::Address;

/// The holds that do not end by themselves.
const LASTING: [&str; 4] = ["held", "empty", "standby", "switched"];

/// The refusals by holds that one call has received.
#[derive(Default)]
pub(super) struct Holds {
    kinds: BTreeSet<String>,
    addresses: BTreeSet<Address>,
}

impl Holds {
    /// Records an error of the node at `address`, if its `metadata` name a hold.
    pub(super) fn note(&mut self, address: &Address, metadata: &BTreeMap<String, String>) {
        if let Some(kind) = metadata.get("hold") {
            self.kinds.insert(kind.clone());
            self.addresses.insert(address.clone());
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.kinds.is_empty()
    }

    /// Whether all `endpoints` have the same lasting hold. Different holds mean that a switch is in progress.
    pub(super) fn last_at(&self, endpoints: &[Address]) -> bool {
        self.kinds.len() == 1
            && self.kinds.iter().all(|kind| LASTING.contains(&kind.as_str()))
            && endpoints.iter().all(|endpoint| self.addresses.contains(endpoint))
    }
}
