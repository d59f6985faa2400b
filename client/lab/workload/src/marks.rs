//! Counters of notable events in a run.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;

/// Counters by name. Cheap to clone.
#[derive(Clone, Default)]
pub struct Marks(Arc<Mutex<BTreeMap<&'static str, u64>>>);

impl Marks {
    pub fn mark(&self, name: &'static str) {
        self.add(name, 1);
    }

    /// Adds `count`. A count of 0 does not create the mark.
    pub fn add(&self, name: &'static str, count: u64) {
        if 0 < count {
            *self.0.lock().entry(name).or_default() += count;
        }
    }

    pub fn counts(&self) -> BTreeMap<String, u64> {
        let counts = self.0.lock();
        counts.iter().map(|(name, count)| ((*name).to_owned(), *count)).collect()
    }
}
