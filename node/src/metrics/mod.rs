//! What a node counts while it works, for its HTTP endpoint ([`crate::http`]).

mod calls;
mod events;
mod histogram;
mod process;
mod traces;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use millstream_streams::ClusterLimit;
use parking_lot::{Mutex, MutexGuard};

pub(crate) use calls::{Calls, Outcome};
pub(crate) use events::Counted;
pub use histogram::{Histogram, Recorded};
pub(crate) use process::{cpu_times, resident_bytes};
pub(crate) use traces::{TracedEntry, Traces};

use crate::world::MARKS;

pub(crate) struct Metrics {
    /// By the name of the operation.
    pub(crate) calls: BTreeMap<&'static str, Calls>,
    /// How often each of [`MARKS`] occurred.
    pub(crate) events: [AtomicU64; MARKS.len()],
    /// The refusals at each limit of the cluster.
    pub(crate) limit_refusals: [AtomicU64; ClusterLimit::ALL.len()],
    /// Each connection of a Redis client holds a clone.
    pub(crate) redis_clients: Arc<()>,
    pub(crate) traces: Option<Traces>,
    certificate_expiries: Mutex<CertificateExpiries>,
}

/// Seconds since the Unix epoch, by port and kind of certificate.
type CertificateExpiries = BTreeMap<(&'static str, &'static str), u64>;

impl Metrics {
    /// `operations`: the names of everything that clients can call.
    pub(crate) fn new(operations: impl Iterator<Item = &'static str>, traces: Option<Traces>) -> Arc<Self> {
        Arc::new(Self {
            calls: operations.map(|name| (name, Calls::default())).collect(),
            events: std::array::from_fn(|_| AtomicU64::new(0)),
            limit_refusals: Default::default(),
            redis_clients: Arc::default(),
            traces,
            certificate_expiries: Mutex::default(),
        })
    }

    /// When the certificates in use expire.
    pub(crate) fn certificate_expiries(&self) -> MutexGuard<'_, CertificateExpiries> {
        self.certificate_expiries.lock()
    }
}
