//! The calls of the clients that use values and scripts. They have a history of their own, because the checks of streams do not
//! apply to them. All values and elements are numbers.

use std::sync::Arc;

use parking_lot::Mutex;

use crate::trace::Trace;

/// How clients use a key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum KeyKind {
    Register,
    Counter,
    Lock,
    /// A register whose value is the only entry of a stream.
    Stream,
}

/// Clients regularly continue with the next number, so that each key has few calls with an unknown outcome.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Key {
    pub kind: KeyKind,
    pub number: u64,
}

/// An action on one key, and what it returns.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum KeyAction {
    /// The value, or nothing.
    Get,
    /// The result has no meaning.
    Set { value: i64, ttl_ms: Option<u64> },
    /// The new value.
    Increment,
    /// 1 if the key existed, otherwise 0.
    Delete,
    /// A transaction after WATCH and a read of `expected`. It returns 1, or nothing if it was aborted.
    Replace { expected: Option<i64>, value: i64 },
    /// Sets a missing key, and returns 1. Otherwise it returns nothing.
    Acquire { token: i64, ttl_ms: u64 },
    /// 1 if the key has this value, otherwise 0.
    Extend { token: i64, ttl_ms: u64 },
    /// Deletes the key and returns 1 if it has this value. Otherwise it returns 0.
    Release { token: i64 },
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Queue {
    List,
    SortedSet,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ValueAction {
    OnKey(Key, KeyAction),
    /// Adds unique elements.
    Push(Queue, Vec<i64>),
    /// Waits for an element, and returns it first. The call also names the missing key `tag`, which identifies it in the log.
    Pop {
        queue: Queue,
        tag: String,
    },
    /// Waits for an element of the list, moves it to another list, and returns it.
    Move,
    /// Returns the elements of both queues and those that were moved.
    ListElements,
    /// Moves the [`amount`] of a unique id between two accounts, and appends the id to a stream. It returns the number of all
    /// transfers.
    Transfer(i64),
    /// Returns both accounts and the number of transfers, and perhaps the sizes of the collections that have each id: the
    /// stream, a hash, a sorted set, and two disjoint sets. Missing keys are left out.
    Audit,
    /// Returns the ids in the stream of the transfers.
    ListTransfers,
    /// Publishes a unique message. A transfer publishes its id.
    Publish(i64),
    /// Returns the messages that one connection has received.
    Subscribe,
}

/// The amount of the transfer with this id.
pub fn amount(id: i64) -> i64 {
    id % 97 + 1
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ValueOutcome {
    /// The numbers in the reply, in their order. OK counts as 1.
    Returned(Vec<i64>),
    NothingChanged,
    /// The call may take effect at any time after it was made.
    Unknown,
    /// A reply that the call must never get.
    Invalid(String),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Moment {
    /// Its number in the history.
    pub number: u64,
    /// Simulated milliseconds since the start.
    pub ms: u64,
}

impl Moment {
    pub const NEVER: Moment = Moment { number: u64::MAX, ms: u64::MAX };
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ValueCall {
    pub action: ValueAction,
    pub made: Moment,
    /// [`Moment::NEVER`] while the outcome is unknown.
    pub answered: Moment,
    pub outcome: ValueOutcome,
}

impl ValueCall {
    /// `None` if the call has failed, or if its outcome is unknown.
    pub fn returned(&self) -> Option<&[i64]> {
        if let ValueOutcome::Returned(numbers) = &self.outcome { Some(numbers) } else { None }
    }

    pub fn may_have_effect(&self) -> bool {
        self.outcome != ValueOutcome::NothingChanged
    }
}

/// All calls, in the order in which they were made. Cheap to clone.
#[derive(Clone)]
pub struct ValueHistory {
    records: Arc<Mutex<Records>>,
    trace: Trace,
}

#[derive(Default)]
struct Records {
    counter: u64,
    calls: Vec<ValueCall>,
}

impl ValueHistory {
    pub(super) fn new(trace: Trace) -> Self {
        Self { records: Arc::default(), trace }
    }

    /// Records a call, and returns its position.
    pub fn made(&self, client: &str, action: ValueAction) -> usize {
        let (made, mut records) = (self.now(), self.records.lock());
        self.trace.line("client", format_args!("{client} {} calls {action:?}", made.number));
        records.calls.push(ValueCall { action, made, answered: Moment::NEVER, outcome: ValueOutcome::Unknown });
        records.calls.len() - 1
    }

    /// Records the outcome of the call at a position.
    pub fn answered(&self, client: &str, position: usize, outcome: ValueOutcome) {
        let answered = if outcome == ValueOutcome::Unknown { Moment::NEVER } else { self.now() };
        let call = &mut self.records.lock().calls[position];
        self.trace.line("client", format_args!("{client} {} returns {outcome:?}", call.made.number));
        (call.answered, call.outcome) = (answered, outcome);
    }

    /// What `read` returns for all calls so far.
    pub fn with_calls<T>(&self, read: impl FnOnce(&[ValueCall]) -> T) -> T {
        read(&self.records.lock().calls)
    }

    /// Returns a number that is greater with each call.
    pub fn next_number(&self) -> u64 {
        let mut records = self.records.lock();
        records.counter += 1;
        records.counter
    }

    fn now(&self) -> Moment {
        Moment { number: self.next_number(), ms: self.trace.elapsed().as_millis() as u64 }
    }
}
