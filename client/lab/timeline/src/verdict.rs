//! The results of a run: that of the cluster, and that of the user's program.

use crate::words::{clip, instant, plural};
use crate::{Failure, Judgement, Timeline};

pub(crate) struct Verdict {
    pub judgement: Judgement,
    pub word: &'static str,
    pub reason: String,
}

impl Verdict {
    fn new(judgement: Judgement, reason: String) -> Self {
        let word = match judgement {
            Judgement::Passed => "PASSED",
            Judgement::Failed => "FAILED",
            Judgement::NotJudged => "NOT JUDGED",
        };
        Self { judgement, word, reason }
    }

    /// In the style sheet.
    pub(crate) fn class(&self) -> &'static str {
        self.judgement.look().1
    }
}

impl Timeline {
    /// The results of the cluster, and of the program if the run had one.
    pub fn judgements(&self) -> (Judgement, Option<Judgement>) {
        (self.cluster_verdict().judgement, self.program_verdict().map(|verdict| verdict.judgement))
    }

    /// The titles and failures of the failed checks, by time. Those without a time come last.
    pub(crate) fn failures(&self) -> Vec<(&str, &Failure)> {
        let mut failures: Vec<_> =
            self.checks.iter().filter_map(|check| Some((check.title(), check.failure.as_ref()?))).collect();
        failures.sort_by_key(|(_, failure)| failure.at_ms.unwrap_or(u64::MAX));
        failures
    }

    /// Each verdict with its subject.
    pub(crate) fn verdicts(&self) -> Vec<(&'static str, Verdict)> {
        let program = self.program_verdict().map(|verdict| ("Your program", verdict));
        [("The cluster", self.cluster_verdict())].into_iter().chain(program).collect()
    }

    fn cluster_verdict(&self) -> Verdict {
        let (failures, checks) = (self.failures(), plural(self.checks.len(), "check"));
        if let Some((name, first)) = failures.first() {
            let time = first.at_ms.map(|ms| format!(" at {}", instant(ms))).unwrap_or_default();
            let reason = format!("{} of {checks} failed, first \"{}\"{time}", failures.len(), clip(name, 80));
            Verdict::new(Judgement::Failed, reason)
        } else if let Some(step) = &self.refused_step {
            let reason = format!("{checks} found no violation, but the run skipped {}", clip(step, 200));
            Verdict { word: "INCOMPLETE", ..Verdict::new(Judgement::NotJudged, reason) }
        } else if self.checks.is_empty() {
            Verdict::new(Judgement::NotJudged, "no check has run".to_owned())
        } else {
            let reason = format!("{checks} found no violation under {}", plural(self.faults.len(), "fault"));
            Verdict::new(Judgement::Passed, reason)
        }
    }

    fn program_verdict(&self) -> Option<Verdict> {
        let program = self.program.as_ref()?;
        let with = |result| program.checks.iter().filter(move |check| check.result == result);
        let (failed, checks) = (with(Judgement::Failed).count(), plural(program.checks.len(), "check"));
        let has_objection = program.has_failed || with(Judgement::Passed).count() < program.checks.len();
        let (judgement, reason) = if has_objection && let Some(starvation) = &program.starvation {
            (Judgement::NotJudged, starvation.clone())
        } else if program.has_failed {
            (Judgement::Failed, format!("it {}", clip(&program.ending, 120)))
        } else if !self.failures().is_empty() {
            (Judgement::NotJudged, "the cluster may have caused what its checks found".to_owned())
        } else if 0 < failed {
            (Judgement::Failed, format!("{failed} of {checks} found a mistake"))
        } else if program.checks.is_empty() {
            (Judgement::NotJudged, "nothing was checked; see `millstream dev chaos --help`".to_owned())
        } else if let Some(check) = with(Judgement::NotJudged).next() {
            (Judgement::NotJudged, format!("{}: {}", clip(&check.name, 80), clip(&check.counted, 200)))
        } else if self.refused_step.is_some() {
            (Judgement::NotJudged, "faults were skipped".to_owned())
        } else {
            (Judgement::Passed, format!("{checks} found no mistake"))
        };
        Some(Verdict::new(judgement, format!("{reason} ({})", plural(program.dead_letters(), "dead letter"))))
    }
}
