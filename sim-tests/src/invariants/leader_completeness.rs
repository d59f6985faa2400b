//! Leader completeness: an elected leader has all entries, durably, that were committed under earlier leaders.

use std::collections::BTreeSet;

use super::leaders_are_elected::established;
use super::log::LeaderId;
use super::seen::Seen;
use crate::checks::Check;

#[derive(Default)]
pub(super) struct LeaderCompleteness {
    seen: BTreeSet<LeaderId>,
}

impl super::Invariant for LeaderCompleteness {
    fn name(&self) -> Check {
        Check::LeaderCompleteness
    }

    fn check(&mut self, seen: &Seen<'_>) -> Result<(), String> {
        for leader in established(seen) {
            if !self.seen.insert(leader) {
                continue;
            }
            let Some(node) = seen.node(leader.node) else { continue };
            // A log with this entry has all entries before it.
            let before = seen.committed.last_of_leaders_before(leader);
            if let Some((index, entry)) = before.filter(|(index, entry)| !node.holds(*index, entry.leader)) {
                return Err(format!("{leader} leads without the committed entry {index} of {}", entry.leader));
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::Cluster;
    use super::LeaderCompleteness;

    /// Entry 1 is committed and durable on n1 and n2.
    fn committed() -> Cluster<LeaderCompleteness> {
        let mut cluster = Cluster::new(&[1, 2, 3]);
        cluster.append(1, 1, 1, "a");
        cluster.append(2, 1, 1, "a");
        cluster.committed(1, 1, 1);
        cluster.holds();
        cluster
    }

    #[test]
    fn a_leader_with_all_committed_entries_is_valid() {
        let mut cluster = committed();
        cluster.append(1, 1, 2, "not committed");
        cluster.vote(2, 2, 2, true);
        cluster.holds();
    }

    #[test]
    fn a_leader_without_a_committed_entry_is_detected() {
        let mut cluster = committed();
        cluster.vote(3, 2, 3, true);
        cluster.is_violated("term 2 of n3 leads without the committed entry 1");
    }

    #[test]
    fn an_entry_in_the_durable_state_counts() {
        let mut cluster = committed();
        cluster.checkpoint(3, 1);
        cluster.vote(3, 2, 3, true);
        cluster.holds();
    }
}
