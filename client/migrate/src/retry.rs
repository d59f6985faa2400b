//! Repeats work while a server is unavailable.

use std::time::{Duration, Instant};

use crate::error::{Error, Result};

const PAUSE: Duration = Duration::from_millis(100);

/// Calls `attempt` until it returns something other than [`Error::Unavailable`]. Its argument says whether it has failed before.
///
/// `timeout` is the time for which a server may be silent.
///
/// # Errors
///
/// [`Error::TimedOut`] after three times `timeout` of failures, which leaves time to pass over a frozen node.
pub(crate) async fn retry<T>(timeout: Duration, mut attempt: impl AsyncFnMut(bool) -> Result<T>) -> Result<T> {
    let mut lost = Duration::ZERO;
    loop {
        let started = Instant::now();
        let cause = match attempt(!lost.is_zero()).await {
            Err(Error::Unavailable(cause)) => cause,
            outcome => return outcome,
        };
        // A long attempt has made progress, so its failure is a new one.
        let spent = started.elapsed();
        lost = PAUSE + if 3 * timeout < spent { Duration::ZERO } else { lost + spent.min(timeout) };
        if 3 * timeout < lost {
            return Err(Error::TimedOut(format!("unavailable: {cause}. The same command continues the migration")));
        }
        tokio::time::sleep(PAUSE).await;
    }
}
