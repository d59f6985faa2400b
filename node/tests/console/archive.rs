//! The audit log, and the way from a search through a preview to an undo.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use millstream_objects::{Error, Listed, MemoryStore, ObjectStore};
use millstream_streams::State;
use tokio::sync::RwLock;

use super::{Browser, Page, with_console};
use crate::diagnostics::prepare;
use crate::resp::support::Redis;
use crate::support::{Cluster, run};

/// Downloads wait while a test holds `pause`.
#[derive(Debug, Default)]
struct PausableStore {
    memory: MemoryStore,
    pause: RwLock<()>,
}

#[async_trait::async_trait]
impl ObjectStore for PausableStore {
    fn location(&self) -> &str {
        self.memory.location()
    }

    async fn put(&self, path: &str, content: Bytes) -> Result<(), Error> {
        self.memory.put(path, content).await
    }

    async fn get(&self, path: &str, range: Option<Range<u64>>) -> Result<Bytes, Error> {
        drop(self.pause.read().await);
        self.memory.get(path, range).await
    }

    async fn list(&self, folder: &str, after: &str, limit: usize) -> Result<Vec<Listed>, Error> {
        self.memory.list(folder, after, limit).await
    }

    async fn delete(&self, path: &str) -> Result<(), Error> {
        self.memory.delete(path).await
    }
}

/// Starts a node, and waits for the first base of its archive.
fn start(store: &Arc<PausableStore>) -> Cluster {
    let cluster = Cluster::start(1, |config| {
        with_console(config);
        config.archive.interval = Duration::from_millis(50);
        config.archive.store = Some(store.clone());
    });
    cluster.eventually("a base", || store.memory.objects().keys().any(|path| path.contains("/base/")).then_some(()));
    cluster
}

impl Page {
    /// The address of the first form that is sent to `path`.
    fn form(&self, path: &str) -> String {
        let link = self.body.split('"').find(|part| part.starts_with(path));
        link.unwrap_or_else(|| panic!("no form for {path} in {}", self.body)).replace("&#38;", "&")
    }
}

impl Browser<'_> {
    async fn wait_for(&self, link: &str, part: &str) -> Page {
        for _ in 0..600 {
            let page = self.get(link).await;
            if page.body.contains(part) {
                return page;
            }
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        panic!("{part:?} is not in {:?}", self.get(link).await);
    }

    /// Sends a form, and returns the last page of its task.
    async fn run_task(&self, link: &str, form: &str) -> Page {
        self.wait_for(self.post(link, form).await.check(303, &[]).header("location"), "data-final").await
    }
}

#[test]
fn only_the_confirmation_of_a_preview_changes_a_key_and_it_runs_once() {
    let cluster = start(&Arc::default());
    run(async {
        let (redis, browser) = (&mut Redis::connect(&cluster, 1), Browser::new(&cluster, 1));
        browser.wait_for("/archive", "Any point").await;
        prepare(redis, &["SELECT 2", "XADD <s> 1 a b", "XADD <s> 2 a b", "DEL <s>", "XADD <s> 3 a b"]).await;
        let refused = browser.post("/archive", "since=soon&key=kept").await;
        assert_eq!(refused.check(400, &["Enter a duration", "value=\"kept\""]).marked(), "since");
        let refused = browser.post("/archive", "since=2020-02-29+05:30:00+%2B05:30&key=kept+").await;
        assert_eq!(refused.check(400, &["The key ends with a space."]).marked(), "key");
        assert_eq!(browser.get("/archive/audit?before=soon").await.marked(), "before");
        browser.post("/archive", "since=2999-01-01").await.check(400, &["in the future"]);
        browser.post("/archive/preview?index=1", "").await.check(400, &["The address must have"]);

        let found = browser.run_task("/archive", "since=1h").await;
        let preview = found.check(200, &["&#60;s&#62; in database 2"]).form("/archive/preview");
        let search = browser.get(&preview).await.form("/archive/task");
        browser.post(&search.replace("/task", "/undo"), "").await.check(400, &["needs a finished preview"]);
        let undo = browser.run_task(&preview, "").await.check(200, &["Undo for 1 key"]).form("/archive/undo");
        browser.get(&undo).await.check(200, &[]);
        assert_eq!(redis.ask("XLEN <s>").await, ":1");
        for _ in 0..2 {
            browser.run_task(&undo, "").await.check(200, &["has changed 1 key"]);
        }
        assert_eq!(redis.ask("XLEN <s>").await, ":3");
        assert_eq!(browser.get("/archive").await.body.matches("/archive/task").count(), 3);
        browser.get(&undo.replace("/undo", "/task")).await.check(200, &["You have confirmed"]);
    });
}

#[test]
fn a_preview_can_be_confirmed_for_15_minutes() {
    const MINUTE_MS: i64 = 60_000;
    let mut cluster = start(&Arc::default());
    let (preview, undo) = run(async {
        let (redis, browser) = (&mut Redis::connect(&cluster, 1), Browser::new(&cluster, 1));
        prepare(redis, &["XADD orders 1 a b", "DEL orders"]).await;
        let preview = browser.wait_for("/archive/audit", "/archive/preview").await.form("/archive/preview");
        let undo = browser.run_task(&preview, "").await.form("/archive/undo");
        (preview, undo)
    });
    let skip_to = |cluster: &mut Cluster, minutes| {
        cluster.set_wall_clock(1, minutes * MINUTE_MS);
        let offset_ms = || cluster.server(1).replica().with_state(State::time_offset).0;
        cluster.eventually("the step", || ((minutes - 1) * MINUTE_MS < offset_ms()).then_some(()));
    };
    skip_to(&mut cluster, 10);
    run(async {
        Browser::new(&cluster, 1).get(&undo.replace("/undo", "/task")).await.check(200, &["Undo for 1 key"]);
    });
    skip_to(&mut cluster, 16);
    run(async {
        let (redis, browser) = (&mut Redis::connect(&cluster, 1), Browser::new(&cluster, 1));
        let refused = browser.run_task(&undo, "").await;
        assert!(!refused.check(200, &["too old to confirm"]).body.contains("/archive/undo"));
        assert_eq!(redis.ask("EXISTS orders").await, ":0");

        let undo = browser.run_task(&preview, "").await.form("/archive/undo");
        browser.run_task(&undo, "").await.check(200, &["has changed 1 key"]);
        assert_eq!(redis.ask("XLEN orders").await, ":1");
    });
}

#[test]
fn the_archive_needs_the_permissions_of_its_calls_and_keys() {
    let cluster = start(&Arc::default());
    run(async {
        let (redis, admin) = (&mut Redis::connect(&cluster, 1), Browser::new(&cluster, 1));
        prepare(redis, &["ACL SETUSER reader on >secret ~orders* +@read", "XADD orders:old 1 a b"]).await;
        prepare(redis, &["RENAME orders:old salaries", "DEL salaries", "XADD orders:new 1 a b", "DEL orders:new"])
            .await;
        let preview =
            admin.wait_for("/archive/audit", "orders:new").await.check(200, &["salaries"]).form("/archive/preview");
        let undo = admin.run_task(&preview, "").await.form("/archive/undo");
        admin.run_task("/archive", "since=1h&key=salaries").await;

        let mut reader = Browser::new(&cluster, 1);
        reader.log_in("reader", "secret").await;
        for page in [
            reader.get("/archive").await,
            reader.get("/archive/audit").await,
            reader.post("/archive", "since=1h").await,
        ] {
            page.check(403, &["cluster|archive"]);
        }
        prepare(redis, &["ACL SETUSER reader +cluster|archive"]).await;
        for page in [reader.get("/archive/audit").await, reader.run_task("/archive", "since=1h").await] {
            page.check(200, &["orders:"]);
            assert!(!page.body.contains("salaries") && !page.body.contains("/archive/preview"), "{page:?}");
        }
        assert!(!reader.get("/archive").await.body.contains("salaries"));
        reader.post(&preview, "").await.check(403, &["cluster|recover"]);
        reader.post(&undo, "").await.check(404, &["no such task"]);
    });
}

#[test]
fn a_long_task_excludes_others_until_it_is_stopped() {
    let store = Arc::default();
    let cluster = start(&store);
    run(async {
        let (browser, paused) = (Browser::new(&cluster, 1), store.pause.write().await);
        let task = browser.post("/archive", "since=2020-01-01").await.header("location").to_owned();
        assert_eq!(browser.post("/archive", "since=2020-01-01").await.header("location"), task);
        browser.post("/archive", "since=1h").await.check(409, &["runs another task", &task]);
        let stop = browser.get(&task).await.check(200, &["Running"]).form("/archive/stop");
        browser.run_task(&stop, "").await.check(200, &["was stopped"]);
        drop(paused);
        browser.run_task("/archive", "since=1h").await.check(200, &["No destructive commands"]);
    });
}

#[test]
fn a_node_without_an_archive_says_so() {
    let cluster = Cluster::start(1, with_console);
    run(async {
        let browser = Browser::new(&cluster, 1);
        browser.get("/archive").await.check(200, &["has no archive"]);
        browser.get("/archive/audit").await.check(503, &["has no archive"]);
    });
}
