//! `append`: appends one entry from the command line, or many from a file.

use std::path::PathBuf;

use clap::Args;
use clap::builder::NonEmptyStringValueParser;
use millstream_client::{Batch, Client, EntryId, Operation, OperationResult, Trim};
use serde_json::json;

use crate::error::CliError;
use crate::jsonl::Import;
use crate::output::Output;
use crate::parse::{self, NewId, References, Threshold};
use crate::verb::{Verb, mismatch};

/// Appends one entry, or one for each line of a file of JSON objects (XADD)
///
/// While the stream is full, it waits up to --timeout; with --jsonl, without a time limit.
#[derive(Args)]
pub(crate) struct Append {
    /// The stream; created if it does not exist
    stream: String,
    /// Fields of the entry, in this order
    #[arg(value_name = "FIELD=VALUE", value_parser = parse::field, required_unless_present = "jsonl")]
    fields: Vec<(String, String)>,
    /// The entry's id: ms-seq, ms-*, or * for an id chosen by the store
    #[arg(long, default_value = "*", value_parser = parse::new_id)]
    id: NewId,
    /// Fail if the stream does not exist (NOMKSTREAM)
    #[arg(long)]
    no_create: bool,
    /// Append only if this producer has not appended the same entry before (IDMP, IDMPAUTO). A stream remembers the
    /// last 10,000 appends of each producer for 100 seconds, unless configured otherwise. Without --key, entries are the
    /// same if they have equal fields in any order. Not with --jsonl
    #[arg(long, conflicts_with = "id")]
    producer: Option<String>,
    /// With --producer: the idempotency key of this append
    #[arg(long, requires = "producer", conflicts_with = "jsonl")]
    key: Option<String>,
    /// Append once, even if this command is repeated within 5 minutes. A repetition prints the first id and "(duplicate)"
    #[arg(long, value_name = "KEY", conflicts_with = "jsonl", value_parser = NonEmptyStringValueParser::new())]
    request_key: Option<String>,
    /// Append only if this is the last id of the stream; 0 if the stream has never had an entry
    #[arg(long, value_name = "ID", conflicts_with = "jsonl", value_parser = parse::id)]
    last_id: Option<EntryId>,
    /// Append only if this is the last id among the entries with the same value in the stream's key field; 0 if there must
    /// be no such entry (IFKEYLAST)
    #[arg(long, value_name = "ID", conflicts_with = "jsonl", value_parser = parse::id)]
    key_last_id: Option<EntryId>,
    #[command(flatten)]
    trim: TrimArgs,
    /// Append one entry for each line of FILE (- is stdin), in UTF-8 or in UTF-16 with a byte-order mark. A line is a JSON
    /// object whose members are the fields: a string becomes the value, other JSON its compact text with numbers unchanged.
    /// Lines printed by `range --output json` become entries with the same fields and, without --keep-ids, new ids
    #[arg(long, value_name = "FILE", conflicts_with_all = ["fields", "id"])]
    jsonl: Option<PathBuf>,
    /// With --jsonl: keep the ids that `range` printed, which must be greater than the stream's last id
    #[arg(long, conflicts_with_all = ["fields", "producer", "in_flight"])]
    keep_ids: bool,
    /// With --jsonl: write refused lines to FILE, which must not exist, so that they can be corrected and appended
    /// again. The lines are in UTF-8; those above 64 MiB are left out
    #[arg(long, value_name = "FILE", conflicts_with = "fields")]
    rejected: Option<PathBuf>,
    /// With --jsonl: number of batches sent at the same time. With 1, the stream keeps the order of the lines; more may
    /// be faster, but concurrent batches may be reordered
    #[arg(long, value_name = "N", default_value_t = 1, conflicts_with = "fields",
          value_parser = clap::value_parser!(u16).range(1..=1024))]
    in_flight: u16,
}

#[derive(Args)]
#[command(group = clap::ArgGroup::new("threshold").args(["maxlen", "minid"]))]
pub(crate) struct TrimArgs {
    /// Keep at most N entries; ~N removes whole blocks only, which is cheaper
    #[arg(long, value_name = "N|~N", value_parser = parse::max_length)]
    maxlen: Option<Threshold<u64>>,
    /// Remove entries with smaller ids, or those before a time such as 7d or 2026-12-26; ~ID removes whole blocks
    /// only, which is cheaper
    #[arg(long, value_name = "ID|~ID", value_parser = parse::min_id)]
    minid: Option<Threshold<EntryId>>,
    /// With ~N or ~ID: remove at most N entries; 0 is no limit [default: 10000]
    #[arg(long, value_name = "N", requires = "threshold")]
    limit: Option<u64>,
    /// `keep` and `delete` also remove unread and pending entries, and `keep` leaves pending ids in the groups;
    /// `acked` removes neither. Except with `keep`, ~ also trims entry by entry [default: keep]
    #[arg(long, value_enum, requires = "threshold")]
    references: Option<References>,
}

impl TrimArgs {
    pub(crate) fn trim(&self) -> Option<Trim> {
        let (trim, approximate) = match (self.maxlen, self.minid) {
            (Some(threshold), _) => (Trim::max_length(threshold.value), threshold.approximate),
            (None, Some(threshold)) => (Trim::min_id(threshold.value), threshold.approximate),
            (None, None) => return None,
        };
        let trim = if approximate { trim.approximate() } else { trim };
        let trim = self.limit.map_or(trim, |limit| trim.limit(limit));
        Some(trim.references(self.references.unwrap_or_default().into()))
    }
}

impl Append {
    /// The append without its id and fields.
    fn template(&self) -> millstream_client::Append {
        let mut append = millstream_client::Append::to(&self.stream);
        if self.no_create {
            append = append.no_create();
        }
        if let Some(trim) = self.trim.trim() {
            append = append.trim(trim);
        }
        match (self.producer.clone(), self.key.clone()) {
            (Some(producer), Some(key)) => append.idempotency(producer, key),
            (Some(producer), None) => append.idempotent_by_content(producer),
            (None, _) => append,
        }
    }

    /// Whether --jsonl is given.
    pub(crate) fn reads_file(&self) -> bool {
        self.jsonl.is_some()
    }

    /// Whether it has options that belong to a whole request.
    pub(crate) fn is_conditional(&self) -> bool {
        self.request_key.is_some() || self.last_id.is_some()
    }

    pub(crate) async fn append_conditionally(&self, client: &Client, out: &mut Output) -> Result<(), CliError> {
        let client = self.request_key.as_ref().map_or_else(|| client.clone(), |key| client.with_request_key(key));
        let result = match self.last_id {
            Some(id) => {
                let done = client.batch(Batch::new().last_id(&self.stream, id).add(self.entry())).await?;
                done.results.into_iter().next().ok_or_else(mismatch::<CliError>)??
            }
            None => OperationResult::Append(client.append(self.entry()).await?),
        };
        self.print(result, out)
    }

    fn entry(&self) -> millstream_client::Append {
        let append = match self.id {
            NewId::Auto => self.template(),
            NewId::Ms(ms) => self.template().ms(ms),
            NewId::Explicit(id) => self.template().id(id),
        };
        let append = self.key_last_id.into_iter().fold(append, millstream_client::Append::if_key_last_id);
        self.fields.iter().cloned().fold(append, |append, (name, value)| append.field(name, value))
    }

    pub(crate) async fn append_lines(&self, client: &Client, out: &mut Output) -> Result<(), CliError> {
        if self.producer.is_some() {
            return Err(CliError::Usage(
                "--producer cannot be used with --jsonl, because it would drop equal lines. Omit it: an import stores each line once, \
                 also across a failover, and says where to continue if it stops. To make a repetition harmless, give the lines ids as \
                 `range` prints them, and add --keep-ids"
                    .to_owned(),
            ));
        }
        let import = Import {
            file: self.jsonl.clone().unwrap_or_default(),
            template: self.template(),
            template_bytes: self.stream.len(),
            scans: self.trim.references == Some(References::Acked),
            keep_ids: self.keep_ids,
            in_flight: self.in_flight.into(),
            rejected: self.rejected.clone(),
        };
        import.run(client, out).await
    }
}

impl Verb for Append {
    fn operation(&self) -> Result<Operation, CliError> {
        if self.reads_file() {
            return Err(CliError::Usage("--jsonl cannot be used in a batch".to_owned()));
        }
        if self.is_conditional() {
            return Err(CliError::Usage(
                "give --request-key and --last-id to `batch`, and not to one of its lines".to_owned(),
            ));
        }
        Ok(self.entry().into())
    }

    fn print(&self, result: OperationResult, out: &mut Output) -> Result<(), CliError> {
        let OperationResult::Append(appended) = result else { return Err(mismatch()) };
        let json = json!({
            "stream": self.stream,
            "id": appended.id.to_string(),
            "trimmed": appended.trimmed,
            "duplicate": appended.duplicate,
            "log_index": appended.receipt.log_index,
            "term": appended.receipt.term,
        });
        let note = if appended.duplicate { " (duplicate)" } else { "" };
        out.result(format!("{}{note}", appended.id), json)?;
        Ok(())
    }
}
