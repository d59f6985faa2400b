//! Runs the simulation, and checks it after every step.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

use millstream_client::NodeRole;

use super::{Cluster, FRESH, Failure, Life, WRITING_SOON, failure, host, panics};
use crate::checks::Check;
use crate::entropy;
use crate::invariants::{NodeView, TickView};
use crate::net::Between;

/// Interval at which conditions are evaluated, in milliseconds. A multiple of every possible tick.
const COMPARE_INTERVAL_MS: u128 = 50;

impl Cluster {
    /// Records the start of a phase.
    pub fn phase(&self, what: &str) {
        self.trace.line("phase", format_args!("{what}"));
        tracing::info!("{what}");
        self.record(|recording, now| recording.timeline.phases.push((now, what.to_owned())));
    }

    pub fn step(&mut self) -> Result<(), Failure> {
        self.record_state();
        match catch_unwind(AssertUnwindSafe(|| self.sim.step())) {
            Ok(Ok(_)) => {}
            Ok(Err(error)) => return Err(failure(Check::NoHostFails, error)),
            Err(_) => return Err(failure(Check::NothingPanics, panics::first())),
        }
        entropy::set_time(&self.time, self.sim.elapsed());
        self.check_invariants()?;
        self.check_after_step()
    }

    /// Checks after every step, except the invariants.
    pub(super) fn check_after_step(&mut self) -> Result<(), Failure> {
        let now = self.elapsed();
        if let Some(violation) = self.witness.violation() {
            return Err(failure(violation.property, violation.problem));
        }
        for (name, words) in self.stops.take() {
            let Some(node) = self.nodes.iter_mut().find(|node| node.name == name) else { continue };
            // A process that was killed or has crashed may report any error.
            let is_excused = now < node.excused_until || node.disk.has_crashed() || node.life != Life::Runs;
            if !is_excused {
                let check =
                    if words.starts_with(host::NOT_STARTED) { Check::NodesStart } else { Check::NodesKeepRunning };
                return Err(failure(check, format!("{name} {words}")));
            }
            self.trace.line("nemesis", format_args!("{name} {words}"));
            tracing::info!("{name} {words}");
            node.has_stopped = node.life == Life::Runs && !node.disk.has_crashed();
            self.stopped.push((name, words));
        }
        if !self.is_check_due() {
            return Ok(());
        }
        let all_is_well = self.applied_links.values().all(|between| *between == Between::default())
            && self.nodes.iter().all(|node| !node.is_member || node.life == Life::Runs);
        for node in &mut self.nodes {
            let Some(status) = self.observer.status(&node.endpoint, now.saturating_sub(FRESH)) else { continue };
            if status.role() == NodeRole::Leader && node.led_term < status.term {
                node.led_term = status.term;
                self.marks.mark("leader_elected");
                if !all_is_well {
                    self.marks.mark("leader_elected_under_fault");
                }
            }
        }
        Ok(())
    }

    pub(super) fn check_invariants(&mut self) -> Result<(), Failure> {
        let nodes = self.nodes.iter().map(|node| NodeView { id: node.id, disk: &node.disk, directory: &node.data_dir });
        let (nodes, events) = (nodes.collect::<Vec<_>>(), self.events.take());
        let view = TickView { at: self.time.elapsed(), nodes: &nodes, events: &events };
        self.invariants.check(&view).map_err(|violation| failure(violation.invariant, violation.problem))
    }

    pub fn run_for(&mut self, duration: Duration) -> Result<(), Failure> {
        let end = self.elapsed() + duration;
        while self.elapsed() < end {
            self.step()?;
        }
        Ok(())
    }

    /// Runs until `condition` holds, and fails `check` after `limit`.
    pub fn run_until(
        &mut self,
        check: Check,
        limit: Duration,
        condition: impl Fn(&Self) -> bool,
    ) -> Result<(), Failure> {
        let end = self.elapsed() + limit;
        while !(self.is_check_due() && condition(self)) {
            if end <= self.elapsed() {
                self.record_check(check);
                return Err(failure(check, format!("not within {limit:?}; {}", self.describe())));
            }
            self.step()?;
        }
        self.record_check(check);
        Ok(())
    }

    /// Runs until at least `count` of these nodes write to their disks, when a power cut can lose data. Continues after
    /// [`WRITING_SOON`] in any case.
    pub fn run_until_writing(&mut self, nodes: &[String], count: usize) -> Result<(), Failure> {
        let end = self.elapsed() + WRITING_SOON;
        while self.elapsed() < end && nodes.iter().filter(|node| self.disk(node).is_writing()).count() < count {
            self.step()?;
        }
        Ok(())
    }

    /// Whether conditions are evaluated in this step. Evaluating them takes time, and the nodes' status is not updated
    /// more often.
    pub fn is_check_due(&self) -> bool {
        let ms = self.elapsed().as_millis();
        ms.is_multiple_of(COMPARE_INTERVAL_MS)
    }
}
