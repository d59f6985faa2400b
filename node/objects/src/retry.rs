//! Repeats failed reads, for work such as a restore that would otherwise have to begin again.

use std::ops::Range;
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use tokio::time::Instant;

use crate::{Error, Listed, ObjectStore};

/// How long a read is repeated after its first failure.
const RETRY_TIME: Duration = Duration::from_secs(300);
const FIRST_PAUSE: Duration = Duration::from_millis(200);
const PAUSE_MAX: Duration = Duration::from_secs(15);

/// Repeats a read for 5 minutes, with growing pauses.
#[derive(Debug, Clone)]
pub struct Retries(Weak<dyn Fn(String) + Send + Sync>);

impl Retries {
    /// `report` gets a line for the operator before each pause. Nothing is repeated after its last clone is dropped, so reads that
    /// were started ahead end with the work that needed them.
    pub fn reporting_to(report: &Arc<dyn Fn(String) + Send + Sync>) -> Self {
        Self(Arc::downgrade(report))
    }

    /// A store that repeats reads and listings after [`Error::Failed`].
    pub fn around(self, store: Arc<dyn ObjectStore>) -> Arc<dyn ObjectStore> {
        Arc::new(Retrying { store, retries: self })
    }

    /// Calls `read` until it succeeds. `temporary_problem` returns the text of an error that may pass, and otherwise `None`.
    ///
    /// # Errors
    ///
    /// The first error that is not temporary, or the last one.
    pub async fn run<T, E, F: Future<Output = Result<T, E>>>(
        &self,
        temporary_problem: fn(&E) -> Option<String>,
        read: impl Fn() -> F,
    ) -> Result<T, E> {
        let mut first_failure = None;
        let mut pause = FIRST_PAUSE;
        loop {
            let result = read().await;
            let Some(problem) = result.as_ref().err().and_then(temporary_problem) else { return result };
            let left = RETRY_TIME.saturating_sub(first_failure.get_or_insert_with(Instant::now).elapsed());
            match self.0.upgrade().filter(|_| !left.is_zero()) {
                Some(report) => report(format!("trying again for {} s: {problem}", left.as_secs())),
                None => return result,
            }
            tokio::time::sleep(pause.min(left)).await;
            pause = PAUSE_MAX.min(2 * pause);
        }
    }
}

#[derive(Debug)]
struct Retrying {
    store: Arc<dyn ObjectStore>,
    retries: Retries,
}

fn temporary_problem(error: &Error) -> Option<String> {
    matches!(error, Error::Failed(_)).then(|| error.to_string())
}

#[async_trait::async_trait]
impl ObjectStore for Retrying {
    fn location(&self) -> &str {
        self.store.location()
    }

    async fn put(&self, path: &str, content: Bytes) -> Result<(), Error> {
        self.store.put(path, content).await
    }

    async fn get(&self, path: &str, range: Option<Range<u64>>) -> Result<Bytes, Error> {
        self.retries.run(temporary_problem, || self.store.get(path, range.clone())).await
    }

    async fn list(&self, folder: &str, after: &str, limit: usize) -> Result<Vec<Listed>, Error> {
        self.retries.run(temporary_problem, || self.store.list(folder, after, limit)).await
    }

    fn reads_whole_folder(&self) -> bool {
        self.store.reads_whole_folder()
    }

    async fn delete(&self, path: &str) -> Result<(), Error> {
        self.store.delete(path).await
    }
}
