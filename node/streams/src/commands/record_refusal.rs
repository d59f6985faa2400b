//! Keeps the entries that a full stream refuses out of the log.
//!
//! Producers repeat such an append until there is room, and each attempt would be replicated and archived with its fields. So the leader
//! tries the command on a clone. A short record of the refusal must still enter the log: another copy of the same request could otherwise be
//! applied after the client has been told that it was not.

use minicbor::{Decode, Encode};

use super::common::apply::{Apply, Context, Stop};
use super::common::proposal::encode_outcome;
use super::{Batched, Command, Outcome, Pipelined, Reply};
use crate::cluster::sessions::{Admission, RequestId};
use crate::encoding::block::Blocks;
use crate::encoding::digest::Summary;
use crate::state::State;
use crate::types::blob::Blob;
use crate::types::names::Key;
use crate::types::refusal::Refusal;

/// Records the outcome of a request that has changed nothing, and is not in the log.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct RecordRefusal {
    /// For a request with a key, nothing is recorded, because its client repeats it with that key.
    #[n(0)]
    pub request: RequestId,
    /// See [`Command::fingerprint`].
    #[n(1)]
    pub fingerprint: u64,
    /// From [`encode_outcome`].
    #[n(2)]
    pub outcome: Blob,
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct RefusalRecorded {
    /// False if the request has another answer. The leader then proposes the request itself, to get that answer.
    #[n(0)]
    pub is_new: bool,
}

impl RecordRefusal {
    pub fn new(request: RequestId, command: &Command, outcome: &Outcome) -> RecordRefusal {
        RecordRefusal { request, fingerprint: command.fingerprint(), outcome: (&encode_outcome(outcome)).into() }
    }
}

impl Apply for RecordRefusal {
    type Reply = RefusalRecorded;

    fn keys(&self) -> Vec<&Key> {
        Vec::new()
    }

    fn byte_len(&self) -> usize {
        self.outcome.len()
    }

    fn summarize(&self, reply: &RefusalRecorded, summary: &mut Summary) {
        summary.number(reply.is_new.into());
    }

    fn apply(&self, context: &mut Context<'_>) -> Result<RefusalRecorded, Stop> {
        let sessions = &mut context.state.sessions;
        if self.request.is_key() {
            return Ok(RefusalRecorded { is_new: !sessions.is_recorded(&self.request) });
        }
        let is_new = matches!(sessions.admit(self.request, self.fingerprint, context.now_ms), Admission::New);
        if is_new {
            sessions.record(self.request, self.fingerprint, (&self.outcome).into());
        }
        Ok(RefusalRecorded { is_new })
    }
}

/// Returns true if a full stream or a quota has refused all writes of a request.
fn lacks_room(outcome: &Outcome) -> bool {
    match outcome {
        Ok(Reply::Batched(Batched { results }) | Reply::Pipelined(Pipelined { results })) => {
            results.iter().all(lacks_room)
        }
        outcome => outcome.as_ref().is_err_and(Refusal::lacks_room),
    }
}

impl State {
    /// Returns false if certainly no stream has a capacity or a quota.
    pub fn may_have_capacities(&self) -> bool {
        self.keyspace.may_have_capacities()
    }

    /// Returns true if a command adds to a full stream or quota. It reads at most a few blocks, and is false if one is missing. It is
    /// also false if the append would visit many groups: a clone would do that again at each attempt, and the log only once.
    pub fn appends_to_full_stream(&self, command: &Command, blocks: &dyn Blocks) -> bool {
        let is_at_quota = |operation| (self.rule_set().reached_quota)(operation, &self.keyspace).is_some();
        if !self.keyspace.quotas().is_empty() && command.operations().any(is_at_quota) {
            return true;
        }
        let mut previous = None;
        let streams = command.operations().filter_map(|operation| match operation {
            Command::Append(append) => Some(&append.stream),
            Command::ScheduleEntry(schedule) => Some(&schedule.stream),
            Command::TriggerSchedule(trigger) => Some(&trigger.stream),
            _ => None,
        });
        let mut streams = streams.filter(|name| previous.replace(*name) != Some(*name));
        streams.any(|name| {
            let stream = self.keyspace.stream(name);
            stream.is_some_and(|it| !it.has_stale_unfinished() && matches!(it.full(blocks), Ok(Some(_))))
        })
    }

    /// The outcome of a new request at `now_ms` of the state's clock, if full streams refuse all of it. It consumes a
    /// [clone](State::clone_keys), on which it executes the command. `None` also if a block is missing.
    pub fn refusal_by_capacity(mut self, command: &Command, now_ms: u64, blocks: &dyn Blocks) -> Option<Outcome> {
        self.keyspace.values.is_temporary = true;
        self.meta.clock_ms = self.meta.clock_ms.max(now_ms);
        let (index, now_ms, mut changes) = (self.applied_index() + 1, self.clock_ms(), Vec::new());
        let outcome = command.run_request(&mut Context::new(&mut self, index, now_ms, blocks, &mut changes, 0));
        outcome.ok().filter(lacks_room)
    }
}
