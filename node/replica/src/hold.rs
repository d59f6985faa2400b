//! A held node serves reads, but accepts no writes. So retention, expiry and schedules do not run.
//!
//! The [hold of a cluster](ClusterHold) is replicated. That of a single node comes from the archiver, at the start.

use std::sync::atomic::{AtomicBool, Ordering};

use millstream_streams::{ClusterHold, Command, State};
use parking_lot::Mutex;
use tokio::sync::watch;

/// Why a node is held.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HoldKind {
    /// It was restored with `--hold`.
    Held,
    /// It has the state of another cluster, and applies the archive of that cluster.
    Standby,
    /// It is a standby that becomes a new cluster at its next start.
    Promoted,
    /// Its cluster was restored, and waits for all its members.
    Forming,
    /// Its cluster has begun a switch to a standby.
    Stopped,
    /// That switch is final. In the file: the node becomes a standby at its next start.
    Switched,
}

impl HoldKind {
    /// The word in the file and in the status.
    pub fn name(self) -> &'static str {
        match self {
            Self::Held => "held",
            Self::Standby => "standby",
            Self::Promoted => "promoted",
            Self::Forming => "forming",
            Self::Stopped => "stopped",
            Self::Switched => "switched",
        }
    }

    /// The kind of the hold of a cluster.
    pub fn of(hold: &ClusterHold) -> Self {
        match hold {
            ClusterHold::Restored => Self::Held,
            ClusterHold::Forming => Self::Forming,
            ClusterHold::Switch(switch) if switch.is_final => Self::Switched,
            ClusterHold::Switch(_) => Self::Stopped,
        }
    }

    /// The problem that health reports, unless the general one for a held node fits.
    pub(super) fn problem(self) -> Option<&'static str> {
        match self {
            Self::Held | Self::Standby | Self::Promoted => None,
            Self::Forming => Some(
                "the restored cluster accepts no writes until all its members have the data, or until `millstream cluster release`",
            ),
            Self::Stopped => Some(
                "the cluster has stopped its writes for a switch; repeat `millstream cluster switch`, or abort it with `millstream \
                 cluster switch --abort`",
            ),
            Self::Switched => Some(
                "the cluster has switched to its standby, and accepts no writes; repeat `millstream cluster switch` if that was \
                 interrupted, and then stop these nodes, or restart them with --standby-of",
            ),
        }
    }
}

/// The hold of a running node.
pub(crate) struct Hold {
    at_start: Option<HoldKind>,
    is_released: AtomicBool,
    /// Copied from the state.
    pub(super) of_cluster: watch::Sender<Option<HoldKind>>,
    /// Why a restore has held the cluster without being asked to.
    pub(super) reason: Mutex<Option<String>>,
}

impl Hold {
    pub(super) fn new(at_start: Option<HoldKind>, state: &State) -> Self {
        Self {
            at_start,
            is_released: false.into(),
            of_cluster: watch::Sender::new(state.hold().map(HoldKind::of)),
            reason: Default::default(),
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
        let kind = state.hold().map(HoldKind::of);
        self.of_cluster.send_if_modified(|known| std::mem::replace(known, kind) != kind)
    }

    pub(super) fn release(&self) {
        self.is_released.store(true, Ordering::Release);
    }

    /// Returns true if the hold of this node lets a command enter the log.
    pub(super) fn permits(&self, command: &Command) -> bool {
        self.of_node().is_none_or(|kind| kind == HoldKind::Held && command.passes(&ClusterHold::Restored))
    }
}
