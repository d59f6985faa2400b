//! `policy`, `pause`, `resume` and `redrive`.

use std::fmt::Display;
use std::ops::{Bound, RangeBounds};

use clap::{Args, Subcommand};
use millstream_client::{
    Client, EntryId, ErrorReason, PauseChanged, Policy as GroupPolicy, PolicyInfo, PolicyOption, Receipt,
};
use serde_json::{Value, json};

use super::filter_checks;
use super::policy_options::{BACKOFF_DEFAULT, OptionName, Settings, keep_max_backoff, settings_of};
use crate::clock;
use crate::error::CliError;
use crate::output::{Output, say, warn};
use crate::parse;
use crate::period::Period;

#[derive(Subcommand)]
pub(crate) enum PolicyVerb {
    /// Manages the retries, dead letters, order and limits of a group
    #[command(subcommand)]
    Policy(Box<Policy>),
    /// Stops the deliveries of a group; acknowledgements and leases continue (XGROUP PAUSE)
    Pause {
        /// The stream
        stream: String,
        /// The consumer group
        group: String,
    },
    /// Continues the deliveries of a paused group, closes its circuit breaker, and ends the holds of its tenants (XGROUP RESUME)
    Resume {
        /// The stream
        stream: String,
        /// The consumer group
        group: String,
    },
    Redrive(Redrive),
}

#[derive(Subcommand)]
pub(crate) enum Policy {
    /// Replaces the policy of a group; settings that are not given are removed (XGROUP POLICY)
    Set {
        /// The stream
        stream: String,
        /// The consumer group
        group: String,
        #[command(flatten)]
        settings: Settings,
    },
    /// Changes or removes some options of a policy, and keeps the others
    ///
    /// The filter options replace the whole filter, and --rate-limit replaces the rate limit with its field and burst.
    /// --min-backoff alone keeps the maximum, unless it exceeds it.
    Update {
        /// The stream
        stream: String,
        /// The consumer group
        group: String,
        #[command(flatten)]
        settings: Settings,
        /// Remove these options, which are separated by commas
        #[arg(long, value_name = "OPTION", value_enum, value_delimiter = ',')]
        remove: Vec<OptionName>,
    },
    /// Prints the policy of a group, its pending entries by what they wait for, and its counters (XINFO POLICY)
    Show {
        /// The stream
        stream: String,
        /// The consumer group
        group: String,
    },
    /// Removes the policy of a group; the group then first delivers the entries that wait, and its retries
    Remove {
        /// The stream
        stream: String,
        /// The consumer group
        group: String,
    },
}

impl Policy {
    async fn run(self, client: &Client) -> Result<(String, Value), CliError> {
        match self {
            Self::Set { stream, group, settings } => set(client, &stream, &group, settings).await,
            Self::Update { stream, group, settings, remove } => {
                let remove: Vec<PolicyOption> = remove.into_iter().map(Into::into).collect();
                update(client, &stream, &group, settings, &remove).await
            }
            Self::Show { stream, group } => Ok(describe(&client.get_policy(stream, group).await?)),
            Self::Remove { stream, group } => Ok(changed("removed", None, client.remove_policy(stream, group).await?)),
        }
    }
}

impl PolicyVerb {
    pub(crate) async fn run(self, client: &Client, out: &mut Output) -> Result<(), CliError> {
        let pause = |done: PauseChanged, changed: &str, unchanged: &str| {
            let text = if done.changed { changed } else { unchanged };
            (text.to_owned(), json!({ "changed": done.changed, "log_index": done.receipt.log_index }))
        };
        let (text, json) = match self {
            Self::Policy(verb) => verb.run(client).await?,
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

async fn set(client: &Client, stream: &str, group: &str, settings: Settings) -> Result<(String, Value), CliError> {
    let policy = settings.policy()?;
    if policy.options().is_empty() {
        return Err(CliError::Usage("at least one option is needed, such as --lease 30s".to_owned()));
    }
    if policy.max_deliveries.is_some() && policy.dead_letter_stream.is_none() {
        return Err(CliError::Usage("--max-deliveries needs --dead-letter-stream".to_owned()));
    }
    let mut previous = policy_if_permitted(client, stream, group).await?;
    if let Some(previous) = &mut previous {
        // The new policy gets this one again.
        previous.backoff.take_if(|backoff| (backoff.min, backoff.max) == BACKOFF_DEFAULT);
    }
    let receipt = client.set_policy(stream, group, policy.clone()).await?;
    if let Some(dropped) = dropped(previous.as_ref(), &policy, |_| true) {
        warn(format_args!("the new policy drops {dropped}. `policy update` keeps the options that are not given"));
    }
    filter_checks::check_recent_entries(client, stream, &policy.filter).await;
    Ok(changed("set", Some(&policy), receipt))
}

async fn update(
    client: &Client,
    stream: &str,
    group: &str,
    settings: Settings,
    remove: &[PolicyOption],
) -> Result<(String, Value), CliError> {
    let keeps_max_backoff = !settings.has_max_backoff();
    let mut changes = settings.policy()?;
    let given = changes.options();
    if given.is_empty() && remove.is_empty() {
        return Err(CliError::Usage(
            "at least one option is needed, such as --lease 30s or --remove filter".to_owned(),
        ));
    }
    if given.iter().any(|option| remove.contains(option)) {
        return Err(CliError::Usage("an option cannot be both set and removed".to_owned()));
    }
    let previous = policy_if_permitted(client, stream, group).await?;
    if keeps_max_backoff {
        keep_max_backoff(&mut changes, previous.as_ref());
    }
    let receipt = client.update_policy(stream, group, changes.clone(), remove).await?;
    if let Some(dropped) = dropped(previous.as_ref(), &changes, |option| given.contains(&option)) {
        warn(format_args!("an option is replaced as a whole, so the policy drops {dropped}"));
    }
    filter_checks::check_recent_entries(client, stream, &changes.filter).await;
    // The update is done, so a failure of this read must not make the command fail.
    let current = client.get_policy(stream, group).await.ok().and_then(|info| info.policy);
    Ok(changed("updated", current.as_ref(), receipt))
}

/// A user may be allowed to change a policy without being allowed to read it.
pub(super) async fn policy_if_permitted(
    client: &Client,
    stream: &str,
    group: &str,
) -> Result<Option<GroupPolicy>, CliError> {
    match client.get_policy(stream, group).await {
        Ok(info) => Ok(info.policy),
        Err(error) if error.reason() == Some(ErrorReason::PermissionDenied) => Ok(None),
        Err(error) => Err(error.into()),
    }
}

/// Lists the values of the replaced options that `previous` has and `new` lacks, if there are any.
fn dropped(
    previous: Option<&GroupPolicy>,
    new: &GroupPolicy,
    is_replaced: impl Fn(PolicyOption) -> bool,
) -> Option<String> {
    let kept = settings_of(new);
    let mut dropped = Vec::new();
    for setting in settings_of(previous?) {
        if is_replaced(setting.option) && !kept.iter().any(|other| other.name == setting.name) {
            dropped.push(format!("{} ({})", setting.name.replace('_', " "), setting.text));
        }
    }
    if dropped.is_empty() { None } else { Some(dropped.join(", ")) }
}

fn changed(heading: &str, policy: Option<&GroupPolicy>, receipt: Receipt) -> (String, Value) {
    let mut lines = vec![heading.to_owned()];
    let mut json = json!({ "log_index": receipt.log_index });
    if let Some(policy) = policy {
        json["policy"] = describe_policy(policy, &mut lines);
    }
    (lines.join("\n"), json)
}

pub(super) fn line(name: &str, value: impl Display) -> String {
    format!("{:<28}{value}", name.replace('_', " "))
}

/// Adds a line for each value that the policy has, and returns them as an object.
pub(super) fn describe_policy(policy: &GroupPolicy, lines: &mut Vec<String>) -> Value {
    let mut json = json!({});
    for setting in settings_of(policy) {
        lines.push(line(setting.name, &setting.text));
        json[setting.name] = setting.json;
    }
    json
}

/// A line for each value, and an object.
fn describe(info: &PolicyInfo) -> (String, Value) {
    let mut lines = Vec::new();
    let mut json = json!({ "policy": null });
    match &info.policy {
        None => lines.push(line("policy", "none")),
        Some(policy) => json["policy"] = describe_policy(policy, &mut lines),
    }
    for (name, value) in [
        ("paused", Value::from(info.paused)),
        ("in_flight", info.in_flight.into()),
        ("ready", info.ready.into()),
        ("in_backoff", info.in_backoff.into()),
        ("held", info.held.into()),
        ("dead", info.dead.into()),
        ("failed", info.failed.into()),
        ("leases_expired", info.leases_expired.into()),
        ("dead_lettered", info.dead_lettered.into()),
        ("redriven", info.redriven.into()),
        ("filtered", info.filtered.into()),
        ("expired", info.expired.into()),
        ("waiting", info.waiting.into()),
        ("deferred", info.deferred.into()),
        ("circuit_open", info.circuit_open.into()),
        ("rate_limited", info.rate_limited.into()),
    ] {
        lines.push(line(name, &value));
        json[name] = value;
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
        let is_named = dead_letter_stream.is_some();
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
                    // A misspelt name looks like a stream that has not had a dead letter yet.
                    if is_named && redriven + skipped == 0 {
                        warn(format_args!(
                            "found no dead letters of this group in {letters:?}. Without --dead-letter-stream, \
                             the command uses the stream of the policy"
                        ));
                    }
                    let json = json!({ "redriven": redriven, "skipped": skipped, "log_index": done.receipt.log_index });
                    return Ok((format!("returned {redriven}, skipped {skipped}"), json));
                }
            }
        }
    }
}
