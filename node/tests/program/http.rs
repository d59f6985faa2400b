//! Health checks, metrics and traces over HTTP.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, UNIX_EPOCH};

use futures::StreamExt;
use millstream_client::{Append, CreateGroup, EntryId, GroupPosition, ReadGroup};
use millstream_node::config::{Engine, TraceOptions};
use millstream_node::world::{BoxedIo, Net};
use serde_json::Value;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::diagnostics::prepare;
use crate::resp::support::{Redis, with_resp};
use crate::security::tls::Ca;
use crate::support::{Cluster, Port, client_address, run};

const ADDRESS: &str = "metrics:1";
/// The cluster's time follows only larger steps of the wall clock, so even a single node can have this offset.
const CLOCK_TOLERANCE_MS: i64 = 100;

/// The status line and the body of the response.
async fn ask(cluster: &Cluster, request: &str) -> (String, String) {
    ask_with(cluster, request, "").await
}

/// The same with further `headers`, each with its line end.
async fn ask_with(cluster: &Cluster, request: &str, headers: &str) -> (String, String) {
    let mut io = cluster.client_options([1]).connector.connect(ADDRESS).await.expect("somebody listens");
    let request = format!("{request} HTTP/1.1\r\nHost: metrics\r\n{headers}Connection: close\r\n\r\n");
    io.write_all(request.as_bytes()).await.expect("sent");
    let mut response = String::new();
    io.read_to_string(&mut response).await.expect("received");
    let (head, body) = response.split_once("\r\n\r\n").expect("a head");
    (head.lines().next().unwrap_or_default().to_owned(), body.to_owned())
}

#[test]
fn a_node_reports_its_health_and_metrics() {
    let cluster = Cluster::start(1, |config| {
        with_resp(config);
        config.http_listen = Some(ADDRESS.into());
    });
    run(async {
        let client = cluster.client([1]);
        for _ in 0..3 {
            client.append(Append::to("orders").field("a", "b")).await.expect("appended");
        }
        client
            .create_group(CreateGroup::new("orders", "billing", GroupPosition::After(EntryId::MIN)))
            .await
            .expect("created");
        client.read_group(ReadGroup::new("billing", "ada").new_entries("orders").count(2)).await.expect("read");
        let mut redis = Redis::connect(&cluster, 1);
        assert!(redis.ask("XRANGE orders - +").await.starts_with('['));
        assert!(redis.ask("XADD orders 1-1 a b").await.starts_with("-ERR"));
        redis.ask_all(&["XGROUP POLICY orders billing MAXINFLIGHT 9", "XSCHEDULE ADD orders DELAY 3600000 a b"]).await;

        assert_eq!(ask(&cluster, "GET /livez").await.0, "HTTP/1.1 200 OK");
        assert_eq!(ask(&cluster, "GET /readyz").await.0, "HTTP/1.1 200 OK");
        assert_eq!(ask(&cluster, "GET /").await.0, "HTTP/1.1 404 Not Found");
        assert_eq!(ask(&cluster, "POST /metrics").await.0, "HTTP/1.1 405 Method Not Allowed");
        let (status, text) = ask(&cluster, "GET /metrics").await;
        assert_eq!(status, "HTTP/1.1 200 OK");
        for line in [
            "millstream_is_leader 1.0",
            "millstream_members{role=\"voter\"} 1.0",
            "millstream_failures_tolerated 0.0",
            "millstream_calls_total{operation=\"append\",outcome=\"ok\"} 3",
            "millstream_calls_total{operation=\"append\",outcome=\"refused\"} 1",
            "millstream_calls_total{operation=\"range\",outcome=\"ok\"} 1",
            "millstream_redis_clients 1.0",
            "millstream_call_seconds_count{operation=\"append\"} 4",
            "millstream_events_total{event=\"cluster_formed\"} 1",
            "millstream_stream_entries{stream=\"orders\"} 3.0",
            "millstream_stream_appended_total{stream=\"orders\"} 3",
            "millstream_group_lag_entries{stream=\"orders\",group=\"billing\"} 1.0",
            "millstream_group_pending_entries{stream=\"orders\",group=\"billing\"} 2.0",
            "millstream_group_stage_entries{stream=\"orders\",group=\"billing\",stage=\"in_flight\"} 2.0",
            "millstream_group_circuit_open{stream=\"orders\",group=\"billing\"} 0.0",
            "millstream_group_dead_letters_total{stream=\"orders\",group=\"billing\"} 0",
            "millstream_stream_scheduled_entries{stream=\"orders\"} 1.0",
        ] {
            assert!(text.lines().any(|found| found == line), "{line} is missing:\n{text}");
        }
        let offset = text.lines().find_map(|line| line.strip_prefix("millstream_clock_offset_seconds "));
        let offset_ms = 1_000.0 * offset.expect("an offset").parse::<f64>().expect("a number");
        assert!(offset_ms.abs() <= CLOCK_TOLERANCE_MS as f64, "{offset_ms}");
    });
}

async fn assert_metrics(cluster: &Cluster, lines: &[&str]) {
    let (_, text) = ask(cluster, "GET /metrics").await;
    for line in lines {
        assert!(text.lines().any(|found| found == *line), "{line} is missing:\n{text}");
    }
}

#[test]
fn metrics_close_when_clients_are_restricted() {
    for rule in ["off", ">secret", "resetkeys"] {
        let cluster = Cluster::start(1, |config| {
            with_resp(config);
            config.http_listen = Some(ADDRESS.into());
        });
        run(async {
            let mut redis = Redis::connect(&cluster, 1);
            prepare(&mut redis, &["XADD orders 1 a b", "ACL SETUSER admin on >pw ~* +@all", "AUTH admin pw"]).await;
            assert!(ask(&cluster, "GET /metrics").await.1.contains("orders"));
            prepare(&mut redis, &[&format!("ACL SETUSER default {rule}")]).await;
            let (status, text) = ask(&cluster, "GET /metrics").await;
            assert_eq!(status, "HTTP/1.1 401 Unauthorized", "{rule}");
            assert!(text.contains("--metrics-token-file") && !text.contains("orders"), "{text}");
            assert_eq!(ask(&cluster, "GET /livez").await.0, "HTTP/1.1 200 OK");
        });
    }
}

#[test]
fn metrics_need_the_token_that_is_in_the_file_now() {
    let file = tempfile::NamedTempFile::new().expect("a file");
    let cluster = Cluster::start(1, |config| {
        config.http_listen = Some(ADDRESS.into());
        config.security.metrics_token_file = Some(file.path().to_owned());
    });
    run(async {
        cluster.client([1]).append(Append::to("orders").field("a", "b")).await.expect("appended");
        for (content, headers, is_served) in [
            ("the-first-token-1\n", "Authorization: Bearer the-first-token-1\r\n", true),
            ("the-first-token-1\n", "", false),
            ("the-first-token-1\n", "Authorization: Basic the-first-token-1\r\n", false),
            ("the-second-token-2", "Authorization: Bearer the-first-token-1\r\n", false),
            ("the-second-token-2", "authorization: bearer the-second-token-2\r\n", true),
            ("", "Authorization: Bearer \r\n", false),
            ("short", "Authorization: Bearer short\r\n", false),
        ] {
            std::fs::write(file.path(), content).expect("written");
            let (status, text) = ask_with(&cluster, "GET /metrics", headers).await;
            let expected = if is_served { "HTTP/1.1 200 OK" } else { "HTTP/1.1 401 Unauthorized" };
            assert_eq!((&*status, text.contains("orders")), (expected, is_served), "{content:?} {headers:?}");
        }
    });
}

#[test]
fn a_node_reports_refusals_changes_of_users_and_the_expiry_of_certificates() {
    let ca = Ca::new("ours");
    let cluster = Cluster::start(1, |config| {
        with_resp(config);
        config.http_listen = Some(ADDRESS.into());
        config.security.peer_tls = Some(ca.sign("n1", true, UNIX_EPOCH + Duration::from_secs(4_000_000_000)));
    });
    run(async {
        let mut redis = Redis::connect(&cluster, 1);
        let lines =
            ["ACL SETUSER ada on >pw", "ACL SETUSER ada +nope", "AUTH ada x", "AUTH bob x", "AUTH ada pw", "PING"];
        redis.ask_all(&lines).await;
        let expected = [
            "millstream_user_changes_total 1",
            "millstream_failed_logins_total 2",
            "millstream_denied_calls_total 1",
            "millstream_certificate_expiry_timestamp_seconds{port=\"peers\",kind=\"certificate\"} 4000000000.0",
            // The year 4096, the default of rcgen.
            "millstream_certificate_expiry_timestamp_seconds{port=\"peers\",kind=\"ca\"} 67090118400.0",
        ];
        assert_metrics(&cluster, &expected).await;
    });
}

#[test]
fn the_status_info_and_the_metrics_name_the_engine() {
    for (engine, name) in [(Engine::Redb, "redb"), (Engine::Memory, "memory")] {
        let cluster = Cluster::start(1, |config| {
            with_resp(config);
            config.http_listen = Some(ADDRESS.into());
            config.engine = engine;
        });
        run(async {
            let report = cluster.client([1]).status_report(&client_address(1)).await.expect("a status");
            assert_eq!(report.engine.as_deref(), Some(name));
            assert!(report.clock_offset_ms.is_some_and(|ms| ms.abs() <= CLOCK_TOLERANCE_MS), "{report:?}");
            assert!(report.cluster_time_offset_ms.is_some());
            let info = Redis::connect(&cluster, 1).ask("INFO server").await;
            assert!(info.contains(&format!(r"\nmillstream_engine:{name}\r")), "{info}");
            let build = if cfg!(debug_assertions) { "unoptimised" } else { "optimised" };
            assert!(info.contains(&format!(r"\nmillstream_build:{build}\r")), "{info}");
            assert_metrics(&cluster, &[&format!("millstream_engine_info{{engine=\"{name}\"}} 1.0")]).await;
        });
    }
}

#[test]
fn each_command_of_a_pipeline_counts_once_under_its_own_operation() {
    let cluster = Cluster::start(1, |config| {
        with_resp(config);
        config.http_listen = Some(ADDRESS.into());
    });
    run(async {
        let mut redis = Redis::connect(&cluster, 1);
        assert_eq!(redis.ask("XGROUP CREATE s g 0 MKSTREAM").await, "OK");
        let round = [
            "XADD s * a b",
            "XADD s 0-1 a b",
            "XRANGE s - +",
            "XRANGE missing - +",
            "XREADGROUP GROUP g c STREAMS s >",
            "XTRIM s MAXLEN 0",
        ];
        let before = cluster.status(1).last_log_index;
        redis.ask_all(&round.repeat(20)).await;
        assert!(cluster.status(1).last_log_index - before < 60, "the commands have shared entries");
        let expected = [
            "millstream_calls_total{operation=\"append\",outcome=\"ok\"} 20",
            "millstream_calls_total{operation=\"append\",outcome=\"refused\"} 20",
            "millstream_calls_total{operation=\"range\",outcome=\"ok\"} 40",
            "millstream_calls_total{operation=\"read_group\",outcome=\"ok\"} 20",
            "millstream_calls_total{operation=\"trim\",outcome=\"ok\"} 20",
            "millstream_call_seconds_count{operation=\"trim\"} 20",
        ];
        assert_metrics(&cluster, &expected).await;
        let (_, text) = ask(&cluster, "GET /metrics").await;
        assert!(!text.contains("operation=\"batch\""), "{text}");
    });
}

#[test]
fn metrics_count_refused_appends_and_trimmed_unread_entries() {
    let cluster = Cluster::start(1, |config| {
        with_resp(config);
        config.http_listen = Some(ADDRESS.into());
    });
    run(async {
        let mut redis = Redis::connect(&cluster, 1);
        assert_eq!(redis.ask_all(&["XGROUP CREATE s g 0 MKSTREAM", "XCAPACITY s MAXLEN 3"]).await, ["OK"; 2]);
        redis.ask_all(&["XADD s * a b"; 5]).await;
        assert!(redis.ask("XADD s * a b").await.starts_with("-FULL"));
        let refused = "millstream_stream_refused_appends_total{stream=\"s\"} 3";
        assert_metrics(&cluster, &[refused, "millstream_stream_full{stream=\"s\"} 1.0"]).await;
        assert_eq!(redis.ask("XTRIM s MAXLEN 1").await, ":2");
        let trimmed = "millstream_group_trimmed_unread_entries_total{stream=\"s\",group=\"g\"} 2";
        assert_metrics(&cluster, &[trimmed, "millstream_stream_full{stream=\"s\"} 0.0"]).await;
    });
}

#[test]
fn metrics_count_appends_that_a_quota_refuses() {
    let cluster = Cluster::start(1, |config| {
        with_resp(config);
        config.http_listen = Some(ADDRESS.into());
    });
    run(async {
        let mut redis = Redis::connect(&cluster, 1);
        assert_eq!(redis.ask("XQUOTA SET shop: MAXBYTES 1").await, "OK");
        redis.ask("XADD shop:s * a b").await;
        assert!(redis.ask("XADD shop:s * a b").await.starts_with("-FULL"));
        let refused = "millstream_stream_refused_appends_total{stream=\"shop:s\"} 1";
        assert_metrics(&cluster, &[refused, "millstream_stream_full{stream=\"shop:s\"} 1.0"]).await;
    });
}

#[test]
fn skipped_ticks_and_finalizations_have_metrics() {
    let cluster = Cluster::start(1, |config| {
        with_resp(config);
        config.http_listen = Some(ADDRESS.into());
    });
    run(async {
        let lines = ["XGROUP CREATE s g 0 MKSTREAM", "XSCHEDULE REPEAT s n NOOVERLAP g EVERY 1000 a b"];
        crate::diagnostics::prepare(&mut Redis::connect(&cluster, 1), &lines).await;
        let never_full = "millstream_stream_skipped_ticks{stream=\"s\",reason=\"full\"} 0.0";
        assert_metrics(&cluster, &[never_full, "millstream_finalization_unfinished 0.0"]).await;
    });
    cluster.eventually("skipped tick", || {
        let (_, text) = run(ask(&cluster, "GET /metrics"));
        let has_grown = |series| text.lines().any(|line| line.strip_prefix(series).is_some_and(|count| count != "0.0"));
        let of_stream = has_grown("millstream_stream_skipped_ticks{stream=\"s\",reason=\"overlap\"} ");
        (of_stream && has_grown("millstream_schedule_skipped_ticks{stream=\"s\",schedule=\"n\"} ")).then_some(())
    });
}

#[test]
fn the_worst_groups_have_metrics_behind_a_thousand_other_streams() {
    let cluster = Cluster::start(1, |config| {
        with_resp(config);
        config.http_listen = Some(ADDRESS.into());
    });
    run(async {
        let mut redis = Redis::connect(&cluster, 1);
        let others: Vec<_> = (0..1_000).map(|n| format!("XADD a{n} * a b")).collect();
        redis.ask_all(&others.iter().map(String::as_str).collect::<Vec<_>>()).await;
        redis.ask_all(&["XADD s * a b"; 5]).await;
        let requests = ["XGROUP CREATE s g 0", "XGROUP CREATE s idle $", "XTRIM s MAXLEN 3"];
        assert_eq!(redis.ask_all(&requests).await, ["OK", "OK", ":2"]);
        let expected = [
            "millstream_groups 2.0",
            "millstream_all_groups_trimmed_unread_entries 2.0",
            "millstream_all_groups_max_lag_entries 3.0",
            "millstream_group_lag_entries{stream=\"s\",group=\"g\"} 3.0",
        ];
        assert_metrics(&cluster, &expected).await;
        let (_, text) = ask(&cluster, "GET /metrics").await;
        assert!(text.contains("millstream_group_last_trimmed_unread_seconds{stream=\"s\",group=\"g\"} "), "{text}");
    });
}

/// Sends the requests for each number below `count`, which replaces `#`.
async fn ask_for_each(redis: &mut Redis, count: usize, requests: &[&str]) {
    let numbered = |n| requests.iter().map(move |line| line.replace('#', &format!("{n:04}")));
    let lines: Vec<_> = (0..count).flat_map(numbered).collect();
    for part in lines.chunks(500) {
        redis.ask_all(&part.iter().map(String::as_str).collect::<Vec<_>>()).await;
    }
}

/// Returns the first page that has a line with this start. The choice among many streams is kept for a while.
fn wait_for_metric(cluster: &Cluster, start: &str) -> String {
    let has_line = |text: &String| text.contains(&format!("\nmillstream_{start}"));
    cluster.eventually(start, || Some(run(ask(cluster, "GET /metrics")).1).filter(has_line))
}

#[test]
fn each_alert_has_its_series_behind_a_thousand_other_groups() {
    let cluster = Cluster::start(1, |config| {
        with_resp(config);
        config.http_listen = Some(ADDRESS.into());
    });
    let mut redis = Redis::connect(&cluster, 1);
    // These have the first names, the greatest lags, the oldest entries and deliveries, and the most dead letters.
    run(ask_for_each(&mut redis, 1_100, &["XGROUP CREATE a# g 0 MKSTREAM"]));
    run(ask_for_each(&mut redis, 100, &["XADD a# 1000000000000-* a b"; 6]));
    let failures = [
        "XGROUP POLICY a# g DEADLETTER a",
        "XREADGROUP GROUP g c COUNT 3 STREAMS a# >",
        "XFAIL a# g c no FATAL 1000000000000-0 1000000000000-1",
    ];
    run(ask_for_each(&mut redis, 100, &failures));
    cluster.eventually("all dead letters", || (run(redis.ask("XLEN a")) == ":200").then_some(()));
    let text = wait_for_metric(&cluster, "groups 1100.0");
    assert!(!text.contains("group_last_dead_letter_seconds{"), "the age of these dead letters is unknown");

    let large = format!("XADD y * a {}", "b".repeat(9_000));
    for line in [
        &large,
        "XADD full 1 a b",
        "XCAPACITY full MAXLEN 1",
        "XADD z 1 key k",
        "XADD z 2 key k",
        "XGROUP CREATE z idle $",
        "XGROUP CREATE z paused $",
        "XGROUP PAUSE z paused",
        "XGROUP CREATE z again 0",
        "XREADGROUP GROUP again c STREAMS z >",
        "XCLAIM z again c 0 2 RETRYCOUNT 12",
        "XGROUP CREATE z held 0",
        "XGROUP POLICY z held ORDERBY key",
        "XREADGROUP GROUP held c STREAMS z >",
        "XGROUP CREATE z open 1",
        "XGROUP POLICY z open BREAKER 1 3600000",
        "XREADGROUP GROUP open c STREAMS z >",
        "XFAIL z open c no 2",
        "XGROUP CREATE z unstored 1",
        "XGROUP POLICY z unstored LEASE 3600000",
        "XREADGROUP GROUP unstored c STREAMS z >",
        "XFAIL z unstored c no FATAL 2",
        "XGROUP CREATE z letter 1",
        "XGROUP POLICY z letter DEADLETTER a",
        "XREADGROUP GROUP letter c STREAMS z >",
        "XFAIL z letter c no FATAL 2",
    ] {
        let reply = run(redis.ask(line));
        assert!(!reply.starts_with('-'), "{line}: {reply}");
    }
    let text = wait_for_metric(&cluster, r#"group_last_dead_letter_seconds{stream="z",group="letter"}"#);
    for series in [
        r#"stream_bytes{stream="y"} 90"#,
        r#"stream_full{stream="full"} 1.0"#,
        r#"stream_entries{stream="z"} 2.0"#,
        r#"group_paused{stream="z",group="paused"} 1.0"#,
        r#"group_pending_deliveries_max{stream="z",group="again"} 12.0"#,
        r#"group_stage_entries{stream="z",group="held",stage="held"} 1.0"#,
        r#"group_circuit_open{stream="z",group="open"} 1.0"#,
        r#"group_stage_entries{stream="z",group="unstored",stage="dead"} 1.0"#,
        r#"group_dead_letters_total{stream="z",group="letter"} 1"#,
    ] {
        assert!(text.contains(series), "{series} is missing");
    }
    assert_eq!(text.matches("group_last_dead_letter_seconds{").count(), 1);
    assert_eq!(text.matches("group_lag_entries{").count(), 1_006);
}

#[test]
fn past_refusals_of_a_thousand_streams_do_not_hide_present_ones() {
    let cluster = Cluster::start(1, |config| {
        with_resp(config);
        config.http_listen = Some(ADDRESS.into());
    });
    run(async {
        let mut redis = Redis::connect(&cluster, 1);
        assert_eq!(redis.ask("XDEFAULTS SET * CAPACITY MAXLEN 1").await, "OK");
        ask_for_each(&mut redis, 1_000, &["XADD a# * a b"; 2]).await;
        for _ in 0..2 {
            assert_metrics(&cluster, &["millstream_stream_refused_appends_total{stream=\"a0000\"} 1"]).await;
        }
        redis.ask_all(&["XADD z * a b"; 3]).await;
        assert_metrics(&cluster, &["millstream_stream_refused_appends_total{stream=\"z\"} 2"]).await;
    });
}

#[test]
fn the_longest_streams_that_wait_for_a_group_have_a_metric() {
    let cluster = Cluster::start(1, |config| {
        with_resp(config);
        config.http_listen = Some(ADDRESS.into());
    });
    run(async {
        let mut redis = Redis::connect(&cluster, 1);
        assert_eq!(redis.ask("XDEFAULTS SET * RETENTION MAXLEN 0 ACKED").await, "OK");
        for n in 0..102 {
            redis.ask(&format!("XADD a{n} * a b")).await;
        }
        redis.ask_all(&["XADD s * a b"; 2]).await;
        assert_metrics(&cluster, &["millstream_stream_waiting_for_group_entries{stream=\"s\"} 2.0"]).await;
        assert_eq!(redis.ask("XGROUP CREATE s g 0").await, "OK");
        let (_, text) = ask(&cluster, "GET /metrics").await;
        assert!(!text.contains("waiting_for_group_entries{stream=\"s\"}"), "{text}");
        assert_eq!(text.matches("waiting_for_group_entries{").count(), 100, "{text}");
    });
}

#[test]
fn a_group_has_a_lag_after_an_entry_was_deleted() {
    let cluster = Cluster::start(1, |config| {
        with_resp(config);
        config.http_listen = Some(ADDRESS.into());
    });
    run(async {
        let mut redis = Redis::connect(&cluster, 1);
        redis.ask_all(&["XADD s 1-* a b"; 350]).await;
        // The entries are 1-0 to 1-349.
        let groups = ["XGROUP CREATE s new 0", "XGROUP CREATE s slow 1-119", "XGROUP CREATE s fast 1-348"];
        assert_eq!(redis.ask_all(&groups).await, ["OK"; 3]);
        assert_eq!(redis.ask("XDEL s 1-110 1-130 1-349").await, ":3");
        assert_eq!(redis.ask("XINFO GROUPS s").await.matches("\"lag\" nil").count(), 3, "as in Redis");
        let expected = [
            "millstream_group_lag_entries{stream=\"s\",group=\"new\"} 347.0",
            "millstream_group_lag_entries{stream=\"s\",group=\"slow\"} 228.0",
            "millstream_group_lag_entries{stream=\"s\",group=\"fast\"} 0.0",
        ];
        assert_metrics(&cluster, &expected).await;
    });
}

#[test]
fn metrics_show_a_high_delivery_count_behind_an_older_pending_entry() {
    let cluster = Cluster::start(1, |config| {
        with_resp(config);
        config.http_listen = Some(ADDRESS.into());
    });
    run(async {
        let mut redis = Redis::connect(&cluster, 1);
        redis
            .ask_all(&["XADD s 1 a b", "XADD s 2 a b", "XGROUP CREATE s g 0", "XREADGROUP GROUP g c STREAMS s >"])
            .await;
        redis.ask_all(&["XCLAIM s g c 0 2"; 11]).await;
        let expected = [
            "millstream_group_oldest_pending_deliveries{stream=\"s\",group=\"g\"} 1.0",
            "millstream_group_pending_deliveries_max{stream=\"s\",group=\"g\"} 12.0",
        ];
        assert_metrics(&cluster, &expected).await;
    });
}

/// Accepts a request, and returns its body.
async fn accept(mut io: BoxedIo) -> String {
    let mut request = String::new();
    loop {
        let mut bytes = [0; 4_096];
        let count = io.read(&mut bytes).await.expect("received");
        request.push_str(std::str::from_utf8(&bytes[..count]).expect("text"));
        if let Some((head, body)) = request.split_once("\r\n\r\n") {
            let length = head.lines().find_map(|line| line.strip_prefix("content-length: ")).expect("a length");
            if body.len() == length.parse::<usize>().expect("a number") {
                io.write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n{}").await.expect("sent");
                return body.to_owned();
            }
        }
    }
}

#[test]
fn traces_follow_a_command_through_the_cluster() {
    const COLLECTOR: &str = "collector:4318";
    let cluster = Cluster::start(3, |config| {
        config.traces = Some(TraceOptions { collector: COLLECTOR.into(), every: 5 });
    });
    run(async {
        let mut connections = Port(cluster.network.clone()).listen(COLLECTOR).await.expect("the address is free");
        let client = cluster.client([1]);
        for _ in 0..10 {
            client.append(Append::to("orders").field("a", "b")).await.expect("appended");
        }
        let all = (1..=3).flat_map(|node| ["apply", "commit", "sync"].map(|name| (node.to_string(), name.to_owned())));
        let all: BTreeSet<_> = all.collect();
        let mut traces: BTreeMap<String, BTreeSet<(String, String)>> = BTreeMap::new();
        let is_complete = |spans: &BTreeSet<(String, String)>| {
            all.is_subset(spans) && spans.difference(&all).any(|(_, name)| name == "append")
        };
        while !traces.values().any(is_complete) {
            let connection = connections.next().await.expect("it listens").expect("accepted");
            let body: Value = serde_json::from_str(&accept(connection).await).expect("JSON");
            let resource = &body["resourceSpans"][0];
            let node = resource["resource"]["attributes"][2]["value"]["stringValue"].as_str().expect("the node's id");
            for span in resource["scopeSpans"][0]["spans"].as_array().expect("spans") {
                let text = |name: &str| span[name].as_str().unwrap_or_default().to_owned();
                assert!(text("startTimeUnixNano") <= text("endTimeUnixNano"), "{span}");
                traces.entry(text("traceId")).or_default().insert((node.to_owned(), text("name")));
            }
        }
    });
}
