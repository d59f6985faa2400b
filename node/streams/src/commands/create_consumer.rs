use minicbor::{Decode, Encode};

use super::common::apply::{Apply, Context, Stop};
use crate::types::names::{ConsumerName, GroupName, StreamName};
use crate::types::refusal::Refusal;

/// Creates a consumer (XGROUP CREATECONSUMER).
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct CreateConsumer {
    #[n(0)]
    pub stream: StreamName,
    #[n(1)]
    pub group: GroupName,
    #[n(2)]
    pub consumer: ConsumerName,
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct ConsumerCreated {
    /// False if the consumer existed already.
    #[n(0)]
    pub created: bool,
}

impl Apply for CreateConsumer {
    type Reply = ConsumerCreated;

    fn keys(&self) -> Vec<&StreamName> {
        vec![&self.stream]
    }

    fn byte_len(&self) -> usize {
        0
    }

    fn apply(&self, context: &mut Context<'_>) -> Result<ConsumerCreated, Stop> {
        let mut stream = context.state.keyspace.find_stream_mut(&self.stream)?;
        let (_, group) =
            stream.with_group(&self.group).ok_or_else(|| Refusal::group_not_found(&self.stream, &self.group))?;
        let (_, created) = group.consumers_mut().create(&self.consumer, context.now_ms);
        if created {
            stream.touch(context.index);
        }
        Ok(ConsumerCreated { created })
    }
}
