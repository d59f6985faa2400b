//! What a node tells systemd.

use std::os::unix::net::UnixDatagram;

use super::running::{ANY_PORTS, Running, in_directory};
use crate::support::{TIMEOUT, free_port};

struct Manager {
    socket: UnixDatagram,
    directory: tempfile::TempDir,
}

impl Manager {
    fn new() -> Self {
        let directory = tempfile::tempdir().expect("a directory");
        let socket = UnixDatagram::bind(directory.path().join("notify")).expect("bound");
        socket.set_read_timeout(Some(TIMEOUT)).expect("set");
        Self { socket, directory }
    }

    fn start(&self, content: &str) -> Running {
        let directory = self.directory.path();
        std::fs::write(directory.join("node.toml"), content).expect("written");
        Running::spawn(
            in_directory(directory, &["--config", "node.toml"]).env("NOTIFY_SOCKET", directory.join("notify")),
        )
    }

    /// The next message that does not ask for more time.
    fn next(&self) -> String {
        loop {
            let mut message = [0; 4_096];
            let length = self.socket.recv(&mut message).expect("a message");
            let message = String::from_utf8_lossy(&message[..length]);
            if !message.contains("EXTEND_TIMEOUT_USEC=") {
                return message.into_owned();
            }
        }
    }
}

/// The settings of the first of two nodes, whose peer does not run.
fn first_of_two(port: u16) -> String {
    let [own, other] = [(); 2].map(|()| format!("127.0.0.1:{}", free_port()));
    format!(
        "listen = '127.0.0.1:{port}'\npeer-listen = '{own}'\nresp-listen = 'none'\ninitial-members = '1={own},2={other}'\n"
    )
}

#[test]
fn a_node_is_ready_when_it_listens_although_it_has_no_majority() {
    let (manager, port) = (Manager::new(), free_port());
    let mut node = manager.start(&first_of_two(port));
    assert_eq!(manager.next(), "READY=1\nSTATUS=node 1 listens");
    std::net::TcpStream::connect(("127.0.0.1", port)).expect("it listens");
    assert_eq!(node.stop(), Some(0));
    assert_eq!(manager.next(), "STOPPING=1\nSTATUS=stopping");
}

#[test]
fn a_restore_that_waits_for_other_machines_does_not_block_the_start() {
    let manager = Manager::new();
    let mut node = manager.start(&format!("{}archive = 'archive'\nrestore = 'latest'", first_of_two(free_port())));
    assert_eq!(manager.next(), "READY=1\nSTATUS=waiting for all initial members, and for the restore");
    assert_eq!(node.stop(), Some(0));
}

#[test]
fn a_start_that_fails_is_never_ready_and_has_the_reason_as_its_status() {
    let used = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
    for (content, code, reason) in [
        ("node_id = 1".to_owned(), 2, "unknown key node_id"),
        (format!("{ANY_PORTS}admin-file = 'absent'"), 1, "absent: No such file"),
        (first_of_two(used.local_addr().expect("bound").port()), 1, "cannot listen at"),
    ] {
        let manager = Manager::new();
        let mut node = manager.start(&content);
        let message = manager.next();
        assert!(message.starts_with("STATUS=") && message.contains(reason), "{message}");
        assert_eq!(node.ends(), Some(code));
    }
}
