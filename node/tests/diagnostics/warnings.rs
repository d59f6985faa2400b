//! A group without a backlog can still need attention: after a loss, with a full stream, or with a wrong filter.

use millstream_proto::v1::{self as pb, Finding, GroupHealth};

use super::explain::check;
use super::{client, prepare};
use crate::resp::support::{Redis, with_resp};
use crate::support::{Cluster, client_address, run};

const READ: &str = "XREADGROUP GROUP g ada STREAMS s >";

async fn reported(cluster: &Cluster) -> pb::GroupReport {
    client(cluster, 1).report(pb::ReportRequest::default()).await.expect("reported").into_inner().groups.remove(0)
}

#[test]
fn a_loss_is_reported_after_the_group_has_caught_up() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let redis = &mut Redis::connect(&cluster, 1);
        prepare(redis, &["XADD s 1 a b", "XADD s 2 a b", "XGROUP CREATE s g 0", "XADD s MAXLEN 1 3 a b", READ]).await;
        let parts = ["2 entries were trimmed before", "is up to date", "--references acked", "XCAPACITY"];
        let explained = check(&cluster, None, Finding::TrimmedUnread, &parts).await;
        assert!(!format!("{explained:?}").contains("Nothing to do"));
        let report = reported(&cluster).await;
        assert_eq!((report.health(), report.trimmed_unread), (GroupHealth::Behind, 2));
    });
}

#[test]
fn a_full_stream_is_explained_with_what_makes_room() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let redis = &mut Redis::connect(&cluster, 1);
        prepare(redis, &["XADD s 1 a b", "XGROUP CREATE s g 0", READ, "XCAPACITY s MAXUNFINISHED 1"]).await;
        check(&cluster, None, Finding::StreamFull, &["1 unfinished entry", "acknowledges some"]).await;
        assert!(reported(&cluster).await.stream_full);
        prepare(redis, &["XACK s g 1"]).await;
        check(&cluster, None, Finding::UpToDate, &["Nothing to do"]).await;
        prepare(redis, &["XCAPACITY s MAXLEN 1"]).await;
        check(&cluster, None, Finding::StreamFull, &["capacity of 1 entry", "No retention will make room"]).await;
    });
}

#[test]
fn a_filter_that_matches_nothing_is_explained() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let redis = &mut Redis::connect(&cluster, 1);
        redis.ask_all(&["XADD s * type order region eu tags a,b"; 2]).await;
        prepare(redis, &["XGROUP CREATE s g $"]).await;
        for (filter, cause) in [
            ("typ EQ order", "No recent entry has the field \"typ\""),
            ("type! EQ refund", "no operator !="),
            ("region EQ eu,uk", "the single value \"eu,uk\""),
        ] {
            prepare(redis, &[&format!("XGROUP POLICY s g FILTER {filter}")]).await;
            check(&cluster, None, Finding::FilterMatchesNothing, &["none of the 2 newest", cause]).await;
        }
        prepare(redis, &["XGROUP POLICY s g FILTER tags EQ a,b"]).await;
        check(&cluster, None, Finding::UpToDate, &["Nothing to do"]).await;
    });
}

#[test]
fn streams_that_wait_for_a_group_are_reported() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let redis = &mut Redis::connect(&cluster, 1);
        prepare(redis, &["XDEFAULTS SET * RETENTION MAXLEN 0 ACKED", "XADD a 1 f v", "XADD b 1 f v", "XADD b 2 f v"])
            .await;
        prepare(redis, &["XADD c 1 f v", "XGROUP CREATE c g 0"]).await;
        let report = client(&cluster, 1).report(pb::ReportRequest::default()).await.expect("reported").into_inner();
        let waiting: Vec<_> = report.waiting_for_group.iter().map(|it| (it.stream.as_str(), it.length)).collect();
        assert_eq!(waiting, [("b", 2), ("a", 1)]);
    });
}

#[test]
fn a_full_memory_quota_is_named() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let redis = &mut Redis::connect(&cluster, 1);
        prepare(redis, &["XGROUP CREATE s g 0 MKSTREAM", "XQUOTA SET s MAXMEMORY 1"]).await;
        check(&cluster, None, Finding::UpToDate, &["quota of 1 byte of memory"]).await;
    });
}

#[test]
fn a_held_retention_and_a_missing_ordering_key_show_in_explanations_and_in_health() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let redis = &mut Redis::connect(&cluster, 1);
        let warnings = async || {
            let report = cluster.client([1]).status_report(&client_address(1)).await.expect("a status");
            report.health_facts[0].group_problems.clone()
        };
        prepare(redis, &["XDEFAULTS SET s RETENTION MAXLEN 1", "XGROUP QUEUE s g ORDERBY customerId"]).await;
        redis.ask_all(&["XADD s * customer 1"; 3]).await;
        check(&cluster, None, Finding::Behind, &["ordering key \"customerId\"", "far beyond its retention"]).await;
        let [held, missing] = &warnings().await[..] else { panic!("two warnings") };
        assert!(held.contains("the group \"g\" holds the stream \"s\"") && missing.contains("\"customerId\""));

        prepare(redis, &["XGROUP POLICY s g UPDATE ORDERBY customer"]).await;
        check(&cluster, None, Finding::Behind, &["--references keep"]).await;
        prepare(redis, &["XGROUP SETID s g $"]).await;
        while !warnings().await.is_empty() {
            tokio::task::yield_now().await;
        }
    });
}
