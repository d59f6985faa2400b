//! Dead letters are grouped, searched, downloaded, redriven and discarded.

use super::{Browser, Page, with_console};
use crate::diagnostics::prepare;
use crate::resp::support::{Redis, request};
use crate::support::{Cluster, run};

const GROUP: &str = "stream=s&group=g";
const TRACEBACK: &str = "Traceback (most recent call last):\n  File pay.py, line 7\nKeyError: <customer>";

/// Appends the dead letter `n`-0 for the entry with the same id.
fn letter(n: u64, group: &str, reason: &str) -> Vec<u8> {
    let line = format!(
        "XADD dead {n} item item-{n} dead-letter-stream s dead-letter-id {n}-0 dead-letter-group {group} \
         dead-letter-consumer ada dead-letter-deliveries 1 dead-letter-reason"
    );
    request(&line.split(' ').chain([reason]).collect::<Vec<_>>())
}

/// Appends `count` dead letters in turns: two kinds of reasons of the group `g`, and one of another group.
async fn prepare_letters(redis: &mut Redis, count: u64) {
    prepare(redis, &["XADD s 9999 a b", "XGROUP CREATE s g $", "XGROUP POLICY s g DEADLETTER dead"]).await;
    let numbers: Vec<_> = (1..=count).collect();
    for some in numbers.chunks(100) {
        for n in some {
            let letter = match n % 3 {
                0 => letter(*n, "other", "timeout of order 10000"),
                1 => letter(*n, "g", &format!("timeout of order {}", 10_000 + n)),
                _ => letter(*n, "g", TRACEBACK),
            };
            redis.send(&letter).await;
        }
        for _ in some {
            assert!(!redis.reply().await.starts_with('-'));
        }
    }
}

/// The lines of a download, without the sizes of its chunks.
fn lines(page: &Page) -> Vec<&str> {
    assert!(page.check(200, &[]).body.ends_with("0\r\n\r\n"), "the download is complete");
    page.body.lines().filter(|line| line.starts_with('{')).collect()
}

#[test]
fn dead_letters_are_grouped_searched_and_selected() {
    let cluster = Cluster::start(1, with_console);
    run(async {
        let redis = &mut Redis::connect(&cluster, 1);
        let browser = Browser::new(&cluster, 1);
        prepare_letters(redis, 9).await;
        let show = async |search: &str| browser.get(&format!("/group/dead-letters?{GROUP}{search}")).await;
        let traceback = "last):\n  File pay.py, line 7\nKeyError: &#60;customer&#62;</pre>";
        show("").await.check(200, &["6 dead letters", ">timeout of order #</a>", traceback]);
        show("&reason=timeout+of+order+%23").await.check(200, &["3 dead letters found", "from=1-0&#38;to=7-0"]);
        show("&text=pay.py").await.check(200, &["3 dead letters found"]);
        show("&text=item-5").await.check(200, &["1 dead letter found"]);
        show("&text=item-3").await.check(200, &["No dead letters match"]);

        // The dead letter 3-0 belongs to the other group.
        let discard = format!("do=discard&{GROUP}&selected=1&id=1-0&id=3-0&id=8-0");
        browser
            .act_after(&discard, "", &["affects 2 dead letters"])
            .await
            .check(200, &["2 dead letters were discarded"]);
        assert_eq!(redis.ask("XLEN dead").await, ":7");

        // A dead letter that arrives after the form was shown stays.
        let link = format!("/action?do=discard&{GROUP}");
        let form = browser.get(&link).await;
        form.check(200, &["affects 4 dead letters"]);
        redis.send(&letter(10, "g", "late")).await;
        redis.reply().await;
        let done = browser.post(&link, &format!("last={}", form.hidden("last"))).await;
        browser.get(done.header("location")).await.check(200, &["4 dead letters were discarded", "item-10"]);
        assert_eq!(redis.ask("XLEN dead").await, ":4");
    });
}

/// They are more than one command or one page of a download takes.
#[test]
fn many_scattered_dead_letters_are_downloaded_and_redriven() {
    let cluster = Cluster::start(1, with_console);
    run(async {
        let redis = &mut Redis::connect(&cluster, 1);
        let browser = Browser::new(&cluster, 1);
        prepare_letters(redis, 3_300).await;
        let page = browser.get(&format!("/group/dead-letters/download?{GROUP}&text=KeyError")).await;
        assert_eq!(page.header("content-disposition"), "attachment; filename=\"dead.jsonl\"");
        assert_eq!(lines(&page).len(), 1_100);
        assert!(lines(&page)[0].starts_with(r#"{"id":"2-0","fields":[["item","item-2"],"#));
        assert_eq!(lines(&browser.get("/stream/download?stream=dead").await).len(), 3_300);
        assert_eq!(lines(&browser.get("/stream/download?stream=dead&field=item&value=item-330").await).len(), 2);

        let redrive = format!("do=redrive&{GROUP}&reason=timeout+of+order+%23");
        let page = browser.act_after(&redrive, "", &["affects 1,100 dead letters"]).await;
        page.check(200, &["1,100 dead letters were returned to the group.</p>"]);
        assert!(redis.ask("XPENDING s g").await.starts_with(r#"[:1100 "1-0" "3298-0""#));
        assert_eq!(redis.ask("XLEN dead").await, ":2200");
    });
}

#[test]
fn a_user_needs_the_permissions_for_the_dead_letter_stream() {
    let cluster = Cluster::start(1, with_console);
    run(async {
        let redis = &mut Redis::connect(&cluster, 1);
        prepare_letters(redis, 3).await;
        prepare(redis, &["ACL SETUSER owner on >secret ~s +@all", "ACL SETUSER reader on >secret ~* +@read"]).await;
        let mut browser = Browser::new(&cluster, 1);
        browser.log_in("owner", "secret").await;
        for link in ["/stream/download?stream=dead", "/group/dead-letters/download?", "/action?do=discard"] {
            browser.get(&format!("{link}&{GROUP}")).await.check(403, &["No permission"]);
        }
        browser.log_in("reader", "secret").await;
        assert!(!browser.get(&format!("/group/dead-letters?{GROUP}")).await.check(200, &[]).body.contains("Discard"));
        for action in ["discard", "redrive"] {
            browser.post(&format!("/action?do={action}&{GROUP}"), "").await.check(403, &["no permission"]);
        }
        assert_eq!(redis.ask("XLEN dead").await, ":3");
    });
}

#[test]
fn the_dead_letters_of_another_database_are_shown_and_redriven() {
    let cluster = Cluster::start(1, with_console);
    run(async {
        let (redis, browser) = (&mut Redis::connect(&cluster, 1), Browser::new(&cluster, 1));
        prepare(redis, &["SELECT 3", "XGROUP QUEUE s g", "XADD s 1 a b", "XREADGROUP GROUP g ada STREAMS s >"]).await;
        prepare(redis, &["XFAIL s g ada why FATAL 1", "XREAD BLOCK 0 STREAMS s:dead 0"]).await;
        let group = "stream=millstream://3/s&group=g";
        browser.get(&format!("/group/dead-letters?{group}")).await.check(200, &["1 dead letter", "Redrive 1-0"]);

        let letters = redis.ask("XRANGE s:dead - +").await;
        let id = letters.split('"').nth(1).expect("an id");
        let entry = browser.get(&format!("/stream/entry?stream=millstream://3/s:dead&id={id}")).await;
        entry.check(200, &["This is the dead letter of entry", ">Redrive</a>"]);

        browser.act(&format!("do=redrive&{group}"), "").await.check(200, &["1 dead letter was returned"]);
        assert_eq!(redis.ask("XLEN s:dead").await, ":0");
    });
}
