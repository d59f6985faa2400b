//! Where an entry comes from if it is a dead letter, and what a user may do with it.

use millstream_streams::redis::table;
use millstream_streams::{DEAD_LETTER_FIELDS, DeadLetter, Entry, EntryId, GroupName, StreamName};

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
        let [stream_field, _, group_field, ..] = DEAD_LETTER_FIELDS;
        // The original entry can have fields with the same names.
        let last_value = |field: &str| {
            entry.fields.iter().filter(|(name, _)| *name == field.as_bytes()).last().map(|(_, value)| value)
        };
        let stream = StreamName::from_bytes(letters.db(), last_value(stream_field)?).ok()?;
        let group = GroupName::from_bytes(last_value(group_field)?).ok()?;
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
