//! What monitoring tools for Redis read: the statistics of INFO, and LATENCY.

use super::support::{Redis, request, with_resp};
use crate::support::{Cluster, run};

/// The value of a field of INFO.
async fn field(client: &mut Redis, name: &str) -> String {
    let info = client.ask("INFO all").await;
    let value = info.split(r"\r\n").find_map(|line| line.strip_prefix(&format!("{name}:")));
    value.unwrap_or_else(|| panic!("no {name} in {info}")).to_owned()
}

#[test]
fn used_memory_reaches_maxmemory_exactly_when_values_are_refused() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let mut client = Redis::connect(&cluster, 1);
        let number = async |client: &mut Redis, name| field(client, name).await.parse::<u64>().expect("a number");
        assert_eq!(client.ask("CONFIG SET maxmemory 10000 maxmemory-policy allkeys-lru").await, "OK");
        assert_eq!(client.ask("CONFIG GET maxmemory-policy").await, r#"["maxmemory-policy" "noeviction"]"#);
        assert_eq!(field(&mut client, "maxmemory_policy").await, "noeviction");
        let value = "v".repeat(6_000);
        client.ask_all(&[format!("XADD s * f {value}").as_str(); 3]).await;
        for (key, is_full) in [("a", false), ("b", false), ("c", true)] {
            let used = number(&mut client, "used_memory").await;
            assert_eq!(number(&mut client, "maxmemory").await < used, is_full, "{used} bytes before {key}");
            assert_eq!(client.ask(&format!("SET {key} {value}")).await.starts_with("-OOM"), is_full);
        }
        assert!(1_000_000 < number(&mut client, "used_memory_rss").await);
    });
}

#[test]
fn commands_and_errors_are_counted_however_they_are_executed() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let mut client = Redis::connect(&cluster, 1);
        client.ask("SET a 1").await;
        client.ask_all(&["SET b x", "INCR b", "GET a", "SET c 1"]).await;
        client.ask_all(&["MULTI", "SET d 1", "LLEN a", "EXEC"]).await;
        client
            .ask_all(&["SET a", "SET a 1 NOPE", "NOPE", "XGROUP CREATE s g 0 MKSTREAM", "XACK s g 1", "BLPOP l 0.01"])
            .await;
        for (command, calls, rejected, failed) in [
            ("set", 5, 1, 1),
            ("incr", 1, 0, 1),
            ("get", 1, 0, 0),
            ("llen", 1, 0, 1),
            ("multi", 1, 0, 0),
            ("exec", 1, 0, 0),
            ("xgroup|create", 1, 0, 0),
            ("blpop", 1, 0, 0),
        ] {
            let line = field(&mut client, &format!("cmdstat_{command}")).await;
            let (begin, end) =
                (format!("calls={calls},usec="), format!("rejected_calls={rejected},failed_calls={failed}"));
            assert!(line.starts_with(&begin) && line.ends_with(&end), "{command}: {line}");
        }
        assert_eq!(field(&mut client, "errorstat_ERR").await, "count=4");
        assert_eq!(field(&mut client, "errorstat_WRONGTYPE").await, "count=1");
        assert_eq!(field(&mut client, "total_error_replies").await, "5");
        assert!(
            client
                .ask("LATENCY HISTOGRAM xgroup")
                .await
                .starts_with(r#"["xgroup|create" ["calls" :1 "histogram_usec" [:"#)
        );
        assert!(!client.ask("INFO").await.contains("cmdstat_"));

        assert_eq!(client.ask("CONFIG RESETSTAT").await, "OK");
        let info = client.ask("INFO all").await;
        let received = request(&["INFO", "all"]).len();
        assert!(info.contains(&format!(r"total_net_input_bytes:{received}\r\ntotal_net_output_bytes:5\r\n")), "{info}");
        assert!(!info.contains("cmdstat_set") && !info.contains("errorstat_"), "{info}");
        assert!(0.0 < field(&mut client, "used_cpu_user").await.parse::<f64>().expect("a number"));
        assert_eq!(client.ask_all(&["MODULE LIST", "LATENCY LATEST", "LATENCY HISTORY command"]).await, ["[]"; 3]);
    });
}

#[test]
fn the_keyspace_section_counts_the_expiries_of_values_and_streams() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let mut client = Redis::connect(&cluster, 1);
        let lines = ["SELECT 2", "SET a 1 EX 5", "SET a 1 EX 100000", "SET b 1", "XADD s 1 a b", "EXPIRE s 300000"];
        client.ask_all(&lines).await;
        let line = field(&mut client, "db2").await;
        let ttl_ms = line.strip_prefix("keys=3,expires=2,avg_ttl=").and_then(|it| it.strip_suffix(",subexpiry=0"));
        let ttl_ms: u64 = ttl_ms.expect(&line).parse().expect("a number");
        assert!((199_000_000..=200_001_000).contains(&ttl_ms), "{ttl_ms}");
        client.ask_all(&["PERSIST a", "PERSIST s"]).await;
        assert_eq!(field(&mut client, "db2").await, "keys=3,expires=0,avg_ttl=0,subexpiry=0");

        client.ask_all(&["HSETEX h EX 100000 FIELDS 3 a 1 b 2 c 3", "HPEXPIRE h 1 FIELDS 1 a"]).await;
        client.ask_all(&["PEXPIRE a 1", "PEXPIRE s 1", "DEL b"]).await;
        while client.ask_all(&["DBSIZE", "HLEN h"]).await != [":1", ":2"] {}
        assert_eq!(field(&mut client, "db2").await, "keys=1,expires=0,avg_ttl=0,subexpiry=1");
        assert_eq!(field(&mut client, "expired_keys").await, "2");
        assert_eq!(field(&mut client, "expired_subkeys").await, "1");
        client.ask("CONFIG RESETSTAT").await;
        assert_eq!(field(&mut client, "expired_keys").await, "0");
    });
}

#[test]
fn the_latency_monitor_records_commands_above_its_threshold() {
    let cluster = Cluster::start(1, |config| {
        with_resp(config);
        config.limits.script_time_max = std::time::Duration::from_millis(20);
    });
    run(async {
        let mut client = Redis::connect(&cluster, 1);
        // The script runs until its time limit.
        let slow = request(&["EVAL", "while true do end", "0"]);
        client.send(&slow).await;
        assert!(client.reply().await.starts_with("-ERR"));
        assert_eq!(client.ask_all(&["LATENCY LATEST", "CONFIG SET latency-monitor-threshold 10"]).await, ["[]", "OK"]);
        client.send(&slow).await;
        assert!(client.reply().await.starts_with("-ERR"));
        assert!(client.ask("LATENCY LATEST").await.starts_with(r#"[["command" :"#));
        assert_eq!(client.ask("LATENCY RESET command").await, ":1");
    });
}
