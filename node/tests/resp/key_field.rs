//! Key fields over RESP and gRPC. The tests of the state machine cover the index itself.

use std::time::Duration;

use futures::TryStreamExt;
use millstream_client::{Append, Batch, Compaction, EntryId, Error, ErrorReason, Range, Tombstone};

use super::support::{Redis, request, with_resp};
use crate::support::{Cluster, run};

async fn eval(client: &mut Redis, source: &str) -> String {
    client.send(&request(&["EVAL", source, "1", "s"])).await;
    client.reply().await
}

#[test]
fn commands_and_their_refusals() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let mut client = Redis::connect(&cluster, 1);
        for (request, expected) in [
            ("XKEYFIELD s k", "-ERR no such key"),
            ("XHISTORY s a", "[]"),
            ("XADD s IFKEYLAST 0 1 k a", "-ERR stream \"s\" has no key field"),
            ("XKEYFIELD s k MKSTREAM", "OK"),
            ("XADD s IFKEYLAST 0 1 k a", r#""1-0""#),
            ("XADD s IFKEYLAST 0 2 k b", r#""2-0""#),
            ("XADD s IFKEYLAST 0 3 k a", "-CONFLICT the last id of the key is 1-0"),
            ("XADD s IFKEYLAST 1 3 other a", "-ERR "),
            ("XADD s IFKEYLAST 1 3 k a", r#""3-0""#),
            ("XHISTORY s a", r#"[["1-0" ["k" "a"]] ["3-0" ["k" "a"]]]"#),
            ("XHISTORY s a REV COUNT 1", r#"[["3-0" ["k" "a"]]]"#),
            ("XHISTORY s a START (1 END +", r#"[["3-0" ["k" "a"]]]"#),
            ("XHISTORY s a COUNT 0", "-ERR COUNT must be at least 1"),
            ("XINFO KEYFIELD s", r#"["field" "k" "ready" :1 "indexed" "#),
            ("XCOMPACT s KEEP 0", "-ERR "),
            ("XCOMPACT s KEEP", "-ERR syntax error, expected KEEP count"),
            ("XCOMPACT s TOMBSTONE f v", "-ERR syntax error, expected KEEP count"),
            ("XCOMPACT s KEEP 1 LIFETIME 5", "-ERR LIFETIME needs TOMBSTONE"),
            ("XCOMPACT s KEEP 2 TOMBSTONE f v", "-ERR "),
            ("XCOMPACT missing KEEP 1", "-ERR no such key"),
            ("XCOMPACT s KEEP 5", "OK"),
            ("XADD s MAXLEN 1 4 k a", "-ERR "),
            ("XCOMPACT s OFF", "OK"),
            ("XERASE s a", ":2"),
            ("XADD s IFKEYLAST 3 4 k a", "-CONFLICT the last id of the key is 0-0"),
            ("XDEFAULTS SET e:* KEYFIELD k", "OK"),
            ("XADD e:1 IFKEYLAST 0 1 k a", r#""1-0""#),
        ] {
            let reply = client.ask(request).await;
            assert!(reply.starts_with(expected), "{request}: {reply}");
        }
    });
}

#[test]
fn a_failed_condition_refuses_its_transaction_and_a_script_can_catch_it() {
    let cluster = Cluster::start(1, with_resp);
    run(async {
        let mut client = Redis::connect(&cluster, 1);
        client.ask_all(&["XKEYFIELD s k MKSTREAM", "XADD s 1 k a"]).await;
        let replies = client.ask_all(&["MULTI", "XADD s IFKEYLAST 0 2 k a", "XADD s 3 k a", "EXEC", "XLEN s"]).await;
        assert!(replies[3].starts_with("-EXECABORT") && replies[3].ends_with(" 1-0"), "{replies:?}");
        assert_eq!(replies[4], ":1");

        let caught = "return redis.pcall('XADD', KEYS[1], 'IFKEYLAST', 0, 2, 'k', 'a').err";
        assert_eq!(eval(&mut client, caught).await, r#""CONFLICT the last id of the key is 1-0""#);
        client.ask("MULTI").await;
        eval(&mut client, caught).await;
        assert_eq!(client.ask("EXEC").await, r#"["CONFLICT the last id of the key is 1-0"]"#);
        let chained = "local last = redis.call('XHISTORY', KEYS[1], 'a', 'REV', 'COUNT', 1)[1][1] \
                       for id = 2, 3 do last = redis.call('XADD', KEYS[1], 'IFKEYLAST', last, id, 'k', 'a') end return last";
        assert_eq!(eval(&mut client, chained).await, r#""3-0""#);
    });
}

#[test]
fn an_existing_stream_is_indexed_and_a_long_history_comes_in_pages() {
    let cluster = Cluster::start(3, with_resp);
    let follower = cluster.leader() % 3 + 1;
    let connect = || Redis::connect(&cluster, follower);
    run(async {
        let mut redis = connect();
        eval(&mut redis, "for n = 1, 3000 do redis.call('XADD', KEYS[1], n, 'k', n % 2) end").await;
        let replies = redis.ask_all(&["MULTI", "XKEYFIELD s k", "XHISTORY s 1", "EXEC"]).await;
        assert!(replies[3].starts_with("[OK -INDEXING "), "{replies:?}");
    });
    let is_ready = || run(async { connect().ask("XINFO KEYFIELD s").await }).contains(r#""ready" :1"#);
    cluster.eventually("the index", || is_ready().then_some(()));
    run(async {
        assert_eq!(connect().ask("XHISTORY s 1").await.matches(r#"["k" "1"]"#).count(), 1_500);
        let client = cluster.client([follower]);
        let history: Vec<_> = client.history_all("1", Range::of("s").reverse()).try_collect().await.expect("read");
        assert!(history.iter().map(|entry| entry.id.ms).eq((1..3_000).rev().step_by(2)));

        let event = || Append::to("s").field("k", "1");
        let batch = |last_ms| Batch::new().add(event().if_key_last_id(EntryId::new(last_ms, 0))).add(event());
        let Err(Error::Refused { reason, metadata, .. }) = client.batch(batch(1)).await else { panic!() };
        assert_eq!((reason, metadata["key_last_id"].as_str()), (ErrorReason::GuardFailed, "2999-0"));
        client.batch(batch(2_999)).await.expect("appended");
        assert_eq!(connect().ask("XERASE s 1").await, ":1502");
        let in_script = eval(&mut connect(), "return redis.call('XERASE', KEYS[1], 0)").await;
        assert!(in_script.starts_with("-ERR only 1000 entries"), "{in_script}");
    });
}

#[test]
fn a_stream_is_compacted_and_its_tombstones_expire() {
    let cluster = Cluster::start(3, with_resp);
    let connect = || Redis::connect(&cluster, cluster.leader() % 3 + 1);
    let compaction = Compaction::new().tombstone(Tombstone::new("gone", "yes").lifetime(Duration::from_millis(100)));
    run(async {
        let entries = ["XADD s 1 k a", "XADD s 2 k b", "XADD s 3 k a gone no", "XADD s 4 k b gone yes"];
        connect().ask_all(&[&["XKEYFIELD s k MKSTREAM"][..], &entries].concat()).await;
        cluster.client([1]).set_compaction("s", Some(compaction.clone())).await.expect("set");
    });
    let is_clean = || run(async { connect().ask("XRANGE s - +").await }) == r#"[["3-0" ["k" "a" "gone" "no"]]]"#;
    cluster.eventually("only the last entry of a", || is_clean().then_some(()));
    run(async {
        let info = cluster.client([1]).get_compaction("s").await.expect("read");
        assert_eq!((info.compaction, info.cleaned_id, info.deleted), (Some(compaction.keep(1)), EntryId::new(4, 0), 3));

        let mut redis = connect();
        redis.ask_all(&["ACL SETUSER app on >secret ~* +@all -xkeyfield", "AUTH app secret"]).await;
        assert!(redis.ask("XCOMPACT s OFF").await.starts_with("-NOPERM"));
        let replies = redis.ask_all(&["MULTI", "XCOMPACT s OFF", "EXEC"]).await;
        assert!(replies.last().is_some_and(|reply| reply.starts_with('-')), "{replies:?}");
        assert!(eval(&mut redis, "return redis.call('XCOMPACT', KEYS[1], 'OFF')").await.contains("xkeyfield"));
        assert!(cluster.client([1]).get_compaction("s").await.expect("read").compaction.is_some());
    });
}
