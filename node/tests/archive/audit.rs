//! The audit records in the archive.

use serde_json::Value;

use super::*;

#[test]
fn destructive_and_administrative_commands_are_recorded_without_payloads_and_secrets() {
    let (cluster, store) = start(1);
    write(&cluster, &["XADD a * card payload", "XADD b * f v", "XADD c * f v", "DEL missing", "XTRIM a MAXLEN 9"]);
    write(&cluster, &["ACL SETUSER app on >password", "CONFIG SET maxmemory 123456789", "SCRIPT FLUSH"]);
    run(async {
        Redis::connect(&cluster, 1).ask_all(&["MULTI", "XLEN a", "DEL a", "EXEC"]).await;
        cluster.client([1]).delete_stream("b").await.expect("deleted");
    });
    script(&cluster, "redis.call('DEL', 'c')");
    (0..50).for_each(|_| write(&cluster, &["SET lock payload", "DEL lock"]));
    write(&cluster, &["FLUSHALL"]);
    let text = cluster.eventually("the last record", || {
        let read = |path| String::from_utf8_lossy(&store.objects()[path]).into_owned();
        Some(paths(&store, "audit").iter().map(read).collect::<String>()).filter(|text| text.contains("flushall"))
    });
    assert!(["payload", "password", "123456789"].iter().all(|secret| !text.contains(secret)), "{text}");
    let summary = |line| {
        let record: Value = serde_json::from_str(line).expect("JSON");
        assert!(
            record["user"] == "default" && (record["log_index"].is_u64() || record["command"] == "config|set"),
            "{record}"
        );
        let words = ["protocol", "command", "key", "detail"].map(|field| record[field].as_str().unwrap_or_default());
        words.into_iter().filter(|word| !word.is_empty()).collect::<Vec<_>>().join(" ")
    };
    let mut found: Vec<_> = text.lines().filter(|line| line.contains(r#""omitted":0"#)).map(summary).collect();
    assert_eq!(found.extract_if(.., |record| record == "redis del lock").count(), 10);
    found.sort();
    let expected = [
        "grpc del b",
        "redis acl|setuser app",
        "redis config|set maxmemory",
        "redis del a",
        "redis flushall",
        "redis script|flush",
        "script del c",
    ];
    assert_eq!(found, expected);
}

/// Waits until the archive has a record that fits, and returns all records.
fn records_with(cluster: &Cluster, fits: impl Fn(&pb::AuditRecord) -> bool) -> Vec<pb::AuditRecord> {
    cluster.eventually("the record", || {
        Some(call(cluster, pb::ListAuditRecordsRequest::default()).ok()?.records).filter(|all| all.iter().any(&fits))
    })
}

#[test]
fn a_command_is_recorded_if_it_replaces_a_stream() {
    let (cluster, _) = start(1);
    script(&cluster, "for key in ('abcdefghij'):gmatch('.') do redis.call('XADD', key, '*', 'f', 'v') end");
    write(&cluster, &["SET a x NX", "MSETNX a x", "MSETEX 2 a x missing x XX", "SET text x", "SET text y"]);
    write(&cluster, &["SETEX b 100 x", "MSET text x c x d x", "SUNIONSTORE e missing", "ZUNIONSTORE f 1 missing"]);
    run(async {
        Redis::connect(&cluster, 1).ask_all(&["MULTI", "SET g x", "SET g y", "DEL h", "SET h x", "EXEC"]).await
    });
    script(&cluster, "redis.call('SET', 'i', 'x') redis.call('SET', 'i', 'y')");
    write(&cluster, &["DELEX j"]);
    let records = records_with(&cluster, |record| record.key() == "j");
    let found: Vec<_> = records.iter().map(|record| format!("{} {}", record.command, record.key())).collect();
    assert_eq!(found.join(", "), "setex b, mset c, mset d, sunionstore e, zunionstore f, set g, del h, set i, delex j");
    assert!(records.iter().all(|record| record.removed == Some(1)), "{records:?}");
}

#[test]
fn a_large_del_has_one_record_that_history_finds_for_each_key() {
    let (cluster, _) = start(1);
    script(&cluster, "for n = 0, 199 do redis.call('XADD', 's' .. n % 100, '*', 'f', 'v') end");
    let keys: Vec<_> = (0..50).map(|n| format!("s{n}")).collect();
    write(&cluster, &[&format!("DEL missing {}", keys.join(" "))]);
    script(&cluster, "for n = 50, 99 do redis.call('DEL', 's' .. n) end");
    let records = records_with(&cluster, |record| record.protocol == "script");
    let found: Vec<_> = records.iter().map(|it| (it.key(), it.keys(), it.omitted, it.removed())).collect();
    assert_eq!(found, [("s0", 50, 49, 100), ("s50", 50, 49, 100)]);
    let history = call(&cluster, pb::GetHistoryRequest { key: "s37".into(), ..Default::default() }).expect("searched");
    assert_eq!(history.events[0].user, "default");
}

#[test]
fn omitted_commands_are_counted_without_a_further_command() {
    let (cluster, _) = start(1);
    (0..11).for_each(|_| write(&cluster, &["SET lock x", "DEL lock"]));
    assert_eq!(records_with(&cluster, |record| record.omitted == 1 && record.key.is_none()).len(), 11);
    let refused = call(&cluster, pb::ListAuditRecordsRequest { count: 1_001, ..Default::default() });
    assert!(refused.is_err_and(|error| error.contains("at most 1000")));
}

#[test]
fn the_limits_of_a_retention_are_recorded() {
    let (cluster, _) = start(1);
    write(&cluster, &["XDEFAULTS SET a* RETENTION MAXLEN 7 ACKED"]);
    let records = records_with(&cluster, |record| record.command == "xdefaults|set");
    let found: Vec<_> = records.iter().map(|record| record.detail.as_str()).collect();
    assert_eq!(found, ["a* retention max_length=7 references=acked"]);
}

#[test]
fn capacities_and_defaults_are_recorded_but_no_preview_and_no_undone_script() {
    let (cluster, _) = start(1);
    write(
        &cluster,
        &["XADD a * f v", "XADD b * f v", "XCAPACITY a MAXLEN 1", "XDEFAULTS SET a* OFFLOAD KEEPAGE 60000"],
    );
    run(async {
        let undone = "EVAL redis.call('DEL','b');redis.call('XADD','a','*','f','v') 0";
        assert!(Redis::connect(&cluster, 1).ask(undone).await.starts_with("-FULL "));
    });
    write(&cluster, &["XDEFAULTS PREVIEW a* 0", "XDEFAULTS APPLY a* 0", "XDEFAULTS DEL b*", "XDEFAULTS DEL a*"]);
    let records = records_with(&cluster, |record| record.command == "xdefaults|del");
    let mut found: Vec<_> = records.iter().map(|record| format!("{} {}", record.command, record.detail)).collect();
    found.sort();
    assert_eq!(found, ["xcapacity ", "xdefaults|apply a*", "xdefaults|del a*", "xdefaults|set a*"]);
}

#[test]
fn xackdel_is_recorded_if_it_can_take_entries_from_other_groups() {
    let (cluster, _) = start(1);
    write(&cluster, &["XADD a 1 f v", "XADD a 2 f v", "XADD a 3 f v", "XGROUP CREATE a g 0"]);
    write(&cluster, &["XREADGROUP GROUP g ada STREAMS a >"]);
    write(&cluster, &["XACKDEL a g ACKED IDS 1 1", "XACKDEL a g IDS 1 9", "XACKDEL a g IDS 3 2 3 9", "FLUSHALL"]);
    let records = records_with(&cluster, |record| record.command == "flushall");
    let found: Vec<_> =
        records.iter().filter(|it| it.command == "xackdel").map(|it| (it.key(), it.removed())).collect();
    assert_eq!(found, [("a", 2)]);
}
