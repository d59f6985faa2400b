//! The call Consume, with the generated client.

use std::time::Duration;

use millstream_proto::v1 as pb;
use millstream_proto::v1::SettleAction::{Ack, Extend, Fail, Reject};
use millstream_proto::v1::consume_request::Message as Sent;
use millstream_proto::v1::consume_response::Message as Received;
use millstream_proto::v1::delivery_service_client::DeliveryServiceClient;
use tokio::sync::mpsc;
use tokio_stream::wrappers::UnboundedReceiverStream;
use tonic::{Request, Status, Streaming};

use crate::api::support::check_refused;
use crate::resp::support::{Redis, with_resp};
use crate::support::{Cluster, channel, client_address, run, with_stable_leader};

struct Call {
    requests: mpsc::UnboundedSender<pb::ConsumeRequest>,
    responses: Streaming<pb::ConsumeResponse>,
}

fn start(max_entries: u32, max_bytes: u64) -> Sent {
    let (stream, group, consumer) = ("s".into(), "g".into(), "ada".into());
    Sent::Start(pb::ConsumeStart { stream, group, consumer, max_entries, max_bytes, ..Default::default() })
}

fn start_with_extensions(max_processing_ms: u64) -> Sent {
    start_with(|start| start.max_processing_ms = max_processing_ms)
}

fn start_with(change: impl FnOnce(&mut pb::ConsumeStart)) -> Sent {
    let Sent::Start(mut start) = start(1, 0) else { unreachable!() };
    change(&mut start);
    Sent::Start(start)
}

fn settle(entry: &pb::LeasedEntry, action: pb::SettleAction, reason: &str) -> Sent {
    let id = entry.entry.as_ref().and_then(|entry| entry.id);
    let settlement =
        pb::Settlement { id, token: entry.token, action: action.into(), reason: reason.into(), ..Default::default() };
    Sent::Settle(pb::Settlements { settlements: vec![settlement] })
}

/// The first part of the id, and the delivery count.
fn summary(entry: &pb::LeasedEntry) -> (u64, u64) {
    (entry.entry.as_ref().and_then(|entry| entry.id).expect("an id").ms, entry.delivery_count)
}

impl Call {
    /// `login`: the user and the password in Base64.
    async fn open(cluster: &Cluster, node: u64, login: Option<&str>, first: Sent) -> Self {
        let (requests, sent) = mpsc::unbounded_channel();
        let mut request = Request::new(UnboundedReceiverStream::new(sent));
        if let Some(login) = login {
            request.metadata_mut().insert("authorization", format!("Basic {login}").parse().expect("ASCII"));
        }
        let mut client = DeliveryServiceClient::new(channel(cluster.network.clone(), node));
        let call = Self { requests, responses: client.consume(request).await.expect("accepted").into_inner() };
        call.send(first);
        call
    }

    async fn start(cluster: &Cluster, node: u64, max_entries: u32, max_bytes: u64) -> Self {
        let mut call = Self::open(cluster, node, None, start(max_entries, max_bytes)).await;
        assert!(matches!(call.next().await, Ok(Some(Received::Started(_)))));
        call
    }

    fn send(&self, message: Sent) {
        self.requests.send(pb::ConsumeRequest { message: Some(message) }).expect("the call is open");
    }

    async fn next_or_heartbeat(&mut self) -> Result<Option<Received>, Status> {
        Ok(self.responses.message().await?.and_then(|response| response.message))
    }

    async fn next(&mut self) -> Result<Option<Received>, Status> {
        loop {
            match self.next_or_heartbeat().await? {
                Some(Received::Heartbeat(_)) => {}
                other => return Ok(other),
            }
        }
    }

    /// Reads until this many entries and confirmations have arrived, in any order.
    async fn receive(&mut self, entry_count: usize, result_count: usize) -> (Vec<pb::LeasedEntry>, Vec<bool>) {
        let (mut entries, mut accepted) = (Vec::new(), Vec::new());
        while entries.len() < entry_count || accepted.len() < result_count {
            match self.next().await {
                Ok(Some(Received::Entries(delivered))) => entries.extend(delivered.entries),
                Ok(Some(Received::Settled(done))) => accepted.extend(done.results.iter().map(|it| it.accepted)),
                // After a deletion, the node's periodic search for cancelled entries can report at any time.
                Ok(Some(Received::Cancelled(_))) => {}
                other => panic!("{other:?}"),
            }
        }
        assert_eq!((entries.len(), accepted.len()), (entry_count, result_count));
        (entries, accepted)
    }

    async fn is_silent(&mut self) -> bool {
        tokio::time::timeout(Duration::from_millis(100), self.next()).await.is_err()
    }
}

/// Creates a group with a policy, and appends entries with the ids 1 to `entries` and ten bytes each.
async fn prepare(cluster: &Cluster, node: u64, policy: &str, entries: u64) -> Redis {
    let mut redis = Redis::connect(cluster, node);
    assert_eq!(redis.ask("XGROUP CREATE s g 0 MKSTREAM").await, "OK");
    assert_eq!(redis.ask("XGROUP POLICY s g BACKOFF 0 0").await, "OK");
    assert_eq!(redis.ask(&format!("XGROUP POLICY s g UPDATE {policy}")).await, "OK");
    for id in 1..=entries {
        redis.ask(&format!("XADD s {id} field value")).await;
    }
    redis
}

#[test]
fn a_follower_sends_a_worker_to_the_leader_only_if_that_is_one_of_its_endpoints() {
    let cluster = Cluster::start(3, with_stable_leader);
    let leader = cluster.leader();
    cluster.converged();
    let follower = leader % 3 + 1;
    let (of_leader, of_follower) = (client_address(leader), client_address(follower));
    let consume = async |node, endpoints: &str| {
        let mut request = Request::new(tokio_stream::pending::<pb::ConsumeRequest>());
        request.metadata_mut().insert("millstream-endpoints", endpoints.parse().expect("ASCII"));
        DeliveryServiceClient::new(channel(cluster.network.clone(), node)).consume(request).await
    };
    run(async {
        let both = format!("{of_follower},{of_leader}");
        let expected = [("leader_address", &of_leader[..]), ("leader_id", &leader.to_string())];
        check_refused(consume(follower, &both).await, "NOT_LEADER", &expected);
        assert!(consume(leader, &both).await.is_ok());
        assert!(consume(follower, &of_follower).await.is_ok());
    });
}

#[test]
fn a_window_grows_unless_the_group_allows_only_one_delivery() {
    for (deliveries, further_entries) in [(2, 4), (1, 0)] {
        let cluster = Cluster::start(1, with_resp);
        run(async {
            prepare(&cluster, 1, &format!("LEASE 60000 MAXDELIVERIES {deliveries} DEADLETTER dead"), 6).await;
            let mut call = Call::start(&cluster, 1, 2, 0).await;
            call.receive(2, 0).await;
            call.send(Sent::MaxEntries(100));
            call.receive(further_entries, 0).await;
            assert!(call.is_silent().await);
        });
    }
}

#[test]
fn the_window_limits_entries_and_bytes() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        prepare(&cluster, 1, "LEASE 60000", 6).await;
        let mut call = Call::start(&cluster, 1, 2, 0).await;
        let (entries, _) = call.receive(2, 0).await;
        call.send(settle(&entries[0], Extend, ""));
        assert_eq!(call.receive(0, 1).await.1, [true]);
        assert!(call.is_silent().await, "an extension frees nothing");
        call.send(settle(&entries[0], Ack, ""));
        let (next, accepted) = call.receive(1, 1).await;
        assert_eq!((summary(&next[0]), accepted), ((3, 1), vec![true]));

        let mut small = Call::start(&cluster, 1, 0, 5).await;
        assert_eq!(summary(&small.receive(1, 0).await.0[0]), (4, 1), "the first entry may exceed the limit");
        assert!(small.is_silent().await);
    });
}

#[test]
fn a_call_waits_at_a_used_up_reserve_and_still_settles() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let mut redis = prepare(&cluster, 1, "LEASE 3600000", 0).await;
        let appends: Vec<_> = (1..=420).map(|id| format!("XADD s {id} field value")).collect();
        redis.ask_all(&appends.iter().map(String::as_str).collect::<Vec<_>>()).await;
        redis.ask("XQUOTA SET s MAXBYTES 1").await;
        while cluster.client([1]).call(pb::ListQuotasRequest::default()).await.expect("listed").quotas[0].counting {}
        // The reserve of 64 KiB ends with 410 pending entries.
        redis.ask("XREADGROUP GROUP g other COUNT 409 STREAMS s >").await;
        let mut call = Call::start(&cluster, 1, 1, 0).await;
        let (entries, _) = call.receive(1, 0).await;
        assert_eq!(summary(&entries[0]), (410, 1));
        call.send(Sent::MaxEntries(2));
        let silence = tokio::time::timeout(Duration::from_millis(300), call.next()).await;
        assert!(silence.is_err(), "{silence:?}");

        let applied = async || {
            let listed = cluster.client([1]).call(pb::ListQuotasRequest::default()).await.expect("listed");
            listed.header.expect("a header").applied_index
        };
        let before = applied().await;
        tokio::time::sleep(Duration::from_secs(1)).await;
        assert!(applied().await <= before + 3, "the refused read is not repeated");

        call.send(settle(&entries[0], Extend, ""));
        assert_eq!(call.receive(0, 1).await.1, [true]);
        call.send(settle(&entries[0], Ack, ""));
        let (next, accepted) = call.receive(2, 1).await;
        assert_eq!((summary(&next[0]), accepted), ((411, 1), vec![true]));
        call.send(Sent::MaxEntries(3));
        assert!(call.is_silent().await);
        call.send(Sent::Drain(true));
        assert!(matches!(call.next().await, Ok(Some(Received::Drained(_)))));
    });
}

#[test]
fn a_new_consumer_learns_that_its_quota_has_no_room_for_it() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let mut redis = prepare(&cluster, 1, "LEASE 3600000", 1).await;
        redis.ask("XQUOTA SET s MAXBYTES 1").await;
        while cluster.client([1]).call(pb::ListQuotasRequest::default()).await.expect("listed").quotas[0].counting {}
        let leaks: Vec<_> = (0..100).map(|number| format!("XGROUP CREATECONSUMER s g {number:01000}")).collect();
        redis.ask_all(&leaks.iter().map(String::as_str).collect::<Vec<_>>()).await;
        let refusal = Call::open(&cluster, 1, None, start(1, 0)).await.next().await.expect_err("refused");
        assert!(refusal.message().contains("unused groups or consumers are deleted"), "{refusal}");

        assert_eq!(redis.ask(&format!("XGROUP DELCONSUMER s g {:01000}", 0)).await, ":0");
        let (entries, _) = Call::start(&cluster, 1, 1, 0).await.receive(1, 0).await;
        assert_eq!(summary(&entries[0]), (1, 1));
    });
}

#[test]
fn an_entry_that_leaves_the_consumer_by_any_route_frees_the_window() {
    let cluster = Cluster::start(3, with_resp);
    let follower = cluster.leader() % 3 + 1;
    run(async {
        let mut redis = prepare(&cluster, 1, "LEASE 3600000", 5).await;
        let mut call = Call::start(&cluster, follower, 1, 0).await;
        for (request, id) in ["XACK s g 1", "XCLAIM s g grace 0 2", "XACKDEL s g IDS 1 3"].into_iter().zip(1..) {
            assert_eq!(summary(&call.receive(1, 0).await.0[0]), (id, 1));
            assert!(call.is_silent().await);
            redis.ask(request).await;
        }
        let without_token = pb::LeasedEntry { token: 0, ..call.receive(1, 0).await.0.remove(0) };
        call.send(settle(&without_token, Ack, ""));
        assert_eq!(summary(&call.receive(1, 1).await.0[0]), (5, 1));
    });
}

#[test]
fn the_server_extends_a_lease_until_the_limit_or_the_end_of_the_call() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        prepare(&cluster, 1, "LEASE 3000", 1).await;
        let open = async |ms| Call::open(&cluster, 1, None, start_with_extensions(ms)).await;
        check_refused(open(u64::MAX).await.next().await, "LIMIT_EXCEEDED", &[("field", "start.max_processing_ms")]);

        let began = std::time::Instant::now();
        let mut call = open(5_000).await;
        assert!(
            matches!(call.next().await, Ok(Some(Received::Started(started))) if started.max_processing_ms == 5_000)
        );
        let (entries, _) = call.receive(2, 0).await;
        assert_eq!(summary(&entries[1]), (1, 2));
        assert!(Duration::from_secs(5) <= began.elapsed(), "the first lease has ended early");

        // Each call gets the entry only after the previous one has ended.
        for deliveries in [3, 4] {
            drop(call);
            call = open(3_600_000).await;
            call.next().await.expect("started");
            assert_eq!(summary(&call.receive(1, 0).await.0[0]), (1, deliveries));
        }
    });
}

#[test]
fn a_late_acknowledgement_fails_although_the_consumer_has_the_entry_again() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let mut redis = prepare(&cluster, 1, "LEASE 100", 1).await;
        let mut call = Call::start(&cluster, 1, 1, 0).await;
        let first = call.receive(1, 0).await.0.remove(0);
        // The end of the lease also frees the window.
        let mut last = call.receive(1, 0).await.0.remove(0);
        assert_eq!(summary(&last), (1, 2));
        // The deliveries end while the group is paused. The one after that has a long lease.
        redis.ask("XGROUP PAUSE s g").await;
        while !redis.ask("XINFO POLICY s g").await.contains(r#" "in-flight" :0"#) {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        let pending = redis.ask("XPENDING s g - + 1").await;
        let (_, deliveries) = pending.trim_end_matches(']').rsplit_once(':').expect("a pending entry");
        let deliveries: u64 = deliveries.parse().expect("a number");
        redis.ask_all(&["XGROUP POLICY s g LEASE 60000", "XGROUP RESUME s g"]).await;
        while last.delivery_count <= deliveries {
            last = call.receive(1, 0).await.0.remove(0);
        }
        call.send(settle(&first, Ack, ""));
        call.send(settle(&last, Ack, ""));
        assert_eq!(call.receive(0, 2).await.1, [false, true]);
    });
}

#[test]
fn failures_lead_to_a_retry_or_a_dead_letter_with_the_reason() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let mut redis = prepare(&cluster, 1, "LEASE 60000 DEADLETTER dead", 1).await;
        let mut call = Call::start(&cluster, 1, 0, 0).await;
        let entry = call.receive(1, 0).await.0.remove(0);
        call.send(settle(&entry, Fail, "timeout"));
        let entry = call.receive(1, 1).await.0.remove(0);
        assert_eq!(summary(&entry), (1, 2));
        call.send(settle(&entry, Reject, "no such customer"));
        let letter = redis.ask("XREAD BLOCK 0 STREAMS dead 0").await;
        assert!(letter.contains(r#""dead-letter-deliveries" "2" "dead-letter-reason" "no such customer""#), "{letter}");
    });
}

#[test]
fn a_drained_call_confirms_its_settlements_and_ends() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let mut redis = prepare(&cluster, 1, "LEASE 60000", 1).await;
        let mut call = Call::start(&cluster, 1, 0, 0).await;
        let entry = call.receive(1, 0).await.0.remove(0);
        call.send(Sent::Drain(true));
        assert_eq!(call.next().await.expect("drained"), Some(Received::Drained(true)));
        redis.ask("XADD s 2 f v").await;
        call.send(settle(&entry, Ack, ""));
        call.requests = mpsc::unbounded_channel().0;
        assert_eq!(call.receive(0, 1).await.1, [true]);
        assert_eq!(call.next().await.expect("a clean end"), None);
        assert_eq!(redis.ask("XPENDING s g - + 10").await, "[]");
    });
}

#[test]
fn a_suspect_waits_for_the_other_entries_of_its_worker() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let mut redis = prepare(&cluster, 1, "LEASE 3600000 MAXDELIVERIES 2 DEADLETTER dead", 2).await;
        redis.ask("XREADGROUP GROUP g gone COUNT 1 STREAMS s >").await;
        let mut call = Call::start(&cluster, 1, 5, 0).await;
        let other = call.receive(1, 0).await.0.remove(0);
        redis.ask("XGROUP DELCONSUMER s g gone").await;
        let has = async |redis: &mut Redis, part: &str| {
            while !redis.ask("XINFO POLICY s g").await.contains(part) {
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        };
        has(&mut redis, r#" "in-flight" :2"#).await;
        assert!(call.is_silent().await);

        // If the other entry crashes the worker, the suspect keeps its last delivery.
        drop(call);
        has(&mut redis, r#" "in-flight" :1"#).await;
        redis.ask("XFAIL s g ada busy 2").await;
        let mut call = Call::start(&cluster, 1, 5, 0).await;
        let suspect = call.receive(1, 0).await.0.remove(0);
        assert_eq!((summary(&other), summary(&suspect)), ((2, 1), (1, 2)));

        // It follows as soon as the worker has nothing else.
        call.send(settle(&suspect, Ack, ""));
        let other = call.receive(1, 1).await.0.remove(0);
        redis.ask_all(&["MULTI", "XADD s 3 f v", "XREADGROUP GROUP g gone STREAMS s >", "EXEC"]).await;
        redis.ask("XGROUP DELCONSUMER s g gone").await;
        has(&mut redis, r#" "in-flight" :2"#).await;
        assert!(call.is_silent().await);
        call.send(settle(&other, Ack, ""));
        assert_eq!(summary(&call.receive(1, 1).await.0[0]), (3, 2));
    });
}

#[test]
fn a_call_gets_nothing_during_a_pause_and_continues_afterwards() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let mut redis = prepare(&cluster, 1, "LEASE 60000", 2).await;
        let mut call = Call::start(&cluster, 1, 1, 0).await;
        let entry = call.receive(1, 0).await.0.remove(0);
        redis.ask("XGROUP PAUSE s g").await;
        call.send(settle(&entry, Ack, ""));
        assert_eq!(call.receive(0, 1).await.1, [true]);
        assert!(call.is_silent().await);
        redis.ask("XGROUP RESUME s g").await;
        assert_eq!(summary(&call.receive(1, 0).await.0[0]), (2, 1));
    });
}

#[test]
fn a_call_gets_a_key_in_order_after_its_group_is_moved_back() {
    let cluster = super::group_reads::start();
    run(async {
        let mut redis = prepare(&cluster, 1, "LEASE 60000 ORDERBY field", 3).await;
        let mut call = Call::start(&cluster, 1, 5, 0).await;
        let mut entry = call.receive(1, 0).await.0.remove(0);
        let mut ids = vec![summary(&entry).0];
        for _ in 0..4 {
            // The entry 2 is in flight.
            if ids == [1, 2] {
                assert_eq!(redis.ask("XGROUP SETID s g 0").await, "OK");
            }
            call.send(settle(&entry, Ack, ""));
            entry = call.receive(1, 1).await.0.remove(0);
            ids.push(summary(&entry).0);
        }
        assert_eq!(ids, [1, 2, 1, 2, 3]);
    });
}

#[test]
fn a_temporary_consumer_is_deleted_only_if_it_has_no_entries() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let mut redis = prepare(&cluster, 1, "LEASE 60000", 2).await;
        redis.ask("ACL SETUSER ada on >secret ~s +xreadgroup +xack").await;
        for (acknowledges, stays) in [(true, false), (false, true)] {
            let start = start_with(|start| start.delete_consumer = true);
            let mut call = Call::open(&cluster, 1, Some("YWRhOnNlY3JldA=="), start).await;
            call.next().await.expect("started");
            let entry = call.receive(1, 0).await.0.remove(0);
            call.send(Sent::Drain(true));
            assert_eq!(call.next().await.expect("drained"), Some(Received::Drained(true)));
            if acknowledges {
                call.send(settle(&entry, Ack, ""));
                call.receive(0, 1).await;
            }
            call.requests = mpsc::unbounded_channel().0;
            assert_eq!(call.next().await.expect("a clean end"), None);
            assert_eq!(redis.ask("XINFO CONSUMERS s g").await.contains("ada"), stays);
        }
        assert!(redis.ask("XINFO POLICY s g").await.contains(r#""in-flight" :1"#));
    });
}

#[test]
fn a_client_changes_its_window_and_learns_of_a_new_lease() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let mut redis = prepare(&cluster, 1, "LEASE 3600000", 1).await;
        let mut call = Call::start(&cluster, 1, 5, 0).await;
        let entry = call.receive(1, 0).await.0.remove(0);
        call.send(Sent::MaxEntries(0));
        call.send(Sent::Heartbeat(true));
        call.send(settle(&entry, Extend, ""));
        call.receive(0, 1).await;
        redis.ask_all(&["XGROUP POLICY s g LEASE 600000", "XADD s 2 f v", "XADD s 3 f v"]).await;
        let shorter = Received::Heartbeat(pb::ConsumeHeartbeat { lease_ms: 600_000 });
        for _ in 0..2 {
            while let Some(message) = call.next_or_heartbeat().await.expect("open").filter(|it| *it != shorter) {
                assert!(matches!(message, Received::Heartbeat(_)), "{message:?}");
            }
        }
        call.send(Sent::MaxEntries(2));
        assert_eq!(summary(&call.receive(1, 0).await.0[0]), (2, 1));
        assert!(call.is_silent().await);
        call.send(Sent::MaxEntries(10_001));
        check_refused(call.next().await, "LIMIT_EXCEEDED", &[("field", "max_entries")]);
    });
}

#[test]
fn a_client_learns_of_cancelled_entries_also_from_an_earlier_call() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let mut redis = prepare(&cluster, 1, "LEASE 3600000", 4).await;
        let cancelled = |ms| Some(Received::Cancelled(pb::CancelledEntries { ids: vec![pb::EntryId { ms, seq: 0 }] }));
        let mut call = Call::start(&cluster, 1, 4, 0).await;
        let (entries, _) = call.receive(4, 0).await;
        // An acknowledgement by another call is no cancellation.
        redis.ask_all(&["XACK s g 3", "XDELEX s DELREF IDS 1 1"]).await;
        assert_eq!(call.next().await.expect("open"), cancelled(1));
        drop(call);
        redis.ask("XDELEX s DELREF IDS 1 4").await;
        let mut call = Call::start(&cluster, 1, 4, 0).await;
        redis.ask("XDELEX s DELREF IDS 1 2").await;
        assert_eq!(call.next().await.expect("open"), cancelled(2));
        // The node learns of an entry that was cancelled between the calls from its extension.
        call.send(settle(&entries[3], Extend, ""));
        assert_eq!(call.receive(0, 1).await.1, [false]);
        assert_eq!(call.next().await.expect("open"), cancelled(4));
    });
}

#[test]
fn a_call_at_a_follower_continues_with_the_next_leader() {
    let mut cluster = Cluster::start(3, with_resp);
    let leader = cluster.leader();
    let follower = leader % 3 + 1;
    run(async {
        let mut redis = prepare(&cluster, follower, "LEASE 60000", 1).await;
        let mut call = Call::start(&cluster, follower, 0, 0).await;
        let entry = call.receive(1, 0).await.0.remove(0);
        std::thread::scope(|scope| drop(scope.spawn(|| cluster.kill(leader))));
        call.send(settle(&entry, Ack, ""));
        redis.ask("XADD s 2 f v").await;
        let (entries, accepted) = call.receive(1, 1).await;
        assert_eq!((summary(&entries[0]), accepted), ((2, 1), vec![true]));

        // The token is valid at another node after this one has stopped.
        std::thread::scope(|scope| {
            scope.spawn(|| cluster.boot(leader).expect("it starts"));
        });
        let stopping = std::thread::spawn(move || {
            cluster.stop(follower);
            cluster
        });
        check_refused(call.next().await, "NOT_READY", &[]);
        drop(call);
        let cluster = tokio::task::spawn_blocking(|| stopping.join()).await.expect("joined").expect("stopped");
        let mut call = Call::start(&cluster, 6 - leader - follower, 0, 0).await;
        call.send(settle(&entries[0], Ack, ""));
        assert_eq!(call.receive(0, 1).await.1, [true]);
        cluster
    });
}

#[test]
fn invalid_messages_end_the_call_with_a_reason() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let refusal = async |first| Call::open(&cluster, 1, None, first).await.next().await;
        check_refused(refusal(Sent::Drain(true)).await, "INVALID_ARGUMENT", &[("field", "start")]);
        check_refused(refusal(start(10_001, 0)).await, "LIMIT_EXCEEDED", &[("field", "start.max_entries")]);
        check_refused(refusal(start(0, 0)).await, "STREAM_NOT_FOUND", &[("stream", "s")]);
        let mut redis = prepare(&cluster, 1, "MAXINFLIGHT 5", 1).await;
        check_refused(refusal(start(0, 0)).await, "INVALID_ARGUMENT", &[("field", "group")]);

        redis.ask("XGROUP POLICY s g LEASE 60000").await;
        let mut call = Call::start(&cluster, 1, 0, 0).await;
        let entry = call.receive(1, 0).await.0.remove(0);
        call.send(settle(&entry, pb::SettleAction::Unspecified, ""));
        check_refused(call.next().await, "INVALID_ARGUMENT", &[("field", "settlements[0].action")]);
        assert!(redis.ask("XINFO POLICY s g").await.contains(r#""in-flight" :1"#));

        let mut call = Call::start(&cluster, 1, 0, 0).await;
        redis.ask("XGROUP DESTROY s g").await;
        check_refused(call.next().await, "GROUP_NOT_FOUND", &[("group", "g")]);
    });
}

#[test]
fn a_refused_wait_ends_the_call_after_the_other_entries_are_settled() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let mut redis = prepare(&cluster, 1, "LEASE 60000", 3).await;
        let mut call = Call::start(&cluster, 1, 3, 0).await;
        let (entries, _) = call.receive(3, 0).await;
        redis.ask("XGROUP PAUSE s g").await;
        let of = |entry: &pb::LeasedEntry, action: pb::SettleAction| pb::Settlement {
            id: entry.entry.as_ref().and_then(|entry| entry.id),
            token: entry.token,
            action: action.into(),
            ..Default::default()
        };
        let hold =
            pb::Settlement { delay_ms: Some(60_000), hold_tenant: true, ..of(&entries[1], pb::SettleAction::Wait) };
        call.send(Sent::Settle(pb::Settlements { settlements: vec![of(&entries[0], Ack), hold] }));
        assert_eq!(call.receive(0, 2).await.1, [true, true]);
        assert!(call.is_silent().await);
        call.send(settle(&entries[2], Ack, ""));
        assert_eq!(call.receive(0, 1).await.1, [true]);
        check_refused(call.next().await, "INVALID_ARGUMENT", &[("field", "settlements.hold_tenant")]);
        let info = redis.ask("XINFO POLICY s g").await;
        assert!(info.contains(r#""in-flight" :0"#) && info.contains(r#""ready" :1"#), "{info}");
    });
}

#[test]
fn a_call_follows_the_permissions_of_its_user() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let mut admin = prepare(&cluster, 1, "LEASE 60000", 1).await;
        admin.ask("ACL SETUSER ada on >secret ~other +xreadgroup +xack").await;
        let open = async || Call::open(&cluster, 1, Some("YWRhOnNlY3JldA=="), start(0, 0)).await;
        check_refused(open().await.next().await, "PERMISSION_DENIED", &[("stream", "s")]);

        admin.ask("ACL SETUSER ada ~s").await;
        let mut extended = Call::open(&cluster, 1, Some("YWRhOnNlY3JldA=="), start_with_extensions(1)).await;
        check_refused(extended.next().await, "PERMISSION_DENIED", &[("action", "xextend")]);
        let of_library = start_with(|start| start.extends_leases = true);
        let mut of_library = Call::open(&cluster, 1, Some("YWRhOnNlY3JldA=="), of_library).await;
        check_refused(of_library.next().await, "PERMISSION_DENIED", &[("action", "xfail")]);
        let mut call = open().await;
        call.next().await.expect("started");
        let entry = call.receive(1, 0).await.0.remove(0);
        call.send(settle(&entry, Fail, ""));
        check_refused(call.next().await, "PERMISSION_DENIED", &[("action", "xfail")]);

        let mut call = open().await;
        call.next().await.expect("started");
        admin.ask_all(&["ACL SETUSER ada resetkeys", "XADD s 2 f v"]).await;
        check_refused(call.next().await, "PERMISSION_DENIED", &[("stream", "s")]);

        admin.ask("ACL SETUSER ada ~s").await;
        let mut call = open().await;
        call.next().await.expect("started");
        call.receive(1, 0).await;
        admin.ask("ACL DELUSER ada").await;
        check_refused(call.next().await, "UNAUTHENTICATED", &[]);
    });
}

#[test]
fn a_call_with_a_full_window_ends_when_its_node_is_cut_off() {
    let cluster = Cluster::start(3, with_resp);
    let leader = cluster.leader();
    run(async {
        prepare(&cluster, leader, "LEASE 3600000", 1).await;
        let mut call = Call::start(&cluster, leader, 1, 0).await;
        call.receive(1, 0).await;
        (1..=3).for_each(|other| cluster.cut(&[leader, other]));
        check_refused(call.next().await, "NO_LEADER", &[]);
    });
}
