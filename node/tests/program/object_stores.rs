//! Object stores that are busy, that hang, or that have lost objects.

use std::collections::BTreeSet;
use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::ops::Range;
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::TryStreamExt;
use millstream_objects::{Error, Listed, MemoryStore, ObjectStore, S3Options};
use millstream_proto::admin::v1 as pb;
use millstream_proto::admin::v1::archive_service_client::ArchiveServiceClient;
use parking_lot::Mutex;

use crate::resp::support::{Redis, request, with_resp};
use crate::support::{Cluster, channel, run};

/// Refuses the next read of each object in `busy`.
#[derive(Debug, Default)]
struct BusyStore {
    content: MemoryStore,
    busy: Mutex<BTreeSet<String>>,
}

#[async_trait::async_trait]
impl ObjectStore for BusyStore {
    fn location(&self) -> &str {
        "busy"
    }

    async fn put(&self, path: &str, content: Bytes) -> Result<(), Error> {
        self.content.put(path, content).await
    }

    async fn get(&self, path: &str, range: Option<Range<u64>>) -> Result<Bytes, Error> {
        if self.busy.lock().remove(path) {
            return Err(Error::Failed("SlowDown".to_owned()));
        }
        self.content.get(path, range).await
    }

    async fn list(&self, folder: &str, after: &str, limit: usize) -> Result<Vec<Listed>, Error> {
        self.content.list(folder, after, limit).await
    }

    async fn delete(&self, path: &str) -> Result<(), Error> {
        self.content.delete(path).await
    }
}

/// A node whose stream `old` has 401 entries and three segments.
fn start_with_segments(store: Arc<dyn ObjectStore>) -> Cluster {
    let cluster = Cluster::start(1, |config| {
        with_resp(config);
        config.archive.store = Some(store.clone());
        config.archive.interval = Duration::from_millis(50);
        config.archive.check_interval = Duration::from_millis(200);
        config.archive.segment_bytes = 1;
    });
    cluster.eventually("a base", || {
        run(async { cluster.client([1]).archive(pb::GetArchiveRequest {}, |_| {}).await }).ok()?.windows.pop()
    });
    run(async {
        let mut redis = Redis::connect(&cluster, 1);
        redis.send(&request(&["EVAL", "for n = 1, 401 do redis.call('XADD', 'old', n, 'n', n) end", "0"])).await;
        redis.reply().await
    });
    let configure = |limits| {
        let request = pb::ConfigureOffloadRequest { stream: "old".into(), database: 0, limits };
        run(async { cluster.client([1]).archive(request, |_| {}).await })
    };
    configure(Some(pb::LocalLimits { max_bytes: Some(0), max_age_ms: None })).expect("configured");
    cluster.eventually("the segments", || configure(None).ok().filter(|info| info.segments == 3));
    cluster
}

/// The exit code and the output of `millstream-node`.
fn tool(directory: &Path, arguments: &str) -> (Option<i32>, String) {
    let mut program = Command::new(env!("CARGO_BIN_EXE_millstream-node"));
    program.env_clear().envs([("AWS_ACCESS_KEY_ID", "key-id"), ("AWS_SECRET_ACCESS_KEY", "secret")]);
    let output = program.current_dir(directory).args(arguments.split_whitespace()).output().expect("it runs");
    (output.status.code(), String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned())
}

#[test]
fn verify_history_and_recover_repeat_their_reads() {
    let store = Arc::new(BusyStore::default());
    let cluster = start_with_segments(store.clone());
    let ask = |request| run(async { Redis::connect(&cluster, 1).ask(request).await });
    let before = Some(pb::recover_key_request::Before::BeforeLogIndex(cluster.status(1).applied_index + 1));
    assert_eq!(ask("DEL old"), ":1");
    let slow_down = || *store.busy.lock() = store.content.objects().keys().cloned().collect();
    let recover = pb::RecoverKeyRequest { key: "old".into(), database: 0, target: None, before, source: None };
    run(async {
        // The client library would repeat a call that has failed.
        let mut client = ArchiveServiceClient::new(channel(cluster.network.clone(), 1));
        slow_down();
        let verified = last(client.verify_archive(pb::VerifyArchiveRequest { all: true }).await).await;
        assert!(verified.result.is_some());
        slow_down();
        let history =
            last(client.get_history(pb::GetHistoryRequest { key: "old".into(), ..Default::default() }).await).await;
        assert_eq!(history.result.expect("a history").events.len(), 1);
        slow_down();
        last(client.recover_key(recover).await).await;
    });
    assert_eq!(ask("XLEN old"), ":401");
}

async fn last<M>(response: Result<tonic::Response<tonic::Streaming<M>>, tonic::Status>) -> M {
    let mut messages: Vec<_> = response.expect("accepted").into_inner().try_collect().await.expect("no error");
    messages.pop().expect("a message")
}

/// The status and the body with which a bucket that contains `store` answers a GET.
fn get(store: &dyn ObjectStore, target: &str) -> (u16, Bytes) {
    if let Some(path) = target.strip_prefix("/bucket/") {
        return run(store.get(path, None)).map_or((404, Bytes::new()), |content| (200, content));
    }
    let Some(query) = target.strip_prefix("/bucket?") else {
        return (404, "<Error><Code>NoSuchBucket</Code><Message>Create it</Message></Error>".into());
    };
    let query = query.replace("%2F", "/");
    let parameter = |name| query.split('&').find_map(|pair| pair.strip_prefix(name)).unwrap_or_default();
    let folder = parameter("prefix=");
    let listed = run(store.list(folder, parameter("start-after=").trim_start_matches(folder), usize::MAX));
    let rows = listed.expect("listed").into_iter().map(|Listed { name, bytes }| {
        let time = "<LastModified>2026-01-01T00:00:00Z</LastModified>";
        format!("<Contents><Key>{folder}{name}</Key><Size>{bytes}</Size>{time}</Contents>")
    });
    (200, format!("<ListBucketResult>{}</ListBucketResult>", rows.collect::<String>()).into())
}

#[test]
fn a_restore_outlasts_slow_down_and_ends_at_a_wrong_bucket() {
    let store = millstream_objects::open("tests/fixtures/archive-1", &S3Options::default()).expect("a directory");
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let flags = format!("--data-dir node --archive-endpoint http://{}", listener.local_addr().expect("an address"));
    std::thread::spawn(move || {
        let mut requests = Vec::new();
        for mut connection in listener.incoming().map_while(Result::ok) {
            let lines = BufReader::new(&connection).lines().map_while(Result::ok);
            let head: String = lines.take_while(|line| !line.is_empty()).collect();
            let Some(target) = head.split(' ').nth(1) else { continue };
            requests.push(target.to_owned());
            // The S3 client makes three attempts by itself.
            let (status, body) = match requests.iter().filter(|earlier| *earlier == target).count() {
                ..=3 if target.starts_with("/bucket") => (503, "<Error><Code>SlowDown</Code></Error>".into()),
                _ => get(&*store, target),
            };
            let head =
                format!("HTTP/1.1 {status} \r\netag: 1\r\nconnection: close\r\ncontent-length: {}\r\n\r\n", body.len());
            connection.write_all(&[head.as_bytes(), &body].concat()).expect("sent");
        }
    });
    let directory = tempfile::tempdir().expect("a directory");
    let (code, output) = tool(directory.path(), &format!("restore s3://other {flags}"));
    assert!(code == Some(2) && output.contains("NoSuchBucket: Create it") && !output.contains("again"), "{output}");
    let (code, output) = tool(directory.path(), &format!("restore s3://bucket {flags}"));
    assert!(code == Some(0) && output.contains("restored 2 keys up to log index 13"), "{output}");
}

/// Runs `millstream-node`, and checks its exit code and a part of its output.
fn expect(directory: &Path, arguments: &str, expected_code: i32, part: &str) {
    let (code, output) = tool(directory, arguments);
    assert!(code == Some(expected_code) && output.contains(part), "{arguments}: {code:?}: {output}");
}

#[test]
fn no_tool_passes_offloaded_entries_that_it_cannot_read() {
    let directory = tempfile::tempdir().expect("a directory");
    let check = |arguments: &str, code, part: &str| expect(directory.path(), arguments, code, part);
    let archive = directory.path().join("archive");
    let store = millstream_objects::open(&archive.to_string_lossy(), &S3Options::default()).expect("a directory");
    let mut cluster = start_with_segments(store);
    let segments = archive.join(&*cluster.status(1).cluster_id).join("segments");
    cluster.stop(1);
    let backup = format!("backup --data-dir {}", cluster.data_dir(1).display());
    let exists = |name: &str| directory.path().join(name).exists();

    check(&format!("{backup} whole"), 2, "pass the node's --archive, or --without-offloaded");
    assert!(!exists("whole") && !exists("whole.partial"));
    check(&format!("{backup} whole --archive archive"), 0, "wrote");
    check(&format!("{backup} small --without-offloaded"), 0, "not contained: the offloaded entries in 3 segments");

    check("archive verify small", 2, "--archive LOCATION");
    check("archive verify small --archive other", 2, "there is no archive at /");
    check("archive verify small --archive archive --json", 0, r#""segments_not_contained":3,"segments_in_archive":3"#);
    check("restore small --data-dir first", 2, "--archive or --segments-from, or pass --without-offloaded");
    assert!(!exists("first"));
    check("restore small --data-dir first --segments-from archive", 0, "3 segments in the archive of the old cluster");

    let segment = segments.read_dir().expect("a folder").flatten().next().expect("a segment").path();
    std::fs::write(&segment, "damaged").expect("written");
    check("archive verify small --archive archive", 1, "is damaged");
    check(&format!("{backup} later --archive archive"), 2, "is damaged");
    std::fs::remove_file(segment).expect("removed");
    check("archive verify small --archive archive", 1, "the archive lacks 1 of the 3 segments");
    check("restore small --data-dir second --archive archive", 2, "the archive lacks 1 of the 3 segments");
    check("restore small --data-dir second --without-offloaded", 0, "restored 1 key");
    assert!(!exists("later"));

    std::fs::remove_dir_all(archive).expect("removed");
    check("archive verify whole", 0, "all checksums match");
    check("restore whole --data-dir third", 0, "restored 1 key");
    check("verify --data-dir third", 0, "no damage found");
    check("restore whole --data-dir fourth --archive new", 0, "now in 3 segments in the folder");
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "it needs Linux")]
fn a_node_starts_and_ends_while_a_file_of_the_archive_hangs() {
    let directory = tempfile::tempdir().expect("a directory");
    // Opening a named pipe hangs while it has no writer.
    assert!(Command::new("mkfifo").arg(directory.path().join("keys")).status().expect("it runs").success());
    let store = TcpListener::bind("127.0.0.1:0").expect("a port");
    let flags = format!(
        "--data-dir node --listen 127.0.0.1:0 --peer-listen 127.0.0.1:0 --resp-listen none --archive s3://bucket \
         --archive-credentials-file keys --archive-endpoint http://{}",
        store.local_addr().expect("an address")
    );
    run(async {
        let mut program = tokio::process::Command::new(env!("CARGO_BIN_EXE_millstream-node"));
        program.env_clear().current_dir(&directory).args(flags.split(' ')).stdout(Stdio::null()).stderr(Stdio::null());
        let mut node = program.kill_on_drop(true).spawn().expect("it starts");
        let id = node.id().expect("it runs");
        let threads = || std::fs::read_dir(format!("/proc/{id}/task")).expect("it runs").flatten();
        while !threads().any(|it| std::fs::read(it.path().join("comm")).is_ok_and(|name| name == b"archive-files\n")) {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        // SAFETY: the call takes no pointer.
        assert_eq!(unsafe { libc::kill(id as i32, libc::SIGTERM) }, 0);
        assert_eq!(node.wait().await.expect("it ends").code(), Some(0));
    });
}
