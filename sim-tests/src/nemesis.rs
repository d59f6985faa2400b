//! Carries out the faults of a plan between the steps of the simulation.
//!
//! Each active fault has an effect on links and processes. The cluster always gets the sum of all effects, so faults
//! may overlap, and the end of one does not change the others. Faults of clocks and disks, and jumps in time, cannot be
//! summed; they are started and ended individually.

mod effect;
mod members;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use self::effect::{Effect, swizzle};
use self::members::Members;
use crate::cluster::{CLIENTS, Cluster, Failure, Life, WRITING_SOON};
use crate::describe::{self, Description};
use crate::disk::DiskFault;
use crate::entropy::Rng;
use crate::plan::{Action, ClockFault, Plan, Step, Target};
use crate::rpc::RpcFault;

/// Longest pause of a node in the simulation's time. It is shorter than an election timeout, so that the node does not
/// notice it. The time of the other nodes jumps forward by the rest, so that they elect another leader.
const STANDSTILL: Duration = Duration::from_millis(400);
/// Time after the end of a disk fault within which the node may still stop because of it.
const AFTERMATH: Duration = Duration::from_secs(5);

/// The remaining steps of a plan and the active faults.
pub struct Nemesis {
    seed: u64,
    restart: Duration,
    /// Time 0 of the plan, when the clients started to work.
    start: Duration,
    to_come: std::iter::Peekable<std::vec::IntoIter<Step>>,
    under_way: Vec<UnderWay>,
    begun: u64,
    /// Nodes that have stopped, and the time of their restart.
    stopped: BTreeMap<String, Duration>,
    /// Effect of the recovery with a majority only.
    core: Effect,
    members: Members,
}

struct UnderWay {
    number: u64,
    action: Action,
    /// The targets, resolved at the start of the fault.
    nodes: Vec<String>,
    began: Duration,
    ends: Duration,
    /// Later effects, with their times.
    turns: std::iter::Peekable<std::vec::IntoIter<(Duration, Effect)>>,
    effect: Effect,
    /// Latest start of a power cut that waits until the nodes write.
    waits_until: Option<Duration>,
}

impl Nemesis {
    /// `now` is time 0 of the plan.
    pub fn new(plan: &Plan, now: Duration) -> Self {
        let mut steps = plan.steps.clone();
        // The sort is stable, so steps with equal times keep the order of the plan.
        steps.sort_by_key(|step| step.at_ms);
        Self {
            seed: plan.seed,
            restart: Duration::from_millis(plan.setup.restart_ms),
            start: now,
            to_come: steps.into_iter().peekable(),
            under_way: Vec::new(),
            begun: 0,
            stopped: BTreeMap::new(),
            core: Effect::default(),
            members: Members::new(plan),
        }
    }

    /// Starts and ends faults that are due. To be called after each step of the simulation.
    pub fn act(&mut self, cluster: &mut Cluster) -> Result<(), Failure> {
        let now = cluster.elapsed();
        let mut changed = self.end_expired(cluster, now);
        while let Some(step) = self.to_come.next_if(|step| self.start + step.at() <= now) {
            self.begin(cluster, step, now)?;
            changed = true;
        }
        for fault in &mut self.under_way {
            changed |= fault.turn(cluster, now);
        }
        changed |= self.restart_stopped_nodes(cluster, now);
        self.members.turn(cluster, now)?;
        if changed { self.apply(cluster) } else { Ok(()) }
    }

    /// Ends all faults, drops the remaining steps and starts all nodes.
    pub fn heal(&mut self, cluster: &mut Cluster) -> Result<(), Failure> {
        cluster.nemesis(format_args!("heal"));
        self.to_come = Vec::new().into_iter().peekable();
        for fault in std::mem::take(&mut self.under_way) {
            self.end(cluster, fault);
        }
        self.core = Effect::default();
        self.stopped.clear();
        self.apply(cluster)
    }

    /// Whether no change of members is in progress.
    pub fn members_are_settled(&self) -> bool {
        self.members.are_settled()
    }

    /// Leaves only `core` running and connected. The other nodes lose power, or are disconnected.
    pub fn leave_alone(&mut self, cluster: &mut Cluster, core: &[String], dark: bool) -> Result<(), Failure> {
        cluster.nemesis(format_args!("core {core:?}, the others {}", if dark { "without power" } else { "cut off" }));
        let all = cluster.nodes();
        for node in all.iter().filter(|node| !core.contains(node)) {
            if dark {
                self.core.lives.insert(node.clone(), Life::PoweredOff);
            } else {
                self.core.isolate(node, &all, true, true);
            }
        }
        self.apply(cluster)
    }

    fn begin(&mut self, cluster: &mut Cluster, step: Step, now: Duration) -> Result<(), Failure> {
        let Step { for_ms, action, .. } = step;
        let lasts = Duration::from_millis(for_ms);
        let all = cluster.nodes();
        let nodes = match &action {
            // Resolved by the original machines, wherever the members are now: permanent damage must stay on a
            // minority.
            Action::Disk { target, fault } if fault.is_damage() => {
                resolve(*target, &self.members.first_machines(cluster), None)
                    .into_iter()
                    .filter(|node| all.contains(node))
                    .collect()
            }
            action => action.target().map(|target| resolve(target, &all, cluster.leader())).unwrap_or_default(),
        };
        self.begun += 1;
        let number = self.begun;
        cluster.nemesis(format_args!("{number} begins: {action:?} on {nodes:?} for {lasts:?}"));
        cluster.marks().mark(action.name());
        let mut ends = now + lasts;
        let mut effect = Effect::default();
        let mut turns = Vec::new();
        let mut waits_until = None;
        match &action {
            Action::OneWay { from, to } => {
                let leader = cluster.leader();
                let hosts = |target| match target {
                    Target::Clients => vec![CLIENTS.to_owned()],
                    target => resolve(target, &all, leader.clone()),
                };
                effect.one_way(&hosts(*from), &hosts(*to));
            }
            Action::Flap { period_ms, .. } => {
                let mut off = Effect::default();
                nodes.iter().for_each(|node| off.isolate(node, &all, true, true));
                let period = Duration::from_millis((*period_ms).max(1));
                let moments = (0..).map(|turn| (now + period * turn, turn)).take_while(|(at, _)| *at < ends);
                let states = [off, Effect::default()];
                turns.extend(moments.map(|(at, turn)| (at, states[turn as usize % 2].clone())));
            }
            Action::Swizzle { draw } => {
                turns = swizzle(&all, Rng::stream(self.seed, &format!("swizzle {draw}")), now, lasts);
            }
            Action::PowerCut { while_writing: true, .. } => waits_until = Some(now + WRITING_SOON),
            Action::PowerCut { .. } => {
                count_power_cut(cluster, nodes.len());
                effect.end_lives(&nodes, Life::PoweredOff);
            }
            Action::CrashAtStep { step, names: 0, .. } => {
                nodes.iter().for_each(|node| cluster.disk(node).crash_at((*step).max(1)))
            }
            Action::CrashAtStep { step, names, .. } => {
                nodes.iter().for_each(|node| cluster.disk(node).crash_behind_names(*names, *step))
            }
            Action::Pause { .. } => {
                let window = lasts.min(STANDSTILL);
                ends = now + window;
                nodes.iter().for_each(|node| effect.hold(node, &all));
                for node in all.iter().filter(|node| !nodes.contains(node)) {
                    leap(cluster, number, node, lasts - window);
                }
            }
            Action::Clock { fault: ClockFault::Ahead { ms }, .. } => {
                nodes.iter().for_each(|node| leap(cluster, number, node, Duration::from_millis(*ms)));
            }
            Action::Clock { fault, .. } => nodes.iter().for_each(|node| cluster.clock(node).begin(number, *fault)),
            Action::Disk { fault, .. } => nodes.iter().for_each(|node| inject_disk_fault(cluster, node, fault, ends)),
            Action::Rpc { fault } => inject_rpc_fault(cluster, fault),
            Action::Replace { .. } | Action::Transfer { .. } | Action::Backup => {
                self.members.begin(cluster, number, &action, &nodes)?
            }
            action => effect.static_of(action, &nodes, &all),
        }
        let turns = turns.into_iter().peekable();
        self.under_way.push(UnderWay { number, action, nodes, began: now, ends, turns, effect, waits_until });
        Ok(())
    }

    fn end_expired(&mut self, cluster: &mut Cluster, now: Duration) -> bool {
        let (over, under_way): (Vec<_>, Vec<_>) =
            std::mem::take(&mut self.under_way).into_iter().partition(|fault| fault.ends <= now);
        self.under_way = under_way;
        let any = !over.is_empty();
        for fault in over {
            cluster.nemesis(format_args!("{} ends", fault.number));
            self.end(cluster, fault);
        }
        any
    }

    /// Reverts what is not part of the effect.
    fn end(&self, cluster: &mut Cluster, fault: UnderWay) {
        match &fault.action {
            Action::CrashAtStep { .. } => {
                fault.nodes.iter().for_each(|node| cluster.disk(node).cancel_crash());
            }
            Action::Clock { .. } => fault.nodes.iter().for_each(|node| cluster.clock(node).end(fault.number)),
            Action::Disk { .. } => {
                let others = self.under_way.iter().filter(|other| matches!(other.action, Action::Disk { .. }));
                let broken: BTreeSet<_> = others.flat_map(|other| &other.nodes).collect();
                for node in fault.nodes.iter().filter(|node| !broken.contains(node)) {
                    clear_disk_faults(cluster, node);
                }
            }
            Action::Rpc { .. } => {
                let others = self.under_way.iter().filter_map(|other| match &other.action {
                    Action::Rpc { fault } => Some(fault),
                    _ => None,
                });
                reset_rpc_faults(cluster, others);
            }
            _ => {}
        }
    }

    /// Restarts nodes that have stopped because of a disk fault, after a delay.
    fn restart_stopped_nodes(&mut self, cluster: &mut Cluster, now: Duration) -> bool {
        let stopped = cluster.take_stopped();
        let before = self.stopped.len();
        self.stopped.retain(|_, restart| now < *restart);
        let changed = before != self.stopped.len() || !stopped.is_empty();
        for (node, _) in stopped {
            cluster.marks().mark("stopped_by_disk");
            self.stopped.insert(node, now + self.restart);
        }
        changed
    }

    /// Describes each fault of links by itself, which is easier to read than their sum.
    fn describe_links(&self, cluster: &Cluster) -> Vec<Description> {
        let mut faults = cluster.describe_links(&self.core.links);
        for fault in &self.under_way {
            match describe::action(&fault.action, &fault.nodes, &cluster.nodes()) {
                Some(description) => faults.push(description),
                None => faults.extend(cluster.describe_links(&fault.effect.links)),
            }
        }
        faults
    }

    /// Applies the sum of all effects to the cluster.
    fn apply(&self, cluster: &mut Cluster) -> Result<(), Failure> {
        let mut sum = self.core.clone();
        self.stopped.keys().for_each(|node| sum.end_life(node, Life::Dead));
        self.under_way.iter().for_each(|fault| sum.add(&fault.effect));
        cluster.set_links(sum.links);
        cluster.record(|recording, _| recording.links = self.describe_links(cluster));
        let lives = cluster.nodes().into_iter().map(|node| {
            let life = sum.lives.get(&node).copied().unwrap_or(Life::Runs);
            (node, life)
        });
        cluster.set_lives(&lives.collect())
    }
}

impl UnderWay {
    /// Updates an active fault. Returns whether its effect has changed.
    fn turn(&mut self, cluster: &mut Cluster, now: Duration) -> bool {
        let mut changed = false;
        while let Some((_, effect)) = self.turns.next_if(|(at, _)| *at <= now) {
            self.effect = effect;
            changed = true;
        }
        if let Some(until) = self.waits_until {
            let writing = self.nodes.iter().filter(|node| cluster.disk(node).is_writing()).count();
            if self.nodes.len().div_ceil(2) <= writing || until <= now {
                self.waits_until = None;
                self.ends += now - self.began;
                if 0 < writing {
                    cluster.marks().mark("power_cut_while_writing");
                }
                count_power_cut(cluster, self.nodes.len());
                self.effect.end_lives(&self.nodes, Life::PoweredOff);
                changed = true;
            }
        }
        if let Action::CrashAtStep { power, .. } = &self.action {
            let life = if *power { Life::PoweredOff } else { Life::Dead };
            for node in &self.nodes {
                if cluster.disk(node).has_crashed() && !self.effect.lives.contains_key(node) {
                    cluster.nemesis(format_args!("{node} crashes at the step of its disk"));
                    cluster.marks().mark("crash_came");
                    self.effect.end_life(node, life);
                    changed = true;
                }
            }
        }
        changed
    }
}

/// The nodes of a target, in order.
fn resolve(target: Target, all: &[String], leader: Option<String>) -> Vec<String> {
    let count = all.len();
    let leader = leader.and_then(|leader| all.iter().position(|node| *node == leader)).unwrap_or(0);
    let indexes: Vec<usize> = match target {
        Target::Node(number) => vec![usize::from(number).saturating_sub(1) % count],
        Target::Leader => vec![leader],
        Target::Follower(n) => vec![(leader + 1 + usize::from(n) % (count - 1)) % count],
        Target::Majority(first) => {
            (0..count / 2 + 1).map(|n| (usize::from(first).saturating_sub(1) + n) % count).collect()
        }
        Target::All => (0..count).collect(),
        Target::Clients => Vec::new(),
    };
    all.iter().enumerate().filter(|(index, _)| indexes.contains(index)).map(|(_, node)| node.clone()).collect()
}

fn count_power_cut(cluster: &Cluster, nodes: usize) {
    if nodes == cluster.nodes().len() {
        cluster.marks().mark("power_cut_of_all");
    }
}

/// Moves the timers and the monotonic clock forward.
fn leap(cluster: &mut Cluster, number: u64, node: &str, by: Duration) {
    cluster.leap(node, by);
    let clock = cluster.clock(node);
    clock.begin(number, ClockFault::Ahead { ms: by.as_millis() as u64 });
    clock.end(number);
}

/// The only place that injects disk faults.
fn inject_disk_fault(cluster: &mut Cluster, node: &str, fault: &DiskFault, until: Duration) {
    cluster.disk(node).inject(*fault);
    let until = if fault.is_damage() { Duration::MAX } else { until + AFTERMATH };
    cluster.expect_stop(node, until);
}

/// The only place that ends disk faults.
fn clear_disk_faults(cluster: &mut Cluster, node: &str) {
    cluster.disk(node).clear_faults();
}

/// The only place that injects RPC faults.
fn inject_rpc_fault(cluster: &Cluster, fault: &RpcFault) {
    cluster.rpc().inject(fault.clone());
}

/// The only place that ends RPC faults; `left` are those that stay active.
fn reset_rpc_faults<'a>(cluster: &Cluster, left: impl Iterator<Item = &'a RpcFault>) {
    cluster.rpc().clear();
    left.for_each(|fault| inject_rpc_fault(cluster, fault));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn targets_are_resolved_at_the_start() {
        let all: Vec<_> = (1..=5).map(|number| format!("n{number}")).collect();
        let named = |target| resolve(target, &all, Some("n4".into())).join(" ");
        assert_eq!(named(Target::Leader), "n4");
        assert_eq!(named(Target::Follower(0)), "n5");
        assert_eq!(named(Target::Follower(3)), "n3");
        assert_eq!(named(Target::Follower(4)), "n5", "counted on from the first");
        assert_eq!(named(Target::Majority(4)), "n1 n4 n5");
        assert_eq!(named(Target::Node(7)), "n2");
        assert_eq!(named(Target::Clients), "");
        assert_eq!(resolve(Target::Leader, &all, None), ["n1"]);
    }
}
