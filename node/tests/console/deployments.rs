//! The console with TLS, behind a proxy, on a standby, and for entries in object storage.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use millstream_client::proto::admin as pb;
use millstream_client::{Connector, TlsConnector};
use millstream_node::config::{ClientCertificates, Config, TlsFiles};
use millstream_objects::MemoryStore;

use super::{Browser, FORM, Page, exchange, with_console};
use crate::diagnostics::prepare;
use crate::resp::support::Redis;
use crate::security::tls::{Ca, DAY};
use crate::support::{Cluster, run};

#[test]
fn the_console_demands_tls_and_a_client_certificate_like_the_other_ports() {
    let (ca, strangers) = (Ca::new("ours"), Ca::new("theirs"));
    let (now, node) = (SystemTime::now(), ca.sign("n1", true, SystemTime::now() + DAY));
    let cluster = Cluster::start(1, |config| {
        with_console(config);
        config.security.client_tls = Some(node.clone());
        config.security.client_certificates = ClientCertificates::Required;
    });
    run(async {
        let plain = cluster.client_options([1]).connector;
        let with_tls = |own: Option<TlsFiles>| {
            let files = own.as_ref().map(|own| (own.certificate.as_path(), own.key.as_path()));
            TlsConnector::from_files(node.ca.as_ref().expect("a CA"), files).expect("valid").over(plain.clone())
        };
        let post = async |connector: &dyn Connector, link: &str, form: &str| -> Option<Page> {
            let io = connector.connect("n1:7424").await.ok()?;
            exchange(io, &format!("POST {link}"), &["Host: n1:7424", "Origin: https://n1:7424", FORM], form).await
        };
        let (append, entry) = ("/action?do=append&stream=s", "name=a&value=b");
        assert!(post(&*plain, append, entry).await.is_none());
        for refused in [None, Some(strangers.sign("other", false, now + DAY)), Some(ca.sign("old", false, now - DAY))] {
            assert!(post(&with_tls(refused), append, entry).await.is_none());
        }

        let trusted = with_tls(Some(ca.sign("client", false, now + DAY)));
        post(&trusted, append, entry).await.expect("an answer").check(303, &[]);
        let review = post(&trusted, "/action?do=trim&stream=s", "length=0").await.expect("an answer");
        review.check(200, &["deletes 1 entry of 1."]);
        let logout = post(&trusted, "/logout", "").await.expect("an answer");
        assert!(logout.header("set-cookie").ends_with("; Secure"), "{logout:?}");
    });
}

#[test]
fn a_proxy_may_add_tls_but_must_pass_the_host_on() {
    let cluster = Cluster::start(1, |config| {
        with_console(config);
        config.console.hosts = vec!["console.example".into()];
    });
    run(async {
        let (redis, mut browser) = (&mut Redis::connect(&cluster, 1), Browser::new(&cluster, 1));
        prepare(redis, &["ACL SETUSER ada on >secret ~* +@all", "AUTH ada secret", "ACL SETUSER default off"]).await;
        let via = |host| {
            [
                host,
                "Origin: https://console.example",
                "Sec-Fetch-Site: same-origin",
                "X-Forwarded-Host: console.example",
                FORM,
            ]
        };
        let headers = via("Host: console.example");
        let login = browser.send("POST /login?next=%2Fstreams", &headers, "user=+ada+&password=secret").await;
        // The node does not know the scheme and the port of the proxy, so it must name neither.
        assert_eq!(login.header("location"), "/streams");
        let (cookie, attributes) = login.header("set-cookie").split_once(';').expect("attributes");
        assert!(attributes.ends_with("; Secure"), "{attributes}");
        cookie.clone_into(&mut browser.cookie);

        let (append, entry) = ("POST /action?do=append&stream=s", "name=a&value=b");
        let appended = browser.send(append, &headers, entry).await;
        assert!(appended.header("location").starts_with("/stream/entry?"), "{appended:?}");
        browser.send(append, &via("Host: n1:7424"), entry).await.check(403, &["other sites"]);
        browser.send(append, &via("Host: other.example"), entry).await.check(421, &["--console-host"]);
        assert_eq!(redis.ask("XLEN s").await, ":1");
    });
}

fn with_short_intervals(config: &mut Config) {
    with_console(config);
    config.archive.interval = Duration::from_millis(50);
    config.archive.check_interval = Duration::from_millis(200);
}

/// Starts a node that offloads each block of 100 entries on its own, and waits for the first base of its archive.
fn start_with_archive(store: &Arc<MemoryStore>) -> Cluster {
    let cluster = Cluster::start(1, |config| {
        with_short_intervals(config);
        config.archive.store = Some(store.clone());
        config.archive.segment_bytes = 1;
    });
    cluster.eventually("a base", || store.objects().keys().any(|path| path.contains("/base/")).then_some(()));
    cluster
}

#[test]
fn a_standby_shows_its_data_and_refuses_every_change() {
    let store = Arc::default();
    let source = start_with_archive(&store);
    let setup = ["XADD s 1 item pen", "XGROUP CREATE s g 0", "XREADGROUP GROUP g ada STREAMS s >", "SET last 1"];
    run(async { prepare(&mut Redis::connect(&source, 1), &setup).await });
    let mut standby = Cluster::prepare(1, |config| {
        with_short_intervals(config);
        config.archive.source = Some(store.clone());
    });
    standby.boot(1).expect("it starts");
    let ask = |request| run(async { Redis::connect(&standby, 1).ask(request).await });
    standby.eventually("the data", || (ask("EXISTS last") == ":1").then_some(()));
    let before = ask("XINFO STREAM s FULL");
    run(async {
        let browser = Browser::new(&standby, 1);
        browser.get("/").await.check(200, &["is a standby"]);
        browser.get("/stream?stream=s").await.check(200, &["pen"]);
        browser.get("/group?stream=s&group=g").await.check(200, &["ada"]);
        for (action, form) in [
            ("append", "name=a&value=b"),
            ("trim", "length=0&delete=all"),
            ("retention", "length=5"),
            ("policy", "lease=1m"),
            ("acknowledge", ""),
            ("cancel-job", ""),
            ("pause", ""),
        ] {
            let link = format!("/action?do={action}&stream=s&group=g&id=1-0");
            let review = browser.post(&link, form).await;
            let page = browser.post(&link, &format!("{form}&reviewed={}", review.hidden("reviewed"))).await;
            page.check(503, &["This site is a standby, and accepts no writes; use the site that it follows."]);
        }
    });
    assert_eq!(ask("XINFO STREAM s FULL"), before);
}

#[test]
fn offloaded_entries_are_shown_found_downloaded_and_deleted() {
    let cluster = start_with_archive(&Arc::default());
    let lines: Vec<_> = (1..=501).map(|n| format!("XADD s {n} item item-{n}.")).collect();
    run(async { Redis::connect(&cluster, 1).ask_all(&lines.iter().map(String::as_str).collect::<Vec<_>>()).await });
    let offload = |limits| {
        let request = pb::ConfigureOffloadRequest { stream: "s".into(), database: 0, limits };
        run(async { cluster.client([1]).archive(request, |_| {}).await }).expect("an answer")
    };
    offload(Some(pb::LocalLimits { max_bytes: Some(0), max_age_ms: None }));
    cluster.eventually("the segments", || (400 <= offload(None).offloaded_entries).then_some(()));
    run(async {
        let (redis, browser) = (&mut Redis::connect(&cluster, 1), Browser::new(&cluster, 1));
        browser.get("/stream?stream=s&from=95").await.check(200, &["In object storage", "item-95.", "item-105."]);
        browser.get("/stream/entry?stream=s&id=150").await.check(200, &["item-150."]);
        browser.get("/stream?stream=s&from=240&value=item-250.").await.check(200, &["id=250-0"]);
        assert_eq!(browser.get("/stream/download?stream=s").await.body.matches("{\"id\":").count(), 501);

        let refused = browser.post("/action?do=key-field&stream=s", "field=item").await;
        assert_eq!(refused.check(400, &["The stream has offloaded entries"]).marked(), "field");
        let cancelled = browser.act_after("do=cancel-job&stream=s&id=350", "", &["item=item-350."]).await;
        cancelled.check(200, &["1 entry was cancelled"]);
        let trimmed = browser.act_after("do=trim&stream=s", "before=151&delete=all", &["150 entries of 500"]).await;
        trimmed.check(200, &["150 entries were deleted"]);
        assert_eq!(redis.ask("XLEN s").await, ":350");
    });
}
