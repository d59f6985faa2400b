//! `report`: the groups of all streams, the worst first.

use clap::Args;
use millstream_client::{Client, GroupHealth, GroupReport};
use millstream_text::escape::bytes_as_text;
use serde_json::{Value, json};

use crate::error::CliError;
use crate::output::{Format, Output, warn};
use crate::table::Align::{Left, Right};
use crate::table::Table;

/// For this long after a loss, the server reports a group as behind.
const RECENT_LOSS_MS: u64 = 3_600_000;
/// The most groups in one response.
const PAGE_MAX: u32 = 10_000;

const AFTER_HELP: &str = "\
Conditions, the worst first:
  stuck         a consumer has kept an entry for 30s, or entries have waited that long while no consumer received any
  paused        the group is paused
  behind        an entry that is not processed is older than 30s, or unread entries were trimmed in the last hour
  dead letters  the group has dead letters
  ok            none of these
Notes beside a condition:
  N lost        this many entries were trimmed before the group read them, the last one within an hour
  stream full   the stream is at its capacity, and refuses appends
`millstream explain STREAM GROUP` tells more.";

/// Lists the groups of all streams with their lag, pending entries and dead letters, the worst first
#[derive(Args)]
#[command(after_help = AFTER_HELP)]
pub(crate) struct Report {
    /// Only streams whose names have this prefix
    #[arg(long, default_value = "")]
    prefix: String,
    /// Only the N worst groups [default: all]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    count: Option<u32>,
}

impl Report {
    pub(crate) async fn run(self, client: &Client, out: &mut Output) -> Result<(), CliError> {
        let count = self.count.unwrap_or(u32::MAX);
        let first = millstream_client::Report::worst_first().prefix(&self.prefix).count(count.min(PAGE_MAX));
        let page = client.report(first).await?;
        let wanted = page.totals.map_or(0, |totals| totals.groups).min(count.into());
        let groups = if (page.groups.len() as u64) < wanted {
            client.report_all(&self.prefix, Some(count as usize)).await?
        } else {
            page.groups
        };
        match out.format() {
            Format::Json => groups.iter().try_for_each(|group| out.json(as_json(group)))?,
            Format::Text if groups.is_empty() => out.text(&no_groups(&self.prefix))?,
            Format::Text => out.text_table(&table(&groups))?,
        }
        // Programs expect a group in each line of the output.
        out.flush()?;
        for waiting in &page.waiting_for_group {
            warn(format_args!(
                "{} has no group, so its retention deletes nothing (length {}); create a group at the position 0",
                bytes_as_text(waiting.stream.as_bytes()),
                waiting.length
            ));
        }
        Ok(())
    }
}

fn table(groups: &[GroupReport]) -> Table {
    let titles = [
        ("stream", Left),
        ("group", Left),
        ("health", Left),
        ("lag", Right),
        ("pending", Right),
        ("oldest pending", Left),
        ("age", Right),
        ("dead letters", Right),
        ("consumers", Right),
    ];
    let row = |group: &GroupReport| {
        [
            group.stream.clone(),
            group.group.clone(),
            health(group),
            group.lag.to_string(),
            group.pending.to_string(),
            group.oldest_pending_id.map_or("-".to_owned(), |id| id.to_string()),
            age(group.oldest_pending_ms),
            group.dead_letters.to_string(),
            group.consumers.to_string(),
        ]
    };
    Table::new(titles, groups.iter().map(row))
}

pub(crate) fn as_json(group: &GroupReport) -> Value {
    json!({
        "stream": group.stream,
        "group": group.group,
        "health": group.health.name(),
        "lag": group.lag,
        "pending": group.pending,
        "oldest_pending_id": group.oldest_pending_id.map(|id| id.to_string()),
        "oldest_pending_ms": group.oldest_pending_ms,
        "waiting_ms": group.waiting_ms,
        "dead_letters": group.dead_letters,
        "consumers": group.consumers,
        "entries_added": group.entries_added,
        "trimmed_unread": group.trimmed_unread,
        "trimmed_unread_ago_ms": group.trimmed_unread_ago_ms,
        "stream_full": group.stream_full,
    })
}

/// The condition with its notes. A note replaces "ok".
pub(crate) fn health(group: &GroupReport) -> String {
    let mut parts = Vec::new();
    if group.trimmed_unread_ago_ms.is_some_and(|ms| ms < RECENT_LOSS_MS) {
        parts.push(format!("{} lost", group.trimmed_unread));
    }
    if group.stream_full {
        parts.push("stream full".to_owned());
    }
    if parts.is_empty() || group.health != GroupHealth::Ok {
        parts.insert(0, group.health.name().replace('_', " "));
    }
    parts.join(", ")
}

/// Milliseconds in their two largest units, rounded down; `-` if they are unknown.
pub(crate) fn age(ms: Option<u64>) -> String {
    ms.map_or_else(|| "-".to_owned(), millstream_text::duration::compact)
}

/// The line that replaces an empty table.
pub(crate) fn no_groups(prefix: &str) -> String {
    match prefix {
        "" => "no groups; `millstream group create STREAM GROUP` creates one".to_owned(),
        prefix => format!("no groups on streams with the prefix {}", bytes_as_text(prefix.as_bytes())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_recent_loss_and_a_full_stream_are_noted() {
        let mut group = GroupReport::default();
        (group.health, group.trimmed_unread, group.trimmed_unread_ago_ms) = (GroupHealth::Behind, 7, Some(0));
        assert_eq!(health(&group), "behind, 7 lost");
        (group.health, group.stream_full, group.trimmed_unread_ago_ms) = (GroupHealth::Ok, true, Some(RECENT_LOSS_MS));
        assert_eq!(health(&group), "stream full");
    }

    #[test]
    fn ages_have_at_most_two_units() {
        let ages = [0, 999, 59_999, 60_000, 3_599_000, 3_660_000, 90_000_000].map(|ms| age(Some(ms)));
        assert_eq!(ages, ["0ms", "999ms", "59s", "1m00s", "59m59s", "1h01m", "1d01h"]);
    }
}
