//! Compares what the users do, for the command line, the console and the metrics.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use millstream_proto::admin::v1::UserUsage;

/// Rough costs in the time of a node. They only decide the order of the users.
const CALL_US: u64 = 10;
const CONNECTION_US: u64 = 100;
const BYTES_PER_US: u64 = 100;

/// What a user has done since an `earlier` reading at the same node. A lower counter means that the node has restarted meanwhile.
pub fn since(now: &UserUsage, earlier: Option<&UserUsage>) -> UserUsage {
    let mut change = now.clone();
    if let Some(mut earlier) = earlier.filter(|earlier| earlier.calls <= now.calls).cloned() {
        for (count, before) in counters(&mut change).into_iter().zip(counters(&mut earlier)) {
            *count = count.saturating_sub(*before);
        }
    }
    change
}

/// The sum for each user, the one with the most load first.
pub fn busiest_first(readings: impl Iterator<Item = UserUsage>) -> Vec<UserUsage> {
    let mut sums = BTreeMap::<String, UserUsage>::new();
    for mut reading in readings {
        let sum = sums.entry(reading.user.clone()).or_default();
        sum.connections = sum.connections.saturating_add(reading.connections);
        for (sum, count) in counters(sum).into_iter().zip(counters(&mut reading)) {
            *sum = sum.saturating_add(*count);
        }
        sum.user = reading.user;
    }
    let mut sums: Vec<_> = sums.into_values().collect();
    sums.sort_by_key(|usage| Reverse(load(usage)));
    sums
}

fn counters(usage: &mut UserUsage) -> [&mut u64; 6] {
    let UserUsage { calls, errors, received_bytes, sent_bytes, script_us, throttled_us, .. } = usage;
    [calls, errors, received_bytes, sent_bytes, script_us, throttled_us]
}

/// A user that is being delayed counts with the load that it tries to cause.
fn load(usage: &UserUsage) -> u64 {
    let parts = [
        usage.calls.saturating_mul(CALL_US),
        usage.connections.saturating_mul(CONNECTION_US),
        usage.received_bytes.saturating_add(usage.sent_bytes) / BYTES_PER_US,
        usage.script_us,
        usage.throttled_us,
    ];
    parts.into_iter().fold(0, u64::saturating_add)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_present_load_of_all_nodes_decides_the_order() {
        let usage =
            |user: &str, calls| UserUsage { user: user.to_owned(), calls, connections: 1, ..Default::default() };
        let changes = [
            since(&usage("a", 9_000), Some(&usage("a", 8_990))),
            since(&usage("b", 70), None),
            since(&usage("b", 30), Some(&usage("b", 500))),
        ];
        assert_eq!(
            busiest_first(changes.into_iter()),
            [UserUsage { connections: 2, ..usage("b", 100) }, usage("a", 10)]
        );
    }
}
