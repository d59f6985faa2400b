//! The rules of a group read, on each path that a client can take. `consume` has the tests of that call.
#![allow(clippy::unwrap_used, reason = "in a test a panic is a failure")]

use std::time::Duration;

use millstream_client::{Claim, Client, EntryId, ErrorReason, ReadGroup};
use millstream_streams::limits::GROUP_READ_STREAMS_MAX;
use millstream_streams::{Rules, State};

use crate::resp::support::{Redis, blocked, with_resp};
use crate::support::{Cluster, run};

#[derive(Debug, Clone, Copy, PartialEq)]
enum Path {
    Plain,
    Blocking,
    Transaction,
    Script,
    Grpc,
    /// The result is that of a repetition, as after a lost reply.
    Repeated,
}

const PATHS: [Path; 6] = [Path::Plain, Path::Blocking, Path::Transaction, Path::Script, Path::Grpc, Path::Repeated];

/// Works as the consumer `c` of the group `g`.
struct Worker {
    redis: Redis,
    client: Client,
    reads: u64,
}

/// Starts one node with the newest rules.
pub(super) fn start() -> Cluster {
    let cluster = Cluster::start(1, with_resp);
    let rules = || cluster.server(1).replica().with_state(State::rules);
    cluster.eventually("a new cluster has the newest rules", || (rules() == Rules::NEWEST).then_some(()));
    cluster
}

fn ids_in(reply: &str) -> Vec<u64> {
    reply.split('"').filter_map(|word| word.strip_suffix("-0")?.parse().ok()).collect()
}

impl Worker {
    fn new(cluster: &Cluster) -> Self {
        Self { redis: Redis::connect(cluster, 1), client: cluster.client([1]), reads: 0 }
    }

    /// Returns the last reply. Semicolons separate the requests.
    async fn ask(&mut self, requests: &str) -> String {
        self.redis.ask_all(&requests.split("; ").collect::<Vec<_>>()).await.pop().unwrap()
    }

    async fn ask_by(&mut self, path: Path, request: &str) -> String {
        match path {
            Path::Blocking => self.ask(&request.replace("STREAMS", "BLOCK 20 STREAMS")).await,
            Path::Transaction => self.ask(&format!("MULTI; {request}; EXEC")).await,
            Path::Script => self.ask(&format!("EVAL return(redis.call(unpack(ARGV))) 0 {request}")).await,
            _ => self.ask(request).await,
        }
    }

    /// `from` is `>` or `0`.
    async fn read(&mut self, path: Path, streams: &[&str], from: &str) -> Vec<u64> {
        if !matches!(path, Path::Grpc | Path::Repeated) {
            let request = format!(
                "XREADGROUP GROUP g c COUNT 100 STREAMS {} {}",
                streams.join(" "),
                vec![from; streams.len()].join(" ")
            );
            return ids_in(&self.ask_by(path, &request).await);
        }
        let mut read = ReadGroup::new("g", "c").count(100);
        for &stream in streams {
            read = if from == ">" { read.new_entries(stream) } else { read.pending_after(stream, EntryId::new(0, 0)) };
        }
        self.reads += 1;
        let client = self.client.with_request_key(self.reads.to_string());
        if path == Path::Repeated {
            client.read_group(read.clone()).await.unwrap();
        }
        let streams = client.read_group(read).await.unwrap().streams;
        streams.iter().flat_map(|stream| &stream.entries).map(|delivered| delivered.entry.id.ms).collect()
    }

    /// Starts again with the stream `s`, which has this policy, and the stream `other`, which has none.
    async fn create(&mut self, policy: &str) {
        let requests = format!(
            "FLUSHALL; XGROUP CREATE other g 0 MKSTREAM; XGROUP CREATE s g 0 MKSTREAM; XGROUP POLICY s g {policy}"
        );
        assert_eq!(self.ask(&requests).await, "OK");
    }

    async fn add_suspect(&mut self, id: u64) {
        self.ask(&format!(
            "MULTI; XADD s {id} n 1; XREADGROUP GROUP g crashed STREAMS s >; XGROUP DELCONSUMER s g crashed; EXEC"
        ))
        .await;
    }
}

const TWO_DELIVERIES: &str = "MAXDELIVERIES 2 DEADLETTER dead BACKOFF 0 0";

#[test]
fn a_suspect_is_alone_and_no_busy_stream_blocks_it() {
    let cluster = start();
    run(async {
        let mut worker = Worker::new(&cluster);
        for path in PATHS {
            for (streams, rest) in [(&["s"][..], &[2][..]), (&["s", "other"], &[2, 7]), (&["other", "s"], &[7, 2])] {
                worker.create(TWO_DELIVERIES).await;
                worker.add_suspect(1).await;
                worker.ask("XADD s 2 n 1; XADD other 7 n 1").await;
                assert_eq!(worker.read(path, streams, ">").await, [1], "{path:?}");
                assert_eq!(worker.read(path, streams, ">").await, rest, "{path:?}");
            }
        }
    });
}

#[test]
fn a_suspect_is_alone_among_more_streams_than_one_command_has() {
    let cluster = start();
    run(async {
        let (mut worker, mut other) = (Worker::new(&cluster), Worker::new(&cluster));
        worker.create(TWO_DELIVERIES).await;
        let streams = [vec!["other"; GROUP_READ_STREAMS_MAX], vec!["s"]].concat();
        worker.add_suspect(1).await;
        worker.ask("XADD other 7 n 1").await;
        assert_eq!(worker.read(Path::Plain, &streams, ">").await, [1]);
        assert_eq!(worker.read(Path::Plain, &streams, ">").await, [7]);

        let request =
            format!("XREADGROUP GROUP g c BLOCK 0 STREAMS {}{}", streams.join(" "), " >".repeat(streams.len()));
        worker.redis.send_lines(&[&request]).await;
        blocked(&mut other.redis, 1).await;
        other.add_suspect(2).await;
        assert_eq!(ids_in(&worker.redis.reply().await), [2]);
    });
}

#[test]
fn a_large_reply_does_not_end_with_a_suspect() {
    let cluster = start();
    run(async {
        let mut worker = Worker::new(&cluster);
        let large = "x".repeat(900_000);
        for path in [Path::Plain, Path::Blocking, Path::Script] {
            // The first command is full after two entries, and the next one would begin with the suspect.
            worker.create(TWO_DELIVERIES).await;
            for id in 1..=3 {
                worker.ask(&format!("XADD s {id} n {large}; XREADGROUP GROUP g c STREAMS s >")).await;
            }
            worker.add_suspect(4).await;
            // Without RETRYCOUNT, this would be the last delivery of each entry.
            assert_eq!(
                ids_in(&worker.ask_by(path, "XCLAIM s g c 0 1 2 4 3 RETRYCOUNT 1").await),
                [1, 2, 3],
                "{path:?}"
            );

            // The suspect follows a retry, so only a continuation reaches it.
            worker.create(TWO_DELIVERIES).await;
            worker.ask("XADD s 1 n 1; XREADGROUP GROUP g first STREAMS s >").await;
            worker.add_suspect(2).await;
            worker.ask("XFAIL s g first down 1").await;
            for id in 7..=9 {
                worker.ask(&format!("XADD other {id} n {large}")).await;
            }
            assert_eq!(worker.read(path, &["s", "other"], ">").await, [1, 7, 8, 9], "{path:?}");
            assert_eq!(worker.read(path, &["s", "other"], ">").await, [2], "{path:?}");
        }
    });
}

#[test]
fn the_last_delivery_of_a_read_of_0_is_alone_in_its_stream_and_hides_no_other_stream() {
    let cluster = start();
    run(async {
        let mut worker = Worker::new(&cluster);
        let large = "x".repeat(900_000);
        for path in PATHS {
            worker.create(TWO_DELIVERIES).await;
            worker.ask("XADD s 1 n 1; XADD s 2 n 1; XADD other 7 n 1; XREADGROUP GROUP g c STREAMS s other > >").await;
            assert_eq!(worker.read(path, &["other", "s"], "0").await, [7, 1], "{path:?}");
        }
        for path in [Path::Plain, Path::Script] {
            // The entry 2 has one delivery left, and the entry 1 has two. A reply needs several commands.
            worker.create("MAXDELIVERIES 3 DEADLETTER dead BACKOFF 0 0").await;
            worker.ask("XADD s 1 n 1; XADD s 2 n 1; XREADGROUP GROUP g c STREAMS s >; XCLAIM s g c 0 2").await;
            for id in 7..=9 {
                worker.ask(&format!("XADD other {id} n {large}; XREADGROUP GROUP g c STREAMS other >")).await;
            }
            for _ in 0..2 {
                assert_eq!(worker.read(path, &["s", "other"], "0").await, [1, 7, 8, 9], "{path:?}");
            }
        }
    });
}

#[test]
fn a_repeated_read_returns_each_entry_with_its_fields_or_fails() {
    let cluster = start();
    run(async {
        let mut worker = Worker::new(&cluster);
        for no_ack in [false, true] {
            worker.create("LEASE 60000 BACKOFF 0 0").await;
            worker.ask("XADD s 1 n 1; XADD s 2 n 2; XADD other 7 n 7").await;
            let client = worker.client.with_request_key(no_ack.to_string());
            let read = ReadGroup::new("g", "c").count(9).new_entries("s").new_entries("other");
            let read = if no_ack { read.no_ack() } else { read };
            let mut expected = client.read_group(read.clone()).await.unwrap().streams;
            worker.ask("XDEL s 1").await;
            let repeated = client.with_deadline(Duration::from_secs(3)).read_group(read).await;
            if no_ack {
                assert!(!repeated.unwrap_err().has_no_side_effects());
            } else {
                expected[0].entries.remove(0);
                assert_eq!(repeated.unwrap().streams, expected);
            }
        }
    });
}

#[test]
fn a_paused_group_returns_own_entries_and_refuses_claims() {
    let cluster = start();
    let applied = || cluster.server(1).replica().with_state(State::applied_index);
    run(async {
        let mut worker = Worker::new(&cluster);
        for policy in ["NONE", TWO_DELIVERIES] {
            worker.create(policy).await;
            worker.ask("XADD s 1 n 1; XADD other 7 n 1; XREADGROUP GROUP g c STREAMS s other > >; XADD s 2 n 1; XGROUP PAUSE s g").await;
            for path in PATHS {
                assert_eq!(worker.read(path, &["s"], "0").await, [1], "{path:?}");
                assert_eq!(worker.read(path, &["other", "s"], "0").await, [7, 1], "{path:?}");
                assert!(worker.read(path, &["s"], ">").await.is_empty(), "{path:?}");
                for claim in ["XCLAIM s g d 0 1", "XCLAIM s g d 0 1 JUSTID"] {
                    assert!(worker.ask_by(path, claim).await.contains("PAUSED"), "{path:?}: {claim}");
                }
            }
            let before = applied();
            for _ in 0..20 {
                worker.ask("XCLAIM s g d 0 1").await;
                let refused = worker.client.claim(Claim::new("s", "g", "d").ids([EntryId::new(1, 0)])).await;
                assert_eq!(refused.unwrap_err().reason(), Some(ErrorReason::InvalidArgument));
            }
            assert!(applied() < before + 5);
            assert_eq!(worker.ask("XAUTOCLAIM s g d 0 0").await, r#"["0-0" [] []]"#);
            assert_eq!(worker.ask("XCLAIM s g d 3600000 1").await, "[]");
            assert_eq!(ids_in(&worker.ask("XCLAIM s g c 0 1 JUSTID").await), [1]);
            assert_eq!(ids_in(&worker.ask("XGROUP RESUME s g; XCLAIM s g d 0 1").await), [1]);
        }
    });
}

#[test]
fn a_group_that_is_moved_back_replays_a_key_in_order() {
    let cluster = start();
    run(async {
        let mut worker = Worker::new(&cluster);
        for (path, streams) in PATHS.into_iter().flat_map(|path| [(path, &["s"][..]), (path, &["other", "s"])]) {
            worker.create("ORDERBY key BACKOFF 60000 60000").await;
            worker
                .ask("XADD s 1 key a; XADD s 2 key a; XADD s 3 key a; XREADGROUP GROUP g c STREAMS s >; XACK s g 1")
                .await;
            worker.ask("XREADGROUP GROUP g c STREAMS s >; XFAIL s g c bug 2").await;
            worker.ask_by(path, "XGROUP SETID s g 0").await;
            for id in 1..=3 {
                assert_eq!(worker.read(path, streams, ">").await, [id], "{path:?}");
                worker.ask(&format!("XACK s g {id}")).await;
            }
        }
    });
}

#[test]
fn woken_reads_share_log_entries_and_precede_the_next_deletion() {
    let cluster = start();
    let applied = || cluster.server(1).replica().with_state(State::applied_index);
    run(async {
        let mut worker = Worker::new(&cluster);
        let mut waiters = Vec::new();
        for group in 0..100 {
            worker.ask(&format!("XGROUP CREATE s {group} 0 MKSTREAM; XGROUP CREATECONSUMER s {group} c")).await;
            waiters.push(Redis::connect(&cluster, 1));
        }
        let mut log_entries = Vec::new();
        for id in 1..=5 {
            for (group, waiter) in waiters.iter_mut().enumerate() {
                waiter.send_lines(&[&format!("XREADGROUP GROUP {group} c BLOCK 0 STREAMS s >")]).await;
            }
            blocked(&mut worker.redis, waiters.len()).await;
            let before = applied();
            worker.ask(&format!("XADD s {id} n 1")).await;
            worker.ask(&format!("XDEL s {id}")).await;
            for waiter in &mut waiters {
                assert_eq!(waiter.reply().await, format!(r#"[["s" [["{id}-0" ["n" "1"]]]]]"#));
            }
            log_entries.push(applied() - before);
        }
        assert!(log_entries.iter().any(|count| *count <= 10), "{log_entries:?}");
    });
}
