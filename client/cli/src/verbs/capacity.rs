//! `capacity`: the limits at which a stream refuses new entries.

use clap::Args;
use millstream_client::{Capacity, CapacityInfo, Client};
use serde_json::{Value, json};

use crate::error::CliError;
use crate::output::Output;
use crate::parse;

/// Sets the limits at which a stream refuses new entries, so that its producers wait (XCAPACITY)
///
/// The flags replace all limits, and delete no entry. Without flags, it shows the limits and how full the stream is.
#[derive(Args)]
pub(crate) struct CapacityVerb {
    /// The stream
    stream: String,
    /// The stream is full with N entries; trims and deletions make room
    #[arg(long, value_name = "N")]
    maxlen: Option<u64>,
    /// The stream is full at this size, such as 256MiB; trims and deletions make room
    #[arg(long, value_name = "SIZE", value_parser = parse::bytes::<u64>)]
    max_bytes: Option<u64>,
    /// The stream is full when a group has N unread and pending entries; acknowledgements make room
    #[arg(long, value_name = "N")]
    max_unfinished: Option<u64>,
    /// Remove all limits
    #[arg(long, conflicts_with_all = ["maxlen", "max_bytes", "max_unfinished"])]
    off: bool,
}

impl CapacityVerb {
    pub(crate) async fn run(self, client: &Client, out: &mut Output) -> Result<(), CliError> {
        if let Some(capacity) = capacity_of(self.maxlen, self.max_bytes, self.max_unfinished, self.off) {
            let receipt = client.set_capacity(self.stream, capacity).await?;
            let json = json!({ "capacity": capacity_as_json(&capacity), "log_index": receipt.log_index });
            return Ok(out.result(format!("{:<16}{}", "capacity", capacity_as_text(&capacity)), json)?);
        }
        let CapacityInfo { capacity, length, bytes, unfinished, full, .. } = client.get_capacity(self.stream).await?;
        let mut lines = vec![format!("{:<16}{}", "capacity", capacity_as_text(&capacity))];
        let mut json = json!({ "capacity": capacity_as_json(&capacity) });
        for (name, value) in [
            ("length", Value::from(length)),
            ("bytes", bytes.into()),
            ("unfinished", unfinished.into()),
            ("full", full.into()),
        ] {
            lines.push(format!("{name:<16}{value}"));
            json[name] = value;
        }
        Ok(out.result(lines.join("\n"), json)?)
    }
}

/// The same flags for `defaults set`, where those of the retention have the short names.
#[derive(Args)]
pub(super) struct CapacityArgs {
    /// Capacity: the stream is full with N entries
    #[arg(long, value_name = "N")]
    capacity_maxlen: Option<u64>,
    /// Capacity: the stream is full at this size, such as 256MiB
    #[arg(long, value_name = "SIZE", value_parser = parse::bytes::<u64>)]
    capacity_max_bytes: Option<u64>,
    /// Capacity: the stream is full when a group has N unread and pending entries
    #[arg(long, value_name = "N")]
    max_unfinished: Option<u64>,
    /// Streams get no capacity
    #[arg(long, conflicts_with_all = ["capacity_maxlen", "capacity_max_bytes", "max_unfinished"])]
    no_capacity: bool,
}

impl CapacityArgs {
    pub(super) fn capacity(&self) -> Option<Capacity> {
        capacity_of(self.capacity_maxlen, self.capacity_max_bytes, self.max_unfinished, self.no_capacity)
    }
}

/// `None` if no flag is given.
fn capacity_of(length: Option<u64>, bytes: Option<u64>, unfinished: Option<u64>, off: bool) -> Option<Capacity> {
    let mut capacity = Capacity::new();
    (capacity.max_length, capacity.max_bytes, capacity.max_unfinished) = (length, bytes, unfinished);
    (off || capacity != Capacity::new()).then_some(capacity)
}

pub(super) fn capacity_as_json(capacity: &Capacity) -> Value {
    let Capacity { max_length, max_bytes, max_unfinished, .. } = capacity;
    json!({ "max_length": max_length, "max_bytes": max_bytes, "max_unfinished": max_unfinished })
}

pub(super) fn capacity_as_text(capacity: &Capacity) -> String {
    let limits = [
        (capacity.max_length, "entries"),
        (capacity.max_bytes, "bytes"),
        (capacity.max_unfinished, "unfinished entries"),
    ];
    let limits: Vec<String> = limits.into_iter().filter_map(|(max, unit)| Some(format!("{} {unit}", max?))).collect();
    if limits.is_empty() { "none".to_owned() } else { limits.join(", ") }
}
