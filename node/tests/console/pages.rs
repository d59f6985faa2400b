//! What the pages show, and that they write nothing.

use std::time::Duration;

use super::{Browser, with_console};
use crate::diagnostics::prepare;
use crate::resp::support::Redis;
use crate::support::{Cluster, peer, run};

#[test]
fn every_page_of_a_follower_shows_markup_as_text_and_writes_nothing() {
    let cluster = Cluster::start(3, with_console);
    let leader = cluster.leader();
    let follower = leader % 3 + 1;
    run(async {
        let redis = &mut Redis::connect(&cluster, leader);
        for line in [
            "XADD <x>s 1 <x>f <x>v",
            "XADD <x>s 2 <x>f {\"<x>\":\"<x>\"}",
            "XGROUP CREATE <x>s <x>g 0",
            "XGROUP POLICY <x>s <x>g DEADLETTER <x>d ORDERBY <x>f FILTER <x>f EXISTS",
            "XREADGROUP GROUP <x>g <x>c STREAMS <x>s >",
            "XFAIL <x>s <x>g <x>c <x>r FATAL 1",
            "XREAD BLOCK 0 STREAMS <x>d 0",
            "XSCHEDULE ADD <x>s DELAY 3600000 <x>f <x>v",
            "SET <x>string <x>v",
            "HSET <x>hash <x>f <x>v",
            "RPUSH <x>list <x>v",
            "SADD <x>set <x>v",
            "ZADD <x>zset 1.5 <x>v",
            "XQUOTA SET <x>s MAXKEYS 100",
        ] {
            prepare(redis, &[line]).await;
        }
        let (browser, before) = (Browser::new(&cluster, follower), cluster.status(leader).last_log_index);
        for (link, parts) in [
            ("/", &["<x>s", "<x>g", "Dead letters</span>"][..]),
            ("/?streams=<x>&groups=<x>", &["<x>g"]),
            ("/streams", &["<x>s", "<x>d"]),
            ("/usage", &["<x>s", "default"]),
            ("/stream?stream=<x>s", &["<x>f", "<x>v", "Live tail"]),
            ("/stream?stream=<x>s&field=<x>f&value=<x>v", &["1 of 2 entries matches"]),
            ("/stream/entry?stream=<x>s&id=1", &["<x>v", "became a dead letter", "<x>r"]),
            ("/stream/entry?stream=<x>s&id=2&group=<x>g", &["json-key", "<x>c"]),
            ("/stream/groups?stream=<x>s", &["<x>g"]),
            ("/stream/scheduled?stream=<x>s", &["<x>v"]),
            ("/group?stream=<x>s&group=<x>g", &["<x>c", "In flight"]),
            ("/group/policy?stream=<x>s&group=<x>g", &["<x>d", "<x>f"]),
            ("/group/dead-letters?stream=<x>s&group=<x>g", &["<x>r", "<x>c", "<x>v"]),
            ("/group/dead-letters?stream=<x>s&group=<x>g&reason=<x>r&text=<x>v", &["1 dead letter found"]),
            ("/action?do=discard&stream=<x>s&group=<x>g&reason=<x>r&text=<x>v", &["<x>r", "affects 1 dead letter"]),
            ("/action?do=release-all&stream=<x>s&group=<x>g&consumer=<x>c", &["<x>c", "affects 1 entry"]),
            ("/action?do=policy&stream=<x>s&group=<x>g", &["<x>d", "<x>f"]),
            ("/keys?match=<x>", &["<x>string", "<x>hash", "<x>list", "<x>set", "<x>zset"]),
            ("/key?key=<x>string", &["<x>v"]),
            ("/key?key=<x>hash", &["<x>f", "<x>v"]),
            ("/key?key=<x>list", &["<x>v"]),
            ("/key?key=<x>set", &["<x>v"]),
            ("/key?key=<x>zset", &["1.5", "<x>v"]),
            ("/cluster", &["Node 1", "Node 2", "Node 3"]),
        ] {
            let mut page = browser.get(&link.replace("<x>", "%3Cx%3E")).await;
            assert!(!page.body.contains("<x>"), "{link}: {}", page.body);
            page.body = page.body.replace("&#60;x&#62;", "<x>");
            page.check(200, parts);
        }
        assert!(!browser.get("/stream?stream=%3Cx%3E").await.check(404, &["does not exist"]).body.contains("<x>"));
        for link in
            ["/stream", "/stream/entry?stream=s&id=x", "/keys?db=16", &format!("/stream?stream={}", "s".repeat(1_025))]
        {
            browser.get(link).await.check(400, &["Invalid input"]);
        }
        assert_eq!(cluster.status(leader).last_log_index, before);
    });
}

#[test]
fn a_node_without_a_leader_shows_its_data_with_a_warning() {
    let mut cluster = Cluster::start(3, with_console);
    run(prepare(&mut Redis::connect(&cluster, 1), &["XADD s 1 customer Ada", "XLEN s"]));
    // On a busy machine, a member can be too slow for one page.
    cluster.eventually("the descriptions of all nodes", || {
        let page = run(Browser::new(&cluster, 1).get("/cluster"));
        (page.body.matches("no TLS").count() == 3 && page.body.contains("survives the loss of 1")).then_some(())
    });
    cluster.kill(2);
    cluster.kill(3);
    cluster.eventually("a node without a leader", || cluster.status(1).leader_id.is_none().then_some(()));
    let browser = Browser::new(&cluster, 1);
    run(browser.get("/stream?stream=s")).check(200, &["reaches no leader", "Ada"]);
    run(browser.get("/cluster")).check(200, &["No leader. Writes need 2 of the 3 voters.", "does not answer"]);
}

/// Waits until a page of a node has all `parts`. On a busy machine, a member can miss a heartbeat at any time.
fn wait_for(cluster: &Cluster, browser: &Browser<'_>, link: &str, parts: &[&str]) -> String {
    cluster.eventually(&format!("{parts:?} in {link}"), || {
        let body = run(browser.get(link)).body;
        parts.iter().all(|part| body.contains(part)).then_some(body)
    })
}

#[test]
fn every_page_shows_that_a_node_is_down() {
    let mut cluster = Cluster::start(3, with_console);
    let lines = ["XADD s 1 a b", "XGROUP CREATE s g 0", "ACL SETUSER reader on >secret ~* +@read"];
    run(prepare(&mut Redis::connect(&cluster, 1), &lines));
    let down = cluster.leader() % 3 + 1;
    cluster.kill(down);
    let silent = format!("Node {down} does not answer the leader.");
    let parts =
        ["dot warn", "The cluster is degraded.", &silent, "the loss of a voter: 2 of 3 members vote and answer."];
    for node in cluster.running() {
        let mut browser = Browser::new(&cluster, node);
        for link in ["/", "/streams", "/keys", "/cluster", "/group?stream=s&group=g", "/action?do=append", "/missing"] {
            wait_for(&cluster, &browser, link, &parts);
        }
        run(browser.log_in("reader", "secret")).check(303, &[]);
        let body =
            wait_for(&cluster, &browser, "/", &["The cluster is degraded.", "need the permission cluster|status"]);
        assert!(!body.contains(&silent), "{body}");
    }
    cluster.boot(down).expect("it starts");
    for node in 1..=3 {
        let body = wait_for(&cluster, &Browser::new(&cluster, node), "/", &["dot good"]);
        assert!(!body.contains("degraded"), "{body}");
    }
}

#[test]
fn three_members_are_degraded_until_all_of_them_vote() {
    let mut cluster = Cluster::start(1, with_console);
    let client = cluster.client([1]);
    for id in [2, 3] {
        cluster.join(id, with_console).expect("it starts");
        run(client.add_learner(id, peer(id))).expect("added");
    }
    let browser = Browser::new(&cluster, 1);
    wait_for(&cluster, &browser, "/", &["1 of 3 members votes and answers.", "millstream cluster promote 3"]);
    wait_for(&cluster, &browser, "/cluster", &["Only one node votes."]);
    run(client.change_voters([2, 3], [], Duration::from_secs(30))).expect("promoted");
    wait_for(&cluster, &browser, "/", &["dot good"]);
}

#[test]
fn lists_and_searches_continue_on_further_pages() {
    let cluster = Cluster::start(1, with_console);
    run(async {
        let redis = &mut Redis::connect(&cluster, 1);
        let lines = |n| {
            let kind = if n % 2 == 0 { "even" } else { "odd" };
            [
                format!("XADD s {n} item item-{n} kind {kind}"),
                format!("XADD item-{n} 1 a b"),
                format!("XGROUP CREATE s item-{n} 0"),
                format!("SET key:item-{n} v"),
                format!("RPUSH list item-{n}"),
                format!("HSET hash item-{n} v"),
            ]
        };
        let lines: Vec<_> = (100..300).flat_map(lines).collect();
        redis.ask_all(&lines.iter().map(String::as_str).collect::<Vec<_>>()).await;
        let browser = Browser::new(&cluster, 1);
        let all: Vec<u32> = (100..300).collect();
        let even: Vec<u32> = (100..300).step_by(2).collect();
        for (first, expected) in [
            ("/stream?stream=s", &all[..]),
            ("/stream?stream=s&from=150", &all[50..]),
            ("/stream?stream=s&field=kind&value=even", &even),
            ("/stream?stream=s&from=0&value=even", &even),
            ("/stream?stream=s&field=item&value=even", &[]),
            ("/streams?streams=item", &all),
            ("/stream/groups?stream=s", &all),
            ("/keys?match=item", &all),
            // Spaces at the ends of a search count only in double quotes.
            ("/stream?stream=s&field=kind+&value=+even", &even),
            ("/stream?stream=s&value=%22even+%22", &[]),
            ("/streams?streams=item+", &all),
            ("/stream/groups?stream=s&groups=item+", &all),
            ("/keys?match=item+", &all),
            ("/key?key=list", &all),
            ("/key?key=hash", &all),
        ] {
            let (mut found, mut link) = (Vec::new(), Some(first.to_owned()));
            while let Some(next) = link {
                let page = browser.get(&next).await;
                let items = page.check(200, &[]).body.split("item-").skip(1).filter(|rest| rest[3..].starts_with('<'));
                found.extend(items.map(|rest| rest[..3].parse::<u32>().expect("a number")));
                link = page.next();
            }
            found.sort_unstable();
            assert_eq!(found, expected, "{first}");
        }
    });
}

#[test]
fn a_search_ends_at_its_limit_and_is_continued() {
    let cluster = Cluster::start(1, with_console);
    run(async {
        let redis = &mut Redis::connect(&cluster, 1);
        prepare(redis, &["XADD s 1 customer Ada"]).await;
        // These are more bytes than one search examines.
        let large = format!("XADD s 2-* text {}", "x".repeat(1_000_000));
        for _ in 0..36 {
            prepare(redis, &[&large]).await;
        }
        let browser = Browser::new(&cluster, 1);
        let mut page = browser.get("/stream?stream=s&field=customer").await;
        page.check(200, &["No match in", "Continue the search"]);
        while let Some(next) = page.next() {
            page = browser.get(&next).await;
        }
        page.check(200, &["Ada"]);
    });
}
