//! The problems of the cluster as sentences. A node knows them without a call, so every page of the console can show them.

use millstream_node_access::Caller;
use millstream_node_replica::HoldKind;
use millstream_streams::redis::table;

use crate::Admin;

impl Admin {
    /// A sentence for each problem of the cluster; empty if there is none. A caller without the permission `cluster|status` learns
    /// only that there are problems.
    pub fn warnings_for(&self, caller: &Caller) -> Vec<String> {
        let problems = self.replica.health().problems();
        if problems.is_empty() || caller.check(const { table::named("cluster|status") }, [].into_iter()).is_ok() {
            return problems.into_iter().map(|problem| sentence(problem.text)).collect();
        }
        vec!["The details need the permission cluster|status.".to_owned()]
    }

    /// Whether this node is a standby, which is not a problem.
    pub fn is_standby(&self) -> bool {
        self.replica.hold() == Some(HoldKind::Standby)
    }
}

fn sentence(mut text: String) -> String {
    if let Some(first) = text.get_mut(..1) {
        first.make_ascii_uppercase();
    }
    text.replace('`', "\"") + "."
}
