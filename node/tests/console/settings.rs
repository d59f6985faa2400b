//! The forms of settings show every setting, lose none, and overwrite no change of another user.

use super::{Browser, with_console};
use crate::diagnostics::prepare;
use crate::resp::support::{Redis, request};
use crate::support::{Cluster, run};

const POLICY: &str = "do=policy&stream=s&group=g";

#[test]
fn a_change_of_the_policy_keeps_all_other_options() {
    let cluster = Cluster::start(1, with_console);
    run(async {
        let redis = &mut Redis::connect(&cluster, 1);
        let browser = Browser::new(&cluster, 1);
        prepare(redis, &["XGROUP CREATE s g 0 MKSTREAM"]).await;
        let options = "XGROUP POLICY s g LEASE 11000 BACKOFF 1000 2000 JITTER 20 TENANTINFLIGHT 3 BREAKER 5 30000 RATE 100 60000 RATEBY tenant \
                       BURST 7 PRIORITY rank FAIRBY tenant LOOKAHEAD 50 FILTER region PREFIX eu- FILTER kind IN 3 order";
        let mut words: Vec<_> = options.split(' ').map(str::as_bytes).collect();
        words.extend([&b"\xff\n"[..], b""]);
        redis.send(&request(&words)).await;
        assert!(!redis.reply().await.starts_with('-'));
        let shown = [
            "20 %",
            "each tenant</dt><dd>3<",
            "pauses 30s after 5 failures",
            "100 in 1m for each tenant, burst 7",
            "region starts with eu-",
        ];
        browser.get("/group/policy?stream=s&group=g").await.check(200, &shown);

        let before = redis.ask("XINFO POLICY s g").await;
        browser.act(POLICY, "lease=12s").await.check(200, &shown);
        assert_eq!(redis.ask("XINFO POLICY s g").await, before.replace(":11000", ":12000"));

        // The values that the form shows with escapes keep their bytes when another one of their condition changes.
        let filter = "filter-field=region&filter-test=prefix&filter-values=eu-\
                      &filter-field=kind&filter-test=one-of&filter-values=%22%22%0D%0Arefund%0D%0A%22%5Cxff%5Cn%22";
        browser.act(POLICY, &format!("lease=11s&{filter}")).await;
        assert_eq!(redis.ask("XINFO POLICY s g").await, before.replace("\"order\"", "\"refund\""));
    });
}

#[test]
fn a_form_does_not_overwrite_settings_that_were_changed_meanwhile() {
    let cluster = Cluster::start(1, with_console);
    run(async {
        let redis = &mut Redis::connect(&cluster, 1);
        let (first, second) = (Browser::new(&cluster, 1), Browser::new(&cluster, 1));
        prepare(redis, &["XGROUP CREATE s g 0 MKSTREAM", "XKEYFIELD c k MKSTREAM"]).await;
        // The action; what the form has when it is opened, what somebody else saves, and what its user then sends; what it shows then.
        for (action, opened, other, sent, shown) in [
            (
                "do=retention&stream=s",
                "length=50",
                "length=100000&references=keep",
                "length=50&references=default&age=7d",
                &["The maximum length is now 100000.", "value=\"100000\"", "value=\"7d\"", "value=\"keep\" checked"][..],
            ),
            (
                POLICY,
                "lease=11s&jitter=5",
                "rate=777&rate-period=1s&jitter=&filter-field=a&filter-test=exists&filter-values=",
                "lease=12s&rate=&rate-period=&jitter=5&filter-field=&filter-test=one-of&filter-values=",
                &[
                    "The jitter was removed.",
                    "The filter was changed.",
                    "value=\"777\"",
                    "value=\"12s\"",
                    "value=\"a\"",
                ],
            ),
            ("do=key-field&stream=s", "field=a", "field=b", "field=c", &["The key field is now b.", "value=\"c\""]),
            (
                "do=compaction&stream=c",
                "keep=1",
                "field=gone&value=yes",
                "keep=1&field=&value=&lifetime=",
                &["The field of a tombstone is now gone.", "value=\"yes\""],
            ),
        ] {
            let link = format!("/action?{action}");
            second.act(action, opened).await;
            let seen = second.get(&link).await.hidden("seen").to_owned();
            first.act(action, other).await;
            let stored = first.get(&link).await.hidden("seen").to_owned();
            let refused = second.post(&link, &format!("seen={seen}&{sent}")).await;
            refused.check(409, &["nothing was saved"]).check(409, shown);
            assert_eq!(second.get(&link).await.hidden("seen"), stored, "{action}");
            assert_eq!(refused.hidden("seen"), stored, "the form can be sent again");
        }
    });
}

#[test]
fn settings_that_are_no_plain_text_survive_their_forms() {
    let cluster = Cluster::start(1, with_console);
    run(async {
        let (redis, browser) = (&mut Redis::connect(&cluster, 1), Browser::new(&cluster, 1));
        for line in [
            &b"XKEYFIELD|s|k\xff |MKSTREAM"[..],
            b"XCOMPACT|s|KEEP|1|TOMBSTONE|\"gone\"\n||LIFETIME|5000",
            b"XGROUP|CREATE|s|g|0",
            b"XGROUP|POLICY|s|g|BACKOFF|0|0|ORDERBY| a\\n|DEADLETTER|dead\xff ",
        ] {
            redis.send(&request(&line.split(|byte| *byte == b'|').collect::<Vec<_>>())).await;
            let reply = redis.reply().await;
            assert!(!reply.starts_with('-'), "{}: {reply}", line.escape_ascii());
        }
        let state = ["XINFO KEYFIELD s", "XINFO POLICY s g"];
        let before = redis.ask_all(&state).await;
        // An input that the request leaves out is parsed from the text that the form shows.
        for action in ["do=key-field&stream=s", "do=compaction&stream=s", POLICY] {
            browser.act(action, "").await.check(200, &["was changed"]);
        }
        assert_eq!(redis.ask_all(&state).await, before);
    });
}

#[test]
fn a_retention_is_shown_changed_and_removed() {
    let cluster = Cluster::start(1, with_console);
    run(async {
        let redis = &mut Redis::connect(&cluster, 1);
        let browser = Browser::new(&cluster, 1);
        prepare(redis, &["XADD s * a b"]).await;
        browser.get("/stream?stream=s").await.check(200, &["No retention"]);
        let act = async |form| browser.act_after("do=retention&stream=s", form, &["deletes 0 entries of 1."]).await;
        act("age=7d&size=1GiB")
            .await
            .check(200, &["at most 7d old, at most 1.0 GiB. Unread and pending entries stay."]);
        let changed = "at most 1,000 entries, at most 7d old, at most 1.0 GiB. Beyond that, unread entries are lost";
        act("length=1,000&references=keep").await.check(200, &[changed]);
        act("length=&age=&size=").await.check(200, &["No retention"]);
    });
}

#[test]
fn a_full_stream_a_wrong_filter_and_a_loss_are_shown() {
    let cluster = Cluster::start(1, with_console);
    run(async {
        let redis = &mut Redis::connect(&cluster, 1);
        let browser = Browser::new(&cluster, 1);
        redis.ask_all(&["XADD s * a b"; 2]).await;
        prepare(redis, &["XCAPACITY s MAXLEN 2"]).await;
        browser.get("/").await.check(200, &["is full and refuses appends"]);
        prepare(redis, &["XGROUP CREATE s g 0"]).await;
        let retain = async |form| browser.act("do=retention&stream=s", form).await;
        browser
            .get("/stream?stream=s")
            .await
            .check(200, &["appends are refused at 2 entries", "No retention will make room"]);
        retain("length=1").await.check(200, &["all groups have acknowledged them"]);

        prepare(redis, &["XTRIM s MAXLEN 0", "XGROUP POLICY s g FILTER <x>! EQ b"]).await;
        browser.get("/").await.check(200, &["Lost entries"]);
        browser.get("/group/policy?stream=s&group=g").await.check(200, &["no operator !=", "&#34;&#60;x&#62;!&#34;"]);
    });
}

#[test]
fn a_key_field_is_set_searched_and_erased() {
    let cluster = Cluster::start(1, with_console);
    run(async {
        let redis = &mut Redis::connect(&cluster, 1);
        let browser = Browser::new(&cluster, 1);
        prepare(redis, &["XGROUP CREATE s g 0 MKSTREAM"]).await;
        browser.act("do=key-field&stream=s", "field=%3Ck%3E").await.check(200, &["The key field is &#60;k&#62;."]);
        prepare(redis, &["XADD s 1 <k> a item pen", "XADD s 2 <k> b item ink", "XADD s 3 <k> a item cap"]).await;
        let page = browser.get("/stream?stream=s&key=a").await;
        assert!(!page.check(200, &["pen", "cap"]).body.contains(">ink<"));
        browser.act_after("do=erase&stream=s", "key=a", &["The key has 2 entries."]).await;
        browser.get("/stream?stream=s&key=a").await.check(200, &["The key has no entries here."]);
        assert_eq!(redis.ask("XLEN s").await, ":1");
    });
}

#[test]
fn compaction_is_reviewed_set_and_shown() {
    let cluster = Cluster::start(1, with_console);
    run(async {
        let redis = &mut Redis::connect(&cluster, 1);
        let browser = Browser::new(&cluster, 1);
        prepare(redis, &["XKEYFIELD s k MKSTREAM", "XADD s 1 k a", "XGROUP CREATE s slow 0"]).await;
        let (action, form) = ("do=compaction&stream=s", "keep=1&field=gone&value=%3Cyes%3E&lifetime=2h");
        browser.act_after(action, form, &["This deletes all but the last 1 of each key.", "The key field is k."]).await;
        let shown =
            ["Compaction keeps 1 entry of each key.", "gone=&#60;yes&#62; deletes its key after 2h", "the group slow."];
        browser.get("/stream?stream=s").await.check(200, &shown);
        browser.post("/action?do=key-field&stream=s", "field=").await.check(200, &["also turns compaction off"]);
        let retention = browser.post("/action?do=retention&stream=s", "length=5").await;
        let confirmed = format!("length=5&reviewed={}", retention.hidden("reviewed"));
        let refused = browser.post("/action?do=retention&stream=s", &confirmed).await;
        assert!(refused.alert().starts_with("The stream is compacted, and would lose"), "{refused:?}");
        let off = "keep=&field=&value=&lifetime=";
        browser.act_after(action, off, &["The stream keeps all entries from now on."]).await;
        assert!(!redis.ask("XINFO KEYFIELD s").await.contains("keep"));
    });
}
