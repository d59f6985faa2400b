//! `explain`, `report` and `top`.

use std::fs::File;
use std::io::{BufRead, BufReader, Read, Write};
use std::os::fd::{AsRawFd, FromRawFd};
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, Stdio};

use millstream_client::proto::{self as pb, GroupHealth};
use millstream_client::{ErrorReason, Member, NodeRole, NodeStatus};
use serde_json::{Value, json};

use crate::support::diagnostics::group;
use crate::support::{Cluster, Step};
use crate::{json_lines, millstream, stdout};

/// Clears the screen, reverses the text after it, and begins a line.
const HOSTILE: &str = "\x1b[2J\u{202e}\n";
const ESCAPED: &str = r"\u{1b}[2J\u{202e}\n";

/// A node that leads a cluster with a stuck group and a healthy one.
async fn cluster() -> (Cluster, String) {
    let cluster = Cluster::default();
    let members = vec![Member { node_id: 1, voter: true, ..Member::default() }];
    let role = NodeRole::Leader.into();
    cluster.set_status(NodeStatus { node_id: 1, leader_id: 1, role, members, ..Default::default() });
    let stuck = pb::GroupReport {
        pending: 2,
        oldest_pending_id: Some(pb::EntryId { ms: 5, seq: 1 }),
        oldest_pending_ms: Some(95_000),
        dead_letters: 3,
        consumers: 4,
        ..group("orders", "billing", GroupHealth::Stuck, 120)
    };
    cluster.set_groups([stuck, group("注文", "g", GroupHealth::Ok, 0)]);
    let node = cluster.start_tcp().await;
    (cluster, node)
}

#[tokio::test(flavor = "multi_thread")]
async fn an_explanation_has_sentences_and_the_next_step() {
    let (cluster, node) = cluster().await;
    let text = "Consumer ada has entry 7-0.\nIt was delivered 2 times.\n\nNext step: Check ada.\n";
    assert_eq!(stdout(&node, "explain s g 7 --output text"), text);
    let expected = json!({
        "stream": "s", "group": "g", "id": "7-2", "finding": "in_flight",
        "sentences": ["Consumer ada has entry 7-2.", "It was delivered 2 times."], "next_step": "Check ada.",
        "consumer": "ada", "related_id": "1-1", "delivery_count": 2,
    });
    assert_eq!(json_lines(&node, "explain s g 7-2"), [expected]);
    assert_eq!(json_lines(&node, "explain s g")[0]["finding"], "stuck");
    cluster.script("tcp", "explain", [Step::Refuse(ErrorReason::GroupNotFound, &[])]);
    assert_eq!([&["explain", "s", "g"][..], &["explain", "s", "g", "x"]].map(|args| millstream(&node, args).0), [1, 2]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_report_is_a_table_or_json_lines() {
    let (cluster, node) = cluster().await;
    assert_eq!(
        stdout(&node, "report --output text"),
        "stream  group    health  lag  pending  oldest pending    age  dead letters  consumers\n\
         orders  billing  stuck   120        2  5-1             1m35s             3          4\n\
         注文    g        ok        0        0  -                   -             0          0\n"
    );
    let expected = json!({
        "stream": "orders", "group": "billing", "health": "stuck", "lag": 120, "pending": 2, "oldest_pending_id": "5-1",
        "oldest_pending_ms": 95_000, "waiting_ms": 0, "dead_letters": 3, "consumers": 4, "entries_added": 1_200,
        "trimmed_unread": 0, "trimmed_unread_ago_ms": null, "stream_full": false,
    });
    assert_eq!(json_lines(&node, "report --count 1"), [expected]);
    assert_eq!(stdout(&node, "report --prefix x --output text"), "no groups on streams with the prefix x\n");
    assert_eq!(stdout(&node, "report --prefix x"), "");

    cluster.set_groups((0..8).rev().map(|lag| group(&lag.to_string(), "g", GroupHealth::Ok, lag)));
    let lags: Vec<Value> = json_lines(&node, "report").iter().map(|group| group["lag"].clone()).collect();
    assert_eq!(lags, [7, 6, 5, 4, 3, 2, 1, 0]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_report_warns_of_a_stream_without_a_group() {
    let (_cluster, node) = cluster().await;
    let (code, stdout, stderr) = millstream(&node, &["report", "--prefix", "forgotten"]);
    assert_eq!((code, stdout.as_str()), (0, ""));
    assert!(stderr.contains("forgotten has no group, so its retention deletes nothing (length 5)"), "{stderr}");
}

#[tokio::test(flavor = "multi_thread")]
async fn names_and_sentences_are_shown_as_text() {
    let (cluster, node) = cluster().await;
    cluster.set_groups([group(HOSTILE, HOSTILE, GroupHealth::Ok, 0)]);
    for arguments in ["report", "top --iterations 1", &format!("explain s {HOSTILE}")] {
        let text = stdout(&node, &format!("{arguments} --output text"));
        assert!(text.contains(ESCAPED) && !text.contains(['\x1b', '\u{202e}']), "{text:?}");
    }
    assert_eq!(json_lines(&node, "report")[0]["stream"], HOSTILE);
    let (_, text, _) =
        crate::millstream_with(&node, &["batch", "-", "--output", "text"], &json!(["info", HOSTILE]).to_string());
    assert!(text.contains(&format!("stream          {ESCAPED}\n")), "{text:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn top_prints_plain_text_or_json_to_a_pipe() {
    let (cluster, node) = cluster().await;
    let text = stdout(&node, "top --interval 100ms --iterations 2");
    assert_eq!(
        (text.matches("node 1 leads; streams 2, groups 2").count(), text.contains('\x1b')),
        (2, false),
        "{text}"
    );
    assert!(text.contains("\nin/s 100, out/s 100, lag 120,"), "{text}");
    assert!(text.contains("\norders  billing  stuck   120        2    50     50   1m35s     3          4\n"), "{text}");

    let updates = json_lines(&node, "top --interval 100ms --iterations 2 --prefix ord --count 9 --output json");
    let rates: Vec<_> = updates.iter().map(|update| update["groups"][0]["out_per_s"].as_f64()).collect();
    assert_eq!((rates, &updates[1]["nodes"][0]["role"]), (vec![None, Some(50.0)], &json!("leader")));
    let request = cluster.report_requests().pop().expect("a request");
    assert_eq!((request.prefix.as_str(), request.count, request.by_name), ("ord", 9, None));
    for usage in [["top", "--interval", "0"], ["top", "--iterations", "0"], ["top", "--count", "10001"]] {
        assert_eq!(millstream(&node, &usage).0, 2, "{usage:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn top_continues_without_a_leader_and_without_the_status() {
    let (cluster, node) = cluster().await;
    cluster.script("tcp", "get_status", vec![Step::Refuse(ErrorReason::PermissionDenied, &[]); 1_000]);
    cluster.script("tcp", "report", vec![Step::Refuse(ErrorReason::NoLeader, &[]); 20]);
    let mut child = Command::new(env!("CARGO_BIN_EXE_millstream"))
        .args(["top", "--endpoints", &node, "--interval", "100ms", "--timeout", "300ms"])
        .stdout(Stdio::piped())
        .spawn()
        .expect("the binary starts");
    let lines = BufReader::new(child.stdout.take().expect("piped")).lines().map(|line| line.expect("text"));
    let before: Vec<String> = lines.take_while(|line| !line.starts_with("orders")).collect();
    assert!(before.iter().any(|line| line.starts_with("WARNING: ") && line.contains("NO_LEADER")), "{before:?}");
    assert!(before.iter().any(|line| line.contains("cluster|status")), "{before:?}");
    assert_eq!(child.wait().expect("it ends").code(), Some(0), "the pipe is closed");
}

#[tokio::test(flavor = "multi_thread")]
async fn top_continues_at_another_member_when_its_endpoint_fails() {
    let ((first, endpoint), (second, other)) = (cluster().await, cluster().await);
    let member = |node_id, address: &str| Member { node_id, client_address: address.to_owned(), ..Member::default() };
    let status =
        NodeStatus { leader_id: 1, members: vec![member(1, &endpoint), member(2, &other)], ..Default::default() };
    first.set_status(NodeStatus { node_id: 1, ..status.clone() });
    second.set_status(NodeStatus { node_id: 2, ..status });
    first.script("tcp", "report", [Step::Answer]);
    first.script("tcp", "report", vec![Step::Refuse(ErrorReason::NodeStopped, &[]); 1_000]);
    stdout(&endpoint, "top --interval 100ms --iterations 2");
    assert_eq!(second.seen("report").len(), 1);
}

/// `top` on a pseudo-terminal.
struct Live {
    child: Child,
    terminal: File,
    /// What it has written.
    output: Vec<u8>,
}

impl Live {
    fn start(node: &str) -> Self {
        let (mut ours, mut theirs) = (0, 0);
        let mut size = libc::winsize { ws_row: 24, ws_col: 100, ws_xpixel: 0, ws_ypixel: 0 };
        // SAFETY: the pointers are valid or null, and the new descriptors have no other owner.
        let (terminal, theirs) = unsafe {
            let (name, modes) = (std::ptr::null_mut(), std::ptr::null_mut());
            assert_eq!(libc::openpty(&raw mut ours, &raw mut theirs, name, modes, &raw mut size), 0);
            for descriptor in [ours, theirs] {
                libc::fcntl(descriptor, libc::F_SETFD, libc::FD_CLOEXEC);
            }
            (File::from_raw_fd(ours), File::from_raw_fd(theirs))
        };
        let end = || theirs.try_clone().expect("a descriptor");
        let mut command = Command::new(env!("CARGO_BIN_EXE_millstream"));
        command.args(["top", "--endpoints", node]).env("TERM", "xterm").stdin(end()).stdout(end()).stderr(end());
        // Without a session of its own, it would take the size of the terminal in which the tests run.
        // SAFETY: setsid is safe between fork and exec.
        unsafe { command.pre_exec(|| if libc::setsid() < 0 { Err(std::io::Error::last_os_error()) } else { Ok(()) }) };
        Self { child: command.spawn().expect("the binary starts"), terminal, output: Vec::new() }
    }

    /// Reads until `text` has been written, and returns its position.
    fn expect(&mut self, text: &str) -> usize {
        loop {
            if let Some(position) = self.output.windows(text.len()).position(|part| part == text.as_bytes()) {
                return position;
            }
            let mut buffer = [0; 4096];
            let length = self.terminal.read(&mut buffer).unwrap_or(0);
            assert!(0 < length, "no {text:?} in {:?}", String::from_utf8_lossy(&self.output));
            self.output.extend(&buffer[..length]);
        }
    }

    fn echoes(&self) -> bool {
        // SAFETY: termios consists of numbers, and the pointer is valid.
        unsafe {
            let mut modes: libc::termios = std::mem::zeroed();
            assert_eq!(libc::tcgetattr(self.terminal.as_raw_fd(), &raw mut modes), 0);
            modes.c_lflag & libc::ECHO != 0
        }
    }

    /// The exit code, once the normal screen, the cursor and the echo are back.
    fn end(mut self) -> Option<i32> {
        self.expect("\x1b[?1049l\x1b[?25h");
        assert!(self.echoes());
        self.child.wait().expect("it ends").code()
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn top_restores_the_terminal_after_a_key_a_signal_or_an_error() {
    let (cluster, node) = cluster().await;
    let mut live = Live::start(&node);
    live.expect("billing");
    assert!(!live.echoes());
    live.terminal.write_all(b"\r").expect("written");
    live.expect("Next");
    live.terminal.write_all(b"q").expect("written");
    assert_eq!(live.end(), Some(0));

    let mut live = Live::start(&node);
    live.expect("billing");
    // SAFETY: the call has no pointers, and the process has not been waited for.
    assert_eq!(unsafe { libc::kill(live.child.id().cast_signed(), libc::SIGTERM) }, 0);
    assert_eq!(live.end(), Some(0));

    cluster.script("tcp", "report", [Step::Refuse(ErrorReason::Unauthenticated, &[])]);
    let mut live = Live::start(&node);
    assert!(live.expect("\x1b[?1049l") < live.expect("millstream: refused"), "the message stays visible");
    assert_eq!(live.end(), Some(1));
}
