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
    let mut found: Vec<_> = text.lines().map(summary).collect();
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
