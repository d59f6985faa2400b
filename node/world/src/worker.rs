//! A thread for jobs that may never return.

use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::mpsc;
use std::time::Duration;

use tokio::runtime::Handle;
use tokio::sync::oneshot;

/// A script with the deepest nesting needs half of this.
const STACK_BYTES: usize = 8 << 20;

/// Runs one job after the other. When it is dropped, its thread ends after the current job.
///
/// A thread of tokio's pool would not do: its priority could not be raised again, and the runtime would wait for it at the exit.
pub struct Worker {
    jobs: mpsc::Sender<Box<dyn FnOnce() + Send>>,
    thread: os::Thread,
}

impl Worker {
    /// Must be called in a task.
    pub fn start(name: &str) -> io::Result<Self> {
        let (jobs, queue) = mpsc::channel::<Box<dyn FnOnce() + Send>>();
        let (started, thread) = mpsc::channel();
        let runtime = Handle::current();
        std::thread::Builder::new().name(name.into()).stack_size(STACK_BYTES).spawn(move || {
            let _runtime = runtime.enter();
            let _ = started.send(os::Thread::current());
            for job in queue {
                // The caller of the job notices that it has no result.
                let _ = catch_unwind(AssertUnwindSafe(job));
            }
        })?;
        Ok(Self { jobs, thread: thread.recv().map_err(io::Error::other)? })
    }

    /// Returns the result of the job, or `None` if it has panicked.
    pub async fn run<T: Send + 'static>(&self, job: impl FnOnce() -> T + Send + 'static) -> Option<T> {
        let (answer, result) = oneshot::channel();
        self.jobs.send(Box::new(move || drop(answer.send(job())))).ok()?;
        result.await.ok()
    }

    /// What [`Clock::thread_cpu`](crate::Clock::thread_cpu) returns on the worker's thread. `None`: the system does not tell.
    pub fn cpu_time(&self) -> Option<Duration> {
        self.thread.cpu_time()
    }

    /// Lets the current job continue only with the CPU time that other threads leave.
    pub fn abandon(self) {
        self.thread.lower_priority();
    }
}

#[cfg(target_os = "linux")]
mod os {
    use std::time::Duration;

    use crate::clock::read_clock;

    const LOWEST_PRIORITY: libc::c_int = 19;

    /// Its numbers are valid while the thread exists, which the worker ensures.
    pub(super) struct Thread {
        id: libc::pid_t,
        cpu_clock: Option<libc::clockid_t>,
    }

    impl Thread {
        pub(super) fn current() -> Self {
            let mut clock = 0;
            // SAFETY: The calling thread exists, and `clock` is valid for the write.
            let (id, status) =
                unsafe { (libc::gettid(), libc::pthread_getcpuclockid(libc::pthread_self(), &raw mut clock)) };
            Self { id, cpu_clock: (status == 0).then_some(clock) }
        }

        pub(super) fn cpu_time(&self) -> Option<Duration> {
            read_clock(self.cpu_clock?)
        }

        pub(super) fn lower_priority(&self) {
            // A sandbox may forbid the call. The thread then only takes more CPU time.
            // SAFETY: The call takes no pointers.
            unsafe { libc::setpriority(libc::PRIO_PROCESS, self.id as libc::id_t, LOWEST_PRIORITY) };
        }
    }
}

#[cfg(not(target_os = "linux"))]
mod os {
    use std::time::Duration;

    pub(super) struct Thread;

    impl Thread {
        pub(super) fn current() -> Self {
            Self
        }

        pub(super) fn cpu_time(&self) -> Option<Duration> {
            None
        }

        pub(super) fn lower_priority(&self) {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_job_that_panics_does_not_end_the_worker() {
        let worker = Worker::start("test").expect("a thread");
        assert_eq!(worker.run(|| panic!("a fault")).await, None::<()>);
        assert_eq!(worker.run(|| 1).await, Some(1));
    }

    #[cfg(target_os = "linux")]
    #[tokio::test]
    async fn the_cpu_time_is_that_of_the_workers_thread() {
        use crate::{Clock, SystemClock};

        let worker = Worker::start("test").expect("a thread");
        let read = || SystemClock::new().thread_cpu();
        let (before, between, after) = (worker.run(read).await, worker.cpu_time(), worker.run(read).await);
        assert!(before.is_some() && before <= between && between <= after, "{before:?} {between:?} {after:?}");
    }
}
