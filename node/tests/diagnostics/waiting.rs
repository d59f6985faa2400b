//! The condition and the explanation of a group that waits as its policy says, or that skips entries.

use millstream_proto::v1::{self as pb, Finding, GroupHealth};

use super::explain::check;
use super::{client, ms_ago, prepare};
use crate::resp::support::{Redis, with_resp};
use crate::support::{Cluster, run};

const READ_ONE: &str = "XREADGROUP GROUP g ada COUNT 1 STREAMS s >";

/// The condition and the lag of the only group.
async fn reported(cluster: &Cluster) -> (GroupHealth, u64) {
    let report = client(cluster, 1).report(pb::ReportRequest::default()).await.expect("reported").into_inner();
    (report.groups[0].health(), report.groups[0].lag)
}

#[test]
fn only_a_position_in_the_future_skips_entries() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let redis = &mut Redis::connect(&cluster, 1);
        let old = ms_ago(120);
        prepare(redis, &[&format!("XADD s {old} a b"), &format!("XGROUP CREATE s g {}", ms_ago(60))]).await;
        assert_eq!(reported(&cluster).await, (GroupHealth::Ok, 0));
        prepare(redis, &["XGROUP SETID s g 32503680000000"]).await;
        assert_eq!(reported(&cluster).await, (GroupHealth::Stuck, 0));
        check(&cluster, None, Finding::Skipping, &["skips new entries until 3000-01-01", "XGROUP SETID"]).await;
        check(&cluster, Some(old), Finding::Skipping, &["has not delivered entry"]).await;
    });
}

#[test]
fn an_entry_after_its_deadline_is_said_to_expire() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let redis = &mut Redis::connect(&cluster, 1);
        let old = ms_ago(120);
        prepare(redis, &[&format!("XADD s {old} a b"), "XGROUP CREATE s g 0"]).await;
        prepare(redis, &["XGROUP POLICY s g LEASE 1000 MAXWAIT 60000 DEADLETTER dead"]).await;
        check(&cluster, Some(old), Finding::NotDelivered, &["will not be delivered", "\"expired\""]).await;
    });
}

#[test]
fn an_entry_within_its_lease_or_backoff_is_not_late() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let redis = &mut Redis::connect(&cluster, 1);
        let old = ms_ago(120);
        prepare(redis, &[&format!("XADD s {old} a b"), "XGROUP CREATE s g 0"]).await;
        prepare(redis, &["XGROUP POLICY s g LEASE 3600000 BACKOFF 3600000 3600000", READ_ONE]).await;
        prepare(redis, &[&format!("XCLAIM s g ada 0 {old} IDLE 100000 JUSTID")]).await;
        assert_eq!(reported(&cluster).await, (GroupHealth::Ok, 0));
        check(&cluster, None, Finding::UpToDate, &["1 in flight"]).await;
        check(&cluster, Some(old), Finding::InFlight, &["XFAIL"]).await;

        prepare(redis, &["XGROUP POLICY s g BACKOFF 3600000 3600000"]).await;
        assert_eq!(reported(&cluster).await, (GroupHealth::Stuck, 0));
        check(&cluster, None, Finding::Stuck, &["holds the group back", "XFAIL"]).await;

        prepare(redis, &[&format!("XFAIL s g ada why {old}")]).await;
        assert_eq!(reported(&cluster).await, (GroupHealth::Ok, 0));
        check(&cluster, None, Finding::UpToDate, &["1 in backoff"]).await;
    });
}

#[test]
fn a_filter_is_named_before_and_after_it_skips_an_entry() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let redis = &mut Redis::connect(&cluster, 1);
        prepare(redis, &["XADD s 1 kind refund", "XADD s 2 kind order", "XGROUP CREATE s g 0"]).await;
        prepare(redis, &["XGROUP POLICY s g FILTER kind EQ order"]).await;
        check(&cluster, Some(1), Finding::NotDelivered, &["will skip it"]).await;
        prepare(redis, &[READ_ONE, "XACK s g 2"]).await;
        check(&cluster, Some(1), Finding::Filtered, &["does not match its filter"]).await;
        check(&cluster, Some(2), Finding::Acknowledged, &[]).await;
    });
}

#[test]
fn a_group_that_waits_for_its_rate_limit_is_not_stuck() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let redis = &mut Redis::connect(&cluster, 1);
        prepare(redis, &["XADD s 1 a b", "XADD s 2 a b", "XGROUP CREATE s g 0"]).await;
        prepare(redis, &["XGROUP POLICY s g RATE 1 3600000 BURST 1", READ_ONE, "XACK s g 1", READ_ONE]).await;
        // Without this consumer, nothing shows a recent delivery.
        prepare(redis, &["XGROUP DELCONSUMER s g ada"]).await;
        assert_eq!(reported(&cluster).await, (GroupHealth::Ok, 1));
        check(&cluster, None, Finding::RateLimited, &["allows 1 delivery in 1 h"]).await;
        check(&cluster, Some(2), Finding::RateLimited, &["raise the rate limit"]).await;
    });
}

#[test]
fn entries_wait_for_the_limit_of_their_value_or_are_deferred() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let redis = &mut Redis::connect(&cluster, 1);
        for ms in 1..=5 {
            prepare(redis, &[&format!("XADD s {ms} tenant a")]).await;
        }
        prepare(redis, &["XADD s 6 tenant b", "XGROUP CREATE s g 0"]).await;
        prepare(redis, &["XGROUP POLICY s g RATE 1 3600000 RATEBY tenant BURST 1 LOOKAHEAD 2"]).await;
        prepare(redis, &[READ_ONE, READ_ONE, READ_ONE]).await;
        check(&cluster, Some(2), Finding::RateLimited, &["for each value of the field \"tenant\""]).await;
        check(&cluster, Some(5), Finding::Deferred, &["is deferred"]).await;
        check(&cluster, None, Finding::RateLimited, &["deferred, because"]).await;
        let (_, lag) = reported(&cluster).await;
        assert!(0 < lag && redis.ask("XINFO GROUPS s").await.contains(&format!("\"lag\" :{lag}")));
    });
}

#[test]
fn an_open_circuit_breaker_is_shown_like_a_pause() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let redis = &mut Redis::connect(&cluster, 1);
        prepare(redis, &["XADD s 1 a b", "XADD s 2 a b", "XGROUP CREATE s g 0"]).await;
        prepare(redis, &["XGROUP POLICY s g BACKOFF 0 0 BREAKER 1 3600000", READ_ONE, "XFAIL s g ada down 1"]).await;
        assert_eq!(reported(&cluster).await, (GroupHealth::Paused, 1));
        for id in [None, Some(1), Some(2)] {
            check(&cluster, id, Finding::CircuitOpen, &["open after 1 failure", "every 1 h", "XGROUP RESUME"]).await;
        }
        prepare(redis, &["XGROUP RESUME s g"]).await;
        check(&cluster, Some(1), Finding::Ready, &[]).await;
    });
}

#[test]
fn a_tenant_at_its_limit_is_named_and_its_entries_count_once() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let redis = &mut Redis::connect(&cluster, 1);
        prepare(redis, &["XADD s 1 tenant a", "XADD s 2 tenant a", "XADD s 3 tenant a", "XGROUP CREATE s g 0"]).await;
        prepare(redis, &["XGROUP POLICY s g FAIRBY tenant TENANTINFLIGHT 1", READ_ONE, READ_ONE]).await;
        let parts = ["1 tenant has reached the limit of 1 entry", "2 entries are not delivered yet, and 1 is pending"];
        check(&cluster, None, Finding::TenantAtLimit, &parts).await;
        check(&cluster, Some(2), Finding::TenantAtLimit, &["cannot be acknowledged"]).await;
        prepare(redis, &["XACK s g 1"]).await;
        check(&cluster, None, Finding::Behind, &["is 2 entries behind"]).await;
        prepare(redis, &["XGROUP POLICY s g NONE"]).await;
        check(&cluster, Some(2), Finding::Ready, &["Readers get it before new entries"]).await;
    });
}

#[test]
fn a_wait_and_a_hold_are_not_shown_as_failures() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let redis = &mut Redis::connect(&cluster, 1);
        prepare(redis, &["XADD s 1 tenant a", "XADD s 2 tenant a", "XGROUP CREATE s g 0"]).await;
        prepare(redis, &["XGROUP POLICY s g FAIRBY tenant", READ_ONE]).await;
        for wrong in ["FATAL WAIT 5", "DELAY 5 WAIT 5", "HOLDTENANT", "WAIT -1"] {
            assert!(redis.ask(&format!("XFAIL s g ada busy {wrong} 1")).await.contains("WAIT"), "{wrong}");
        }
        prepare(redis, &["XFAIL s g ada busy WAIT 3600000 HOLDTENANT 1"]).await;
        check(
            &cluster,
            Some(1),
            Finding::InBackoff,
            &["uses up no delivery", "the last wait, with the reason \"busy\""],
        )
        .await;
        check(&cluster, Some(2), Finding::RateLimited, &["has put its tenant on hold", "XGROUP RESUME"]).await;
        check(&cluster, None, Finding::RateLimited, &["1 tenant is on hold"]).await;
        prepare(redis, &["XGROUP RESUME s g"]).await;
        check(&cluster, Some(1), Finding::Ready, &[]).await;
        check(&cluster, Some(2), Finding::Ready, &[]).await;
    });
}

#[test]
fn a_stopped_look_ahead_is_named_before_the_rate_limit() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let redis = &mut Redis::connect(&cluster, 1);
        redis.ask_all(&["XADD s * tenant a"; 10]).await;
        let policy = "XGROUP POLICY s g RATE 1 3600000 RATEBY tenant BURST 1 LOOKAHEAD 2";
        prepare(redis, &["XGROUP CREATE s g 0", policy, READ_ONE, READ_ONE, "XGROUP POLICY s g UPDATE PRIORITY rank"])
            .await;
        let explained = check(&cluster, None, Finding::Behind, &["policy was changed", "rate limit allows"]).await;
        assert!(explained.sentences[0].starts_with("The group has stopped reading ahead"));
    });
}
