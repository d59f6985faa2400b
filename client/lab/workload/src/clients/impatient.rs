//! Producers that give up after a short time and try again at once. The time between two of their acknowledged appends
//! shows how long a cluster did not accept writes.

use std::time::Duration;

use millstream_client::Error;

use super::worker::Worker;
use super::{IMPATIENT, Stage};
use crate::history::{Action, Outcome};

/// Pause after an acknowledged append.
const PAUSE: Duration = Duration::from_millis(50);

pub(super) async fn run(mut worker: Worker) -> Result<(), Error> {
    while worker.stage() == Stage::Work {
        let put = worker.put(&worker.workload.stream(IMPATIENT));
        match worker.call(Action::Append(put)).await.outcome {
            Outcome::Appended(_) => tokio::time::sleep(PAUSE).await,
            // A refusal may come at once.
            _ => tokio::time::sleep(PAUSE / 5).await,
        }
    }
    Ok(())
}
