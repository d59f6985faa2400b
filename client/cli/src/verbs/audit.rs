//! `audit`: who has executed destructive and administrative commands.

use clap::Args;
use millstream_client::Client;
use millstream_client::proto::admin as pb;
use millstream_text::escape;
use millstream_text::time::{self, Zone};
use serde_json::{Value, json};

use super::archive::call;
use crate::clock;
use crate::error::CliError;
use crate::output::{Output, say};

/// Lists the newest destructive and administrative commands in the archive, with their users
#[derive(Args)]
pub(crate) struct Audit {
    /// Only commands from this time on, such as 14:05, 3d or 2026-12-26
    #[arg(long, value_name = "TIME", value_parser = past)]
    since: Option<u64>,
    /// Only commands before this time
    #[arg(long, value_name = "TIME", value_parser = past)]
    before: Option<u64>,
    /// The most records to print, up to 1000
    #[arg(long, value_name = "N", default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..=1_000))]
    count: u32,
}

fn past(text: &str) -> Result<u64, String> {
    time::parse_past(text, Zone::Local, clock::start_ms()).map_err(|error| error.to_string())
}

impl Audit {
    pub(crate) async fn run(self, client: &Client, out: &mut Output) -> Result<(), CliError> {
        let since_unix_ms = self.since.unwrap_or(0);
        if self.before.is_some_and(|before| before <= since_unix_ms) {
            return Err(CliError::Usage("--before must be later than --since".to_owned()));
        }
        let request =
            pb::ListAuditRecordsRequest { since_unix_ms, before_unix_ms: self.before.unwrap_or(0), count: self.count };
        let pb::AuditRecords { records, more } = call(client, request).await?;
        match (records.first(), more) {
            (Some(oldest), true) => {
                say(format_args!("for earlier records, use --before {}", exact_date(oldest.unix_ms)))
            }
            (None, true) => {
                say("the newest records are about keys that you may not read; for earlier ones, use --before")
            }
            (None, false) => say("the archive has no audit records of this period"),
            (Some(_), false) => {}
        }
        for record in &records {
            out.result(format!("{}{}", clock::date(record.unix_ms), escape::line(&text(record))), as_json(record))?;
        }
        Ok(())
    }
}

/// A local date with milliseconds, so that the next call skips no record.
fn exact_date(unix_ms: u64) -> String {
    let date = clock::date(unix_ms);
    let (seconds, offset) = date.split_at(date.rfind(['+', '-']).unwrap_or(date.len()));
    format!("{seconds}.{:03}{offset}", unix_ms % 1_000)
}

/// The text after the time.
fn text(record: &pb::AuditRecord) -> String {
    let pb::AuditRecord { user, address, protocol, command, detail, outcome, omitted, .. } = record;
    let parts = [
        record.log_index.map(|index| format!(" (log index {index})")),
        Some(format!(": {command}")),
        record.key.as_ref().map(|key| format!(" {key}")),
        record.database.filter(|db| *db != 0).map(|db| format!(" in database {db}")),
        (!detail.is_empty()).then(|| format!(" ({detail})")),
        match record.keys {
            Some(1) => Some(", 1 key".to_owned()),
            Some(keys) => Some(format!(", {keys} keys in total")),
            None => (0 < *omitted).then(|| format!(", {omitted} more without a record")),
        },
        record.removed.map(|removed| format!(", {removed} removed")),
        (outcome != "done").then(|| format!(", outcome {outcome}")),
        Some(format!(", user {user}")),
        (!address.is_empty()).then(|| format!(" at {address}")),
        Some(format!(" ({protocol})")),
    ];
    parts.into_iter().flatten().collect()
}

fn as_json(record: &pb::AuditRecord) -> Value {
    json!({
        "unix_ms": record.unix_ms,
        "user": record.user,
        "address": record.address,
        "protocol": record.protocol,
        "command": record.command,
        "key": record.key,
        "database": record.database,
        "detail": record.detail,
        "removed": record.removed,
        "keys": record.keys,
        "log_index": record.log_index,
        "outcome": record.outcome,
        "omitted": record.omitted,
    })
}
