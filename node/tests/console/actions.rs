//! Each action has its effect, and an invalid form has none.

use super::{Browser, with_console};
use crate::diagnostics::prepare;
use crate::resp::support::Redis;
use crate::support::{Cluster, run};

#[test]
fn actions_on_a_follower_change_the_stream_and_its_group() {
    let cluster = Cluster::start(3, with_console);
    let leader = cluster.leader();
    run(async {
        let (redis, browser) = (&mut Redis::connect(&cluster, leader), Browser::new(&cluster, leader % 3 + 1));
        prepare(redis, &["XADD s 1 a b", "XADD s 2 a b", "XADD s 3 a b", "XADD s 4 a b", "XGROUP CREATE s g 0"]).await;
        let act = async |action: &str, form: &str, notice: &str| {
            browser.act(&format!("do={action}&stream=s&group=g"), form).await.check(200, &[notice]);
        };

        act("append", "name=a&value=x%0D%0Ay&name=&value=&name=b&value=", "was appended").await;
        assert!(redis.ask("XREVRANGE s + - COUNT 1").await.ends_with(r#"["a" "x\ny" "b" ""]]]"#));
        browser.act("do=append", "stream=new&name=a&value=b").await.check(200, &["was appended"]);
        assert_eq!(redis.ask("XLEN new").await, ":1");

        act("policy", "lease=10m&backoff-min=1h&deliveries=1,000&dead-letters=dead&in-flight=", "policy was changed")
            .await;
        let policy = redis.ask("XINFO POLICY s g").await;
        assert!([":600000", ":3600000", ":1000", "\"dead\""].iter().all(|part| policy.contains(part)), "{policy}");

        prepare(redis, &["XREADGROUP GROUP g ada COUNT 4 STREAMS s >", "XFAIL s g ada why FATAL 3"]).await;
        prepare(redis, &["XREAD BLOCK 0 STREAMS dead 0"]).await;
        act("acknowledge&id=1-0", "", "was acknowledged").await;
        act("acknowledge&id=1-0", "", "Nothing changed").await;
        act("release&id=2-0", "", "was released").await;
        act("redrive&id=1-0", "", "0 dead letters were returned").await;
        act("redrive", "", "1 dead letter was returned").await;
        act("pause", "", "The group is paused").await;
        assert_eq!(redis.ask("XREADGROUP GROUP g ada STREAMS s >").await, "nil[]");
        act("resume", "", "delivers entries again").await;
        assert_eq!(
            redis.ask("XREADGROUP GROUP g ada COUNT 2 STREAMS s >").await,
            r#"[["s" [["2-0" ["a" "b"]] ["3-0" ["a" "b"]]]]]"#
        );

        act("trim", "length=0&delete=acknowledged", "1 entry was deleted").await;
        act("trim", "before=3&delete=all", "1 entry was deleted").await;
        assert_eq!(redis.ask("XLEN s").await, ":3");
        for (form, position) in
            [("to=start", "0-0"), ("to=place&place=4-1", "4-0"), ("to=place&place=1970-01-02", "86399999-")]
        {
            act("move", form, "was moved").await;
            assert!(
                redis.ask("XINFO GROUPS s").await.contains(&format!("\"last-delivered-id\" \"{position}")),
                "{form}"
            );
        }
        prepare(redis, &["XACK s g 2 3 4"]).await;
        act("policy", "mode=remove&lease=10m", "No policy").await;
    });
}

#[test]
fn an_invalid_form_is_shown_again_and_changes_nothing() {
    let cluster = Cluster::start(1, with_console);
    run(async {
        let (redis, browser) = (&mut Redis::connect(&cluster, 1), Browser::new(&cluster, 1));
        prepare(redis, &["XADD s * a b", "XGROUP CREATE s g $"]).await;
        let state = ["XINFO STREAM s FULL", "XINFO POLICY s g"];
        let before = redis.ask_all(&state).await;
        for (action, form, status, parts) in [
            ("append", "name=&value=kept", 400, &["each field needs a name", "kept"][..]),
            ("append", &format!("name=a&value={}", "x".repeat((1 << 20) + 1)), 400, &["at most 1.0 MiB"]),
            ("append", &format!("name=a&value={}", "x".repeat(4 << 20)), 413, &["too large"]),
            ("trim", "", 400, &["Enter either"]),
            ("trim", "length=1&before=1m", 400, &["Enter either", "value=\"1m\""]),
            ("trim", "length=-1", 400, &["whole number"]),
            ("trim", "length=0,5", 400, &["whole number"]),
            ("policy", "lease=30", 400, &["with a unit"]),
            ("policy", "deliveries=3", 400, &["needs a dead-letter stream"]),
            ("move", "to=place&place=", 400, &["Enter an id"]),
            ("move", "to=place&place=10", 400, &["needs a unit"]),
            ("move", "to=end&place=10m", 400, &["leave that field empty"]),
            ("redrive", "", 400, &["no dead-letter stream"]),
            ("acknowledge", "", 400, &["lacks the parameter"]),
            ("delete", "", 404, &["no such action"]),
        ] {
            browser.post(&format!("/action?do={action}&stream=s&group=g"), form).await.check(status, parts);
        }
        assert_eq!(redis.ask_all(&state).await, before);
    });
}
