//! Every finding of Explain, with its sentences.

use millstream_proto::v1::{self as pb, Finding};
use tonic::Code;

use super::{as_user, client, ms_ago, prepare};
use crate::resp::support::{Redis, request, with_resp};
use crate::support::{Cluster, run};

fn about(id: Option<u64>) -> pb::ExplainRequest {
    pb::ExplainRequest {
        stream: "s".into(),
        group: "g".into(),
        id: id.map(|ms| pb::EntryId { ms, seq: 0 }),
        options: None,
    }
}

/// Explains the entry `id`-0 of the group `g` of the stream `s`, or the group, and checks the finding and parts of the text.
pub(super) async fn check(cluster: &Cluster, id: Option<u64>, finding: Finding, parts: &[&str]) -> pb::ExplainResponse {
    let node = cluster.running().last().copied().expect("a node");
    let explained = client(cluster, node).explain(about(id)).await.expect("explained").into_inner();
    let text = format!("{} {}", explained.sentences.join(" "), explained.next_step);
    assert_eq!(explained.finding(), finding, "{text}");
    for part in parts {
        assert!(text.contains(part), "{part:?} is not in: {text}");
    }
    explained
}

#[test]
fn an_entry_is_explained_in_a_group_without_a_policy() {
    let cluster = Cluster::start(3, with_resp);
    let leader = cluster.leader();
    run(async {
        let redis = &mut Redis::connect(&cluster, leader);
        prepare(redis, &["XADD s 1 a b", "XADD s 2 a b", "XADD s 3 a b", "XADD s 4 a b", "XGROUP CREATE s g 0"]).await;
        check(&cluster, Some(5), Finding::NotAppended, &["5-0 does not exist"]).await;
        check(&cluster, Some(1), Finding::NotDelivered, &["next new entry", "has no consumers", "Start a consumer"])
            .await;
        check(&cluster, Some(4), Finding::NotDelivered, &["3 entries are before it"]).await;

        prepare(redis, &["XREADGROUP GROUP g ada COUNT 2 STREAMS s >", "XCLAIM s g ada 0 1 IDLE 300000 JUSTID"]).await;
        let held =
            check(&cluster, Some(1), Finding::InFlight, &["\"ada\" has had entry 1-0 for 5 min", "XAUTOCLAIM"]).await;
        assert_eq!((held.consumer.as_deref(), held.delivery_count), (Some("ada"), Some(1)));
        let group =
            check(&cluster, None, Finding::Stuck, &["\"ada\" holds the group back", "2 entries are not delivered"])
                .await;
        assert_eq!((group.consumer.as_deref(), group.related_id), (Some("ada"), Some(pb::EntryId { ms: 1, seq: 0 })));

        prepare(redis, &["XACK s g 1", "XNACK s g FAIL IDS 1 2", "XGROUP PAUSE s g"]).await;
        check(&cluster, Some(1), Finding::Acknowledged, &["has passed entry 1-0", "was acknowledged"]).await;
        check(&cluster, Some(2), Finding::Ready, &["was released", "is paused"]).await;
        check(&cluster, Some(3), Finding::Paused, &["is paused", "XGROUP RESUME"]).await;
        check(&cluster, None, Finding::Paused, &["XGROUP RESUME"]).await;

        prepare(redis, &["XTRIM s MINID 4"]).await;
        check(&cluster, Some(1), Finding::Removed, &["keeps no record"]).await;
        check(&cluster, Some(2), Finding::Ready, &["trimmed or deleted from the stream"]).await;
        check(&cluster, Some(3), Finding::RemovedBeforeDelivery, &["before the group reached it"]).await;
        check(&cluster, None, Finding::Paused, &["1 entry was trimmed before"]).await;

        prepare(redis, &["XGROUP RESUME s g", "XREADGROUP GROUP g ada STREAMS s >", "XACK s g 2 4"]).await;
        let before = cluster.status(leader).last_log_index;
        check(&cluster, None, Finding::TrimmedUnread, &["is up to date"]).await;
        assert_eq!(cluster.status(leader).last_log_index, before, "an explanation writes nothing");
    });
}

#[test]
fn an_entry_is_explained_through_retries_and_as_a_dead_letter() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let redis = &mut Redis::connect(&cluster, 1);
        let policy =
            "XGROUP POLICY s g LEASE 600000 BACKOFF 600000 600000 MAXDELIVERIES 3 DEADLETTER dead ORDERBY customer";
        prepare(
            redis,
            &["XADD s 1 customer a", "XADD s 2 customer a", "XADD s 3 customer b", "XGROUP CREATE s g 0", policy],
        )
        .await;
        prepare(redis, &["XREADGROUP GROUP g ada STREAMS s >"]).await;
        check(&cluster, Some(1), Finding::InFlight, &["Its lease ends in", "1 delivery of at most 3"]).await;
        let held = check(&cluster, Some(2), Finding::Held, &["waits behind entry 1-0", "field \"customer\""]).await;
        assert_eq!(held.related_id, Some(pb::EntryId { ms: 1, seq: 0 }));
        assert_eq!(held.delivery_count, None, "it is not pending");

        redis.send(&request(&["XFAIL", "s", "g", "ada", "no \u{1b}[2Jstock\n", "1"])).await;
        assert_eq!(redis.reply().await, ":1");
        let failure = r#"last failure at consumer "ada" was "no \u{1b}[2Jstock\n""#;
        check(&cluster, Some(1), Finding::InBackoff, &["end of its backoff", failure]).await;

        prepare(redis, &["XFAIL s g ada declined FATAL 3", "XREAD BLOCK 0 STREAMS dead 0"]).await;
        let dead =
            check(&cluster, Some(3), Finding::DeadLettered, &["after 1 delivery", "\"declined\"", "XREDRIVE"]).await;
        let letter = dead.related_id.expect("the id of the dead letter");
        assert!(redis.ask("XRANGE dead - +").await.contains(&format!("\"{}-{}\"", letter.ms, letter.seq)));

        // The dead letter must not leak to a user who may read only the group's stream.
        prepare(redis, &["ACL SETUSER reader on >secret ~s +@read", "ACL SETUSER stranger on >secret ~t +@read"]).await;
        let hidden =
            client(&cluster, 1).explain(as_user("reader", about(Some(3)))).await.expect("explained").into_inner();
        let text = hidden.sentences.join(" ");
        assert!(text.contains("may not read the dead-letter stream") && !text.contains("declined"), "{text}");
        let refused = client(&cluster, 1).explain(as_user("stranger", about(Some(3)))).await.expect_err("refused");
        assert_eq!(refused.code(), Code::PermissionDenied);

        prepare(redis, &["XREDRIVE dead s g"]).await;
        check(&cluster, Some(3), Finding::Ready, &["the next reader", "was redriven"]).await;
        prepare(redis, &["XGROUP POLICY s g ORDERBY customer MAXINFLIGHT 1", "XREADGROUP GROUP g ada STREAMS s >"])
            .await;
        prepare(redis, &["XADD s 4 customer c"]).await;
        check(&cluster, Some(4), Finding::NotDelivered, &["its limit of 1 entry in flight"]).await;
        prepare(redis, &["XFAIL s g ada again FATAL 3"]).await;
        let failed = check(&cluster, Some(3), Finding::Dead, &["has no dead-letter stream"]).await;
        assert_eq!(failed.delivery_count, Some(1));
    });
}

#[test]
fn a_filter_is_compared_only_with_entries_that_the_user_may_read() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let redis = &mut Redis::connect(&cluster, 1);
        prepare(redis, &["XADD s * a b", "XGROUP CREATE s g $", "XGROUP POLICY s g FILTER a EQ c"]).await;
        check(&cluster, None, Finding::FilterMatchesNothing, &[]).await;
        prepare(redis, &["ACL SETUSER watcher on >secret ~s +@read -xrange"]).await;
        let explained = client(&cluster, 1).explain(as_user("watcher", about(None))).await.expect("explained");
        assert_eq!(explained.into_inner().finding(), Finding::UpToDate);
    });
}

#[test]
fn a_filter_without_entries_to_compare_and_the_group_that_fills_a_stream_are_named() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let redis = &mut Redis::connect(&cluster, 1);
        prepare(redis, &["XADD s * a b", "XGROUP CREATE s g 0", "XGROUP POLICY s g FILTER a EQ c"]).await;
        prepare(redis, &["XREADGROUP GROUP g ada STREAMS s >", "XTRIM s MAXLEN 0 ACKED"]).await;
        check(&cluster, None, Finding::FilterMatchesNothing, &["has skipped 1 entry"]).await;
        prepare(redis, &["XGROUP CREATE s old $", "XCAPACITY s MAXUNFINISHED 1", "XADD s * a c"]).await;
        prepare(redis, &["XREADGROUP GROUP g ada NOACK STREAMS s >"]).await;
        check(&cluster, None, Finding::StreamFull, &["That is the group \"old\"."]).await;
    });
}

#[test]
fn a_deletion_or_a_move_is_not_taken_for_the_speed_of_a_group() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let redis = &mut Redis::connect(&cluster, 1);
        let lines: Vec<_> = (1..=10).map(|id| format!("XADD s {id} a b")).collect();
        redis.ask_all(&lines.iter().map(String::as_str).collect::<Vec<_>>()).await;
        prepare(redis, &["XGROUP CREATE s g 0"]).await;
        check(&cluster, None, Finding::Stuck, &["10 entries behind", "has no consumers"]).await;
        prepare(redis, &["XDELEX s DELREF IDS 1 1", "XGROUP SETID s g 5"]).await;
        check(&cluster, None, Finding::Stuck, &["entries behind", "has no consumers"]).await;
    });
}

#[test]
fn a_group_with_a_lag_is_stuck_behind_or_catching_up() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let redis = &mut Redis::connect(&cluster, 1);
        let append = format!("XADD s {}-* a b", ms_ago(120));
        redis.ask_all(&[append.as_str(); 1_000]).await;
        prepare(redis, &["XGROUP CREATE s g 0"]).await;
        check(&cluster, None, Finding::Stuck, &["1,000 entries behind", "has no consumers"]).await;

        prepare(redis, &["XREADGROUP GROUP g ada COUNT 100 NOACK STREAMS s >"]).await;
        check(&cluster, None, Finding::CatchingUp, &["900 entries behind, and is catching up", "Wait about"]).await;
        redis.ask_all(&["XADD s * a b"; 200]).await;
        check(&cluster, None, Finding::Behind, &["1,100 entries behind, and is not catching up", "Add consumers"])
            .await;

        for (request, code) in [
            (pb::ExplainRequest { group: "other".into(), ..about(None) }, Code::NotFound),
            (pb::ExplainRequest { stream: "other".into(), ..about(Some(1)) }, Code::NotFound),
            (pb::ExplainRequest { stream: String::new(), ..about(None) }, Code::InvalidArgument),
        ] {
            assert_eq!(client(&cluster, 1).explain(request).await.expect_err("refused").code(), code);
        }
    });
}

#[test]
fn a_group_names_what_its_pending_and_held_entries_wait_for() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let (redis, old) = (&mut Redis::connect(&cluster, 1), ms_ago(120));
        prepare(redis, &[&format!("XADD s {old} customer a"), &format!("XADD s {old}-1 customer a")]).await;
        prepare(redis, &["XGROUP CREATE s g 0"]).await;
        prepare(
            redis,
            &["XGROUP POLICY s g BACKOFF 600000 600000 ORDERBY customer", "XREADGROUP GROUP g ada STREAMS s >"],
        )
        .await;
        prepare(redis, &[&format!("XFAIL s g ada why {old}")]).await;
        let parts = ["is 1 entry behind", "blocks its key", "1 in backoff, 1 held for an ordering key"];
        assert_eq!(
            check(&cluster, None, Finding::Behind, &parts).await.related_id,
            Some(pb::EntryId { ms: old, seq: 0 })
        );
    });
}

#[test]
fn the_last_failure_is_known_during_the_next_delivery() {
    let mut cluster = Cluster::start(1, with_resp);
    run(async {
        let redis = &mut Redis::connect(&cluster, 1);
        prepare(redis, &["XADD s 1 a b", "XGROUP CREATE s g 0", "XGROUP POLICY s g LEASE 600000 BACKOFF 0 0"]).await;
        prepare(redis, &["XREADGROUP GROUP g ada STREAMS s >", "XFAIL s g ada timeout 1"]).await;
        prepare(redis, &["XREADGROUP GROUP g grace STREAMS s >"]).await;
    });
    cluster.stop(1);
    cluster.boot(1).expect("started");
    cluster.leader();
    run(async {
        let redis = &mut Redis::connect(&cluster, 1);
        assert_eq!(redis.ask("XLEN s").await, ":1");
        let parts = ["\"grace\" has had entry 1-0 for ", "2 deliveries", "at consumer \"ada\" was \"timeout\""];
        assert_eq!(check(&cluster, Some(1), Finding::InFlight, &parts).await.consumer.as_deref(), Some("grace"));
        // The record of the failure does not keep the policy alive, and goes with it.
        prepare(redis, &["XGROUP POLICY s g NONE", "XGROUP POLICY s g LEASE 600000"]).await;
        let explained = check(&cluster, Some(1), Finding::InFlight, &["2 deliveries"]).await;
        assert!(!explained.sentences.join(" ").contains("timeout"));
    });
}

#[test]
fn a_dead_letter_is_not_called_acknowledged_after_a_change_of_the_policy() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let redis = &mut Redis::connect(&cluster, 1);
        prepare(redis, &["XADD s 1 a b", "XGROUP CREATE s g 0", "XGROUP POLICY s g DEADLETTER dead"]).await;
        prepare(redis, &["XREADGROUP GROUP g ada STREAMS s >", "XFAIL s g ada why FATAL 1"]).await;
        prepare(redis, &["XREAD BLOCK 0 STREAMS dead 0"]).await;
        for policy in ["XGROUP POLICY s g LEASE 60000", "XGROUP POLICY s g DEADLETTER other"] {
            prepare(redis, &[policy]).await;
            let explained = check(&cluster, Some(1), Finding::Acknowledged, &["may be a dead letter"]).await;
            assert!(!explained.sentences.join(" ").contains("was acknowledged"));
            assert!(!explained.next_step.contains("Nothing to do"));
        }
        prepare(redis, &["XGROUP POLICY s g NONE", "XGROUP POLICY s g DEADLETTER dead"]).await;
        check(&cluster, Some(1), Finding::DeadLettered, &["\"why\""]).await;
    });
}

#[test]
fn the_explanation_of_a_suspect_says_that_its_worker_waits() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let redis = &mut Redis::connect(&cluster, 1);
        let policy = "XGROUP POLICY s g LEASE 100 BACKOFF 0 0 MAXDELIVERIES 2 DEADLETTER dead";
        prepare(redis, &["XADD s 1 a b", "XGROUP CREATE s g 0", policy, "XREADGROUP GROUP g ada STREAMS s >"]).await;
        while redis.ask("XPENDING s g - + 1 ada").await.contains("1-0") {
            tokio::time::sleep(std::time::Duration::from_millis(20)).await;
        }
        check(&cluster, Some(1), Finding::Ready, &["is delivered alone", "receives no new ones"]).await;
    });
}
