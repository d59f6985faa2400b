//! `recover`: the way from a mistake back to the data.

use std::ffi::OsString;

use clap::{ArgGroup, Args};
use millstream_client::Client;
use millstream_client::proto::admin::key_selection::Keys;
use millstream_client::proto::admin::recover_key_request::Before;
use millstream_client::proto::admin::{self as pb};
use millstream_text::escape;
use millstream_text::time::{self, Zone};
use serde_json::json;

use super::archive::{call, point_json, point_text};
use crate::clock;
use crate::error::CliError;
use crate::output::{Output, warn};
use crate::text_form;

/// Keys that are listed as text, besides those with a conflict or notes. A dry run lists all.
const PLAIN_KEYS_SHOWN: usize = 20;

/// Brings deleted or trimmed data back from the archive
///
/// With one key and without --merge, it copies the key as it was, without its expiry and retention, and never overwrites a key. Exit
/// code: 1 if a key has a conflict or is incomplete, also in a dry run
#[derive(Args)]
#[command(group = ArgGroup::new("point").required(true), group = ArgGroup::new("keys").required(true))]
pub(crate) struct Recover {
    /// The stream or other key to recover
    #[arg(group = "keys")]
    key: Option<OsString>,
    /// All keys that match this pattern, such as 'jobs:*', that existed at the point, and that were deleted or trimmed since
    #[arg(long = "match", value_name = "PATTERN", group = "keys")]
    pattern: Option<OsString>,
    /// All keys that the command of --before-index has destroyed, such as FLUSHALL
    #[arg(long, group = "keys", conflicts_with_all = ["before", "db"])]
    all: bool,
    /// Add the lost entries, groups and settings to keys that exist, while clients use them
    #[arg(long)]
    merge: bool,
    /// Only show what --merge, --match or --all would change
    #[arg(long)]
    dry_run: bool,
    /// The Redis database of the key or the pattern
    #[arg(long, value_name = "N", default_value_t = 0)]
    db: u32,
    /// Recover the key as it was just before this time, such as 14:05, 10m or 2026-12-26T14:05:30Z
    #[arg(long, value_name = "TIME", value_parser = past, group = "point")]
    before: Option<u64>,
    /// Recover the key as it was just before the command at this log index, which `history` and the audit log show
    #[arg(long, value_name = "N", group = "point")]
    before_index: Option<u64>,
    /// The name of the new key [default: its own name]
    #[arg(long = "as", value_name = "KEY", conflicts_with_all = ["pattern", "all", "merge", "dry_run"])]
    target: Option<OsString>,
    #[command(flatten)]
    source: Source,
}

#[derive(Args)]
pub(super) struct Source {
    /// Read the archive at this earlier location, which the node has in --segments-from or --standby-of
    #[arg(long, value_name = "LOCATION")]
    from: Option<String>,
    /// Read the archive of this earlier cluster, as after a restore
    #[arg(long, value_name = "ID")]
    source_cluster: Option<String>,
}

impl Source {
    pub(super) fn message(self) -> Option<pb::ArchiveSource> {
        Some(pb::ArchiveSource {
            location: self.from.unwrap_or_default(),
            cluster_id: self.source_cluster.unwrap_or_default(),
        })
    }
}

pub(super) fn past(text: &str) -> Result<u64, String> {
    time::parse_past(text, Zone::Local, clock::start_ms()).map_err(|error| error.to_string())
}

fn name_text(key: &[u8], database: u32) -> String {
    let name = escape::bytes_as_text(key);
    if database == 0 { name.to_string() } else { format!("{name} of database {database}") }
}

impl Recover {
    pub(crate) async fn run(self, client: &Client, out: &mut Output) -> Result<(), CliError> {
        if self.merge || self.key.is_none() {
            return self.undo(client, out).await;
        }
        if self.dry_run {
            return Err(CliError::Usage(
                "--dry-run needs --merge, --match or --all; a copy of one key overwrites nothing".to_owned(),
            ));
        }
        if let Some(time) = self.before.filter(|time| clock::start_ms() < *time) {
            warn(format_args!("{} is in the future, so the copy includes every mistake up to now", clock::date(time)));
        }
        let (database, key) = text_form::parse(self.key.unwrap_or_default(), self.db)?;
        let target = match self.target {
            Some(target) => text_form::parse_within(target, database)?,
            None => key.clone(),
        };
        let before = self.before.map(Before::BeforeUnixMs).or(self.before_index.map(Before::BeforeLogIndex));
        let request = pb::RecoverKeyRequest {
            key,
            database,
            target: Some(target.clone()),
            before,
            source: self.source.message(),
        };
        let pb::Recovery { from, key_type, length, groups, was_present, notes } = call(client, request).await?;
        let (name, time) = (name_text(&target, database), point_text(from));
        let mut text = match was_present {
            true => format!("the {key_type} {name} already has the data of {time}"),
            false => format!("recovered the {key_type} {name} as of {time}; length: {length}, groups: {groups}"),
        };
        text.extend(notes.iter().map(|note| format!("\nnote: {}", escape::line(note))));
        let json = json!({
            "key": escape::bytes_as_json(&target),
            "database": database,
            "from": point_json(from),
            "type": key_type,
            "length": length,
            "groups": groups,
            "was_present": was_present,
            "notes": notes,
        });
        Ok(out.result(text, json)?)
    }

    async fn undo(self, client: &Client, out: &mut Output) -> Result<(), CliError> {
        use pb::undo_request::Before::{BeforeLogIndex, BeforeUnixMs};

        let Self { merge, dry_run, .. } = self;
        let (database, keys) = match (self.key, self.pattern) {
            (Some(key), _) => text_form::parse(key, self.db).map(|(db, key)| (db, Keys::Key(key)))?,
            (_, Some(pattern)) => {
                text_form::parse(pattern, self.db).map(|(db, pattern)| (db, Keys::Pattern(pattern)))?
            }
            _ => (self.db, Keys::OfCommand(self.all)),
        };
        let selection = Some(pb::KeySelection { database, keys: Some(keys) });
        let before = self.before.map(BeforeUnixMs).or(self.before_index.map(BeforeLogIndex));
        let request = pb::UndoRequest { selection, before, merge, dry_run, source: self.source.message() };
        let pb::Undone { keys, recovered, merged, unchanged, conflicts } =
            call(client, request).await.inspect_err(|error| {
                if error.exit_code() == 3 && !dry_run {
                    warn("some keys may be done; repeat the command, which skips them. With an earlier archive, it skips only the keys that still exist");
                }
            })?;
        let (mut lines, mut objects, mut hidden) = (Vec::new(), Vec::new(), recovered + merged + unchanged + conflicts);
        for pb::UndoneKey { key, database, key_type, log_index, outcome, restored, notes } in keys {
            if dry_run || objects.len() < PLAIN_KEYS_SHOWN || !notes.is_empty() && outcome != "unchanged" {
                let name = name_text(&key, database);
                lines.push(format!(
                    "{outcome}: the {key_type} {name}, {restored} restored, undoing log index {log_index}"
                ));
                lines.extend(notes.iter().map(|note| format!("  {}", escape::line(note))));
                hidden = hidden.saturating_sub(1);
            }
            objects.push(json!({
                "key": escape::bytes_as_json(&key),
                "database": database,
                "key_type": key_type,
                "log_index": log_index,
                "outcome": outcome,
                "restored": restored,
                "notes": notes,
            }));
        }
        lines.extend((0 < hidden).then(|| format!("and {hidden} more keys")));
        lines.push(format!("{recovered} recovered, {merged} merged, {unchanged} unchanged, {conflicts} conflicts"));
        lines.extend((0 < conflicts).then(|| {
            format!("Not restored exactly: {conflicts} keys, which are listed first as `conflict` or `incomplete`.")
        }));
        lines.extend(dry_run.then(|| "This was a dry run: nothing has changed.".to_owned()));
        let json = json!({
            "keys": objects,
            "recovered": recovered,
            "merged": merged,
            "unchanged": unchanged,
            "conflicts": conflicts,
            "dry_run": dry_run,
        });
        let printed = out.result(lines.join("\n"), json).and_then(|()| out.flush());
        if conflicts == 0 { Ok(printed?) } else { Err(CliError::Reported { exit_code: 1 }) }
    }
}
