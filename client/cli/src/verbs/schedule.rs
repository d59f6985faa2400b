//! `schedule`: entries that are appended later.

use std::ops::Bound;
use std::time::Duration;

use clap::builder::NonEmptyStringValueParser;
use clap::{ArgGroup, Subcommand};
use futures::{StreamExt, TryStreamExt};
use millstream_client::{Client, Entry, EntryId, ListScheduled};
use serde_json::json;

use super::named_schedules::Named;
use crate::clock;
use crate::error::CliError;
use crate::output::{Output, entry_as_json, fields_as_text, warn};
use crate::parse;
use crate::period;

/// The store's default page size.
const PAGE: u32 = 1_000;

#[derive(Subcommand)]
pub(crate) enum Schedule {
    /// Stores an entry that is appended after a delay or at a time, and prints its ticket (XSCHEDULE ADD)
    ///
    /// The ticket identifies the entry until it is appended and gets its id. Its first part is the time at which the
    /// entry is due.
    #[command(group = ArgGroup::new("due").args(["delay", "at"]).required(true))]
    Add {
        /// The stream; created if it does not exist
        stream: String,
        /// Fields of the entry, in this order
        #[arg(value_name = "FIELD=VALUE", value_parser = parse::field, required = true)]
        fields: Vec<(String, String)>,
        /// Append the entry after this time, such as 15m
        #[arg(long, value_name = "TIME", value_parser = parse::milliseconds)]
        delay: Option<Duration>,
        /// Append the entry at this time: milliseconds since the Unix epoch, or a date such as 2026-12-26T09:15. A time
        /// in the past is due at once
        #[arg(long, value_name = "UNIX_MS|DATE", value_parser = parse::unix_ms)]
        at: Option<u64>,
        /// Schedule the entry only if this producer has not scheduled the same one before; otherwise print the first
        /// ticket. Without --key, entries are the same if they have equal fields in any order
        #[arg(long)]
        producer: Option<String>,
        /// With --producer: the producer's key for this entry
        #[arg(long, requires = "producer")]
        key: Option<String>,
        /// Replace the entry that waits with this name (debounce)
        #[arg(long, value_parser = NonEmptyStringValueParser::new())]
        name: Option<String>,
        /// With --name: keep the time of the replaced entry, so that constant updates cannot postpone it forever
        #[arg(long, requires = "name")]
        keep_due: bool,
    },
    /// Prints the scheduled entries of a stream in the order in which they are due (XSCHEDULE LIST)
    List {
        /// The stream; one that does not exist has no scheduled entries
        stream: String,
        /// Only entries that are due at this time or later: 10m is in ten minutes; 2026-12-26T09:15 is local time
        #[arg(long, value_name = "TIME", value_parser = parse::due_since)]
        since: Option<EntryId>,
        /// Only entries that are due at this time or earlier
        #[arg(long, value_name = "TIME", value_parser = parse::due_until)]
        until: Option<EntryId>,
        /// At most N entries [default: all]
        #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
        count: Option<u32>,
    },
    /// Deletes scheduled entries that were not appended yet (XSCHEDULE CANCEL)
    Cancel {
        /// The stream
        stream: String,
        /// Tickets that `add` or `list` has printed; unknown ones are ignored
        #[arg(value_name = "TICKET", required = true, value_parser = parse::id)]
        tickets: Vec<EntryId>,
    },
    /// Appends scheduled entries now, and prints their ids (XSCHEDULE RUN)
    Run {
        /// The stream
        stream: String,
        /// Tickets that `add` or `list` has printed; unknown ones are ignored
        #[arg(value_name = "TICKET", required = true, value_parser = parse::id)]
        tickets: Vec<EntryId>,
    },
    #[command(flatten)]
    Named(Named),
}

impl Schedule {
    pub(crate) async fn run(self, client: &Client, out: &mut Output) -> Result<(), CliError> {
        match self {
            Self::Add { stream, fields, delay, at, producer, key, name, keep_due } => {
                if let Some(unix_ms) = at
                    && unix_ms < clock::start_ms()
                {
                    warn(format_args!("{} is in the past, so the entry is due at once", clock::date(unix_ms)));
                }
                let entry = match at {
                    Some(unix_ms) => millstream_client::Schedule::at(&stream, unix_ms),
                    None => millstream_client::Schedule::after(&stream, delay.unwrap_or_default()),
                };
                let entry = fields.into_iter().fold(entry, |entry, (name, value)| entry.field(name, value));
                let entry = match (producer, key) {
                    (Some(producer), Some(key)) => entry.idempotency(producer, key),
                    (Some(producer), None) => entry.idempotent_by_content(producer),
                    (None, _) => entry,
                };
                let entry = entry.name(name.unwrap_or_default());
                let done = client.schedule(if keep_due { entry.keep_due() } else { entry }).await?;
                let ticket = done.ticket.to_string();
                let due_ms = done.ticket.ms;
                let log_index = done.receipt.log_index;
                let json = json!({
                    "stream": stream,
                    "ticket": ticket,
                    "due_ms": due_ms,
                    "log_index": log_index,
                    "duplicate": done.duplicate,
                });
                let note = if done.duplicate { " (duplicate)" } else { "" };
                out.result(format!("{ticket}{note}"), json)?;
            }
            Self::List { stream, since, until, count } => {
                period::check_order(since, until)?;
                let list = ListScheduled::of(stream).page_size(count.map_or(PAGE, |count| count.min(PAGE)));
                let list = list.start(since.map_or(Bound::Unbounded, Bound::Included));
                let entries = client.list_scheduled_all(list).take(count.map_or(usize::MAX, |count| count as usize));
                let mut entries = std::pin::pin!(entries);
                while let Some(scheduled) = entries.try_next().await? {
                    let ticket = scheduled.ticket;
                    if until.is_some_and(|until| until < ticket) {
                        break;
                    }
                    let entry = Entry { id: ticket, fields: scheduled.fields };
                    let fields = entry_as_json(&entry)["fields"].take();
                    let json = json!({ "ticket": ticket.to_string(), "due_ms": ticket.ms, "fields": fields });
                    out.result(format!("{ticket}{}", fields_as_text(&entry)), json)?;
                }
            }
            Self::Cancel { stream, tickets } => {
                let done = client.cancel_scheduled(stream, tickets).await?;
                let json = json!({ "cancelled": done.cancelled, "log_index": done.receipt.log_index });
                out.result(format!("cancelled {}", done.cancelled), json)?;
            }
            Self::Run { stream, tickets } => {
                let done = client.run_scheduled(stream, tickets).await?;
                let ids: Vec<String> = done.ids.iter().map(EntryId::to_string).collect();
                let mut lines = vec![format!("appended {}", ids.len())];
                lines.extend_from_slice(&ids);
                let json = json!({ "appended": ids.len(), "ids": ids, "log_index": done.receipt.log_index });
                out.result(lines.join("\n"), json)?;
            }
            Self::Named(verb) => verb.run(client, out).await?,
        }
        Ok(())
    }
}
