//! Collects the [`Timeline`] of a run.
//!
//! During the run, nothing here may write to the trace or create a hash map, whose keys come from the simulation's random numbers: a run must be
//! the same with and without a recording.

use millstream_text::number::grouped;
use millstream_timeline::{CheckResult, Failure, Fault, Lane, Timeline};

use crate::checks::{self, Check, Evidence, Violation};
use crate::describe::Description;

pub(crate) struct Recording {
    pub(crate) timeline: Timeline,
    /// The current faults of links.
    pub(crate) links: Vec<Description>,
    /// What the checks of the history got and found, if they have run.
    pub(crate) history: Option<(Evidence, Vec<Violation>)>,
    /// The active faults, with their indexes in the timeline.
    active: Vec<(Description, usize)>,
    /// How often the driver has made each of its own checks.
    counts: Vec<(Check, u64)>,
}

impl Recording {
    pub(crate) fn new(nodes: Vec<String>) -> Self {
        let nodes = nodes.into_iter().map(|name| Lane { name, ..Lane::default() }).collect();
        let timeline = Timeline { nodes, ..Timeline::default() };
        Self { timeline, links: Vec::new(), history: None, active: Vec::new(), counts: Vec::new() }
    }

    /// Adds a fault that has ended.
    pub(crate) fn add_fault(&mut self, start_ms: u64, end_ms: u64, fault: Description) {
        let lane = |host: &String| self.timeline.nodes.iter().position(|lane| lane.name == *host);
        let nodes = fault.hosts.iter().filter_map(lane).collect();
        self.timeline.faults.push(Fault { start_ms, end_ms, kind: fault.kind, description: fault.text, nodes });
    }

    /// Starts those of `faults` that are new, and ends the active ones that are missing.
    pub(crate) fn set_faults(&mut self, now_ms: u64, faults: Vec<Description>) {
        self.active.iter().for_each(|(_, index)| self.timeline.faults[*index].end_ms = now_ms);
        self.active.retain(|(active, _)| faults.contains(active));
        for fault in faults {
            if !self.active.iter().any(|(active, _)| *active == fault) {
                self.active.push((fault.clone(), self.timeline.faults.len()));
                self.add_fault(now_ms, now_ms, fault);
            }
        }
    }

    /// Counts a check of the driver.
    pub(crate) fn count(&mut self, check: Check) {
        match self.counts.iter_mut().find(|(counted, _)| *counted == check) {
            Some((_, count)) => *count += 1,
            None => self.counts.push((check, 1)),
        }
    }

    /// Adds a check, or replaces its earlier result.
    pub(crate) fn set_result(&mut self, result: CheckResult) {
        match self.timeline.checks.iter_mut().find(|earlier| earlier.name == result.name) {
            Some(earlier) => *earlier = result,
            None => self.timeline.checks.push(result),
        }
    }

    /// `failures` are those of the whole run. Each that no result has yet is what has ended the run.
    pub(crate) fn finish(mut self, now_ms: u64, failures: impl Iterator<Item = (Check, String)>) -> Timeline {
        self.set_faults(now_ms, Vec::new());
        if let Some((evidence, violations)) = &self.history {
            self.timeline.checks.splice(..0, checks::names().map(|check| CheckResult::of(check, evidence, violations)));
        }
        for (check, count) in std::mem::take(&mut self.counts) {
            self.set_result(passed(check, count, if count == 1 { "time" } else { "times" }));
        }
        let checks = &mut self.timeline.checks;
        for (check, problem) in failures {
            let failure = Failure { problem, at_ms: Some(now_ms), calls: Vec::new() };
            match checks.iter_mut().find(|result| result.name == check.name()) {
                Some(result) => _ = result.failure.get_or_insert(failure),
                None => checks.push(CheckResult { failure: Some(failure), ..passed(check, 1, "time") }),
            }
        }
        self.timeline.faults.sort_by_key(|fault| fault.start_ms);
        Timeline { duration_ms: now_ms, ..self.timeline }
    }
}

/// A check that has examined `count` of `things`.
pub(crate) fn passed(check: Check, count: u64, things: &str) -> CheckResult {
    CheckResult { name: check.name().to_owned(), counted: format!("{} {things}", grouped(count)), failure: None }
}

#[cfg(test)]
mod tests {
    use millstream_timeline::FaultKind;

    use super::*;

    #[test]
    fn a_fault_lasts_while_it_is_seen() {
        let kill = |node: &str| Description::new(FaultKind::Process, &[node], "kill");
        let mut recording = Recording::new(vec!["n1".into(), "n2".into()]);
        recording.set_faults(10, vec![kill("n2")]);
        recording.set_faults(20, vec![kill("n1"), kill("n2")]);
        recording.set_faults(30, vec![kill("n1")]);
        recording.set_faults(40, vec![kill("n1"), kill("n2")]);
        let faults = recording.finish(50, std::iter::empty()).faults;
        let spans: Vec<_> = faults.iter().map(|fault| (fault.nodes[0], fault.start_ms, fault.end_ms)).collect();
        assert_eq!(spans, [(1, 10, 30), (0, 20, 50), (1, 40, 50)]);
    }

    #[test]
    fn the_failure_that_ends_a_run_gets_its_time() {
        let mut recording = Recording::new(Vec::new());
        recording.set_result(passed(Check::VotesGrow, 7, "steps"));
        recording.count(Check::WorkGoesOn);
        recording.count(Check::WorkGoesOn);
        let checks = recording.finish(50, [(Check::VotesGrow, "lost".to_owned())].into_iter()).checks;
        let found: Vec<_> = checks.iter().map(|it| (&*it.counted, it.failure.as_ref().map(|it| it.at_ms))).collect();
        assert_eq!(found, [("7 steps", Some(Some(50))), ("2 times", None)]);
    }
}
