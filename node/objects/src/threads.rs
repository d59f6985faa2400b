//! Runs calls to a file system that may hang, as a hard NFS mount does without its server.
//!
//! Such a call cannot be cancelled. In tokio's pool it would occupy a thread that the node's storage needs, and keep the process from
//! ending. So each call gets a thread that is never joined.

use std::io;
use std::sync::Arc;

use tokio::sync::{Semaphore, oneshot};

use crate::progress::Progress;

/// Reports a step of a job, with the bytes that it has written. Fails if the caller no longer waits, so that the job ends early.
pub(crate) type Step<'a> = &'a dyn Fn(usize) -> io::Result<()>;

/// A limited number of threads. One that hangs counts until it returns.
#[derive(Debug)]
pub(crate) struct Threads {
    free: Arc<Semaphore>,
    /// That of all jobs: a queue that moves is no failure, however long it is.
    progress: Arc<Progress>,
}

impl Threads {
    pub(crate) fn new(count: usize) -> Self {
        Self { free: Arc::new(Semaphore::new(count)), progress: Arc::default() }
    }

    /// Fails with [`io::ErrorKind::TimedOut`] if the job makes no progress, or if all threads hang.
    pub(crate) async fn run<T: Send + 'static>(
        &self,
        job: impl FnOnce(Step<'_>) -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        let hangs = |stalled| io::Error::new(io::ErrorKind::TimedOut, format!("the file system hangs: {stalled}"));
        let permit = self.progress.watch(self.free.clone().acquire_owned()).await.map_err(hangs)?;
        let progress = Arc::new(Progress::default());
        let (of_job, of_all) = (progress.clone(), self.progress.clone());
        let (sender, receiver) = oneshot::channel();
        std::thread::Builder::new().name("archive-files".to_owned()).spawn(move || {
            let result = job(&|written_bytes| {
                of_job.step(written_bytes);
                of_all.step(0);
                if sender.is_closed() { Err(io::ErrorKind::TimedOut.into()) } else { Ok(()) }
            });
            of_all.step(0);
            drop(permit);
            // The caller may have given up.
            let _ = sender.send(result);
        })?;
        progress.watch(receiver).await.map_err(hangs)?.map_err(io::Error::other)?
    }
}
