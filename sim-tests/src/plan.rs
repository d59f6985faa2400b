//! The plan of a run: a value that can be printed, stored, edited and run again.
//!
//! A plan contains the setup of the cluster, the load of the clients, and the faults with their times. Everything else
//! that is random (latencies, jitter, which bytes survive a power cut) is drawn from `seed`, in independent streams, so
//! removing a step does not change the random numbers of the rest.
//!
//! Faults end by themselves, and a plan without one of its steps is still valid. A failing plan can therefore be
//! minimised by removing and shortening steps.

mod action;
mod setup;

pub use millstream_workload::load::{Load, Queues};
use serde::{Deserialize, Serialize};

pub use self::action::{ACTIONS, Action, ClientSide, ClockFault, Direction, Step, Target};
pub use self::setup::{EnginePlan, OFFLOAD_SEGMENT_BYTES, SetupPlan};
use crate::json;

/// The current version of the format. Plans of other versions are refused, since they would give another run.
pub const VERSION: u32 = 1;
/// Default duration of the phase with faults.
pub(crate) const FAULTS_MS: u64 = 60_000;
/// Default time limit for each part of the recovery.
const SETTLE_MS: u64 = 20_000;

/// Missing keys have their default value.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Plan {
    /// See [`VERSION`].
    pub version: u32,
    /// Determines everything that the plan does not contain.
    pub seed: u64,
    /// Simulated milliseconds of a step. Larger steps are faster and less precise.
    pub tick_ms: u64,
    pub setup: SetupPlan,
    pub load: Load,
    /// The operator sets quotas during the faults.
    pub has_quotas: bool,
    /// Duration of the phase with faults, in milliseconds. It starts when the clients work.
    pub faults_ms: u64,
    /// Time limit for the recovery, in milliseconds.
    pub settle_ms: u64,
    pub heal: Heal,
    /// The faults, ordered by their start.
    pub steps: Vec<Step>,
}

/// What is repaired after the phase with faults.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Heal {
    All,
    /// First only a bare majority: the next nodes from `first` on, wrapping around, that can recover. The others stay
    /// away until the majority has recovered. Then everything.
    Core {
        /// Number of the first node in the majority, from 1.
        first: u8,
        /// Whether the other nodes have no power; otherwise they are disconnected.
        dark: bool,
    },
}

impl Default for Plan {
    fn default() -> Self {
        Self {
            version: VERSION,
            seed: 0,
            tick_ms: 5,
            setup: SetupPlan::default(),
            load: Load::default(),
            has_quotas: false,
            faults_ms: FAULTS_MS,
            settle_ms: SETTLE_MS,
            heal: Heal::All,
            steps: Vec::new(),
        }
    }
}

impl Plan {
    /// Changes the engine. For sled, power cuts become kills, and faults of disks are left out.
    pub fn set_engine(&mut self, engine: EnginePlan) {
        self.setup.engine = engine;
        if engine != EnginePlan::Sled {
            return;
        }
        for Step { action, .. } in &mut self.steps {
            match action {
                Action::PowerCut { target, .. } => *action = Action::Kill { target: *target },
                Action::CrashAtStep { power, .. } => *power = false,
                _ => {}
            }
        }
        self.steps.retain(|step| !step.action.needs_simulated_disk());
        if let Heal::Core { dark, .. } = &mut self.heal {
            *dark = false;
        }
    }

    /// Parses the output of [`Plan::to_json`].
    pub fn from_json(text: &str) -> Result<Self, String> {
        let plan: Self = json::parse(text)?;
        if plan.version != VERSION {
            return Err(format!("the plan has version {}, this build runs version {VERSION}", plan.version));
        }
        plan.check()?;
        Ok(plan)
    }

    pub fn to_json(&self) -> String {
        serde_json::to_string_pretty(self).unwrap_or_else(|error| format!("cannot be serialised: {error}"))
    }

    /// Rejects plans that cannot be run.
    fn check(&self) -> Result<(), String> {
        let Self { tick_ms, setup, .. } = self;
        if setup.engine == EnginePlan::Sled {
            let reason = "sled uses real files, so power cuts and faults of disks need the engine memory or redb";
            if let Some(step) = self.steps.iter().find(|step| step.action.needs_simulated_disk()) {
                return Err(format!("the step `{}` at {} ms cannot run: {reason}", step.action.name(), step.at_ms));
            }
            if let Heal::Core { dark: true, .. } = self.heal {
                return Err(format!("`heal` cannot be `dark`: {reason}"));
            }
        }
        let names_clients = |step: &&Step| {
            !matches!(step.action, Action::OneWay { .. }) && step.action.target() == Some(Target::Clients)
        };
        if let Some(step) = self.steps.iter().find(names_clients) {
            return Err(format!(
                "the step `{}` at {} ms cannot have the target `clients`; only `one_way` can",
                step.action.name(),
                step.at_ms
            ));
        }
        let bounds = [
            (matches!(tick_ms, 1 | 2 | 5 | 10)).then_some(()).ok_or("tick_ms is 1, 2, 5 or 10"),
            matches!(setup.nodes, 3 | 5).then_some(()).ok_or("nodes is 3 or 5"),
            (setup.spares <= 5).then_some(()).ok_or("spares is 0 to 5"),
            (1..=5_000).contains(&setup.latency_ms_max).then_some(()).ok_or("latency_ms_max is 1 to 5000"),
            (setup.dirty_bytes <= setup.dirty_bytes_max).then_some(()).ok_or("dirty_bytes_max is below dirty_bytes"),
        ];
        bounds.into_iter().collect::<Result<(), _>>().map_err(str::to_owned)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::DiskFault;
    use crate::rpc::{RpcEffect, RpcFault};

    fn every_action() -> Vec<Action> {
        let target = Target::Leader;
        vec![
            Action::Isolate { target, direction: Direction::In },
            Action::Split { target: Target::Majority(2), clients: ClientSide::Inside },
            Action::Ring,
            Action::Bridge { target: Target::Node(1) },
            Action::OneWay { from: target, to: Target::Clients },
            Action::Flap { target, period_ms: 90 },
            Action::Swizzle { draw: 7 },
            Action::Slow { target: Target::All, latency_ms: 300 },
            Action::Hold { target: Target::Follower(1) },
            Action::ClientCut { target, direction: Direction::Both },
            Action::Kill { target },
            Action::PowerCut { target: Target::All, while_writing: true },
            Action::CrashAtStep { target, step: 12, names: 1, power: true },
            Action::Pause { target },
            Action::Clock { target, fault: ClockFault::Jump { ms: -5 } },
            Action::Clock { target, fault: ClockFault::Frozen },
            Action::Replace { target, in_two: true },
            Action::Transfer { target },
            Action::Backup,
            Action::Disk { target, fault: DiskFault::FailSync { nth: 3 } },
            Action::Rpc { fault: RpcFault::draw(&mut crate::entropy::Rng::stream(1, "rpc")) },
        ]
    }

    fn plan_of(actions: Vec<Action>) -> Plan {
        let steps = actions.into_iter().map(|action| Step { at_ms: 5, for_ms: 10, action }).collect();
        Plan { steps, heal: Heal::Core { first: 2, dark: true }, ..Plan::default() }
    }

    #[test]
    fn the_manual_has_the_example_and_every_action() {
        let (manual, example) = (include_str!("../README.md"), include_str!("../plans/example.json"));
        assert_eq!(Plan::from_json(example).expect("valid").steps.len(), 3);
        assert!(manual.contains(example));
        for action in ACTIONS {
            assert!(manual.contains(&format!("\n| `{action}` |")), "{action}");
        }
    }

    #[test]
    fn an_unknown_key_in_any_object_is_an_error_with_its_line() {
        let mut actions = every_action();
        for effect in [RpcEffect::DropRequest, RpcEffect::DropAnswer, RpcEffect::Replay { min_ms: 1, max_ms: 2 }] {
            actions
                .push(Action::Rpc { fault: RpcFault { from: None, to: None, kinds: Vec::new(), one_in: 1, effect } });
        }
        let text = plan_of(actions).to_json();
        for (at, _) in text.match_indices('{') {
            let (before, after) = text.split_at(at + 1);
            let error = Plan::from_json(&format!("{before}\"typo\": 1,{after}")).expect_err(before);
            let expected = format!("line {}: unknown", before.lines().count());
            // A target or a fault of a clock has one key, so serde complains about their number.
            assert!(error.starts_with(&expected) || error.contains("single key"), "{expected}, not {error}");
        }
    }

    #[test]
    fn sled_gets_no_power_cuts_and_no_disk_faults() {
        let mut plan = plan_of(every_action());
        plan.setup.engine = EnginePlan::Sled;
        assert!(plan.check().expect_err("refused").contains("`power_cut` at 5 ms"));
        assert!(Plan { steps: Vec::new(), ..plan.clone() }.check().expect_err("refused").contains("`dark`"));
        plan.set_engine(EnginePlan::Sled);
        assert_eq!(plan.check(), Ok(()));
        assert_eq!(plan.steps.len(), every_action().len() - 1, "only the fault of a disk is left out");
    }

    #[test]
    fn plans_survive_json() {
        let text = plan_of(every_action()).to_json();
        let read = Plan::from_json(&text).expect("readable");
        assert_eq!(read.to_json(), text);
        let named: std::collections::BTreeSet<_> = every_action().iter().map(Action::name).collect();
        assert_eq!(named, ACTIONS.iter().copied().collect());
        for (step, action) in read.steps.iter().zip(every_action()) {
            let json = serde_json::to_value(&step.action).expect("written");
            assert_eq!(json["do"], action.name());
        }
        assert!(Plan::from_json(&text.replacen("\"version\": 1", "\"version\": 99", 1)).is_err());
        assert!(Plan::from_json(&text.replacen("\"nodes\": 3", "\"nodes\": 4", 1)).is_err());
    }
}
