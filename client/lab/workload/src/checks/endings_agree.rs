//! After a power loss of all nodes, the streams and groups are the same as before.

use super::{Evidence, Finding, Ledger};

pub(super) fn check(evidence: &Evidence, ledger: &Ledger<'_>) -> Result<(), Finding> {
    for later in &evidence.later {
        for (name, entries) in &evidence.end.streams {
            let found = later.streams.get(name).map_or(&[][..], Vec::as_slice);
            if found != entries {
                let lost = entries.iter().find(|entry| !found.contains(entry)).map(|entry| entry.id);
                let added = found.iter().find(|entry| !entries.contains(entry)).map(|entry| entry.id);
                let mut problem =
                    format!("after the restart, {name} has {} entries instead of {}", found.len(), entries.len());
                problem.extend(
                    lost.map(|id| format!("; {id} is missing"))
                        .into_iter()
                        .chain(added.map(|id| format!("; {id} is new"))),
                );
                return Err(
                    Finding::from(problem).with(lost.or(added).into_iter().flat_map(|id| ledger.origin(name, id)))
                );
            }
        }
        if later.streams.len() != evidence.end.streams.len() || later.groups != evidence.end.groups {
            return Err(format!(
                "after the restart, the groups are {:?} instead of {:?}",
                later.groups, evidence.end.groups
            )
            .into());
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::super::testing::*;

    #[test]
    fn cases() {
        let check = |later: Vec<crate::history::Entry>, pending| {
            let mut evidence = evidence(vec![], stream(&["a", "b"]));
            let mut later = super::super::Ending { streams: [(S.into(), later)].into(), ..evidence.end.clone() };
            later.groups.values_mut().for_each(|group| group.pending = pending);
            evidence.later.push(later);
            super::check(&evidence, &super::Ledger::new(&evidence))
        };
        assert_eq!(check(stream(&["a", "b"]), 0), Ok(()));
        assert!(check(stream(&["a"]), 0).is_err());
        assert!(check(stream(&["a", "c"]), 0).is_err());
        assert!(check(stream(&["a", "b"]), 1).is_err());
    }
}
