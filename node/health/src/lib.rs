//! Derives the problems of a cluster from the facts of its members.
//!
//! The command line, the console and the metrics all use [`problems`], so they agree. The command line runs it itself, because
//! it has its own limit on the lag.

#[cfg(test)]
mod tests;
pub mod usage;

use std::collections::{BTreeMap, BTreeSet};

use millstream_proto::admin::v1::{HealthFacts, Member, StreamSize};
use millstream_proto::status::{CLOCK_OFFSET_MS_MAX, lag};
use millstream_text::{duration, size};

/// Log entries by which a healthy member may lag, unless an option says otherwise.
pub const LAG_MAX: u64 = 2_000;

/// From this share of their limit on, request keys are a problem. The first user can be refused at 80 %.
const REQUEST_KEY_PERCENT_MAX: u128 = 70;

/// From this share of one of its limits on, a quota has a warning.
pub const QUOTA_PERCENT_MAX: u64 = 80;

const NO_CLUSTER: &str = "no node that answers has a cluster; a new one forms only when all initial members run. If this is not \
                          the first start, these nodes lack their data directories: empty no other one, and see \"Recovery from a lost \
                          majority\" in docs/operations/backup.md";

const CLOCKS: &str = "see docs/operations/clocks.md";

/// What a problem is about.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// No node knows a leader.
    Leader,
    /// Writes that add data are refused, because too few voters have disk space.
    Writes,
    /// A member is down, behind, short of disk space or memory, or in another cluster; or a node of a standby is missing.
    Member,
    /// A member cannot connect to another one that runs.
    Connection,
    /// The states of the nodes differ.
    State,
    /// The cluster would not survive the loss of a voter, or a standby has no majority.
    Tolerance,
    /// The cluster has fewer voters than it has had.
    Voters,
    /// The clock of a node or the cluster's time is wrong.
    Clock,
    /// A flag differs that must agree between members.
    Flag,
    /// The archive or a standby needs attention.
    Archive,
    /// The node is held.
    Hold,
    /// The memory for request keys is nearly used up.
    RequestKeys,
}

impl Kind {
    /// All kinds in the order of their problems, each with its name in the metrics.
    pub const ALL: [(Self, &str); 12] = [
        (Self::Leader, "leader"),
        (Self::Writes, "writes"),
        (Self::Member, "member"),
        (Self::Connection, "connection"),
        (Self::State, "state"),
        (Self::Tolerance, "tolerance"),
        (Self::Voters, "voters"),
        (Self::Clock, "clock"),
        (Self::Flag, "flag"),
        (Self::Archive, "archive"),
        (Self::Hold, "hold"),
        (Self::RequestKeys, "request_keys"),
    ];
}

/// Something that an operator should correct.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Problem {
    /// What it is about.
    pub kind: Kind,
    /// One line without a final period, which is safe to print.
    pub text: String,
}

/// The problems of the cluster to which all `facts` belong. If a node occurs several times, its first facts count. A healthy
/// member may lag by `lag_max` log entries.
pub fn problems(facts: &[HealthFacts], lag_max: u64) -> Vec<Problem> {
    let cluster = Cluster::new(facts);
    let mut problems = Vec::new();
    for (kind, _) in Kind::ALL {
        let texts = match kind {
            Kind::Leader if cluster.leader_id.is_none() && cluster.members.is_empty() && !facts.is_empty() => {
                vec![NO_CLUSTER.to_owned()]
            }
            Kind::Leader => only_if(cluster.leader_id.is_none(), "no node that answers knows a leader"),
            Kind::Writes => Vec::from_iter(cluster.refused_writes()),
            Kind::Member => {
                let members = cluster.members.iter().filter_map(|member| cluster.member(member, lag_max));
                members.chain(cluster.node_problems()).chain(cluster.missing_standby_nodes()).collect()
            }
            Kind::Connection => cluster.connections(),
            Kind::State => cluster.states(),
            Kind::Tolerance => cluster.tolerance().into_iter().chain(cluster.standby_majority()).collect(),
            Kind::Voters => Vec::from_iter(cluster.voters()),
            Kind::Clock => cluster.clocks(),
            Kind::Flag => cluster.flags(),
            Kind::Archive => cluster.archive(),
            Kind::Hold => Vec::from_iter(cluster.hold()),
            Kind::RequestKeys => Vec::from_iter(cluster.request_keys()),
        };
        problems
            .extend(texts.iter().map(|text| Problem { kind, text: millstream_text::escape::line(text).into_owned() }));
    }
    problems
}

/// The reminder of an unfinished upgrade, as a line that is safe to print. It is no [`Problem`], because a rolling restart waits until
/// there are none, also on the way back to the previous version.
pub fn unfinished_upgrade(facts: &[HealthFacts]) -> Option<String> {
    let cluster = Cluster::new(facts);
    // A leader of the previous version knows nothing of the upgrade.
    let mut nodes = cluster.leader.into_iter().chain(cluster.nodes.values().copied());
    let node = nodes.find(|node| !node.unfinished_upgrade.is_empty())?;
    Some(millstream_text::escape::line(&node.unfinished_upgrade).into_owned())
}

/// The quotas that are nearly or completely used. They are no [`problems`], because one team must not hold up an upgrade or a rotation,
/// whose steps wait for a healthy cluster.
pub fn quota_warnings(facts: &[HealthFacts]) -> Vec<String> {
    let texts = Cluster::new(facts).leader.into_iter().flat_map(|leader| &leader.quota_problems);
    texts.map(|text| millstream_text::escape::line(text).into_owned()).collect()
}

/// The groups that hold a stream far beyond its retention, or whose policy names a field that the entries lack. They are no [`problems`]
/// for the same reason.
pub fn group_warnings(facts: &[HealthFacts]) -> Vec<String> {
    let texts = Cluster::new(facts).leader.into_iter().flat_map(|leader| &leader.group_problems);
    texts.map(|text| millstream_text::escape::line(text).into_owned()).collect()
}

/// How many of the running voters the cluster can lose. Negative if they are no majority.
pub fn spare(running: usize, voters: usize) -> i64 {
    running as i64 - (voters / 2 + 1) as i64
}

/// `node 3`, or `nodes 1, 2`.
pub fn nodes(ids: &BTreeSet<u64>) -> String {
    let list = ids.iter().map(u64::to_string).collect::<Vec<_>>().join(", ");
    format!("{} {list}", if ids.len() == 1 { "node" } else { "nodes" })
}

struct Cluster<'a> {
    nodes: BTreeMap<u64, &'a HealthFacts>,
    leader_id: Option<u64>,
    /// `None` if the facts of the leader are missing.
    leader: Option<&'a HealthFacts>,
    members: &'a [Member],
    expected_voters: usize,
}

impl<'a> Cluster<'a> {
    fn new(facts: &'a [HealthFacts]) -> Self {
        let mut nodes = BTreeMap::new();
        for node in facts.iter().filter(|node| !node.removed) {
            nodes.entry(node.node_id).or_insert(node);
        }
        // The node that knows the cluster best: the newest leader, else one of its followers, else the most advanced node.
        let rank = |node: &&HealthFacts| {
            ((node.leader_id != 0).then_some(node.term), node.leader_id == node.node_id, node.applied_index)
        };
        let reference = nodes.values().copied().max_by_key(rank);
        let members = reference.map_or(&[][..], |node| &node.members);
        // A removed node may not know that yet. A standby leads without being a member.
        nodes.retain(|id, node| node.leader_id == *id || members.iter().any(|member| member.node_id == *id));
        Self {
            nodes,
            leader_id: reference.map(|node| node.leader_id).filter(|id| *id != 0),
            leader: reference.filter(|node| node.leader_id == node.node_id),
            members,
            expected_voters: reference.map_or(0, |node| node.expected_voters as usize),
        }
    }

    /// The caller need not reach a member that the others reach.
    fn runs(&self, member: &Member) -> bool {
        self.leader_id == Some(member.node_id)
            || member.answers.unwrap_or_else(|| self.nodes.contains_key(&member.node_id))
    }

    fn member(&self, member: &Member, lag_max: u64) -> Option<String> {
        let id = member.node_id;
        let leader = self.leader.filter(|leader| leader.node_id != id);
        let has_no_entry = leader.is_some() && member.matched_index == Some(0);
        let problem = match leader.and_then(|leader| lag(leader.last_log_index, member.matched_index?)) {
            // Such a node does not answer either, but an operator must not replace it like a failed one.
            _ if self.nodes.values().any(|node| node.members_of_other_clusters.contains(&id)) => {
                "belongs to another cluster: delete no data directory".to_owned()
            }
            // Before the node's own facts, which not everybody may receive.
            _ if member.answers == Some(false) => "does not answer the leader".to_owned(),
            _ if self.nodes.get(&id).is_some_and(|node| node.leader_id == 0) => "knows no leader".to_owned(),
            _ if !self.runs(member) => "does not answer".to_owned(),
            // In a restored cluster, the lag of such a member is unknown.
            lag if has_no_entry && !self.lacks_room(id) && lag.is_none_or(|lag| lag_max < lag) => {
                "has confirmed no log entry yet".to_owned()
            }
            Some(lag) if lag_max < lag => format!("is {lag} log entries behind"),
            _ if self.lacks_room(id) => match self.missing_bytes(id) {
                Some(bytes) => format!("has a nearly full disk, and lacks {}", rounded_up(bytes)),
                None => "has a nearly full disk".to_owned(),
            },
            _ => return None,
        };
        Some(format!("node {id} {problem}"))
    }

    fn node_problems(&self) -> impl Iterator<Item = String> {
        self.nodes.iter().flat_map(|(id, node)| node.node_problems.iter().map(move |text| format!("node {id}: {text}")))
    }

    fn lacks_room(&self, id: u64) -> bool {
        self.nodes.values().any(|node| node.nodes_without_room.contains(&id))
    }

    /// `None` if the node does not say it.
    fn missing_bytes(&self, id: u64) -> Option<u64> {
        Some(self.nodes.get(&id)?.disk_missing_bytes).filter(|bytes| 0 < *bytes)
    }

    /// The leader accepts new data while a majority of the voters runs and has room.
    fn refused_writes(&self) -> Option<String> {
        let voters: Vec<&Member> = self.members.iter().filter(|member| member.voter).collect();
        let running = voters.iter().filter(|voter| self.runs(voter)).map(|voter| voter.node_id);
        let (full, with_room): (BTreeSet<u64>, BTreeSet<u64>) = running.partition(|id| self.lacks_room(*id));
        let voters_needed = (voters.len() / 2 + 1).saturating_sub(with_room.len());
        if full.is_empty() || voters_needed == 0 {
            return None;
        }
        let amount = |bytes_of: fn(&HealthFacts) -> u64| {
            let nodes = full.iter().filter_map(|id| self.nodes.get(id));
            let mut amounts: Vec<u64> = nodes.map(|node| bytes_of(node)).filter(|bytes| 0 < *bytes).collect();
            amounts.sort_unstable();
            amounts.get(voters_needed - 1).map(|bytes| format!("{} of ", rounded_up(*bytes))).unwrap_or_default()
        };
        let (space, data) = (amount(|node| node.disk_missing_bytes), amount(|node| node.data_to_delete_bytes));
        let mut text =
            format!("WRITES THAT ADD DATA ARE REFUSED for lack of disk space on {}; add {space}space", nodes(&full));
        let exhausted = full.iter().filter(|id| self.nodes.get(id).is_some_and(|node| node.disk_exhausted)).count();
        if 0 < exhausted && full.len() - exhausted < voters_needed {
            text += ", or remove other files; the reserve is used up, so deleting data may not help";
        } else {
            text += &format!(", or delete {data}data");
        }
        if let Some(node) = self.nodes.values().find(|node| !node.largest_streams.is_empty()) {
            let streams: Vec<String> = node.largest_streams.iter().map(describe_size).collect();
            text += &format!("; the largest streams are {}", streams.join(", "));
        }
        Some(text)
    }

    fn connections(&self) -> Vec<String> {
        let problem = |Member { node_id, .. }: &Member| {
            let failing = self.nodes.values().filter(|node| node.unreachable_members.contains(node_id));
            let failing: BTreeSet<u64> = failing.map(|node| node.node_id).collect();
            (!failing.is_empty()).then(|| {
                format!("{} cannot connect to the peer address of node {node_id}, although it runs", nodes(&failing))
            })
        };
        self.members.iter().filter_map(problem).collect()
    }

    fn states(&self) -> Vec<String> {
        let disputed = self.leader.map(|leader| &leader.states_disputed).filter(|disputed| !disputed.is_empty());
        let mut problems = Vec::from_iter(disputed.map(|disputed| format!("the states differ: {disputed}")));
        for (a, first) in &self.nodes {
            for (b, second) in &self.nodes {
                let index = first.applied_index;
                if a < b && index == second.applied_index && first.state_digest != second.state_digest {
                    problems.push(format!("nodes {a} and {b} have different digests at log index {index}"));
                }
            }
        }
        problems
    }

    /// A cluster of one or two members cannot survive a failure by design. [`Self::voters`] reports one that has had more.
    fn tolerance(&self) -> Vec<String> {
        let members = self.members.len();
        let (voters, learners): (Vec<&Member>, Vec<_>) = self.members.iter().partition(|member| member.voter);
        let working = voters.iter().filter(|voter| self.runs(voter)).count();
        if self.leader_id.is_none() || members < 3 || 0 < spare(working, voters.len()) {
            return Vec::new();
        }
        let verbs = if working == 1 { "votes and answers" } else { "vote and answer" };
        let mut problems =
            vec![format!("the cluster would not survive the loss of a voter: {working} of {members} members {verbs}")];
        for Member { node_id, .. } in learners {
            problems.push(format!("node {node_id} has no vote until `millstream cluster promote {node_id}`"));
        }
        problems
    }

    fn voters(&self) -> Option<String> {
        let (voters, expected) = (self.members.iter().filter(|member| member.voter).count(), self.expected_voters);
        // A node that is joining knows no members yet.
        (1..expected).contains(&voters).then(|| {
            format!(
                "the cluster has had {expected} voters, and now has {voters}; add nodes with `millstream cluster add` and `promote`, \
                 or run `millstream cluster accept fewer-voters` if that is intended"
            )
        })
    }

    /// A standby has no members, so each of its nodes looks for the others.
    fn missing_standby_nodes(&self) -> Vec<String> {
        let mut missing = BTreeMap::<&str, (&str, BTreeSet<u64>)>::new();
        for (id, node) in &self.nodes {
            for (address, reason) in &node.missing_standby_nodes {
                missing.entry(address).or_insert((reason, BTreeSet::new())).1.insert(*id);
            }
        }
        let problem = |(address, (reason, ids)): (&str, (&str, BTreeSet<u64>))| {
            format!(
                "the standby lacks its node at {address} ({reason}; reported by {}); start that node, or restart the others without \
                 it in --initial-members",
                nodes(&ids)
            )
        };
        missing.into_iter().map(problem).collect()
    }

    /// One node that reaches a majority can release the standby.
    fn standby_majority(&self) -> Option<String> {
        let counts = self.nodes.values().filter(|node| node.standby_nodes != 0).map(|node| {
            let all = node.standby_nodes as usize;
            (all.saturating_sub(node.missing_standby_nodes.len()), all)
        });
        let (present, all) = counts.max_by_key(|(present, all)| spare(*present, *all))?;
        (spare(present, all) < 0).then(|| {
            format!("the standby has only {present} of its {all} nodes, which is no majority, so a switch and a release are refused")
        })
    }

    fn hold(&self) -> Option<String> {
        const HELD: &str = "the node is held, and accepts no writes until `millstream cluster release`";
        let reason = self.nodes.values().filter(|node| node.held).map(|node| &node.hold_reason).max()?;
        Some(match reason.is_empty() {
            true => HELD.to_owned(),
            false => {
                format!("{HELD}; check first that --restore is not left from an earlier restore, because {reason}")
            }
        })
    }

    fn request_keys(&self) -> Option<String> {
        let leader = self.leader?;
        let percent = (100 * u128::from(leader.request_key_bytes)).checked_div(leader.request_key_bytes_max.into())?;
        (REQUEST_KEY_PERCENT_MAX <= percent).then(|| {
            format!(
                "request keys take {percent} % of their memory, and writes with new keys are refused from 80 to 100 % on; raise the \
                 limit with CONFIG SET request-keys-max-bytes"
            )
        })
    }

    fn clocks(&self) -> Vec<String> {
        let clocks = self.nodes.iter().filter_map(|(id, node)| {
            let offset = excessive(node.clock_offset_ms)?;
            Some(format!("the clock of node {id} is {offset} the cluster's time: {CLOCKS}"))
        });
        // Only the leader compares the clocks of the voters.
        let offset = self.leader.and_then(|leader| excessive(leader.cluster_time_offset_ms));
        let time = offset.map(|offset| format!("the cluster's time is {offset} the clocks of the majority: {CLOCKS}"));
        clocks.chain(time).collect()
    }

    fn flags(&self) -> Vec<String> {
        let mut flags = BTreeMap::<&str, BTreeMap<&str, BTreeSet<u64>>>::new();
        for (id, node) in &self.nodes {
            for (flag, value) in &node.flags {
                flags.entry(flag).or_default().entry(value).or_default().insert(*id);
            }
        }
        let mut problems = Vec::new();
        for (flag, values) in flags.iter().filter(|(_, values)| 1 < values.len()) {
            let values: Vec<_> = values.iter().map(|(value, ids)| format!("{value} on {}", nodes(ids))).collect();
            problems.push(format!("the flag {flag} must agree on all members, but is {}", values.join("; ")));
        }
        problems
    }

    /// Each problem once. One that the leader has not found names the nodes that have.
    fn archive(&self) -> Vec<String> {
        let followers =
            self.nodes.values().copied().filter(|node| Some(node.node_id) != self.leader.map(|it| it.node_id));
        let mut found = Vec::<(&str, BTreeSet<u64>)>::new();
        for node in self.leader.into_iter().chain(followers) {
            for text in &node.archive_problems {
                match found.iter_mut().find(|(known, _)| *known == text || is_lag(known) && is_lag(text)) {
                    Some((_, ids)) => ids.extend([node.node_id]),
                    None => found.push((text, BTreeSet::from([node.node_id]))),
                }
            }
        }
        let problem = |(text, ids): (&str, BTreeSet<u64>)| match self.leader_id {
            Some(leader) if ids.contains(&leader) => text.to_owned(),
            _ => format!("{text} (reported by {})", nodes(&ids)),
        };
        found.into_iter().map(problem).collect()
    }
}

/// An amount to free, which must not be too small.
fn rounded_up(bytes: u64) -> String {
    format!("{} MiB", bytes.div_ceil(1 << 20))
}

fn describe_size(stream: &StreamSize) -> String {
    let database = if stream.db == 0 { String::new() } else { format!(" in database {}", stream.db) };
    format!("{}{database} ({})", stream.stream, size::format(stream.bytes))
}

/// Every node measures the lag of the archive, with slightly different results.
fn is_lag(problem: &str) -> bool {
    problem.starts_with("the archive is ") && problem.ends_with(" s behind")
}

fn only_if(condition: bool, problem: &str) -> Vec<String> {
    Vec::from_iter(condition.then(|| problem.to_owned()))
}

/// `3s ahead of` or `2m05s behind`; `None` if the offset is no problem.
fn excessive(offset_ms: i64) -> Option<String> {
    let direction = if 0 < offset_ms { "ahead of" } else { "behind" };
    let ms = offset_ms.unsigned_abs();
    (CLOCK_OFFSET_MS_MAX < ms).then(|| format!("{} {direction}", duration::compact(ms)))
}
