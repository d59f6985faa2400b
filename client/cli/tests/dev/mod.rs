//! The start and the end of a local cluster.

use std::fs::File;
use std::io::{BufRead, BufReader, Write};
use std::net::TcpStream;
use std::path::Path;
use std::process::{Child, Command, Stdio};

use serde_json::{Value, json};

const PROGRAM: &str = env!("CARGO_BIN_EXE_millstream");

fn dev(data_dir: &Path) -> Command {
    let mut command = Command::new(PROGRAM);
    command.env_clear().arg("dev").arg("--data-dir").arg(data_dir);
    command
}

/// A running `millstream dev`. A failed test leaves no nodes, because they end with that process.
struct Launcher(Child);

impl Drop for Launcher {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Starts a cluster, stops it with `dev stop`, and returns the exit code of `millstream dev`. Returns `None` if the node is not built.
fn start_and_stop(arguments: &[&str], expected_roles: &[&str]) -> Option<i32> {
    if !Path::new(PROGRAM).with_file_name("millstream-node").exists() {
        // Unlike `eprintln`, this is not captured.
        writeln!(std::io::stderr(), "skipped: millstream-node is not built; use --workspace").expect("written");
        return None;
    }
    let directory = tempfile::tempdir().expect("a directory");
    let child = dev(directory.path()).arg("--free-ports").args(arguments).stdout(Stdio::piped()).spawn();
    let mut launcher = Launcher(child.expect("the binary starts"));
    let mut line = String::new();
    BufReader::new(launcher.0.stdout.as_mut().expect("piped")).read_line(&mut line).expect("a line");
    let status: Value = serde_json::from_str(&line).expect("JSON");
    let nodes = status["nodes"].as_array().expect("nodes");
    let mut roles: Vec<_> = nodes.iter().filter_map(|node| node["role"].as_str()).collect();
    roles.sort_unstable();
    assert_eq!(roles, expected_roles);

    let output = dev(directory.path()).arg("stop").output().expect("the binary runs");
    assert!(output.status.success(), "{output:?}");
    let printed: Value = serde_json::from_slice(&output.stdout).expect("JSON");
    assert_eq!(printed, json!({ "stopped": directory.path().to_str() }));
    for number in 1..=nodes.len() {
        assert!(directory.path().join(number.to_string()).is_dir(), "the data of node {number} stay");
        assert!(!directory.path().join(format!("{number}.pid")).exists(), "node {number} has ended");
    }
    File::open(directory.path().join("dev.lock")).expect("a file").try_lock().expect("the directory is free");
    Some(launcher.0.wait().expect("it has ended").code().expect("an exit code"))
}

#[test]
fn stop_ends_the_cluster_before_it_returns() {
    if let Some(code) = start_and_stop(&[], &["follower", "follower", "leader"]) {
        assert_eq!(code, 0);
    }
}

#[test]
fn stop_ends_the_program_with_sigterm() {
    if let Some(code) = start_and_stop(&["--nodes", "1", "--", "/bin/sleep", "600"], &["leader"]) {
        assert_eq!(code, 128 + libc::SIGTERM);
    }
}

#[test]
fn status_uses_the_login_of_its_command_line() {
    if !Path::new(PROGRAM).with_file_name("millstream-node").exists() {
        writeln!(std::io::stderr(), "skipped: millstream-node is not built; use --workspace").expect("written");
        return;
    }
    let directory = tempfile::tempdir().expect("a directory");
    let child = dev(directory.path()).args(["--free-ports", "--nodes", "1"]).stdout(Stdio::piped()).spawn();
    let mut launcher = Launcher(child.expect("the binary starts"));
    let mut line = String::new();
    BufReader::new(launcher.0.stdout.as_mut().expect("piped")).read_line(&mut line).expect("a line");
    let status: Value = serde_json::from_str(&line).expect("JSON");
    let mut redis = TcpStream::connect(status["nodes"][0]["redis"].as_str().expect("an address")).expect("connected");
    redis.write_all(b"ACL SETUSER default resetpass >secret\r\n").expect("written");
    let mut reply = String::new();
    BufReader::new(redis).read_line(&mut reply).expect("a reply");
    assert_eq!(reply, "+OK\r\n");

    let role = |login: &[&str]| {
        let output = dev(directory.path()).arg("status").args(login).env("MILLSTREAM_PASSWORD", "secret").output();
        let status: Value = serde_json::from_slice(&output.expect("the binary runs").stdout).expect("JSON");
        status["nodes"][0]["role"].clone()
    };
    assert_eq!(role(&[]), "unreachable");
    assert_eq!(role(&["--user", "default"]), "leader");
}

#[test]
fn stop_without_a_cluster_is_an_error() {
    let directory = tempfile::tempdir().expect("a directory");
    let output = dev(directory.path()).arg("stop").output().expect("the binary runs");
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(3));
    assert!(stderr.contains("no cluster of yours is running in"), "{stderr}");
}

#[test]
fn a_timeline_that_cannot_be_written_names_the_option() {
    let directory = tempfile::tempdir().expect("a directory");
    std::fs::create_dir(directory.path().join("timeline.html")).expect("created");
    let output = Command::new(PROGRAM).env_clear().args(["dev", "chaos"]).current_dir(directory.path()).output();
    let output = output.expect("the binary runs");
    assert_eq!(output.status.code(), Some(2));
    assert!(String::from_utf8_lossy(&output.stderr).contains("--report /tmp/timeline.html"), "{output:?}");
}
