use minicbor::{Decode, Encode};

use super::common::apply::{Apply, Context, Stop};
use super::set_policy::check_dead_letter_stream;
use crate::stream::config::StreamDefaults;
use crate::stream::counters::Counters;
use crate::stream::dead_letter;
use crate::stream::group::Group;
use crate::types::entry_id::EntryId;
use crate::types::names::{GroupName, StreamName};
use crate::types::refusal::Refusal;

/// Creates a group (XGROUP CREATE).
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct CreateGroup {
    #[n(0)]
    pub stream: StreamName,
    #[n(1)]
    pub group: GroupName,
    #[n(2)]
    pub position: GroupPosition,
    /// Create a missing stream (MKSTREAM).
    #[n(3)]
    pub create_stream: bool,
    /// Number of entries that the group counts as read, at most those ever appended. `None`: unknown.
    #[n(4)]
    pub entries_read: Option<u64>,
    /// The settings of the stream if this command creates it. `None`: [`StreamDefaults::BUILT_IN`].
    #[n(5)]
    pub defaults: Option<StreamDefaults>,
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct GroupCreated {}

/// The position from which a group reads new entries.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub enum GroupPosition {
    /// After this id, which can be greater than the stream's last id.
    #[n(0)]
    After(#[n(0)] EntryId),
    /// After the last entry (`$`).
    #[n(1)]
    End,
}

impl Apply for CreateGroup {
    type Reply = GroupCreated;

    fn keys(&self) -> Vec<&StreamName> {
        vec![&self.stream]
    }

    fn byte_len(&self) -> usize {
        0
    }

    fn check(&self) -> Result<(), Refusal> {
        self.defaults.map_or(Ok(()), StreamDefaults::check)
    }

    fn apply(&self, context: &mut Context<'_>) -> Result<GroupCreated, Stop> {
        let (first_token, rules) = (context.state.first_token(), context.state.rule_set());
        let unix_ms = context.unix_ms();
        let keyspace = &mut context.state.keyspace;
        match keyspace.stream(&self.stream) {
            None if !self.create_stream => return Err(Refusal::StreamNotFound { stream: self.stream.clone() }.into()),
            Some(stream) if stream.groups.contains_key(&self.group) => {
                return Err(Refusal::GroupExists { stream: self.stream.clone(), group: self.group.clone() }.into());
            }
            // Many workers create a missing group at `$` by themselves, so nobody has decided to give up these entries.
            Some(stream) if self.position == GroupPosition::End && (rules.has_waiting_entries)(stream, unix_ms) => {
                let last_id = stream.entries.counters().last_id;
                let problem = format!(
                    "$ would let the retention delete entries that wait for a group; use 0 to deliver them, or {last_id} to skip them"
                );
                return Err(Refusal::invalid("position", problem).into());
            }
            _ => {}
        }
        let source = keyspace.stream(&self.stream).filter(|_| 0 < keyspace.defaults.len());
        let source = source.map_or(Ok(None), |it| {
            dead_letter::source(&it.entries, self.stream.db(), context.blocks, rules.stream_in_origin)
        })?;
        let policy = keyspace.defaults.for_stream(&self.stream, source.as_ref()).policy.map(rules.complete_policy);
        check_dead_letter_stream(keyspace, None, policy.as_ref())?;
        let incarnation = keyspace.next_incarnation();
        let mut stream = keyspace.stream_or_create_with_defaults(&self.stream, self.defaults, None);
        let counters = stream.entries.counters();
        let entries_read = counters.cap_entries_read(self.entries_read);
        let mut group = Group::new(incarnation, self.position.resolve(counters), entries_read, first_token);
        // A group without entries refuses no policy.
        (rules.set_policy)(&mut group, policy.as_ref(), context.now_ms)?;
        stream.add_group(self.group.clone(), group);
        if policy.is_some() {
            stream.note_policy(&self.group);
        }
        stream.touch(context.index);
        Ok(GroupCreated {})
    }
}

impl GroupPosition {
    /// The position as an id in the stream.
    pub(crate) fn resolve(self, stream: &Counters) -> EntryId {
        match self {
            GroupPosition::After(id) => id,
            GroupPosition::End => stream.last_id,
        }
    }
}
