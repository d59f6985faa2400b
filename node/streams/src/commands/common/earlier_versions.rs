//! What a cluster needs while members run earlier versions: the refusals that they can decode, the parts of commands that they
//! cannot, and the fields that they would ignore.

use crate::commands::{
    Ack, AckAndDelete, AutoClaim, Batch, BatchMode, Claim, Command, CreateConsumer, CreateGroup, DeleteConsumer,
    DeleteGroup, Guard, Nack, OpenSession, PauseGroup, Pipeline, Query, ReadGroup, Redrive, SetGroupPosition,
    SetPolicy, Settle,
};
use crate::levels;
use crate::queries::PendingQuery;
use crate::types::names::{ConsumerName, DEFAULT_DB, GroupName, Key};
use crate::types::refusal::Refusal;

/// Nodes of different versions recognise the refusal by this text, so it must not change.
const UNSUPPORTED: &str = "a member did not answer yet, or runs a version without";

impl Refusal {
    /// The refusal of a command that needs this feature level, while a member may not support it. It is no variant of its own,
    /// because that member must be able to decode it.
    pub fn unsupported(level: u32) -> Refusal {
        match level {
            levels::WITH_USERS => Refusal::invalid("users", format!("{UNSUPPORTED} users")),
            levels::WITH_PIPELINES => Refusal::invalid("pipeline", format!("{UNSUPPORTED} pipelines")),
            _ => Refusal::invalid("command", format!("{UNSUPPORTED} this command (feature level {level})")),
        }
    }

    /// Returns true for a refusal from [`Refusal::unsupported`].
    pub fn is_unsupported(&self) -> bool {
        matches!(self, Refusal::InvalidArgument { problem, .. } if problem.starts_with(UNSUPPORTED))
    }

    /// Describes an operation that could not return or examine all that it should. It is no variant of its own, because nodes of
    /// earlier versions must be able to decode it.
    pub fn incomplete() -> Refusal {
        Refusal::invalid("transaction", "it returns or examines too many entries for Millstream; use a smaller COUNT")
    }

    /// Returns true for [`Refusal::incomplete`]. Nodes of 0.4.0 compare its text too.
    pub fn is_incomplete(&self) -> bool {
        matches!(self, Refusal::InvalidArgument { field, .. } if field == "transaction")
    }
}

impl Command {
    /// Returns true if the command has a name that is not text or not in the default database, or empties such a database.
    pub(super) fn has_extended_names(&self) -> bool {
        let (group, consumer) = match self {
            Command::Batch(Batch { operations: commands, .. })
            | Command::Pipeline(Pipeline { requests: commands, .. })
                if commands.iter().any(Command::has_extended_names) =>
            {
                return true;
            }
            Command::DeleteAll(flush) => return flush.db.is_some_and(|db| db != DEFAULT_DB),
            Command::Append(append) => return append.stream.is_extended(),
            Command::CreateGroup(CreateGroup { group, .. })
            | Command::SetGroupPosition(SetGroupPosition { group, .. })
            | Command::DeleteGroup(DeleteGroup { group, .. })
            | Command::Ack(Ack { group, .. })
            | Command::AckAndDelete(AckAndDelete { group, .. })
            | Command::SetPolicy(SetPolicy { group, .. })
            | Command::PauseGroup(PauseGroup { group, .. })
            | Command::Redrive(Redrive { group, .. })
            | Command::Query(
                Query::PendingSummary { group, .. } | Query::Policy { group, .. } | Query::Waiting { group, .. },
            ) => (Some(group), None),
            Command::CreateConsumer(CreateConsumer { group, consumer, .. })
            | Command::DeleteConsumer(DeleteConsumer { group, consumer, .. })
            | Command::ReadGroup(ReadGroup { group, consumer, .. })
            | Command::Claim(Claim { group, consumer, .. })
            | Command::AutoClaim(AutoClaim { group, consumer, .. })
            | Command::Settle(Settle { group, consumer, .. }) => (Some(group), Some(consumer)),
            Command::Nack(Nack { group, consumer, .. }) => (Some(group), consumer.as_ref()),
            Command::Query(Query::Groups { after, .. }) => (after.as_ref(), None),
            Command::Query(
                Query::Consumers { group, after: consumer, .. } | Query::Pending(PendingQuery { group, consumer, .. }),
            ) => (Some(group), consumer.as_ref()),
            _ => (None, None),
        };
        group.is_some_and(GroupName::is_extended)
            || consumer.is_some_and(ConsumerName::is_extended)
            || self.keys().into_iter().any(Key::is_extended)
    }

    /// Returns true if the command has fields that the first release ignores.
    pub fn is_newer_than_first_release(&self) -> bool {
        match self {
            command if command.is_continuation() => true,
            Command::Nack(nack) => nack.skip_released.is_some() || nack.consumer.is_some(),
            Command::OpenSession(open) => open.owner.is_some(),
            command if command.has_transaction_mode() => true,
            Command::Batch(batch) => batch.operations.iter().any(Command::is_newer_than_first_release),
            command => command.has_node_settings(),
        }
    }

    /// Removes the fields that the first release ignores, so that replicas of all versions apply the command in the
    /// same way.
    pub fn for_first_release(self) -> Command {
        match self.without_transaction_mode().without_continuation() {
            Command::Nack(nack) => Nack { skip_released: None, consumer: None, ..nack }.into(),
            Command::OpenSession(_) => OpenSession::default().into(),
            Command::Batch(batch) => {
                let operations = batch.operations.into_iter().map(Command::for_first_release).collect();
                Batch { operations, ..batch }.into()
            }
            command => command.without_node_settings(),
        }
    }

    /// Returns true if the command is marked as a continuation, which versions before 0.7.0 ignore.
    pub fn is_continuation(&self) -> bool {
        matches!(
            self,
            Command::ReadGroup(ReadGroup { is_continuation: Some(_), .. })
                | Command::Claim(Claim { is_continuation: Some(_), .. })
        )
    }

    /// Removes that mark.
    pub fn without_continuation(mut self) -> Command {
        if let Command::ReadGroup(ReadGroup { is_continuation, .. }) | Command::Claim(Claim { is_continuation, .. }) =
            &mut self
        {
            *is_continuation = None;
        }
        self
    }

    /// Returns true if the command is or contains a batch in the mode `Transaction`, which versions before 0.4.0 ignore.
    pub fn has_transaction_mode(&self) -> bool {
        match self {
            Command::Batch(batch) => matches!(batch.mode, BatchMode::Transaction { .. }),
            Command::Pipeline(pipeline) => pipeline.requests.iter().any(Command::has_transaction_mode),
            _ => false,
        }
    }

    /// Returns true if the command is or contains a batch that needs 0.5.0: it has a new kind of guard, or a lost lease fails it.
    pub fn has_batch_of_0_5(&self) -> bool {
        match self {
            Command::Batch(Batch { operations, guards, mode }) => {
                guards.iter().any(|guard| matches!(guard, Guard::LastId { .. } | Guard::SameContent { .. }))
                    || *mode == BatchMode::AllOrNothing && operations.iter().any(|it| matches!(it, Command::Settle(_)))
            }
            Command::Pipeline(pipeline) => pipeline.requests.iter().any(Command::has_batch_of_0_5),
            _ => false,
        }
    }

    /// Replaces the mode `Transaction` by the one that versions before 0.4.0 apply.
    pub fn without_transaction_mode(self) -> Command {
        match self {
            Command::Batch(batch @ Batch { mode: BatchMode::Transaction { .. }, .. }) => {
                Batch { mode: BatchMode::ContinueOnError, ..batch }.into()
            }
            Command::Pipeline(Pipeline { requests, request_ids }) => Pipeline {
                requests: requests.into_iter().map(Command::without_transaction_mode).collect(),
                request_ids,
            }
            .into(),
            command => command,
        }
    }

    /// The [fingerprint](Self::fingerprint) that a trial records. A retry of scripts must have the same one under a leader of an earlier
    /// version, and a retry of other commands the one that it has in the log.
    pub fn fingerprint_in_trial(&self) -> u64 {
        let has_settings = |it: &Command| matches!(it, Command::RunScript(run) if run.settings.is_some());
        if !self.has_scripts() || !self.has_transaction_mode() && !self.operations().any(has_settings) {
            return self.fingerprint();
        }
        let mut earlier = self.clone().without_transaction_mode();
        earlier.remove_script_settings();
        earlier.fingerprint()
    }

    fn remove_script_settings(&mut self) {
        match self {
            Command::RunScript(run) => run.settings = None,
            Command::Batch(Batch { operations: commands, .. })
            | Command::Pipeline(Pipeline { requests: commands, .. }) => {
                commands.iter_mut().for_each(Command::remove_script_settings);
            }
            _ => {}
        }
    }

    /// Returns true if the command has settings of the node that received it: defaults of a new stream, or a node size.
    pub fn has_node_settings(&self) -> bool {
        match self {
            Command::Append(append) => {
                append.defaults.is_some() || append.trim.is_some_and(|policy| policy.node_size.is_some())
            }
            Command::CreateGroup(create) => create.defaults.is_some(),
            Command::Trim(trim) => trim.policy.node_size.is_some(),
            Command::Batch(batch) => batch.operations.iter().any(Command::has_node_settings),
            _ => false,
        }
    }

    /// Removes the settings of the node, which replicas of earlier versions would ignore.
    pub fn without_node_settings(mut self) -> Command {
        match &mut self {
            Command::Append(append) => {
                append.defaults = None;
                if let Some(policy) = &mut append.trim {
                    policy.node_size = None;
                }
            }
            Command::CreateGroup(create) => create.defaults = None,
            Command::Trim(trim) => trim.policy.node_size = None,
            Command::Batch(batch) => {
                batch.operations = batch.operations.drain(..).map(Command::without_node_settings).collect();
            }
            _ => {}
        }
        self
    }
}

impl Batch {
    /// The batch with the query that earlier versions use for the length of a stream.
    pub fn without_lengths(mut self) -> Command {
        for operation in &mut self.operations {
            if let Command::Query(Query::Length(stream)) = operation {
                *operation = Query::Stream(stream.clone()).into();
            }
        }
        self.into()
    }
}
