//! Restores a backup with a fault at each step. Afterwards there must be a complete node, or nothing that could be
//! mistaken for one.

use std::path::Path;
use std::time::Duration;

use bytes::Bytes;
use millstream_node::config::{Config, Engine};
use millstream_node::replica::{Offloaded, Replica, ReplicaParts, Restore, restore};
use millstream_node::storage::{DataDir, Restoring, SnapshotFile, SnapshotWriter, StateDir, Wal};
use millstream_node::watch::Watch;
use millstream_node::world::OpenMode;
use millstream_sim_tests::disk::{Disk, Faults};
use millstream_sim_tests::entropy::Rng;
use openraft::RaftLogReader;
use openraft::storage::RaftLogStorage;

use super::promises::{Promises, Rows, all_rows};
use super::script::{DATA, Machine, options, run};
use super::{End, ends, machine};

const BACKUP: &str = "/disk/backup";

/// A backup of a cluster with one node and some additional rows.
fn backup() -> Vec<u8> {
    let elsewhere = Machine::new(Disk::new("n2", Rng::stream(2, "disk"), None), Engine::Memory);
    let world = elsewhere.world();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
    let taken = runtime.block_on(async {
        let mut config = Config::single_node();
        (config.engine, config.data_dir) = (Engine::Memory, DATA.into());
        (config.raft.heartbeat_ms, config.raft.election_ms_min, config.raft.election_ms_max) = (20, 60, 100);
        let data_dir = DataDir::open(&world, Path::new(DATA), 1).expect("opens");
        let wal = Wal::open(&world, &data_dir.wal_path(), options()).expect("opens");
        let parts = ReplicaParts {
            world: world.clone(),
            config,
            data_dir,
            log: wal.group(0),
            watch: Watch::new(1),
            probe: None,
        };
        let replica = Replica::start(parts, None).await.expect("starts");
        while replica.with_state(|state| state.node(1).is_none()) {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        let mut backup = replica.storage().backup(true).await.expect("a leader makes one");
        let mut taken = Vec::new();
        while let Some(bytes) = backup.next().await.expect("reads") {
            taken.extend_from_slice(&bytes);
        }
        drop(backup);
        replica.shutdown().await.expect("stops");
        wal.close().await;
        taken
    });
    let (taken_path, path) = (Path::new("/disk/taken"), Path::new(BACKUP));
    let file = world.fs.open(taken_path, OpenMode::CreateNew).expect("opens");
    file.write_all_at(&taken, 0).expect("writes");
    let mut writer = SnapshotWriter::create(&world, path).expect("opens");
    let rows: Rows = SnapshotFile::open(&world, taken_path).expect("a backup").map(|row| row.expect("a row")).collect();
    assert!(2 < rows.len(), "what it covers, the cluster, and its node");
    // Rows that a restore copies unchanged.
    let more = (0..10).map(|n| (vec![1, 240, n], Bytes::from(vec![n; 2_000])));
    for (key, value) in rows.into_iter().chain(more) {
        writer.row(&key, &value).expect("writes");
    }
    writer.finish().expect("writes");
    world.fs.read(path).expect("reads")
}

/// A machine with a backup, and with an empty target directory if `is_there`.
fn with_backup(engine: Engine, seed: u64, backup: &[u8], is_there: bool) -> Machine {
    let machine = machine(engine, seed, Faults::default());
    let fs = machine.world().fs;
    fs.write_atomically(Path::new(BACKUP), backup).expect("written");
    if is_there {
        fs.create_dir_all(Path::new(DATA)).expect("created");
        fs.sync_dir(Path::new("/disk")).expect("synced");
    }
    machine
}

fn try_restore(machine: &Machine) -> Result<(), String> {
    let restore_to = Restore {
        data_dir: DATA.into(),
        node_id: 1,
        peer_advertise: "n1:7421".into(),
        engine: machine.engine,
        segment_bytes: options().segment_bytes,
        with_users: true,
        is_held: false,
    };
    run(restore(&machine.world(), BACKUP.as_ref(), &restore_to, Offloaded::LeftOut))
        .map(drop)
        .map_err(|error| error.to_string())
}

/// The expected content after a restore.
fn promised(machine: &Machine) -> Promises {
    try_restore(machine).expect("without a fault it is restored");
    let world = machine.world();
    let data_dir = DataDir::open(&world, Path::new(DATA), 1).expect("opens");
    let (vote, purged) = run(async {
        let wal = Wal::open(&world, &data_dir.wal_path(), options()).expect("opens");
        let mut log = wal.group(0);
        let vote = log.read_vote().await.expect("reads");
        let purged = log.get_log_state().await.expect("reads").last_purged_log_id.expect("the log goes on");
        wal.close().await;
        (vote, purged)
    });
    let (_state_dir, store) = StateDir::open(&world, &data_dir.state_path(), machine.engine).expect("opens");
    let rows = all_rows(&*store).expect("reads");
    assert!(10 < rows.len());
    let terms = vec![purged.leader_id.term];
    Promises {
        incarnation: None,
        vote,
        vote_asked: vote,
        start: purged.index - 1,
        terms_asked: terms.clone(),
        terms,
        kept: purged.index,
        purge_asked: purged.index,
        rows_asked: rows.clone(),
        rows,
        elsewhere: None,
    }
}

/// Checks that the node works, or that the restore can be repeated.
fn is_whole_or_nothing(machine: &Machine, restored: bool, promised: &Promises) -> Result<(), String> {
    let had_no_effect = Restoring::is_possible(&machine.world(), Path::new(DATA)).map_err(|error| error.to_string())?;
    if had_no_effect && restored {
        return Err("it is not there any more".into());
    }
    if had_no_effect {
        try_restore(machine)?;
    }
    let mut promises = promised.clone();
    promises.verify(machine)?;
    machine.continues(&mut promises).map_err(|problem| format!("it does not go on: {problem}"))?;
    machine.disk.power_loss();
    promises.verify(machine).map_err(|problem| format!("after another power failure: {problem}"))
}

#[test]
fn an_interrupted_restore_leaves_a_complete_node_or_none() {
    let backup = backup();
    for (engine, is_there) in [(Engine::Memory, false), (Engine::Memory, true), (Engine::Redb, false)] {
        let whole = with_backup(engine, 0, &backup, is_there);
        whole.disk.plan(Faults::default());
        let promised = promised(&whole);
        let fresh = with_backup(engine, 0, &backup, is_there);
        fresh.disk.plan(Faults::default());
        try_restore(&fresh).expect("restored");
        let steps = fresh.disk.steps();
        assert!(20 < steps, "only {steps} steps");
        println!("{engine:?}, directory there: {is_there}: {steps} steps");
        for step in 1..=steps {
            for end in ends(engine, step) {
                // A call that fails leaves the same files as a crash at that step, so one of them is sufficient.
                let faults: &[bool] = if end == End::ProcessDies { &[false, true] } else { &[false] };
                for &fails in faults {
                    let seed = match end {
                        End::ProcessDies => 0,
                        End::PowerFails { seed } => seed,
                    };
                    let machine = with_backup(engine, seed, &backup, is_there);
                    let (crash_at, fail_at) = if fails { (None, Some(step)) } else { (Some(step), None) };
                    machine.disk.plan(Faults { crash_at, fail_at, ..Faults::default() });
                    let restored = try_restore(&machine);
                    let failed = (machine.disk.failed(), machine.disk.failed_name());
                    match end {
                        End::ProcessDies => machine.disk.kill_process(),
                        End::PowerFails { .. } => machine.disk.power_loss(),
                    }
                    machine.disk.plan(Faults::default());
                    if let Err(problem) = is_whole_or_nothing(&machine, restored.is_ok(), &promised) {
                        panic!(
                            "{engine:?}, there: {is_there}, step {step} {failed:?}, {end:?}, {restored:?}: {problem}"
                        );
                    }
                }
            }
        }
    }
}
