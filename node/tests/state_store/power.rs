//! Power failures during writes, with a real kernel and a real ext4.
//!
//! `EXT4_IOC_SHUTDOWN` without flushing the journal makes a mounted file system drop all unwritten data. This needs
//! root, loop devices and `mkfs.ext4`; without them the test prints a message and is skipped. `MILLSTREAM_POWER_CUTS`
//! is the number of power failures per engine (default: 3). `MILLSTREAM_POWER_CHURN=large` writes batches of about 15
//! MiB, like checkpoints during trimming. With `MILLSTREAM_POWER_RESULTS=FILE` each result is appended to a file, and a
//! run continues after the results in it.

use std::io::Write;
use std::os::fd::AsRawFd;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use millstream_node::config::Engine;

use super::child::Writer;
use super::support::{Churn, Noise, Random, open, temporary};

const EXT4_IOC_SHUTDOWN: u32 = 0x8004_587d;
/// Does not flush the journal, like a power failure.
static NO_LOG_FLUSH: u32 = 2;

/// An ext4 file system in a file. Unmounted when this is dropped.
struct Disk {
    image: PathBuf,
    mount: PathBuf,
    mounted: bool,
    _directory: tempfile::TempDir,
}

fn run(command: &mut Command) -> Result<(), String> {
    let shown = format!("{command:?}");
    match command.stdout(Stdio::null()).stderr(Stdio::piped()).output() {
        Ok(output) if output.status.success() => Ok(()),
        Ok(output) => Err(format!("{shown}: {}", String::from_utf8_lossy(&output.stderr).trim())),
        Err(error) => Err(format!("{shown}: {error}")),
    }
}

impl Disk {
    fn new(mebibytes: u64) -> Result<Self, String> {
        // SAFETY: the call has no preconditions.
        if unsafe { libc::geteuid() } != 0 {
            return Err("it needs root".into());
        }
        let directory = temporary();
        let (image, mount) = (directory.path().join("image"), directory.path().join("mount"));
        std::fs::create_dir(&mount).map_err(|error| error.to_string())?;
        let file = std::fs::File::create(&image).map_err(|error| error.to_string())?;
        file.set_len(mebibytes << 20).map_err(|error| error.to_string())?;
        run(Command::new("mkfs.ext4").args(["-q", "-F", "-E", "lazy_itable_init=1"]).arg(&image))?;
        let mut disk = Self { image, mount, mounted: false, _directory: directory };
        disk.mount()?;
        Ok(disk)
    }

    fn mount(&mut self) -> Result<(), String> {
        run(Command::new("mount").args(["-o", "loop"]).arg(&self.image).arg(&self.mount))?;
        self.mounted = true;
        Ok(())
    }

    fn unmount(&mut self) -> Result<(), String> {
        // The files of a killed process may be closed a moment later.
        let mut result = Ok(());
        for _ in 0..50 {
            result = run(Command::new("umount").arg(&self.mount));
            if result.is_ok() {
                self.mounted = false;
                return result;
            }
            std::thread::sleep(Duration::from_millis(100));
        }
        result
    }

    fn cut_the_power(&self) {
        let directory = std::fs::File::open(&self.mount).expect("is mounted");
        // SAFETY: the descriptor is open and the argument is a u32 that the call reads.
        let result = unsafe { libc::ioctl(directory.as_raw_fd(), EXT4_IOC_SHUTDOWN as _, &raw const NO_LOG_FLUSH) };
        assert_eq!(result, 0, "{}", std::io::Error::last_os_error());
    }

    fn state(&self) -> PathBuf {
        self.mount.join("state")
    }
}

impl Drop for Disk {
    fn drop(&mut self) {
        if self.mounted {
            let _ = run(Command::new("umount").args(["-l"]).arg(&self.mount));
        }
    }
}

fn number(variable: &str, otherwise: u64) -> u64 {
    std::env::var(variable).map_or(otherwise, |text| text.parse().expect("a number"))
}

/// The results: a line `<engine> kept` or `<engine> lost: <what>` for each power failure.
struct Results {
    file: Option<std::fs::File>,
    engine: String,
    lines: Vec<String>,
}

impl Results {
    fn open(engine: Engine, compacts: bool) -> Self {
        let engine = format!("{engine:?}{} ", if compacts { "-compacting" } else { "" });
        let Some(path) = std::env::var_os("MILLSTREAM_POWER_RESULTS") else {
            return Self { file: None, engine, lines: Vec::new() };
        };
        let file = std::fs::File::options().create(true).append(true).open(&path).expect("opens the results");
        let all = std::fs::read_to_string(&path).expect("reads the results");
        let lines = all.lines().filter_map(|line| line.strip_prefix(&*engine)).map(str::to_owned).collect();
        Self { file: Some(file), engine, lines }
    }

    fn add(&mut self, line: String) {
        if let Some(file) = &mut self.file {
            writeln!(file, "{}{line}", self.engine).expect("writes the results");
        }
        self.lines.push(line);
    }

    fn lost(&self) -> Vec<&String> {
        self.lines.iter().filter(|line| *line != "kept").collect()
    }
}

/// Repeats power failures while one store is written. A lost store is reported and replaced by a new one, so one run
/// shows how often that happens.
fn cut_again_and_again(engine: Engine, compacts: bool) {
    let large = std::env::var("MILLSTREAM_POWER_CHURN").is_ok_and(|churn| churn == "large");
    let churn = match large {
        // A small store is copied quickly, so more of the power failures meet a switch.
        _ if compacts => Churn::SMALL,
        true => Churn { blocks: 3_000, live: 9_000, block_bytes: 20 << 10, pages: 1_000 },
        false => Churn { blocks: 200, live: 1_000, block_bytes: 20 << 10, pages: 200 },
    };
    let mut disk = match Disk::new(if large { 3_072 } else { 512 }) {
        Ok(disk) => disk,
        Err(reason) => {
            // The test harness hides the output of `eprintln!` in a test that passes. The gate looks for this line.
            let line = format!("\nskipped: the power cuts with {engine:?}: {reason}\n");
            return std::io::stderr().write_all(line.as_bytes()).expect("writes");
        }
    };
    let (cuts, noise) = (number("MILLSTREAM_POWER_CUTS", 3), Noise::new());
    let mut results = Results::open(engine, compacts);
    let done = results.lines.len() as u64;
    let mut random = Random(number("MILLSTREAM_POWER_SEED", 1) + engine as u64 + done);
    let mut acknowledged = 0;
    let started = Instant::now();
    for cut in done + 1..=cuts {
        if cut % 20 == 0 {
            println!("{engine:?}: cut {cut} of {cuts}, {:?}", started.elapsed());
        }
        let writer = Writer::start_with(&disk.state(), engine, churn, compacts);
        assert!(writer.wait_for_a_batch(Duration::from_secs(60)), "cut {cut}: the store opens");
        std::thread::sleep(Duration::from_millis(random.below(if large { 3_000 } else { 600 })));
        disk.cut_the_power();
        // The acknowledgement of a batch may still be in the pipe.
        std::thread::sleep(Duration::from_millis(50));
        acknowledged = writer.kill(acknowledged);
        disk.unmount().expect("unmounts");
        disk.mount().expect("mounts again");

        match inspect(&disk.state(), engine, churn, &noise) {
            // Sometimes starts with a new store: its file grows while free space in it is reused.
            Ok(found) if (found == acknowledged || found == acknowledged + 1) && random.below(4) == 0 => {
                std::fs::remove_dir_all(disk.state()).expect("removes");
                acknowledged = 0;
                results.add("kept".into());
            }
            Ok(found) if found == acknowledged || found == acknowledged + 1 => {
                acknowledged = found;
                results.add("kept".into());
            }
            result => {
                results.add(format!("lost: cut {cut} after {acknowledged} acknowledged batches: {result:?}"));
                println!("{engine:?}: {:?}", results.lines.last());
                let _ = std::fs::remove_dir_all(disk.state());
                acknowledged = 0;
            }
        }
    }
    let lost = results.lost();
    println!("{engine:?}: {} power cuts, {} lost something, {:?}", results.lines.len(), lost.len(), started.elapsed());
    assert!(lost.is_empty(), "{engine:?}: {lost:#?}");
}

/// Opens and checks the store. Returns the number of its last batch, or an error and whether the store itself has
/// reported it.
fn inspect(state: &Path, engine: Engine, churn: Churn, noise: &Noise) -> Result<u64, String> {
    if !state.join("CURRENT").exists() {
        // The power failed before the store was created.
        return Ok(0);
    }
    let (_dir, store) = open(state, engine).map_err(|error| format!("noticed: {error}"))?;
    churn.check(&*store, noise).map_err(|problem| format!("silent: {problem}"))
}

#[test]
fn sled_keeps_what_it_has_acknowledged_when_the_power_fails() {
    cut_again_and_again(Engine::Sled, false);
}

#[test]
fn redb_keeps_what_it_has_acknowledged_when_the_power_fails() {
    cut_again_and_again(Engine::Redb, false);
}

#[test]
fn memory_keeps_what_it_has_acknowledged_when_the_power_fails() {
    cut_again_and_again(Engine::Memory, false);
}

#[test]
fn sled_keeps_what_it_has_acknowledged_when_the_power_fails_during_a_compaction() {
    cut_again_and_again(Engine::Sled, true);
}

#[test]
fn redb_keeps_what_it_has_acknowledged_when_the_power_fails_during_a_compaction() {
    cut_again_and_again(Engine::Redb, true);
}
