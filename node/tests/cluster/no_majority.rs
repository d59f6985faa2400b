//! What pipelines, blocking calls and subscriptions experience on a node without a majority.

use std::time::Duration;

use millstream_client::{Append, Read};
use millstream_node::config::{Config, RespMode};
use millstream_proto::v1 as pb;
use millstream_proto::v1::stream_service_client::StreamServiceClient;

use crate::api::support::{append_to, error_details, eventually, field, id, seconds};
use crate::resp::support::{Redis, blocked, request, with_resp};
use crate::support::{Cluster, channel, run};

const CLUSTERDOWN: &str = "-CLUSTERDOWN no leader was found in time; nothing was done";
const LOADING: &str = "-LOADING this node still waits for a leader; nothing was done";

fn waiting(wait: Duration) -> impl Fn(&mut Config) {
    move |config| {
        with_resp(config);
        config.resp.wait = wait;
    }
}

/// Returns a follower, and the two other nodes.
fn follower_and_others(cluster: &Cluster) -> (u64, Vec<u64>) {
    let leader = cluster.leader();
    let follower = if leader == 1 { 2 } else { 1 };
    (follower, (1..=3).filter(|id| *id != follower).collect())
}

/// Repeats a request until a leader answers it.
async fn when_served(cluster: &Cluster, node: u64, line: &str) -> String {
    loop {
        let reply = Redis::connect(cluster, node).ask(line).await;
        if !reply.starts_with('-') && reply != "closed" {
            return reply;
        }
    }
}

#[test]
fn a_worker_of_bullmq_that_completes_a_job_is_disconnected_instead_of_getting_an_error() {
    let mut cluster = Cluster::start(3, waiting(Duration::from_secs(1)));
    let (survivor, others) = follower_and_others(&cluster);
    let completion = "EVAL return(1) 3 bull:mail:active bull:mail:stalled bull:mail:completed";
    assert_eq!(run(when_served(&cluster, survivor, completion)), ":1");
    let mut shared = Redis::connect(&cluster, survivor);
    assert_eq!(run(shared.ask(completion)), ":1");
    others.iter().for_each(|id| cluster.kill(*id));
    cluster.eventually("a node without a leader", || cluster.status(survivor).leader_id.is_none().then_some(()));

    // A queue that shares the worker's connection still gets its errors.
    assert_eq!(run(shared.ask("EVAL return(1) 2 bull:mail:wait bull:mail:completed")), CLUSTERDOWN);
    assert_eq!(run(Redis::connect(&cluster, survivor).ask(completion)), "closed");
}

#[test]
fn the_requests_of_a_pipeline_share_one_deadline() {
    let mut cluster = Cluster::start(3, waiting(Duration::from_secs(1)));
    let (survivor, others) = follower_and_others(&cluster);
    others.iter().for_each(|id| cluster.kill(*id));
    cluster.eventually("a node without a leader", || cluster.status(survivor).leader_id.is_none().then_some(()));

    // Each of these would wait by itself, for hours in total. They do not fit into one read from the socket.
    let lines = ["XADD out * a b", "XACK in g 1-1", "XLEN out", "KEYS *", "XREAD STREAMS out 0", "DEL in"];
    let lines = [&lines[..], &["XREADGROUP GROUP g c BLOCK 0 STREAMS in >"]].concat().repeat(500);
    let mut client = Redis::connect(&cluster, survivor);
    run(async {
        let replies =
            client.ask_all(&[&["SELECT 0"], &lines[..], &["PING", "MULTI", "DEL out", "EXEC"]].concat()).await;
        assert_eq!(replies[0], "OK");
        assert_eq!(replies[1..=lines.len()], vec![CLUSTERDOWN; lines.len()]);
        assert_eq!(replies[lines.len() + 1..], ["PONG", "OK", "QUEUED", CLUSTERDOWN]);
        assert_eq!(client.reply().await, "closed", "after all replies");
    });

    others.iter().for_each(|id| cluster.boot(*id).expect("it starts"));
    assert_eq!(run(when_served(&cluster, survivor, "XLEN out")), ":0");
}

#[test]
fn finished_replies_are_sent_before_a_request_waits() {
    // The only node that runs waits for a leader until the test ends.
    let mut cluster = Cluster::prepare(3, waiting(Duration::from_secs(3_600)));
    cluster.boot(2).expect("it starts");
    for waits in ["XADD s * a b", "XLEN s", "DBSIZE"] {
        let mut client = Redis::connect(&cluster, 2);
        run(async {
            client.send_lines(&["SELECT 0", waits]).await;
            assert_eq!(client.reply().await, "OK");
            assert!(client.is_silent().await);
        });
    }
}

#[test]
fn a_client_that_half_closes_gets_all_its_work_done() {
    let cluster = Cluster::start(1, with_resp);
    let mut client = Redis::connect(&cluster, 1);
    run(async {
        let pair = |n: u64| [request(&["XADD", "s", &n.to_string(), "a", "b"]), request(&["XLEN", "s"])].concat();
        client.send(&(1..=200).flat_map(pair).collect::<Vec<_>>()).await;
        client.hang_up().await;
        for n in 1..=200 {
            assert_eq!([client.reply().await, client.reply().await], [format!("\"{n}-0\""), format!(":{n}")]);
        }
        assert_eq!(client.reply().await, "closed");
    });
}

/// Without the detection of the lost majority, calls would wait until the test fails.
fn waiting_for_hours(config: &mut Config) {
    waiting(Duration::from_secs(7_200))(config);
    config.limits.call_time_max = Duration::from_secs(7_200);
}

#[test]
fn grpc_calls_leave_a_leader_that_has_lost_its_majority() {
    let cluster = Cluster::start(3, waiting_for_hours);
    let leader = cluster.leader();
    let order = [leader, leader % 3 + 1, (leader + 1) % 3 + 1];
    run(async {
        let client = cluster.client(order);
        client.append(Append::to("orders").field("a", "b")).await.expect("appended");
        let mut plain = StreamServiceClient::new(channel(cluster.network.clone(), leader));
        let request = pb::AppendRequest { fields: vec![field("a", "b")], ..append_to("plain") };
        let reader = cluster.client(order);
        let read = Read::new().after("events", millstream_client::EntryId::MIN).wait(Duration::from_secs(3_600));
        let reader = tokio::spawn(async move { reader.read(read).await });
        eventually("a reader", || (1..=3).any(|id| cluster.server(id).replica().watch().places_taken() == 1)).await;

        order[1..].iter().for_each(|other| cluster.cut(&[leader, *other]));
        let (plain, appended) =
            tokio::join!(plain.append(request), client.append(Append::to("events").field("a", "b")));
        let error = plain.expect_err("it has no majority");
        assert_eq!(error.code(), tonic::Code::Unavailable, "{error}");
        // On a busy machine, the call may arrive after the node has noticed the loss.
        assert!(["COMMIT_UNKNOWN", "NO_LEADER"].contains(&error_details(&error).0.as_str()), "{error}");
        let found = reader.await.expect("no panic").expect("read at another node");
        assert_eq!(found[0].entries[0].id, appended.expect("appended at another node").id);
    });
    cluster.heal();
    assert_eq!(run(when_served(&cluster, leader, "XLEN events")), ":1");
}

#[test]
fn blocked_reads_end_on_a_node_that_is_cut_off() {
    let cluster = Cluster::start(3, waiting(Duration::from_secs(3)));
    let (alone, others) = follower_and_others(&cluster);
    let [mut forever, mut limited, mut observer] = [(); 3].map(|()| Redis::connect(&cluster, alone));
    run(async {
        assert_eq!(when_served(&cluster, alone, "XLEN events").await, ":0");
        forever.send_lines(&["XREAD BLOCK 0 STREAMS events $"]).await;
        blocked(&mut observer, 1).await;
    });
    // Without the client library, which would repeat the call.
    let network = cluster.network.clone();
    let position = Some(pb::read_position::Position::After(id(0, 0)));
    let streams = vec![pb::ReadPosition { stream: "events".into(), position }];
    let read = pb::ReadRequest { streams, wait: seconds(3_600), ..Default::default() };
    let grpc =
        std::thread::spawn(move || run(async { StreamServiceClient::new(channel(network, alone)).read(read).await }));
    let watch = cluster.server(alone).replica().watch();
    cluster.eventually("two readers", || (watch.places_taken() == 2).then_some(()));
    run(async {
        // Ends before the node has been without a leader for long, and must not report that there are no entries.
        limited.send_lines(&["XREAD BLOCK 2000 STREAMS events $"]).await;
        blocked(&mut observer, 2).await;
    });
    others.iter().for_each(|other| cluster.cut(&[alone, *other]));
    run(async {
        cluster.client(others).append(Append::to("events").field("a", "b")).await.expect("appended");
        assert_eq!(forever.reply().await, "closed");
        assert_eq!(limited.reply().await, "closed");
    });
    let error = grpc.join().expect("no panic").expect_err("it ends");
    assert_eq!((error.code(), error_details(&error).0.as_str()), (tonic::Code::Unavailable, "NO_LEADER"));
}

#[test]
fn blocking_calls_and_subscriptions_lose_their_connections_and_then_get_loading() {
    let mut cluster = Cluster::start(3, waiting(Duration::from_secs(2)));
    let (survivor, others) = follower_and_others(&cluster);
    let blocking = ["BRPOP l 0", "BLMOVE l m LEFT LEFT 0", "BZPOPMIN z 0", "XREADGROUP GROUP g c BLOCK 0 STREAMS s >"];
    let send = |cluster: &Cluster, line| {
        let mut client = Redis::connect(cluster, survivor);
        run(client.send_lines(&[line]));
        client
    };
    let mut earlier = Redis::connect(&cluster, survivor);
    run(when_served(&cluster, survivor, "XGROUP CREATE s g 0 MKSTREAM"));
    let mut clients = Vec::from(blocking.map(|line| send(&cluster, line)));
    run(blocked(&mut earlier, blocking.len()));
    others.iter().for_each(|id| cluster.kill(*id));
    cluster.eventually("a node without a leader", || cluster.status(survivor).leader_id.is_none().then_some(()));

    let subscriptions = ["SUBSCRIBE c", "PSUBSCRIBE c*", "SSUBSCRIBE c", "SUBSCRIBE +switch-master"];
    run(earlier.send_lines(&["SET k v"]));
    clients.extend(blocking.into_iter().chain(subscriptions).map(|line| send(&cluster, line)));
    for (n, client) in clients.iter_mut().enumerate() {
        assert_eq!(run(client.reply()), "closed", "client {n}");
    }
    let mut later = ["SET k v", "GET k", "XREADGROUP GROUP g c STREAMS s >"].map(|line| send(&cluster, line));
    assert_eq!(run(earlier.reply()), CLUSTERDOWN);
    assert_eq!(later.each_mut().map(|client| run(client.reply())), [LOADING; 3]);

    others.iter().for_each(|id| cluster.boot(*id).expect("it starts"));
    assert_eq!(run(when_served(&cluster, survivor, "RPUSH l a")), ":1");
    assert_eq!(run(when_served(&cluster, survivor, "BRPOP l 0")), r#"["l" "a"]"#);
}

#[test]
fn a_node_that_starts_without_a_majority_answers_loading_except_to_cluster_clients() {
    for (mode, expected) in [(RespMode::Standalone, LOADING), (RespMode::Cluster, CLUSTERDOWN)] {
        let mut cluster = Cluster::prepare(3, |config| {
            waiting(Duration::from_millis(200))(config);
            config.resp.mode = mode;
        });
        cluster.boot(2).expect("it starts");
        assert_eq!(run(Redis::connect(&cluster, 2).ask("SET k v")), expected);
        let info = run(Redis::connect(&cluster, 2).ask("INFO persistence"));
        assert_eq!(info.contains("loading:1"), expected == LOADING, "{info}");
    }
}

#[test]
fn a_node_that_stops_closes_a_connection_instead_of_answering_with_an_error() {
    let mut cluster = Cluster::start(3, waiting(Duration::from_secs(60)));
    let (survivor, others) = follower_and_others(&cluster);
    run(when_served(&cluster, survivor, "SET k v"));
    let mut client = Redis::connect(&cluster, survivor);
    others.iter().for_each(|id| cluster.kill(*id));
    run(client.send_lines(&["ECHO first", "INCR n", "ECHO last"]));
    assert_eq!(run(client.reply()), r#""first""#);
    cluster.stop(survivor);
    assert_eq!(run(client.reply()), "closed");
}

#[test]
fn a_reader_of_new_entries_misses_none_when_its_wait_is_repeated() {
    let cluster = Cluster::start(3, waiting(Duration::from_secs(1)));
    let reader = cluster.client([cluster.leader()]);
    let read = Read::new().new_entries("events").wait(Duration::from_secs(30));
    let reader = std::thread::spawn(move || run(reader.read(read)));
    let waits_at = |id: &u64| cluster.server(*id).replica().watch().places_taken() == 1;
    let at = cluster.eventually("a reader", || (1..=3).find(waits_at));
    let others: Vec<u64> = (1..=3).filter(|id| *id != at).collect();
    others.iter().for_each(|other| cluster.cut(&[at, *other]));
    let id = run(cluster.client(others).append(Append::to("events").field("a", "b"))).expect("appended").id;
    cluster.eventually("the end of the wait", || (!waits_at(&at)).then_some(()));
    cluster.heal();
    let found = reader.join().expect("no panic").expect("read");
    assert_eq!(found[0].entries.iter().map(|entry| entry.id).collect::<Vec<_>>(), [id]);
}

#[test]
fn blocked_reads_do_not_notice_a_failover() {
    let mut cluster = Cluster::start(3, waiting(Duration::from_secs(30)));
    let (follower, _) = follower_and_others(&cluster);
    let [mut forever, mut limited, mut writer] = [(); 3].map(|()| Redis::connect(&cluster, follower));
    run(async {
        forever.send_lines(&["XREAD BLOCK 0 STREAMS events $"]).await;
        blocked(&mut writer, 1).await;
        limited.send_lines(&["XREAD BLOCK 1000 STREAMS quiet $"]).await;
    });
    cluster.kill(cluster.leader());
    run(async {
        assert_eq!(limited.reply().await, "nil[]");
        assert_eq!(writer.ask("XADD events 1 a b").await, "\"1-0\"");
        assert_eq!(forever.reply().await, r#"[["events" [["1-0" ["a" "b"]]]]]"#);
    });
}

/// A busy node waits three more seconds before it counts as cut off.
#[test]
fn a_last_commit_before_a_partition_does_not_make_the_leader_busy() {
    let cluster = Cluster::start(1, |_| {});
    let (client, replica) = (cluster.client([1]), cluster.server(1).replica());
    let append = async || client.append(Append::to("events").field("a", "b")).await.expect("appended");
    // On a slow machine, a commit can be so late that the leader is rightly busy.
    cluster.eventually("a wait after which the leader is not busy", || {
        run(replica.writes().wait_for_follower(async {
            tokio::time::sleep(Duration::from_millis(100)).await;
            append().await;
            tokio::time::sleep(Duration::from_secs(1)).await;
        }));
        (!replica.writes().is_busy()).then_some(())
    });
}
