//! The kinds of faults, and their choice by a seed.

use std::time::Duration;

use clap::ValueEnum;
use millstream_workload::entropy::Rng;

/// A kind of fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub(crate) enum Kind {
    /// A node reaches no other node, and in half of the cases no client
    Partition,
    /// A node receives nothing from the others, or they receive nothing from it
    OneWay,
    /// Two nodes do not reach each other, and the others reach both
    Link,
    /// A node loses a part of the packets that it receives
    Loss,
    /// SIGKILL
    Kill,
    /// SIGSTOP, and later SIGCONT
    Pause,
    /// A node loses its power
    Power,
    /// All nodes lose their power at the same time
    Blackout,
    /// The disk of a node is full, or nearly full
    DiskFull,
    /// The wall clock of a node jumps, and later back
    Clock,
    /// SIGTERM and a new start, one node after the other
    Restart,
    /// A new node becomes a member, and another one is removed
    Replace,
}

impl Kind {
    pub(crate) fn name(self) -> String {
        self.to_possible_value().map_or_else(String::new, |value| value.get_name().to_owned())
    }
}

/// The node that a fault concerns.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Victim {
    Leader,
    /// One of the followers, by its place among them.
    Follower(u64),
}

#[derive(Debug, Clone)]
pub(crate) struct Fault {
    pub(crate) kind: Kind,
    pub(crate) victim: Victim,
    /// Time until the repair begins.
    pub(crate) lasts: Duration,
    /// For everything else that the fault has to choose.
    pub(crate) rng: Rng,
}

/// An endless sequence of faults. The same seed and kinds give the same sequence.
pub(crate) struct Faults {
    seed: u64,
    kinds: Vec<Kind>,
    /// Kinds of the current round, which contains each kind once.
    round: Vec<Kind>,
    drawn: u64,
}

impl Faults {
    pub(crate) fn new(seed: u64, kinds: Vec<Kind>) -> Self {
        Self { seed, kinds, round: Vec::new(), drawn: 0 }
    }
}

impl Iterator for Faults {
    type Item = Fault;

    fn next(&mut self) -> Option<Fault> {
        self.drawn += 1;
        let mut rng = Rng::stream(self.seed, &format!("fault {}", self.drawn));
        if self.round.is_empty() {
            self.round.clone_from(&self.kinds);
        }
        if self.round.is_empty() {
            return None;
        }
        let kind = self.round.swap_remove(rng.below(self.round.len() as u64) as usize);
        let victim = if rng.one_in(3) { Victim::Follower(rng.below(2)) } else { Victim::Leader };
        // Some are shorter than an election.
        let shortest = Duration::from_millis(if rng.one_in(4) { 300 } else { 3_000 });
        let lasts = rng.duration(shortest, 2 * shortest);
        Some(Fault { kind, victim, lasts, rng })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_seed_gives_one_sequence_with_all_kinds() {
        let draw = |seed| {
            let faults = Faults::new(seed, Kind::value_variants().to_vec()).take(Kind::value_variants().len());
            faults.map(|fault| (fault.kind, fault.lasts)).collect::<Vec<_>>()
        };
        assert_eq!(draw(1), draw(1));
        assert_ne!(draw(1), draw(2));
        let mut kinds: Vec<_> = draw(3).into_iter().map(|(kind, _)| kind).collect();
        kinds.sort_unstable();
        assert_eq!(kinds, Kind::value_variants());
    }
}
