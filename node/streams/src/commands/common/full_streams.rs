//! The capacity of streams in a transaction or a script.
//!
//! A worker that appends its result and acknowledges its job must do both or neither, so a full stream refuses the whole
//! transaction. It is judged by the state at its start, because one with more entries than the capacity could otherwise never
//! succeed. It also succeeds if it makes room itself, because the stream could otherwise never become empty.

use std::collections::BTreeMap;

use super::quota_check::QuotaCheck;
use crate::encoding::block::{BlockError, Blocks};
use crate::keyspace::Keyspace;
use crate::state::State;
use crate::stream::Stream;
use crate::types::capacity::CapacityLimit;
use crate::types::names::StreamName;
use crate::types::refusal::Refusal;

#[derive(Debug, Default)]
pub(crate) struct FullStreams {
    /// False if no further stream can have been full at the start.
    pub(super) is_watching: bool,
    /// The streams that the transaction has used, each with its counts at the start if it was full.
    used: BTreeMap<StreamName, Option<Counts>>,
    /// `None` if there were no quotas at the start.
    pub(super) quotas: Option<Box<QuotaCheck>>,
}

#[derive(Debug)]
struct Counts {
    /// The entries that were ever appended or scheduled.
    added: u64,
    removed: u64,
    /// Before the latest operation, because a read would hide an acknowledgement.
    pending: u64,
    has_acknowledged: bool,
}

impl Counts {
    fn of(stream: &Stream) -> Counts {
        let counters = stream.entries.counters();
        Counts {
            added: counters.entries_added.saturating_add(stream.schedule.as_ref().map_or(0, |it| it.added())),
            removed: counters.entries_added.saturating_sub(counters.length),
            pending: stream.groups.values().map(|group| group.pending().len()).sum(),
            has_acknowledged: false,
        }
    }

    fn note_pending(&mut self, stream: &Stream) {
        let before = std::mem::replace(&mut self.pending, Counts::of(stream).pending);
        self.has_acknowledged |= self.pending < before;
    }
}

impl FullStreams {
    pub(super) fn new(keyspace: &Keyspace) -> FullStreams {
        let quotas = if keyspace.quotas().is_empty() { None } else { Some(Box::default()) };
        FullStreams { is_watching: keyspace.may_have_capacities(), used: BTreeMap::new(), quotas }
    }

    /// Must be called with each key of an operation before that is applied.
    pub(super) fn note(
        &mut self,
        key: &StreamName,
        keyspace: &Keyspace,
        blocks: &dyn Blocks,
    ) -> Result<(), BlockError> {
        if let Some(counts) = self.used.get_mut(key) {
            counts.iter_mut().zip(keyspace.stream(key)).for_each(|(counts, stream)| counts.note_pending(stream));
        } else {
            let stream = keyspace.stream(key);
            let full = stream.map_or(Ok(None), |stream| stream.full(blocks))?;
            self.used.insert(key.clone(), full.and(stream).map(Counts::of));
        }
        Ok(())
    }

    /// The refusal at the end of the transaction, if it has added to a full stream without making room, or to a full quota.
    pub(super) fn refusal(self, state: &State, blocks: &dyn Blocks) -> Result<Option<Refusal>, BlockError> {
        let keyspace = &state.keyspace;
        for (name, before) in self.used {
            let Some((mut before, stream)) = before.and_then(|before| Some((before, keyspace.stream(&name)?))) else {
                continue;
            };
            let (after, Some((limit, value))) = (Counts::of(stream), stream.full(blocks)?) else { continue };
            let has_removed = before.removed < after.removed && limit != CapacityLimit::Unfinished;
            before.note_pending(stream);
            if before.added < after.added && !before.has_acknowledged && !has_removed {
                return Ok(Some(Refusal::StreamFull { stream: name, limit, value }));
            }
        }
        Ok(self.quotas.and_then(|quotas| quotas.refusal(state)))
    }
}
