//! `policy`, `pause`, `resume` and `redrive`.

use std::ops::{Bound, RangeBounds};
use std::time::Duration;

use clap::{Args, Subcommand};
use millstream_client::{Client, EntryId, ErrorReason, PauseChanged, PolicyInfo};
use millstream_escape::{bytes_as_json, bytes_as_text};
use serde_json::{Value, json};

use crate::clock;
use crate::error::CliError;
use crate::output::{Output, say};
use crate::parse;
use crate::period::Period;

#[derive(Subcommand)]
pub(crate) enum PolicyVerb {
    /// Manages the retries, dead letters, order and limits of a group
    #[command(subcommand)]
    Policy(Policy),
    /// Stops the deliveries of a group; acknowledgements and leases continue (XGROUP PAUSE)
    Pause {
        stream: String,
        group: String,
    },
    /// Continues the deliveries of a paused group (XGROUP RESUME)
    Resume {
        stream: String,
        group: String,
    },
    Redrive(Redrive),
}

#[derive(Subcommand)]
pub(crate) enum Policy {
    /// Replaces the policy of a group; settings that are not given are removed (XGROUP POLICY)
    Set {
        stream: String,
        group: String,
        #[command(flatten)]
        settings: Settings,
    },
    /// Prints the policy of a group, its pending entries by what they wait for, and its counters (XINFO POLICY)
    Show { stream: String, group: String },
    /// Removes the policy of a group, unless pending entries depend on it
    Remove { stream: String, group: String },
}

#[derive(Args)]
#[group(required = true)]
pub(crate) struct Settings {
    /// Deliver an entry again if it is not acknowledged within this time, such as 30s; a plain number is milliseconds
    #[arg(long, value_name = "TIME", value_parser = parse::milliseconds)]
    lease: Option<Duration>,
    /// The pause after the first failed delivery, such as 1s; a plain number is milliseconds
    #[arg(long, value_name = "TIME", value_parser = parse::milliseconds)]
    min_backoff: Option<Duration>,
    /// Double the pause after each further failed delivery, up to this time [default: the minimum]
    #[arg(long, value_name = "TIME", requires = "min_backoff", value_parser = parse::milliseconds)]
    max_backoff: Option<Duration>,
    /// Move an entry to the dead-letter stream when N deliveries have failed
    #[arg(long, value_name = "N", requires = "dead_letter_stream")]
    max_deliveries: Option<u64>,
    /// The stream for rejected entries and those without deliveries left; created when it is needed
    #[arg(long, value_name = "STREAM")]
    dead_letter_stream: Option<String>,
    /// Deliver entries with the same value in this field in order, one at a time
    #[arg(long, value_name = "FIELD")]
    ordering_key: Option<String>,
    /// The consumers of the group have at most N entries together
    #[arg(long, value_name = "N")]
    max_in_flight: Option<u64>,
    /// Each consumer has at most N entries
    #[arg(long, value_name = "N")]
    max_in_flight_per_consumer: Option<u64>,
}

impl Settings {
    fn policy(self) -> millstream_client::Policy {
        let mut policy = millstream_client::Policy::new();
        if let Some(min) = self.min_backoff {
            policy = policy.backoff(min, self.max_backoff.unwrap_or(min));
        }
        policy.lease = self.lease;
        policy.max_deliveries = self.max_deliveries;
        policy.dead_letter_stream = self.dead_letter_stream;
        policy.ordering_key = self.ordering_key.map(Into::into);
        policy.max_in_flight = self.max_in_flight;
        policy.max_in_flight_per_consumer = self.max_in_flight_per_consumer;
        policy
    }
}

impl PolicyVerb {
    pub(crate) async fn run(self, client: &Client, out: &mut Output) -> Result<(), CliError> {
        let pause = |done: PauseChanged, changed: &str, unchanged: &str| {
            let text = if done.changed { changed } else { unchanged };
            (text.to_owned(), json!({ "changed": done.changed, "log_index": done.receipt.log_index }))
        };
        let (text, json) = match self {
            Self::Policy(Policy::Set { stream, group, settings }) => {
                let receipt = client.set_policy(stream, group, settings.policy()).await?;
                ("set".to_owned(), json!({ "log_index": receipt.log_index }))
            }
            Self::Policy(Policy::Show { stream, group }) => describe(&client.get_policy(stream, group).await?),
            Self::Policy(Policy::Remove { stream, group }) => {
                ("removed".to_owned(), json!({ "log_index": client.remove_policy(stream, group).await?.log_index }))
            }
            Self::Pause { stream, group } => {
                pause(client.pause_group(stream, group).await?, "paused", "it is paused already")
            }
            Self::Resume { stream, group } => {
                pause(client.resume_group(stream, group).await?, "resumed", "it was not paused")
            }
            Self::Redrive(redrive) => redrive.run(client).await?,
        };
        Ok(out.result(text, json)?)
    }
}

/// A line for each value, and an object. Settings that the policy does not have are left out.
fn describe(info: &PolicyInfo) -> (String, Value) {
    let mut lines = Vec::new();
    let mut json = json!({ "policy": null });
    let mut add = |object: &mut Value, name: &str, (text, value): (String, Value)| {
        lines.push(format!("{:<28}{text}", name.replace('_', " ")));
        object[name] = value;
    };
    let number = |number: u64| (number.to_string(), Value::from(number));
    let ms = |time: Duration| number(u64::try_from(time.as_millis()).unwrap_or(u64::MAX));
    let bytes = |bytes: &[u8]| (bytes_as_text(bytes), bytes_as_json(bytes));
    match &info.policy {
        None => add(&mut json, "policy", ("none".to_owned(), Value::Null)),
        Some(policy) => {
            json["policy"] = json!({});
            let settings = [
                ("lease_ms", policy.lease.map(ms)),
                ("min_backoff_ms", policy.backoff.map(|backoff| ms(backoff.min))),
                ("max_backoff_ms", policy.backoff.map(|backoff| ms(backoff.max))),
                ("max_deliveries", policy.max_deliveries.map(number)),
                ("dead_letter_stream", policy.dead_letter_stream.as_deref().map(str::as_bytes).map(bytes)),
                ("ordering_key", policy.ordering_key.as_deref().map(bytes)),
                ("max_in_flight", policy.max_in_flight.map(number)),
                ("max_in_flight_per_consumer", policy.max_in_flight_per_consumer.map(number)),
            ];
            for (name, setting) in settings.into_iter().filter_map(|(name, setting)| Some((name, setting?))) {
                add(&mut json["policy"], name, setting);
            }
        }
    }
    add(&mut json, "paused", (info.paused.to_string(), info.paused.into()));
    for (name, count) in [
        ("in_flight", info.in_flight),
        ("ready", info.ready),
        ("in_backoff", info.in_backoff),
        ("held", info.held),
        ("dead", info.dead),
        ("failed", info.failed),
        ("leases_expired", info.leases_expired),
        ("dead_lettered", info.dead_lettered),
        ("redriven", info.redriven),
    ] {
        add(&mut json, name, number(count));
    }
    (lines.join("\n"), json)
}

/// Returns the dead letters of a group to that group, and deletes them from the dead-letter stream (XREDRIVE)
///
/// Each entry keeps its id, and its deliveries count from 0. Other groups do not get it again.
#[derive(Args)]
pub(crate) struct Redrive {
    /// The stream of the group
    stream: String,
    /// The group, which must have a policy
    group: String,
    /// The stream with the dead letters [default: that of the policy]
    #[arg(long, value_name = "STREAM")]
    dead_letter_stream: Option<String>,
    /// Start of the range in the dead-letter stream: -, an id or a time; ( before it excludes it
    #[arg(long, value_name = "ID", default_value = "-", value_parser = parse::start)]
    start: Bound<EntryId>,
    /// End of the range: an id, a time, or + for the last entry when the command starts; ( before it excludes it
    #[arg(long, value_name = "ID", default_value = "+", value_parser = parse::end)]
    end: Bound<EntryId>,
    #[command(flatten)]
    period: Period,
    /// Return at most N entries [default: all]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    count: Option<u64>,
}

/// Dead letters that one call returns.
const REDRIVE_PAGE: u64 = 1_000;

/// Whether entries that are appended from now on can be inside a range with this end.
fn is_open(end: Bound<EntryId>) -> bool {
    (Bound::Unbounded, end).contains(&EntryId::new(clock::start_ms(), 0))
}

impl Redrive {
    async fn run(self, client: &Client) -> Result<(String, Value), CliError> {
        let Self { stream, group, dead_letter_stream, start, end, period, count } = self;
        let (mut start, mut end) = period.or(start, end)?;
        let letters = match dead_letter_stream {
            Some(name) => name,
            None => {
                let policy = client.get_policy(&stream, &group).await?.policy;
                let problem = "the group has no policy with a dead-letter stream: name one with --dead-letter-stream";
                policy.and_then(|policy| policy.dead_letter_stream).ok_or(CliError::Usage(problem.to_owned()))?
            }
        };
        if is_open(end) {
            // Entries that fail again become new dead letters, which would otherwise be returned in an endless loop.
            let last = match client.get_stream(&letters).await {
                Ok(info) => info.last_id,
                Err(error) if error.reason() == Some(ErrorReason::StreamNotFound) => EntryId::MIN,
                Err(error) => return Err(error.into()),
            };
            if (Bound::Unbounded, end).contains(&last) {
                end = Bound::Included(last);
            }
        }
        let mut redriven = 0;
        let mut skipped = 0;
        let count = count.unwrap_or(u64::MAX);
        loop {
            let page = millstream_client::Redrive::new(&stream, &group, &letters).start(start).end(end);
            let page = page.count((count - redriven).min(REDRIVE_PAGE) as u32);
            let done = client.redrive(page).await.inspect_err(|_| {
                if 0 < redriven {
                    say(format_args!("millstream: returned {redriven} entries before this error"));
                }
            })?;
            redriven += done.redriven;
            skipped += done.skipped;
            match done.next_start {
                Some(next) if redriven < count => start = Bound::Included(next),
                _ => {
                    let json = json!({ "redriven": redriven, "skipped": skipped, "log_index": done.receipt.log_index });
                    return Ok((format!("returned {redriven}, skipped {skipped}"), json));
                }
            }
        }
    }
}
