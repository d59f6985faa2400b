//! A form names the entries that it affects, and says what else it would change.

use super::{Browser, with_console};
use crate::diagnostics::prepare;
use crate::resp::support::Redis;
use crate::support::{Cluster, run};

#[test]
fn a_confirmation_names_its_entries() {
    let cluster = Cluster::start(1, with_console);
    run(async {
        let (redis, mut browser) = (&mut Redis::connect(&cluster, 1), Browser::new(&cluster, 1));
        for n in 1..=25 {
            prepare(redis, &[&format!("XADD s {n} item <{n}>")]).await;
        }
        prepare(redis, &["XGROUP CREATE s g 0", "XGROUP POLICY s g DEADLETTER dead"]).await;
        prepare(redis, &["XREADGROUP GROUP g ada STREAMS s >", "XFAIL s g ada why FATAL 2-0"]).await;
        prepare(redis, &["XREAD BLOCK 0 STREAMS dead 0"]).await;
        let ticket = redis.ask("XSCHEDULE ADD s DELAY 3600000 item <26>").await.replace('"', "");
        let row = |id: &str, n| format!("{id}</span> <span class=\"dim\">item=&#60;{n}&#62;<");
        for (action, id, n) in [
            ("acknowledge&id=7-0", "7-0", 7),
            ("release&id=7-0", "7-0", 7),
            ("cancel-job&id=7-0", "7-0", 7),
            ("redrive", "2-0", 2),
            ("discard", "2-0", 2),
            (&format!("run&id={ticket}"), &ticket, 26),
            (&format!("cancel&id={ticket}"), &ticket, 26),
        ] {
            browser.get(&format!("/action?do={action}&stream=s&group=g")).await.check(200, &[&row(id, n)]);
        }
        let all = "/action?do=release-all&stream=s&group=g&consumer=ada";
        browser.get(all).await.check(200, &[&row("1-0", 1), &row("21-0", 21), "and 4 more", "affects 24 entries"]);

        prepare(redis, &["ACL SETUSER operator on >secret ~* +xpending +xnack"]).await;
        browser.log_in("operator", "secret").await;
        assert!(!browser.get(all).await.check(200, &["21-0"]).body.contains("item="));
    });
}

#[test]
fn a_job_that_is_finished_is_not_cancelled() {
    let cluster = Cluster::start(1, with_console);
    run(async {
        let (redis, browser) = (&mut Redis::connect(&cluster, 1), Browser::new(&cluster, 1));
        prepare(redis, &["XADD s 1 a b", "XADD s 2 a b", "XGROUP CREATE s g 0", "XGROUP CREATE s h 0"]).await;
        prepare(redis, &["XREADGROUP GROUP g ada STREAMS s >", "XREADGROUP GROUP h ada STREAMS s >", "XACK s g 1 2"])
            .await;
        let link = "/action?do=cancel-job&stream=s&id=1-0";
        browser.get(link).await.check(200, &["Delete the entry"]);
        prepare(redis, &["XACK s h 1"]).await;
        for page in [browser.post(link, "").await, browser.get(link).await] {
            assert!(!page.check(409, &["nothing to cancel"]).body.contains("Delete the entry"));
        }
        assert_eq!(redis.ask("XLEN s").await, ":2");

        browser.act("do=cancel-job&stream=s&id=2-0", "").await.check(200, &["1 entry was cancelled"]);
        assert_eq!(redis.ask("XRANGE s - +").await, r#"[["1-0" ["a" "b"]]]"#);
    });
}

#[test]
fn the_review_of_a_retention_warns_of_the_loss_of_new_entries() {
    let cluster = Cluster::start(1, with_console);
    run(async {
        let (redis, browser) = (&mut Redis::connect(&cluster, 1), Browser::new(&cluster, 1));
        prepare(redis, &["XADD s 5 a b"]).await;
        let review = async |form| browser.post("/action?do=retention&stream=s", form).await;
        for form in ["first=2999-01-01", "first=2999-01-01&references=acked"] {
            review(form).await.check(200, &["also deletes all new entries until 2999-01-01 00:00:00 UTC."]);
        }
        review("first=100").await.check(200, &["is 5-0: this also deletes all new entries before 100-0."]);
        for form in ["first=5-1", "first=10m"] {
            assert!(!review(form).await.check(200, &["deletes 1 entry of 1"]).body.contains("new entries"), "{form}");
        }
    });
}

#[test]
fn a_policy_does_not_hide_dead_letters_without_a_warning() {
    let cluster = Cluster::start(1, with_console);
    run(async {
        let (redis, browser) = (&mut Redis::connect(&cluster, 1), Browser::new(&cluster, 1));
        prepare(redis, &["XADD s 1 a b", "XGROUP CREATE s g 0", "XGROUP POLICY s g DEADLETTER dead"]).await;
        prepare(redis, &["XREADGROUP GROUP g ada STREAMS s >", "XFAIL s g ada why FATAL 1-0"]).await;
        prepare(redis, &["XREAD BLOCK 0 STREAMS dead 0"]).await;
        let link = "/action?do=policy&stream=s&group=g";
        for form in ["dead-letters=other", "dead-letters=", "mode=remove"] {
            browser.post(link, form).await.check(200, &["The group has 1 dead letter in dead."]);
        }
        assert!(redis.ask("XINFO POLICY s g").await.contains("\"dead\""));
        browser.post(link, "lease=1m").await.check(303, &[]);
        browser.act("do=policy&stream=s&group=g", "dead-letters=other").await.check(200, &["other"]);

        // The new stream has no dead letters to hide, and those of the first one return, as the warning says.
        browser.post(link, "dead-letters=dead").await.check(303, &[]);
        browser.get("/group/dead-letters?stream=s&group=g").await.check(200, &["1 dead letter"]);
    });
}

#[test]
fn a_policy_that_skips_or_expires_the_backlog_needs_a_confirmation() {
    let cluster = Cluster::start(1, with_console);
    run(async {
        let (redis, browser) = (&mut Redis::connect(&cluster, 1), Browser::new(&cluster, 1));
        let old = ["XADD s 1700000000000 kind mail", "XADD s 1700000000001 kind sms"];
        prepare(redis, &[old[0], old[1], "XADD s * kind sms", "XGROUP QUEUE s g DELETEFINISHED"]).await;
        let before = redis.ask("XINFO POLICY s g").await;
        let link = "/action?do=policy&stream=s&group=g";
        let filter = "dead-letters=s:dead&filter-field=kind&filter-test=one-of&filter-values=mail";
        let review = browser.post(link, &format!("{filter},sms")).await;
        review.check(200, &["matches none of the 3 newest entries", "on separate lines", "may then delete them"]);
        let review = browser.post(link, "dead-letters=s:dead&max-wait=1h").await;
        review.check(200, &["This makes dead letters of 2 entries that the group has not read."]);
        let review = browser.post(link, "dead-letters=s:dead&deadline=due").await;
        review.check(200, &["anything but Unix milliseconds. That includes the backlog."]);
        assert_eq!(redis.ask("XINFO POLICY s g").await, before);
        browser.post(link, &format!("{filter}%0D%0Asms")).await.check(303, &[]);
    });
}

#[test]
fn a_schedule_is_replaced_only_as_it_was_reviewed() {
    let cluster = Cluster::start(1, with_console);
    run(async {
        let browser = Browser::new(&cluster, 1);
        let (action, link) = ("do=repeat&stream=s", "/action?do=repeat&stream=s");
        let form = |days| format!("schedule-name=report&every={days}d&name=kind&value=sales");
        for _ in 0..2 {
            browser.post(link, &form(100)).await.check(303, &[]);
        }
        let review = browser.post(link, &form(200)).await;
        review.check(200, &["This replaces the schedule report, which appends kind=sales every 100d."]);
        browser.act(action, &form(300)).await.check(200, &["every 300d"]);
        let confirmed = format!("{}&reviewed={}", form(200), review.hidden("reviewed"));
        browser.post(link, &confirmed).await.check(200, &["appends kind=sales every 300d."]);
        browser.get("/stream/scheduled?stream=s").await.check(200, &["every 300d"]);
    });
}
