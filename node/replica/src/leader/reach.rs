//! The results of this node's [probes](crate::probes): which members it can connect to, and their facts about health.

use std::collections::BTreeMap;
use std::time::Duration;

use millstream_node_network::Probed;
use millstream_node_types::NodeId;
use millstream_proto::admin::v1::HealthFacts;
use parking_lot::Mutex;
use tokio::time::Instant;

/// A member is unreachable after this many failed probes in a row. Fewer also occur when it restarts or a partition ends, and
/// between its crash and the leader's report that it is silent.
const FAILURES_MAX: u32 = 4;

#[derive(Default)]
pub(crate) struct Reach(Mutex<BTreeMap<NodeId, Member>>);

#[derive(Default)]
struct Member {
    /// Its last answer; `None` if a probe has failed since.
    facts: Option<Vec<HealthFacts>>,
    /// Probes in a row that have failed although it was running.
    failures: u32,
    /// The end of the first of them.
    failing_since: Option<Instant>,
}

impl Reach {
    /// Records a probe. `should_answer`: the member is known to have been running during it. `is_busy`: this node or the leader has
    /// long work.
    pub(crate) fn record(&self, id: NodeId, probed: Probed, should_answer: bool, is_busy: bool) {
        let mut members = self.0.lock();
        let member = members.entry(id).or_default();
        *member = match probed {
            Probed::Answered(facts) => Member { facts: Some(facts), ..Member::default() },
            Probed::Late => Member { facts: Some(member.facts.take().unwrap_or_default()), ..Member::default() },
            Probed::Failed | Probed::NotConnected if !should_answer => Member::default(),
            // A large command delays answers, but is no sign that a broken connection works again.
            Probed::Failed if is_busy => Member { facts: None, ..*member },
            Probed::Failed | Probed::NotConnected => {
                let failing_since = member.failing_since.or_else(|| Some(Instant::now()));
                Member { facts: None, failures: member.failures.saturating_add(1), failing_since }
            }
        };
    }

    /// Forgets the nodes that are no longer members.
    pub(crate) fn retain(&self, is_member: impl Fn(NodeId) -> bool) {
        self.0.lock().retain(|id, _| is_member(*id));
    }

    /// Whether a member has answered the last probe.
    pub(crate) fn is_reached(&self, id: NodeId) -> bool {
        self.0.lock().get(&id).is_some_and(|member| member.facts.is_some())
    }

    /// Whether this node cannot connect to a member although that runs.
    pub(crate) fn is_unreachable(&self, id: NodeId) -> bool {
        self.0.lock().get(&id).is_some_and(|member| FAILURES_MAX <= member.failures)
    }

    /// For how long the probes of an [unreachable](Self::is_unreachable) member have failed.
    pub(crate) fn unreachable_for(&self, id: NodeId) -> Option<Duration> {
        Some(self.0.lock().get(&id).filter(|member| FAILURES_MAX <= member.failures)?.failing_since?.elapsed())
    }

    /// Whether a member says that it leads and cannot connect to node `id`. Probes that fail while that node is down do not count,
    /// so a restart does not cause this.
    pub(crate) fn is_unreachable_for_leader(&self, id: NodeId) -> bool {
        let members = self.0.lock();
        let mut own = members.values().filter_map(|member| member.facts.as_ref()?.first());
        own.any(|facts| facts.leader_id == facts.node_id && facts.unreachable_members.contains(&id))
    }

    /// The members with `--preferred-leader` that have answered the last probe.
    pub(crate) fn preferred_leaders(&self) -> Vec<NodeId> {
        let members = self.0.lock();
        let own = members.values().filter_map(|member| member.facts.as_ref()?.first());
        own.filter(|facts| facts.preferred_leader).map(|facts| facts.node_id).collect()
    }

    /// The facts of the members by their ids. The answer of `leader` fills in for those that have not answered. Facts are passed
    /// on only once, so that outdated ones cannot circulate.
    pub(crate) fn facts(&self, leader: Option<NodeId>) -> BTreeMap<NodeId, HealthFacts> {
        let members = self.0.lock();
        let own = members.values().filter_map(|member| member.facts.as_ref()?.first());
        let passed_on = leader.and_then(|leader| members.get(&leader)?.facts.as_ref());
        let mut found = BTreeMap::new();
        for facts in own.chain(passed_on.into_iter().flatten()) {
            found.entry(facts.node_id).or_insert_with(|| facts.clone());
        }
        found
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_last_answer_of_a_leader_says_whom_it_cannot_reach() {
        let reach = Reach::default();
        for (leader, unreachable, expected) in [(3, 1, false), (2, 3, false), (2, 1, true)] {
            let mut facts = HealthFacts::default();
            (facts.node_id, facts.leader_id, facts.unreachable_members) = (2, leader, vec![unreachable]);
            reach.record(2, Probed::Answered(vec![facts]), true, false);
            assert_eq!(reach.is_unreachable_for_leader(1), expected);
        }
        reach.record(2, Probed::Failed, true, false);
        assert!(!reach.is_unreachable_for_leader(1));
    }

    #[test]
    fn long_work_excuses_only_a_missing_answer_and_keeps_the_count() {
        let reach = Reach::default();
        for _ in 0..3 {
            reach.record(2, Probed::Failed, true, false);
            reach.record(2, Probed::Failed, true, true);
        }
        assert!(!reach.is_unreachable(2));
        reach.record(2, Probed::NotConnected, true, true);
        assert!(reach.is_unreachable(2));
        reach.record(2, Probed::NotConnected, false, true);
        assert!(!reach.is_unreachable(2), "it has stopped");
    }
}
