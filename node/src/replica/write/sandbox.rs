//! Lets the leader try commands on its state without committing them, for scripts.
//!
//! The changes exist only while the sandbox holds the state's lock, so no reader and no checkpoint sees them. Other threads must
//! not wait long for that lock. So the sandbox regularly undoes its changes and releases the lock, and repeats them when it is
//! needed again.

use std::time::Duration;

use millstream_streams::commands::values::KeyWrite;
use millstream_streams::{
    BlockError, Command, CommitScripts, Key, Outcome, RequestId, ScriptOutcome, State, TimeOffset, Trial, Tried,
    WriteValues,
};
use parking_lot::RwLockWriteGuard;

use crate::replica::shared::{Machine, Shared};

/// How long a sandbox holds the lock at a time, besides the time to repeat and to undo its changes.
const LOCK_TIME: Duration = Duration::from_millis(10);

/// Why a sandbox cannot continue.
#[derive(Debug, Clone)]
pub(crate) enum Interrupted {
    /// A log entry was applied meanwhile.
    Outdated,
    Storage(BlockError),
}

impl From<BlockError> for Interrupted {
    fn from(error: BlockError) -> Self {
        Self::Storage(error)
    }
}

/// It blocks its thread, so it must not be used in a task.
pub(crate) struct Sandbox<'a> {
    shared: &'a Shared,
    offset: TimeOffset,
    commit: CommitScripts,
    /// The size of the effects, in bytes.
    bytes: usize,
    /// The number of the effects that belong to the requests before the current one.
    earlier_effects: usize,
    /// The time that was spent to repeat effects of earlier requests.
    earlier_time: Duration,
    locked: Option<Locked<'a>>,
}

/// The state with the effects applied. Dropping it undoes them.
struct Locked<'a> {
    machine: RwLockWriteGuard<'a, Machine>,
    /// `None` only while it is dropped.
    trial: Option<Trial>,
    /// By the monotonic clock.
    release_at: Duration,
}

impl Locked<'_> {
    fn try_operation(&mut self, operation: &Command, shared: &Shared) -> Result<Tried, Interrupted> {
        let trial = self.trial.as_ref().ok_or(Interrupted::Outdated)?;
        Ok(self.machine.state.try_operation(trial, operation, &*shared.blocks)?)
    }
}

impl Drop for Locked<'_> {
    fn drop(&mut self) {
        if let Some(trial) = self.trial.take() {
            self.machine.state.end_trial(trial);
        }
    }
}

impl<'a> Sandbox<'a> {
    /// Starts at the current state. `now_ms` is the time of the commands, unless the state's clock is ahead.
    pub(in crate::replica) fn new(shared: &'a Shared, now_ms: u64) -> Self {
        let state = &shared.machine().state;
        let after = state.applied_index();
        let now_ms = now_ms.max(state.clock_ms());
        let bytes_max = shared.config.limits.response_bytes_max as u64;
        let commit = CommitScripts { after, now_ms, bytes_max, effects: Vec::new(), outcomes: Vec::new() };
        Self {
            shared,
            offset: state.time_offset(),
            commit,
            bytes: 0,
            earlier_effects: 0,
            earlier_time: Duration::ZERO,
            locked: None,
        }
    }

    /// The time of the commands, in milliseconds of the state's clock.
    pub(crate) fn now_ms(&self) -> u64 {
        self.commit.now_ms
    }

    /// Returns the same time in microseconds since the Unix epoch, and a greater one at each further call.
    pub(crate) fn unique_time_us(&self) -> u64 {
        self.shared.clock.unique_unix_us(self.now_ms(), self.offset)
    }

    /// Reads the monotonic clock, and releases the lock if it is time.
    pub(crate) fn poll(&mut self) -> Duration {
        let now = self.shared.world.clock.monotonic();
        if self.locked.take_if(|locked| locked.release_at <= now).is_some() {
            // Without this, the sandbox could take the lock again before a waiting thread has woken up.
            drop(self.shared.machine());
            std::thread::yield_now();
        }
        now
    }

    /// Starts a request. The effects so far stay, and [`Sandbox::poll_request`] does not count the time to repeat them.
    pub(crate) fn begin_request(&mut self) {
        self.earlier_effects = self.commit.effects.len();
    }

    /// As [`Sandbox::poll`], but this clock stands still while the sandbox works for earlier requests.
    pub(crate) fn poll_request(&mut self) -> Duration {
        self.poll().saturating_sub(self.earlier_time)
    }

    fn lock(&mut self) -> Result<&mut Locked<'a>, Interrupted> {
        if let Some(locked) = self.locked.take() {
            return Ok(self.locked.insert(locked));
        }
        let mut machine = self.shared.machine_mut();
        let clock = &self.shared.world.clock;
        if machine.state.applied_index() != self.commit.after {
            return Err(Interrupted::Outdated);
        }
        let began = clock.monotonic();
        let trial = machine.state.begin_trial(self.commit.now_ms, self.commit.bytes_max);
        let mut locked = Locked { machine, trial: Some(trial), release_at: began };
        let (earlier, own) = self.commit.effects.split_at(self.earlier_effects.min(self.commit.effects.len()));
        earlier.iter().try_for_each(|effect| locked.try_operation(effect, self.shared).map(drop))?;
        if !earlier.is_empty() {
            self.earlier_time += clock.monotonic().saturating_sub(began);
        }
        own.iter().try_for_each(|effect| locked.try_operation(effect, self.shared).map(drop))?;
        // At most half of the time goes to repetitions.
        let now = clock.monotonic();
        locked.release_at = now + LOCK_TIME.max(now.saturating_sub(began));
        Ok(self.locked.insert(locked))
    }

    /// The state with the effects so far.
    pub(crate) fn state(&mut self) -> Result<&State, Interrupted> {
        Ok(&self.lock()?.machine.state)
    }

    /// Applies an operation, and keeps it as an effect if it is a write that was not refused.
    pub(crate) fn execute(&mut self, operation: &Command) -> Result<Tried, Interrupted> {
        let shared = self.shared;
        let expired = self.expired_keys(operation)?;
        let tried = self.lock()?.try_operation(operation, shared)?;
        if tried.outcome.is_ok() && !matches!(operation, Command::Query(_)) {
            self.keep(operation.clone());
        } else if !expired.is_empty() {
            // The operation has deleted these keys even so. Later reads must not find them again.
            self.keep(WriteValues::internal(expired, KeyWrite::Nothing).into());
        }
        Ok(tried)
    }

    /// The keys of an operation that have expired, but are still in the state.
    fn expired_keys(&mut self, operation: &Command) -> Result<Vec<Key>, Interrupted> {
        let now_ms = self.now_ms();
        let state = self.state()?;
        let keys = if state.may_have_expired(now_ms) { operation.keys() } else { Vec::new() };
        Ok(keys.into_iter().filter(|key| state.has_expired(key, now_ms)).cloned().collect())
    }

    fn keep(&mut self, effect: Command) {
        self.bytes += effect.byte_len_in_batch();
        self.commit.effects.push(effect);
    }

    /// The number of the effects, and the size of the log entry in bytes.
    pub(crate) fn size(&self) -> (usize, usize) {
        (self.commit.effects.len(), self.bytes)
    }

    /// Undoes the effects after the first `count`.
    pub(crate) fn truncate(&mut self, count: usize) {
        if count < self.commit.effects.len() {
            self.locked = None;
            self.bytes -= self.commit.effects.drain(count..).map(|effect| effect.byte_len_in_batch()).sum::<usize>();
        }
    }

    /// The outcome that a request has without being executed, with its entries; `None` if the request is new.
    pub(crate) fn known(
        &mut self,
        request: RequestId,
        fingerprint: u64,
        command: &Command,
    ) -> Result<Option<Tried>, Interrupted> {
        let blocks = self.shared.blocks.clone();
        let state = self.state()?;
        let Some(outcome) = state.known_outcome(request, fingerprint) else { return Ok(None) };
        let entries = state.payloads(command, &outcome, &*blocks)?;
        Ok(Some(Tried::new(outcome, entries)))
    }

    /// Returns true if this sandbox has an outcome for the session of a request. The state does not show it yet.
    pub(crate) fn has_session(&self, request: RequestId) -> bool {
        self.commit.outcomes.iter().any(|recorded| recorded.request.session == request.session)
    }

    /// Adds the outcome of a request for its session.
    pub(crate) fn record(&mut self, request: RequestId, fingerprint: u64, outcome: &Outcome) {
        let outcome = millstream_streams::encode_outcome(outcome);
        self.bytes += outcome.len();
        self.commit.outcomes.push(ScriptOutcome { request, fingerprint, outcome: (&outcome).into() });
    }

    /// Undoes the effects, and returns the command that makes them permanent.
    pub(crate) fn finish(self) -> CommitScripts {
        self.commit
    }
}
