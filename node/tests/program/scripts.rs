//! Scripts that cannot be interrupted. They run until their node ends, so that is a process of its own.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpStream;
use std::time::{Duration, Instant};

use super::running::{Running, in_directory};
use crate::resp::support::request;
use crate::support::{TIMEOUT, free_port};

/// It writes, and then spends hours in one step of the pattern matcher.
const ENDLESS_PATTERN: &str =
    "redis.call('SET', 'lost', 1) return ('a'):rep(3e6):find('[' .. ('b'):rep(3e6) .. 'a]*c')";
const COUNT: [&str; 3] = ["EVAL", "return redis.call('INCR', 'n')", "0"];

struct Connection(BufReader<TcpStream>);

impl Connection {
    fn open(address: &str) -> Self {
        let stream = TcpStream::connect(address).expect("it listens");
        stream.set_read_timeout(Some(TIMEOUT)).expect("set");
        Self(BufReader::new(stream))
    }

    /// Sends requests together, and returns a line for each.
    fn ask_all(&mut self, requests: &[&[&str]]) -> Vec<String> {
        let bytes: Vec<u8> = requests.iter().flat_map(|words| request(words)).collect();
        self.0.get_mut().write_all(&bytes).expect("sent");
        (&mut self.0).lines().take(requests.len()).map(|line| line.expect("a reply in time")).collect()
    }

    fn ask(&mut self, words: &[&str]) -> String {
        self.ask_all(&[words]).concat()
    }
}

#[test]
fn a_script_that_cannot_be_interrupted_is_given_up_and_stops_only_its_user() {
    let directory = tempfile::tempdir().expect("a directory");
    let address = format!("127.0.0.1:{}", free_port());
    let flags = ["--listen=127.0.0.1:0", "--peer-listen=127.0.0.1:0", &format!("--resp-listen={address}")];
    let mut node = Running::spawn(&mut in_directory(directory.path(), &flags));
    node.logs("millstream-node is up");
    let (mut other, mut shop, start) = (Connection::open(&address), Connection::open(&address), Instant::now());
    while other.ask(&["ACL", "SETUSER", "shop", "on", ">pw", "~*", "+@all", "max-script-ms=2000"]) != "+OK" {
        assert!(start.elapsed() < TIMEOUT, "the user was not created");
        std::thread::sleep(Duration::from_millis(50));
    }
    assert_eq!(shop.ask(&["AUTH", "shop", "pw"]), "+OK");
    let endless = ["EVAL", ENDLESS_PATTERN, "0"];
    let limit = "exceeds its user's max-script-ms=2000, and had no effect";

    // Its neighbours in a pipeline take effect once, and one such script does not stop its user.
    let replies = shop.ask_all(&[&COUNT, &["INCR", "n"], &endless, &COUNT]);
    assert!(replies[2].ends_with(limit), "{replies:?}");
    assert_eq!([&replies[0], &replies[1], &replies[3]], [":1", ":2", ":3"]);

    let replies = shop.ask_all(&[&["MULTI"], &["INCR", "n"], &COUNT, &endless, &["EXEC"]]);
    assert!(replies[4].starts_with('-') && replies[4].contains(limit), "{replies:?}");
    assert!(shop.ask(&COUNT).starts_with("-BUSY "));
    assert_eq!(shop.ask(&["INCR", "n"]), ":4");
    assert_eq!(other.ask_all(&[&COUNT, &["EXISTS", "lost"]]), [":5", ":0"]);

    assert_eq!(node.stop(), Some(0));
    assert_eq!(node.log.matches("was given up").count(), 2, "{}", node.log);
}
