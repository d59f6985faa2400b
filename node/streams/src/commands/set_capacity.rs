use minicbor::{Decode, Encode};

use super::common::apply::{Apply, Context, Stop};
use crate::stream::config::Retention;
use crate::types::capacity::Capacity;
use crate::types::names::StreamName;
use crate::types::refusal::Refusal;

/// Replaces the limits at which a stream refuses new entries (XCAPACITY). It deletes no entry.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct SetCapacity {
    /// It must exist.
    #[n(0)]
    pub stream: StreamName,
    /// Its length and its bytes must be more than the retention keeps. Without any limit, the capacity is removed.
    #[n(1)]
    pub capacity: Capacity,
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct CapacitySet {}

impl Apply for SetCapacity {
    type Reply = CapacitySet;

    fn keys(&self) -> Vec<&StreamName> {
        vec![&self.stream]
    }

    fn byte_len(&self) -> usize {
        0
    }

    fn check(&self) -> Result<(), Refusal> {
        self.capacity.check(&Retention::default())
    }

    fn apply(&self, context: &mut Context<'_>) -> Result<CapacitySet, Stop> {
        let mut stream = context.state.keyspace.find_stream_mut(&self.stream)?;
        self.capacity.check(&stream.config().retention)?;
        if stream.extensions().capacity != self.capacity {
            stream.change_extensions(|extensions| extensions.capacity = self.capacity);
            stream.touch(context.index);
        }
        Ok(CapacitySet {})
    }
}
