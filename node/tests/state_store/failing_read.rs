//! One read fails while a store opens. sled does not use the files of `World`, so a preloaded library causes that in a child process.

use std::path::Path;
use std::process::Command;

use millstream_node::config::Engine;
use millstream_node::storage::StoreError;

use super::support::{all, copy_all, open, pattern, put, temporary};

const STATE: &str = "MILLSTREAM_TEST_STATE";
const OPENED: &str = "the store has opened";

/// The child process is this test again, with the variable [`STATE`].
#[test]
#[cfg_attr(not(all(target_os = "linux", target_env = "gnu")), ignore = "it needs Linux with glibc")]
fn no_failed_read_during_the_recovery_of_sled_loses_a_commit() {
    if let Some(state) = std::env::var_os(STATE) {
        match open(Path::new(&state), Engine::Sled) {
            Ok(_) => println!("{OPENED}"),
            // A node would replace a store that seems to be damaged.
            Err(error) => assert!(matches!(error, StoreError::Io(_)), "{error}"),
        }
        return;
    }
    let (directory, value) = (temporary(), pattern(20 << 10, 0));
    let (original, library) = (directory.path().join("state"), directory.path().join("failing_read.so"));
    let source = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/state_store/failing_read.c");
    let compiled = Command::new("cc").args(["-shared", "-fPIC", source, "-ldl", "-o"]).arg(&library).status();
    assert!(compiled.expect("a C compiler").success());

    // Three of sled's segments, and a snapshot in the first.
    for rows in [0..10_u32, 10..900] {
        let (_dir, store) = open(&original, Engine::Sled).expect("opens");
        let batch = rows.map(|row| put(&[&[2], &row.to_be_bytes()[..]].concat(), value.clone()));
        store.commit(batch.collect()).expect("commits");
    }
    // The recovery reads each header, then the last segments, and then all segments: at most 15 reads. Those of pages follow.
    for failing in 1..=18 {
        let state = temporary();
        copy_all(&original, state.path());
        let child = Command::new(std::env::current_exe().expect("this program"))
            .args([
                "--exact",
                "state_store::failing_read::no_failed_read_during_the_recovery_of_sled_loses_a_commit",
                "--nocapture",
            ])
            .env(STATE, state.path())
            .env("LD_PRELOAD", &library)
            .env("FAILING_READ", failing.to_string())
            .output()
            .expect("runs");
        let printed = String::from_utf8_lossy(&child.stdout);
        assert!(printed.contains("ok. 1 passed") && !printed.contains(OPENED), "read {failing}: {child:?}");
        let (_dir, store) = open(state.path(), Engine::Sled).expect("opens");
        assert_eq!(all(&*store).values().filter(|found| **found == value).count(), 900, "read {failing}");
    }
}
