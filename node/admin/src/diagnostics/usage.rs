//! What the users do at all members.

use std::time::Duration;

use futures::future::join_all;
use millstream_node_access::Caller;
use millstream_proto::admin::v1::NodeUsage;
use millstream_streams::QuotaInfo;
use millstream_streams::redis::table;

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
}
