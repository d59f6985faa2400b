//! The selection of entries by time and by field.

use std::process::Command;

use crate::support::Cluster;
use crate::{json_lines, millstream, millstream_with, stdout};

/// The time of the entries of the fake nodes, and the milliseconds around it.
const BEFORE: &str = "1970-01-01T00:00:00Z";
const AT: &str = "1970-01-01T00:00:00.001Z";
const AFTER: &str = "1970-01-01T00:00:00.002Z";

#[tokio::test(flavor = "multi_thread")]
async fn times_bound_a_range() {
    let node = Cluster::default().start_tcp().await;
    for (arguments, entries) in [
        (format!("range s --since {AT} --until {AT}"), 5),
        (format!("range s {AT} {AT}"), 5),
        (format!("range s ({AT} +"), 0),
        (format!("range s --since {AFTER}"), 0),
        (format!("range s --until {BEFORE}"), 0),
        ("range s --since 10m".to_owned(), 0),
        ("range s --until 10m --rev".to_owned(), 5),
        (format!("schedule list s --until {BEFORE}"), 0),
        ("schedule list s --until 1h".to_owned(), 2),
    ] {
        assert_eq!(json_lines(&node, &arguments).len(), entries, "{arguments}");
    }
    for (arguments, problem) in [
        ("range s --since 5m --until 10m", "--since is later than --until"),
        ("range s --since 10", "expected a time such as 10m"),
        ("tail s --since 2026-02-30", "expected a date"),
        ("schedule add s a=b --at 10m", "expected milliseconds since the Unix epoch, or a date"),
    ] {
        let (code, _, stderr) = millstream(&node, &arguments.split(' ').collect::<Vec<_>>());
        assert_eq!((code, stderr.contains(problem)), (2, true), "{stderr}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_time_without_an_offset_is_in_the_local_zone() {
    let cluster = Cluster::default();
    let node = cluster.start_tcp().await;
    let schedule = |zone| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_millstream"));
        command.args(["schedule", "add", "s", "a=b", "--at", "1970-01-02", "--endpoints", &node]).env("TZ", zone);
        command.output().expect("the binary runs").status.code()
    };
    assert_eq!([schedule("XYZ-2"), schedule("No/Where")], [Some(0), Some(2)]);
    let requests = cluster.delivery_requests();
    assert!(matches!(&requests[..], [request] if request.contains("UnixMs(79200000)")), "{requests:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_redrive_until_the_future_ends_at_the_last_dead_letter() {
    let cluster = Cluster::default();
    let node = cluster.start_tcp().await;
    for (until, end) in [(AT, "ms: 1, seq: 18446744073709551615"), ("2999-01-01", "ms: 0, seq: 0")] {
        stdout(&node, &format!("redrive s g --dead-letter-stream dead --until {until}"));
        let request = cluster.delivery_requests().pop().expect("a request");
        assert!(request.contains(end), "{request}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_filter_selects_entries_and_the_count_applies_to_them() {
    let cluster = Cluster::default();
    let node = cluster.start_tcp().await;
    assert_eq!(stdout(&node, "range s --where n=4 --count 1 --output text"), "1-4 n=4\n");
    assert_eq!(cluster.seen("range").len(), 2, "it stops at the page with the match");
    assert_eq!(stdout(&node, "range s --where n=4 --where n=3"), "");
    assert_eq!(millstream_with(&node, &["batch", "-"], "range s --where n=4").0, 2);

    for fields in ["a=1 b=1", "a=2 b=1", "a=1 b=2", "a=1 b=1", "a=1 b=1"] {
        stdout(&node, &format!("append bench {fields}"));
    }
    let found = stdout(&node, &format!("tail bench --since {BEFORE} --where a=1 --where b=1 --count 2 --output text"));
    assert_eq!(found, "1-1 a=1 b=1\n1-4 a=1 b=1\n");
}
