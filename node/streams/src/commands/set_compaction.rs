//! Turns the compaction of a stream on or off.

use minicbor::{Decode, Encode};

use super::common::apply::{Apply, Context, Stop};
use crate::stream::Stream;
use crate::types::compaction::Compaction;
use crate::types::names::StreamName;
use crate::types::refusal::Refusal;
use crate::types::segment::LocalLimits;

/// Makes a stream keep only the last entries of each value of its key field (XCOMPACT). Timers then delete the others. The same settings
/// again change nothing.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct SetCompaction {
    /// It must exist.
    #[n(0)]
    pub stream: StreamName,
    /// `None`: the stream keeps all entries from now on.
    #[n(1)]
    pub compaction: Option<Compaction>,
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct CompactionSet {}

impl Apply for SetCompaction {
    type Reply = CompactionSet;

    fn keys(&self) -> Vec<&StreamName> {
        vec![&self.stream]
    }

    fn byte_len(&self) -> usize {
        self.compaction.as_ref().map_or(0, Compaction::byte_len)
    }

    fn check(&self) -> Result<(), Refusal> {
        self.compaction.as_ref().map_or(Ok(()), Compaction::check)
    }

    fn apply(&self, context: &mut Context<'_>) -> Result<CompactionSet, Stop> {
        let mut stream = context.state.keyspace.find_stream_mut(&self.stream)?;
        if let Some(compaction) = &self.compaction {
            self.check_stream(&stream, compaction)?;
        }
        if stream.entries.set_compaction(self.compaction.as_ref()) {
            stream.touch(context.index);
        }
        Ok(CompactionSet {})
    }
}

impl SetCompaction {
    fn check_stream(&self, stream: &Stream, compaction: &Compaction) -> Result<(), Refusal> {
        let key_field =
            stream.entries.key_field().ok_or_else(|| Refusal::NoKeyField { stream: self.stream.clone() })?;
        if compaction.tombstone.as_ref().is_some_and(|tombstone| tombstone.field == *key_field) {
            return Err(Refusal::invalid("tombstone.field", "must not be the key field"));
        }
        if stream.entries.segments().is_some_and(|it| it.limits != LocalLimits::default() || 0 < it.len()) {
            let problem = "an offloaded stream cannot be compacted; turn offloading off until its entries are back";
            return Err(Refusal::invalid("compaction", problem));
        }
        if stream.config().retention.has_limit() {
            let problem = "the stream has a retention, which would delete the last entries of keys; remove it with \
                           `millstream configure --no-retention`";
            return Err(Refusal::invalid("compaction", problem));
        }
        Ok(())
    }
}
