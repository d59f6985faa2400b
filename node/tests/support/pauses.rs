//! Notices a blocked runtime in tests that hold no elections, which would otherwise reveal it.

use std::sync::Arc;
use std::time::Duration;

use millstream_node::config::RaftTimes;
use millstream_node::world::{Clock, SystemClock};
use parking_lot::Mutex;
use tokio::runtime::Handle;

/// The longest time for which a runtime has served no timer, and so sent no heartbeat. It is CPU time, to which other processes
/// add nothing. Fails the test when it is dropped, if that time exceeds the default lease of a leader.
#[derive(Default)]
pub(crate) struct Pauses(Arc<Mutex<Duration>>);

impl Pauses {
    pub(crate) fn watch(&self, runtime: &Handle) {
        let longest = self.0.clone();
        runtime.spawn(async move {
            let clock = SystemClock::new();
            loop {
                let (thread, before) = (std::thread::current().id(), clock.thread_cpu());
                tokio::time::sleep(Duration::from_millis(20)).await;
                // With several workers, the task can move to another thread.
                if thread == std::thread::current().id() {
                    let mut longest = longest.lock();
                    *longest = clock.thread_cpu().saturating_sub(before).max(*longest);
                }
            }
        });
    }
}

impl Drop for Pauses {
    fn drop(&mut self) {
        let longest = *self.0.lock();
        let is_short = longest < RaftTimes::default().lease();
        assert!(is_short || std::thread::panicking(), "a node has blocked its runtime for {longest:?} of CPU time");
    }
}
