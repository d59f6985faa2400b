//! `queue`: declares a queue of jobs.

use clap::Subcommand;
use millstream_client::{Client, Error, ErrorReason, Queue};
use serde_json::json;

use super::filter_checks;
use super::policy::policy_if_permitted;
use super::policy_options::{Settings, keep_max_backoff};
use crate::error::CliError;
use crate::output::Output;

#[derive(Subcommand)]
pub(crate) enum QueueVerb {
    /// Creates a stream, and a group with a lease, retries and dead letters; repeating it changes nothing (XGROUP QUEUE)
    ///
    /// A new group begins with the first entry. It has a lease of 30s, a backoff of 1s to 1m, at most 20 deliveries, and the dead-letter
    /// stream STREAM:dead. The options change single values, and the others stay as they are. --min-backoff alone keeps the maximum, unless
    /// it exceeds it.
    Declare {
        /// The stream; created if it does not exist
        stream: String,
        /// The consumer group; created if it does not exist
        group: String,
        #[command(flatten)]
        settings: Settings,
        /// Replace the stream's retention with one that deletes an entry when all groups have finished it
        #[arg(long)]
        delete_finished: bool,
    },
}

impl QueueVerb {
    pub(crate) async fn run(self, client: &Client, out: &mut Output) -> Result<(), CliError> {
        let Self::Declare { stream, group, settings, delete_finished } = self;
        let keeps_max_backoff = !settings.has_max_backoff();
        let mut options = settings.policy()?;
        if keeps_max_backoff && options.backoff.is_some() {
            let previous = match policy_if_permitted(client, &stream, &group).await {
                Err(CliError::Client(Error::Refused {
                    reason: ErrorReason::StreamNotFound | ErrorReason::GroupNotFound,
                    ..
                })) => None,
                previous => previous?,
            };
            keep_max_backoff(&mut options, previous.as_ref());
        }
        let queue = Queue::new(&stream, group).policy(options.clone());
        let changed = client.declare_queue(if delete_finished { queue.delete_finished() } else { queue }).await?;
        filter_checks::check_recent_entries(client, &stream, &options.filter).await;
        Ok(out.result(if changed { "declared" } else { "unchanged" }, json!({ "changed": changed }))?)
    }
}
