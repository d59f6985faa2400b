//! Methods of the driver that inject and end faults, and that start and remove nodes.

use std::collections::BTreeMap;
use std::fmt;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

use millstream_timeline::FaultKind;
use turmoil::Sim;

use super::{CLIENTS, Cluster, Failure, Life, OBSERVER, failure, host, panics};
use crate::checks::Check;
use crate::clock::NodeClock;
use crate::disk::Disk;
use crate::net::Links;
use crate::plan::ClockFault;
use crate::rpc::RpcFaults;

impl Cluster {
    /// Starts a node on this machine that waits to be added to the cluster. If the machine had a node before, its disk
    /// is replaced by an empty one.
    pub fn join(&mut self, node: &str, id: u64) -> Result<(), Failure> {
        self.nemesis(format_args!("{node} starts with an empty disk as node {id} and waits to be added"));
        self.set_lives(&BTreeMap::from([(node.to_owned(), Life::Dead)]))?;
        self.record_event(FaultKind::Other, &[node], format!("start {node} with an empty disk"));
        let machine = self.node_mut(node);
        if machine.disk.life() != 0 {
            machine.disk.replace();
            host::prepare(&machine.disk).map_err(|error| failure(Check::MachineIsPrepared, error))?;
        }
        machine.id = id;
        machine.is_member = true;
        machine.excused_until = Duration::ZERO;
        let mut config = machine.config.lock();
        config.node_id = id;
        config.initial_members.clear();
        drop(config);
        self.set_lives(&BTreeMap::from([(node.to_owned(), Life::Runs)]))
    }

    /// Lets the next start of this node use an empty data directory, as if it had lost its disk; `None`: its own
    /// directory again. The checks do not see what the node does in another directory.
    pub fn use_directory(&mut self, node: &str, name: Option<&str>) {
        self.nemesis(format_args!("{node} uses the data directory {name:?} from its next start"));
        let which = if name.is_some() { "another" } else { "its own" };
        self.record_event(FaultKind::Storage, &[node], format!("give {node} {which} data directory"));
        let own = &self.node(node).data_dir;
        let directory = name.map_or_else(|| own.clone(), |name| own.with_file_name(name));
        self.node(node).config.lock().data_dir = directory;
    }

    /// Excludes the node on this machine from all further checks.
    pub fn leave(&mut self, node: &str) {
        self.node_mut(node).is_member = false;
    }

    pub fn rpc(&self) -> &RpcFaults {
        &self.rpc
    }

    /// Replaces all faults of links.
    pub fn set_links(&mut self, links: Links) {
        self.record(|recording, _| recording.links = self.describe_links(&links));
        self.faults.set_links(links);
        self.apply_links();
    }

    /// Breaks all open connections of a host, which continues to run.
    pub fn reset_connections(&mut self, host: &str) {
        self.nemesis(format_args!("the connections of {host} are reset"));
        self.record_event(FaultKind::Network, &[host], format!("reset the connections of {host}"));
        self.faults.reset_connections(host);
    }

    /// Changes the state of these nodes at the same time.
    pub fn set_lives(&mut self, lives: &BTreeMap<String, Life>) -> Result<(), Failure> {
        let changed: Vec<_> = lives.iter().filter(|(name, life)| self.node(name).life != **life).collect();
        for (name, life) in &changed {
            self.nemesis(format_args!("{name} from now on: {life:?}"));
            self.faults.set_power(name, **life != Life::PoweredOff);
            // Without power a machine does not refuse connections. A starting node refuses them until it listens.
            self.faults.set_running(name, **life == Life::Runs);
        }
        // Before the crash, since a machine without power does not close its connections.
        self.apply_links();
        let now = self.elapsed();
        for (name, life) in changed {
            let node = self.node_mut(name);
            let before = std::mem::replace(&mut node.life, *life);
            node.life_since = now;
            node.has_stopped &= *life != Life::Runs;
            match life {
                Life::Runs => self.guarded(|sim| sim.bounce(name.as_str()))?,
                Life::Dead if before == Life::PoweredOff => {}
                Life::Dead => {
                    node.disk.kill_process();
                    self.end_process(name)?;
                }
                Life::PoweredOff => {
                    node.disk.power_loss();
                    self.end_process(name)?;
                }
            }
        }
        // A node may start again before the next step.
        self.record_state();
        Ok(())
    }

    pub fn life(&self, node: &str) -> Life {
        self.node(node).life
    }

    /// Allows this node to stop until `until`, because of an injected fault. [`Duration::MAX`] marks it as damaged.
    pub fn expect_stop(&mut self, node: &str, until: Duration) {
        let node = self.node_mut(node);
        node.excused_until = node.excused_until.max(until);
    }

    /// Whether an injected fault has damaged this node's disk permanently, so that it may never recover.
    pub fn is_damaged(&self, node: &str) -> bool {
        self.node(node).excused_until == Duration::MAX
    }

    /// Returns and clears the list of nodes that have stopped, with their messages.
    pub fn take_stopped(&mut self) -> Vec<(String, String)> {
        std::mem::take(&mut self.stopped)
    }

    /// Moves this node's timers forward.
    pub fn leap(&mut self, node: &str, by: Duration) {
        let node = self.node(node);
        if node.life == Life::Runs {
            node.timers.leap(by);
            let text = format!("advance the timers of {} by {} ms", node.name, by.as_millis());
            self.record_event(FaultKind::Other, &[&node.name], text);
        }
    }

    /// The clock of a node, for injecting faults.
    pub fn clock(&mut self, node: &str) -> &NodeClock {
        self.clock_skew_ms = None;
        &self.node(node).clock
    }

    /// Makes the wall clock of a node wrong by `ms`, or right again with 0. The checks of locks, expiries and idle times still
    /// apply. So a scenario must not restart all nodes between a step of a majority and the next command.
    pub fn set_wall_clock(&mut self, node: &str, ms: i64) {
        self.nemesis(format_args!("{node}'s wall clock is wrong by {ms} ms"));
        // A node with a wrong clock learns the cluster's time from messages.
        let round_trip_ms = 4 * self.latency_max.as_millis() as u64;
        self.clock_skew_ms = self.clock_skew_ms.map(|_| round_trip_ms);
        self.node(node).clock.begin(u64::MAX, ClockFault::Jump { ms });
    }

    pub fn disk(&self, node: &str) -> &Disk {
        &self.node(node).disk
    }

    /// Records an action of the nemesis.
    pub fn nemesis(&mut self, action: fmt::Arguments<'_>) {
        self.faults_at.push(self.elapsed());
        self.trace.line("nemesis", action);
        tracing::info!("{action}");
    }

    pub(super) fn end_process(&mut self, name: &str) -> Result<(), Failure> {
        self.guarded(|sim| sim.crash(name))?;
        // Ignores errors that destructors reported: a killed process runs none.
        self.stops.forget(name);
        Ok(())
    }

    pub(super) fn guarded(&mut self, action: impl FnOnce(&mut Sim<'static>)) -> Result<(), Failure> {
        catch_unwind(AssertUnwindSafe(|| action(&mut self.sim)))
            .map_err(|_| failure(Check::NothingPanics, panics::first()))
    }

    /// Applies the faults of each pair of hosts to turmoil, in a fixed order.
    ///
    /// turmoil's faults are not independent: a release also repairs a partition, and repairing a held link leaves it
    /// stuck forever. So a pair that changes is released first and then gets all its faults.
    pub(super) fn apply_links(&mut self) {
        let hosts: Vec<_> = self.machines().into_iter().chain([CLIENTS.into(), OBSERVER.into()]).collect();
        for (index, a) in hosts.iter().enumerate() {
            for b in hosts.iter().skip(index + 1) {
                let (key, between) = ((a.clone(), b.clone()), self.faults.between(a, b));
                let applied = self.applied_links.get(&key).cloned().unwrap_or_default();
                if applied == between {
                    continue;
                }
                if applied.slow != between.slow {
                    let latency_max = between.slow.unwrap_or(self.latency_max).max(self.latency_max);
                    self.sim.set_link_max_message_latency(a.as_str(), b.as_str(), latency_max);
                }
                self.sim.release(a.as_str(), b.as_str());
                if between.held {
                    self.sim.hold(a.as_str(), b.as_str());
                }
                if between.cut_there {
                    self.sim.partition_oneway(a.as_str(), b.as_str());
                }
                if between.cut_back {
                    self.sim.partition_oneway(b.as_str(), a.as_str());
                }
                self.applied_links.insert(key, between);
            }
        }
    }
}
