//! `group` and `read-group`.

use std::time::Duration;

use clap::{Args, Subcommand};
use millstream_client::{
    Client, ConsumerPage, CreateGroup, EntryId, GroupPage, GroupPosition, Operation, OperationResult,
};
use serde_json::json;

use crate::clock;
use crate::error::CliError;
use crate::output::{Output, Source, warn};
use crate::parse::{self, From, ReadFrom};
use crate::verb::{Verb, mismatch};

#[derive(Subcommand)]
pub(crate) enum Group {
    /// Creates a group, which by default skips the existing entries (XGROUP CREATE)
    Create {
        /// The stream, which must exist unless --create-stream is given
        stream: String,
        /// The name of the new group
        group: String,
        /// Start after this id, or at this time; 0 is before the first entry, $ after the last [default: $]
        #[arg(value_parser = parse::group_position)]
        position: Option<GroupPosition>,
        /// Deliver the entries from this time on: 10m is ten minutes ago; 2026-12-26T09:15 is local time
        #[arg(long, value_name = "TIME", value_parser = parse::since, conflicts_with = "position")]
        since: Option<EntryId>,
        /// Create the stream if it does not exist
        #[arg(long)]
        create_stream: bool,
        /// Number of entries that the group counts as read, for its lag
        #[arg(long, value_name = "N")]
        entries_read: Option<u64>,
    },
    /// Removes a group with its pending entries (XGROUP DESTROY)
    Destroy {
        /// The stream
        stream: String,
        /// The group to delete
        group: String,
    },
    /// Moves a group's position (XGROUP SETID)
    SetId {
        /// The stream
        stream: String,
        /// The consumer group
        group: String,
        /// Continue after this id, at this time, or with new entries ($)
        #[arg(value_parser = parse::group_position, required_unless_present = "since")]
        position: Option<GroupPosition>,
        /// Deliver the entries from this time on: 10m is ten minutes ago; 2026-12-26T09:15 is local time
        #[arg(long, value_name = "TIME", value_parser = parse::since, conflicts_with = "position")]
        since: Option<EntryId>,
        /// Number of entries that the group counts as read, for its lag
        #[arg(long, value_name = "N")]
        entries_read: Option<u64>,
    },
    /// Lists the groups of a stream (XINFO GROUPS)
    List {
        /// The stream
        stream: String,
    },
    /// Lists the consumers of a group (XINFO CONSUMERS)
    Consumers {
        /// The stream
        stream: String,
        /// The consumer group
        group: String,
    },
    /// Creates a consumer (XGROUP CREATECONSUMER)
    CreateConsumer {
        /// The stream
        stream: String,
        /// The consumer group
        group: String,
        /// The name of the new consumer
        consumer: String,
    },
    /// Removes a consumer and its pending entries (XGROUP DELCONSUMER)
    DeleteConsumer {
        /// The stream
        stream: String,
        /// The consumer group
        group: String,
        /// The consumer to delete
        consumer: String,
    },
}

impl Group {
    /// All pages of a list; `None` for the other verbs.
    pub(crate) async fn all_pages(&self, client: &Client) -> Result<Option<OperationResult>, CliError> {
        Ok(match self {
            Group::List { stream } => {
                let groups = client.list_groups_all(stream).await?;
                Some(OperationResult::ListGroups(GroupPage { groups, next: None }))
            }
            Group::Consumers { stream, group } => {
                let consumers = client.list_consumers_all(stream, group).await?;
                Some(OperationResult::ListConsumers(ConsumerPage { consumers, next: None }))
            }
            _ => None,
        })
    }
}

/// The position for `--since`. Warns about a time in the future, which is often a mistake in the time zone.
fn starting_at(first: EntryId) -> GroupPosition {
    if clock::now_ms() < first.ms {
        warn(format_args!("{} is in the future, so the group skips all entries until then", clock::date(first.ms)));
    }
    GroupPosition::After(parse::before(first))
}

/// The id after which a new group starts, or `$`, and the same in words.
fn describe_start(position: GroupPosition, since: Option<EntryId>) -> (String, String) {
    match (since, position) {
        (Some(first), _) => (parse::before(first).to_string(), format!("at {}", clock::date(first.ms))),
        (None, GroupPosition::After(id @ EntryId::MIN)) => (id.to_string(), "with the first entry".to_owned()),
        // A time was given as the position.
        (None, GroupPosition::After(id @ EntryId { ms, seq: u64::MAX })) if ms < u64::MAX => {
            (id.to_string(), format!("at {}", clock::date(ms + 1)))
        }
        (None, GroupPosition::After(id)) => (id.to_string(), format!("after {id}")),
        (None, GroupPosition::End) => (
            "$".to_owned(),
            "with the next new entry. For earlier entries too, move it to 0 with `group set-id`".to_owned(),
        ),
    }
}

impl Verb for Group {
    fn operation(&self) -> Result<Operation, CliError> {
        Ok(match self {
            Group::Create { stream, group, position, since, create_stream, entries_read } => {
                let mut create =
                    CreateGroup::new(stream, group, since.map(starting_at).or(*position).unwrap_or(GroupPosition::End));
                if *create_stream {
                    create = create.create_stream();
                }
                if let Some(entries) = entries_read {
                    create = create.entries_read(*entries);
                }
                create.into()
            }
            Group::Destroy { stream, group } => Operation::delete_group(stream, group),
            Group::SetId { stream, group, position, since, entries_read } => {
                let position = since.map(starting_at).or(*position);
                let position = position.ok_or_else(|| CliError::Usage("a position or --since is needed".to_owned()))?;
                Operation::set_group_position(stream, group, position, *entries_read)
            }
            Group::List { stream } => Operation::list_groups(stream, None),
            Group::Consumers { stream, group } => Operation::list_consumers(stream, group, None),
            Group::CreateConsumer { stream, group, consumer } => Operation::create_consumer(stream, group, consumer),
            Group::DeleteConsumer { stream, group, consumer } => Operation::delete_consumer(stream, group, consumer),
        })
    }

    fn print(&self, result: OperationResult, out: &mut Output) -> Result<(), CliError> {
        let mut more = false;
        match result {
            OperationResult::CreateGroup(receipt) => {
                let Group::Create { position, since, .. } = self else { return Err(mismatch()) };
                let (starts_after, text) = describe_start(position.unwrap_or(GroupPosition::End), *since);
                let json = json!({ "log_index": receipt.log_index, "starts_after": starts_after });
                out.result(format!("created; the group starts {text}"), json)?;
            }
            OperationResult::DeleteGroup(done) => {
                let text = if done.existed { "deleted" } else { "there was no such group" };
                out.result(text, json!({ "deleted": done.existed, "log_index": done.receipt.log_index }))?;
            }
            OperationResult::SetGroupPosition(receipt) => {
                out.result("moved", json!({ "log_index": receipt.log_index }))?;
            }
            OperationResult::ListGroups(page) => {
                let rows = page.groups.into_iter().map(|info| {
                    let last = info.last_delivered_id.to_string().into();
                    let consumers = info.consumers.into();
                    let pending = info.pending.into();
                    let read = info.entries_read.into();
                    let lag = info.lag.into();
                    let released = info.released.into();
                    [info.group.into(), consumers, pending, released, last, read, lag]
                });
                let header = ["group", "consumers", "pending", "released", "last_delivered_id", "entries_read", "lag"];
                out.table(header, rows.collect())?;
                more = page.next.is_some();
            }
            OperationResult::ListConsumers(page) => {
                let rows = page.consumers.into_iter().map(|info| {
                    [info.consumer.into(), info.pending.into(), info.idle_ms.into(), info.inactive_ms.into()]
                });
                out.table(["consumer", "pending", "idle_ms", "inactive_ms"], rows.collect())?;
                more = page.next.is_some();
            }
            OperationResult::CreateConsumer(done) => {
                let text = if done.created { "created" } else { "it exists already" };
                out.result(text, json!({ "created": done.created, "log_index": done.receipt.log_index }))?;
            }
            OperationResult::DeleteConsumer(done) => {
                let text = format!("deleted, with {} pending entries", done.pending);
                out.result(text, json!({ "pending": done.pending, "log_index": done.receipt.log_index }))?;
            }
            _ => return Err(mismatch()),
        }
        if more {
            out.more()?;
        }
        Ok(())
    }
}

/// Delivers entries to a consumer of a group (XREADGROUP)
///
/// The streams come last, because there can be several: `millstream read-group billing worker-1 'orders=>'`
#[derive(Args)]
pub(crate) struct ReadGroup {
    /// The group, which must exist on every stream
    group: String,
    /// The consumer; created if it does not exist
    consumer: String,
    /// > for entries that were never delivered (quote it), or an id or time for the consumer's own pending ones after it
    #[arg(value_name = "STREAM=ID", required = true, value_parser = parse::group_read_from)]
    streams: Vec<ReadFrom>,
    /// At most N entries of each stream [default: 100]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    count: Option<u32>,
    /// At most N entries of all streams together, not fewer than --count [default: no limit]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=640_000))]
    total_count: Option<u32>,
    /// At most this many bytes of fields in total, but at least one entry [default: the server's limit]
    #[arg(long, value_name = "BYTES", value_parser = parse::positive_bytes)]
    max_bytes: Option<u64>,
    /// First deliver pending entries of any consumer that were returned by nack, or not delivered for at least this long, such as 5m.
    /// Each entry then shows how often it was delivered before
    #[arg(long, value_name = "TIME", value_parser = parse::milliseconds)]
    claim: Option<Duration>,
    /// If there are no entries, wait up to this long, such as 6s; 0 is an hour
    #[arg(long, value_name = "TIME", value_parser = parse::block)]
    block: Option<Duration>,
    /// Acknowledge entries on delivery (NOACK)
    #[arg(long)]
    no_ack: bool,
}

impl Verb for ReadGroup {
    fn operation(&self) -> Result<Operation, CliError> {
        let mut read = millstream_client::ReadGroup::new(&self.group, &self.consumer).count(self.count.unwrap_or(0));
        for ReadFrom { stream, from } in &self.streams {
            read = match from {
                From::After(id) => read.pending_after(stream, *id),
                From::New | From::Last => read.new_entries(stream),
            };
        }
        if let Some(block) = self.block {
            read = read.wait(block);
        }
        if let Some(idle) = self.claim {
            read = read.claim(idle);
        }
        if self.no_ack {
            read = read.no_ack();
        }
        Ok(read.total_count(self.total_count.unwrap_or(0)).max_bytes(self.max_bytes.unwrap_or(0)).into())
    }

    fn print(&self, result: OperationResult, out: &mut Output) -> Result<(), CliError> {
        let OperationResult::ReadGroup(answer) = result else { return Err(mismatch()) };
        for delivery in &answer.streams {
            let source = Source { stream: &delivery.stream, one_of_several: 1 < self.streams.len() };
            for delivered in &delivery.entries {
                out.delivered(source, delivered)?;
            }
        }
        if answer.more {
            out.more()?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_start_of_a_group_is_an_id_or_a_time() {
        let after = |ms, seq| describe_start(GroupPosition::After(EntryId::new(ms, seq)), None);
        assert_eq!(after(0, 0).1, "with the first entry");
        assert_eq!(after(5, 1), ("5-1".to_owned(), "after 5-1".to_owned()));
        assert_eq!(after(999, u64::MAX), describe_start(GroupPosition::End, Some(EntryId::new(1_000, 0))));
        assert_eq!(describe_start(GroupPosition::End, None).0, "$");
    }
}
