//! How long the cluster did not accept writes, by kind of fault.

use std::collections::BTreeMap;
use std::fmt;

use millstream_workload::history::Call;

/// The role of a node before its fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Role {
    Leader,
    Follower,
    /// The fault concerned all nodes.
    All,
}

/// Longest times without an acknowledged append, in milliseconds.
#[derive(Default)]
pub(crate) struct Outages(BTreeMap<(String, Role), Vec<u64>>);

impl Outages {
    pub(crate) fn add(&mut self, kind: &str, role: Role, gap_ms: u64) {
        self.0.entry((kind.to_owned(), role)).or_default().push(gap_ms);
    }

    /// A table in Markdown.
    pub(crate) fn table(&self) -> String {
        let mut table = "| fault | of | number | median ms | longest ms |\n|---|---|--:|--:|--:|\n".to_owned();
        for ((kind, role), gaps) in &self.0 {
            let mut gaps = gaps.clone();
            gaps.sort_unstable();
            let median = gaps[(gaps.len() - 1) / 2].midpoint(gaps[gaps.len() / 2]);
            let longest = gaps[gaps.len() - 1];
            table += &format!("| {kind} | {role} | {} | {median} | {longest} |\n", gaps.len());
        }
        table
    }
}

impl fmt::Display for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Leader => "leader",
            Self::Follower => "follower",
            Self::All => "all",
        })
    }
}

/// The longest time between two successive acknowledged appends of any client, of which at least a part is after `from`.
/// All times are in milliseconds since the start.
pub(crate) fn longest_gap(calls: &[Call], from: u64, to: u64) -> u64 {
    let appended = |call: &&Call| call.placed().any(|(_, placed)| placed.is_some_and(|placed| placed.id().is_some()));
    let times = calls.iter().filter(appended).filter_map(|call| call.response.as_ref().map(|response| response.ms));
    let mut times: Vec<_> = times.filter(|ms| *ms <= to).collect();
    times.sort_unstable();
    times.push(to);
    let first = times.partition_point(|ms| *ms < from).saturating_sub(1);
    times[first..].windows(2).map(|pair| pair[1] - pair[0]).max().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;
    use millstream_workload::history::{Action, Id, Outcome, Placed, Put, Response};

    fn append(ms: u64) -> Call {
        let placed = Placed::At { id: Id { ms, seq: 0 }, trimmed: 0 };
        let response = Response { moment: ms, ms, index: None, outcome: Outcome::Appended(vec![placed]) };
        let action = Action::Append(Put::default());
        Call { client: "p".into(), made: ms, made_ms: ms, action, response: Some(response) }
    }

    #[test]
    fn gaps_around_a_fault_count_from_the_last_append_before_it() {
        let calls: Vec<_> = [0, 500, 1_000, 1_400, 1_450].into_iter().map(append).collect();
        assert_eq!(longest_gap(&calls, 600, 1_500), 500);
        assert_eq!(longest_gap(&calls, 1_100, 1_500), 400);
        assert_eq!(longest_gap(&calls, 1_100, 9_450), 8_000, "no append since");
        assert_eq!(longest_gap(&[], 5, 9), 0);
    }
}
