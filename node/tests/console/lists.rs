//! Long lists are sorted and filtered as a whole.

use super::{Browser, Page, with_console};
use crate::diagnostics::prepare;
use crate::resp::support::Redis;
use crate::support::{Cluster, run};

/// More than a node examines in one step.
const STREAMS: usize = 2_100;

/// The texts of the links that begin the rows.
fn names(page: &Page) -> Vec<&str> {
    let rows = page.check(200, &[]).body.split("<th scope=\"row\">").skip(1);
    rows.filter_map(|row| row.split_once("</a>")?.0.rsplit('>').next()).collect()
}

/// Creates streams with one old entry, and a group that has not read it.
fn create_stuck_groups(cluster: &Cluster) {
    let lines = |n| [format!("XADD s{n:04} 1 a b"), format!("XGROUP CREATE s{n:04} stuck{n:04} 0")];
    let lines: Vec<_> = (0..STREAMS).flat_map(lines).collect();
    for part in lines.chunks(500) {
        let part: Vec<_> = part.iter().map(String::as_str).collect();
        run(Redis::connect(cluster, 1).ask_all(&part));
    }
}

#[test]
fn thousands_of_streams_and_groups_are_sorted_filtered_and_counted() {
    let cluster = Cluster::start(1, with_console);
    create_stuck_groups(&cluster);
    run(async {
        let redis = &mut Redis::connect(&cluster, 1);
        prepare(redis, &["XADD s2050 2 a b", "XADD s2050 3 a b", "XADD s1500 2 a b"]).await;
        prepare(redis, &["XGROUP CREATE s2050 paused $", "XGROUP PAUSE s2050 paused"]).await;
        prepare(redis, &["XGROUP CREATE s2099 failing 0", "XGROUP POLICY s2099 failing DEADLETTER dead"]).await;
        prepare(redis, &["XREADGROUP GROUP failing ada STREAMS s2099 >", "XFAIL s2099 failing ada no FATAL 1"]).await;
        prepare(redis, &["XREAD BLOCK 0 STREAMS dead 0", "ACL SETUSER team on >secret ~s15* +@read +scan"]).await;
        prepare(redis, &["SELECT 1", "XADD other-s2050 1 a b"]).await;
    });
    let mut browser = Browser::new(&cluster, 1);

    let streams = run(browser.get("/streams"));
    let longest = run(browser.get(&streams.link("Entries")));
    assert_eq!(names(longest.check(200, &["1 to 50 of 2,102"]))[..3], ["s2050", "s1500", "dead"]);
    let second = run(browser.get(&longest.link("Next page")));
    assert_eq!(names(second.check(200, &["51 to 100 of 2,102"]))[0], "s0047");
    assert_eq!(names(&run(browser.get(&second.link("Previous page")))), names(&longest));
    assert_eq!(names(&run(browser.get(&longest.link("Entries"))))[0], "dead");
    assert_eq!(names(&run(browser.get("/streams?streams=2050"))), ["s2050", "millstream://1/other-s2050"]);
    let beyond = run(browser.get("/streams?streams=2050&page=7"));
    assert_eq!(names(&run(browser.get(&beyond.check(200, &["only 2 rows"]).link("Previous page")))).len(), 2);

    let overview = run(browser.get("/"));
    overview.check(200, &["1 to 50 of 2,102", "Stuck <b>2,100</b>"]);
    assert_eq!(names(&run(browser.get(&overview.link("Paused <b>1</b>")))), ["paused"]);
    assert_eq!(names(&run(browser.get(&overview.link("Dead letters")))), ["failing"]);
    let lagging = run(browser.get(&overview.link("Lag")));
    assert_eq!(names(lagging.check(200, &["1 to 50 of 2,100"]))[..2], ["stuck2050", "stuck1500"]);
    assert_eq!(names(&run(browser.get("/?streams=209&groups=ail"))), ["failing"]);
    assert_eq!(names(&run(browser.get("/stream/groups?stream=s2050&sort=name"))), ["paused", "stuck2050"]);
    for link in ["/streams?page=0", "/streams?page=201", "/streams?sort=lag", "/?show=nothing"] {
        run(browser.get(link)).check(400, &["Invalid input"]);
    }

    run(browser.log_in("team", "secret")).check(303, &[]);
    let own = run(browser.get(&streams.link("Entries")));
    assert_eq!(names(own.check(200, &["1 to 50 of 100"]))[..2], ["s1500", "s1501"]);
    run(browser.get("/")).check(200, &["Stuck <b>100</b>"]);
}

#[test]
fn usage_begins_with_the_user_who_is_busy_now() {
    let cluster = Cluster::start(1, with_console);
    run(async {
        let (idle, busy) = (&mut Redis::connect(&cluster, 1), &mut Redis::connect(&cluster, 1));
        prepare(idle, &["ACL SETUSER idle on >secret ~* +@all", "ACL SETUSER busy on >secret ~* +@all"]).await;
        prepare(idle, &["AUTH idle secret", "SET large 1", "SETRANGE large 999999 1"]).await;
        idle.ask_all(&["GET large"; 10]).await;
        prepare(busy, &["AUTH busy secret"]).await;
        let browser = Browser::new(&cluster, 1);
        browser.get("/usage").await.check(200, &["idle"]);
        busy.ask_all(&["EXISTS large"; 200]).await;
        let page = browser.get("/usage").await;
        let first = page.body.split("<th scope=\"row\">").nth(1).expect("a row");
        assert!(first.starts_with("busy<"), "{}", page.body);
    });
}
