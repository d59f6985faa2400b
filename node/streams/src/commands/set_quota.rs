use minicbor::{Decode, Encode};

use super::common::apply::{Apply, Context, Stop};
use crate::encoding::digest::Summary;
use crate::limits::{QUOTA_PREFIX_BYTES_MAX, QUOTAS_MAX};
use crate::types::blob::Blob;
use crate::types::names::StreamName;
use crate::types::quota::Quota;
use crate::types::refusal::Refusal;

/// Replaces or deletes the quota for a prefix (XQUOTA SET, XQUOTA DEL). It deletes no data.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct SetQuota {
    /// 1 to [`QUOTA_PREFIX_BYTES_MAX`] bytes. It applies in all databases, and must share no keys with another prefix.
    #[n(0)]
    pub prefix: Blob,
    /// It needs at least one limit. `None` deletes the quota.
    #[n(1)]
    pub quota: Option<Quota>,
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct QuotaSet {
    /// The prefix had a quota before.
    #[n(0)]
    pub existed: bool,
}

impl Apply for SetQuota {
    type Reply = QuotaSet;

    fn keys(&self) -> Vec<&StreamName> {
        Vec::new()
    }

    fn byte_len(&self) -> usize {
        self.prefix.len()
    }

    fn check(&self) -> Result<(), Refusal> {
        Refusal::check_limit("prefix", self.prefix.len() as u64, QUOTA_PREFIX_BYTES_MAX as u64)?;
        if self.prefix.is_empty() {
            return Err(Refusal::invalid("prefix", "must not be empty"));
        }
        // Permissions and defaults take patterns. Here, one would silently cover no key.
        if self.prefix.contains(&b'*') || self.prefix.starts_with(b"~") {
            return Err(Refusal::invalid("prefix", "is not a pattern; write shop: instead of shop:* or ~shop:*"));
        }
        if self.prefix.starts_with(b"{") {
            return Err(Refusal::invalid("prefix", "omit the {, because shop: also covers {shop:orders}"));
        }
        let Some(quota) = self.quota else { return Ok(()) };
        if quota == Quota::default() {
            return Err(Refusal::invalid("quota", "needs at least one limit"));
        }
        match quota.limits().find(|(_, max)| !(1..=i64::MAX as u64).contains(max)) {
            Some((limit, _)) => Err(Refusal::invalid(limit.name(), "must be at least 1, and less than 2^63")),
            None => Ok(()),
        }
    }

    fn summarize(&self, reply: &QuotaSet, summary: &mut Summary) {
        summary.number(reply.existed.into());
    }

    fn apply(&self, context: &mut Context<'_>) -> Result<QuotaSet, Stop> {
        let keyspace = &mut context.state.keyspace;
        let existed = keyspace.quotas().get(&self.prefix).is_some();
        let is_new = !existed && self.quota.is_some();
        if is_new {
            Refusal::check_limit("quotas", keyspace.quotas().len() + 1, QUOTAS_MAX)?;
            if let Some(other) = keyspace.quotas().overlapping(&self.prefix) {
                let other = String::from_utf8_lossy(other);
                let problem = format!("shares keys with the prefix {other:?}, and a key can have only one quota");
                return Err(Refusal::invalid("prefix", problem).into());
            }
        }
        keyspace.values.change_quotas().set(&self.prefix, self.quota);
        if is_new {
            keyspace.continue_counting();
        }
        Ok(QuotaSet { existed })
    }
}
