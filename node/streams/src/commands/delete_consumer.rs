use minicbor::{Decode, Encode};

use super::common::apply::{Apply, Context, Stop};
use crate::encoding::codec;
use crate::encoding::digest::Summary;
use crate::types::names::{ConsumerName, GroupName, StreamName};
use crate::types::refusal::Refusal;

/// Deletes a consumer and discards its pending entries, which are not delivered again (XGROUP DELCONSUMER). In a
/// group with a [policy](crate::Policy), their deliveries fail instead.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct DeleteConsumer {
    #[n(0)]
    pub stream: StreamName,
    #[n(1)]
    pub group: GroupName,
    #[n(2)]
    pub consumer: ConsumerName,
    /// A consumer with pending entries stays. Only for a state that follows the rules of 0.6.0 or later.
    #[n(3)]
    #[cbor(with = "codec::flag", has_nil)]
    pub if_empty: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct ConsumerDeleted {
    /// Number of discarded pending entries. 0 if the consumer did not exist.
    #[n(0)]
    pub pending: u64,
}

impl Apply for DeleteConsumer {
    type Reply = ConsumerDeleted;

    fn keys(&self) -> Vec<&StreamName> {
        vec![&self.stream]
    }

    fn byte_len(&self) -> usize {
        0
    }

    fn summarize(&self, reply: &ConsumerDeleted, summary: &mut Summary) {
        summary.number(reply.pending);
    }

    fn apply(&self, context: &mut Context<'_>) -> Result<ConsumerDeleted, Stop> {
        let rules = context.state.rule_set();
        let mut stream = context.state.keyspace.find_stream_mut(&self.stream)?;
        let (_, group) =
            stream.with_group(&self.group).ok_or_else(|| Refusal::group_not_found(&self.stream, &self.group))?;
        let number = group.consumers().number(&self.consumer);
        if self.if_empty && number.and_then(|it| group.consumers().get(it)).is_some_and(|it| !it.pending().is_empty()) {
            return Ok(ConsumerDeleted { pending: 0 });
        }
        let deleted = match number.filter(|_| group.policy().is_some()) {
            Some(number) => {
                let pending = group.consumers().get(number).map(|consumer| consumer.pending().len() as u64);
                let limit = rules.failed_at_once_max;
                let token = group.pending().next_token();
                group.fail_deliveries_of(number, token, limit, rules.retry_of_lost, context.now_ms);
                pending
            }
            None => group.delete_consumer(&self.consumer),
        };
        if deleted.is_some() {
            stream.touch(context.index);
        }
        Ok(ConsumerDeleted { pending: deleted.unwrap_or(0) })
    }
}
