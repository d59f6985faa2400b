//! A separate process that writes batches until it is killed.
//!
//! The test binary starts itself with one test, [`the_writer_that_gets_killed`], which does nothing in a normal test
//! run. It prints `ack <number>` when a batch is committed.

use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{Receiver, channel};
use std::time::{Duration, Instant};

use millstream_node::config::Engine;

use super::support::{Churn, NUMBER, Noise, all, engine_of, name_of, open};

const ORDER: &str = "MILLSTREAM_TEST_WRITER";
const COMPACTS: &str = "MILLSTREAM_TEST_WRITER_COMPACTS";

/// A writer process, and its output.
pub struct Writer {
    process: Child,
    said: Receiver<u64>,
}

impl Writer {
    /// Starts a writer on a new or existing store.
    pub fn start(state: &Path, engine: Engine, churn: Churn) -> Self {
        Self::start_with(state, engine, churn, false)
    }

    /// With `compacts`, the writer keeps replacing its store by a copy, with the same calls as the compaction of a node.
    pub fn start_with(state: &Path, engine: Engine, churn: Churn, compacts: bool) -> Self {
        let Churn { blocks, live, block_bytes, pages } = churn;
        let order = format!("{} {blocks} {live} {block_bytes} {pages} {}", name_of(engine), state.display());
        let mut process = Command::new(std::env::current_exe().expect("this binary"))
            .args(["--exact", "state_store::child::the_writer_that_gets_killed", "--nocapture"])
            .env(ORDER, order)
            .envs(compacts.then_some((COMPACTS, "1")))
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .spawn()
            .expect("starts");
        let output = BufReader::new(process.stdout.take().expect("piped"));
        let (sender, said) = channel();
        std::thread::spawn(move || {
            for line in output.lines().map_while(Result::ok) {
                if let Some(number) = line.strip_prefix("ack ").and_then(|number| number.parse().ok()) {
                    let _ = sender.send(number);
                }
            }
        });
        Self { process, said }
    }

    /// Waits for the next acknowledged batch. Returns false after a timeout or if the writer has ended.
    pub fn wait_for_a_batch(&self, timeout: Duration) -> bool {
        self.said.recv_timeout(timeout).is_ok()
    }

    /// Kills the writer and returns the last acknowledged batch, if there is one.
    pub fn kill(mut self, before: u64) -> u64 {
        let _ = self.process.kill();
        let _ = self.process.wait();
        self.said.iter().max().unwrap_or(before).max(before)
    }
}

#[test]
fn the_writer_that_gets_killed() {
    let Ok(order) = std::env::var(ORDER) else { return };
    let mut parts = order.splitn(6, ' ');
    let mut next = || parts.next().expect("six parts");
    let engine = engine_of(next());
    let [blocks, live, block_bytes, pages] = [(); 4].map(|()| next().parse().expect("a number"));
    let churn = Churn { blocks, live, block_bytes, pages };
    let noise = Noise::new();
    let (dir, mut store) = open(Path::new(next()), engine).expect("opens");
    let compacts = std::env::var_os(COMPACTS).is_some();
    if compacts {
        dir.remove_other_generations().expect("removes");
    }
    let number = store.get(NUMBER).expect("reads");
    let mut number = number.map_or(0, |number| u64::from_be_bytes((*number).try_into().expect("eight bytes")));
    // The test harness may have printed text on the same line before.
    println!("\nack {number}");
    // Ends a writer that is never killed.
    let started = Instant::now();
    while started.elapsed() < Duration::from_secs(60) {
        number += 1;
        // Every other batch is only in the new store, so that a switch that is not durable loses it.
        let copy = (compacts && number.is_multiple_of(2)).then(|| dir.create_next().expect("creates"));
        if let Some(copy) = &copy {
            let rows = all(&*store).into_iter().map(|(key, value)| (key, Some(value)));
            copy.store.commit(rows.collect()).expect("copies");
        }
        store.commit(churn.batch(number, &noise)).expect("commits");
        println!("ack {number}");
        if let Some(copy) = copy {
            copy.store.commit(churn.batch(number, &noise)).expect("follows");
            dir.prepare(&copy).expect("prepares");
            store = dir.switch_to(copy).expect("switches");
        }
    }
}
