//! The order, the sums, the pages and the permissions of Report.

use millstream_proto::v1::{self as pb, GroupHealth};
use tonic::Code;

use super::{as_user, client, ms_ago, prepare};
use crate::resp::support::{Redis, with_resp};
use crate::support::{Cluster, run};

fn names(groups: &[pb::GroupReport]) -> Vec<String> {
    groups.iter().map(|group| format!("{}/{}", group.stream, group.group)).collect()
}

#[test]
fn the_worst_groups_come_first() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let redis = &mut Redis::connect(&cluster, 1);
        let (old, older) = (ms_ago(100), ms_ago(200));
        prepare(
            redis,
            &[&format!("XADD s {older} a b"), &format!("XADD s {old} a b"), "XADD s * a b", "XADD empty * a b"],
        )
        .await;
        for group in ["behind", "dead", "held", "idle", "paused"] {
            prepare(redis, &[&format!("XGROUP CREATE s {group} 0")]).await;
        }
        prepare(redis, &["XGROUP CREATE s ok $", "XGROUP PAUSE s paused"]).await;
        prepare(redis, &["XREADGROUP GROUP behind ada COUNT 1 NOACK STREAMS s >"]).await;
        prepare(redis, &["XREADGROUP GROUP held ada STREAMS s >", &format!("XACK s held {older}")]).await;
        prepare(redis, &[&format!("XCLAIM s held ada 0 {old} IDLE 60000 JUSTID")]).await;
        prepare(redis, &["XGROUP POLICY s dead DEADLETTER dead", "XREADGROUP GROUP dead ada COUNT 1 STREAMS s >"])
            .await;
        prepare(
            redis,
            &[&format!("XFAIL s dead ada why FATAL {older}"), "XREADGROUP GROUP dead ada NOACK STREAMS s >"],
        )
        .await;
        prepare(redis, &["XREAD BLOCK 0 STREAMS dead 0"]).await;

        let report = client(&cluster, 1).report(pb::ReportRequest::default()).await.expect("reported").into_inner();
        let rows = report.groups.iter().map(|it| (it.group.as_str(), it.health(), it.lag, it.pending, it.dead_letters));
        let expected = [
            ("idle", GroupHealth::Stuck, 3, 0, 0),
            ("held", GroupHealth::Stuck, 0, 2, 0),
            ("paused", GroupHealth::Paused, 3, 0, 0),
            ("behind", GroupHealth::Behind, 2, 0, 0),
            ("dead", GroupHealth::DeadLetters, 0, 0, 1),
            ("ok", GroupHealth::Ok, 0, 0, 0),
        ];
        assert_eq!(rows.collect::<Vec<_>>(), expected);
        let held = &report.groups[1];
        assert_eq!(held.oldest_pending_id, Some(pb::EntryId { ms: old, seq: 0 }));
        assert!(
            held.oldest_pending_ms == Some(held.waiting_ms) && (99_000..199_000).contains(&held.waiting_ms),
            "{held:?}"
        );
        let totals = pb::ReportTotals {
            streams: 3,
            groups: 6,
            unhealthy_groups: 5,
            entries_added: 5,
            lag: 8,
            pending: 2,
            dead_letters: 1,
        };
        assert_eq!(report.totals, Some(totals));

        let two =
            client(&cluster, 1).report(pb::ReportRequest { count: 2, ..Default::default() }).await.expect("reported");
        assert_eq!((names(&two.get_ref().groups), two.get_ref().totals), (names(&report.groups[..2]), Some(totals)));
        let too_many = pb::ReportRequest { count: 10_001, ..Default::default() };
        assert_eq!(client(&cluster, 1).report(too_many).await.expect_err("refused").code(), Code::InvalidArgument);
    });
}

/// The streams are more than the node examines in one step.
#[test]
fn a_report_covers_all_groups_that_the_user_may_read() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let redis = &mut Redis::connect(&cluster, 1);
        let all: Vec<_> = (0..1_500).flat_map(|n| ["a", "b"].map(|group| format!("s{n:04}/{group}"))).collect();
        for some in all.chunks(500) {
            let lines: Vec<_> =
                some.iter().map(|name| format!("XGROUP CREATE {} 0 MKSTREAM", name.replace('/', " "))).collect();
            redis.ask_all(&lines.iter().map(String::as_str).collect::<Vec<_>>()).await;
        }
        prepare(
            redis,
            &[
                "XGROUP PAUSE s1499 b",
                "ACL SETUSER reader on >secret ~s14* +@read",
                "ACL SETUSER writer on >secret ~* +xadd",
            ],
        )
        .await;

        let worst = pb::ReportRequest { count: 2, ..Default::default() };
        let report = client(&cluster, 1).report(worst.clone()).await.expect("reported").into_inner();
        assert_eq!(names(&report.groups), ["s1499/b", "s0000/a"]);
        assert_eq!(report.totals.map(|totals| (totals.streams, totals.groups)), Some((1_500, 3_000)));
        let report = client(&cluster, 1).report(as_user("reader", worst.clone())).await.expect("reported").into_inner();
        assert_eq!(names(&report.groups), ["s1499/b", "s1400/a"]);
        assert_eq!(report.totals.map(|totals| (totals.streams, totals.groups)), Some((100, 200)));
        let with_prefix = pb::ReportRequest { prefix: "s002".into(), ..worst.clone() };
        let report = client(&cluster, 1).report(with_prefix).await.expect("reported").into_inner();
        assert_eq!(
            (names(&report.groups), report.totals.map(|totals| totals.groups)),
            (all[40..42].to_vec(), Some(20))
        );
        let refused = client(&cluster, 1).report(as_user("writer", worst)).await.expect_err("refused");
        assert_eq!(refused.code(), Code::PermissionDenied);

        for (user, expected) in [("default", &all[..]), ("reader", &all[2_800..])] {
            let (mut found, mut by_name) = (Vec::new(), Some(pb::ReportCursor::default()));
            while by_name.is_some() {
                let request = as_user(user, pb::ReportRequest { count: 199, by_name, ..Default::default() });
                let page = client(&cluster, 1).report(request).await.expect("reported").into_inner();
                found.extend(names(&page.groups));
                by_name = page.next;
            }
            assert_eq!(found, expected);
        }
    });
}

/// Permissions apply to the bytes of a name, and not to its text form `millstream://3/orders`.
#[test]
fn a_stream_in_another_database_is_listed_by_the_permission_for_its_name() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let redis = &mut Redis::connect(&cluster, 1);
        prepare(redis, &["SELECT 3", "XGROUP CREATE orders g 0 MKSTREAM"]).await;
        prepare(redis, &["ACL SETUSER reader on >secret ~orders +@read", "ACL SETUSER stranger on >secret ~m* +@read"])
            .await;
        for (user, count) in [("reader", 1), ("stranger", 0)] {
            let report =
                client(&cluster, 1).report(as_user(user, pb::ReportRequest::default())).await.expect("reported");
            let channel = crate::support::channel(cluster.network.clone(), 1);
            let mut streams = pb::stream_service_client::StreamServiceClient::new(channel);
            let listed = streams.list_streams(as_user(user, pb::ListStreamsRequest::default())).await.expect("listed");
            assert_eq!((report.get_ref().groups.len(), listed.get_ref().streams.len()), (count, count), "{user}");
        }
    });
}

#[test]
fn dead_letters_are_counted_in_their_stream() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let redis = &mut Redis::connect(&cluster, 1);
        let fail = async |redis: &mut Redis, group: &str| {
            let before = redis.ask("XLEN dead").await;
            let id = redis.ask("XADD s * a b").await;
            prepare(redis, &[&format!("XREADGROUP GROUP {group} ada STREAMS s >")]).await;
            prepare(redis, &[&format!("XFAIL s {group} ada why FATAL {}", id.trim_matches('"'))]).await;
            while redis.ask("XLEN dead").await == before {}
        };
        let counts = async || {
            let request = pb::ReportRequest { by_name: Some(pb::ReportCursor::default()), ..Default::default() };
            let report = client(&cluster, 1).report(request).await.expect("reported").into_inner();
            for group in &report.groups {
                assert!(group.health() != GroupHealth::DeadLetters || 0 < group.dead_letters, "{group:?}");
                assert!(group.health() != GroupHealth::Ok || group.dead_letters == 0, "{group:?}");
            }
            report.groups.iter().map(|group| group.dead_letters).collect::<Vec<_>>()
        };
        prepare(redis, &["XGROUP CREATE s a 0 MKSTREAM", "XGROUP POLICY s a DEADLETTER dead"]).await;
        prepare(redis, &["XGROUP CREATE s b 0", "XGROUP POLICY s b DEADLETTER dead"]).await;
        fail(redis, "a").await;
        fail(redis, "b").await;
        assert_eq!(counts().await, [1, 1]);
        fail(redis, "b").await;
        assert_eq!(counts().await, [1, 2]);

        let oldest = redis.ask("XRANGE dead - + COUNT 1").await;
        prepare(redis, &[&format!("XDEL dead {}", oldest.split('"').nth(1).expect("an id"))]).await;
        assert_eq!(counts().await, [0, 2]);
        prepare(redis, &["XGROUP POLICY s b NONE", "XGROUP POLICY s b DEADLETTER dead"]).await;
        assert_eq!(counts().await, [0, 2]);

        prepare(redis, &["DEL dead"]).await;
        assert_eq!(counts().await, [0, 0]);
        fail(redis, "a").await;
        assert_eq!(counts().await, [1, 0]);
    });
}

#[test]
fn dead_letters_are_counted_in_each_database() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let redis = &mut Redis::connect(&cluster, 1);
        prepare(redis, &["SELECT 3", "XGROUP QUEUE s g", "XADD s 1 a b", "XREADGROUP GROUP g ada STREAMS s >"]).await;
        prepare(redis, &["XFAIL s g ada why FATAL 1", "XREAD BLOCK 0 STREAMS s:dead 0"]).await;
        let report = client(&cluster, 1).report(pb::ReportRequest::default()).await.expect("reported").into_inner();
        let rows: Vec<_> = report.groups.iter().map(|it| (it.stream.as_str(), it.health(), it.dead_letters)).collect();
        assert_eq!(rows, [("millstream://3/s", GroupHealth::DeadLetters, 1)]);
    });
}
