//! At a full quota, everything stops growing at the end of its reserve, and workers still finish the backlog.

use super::*;

const RESERVE_MIN: u64 = 64 << 10;

/// Repeats a request with a counter for `#` until the quota refuses it. Returns the number of successes, and the refusal.
fn repeat_until_refused(node: &mut Node, requests: &str) -> (u64, QuotaReached) {
    for count in 0..2_000 {
        match node.apply(command(0, &requests.replace('#', &(count + 1).to_string()))).outcome {
            Ok(_) => {}
            Err(Refusal::QuotaReached(reached)) => return (count, *reached),
            Err(other) => panic!("{requests}: {other}"),
        }
    }
    panic!("{requests} is never refused");
}

/// Requests for a stream `a:s` with the ids from 1 to `entries`, and a group `g`.
fn backlog(entries: u64) -> String {
    let appends: Vec<_> = (1..=entries).map(|id| format!("XADD a:s {id} tenant {}", id % 500)).collect();
    format!("XGROUP CREATE a:s g 0 MKSTREAM; {}", appends.join("; "))
}

fn read(node: &mut Node, consumer: &str, count: u32) -> Vec<EntryId> {
    let applied = node.run(&format!("XREADGROUP GROUP g {consumer} COUNT {count} STREAMS a:s >"));
    let Ok(Reply::Delivered(mut delivered)) = applied.outcome else { panic!() };
    delivered.streams.remove(0).ids
}

fn acknowledgement(ids: &[EntryId]) -> String {
    format!("XACK a:s g {}", ids.iter().map(ToString::to_string).collect::<Vec<_>>().join(" "))
}

#[test]
fn a_read_has_its_reserve_after_a_large_write_of_the_same_pipeline() {
    let mut node = Node::new();
    node.run("XQUOTA SET a: MAXBYTES 10000; XGROUP CREATE a:s g 0 MKSTREAM");
    let append = command(0, &format!("XADD a:s 1 f {}", "x".repeat(200_000)));
    let requests = vec![append, command(0, "XREADGROUP GROUP g ada STREAMS a:s >")];
    let applied = node.apply(Pipeline { requests, request_ids: None }.into());
    let Ok(Reply::Pipelined(Pipelined { results })) = applied.outcome else { panic!() };
    assert!(matches!(results[..], [Ok(_), Ok(Reply::Delivered(_))]), "{results:?}");
}

#[test]
fn each_part_of_a_stream_counts() {
    let mut node = Node::new();
    node.run("XQUOTA SET a: MAXKEYS 9");
    for (request, memory_bytes) in [
        ("XADD a:s 1 f v", 960 + 3),
        ("XGROUP CREATE a:s g 0", 640 + 1),
        ("XGROUP CREATECONSUMER a:s g ada", 192 + 3),
        ("XGROUP POLICY a:s g LEASE 60000 DEADLETTER a:dead", 1_024 + 6),
        ("XREADGROUP GROUP g ada STREAMS a:s >", 160),
        ("XFAIL a:s g ada broken 1", 3 + 6),
        ("XADD a:s IDMP p key * f v", 256 + 1 + 3),
    ] {
        let before = info(&node).usage;
        node.run(request);
        assert_eq!(info(&node).usage.memory_bytes - before.memory_bytes, memory_bytes, "{request}");
        node.restart();
    }
    node.run("XGROUP DESTROY a:s g");
    assert_eq!(info(&node).usage.memory_bytes, 963 + 260);
    node.run("DEL a:s");
    assert_eq!(info(&node).usage, QuotaUsage::default());
}

#[test]
fn groups_consumers_and_pending_entries_end_at_their_reserves() {
    for (requests, part) in [
        ("XGROUP CREATE a:s g# 0", QuotaPart::Groups),
        ("XGROUP CREATE a:s g# 0; XGROUP POLICY a:s g# LEASE 1000", QuotaPart::Groups),
        ("XGROUP CREATECONSUMER a:s g c#", QuotaPart::Groups),
        ("XREADGROUP GROUP g c# STREAMS a:s 0", QuotaPart::Groups),
        ("XAUTOCLAIM a:s g c# 0 0", QuotaPart::Groups),
        ("XREADGROUP GROUP g ada COUNT 1 STREAMS a:s >", QuotaPart::Deliveries),
        ("XCLAIM a:s g ada 0 # FORCE", QuotaPart::Deliveries),
        ("XNACK a:s g SILENT IDS 1 # FORCE", QuotaPart::Deliveries),
    ] {
        let mut node = full(&backlog(500));
        let limit = info(&node).usage.bytes;
        assert_eq!(repeat_until_refused(&mut node, requests).1.part, Some(part), "{requests}");
        let excess = info(&node).usage.bytes - limit;
        assert!((RESERVE_MIN..RESERVE_MIN + 2_000).contains(&excess), "{requests}: {excess}");
        node.restart();
    }
}

#[test]
fn a_new_worker_finishes_the_backlog_when_the_other_reserves_are_used_up() {
    let mut node = full(&backlog(1_000));
    // One worker takes far more than the reserve, and crashes. Another one fills the reserve for results.
    read(&mut node, "crashed", 900);
    assert_eq!(refusal(&mut node, "XREADGROUP GROUP g ada STREAMS a:s >"), "FULL");
    repeat_until_refused(&mut node, &format!("XACK a:s g #; SET a:result# {}", "x".repeat(500)));
    node.restart();

    node.run("XAUTOCLAIM a:s g new 0 0 COUNT 1000; XREADGROUP GROUP g new STREAMS a:s 0");
    node.run(&acknowledgement(&(1..=900).map(|ms| EntryId::new(ms, 0)).collect::<Vec<_>>()));
    assert_eq!(read(&mut node, "new", 100).len(), 100);
}

#[test]
fn a_group_with_tenants_delivers_its_waiting_entries_when_they_have_used_up_the_reserve() {
    for is_transaction in [false, true] {
        let mut node = full(&format!("{}; XGROUP POLICY a:s g FAIRBY tenant LOOKAHEAD 2", backlog(2_000)));
        let mut ids = read(&mut node, "ada", 10);
        let (peak, mut finished) = (info(&node).usage.bytes, 0);
        while !ids.is_empty() {
            finished += ids.len();
            if is_transaction {
                let both = format!("{}; XREADGROUP GROUP g ada COUNT 10 STREAMS a:s >", acknowledgement(&ids));
                let Ok(Reply::Batched(mut batched)) = node.apply(command(0, &both)).outcome else { panic!() };
                let Some(Ok(Reply::Delivered(mut delivered))) = batched.results.pop() else { panic!() };
                ids = delivered.streams.remove(0).ids;
            } else {
                node.run(&acknowledgement(&ids));
                ids = read(&mut node, "ada", 10);
            }
            assert!(info(&node).usage.bytes <= peak + RESERVE_MIN);
        }
        assert_eq!(finished, 2_000);
    }
}

#[test]
fn moves_create_keys_only_within_the_reserve() {
    for (requests, count) in [
        ("LMOVE a:jobs a:taken# LEFT RIGHT", 9 + 4),
        ("RPOPLPUSH a:jobs a:taken#", 9 + 4),
        ("BLMOVE a:jobs a:taken# LEFT RIGHT 0", 9 + 4),
        ("LMOVE a:jobs a:taken# LEFT RIGHT; LLEN a:jobs", 9 + 2),
    ] {
        let mut node = Node::new();
        node.run(&format!("XQUOTA SET a: MAXKEYS 10; RPUSH a:jobs{}", " x".repeat(100)));
        assert_eq!(repeat_until_refused(&mut node, requests).0, count, "{requests}");
        // A worker that has its list continues, and one that has finished makes room for another.
        node.run("LMOVE a:jobs a:taken1 LEFT RIGHT; LPOP a:taken2; LMOVE a:jobs a:next LEFT RIGHT");
    }
}

#[test]
fn the_reserve_begins_after_the_write_that_has_reached_the_limit() {
    let mut node = Node::new();
    node.run(&format!("XQUOTA SET a: MAXBYTES 5000; XADD a:s 1 f v; RPUSH a:jobs{}", " x".repeat(100)));
    node.run(&format!("SET a:large {}", "x".repeat(20_000)));
    let base = info(&node).usage.bytes;
    node.restart();
    let job = format!("LPOP a:jobs; RPUSH a:results {}", "x".repeat(200));
    repeat_until_refused(&mut node, &job);
    assert!((base * 120 / 100..base * 122 / 100).contains(&info(&node).usage.bytes));
    // The usage is below the limit only within these, which gives no new reserve.
    node.apply(command(0, &format!("DEL a:large a:results; SET a:large {}", "x".repeat(25_000)))).outcome.unwrap_err();
    node.run("RENAME a:large a:other; RENAME a:s a:t");
    assert_eq!(refusal(&mut node, &job), "OOM");
}

#[test]
fn dead_letters_wait_at_the_end_of_the_reserve() {
    let mut node = full(&format!(
        "XGROUP CREATE a:s g 0 MKSTREAM; XGROUP POLICY a:s g DEADLETTER a:dead; XADD a:s 1 f {}; SET a:large {}",
        "x".repeat(1_000),
        "x".repeat(20_000)
    ));
    let limit = info(&node).usage.bytes;
    let fail = "XGROUP SETID a:s g 0; XREADGROUP GROUP g ada STREAMS a:s >; XFAIL a:s g ada broken FATAL 1";
    for _ in 0..20 {
        node.run(fail);
        node.wait(20);
    }
    assert!((limit * 135 / 100..limit * 150 / 100).contains(&info(&node).usage.bytes));
    node.restart();
    node.run("XTRIM a:dead MAXLEN 0");
    node.wait(30_000);
    assert_eq!(length(&mut node, "a:dead"), 1);
}

#[test]
fn the_groups_of_0_7_count_from_the_end_of_the_upgrade() {
    let mut node = Node::following(Rules::V0_7);
    node.run(&format!(
        "{}; XQUOTA SET a: MAXBYTES 1 MAXMEMORY 1; XREADGROUP GROUP g ada COUNT 900 STREAMS a:s >",
        backlog(1_000)
    ));
    (0..500).for_each(|n| drop(node.run(&format!("XGROUP CREATE a:s g{n:03} 0"))));
    assert_eq!(info(&node).usage.memory_bytes, 0);

    finish_upgrade(&mut node);
    assert_eq!(info(&node).usage.memory_bytes, 963 + 641 + 195 + 900 * 160 + 500 * 644);
    node.restart();
    // What exists already does not use up the reserves.
    assert_eq!(read(&mut node, "new", 10).len(), 10);
    assert_eq!(repeat_until_refused(&mut node, "XGROUP CREATE a:s more# 0").1.part, Some(QuotaPart::Groups));
}

/// Ten entries of 1,002 bytes, of which the last eight are pending in ten groups. `a:` has this room in its limit.
fn pending_in_ten_groups(rules: Rules, limit: &str, room: u64) -> Node {
    let mut node = Node::following(rules);
    node.run("XQUOTA SET a: MAXKEYS 9");
    for id in 1..=10 {
        node.run(&format!("XADD a:s {id} f {}", "x".repeat(1_000)));
    }
    for n in 0..10 {
        node.run(&format!("XGROUP CREATE a:s g{n} 2; XGROUP POLICY a:s g{n} LEASE 3600000"));
        node.run(&format!("XREADGROUP GROUP g{n} ada STREAMS a:s >"));
    }
    let usage = info(&node).usage;
    let used = if limit == "MAXBYTES" { usage.bytes } else { usage.memory_bytes };
    node.run(&format!("XQUOTA SET a: {limit} {}", used + room));
    node
}

#[test]
fn a_trim_ends_before_an_entry_whose_copies_do_not_fit() {
    // The copies of one entry have about 11,300 bytes.
    for (limit, room, request, left) in [
        ("MAXMEMORY", 0, "XTRIM a:s MAXLEN 0", 8),
        ("MAXBYTES", 0, "XTRIM a:s MAXLEN 0", 8),
        ("MAXBYTES", 0, "XTRIM a:s MAXLEN 9", 9),
        ("MAXMEMORY", 25_000, "XTRIM a:s MAXLEN 0", 6),
        ("MAXMEMORY", 25_000, "XTRIM a:s MINID 4", 7),
        ("MAXMEMORY", 25_000, "XTRIM a:s MINID 99; XTRIM a:s MAXLEN 0", 6),
        ("MAXMEMORY", 25_000, "XADD a:s MAXLEN 0 11 f v", 7),
        ("MAXMEMORY", 100_000, "XTRIM a:s MAXLEN 0", 0),
    ] {
        let mut node = pending_in_ten_groups(Rules::NEWEST, limit, room);
        let before = info(&node).usage.memory_bytes;
        node.run(request);
        assert_eq!(length(&mut node, "a:s"), left, "{request} with {room}");
        assert!(info(&node).usage.memory_bytes <= before + room, "{request} with {room}");
        node.restart();
    }
    let mut node = pending_in_ten_groups(Rules::V0_7, "MAXBYTES", 0);
    node.run("XTRIM a:s MAXLEN 0");
    assert_eq!(length(&mut node, "a:s"), 0);
}

#[test]
fn a_retention_continues_when_the_entries_without_room_are_acknowledged() {
    let mut node = pending_in_ten_groups(Rules::NEWEST, "MAXMEMORY", 25_000);
    let retention = Retention { max_length: Some(0), min_id: Some(EntryId::new(9, 0)), ..Retention::default() };
    let configure = ConfigureStream {
        stream: StreamName::new("a:s").unwrap(),
        create_stream: false,
        idempotency_duration_s: None,
        idempotency_keys_max: None,
        retention: Some(retention),
    };
    node.apply(configure.into()).outcome.unwrap();
    node.wait(5_000);
    assert_eq!(length(&mut node, "a:s"), 6);
    for n in 0..10 {
        node.run(&format!("XACK a:s g{n} 3 4 5 6 7 8 9 10"));
    }
    node.wait(60_000);
    assert_eq!(length(&mut node, "a:s"), 0);
}

#[test]
fn a_full_quota_keeps_only_the_beginning_of_a_reason() {
    let mut node =
        full(&format!("{}; XGROUP POLICY a:s g LEASE 60000; XREADGROUP GROUP g ada STREAMS a:s >", backlog(2)));
    let added_by_failure = |node: &mut Node, id: u64| {
        let before = info(node).usage.bytes;
        node.run(&format!("XFAIL a:s g ada x{} {id}", "é".repeat(500)));
        info(node).usage.bytes - before
    };
    assert_eq!(added_by_failure(&mut node, 1), 3 + 31);
    node.run("XQUOTA SET a: MAXBYTES 1000000 MAXKEYS 1");
    assert_eq!(added_by_failure(&mut node, 2), 3 + 1_001);
}
