//! `history` and `recover`.

use millstream_client::Error;
use millstream_streams::{Rules, State};
use pb::recover_key_request::Before;

use super::one_cluster::{Location, start_at};
use super::*;

fn history(cluster: &Cluster, key: &'static str) -> Vec<pb::HistoryEvent> {
    call(cluster, pb::GetHistoryRequest { key: key.into(), ..Default::default() }).expect("a history").events
}

fn before_last_event(cluster: &Cluster, key: &'static str) -> Before {
    Before::BeforeLogIndex(history(cluster, key).pop().and_then(|event| event.at).expect("an event").log_index)
}

pub(super) fn recover(
    cluster: &Cluster,
    key: &'static str,
    target: &'static str,
    before: Before,
) -> Result<pb::Recovery, String> {
    call(
        cluster,
        pb::RecoverKeyRequest {
            key: key.into(),
            database: 0,
            target: Some(target.into()),
            before: Some(before),
            source: None,
        },
    )
}

#[test]
fn a_deleted_stream_returns_with_its_groups_policies_and_schedule() {
    let (mut cluster, _) = start(3);
    script(&cluster, "for n = 1, 5000 do redis.call('XADD', 'orders', '0-' .. n, 'customer', n % 2) end");
    write(
        &cluster,
        &[
            "XADD orders IDMP shop first * customer x",
            "XGROUP CREATE orders plain 0",
            "XREADGROUP GROUP plain worker COUNT 3000 STREAMS orders >",
            "XDEL orders 0-3",
            "XGROUP CREATE orders ordered 0",
            "XGROUP POLICY orders ordered LEASE 3600000 MAXDELIVERIES 3 DEADLETTER dead ORDERBY customer",
            "XREADGROUP GROUP ordered worker COUNT 5 STREAMS orders >",
            "XSCHEDULE ADD orders DELAY 3600000 f v",
        ],
    );
    let describe = |cluster: &Cluster| {
        let requests = [
            "XRANGE orders - +",
            "XINFO GROUPS orders",
            "XPENDING orders plain",
            "XINFO POLICY orders ordered",
            "XSCHEDULE LIST orders",
            "KEYS *",
            "TTL orders",
        ];
        write(cluster, &requests);
        requests.map(|request| ask(cluster, request))
    };
    let expected = describe(&cluster);
    write(&cluster, &["DEL orders"]);
    cluster.kill(cluster.leader());
    cluster.leader();

    let before = before_last_event(&cluster, "orders");
    let recovered = recover(&cluster, "orders", "orders", before).expect("recovered");
    assert_eq!((recovered.length, recovered.groups, recovered.was_present), (5_000, 2, false));
    assert!(describe(&cluster) == expected);
    assert!(recover(&cluster, "orders", "orders", before).expect("it can be repeated").was_present);

    cluster.running().into_iter().for_each(|id| cluster.stop(id));
    (1..=3).for_each(|id| cluster.boot(id).expect("it starts"));
    cluster.leader();
    cluster.converged();
    assert!(describe(&cluster) == expected);
    // The next entry of the customer has waited for this one.
    write(&cluster, &["XACK orders ordered 0-2"]);
    assert!(ask(&cluster, "XREADGROUP GROUP ordered worker COUNT 1 STREAMS orders >").contains(r#""0-4""#));
    assert!(recover(&cluster, "orders", "orders", before).expect_err("other data").contains("--as"));
}

#[test]
fn values_of_all_types_return_after_a_flush_without_their_expiry() {
    let (cluster, _) = start(1);
    // On a busy machine, a single script would exceed its time limit.
    let calls = "redis.call('HSET', 'hash', n, n) redis.call('RPUSH', 'list', n) redis.call('ZADD', 'zset', n / 3, n)";
    for first in (1..5_000).step_by(500) {
        script(&cluster, &format!("for n = {first}, {first} + 499 do {calls} end"));
    }
    write(&cluster, &["SADD set a b", "SETRANGE string 600000 end", "EXPIRE set 1000"]);
    let reads = [
        "HLEN hash",
        "HGET hash 77",
        "LRANGE list 0 -1",
        "ZRANGE zset 0 -1 WITHSCORES",
        "SMEMBERS set",
        "GETRANGE string 599999 -1",
    ];
    let expected = reads.map(|read| ask(&cluster, read));
    write(&cluster, &["FLUSHALL"]);
    let before = before_last_event(&cluster, "set");
    for key in ["hash", "list", "zset", "set", "string"] {
        assert_eq!(recover(&cluster, key, key, before).expect(key).notes.len(), usize::from(key == "set"));
        assert!(recover(&cluster, key, key, before).expect(key).was_present);
    }
    assert!(reads.map(|read| ask(&cluster, read)) == expected);
    assert_eq!([ask(&cluster, "TTL set"), ask(&cluster, "DBSIZE")], [":-1", ":5"]);
    assert!(recover(&cluster, "hash", "list", before).is_err());
    assert!(recover(&cluster, "other", "other", before).expect_err("no such key").contains("did not exist"));
}

#[test]
fn appends_in_the_log_entry_of_the_mistake_return_too() {
    let (cluster, _) = start(1);
    write(&cluster, &["XADD s 1 f v"]);
    run(async {
        Redis::connect(&cluster, 1).ask_all(&["XADD s 2 f v", "XADD s 3 f v", "DEL s", "XADD s 4 f v"]).await
    });
    assert_eq!(recover(&cluster, "s", "old", before_last_event(&cluster, "s")).expect("recovered").length, 3);
}

#[test]
fn a_copy_under_a_new_name_writes_no_dead_letters() {
    let (cluster, _) = start(1);
    write(
        &cluster,
        &[
            "XGROUP CREATE orders g 0 MKSTREAM",
            "XGROUP POLICY orders g LEASE 3600000 MAXDELIVERIES 1 MAXWAIT 3600000 DEADLETTER dead ORDERBY customer",
            "XADD orders * customer a",
            "XREADGROUP GROUP g worker STREAMS orders >",
            "XADD orders * customer b",
        ],
    );
    let before = Before::BeforeLogIndex(wait_until_restorable(&cluster) + 1);
    let pending = ask(&cluster, "XPENDING orders g");
    write(&cluster, &["DEL orders"]);
    let copy = recover(&cluster, "orders", "copy", before).expect("recovered");
    assert_eq!(copy.notes, ["the policies of the copy have no lease and no dead-letter stream"]);
    assert!(!cluster.server(1).replica().with_state(State::changes_with_time));
    assert_eq!(ask(&cluster, "XPENDING copy g"), pending);
    let policy = ask(&cluster, "XINFO POLICY copy g");
    assert!(policy.contains(r#""dead-letter" nil "order-by" "customer""#), "{policy}");
    assert!(recover(&cluster, "orders", "copy", before).expect("it can be repeated").was_present);
}

/// Runs an undo as `history` has offered it.
fn undo(cluster: &Cluster, event: &pb::HistoryEvent, dry_run: bool) -> pb::Undone {
    let before = event.at.map(|at| pb::undo_request::Before::BeforeLogIndex(at.log_index));
    let request = pb::UndoRequest { selection: event.undo.clone(), before, merge: true, dry_run, source: None };
    call(cluster, request).expect("an undo")
}

#[test]
fn an_undo_whose_node_fails_is_not_repeated_silently() {
    let location = Location::new("a");
    let mut cluster = start_at(3, &location);
    write(&cluster, &["DEL s"]);
    let event = history(&cluster, "s").pop().expect("the deletion");
    let before = event.at.map(|at| pb::undo_request::Before::BeforeLogIndex(at.log_index));
    let request = pb::UndoRequest { selection: event.undo.clone(), before, merge: true, ..Default::default() };

    // The undo waits for the store, and reports its progress meanwhile.
    location.set_down(true);
    let options = cluster.client_options([1]);
    let (progress, has_begun) = std::sync::mpsc::channel();
    let call = std::thread::spawn(move || {
        run(async {
            let client = millstream_client::Client::connect(options).expect("sound options");
            client.archive(request, |_| progress.send(()).expect("a receiver")).await
        })
    });
    has_begun.recv().expect("progress");
    cluster.kill(1);
    location.set_down(false);
    let result = call.join().expect("no panic");
    assert!(matches!(result, Err(Error::OutcomeUnknown { .. })), "{result:?}");

    cluster.leader();
    assert_eq!(undo(&cluster, &event, false).recovered, 1);
}

fn whole_history(cluster: &Cluster) -> pb::History {
    call(cluster, pb::GetHistoryRequest { all_keys: true, ..Default::default() }).expect("a history")
}

fn summaries(history: &pb::History) -> Vec<(&str, &str, u64, u64)> {
    history.events.iter().map(|it| (&*it.command, &*it.effect, it.keys, it.commands)).collect()
}

#[test]
fn the_history_shows_a_mass_deletion_and_a_drain_without_the_routine_of_workers() {
    let (cluster, _) = start(1);
    let add = |first: u32, last: u32| {
        let calls = "redis.call('HSET', 'bull:q:' .. n, 'data', n) redis.call('LPUSH', 'bull:q:wait', n)";
        script(&cluster, &format!("for n = {first}, {last} do {calls} end"));
    };
    let work = |jobs: std::ops::Range<u32>| {
        for job in jobs {
            write(&cluster, &[&format!("HSET bull:q:{job} data x"), "SET mutex a EX 60", "DEL mutex"]);
            script(&cluster, &format!("redis.call('DEL', 'bull:q:{job}')"));
        }
    };
    work(1_000..1_005);
    add(1, 40);
    script(&cluster, "for n = 1, 40 do redis.call('DEL', 'bull:q:' .. n) end");
    work(1_005..1_010);
    let history = whole_history(&cluster);
    assert_eq!((summaries(&history), history.omitted), (vec![("script: del", "deleted", 40, 1)], 11));
    assert_eq!(undo(&cluster, &history.events[0], false).recovered, 40);

    let waiting = ask(&cluster, "LRANGE bull:q:wait 0 -1");
    write(&cluster, &["HSET bull:q:41 data x", "ZADD bull:q:prioritized 5 41"]);
    let queues = "redis.call('LTRIM', 'bull:q:wait', 40, -1) redis.call('ZREM', 'bull:q:prioritized', 41)";
    script(&cluster, &format!("for n = 1, 41 do redis.call('DEL', 'bull:q:' .. n) end {queues}"));
    let history = whole_history(&cluster);
    assert_eq!(summaries(&history)[1..], [("script: del, ltrim, zrem", "deleted", 43, 1)]);
    let [first, second] = [false; 2].map(|dry_run| undo(&cluster, &history.events[1], dry_run));
    assert_eq!([first.recovered, first.conflicts, second.unchanged, second.conflicts], [43, 0, 43, 0]);
    assert_eq!(ask(&cluster, "LRANGE bull:q:wait 0 -1"), waiting);
    assert_eq!([ask(&cluster, "ZCARD bull:q:prioritized"), ask(&cluster, "DBSIZE")], [":1", ":43"]);
}

#[test]
fn each_removal_of_many_elements_has_its_own_undo() {
    let (cluster, _) = start(1);
    write(&cluster, &["RPUSH l a b c d e f", "ZADD z 1 a 2 b 3 c 4 d 5 e", "HSET h a 1 b 2"]);
    let reads = || ["LRANGE l 0 -1", "ZRANGE z 0 -1 WITHSCORES"].map(|read| ask(&cluster, read));
    let expected = reads();
    write(&cluster, &["LTRIM l 2 3", "ZREMRANGEBYSCORE z 1 2", "ZREMRANGEBYSCORE z 3 4", "HDEL h a"]);
    let history = whole_history(&cluster);
    let commands: Vec<_> = history.events.iter().map(|it| (&*it.command, it.removed)).collect();
    assert_eq!(commands, [("ltrim", 4), ("zremrangebyscore", 2), ("zremrangebyscore", 2)]);
    for event in history.events.iter().rev() {
        let undone = undo(&cluster, event, false);
        assert_eq!((undone.merged, undone.keys[0].restored), (1, event.removed));
    }
    assert_eq!(reads(), expected);
}

#[test]
fn a_job_whose_number_was_given_again_is_named_until_a_repetition_restores_it() {
    let (cluster, _) = start(1);
    write(&cluster, &["SET q:id 2", "HSET q:1 data old", "HSET q:2 data old", "ZADD q:delayed 1 1 2 2", "FLUSHALL"]);
    write(&cluster, &["INCR q:id", "HSET q:1 data new", "ZADD q:delayed 9 1"]);
    let flush = &whole_history(&cluster).events[0];
    for dry_run in [true, false] {
        let undone = undo(&cluster, flush, dry_run);
        let named: Vec<_> = undone.keys.iter().map(|it| (&it.key[..], &*it.outcome)).take(2).collect();
        assert_eq!(named, [(&b"q:1"[..], "conflict"), (&b"q:delayed"[..], "incomplete")]);
        assert_eq!((undone.conflicts, &*undone.keys[0].notes[1]), (2, "its job does not return to q:delayed"));
    }
    // The queue now has an element of that name, so only the hash remains.
    assert_eq!(undo(&cluster, flush, false).conflicts, 1);

    write(&cluster, &["ZREM q:delayed 1", "DEL q:1"]);
    assert_eq!(undo(&cluster, flush, false).conflicts, 0);
    let reads = ["HGET q:1 data", "ZRANGE q:delayed 0 -1", "GET q:id"];
    assert_eq!(reads.map(|read| ask(&cluster, read)), [r#""old""#, r#"["1" "2"]"#, r#""3""#]);
}

#[test]
fn a_job_that_was_cancelled_since_does_not_return_to_its_queue() {
    let (cluster, _) = start(1);
    write(&cluster, &["HSET q:1 data old", "HSET q:2 data old", "ZADD q:delayed 1 1 2 2", "FLUSHALL"]);
    script(&cluster, "redis.call('DEL', 'q:1')");
    let undone = undo(&cluster, &whole_history(&cluster).events[0], false);
    assert_eq!((&undone.keys[0].key[..], &*undone.keys[0].outcome), (&b"q:delayed"[..], "incomplete"));
    assert_eq!(ask(&cluster, "ZRANGE q:delayed 0 -1"), r#"["2"]"#);
}

#[test]
fn the_history_joins_routine_trims_and_shows_the_others() {
    let (cluster, _) = start(1);
    script(&cluster, "for n = 1, 100 do redis.call('XADD', 's', '*', 'f', 'v') end");
    write(&cluster, &["XTRIM s MAXLEN 99", "XTRIM s MAXLEN 97", "XTRIM s MAXLEN 97", "XTRIM s MAXLEN 10", "DEL other"]);
    script(&cluster, "redis.call('XTRIM', 's', 'MAXLEN', 5)");
    write(&cluster, &["XGROUP CREATE s g 0", "XGROUP DESTROY s g", "PEXPIRE s 20"]);
    cluster.eventually("the expiry", || (ask(&cluster, "DBSIZE") == ":0").then_some(()));
    let events = history(&cluster, "s");
    let found: Vec<_> =
        events.iter().map(|it| (&*it.command, &*it.effect, it.removed, it.commands, &*it.user)).collect();
    assert_eq!(
        found,
        [
            ("xtrim", "trimmed", 3, 2, "default"),
            ("xtrim", "trimmed", 87, 1, "default"),
            ("script: xtrim", "trimmed", 5, 1, "default"),
            ("xgroup|destroy", "group deleted", 1, 1, "default"),
            ("timer", "deleted", 5, 1, ""),
        ]
    );
    let expired = Before::BeforeUnixMs(events[4].at.expect("a time").unix_ms);
    assert_eq!(recover(&cluster, "s", "s", expired).expect("recovered").length, 5);
    let refusal = recover(&cluster, "s", "t", Before::BeforeUnixMs(1)).expect_err("too early");
    assert!(refusal.contains("1970-01-01") && refusal.contains("is too early: the earliest point"), "{refusal}");
}

#[test]
fn a_key_of_an_upgraded_cluster_is_refused_until_this_one_has_finished_its_upgrade() {
    let (upgraded, store) = start(1);
    let rules = || upgraded.server(1).replica().with_state(State::rules);
    upgraded.eventually("a new cluster has the newest rules", || (rules() == Rules::NEWEST).then_some(()));
    write(&upgraded, &["XADD s 1 n 1", "DEL s"]);
    wait_until_restorable(&upgraded);
    let request = pb::RecoverKeyRequest {
        key: "s".into(),
        before: Some(before_last_event(&upgraded, "s")),
        source: Some(pb::ArchiveSource {
            location: String::new(),
            cluster_id: upgraded.status(1).cluster_id.to_string(),
        }),
        ..Default::default()
    };
    let cluster = crate::cluster::upgrade::unfinished_with(with_archive(&store));
    assert_eq!(super::expectations::accept(&cluster, pb::AcceptableProblem::EmptyStart), Ok(true));
    wait_until_restorable(&cluster);
    let refusal = call(&cluster, request).expect_err("the upgrade is not finished");
    assert!(refusal.contains("finish-upgrade"), "{refusal}");
    assert_eq!(ask(&cluster, "EXISTS s"), ":0");
}
