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
        act("resume", "", "The group was resumed").await;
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
            ("move", "to=end&place=10m", 400, &["leave this field empty"]),
            ("redrive", "", 400, &["no dead-letter stream"]),
            ("acknowledge", "", 400, &["lacks the parameter"]),
            ("discard&selected=1", "", 400, &["Nothing is selected"]),
            ("cancel", "", 400, &["Nothing is selected"]),
            ("release-all", "", 400, &["lacks the parameter"]),
            ("retention", "age=7", 400, &["with a unit"]),
            ("retention", "size=much", 400, &["such as 1GiB"]),
            ("policy", "failures=5", 400, &["needs both"]),
            ("policy", "rate-field=tenant", 400, &["needs both"]),
            ("policy", "filter-field=a&filter-test=prefix&filter-values=x%0D%0Ay", 400, &["needs one", "x\ny"]),
            ("trim", "length=0&delete=some", 400, &["Choose one of the options"]),
            ("append", &"name=a&value=b&".repeat(1_001), 400, &["too many rows"]),
            ("delete", "", 404, &["no such action"]),
        ] {
            browser.post(&format!("/action?do={action}&stream=s&group=g"), form).await.check(status, parts);
        }
        assert_eq!(redis.ask_all(&state).await, before);
    });
}

#[test]
fn a_trim_and_a_move_show_their_numbers_first() {
    let cluster = Cluster::start(1, with_console);
    run(async {
        let redis = &mut Redis::connect(&cluster, 1);
        let browser = Browser::new(&cluster, 1);
        let lines: Vec<_> = (1..=250).map(|ms| format!("XADD s {ms} a b")).collect();
        redis.ask_all(&lines.iter().map(String::as_str).collect::<Vec<_>>()).await;
        prepare(redis, &["XGROUP CREATE s g 120"]).await;
        for (action, form, parts) in [
            ("trim", "before=151&delete=all", &["deletes 150 entries of 250.", "has not read 30 entries"][..]),
            ("trim", "length=0&delete=acknowledged", &["deletes up to 120 entries of 250. Those"]),
            ("retention", "length=240&first=31&references=keep", &["deletes 30 entries of 250."]),
            ("move", "to=start", &["reads 120 entries again"]),
            ("move", "to=end", &["skips 130 entries"]),
            ("move", "to=place&place=2999-01-01", &["skips 130 entries", "in the future"]),
        ] {
            browser.post(&format!("/action?do={action}&stream=s&group=g"), form).await.check(200, parts);
        }
        // The review of one input does not confirm another one.
        let review = browser.post("/action?do=trim&stream=s", "length=249&delete=all").await;
        let changed = format!("length=0&delete=all&reviewed={}", review.hidden("reviewed"));
        browser.post("/action?do=trim&stream=s", &changed).await.check(200, &["deletes 250 entries"]);
        assert_eq!(redis.ask("XLEN s").await, ":250");
        assert!(redis.ask("XINFO GROUPS s").await.contains("\"120-0\""));
    });
}

#[test]
fn actions_count_waiting_and_deferred_entries_as_unread() {
    let cluster = Cluster::start(1, with_console);
    run(async {
        let redis = &mut Redis::connect(&cluster, 1);
        redis.ask_all(&["XADD s 1-* key a"; 5]).await;
        let policy = "XGROUP POLICY s g ORDERBY key LOOKAHEAD 1";
        prepare(redis, &["XGROUP CREATE s g 0", policy, "XREADGROUP GROUP g ada STREAMS s >"]).await;
        let browser = Browser::new(&cluster, 1);
        let review = browser.post("/action?do=move&stream=s&group=g", "to=end").await;
        review.check(200, &["skips 4 entries", "includes 4 entries that still wait"]);
        let review = browser.post("/action?do=trim&stream=s", "length=0&delete=acknowledged").await;
        review.check(200, &["5 entries of 5, except for those that are unread or pending"]);
        let held = browser.get("/stream/entry?stream=s&group=g&id=1-1").await;
        assert!(!held.check(200, &["waits behind entry 1-0"]).body.contains("do=acknowledge"));
    });
}

#[test]
fn all_entries_of_one_consumer_are_released() {
    let cluster = Cluster::start(1, with_console);
    run(async {
        let redis = &mut Redis::connect(&cluster, 1);
        let browser = Browser::new(&cluster, 1);
        prepare(redis, &["XADD s 1 a b", "XADD s 2 a b", "XADD s 3 a b", "XGROUP CREATE s g 0"]).await;
        // Entry 1 reaches its consumer after an expired lease, so only a release in that consumer's name counts.
        prepare(redis, &["XGROUP POLICY s g LEASE 1 BACKOFF 0 0", "XREADGROUP GROUP g old COUNT 1 STREAMS s >"]).await;
        while !redis.ask("XPENDING s g - + 1 old").await.starts_with("[]") {}
        prepare(redis, &["XGROUP POLICY s g LEASE 600000", "XREADGROUP GROUP g ada COUNT 1 STREAMS s >"]).await;
        prepare(redis, &["XREADGROUP GROUP g grace COUNT 1 STREAMS s >", "XREADGROUP GROUP g grace STREAMS s >"]).await;
        let release = "do=release-all&stream=s&group=g&consumer=";
        let page = browser.act_after(&format!("{release}grace"), "", &["affects 2 entries"]).await;
        page.check(200, &["2 entries were released"]);
        let page = browser.act_after(&format!("{release}ada"), "", &["affects 1 entry"]).await;
        page.check(200, &["1 entry was released"]);
        browser.act_after(release, "", &["affects 0 entries"]).await.check(200, &["0 entries were released"]);
    });
}

#[test]
fn a_recurring_schedule_is_added_and_controlled_and_its_job_cancelled() {
    let cluster = Cluster::start(1, with_console);
    run(async {
        let redis = &mut Redis::connect(&cluster, 1);
        let browser = Browser::new(&cluster, 1);
        let form = "schedule-name=%3Cb%3Eyearly&cron=%40yearly&time-zone=Asia/Tokyo&name=kind&value=sales";
        let page = browser.act_after("do=repeat&stream=s", form, &["Cron expression"]).await;
        page.check(200, &["The schedule was saved", "&#60;b&#62;yearly", "@yearly in Asia/Tokyo"]);
        let act = async |action: &str| {
            browser.act_after(&format!("do={action}-schedule&stream=s&schedule=%3Cb%3Eyearly"), "", &["yearly"]).await
        };
        act("pause").await.check(200, &["The schedule was paused", "Resume"]);
        act("trigger").await.check(200, &["1 entry was appended", "1 appended"]);
        act("delete").await.check(200, &["The schedule was deleted"]);
        let id = redis.ask("XADD s * a 1").await;
        let cancel = format!("do=cancel-job&stream=s&id={}", id.trim_matches('"'));
        browser.act_after(&cancel, "", &["for all groups"]).await.check(200, &["1 entry was cancelled"]);
        assert_eq!(redis.ask("XLEN s").await, ":1");
    });
}

#[test]
fn scheduled_entries_are_cancelled_or_run() {
    let cluster = Cluster::start(1, with_console);
    run(async {
        let redis = &mut Redis::connect(&cluster, 1);
        let browser = Browser::new(&cluster, 1);
        let mut ids = Vec::new();
        for name in ["first", "second", "third"] {
            let ticket = redis.ask(&format!("XSCHEDULE ADD s DELAY 3600000 name {name}")).await;
            ids.push(format!("id={}", ticket.trim_matches('"')));
        }
        let page = browser.act_after(&format!("do=cancel&stream=s&{}", ids[0]), "", &["affects 1 scheduled"]).await;
        page.check(200, &["1 entry was cancelled", "second", "third"]);
        let both = format!("do=run&stream=s&{}&{}", ids[0], ids[2]);
        browser.act_after(&both, "", &["affects 1 scheduled"]).await.check(200, &["1 entry was appended", "second"]);
        assert!(redis.ask("XRANGE s - +").await.ends_with(r#"["name" "third"]]]"#));
        assert_eq!(redis.ask("XLEN s").await, ":1");
    });
}
