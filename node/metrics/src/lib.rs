//! What a node counts while it works, for its HTTP endpoint.
//!
//! Each node has its own [`Metrics`], so that many nodes can run in one process. The crate `millstream-node` formats them.

mod calls;
mod events;
mod histogram;
mod process;
mod refused_appends;
mod traces;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

pub(crate) use calls::Calls;
pub use calls::Outcome;
pub use events::Counted;
pub use histogram::{Histogram, Recorded};
use millstream_node_world::MARKS;
use millstream_streams::ClusterLimit;
use parking_lot::{Mutex, MutexGuard};
pub use process::{cpu_times, resident_bytes};
pub use refused_appends::RefusedAppends;
pub use traces::{TracedEntry, Traces};

pub struct Metrics {
    /// By the name of the operation.
    pub calls: BTreeMap<&'static str, Calls>,
    /// How often each of [`MARKS`] occurred.
    pub events: [AtomicU64; MARKS.len()],
    /// The refusals at each limit of the cluster.
    pub limit_refusals: [AtomicU64; ClusterLimit::ALL.len()],
    pub refused_appends: RefusedAppends,
    /// Each connection of a Redis client holds a clone.
    pub redis_clients: Arc<()>,
    pub traces: Option<Traces>,
    certificate_expiries: Mutex<CertificateExpiries>,
    refused_connections: Mutex<BTreeMap<&'static str, u64>>,
}

/// Seconds since the Unix epoch, by port and kind of certificate.
type CertificateExpiries = BTreeMap<(&'static str, &'static str), u64>;

impl Metrics {
    /// `operations`: the names of everything that clients can call.
    pub fn new(operations: impl Iterator<Item = &'static str>, traces: Option<Traces>) -> Arc<Self> {
        Arc::new(Self {
            calls: operations.map(|name| (name, Calls::default())).collect(),
            events: std::array::from_fn(|_| AtomicU64::new(0)),
            limit_refusals: Default::default(),
            refused_appends: RefusedAppends::default(),
            redis_clients: Arc::default(),
            traces,
            certificate_expiries: Mutex::default(),
            refused_connections: Mutex::default(),
        })
    }

    /// The connections that were refused or closed because their port had too many, by port.
    pub fn refused_connections(&self) -> MutexGuard<'_, BTreeMap<&'static str, u64>> {
        self.refused_connections.lock()
    }

    /// When the certificates in use expire.
    pub fn certificate_expiries(&self) -> MutexGuard<'_, CertificateExpiries> {
        self.certificate_expiries.lock()
    }
}
