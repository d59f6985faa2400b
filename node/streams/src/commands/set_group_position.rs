use minicbor::{Decode, Encode};

use super::GroupPosition;
use super::common::apply::{Apply, Context, Stop};
use crate::limits::WAITING_ENTRIES_MAX;
use crate::types::change::Change;
use crate::types::names::{GroupName, StreamName};
use crate::types::refusal::Refusal;

/// Moves a group's position forwards or backwards (XGROUP SETID). Waiting and deferred entries up to there count as
/// read. In a group with a policy, the pending entries after the position are delivered again.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct SetGroupPosition {
    #[n(0)]
    pub stream: StreamName,
    #[n(1)]
    pub group: GroupName,
    #[n(2)]
    pub position: GroupPosition,
    /// Number of entries that the group counts as read, at most those ever appended. `None`: unknown.
    #[n(3)]
    pub entries_read: Option<u64>,
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct GroupPositionSet {}

impl Apply for SetGroupPosition {
    type Reply = GroupPositionSet;

    fn keys(&self) -> Vec<&StreamName> {
        vec![&self.stream]
    }

    fn byte_len(&self) -> usize {
        0
    }

    fn apply(&self, context: &mut Context<'_>) -> Result<GroupPositionSet, Stop> {
        let is_for_all = context.state.rule_set().outdates_deliveries;
        let mut stream = context.state.keyspace.find_stream_mut(&self.stream)?;
        let (entries, group) =
            stream.with_group(&self.group).ok_or_else(|| Refusal::group_not_found(&self.stream, &self.group))?;
        let counters = entries.counters();
        let position = (self.position.resolve(counters), counters.cap_entries_read(self.entries_read));
        // The id from XINFO GROUPS must neither skip the entries that wait, nor repeat those that have overtaken them.
        // But 0 always asks for the whole stream.
        let is_unchanged = self.position == GroupPosition::After(group.last_delivered_id()) && !position.0.is_zero();
        if is_unchanged && !group.unread().is_empty() {
            group.set_position(group.position().last_id(), position.1);
            stream.touch(context.index);
            return Ok(GroupPositionSet {});
        }
        let replayed = group.replayed_after(position.0, is_for_all).take(WAITING_ENTRIES_MAX as usize + 1).count();
        Refusal::check_limit("pending entries after the position", replayed as u64, WAITING_ENTRIES_MAX)?;
        if position.0 < group.position().last_id() {
            context.changes.push(Change::GroupMovedBack { stream: self.stream.clone(), group: self.group.clone() });
        }
        if group.position_mut().forget_read_ranges()
            || !group.unread().is_empty()
            || position != (group.position().last_id(), group.position().entries_read())
        {
            group.note_finished(group.unread_after(), position.0);
            group.forget_unread();
            group.set_position(position.0, position.1);
            if !crate::mutant!(MoveKeepsRetries) {
                group.replay_pending(is_for_all, &mut entries.cursor(context.blocks))?;
            }
            stream.touch(context.index);
        }
        Ok(GroupPositionSet {})
    }
}
