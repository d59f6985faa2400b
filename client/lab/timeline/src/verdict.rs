//! The result of a run as a whole.

use crate::words::{clip, instant, plural};
use crate::{Failure, Timeline};

pub(crate) struct Verdict {
    pub word: &'static str,
    /// In the style sheet.
    pub class: &'static str,
    pub reason: String,
}

impl Timeline {
    /// The names and failures of the failed checks, by time. Those without a time come last.
    pub(crate) fn failures(&self) -> Vec<(&str, &Failure)> {
        let mut failures: Vec<_> =
            self.checks.iter().filter_map(|check| Some((check.name.as_str(), check.failure.as_ref()?))).collect();
        failures.sort_by_key(|(_, failure)| failure.at_ms.unwrap_or(u64::MAX));
        failures
    }

    pub(crate) fn verdict(&self) -> Verdict {
        let (failures, checks) = (self.failures(), plural(self.checks.len(), "check"));
        let (word, class, reason) = if let Some((name, first)) = failures.first() {
            let time = first.at_ms.map(|ms| format!(" at {}", instant(ms))).unwrap_or_default();
            ("FAILED", "bad", format!("{} of {checks} failed, first \"{}\"{time}", failures.len(), clip(name, 80)))
        } else if let Some(program) = self.program.as_ref().filter(|program| program.has_failed) {
            ("FAILED", "bad", format!("the cluster passed {checks}, but the program {}", clip(&program.ending, 120)))
        } else if let Some(step) = &self.refused_step {
            ("INCOMPLETE", "plain", format!("{checks} found no violation, but the run skipped {}", clip(step, 200)))
        } else if self.checks.is_empty() {
            ("NOT CHECKED", "plain", "no check has run".to_owned())
        } else {
            ("PASSED", "good", format!("{checks} found no violation under {}", plural(self.faults.len(), "fault")))
        };
        Verdict { word, class, reason }
    }
}
