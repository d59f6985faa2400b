//! Counts the events that the simulation uses to measure its coverage, and records those of traces.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use millstream_node_world::{MARKS, Probe};

use super::{Metrics, Traces};

/// Counts marks, records what traces need, and passes everything on to another probe.
pub struct Counted {
    pub metrics: Arc<Metrics>,
    pub next: Arc<dyn Probe>,
}

impl Counted {
    fn traces(&self, note: impl FnOnce(&Traces)) {
        if let Some(traces) = &self.metrics.traces {
            note(traces);
        }
    }
}

impl Probe for Counted {
    fn applied_payload(&self, index: u64, term: u64, payload: &[u8]) {
        self.traces(|traces| traces.applied(index));
        self.next.applied_payload(index, term, payload);
    }

    fn appended(&self, index: u64) {
        self.traces(|traces| traces.appended(index));
        self.next.appended(index);
    }

    fn members_appended(&self, index: u64) {
        self.next.members_appended(index);
    }

    fn synced(&self, first: u64, next: u64) {
        self.traces(|traces| traces.synced(first, next));
        self.next.synced(first, next);
    }

    fn answered(&self, index: u64, name: &'static str, arrived: Duration) {
        self.traces(|traces| traces.answered(index, name, arrived));
        self.next.answered(index, name, arrived);
    }

    fn committed(&self, index: u64, term: u64) {
        self.traces(|traces| traces.committed(index));
        self.next.committed(index, term);
    }

    fn mark(&self, name: &'static str) {
        let at = MARKS.binary_search_by_key(&name, |(name, _)| name);
        if let Some(counter) = at.ok().and_then(|at| self.metrics.events.get(at)) {
            counter.fetch_add(1, Ordering::Relaxed);
        }
        self.next.mark(name);
    }
}
