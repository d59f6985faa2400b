//! Removes fields from commands while a member of the cluster runs a version that would ignore them.

use super::{Batch, Command, Nack, OpenSession};

impl Command {
    /// Returns true if the command has fields that the first release ignores.
    pub fn is_newer_than_first_release(&self) -> bool {
        match self {
            Command::Nack(nack) => nack.skip_released.is_some(),
            Command::OpenSession(open) => open.owner.is_some(),
            Command::Batch(batch) => batch.operations.iter().any(Command::is_newer_than_first_release),
            command => command.has_node_settings(),
        }
    }

    /// Removes the fields that the first release ignores, so that replicas of all versions apply the command in the
    /// same way.
    pub fn for_first_release(self) -> Command {
        match self {
            Command::Nack(nack) => Nack { skip_released: None, ..nack }.into(),
            Command::OpenSession(_) => OpenSession::default().into(),
            Command::Batch(batch) => {
                let operations = batch.operations.into_iter().map(Command::for_first_release).collect();
                Batch { operations, ..batch }.into()
            }
            command => command.without_node_settings(),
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
                append.trim.iter_mut().for_each(|policy| policy.node_size = None);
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
