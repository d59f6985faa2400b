//! An object store whose requests are lost, take effect late, or take effect twice. It also truncates some segments.

use std::fmt;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use millstream_objects::{Error, Listed, MemoryStore, ObjectStore};
use parking_lot::Mutex;

use crate::entropy::Rng;
use crate::trace::Trace;

const LATENCY_MAX: Duration = Duration::from_millis(40);
/// A late request can outlast the term and the process of its sender.
const LATE_MAX: Duration = Duration::from_secs(8);

/// The store of all nodes.
pub struct SimObjects {
    /// The objects, without faults.
    pub content: Arc<MemoryStore>,
    trace: Trace,
    state: Mutex<State>,
}

struct State {
    rng: Rng,
    fault_one_in: u64,
    is_down: bool,
    is_hanging: bool,
    /// Writes and deletions with the time at which they arrive.
    late: Vec<(Duration, String, Option<Bytes>)>,
}

impl State {
    fn has_fault(&mut self) -> bool {
        0 < self.fault_one_in && self.rng.one_in(self.fault_one_in)
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Fault {
    RequestLost,
    ResponseLost,
    Late,
    Repeated,
}

impl SimObjects {
    pub fn new(rng: Rng, trace: Trace) -> Self {
        let state = Mutex::new(State { rng, fault_one_in: 0, is_down: false, is_hanging: false, late: Vec::new() });
        Self { content: Arc::default(), trace, state }
    }

    /// One of this many requests has a fault. 0: none.
    pub fn set_faults(&self, one_in: u64) {
        self.state.lock().fault_one_in = one_in;
    }

    /// While the store is down, all requests are lost.
    pub fn set_down(&self, is_down: bool) {
        self.state.lock().is_down = is_down;
    }

    /// While the store hangs, requests wait without a limit.
    pub fn set_hanging(&self, is_hanging: bool) {
        self.state.lock().is_hanging = is_hanging;
    }

    /// A description of the current fault.
    pub(crate) fn active_fault(&self) -> Option<String> {
        match *self.state.lock() {
            State { is_hanging: true, .. } => Some("let all requests to the archive hang".into()),
            State { is_down: true, .. } => Some("drop all requests to the archive".into()),
            State { fault_one_in: 0, .. } => None,
            State { fault_one_in, .. } => {
                Some(format!("drop, delay or repeat 1 in {fault_one_in} requests to the archive"))
            }
        }
    }

    /// Waits for the latency of a request, and chooses its fault.
    async fn arrive(&self, verb: &str, path: &str) -> Option<Fault> {
        let latency = self.state.lock().rng.duration(Duration::from_millis(1), LATENCY_MAX);
        tokio::time::sleep(latency).await;
        while self.state.lock().is_hanging {
            tokio::time::sleep(LATENCY_MAX).await;
        }
        let State { rng, fault_one_in, is_down, late, .. } = &mut *self.state.lock();
        for (_, path, content) in late.extract_if(.., |(at, ..)| *at <= self.trace.elapsed()) {
            self.apply(&path, content);
        }
        let faults = [Fault::RequestLost, Fault::ResponseLost, Fault::Late, Fault::Repeated];
        let fault = match *is_down {
            true => Some(Fault::RequestLost),
            false => (0 < *fault_one_in && rng.one_in(*fault_one_in)).then(|| faults[rng.below(4) as usize]),
        };
        self.trace.line("object", format_args!("{verb} {path} {fault:?}"));
        fault
    }

    fn apply(&self, path: &str, content: Option<Bytes>) {
        match content {
            Some(content) => self.content.objects().insert(path.to_owned(), content),
            None => self.content.objects().remove(path),
        };
    }

    async fn change(&self, verb: &str, path: &str, content: Option<Bytes>) -> Result<(), Error> {
        let fault = self.arrive(verb, path).await;
        if let Some(Fault::Late | Fault::Repeated) = fault {
            let mut state = self.state.lock();
            let at = self.trace.elapsed() + state.rng.duration(LATENCY_MAX, LATE_MAX);
            state.late.push((at, path.to_owned(), content.clone()));
        }
        if let None | Some(Fault::ResponseLost | Fault::Repeated) = fault {
            self.apply(path, content);
        }
        result(fault)
    }
}

fn result(fault: Option<Fault>) -> Result<(), Error> {
    match fault {
        None | Some(Fault::Repeated) => Ok(()),
        Some(_) => Err(Error::Failed("no response".to_owned())),
    }
}

impl fmt::Debug for SimObjects {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.location())
    }
}

#[async_trait::async_trait]
impl ObjectStore for SimObjects {
    fn location(&self) -> &str {
        "the simulated store"
    }

    async fn put(&self, path: &str, mut content: Bytes) -> Result<(), Error> {
        // Only segments are read back, because they replace all other copies.
        if path.contains("/segments/") && self.state.lock().has_fault() {
            content.truncate(content.len() / 2);
        }
        self.change("put", path, Some(content)).await
    }

    async fn get(&self, path: &str, range: Option<Range<u64>>) -> Result<Bytes, Error> {
        result(self.arrive("get", path).await)?;
        self.content.get(path, range).await
    }

    async fn list(&self, folder: &str, after: &str, limit: usize) -> Result<Vec<Listed>, Error> {
        result(self.arrive("list", folder).await)?;
        self.content.list(folder, after, limit).await
    }

    async fn delete(&self, path: &str) -> Result<(), Error> {
        self.change("delete", path, None).await
    }
}
