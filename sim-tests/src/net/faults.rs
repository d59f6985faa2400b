//! Faults of links and machines.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};

/// Current faults, written by the driver and read by connection attempts. Cheap to clone.
#[derive(Clone, Default)]
pub struct Faults(Arc<Mutex<Broken>>);

#[derive(Default)]
struct Broken {
    links: Links,
    /// Machines without power, which do not respond.
    off: BTreeSet<String>,
    /// Running machines without the node's process, which refuse connections.
    stopped: BTreeSet<String>,
    /// How often all connections of a host were reset.
    resets: BTreeMap<String, u64>,
}

/// Faults of links.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Links {
    /// Directed pairs (from, to) that lose everything, including data in flight.
    cut: BTreeSet<(String, String)>,
    /// Ordered pairs of hosts whose data is held back.
    held: BTreeSet<(String, String)>,
    /// Ordered pairs of hosts with their maximum latency.
    slow: BTreeMap<(String, String), Duration>,
}

/// Faults between two hosts.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Between {
    /// The first host cannot send to the second.
    pub cut_there: bool,
    /// The second host cannot send to the first.
    pub cut_back: bool,
    /// Data is held back in both directions.
    pub held: bool,
    /// Maximum latency; `None`: the default.
    pub slow: Option<Duration>,
}

impl Links {
    /// Loses everything sent from `from` to `to`.
    pub fn cut(&mut self, from: &str, to: &str) {
        self.cut.insert((from.into(), to.into()));
    }

    /// Holds back all data between the two.
    pub fn hold(&mut self, a: &str, b: &str) {
        self.held.insert(pair(a, b));
    }

    /// Sets the maximum latency between the two, unless it is larger already.
    pub fn slow(&mut self, a: &str, b: &str, latency: Duration) {
        let slow = self.slow.entry(pair(a, b)).or_default();
        *slow = latency.max(*slow);
    }

    /// The faults between the two.
    pub fn between(&self, a: &str, b: &str) -> Between {
        Between {
            cut_there: self.cut.contains(&(a.into(), b.into())),
            cut_back: self.cut.contains(&(b.into(), a.into())),
            held: self.held.contains(&pair(a, b)),
            slow: self.slow.get(&pair(a, b)).copied(),
        }
    }

    /// Adds the faults of `more`.
    pub fn add(&mut self, more: &Links) {
        self.cut.extend(more.cut.iter().cloned());
        self.held.extend(more.held.iter().cloned());
        for ((a, b), latency) in &more.slow {
            self.slow(a, b, *latency);
        }
    }
}

fn pair(a: &str, b: &str) -> (String, String) {
    if a < b { (a.into(), b.into()) } else { (b.into(), a.into()) }
}

/// The result of a connection attempt.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reach {
    /// The connection is established.
    Open,
    /// The attempt times out.
    Silent,
    /// The machine refuses the connection.
    Refused,
}

impl Faults {
    /// Replaces all faults of links.
    pub fn set_links(&self, links: Links) {
        self.lock().links = links;
    }

    pub fn between(&self, a: &str, b: &str) -> Between {
        let broken = self.lock();
        Between { cut_there: !broken.carries(a, b), cut_back: !broken.carries(b, a), ..broken.links.between(a, b) }
    }

    pub fn set_power(&self, host: &str, on: bool) {
        set(&mut self.lock().off, host, !on);
    }

    pub fn set_running(&self, host: &str, running: bool) {
        set(&mut self.lock().stopped, host, !running);
    }

    /// Makes the open connections of a host fail at their next use, as when a firewall loses its state. New ones succeed.
    pub fn reset_connections(&self, host: &str) {
        *self.lock().resets.entry(host.to_owned()).or_default() += 1;
    }

    /// The number of calls of [`Faults::reset_connections`] for a host.
    pub(super) fn resets(&self, host: &str) -> u64 {
        self.lock().resets.get(host).copied().unwrap_or(0)
    }

    pub fn reach(&self, from: &str, to: &str) -> Reach {
        let broken = self.lock();
        // A connection needs both directions.
        if !broken.carries(from, to) || !broken.carries(to, from) {
            Reach::Silent
        } else if broken.stopped.contains(to) {
            Reach::Refused
        } else {
            Reach::Open
        }
    }

    fn lock(&self) -> MutexGuard<'_, Broken> {
        self.0.lock()
    }
}

impl Broken {
    fn carries(&self, from: &str, to: &str) -> bool {
        let is_cut = self.links.cut.contains(&(from.to_owned(), to.to_owned()));
        !is_cut && !self.off.contains(from) && !self.off.contains(to)
    }
}

fn set(hosts: &mut BTreeSet<String>, host: &str, member: bool) {
    if member {
        hosts.insert(host.to_owned());
    } else {
        hosts.remove(host);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cut_links_and_dead_machines_are_silent_and_dead_processes_refuse() {
        let faults = Faults::default();
        assert_eq!(faults.reach("a", "b"), Reach::Open);
        let mut links = Links::default();
        links.cut("a", "b");
        faults.set_links(links.clone());
        // A connection needs both directions.
        assert_eq!((faults.reach("a", "b"), faults.reach("b", "a")), (Reach::Silent, Reach::Silent));
        assert_eq!(faults.between("b", "a"), Between { cut_back: true, ..Between::default() });
        assert_eq!(faults.reach("a", "c"), Reach::Open);
        links.hold("c", "a");
        links.slow("a", "c", Duration::from_millis(3));
        let mut more = Links::default();
        more.slow("c", "a", Duration::from_millis(5));
        links.add(&more);
        faults.set_links(links);
        let slow = Some(Duration::from_millis(5));
        assert_eq!(faults.between("a", "c"), Between { held: true, slow, ..Between::default() });
        faults.set_links(Links::default());
        faults.set_running("b", false);
        assert_eq!(faults.reach("a", "b"), Reach::Refused);
        assert_eq!(faults.between("a", "b"), Between::default());
        faults.set_power("b", false);
        assert_eq!(faults.reach("a", "b"), Reach::Silent);
        faults.set_power("b", true);
        faults.set_running("b", true);
        assert_eq!(faults.reach("a", "b"), Reach::Open);
    }
}
