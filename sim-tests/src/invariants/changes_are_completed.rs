//! After the first of the two entries that change the voters, the next one takes over the new voters. If a later leader
//! could return to the old ones instead, two leaders could commit different voters, whose majorities do not overlap.

use super::seen::Seen;
use crate::checks::Check;

/// Keeps no state: an entry is checked when it becomes durable.
#[derive(Default)]
pub(super) struct ChangesAreCompleted;

impl super::Invariant for ChangesAreCompleted {
    fn name(&self) -> Check {
        Check::ChangesAreCompleted
    }

    fn check(&mut self, seen: &Seen<'_>) -> Result<(), String> {
        for node in seen.sound() {
            for (index, entry) in node.new_entries() {
                let Some(voters) = &entry.voters else { continue };
                let before = index.checked_sub(1).and_then(|before| seen.members.by_log(node.log, before));
                if let Some([_, .., new]) = before.map(|before| before.as_slice())
                    && voters.as_slice() != std::slice::from_ref(new)
                {
                    return Err(format!(
                        "on n{}, entry {index} of {} sets the voters {voters:?} during a change to {new:?}",
                        node.id, entry.leader
                    ));
                }
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::Cluster;
    use super::ChangesAreCompleted;

    /// Node 4 is to replace node 3.
    fn in_between() -> Cluster<ChangesAreCompleted> {
        let mut cluster = Cluster::new(&[1, 2, 3]);
        cluster.change_members_at(2, 1, 1, 1, &[&[1, 2, 3], &[1, 2, 4]]);
        cluster.holds();
        cluster
    }

    #[test]
    fn the_next_change_completes_the_last() {
        let mut cluster = in_between();
        cluster.append(2, 2, 2, "blank");
        cluster.change_members_at(2, 3, 2, 2, &[&[1, 2, 4]]);
        cluster.change_members_at(2, 4, 2, 2, &[&[1, 2, 4], &[1, 2]]);
        cluster.holds();
    }

    #[test]
    fn a_return_to_the_old_voters_is_detected() {
        let mut cluster = in_between();
        cluster.append(2, 2, 2, "blank");
        cluster.change_members_at(2, 3, 2, 2, &[&[1, 2, 3]]);
        cluster.is_violated("entry 3 of term 2 of n2 sets the voters [{1, 2, 3}] during a change to {1, 2, 4}");
    }
}
