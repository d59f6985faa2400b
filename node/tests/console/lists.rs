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
async fn create_stuck_groups(redis: &mut Redis) {
    let lines = |n| [format!("XADD s{n:04} 1 a b"), format!("XGROUP CREATE s{n:04} stuck{n:04} 0")];
    let lines: Vec<_> = (0..STREAMS).flat_map(lines).collect();
    for part in lines.chunks(500) {
        redis.ask_all(&part.iter().map(String::as_str).collect::<Vec<_>>()).await;
    }
}

#[test]
fn thousands_of_streams_and_groups_are_sorted_filtered_and_counted() {
    let cluster = Cluster::start(1, with_console);
    run(async {
        let redis = &mut Redis::connect(&cluster, 1);
        create_stuck_groups(redis).await;
        prepare(redis, &["XADD s2050 2 a b", "XADD s2050 3 a b", "XADD s1500 2 a b"]).await;
        prepare(redis, &["XGROUP CREATE s2050 paused $", "XGROUP PAUSE s2050 paused"]).await;
        prepare(redis, &["XGROUP CREATE s2099 failing 0", "XGROUP POLICY s2099 failing DEADLETTER dead"]).await;
        prepare(redis, &["XREADGROUP GROUP failing ada STREAMS s2099 >", "XFAIL s2099 failing ada no FATAL 1"]).await;
        prepare(redis, &["XREAD BLOCK 0 STREAMS dead 0", "ACL SETUSER team on >secret ~s15* +@read +scan"]).await;
        prepare(redis, &["SELECT 1", "XADD other-s2050 1 a b"]).await;
        let mut browser = Browser::new(&cluster, 1);

        let streams = browser.get("/streams").await;
        let longest = browser.get(&streams.link("Entries")).await;
        assert_eq!(names(longest.check(200, &["1 to 50 of 2,102"]))[..3], ["s2050", "s1500", "dead"]);
        let second = browser.get(&longest.link("Next page")).await;
        assert_eq!(names(second.check(200, &["51 to 100 of 2,102"]))[0], "s0047");
        assert_eq!(names(&browser.get(&second.link("Previous page")).await), names(&longest));
        assert_eq!(names(&browser.get(&longest.link("Entries")).await)[0], "dead");
        assert_eq!(names(&browser.get("/streams?streams=2050").await), ["s2050", "millstream://1/other-s2050"]);
        let beyond = browser.get("/streams?streams=2050&page=7").await;
        assert_eq!(names(&browser.get(&beyond.check(200, &["only 2 rows"]).link("Previous page")).await).len(), 2);

        let overview = browser.get("/").await;
        overview.check(200, &["1 to 50 of 2,102", "Stuck <b>2,100</b>"]);
        assert_eq!(names(&browser.get(&overview.link("Paused <b>1</b>")).await), ["paused"]);
        assert_eq!(names(&browser.get(&overview.link("Dead letters")).await), ["failing"]);
        let lagging = browser.get(&overview.link("Lag")).await;
        assert_eq!(names(lagging.check(200, &["1 to 50 of 2,100"]))[..2], ["stuck2050", "stuck1500"]);
        assert_eq!(names(&browser.get("/?streams=209&groups=ail").await), ["failing"]);
        assert_eq!(names(&browser.get("/stream/groups?stream=s2050&sort=name").await), ["paused", "stuck2050"]);
        for link in ["/streams?page=0", "/streams?page=201", "/streams?sort=lag", "/?show=nothing"] {
            browser.get(link).await.check(400, &["Invalid input"]);
        }

        browser.log_in("team", "secret").await.check(303, &[]);
        let own = browser.get(&streams.link("Entries")).await;
        assert_eq!(names(own.check(200, &["1 to 50 of 100"]))[..2], ["s1500", "s1501"]);
        browser.get("/").await.check(200, &["Stuck <b>100</b>"]);
    });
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
