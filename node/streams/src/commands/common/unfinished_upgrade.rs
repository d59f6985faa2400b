//! Lets clients set a retention without references while the upgrade is not finished. The previous version knows no
//! [`References::Spare`], so the command must name other references.

use crate::commands::{Batch, Command, ConfigureStream, Pipeline, SetDefaults};
use crate::state::State;
use crate::stream::config::Retention;
use crate::stream::references::References;

impl State {
    /// The command with references that the previous version knows; `None` if it has no retention without references.
    pub fn with_named_references(&self, command: &Command) -> Option<Command> {
        let mut named = command.clone();
        self.name_references(&mut named);
        Some(named).filter(|named| named != command)
    }

    fn name_references(&self, command: &mut Command) {
        match command {
            Command::Batch(Batch { operations: commands, .. })
            | Command::Pipeline(Pipeline { requests: commands, .. }) => {
                commands.iter_mut().for_each(|command| self.name_references(command));
            }
            Command::ConfigureStream(ConfigureStream { stream: name, retention: Some(retention), .. }) => {
                let (present, has_groups) = match self.keyspace.stream(name) {
                    Some(stream) => (Some(stream.config().retention), !stream.groups.is_empty()),
                    None => (self.keyspace.defaults.for_stream(name, None).retention, false),
                };
                name_references(retention, present, has_groups);
            }
            Command::SetDefaults(SetDefaults { pattern, defaults: Some(defaults) }) => {
                let present = self.keyspace.defaults.get(pattern).and_then(|it| it.retention);
                defaults.retention.iter_mut().for_each(|retention| name_references(retention, present, false));
            }
            _ => {}
        }
    }
}

/// The end of the upgrade turns `Keep` into `Spare`.
fn name_references(retention: &mut Retention, present: Option<Retention>, has_groups: bool) {
    if retention.references == References::Spare {
        retention.references = match present.unwrap_or_default().references {
            References::Keep if has_groups => References::Acked,
            present => present,
        };
    }
}
