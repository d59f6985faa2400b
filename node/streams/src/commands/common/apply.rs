//! What a command implements, and the environment in which it runs.

use super::effects::Effects;
use super::full_streams::FullStreams;
use super::transaction_memory::TransactionMemory;
use crate::commands::{Command, Outcome, Reply, RunScript, Scope};
use crate::encoding::block::{BlockError, Blocks};
use crate::encoding::digest::Summary;
use crate::keyspace::Keyspace;
use crate::levels::FEATURE_LEVEL;
use crate::limits::IDS_MAX;
use crate::state::State;
use crate::stream::entries::StoredEntry;
use crate::stream::removal::Trimming;
use crate::types::blob::Blob;
use crate::types::budget::Budget;
use crate::types::change::Change;
use crate::types::cluster_limits::ClusterLimit;
use crate::types::entry::Entry;
use crate::types::entry_id::EntryId;
use crate::types::names::StreamName;
use crate::types::refusal::Refusal;

/// The implementation of a command.
pub(crate) trait Apply {
    type Reply;

    /// Refuses what is invalid in every state: values beyond their limits, or that contradict each other.
    fn check(&self) -> Result<(), Refusal> {
        Ok(())
    }

    /// Applies the command. All checks come before the first change: a refusal must change nothing.
    fn apply(&self, context: &mut Context<'_>) -> Result<Self::Reply, Stop>;

    /// The keys for which the user needs a permission.
    fn keys(&self) -> Vec<&StreamName>;

    /// Approximate size in the log in bytes, for admission and batching: entries and ids, without names.
    fn byte_len(&self) -> usize;

    /// Number of ids in the command.
    fn ids(&self) -> u64 {
        0
    }

    /// The ids, if several commands with some of them each have the same effect.
    fn ids_mut(&mut self) -> Option<&mut Vec<EntryId>> {
        None
    }

    /// Adds the numbers and ids to the digest's summary that show whether two states are equal.
    fn summarize(&self, _reply: &Self::Reply, _summary: &mut Summary) {}

    /// The returned entries whose payloads the client needs, in the order of the reply.
    fn delivered<'a>(&'a self, _reply: &'a Self::Reply) -> Vec<(&'a StreamName, &'a [EntryId])> {
        Vec::new()
    }
}

/// The environment of a command.
pub(crate) struct Context<'a> {
    pub(crate) state: &'a mut State,
    /// The log index of the command.
    pub(crate) index: u64,
    /// The state's clock, for durations. A command must use no other time than this and [`Context::unix_ms`].
    pub(crate) now_ms: u64,
    pub(crate) blocks: &'a dyn Blocks,
    /// Events for waiting readers.
    pub(crate) changes: &'a mut Vec<Change>,
    pub(crate) budget: Budget,
    /// Receives the payloads of the reply; `None` if no client waits for them.
    pub(crate) payloads: Option<&'a mut Vec<Option<Entry>>>,
    /// If set, it receives the positions and places of payloads that are read after the command. They are `None` until then.
    pub(crate) stored: Option<&'a mut Vec<(usize, StoredEntry)>>,
    /// Set for the effects of a script, which must not fail halfway because of that limit.
    pub(crate) ignores_memory_limit: bool,
    /// Only in a [`Trial`](crate::Trial).
    pub(crate) effects: Option<&'a mut Effects>,
    /// Only in a trial, and not within a script.
    pub(crate) scripts: Option<&'a mut dyn Scripts>,
    /// The start of the current transaction.
    pub(crate) transaction: Option<Start>,
    /// Set in a transaction, a script or an effect of one. Their single appends ignore the capacity.
    pub(crate) full_streams: Option<FullStreams>,
}

impl<'a> Context<'a> {
    /// The environment of a command in the log. `bytes_max` limits the entries that it returns.
    #[inline]
    pub(crate) fn new(
        state: &'a mut State,
        index: u64,
        now_ms: u64,
        blocks: &'a dyn Blocks,
        changes: &'a mut Vec<Change>,
        bytes_max: u64,
    ) -> Self {
        let budget = Budget::for_command(bytes_max, state.limits_in_log(), state.rule_set().reply_element_bytes);
        Context {
            state,
            index,
            now_ms,
            blocks,
            changes,
            budget,
            payloads: None,
            stored: None,
            ignores_memory_limit: false,
            effects: None,
            scripts: None,
            transaction: None,
            full_streams: None,
        }
    }

    /// For a call or an effect of a script, whose limits apply to the whole script.
    #[inline]
    pub(crate) fn of_script(mut self) -> Self {
        self.ignores_memory_limit = true;
        self.full_streams = Some(FullStreams::default());
        self
    }

    #[inline]
    pub(crate) fn trimming(&self, stream: &StreamName) -> Trimming<'a> {
        Trimming {
            unix_ms: self.unix_ms(),
            trims_scattered: self.state.rule_set().trims_scattered,
            room_for_copies: self.state.keyspace.room_in_quota(stream),
            blocks: self.blocks,
        }
    }

    /// Runs a transaction or a script, and refuses it if it has added to a [full stream](super::full_streams). The caller undoes it.
    pub(crate) fn within_capacities<R>(&mut self, run: impl FnOnce(&mut Self) -> Result<R, Stop>) -> Result<R, Stop> {
        if self.full_streams.is_some() {
            return run(self);
        }
        self.full_streams = Some(FullStreams::new(&self.state.keyspace));
        let result = run(self);
        let full = self.full_streams.take().unwrap_or_default();
        if result.is_ok()
            && let Some(refusal) = full.refusal(self.state, self.blocks)?
        {
            return Err(refusal.into());
        }
        result
    }

    /// Must be called before each operation within [`Context::within_capacities`].
    #[inline]
    pub(crate) fn note_full_streams(&mut self, operation: &Command) -> Result<(), BlockError> {
        let keyspace = &self.state.keyspace;
        if let Some(FullStreams { quotas: Some(quotas), .. }) = &mut self.full_streams {
            quotas.note(operation, self.state);
        }
        match &mut self.full_streams {
            // Streams become full by these without having been so at the start. An operator sends them, and not a worker.
            Some(full) if matches!(operation, Command::SetCapacity(_) | Command::SetDefaults(_)) => {
                full.is_watching = false;
                Ok(())
            }
            Some(full) if full.is_watching && matches!(operation.scope(), Scope::Keys(_)) => {
                operation.keys().into_iter().try_for_each(|key| full.note(key, keyspace, self.blocks))
            }
            _ => Ok(()),
        }
    }

    /// Calls `apply`, and undoes its changes if it ends with a refusal.
    pub(crate) fn undone_if_refused<R>(&mut self, apply: impl FnOnce(&mut Self) -> Result<R, Stop>) -> Result<R, Stop> {
        let saved = self.state.keyspace.clone();
        self.undone_to(Some(saved), apply)
    }

    /// The same for a script in a trial, without a clone for each script. After a clone, every write copies the path to its key
    /// and a page of its value, and scripts are rarely stopped. So a stopped script returns to the trial's last clone.
    pub(crate) fn undone_if_stopped<R>(&mut self, run: impl FnOnce(&mut Self) -> Result<R, Stop>) -> Result<R, Stop> {
        let saved = self.effects.is_none().then(|| self.state.keyspace.clone());
        self.undone_to(saved, run)
    }

    /// `saved` is a clone of the current key space. Without it, the key space is restored from the [`Effects`].
    fn undone_to<R>(
        &mut self,
        saved: Option<Keyspace>,
        apply: impl FnOnce(&mut Self) -> Result<R, Stop>,
    ) -> Result<R, Stop> {
        let changes = self.changes.len();
        let payloads = self.payloads.as_ref().map_or(0, |payloads| payloads.len());
        let (effects, effect_bytes) = self.effects.as_ref().map_or((0, 0), |effects| (effects.len(), effects.bytes()));
        let applied = apply(self);
        if !matches!(applied, Err(Stop::Refused(_))) {
            return applied;
        }
        self.changes.truncate(changes);
        if let Some(collected) = &mut self.payloads {
            collected.truncate(payloads);
        }
        if let Some(stored) = &mut self.stored {
            stored.truncate(stored.partition_point(|(position, _)| *position < payloads));
        }
        if let Some(collected) = &mut self.effects
            && !crate::mutant!(StoppedScriptKept)
        {
            collected.truncate(effects, effect_bytes);
        }
        match saved {
            Some(_) if crate::mutant!(RefusedBatchKept) => {}
            Some(saved) => self.state.keyspace.rollback(saved),
            None => self.restore_from_effects()?,
        }
        if let Some(effects) = &mut self.effects {
            effects.save(self.state);
        }
        applied
    }

    /// Returns to the trial's last clone, and applies the effects since then as [`CommitScripts`](crate::CommitScripts) does.
    fn restore_from_effects(&mut self) -> Result<(), BlockError> {
        let Some(effects) = &self.effects else { return Ok(()) };
        let (saved, since) = effects.saved();
        self.state.keyspace.rollback(saved);
        // The trial has the changes of these effects already.
        let mut changes = Vec::new();
        for effect in since {
            let context =
                Context::new(self.state, self.index, self.now_ms, self.blocks, &mut changes, effects.bytes_max);
            let _outcome = effect.run(&mut context.of_script())?;
        }
        Ok(())
    }

    /// The start of a transaction or a script, from which its limits count.
    pub(crate) fn start(&self) -> Start {
        Start {
            memory: TransactionMemory::begin(self.state),
            is_out_of_memory: self.state.is_out_of_memory(),
            effect_bytes: self.effects.as_ref().map_or(0, |effects| effects.bytes()),
            bytes_max: self.budget.bytes_left().unwrap_or(0),
            has_run_script: false,
        }
    }

    /// Refuses a transaction or a script whose effects since `start` are too large.
    pub(crate) fn check_effects(&self, start: &Start) -> Result<(), Refusal> {
        let bytes = self.effects.as_ref().map_or(0, |effects| effects.bytes() - start.effect_bytes);
        self.state.limits_in_log().check(ClusterLimit::Transaction, bytes as u64)
    }

    /// The time of the command in milliseconds since the Unix epoch, for ids and tickets.
    pub(crate) fn unix_ms(&self) -> u64 {
        self.state.time_offset().to_unix(self.now_ms)
    }
}

/// The interpreter of a [`Trial`](crate::Trial).
pub trait Scripts {
    /// Runs a script, and returns its encoded reply.
    fn run(&mut self, script: &RunScript, calls: &mut Calls<'_, '_>) -> Result<Blob, Stopped>;

    /// Returns true if a pipeline must end after the requests so far, so that other commands get their turn.
    fn is_full(&mut self, effects: &Effects, changes: &[Change]) -> bool;
}

/// Why a script has no effect.
#[derive(Debug)]
pub enum Stopped {
    /// The text is the error reply.
    Aborted(String),
    Failed(BlockError),
}

/// What a transaction, or a script outside of one, has found at its start.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Start {
    pub(crate) memory: TransactionMemory,
    is_out_of_memory: bool,
    effect_bytes: usize,
    /// The limit on the entries of each call.
    bytes_max: u64,
    pub(crate) has_run_script: bool,
}

/// Executes the calls of one script.
pub struct Calls<'a, 'c> {
    pub(crate) context: &'a mut Context<'c>,
    pub(crate) start: Start,
    /// How many more DELs become effects although they find nothing.
    futile_deletions_left: u32,
}

/// An undo must know that a script has deleted a key, even if a mistake had deleted it first. But job queues delete absent keys with
/// each poll and each job. So this many such DELs are effects, and only until the script executes another write than a removal.
const FUTILE_DELETIONS_MAX: u32 = 100;

impl<'a, 'c> Calls<'a, 'c> {
    pub(crate) fn new(context: &'a mut Context<'c>, start: Start) -> Self {
        Calls { context, start, futile_deletions_left: FUTILE_DELETIONS_MAX }
    }

    /// The state with the changes so far. Its clock is the time of the script.
    pub fn state(&self) -> &State {
        self.context.state
    }

    pub fn is_in_transaction(&self) -> bool {
        self.context.transaction.is_some()
    }

    /// Returns true if an earlier script of the same transaction has run. They share their limits.
    pub fn follows_script(&self) -> bool {
        self.start.has_run_script
    }

    /// Returns true if the values had reached their limit on memory at the start. As in Redis, only that matters.
    pub fn is_out_of_memory(&self) -> bool {
        self.start.is_out_of_memory
    }

    /// The bytes that the reply of the script may have.
    pub fn reply_bytes_max(&self) -> u64 {
        self.context.budget.value_bytes_left()
    }

    /// The approximate bytes that the writes of the trial so far take in the log.
    pub fn effect_bytes(&self) -> usize {
        self.context.effects.as_ref().map_or(0, |effects| effects.bytes())
    }

    /// Refuses a script that has written too much. A short command such as SETRANGE can add megabytes.
    pub fn check_size(&self) -> Result<(), Refusal> {
        if self.start.memory.has_grown_too_much(self.state()) {
            return Err(self.state().limits_in_log().refusal(ClusterLimit::Transaction));
        }
        self.context.check_effects(&self.start)
    }

    /// Executes an operation with the limits that it has alone, and in [`CommitScripts`](crate::CommitScripts). The caller enforces
    /// the limit on memory.
    pub fn execute(&mut self, operation: &Command) -> Result<(Outcome, Vec<Option<Entry>>), BlockError> {
        self.context.note_full_streams(operation)?;
        let mut entries = Vec::new();
        let bytes_max = match operation {
            Command::Query(query) => query.answer_bytes_max(self.start.bytes_max),
            _ => self.start.bytes_max,
        };
        let Context { state, index, now_ms, blocks, changes, effects, .. } = &mut *self.context;
        let mut context = Context {
            payloads: Some(&mut entries),
            effects: effects.as_deref_mut(),
            ..Context::new(state, *index, *now_ms, *blocks, changes, bytes_max).of_script()
        };
        let outcome = if !operation.is_operation() {
            Err(Refusal::invalid("command", format!("{} cannot run in a script", operation.name())))
        } else if operation.needs_newest_level() && context.state.feature_level() < FEATURE_LEVEL {
            // A member may be unable to decode the effect.
            Err(Refusal::unsupported(FEATURE_LEVEL))
        } else {
            operation.run(&mut context)?
        };
        match (operation, &outcome) {
            _ if self.futile_deletions_left == 0 => {}
            (Command::DeleteStream(_), Ok(Reply::StreamDeleted(done))) if !done.existed => {
                if let Some(effects) = context.effects {
                    effects.push(operation.clone());
                    self.futile_deletions_left -= 1;
                }
            }
            (Command::DeleteStream(_) | Command::Query(_), _) => {}
            (Command::WriteValues(write), _) if !write.operation.removed_names().is_empty() => {}
            // The first EVAL of a text stores it, outside the databases of clients.
            _ if operation.keys().first().is_some_and(|key| crate::limits::DATABASES <= key.db()) => {}
            _ => self.futile_deletions_left = 0,
        }
        Ok((outcome, entries))
    }
}

/// Why a command was not applied.
#[derive(Debug)]
pub(crate) enum Stop {
    /// Equal on all replicas.
    Refused(Refusal),
    /// Only this replica has failed.
    Failed(BlockError),
}

impl From<Refusal> for Stop {
    fn from(refusal: Refusal) -> Self {
        Stop::Refused(refusal)
    }
}

impl From<BlockError> for Stop {
    fn from(error: BlockError) -> Self {
        Stop::Failed(error)
    }
}

/// Refuses more than [`IDS_MAX`] ids, or fewer than `min`.
pub(in crate::commands) fn check_ids(ids: &[EntryId], min: usize) -> Result<(), Refusal> {
    if ids.len() < min {
        return Err(Refusal::invalid("ids", "at least one id is needed"));
    }
    Refusal::check_limit("ids", ids.len() as u64, IDS_MAX as u64)
}
