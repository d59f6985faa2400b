//! The calls of the clients and their responses. The checkers use no other source.
//!
//! A counter numbers all calls and responses. A call without a response, or with an unknown outcome, may take effect at
//! any time after it was made.

mod action;
pub mod aggregates;
mod jobs;
mod line;
mod outcome;
pub mod values;

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use parking_lot::{Mutex, MutexGuard};
use serde::{Deserialize, Serialize};

pub use action::{Action, After, Fresh, GroupName, Guard, Keep, Mode, Put, Trim};
pub use jobs::{JOBS, JobReceipts};
pub use outcome::{Outcome, Pending, Placed, Removed};

use crate::trace::Trace;
use line::Short;
use values::ValueHistory;

/// The requests of a pipeline have a client name of their own: that of the client, this sign, and a number.
pub const PIPELINE_SIGN: char = '|';

/// An entry's id. A separate type, since checkers share no code with the server.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct Id {
    pub ms: u64,
    pub seq: u64,
}

impl Id {
    /// Less than any id of an entry.
    pub const MIN: Id = Id { ms: 0, seq: 0 };
}

impl fmt::Display for Id {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.ms, self.seq)
    }
}

impl fmt::Debug for Id {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Entry {
    pub id: Id,
    /// Unique within a simulation.
    pub content: Vec<u8>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Response {
    /// Its number in the history.
    pub moment: u64,
    /// Simulated milliseconds since the start.
    pub ms: u64,
    /// For a change: the log index of the command, or of a repeat with the same result. For a query: how far the node
    /// had applied the log when it answered, which may be later than the state that it has read. `None` if the response
    /// contains no index.
    pub index: Option<u64>,
    pub outcome: Outcome,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Call {
    /// A client makes one call at a time, but may abandon a call and make the next one. See also
    /// [`PIPELINE_SIGN`].
    pub client: String,
    /// Its number in the history.
    pub made: u64,
    /// Simulated milliseconds since the start.
    pub made_ms: u64,
    pub action: Action,
    pub response: Option<Response>,
}

impl Call {
    /// The outcome; `None` if there is no response.
    pub fn outcome(&self) -> Option<&Outcome> {
        self.response.as_ref().map(|response| &response.outcome)
    }

    /// The number by which the call has taken effect, if it has any: that of its response, unless that leaves the
    /// outcome unknown.
    pub fn settled(&self) -> Option<u64> {
        self.response
            .as_ref()
            .filter(|response| !matches!(response.outcome, Outcome::Unknown(_)))
            .map(|response| response.moment)
    }

    /// Whether the call may have had an effect.
    pub fn may_have_effect(&self) -> bool {
        self.outcome().is_none_or(|outcome| !outcome.had_no_effect())
    }

    /// The entries to append, with the result of each if it is known.
    pub fn placed(&self) -> impl Iterator<Item = (&Put, Option<&Placed>)> {
        let placed = match self.outcome() {
            Some(Outcome::Appended(placed)) => &placed[..],
            _ => &[],
        };
        self.action.puts().iter().enumerate().map(|(place, put)| (put, placed.get(place)))
    }
}

/// All calls of a simulation, in the order in which they were made. Cheap to clone.
#[derive(Clone)]
pub struct History {
    records: Arc<Mutex<Records>>,
    values: ValueHistory,
    trace: Trace,
}

/// Sums over all calls.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Tally {
    pub calls: u64,
    /// Entries of acknowledged appends.
    pub appended: u64,
    /// Entries read without a group.
    pub read: u64,
    /// New entries delivered to groups.
    pub delivered: u64,
    pub claimed: u64,
    pub acknowledged: u64,
    pub released: u64,
    /// Entries deleted or trimmed.
    pub removed: u64,
    /// Calls with an error that guarantees that they had no effect.
    pub nothing_changed: u64,
    /// Calls with unknown outcome.
    pub unknown: u64,
}

#[derive(Default)]
struct Records {
    counter: u64,
    calls: Vec<Call>,
    tally: Tally,
    reasons: BTreeMap<String, u64>,
}

/// Identifies a call without a response.
#[derive(Debug)]
pub struct Outstanding(usize);

impl History {
    /// Events of the history are also traced.
    pub fn new(trace: Trace) -> Self {
        Self { records: Arc::default(), values: ValueHistory::new(trace.clone()), trace }
    }

    /// The calls on values, which [`History::calls`] does not return.
    pub fn values(&self) -> &ValueHistory {
        &self.values
    }

    /// Records a call.
    pub fn made(&self, client: &str, action: Action) -> Outstanding {
        let made_ms = self.trace.elapsed().as_millis() as u64;
        let mut records = self.lock();
        records.counter += 1;
        records.tally.calls += 1;
        let made = records.counter;
        self.trace.line("client", format_args!("{client} {made} calls {}", Short(&action)));
        records.calls.push(Call { client: client.to_owned(), made, made_ms, action, response: None });
        Outstanding(records.calls.len() - 1)
    }

    /// Records a response, with its log index if it contains one.
    pub fn answered(&self, Outstanding(call): Outstanding, index: Option<u64>, outcome: Outcome) {
        let ms = self.trace.elapsed().as_millis() as u64;
        let mut records = self.lock();
        records.counter += 1;
        let moment = records.counter;
        let Records { calls, tally, reasons, .. } = &mut *records;
        let Some(call) = calls.get_mut(call) else { return };
        tally.count(&call.action, &outcome);
        if let Outcome::NothingChanged { reason, .. } = &outcome {
            *reasons.entry(reason.clone()).or_default() += 1;
        }
        let at = format!("{} {} returns", call.client, call.made);
        match index {
            Some(index) => self.trace.line("client", format_args!("{at} at {index}: {}", Short(&outcome))),
            None => self.trace.line("client", format_args!("{at}: {}", Short(&outcome))),
        }
        call.response = Some(Response { moment, ms, index, outcome });
    }

    pub fn calls(&self) -> Vec<Call> {
        self.lock().calls.clone()
    }

    /// What `read` returns for all calls so far, without copying them. No call can be recorded meanwhile.
    pub fn with_calls<T>(&self, read: impl FnOnce(&[Call]) -> T) -> T {
        read(&self.lock().calls)
    }

    pub fn tally(&self) -> Tally {
        self.lock().tally
    }

    /// Number of refused calls by their reason in the error contract. The name is empty if there was none.
    pub fn reasons(&self) -> BTreeMap<String, u64> {
        self.lock().reasons.clone()
    }

    fn lock(&self) -> MutexGuard<'_, Records> {
        self.records.lock()
    }
}

impl Tally {
    fn count(&mut self, action: &Action, outcome: &Outcome) {
        let is_claim = matches!(action, Action::Claim { .. } | Action::AutoClaim { .. });
        self.acknowledged += match action {
            Action::AckAndDelete { .. } => outcome.acknowledged().unwrap_or_default(),
            _ => 0,
        };
        match outcome {
            Outcome::Appended(placed) => {
                self.appended += placed.iter().filter(|placed| placed.id().is_some()).count() as u64;
            }
            Outcome::Read { entries, .. } => self.read += entries.len() as u64,
            Outcome::Delivered { entries, .. } if is_claim => self.claimed += entries.len() as u64,
            Outcome::Delivered { entries, .. } if matches!(action, Action::ReadGroup { .. }) => {
                self.delivered += entries.len() as u64;
            }
            Outcome::Acknowledged(count) => self.acknowledged += count,
            Outcome::Released(count) => self.released += count,
            Outcome::Trimmed(count) => self.removed += count,
            Outcome::Removed(removed) => {
                self.removed += removed.iter().filter(|removed| **removed == Removed::Deleted).count() as u64;
            }
            Outcome::NothingChanged { .. } => self.nothing_changed += 1,
            Outcome::Unknown(_) => self.unknown += 1,
            _ => {}
        }
    }
}
