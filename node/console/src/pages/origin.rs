//! Where an entry comes from if it is a dead letter, and what a user may do with it.

use millstream_streams::redis::table;
use millstream_streams::{DeadLetter, Entry, EntryId, GroupName, StreamName};

use super::heads::{may, policy_info};
use crate::visit::Visit;

pub(super) struct Origin {
    pub(super) stream: StreamName,
    pub(super) group: GroupName,
    /// The id in that stream.
    pub(super) id: EntryId,
    pub(super) may_redrive: bool,
    pub(super) may_discard: bool,
}

impl Origin {
    /// Returns `None` unless this entry of the stream `letters` is a dead letter.
    pub(super) async fn of(visit: &Visit, letters: &StreamName, entry: &Entry) -> Option<Self> {
        let (stream, group) = DeadLetter::group_of(entry.fields.iter())?;
        let id = DeadLetter::parse(entry.fields.iter(), &stream, &group)?.id;
        // Both actions look for the id in the stream that the policy names now.
        let policy = policy_info(visit, &stream, &group).await.ok().and_then(|info| info.policy);
        let is_current = policy.is_some_and(|policy| policy.dead_letter_stream.as_ref() == Some(letters));
        Some(Self {
            may_redrive: is_current && may(visit, const { table::named("xredrive") }, &stream),
            may_discard: is_current && may(visit, const { table::named("xdel") }, letters),
            stream,
            group,
            id,
        })
    }
}
