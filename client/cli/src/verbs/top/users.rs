//! The users as `top` shows them.

use std::collections::BTreeMap;
use std::time::Instant;

use millstream_health::usage;
use millstream_proto::admin::v1::{NodeUsage, UserUsage};
use millstream_text::{number, size};
use serde_json::{Value, json};

use crate::table::Align::{Left, Right};
use crate::table::Table;

/// The table has the users with the most load. JSON has all.
const ROWS_MAX: usize = 5;

/// The counters of the nodes, and when they were asked for.
pub(super) type Reading = (Instant, Vec<NodeUsage>);

#[derive(Default)]
pub(super) struct Users {
    previous: Option<Reading>,
    /// What each user has done between the last two readings, the one with the most load first.
    rows: Vec<UserUsage>,
    /// The time between those readings.
    seconds: Option<f64>,
}

impl Users {
    /// `None`: the call has failed, for example without the permission.
    pub(super) fn record(&mut self, reading: Option<Reading>) {
        let previous = std::mem::take(self).previous;
        let Some((at, nodes)) = &reading else { return };
        let mut changes = Vec::new();
        for node in nodes {
            // A node that was missing has no rates yet.
            let earlier = previous.iter().flat_map(|(_, nodes)| nodes).find(|it| it.node_id == node.node_id);
            let earlier: BTreeMap<_, _> = earlier.unwrap_or(node).users.iter().map(|it| (&it.user, it)).collect();
            changes.extend(node.users.iter().map(|it| usage::since(it, earlier.get(&it.user).copied())));
        }
        self.rows = usage::busiest_first(changes.into_iter());
        self.seconds = previous.map(|(before, _)| (*at - before).as_secs_f64()).filter(|seconds| 0.0 < *seconds);
        self.previous = reading;
    }

    /// The titles and the rows. Empty if all clients are the default user.
    pub(super) fn lines(&self) -> Vec<String> {
        if self.rows.iter().all(|row| row.user == "default") {
            return Vec::new();
        }
        let rate =
            |count, format: fn(u64) -> String| self.rate(count).map_or("-".to_owned(), |it| format(it.ceil() as u64));
        let percent = |us_per_second| format!("{} %", (us_per_second + 5_000) / 10_000);
        let row = |it: &UserUsage| {
            [
                it.user.clone(),
                number::grouped(it.connections),
                rate(it.calls, number::grouped),
                rate(it.errors, number::grouped),
                rate(it.received_bytes, size::format),
                rate(it.sent_bytes, size::format),
                rate(it.script_us, percent),
                rate(it.throttled_us, percent),
            ]
        };
        let numbers = ["connections", "calls/s", "errors/s", "received/s", "sent/s", "scripts", "throttled"];
        let titles = [("user", Left)].into_iter().chain(numbers.map(|title| (title, Right)));
        Table::new(titles, self.rows.iter().take(ROWS_MAX).map(row)).lines().collect()
    }

    /// Null after a failed call.
    pub(super) fn as_json(&self) -> Value {
        let row = |it: &UserUsage| {
            json!({
                "user": it.user,
                "connections": it.connections,
                "calls_per_second": self.rate(it.calls),
                "errors_per_second": self.rate(it.errors),
                "received_bytes_per_second": self.rate(it.received_bytes),
                "sent_bytes_per_second": self.rate(it.sent_bytes),
                "script_share": self.rate(it.script_us).map(|us| us / 1e6),
                "throttled_share": self.rate(it.throttled_us).map(|us| us / 1e6),
            })
        };
        if self.previous.is_some() { self.rows.iter().map(row).collect() } else { Value::Null }
    }

    fn rate(&self, count: u64) -> Option<f64> {
        Some(count as f64 / self.seconds?)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn a_node_that_returns_adds_nothing_to_the_rates() {
        let node = |node_id, calls| {
            let usage =
                UserUsage { user: "a".into(), connections: 1, calls, script_us: 1_000 * calls, ..Default::default() };
            NodeUsage { node_id, users: vec![usage] }
        };
        let row = |users: &Users| users.lines()[1].split_whitespace().collect::<Vec<_>>().join(" ");
        let (mut users, start) = (Users::default(), Instant::now());
        users.record(Some((start, vec![node(1, 100)])));
        assert_eq!(row(&users), "a 1 - - - - - -");
        users.record(Some((start + Duration::from_secs(2), vec![node(1, 300), node(2, 9_000)])));
        assert_eq!(row(&users), "a 2 100 0 0 B 0 B 10 % 0 %");
        users.record(None);
        assert_eq!((users.lines().len(), users.as_json()), (0, Value::Null));
    }
}
