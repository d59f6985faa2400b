//! Creates the streams and groups of the pipeline. Settings from an earlier run or from a user stay as they are.

use std::time::Duration;

use millstream_client::{Client, ConfigureStream, Error, ErrorReason, Policy, Queue, Retention};

use super::workers::Stage;
use super::{PAYMENTS, REMINDERS, SHIPMENTS};
use crate::processors::DELIVERIES_MAX;
use crate::{DEAD_LETTERS, ORDERS, Outcome};

/// The retention of each stream: about 45 minutes of orders.
const ENTRIES_MAX: u64 = 50_000;

/// Longer than an election.
const LEASE: Duration = Duration::from_secs(15);

/// Writes nothing if everything exists.
pub(super) async fn create_missing(client: &Client) -> Outcome<()> {
    for stream in [ORDERS, DEAD_LETTERS, PAYMENTS, SHIPMENTS, REMINDERS] {
        let info = found(client.get_stream(stream).await)?;
        if info.is_none_or(|info| info.config.retention == Retention::default()) {
            let retention = Retention { max_length: Some(ENTRIES_MAX), ..Retention::default() };
            client.configure_stream(ConfigureStream::of(stream).create_stream().retention(retention)).await?;
        }
    }
    for stage in Stage::ALL {
        let present = found(client.get_policy(ORDERS, stage.group()).await)?.and_then(|info| info.policy);
        // Consumers need a lease.
        if present.as_ref().is_none_or(|policy| policy.lease.is_none()) {
            let policy = present.unwrap_or_else(|| policy(stage)).lease(LEASE);
            client.declare_queue(Queue::new(ORDERS, stage.group()).policy(policy)).await?;
        }
    }
    Ok(())
}

/// The initial policy, without its lease. The backoff is long enough to find a waiting entry in the console.
fn policy(stage: Stage) -> Policy {
    let policy = Policy::new()
        .backoff(Duration::from_secs(2), Duration::from_secs(10))
        .max_deliveries(DELIVERIES_MAX)
        .dead_letter_stream(DEAD_LETTERS);
    match stage {
        Stage::Payment => policy.ordering_key("customer"),
        Stage::Shipping => policy,
    }
}

/// Turns the refusal for a missing stream or group into `None`.
fn found<T>(result: Result<T, Error>) -> Result<Option<T>, Error> {
    match result {
        Err(Error::Refused { reason: ErrorReason::StreamNotFound | ErrorReason::GroupNotFound, .. }) => Ok(None),
        result => result.map(Some),
    }
}
