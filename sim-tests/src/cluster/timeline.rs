//! Records the timeline of a run, if it was asked for.
//!
//! Faults are read from the simulated machines, so the timeline has them whether a plan or a scenario has injected them.

use std::cell::RefCell;

use millstream_timeline::{FaultKind, NodeState, Timeline};

use super::{CLIENTS, Cluster, Life};
use crate::checks::Check;
use crate::describe::{self, Description};
use crate::net::Links;
use crate::recording::{Recording, passed};
use crate::workload::Order;

impl Cluster {
    pub(crate) fn start_recording(&mut self) {
        self.recording = Some(RefCell::new(Recording::new(self.machines())));
        self.record_state();
    }

    /// Calls `change` with the time in milliseconds, if the run is recorded.
    pub(crate) fn record(&self, change: impl FnOnce(&mut Recording, u64)) {
        if let Some(recording) = &self.recording {
            change(&mut recording.borrow_mut(), self.elapsed().as_millis() as u64);
        }
    }

    /// Records that the driver has made this check.
    pub(crate) fn record_check(&self, check: Check) {
        self.record(|recording, _| recording.count(check));
    }

    /// Records a fault without a duration.
    pub(crate) fn record_event(&self, kind: FaultKind, hosts: &[&str], text: impl Into<String>) {
        self.record(|recording, now| recording.add_fault(now, now, Description::new(kind, hosts, text)));
    }

    /// Records an order that may disturb the cluster.
    pub(super) fn record_order(&self, order: &Order) {
        let note = |id: u64, verb: &str| {
            let node = self.name_of(id);
            self.record_event(FaultKind::Other, &[&node], format!("ask to {verb} {node}"));
        };
        match order {
            Order::AddLearner { id, .. } => note(*id, "add the learner"),
            Order::ChangeVoters { add, remove } => {
                add.iter().for_each(|id| note(*id, "add the voter"));
                remove.iter().for_each(|id| note(*id, "remove"));
            }
            Order::Transfer { to } => note(*to, "transfer leadership to"),
            Order::Backup => self.record_event(FaultKind::Other, &[], "ask for a backup"),
            Order::SetUser { name, .. } => self.record_event(FaultKind::Other, &[], format!("change the user {name}")),
            _ => {}
        }
    }

    /// Records the roles of the nodes and the active faults.
    pub(super) fn record_state(&self) {
        self.record(|recording, now| {
            for (node, lane) in self.nodes.iter().zip(&mut recording.timeline.nodes) {
                let since = self.elapsed().saturating_sub(super::FRESH).max(node.life_since);
                let status = self.observer.status(&node.endpoint, since);
                lane.record(
                    now,
                    if node.life == Life::Runs { NodeState::of(status.as_ref()) } else { NodeState::Down },
                );
            }
            recording.set_faults(now, [recording.links.clone(), self.faults_except_links()].concat());
        });
    }

    pub(crate) fn describe_links(&self, links: &Links) -> Vec<Description> {
        describe::links(self.machines().into_iter().chain([CLIENTS.into()]).collect(), |a, b| links.between(a, b))
    }

    fn faults_except_links(&self) -> Vec<Description> {
        let mut faults = Vec::new();
        for node in &self.nodes {
            let name = &node.name;
            let outage = match node.life {
                Life::Runs => None,
                // A spare machine that was never used.
                Life::Dead if node.disk.life() == 0 => None,
                Life::Dead if node.has_stopped => Some(format!("{name} has stopped after an error")),
                Life::Dead => Some(format!("kill {name}")),
                Life::PoweredOff => Some(format!("cut the power of {name}")),
            };
            faults.extend(outage.map(|text| Description::new(FaultKind::Process, &[name], text)));
            faults.extend(node.disk.active_faults().into_iter().map(|fault| describe::disk(name, fault)));
            faults.extend(node.clock.active_faults().into_iter().filter_map(|fault| describe::clock(name, fault)));
        }
        faults.extend(self.rpc.active_faults().iter().map(|fault| describe::rpc(fault, |id| self.name_of(id))));
        if self.nodes.iter().any(|node| node.config.lock().archive.store.is_some()) {
            faults.extend(self.objects.active_fault().map(|text| Description::new(FaultKind::Storage, &[""; 0], text)));
        }
        faults
    }

    fn name_of(&self, id: u64) -> String {
        self.nodes.iter().find(|node| node.id == id).map_or_else(|| format!("node {id}"), |node| node.name.clone())
    }

    /// The timeline without its title, command and calls. `None` if the run was not recorded.
    pub(crate) fn finish_recording(&mut self, failures: impl Iterator<Item = (Check, String)>) -> Option<Timeline> {
        self.record_state();
        let mut recording = self.recording.take()?.into_inner();
        for (check, steps) in self.invariants.examined() {
            recording.set_result(passed(check, steps, "steps that changed a log or state"));
        }
        let log = self.witness.committed();
        let processes = log.lives().values().map(|lives| lives.len() as u64).sum();
        for check in [Check::NodesStart, Check::NodesKeepRunning, Check::NothingPanics] {
            recording.set_result(passed(check, processes, "processes"));
        }
        Some(recording.finish(self.elapsed().as_millis() as u64, failures))
    }
}
