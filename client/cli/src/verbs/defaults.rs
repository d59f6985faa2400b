//! `defaults`: the settings that new streams and groups get.

use std::pin::pin;
use std::time::Duration;

use clap::builder::NonEmptyStringValueParser;
use clap::{Args, Subcommand};
use futures::{Stream, TryStreamExt};
use millstream_client::{Client, Defaults, Error, OffloadLimits, Policy, SettingChange};
use millstream_text::escape::{self, bytes_as_json, bytes_as_text};
use millstream_text::{duration, size};
use serde_json::{Value, json};

use super::capacity::{CapacityArgs, capacity_as_json, capacity_as_text};
use super::policy::{describe_policy, line};
use super::policy_options::Settings;
use super::settings::{RetentionArgs, retention_as_json, retention_as_text};
use crate::confirm;
use crate::error::CliError;
use crate::output::Output;

#[derive(Subcommand)]
pub(crate) enum DefaultsVerb {
    /// Replaces the defaults for a pattern; existing streams and groups keep their settings (XDEFAULTS SET)
    ///
    /// A new stream gets its retention, capacity, offloading, key field and the policy of its groups each from the longest matching pattern that
    /// has that setting. The flags that start with --no make an exception from a shorter pattern. The first * in
    /// --dead-letter-stream stands for the name of the group's stream.
    Set(Box<Set>),
    /// Prints all patterns with their defaults (XDEFAULTS LIST)
    List,
    /// Deletes the defaults for a pattern; existing streams and groups keep their settings (XDEFAULTS DEL)
    Delete {
        /// The pattern, as `defaults list` prints it
        pattern: String,
    },
    /// Gives existing streams and groups the defaults for a pattern, after a preview and a confirmation (XDEFAULTS APPLY)
    ///
    /// It replaces their own settings of those kinds. A retention then removes the entries beyond its limits.
    Apply {
        /// The pattern, as `defaults list` prints it
        pattern: String,
        /// Only show the preview
        #[arg(long, conflicts_with = "yes")]
        dry_run: bool,
        /// Do not show the preview, and do not ask for confirmation
        #[arg(long)]
        yes: bool,
    },
}

#[derive(Args)]
pub(crate) struct Set {
    /// A pattern of names as for KEYS, such as 'jobs:*'; it applies in all databases
    #[arg(value_parser = crate::text_form::of_all_databases)]
    pattern: String,
    #[command(flatten)]
    retention: RetentionArgs,
    #[command(flatten)]
    capacity: CapacityArgs,
    /// Offloading: keep the newest entries up to this size on the nodes, such as 256MiB
    #[arg(long, value_name = "SIZE", value_parser = size::parse)]
    keep_bytes: Option<u64>,
    /// Offloading: keep the entries up to this age on the nodes, such as 7d
    #[arg(long, value_name = "TIME", value_parser = crate::parse::milliseconds)]
    keep_age: Option<Duration>,
    /// Streams are not offloaded
    #[arg(long, conflicts_with_all = ["keep_bytes", "keep_age"])]
    no_offload: bool,
    /// The field by which a stream indexes its entries
    #[arg(long, value_name = "FIELD", value_parser = NonEmptyStringValueParser::new())]
    key_field: Option<String>,
    /// Streams get no key field
    #[arg(long, conflicts_with = "key_field")]
    no_key_field: bool,
    #[command(flatten)]
    policy: Settings,
    /// Groups get no policy
    #[arg(long, conflicts_with = "Settings")]
    no_policy: bool,
}

impl DefaultsVerb {
    pub(crate) async fn run(self, client: &Client, out: &mut Output) -> Result<(), CliError> {
        match self {
            Self::Set(set) => set.run(client, out).await,
            Self::List => {
                for (pattern, defaults) in client.list_defaults().await? {
                    let (text, json) = describe(&pattern, &defaults);
                    out.result(text, json)?;
                }
                Ok(())
            }
            Self::Delete { pattern } => {
                let done = client.delete_defaults(pattern).await?;
                let text = if done.existed { "deleted" } else { "the pattern has no defaults" };
                Ok(out.result(text, json!({ "deleted": done.existed, "log_index": done.receipt.log_index }))?)
            }
            Self::Apply { pattern, dry_run: true, .. } => {
                print_changes(client.preview_defaults(pattern), true, out).await.map(drop)
            }
            Self::Apply { pattern, yes, .. } => apply(client, pattern, yes, out).await,
        }
    }
}

impl Set {
    async fn run(self, client: &Client, out: &mut Output) -> Result<(), CliError> {
        let mut offload = OffloadLimits::new();
        (offload.max_age, offload.max_bytes) = (self.keep_age, self.keep_bytes);
        let policy = self.policy.policy()?;
        let mut defaults = Defaults::new();
        defaults.retention = self.retention.retention();
        defaults.capacity = self.capacity.capacity();
        defaults.offload = (self.no_offload || offload != OffloadLimits::new()).then_some(offload);
        defaults.policy = (self.no_policy || policy != Policy::new()).then_some(policy);
        defaults.key_field = self.key_field.or(self.no_key_field.then(String::new)).map(Into::into);
        if defaults == Defaults::new() {
            return Err(CliError::Usage("at least one setting is needed, such as --max-unfinished 10000".to_owned()));
        }
        let (text, mut json) = describe(self.pattern.as_bytes(), &defaults);
        let done = client.set_defaults(self.pattern, defaults).await?;
        json["replaced"] = done.existed.into();
        json["log_index"] = done.receipt.log_index.into();
        Ok(out.result(format!("{} {text}", if done.existed { "replaced" } else { "set" }), json)?)
    }
}

fn describe(pattern: &[u8], defaults: &Defaults) -> (String, Value) {
    let mut lines = vec![bytes_as_text(pattern)];
    let mut json = json!({ "pattern": bytes_as_json(pattern) });
    if let Some(retention) = &defaults.retention {
        lines.push(line("retention", retention_as_text(retention)));
        json["retention"] = retention_as_json(retention);
    }
    if let Some(capacity) = &defaults.capacity {
        lines.push(line("capacity", capacity_as_text(capacity)));
        json["capacity"] = capacity_as_json(capacity);
    }
    if let Some(OffloadLimits { max_age, max_bytes, .. }) = defaults.offload {
        let max_age_ms = max_age.map(|age| u64::try_from(age.as_millis()).unwrap_or(u64::MAX));
        let kept: Vec<_> = max_bytes.map(size::format).into_iter().chain(max_age_ms.map(duration::exact)).collect();
        let text = if kept.is_empty() { "none".to_owned() } else { format!("beyond {}", kept.join(" or ")) };
        lines.push(line("offload", text));
        json["offload"] = json!({ "keep_bytes": max_bytes, "keep_age_ms": max_age_ms });
    }
    if let Some(field) = &defaults.key_field {
        lines.push(line("key field", if field.is_empty() { "none".to_owned() } else { bytes_as_text(field) }));
        json["key_field"] = bytes_as_json(field);
    }
    if let Some(policy) = &defaults.policy {
        lines.extend(policy.options().is_empty().then(|| line("policy", "none")));
        json["policy"] = describe_policy(policy, &mut lines);
    }
    (lines.join("\n  "), json)
}

#[derive(Default)]
struct Totals {
    changes: u64,
    refused: u64,
}

impl Totals {
    fn outcome(&self) -> Result<(), CliError> {
        if 0 < self.refused { Err(CliError::SomeRefused(self.refused)) } else { Ok(()) }
    }
}

async fn apply(client: &Client, pattern: String, yes: bool, out: &mut Output) -> Result<(), CliError> {
    if !yes {
        let preview = print_changes(client.preview_defaults(pattern.clone()), true, out).await?;
        if preview.changes == 0 {
            return preview.outcome();
        }
        match confirm::ask("Apply these changes?")? {
            Some(true) => {}
            Some(false) => return Err(CliError::Usage("nothing was changed".to_owned())),
            None => return Err(CliError::Usage("nothing was changed: use --yes to apply the changes".to_owned())),
        }
    }
    match print_changes(client.apply_defaults(pattern), false, out).await {
        // A closed pipe would otherwise count as a success.
        Err(CliError::Io(error)) => {
            Err(CliError::Usage(format!("cannot write: {error}; repeat the command to finish it")))
        }
        totals => totals?.outcome(),
    }
}

/// Prints each change, and then the totals.
async fn print_changes(
    changes: impl Stream<Item = Result<SettingChange, Error>>,
    is_preview: bool,
    out: &mut Output,
) -> Result<Totals, CliError> {
    let (mut changes, mut totals) = (pin!(changes), Totals::default());
    while let Some(change) = changes.try_next().await? {
        match change.problem {
            Some(_) => totals.refused += 1,
            None => totals.changes += 1,
        }
        let (text, json) = describe_change(&change);
        out.result(text, json)?;
    }
    let Totals { changes, refused } = totals;
    let text = format!("{} {changes} settings, refused {refused}", if is_preview { "would change" } else { "changed" });
    out.result(text, json!({ "changes": changes, "refused": refused, "dry_run": is_preview }))?;
    out.flush()?;
    Ok(totals)
}

fn describe_change(change: &SettingChange) -> (String, Value) {
    let SettingChange { stream, setting, group, entries_beyond, replaces, problem, .. } = change;
    let owner = group.as_ref().map_or_else(|| stream.clone(), |group| format!("{stream}, group {group}"));
    let verb = if *replaces { "replace" } else { "set" };
    let text = match (problem, entries_beyond) {
        (Some(problem), _) => format!("{owner}: cannot {verb} {setting}: {problem}"),
        (None, Some(entries @ 1..)) => {
            format!(
                "{owner}: {verb} {setting}; about {entries} entries exceed its limits, unless it spares them for a group"
            )
        }
        (None, _) if *replaces => format!("{owner}: {verb} {setting} and drop all its present options"),
        (None, _) => format!("{owner}: {verb} {setting}"),
    };
    let json = json!({
        "stream": stream,
        "setting": setting,
        "group": group,
        "entries_beyond": entries_beyond,
        "replaces": replaces,
        "problem": problem,
    });
    (escape::line(&text).into_owned(), json)
}
