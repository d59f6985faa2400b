//! Waits for room in a full stream.

use std::sync::Once;
use std::time::Duration;

use millstream_client::{Append, Appended, Batch, BatchMode, Client, Error, OperationResult};
use millstream_text::escape;

use crate::output::say;
use crate::verb::mismatch;

const PAUSE_MIN: Duration = Duration::from_millis(10);
const PAUSE_MAX: Duration = Duration::from_millis(200);

/// Says that the program waits, unless it has said so before.
pub(crate) fn report(error: &Error) {
    static SAID: Once = Once::new();
    if let Error::StreamFull { stream, .. } = error {
        let limit = ["field", "limit"].map(|name| error.metadata(name).unwrap_or_default()).join(" ");
        SAID.call_once(|| {
            say(format_args!("millstream: {} is full ({limit}); waiting for room", escape::line(stream)))
        });
    }
}

/// Repeats an append without a time limit while its `outcome` is a full stream.
pub(crate) async fn repeat(client: &Client, entry: &Append, outcome: &mut Result<Appended, Error>) {
    let mut pause = PAUSE_MIN;
    while let Err(full @ Error::StreamFull { .. }) = &*outcome {
        report(full);
        tokio::time::sleep(pause).await;
        pause = PAUSE_MAX.min(pause * 2);
        *outcome = attempt(client, entry).await;
    }
}

/// Appends an entry, and leaves the wait for room to [`repeat`].
pub(crate) async fn attempt(client: &Client, entry: &Append) -> Result<Appended, Error> {
    // The library does not repeat such a batch, so each attempt has the whole time limit to survive a failover.
    match client.batch(Batch::new().mode(BatchMode::ContinueOnError).add(entry.clone())).await {
        Ok(mut done) => match done.results.pop().transpose()? {
            Some(OperationResult::Append(appended)) => Ok(appended),
            _ => Err(mismatch()),
        },
        // A plain append needs no permission for batches, and its error names no operation.
        Err(Error::Refused { .. }) => client.append(entry.clone()).await,
        Err(error) => Err(error),
    }
}
