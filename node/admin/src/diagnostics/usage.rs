//! What the users do at all members.

use std::time::Duration;

use futures::future::join_all;
use millstream_node_access::Caller;
use millstream_proto::admin::v1::NodeUsage;
use millstream_streams::redis::table;
use millstream_streams::{Blob, QuotaInfo, QuotaLimit};

use crate::{Admin, Result};

/// An overloaded member matters most here, so it gets more time than for its description.
const ANSWER_TIME_MAX: Duration = Duration::from_secs(1);

impl Admin {
    /// The usage at this node and at the members that answer, by their ids.
    pub async fn usage_for(&self, caller: &Caller) -> Result<Vec<NodeUsage>> {
        caller.check(const { table::named("client|list") }, [].into_iter())?;
        let status = self.replica.status();
        let others = status.members.iter().map(|member| member.node_id).filter(|id| *id != status.node_id);
        let ask = async |node_id| {
            Some(NodeUsage { node_id, users: self.replica.remote().usage(node_id, ANSWER_TIME_MAX).await? })
        };
        let mut nodes = vec![NodeUsage { node_id: status.node_id, users: self.service.accounts().usage() }];
        let calls: Vec<_> = others.map(ask).collect();
        nodes.extend(join_all(calls).await.into_iter().flatten());
        nodes.sort_by_key(|node| node.node_id);
        Ok(nodes)
    }

    /// The quotas in the state of this node.
    pub fn quotas_for(&self, caller: &Caller) -> Result<Vec<QuotaInfo>> {
        caller.check(const { table::named("xquota|list") }, [].into_iter())?;
        Ok(self.replica.with_state(|state| state.quotas().collect()))
    }

    /// The limits that are reached, with their prefixes and values. A caller who may not list quotas gets those of the prefixes that
    /// it may read, as it does when a write is refused.
    pub fn reached_quotas(&self, caller: &Caller) -> Vec<(Blob, QuotaLimit, u64)> {
        let may_list = caller.check(const { table::named("xquota|list") }, [].into_iter()).is_ok();
        let quotas: Vec<_> = self.replica.with_state(|state| state.quotas().collect());
        let mut reached = Vec::new();
        for QuotaInfo { prefix, quota, usage, .. } in quotas {
            for (limit, max) in quota.limits() {
                if max <= usage.of(limit) && (may_list || caller.may_read(&prefix)) {
                    reached.push((prefix.clone(), limit, max));
                }
            }
        }
        reached
    }
}
