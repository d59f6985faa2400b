//! `ack`, `nack`, `pending`, `claim`, `autoclaim`.

use std::io;
use std::ops::Bound;
use std::time::Duration;

use clap::{Args, Subcommand};
use millstream_client::{AckAndDelete, EntryId, ListPending, Operation, OperationResult, PendingSummary};
use millstream_text::escape;
use serde_json::json;

use crate::error::CliError;
use crate::output::Output;
use crate::parse::{self, Mode, References};
use crate::period::Period;
use crate::verb::{Verb, mismatch};

/// The verbs on pending entries.
#[derive(Subcommand)]
pub(crate) enum PendingVerb {
    Ack(Ack),
    Nack(Nack),
    Pending(Pending),
    Claim(Claim),
    Autoclaim(AutoClaim),
}

impl PendingVerb {
    pub(crate) fn verb(&self) -> &dyn Verb {
        match self {
            Self::Ack(verb) => verb,
            Self::Nack(verb) => verb,
            Self::Pending(verb) => verb,
            Self::Claim(verb) => verb,
            Self::Autoclaim(verb) => verb,
        }
    }
}

/// Acknowledges entries (XACK), and optionally deletes them (XACKDEL)
#[derive(Args)]
pub(crate) struct Ack {
    /// The stream
    stream: String,
    /// The consumer group
    group: String,
    /// The ids of the entries to acknowledge
    #[arg(value_name = "ID", required = true, value_parser = parse::id)]
    ids: Vec<EntryId>,
    /// Also delete the entries from the stream
    #[arg(long)]
    delete: bool,
    /// With --delete, for the other groups:
    /// `keep` and `delete` also remove unread and pending entries, and `keep` leaves pending ids in the groups;
    /// `acked` removes neither [default: keep]
    #[arg(long, value_enum, requires = "delete")]
    references: Option<References>,
}

impl Verb for Ack {
    fn operation(&self) -> Result<Operation, CliError> {
        let Self { stream, group, ids, delete, references } = self;
        if !delete {
            return Ok(Operation::ack(stream, group, ids.iter().copied()));
        }
        let ack = AckAndDelete::new(stream, group, ids.iter().copied());
        Ok(ack.references(references.unwrap_or_default().into()).into())
    }

    fn print(&self, result: OperationResult, out: &mut Output) -> Result<(), CliError> {
        match result {
            OperationResult::Ack(done) => {
                let json = json!({ "acknowledged": done.acknowledged, "log_index": done.receipt.log_index });
                out.result(format!("acknowledged {}", done.acknowledged), json)?;
            }
            OperationResult::AckAndDelete(done) => {
                out.removals(&self.ids, &done.results, json!({ "log_index": done.receipt.log_index }))?;
            }
            _ => return Err(mismatch()),
        }
        Ok(())
    }
}

/// Returns pending entries to the group: they have no owner, and the next claim takes them whatever its minimum idle time (XNACK)
#[derive(Args)]
pub(crate) struct Nack {
    /// The stream
    stream: String,
    /// The consumer group
    group: String,
    /// The entries, whichever consumer owns them
    #[arg(value_name = "ID", required = true, value_parser = parse::id)]
    ids: Vec<EntryId>,
    /// Effect on the delivery count
    #[arg(long, value_enum, default_value = "fail")]
    mode: Mode,
    /// Set the delivery count to N instead; at most 2^63-1
    #[arg(long, value_name = "N")]
    retry_count: Option<u64>,
    /// Also make entries of the stream pending that are not; their delivery count starts at 0
    #[arg(long)]
    force: bool,
    /// The consumer that returns the entries. With a policy, an entry that another consumer has got after an
    /// expired lease is then returned only with --force
    #[arg(long, value_name = "NAME")]
    consumer: Option<String>,
}

impl Verb for Nack {
    fn operation(&self) -> Result<Operation, CliError> {
        let Self { stream, group, ids, mode, retry_count, force, consumer } = self;
        let mut nack = millstream_client::Nack::new(stream, group, ids.iter().copied()).mode((*mode).into());
        if let Some(count) = retry_count {
            nack = nack.delivery_count(*count);
        }
        if *force {
            nack = nack.force();
        }
        if let Some(consumer) = consumer {
            nack = nack.consumer(consumer);
        }
        Ok(nack.into())
    }

    fn print(&self, result: OperationResult, out: &mut Output) -> Result<(), CliError> {
        let OperationResult::Nack(done) = result else { return Err(mismatch()) };
        let json = json!({ "released": done.released, "log_index": done.receipt.log_index });
        out.result(format!("released {}", done.released), json)?;
        Ok(())
    }
}

/// Summarises a group's pending entries, or lists them if a range or a filter is given (XPENDING)
#[derive(Args)]
pub(crate) struct Pending {
    /// The stream
    stream: String,
    /// The consumer group
    group: String,
    /// Start of the range: -, an id or a time; ( before it excludes it
    #[arg(value_parser = parse::start, requires = "count")]
    start: Option<Bound<EntryId>>,
    /// End of the range: +, an id or a time; ( before it excludes it
    #[arg(value_parser = parse::end)]
    end: Option<Bound<EntryId>>,
    /// At most this many entries [default with a filter: 1000]
    #[arg(value_parser = clap::value_parser!(u32).range(1..))]
    count: Option<u32>,
    #[command(flatten)]
    period: Period,
    /// The same as the argument COUNT, for use without START and END
    #[arg(long = "count", value_name = "N", value_parser = clap::value_parser!(u32).range(1..), conflicts_with = "count")]
    count_option: Option<u32>,
    /// Only entries of this consumer
    #[arg(long)]
    consumer: Option<String>,
    /// Only entries that were returned by nack, or not delivered for at least this long, such as 5m
    #[arg(long, value_name = "TIME", value_parser = parse::milliseconds)]
    min_idle: Option<Duration>,
}

impl Verb for Pending {
    fn operation(&self) -> Result<Operation, CliError> {
        let Self { stream, group, start, end, count, period, count_option, consumer, min_idle } = self;
        let count = count.or(*count_option);
        let wants_list =
            count.is_some() || start.is_some() || period.is_given() || consumer.is_some() || min_idle.is_some();
        if !wants_list {
            return Ok(Operation::get_pending(stream, group));
        }
        let (start, end) = period.or(start.unwrap_or(Bound::Unbounded), end.unwrap_or(Bound::Unbounded))?;
        let mut list = ListPending::of(stream, group).start(start).end(end).count(count.unwrap_or(0));
        if let Some(consumer) = consumer {
            list = list.consumer(consumer);
        }
        if let Some(idle) = min_idle {
            list = list.min_idle(*idle);
        }
        Ok(list.into())
    }

    fn print(&self, result: OperationResult, out: &mut Output) -> Result<(), CliError> {
        match result {
            OperationResult::GetPending(summary) => print_summary(&summary, out)?,
            OperationResult::ListPending(page) => {
                let rows = page.entries.into_iter().map(|pending| {
                    let id = pending.id.to_string().into();
                    [id, pending.consumer.into(), pending.idle_ms.into(), pending.delivery_count.into()]
                });
                out.table(["id", "consumer", "idle_ms", "delivery_count"], rows.collect())?;
                match page.next_start.filter(|_| page.more) {
                    Some(next) => {
                        out.result(
                            format!("(more, from {next})"),
                            json!({ "more": true, "next_start": next.to_string() }),
                        )?;
                    }
                    None if page.more => out.more()?,
                    None => {}
                }
            }
            _ => return Err(mismatch()),
        }
        Ok(())
    }
}

fn print_summary(summary: &PendingSummary, out: &mut Output) -> io::Result<()> {
    let id = |id: Option<EntryId>| id.map(|id| id.to_string());
    let min_id = id(summary.min_id);
    let max_id = id(summary.max_id);
    let consumers: serde_json::Map<_, _> =
        summary.consumers.iter().map(|pending| (pending.consumer.clone(), pending.count.into())).collect();
    let mut text = format!("{} pending", summary.count);
    if let (Some(min), Some(max)) = (&min_id, &max_id) {
        text.push_str(&format!(", {min} to {max}"));
    }
    for pending in &summary.consumers {
        text.push_str(&format!("\n{} {}", escape::line(&pending.consumer), pending.count));
    }
    let mut json = json!({ "count": summary.count, "min_id": min_id, "max_id": max_id, "consumers": consumers });
    if summary.more_consumers {
        text.push_str("\n(more)");
        json["more_consumers"] = true.into();
    }
    out.result(text, json)
}

/// Moves pending entries to a consumer (XCLAIM)
#[derive(Args)]
pub(crate) struct Claim {
    /// The stream
    stream: String,
    /// The consumer group
    group: String,
    /// The new owner; created if it does not exist
    consumer: String,
    /// Only entries that were not delivered for at least this long, such as 5m
    #[arg(value_parser = parse::milliseconds)]
    min_idle: Duration,
    /// The ids of the entries to claim
    #[arg(value_name = "ID", required = true, value_parser = parse::id)]
    ids: Vec<EntryId>,
    /// Set the last delivery to this long ago, such as 5m
    #[arg(long, value_name = "TIME", value_parser = parse::milliseconds, conflicts_with = "time")]
    idle: Option<Duration>,
    /// Set the last delivery to this time: milliseconds since the Unix epoch, or a date such as 2026-12-26T09:15
    #[arg(long, value_name = "UNIX_MS|DATE", value_parser = parse::unix_ms)]
    time: Option<u64>,
    /// Set the delivery count
    #[arg(long, value_name = "N")]
    retry_count: Option<u64>,
    /// Also make entries pending that are not
    #[arg(long)]
    force: bool,
    /// Print only ids and do not change the delivery count
    #[arg(long)]
    just_id: bool,
    /// Advance the group's position to at least this id or time
    #[arg(long, value_name = "ID", value_parser = parse::position)]
    last_id: Option<EntryId>,
}

impl Verb for Claim {
    fn operation(&self) -> Result<Operation, CliError> {
        let Self { stream, group, consumer, min_idle, ids, idle, time, retry_count, force, just_id, last_id } = self;
        let claim = millstream_client::Claim::new(stream, group, consumer);
        let mut claim = claim.min_idle(*min_idle).ids(ids.iter().copied());
        if let Some(idle) = idle {
            claim = claim.idle(*idle);
        }
        if let Some(unix_ms) = time {
            claim = claim.delivered_at_unix_ms(*unix_ms);
        }
        if let Some(count) = retry_count {
            claim = claim.delivery_count(*count);
        }
        if *force {
            claim = claim.force();
        }
        if *just_id {
            claim = claim.ids_only();
        }
        if let Some(id) = last_id {
            claim = claim.last_id(*id);
        }
        Ok(claim.into())
    }

    fn print(&self, result: OperationResult, out: &mut Output) -> Result<(), CliError> {
        let OperationResult::Claim(claimed) = result else { return Err(mismatch()) };
        for entry in &claimed.entries {
            out.entry(None, entry)?;
        }
        if claimed.more {
            out.more()?;
        }
        Ok(())
    }
}

/// Moves pending entries that have been idle for some time to a consumer (XAUTOCLAIM)
#[derive(Args)]
pub(crate) struct AutoClaim {
    /// The stream
    stream: String,
    /// The consumer group
    group: String,
    /// The new owner; created if it does not exist
    consumer: String,
    /// Only entries that were not delivered for at least this long, such as 5m
    #[arg(value_parser = parse::milliseconds)]
    min_idle: Duration,
    /// Start at this id or time, such as the cursor that the previous call printed
    #[arg(default_value = "-", value_parser = parse::start)]
    start: Bound<EntryId>,
    /// Start at the entries of this time, such as 10m or 2026-12-26T09:15
    #[arg(long, value_name = "TIME", value_parser = parse::since, conflicts_with = "start")]
    since: Option<EntryId>,
    /// Claim at most N entries [default: 100]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    count: Option<u32>,
    /// Print only ids and do not change the delivery count
    #[arg(long)]
    just_id: bool,
}

impl Verb for AutoClaim {
    fn operation(&self) -> Result<Operation, CliError> {
        let Self { stream, group, consumer, min_idle, start, since, count, just_id } = self;
        let start = since.map_or(*start, Bound::Included);
        let mut claim = millstream_client::AutoClaim::new(stream, group, consumer, *min_idle).start(start);
        if let Some(count) = count {
            claim = claim.count(*count);
        }
        if *just_id {
            claim = claim.ids_only();
        }
        Ok(claim.into())
    }

    fn print(&self, result: OperationResult, out: &mut Output) -> Result<(), CliError> {
        let OperationResult::AutoClaim(claimed) = result else { return Err(mismatch()) };
        for entry in &claimed.entries {
            out.entry(None, entry)?;
        }
        for id in &claimed.deleted_ids {
            out.result(format!("{id} (deleted)"), json!({ "id": id.to_string(), "deleted": true }))?;
        }
        out.result(format!("cursor {}", claimed.cursor), json!({ "cursor": claimed.cursor.to_string() }))?;
        Ok(())
    }
}
