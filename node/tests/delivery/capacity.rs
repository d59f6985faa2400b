//! Full streams, for Redis clients and the Rust library.

use std::sync::Arc;

use millstream_client::{Append, Capacity, Client, Producer, Range, Trim};
use tokio::sync::Notify;

use crate::resp::support::{Redis, with_resp};
use crate::support::{Cluster, run};

fn entry(number: u64) -> Append {
    Append::to("s").field("n", number.to_string())
}

/// Fills the stream `s` with the entries 0 to 2. Returns a client that notifies when it waits.
async fn full_stream(cluster: &Cluster) -> (Client, Arc<Notify>) {
    let (client, waits) = (cluster.client([1]), Arc::new(Notify::new()));
    for number in 0..3 {
        client.append(entry(number)).await.expect("appended");
    }
    client.set_capacity("s", Capacity::new().max_length(3)).await.expect("set");
    let notify = waits.clone();
    (client.with_full_stream_callback(move |_| notify.notify_one()), waits)
}

#[test]
fn scripts_and_transactions_are_refused_as_a_whole_and_pipelines_by_request() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let mut client = Redis::connect(&cluster, 1);
        assert_eq!(client.ask_all(&["XADD s 1 f v", "XCAPACITY s MAXLEN 2"]).await[1], "OK");
        let replies = client.ask_all(&["XADD s 2 f v", "XADD s 3 f v", "XADD other 1 f v"]).await;
        assert!(
            replies[0] == r#""2-0""# && replies[1].starts_with("-FULL ") && replies[2] == r#""1-0""#,
            "{replies:?}"
        );
        let script = client.ask("EVAL redis.call('SET','k','v');redis.pcall('XADD','s','3','f','v') 0").await;
        assert!(script.starts_with("-FULL "), "{script}");
        let replies = client.ask_all(&["MULTI", "SET k v", "XADD s 3 f v", "EXEC"]).await;
        assert!(replies[3].starts_with("-EXECABORT Transaction discarded because of: FULL "), "{replies:?}");
        let replies = client.ask_all(&["EXISTS k", "XLEN s", "XDEL s 1", "XADD s 3 f v"]).await;
        assert_eq!(replies, [":0", ":2", ":1", r#""3-0""#]);

        for invalid in ["MAXLEN", "MAXLEN x", "MAXLEN -1", "MAXLEN 0", "MAXLEN 5 MAXLEN 6", "NONE MAXLEN 5"] {
            assert!(client.ask(&format!("XCAPACITY s {invalid}")).await.starts_with("-ERR "), "{invalid}");
        }
        assert!(client.ask("XINFO CAPACITY s").await.starts_with(r#"["max-length" :2 "#));
    });
}

#[test]
fn an_append_waits_for_room_in_a_session_and_with_a_key() {
    for key in [None, Some("key")] {
        let cluster = Cluster::start(1, |_| ());
        run(async {
            let (client, waits) = full_stream(&cluster).await;
            assert!(client.get_capacity("s").await.expect("read").full);
            let writer = key.map_or(client.clone(), |key| client.with_request_key(key));
            let trim = async {
                waits.notified().await;
                client.trim("s", Trim::max_length(0)).await
            };
            tokio::try_join!(writer.append(entry(3)), trim).expect("appended");
            assert_eq!(client.get_capacity("s").await.expect("read").length, 1);
        });
    }
}

#[test]
fn the_entries_that_a_full_stream_refuses_stay_out_of_the_log() {
    let cluster = Cluster::start(3, with_resp);
    run(async {
        let (client, waits) = full_stream(&cluster).await;
        let log_bytes = || cluster.status(cluster.leader()).log_counts.bytes;
        let (before, large) = (log_bytes(), "x".repeat(50_000));
        for id in 1..=3 {
            let mut redis = Redis::connect(&cluster, id);
            let append = format!("XADD s * n {large}");
            assert!(redis.ask(&append).await.starts_with("-FULL "));
            assert!(redis.ask_all(&["MULTI", "SET k v", &append, "EXEC"]).await[3].starts_with("-EXECABORT "));
        }
        let (keyed, producer) = (client.with_request_key("key"), Producer::new(&client));
        let entry = || Append::to("s").field("n", large.clone());
        let make_room = async {
            waits.notified().await;
            // Each further attempt is a short log entry.
            let last_index = || cluster.status(cluster.leader()).last_log_index;
            let later = last_index() + 4;
            while last_index() < later {
                tokio::time::sleep(std::time::Duration::from_millis(10)).await;
            }
            assert!(log_bytes() < before + 50_000, "{} bytes", log_bytes() - before);
            client.trim("s", Trim::max_length(0)).await
        };
        producer.send(entry()).await;
        tokio::try_join!(client.append(entry()), keyed.append(entry()), make_room).expect("appended");
        producer.close().await.expect("appended");
        assert_eq!(client.get_capacity("s").await.expect("read").length, 3);
    });
}

#[test]
fn a_producer_waits_and_appends_each_entry_once_and_in_order() {
    let cluster = Cluster::start(1, |_| ());
    run(async {
        let (client, waits) = full_stream(&cluster).await;
        let producer = Producer::new(&client);
        for number in 3..20 {
            producer.send(entry(number)).await;
        }
        for length in [7, 8, 15, 100] {
            waits.notified().await;
            client.set_capacity("s", Capacity::new().max_length(length)).await.expect("set");
        }
        producer.close().await.expect("all are appended");
        let entries = client.range(Range::of("s")).await.expect("read").entries;
        let values: Vec<_> = entries.iter().map(|entry| entry.fields[0].1.clone()).collect();
        assert_eq!(values, (0..20).map(|number| number.to_string()).collect::<Vec<_>>());
    });
}

#[test]
fn an_entry_that_trims_does_not_overtake_a_refused_one() {
    let cluster = Cluster::start(1, |_| ());
    run(async {
        let (client, waits) = full_stream(&cluster).await;
        let producer = Producer::new(&client);
        // The next two entries form one batch while this one waits.
        producer.send(entry(3)).await;
        waits.notified().await;
        let first = producer.send(entry(4)).await;
        let second = producer.send(entry(5).trim(Trim::max_length(1))).await;
        client.trim("s", Trim::max_length(2)).await.expect("trimmed");
        assert!(first.await.expect("appended").id < second.await.expect("appended").id);
    });
}
