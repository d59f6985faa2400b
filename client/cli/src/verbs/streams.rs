//! `delete`, `trim`, `set-last-id`, `record-idempotency`, `streams`, `delete-stream`, `delete-all`.

use std::cmp::Reverse;

use clap::Args;
use millstream_client::{Client, DeleteEntries, EntryId, Operation, OperationResult};
use millstream_proto::v1 as pb;
use serde_json::json;

use crate::error::CliError;
use crate::output::Output;
use crate::parse::{self, References};
use crate::verb::{Verb, mismatch};
use crate::verbs::append::TrimArgs;

/// Removes entries by id (XDEL, XDELEX)
#[derive(Args)]
pub(crate) struct Delete {
    /// The stream
    stream: String,
    /// The ids of the entries to delete
    #[arg(value_name = "ID", required = true, value_parser = parse::id)]
    ids: Vec<EntryId>,
    /// `keep` and `delete` also remove unread and pending entries, and `keep` leaves pending ids in the groups;
    /// `acked` removes neither
    #[arg(long, value_enum, default_value = "keep")]
    references: References,
}

impl Verb for Delete {
    fn operation(&self) -> Result<Operation, CliError> {
        let delete = DeleteEntries::of(&self.stream, self.ids.iter().copied());
        Ok(delete.references(self.references.into()).into())
    }

    fn print(&self, result: OperationResult, out: &mut Output) -> Result<(), CliError> {
        let OperationResult::DeleteEntries(done) = result else { return Err(mismatch()) };
        let json = json!({ "deleted": done.deleted, "log_index": done.receipt.log_index });
        out.removals(&self.ids, &done.results, json)?;
        Ok(())
    }
}

/// Cancels jobs by their ids, whether they are unread, wait for a retry, are running, or are dead letters (XDELEX DELREF)
///
/// It deletes the entries for all groups. A running handler is told within about a second, and its result is not stored. For entries that
/// are not appended yet, use `schedule cancel`.
#[derive(Args)]
pub(crate) struct Cancel {
    /// The stream
    stream: String,
    /// The ids of the entries
    #[arg(value_name = "ID", required = true, value_parser = parse::id)]
    ids: Vec<EntryId>,
}

impl Cancel {
    fn deletion(&self) -> Delete {
        Delete { stream: self.stream.clone(), ids: self.ids.clone(), references: References::Delete }
    }
}

impl Verb for Cancel {
    fn operation(&self) -> Result<Operation, CliError> {
        self.deletion().operation()
    }

    fn print(&self, result: OperationResult, out: &mut Output) -> Result<(), CliError> {
        self.deletion().print(result, out)
    }
}

/// Removes old entries (XTRIM)
#[derive(Args)]
#[command(mut_group("threshold", |group| group.required(true)))]
pub(crate) struct Trim {
    /// The stream
    stream: String,
    #[command(flatten)]
    trim: TrimArgs,
}

impl Verb for Trim {
    fn operation(&self) -> Result<Operation, CliError> {
        let trim = self.trim.trim().ok_or_else(|| CliError::Usage("--maxlen or --minid is needed".to_owned()))?;
        Ok(Operation::trim(&self.stream, trim))
    }

    fn print(&self, result: OperationResult, out: &mut Output) -> Result<(), CliError> {
        let OperationResult::Trim(done) = result else { return Err(mismatch()) };
        let json = json!({ "trimmed": done.trimmed, "log_index": done.receipt.log_index });
        out.result(format!("trimmed {}", done.trimmed), json)?;
        Ok(())
    }
}

/// Sets a stream's last id and counters (XSETID)
#[derive(Args)]
pub(crate) struct SetLastId {
    /// The stream
    stream: String,
    /// The new last id; not smaller than the id of the last entry or the greatest deleted id
    #[arg(value_parser = parse::id)]
    id: EntryId,
    /// Number of entries ever appended; not less than the length, at most 2^63-1 [default: unchanged]
    #[arg(long, value_name = "N")]
    entries_added: Option<u64>,
    /// The greatest deleted id [default: unchanged, as with 0-0]
    #[arg(long, value_name = "ID", value_parser = parse::id)]
    max_deleted_id: Option<EntryId>,
}

impl Verb for SetLastId {
    fn operation(&self) -> Result<Operation, CliError> {
        let mut set = millstream_client::SetLastId::new(&self.stream, self.id);
        if let Some(entries) = self.entries_added {
            set = set.entries_added(entries);
        }
        if let Some(id) = self.max_deleted_id {
            set = set.max_deleted_id(id);
        }
        Ok(set.into())
    }

    fn print(&self, result: OperationResult, out: &mut Output) -> Result<(), CliError> {
        let OperationResult::SetLastId(receipt) = result else { return Err(mismatch()) };
        out.result("set", json!({ "log_index": receipt.log_index }))?;
        Ok(())
    }
}

/// Records that a producer appended an entry with a key, for migrations (XIDMPRECORD)
#[derive(Args)]
pub(crate) struct RecordIdempotency {
    /// The stream
    stream: String,
    /// The producer that appended the entry
    producer: String,
    /// The producer's key for the append
    key: String,
    /// The entry, which must be in the stream
    #[arg(value_parser = parse::id)]
    id: EntryId,
}

impl Verb for RecordIdempotency {
    fn operation(&self) -> Result<Operation, CliError> {
        let Self { stream, producer, key, id } = self;
        Ok(Operation::record_idempotency(stream, producer.clone(), key.clone(), *id))
    }

    fn print(&self, result: OperationResult, out: &mut Output) -> Result<(), CliError> {
        let OperationResult::RecordIdempotency(done) = result else { return Err(mismatch()) };
        let text = if done.added { "recorded" } else { "it was recorded already" };
        out.result(text, json!({ "added": done.added, "log_index": done.receipt.log_index }))?;
        Ok(())
    }
}

/// Lists streams by name
#[derive(Args)]
pub(crate) struct Streams {
    /// Only names with this prefix
    #[arg(long, default_value = "")]
    prefix: String,
    /// The order; by size or length, the largest comes first
    #[arg(long, value_name = "ORDER", default_value = "name")]
    sort: Order,
}

#[derive(Clone, Copy, clap::ValueEnum)]
enum Order {
    Name,
    Size,
    Length,
}

impl Streams {
    pub(crate) async fn run(self, client: &Client, out: &mut Output) -> Result<(), CliError> {
        let mut streams = Vec::new();
        let mut request = pb::ListStreamsRequest { prefix: self.prefix, ..Default::default() };
        loop {
            let page = client.call(request.clone()).await?;
            streams.extend(page.streams);
            request.page_token = page.next_page_token;
            if request.page_token.is_empty() {
                break;
            }
        }
        match self.sort {
            Order::Name => {}
            Order::Size => streams.sort_by_key(|stream| Reverse(stream.bytes)),
            Order::Length => streams.sort_by_key(|stream| Reverse(stream.length)),
        }
        let row = |summary: pb::StreamSummary| {
            let pb::EntryId { ms, seq } = summary.last_id.unwrap_or_default();
            let last_id = format!("{ms}-{seq}").into();
            [summary.stream.into(), summary.length.into(), last_id, summary.groups.into(), summary.bytes.into()]
        };
        Ok(out.table(["stream", "length", "last_id", "groups", "bytes"], streams.into_iter().map(row).collect())?)
    }
}

/// Removes a stream with its entries and groups, or a key of another type with that name (DEL)
#[derive(Args)]
pub(crate) struct DeleteStream {
    /// The stream to delete
    stream: String,
}

impl Verb for DeleteStream {
    fn operation(&self) -> Result<Operation, CliError> {
        Ok(Operation::delete_stream(&self.stream))
    }

    fn print(&self, result: OperationResult, out: &mut Output) -> Result<(), CliError> {
        let OperationResult::DeleteStream(done) = result else { return Err(mismatch()) };
        let text = if done.existed { "deleted" } else { "there was no such stream" };
        out.result(text, json!({ "deleted": done.existed, "log_index": done.receipt.log_index }))?;
        Ok(())
    }
}

/// Removes all keys of all databases: streams, strings, hashes, lists, sets and sorted sets (FLUSHALL)
#[derive(Args)]
pub(crate) struct DeleteAll {
    /// Confirm that all keys are to be removed, including those that are not streams
    #[arg(long, required = true)]
    yes: bool,
}

impl Verb for DeleteAll {
    fn operation(&self) -> Result<Operation, CliError> {
        Ok(Operation::delete_all())
    }

    fn print(&self, result: OperationResult, out: &mut Output) -> Result<(), CliError> {
        let OperationResult::DeleteAll(done) = result else { return Err(mismatch()) };
        // `streams` counts keys of all types, too. It remains for the scripts that read it.
        let json = json!({ "keys": done.streams, "streams": done.streams, "log_index": done.receipt.log_index });
        let noun = if done.streams == 1 { "key" } else { "keys" };
        out.result(format!("deleted {} {noun}", done.streams), json)?;
        Ok(())
    }
}
