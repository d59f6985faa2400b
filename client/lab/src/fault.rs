//! Faults as users request them.

use std::str::FromStr;
use std::time::Duration;

use serde::{Deserialize, Serialize};

/// The delay of [`Fault::Slow`] if the user names none.
pub const DELAY_DEFAULT: &str = "200ms";

/// The description of [`Fault::LoseReplies`].
pub(crate) const LOST_REPLIES: &str = "lose replies";
/// The description of [`Fault::LoseRequests`].
pub(crate) const LOST_REQUESTS: &str = "lose requests";

/// A fault, or the end of faults. `docs/guide/chaos.md` describes the effects.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Fault {
    Kill(Targets),
    Restart(Targets),
    Freeze(Targets),
    Wipe(Targets),
    Isolate(Targets),
    /// `other` is `None` for the remaining nodes.
    Partition {
        side: Targets,
        other: Option<Targets>,
        is_one_way: bool,
    },
    Slow(Targets, Duration),
    /// Requests of clients are applied, and their connections are closed instead of passing the replies.
    LoseReplies,
    /// The connections of clients are closed instead of passing their requests.
    LoseRequests,
    /// `None`: all faults.
    Heal(Option<Targets>),
}

/// A list such as `leader,3`. It is not empty.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Targets(pub(crate) Vec<Target>);

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Target {
    /// From 1.
    Node(usize),
    Leader,
    Follower,
    All,
    Clients,
    Archive,
    /// The node to which the program of a chaos run writes, or else node 1.
    InUse,
    /// The nodes that are frozen.
    Frozen,
}

impl FromStr for Targets {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let target = |word: &str| match word.trim() {
            "leader" => Ok(Target::Leader),
            "follower" => Ok(Target::Follower),
            "all" => Ok(Target::All),
            "clients" => Ok(Target::Clients),
            "archive" => Ok(Target::Archive),
            word => word.parse().map(Target::Node).map_err(|_| {
                format!(
                    "{word:?} is not a target: expected the number of a node, leader, follower, all, clients or archive"
                )
            }),
        };
        text.split(',').map(target).collect::<Result<_, _>>().map(Self)
    }
}

/// Parses the delay of [`Fault::Slow`]: 1 ms to a minute, with a unit.
pub fn parse_delay(text: &str) -> Result<Duration, String> {
    let range = Duration::from_millis(1)..=Duration::from_secs(60);
    let delay = millstream_text::duration::parse(text).ok().filter(|delay| range.contains(delay));
    delay.ok_or_else(|| "expected a time with a unit, from 1ms to 60s".to_owned())
}

impl Fault {
    /// The targets, and those of the other side of a partition.
    pub(crate) fn targets(&self) -> [&[Target]; 2] {
        let sides = match self {
            Self::Kill(it)
            | Self::Restart(it)
            | Self::Freeze(it)
            | Self::Wipe(it)
            | Self::Isolate(it)
            | Self::Slow(it, _) => [Some(it), None],
            Self::Partition { side, other, .. } => [Some(side), other.as_ref()],
            Self::Heal(it) => [it.as_ref(), None],
            Self::LoseReplies | Self::LoseRequests => [None, None],
        };
        sides.map(|side| side.map_or(&[][..], |targets| &targets.0))
    }

    /// Refuses what is impossible in any state of a cluster with this number of nodes.
    pub(crate) fn check(&self, nodes: usize) -> Result<(), String> {
        let is_of_process = matches!(self, Self::Kill(_) | Self::Restart(_) | Self::Freeze(_) | Self::Wipe(_));
        let targets = self.targets().concat();
        for target in &targets {
            match target {
                Target::Node(number) if !(1..=nodes).contains(number) => {
                    return Err(format!("there is no node {number}: the cluster has {nodes}"));
                }
                Target::Clients if is_of_process => {
                    return Err("only isolate, partition, slow and heal apply to clients".into());
                }
                Target::Archive if !matches!(self, Self::Isolate(_) | Self::Heal(_)) => {
                    return Err("only isolate and heal apply to the archive".into());
                }
                _ => {}
            }
        }
        if matches!(self, Self::Wipe(_)) && (targets.len() != 1 || targets == [Target::All] || nodes < 3) {
            return Err("wipe takes one node of at least three: without a majority of the disks, data is lost".into());
        }
        Ok(())
    }
}
