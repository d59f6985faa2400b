//! Runs tasks, the flusher of the log and blocking jobs.

use std::future::Future;
use std::pin::Pin;

use futures::FutureExt;
use tokio::task::JoinHandle;

use crate::worker::Worker;

/// [`tokio::spawn`] for a boxed future, so that the code of a task is not compiled again for each type of future.
pub fn spawn<T: Send + 'static>(future: impl Future<Output = T> + Send + 'static) -> JoinHandle<T> {
    tokio::spawn(future.boxed())
}

/// The flusher of the log. It runs either in a thread or as a task.
pub trait FlushTask: Send + 'static {
    /// Runs until the log is closed. Blocks, so it needs a thread of its own.
    fn run(self: Box<Self>);
    /// [`FlushTask::run`] as a future, for a world without threads.
    fn run_async(self: Box<Self>) -> Pin<Box<dyn Future<Output = ()> + Send>>;
}

/// A closure that may block on files.
pub type Job = Box<dyn FnOnce() + Send + 'static>;

pub trait Spawn: Send + Sync + 'static {
    fn spawn_flusher(&self, task: Box<dyn FlushTask>) -> std::io::Result<()>;
    /// Runs a job that may block on files, and resolves when it has returned. If the job panics, the future resolves as
    /// well.
    fn blocking(&self, job: Job) -> Pin<Box<dyn Future<Output = ()> + Send>>;
    /// Whether jobs have their own threads, so that a job can sleep while the node continues.
    fn has_threads(&self) -> bool {
        false
    }
    /// Starts a thread for jobs that may never return. `None`: this world has no such threads.
    fn worker(&self, _name: &str) -> Option<std::io::Result<Worker>> {
        None
    }
}

/// Uses one thread for the flusher and tokio's pool for jobs.
pub struct ThreadSpawn;

impl Spawn for ThreadSpawn {
    fn has_threads(&self) -> bool {
        true
    }

    fn worker(&self, name: &str) -> Option<std::io::Result<Worker>> {
        Some(Worker::start(name))
    }

    fn spawn_flusher(&self, task: Box<dyn FlushTask>) -> std::io::Result<()> {
        std::thread::Builder::new().name("wal-flusher".into()).spawn(move || task.run()).map(drop)
    }

    fn blocking(&self, job: Job) -> Pin<Box<dyn Future<Output = ()> + Send>> {
        Box::pin(async move {
            if let Err(failed) = tokio::task::spawn_blocking(job).await {
                tracing::error!(%failed, "a blocking job did not finish");
            }
        })
    }
}
