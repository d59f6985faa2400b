//! Tests of the binary against one fake node.

use std::io::{BufRead, BufReader, Write};
use std::process::{Command, Stdio};
use std::time::Duration;

use millstream_client::{ErrorReason, Member, NodeRole, NodeStatus};
use support::{Cluster, Step};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

mod delivery;
mod dev;
mod diagnostics;
mod help;
mod migrate;
mod profiles;
mod selection;
#[path = "../../tests/support/mod.rs"]
mod support;

/// Exit code, stdout, stderr of `millstream ARGS`, with `stdin`.
fn millstream_with(endpoints: &str, args: &[&str], stdin: &str) -> (i32, String, String) {
    let mut child = Command::new(env!("CARGO_BIN_EXE_millstream"))
        .args(args)
        .env("MILLSTREAM_ENDPOINTS", endpoints)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("the binary starts");
    child.stdin.take().expect("piped").write_all(stdin.as_bytes()).expect("written");
    let output = child.wait_with_output().expect("the binary ends");
    let text = |bytes| String::from_utf8(bytes).expect("text");
    (output.status.code().expect("an exit code"), text(output.stdout), text(output.stderr))
}

fn millstream(endpoints: &str, args: &[&str]) -> (i32, String, String) {
    millstream_with(endpoints, args, "")
}

/// The stdout of a command that succeeds. No argument contains a space.
fn stdout(node: &str, arguments: &str) -> String {
    let (code, stdout, stderr) = millstream(node, &arguments.split(' ').collect::<Vec<_>>());
    assert_eq!((code, stderr.as_str()), (0, ""), "{arguments}");
    stdout
}

/// The objects that [`stdout`] returns.
fn json_lines(node: &str, arguments: &str) -> Vec<serde_json::Value> {
    stdout(node, arguments).lines().map(|line| serde_json::from_str(line).expect("JSON")).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn an_append_is_answered_in_json_or_text_and_its_session_closed() {
    let cluster = Cluster::default();
    let node = cluster.start_tcp().await;
    let (code, stdout, stderr) = millstream(&node, &["append", "orders", "item=tea", "note=a=b"]);
    assert_eq!((code, stderr.as_str()), (0, ""));
    assert_eq!(
        stdout,
        "{\"stream\":\"orders\",\"id\":\"1-1\",\"trimmed\":0,\"duplicate\":false,\"log_index\":11,\"term\":1}\n"
    );
    let (_, stdout, _) = millstream(&node, &["--output", "text", "append", "orders", "item=tea", "--maxlen", "~10"]);
    assert_eq!(stdout, "1-2\n");
    assert_eq!(cluster.told("append"), ["tcp:100/1<1", "tcp:200/1<1"]);
    assert_eq!(cluster.seen("close_session").len(), 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn ranges_are_paged_and_bounded() {
    let cluster = Cluster::default();
    let node = cluster.start_tcp().await;
    let (code, stdout, _) = millstream(&node, &["range", "orders", "-", "+", "--rev", "--count", "3"]);
    assert_eq!(code, 0);
    assert_eq!(
        stdout,
        "{\"id\":\"1-5\",\"fields\":[[\"n\",{\"$base64\":\"/wA=\"}]]}\n\
         {\"id\":\"1-4\",\"fields\":[[\"n\",\"4\"]]}\n\
         {\"id\":\"1-3\",\"fields\":[[\"n\",\"3\"]]}\n"
    );
    let (_, stdout, _) = millstream(&node, &["range", "orders", "(1-3", "+", "--output", "text"]);
    assert_eq!(stdout, "1-4 n=4\n1-5 n=\"\\xff\\x00\"\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn common_mistakes_get_a_hint() {
    let cluster = Cluster::default();
    let node = cluster.start_tcp().await;
    for (step, hint) in [
        (Step::Refuse(ErrorReason::StreamNotFound, &[]), "--create-stream"),
        (Step::Refuse(ErrorReason::Unauthenticated, &[]), "--password-file"),
        (Step::Foreign(tonic::Code::Unimplemented), "older than this program"),
    ] {
        cluster.script("tcp", "create_group", [step]);
        let (code, _, stderr) = millstream(&node, &["group", "create", "orders", "billing"]);
        assert!(code == 1 && stderr.contains(hint), "{stderr}");
    }
    for verb in ["undo", "recover"] {
        let (code, _, stderr) = millstream(&node, &[verb, "orders"]);
        assert!(code == 2 && stderr.contains("`millstream history`"), "{stderr}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_outage_gets_a_hint() {
    for (step, hint) in [(Step::Refuse(ErrorReason::NoLeader, &[]), "a majority"), (Step::Hang, "raise --timeout")] {
        let cluster = Cluster::default();
        let node = cluster.start_tcp().await;
        cluster.script("tcp", "read", vec![step; 1_000]);
        let (code, _, stderr) = millstream(&node, &["read", "orders=0", "--timeout", "3s"]);
        assert!(code == 3 && stderr.contains(hint), "{stderr}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn exit_codes_distinguish_kinds_of_errors() {
    let cluster = Cluster::default();
    let node = cluster.start_tcp().await;
    cluster.script("tcp", "append", [Step::Refuse(ErrorReason::IdNotGreater, &[])]);
    let (code, stdout, stderr) = millstream(&node, &["append", "orders", "a=b", "--id", "5-1"]);
    assert_eq!((code, stdout.as_str()), (1, ""));
    assert_eq!(stderr, "millstream: refused: because of ID_NOT_GREATER (ID_NOT_GREATER)\n");

    // A read, because the outcome of a write is unknown if the timeout happens to end during an attempt.
    cluster.script("tcp", "read", vec![Step::Refuse(ErrorReason::NoLeader, &[]); 1000]);
    let (code, _, stderr) = millstream(&node, &["read", "orders=0", "--timeout", "3s"]);
    assert_eq!((code, stderr.starts_with("millstream: unavailable")), (3, true), "{stderr}");

    for usage in [
        &["append", "orders"][..],
        &["append", "orders", "novalue"],
        &["append", "orders", "a=b", "--maxlen", "1", "--minid", "1"],
        &["append", "orders", "a=b", "--in-flight", "2"],
        &["trim", "orders"],
        &["delete-all"],
        &["append", "orders", "a=b", "--producer", "p", "--id", "5-1"],
        &["append", "orders", "--jsonl", "-", "--key", "k", "--producer", "p"],
        &["batch", "/does/not/exist"],
        &["batch", "-"],
        &["range", "orders", "x"],
        &["range", "orders", "-"],
        &["frobnicate"],
        &["info", "orders", "--endpoints", "nowhere:0"],
        &["append", "orders", "a=b", "--rejected", "/does/not/exist"],
        &["append", "orders", "--jsonl", "-", "--rejected", "/does/not/exist"],
        &["append", "orders", "--jsonl", "-", "--keep-ids", "--in-flight", "2"],
        &["append", "orders", "--jsonl", "/does/not/exist"],
        &["bench"],
        &["bench", "append", "--clients", "0"],
        &["bench", "append", "--rate", "0"],
        &["bench", "append", "--count", "10"],
        &["bench", "batch", "--count", "10001"],
        &["bench", "group", "--count", "0"],
        &["bench", "tail", "--fill", "10"],
        &["bench", "range", "--pid-dir", "/does/not/exist"],
    ] {
        assert_eq!(millstream(&node, usage).0, 2, "{usage:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_file_of_lines_is_appended_in_order_and_refusals_are_numbered() {
    let cluster = Cluster::default();
    let node = cluster.start_tcp().await;
    // A server refuses a whole batch because of one entry that is too long, and names that entry.
    let refuse = |operation| Step::Refuse(ErrorReason::LimitExceeded, operation);
    let refuse_first = || refuse(&[("operation", "0")]);
    cluster.script("tcp", "batch", [refuse(&[("operation", "1")]), Step::Answer, refuse_first(), refuse_first()]);
    cluster.script("tcp", "append", [refuse(&[])]);
    let lines = "{\"a\":1}\n\n{\"a\":\"too long\"}\n[]\n{\"a\":{\"b\":true}}\n";
    let (code, stdout, stderr) = millstream_with(&node, &["append", "orders", "--jsonl", "-"], lines);
    assert_eq!(code, 1);
    let summary: serde_json::Value = serde_json::from_str(&stdout).expect("one JSON object");
    assert_eq!((&summary["appended"], &summary["refused"], &summary["last_id"]), (&2.into(), &2.into(), &"1-1".into()));
    let reports: Vec<&str> = stderr.lines().map(|line| &line[..7]).collect();
    assert_eq!(reports, ["line 3:", "line 4:", "millstr"], "{stderr}");
    assert!(stderr.contains("2 refused: lines 3-4.") && stderr.contains("--rejected FILE"), "{stderr}");
    assert_eq!(cluster.appended(), [" a=1", " a={\"b\":true}"].map(|entry| entry.replace('"', "\\\"")));
}

#[tokio::test(flavor = "multi_thread")]
async fn nothing_of_an_array_with_one_object_in_each_line_is_appended() {
    let cluster = Cluster::default();
    let node = cluster.start_tcp().await;
    for lines in ["[\n{\"a\":1},\n{\"a\":2}\n]\n", "\n[ {\"a\":1},\r\n{\"a\":2}\r\n]"] {
        let (code, _, stderr) = millstream_with(&node, &["append", "orders", "--jsonl", "-"], lines);
        assert!(code == 1 && stderr.contains("jq -c") && stderr.contains("other lines were not read"), "{stderr}");
    }
    assert_eq!(cluster.appended(), [""; 0]);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_import_with_a_producer_is_refused() {
    let cluster = Cluster::default();
    let node = cluster.start_tcp().await;
    let (code, _, stderr) = millstream(&node, &["append", "orders", "--jsonl", "-", "--producer", "shop"]);
    assert!(code == 2 && stderr.contains("Omit it") && stderr.contains("--keep-ids"), "{stderr}");
    assert!(cluster.seen("open_session").is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn an_interrupted_import_says_where_to_continue() {
    for (step, report) in
        [(Step::Answer, "line 3 and those after it have not"), (Step::Hang, "lines 1-2: outcome unknown")]
    {
        let cluster = Cluster::default();
        let node = cluster.start_tcp().await;
        cluster.script("tcp", "batch", [step]);
        let mut child = Command::new(env!("CARGO_BIN_EXE_millstream"))
            .args(["append", "orders", "--jsonl", "-", "--timeout", "1h", "--endpoints", &node])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .expect("the binary starts");
        let mut stdin = child.stdin.take().expect("piped");
        stdin.write_all(b"{\"a\":1}\n{\"a\":1}\n").expect("written");
        while cluster.seen("batch").is_empty() {
            assert!(child.try_wait().expect("a status").is_none(), "the import has ended");
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        // SAFETY: the call has no pointers.
        assert_eq!(unsafe { libc::kill(child.id().try_into().expect("a process id"), libc::SIGINT) }, 0);
        let output = child.wait_with_output().expect("the binary ends");
        let stderr = String::from_utf8_lossy(&output.stderr);
        assert!(
            output.status.code() == Some(130) && stderr.starts_with(report) && stderr.contains("tail -n"),
            "{stderr}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn lines_are_sent_in_batches() {
    let cluster = Cluster::default();
    let node = cluster.start_tcp().await;
    let lines: String = (0..100).map(|n| format!("{{\"n\":{n}}}\n")).collect();
    for flags in [&[][..], &["--in-flight", "8"]] {
        let (code, _, stderr) =
            millstream_with(&node, &[&["append", "orders", "--jsonl", "-"], flags].concat(), &lines);
        assert_eq!((code, stderr.as_str()), (0, ""));
    }
    assert_eq!((cluster.seen("batch").len(), cluster.seen("append").len()), (2, 0));
    let expected: Vec<String> = (0..100).chain(0..100).map(|n| format!(" n={n}")).collect();
    assert_eq!(cluster.appended(), expected);
}

#[tokio::test(flavor = "multi_thread")]
async fn file_contents_are_appended_unchanged() {
    let cluster = Cluster::default();
    let node = cluster.start_tcp().await;
    let lines = concat!(
        "\u{feff}{\"id\":12345678901234567890123,\"price\":19.90}\r\n",
        "{\"tag\":\"a\",\"tag\":\"b\"}\r\n",
        "{\"id\":\"1-5\",\"fields\":[[\"n\",{\"$base64\":\"/wA=\"}]]}"
    );
    let (code, _, stderr) = millstream_with(&node, &["append", "orders", "--jsonl", "-"], lines);
    assert_eq!((code, stderr.as_str()), (0, ""));
    assert_eq!(cluster.appended(), [" id=12345678901234567890123 price=19.90", " tag=a tag=b", " n=\\xff\\x00"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn refused_lines_are_kept_as_they_were() {
    let cluster = Cluster::default();
    let node = cluster.start_tcp().await;
    let directory = tempfile::tempdir().expect("a directory");
    let file = directory.path().join("rejected");
    let name = file.to_str().expect("UTF-8");
    let args = ["append", "orders", "--jsonl", "-", "--keep-ids", "--rejected", name];
    let printed = |id| format!("{{\"id\":\"{id}\", \"fields\":[[\"a\",\"b\"]]}}\r\n");
    let lines = [&printed("1-1"), &printed("0-0"), "{\"a\":1}\n", "{\"a\":\n", &printed("1-2")].concat();
    let (code, stdout, stderr) = millstream_with(&node, &args, &lines);
    assert_eq!((code, stdout.contains("\"appended\":2,\"duplicates\":0,\"refused\":3")), (1, true), "{stdout}");
    assert!(stderr.contains(&format!("3 refused; they are in {name}")), "{stderr}");
    let refused = [&printed("0-0"), "{\"a\":1}\n", "{\"a\":\n"].concat();
    assert_eq!(std::fs::read_to_string(&file).expect("readable"), refused);

    let (code, _, stderr) = millstream_with(&node, &args, "");
    assert_eq!((code, stderr.contains("already exists")), (2, true), "{stderr}");
    assert_eq!(std::fs::read_to_string(&file).expect("readable"), refused);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_import_stops_at_an_unknown_outcome() {
    let cluster = Cluster::default();
    let node = cluster.start_tcp().await;
    cluster.script("tcp", "batch", [Step::Foreign(tonic::Code::DataLoss)]);
    let (code, stdout, stderr) =
        millstream_with(&node, &["append", "orders", "--jsonl", "-"], "{\"a\":1}\n{\"a\":2}\n\n{\"a\":3}\n");
    assert_eq!((code, stdout.contains("\"appended\":0")), (3, true), "{stdout}");
    let reports: Vec<&str> = stderr.lines().collect();
    assert!(reports[0].starts_with("lines 1-2, 4: outcome unknown: "), "{stderr}");
    assert_eq!(reports[1], "line 5 and those after it have not been sent");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_unreachable_server_is_reported_after_the_timeout() {
    // Nothing listens on port 1 of the loopback address. `tail` alone would retry without end.
    for args in [&["append", "orders", "a=b"][..], &["tail", "orders"], &["backup", "-"], &["cluster", "remove", "2"]] {
        let args = &[args, &["--timeout", "1s"]].concat();
        let (code, stdout, stderr) = millstream("127.0.0.1:1, http://127.0.0.1:1/", args);
        assert_eq!((code, stdout.as_str()), (3, ""), "{args:?}");
        let last = stderr.lines().last().unwrap_or_default();
        // On a busy machine, the call's own deadline can pass first. Its message has other words.
        let after_deadline = "millstream: unavailable: cannot connect to 127.0.0.1:1: Connection refused";
        assert!(
            last.starts_with("millstream: cannot connect to 127.0.0.1:1 (") || last.starts_with(after_deadline),
            "{stderr}"
        );
    }
    // A node that answers may soon know a leader.
    let cluster = Cluster::default();
    let node = cluster.start_tcp().await;
    cluster.script("tcp", "open_session", vec![Step::Refuse(ErrorReason::NoLeader, &[]); 3]);
    let (code, _, stderr) = millstream(&format!("127.0.0.1:1, {node}"), &["append", "orders", "a=b"]);
    assert_eq!((code, stderr.as_str()), (0, ""));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_command_waits_for_a_node_that_is_starting() {
    for args in [&["append", "orders", "a=b"][..], &["cluster", "remove", "4"]] {
        // The port is reserved, and refuses connections until the socket listens.
        let socket = tokio::net::TcpSocket::new_v4().expect("a socket");
        socket.bind(([127, 0, 0, 1], 0).into()).expect("a free port");
        let node = socket.local_addr().expect("bound").to_string();
        let command = std::thread::spawn(move || millstream(&node, &[args, &["--timeout", "30s"]].concat()));
        tokio::time::sleep(Duration::from_secs(1)).await;
        Cluster::default().start_on(socket.listen(8).expect("it listens"));
        let (code, _, stderr) = command.join().expect("no panic");
        assert_eq!((code, stderr.as_str()), (0, ""), "{args:?}");
    }
}

/// Starts a server that answers a Redis request with `to_redis` and anything else with `to_others`, and then closes the
/// connection. Returns its address.
async fn other_server(to_redis: &'static [u8], to_others: &'static [u8]) -> String {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let address = listener.local_addr().expect("bound").to_string();
    tokio::spawn(async move {
        while let Ok((mut connection, _)) = listener.accept().await {
            let mut request = [0; 4096];
            let _ = connection.read(&mut request).await;
            let _ = connection.write_all(if request[0] == b'*' { to_redis } else { to_others }).await;
        }
    });
    address
}

#[test]
fn certificates_are_public_and_keys_private_whatever_the_umask() {
    use std::os::unix::fs::PermissionsExt;

    let directory = tempfile::tempdir().expect("a directory");
    let script = ["-c", r#"umask 077 && exec "$0" certs . --hosts n1"#, env!("CARGO_BIN_EXE_millstream")];
    assert!(Command::new("sh").args(script).current_dir(&directory).output().expect("it ends").status.success());
    let mode = |name| directory.path().join(name).metadata().expect("it exists").permissions().mode() & 0o777;
    assert_eq!(["ca.pem", "n1.pem", "ca-key.pem", "n1-key.pem"].map(mode), [0o644, 0o644, 0o600, 0o600]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_wrong_port_or_use_of_tls_is_named_without_a_wait() {
    const TLS_ALERT: &[u8] = b"\x15\x03\x03\x00\x02\x02\x32";
    const BAD_REQUEST: &[u8] = b"HTTP/1.1 400 Bad Request\r\n\r\n";
    let directory = tempfile::tempdir().expect("a directory");
    let certs = directory.path().to_str().expect("UTF-8");
    assert_eq!(millstream("127.0.0.1:1", &["certs", certs, "--hosts", "localhost"]).0, 0);
    let ca = format!("{certs}/ca.pem");
    let (plain, tls) = (&[][..], &["--tls-ca", &ca][..]);
    let redis = other_server(b"+PONG\r\n", b"").await;
    for (endpoint, options, cause) in [
        (other_server(TLS_ALERT, TLS_ALERT).await, plain, "the port uses TLS: set --tls-ca"),
        (Cluster::default().start_tcp().await, tls, "the port does not use TLS: omit --tls-ca"),
        (redis.clone(), plain, "this is a port for Redis clients"),
        (redis, tls, "this is a port for Redis clients"),
        (other_server(BAD_REQUEST, b"").await, plain, "this is an HTTP port"),
    ] {
        let (code, _, stderr) = millstream(&endpoint, &[&["info", "orders", "--timeout", "1h"], options].concat());
        assert!(stderr.starts_with(&format!("millstream: cannot connect to {endpoint} ({cause}")), "{stderr}");
        assert_eq!((code, stderr.contains("check --endpoints")), (3, false), "{stderr}");
        let (code, stdout, stderr) = millstream(&endpoint, &[&["cluster", "status"], options].concat());
        assert_eq!((code, stdout.contains(cause), stderr.contains(cause)), (3, true, true), "{stdout}{stderr}");
    }
}

/// Starts node `node_id` of a cluster with the members 1 and 2, and returns its address. A silent member has no vote.
async fn member(cluster_id: &str, node_id: u64, leader_id: u64, second_answers: bool) -> String {
    let member = |node_id, answers| Member { node_id, voter: answers, answers: Some(answers), ..Member::default() };
    let role = if node_id == leader_id { NodeRole::Leader } else { NodeRole::Follower };
    let (cluster_id, members) = (cluster_id.to_owned(), vec![member(1, true), member(2, second_answers)]);
    let cluster = Cluster::default();
    cluster.set_status(NodeStatus { cluster_id, node_id, role: role.into(), leader_id, members, ..Default::default() });
    cluster.start_tcp().await
}

#[tokio::test(flavor = "multi_thread")]
async fn cluster_health_has_an_exit_code_for_each_verdict() {
    let health = |endpoint: &str, format| millstream(endpoint, &["cluster", "health", "--output", format]);
    let printed = |code, stdout: &str| (code, format!("{stdout}\n"), String::new());
    let healthy = member("a", 1, 1, true).await;
    assert_eq!(health(&healthy, "text"), printed(0, "healthy: node 1 leads; members: 2"));
    assert_eq!(health(&healthy, "json"), printed(0, r#"{"health":"healthy","leader_id":1,"members":2,"problems":[]}"#));
    let degraded = member("a", 1, 1, false).await;
    let text = "degraded: node 1 leads; members: 2\n  node 2 does not answer the leader";
    assert_eq!(health(&degraded, "text"), printed(1, text));
    for endpoint in [&member("a", 1, 0, true).await, "127.0.0.1:1"] {
        let (code, stdout, _) = health(endpoint, "json");
        assert_eq!((code, stdout.starts_with(r#"{"health":"unavailable","leader_id":null"#)), (3, true), "{stdout}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn health_status_and_top_report_three_members_with_one_voter() {
    let member = |node_id| Member { node_id, voter: node_id == 1, answers: Some(true), ..Member::default() };
    let members = (1..=3).map(member).collect();
    let cluster = Cluster::default();
    let role = NodeRole::Leader.into();
    cluster.set_status(NodeStatus { node_id: 1, role, leader_id: 1, members, ..Default::default() });
    let node = cluster.start_tcp().await;
    let danger = "the cluster would not survive the loss of a voter: 1 of 3 members votes and answers";
    let (code, stdout, _) = millstream(&node, &["cluster", "health", "--output", "text"]);
    assert!(code == 1 && stdout.starts_with(&format!("degraded: node 1 leads; members: 3\n  {danger}\n")), "{stdout}");
    let (code, _, stderr) = millstream(&node, &["cluster", "status"]);
    assert!(code == 0 && stderr.contains(&format!("WARNING: {danger}.")), "{stderr}");
    let (code, stdout, _) = millstream(&node, &["top", "--iterations", "1", "--output", "text"]);
    assert!(code == 0 && stdout.contains(&format!("WARNING: {danger}\n")), "{stdout}");
}

#[test]
fn the_help_of_delete_all_names_all_that_it_deletes() {
    let (code, stdout, _) = millstream("127.0.0.1:1", &["delete-all", "--help"]);
    assert!(code == 0 && stdout.starts_with("Removes all keys of all databases: streams, strings, hashes"), "{stdout}");
}

#[tokio::test(flavor = "multi_thread")]
async fn two_clusters_are_reported_prominently() {
    let endpoints = [member("new", 1, 1, false).await, member("old", 2, 0, true).await].join(",");
    let warning = "THE NODES BELONG TO DIFFERENT CLUSTERS: node 1 in cluster new; node 2 in cluster old. Do not delete";
    let (code, stdout, stderr) = millstream(&endpoints, &["cluster", "status"]);
    assert_eq!((code, stderr.contains(warning)), (0, true), "{stderr}");
    let rows: Vec<serde_json::Value> = stdout.lines().map(|line| serde_json::from_str(line).expect("JSON")).collect();
    assert_eq!((rows.len(), &rows[1]["health"]), (2, &"other_cluster".into()));
    let (code, stdout, _) = millstream(&endpoints, &["cluster", "health", "--output", "text"]);
    assert_eq!((code, stdout.starts_with(&format!("split\n  {warning}"))), (3, true), "{stdout}");
    let (code, _, stderr) = millstream(&endpoints, &["cluster", "remove", "2"]);
    assert_eq!((code, stderr.contains(warning)), (2, true), "{stderr}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_removal_that_would_end_the_majority_is_refused_even_with_yes() {
    let member = |node_id| Member { node_id, voter: true, answers: Some(node_id != 2), ..Member::default() };
    let (members, role) = ((1..=3).map(member).collect(), NodeRole::Leader.into());
    let cluster = Cluster::default();
    cluster.set_status(NodeStatus { node_id: 1, role, leader_id: 1, members, ..Default::default() });
    let node = cluster.start_tcp().await;
    let (code, _, stderr) = millstream(&node, &["cluster", "remove", "3", "--yes"]);
    assert_eq!((code, stderr.contains("start or remove node 2 first")), (2, true), "{stderr}");
    let (code, _, stderr) = millstream(&node, &["cluster", "remove", "2"]);
    assert_eq!(code, 0, "{stderr}");
}

#[tokio::test(flavor = "multi_thread")]
async fn no_node_is_removed_without_the_status() {
    let cluster = Cluster::default();
    let node = cluster.start_tcp().await;
    cluster.script("tcp", "get_status", [Step::Refuse(ErrorReason::PermissionDenied, &[])]);
    let (code, _, stderr) = millstream(&node, &["cluster", "remove", "2", "--yes"]);
    assert_eq!((code, stderr.contains("PERMISSION_DENIED")), (3, true), "{stderr}");
    assert!(cluster.seen("change_voters").is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_refuses_its_status_is_not_reported_as_down() {
    let cluster = Cluster::default();
    let node = cluster.start_tcp().await;
    cluster.script("tcp", "get_status", vec![Step::Refuse(ErrorReason::PermissionDenied, &[]); 2]);
    let (code, stdout, stderr) = millstream(&node, &["cluster", "status"]);
    assert_eq!((code, stderr.as_str()), (3, "millstream: refused: because of PERMISSION_DENIED (PERMISSION_DENIED)\n"));
    let row: serde_json::Value = serde_json::from_str(&stdout).expect("one JSON object");
    assert_eq!((&row["role"], &row["health"]), (&"unknown".into(), &"unknown".into()));
    let (code, stdout, _) = millstream(&node, &["cluster", "health"]);
    assert_eq!(
        (code, stdout.contains("\"unknown\""), stdout.contains("PERMISSION_DENIED")),
        (1, true, true),
        "{stdout}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn every_time_may_have_a_unit() {
    let cluster = Cluster::default();
    let node = cluster.start_tcp().await;
    for args in [
        &["read", "orders=0", "--block", "6s"][..],
        &["read-group", "g", "ada", "orders=>", "--claim", "5m", "--block", "250ms"],
        &["pending", "orders", "g", "--min-idle", "5min"],
        &["claim", "orders", "g", "ada", "1h", "1-1", "--idle", "1.5s"],
    ] {
        let (code, _, stderr) = millstream(&node, args);
        assert_eq!((code, stderr.as_str()), (0, ""), "{args:?}");
    }
    let waits = ["read", "read_group"].map(|call| cluster.seen(call)[0].wait);
    assert_eq!(waits, [Some(Duration::from_secs(6)), Some(Duration::from_millis(250))]);
    // The fake node refuses this call.
    millstream(&node, &["autoclaim", "orders", "g", "ada", "30s"]);
    assert_eq!(cluster.seen("auto_claim").len(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn cluster_status_shows_unreachable_members() {
    let cluster = Cluster::default();
    let node = cluster.start_tcp().await;
    // Nothing listens on port 1 of the loopback address.
    let (code, stdout, _) = millstream(&format!("{node},127.0.0.1:1"), &["cluster", "status", "--output", "text"]);
    assert_eq!(code, 0, "one node answered");
    let lines: Vec<Vec<&str>> = stdout.lines().map(|line| line.split_whitespace().collect()).collect();
    assert_eq!(lines[1][..5], ["1", "leader", &node, "3", "42"], "{stdout}");
    assert_eq!(lines[2][..3], ["-", "unreachable", "127.0.0.1:1"], "{stdout}");
    let (code, _, _) = millstream("127.0.0.1:1", &["cluster", "status"]);
    assert_eq!(code, 3);
}

#[tokio::test(flavor = "multi_thread")]
async fn cluster_commands_add_and_remove_members() {
    let cluster = Cluster::default();
    let node = cluster.start_tcp().await;
    let (code, stdout, _) = millstream(&node, &["cluster", "add", "4", "four:7421"]);
    let expected = "{\"node\":4,\"votes\":\"learner\",\"peer_address\":\"four:7421\",\"address\":\"\"}\n";
    assert_eq!((code, stdout.as_str()), (0, expected));
    let (code, stdout, _) = millstream(&node, &["cluster", "promote", "4", "--wait", "2s", "--output", "text"]);
    assert_eq!(
        (code, stdout.lines().nth(1).map(|line| line.split_whitespace().take(2).collect())),
        (0, Some(vec!["4", "voter"]))
    );
    assert_eq!(
        cluster.seen("change_voters").iter().map(|seen| seen.wait).collect::<Vec<_>>(),
        [Some(Duration::from_secs(2))]
    );
    let (code, stdout, _) = millstream(&node, &["cluster", "transfer", "4"]);
    assert_eq!((code, stdout.as_str()), (0, "{\"leader_id\":4,\"term\":4}\n"));
    cluster.script("tcp", "change_voters", [Step::Refuse(ErrorReason::MembershipRefused, &[])]);
    let (code, _, stderr) = millstream(&node, &["cluster", "remove", "4"]);
    assert_eq!((code, stderr.contains("MEMBERSHIP_REFUSED")), (1, true), "{stderr}");
    assert_eq!(millstream(&node, &["cluster", "add", "0", "four:7421"]).0, 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backup_file_gets_its_name_only_when_complete() {
    let cluster = Cluster::default();
    let node = cluster.start_tcp().await;
    let directory = tempfile::tempdir().expect("a directory");
    let file = directory.path().join("backup");
    let name = file.to_str().expect("UTF-8");
    let names = || {
        let entries = std::fs::read_dir(directory.path()).expect("readable");
        let mut names: Vec<_> = entries.map(|entry| entry.expect("readable").file_name()).collect();
        names.sort();
        names
    };
    let (code, stdout, stderr) = millstream(&node, &["backup", name]);
    assert_eq!((code, stderr.as_str()), (0, ""));
    assert!(
        stdout.ends_with("\"bytes\":8,\"log_index\":42,\"cluster_id\":\"abc\",\"needs_segments\":false}\n"),
        "{stdout}"
    );
    assert_eq!((std::fs::read(&file).expect("readable"), names()), (b"backed u".to_vec(), vec!["backup".into()]));

    let (code, _, stderr) = millstream(&node, &["backup", name]);
    assert_eq!((code, stderr.contains("--force")), (2, true), "{stderr}");
    // An incomplete backup does not replace the existing file.
    let (code, _, stderr) = millstream(&node, &["backup", name, "--force"]);
    assert_eq!((code, stderr.contains("ended before its end")), (3, true), "{stderr}");
    assert_eq!(std::fs::read(&file).expect("readable"), b"backed u");
}

#[test]
fn a_pattern_for_all_databases_cannot_name_one() {
    for [verb, option, value] in [["quota", "--max-keys", "1"], ["defaults", "--lease", "5s"]] {
        let (code, _, stderr) = millstream("127.0.0.1:1", &[verb, "set", "millstream://3/jobs", option, value]);
        assert!(code == 2 && stderr.contains("leave out millstream://"), "{stderr}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backup_into_a_missing_directory_names_the_path() {
    let node = Cluster::default().start_tcp().await;
    let directory = tempfile::tempdir().expect("a directory");
    let file = directory.path().join("missing/backup");
    let name = file.to_str().expect("UTF-8");
    let (code, _, stderr) = millstream(&node, &["backup", name]);
    assert!(code != 0 && stderr.contains(&format!("cannot write: {name}")), "{stderr}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backup_can_go_to_stdout() {
    let cluster = Cluster::default();
    let node = cluster.start_tcp().await;
    let (code, stdout, stderr) = millstream(&node, &["backup", "-"]);
    let summary = "8 bytes up to log index 42 of cluster abc\n";
    assert_eq!((code, stdout.as_str(), stderr.as_str()), (0, "backed u", summary));
    let (code, _, stderr) = millstream(&node, &["backup", "-"]);
    assert_eq!((code, stderr.contains("ended before its end")), (3, true), "{stderr}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_reader_that_goes_away_ends_the_command_quietly() {
    let cluster = Cluster::default();
    let node = cluster.start_tcp().await;
    let mut child = Command::new(env!("CARGO_BIN_EXE_millstream"))
        .args(["range", "orders", "--endpoints", &node])
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("the binary starts");
    drop(child.stdout.take());
    let output = child.wait_with_output().expect("the binary ends");
    assert_eq!((output.status.code(), output.stderr), (Some(0), Vec::new()));
}

#[tokio::test(flavor = "multi_thread")]
async fn tail_ends_with_its_reader_although_nothing_is_appended() {
    let cluster = Cluster::default();
    let node = cluster.start_tcp().await;
    cluster.script("tcp", "read", [Step::Answer, Step::Hang]);
    let mut child = Command::new(env!("CARGO_BIN_EXE_millstream"))
        .args(["tail", "orders", "--endpoints", &node])
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("the binary starts");
    let mut line = String::new();
    BufReader::new(child.stdout.take().expect("piped")).read_line(&mut line).expect("readable");
    assert_eq!(line, "{\"id\":\"1-1\",\"fields\":[]}\n");
    let output = child.wait_with_output().expect("the binary ends");
    assert_eq!((output.status.code(), output.stderr), (Some(0), Vec::new()));
}

#[tokio::test(flavor = "multi_thread")]
#[cfg_attr(not(target_os = "linux"), ignore = "it needs Linux")]
async fn the_benchmark_reports_the_available_measurements() {
    let cluster = Cluster::default();
    let node = cluster.start_tcp().await;
    let pid = std::process::id().to_string();
    let args = ["bench", "append", "--clients", "1,8", "--seconds", "200ms", "--connections", "2", "--pids", &pid];
    let (code, stdout, stderr) = millstream(&node, &args);
    assert_eq!((code, stderr.as_str()), (0, ""));
    let rows: Vec<serde_json::Value> = stdout.lines().map(|line| serde_json::from_str(line).expect("JSON")).collect();
    assert_eq!(rows.len(), 4);
    assert_eq!((&rows[0]["connections"], &rows[1]["connections"]), (&1.into(), &2.into()));
    for row in &rows[..2] {
        assert!(0 < row["appends"].as_u64().expect("a number") && row["errors"] == 0, "{row}");
        assert!(row["p50_us"].as_u64() <= row["p99_us"].as_u64() && row["p99_us"].as_u64() <= row["max_us"].as_u64());
        assert!(row["server_cpu_us_per_append"].is_number() && row["bench_cpu_us_per_append"].is_number(), "{row}");
        assert!(row["log_syncs_per_append"].is_number(), "{row}");
    }
    assert_eq!(rows[3]["pid"], std::process::id());
}

#[tokio::test(flavor = "multi_thread")]
async fn every_workload_counts_its_entries() {
    let cluster = Cluster::default();
    let node = cluster.start_tcp().await;
    // The fake node returns two entries of a range, and delivers three to a consumer.
    for (workload, options, operations) in [
        ("tail", &[][..], &[("delivery", 1)][..]),
        ("batch", &["--count", "7"], &[("batch", 7)]),
        ("range", &["--fill", "10"], &[("range", 2)]),
        ("group", &["--fill", "10"], &[("group", 3)]),
        ("mixed", &["--fill", "10"], &[("append", 1), ("group", 3), ("range", 2)]),
    ] {
        let args = [&["bench", workload, "--clients", "4", "--seconds", "200ms"], options].concat();
        let (code, stdout, stderr) = millstream(&node, &args);
        assert_eq!((code, stderr.as_str()), (0, ""), "{workload}");
        let rows = stdout.lines().map(|line| serde_json::from_str(line).expect("JSON"));
        let mut rows: Vec<serde_json::Value> = rows.collect();
        rows.sort_by_key(|row| row["operation"].to_string());
        assert_eq!(rows.len(), operations.len(), "{stdout}");
        for (row, (operation, entries)) in rows.iter().zip(operations) {
            let number = |key: &str| row[key].as_u64().unwrap_or_else(|| panic!("{key} in {row}"));
            assert_eq!((&row["operation"], number("clients"), number("errors")), (&(*operation).into(), 4, 0));
            assert!(0 < number("calls") && number("p50_us") <= number("p99_us"), "{row}");
            // Both rates are rounded.
            let expected = number("calls_per_second") * entries;
            assert!(number("entries_per_second").abs_diff(expected) <= *entries, "{row}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_open_loop_counts_the_time_before_a_late_call() {
    let cluster = Cluster::default();
    let node = cluster.start_tcp().await;
    // After the call that opens the session, the first one takes until its deadline.
    cluster.script("tcp", "append", [Step::Answer, Step::Hang]);
    let args = ["bench", "append", "--clients", "1", "--seconds", "3s", "--rate", "50", "--timeout", "2s"];
    let (code, stdout, stderr) = millstream(&node, &args);
    assert_eq!((code, stderr.starts_with("1 clients: 1 errors, the last: ")), (0, true), "{stderr}");
    let row: serde_json::Value = serde_json::from_str(&stdout).expect("one JSON object");
    assert!(row["appends"].as_u64().is_some_and(|appends| appends < 150), "{row}");
    // The second call was due after 20 ms and started after 2 s.
    assert!(row["max_us"].as_u64().is_some_and(|us| 1_900_000 < us), "{row}");
}

#[tokio::test(flavor = "multi_thread")]
async fn deletion_prints_a_result_for_each_id() {
    let cluster = Cluster::default();
    let node = cluster.start_tcp().await;
    let args = ["delete", "orders", "1-1", "1-2", "1-3", "--references", "acked"];
    let (code, stdout, _) = millstream(&node, &args);
    assert_eq!(code, 0);
    let json: serde_json::Value = serde_json::from_str(&stdout).expect("one JSON object");
    assert_eq!((&json["deleted"], &json["results"][1]["result"]), (&1.into(), &"not_found".into()));
    let (_, stdout, _) = millstream(&node, &[&args[..], &["--output", "text"]].concat());
    assert_eq!(stdout, "1-1 deleted\n1-2 not found\n1-3 referenced\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn redelivered_entries_are_marked() {
    let cluster = Cluster::default();
    let node = cluster.start_tcp().await;
    let args = ["read-group", "g", "ada", "orders=>", "--claim", "100ms"];
    let (code, stdout, _) = millstream(&node, &args);
    assert_eq!(code, 0);
    assert_eq!(
        stdout,
        "{\"stream\":\"orders\",\"id\":\"1-2\",\"fields\":[[\"n\",\"1\"]],\"redelivery\":{\"idle_ms\":300,\"delivery_count\":2}}\n\
         {\"stream\":\"orders\",\"id\":\"1-1\",\"deleted\":true}\n\
         {\"stream\":\"orders\",\"id\":\"1-3\",\"fields\":[[\"n\",\"1\"]]}\n\
         {\"more\":true}\n"
    );
    let (_, stdout, _) = millstream(&node, &[&args[..], &["--output", "text"]].concat());
    assert_eq!(stdout, "1-2 n=1 (delivered 2 times before, idle 300 ms)\n1-1 (deleted)\n1-3 n=1\n(more)\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn truncated_results_are_marked() {
    let cluster = Cluster::default();
    let node = cluster.start_tcp().await;
    for (args, text, json) in [
        (&["read", "orders=0", "refunds=0"][..], "orders (more)", r#"{"stream":"orders","more":true}"#),
        (&["read", "orders=0"], "(more)", r#"{"stream":"orders","more":true}"#),
        (&["claim", "orders", "g", "ada", "0", "1-1", "1-2"], "(more)", r#"{"more":true}"#),
        (&["pending", "orders", "g", "-", "+", "10"], "(more)", r#"{"more":true}"#),
        (
            &["pending", "orders", "g", "(1-1", "+", "10", "--min-idle", "5ms"],
            "(more, from 1-5)",
            r#"{"more":true,"next_start":"1-5"}"#,
        ),
    ] {
        let (code, stdout, stderr) = millstream(&node, &[args, &["--output", "text"]].concat());
        assert_eq!((code, stderr.as_str(), stdout.lines().last()), (0, "", Some(text)), "{args:?}");
        let (_, stdout, _) = millstream(&node, args);
        assert_eq!(stdout.lines().last(), Some(json), "{args:?}");
    }
    // The requested number was returned, or nothing more exists.
    for args in [&["read", "orders=0", "--count", "1"][..], &["pending", "orders", "g", "1-5", "+", "10"]] {
        let (_, stdout, _) = millstream(&node, args);
        assert!(!stdout.contains("more"), "{args:?}: {stdout}");
    }
    let (_, stdout, _) = millstream(&node, &["pending", "orders", "g", "--output", "text"]);
    assert_eq!(stdout, "3 pending, 1-1 to 1-9\nada 2\n(more)\n");
    let (_, stdout, _) = millstream(&node, &["pending", "orders", "g"]);
    assert!(stdout.ends_with("\"more_consumers\":true}\n"), "{stdout}");
}

#[tokio::test(flavor = "multi_thread")]
async fn tail_reports_the_entries_that_it_has_missed() {
    // Each read returns one entry.
    for (options, expected) in [("--after=1-0", (1, 0)), ("--after=1-0 --skip-trims", (0, 3)), ("--after=0", (1, 2))] {
        let cluster = Cluster::default();
        let node = cluster.start_tcp().await;
        cluster.report_trims(&[5, 5, 9]);
        let arguments = format!("tail orders --count=3 {options}");
        let (code, stdout, stderr) = millstream(&node, &arguments.split(' ').collect::<Vec<_>>());
        assert_eq!((code, stdout.lines().count()), expected, "{options}: {stderr}");
        assert_eq!(stderr.contains("were trimmed before they were read"), code == 1, "{stderr}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stream_is_described_in_full() {
    let cluster = Cluster::default();
    let node = cluster.start_tcp().await;
    let (code, stdout, _) = millstream(&node, &["info", "orders", "--full"]);
    assert_eq!(code, 0);
    let json: serde_json::Value = serde_json::from_str(&stdout).expect("one JSON object");
    assert_eq!((&json["bytes"], &json["last_change_index"], &json["truncated"]), (&21.into(), &9.into(), &true.into()));
    assert_eq!(json["config"]["retention"]["max_age_ms"], 60_000);
    assert_eq!(json["config"]["retention"]["references"], "acked");
    let group = &json["group_details"][0];
    assert_eq!((&group["released_count"], &group["pending"][0]["consumer"]), (&1.into(), &serde_json::Value::Null));
    let (_, stdout, _) = millstream(&node, &["info", "orders", "--full", "--output", "text"]);
    let last: Vec<&str> = stdout.lines().skip(8).collect();
    assert_eq!(
        last,
        [
            "retention       60s; references: acked",
            "idempotency     100s, 50 keys of each producer",
            "producers       0 with 0 keys; 0 appends ever, 0 duplicates",
            "entry           1-1 n=1",
            "group           g: after 1-1, read -, lag 0, pending 1, released 1",
            "  pending       1-1 given back, 4 times",
            "  consumer      ada: pending 0, seen 5, active -",
            "(more)",
            "scheduled       entries: 2; named schedules: 0",
        ]
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_batch_prints_the_result_of_each_line() {
    let cluster = Cluster::default();
    let node = cluster.start_tcp().await;
    let lines = "# a sale\n[\"append\", \"orders\", \"note=two words\"]\n\nack orders g 1-1\n";
    let (code, stdout, stderr) = millstream_with(&node, &["batch", "-", "--continue-on-error"], lines);
    assert_eq!((code, stderr.as_str()), (1, "millstream: 1 refused\n"));
    let rows: Vec<serde_json::Value> = stdout.lines().map(|line| serde_json::from_str(line).expect("JSON")).collect();
    assert_eq!((&rows[0]["operation"], &rows[0]["line"]), (&0.into(), &2.into()));
    assert_eq!((&rows[0]["result"][0]["id"], &rows[0]["result"][0]["log_index"]), (&"1-1".into(), &17.into()));
    assert_eq!(rows[1]["error"]["reason"], "GROUP_NOT_FOUND");
    assert_eq!(rows[1]["error"]["metadata"]["group"], "g");
    assert_eq!(rows[2]["log_index"], 17);

    let with_mark = "\u{feff}append orders a=b\r\n";
    let (code, stdout, _) = millstream_with(&node, &["batch", "-", "--output", "text"], with_mark);
    assert_eq!((code, stdout.as_str()), (0, "line 1:\n1-1\ndone, at log index 17\n"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_refused_batch_names_the_line() {
    let cluster = Cluster::default();
    let node = cluster.start_tcp().await;
    cluster.script("tcp", "batch", [Step::Refuse(ErrorReason::StreamNotFound, &[("operation", "1")])]);
    let lines = "append orders a=b\n\nset-last-id refunds 5-0\n";
    let (code, _, stderr) = millstream_with(&node, &["batch", "-", "--absent", "refunds"], lines);
    assert_eq!(code, 1);
    assert_eq!(stderr, "millstream: line 3: refused: because of STREAM_NOT_FOUND (STREAM_NOT_FOUND)\n");

    let (code, _, stderr) = millstream_with(&node, &["batch", "-"], "append orders a=b\ntrim orders\n");
    assert_eq!((code, stderr.contains("line 2: error: ")), (2, true), "{stderr}");
    assert!(cluster.seen("batch").len() == 1, "nothing was sent");
}
