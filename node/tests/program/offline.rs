//! The tools for a stopped node: the output of `verify` and `dump` for an intact and for a damaged directory, and that they
//! change neither; `backup` of a new node; and the engine of `restore`.

use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use crate::resp::support::{Redis, with_resp};
use crate::support::{Cluster, image, peer, run, write_image};
use millstream_client::{Append, CreateGroup, EntryId, GroupPosition, ReadGroup};
use millstream_node::config::{Config, Engine};
use millstream_node::offline::{self, Dump, Part, Report, ToolError};
use millstream_node::storage::{DataDir, DataDirError, StateDir, Wal, WalOptions, engine_of};
use millstream_node::types::{LeaderId, LogEntry, LogId, LogPayload, Proposal};
use millstream_node::world::World;
use millstream_streams::redis::dispatch;
use openraft::storage::{IOFlushed, RaftLogStorage};
use openraft::vote::RaftLeaderId;

const ENGINES: [Engine; 3] = [Engine::Sled, Engine::Redb, Engine::Memory];

fn small_node(config: &mut Config) {
    config.checkpoint.entries = 60;
    config.checkpoint.interval = std::time::Duration::from_millis(20);
    config.log.segment_bytes = 16 << 10;
}

/// A killed node with a log, a state, a group and pending entries. The log has entries after the checkpoint.
fn filled(engine: Engine) -> Cluster {
    let cluster = Cluster::start(1, |config| {
        small_node(config);
        config.engine = engine;
    });
    let client = cluster.client([1]);
    run(async {
        client
            .create_group(CreateGroup::new("orders", "billing", GroupPosition::After(EntryId::MIN)).create_stream())
            .await
            .expect("created");
        for number in 0..350 {
            client.append(Append::to("orders").field("number", number.to_string())).await.expect("appended");
        }
        client.read_group(ReadGroup::new("billing", "ada").new_entries("orders").count(150)).await.expect("delivered");
        for number in 350..420 {
            client.append(Append::to("orders").field("number", number.to_string())).await.expect("appended");
        }
    });
    // At node 1, a checkpoint is due after 63 entries. So the last one contains the delivery, and precedes the next entry.
    let applied = cluster.status(1).applied_index;
    cluster.eventually("the last checkpoint", || (applied < cluster.status(1).checkpoint_index + 63).then_some(()));
    run(async {
        client.append(Append::to("orders").field("note", "behind the checkpoint")).await.expect("appended");
    });
    cluster
}

fn verify(path: &Path) -> Report {
    offline::verify(&World::real(), path, None, &mut |_, _| ()).expect("can be checked")
}

fn damage(report: &Report) -> Vec<(&'static str, String)> {
    let of = |part: &offline::Checked| part.damage.iter().map(|what| (part.part, what.clone())).collect::<Vec<_>>();
    report.parts.iter().flat_map(of).collect()
}

fn count(report: &Report, part: &str, what: &str) -> u64 {
    let part = report.parts.iter().find(|checked| checked.part == part).expect("the part");
    part.counts.iter().find(|(name, _)| *name == what).expect("the count").1
}

fn dumped(path: &Path, part: Part, from: u64, limit: u64, json: bool) -> Vec<String> {
    let mut lines = Vec::new();
    let what = Dump { part, from, limit, json };
    let mut keep = |line: &str| {
        lines.push(line.to_owned());
        true
    };
    offline::dump(&World::real(), path, None, what, &mut |_, _| (), &mut keep).expect("can be shown");
    lines
}

#[test]
fn verify_accepts_an_intact_directory_and_does_not_change_it() {
    for engine in ENGINES {
        let mut cluster = filled(engine);
        let path = cluster.data_dir(1);
        let used = offline::verify(&World::real(), &path, None, &mut |_, _| ()).err();
        assert!(matches!(used, Some(ToolError::DataDir(DataDirError::InUse { .. }))), "{used:?}");

        cluster.kill(1);
        let before = image(&path);
        let report = verify(&path);
        assert_eq!(damage(&report), [], "{engine:?}");
        assert!(report.fine, "{report:#?}");
        assert!(350 < count(&report, "log", "entries"));
        assert!(0 < count(&report, "checkpoint", "log index"));
        assert!(0 < count(&report, "checkpoint", "proposals behind it"), "the log goes on behind the state");
        assert!(2 <= count(&report, "blocks", "blocks") && 5 < count(&report, "rows", "rows"), "{report:#?}");

        let rows = dumped(&path, Part::Store, 0, u64::MAX, false);
        assert!(!rows.iter().any(|row| row.contains("damaged")), "{rows:#?}");
        for expected in
            ["Coverage = [log_id: ", "Stream { name: ", "cluster_id: ", "\"number\"=\"0\"", "ada", "billing"]
        {
            assert!(rows.iter().any(|row| row.contains(expected)), "{expected} is in {rows:#?}");
        }
        let log = dumped(&path, Part::Log, 0, u64::MAX, false);
        for expected in ["CreateCluster", "vote term ", "Append", "ReadGroup", "membership ", "blank"] {
            assert!(log.iter().any(|line| line.contains(expected)), "{expected} is in {log:#?}");
        }
        let after = image(&path);
        let is_same = |file: &&PathBuf| before.get(*file) != after.get(*file);
        let changed: Vec<_> = before.keys().chain(after.keys()).filter(is_same).collect();
        assert_eq!(changed, Vec::<&PathBuf>::new(), "{engine:?}");
    }
}

#[test]
fn a_part_of_the_log_can_be_shown_as_json() {
    let mut cluster = filled(Engine::Memory);
    cluster.kill(1);
    let lines = dumped(&cluster.data_dir(1), Part::Log, 100, 3, true);
    let parsed: Vec<serde_json::Value> =
        lines.iter().map(|line| serde_json::from_str(line).expect("is JSON")).collect();
    assert_eq!(parsed.len(), 3);
    assert_eq!((&parsed[0]["index"], &parsed[0]["kind"]), (&100.into(), &"append".into()));
    let rows = dumped(&cluster.data_dir(1), Part::Store, 0, 5, true);
    assert!(rows.iter().all(|row| serde_json::from_str::<serde_json::Value>(row).is_ok()) && rows.len() == 5);
    assert!(dumped(&cluster.data_dir(1), Part::Identity, 0, 9, false)[0].starts_with("node 1, incarnation "));
}

#[test]
fn verify_finds_damage_in_every_part() {
    let mut cluster = filled(Engine::Memory);
    cluster.stop(1);
    let path = cluster.data_dir(1);
    for (name, content) in image(&path) {
        let file = path.join(name);
        if content.is_empty() {
            continue;
        }
        let mut changed = content.clone();
        // In the first half, because damage to the last batch of a log is not detected, and not in the padding between
        // batches.
        let used: Vec<usize> = (0..content.len()).filter(|at| content[*at] != 0).collect();
        let at = used[used.len() / 2];
        changed[at] ^= 1;
        std::fs::write(&file, &changed).expect("writes");
        let report = verify(&path);
        assert!(!report.fine && report.is_damaged(), "byte {at} of {}: {report:#?}", file.display());
        std::fs::remove_file(&file).expect("removes");
        let report = verify(&path);
        // The last files of a log may be prepared segments without data.
        let may_go = file.extension().is_some_and(|extension| extension == "wal" || extension == "spare");
        assert!(!report.fine || may_go, "without {}: {report:#?}", file.display());
        std::fs::write(&file, &content).expect("writes");
    }
    assert!(verify(&path).fine);
}

#[test]
fn a_state_that_does_not_fit_its_log_is_damage() {
    let mut cluster = filled(Engine::Memory);
    cluster.kill(1);
    let path = cluster.data_dir(1);
    // The log is older than the state.
    let wal = path.join("wal");
    let kept: Vec<_> = std::fs::read_dir(&wal).expect("lists").map(|entry| entry.expect("lists").path()).collect();
    for file in kept {
        std::fs::remove_file(file).expect("removes");
    }
    let report = verify(&path);
    assert!(!report.fine, "{report:#?}");
}

#[test]
fn a_state_that_was_installed_may_be_ahead_of_its_log() {
    let mut cluster = filled(Engine::Memory);
    cluster.kill(1);
    let path = cluster.data_dir(1);
    let wal = path.join("wal");
    let older = image(&wal);
    cluster.boot(1).expect("it starts");
    cluster.leader();
    run(async {
        let client = cluster.client([1]);
        for number in 0..100 {
            client.append(Append::to("orders").field("number", number.to_string())).await.expect("appended");
        }
    });
    cluster.stop(1);
    std::fs::remove_dir_all(&wal).expect("removes");
    std::fs::create_dir(&wal).expect("creates");
    write_image(&wal, &older);
    let [(part, found)] = &damage(&verify(&path))[..] else { panic!("{:#?}", verify(&path)) };
    assert!(*part == "checkpoint" && found.contains("but the log ends at"), "{found}");
    let refused = cluster.boot(1).expect_err("it has lost entries").to_string();
    assert!(refused.contains("the log ends at entry") && refused.contains("put the log's files back"), "{refused}");

    // This is the directory after the switch to the state of a snapshot and before the purge of the log.
    let state = path.join("state");
    std::fs::rename(state.join("1"), state.join("2")).expect("renames");
    let line = "2 memory";
    let pointer = format!("{line} {:08x}\n", crc32c::crc32c(line.as_bytes()));
    std::fs::write(state.join("CURRENT"), pointer).expect("writes");
    let report = verify(&path);
    assert_eq!(damage(&report), [], "{report:#?}");
    assert!(report.fine && format!("{report:?}").contains("installed a snapshot"), "{report:#?}");
}

fn tool(arguments: &[&str], path: &Path) -> Output {
    let mut command = Command::new(env!("CARGO_BIN_EXE_millstream-node"));
    command.args(arguments).arg("--data-dir").arg(path).output().expect("runs")
}

#[test]
fn the_exit_code_reports_the_result() {
    let mut cluster = filled(Engine::Sled);
    let path = cluster.data_dir(1);
    let in_use = tool(&["verify"], &path);
    assert_eq!(in_use.status.code(), Some(2));
    let said = String::from_utf8_lossy(&in_use.stderr).into_owned();
    assert!(said.contains("is in use by another process: stop that one"), "{said}");

    cluster.stop(1);
    let fine = tool(&["verify"], &path);
    let said = String::from_utf8_lossy(&fine.stdout).into_owned();
    assert_eq!(fine.status.code(), Some(0), "{said}");
    assert!(said.contains("no damage found"), "{said}");
    println!("{said}");

    let identity = path.join("identity");
    let content = std::fs::read_to_string(&identity).expect("reads");
    std::fs::write(&identity, content.replace("\"node_id\": 1", "\"node_id\": 7")).expect("writes");
    let damaged = tool(&["verify", "--json"], &path);
    assert_eq!(damaged.status.code(), Some(1));
    let report: serde_json::Value = serde_json::from_slice(&damaged.stdout).expect("is JSON");
    assert_eq!(report["fine"], false);

    let nothing = tempfile::tempdir().expect("a directory");
    assert_eq!(tool(&["verify"], nothing.path()).status.code(), Some(2));
    assert_eq!(tool(&["dump", "log"], nothing.path()).status.code(), Some(2));
    assert_eq!(std::fs::read_dir(nothing.path()).expect("lists").count(), 0);

    let shown = tool(&["dump", "log", "--limit", "2"], &path);
    assert_eq!((shown.status.code(), String::from_utf8_lossy(&shown.stdout).lines().count()), (Some(0), 2));
}

/// Returns the output of a verb that must succeed.
fn succeed(arguments: &[&str], path: &Path) -> String {
    let output = tool(arguments, path);
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).expect("text")
}

/// The directory of a node that has logged one XADD, but not yet the command that creates the cluster's id.
fn write_new_node(path: &Path) {
    let words = ["XADD", "orders", "1", "a", "b"].map(bytes::Bytes::from);
    let call = dispatch::find(&words).and_then(|found| dispatch::parse(found, &words, 0)).expect("a request");
    let command = call.to_command().expect("a command");
    let proposal = millstream_streams::Proposal { at_ms: 1, request: None, command, bytes_max: 0, users_at: 0 };
    let payloads = [LogPayload::Blank, LogPayload::Normal(Proposal(proposal.encode()))];
    let entry = |(payload, index)| LogEntry { log_id: LogId::new(LeaderId::new(1, 1), index), payload };

    let world = World::real();
    let directory = DataDir::open(&world, path, 1).expect("created");
    StateDir::open(&world, &directory.state_path(), Engine::Memory).expect("created");
    run(async {
        let options = WalOptions { segment_bytes: 1 << 20, ..WalOptions::default() };
        let wal = Wal::open(&world, &directory.wal_path(), options).expect("created");
        let mut log = wal.group(0);
        log.append(payloads.into_iter().zip(0..).map(entry), IOFlushed::noop()).await.expect("appended");
        log.barrier().await.expect("stored");
        wal.close().await;
    });
}

#[test]
fn a_node_that_has_no_cluster_id_yet_gives_a_backup_of_its_writes() {
    let mut cluster = Cluster::prepare(1, |config| {
        with_resp(config);
        config.engine = Engine::Memory;
    });
    let (old, file) = (cluster.directory.path().join("old"), cluster.directory.path().join("backup"));
    let file = file.to_str().expect("text");
    write_new_node(&old);
    succeed(&["backup", file], &old);
    let report = succeed(&["restore", file, "--peer-advertise", &peer(1)], &cluster.data_dir(1));
    cluster.boot(1).expect("it starts");
    cluster.leader();
    assert_eq!(run(Redis::connect(&cluster, 1).ask("XRANGE orders - +")), r#"[["1-0" ["a" "b"]]]"#);
    let cluster_id = cluster.status(1).cluster_id;
    assert!(report.contains(&format!("the new cluster {cluster_id},")), "{report}");
}

#[test]
fn a_restore_keeps_the_engine_of_the_backup_unless_one_is_named() {
    let cluster = Cluster::start(1, |config| config.engine = Engine::Redb);
    let file = cluster.directory.path().join("backup");
    run(async { crate::storage::backup::back_up(&cluster.client([1]), &file).await });
    let earlier = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures/data-e84e9cd/redb.backup");
    for (file, flags, engine) in
        [(&file, &[][..], Engine::Redb), (&file, &["--engine=memory"], Engine::Memory), (&earlier, &[], Engine::Sled)]
    {
        let target = cluster.directory.path().join(format!("{engine:?}"));
        succeed(&[&["restore", file.to_str().expect("text")], flags].concat(), &target);
        assert_eq!(engine_of(&World::real(), &target), Some(engine));
        assert!(verify(&target).fine, "{:#?}", verify(&target));
    }
}

#[test]
fn the_dump_of_a_store_without_a_checkpoint_points_to_the_log() {
    let directory = tempfile::tempdir().expect("a directory");
    write_new_node(directory.path());
    let shown = tool(&["dump", "store"], directory.path());
    let said = String::from_utf8_lossy(&shown.stderr);
    assert!(shown.status.success() && shown.stdout.is_empty() && said.contains("`dump log`"), "{shown:?}");
}
