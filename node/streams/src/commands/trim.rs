use minicbor::{Decode, Encode};

use super::common::apply::{Apply, Context, Stop};
use crate::encoding::digest::Summary;
use crate::stream::trim::TrimPolicy;
use crate::types::names::StreamName;
use crate::types::refusal::Refusal;

/// Deletes the oldest entries (XTRIM).
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Trim {
    #[n(0)]
    pub stream: StreamName,
    #[n(1)]
    pub policy: TrimPolicy,
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Trimmed {
    /// Number of deleted entries. 0 if the stream does not exist.
    #[n(0)]
    pub trimmed: u64,
}

impl Apply for Trim {
    type Reply = Trimmed;

    fn keys(&self) -> Vec<&StreamName> {
        vec![&self.stream]
    }

    fn byte_len(&self) -> usize {
        0
    }

    fn check(&self) -> Result<(), Refusal> {
        self.policy.check("policy")
    }

    fn summarize(&self, reply: &Trimmed, summary: &mut Summary) {
        summary.number(reply.trimmed);
    }

    fn apply(&self, context: &mut Context<'_>) -> Result<Trimmed, Stop> {
        let (rules, trimming) = (context.state.rule_set(), context.trimming(&self.stream));
        let Some(mut stream) = context.state.keyspace.stream_mut(&self.stream) else {
            return Ok(Trimmed { trimmed: 0 });
        };
        let trimmed = context.budget.skipping(rules.skips_per_work, |passes| {
            (rules.trim)(&mut stream, &self.policy, false, passes, trimming)
        })?;
        if trimmed > 0 {
            stream.touch(context.index);
        }
        Ok(Trimmed { trimmed })
    }
}
