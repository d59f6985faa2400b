//! `info`: the description of a stream.

use clap::Args;
use millstream_client::{
    Capacity, Client, ConsumerDetails, Entry, Error, GroupDetails, InspectStream, Operation, OperationResult,
    PendingDetails, StreamDetails, StreamInfo, proto as pb,
};
use millstream_text::escape;
use serde_json::{Value, json};

use crate::error::CliError;
use crate::output::{Output, entry_as_json, fields_as_text};
use crate::verb::{Verb, mismatch};
use crate::verbs::capacity::{capacity_as_json, capacity_as_text};
use crate::verbs::settings::{config_as_json, idempotency_as_text, retention_as_text};

/// Describes a stream (XLEN, XINFO STREAM), optionally in full (FULL)
#[derive(Args)]
pub(crate) struct Info {
    /// The stream
    stream: String,
    /// Also show its first entries, its groups, their consumers and pending entries
    #[arg(long)]
    full: bool,
    /// With --full: show at most N entries, and N pending entries of each group and consumer [default: 10]
    #[arg(long, value_name = "N", requires = "full", value_parser = clap::value_parser!(u32).range(1..=10_000))]
    count: Option<u32>,
}

impl Verb for Info {
    fn operation(&self) -> Result<Operation, CliError> {
        if !self.full {
            return Ok(Operation::get_stream(&self.stream));
        }
        Ok(InspectStream::of(&self.stream).count(self.count.unwrap_or(0)).into())
    }

    fn print(&self, result: OperationResult, out: &mut Output) -> Result<(), CliError> {
        let (text, json) = describe(result)?;
        Ok(out.result(text, json)?)
    }
}

impl Info {
    /// Also shows the capacity, the schedules and whether the retention waits, which a batch cannot read.
    pub(crate) async fn run(&self, client: &Client, out: &mut Output) -> Result<(), CliError> {
        let (mut text, mut json) = describe(client.perform(self.operation()?).await?)?;
        match client.get_capacity(&self.stream).await {
            Ok(info) => {
                if info.capacity != Capacity::new() {
                    let full = if info.full { "; the stream is full" } else { "" };
                    text.push_str(&format!("\ncapacity        {}{full}", capacity_as_text(&info.capacity)));
                    json["capacity"] = capacity_as_json(&info.capacity);
                    json["capacity"]["full"] = info.full.into();
                }
                if info.waits_for_group {
                    text.push_str("\nwaits for group yes: the retention deletes nothing until the stream has a group");
                }
                json["waits_for_group"] = info.waits_for_group.into();
            }
            // The user may lack the permission.
            Err(Error::Refused { .. }) => {}
            Err(error) => return Err(error.into()),
        }
        match self.count_schedules(client).await {
            Ok((entries, named)) => {
                if 0 < entries || 0 < named {
                    text.push_str(&format!("\nscheduled       entries: {entries}; named schedules: {named}"));
                }
                json["scheduled_entries"] = entries.into();
                json["named_schedules"] = named.into();
            }
            // The user may lack the permission.
            Err(Error::Refused { .. }) => {}
            Err(error) => return Err(error.into()),
        }
        Ok(out.result(text, json)?)
    }

    /// The numbers of scheduled entries and of named schedules.
    async fn count_schedules(&self, client: &Client) -> Result<(u64, u64), Error> {
        let entries = pb::ListScheduledRequest { stream: self.stream.clone(), count: 1, ..Default::default() };
        let named = pb::ListSchedulesRequest { stream: self.stream.clone(), count: 1, ..Default::default() };
        Ok((client.call(entries).await?.total, client.call(named).await?.total))
    }
}

fn describe(result: OperationResult) -> Result<(String, Value), CliError> {
    match result {
        OperationResult::GetStream(info) => Ok(describe_info(&info)),
        OperationResult::InspectStream(details) => Ok(describe_details(&details)),
        _ => Err(mismatch()),
    }
}

fn describe_info(info: &StreamInfo) -> (String, Value) {
    let entry = |entry: &Option<Entry>| {
        entry.as_ref().map_or("-".to_owned(), |entry| format!("{}{}", entry.id, fields_as_text(entry)))
    };
    let first = entry(&info.first_entry);
    let last = entry(&info.last_entry);
    let mut json = info_as_json(info);
    json["first_entry"] = info.first_entry.as_ref().map(entry_as_json).into();
    json["last_entry"] = info.last_entry.as_ref().map(entry_as_json).into();
    (format!("{}\nfirst entry     {first}\nlast entry      {last}", info_as_text(info)), json)
}

fn info_as_json(info: &StreamInfo) -> Value {
    let producers = json!({
        "producers": info.producers.producers,
        "keys": info.producers.keys,
        "keys_added": info.producers.keys_added,
        "duplicates": info.producers.duplicates,
    });
    json!({
        "stream": info.stream,
        "length": info.length,
        "bytes": info.bytes,
        "last_id": info.last_id.to_string(),
        "max_deleted_id": info.max_deleted_id.to_string(),
        "entries_added": info.entries_added,
        "groups": info.groups,
        "last_change_index": info.last_change_index,
        "config": config_as_json(&info.config),
        "producers": producers,
    })
}

fn info_as_text(info: &StreamInfo) -> String {
    let config = &info.config;
    let producers = &info.producers;
    let rows = [
        ("stream", escape::line(&info.stream).into_owned()),
        ("length", info.length.to_string()),
        ("bytes", info.bytes.to_string()),
        ("last id", info.last_id.to_string()),
        ("max deleted id", info.max_deleted_id.to_string()),
        ("entries added", info.entries_added.to_string()),
        ("groups", info.groups.to_string()),
        ("last change", format!("log index {}", info.last_change_index)),
        ("retention", retention_as_text(&config.retention)),
        ("idempotency", idempotency_as_text(config)),
        (
            "producers",
            format!(
                "{} with {} keys; {} appends ever, {} duplicates",
                producers.producers, producers.keys, producers.keys_added, producers.duplicates
            ),
        ),
    ];
    rows.map(|(name, value)| format!("{name:<16}{value}")).join("\n")
}

fn describe_details(details: &StreamDetails) -> (String, Value) {
    let mut text = vec![info_as_text(&details.info)];
    text.extend(details.entries.iter().map(|entry| format!("entry           {}{}", entry.id, fields_as_text(entry))));
    text.extend(details.groups.iter().map(group_as_text));
    if details.truncated {
        text.push("(more)".to_owned());
    }
    let mut json = info_as_json(&details.info);
    json["entries"] = details.entries.iter().map(entry_as_json).collect();
    json["group_details"] = details.groups.iter().map(group_as_json).collect();
    json["truncated"] = details.truncated.into();
    (text.join("\n"), json)
}

fn group_as_text(group: &GroupDetails) -> String {
    let number = |number: Option<u64>| number.map_or("-".to_owned(), |number| number.to_string());
    let mut text = format!(
        "group           {}: after {}, read {}, lag {}, pending {}, released {}",
        escape::line(&group.group),
        group.last_delivered_id,
        number(group.entries_read),
        number(group.lag),
        group.pending_count,
        group.released_count
    );
    for PendingDetails { id, consumer, delivered_ms, delivery_count, .. } in &group.pending {
        let owner = match consumer {
            Some(consumer) => format!("of {}, delivered at {delivered_ms}", escape::line(consumer)),
            None => "given back".to_owned(),
        };
        text.push_str(&format!("\n  pending       {id} {owner}, {delivery_count} times"));
    }
    for ConsumerDetails { consumer, seen_ms, active_ms, pending_count, .. } in &group.consumers {
        let consumer = escape::line(consumer);
        let active = number(*active_ms);
        text.push_str(&format!(
            "\n  consumer      {consumer}: pending {pending_count}, seen {seen_ms}, active {active}"
        ));
    }
    text
}

fn group_as_json(group: &GroupDetails) -> Value {
    let pending = |pending: &PendingDetails| {
        json!({
            "id": pending.id.to_string(),
            "consumer": pending.consumer,
            "delivered_ms": pending.delivered_ms,
            "delivery_count": pending.delivery_count,
        })
    };
    let consumer = |consumer: &ConsumerDetails| {
        json!({
            "consumer": consumer.consumer,
            "seen_ms": consumer.seen_ms,
            "active_ms": consumer.active_ms,
            "pending_count": consumer.pending_count,
            "pending": consumer.pending.iter().map(pending).collect::<Value>(),
        })
    };
    json!({
        "group": group.group,
        "last_delivered_id": group.last_delivered_id.to_string(),
        "entries_read": group.entries_read,
        "lag": group.lag,
        "pending_count": group.pending_count,
        "released_count": group.released_count,
        "pending": group.pending.iter().map(pending).collect::<Value>(),
        "consumers": group.consumers.iter().map(consumer).collect::<Value>(),
    })
}
