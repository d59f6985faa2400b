//! Other sites, other host names, logins and permissions.

use std::time::Duration;

use millstream_node::config::{Administrator, Config, Secret};
use millstream_node::server::{Server, StartError};
use millstream_node::world::{Net, World};

use super::{Browser, FORM, exchange, with_console};
use crate::api::support::Node;
use crate::diagnostics::prepare;
use crate::resp::support::Redis;
use crate::support::{Cluster, run};

#[test]
fn the_console_is_off_by_default_and_refuses_an_open_public_address() {
    let folder = tempfile::tempdir().expect("a folder");
    let mut config = Config { data_dir: folder.path().join("data"), ..Config::single_node() };
    assert_eq!(config.console.listen, None);
    config.console.listen = Some("0.0.0.0:7424".into());
    let refused = Server::check(&World::real(), &config).expect_err("refused");
    assert!(matches!(&refused, StartError::Unprotected(problem) if problem.contains("0.0.0.0:7424")), "{refused}");
    config.security.administrator = Some(Administrator { name: "admin".into(), password: Secret::new("secret") });
    Server::check(&World::real(), &config).expect("accepted with users");
}

#[test]
fn other_hosts_and_sites_are_refused_without_users() {
    let cluster = Cluster::start(1, |config| {
        with_console(config);
        config.console.hosts = vec!["Console.Example".into(), String::new()];
    });
    run(async {
        let browser = Browser::new(&cluster, 1);
        for (host, status) in [
            ("localhost:7424", 200),
            ("127.0.0.1", 200),
            ("[::1]:80", 200),
            ("n1:7424", 200),
            ("console.example.:443", 200),
            ("other.example:7424", 421),
            ("localhost.other.example", 421),
            ("127.0.0.1.other.example", 421),
            ("other.example@localhost", 421),
            (":7424", 421),
        ] {
            let page = browser.send("GET /", &[&format!("Host: {host}")], "").await;
            assert_eq!(page.status, status, "{host}");
            assert!(page.header("content-security-policy").starts_with("default-src 'none'; script-src 'self';"));
        }
        assert_eq!(browser.send("GET /", &[], "").await.status, 421);
        for (destination, status) in [("document", 200), ("iframe", 403), ("script", 403), ("empty", 403)] {
            let headers = ["Host: localhost", "Sec-Fetch-Site: cross-site", &format!("Sec-Fetch-Dest: {destination}")];
            assert_eq!(browser.send("GET /", &headers, "").await.status, status, "{destination}");
        }

        for headers in [
            &[][..],
            &["Origin: null"],
            &["Origin: http://other.example"],
            &["Origin: http://localhost:3000"],
            &["Origin: http://localhost:7424", "Sec-Fetch-Site: same-site"],
        ] {
            let headers =
                [&["Host: localhost:7424", "Content-Type: application/x-www-form-urlencoded"], headers].concat();
            for request in ["POST /action?do=append&stream=s", "POST /login", "POST /logout"] {
                assert_eq!(
                    browser.send(request, &headers, "name=a&value=b").await.status,
                    403,
                    "{request} {headers:?}"
                );
            }
        }
        browser.get("/action?do=append&stream=s&name=a&value=b").await.check(200, &[]);
        assert_eq!(Redis::connect(&cluster, 1).ask("EXISTS s").await, ":0");
    });
}

#[test]
fn a_session_has_the_current_permissions_of_its_user() {
    let cluster = Cluster::start(1, with_console);
    run(async {
        let redis = &mut Redis::connect(&cluster, 1);
        prepare(redis, &["XADD orders 1 a b", "XADD salaries 1 a b", "SET orders:lock 1", "SET salaries:lock 1"]).await;
        prepare(redis, &["XGROUP CREATE orders billing 0", "XGROUP CREATE salaries payroll 0"]).await;
        prepare(redis, &["ACL SETUSER admin on >secret ~* +@all", "AUTH admin secret", "ACL SETUSER default off"])
            .await;
        prepare(redis, &["ACL SETUSER reader on >secret ~orders* +@read"]).await;

        let mut browser = Browser::new(&cluster, 1);
        assert_eq!(
            browser.get("/stream?stream=orders").await.header("location"),
            "/login?next=%2Fstream%3Fstream%3Dorders"
        );
        assert_eq!(browser.post("/action?do=append&stream=orders", "name=a&value=b").await.status, 303);
        assert_eq!(browser.log_in("reader", "wrong").await.check(403, &["is wrong"]).header("set-cookie"), "");
        browser.post("/login", &format!("user={}", "x".repeat(20_000))).await.check(413, &["too large"]);
        for (next, location) in
            [("%2Fkeys", "/keys"), ("%2F%2Fother.example", "/"), ("%2F%5Cother.example", "/"), ("http:x", "/")]
        {
            let page = browser.post(&format!("/login?next={next}"), "user=reader&password=secret").await;
            assert_eq!(page.header("location"), location);
        }
        assert!(browser.log_in("reader", "secret").await.header("set-cookie").ends_with("HttpOnly; SameSite=Lax"));

        for link in ["/", "/streams", "/keys"] {
            assert!(!browser.get(link).await.check(200, &["orders"]).body.contains("salaries"), "{link}");
        }
        for link in [
            "/cluster",
            "/usage",
            "/stream?stream=salaries",
            "/stream/groups?stream=salaries",
            "/stream/scheduled?stream=salaries",
            "/stream/entry?stream=salaries&id=1",
            "/stream/entry?stream=salaries&group=payroll&id=1",
            "/group?stream=salaries&group=payroll",
            "/group/policy?stream=salaries&group=payroll",
            "/group/dead-letters?stream=salaries&group=payroll",
            "/action?do=policy&stream=salaries&group=payroll",
            "/key?key=salaries:lock",
        ] {
            browser.get(link).await.check(403, &["has no permission"]);
        }
        for action in ["append", "trim", "acknowledge", "release", "pause", "resume", "policy", "move"] {
            let link = format!("/action?do={action}&stream=orders&group=billing&id=1");
            browser.post(&link, "name=a&value=b&length=0&to=end").await.check(403, &["has no permission"]);
        }
        assert_eq!(redis.ask("XLEN orders").await, ":1");
        assert!(redis.ask("ACL LOG 1").await.contains("\"reader\""));

        prepare(redis, &["ACL SETUSER reader +xadd"]).await;
        browser.act("do=append&stream=orders", "name=a&value=b").await.check(200, &["was appended"]);
        prepare(redis, &["ACL SETUSER reader resetpass >other"]).await;
        assert_eq!(browser.get("/").await.status, 303, "the session ends with its password");
        browser.log_in("reader", "other").await;
        assert_eq!(browser.get("/").await.status, 200);
        browser.post("/logout", "").await;
        assert_eq!(browser.get("/").await.status, 303, "the node has forgotten the cookie");
        browser.log_in("reader", "other").await;
        prepare(redis, &["ACL SETUSER reader off"]).await;
        assert_eq!(browser.get("/").await.status, 303);
    });
}

#[test]
fn a_session_that_has_ended_does_not_return_at_any_node() {
    let cluster = Cluster::start(3, with_console);
    run(async {
        let redis = &mut Redis::connect(&cluster, 1);
        prepare(redis, &["ACL SETUSER admin on >secret ~* +@all", "AUTH admin secret", "ACL SETUSER default off"])
            .await;
        let create = "ACL SETUSER reader on >secret ~* +@read";
        prepare(redis, &[create]).await;
        for (change, expected) in [
            ("ACL SETUSER reader +xadd >other", 200),
            ("ACL SETUSER reader off", 303),
            ("ACL DELUSER reader", 303),
            ("ACL SETUSER reader <secret", 303),
            ("ACL SETUSER reader nopass", 303),
        ] {
            let mut browsers = [1, 2, 3].map(|node| Browser::new(&cluster, node));
            for browser in &mut browsers {
                browser.log_in("reader", "secret").await;
                assert_eq!(browser.get("/").await.status, 200, "before {change}");
            }
            prepare(redis, &[change, create]).await;
            for (node, browser) in (1..).zip(&mut browsers) {
                // After this read, the node knows both changes.
                prepare(&mut Redis::connect(&cluster, node), &["AUTH admin secret", "XLEN orders"]).await;
                assert_eq!(browser.get("/").await.status, expected, "{change} at node {node}");
            }
        }
    });
}

/// The node shares the runtime of this test, and so its clock.
#[tokio::test]
async fn a_session_ends_12_hours_after_its_login_even_if_it_is_used() {
    let node = Node::start(|config| {
        config.console.listen = Some("localhost:7424".into());
        config.security.administrator = Some(Administrator { name: "admin".into(), password: Secret::new("secret") });
    })
    .await;
    let send = async |request: &str, cookie: &str, form: &str| {
        let io = node.network.connect("localhost:7424").await.expect("the console listens");
        let headers = ["Host: localhost:7424", "Origin: http://localhost:7424", FORM, &format!("Cookie: {cookie}")];
        exchange(io, request, &headers, form).await.expect("a response")
    };
    let skip = async |minutes| {
        tokio::time::pause();
        tokio::time::advance(Duration::from_mins(minutes)).await;
        tokio::time::resume();
    };
    let login = send("POST /login", "", "user=admin&password=secret").await;
    let (cookie, attributes) = login.check(303, &[]).header("set-cookie").split_once(';').expect("attributes");
    assert!(attributes.contains("Max-Age=43200;"), "{attributes}");

    skip(12 * 60 - 5).await;
    send("GET /streams", cookie, "").await.check(200, &["Log out"]);
    skip(5).await;
    assert_eq!(send("GET /streams", cookie, "").await.header("location"), "/login?next=%2Fstreams");
    let refused = send("POST /action?do=append&stream=s", cookie, "name=a&value=b").await;
    assert!(refused.header("location").starts_with("/login?"), "{refused:?}");
}
