//! `configure`: a stream's settings.

use std::time::Duration;

use clap::Args;
use millstream_client::{ConfigureStream, EntryId, Operation, OperationResult, Retention, StreamSettings};
use serde_json::{Value, json};

use crate::error::CliError;
use crate::output::Output;
use crate::parse::{self, References};
use crate::verb::{Verb, mismatch};

/// Changes a stream's settings: retention, and idempotent production as with XCFGSET
///
/// Settings that are not given are unchanged, but the limits of the retention are replaced together: give all of them. Entries beyond
/// the limits are removed within about a second, unless a group still needs them.
#[derive(Args)]
#[command(group = clap::ArgGroup::new("setting").multiple(true).required(true).args([
    "maxlen", "minid", "max_age", "max_bytes", "no_retention", "idempotency_duration", "idempotency_keys",
]))]
pub(crate) struct Configure {
    /// The stream
    stream: String,
    /// Create the stream if it does not exist
    #[arg(long)]
    create_stream: bool,
    #[command(flatten)]
    retention: RetentionArgs,
    /// How long idempotency keys are remembered, in whole seconds from 1s to 1d; initially 100s. A new value discards
    /// all keys of the stream
    #[arg(long, value_name = "TIME", value_parser = parse::milliseconds)]
    idempotency_duration: Option<Duration>,
    /// Number of idempotency keys remembered for each producer, 1 to 10,000; initially 10,000. A new value discards all
    /// keys of the stream
    #[arg(long, value_name = "N")]
    idempotency_keys: Option<u32>,
}

#[derive(Args)]
#[command(group = clap::ArgGroup::new("bound").args(["maxlen", "minid", "max_age", "max_bytes"]).multiple(true))]
pub(crate) struct RetentionArgs {
    /// Retention: keep at most N entries
    #[arg(long, value_name = "N")]
    maxlen: Option<u64>,
    /// Retention: remove entries with smaller ids, or those before a date such as 2026-12-26
    #[arg(long, value_name = "ID", value_parser = parse::id_or_date)]
    minid: Option<EntryId>,
    /// Retention: remove entries whose id's millisecond part is older than this: 500ms, 100s, 15m, 12h, 7d
    #[arg(long, value_name = "AGE", value_parser = parse::milliseconds)]
    max_age: Option<Duration>,
    /// Retention: keep at most this many bytes; an entry counts as its packed fields and 16 bytes
    #[arg(long, value_name = "BYTES", value_parser = parse::bytes::<u64>)]
    max_bytes: Option<u64>,
    /// Retention: `keep` and `delete` also remove unread and pending entries, and `keep` leaves pending ids in the groups;
    /// `acked` removes neither, and nothing while the stream has no group [default: as before; at first, entries that a group still
    /// needs are spared]
    #[arg(long, value_enum, requires = "bound")]
    references: Option<References>,
    /// Disable retention
    #[arg(long, conflicts_with = "bound")]
    no_retention: bool,
}

impl RetentionArgs {
    /// `None` if no flag is given.
    pub(crate) fn retention(&self) -> Option<Retention> {
        let Self { maxlen: max_length, minid: min_id, max_age, max_bytes, references, no_retention } = *self;
        let references = references.map(Into::into).unwrap_or_default();
        let retention = Retention { max_length, min_id, max_age, max_bytes, references };
        (no_retention || retention != Retention::default()).then_some(retention)
    }
}

impl Verb for Configure {
    fn operation(&self) -> Result<Operation, CliError> {
        let mut configure = ConfigureStream::of(&self.stream);
        if self.create_stream {
            configure = configure.create_stream();
        }
        if let Some(retention) = self.retention.retention() {
            configure = configure.retention(retention);
        }
        if let Some(duration) = self.idempotency_duration {
            configure = configure.idempotency_duration(duration);
        }
        if let Some(keys) = self.idempotency_keys {
            configure = configure.idempotency_keys_max(keys);
        }
        Ok(configure.into())
    }

    fn print(&self, result: OperationResult, out: &mut Output) -> Result<(), CliError> {
        let OperationResult::ConfigureStream(done) = result else { return Err(mismatch()) };
        let retention = retention_as_text(&done.config.retention);
        let idempotency = idempotency_as_text(&done.config);
        let text = format!("retention       {retention}\nidempotency     {idempotency}");
        let json = json!({ "config": config_as_json(&done.config), "log_index": done.receipt.log_index });
        out.result(text, json)?;
        Ok(())
    }
}

pub(crate) fn config_as_json(config: &StreamSettings) -> Value {
    json!({
        "idempotency_duration_s": config.idempotency_duration.as_secs(),
        "idempotency_keys_max": config.idempotency_keys_max,
        "retention": retention_as_json(&config.retention),
    })
}

pub(crate) fn retention_as_json(retention: &Retention) -> Value {
    json!({
        "max_length": retention.max_length,
        "min_id": retention.min_id.map(|id| id.to_string()),
        "max_age_ms": retention.max_age.map(|age| u64::try_from(age.as_millis()).unwrap_or(u64::MAX)),
        "max_bytes": retention.max_bytes,
        "references": references_as_text(retention.references),
    })
}

pub(crate) fn retention_as_text(retention: &Retention) -> String {
    let Retention { max_length, min_id, max_age, max_bytes, references } = retention;
    let bounds = [
        max_length.map(|entries| format!("{entries} entries")),
        min_id.map(|id| format!("from {id}")),
        max_age.map(|age| format!("{age:?}")),
        max_bytes.map(|bytes| format!("{bytes} bytes")),
    ];
    let bounds: Vec<String> = bounds.into_iter().flatten().collect();
    if bounds.is_empty() {
        return "none".to_owned();
    }
    match references {
        millstream_client::References::Unspecified => {
            format!("{}; spares unread and pending entries", bounds.join(", "))
        }
        named => format!("{}; references: {}", bounds.join(", "), references_as_text(*named)),
    }
}

pub(crate) fn idempotency_as_text(config: &StreamSettings) -> String {
    format!("{:?}, {} keys of each producer", config.idempotency_duration, config.idempotency_keys_max)
}

fn references_as_text(references: millstream_client::References) -> &'static str {
    match references {
        millstream_client::References::Unspecified => "default",
        millstream_client::References::Keep => "keep",
        millstream_client::References::Delete => "delete",
        millstream_client::References::Acked => "acked",
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Parser)]
    struct Flags {
        #[command(flatten)]
        args: RetentionArgs,
    }

    #[test]
    fn a_retention_has_references_only_if_they_are_named() {
        for (flags, expected) in [
            ("configure --maxlen=10", "10 entries; spares unread and pending entries"),
            ("configure --maxlen=10 --references=keep", "10 entries; references: keep"),
            ("configure --no-retention", "none"),
        ] {
            let retention = Flags::parse_from(flags.split(' ')).args.retention().expect(flags);
            assert_eq!(retention_as_text(&retention), expected);
        }
    }
}
