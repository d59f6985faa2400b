//! [`Command`] and [`Reply`], as the command table defines them, and what applies to all commands.

use minicbor::{Decode, Encode};

use super::apply::{Apply, Context, Stop};
use crate::commands::batch::BatchMode;
use crate::commands::table::command_table;
use crate::commands::values::{KeyWrite, ReadValues};
use crate::encoding::block::{BlockError, Blocks};
use crate::encoding::digest::Summary;
use crate::levels::Version;
use crate::limits::IDS_MAX;
use crate::state::State;
use crate::stream::config::Retention;
use crate::stream::entries::StoredEntry;
use crate::stream::group::policy::Policy;
use crate::stream::references::References;
use crate::stream::settings::StreamSettings;
use crate::timers::Timer;
use crate::types::cluster_limits::ClusterLimit;
use crate::types::entry::Entry;
use crate::types::entry_id::EntryId;
use crate::types::names::{GroupName, StreamName};
use crate::types::refusal::Refusal;

/// The result of a command: a reply or a refusal. Both are recorded and equal on every replica.
pub type Outcome = Result<Reply, Refusal>;

/// What a command acts on. It determines the permission that the command needs, and whether a batch may contain it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Scope {
    /// Keys. The user needs the permission for the Redis command of this name.
    Keys(&'static str),
    /// Keys. The command itself names the Redis command whose permission the user needs.
    Named,
    /// Keys, which it only reads. The row of the query names the permission.
    Query,
    /// Other commands, each of which needs its own permission.
    Nested,
    /// The users.
    Users,
    /// Sessions, nodes or timers. It needs no permission: a node proposes it, and a session alone changes nothing.
    Node,
}

/// How much a command can enlarge the state, besides the record of its outcome.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub enum Growth {
    #[default]
    None,
    /// By some bytes of existing objects: owners of entries, consumers, settings. Consumers need these commands to
    /// process their entries, so they are refused only when a disk is full.
    Bounded,
    /// By new entries, groups or keys. Refused while disks are nearly full.
    Unbounded,
}

/// What a cluster that is on [hold](crate::ClusterHold) does with a command.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WhileHeld {
    Refused,
    Applied,
    /// The table names the method of the command that decides.
    AppliedIf(bool),
    /// Refused during a switch of sites, because the standby may not get what follows the start of the switch.
    AppliedUnlessSwitching,
    /// The same if the method that the table names returns true, and refused otherwise.
    AppliedUnlessSwitchingIf(bool),
}

/// Whether the audit log records who has executed a command.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Audit {
    /// The command is destructive or administrative, at least with some arguments.
    Audited,
    NotAudited,
}

macro_rules! commands {
    (
        commands {$(
            $(#[$doc:meta])* $number:literal $label:literal $module:ident::$name:ident => $reply:ident,
            scope: $scope:ident $(($permission:literal))?, growth: $growth:ident,
            while_held: $held:ident $(($condition:ident))?, audit: $audit:ident $redis:tt
        )*}
        queries $queries:tt
    ) => {
        $(pub use crate::commands::$module::{$name, $reply};)*

        #[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
        pub enum Command {
            $($(#[$doc])* #[n($number)] $name(#[n(0)] $name),)*
        }

        #[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
        pub enum Reply {
            $(#[doc = concat!("Answers [`Command::", stringify!($name), "`].")] #[n($number)] $reply(#[n(0)] $reply),)*
        }

        impl Command {
            /// The names of all commands, in snake case.
            pub const NAMES: &[&str] = &[$($label,)*];

            /// The command's name in metrics and logs, in snake case.
            pub fn name(&self) -> &'static str {
                match self { $(Command::$name(_) => $label,)* }
            }

            pub fn scope(&self) -> Scope {
                match self { $(Command::$name(_) => Scope::$scope $(($permission))?,)* }
            }

            pub(super) fn while_held(&self) -> WhileHeld {
                match self { $(Command::$name(_command) => WhileHeld::$held $((_command.$condition()))?,)* }
            }

            #[inline]
            pub fn audit(&self) -> Audit {
                match self { $(Command::$name(_) => Audit::$audit,)* }
            }

            fn growth_in_table(&self) -> Growth {
                match self { $(Command::$name(_) => Growth::$growth,)* }
            }

            /// The keys that the command names itself, without those of its operations.
            pub fn keys(&self) -> Vec<&StreamName> {
                match self { $(Command::$name(command) => command.keys(),)* }
            }

            /// Approximate size in the log in bytes: entries and ids, without names.
            pub fn byte_len(&self) -> usize {
                match self { $(Command::$name(command) => command.byte_len(),)* }
            }

            /// Refuses what is invalid in every state: values beyond their limits, or that contradict each other.
            /// Called before a command is proposed, and again when it is applied.
            pub fn check(&self) -> Result<(), Refusal> {
                match self { $(Command::$name(command) => command.check(),)* }
            }

            pub(crate) fn ids(&self) -> u64 {
                match self { $(Command::$name(command) => command.ids(),)* }
            }

            fn ids_mut(&mut self) -> Option<&mut Vec<EntryId>> {
                match self { $(Command::$name(command) => command.ids_mut(),)* }
            }

            pub(crate) fn summarize(&self, reply: &Reply, summary: &mut Summary) {
                match (self, reply) {
                    $((Command::$name(command), Reply::$reply(reply)) => command.summarize(reply, summary),)*
                    _ => {}
                }
            }

            /// Number of payloads that come with `reply`.
            pub fn payloads(&self, reply: &Reply) -> usize {
                self.delivered(reply).iter().map(|(_, ids)| ids.len()).sum()
            }

            pub(crate) fn apply(&self, context: &mut Context<'_>) -> Result<Reply, Stop> {
                match self { $(Command::$name(command) => Ok(Reply::$reply(command.apply(context)?)),)* }
            }

            /// The returned entries whose payloads the client needs, in the order of the reply.
            pub(crate) fn delivered<'a>(&'a self, reply: &'a Reply) -> Vec<(&'a StreamName, &'a [EntryId])> {
                match (self, reply) {
                    $((Command::$name(command), Reply::$reply(reply)) => command.delivered(reply),)*
                    _ => Vec::new(),
                }
            }
        }

        $(
            impl From<$name> for Command {
                fn from(command: $name) -> Command {
                    Command::$name(command)
                }
            }

            impl From<$reply> for Reply {
                fn from(reply: $reply) -> Reply {
                    Reply::$reply(reply)
                }
            }
        )*
    };
}

command_table!(commands);

impl Command {
    /// Checks and applies the command, and collects the payloads of its reply. Every command takes this way, whether it is alone
    /// or in a pipeline, a transaction or a script.
    pub(crate) fn run(&self, context: &mut Context<'_>) -> Result<Outcome, BlockError> {
        if let Err(refusal) = self.check() {
            return Ok(Err(refusal));
        }
        if let Err(refusal) = self.prepare_keys(context) {
            return Ok(Err(refusal));
        }
        let changes = context.state.keyspace.change_count();
        let observed = context.notifies().then(|| self.observe(context.state));
        let rules = context.state.rule_set();
        let apply = if context.state.keyspace.quotas().is_empty() { rules.apply } else { Self::apply_within_quotas };
        let reply = match apply(self, context) {
            Ok(reply) => reply,
            Err(Stop::Refused(refusal)) => {
                context.budget.note_refusal(&refusal);
                return Ok(Err((rules.naming_limit)(self, refusal, context.state)));
            }
            Err(Stop::Failed(error)) => return Err(error),
        };
        if let Some(observed) = observed {
            self.notify(observed, &reply, context);
        }
        if let Some(effects) = &mut context.effects {
            let has_changed = changes < context.state.keyspace.change_count();
            match self {
                Command::Query(_) | Command::RunScript(_) | Command::Batch(_) | Command::Pipeline(_) => {}
                // An undo must not bring back what a client has removed, even if a mistake had removed it first.
                Command::WriteValues(write) if !write.operation.removed_names().is_empty() => {
                    effects.push(self.clone())
                }
                // Workers poll empty queues with such writes.
                Command::WriteValues(_) | Command::DeleteStream(_) if !has_changed => {}
                effect => effects.push(effect.clone()),
            }
        }
        // The payloads of a batch were collected after each operation, since the next one could delete the entries.
        if let Some(payloads) = &mut context.payloads
            && !matches!(self, Command::Batch(_) | Command::Pipeline(_))
        {
            self.collect_payloads(&reply, context.state, context.blocks, payloads, context.stored.as_deref_mut())?;
        }
        if let (Command::ReadGroup(read), Reply::Delivered(delivered)) = (self, &reply)
            && read.no_ack
        {
            (rules.acknowledge_read)(read, delivered, context);
        }
        Ok(Ok(reply))
    }

    /// [Runs](Self::run) a whole request. If it needs an offloaded segment, it is undone and refused.
    #[inline]
    pub(crate) fn run_request(&self, context: &mut Context<'_>) -> Result<Outcome, BlockError> {
        if !self.may_need_segments(context.state) {
            return self.run(context);
        }
        let outcome = context.undone_if_refused(|context| match self.run(context) {
            Err(BlockError::Offloaded(segment)) if crate::mutant!(RequestNotUndoneForSegment) => {
                Ok(Err(Refusal::Offloaded(segment)))
            }
            Err(BlockError::Offloaded(segment)) => Err(Refusal::Offloaded(segment).into()),
            outcome => Ok(outcome?),
        });
        outcome.or_else(|stop| match stop {
            Stop::Refused(refusal) => Ok(Err(refusal)),
            Stop::Failed(error) => Err(error),
        })
    }

    /// Returns false if the command certainly reads no offloaded entry. The effects of scripts have run on the same state before.
    #[inline]
    pub fn may_need_segments(&self, state: &State) -> bool {
        let is_offloaded = |key| state.offload_info(key).is_some_and(|info| 0 < info.offloaded_entries);
        !state.keyspace.offloading.is_empty()
            && self.operations().any(|operation| match operation {
                Command::Append(_) | Command::Ack(_) => false,
                Command::RunScript(_) | Command::Redrive(_) => true,
                // These also search the dead-letter streams.
                Command::DeleteEntries(DeleteEntries { stream, references: References::Delete, .. })
                | Command::EraseKey(EraseKey { stream, .. }) => {
                    let of_letters = state.keyspace.stream(stream).into_iter().flat_map(|it| it.dead_letter_streams());
                    of_letters.chain([stream]).any(is_offloaded)
                }
                operation => operation.keys().into_iter().any(is_offloaded),
            })
    }

    /// Deletes what has expired in the command's keys, and refuses a command on streams whose key has another type.
    #[inline]
    fn prepare_keys(&self, context: &mut Context<'_>) -> Result<(), Refusal> {
        if context.state.may_have_expired(context.now_ms) {
            for key in self.keys() {
                if (context.expire_key(key) || 0 < context.expire_fields(key, usize::MAX))
                    && let Some(effects) = &mut context.effects
                {
                    // The command may be no effect itself, and later reads must not find the key again.
                    effects.push(WriteValues::internal(vec![key.clone()], KeyWrite::Nothing).into());
                }
            }
        }
        let keyspace = &context.state.keyspace;
        // A query checks the type itself, because a node also answers it without the log.
        if keyspace.values.is_unused()
            || !matches!(self.scope(), Scope::Keys(_))
            || matches!(self, Command::DeleteStream(_))
        {
            return Ok(());
        }
        self.keys().into_iter().try_for_each(|key| keyspace.check_stream(key))
    }

    /// Adds what a Redis request takes from its node: the settings, unless the state machine does the same without them, and the seed
    /// of a query that chooses at random.
    pub fn complete(&mut self, settings: StreamSettings, random: impl FnOnce() -> u64) {
        let defaults = Some(settings.defaults).filter(|defaults| *defaults != StreamSettings::INITIAL.defaults);
        match self {
            Command::Append(append) => {
                append.defaults = defaults;
                if let Some(policy) = &mut append.trim {
                    settings.copy_into_policy(policy);
                }
            }
            Command::CreateGroup(create) => create.defaults = defaults,
            Command::Trim(trim) => settings.copy_into_policy(&mut trim.policy),
            Command::RunScript(run) => run.settings = Some(settings).filter(|it| *it != StreamSettings::INITIAL),
            Command::Query(Query::Values(ReadValues { seed: Some(seed), .. })) => *seed = random(),
            _ => {}
        }
    }

    /// Returns true for a command that may wait, if it has found nothing: no entries to deliver, or no element to pop.
    pub fn found_nothing(&self, outcome: &Outcome) -> bool {
        match (self, outcome) {
            (_, Ok(Reply::Delivered(delivered))) => delivered.is_empty(),
            (Command::WriteValues(write), Ok(Reply::ValuesWritten(ValuesWritten(result)))) => {
                write.waits && result.is_null()
            }
            _ => false,
        }
    }

    /// Adds the current payloads of the ids in a reply, in the same order. With `stored`, it reads no block for a group that reorders
    /// entries: see [`Context::stored`].
    pub(crate) fn collect_payloads(
        &self,
        reply: &Reply,
        state: &State,
        blocks: &dyn Blocks,
        payloads: &mut Vec<Option<Entry>>,
        mut stored: Option<&mut Vec<(usize, StoredEntry)>>,
    ) -> Result<(), BlockError> {
        // These are recorded replies. Each operation has its own group.
        if let (Command::Batch(Batch { operations: commands, .. }), Reply::Batched(Batched { results }))
        | (Command::Pipeline(Pipeline { requests: commands, .. }), Reply::Pipelined(Pipelined { results })) =
            (self, reply)
        {
            let mut replies =
                commands.iter().zip(results).filter_map(|(command, result)| Some((command, result.as_ref().ok()?)));
            return replies.try_for_each(|(command, reply)| {
                command.collect_payloads(reply, state, blocks, payloads, stored.as_deref_mut())
            });
        }
        for (stream, ids) in self.delivered(reply) {
            // The stream may have been deleted if the reply is a recorded one.
            let stream = state.keyspace.stream(stream);
            let mut cursor = stream.map(|stream| stream.entries.cursor(blocks));
            let group =
                stream.filter(|stream| stream.has_timers()).and_then(|it| it.groups.get(self.delivering_group()?));
            for id in ids {
                if let Some(fields) = group.and_then(|group| group.queue().copy_of(*id)) {
                    payloads.push(Some(Entry { id: *id, fields: fields.clone() }));
                    continue;
                }
                if let Some(stored) = &mut stored
                    && group.is_some_and(|group| group.reorders())
                    && let Some(entry) = cursor.as_ref().and_then(|cursor| cursor.find_stored(*id))
                {
                    stored.push((payloads.len(), entry));
                    payloads.push(None);
                    continue;
                }
                payloads.push(match &mut cursor {
                    Some(cursor) => cursor.get(*id)?.map(|entry| entry.to_entry()),
                    None => None,
                });
            }
        }
        Ok(())
    }

    /// The group whose entries the command returns.
    fn delivering_group(&self) -> Option<&GroupName> {
        match self {
            Command::ReadGroup(ReadGroup { group, .. })
            | Command::Claim(Claim { group, .. })
            | Command::AutoClaim(AutoClaim { group, .. }) => Some(group),
            _ => None,
        }
    }

    /// Adds an outcome to the digest's summary. A refusal is represented by its number only, since its text can change.
    pub(crate) fn summarize_outcome(&self, outcome: &Outcome, summary: &mut Summary) {
        match outcome {
            Ok(reply) => {
                summary.number(0);
                self.summarize(reply, summary);
            }
            Err(refusal) => summary.number(1 + u64::from(refusal.number())),
        }
    }

    pub fn growth(&self) -> Growth {
        match self {
            Command::ConfigureStream(configure) if configure.create_stream => Growth::Unbounded,
            Command::SetKeyField(set) if set.field.is_empty() && !set.create_stream => Growth::None,
            Command::FireTimers(fire) if fire.timers.iter().any(Timer::appends) => Growth::Unbounded,
            Command::Offload(Offload::Load(..)) => Growth::Unbounded,
            Command::WriteValues(write) if write.may_grow => Growth::Unbounded,
            Command::CommitScripts(commit) => commit.effects.iter().map(Command::growth).max().unwrap_or_default(),
            Command::Batch(_) | Command::Pipeline(_) => {
                self.operations().map(Command::growth).max().unwrap_or_default()
            }
            command => command.growth_in_table(),
        }
    }

    /// Returns true if a node of the previous version could not decode the command, or would ignore a part of it. Such a command
    /// is refused until the upgrade is finished.
    pub fn needs_newest_level(&self) -> bool {
        let is_sparing = |retention: Retention| retention.references == References::Spare;
        self.operations().any(|operation| match operation {
            Command::Append(Append { idempotency, .. }) | Command::ScheduleEntry(ScheduleEntry { idempotency, .. }) => {
                idempotency.as_ref().is_some_and(|it| it.producer.is_of_webhooks())
            }
            Command::RecordIdempotency(record) => record.producer.is_of_webhooks(),
            Command::SetRecurring(set) => set.declarer.is_some(),
            Command::CreateCluster(_) | Command::DeclareQueue(_) | Command::SetCompaction(_) => true,
            Command::SetPolicy(set) => set.needs_newest_level(),
            Command::Settle(settle) => settle.needs_newest_level(),
            Command::ConfigureStream(configure) => configure.retention.is_some_and(is_sparing),
            Command::SetDefaults(SetDefaults { defaults: Some(defaults), .. }) => {
                defaults.retention.is_some_and(is_sparing)
                    || defaults.policy.as_ref().is_some_and(Policy::needs_newest_level)
            }
            Command::FinishUpgrade(finish) => finish.version == Version::NEWEST,
            _ => false,
        })
    }

    /// Returns true if a large proposal with the command may be written in [parts](crate::Part).
    pub fn may_have_parts(&self) -> bool {
        let is_transaction = self.has_transaction_mode();
        let is_large = |bytes| !ClusterLimit::String.always_allows(bytes);
        let may_be_large = |operation: &Command| match operation {
            Command::WriteValues(_) | Command::RunScript(_) | Command::CommitScripts(_) => true,
            Command::ScheduleEntry(_) | Command::SetPolicy(_) | Command::DeclareQueue(_) | Command::Import(_) => true,
            Command::Query(Query::Values(_)) => is_transaction,
            Command::Publish(publish) => is_large(publish.payload.len()),
            _ => false,
        };
        self.operations().any(may_be_large) || is_transaction && is_large(self.byte_len())
    }

    /// Returns true if the command is or contains a batch in the mode `Transaction`.
    pub(crate) fn has_transaction_mode(&self) -> bool {
        match self {
            Command::Batch(batch) => matches!(batch.mode, BatchMode::Transaction { .. }),
            Command::Pipeline(pipeline) => pipeline.requests.iter().any(Command::has_transaction_mode),
            _ => false,
        }
    }

    /// Returns true if a user needs a permission for the command.
    pub fn needs_permission(&self) -> bool {
        self.scope() != Scope::Node
    }

    /// Returns true if a batch may contain the command.
    pub fn is_operation(&self) -> bool {
        matches!(self.scope(), Scope::Keys(_) | Scope::Named | Scope::Query)
    }

    /// The operations of a batch or of all requests of a pipeline. For other commands, the command itself.
    pub fn operations(&self) -> impl Iterator<Item = &Command> {
        let requests = match self {
            Command::Pipeline(pipeline) => &pipeline.requests[..],
            command => std::slice::from_ref(command),
        };
        requests.iter().flat_map(|request| match request {
            Command::Batch(batch) => &batch.operations[..],
            request => std::slice::from_ref(request),
        })
    }

    /// The [operations](Self::operations), and the effects of scripts: everything that applying the command executes.
    pub fn operations_and_effects(&self) -> impl Iterator<Item = &Command> {
        let effects = if let Command::CommitScripts(commit) = self { &commit.effects[..] } else { &[] };
        self.operations().chain(effects)
    }

    /// What the command adds to the [`byte_len`](Self::byte_len) of a batch.
    pub fn byte_len_in_batch(&self) -> usize {
        32 + self.byte_len()
    }

    /// Splits a command with more than [`IDS_MAX`] ids into several, in the order of the ids.
    pub fn split(mut self) -> Vec<Command> {
        let ids = match self.ids_mut() {
            Some(ids) if IDS_MAX < ids.len() => std::mem::take(ids),
            _ => return vec![self],
        };
        let part = |ids: &[EntryId]| {
            let mut part = self.clone();
            if let Some(part_ids) = part.ids_mut() {
                part_ids.extend_from_slice(ids);
            }
            part
        };
        ids.chunks(IDS_MAX).map(part).collect()
    }
}
