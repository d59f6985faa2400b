//! A process applies each entry once, in order, and only entries that it knows to be committed.

use std::collections::BTreeMap;

use super::events::{Event, EventKind};
use super::seen::Seen;
use crate::checks::Check;

#[derive(Default)]
pub(super) struct AppliedGrows {
    /// The current process and its last applied entry, by node.
    last: BTreeMap<u64, (u64, Option<u64>)>,
    /// The last entry that a node reported as committed, in any process.
    committed: BTreeMap<u64, u64>,
}

impl super::Invariant for AppliedGrows {
    fn name(&self) -> Check {
        Check::AppliedGrows
    }

    fn check(&mut self, seen: &Seen<'_>) -> Result<(), String> {
        for Event { node, kind } in seen.events {
            let life = seen.nodes.iter().find(|seen| seen.id == *node).map_or(0, |seen| seen.life);
            let (known, last) = self.last.entry(*node).or_insert((life, None));
            if *known != life {
                (*known, *last) = (life, None);
            }
            match (*kind, *last) {
                (EventKind::MembersAppended { .. }, _) => {}
                (EventKind::Committed { index, .. }, _) => {
                    let committed = self.committed.entry(*node).or_default();
                    *committed = index.max(*committed);
                }
                (EventKind::Applied { index, .. }, Some(before)) if index != before + 1 => {
                    return Err(format!("n{node} applied entry {index} after {before}"));
                }
                (EventKind::Restored { index }, Some(before)) if index < before => {
                    return Err(format!("n{node} went from entry {before} back to a state of {index}"));
                }
                (EventKind::Applied { index, .. } | EventKind::Restored { index }, _) => *last = Some(index),
            }
            if let EventKind::Applied { index, .. } = *kind
                && self.committed.get(node).is_none_or(|committed| *committed < index)
            {
                return Err(format!("n{node} applied entry {index}, which it does not know to be committed"));
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::Cluster;
    use super::AppliedGrows;

    fn applied(indexes: &[u64]) -> Cluster<AppliedGrows> {
        let mut cluster = Cluster::new(&[1, 2, 3]);
        cluster.committed(1, 9, 1);
        for index in indexes {
            cluster.applied(1, *index, 1, "a");
        }
        cluster
    }

    #[test]
    fn entries_are_applied_in_order() {
        applied(&[1, 2, 3]).holds();
    }

    #[test]
    fn omissions_and_repeats_are_detected() {
        applied(&[1, 3]).is_violated("n1 applied entry 3 after 1");
        applied(&[1, 2, 2]).is_violated("n1 applied entry 2 after 2");
    }

    #[test]
    fn a_snapshot_never_goes_back() {
        let mut cluster = applied(&[1, 2]);
        cluster.restored(1, 5);
        cluster.applied(1, 6, 1, "a");
        cluster.holds();
        cluster.restored(1, 4);
        cluster.is_violated("back to a state of 4");
    }

    #[test]
    fn a_new_process_starts_at_its_checkpoint() {
        let mut cluster = applied(&[1, 2, 3]);
        cluster.holds();
        cluster.restart(1);
        cluster.restored(1, 2);
        cluster.applied(1, 3, 1, "a");
        cluster.holds();
    }

    #[test]
    fn uncommitted_entries_are_detected() {
        applied(&[9, 10]).is_violated("n1 applied entry 10, which it does not know to be committed");
    }
}
