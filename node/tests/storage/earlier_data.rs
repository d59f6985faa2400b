//! Data directories, backups and archives that the releases wrote (`fixtures/write_data.py`) open with all their content.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use millstream_client::proto::admin as pb;
use millstream_client::{Append, Client};
use millstream_node::archive::{Archive, Until};
use millstream_node::archiver::restore_archive;
use millstream_node::config::Engine;
use millstream_node::offline;
use millstream_node::replica::{self, Restore};
use millstream_node::world::World;
use millstream_objects::{ObjectStore, S3Options};
use millstream_streams::{ClusterHold, SetHold};

use crate::resp::support::{Redis, request, with_resp};
use crate::support::{Cluster, image, peer, run, unpack};

const HOUR_MS: u64 = 3_600_000;

/// The fixtures of one release.
struct Release {
    commit: &'static str,
    /// The number of recorded replies.
    replies: usize,
    connect: fn(&Cluster) -> Redis,
    /// Changes the data, which shows the parts of the state that no query returns.
    use_data: fn(&mut Cluster, &Recorded),
}

const VERSION_0_1: Release =
    Release { commit: "49c8cc1", replies: 4, connect: connect_without_user, use_data: use_streams_of_0_1 };
const VERSION_0_2: Release = Release { commit: "b2219df", replies: 5, connect: log_in, use_data: use_streams_of_0_2 };
const VERSION_0_3: Release = Release { commit: "e84e9cd", replies: 30, connect: log_in, use_data: use_data_of_0_3 };
const VERSION_0_4: Release = Release { commit: "a1b26087", replies: 39, connect: log_in, use_data: use_data_of_0_4 };
const VERSION_0_5: Release = Release { commit: "d0dfd138", replies: 45, connect: log_in, use_data: use_data_of_0_5 };
const VERSION_0_6: Release = Release { commit: "256ba467", replies: 50, connect: log_in, use_data: use_data_of_0_6 };
const VERSION_0_7: Release = Release { commit: "88f81133", replies: 62, connect: log_in, use_data: use_data_of_0_7 };

impl Release {
    fn fixture(&self, name: &str) -> PathBuf {
        Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("tests/fixtures/data-{}", self.commit)).join(name)
    }

    /// Extracts `NAME.tar.gz` into a directory.
    fn unpack(&self, name: &str, to: &Path) {
        unpack(&format!("data-{}/{name}.tar.gz", self.commit), to);
    }
}

/// What the node that wrote a fixture has answered.
struct Recorded {
    /// Milliseconds since the Unix epoch. `None` if nothing in the fixture has a deadline.
    written_at_ms: Option<u64>,
    /// Queries and their replies.
    replies: Vec<(String, String)>,
}

impl Recorded {
    fn read(path: &Path) -> Self {
        let text = std::fs::read_to_string(path).expect("the fixture exists");
        let time = text.lines().find_map(|line| line.strip_prefix("written at "));
        let replies = text.lines().filter_map(|line| line.split_once(" => "));
        Self {
            written_at_ms: time.map(|time| time.parse().expect("a number")),
            replies: replies.map(|(query, reply)| (query.to_owned(), reply.to_owned())).collect(),
        }
    }

    /// Makes the node's next start happen this long after the fixture was written, whatever today's date is.
    fn set_clock(&self, cluster: &mut Cluster, later_ms: u64) {
        if let Some(written_at_ms) = self.written_at_ms {
            let ahead_ms = (written_at_ms + later_ms).cast_signed() - World::real().clock.wall_ms().cast_signed();
            cluster.set_wall_clock(1, ahead_ms);
        }
    }

    fn compare(&self, client: &mut Redis) {
        let has_passed_ids = self.replies.iter().any(|(_, reply)| reply.contains("last-passed-id"));
        for (query, expected) in &self.replies {
            let expected = expected.replace(RADIX_TREE_OF_0_1, RADIX_TREE);
            let comparable = |reply: &str| {
                let reply = with_defaults_of_0_8(reply).replace(DEFAULTS_FIELDS_OF_0_7, "");
                let reply = reply.replace(POLICY_FIELDS_OF_0_7, "").replace(POLICY_COUNTERS_OF_0_7, "");
                without_seen_times(&reply.replace(POLICY_FIELDS_OF_0_4, "").replace(POLICY_FIELDS_OF_0_5, ""))
            };
            let reply = if has_passed_ids { run(client.ask(query)) } else { with_earlier_positions(client, query) };
            assert_eq!(comparable(&reply), comparable(&expected), "{query}");
        }
    }
}

/// A reply as it is when the upgrade has replaced the earlier defaults.
fn with_defaults_of_0_8(reply: &str) -> String {
    reply
        .replace(r#""idmp-maxsize" :100 "#, r#""idmp-maxsize" :10000 "#)
        .replace(r#""backoff-min" nil "backoff-max" nil"#, r#""backoff-min" :1000 "backoff-max" :60000"#)
}

/// Sends a query. Before 0.6.0, `last-delivered-id` was the id that is now `last-passed-id`.
fn with_earlier_positions(client: &mut Redis, query: &str) -> String {
    const PASSED: &str = r#" "last-passed-id" "#;
    let reply = run(client.ask(query));
    if let Some((earlier_fields, _)) = reply.split_once(PASSED) {
        return format!("{earlier_fields}]");
    }
    let is_described = |(stream, _): &(&str, &str)| query.starts_with(&format!("XINFO STREAM {stream} "));
    let Some((stream, group)) = [("jobs", "workers"), ("tasks", "fair")].into_iter().find(is_described) else {
        return reply;
    };
    let (policy, field) =
        (run(client.ask(&format!("XINFO POLICY {stream} {group}"))), format!(r#""{group}" "last-delivered-id" "#));
    match (policy.split_once(PASSED), reply.split_once(&field)) {
        (Some((_, later_fields)), Some((before, rest))) => {
            let id = later_fields.split(' ').next().expect("an id");
            format!("{before}{field}{id} {}", rest.split_once(' ').expect("more fields").1)
        }
        _ => reply,
    }
}

/// XINFO STREAM of 0.1.0 reported the same radix tree for every stream with entries.
const RADIX_TREE_OF_0_1: &str = r#""length" :122 "radix-tree-keys" :1 "radix-tree-nodes" :2"#;
const RADIX_TREE: &str = r#""length" :122 "radix-tree-keys" :2 "radix-tree-nodes" :3"#;

/// The fields that 0.4.0 has added to XINFO POLICY, with their values for an earlier policy.
const POLICY_FIELDS_OF_0_4: &str = concat!(
    r#" "jitter" nil "breaker-failures" nil "breaker-pause" nil "filter" [] "rate" nil "rate-period" nil "rate-by" nil "burst" nil"#,
    r#" "priority" nil "fair-by" nil "lookahead" nil "filtered" :0 "deferred" :0 "circuit-open" :0 "rate-limited" :0"#
);
const POLICY_FIELDS_OF_0_5: &str = r#" "tenant-in-flight" nil "waiting" :0"#;
/// What 0.7.0 has added to a policy, and to the counters of XINFO POLICY.
const POLICY_FIELDS_OF_0_7: &str = r#" "max-wait" nil "deadline" nil"#;
const POLICY_COUNTERS_OF_0_7: &str = r#" "expired" :0"#;
/// What 0.7.0 has added to each pattern of XDEFAULTS LIST.
const DEFAULTS_FIELDS_OF_0_7: &str = r#" "key-field" nil"#;

/// Connects to the node as the administrator.
fn log_in(cluster: &Cluster) -> Redis {
    cluster.eventually("a node that has applied its log", || {
        run(async {
            let mut client = Redis::connect(cluster, 1);
            let replies = client.ask_all(&["AUTH admin admin-password", "XLEN orders"]).await;
            (replies == ["OK", ":122"]).then_some(client)
        })
    })
}

/// 0.1.0 had no users.
fn connect_without_user(cluster: &Cluster) -> Redis {
    cluster.eventually("a node that has applied its log", || {
        run(async {
            let mut client = Redis::connect(cluster, 1);
            (client.ask("XLEN orders").await == ":122").then_some(client)
        })
    })
}

fn boot(cluster: &mut Cluster, connect: fn(&Cluster) -> Redis) -> Redis {
    cluster.boot(1).expect("the node starts");
    cluster.leader();
    let client = connect(cluster);
    // A restore holds the cluster, because its data has deadlines.
    if cluster.status(1).hold.is_some() {
        let command = SetHold { expected: Some(ClusterHold::Restored), hold: None }.into();
        run(cluster.server(1).replica().writes().propose(None, command)).expect("released");
    }
    client
}

/// A new leader reports the start of its term as the time at which it has seen a consumer.
fn without_seen_times(reply: &str) -> String {
    let parts = reply.split(r#""seen-time" :"#).map(|part| part.trim_start_matches(|c: char| c.is_ascii_digit()));
    parts.collect()
}

/// Compares the node's replies with those of the node that wrote the data, then uses the data. Returns the running node.
fn check_content(release: &Release, mut cluster: Cluster, replies: &str) -> Cluster {
    let recorded = Recorded::read(&release.fixture(replies));
    assert_eq!(recorded.replies.len(), release.replies);
    recorded.set_clock(&mut cluster, 60_000);
    recorded.compare(&mut boot(&mut cluster, release.connect));
    assert_eq!(cluster.status(1).store_format, 2);
    // The same with a checkpoint that this version has added.
    cluster.stop(1);
    let report = offline::verify(&World::real(), &cluster.data_dir(1), None, &mut |_, _| ()).expect("can be checked");
    assert!(report.fine, "{report:#?}");
    recorded.compare(&mut boot(&mut cluster, release.connect));
    (release.use_data)(&mut cluster, &recorded);
    cluster
}

/// Checks that the reply to each request starts with the expected text.
fn expect_replies(client: &mut Redis, requests: &[(&str, &str)]) {
    for (line, expected) in requests {
        let reply = run(client.ask(line));
        assert!(reply.starts_with(expected), "{line}: {reply}");
    }
}

/// Uses the streams and users that all fixtures since 0.2.0 have.
fn use_streams(cluster: &Cluster) {
    let requests = [
        ("XADD payments IDMP till first * total 9", r#""9000000000000-1""#),
        ("XADD payments IDMP till second * total 9", r#""9000000000000-2""#),
        ("AUTH former former-password", "-WRONGPASS"),
        ("AUTH reader reader-password", "OK"),
        ("XLEN orders", ":122"),
        ("XDEL orders 2", "-NOPERM"),
        ("AUTH worker worker-password", "OK"),
        ("XLEN payments", "-NOPERM"),
    ];
    expect_replies(&mut log_in(cluster), &requests);
}

fn use_streams_of_0_1(cluster: &mut Cluster, _: &Recorded) {
    let requests = [
        // Unlike 0.2.0, that version applied the releases of released entries.
        ("XPENDING orders billing 3 4 9", r#"[["3-0" "" :-1 :9] ["4-0" "" :-1 :9]]"#),
        ("XREADGROUP GROUP billing ada COUNT 2 CLAIM 9000000000000 STREAMS orders >", r#"[["orders" [["2-0" "#),
        ("XPENDING orders billing 3 4 9", r#"[["3-0" "ada" "#),
        ("XREADGROUP GROUP billing ada COUNT 1 STREAMS orders >", r#"[["orders" [["11-0" "#),
        // Users are added after the upgrade.
        ("ACL SETUSER admin on >admin-password ~* +@all", "OK"),
        ("ACL SETUSER worker on >worker-password ~orders +@stream", "OK"),
        ("ACL SETUSER reader on >reader-password %R~* +@read", "OK"),
    ];
    expect_replies(&mut connect_without_user(cluster), &requests);
    use_streams(cluster);
}

fn use_streams_of_0_2(cluster: &mut Cluster, _: &Recorded) {
    use_streams(cluster);
    let requests = [
        ("AUTH worker worker-password", "OK"),
        // That version ignored the releases of released entries, before and after the checkpoint.
        ("XPENDING orders billing 2 4 9", r#"[["2-0" "" :-1 :4] ["3-0" "" :-1 :4] ["4-0" "" :-1 :1]]"#),
        ("XREADGROUP GROUP billing ada COUNT 2 CLAIM 9000000000000 STREAMS orders >", r#"[["orders" [["2-0" "#),
        ("XPENDING orders billing 3 4 9", r#"[["3-0" "" :-1 :4] ["4-0" "ada" "#),
        ("XNACK orders billing FAIL IDS 2 3 3", ":2"),
        ("XADD orders 125-* number 126", r#""125-1""#),
    ];
    expect_replies(&mut log_in(cluster), &requests);
}

fn use_data_of_0_3(cluster: &mut Cluster, recorded: &Recorded) {
    use_streams(cluster);
    let mut client = log_in(cluster);
    run(client.send(&request(&[&b"GET"[..], b"binary\xff"])));
    assert_eq!(run(client.reply()), r#""\x00\xfe""#);
    let requests = [
        // SCRIPT LOAD has stored the first script, and EVAL the second.
        ("EVALSHA da8455f0535fd532821b3713a4eccd80fc4b8457 1 counter", ":43"),
        ("EVALSHA 9e8ca2f8c84ec1a2aff35b05f72f6a2ea2e2a7c8 1 counter", ":44"),
        ("FCALL one 0", ":1"),
        ("FCALL two 0", ":2"),
        ("XREADGROUP GROUP paused ada STREAMS jobs >", "nil"),
        // Entry 1 is in its backoff, 2 was redriven, and 6 waits for 5, which has the same key.
        ("XREADGROUP GROUP workers bob STREAMS jobs >", r#"[["jobs" [["2-0" ["key" "b"]] ["8-0" ["key" "g"]]]]]"#),
        ("XACK jobs workers 5", ":1"),
        ("XREADGROUP GROUP workers bob STREAMS jobs >", r#"[["jobs" [["6-0" ["key" "e"]]]]]"#),
        ("XREDRIVE dead jobs workers", r#"["0-0" :2 :0]"#),
        ("XREADGROUP GROUP workers bob STREAMS jobs >", r#"[["jobs" [["3-0" ["key" "c"]] ["4-0" ["key" "d"]]]]]"#),
        ("AUTH listener listener-password", "OK"),
        ("PUBLISH news hello", ":0"),
        ("PUBLISH other hello", "-NOPERM"),
    ];
    expect_replies(&mut client, &requests);

    // The deadlines of one hour pass, and those of nine hours do not.
    cluster.stop(1);
    recorded.set_clock(cluster, 2 * HOUR_MS);
    let mut client = boot(cluster, log_in);
    for (line, expected) in [
        ("XLEN later", ":2"),
        ("XREADGROUP GROUP workers bob STREAMS jobs >", r#"[["jobs" [["1-0" ["key" "a"]]]]]"#),
        ("MGET lock session", r#"[nil "token"]"#),
        ("SELECT 3", "OK"),
        ("EXISTS orders", ":0"),
    ] {
        cluster.eventually(&format!("{expected} for {line}"), || (run(client.ask(line)) == expected).then_some(()));
    }
}

fn use_data_of_0_4(cluster: &mut Cluster, recorded: &Recorded) {
    let mut client = log_in(cluster);
    let scheduled = run(client.ask("XSCHEDULE LIST reminders"));
    for key in ["first", "second"] {
        let ticket = run(client.ask(&format!("XSCHEDULE ADD reminders IDMP shop {key} DELAY 1 number 9")));
        assert!(scheduled.contains(&ticket), "{ticket} in {scheduled}");
    }
    // Each tenant has had its one delivery of this hour.
    expect_replies(&mut client, &[("XREADGROUP GROUP fair bob STREAMS tasks >", "nil")]);

    // Two hours pass.
    use_data_of_0_3(cluster, recorded);
    let mut client = log_in(cluster);
    for (line, expected) in [
        ("HMGET fields short persisted long", r#"[nil "2" "3"]"#),
        ("XREADGROUP GROUP fair bob STREAMS tasks >", r#"[["tasks" [["2-0" ["tenant" "a" "urgency" "1"]]]]]"#),
    ] {
        cluster.eventually(&format!("{expected} for {line}"), || (run(client.ask(line)) == expected).then_some(()));
    }
}

fn use_data_of_0_5(cluster: &mut Cluster, recorded: &Recorded) {
    let mut client = log_in(cluster);
    run(async {
        let options = cluster.client_options([1]).with_user("admin", "admin-password");
        let library = Client::connect(options).expect("valid options");
        for key in ["before", "after"] {
            library.with_request_key(key).append(Append::to("keyed").field("key", key)).await.expect("repeated");
        }
    });
    let read = "XREADGROUP GROUP fair bob STREAMS tenants:a >";
    let requests = [
        ("XLEN keyed", ":2"),
        ("XADD full * a b", "-FULL"),
        ("XADD limited:a 1 a b", r#""1-0""#),
        ("XADD limited:a 2 a b", "-FULL"),
        // Each tenant has its one entry in flight. Entry 2 was trimmed while it waited, and 5 and 7 are deferred.
        (read, "nil"),
        ("XACK tenants:a fair 1", ":1"),
    ];
    expect_replies(&mut client, &requests);
    for id in [3, 4, 5, 7] {
        let entry = format!(r#"[["tenants:a" [["{id}-0" ["tenant" "a"]]]]]"#);
        expect_replies(&mut client, &[(read, &entry), (&format!("XACK tenants:a fair {id}"), ":1")]);
    }
    // Only the node with an archive could undo a trim.
    if run(client.ask("EXISTS old")) == ":1" {
        let entries = r#"[["merged" [["1-0" ["a" "b"]] ["3-0" ["a" "b"]]]]]"#;
        expect_replies(&mut client, &[("XREADGROUP GROUP g ada STREAMS merged >", entries)]);
    }
    use_data_of_0_4(cluster, recorded);
}

fn use_data_of_0_6(cluster: &mut Cluster, recorded: &Recorded) {
    let mut client = log_in(cluster);
    expect_replies(&mut client, &[("XREADGROUP GROUP g bob STREAMS leased:before leased:after > >", "nil")]);

    // Two hours pass, which ends the shortened leases.
    use_data_of_0_5(cluster, recorded);
    let mut client = log_in(cluster);
    for stream in ["leased:before", "leased:after", "lost:before", "lost:after"] {
        let read = format!("XREADGROUP GROUP g bob STREAMS {stream} >");
        cluster.eventually(&read, || run(client.ask(&read)).contains(r#"["1-0" ["a" "b"]]"#).then_some(()));
    }
    // The retention still waits for the next group.
    expect_replies(&mut client, &[("XLEN tenants:before", ":1"), ("XLEN tenants:after", ":1")]);
}

fn use_data_of_0_7(cluster: &mut Cluster, recorded: &Recorded) {
    // As in 0.7.0, a restore drops the finalization of the old cluster.
    cluster
        .server(1)
        .replica()
        .with_state(|state| assert_eq!(state.finalization().is_some(), state.restored_at() == 0));
    // The names of two teams, and the hashes of the scripts that they have loaded.
    let teams =
        [("before", "7274cf97786d69e0a161c0e51c63e5a7dc68c3c9"), ("after", "7567f90350d082e11420ad13079f32d4ec7e0698")];
    for (name, script) in teams {
        let mut client = log_in(cluster);
        let quoted = format!(r#""{name}""#);
        let requests: [(&str, &str); _] = [
            (&format!("XADD events:{name} IFKEYLAST 0 302 customer new"), "-CONFLICT"),
            (&format!("XADD events:{name} IFKEYLAST 296 302 customer 2"), r#""302-0""#),
            // That key was erased.
            (&format!("XADD events:{name} IFKEYLAST 0 303 customer 3"), r#""303-0""#),
            (&format!("XERASE events:{name} 4"), ":43"),
            (&format!("AUTH {name} team-password"), "OK"),
            (&format!("EVALSHA {script} 0"), &quoted),
            (&format!("FCALL {name} 0"), &quoted),
            // The team has as many keys as its quota allows, and can work off its backlog.
            (&format!("SET {name}:new 1"), "-OOM"),
            (&format!("XACK {name}:jobs g 1"), ":1"),
            (&format!("XREADGROUP GROUP g ada STREAMS {name}:jobs >"), &format!(r#"[["{name}:jobs" [["2-0" "#)),
            (&format!("DEL {name}:list {name}:hash"), ":2"),
            (&format!("SET {name}:new 1"), "OK"),
        ];
        expect_replies(&mut client, &requests);
    }

    // Two hours pass, in which the debounced entry and one tick are due, and an entry expires.
    use_data_of_0_6(cluster, recorded);
    let mut client = log_in(cluster);
    for (name, _) in teams {
        let ticks = cluster.eventually("the scheduled entries", || {
            let ticks = run(client.ask(&format!("XRANGE ticks:{name} - +")));
            (ticks.contains(r#""version" "2""#) && ticks.contains(r#""kind" "daily""#)).then_some(ticks)
        });
        assert!(!ticks.contains("paused") && !ticks.contains(r#""version" "1""#), "{ticks}");
        expect_replies(&mut client, &[(&format!("XREADGROUP GROUP g ada STREAMS expiring:{name} >"), "nil")]);
        cluster.eventually("a dead letter", || (run(client.ask(&format!("XLEN late:{name}"))) == ":1").then_some(()));
    }
}

fn check_directory(release: &Release, name: &str, engine: Engine) {
    let cluster = Cluster::prepare(1, |config| {
        with_resp(config);
        config.engine = engine;
    });
    let path = cluster.data_dir(1);
    release.unpack(name, &path);

    let before = image(&path);
    let report = offline::verify(&World::real(), &path, None, &mut |_, _| ()).expect("can be checked");
    assert!(report.fine, "{report:#?}");
    assert!(image(&path) == before, "the check has changed the directory");
    let checkpoint = report.parts.iter().find(|checked| checked.part == "checkpoint").expect("the part");
    let count = |what: &str| checkpoint.counts.iter().find(|(name, _)| *name == what).expect("the count").1;
    assert!(120 < count("log index") && 10 < count("proposals behind it"), "{checkpoint:?}");
    check_content(release, cluster, &format!("{name}.txt"));
}

fn restore_into(cluster: &Cluster) -> Restore {
    Restore {
        data_dir: cluster.data_dir(1),
        node_id: 1,
        peer_advertise: peer(1),
        engine: Engine::default(),
        segment_bytes: 1 << 20,
        with_users: true,
        is_held: false,
    }
}

/// Restores a backup file to a node that has not started yet.
fn restore(file: &Path, cluster: &Cluster) {
    let offloaded = replica::Offloaded::Restored(&cluster.configs[&1].archive);
    run(replica::restore(&World::real(), file, &restore_into(cluster), offloaded)).expect("restored");
}

fn check_backup(release: &Release) {
    let cluster = Cluster::prepare(1, with_resp);
    restore(&release.fixture("redb.backup"), &cluster);
    check_content(release, cluster, "redb.txt");
}

/// The fixture whose stream `old` has two segments.
struct Offloaded {
    /// Contains `data`, `archive` and `backup`.
    directory: tempfile::TempDir,
    store: Arc<dyn ObjectStore>,
}

impl Offloaded {
    const ENTRIES: u64 = 180;

    fn unpack(release: &Release) -> Self {
        let directory = tempfile::tempdir().expect("a directory");
        release.unpack("offloaded", directory.path());
        let store =
            millstream_objects::open(&directory.path().join("archive").to_string_lossy(), &S3Options::default());
        Self { directory, store: store.expect("a directory") }
    }

    /// A node without data that only reads the segments.
    fn prepare_reader(&self) -> Cluster {
        Cluster::prepare(1, |config| {
            with_resp(config);
            config.archive.segments_from = Some(self.store.clone());
        })
    }

    /// Restores the end of the archive to a node that has not started yet.
    fn restore_archive(&self) -> Cluster {
        let cluster = self.prepare_reader();
        let restored = run(async {
            let archive = Archive::select(&self.store, None).await?;
            restore_archive(&World::real(), archive, Until::End, &restore_into(&cluster), Arc::new(drop)).await
        });
        assert!(2 <= restored.expect("restored").segments);
        cluster
    }
}

fn old_text(entry: u64) -> String {
    format!("{entry:x>50000}")
}

/// Checks that the stream `old` has exactly the entries from 1 to `last`.
fn check_old_entries(cluster: &Cluster, last: u64) {
    let mut client = log_in(cluster);
    assert_eq!(run(client.ask("XLEN old")), format!(":{last}"));
    for entry in 1..=last {
        let read =
            || Some(run(client.ask(&format!("XRANGE old {entry} {entry}")))).filter(|it| !it.starts_with("-TRYAGAIN"));
        let reply = cluster.eventually("the download of a segment", read);
        assert!(reply == format!(r#"[["{entry}-0" ["text" "{}"]]]"#, old_text(entry)), "{entry}: {reply:.200}");
    }
}

fn check_backup_with_segments(release: &Release) {
    let fixture = Offloaded::unpack(release);
    let cluster = fixture.prepare_reader();
    restore(&fixture.directory.path().join("backup"), &cluster);
    check_old_entries(&check_content(release, cluster, "offloaded.txt"), Offloaded::ENTRIES);
}

fn check_archive(release: &Release) {
    let fixture = Offloaded::unpack(release);
    check_old_entries(&check_content(release, fixture.restore_archive(), "offloaded.txt"), Offloaded::ENTRIES);
}

fn check_continued_archive(release: &Release) {
    let fixture = Offloaded::unpack(release);
    let cluster = Cluster::prepare(1, |config| {
        with_resp(config);
        config.engine = Engine::Sled;
        config.archive.store = Some(fixture.store.clone());
        config.archive.check_interval = Duration::from_millis(200);
        config.archive.segment_bytes = 1;
    });
    std::fs::rename(fixture.directory.path().join("data"), cluster.data_dir(1)).expect("moved");
    let mut cluster = check_content(release, cluster, "offloaded.txt");
    check_old_entries(&cluster, Offloaded::ENTRIES);

    let mut redis = log_in(&cluster);
    let last = Offloaded::ENTRIES + 10;
    for entry in Offloaded::ENTRIES + 1..=last {
        assert_eq!(run(redis.ask(&format!("XADD old {entry} text {}", old_text(entry)))), format!(r#""{entry}-0""#));
    }
    assert_eq!(run(redis.ask("ACL SETUSER default on nopass ~* +@all")), "OK");
    let client = cluster.client([1]);
    cluster.eventually("a segment with new entries", || {
        let request = pb::ConfigureOffloadRequest { stream: "old".into(), database: 0, limits: None };
        run(client.archive(request, |_| {})).ok().filter(|info| Offloaded::ENTRIES < info.offloaded_entries)
    });
    let index = cluster.status(1).applied_index;
    cluster.eventually("an archive with all entries and without problems", || {
        cluster.status(1).archive.filter(|archive| index <= archive.log_index && archive.problems.is_empty())
    });
    // Replays the log of both versions from the first base, and compares the digests.
    let verified = run(client.archive(pb::VerifyArchiveRequest { all: true }, |_| {})).expect("intact");
    assert!(0 < verified.digests_compared && 300 < verified.log_entries, "{verified:?}");
    cluster.stop(1);

    let mut restored = fixture.restore_archive();
    boot(&mut restored, log_in);
    check_old_entries(&restored, last);
}

#[test]
fn a_directory_of_0_1_with_redb_opens() {
    check_directory(&VERSION_0_1, "redb", Engine::Redb);
}

#[test]
fn a_directory_of_0_1_with_sled_opens() {
    check_directory(&VERSION_0_1, "sled", Engine::Sled);
}

#[test]
fn a_backup_of_0_1_is_restored() {
    check_backup(&VERSION_0_1);
}

#[test]
fn a_directory_of_0_2_with_redb_opens() {
    check_directory(&VERSION_0_2, "redb", Engine::Redb);
}

#[test]
fn a_directory_of_0_2_with_sled_opens() {
    check_directory(&VERSION_0_2, "sled", Engine::Sled);
}

#[test]
fn a_backup_of_0_2_is_restored() {
    check_backup(&VERSION_0_2);
}

#[test]
fn a_directory_of_0_3_with_redb_opens() {
    check_directory(&VERSION_0_3, "redb", Engine::Redb);
}

#[test]
fn a_directory_of_0_3_with_sled_opens() {
    check_directory(&VERSION_0_3, "sled", Engine::Sled);
}

#[test]
fn a_backup_of_0_3_is_restored() {
    check_backup(&VERSION_0_3);
}

#[test]
fn a_directory_of_0_4_with_redb_opens() {
    check_directory(&VERSION_0_4, "redb", Engine::Redb);
}

#[test]
fn a_directory_of_0_4_with_sled_opens() {
    check_directory(&VERSION_0_4, "sled", Engine::Sled);
}

#[test]
fn a_backup_of_0_4_is_restored() {
    check_backup(&VERSION_0_4);
}

#[test]
fn a_backup_of_0_4_with_segments_is_restored() {
    check_backup_with_segments(&VERSION_0_4);
}

#[test]
fn an_archive_of_0_4_with_segments_is_restored() {
    check_archive(&VERSION_0_4);
}

#[test]
fn a_node_of_0_4_continues_its_archive() {
    check_continued_archive(&VERSION_0_4);
}

#[test]
fn a_directory_of_0_5_with_redb_opens() {
    check_directory(&VERSION_0_5, "redb", Engine::Redb);
}

#[test]
fn a_directory_of_0_5_with_sled_opens() {
    check_directory(&VERSION_0_5, "sled", Engine::Sled);
}

#[test]
fn a_backup_of_0_5_is_restored() {
    check_backup(&VERSION_0_5);
}

#[test]
fn a_backup_of_0_5_with_segments_is_restored() {
    check_backup_with_segments(&VERSION_0_5);
}

#[test]
fn an_archive_of_0_5_with_segments_is_restored() {
    check_archive(&VERSION_0_5);
}

#[test]
fn a_node_of_0_5_continues_its_archive() {
    check_continued_archive(&VERSION_0_5);
}

#[test]
fn a_directory_of_0_6_with_redb_opens() {
    check_directory(&VERSION_0_6, "redb", Engine::Redb);
}

#[test]
fn a_directory_of_0_6_with_sled_opens() {
    check_directory(&VERSION_0_6, "sled", Engine::Sled);
}

#[test]
fn a_backup_of_0_6_is_restored() {
    check_backup(&VERSION_0_6);
}

#[test]
fn a_restored_cluster_is_no_new_one_and_keeps_its_way_back() {
    let mut cluster = Cluster::prepare(1, |config| {
        with_resp(config);
        config.manual_upgrade = true;
    });
    restore(&VERSION_0_6.fixture("redb.backup"), &cluster);
    boot(&mut cluster, VERSION_0_6.connect);
    let replica = cluster.server(1).replica();
    // An automatic finish would come before the registration.
    cluster.eventually("a registration", || replica.with_state(|state| state.node(1).map(|_| ())));
    let reminder = replica.members().unfinished_upgrade().expect("the upgrade waits");
    assert!(reminder.contains("run `millstream cluster finish-upgrade`"), "{reminder}");
}

#[test]
fn a_backup_of_0_6_with_segments_is_restored() {
    check_backup_with_segments(&VERSION_0_6);
}

#[test]
fn an_archive_of_0_6_with_segments_is_restored() {
    check_archive(&VERSION_0_6);
}

#[test]
fn a_node_of_0_6_continues_its_archive() {
    check_continued_archive(&VERSION_0_6);
}

#[test]
fn a_directory_of_0_7_with_redb_opens() {
    check_directory(&VERSION_0_7, "redb", Engine::Redb);
}

#[test]
fn a_directory_of_0_7_with_sled_opens() {
    check_directory(&VERSION_0_7, "sled", Engine::Sled);
}

#[test]
fn a_backup_of_0_7_is_restored() {
    check_backup(&VERSION_0_7);
}

#[test]
fn a_backup_of_0_7_with_segments_is_restored() {
    check_backup_with_segments(&VERSION_0_7);
}

#[test]
fn an_archive_of_0_7_with_segments_is_restored() {
    check_archive(&VERSION_0_7);
}

#[test]
fn a_node_of_0_7_continues_its_archive() {
    check_continued_archive(&VERSION_0_7);
}

/// `millstream-node backup` has written the file, for a node whose stream `old` has 401 entries and three segments.
#[test]
fn a_backup_of_0_8_is_restored_with_its_segments() {
    let mut cluster = Cluster::prepare(1, with_resp);
    restore(&Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures/with-segments.backup"), &cluster);
    cluster.boot(1).expect("it starts");
    cluster.leader();
    let entries: Vec<_> = (1..=401).map(|n| format!(r#"["{n}-0" ["n" "{n}"]]"#)).collect();
    assert_eq!(run(Redis::connect(&cluster, 1).ask("XRANGE old - +")), format!("[{}]", entries.join(" ")));
}
