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

pub use millstream_workload::load::Load;
use serde::{Deserialize, Serialize};

pub use self::action::{ACTIONS, Action, ClientSide, ClockFault, Direction, Step, Target};
pub use self::setup::{EnginePlan, SetupPlan};

/// The current version of the format. Plans of other versions are refused, since they would give another run.
pub const VERSION: u32 = 1;

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Plan {
    /// See [`VERSION`].
    pub version: u32,
    /// Determines everything that the plan does not contain.
    pub seed: u64,
    /// Simulated milliseconds of a step. Larger steps are faster and less precise.
    pub tick_ms: u64,
    pub setup: SetupPlan,
    pub load: Load,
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
#[serde(rename_all = "snake_case")]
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

impl Plan {
    /// Parses the output of [`Plan::to_json`].
    pub fn from_json(text: &str) -> Result<Self, String> {
        let plan: Self = serde_json::from_str(text).map_err(|error| error.to_string())?;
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
    use crate::rpc::RpcFault;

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

    #[test]
    fn plans_survive_json() {
        let steps = every_action().into_iter().map(|action| Step { at_ms: 5, for_ms: 10, action }).collect();
        let plan = Plan {
            version: VERSION,
            seed: 9,
            tick_ms: 5,
            setup: SetupPlan::default(),
            load: Load::default(),
            faults_ms: 60_000,
            settle_ms: 12_000,
            heal: Heal::Core { first: 2, dark: true },
            steps,
        };
        let text = plan.to_json();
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
