//! Finds the keyspace notifications of a command on streams, by comparing its streams before and after it.

use super::apply::Context;
use crate::commands::{AutoClaim, Claim, Command, CreateConsumer, DeleteConsumer, ReadGroup, Reply, Scope};
use crate::state::State;
use crate::types::events::EventFlag;
use crate::types::names::{ConsumerName, GroupName, Key};

/// What the events depend on, for one key.
#[derive(Clone, Copy)]
pub(super) struct Observed {
    exists: bool,
    length: u64,
    /// The consumer that the command names exists.
    has_consumer: bool,
}

impl Command {
    fn consumer(&self) -> Option<(&GroupName, &ConsumerName)> {
        match self {
            Command::CreateConsumer(CreateConsumer { group, consumer, .. })
            | Command::DeleteConsumer(DeleteConsumer { group, consumer, .. })
            | Command::ReadGroup(ReadGroup { group, consumer, .. })
            | Command::Claim(Claim { group, consumer, .. })
            | Command::AutoClaim(AutoClaim { group, consumer, .. }) => Some((group, consumer)),
            _ => None,
        }
    }

    fn observe_key(&self, key: &Key, state: &State) -> Observed {
        let has_consumer = self.consumer().is_some_and(|(group, consumer)| {
            state.keyspace.find_group(key, group).is_ok_and(|(_, group)| group.consumers().number(consumer).is_some())
        });
        let length = state.keyspace.stream(key).map_or(0, |stream| stream.entries.counters().length);
        Observed { exists: state.value_type(key).is_some(), length, has_consumer }
    }

    /// Examines the keys before the command is applied. Returns nothing for a command that is not one on streams.
    #[cold]
    pub(super) fn observe(&self, state: &State) -> Vec<(&Key, Observed)> {
        let mut observed: Vec<(&Key, Observed)> = Vec::new();
        if matches!(self.scope(), Scope::Keys(_)) {
            for key in self.keys() {
                if observed.iter().all(|(other, _)| *other != key) {
                    observed.push((key, self.observe_key(key, state)));
                }
            }
        }
        observed
    }

    /// Publishes the events after the command was applied. `observed` is the result of [`Command::observe`].
    #[cold]
    pub(super) fn notify(&self, observed: Vec<(&Key, Observed)>, reply: &Reply, context: &mut Context<'_>) {
        for (key, before) in observed {
            let after = self.observe_key(key, context.state);
            match (before.exists, after.exists) {
                (false, true) => context.notify(EventFlag::New, "new", key),
                (true, false) => context.notify(EventFlag::Generic, "del", key),
                _ => {}
            }
            let events: &[&str] = match reply {
                Reply::Appended(appended) if appended.duplicate => &[],
                Reply::Appended(appended) if 0 < appended.trimmed => &["xadd", "xtrim"],
                Reply::Appended(_) => &["xadd"],
                Reply::Trimmed(_) if after.length < before.length => &["xtrim"],
                Reply::EntriesDeleted(_) | Reply::AckedAndDeleted(_) | Reply::Redriven(_) | Reply::KeyErased(_)
                    if after.length < before.length =>
                {
                    &["xdel"]
                }
                Reply::LastIdSet(_) => &["xsetid"],
                Reply::GroupCreated(_) => &["xgroup-create"],
                Reply::GroupPositionSet(_) => &["xgroup-setid"],
                Reply::GroupDeleted(deleted) if deleted.existed => &["xgroup-destroy"],
                _ if after.has_consumer && !before.has_consumer => &["xgroup-createconsumer"],
                _ if before.has_consumer && !after.has_consumer => &["xgroup-delconsumer"],
                _ => &[],
            };
            events.iter().for_each(|event| context.notify(EventFlag::Stream, event, key));
        }
    }
}
