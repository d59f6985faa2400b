use minicbor::{Decode, Encode};

use super::common::apply::{Apply, Context, Stop, check_ids};
use crate::encoding::digest::Summary;
use crate::types::entry_id::EntryId;
use crate::types::names::{GroupName, StreamName};
use crate::types::refusal::Refusal;

/// Acknowledges pending entries (XACK).
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Ack {
    #[n(0)]
    pub stream: StreamName,
    #[n(1)]
    pub group: GroupName,
    /// 1 to [`IDS_MAX`](crate::limits::IDS_MAX) ids; those that are not pending are ignored.
    #[n(2)]
    pub ids: Vec<EntryId>,
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Acked {
    /// Number of acknowledged entries. 0 if the stream or group does not exist. A delivery from before a move of the group ends, but
    /// does not count, because its entry is delivered again.
    #[n(0)]
    pub acknowledged: u64,
}

impl Apply for Ack {
    type Reply = Acked;

    fn keys(&self) -> Vec<&StreamName> {
        vec![&self.stream]
    }

    fn byte_len(&self) -> usize {
        size_of_val(self.ids.as_slice())
    }

    fn check(&self) -> Result<(), Refusal> {
        check_ids(&self.ids, 1)
    }

    fn ids(&self) -> u64 {
        self.ids.len() as u64
    }

    fn ids_mut(&mut self) -> Option<&mut Vec<EntryId>> {
        Some(&mut self.ids)
    }

    fn summarize(&self, reply: &Acked, summary: &mut Summary) {
        summary.number(reply.acknowledged);
    }

    fn apply(&self, context: &mut Context<'_>) -> Result<Acked, Stop> {
        let outdates_deliveries = context.state.rule_set().outdates_deliveries;
        let Ok((_, group)) = context.state.keyspace.find_group_mut(&self.stream, &self.group) else {
            return Ok(Acked { acknowledged: 0 });
        };
        let here = context.payloads.is_some() || !crate::mutant!(AckAtLeaderOnly);
        let mut outdated = 0;
        let was_pending = |id: &EntryId| {
            outdated += u64::from(outdates_deliveries && group.queue().replays(*id));
            match here {
                true => group.remove_pending(*id) || crate::mutant!(AckCountsTwice),
                false => group.pending().get(*id).is_some(),
            }
        };
        let ended: u64 = self.ids.iter().map(was_pending).map(u64::from).sum();
        if 0 < ended {
            context.state.keyspace.touch(&self.stream, context.index);
        }
        Ok(Acked { acknowledged: ended - outdated })
    }
}
