//! `compact`: keeps only the last entries of each value of a stream's key field.

use std::time::Duration;

use clap::Args;
use millstream_client::{Client, Compaction, CompactionInfo, StreamInfo, Tombstone};
use millstream_text::duration;
use millstream_text::escape::{self, bytes_as_json, bytes_as_text};
use serde_json::json;

use crate::error::CliError;
use crate::output::{Output, say};
use crate::{confirm, parse};

/// Keeps only the last entries of each value of the key field, or shows how far that has come (XCOMPACT)
///
/// The stream needs a key field; see `key-field`. The cluster deletes the earlier entries for good, once all groups have finished them.
/// The options replace all earlier ones. Without options, it changes nothing.
#[derive(Args)]
pub(crate) struct Compact {
    /// The stream
    stream: String,
    /// The entries that each value of the key field keeps
    #[arg(long, value_name = "N")]
    keep: Option<u64>,
    /// An entry with this field and value marks its key as deleted. It needs `--keep 1`
    #[arg(long, value_name = "FIELD=VALUE", value_parser = parse::field, requires = "keep")]
    tombstone: Option<(String, String)>,
    /// How long such an entry stays after the earlier entries of its key were deleted [default: 1d]
    #[arg(long, value_name = "DURATION", value_parser = parse::milliseconds, requires = "tombstone")]
    tombstone_lifetime: Option<Duration>,
    /// Keep all entries from now on
    #[arg(long, conflicts_with = "keep")]
    off: bool,
    /// Do not ask for confirmation if the stream has entries
    #[arg(long)]
    yes: bool,
}

impl Compact {
    pub(crate) async fn run(self, client: &Client, out: &mut Output) -> Result<(), CliError> {
        let Self { stream, keep, tombstone, tombstone_lifetime, off, yes } = self;
        if let Some(keep) = keep {
            let mut compaction = Compaction::new().keep(keep);
            if let Some((field, value)) = tombstone {
                let mut tombstone = Tombstone::new(field, value);
                tombstone.lifetime = tombstone_lifetime;
                compaction = compaction.tombstone(tombstone);
            }
            if !yes {
                confirm_deletions(client, &stream, keep).await?;
            }
            client.set_compaction(&stream, Some(compaction)).await?;
        } else if off {
            client.set_compaction(&stream, None).await?;
        }
        let info = client.get_compaction(&stream).await?;
        if info.compaction.is_some() {
            warn_of_missing_field(client, &stream).await?;
        }
        print(&info, out)
    }
}

/// With a misspelt key field, compaction would seem to work, and delete nothing.
async fn warn_of_missing_field(client: &Client, stream: &str) -> Result<(), CliError> {
    // A user who may only change settings cannot read entries.
    let Ok(StreamInfo { last_entry: Some(entry), .. }) = client.get_stream(stream).await else { return Ok(()) };
    if let Some(field) = client.get_key_field(stream).await?
        && entry.get(&field).is_none()
    {
        say(format_args!(
            "the newest entry lacks the key field {}; such entries are never deleted",
            bytes_as_text(&field)
        ));
    }
    Ok(())
}

/// Asks before entries go that the stream has kept so far.
async fn confirm_deletions(client: &Client, stream: &str, keep: u64) -> Result<(), CliError> {
    let kept = client.get_compaction(stream).await?.compaction.and_then(|compaction| compaction.keep);
    // Without a key field, the node's refusal names the cause.
    let Some(field) = client.get_key_field(stream).await? else { return Ok(()) };
    let length = client.get_stream(stream).await?.length;
    if length <= keep || kept.is_some_and(|kept| kept <= keep) {
        return Ok(());
    }
    let field = bytes_as_text(&field);
    let question = format!("{stream} has {length} entries. Delete all but the last {keep} of each {field} for good?");
    match confirm::ask(&escape::line(&question))? {
        Some(true) => Ok(()),
        Some(false) => Err(CliError::Usage("nothing was changed".to_owned())),
        None => Err(CliError::Usage(format!(
            "nothing was changed: the stream has {length} entries, so use --yes to delete the earlier ones of each key"
        ))),
    }
}

fn print(info: &CompactionInfo, out: &mut Output) -> Result<(), CliError> {
    let CompactionInfo { compaction, cleaned_id, deleted, waits_for_group, .. } = info;
    let Some(Compaction { keep, tombstone, .. }) = compaction else {
        return Ok(out.result(format!("{:<16}off", "compaction"), json!({ "compaction": null }))?);
    };
    let mut rows = vec![("compaction", format!("keeps {} of each key", keep.unwrap_or_default()))];
    let mut tombstone_json = None;
    if let Some(Tombstone { field, value, lifetime, .. }) = tombstone {
        let lifetime_ms = lifetime.unwrap_or_default().as_millis() as u64;
        let marker = format!("{}={}", bytes_as_text(field), bytes_as_text(value));
        rows.push(("tombstones", format!("{marker}, for {}", duration::exact(lifetime_ms))));
        tombstone_json =
            Some(json!({ "field": bytes_as_json(field), "value": bytes_as_json(value), "lifetime_ms": lifetime_ms }));
    }
    rows.push(("clean up to", cleaned_id.to_string()));
    rows.push(("deleted", deleted.to_string()));
    if let Some(group) = waits_for_group {
        rows.push(("waits for group", bytes_as_text(group.as_bytes())));
    }
    let lines: Vec<_> = rows.iter().map(|(name, value)| format!("{name:<16}{value}")).collect();
    let json = json!({
        "compaction": { "keep": keep, "tombstone": tombstone_json },
        "cleaned_id": cleaned_id.to_string(),
        "deleted": deleted,
        "waits_for_group": waits_for_group,
    });
    Ok(out.result(lines.join("\n"), json)?)
}
