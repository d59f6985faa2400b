//! The verbs for policies and scheduled entries, and `consume`.

use std::io::{BufRead, BufReader};
use std::os::unix::process::CommandExt;
use std::process::{Child, ChildStdout, Command, Stdio};
use std::time::{Duration, Instant};

use millstream_client::{ErrorReason, proto as pb};
use serde_json::{Value, json};

use crate::support::{Cluster, Step};
use crate::{millstream, stdout};

#[tokio::test(flavor = "multi_thread")]
async fn a_policy_is_set_shown_and_removed() {
    let node = Cluster::default().start_tcp().await;
    let shown = || serde_json::from_str::<Value>(&stdout(&node, "policy show s g")).expect("JSON");
    stdout(
        &node,
        "policy set s g --lease 30s --min-backoff 100ms --max-backoff 1m --max-deliveries 5 --dead-letter-stream dead \
         --ordering-key k\x1b --max-in-flight 7 --max-in-flight-per-consumer 3",
    );
    let expected = json!({
        "lease_ms": 30_000, "min_backoff_ms": 100, "max_backoff_ms": 60_000, "max_deliveries": 5,
        "dead_letter_stream": "dead", "ordering_key": "k\x1b", "max_in_flight": 7, "max_in_flight_per_consumer": 3,
    });
    let info = shown();
    assert_eq!((&info["policy"], &info["in_flight"], &info["dead_lettered"]), (&expected, &json!(1), &json!(2)));
    let text = stdout(&node, "policy show s g --output text");
    assert!(text.contains("\nordering key                \"k\\u{1b}\"\n"), "{text}");
    assert_eq!(stdout(&node, "policy remove s g --output text"), "removed\n");
    assert_eq!(shown()["policy"], Value::Null);
    assert_eq!(stdout(&node, "pause s g"), "{\"changed\":true,\"log_index\":0}\n");
    assert_eq!(stdout(&node, "resume s g --output text"), "it was not paused\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn redrive_returns_all_pages_up_to_the_last_dead_letter_at_its_start() {
    let cluster = Cluster::default();
    let node = cluster.start_tcp().await;
    let (code, _, stderr) = millstream(&node, &["redrive", "s", "g"]);
    assert!(code == 2 && stderr.contains("--dead-letter-stream"), "{stderr}");
    stdout(&node, "policy set s g --dead-letter-stream dead");
    assert_eq!(stdout(&node, "redrive s g"), "{\"redriven\":4,\"skipped\":2,\"log_index\":0}\n");
    let requests = cluster.delivery_requests();
    assert!(
        requests.iter().all(|request| request.contains("\"dead\"") && request.contains("end: Some")),
        "{requests:?}"
    );
    assert!(requests[1].contains("Inclusive(EntryId { ms: 1, seq: 7 })"), "{requests:?}");
    assert_eq!(stdout(&node, "redrive s g --count 2 --output text"), "returned 2, skipped 1\n");
    let (returned, warning) = warned(&node, "redrive s g --dead-letter-stream misspelt --output text");
    assert_eq!(returned, "returned 0, skipped 0\n");
    assert!(warning.contains("no dead letters of this group in \"misspelt\""), "{warning}");
}

#[tokio::test(flavor = "multi_thread")]
async fn entries_are_scheduled_listed_and_cancelled() {
    let cluster = Cluster::default();
    let node = cluster.start_tcp().await;
    assert_eq!(stdout(&node, "schedule add s a=b --delay 2m --output text"), "1-3\n");
    let (added, _) = warned(&node, "schedule add s a=b --at 0");
    assert_eq!(added, "{\"stream\":\"s\",\"ticket\":\"1-3\",\"due_ms\":1,\"log_index\":0,\"duplicate\":false}\n");
    let requests = cluster.delivery_requests();
    assert!(requests[0].contains("DelayMs(120000)") && requests[1].contains("UnixMs(0)"), "{requests:?}");
    assert_eq!(stdout(&node, "schedule list s --output text"), "1-1 n=\"\\u{1b}\"\n1-2 n=\"\\u{1b}\"\n");
    let first = stdout(&node, "schedule list s --count 1");
    assert_eq!(first, "{\"ticket\":\"1-1\",\"due_ms\":1,\"fields\":[[\"n\",\"\\u001b\"]]}\n");
    assert_eq!(stdout(&node, "schedule cancel s 1-1 1-2 --output text"), "cancelled 2\n");
    assert_eq!(stdout(&node, "schedule run s 1-1 1-2 --output text"), "appended 2\n2-1\n2-2\n");
    assert_eq!(stdout(&node, "schedule run s 1-1"), "{\"appended\":1,\"ids\":[\"2-1\"],\"log_index\":0}\n");
    assert_eq!(stdout(&node, "schedule add s a=b --delay 1s --producer p --key k --output text"), "1-3 (duplicate)\n");
    assert!(cluster.delivery_requests()[2].contains(r#"producer_id: b"p", key_choice: Some(Key(b"k"))"#));
}

/// The stdout and the stderr of a command that succeeds with a warning.
fn warned(node: &str, arguments: &str) -> (String, String) {
    let (code, stdout, stderr) = millstream(node, &arguments.split(' ').collect::<Vec<_>>());
    assert!(code == 0 && stderr.starts_with("millstream: warning: "), "{arguments}: {code} {stderr}");
    (stdout, stderr)
}

#[tokio::test(flavor = "multi_thread")]
async fn set_prints_the_policy_and_warns_about_what_it_drops() {
    let node = Cluster::default().start_tcp().await;
    let (set, _) = warned(
        &node,
        "policy set s g --jitter 20% --circuit-breaker-failures 5 --circuit-breaker-pause 30s --filter a=1 \
         --filter-one-of b=2,3 --filter-prefix c=4 --filter-exists d --rate-limit 100/m --rate-limit-field t \
         --rate-limit-burst 7 --priority-field p --fairness-field t --lookahead 50",
    );
    let expected = json!({
        "jitter_percent": 20, "circuit_breaker_failures": 5, "circuit_breaker_pause_ms": 30_000,
        "filter": [
            { "field": "a", "equals": "1" }, { "field": "b", "one_of": ["2", "3"] }, { "field": "c", "prefix": "4" },
            { "field": "d", "exists": true },
        ],
        "rate_limit_entries": 100, "rate_limit_period_ms": 60_000, "rate_limit_field": "t", "rate_limit_burst": 7,
        "priority_field": "p", "fairness_field": "t", "lookahead": 50,
    });
    assert_eq!(serde_json::from_str::<Value>(&set).expect("JSON"), json!({ "log_index": 0, "policy": expected }));
    let info: Value = serde_json::from_str(&stdout(&node, "policy show s g")).expect("JSON");
    assert_eq!(info["policy"], expected);
    let state = json!([info["filtered"], info["deferred"], info["circuit_open"], info["rate_limited"]]);
    assert_eq!(state, json!([3, 4, true, false]));

    let (text, warning) = warned(&node, "policy set s g --lookahead 9 --output text");
    assert_eq!(text, "set\nlookahead                   9\n");
    let filter = "filter (a is 1 and b is one of (2, 3) and c starts with 4 and d exists)";
    assert!(warning.contains(filter) && !warning.contains("lookahead"), "{warning}");
}

#[tokio::test(flavor = "multi_thread")]
async fn update_names_only_its_options() {
    let cluster = Cluster::default();
    let node = cluster.start_tcp().await;
    stdout(&node, "policy set s g --lease 1m --min-backoff 1s --max-backoff 5m --dead-letter-stream dead");
    stdout(&node, "policy update s g --min-backoff 2s --max-deliveries 3 --remove lease,rate-limit");
    let backoff = Some(pb::Backoff { min_ms: 2_000, max_ms: 300_000 });
    let policy = pb::Policy { backoff, max_deliveries: Some(3), ..Default::default() };
    let options = vec![
        pb::PolicyOption::Backoff,
        pb::PolicyOption::MaxDeliveries,
        pb::PolicyOption::Lease,
        pb::PolicyOption::RateLimit,
    ];
    assert_eq!(cluster.policy_request(), (Some(policy), options));

    stdout(&node, "policy update s g --rate-limit 5/10s --rate-limit-field tenant");
    assert!(warned(&node, "policy update s g --rate-limit 6/10s").1.contains("drops rate limit field (tenant)"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_queue_is_declared_with_the_named_options_alone() {
    let cluster = Cluster::default();
    let node = cluster.start_tcp().await;
    assert_eq!(stdout(&node, "queue declare s g"), "{\"changed\":true}\n");
    assert_eq!(cluster.policy_request().0, Some(pb::Policy::default()));
    assert_eq!(stdout(&node, "queue declare s g --max-deliveries 3 --delete-finished --output text"), "declared\n");
    assert_eq!(cluster.policy_request().0, Some(pb::Policy { max_deliveries: Some(3), ..Default::default() }));
    let deletes: Vec<_> = cluster.delivery_requests().iter().map(|it| it.contains("delete_finished: true")).collect();
    assert_eq!(deletes, [false, true]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_minimum_backoff_keeps_the_maximum_unless_it_asks_for_no_pause() {
    let cluster = Cluster::default();
    let node = cluster.start_tcp().await;
    cluster.script("tcp", "get_policy", [Step::Refuse(ErrorReason::GroupNotFound, &[])]);
    for (arguments, min_ms, max_ms) in [
        ("queue declare s g --min-backoff 5s", 5_000, 60_000),
        ("policy update s g --min-backoff 0s", 0, 0),
        ("policy set s g --min-backoff 1s --max-backoff 1m", 1_000, 60_000),
    ] {
        stdout(&node, arguments);
        assert_eq!(cluster.policy_request().0.and_then(|policy| policy.backoff), Some(pb::Backoff { min_ms, max_ms }));
    }
    // A policy without a backoff gets that one again, so there is no warning that it is dropped.
    stdout(&node, "policy set s g --lease 1s");
}

#[tokio::test(flavor = "multi_thread")]
async fn doubtful_times_keep_their_meaning_and_cause_a_warning() {
    let node = Cluster::default().start_tcp().await;
    assert!(warned(&node, "schedule add s a=b --at 2020-01-01").1.contains("is in the past"));
    assert!(warned(&node, "group set-id s g --since 2999-01-01").1.contains("skips all entries until then"));
    for quiet in ["schedule add s a=b --at 2999-01-01", "schedule add s a=b --at now", "group set-id s g --since now"] {
        stdout(&node, quiet);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn wrong_usage_is_refused_before_any_call() {
    let cluster = Cluster::default();
    let node = cluster.start_tcp().await;
    for (arguments, advice) in [
        (&["policy", "set", "s", "g"][..], "--lease"),
        (&["policy", "set", "s", "g", "--max-deliveries", "3"], "--dead-letter-stream"),
        (&["policy", "set", "s", "g", "--filter", "a=1", "--filter", "a=2"], "--filter-one-of"),
        (&["policy", "set", "s", "g", "--rate-limit", "100"], "100/s"),
        (&["policy", "set", "s", "g", "--rate-limit", "100/5"], "with a unit"),
        (&["policy", "set", "s", "g", "--circuit-breaker-failures", "5"], "--circuit-breaker-pause"),
        (&["capacity", "s", "--off", "--maxlen", "1"], "cannot be used with"),
        (&["defaults", "set", "s*"], "at least one setting"),
        (&["defaults", "set", "s*", "--no-policy", "--lease", "1s"], "cannot be used with"),
        (&["policy", "update", "s", "g"], "--remove"),
        (&["policy", "update", "s", "g", "--lease", "1s", "--remove", "lease"], "both set and removed"),
        (&["schedule", "add", "s", "a=b"], "--delay"),
        (&["schedule", "add", "s", "a=b", "--delay", "1s", "--at", "0"], "cannot be used with"),
        (&["schedule", "add", "s", "a=b", "--delay", "15"], "write 15s for seconds, or 15ms for milliseconds"),
        (&["schedule", "add", "s", "a=b", "--at", "1798400000"], "write 1798400000000"),
        (&["policy", "set", "s", "g", "--lease", "30"], "write 30s"),
        (&["info", "s", "--timeout", "5"], "write 5s"),
        (&["queue", "declare", "s", "g", "--filter", "type!=refund"], "a field named `type!`"),
        (&["policy", "update", "s", "g", "--filter", "region=eu,uk"], "--filter-one-of"),
        (&["bench", "consume", "--rate", "5"], "--window"),
        (&["consume", "s", "g", "--exec", "cat", "--exec-timeout", "0"], "more than 0"),
        (&["consume", "s", "g", "--exec", " "], "empty"),
        (&["consume", "s", "g", "--exec", "echo 'open"], "not valid"),
        (&["consume", "s", "g", "--exec", "no-such-program --now"], "no-such-program is not in PATH"),
        (&["consume", "s", "g", "--exec", "./no-such-file"], "check its path"),
        (&["consume", "s", "g", "--exec", "./Cargo.toml"], "chmod +x"),
    ] {
        let (code, _, stderr) = millstream(&node, arguments);
        assert!(code == 2 && stderr.contains(advice), "{arguments:?}: {code} {stderr}");
    }
    assert!(cluster.seen("consume").is_empty() && cluster.seen("open_session").is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_filter_that_matches_no_recent_entry_causes_a_warning() {
    let node = Cluster::default().start_tcp().await;
    stdout(&node, "policy set s g --filter n=4");
    assert!(warned(&node, "policy update s g --filter n=9").1.contains("none of the last 2 entries"));
}

#[tokio::test(flavor = "multi_thread")]
async fn an_append_says_once_that_it_waits_for_room() {
    let cluster = Cluster::default();
    let node = cluster.start_tcp().await;
    cluster.script("tcp", "append", vec![Step::Full; 3]);
    let (code, _, stderr) = millstream(&node, &["append", "s", "a=b"]);
    assert_eq!((code, stderr.as_str()), (0, "millstream: s is full (max_length 3); waiting for room\n"));
    assert_eq!(cluster.appended(), [" a=b"]);
}

/// `millstream consume` in a process group of its own, like a job of a shell.
struct Job {
    child: Child,
    stdout: BufReader<ChildStdout>,
}

impl Job {
    fn start(node: &str, command: &str, options: &[&str]) -> Self {
        let mut millstream = Command::new(env!("CARGO_BIN_EXE_millstream"));
        millstream.args(["consume", "s", "g", "--endpoints", node, "--exec", command]).args(options);
        let mut child =
            millstream.stdout(Stdio::piped()).stderr(Stdio::null()).process_group(0).spawn().expect("starts");
        Self { stdout: BufReader::new(child.stdout.take().expect("piped")), child }
    }

    /// The next line; empty when all processes have closed stdout.
    fn line(&mut self) -> String {
        let mut line = String::new();
        self.stdout.read_line(&mut line).expect("readable");
        line
    }

    /// Signals the whole process group, as a terminal does.
    fn signal(&self, signal: libc::c_int) {
        // SAFETY: the call has no pointers.
        assert_eq!(unsafe { libc::killpg(self.child.id().try_into().expect("a process id"), signal) }, 0);
    }

    fn exit_code(&mut self) -> Option<i32> {
        self.child.wait().expect("it ends").code()
    }
}

impl Drop for Job {
    fn drop(&mut self) {
        let _ = (self.child.kill(), self.child.wait());
    }
}

/// Waits for this many messages of the consumer, apart from extensions.
fn messages(cluster: &Cluster, count: usize) -> Vec<String> {
    let start = Instant::now();
    loop {
        let mut messages = cluster.consume_messages();
        messages.retain(|message| !message.starts_with("Extend"));
        if count <= messages.len() {
            return messages;
        }
        assert!(start.elapsed() < Duration::from_secs(60), "only {messages:?}");
        std::thread::sleep(Duration::from_millis(5));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_command_reads_the_entry_and_its_exit_code_decides() {
    let cluster = Cluster::default();
    let node = cluster.start_tcp().await;
    cluster.provide(&["$(exit 9)'", "invalid", "noisy", "signal"]);
    let command = r#"read -r entry; case $entry in
        *invalid*) echo no item >&2; exit 65;;
        *noisy*) printf '%020000d the end\n' 0 >&2; exit 3;;
        *signal*) kill -9 $$;;
        *) printf '%s\n' "$entry";; esac"#;
    let mut job = Job::start(&node, command, &[]);
    let entry = r#"{"stream":"s","group":"g","id":"1-1","fields":[["n","$(exit 9)'"]],"delivery_count":1}"#;
    assert_eq!(job.line().trim_end(), entry);
    let noisy = format!("Fail 3 exit code 3: {} the end", "0".repeat(891));
    assert_eq!(messages(&cluster, 4), ["Ack 1", "Reject 2 exit code 65: no item", &noisy, "Fail 4 killed by signal 9"]);
    job.signal(libc::SIGTERM);
    assert_eq!((job.exit_code(), job.line().as_str()), (Some(0), ""));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_refused_acknowledgement_names_both_causes() {
    let cluster = Cluster::default();
    let node = cluster.start_tcp().await;
    cluster.provide(&["a"]);
    cluster.lose_lease(1);
    // The command stops its consumer, which still waits for the result.
    let (code, _, stderr) = millstream(&node, &["consume", "s", "g", "--exec", "kill $PPID"]);
    assert!(code == 0 && stderr.contains("the lease is lost, or the command has acknowledged"), "{stderr}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_command_asks_for_a_delay_with_exit_code_75() {
    let cluster = Cluster::default();
    let node = cluster.start_tcp().await;
    cluster.provide(&["seconds", "unit", "invalid", "other", "closed", "tenant"]);
    let command = r"read -r entry; case $entry in
        *seconds*) printf 'busy\nRetry-After: 30\r\n' >&2; exit 75;;
        *unit*) echo retry-after: 2d >&2; exit 75;;
        *invalid*) echo Retry-After: soon >&2; exit 75;;
        *closed*) echo Wait: 30 >&2; exit 75;;
        *tenant*) echo hold-tenant: 0 >&2; exit 75;;
        *) echo Retry-After: 30 >&2; exit 1;; esac";
    let _job = Job::start(&node, command, &[]);
    let expected = [
        "Fail 1 after 30000 ms: exit code 75: busy\nRetry-After: 30",
        "Fail 2 after 172800000 ms: exit code 75: retry-after: 2d",
        "Fail 3 exit code 75: Retry-After: soon",
        "Fail 4 exit code 1: Retry-After: 30",
        "Wait 5 after 30000 ms: exit code 75: Wait: 30",
        "Wait 6 with its tenant after 0 ms: exit code 75: hold-tenant: 0",
    ];
    assert_eq!(messages(&cluster, 6), expected);
}

#[tokio::test(flavor = "multi_thread")]
async fn ctrl_c_lets_the_running_commands_finish() {
    let (cluster, directory) = (Cluster::default(), tempfile::tempdir().expect("a directory"));
    let node = cluster.start_tcp().await;
    // The command does not read this entry, which is larger than a pipe.
    cluster.provide(&[&"x".repeat(200_000), "b", "not started"]);
    let path = directory.path().display();
    let command = format!("echo started; while [ -d '{path}' ]; do sleep 0.01; done");
    let mut job = Job::start(&node, &command, &["--concurrency", "2"]);
    assert_eq!([job.line(), job.line()], ["started\n"; 2]);
    job.signal(libc::SIGINT);
    assert_eq!(messages(&cluster, 1), ["drain"]);
    drop(directory);
    assert_eq!((job.exit_code(), job.line().as_str()), (Some(0), ""));
    let mut messages = messages(&cluster, 3);
    messages.sort();
    assert_eq!(messages, ["Ack 1", "Ack 2", "drain"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_second_signal_and_a_timeout_kill_the_command_with_its_children() {
    const COMMAND: &str = "(echo started; sleep 60; echo survived) & wait";
    let cluster = Cluster::default();
    let node = cluster.start_tcp().await;
    cluster.provide(&["a"]);
    let mut job = Job::start(&node, COMMAND, &[]);
    assert_eq!(job.line(), "started\n");
    job.signal(libc::SIGTERM);
    assert_eq!(messages(&cluster, 1), ["drain"]);
    // Only a signal after more than a second counts as another one.
    tokio::time::sleep(std::time::Duration::from_secs(2)).await;
    job.signal(libc::SIGINT);
    assert_eq!((job.exit_code(), job.line().as_str()), (Some(130), ""));

    cluster.provide(&["a"]);
    let mut job = Job::start(&node, "(sleep 60; echo survived) & wait", &["--exec-timeout", "100ms"]);
    assert_eq!(messages(&cluster, 3), ["drain", "Release 1", "Fail 1 timed out after 100ms"]);
    job.signal(libc::SIGTERM);
    assert_eq!((job.exit_code(), job.line().as_str()), (Some(0), ""));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_missing_lease_or_program_uses_up_no_delivery() {
    let cluster = Cluster::default();
    let node = cluster.start_tcp().await;
    cluster.provide(&["a", "b"]);
    cluster.script("tcp", "consume", [Step::Refuse(ErrorReason::InvalidArgument, &[("field", "group")])]);
    let (code, _, stderr) = millstream(&node, &["consume", "s", "g", "--exec", "cat"]);
    assert!(code == 1 && stderr.contains("millstream queue declare STREAM GROUP"), "{stderr}");
    cluster.script("tcp", "consume", [Step::Refuse(ErrorReason::GroupNotFound, &[])]);
    let (code, _, stderr) = millstream(&node, &["consume", "s", "g", "--exec", "cat"]);
    assert!(code == 1 && stderr.contains("millstream queue declare STREAM GROUP"), "{stderr}");

    let (code, _, stderr) = millstream(&node, &["consume", "s", "g", "--exec", "cat | no-such-program"]);
    assert!(code == 2 && stderr.contains("a program is missing"), "{stderr}");
    assert_eq!(messages(&cluster, 2), ["drain", "Release 1"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_consume_benchmark_counts_confirmed_entries() {
    let cluster = Cluster::default();
    let node = cluster.start_tcp().await;
    cluster.provide(&["a"; 25]);
    let row = stdout(&node, "bench consume --fill 1 --window 10 --seconds 500ms");
    let row: Value = serde_json::from_str(&row).expect("one row");
    let acknowledged = cluster.consume_messages().iter().filter(|message| message.starts_with("Ack")).count();
    assert!(0 < acknowledged);
    assert_eq!([&row["clients"], &row["calls"], &row["errors"]], [&json!(1), &json!(acknowledged), &json!(0)]);
}
