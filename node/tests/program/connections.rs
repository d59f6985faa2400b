//! Leaked connections at a node with a low limit of open files.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::process::Command;
use std::time::{Duration, Instant};

use millstream_client::{Append, Client, ClientOptions};

use super::running::{ANY_PORTS, Running};
use crate::support::{TIMEOUT, free_port, run};

const FILES_MAX: usize = 256;

fn connect(address: &str) -> TcpStream {
    let connection = TcpStream::connect(address).expect("it listens");
    connection.set_read_timeout(Some(TIMEOUT)).expect("set");
    connection
}

/// The first line of the reply. Empty if the connection is closed.
fn ask(mut connection: &TcpStream, request: &str) -> String {
    let mut reply = String::new();
    let _ = connection.write_all(format!("{request}\r\n").as_bytes());
    let _ = BufReader::new(connection).read_line(&mut reply);
    reply
}

fn metrics(address: &str) -> String {
    let (mut connection, mut page) = (connect(address), String::new());
    connection.write_all(b"GET /metrics HTTP/1.1\r\nHost: n1\r\nConnection: close\r\n\r\n").expect("sent");
    connection.read_to_string(&mut page).expect("received");
    page
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "it needs Linux")]
fn leaked_connections_on_all_ports_leave_files_for_the_node_its_peers_and_probes() {
    rlimit::increase_nofile_limit(u64::MAX).expect("raised");
    let (directory, other_directory) = (tempfile::tempdir().expect("a directory"), tempfile::tempdir().expect("one"));
    let ports = ["resp-listen", "listen", "sentinel-listen", "console-listen", "peer-listen", "http-listen"];
    let addresses = ports.map(|_| format!("127.0.0.1:{}", free_port()));
    let [redis, grpc, _, _, peers, http] = &addresses;
    let mut command = Command::new("sh");
    command.args(["-c", &format!(r#"ulimit -n {FILES_MAX} && exec "$0" "$@""#), env!("CARGO_BIN_EXE_millstream-node")]);
    command.args(ports.iter().zip(&addresses).map(|(flag, address)| format!("--{flag}={address}")));
    command.args(["--log-segment-bytes=64KiB", "--checkpoint-entries=5"]);
    let mut node = Running::spawn(command.current_dir(&directory).env_remove("MILLSTREAM_LOG"));
    node.logs("millstream-node is up");
    let leak = |address: &String| (0..FILES_MAX).map(|_| connect(address)).collect::<Vec<_>>();

    // A user with few connections keeps them, however long they are idle.
    let (established, start) = (connect(redis), Instant::now());
    while ask(&established, "ACL SETUSER other on >password ~* +@all") != "+OK\r\n" {
        assert!(start.elapsed() < TIMEOUT, "the user was not created");
        std::thread::sleep(Duration::from_millis(50));
    }
    assert_eq!(ask(&established, "AUTH other password"), "+OK\r\n");
    // The oldest connections are closed once they count as idle. Until then, the newest ones are refused. The newest one is
    // asked first, because a request before all are accepted would make the oldest one active again.
    let has_lost_some =
        |leaked: &[TcpStream]| [FILES_MAX - 1, 0].iter().any(|n| ask(&leaked[*n], "PING") != "+PONG\r\n");
    let leaked_redis = leak(redis);
    assert!(has_lost_some(&leaked_redis));
    run(async {
        let options = ClientOptions { deadline: TIMEOUT, ..ClientOptions::new([grpc.clone()]) };
        let client = Client::connect(options).expect("sound options");
        client.append(Append::to("orders").field("a", "b")).await.expect("another port still has places");
    });
    let _leaked: Vec<_> = addresses[1..].iter().map(leak).collect();

    // These need new segments and checkpoints.
    for _ in 0..30 {
        assert!(ask(&established, &format!("SET key {}", "x".repeat(20_000))).starts_with("+OK"));
    }
    let start = Instant::now();
    for port in ["redis", "grpc", "sentinel", "console", "peers", "http"] {
        let name = format!("millstream_refused_connections_total{{port=\"{port}\"}} ");
        while !metrics(http).lines().any(|line| line.strip_prefix(&name).is_some_and(|count| count != "0")) {
            assert!(start.elapsed() < TIMEOUT, "no refusal is counted for {port}");
        }
    }

    // A new node can only join if the peer port accepts it.
    let own = format!("127.0.0.1:{}", free_port());
    let listeners = ANY_PORTS.replace("peer-listen = '127.0.0.1:0'", &format!("peer-listen = '{own}'"));
    let content = format!("{listeners}node-id = 'auto'\ninitial-members = '1={peers}'\nlog-segment-bytes = '64KiB'");
    std::fs::write(other_directory.path().join("node.toml"), content).expect("written");
    let mut other = Running::start(other_directory.path());
    while !metrics(http).contains("millstream_members{role=\"voter\"} 2") {
        assert!(start.elapsed() < TIMEOUT, "the other node has not joined");
        std::thread::sleep(Duration::from_millis(50));
    }

    drop(leaked_redis);
    while ask(&connect(redis), "PING") != "+PONG\r\n" {
        assert!(start.elapsed() < 2 * TIMEOUT, "closed connections have not freed their places");
    }
    assert_eq!((node.stop(), other.stop()), (Some(0), Some(0)), "{}", node.log);
    let warnings = node.log.lines().filter(|line| line.contains("no further clients") && line.contains("port="));
    assert!((1..FILES_MAX / 4).contains(&warnings.count()) && !node.log.contains("Too many open"), "{}", node.log);
}
