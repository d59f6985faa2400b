//! What the user expects of the program, and the faults that put this to the test.

use std::time::Duration;

use crate::fault::Fault;

/// The last fault lasts this much longer than the pause that is allowed.
const OUTAGE_MARGIN: Duration = Duration::from_secs(6);

/// The checks of the user's program. The default has none.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Expectations {
    /// No two entries of these have the same value.
    pub unique: Vec<Values>,
    /// These values end with numbers, of which none is left out.
    pub no_gaps: Vec<Values>,
    pub exactly_once: Vec<Results>,
    /// Entries with the same one of these values get their results in order. The stream is an input of `exactly_once`.
    pub in_order: Vec<Values>,
    /// The number of dead letters that all groups together may make. `None` allows none, but adds no faults to provoke them.
    pub max_dead_letters: Option<u64>,
    /// A command of the shell that must succeed after the program.
    pub verify: Option<String>,
    /// For how long the program may stand still while the cluster serves.
    pub max_pause: Option<Duration>,
    /// No entry from before the repair is pending at the end.
    pub nothing_pending: bool,
    /// The program ends by itself with the exit code 0.
    pub must_exit: bool,
}

/// One value of each entry of a stream.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Values {
    pub stream: String,
    /// `None`: all fields together.
    pub field: Option<String>,
}

/// Each value of `input` appears once in the same field of one of the `streams`, or among the dead letters.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Results {
    pub input: Values,
    pub streams: Vec<String>,
}

impl Results {
    /// The same field in another stream.
    pub(super) fn values_in(&self, stream: &str) -> Values {
        Values { stream: stream.to_owned(), field: self.input.field.clone() }
    }
}

impl Expectations {
    /// The faults of the clients' connections that the checks need.
    pub(super) fn losses(&self) -> Vec<Fault> {
        let mut losses = Vec::new();
        if !self.unique.is_empty() || self.max_dead_letters.is_some() || self.kills_program() {
            losses.push(Fault::LoseReplies);
        }
        if !self.no_gaps.is_empty() || self.max_dead_letters.is_some() {
            losses.push(Fault::LoseRequests);
        }
        losses
    }

    pub(super) fn kills_program(&self) -> bool {
        !self.exactly_once.is_empty() || self.verify.is_some() || self.nothing_pending
    }

    /// The length of the fault that shows whether the program turns to another node.
    pub(super) fn outage(&self) -> Option<Duration> {
        self.max_pause.map(|pause| pause + OUTAGE_MARGIN)
    }

    /// The streams in which a repeated append is a mistake.
    pub(super) fn appended_once(&self) -> impl Iterator<Item = &String> {
        let results = self.exactly_once.iter().flat_map(|results| &results.streams);
        self.unique.iter().map(|values| &values.stream).chain(results)
    }

    /// The values that must be collected during the run.
    pub(super) fn watched(&self) -> impl Iterator<Item = Values> {
        let results = self.exactly_once.iter().flat_map(|results| {
            [&results.input.stream].into_iter().chain(&results.streams).map(|stream| results.values_in(stream))
        });
        self.unique.iter().chain(&self.no_gaps).chain(&self.in_order).cloned().chain(results)
    }
}
