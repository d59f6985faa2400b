//! A held node serves reads, but accepts no writes. So retention, expiry and schedules do not run.
//!
//! The [hold of a cluster](ClusterHold) is replicated. That of a single node comes from the archiver, at the start.

use std::sync::atomic::{AtomicBool, Ordering};

use millstream_streams::{ClusterHold, Command, State, Switch};
use parking_lot::Mutex;
use tokio::sync::watch;

/// Why a node is held.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HoldKind {
    /// It was restored, and waits for an operator.
    Held,
    /// Its cluster began empty beside the archive of an earlier one.
    Empty,
    /// It has the state of another cluster, and applies the archive of that cluster.
    Standby,
    /// It is a standby that becomes a new cluster at its next start.
    Promoted,
    /// Its cluster was restored, and waits for all its members.
    Forming,
    /// Its cluster has begun a switch to a standby.
    Stopped,
    /// That switch is final, or the standby was promoted without one. In the file: the node becomes a standby at its next start.
    Switched,
}

impl HoldKind {
    /// The word in the file and in the status.
    pub fn name(self) -> &'static str {
        match self {
            Self::Held => "held",
            Self::Empty => "empty",
            Self::Standby => "standby",
            Self::Promoted => "promoted",
            Self::Forming => "forming",
            Self::Stopped => "stopped",
            Self::Switched => "switched",
        }
    }

    /// The kind of the hold of a cluster.
    fn of(state: &State) -> Option<Self> {
        Some(match state.hold()? {
            ClusterHold::Restored if state.is_restored() => Self::Held,
            ClusterHold::Restored => Self::Empty,
            ClusterHold::Forming => Self::Forming,
            ClusterHold::Switch(switch) if switch.is_final => Self::Switched,
            ClusterHold::Switch(_) => Self::Stopped,
        })
    }

    /// The problem that health reports, unless the general one for a held node or that of an empty start fits.
    pub(super) fn problem(self, state: &State) -> Option<String> {
        let problem = match (self, state.switch()) {
            (Self::Held | Self::Empty | Self::Standby | Self::Promoted, _) => return None,
            (Self::Forming, _) => {
                "the restored cluster accepts no writes until all its members have the data, or until `millstream cluster release`"
            }
            (Self::Stopped, _) => {
                "the cluster has stopped its writes for a switch; repeat `millstream cluster switch`, or abort it with `millstream \
                 cluster switch --abort`"
            }
            (Self::Switched, Some(switch)) if !is_planned(switch) => {
                return Some(format!(
                    "the cluster {} at the other site has replaced this one, which accepts no writes; use that cluster, or, if it is \
                     lost or was a test, stop it and run `millstream cluster release --force` here",
                    switch.successor_id
                ));
            }
            (Self::Switched, _) => {
                "the cluster has switched to its standby, and accepts no writes; repeat `millstream cluster switch` if that was \
                 interrupted, and then stop these nodes, or restart them with --standby-of"
            }
        };
        Some(problem.to_owned())
    }
}

/// Returns false if the successor has taken over without a switch. It may then lack writes that only this cluster has.
pub fn is_planned(switch: &Switch) -> bool {
    !switch.standby.is_empty()
}

fn successor(state: &State) -> Option<String> {
    state.switch().filter(|switch| switch.is_final).map(|switch| switch.successor_id.clone())
}

/// The hold of a running node.
pub(crate) struct Hold {
    at_start: Option<HoldKind>,
    is_released: AtomicBool,
    /// Copied from the state.
    pub(super) of_cluster: watch::Sender<Option<HoldKind>>,
    /// Why a restore has held the cluster without being asked to.
    pub(super) reason: Mutex<Option<String>>,
    /// The last cluster for which this process has seen its own cluster give up the writes.
    last_successor: Mutex<Option<String>>,
}

impl Hold {
    pub(super) fn new(at_start: Option<HoldKind>, state: &State) -> Self {
        Self {
            at_start,
            is_released: false.into(),
            of_cluster: watch::Sender::new(HoldKind::of(state)),
            reason: Default::default(),
            last_successor: Mutex::new(successor(state)),
        }
    }

    pub(crate) fn kind(&self) -> Option<HoldKind> {
        self.of_node().or_else(|| *self.of_cluster.borrow())
    }

    /// The hold that is not replicated.
    pub(crate) fn of_node(&self) -> Option<HoldKind> {
        self.at_start.filter(|_| !self.is_released.load(Ordering::Acquire))
    }

    pub(crate) fn is_standby(&self) -> bool {
        self.at_start == Some(HoldKind::Standby)
    }

    /// Returns true if the clock stands still, and nothing is archived. A switch needs the archive.
    pub(crate) fn stops_clock(&self) -> bool {
        !matches!(self.kind(), None | Some(HoldKind::Stopped | HoldKind::Switched))
    }

    /// Copies the hold of the cluster. Returns true if it has changed.
    pub(super) fn refresh(&self, state: &State) -> bool {
        let kind = HoldKind::of(state);
        if let Some(id) = successor(state) {
            *self.last_successor.lock() = Some(id);
        }
        self.of_cluster.send_if_modified(|known| std::mem::replace(known, kind) != kind)
    }

    /// The successor whose hold has ended in `state`. Only `millstream cluster release --force` does that.
    pub(super) fn overruled(&self, state: &State) -> Option<String> {
        self.last_successor.lock().clone().filter(|id| successor(state).as_ref() != Some(id))
    }

    pub(super) fn release(&self) {
        self.is_released.store(true, Ordering::Release);
    }

    /// Returns true if the hold of this node lets a command enter the log.
    pub(super) fn permits(&self, command: &Command) -> bool {
        self.of_node().is_none_or(|kind| kind == HoldKind::Held && command.passes(&ClusterHold::Restored))
    }
}
