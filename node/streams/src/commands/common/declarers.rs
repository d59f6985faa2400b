//! Names the user in each declaration of a recurring schedule.

use crate::cluster::users::User;
use crate::commands::named_schedules::Declarer;
use crate::commands::{Batch, Command, Pipeline};

impl Command {
    /// Returns true if the command is or contains a [`SetRecurring`](crate::SetRecurring).
    #[inline]
    pub fn declares_schedules(&self) -> bool {
        self.operations().any(|operation| matches!(operation, Command::SetRecurring(_)))
    }

    /// The command with this user in each of those. It needs [`VERSION_0_8`](crate::levels::VERSION_0_8).
    pub fn declared_by(mut self, user: &User) -> Command {
        let max_write_rate = user.limits.and_then(|limits| limits.max_write_rate);
        self.set_declarer(Some(&Declarer { user: user.name.clone(), max_write_rate }));
        self
    }

    /// The command as its client has sent it; `None` if it names no user.
    #[inline]
    pub(crate) fn without_declarers(&self) -> Option<Command> {
        if !self.operations().any(|it| matches!(it, Command::SetRecurring(set) if set.declarer.is_some())) {
            return None;
        }
        let mut sent = self.clone();
        sent.set_declarer(None);
        Some(sent)
    }

    fn set_declarer(&mut self, declarer: Option<&Declarer>) {
        match self {
            Command::SetRecurring(set) => set.declarer = declarer.cloned(),
            Command::Batch(Batch { operations: commands, .. })
            | Command::Pipeline(Pipeline { requests: commands, .. }) => {
                commands.iter_mut().for_each(|command| command.set_declarer(declarer));
            }
            _ => {}
        }
    }
}
