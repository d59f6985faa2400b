//! The environment of a node: file system, clock, randomness, spawning, network, abort, and a probe for tests.
//!
//! The server uses no resource of the process directly; it takes a [`World`]. In production this is the machine
//! ([`World::real`]), in simulations it is derived from a seed. Nothing here is process-global, so many nodes can run
//! in one process.
//!
//! Two things are not part of it: openraft and tonic sleep and spawn through tokio, whose time the simulator controls
//! as a whole.

mod abort;
mod clock;
mod compute_pool;
mod fs;
mod logging;
mod net;
mod pinned;
mod probe;
mod random;
mod rpc;
mod spawn;
mod worker;

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

pub use abort::{Abort, ProcessAbort};
pub use clock::{Clock, SystemClock};
pub use compute_pool::{ComputePool, TURN_TIME, leave_runtime, leave_runtime_if_slow, return_to_runtime};
pub use fs::{File, Fs, OpenMode, RealFs, is_disk_full};
pub use logging::{AUDIT_TARGET, FixedLogging, LOG_FILTER, Logging};
pub use net::{BoxedIo, Connect, Incoming, Listen, Net, TcpNet};
pub use pinned::PinnedFs;
pub use probe::{MARKS, NoProbe, Probe};
pub use random::{OsRandom, Random};
pub use rpc::{NoTap, OnAnswer, OnRequest, RpcKind, RpcTap};
pub use spawn::{FlushTask, Job, Spawn, ThreadSpawn, spawn};
pub use worker::Worker;

/// The environment of a node. Cheap to clone.
#[derive(Clone)]
pub struct World {
    pub fs: Arc<dyn Fs>,
    pub clock: Arc<dyn Clock>,
    /// For incarnations and cluster ids.
    pub random: Arc<dyn Random>,
    /// Runs the flusher of the log and blocking jobs.
    pub spawn: Arc<dyn Spawn>,
    pub net: Arc<dyn Net>,
    /// RPC fault injection.
    pub rpc: Arc<dyn RpcTap>,
    /// Stops the node after a fatal error.
    pub abort: Arc<dyn Abort>,
    /// Observes the node in tests.
    pub probe: Arc<dyn Probe>,
    /// Changes what the node logs.
    pub logging: Arc<dyn Logging>,
}

impl World {
    /// The resources of this machine.
    pub fn real() -> Self {
        Self {
            fs: Arc::new(RealFs),
            clock: Arc::new(SystemClock::new()),
            random: Arc::new(OsRandom),
            spawn: Arc::new(ThreadSpawn),
            net: Arc::new(TcpNet),
            rpc: Arc::new(NoTap),
            abort: Arc::new(ProcessAbort),
            probe: Arc::new(NoProbe),
            logging: Arc::new(FixedLogging),
        }
    }

    /// Runs a job that may block on files, and returns its result. Never resolves if the job was dropped before it
    /// began: then this node is being dropped, which is not a failure of the job.
    pub async fn blocking<T: Send + 'static>(
        &self,
        job: impl FnOnce() -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        let (answer, result) = tokio::sync::oneshot::channel();
        let began = Arc::new(AtomicBool::new(false));
        let begins = began.clone();
        let run = move || {
            begins.store(true, Ordering::Release);
            // The caller may have been dropped.
            drop(answer.send(job()));
        };
        self.spawn.blocking(Box::new(run)).await;
        match result.await {
            Ok(result) => result,
            Err(_) if began.load(Ordering::Acquire) => Err(io::Error::other("a file operation panicked")),
            Err(_) => std::future::pending().await,
        }
    }
}
