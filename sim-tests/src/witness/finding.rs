//! What a check of the log reports.

use crate::history::Call;

#[derive(Debug, Clone)]
pub(super) struct Finding {
    pub problem: String,
    pub place: Place,
}

/// Where a problem shows, which gives it its time.
#[derive(Debug, Clone, Copy)]
pub(super) enum Place {
    /// Only the whole log shows it.
    End,
    /// The log entry with this index.
    Entry(u64),
    /// Milliseconds since the start.
    Time(u64),
    /// The response to a call.
    Call { made: u64, ms: u64 },
}

impl Place {
    pub(super) fn of(call: &Call) -> Self {
        Self::Call { made: call.made, ms: call.response.as_ref().map_or(call.made_ms, |response| response.ms) }
    }

    pub(super) fn finding(self, problem: String) -> Finding {
        Finding { problem, place: self }
    }
}

impl From<String> for Finding {
    fn from(problem: String) -> Self {
        Place::End.finding(problem)
    }
}
