//! Power failures before and after each sync of sled's log. Synced data is kept. For all other data the worst case is
//! assumed: overwritten data is lost, and a file does not have its new length.

use std::collections::BTreeMap;
use std::ffi::c_int;
use std::fs::File;
use std::os::fd::BorrowedFd;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use parking_lot::Mutex;

use super::error::StoreError;
use super::rows::{RawPiece, RawStore};
use super::sled::SledStore;
use super::sled_sync::SIMULATED_SYNC;

const SEGMENT_BYTES: usize = 32 << 10;
const BATCHES: u64 = 24;
/// Batches between two commits: sled frees segments at the end of a batch, and overwrites them in the next one.
const BATCHES_PER_COMMIT: u64 = 4;
const BLOCKS_PER_BATCH: u64 = 300;
const PAGES: u64 = 300;
const NUMBER: &[u8] = b"number";

/// The files whose syncs are simulated, by inode.
static WATCHED: Mutex<BTreeMap<u64, Arc<Power>>> = Mutex::new(BTreeMap::new());

fn watched(file: c_int) -> Option<Arc<Power>> {
    // SAFETY: sled keeps the file open during the call.
    let file = File::from(unsafe { BorrowedFd::borrow_raw(file) }.try_clone_to_owned().ok()?);
    WATCHED.lock().get(&file.metadata().ok()?.ino()).cloned()
}

/// Simulates the sync of a watched file. `None` for other files.
fn sync_watched(file: c_int) -> Option<c_int> {
    watched(file)?.sync();
    Some(0)
}

/// Replaces the function of the C library. Data after the new end of a watched file is unsynced when it is written again.
#[unsafe(no_mangle)]
extern "C" fn ftruncate64(file: c_int, length: i64) -> c_int {
    if let Some(power) = watched(file) {
        power.synced_length.fetch_min(length as u64, Ordering::SeqCst);
    }
    // SAFETY: the call takes any numbers, and fails if the first one is not an open file.
    unsafe { libc::syscall(libc::SYS_ftruncate, file, length) as c_int }
}

/// Saves the files of a store as a power failure could leave them.
struct Power {
    store: PathBuf,
    images: PathBuf,
    /// Whether `sync_file_range` also syncs the length of the file.
    syncs_length: bool,
    /// The durable length of sled's log.
    synced_length: AtomicU64,
    /// Number of the last batch that was acknowledged.
    acknowledged: AtomicU64,
    taken: Mutex<Vec<(PathBuf, u64)>>,
}

impl Power {
    fn length(&self) -> u64 {
        std::fs::metadata(self.store.join("db")).expect("is there").len()
    }

    fn sync(&self) {
        let length = self.length();
        self.take_image();
        if self.syncs_length {
            self.synced_length.store(length, Ordering::SeqCst);
            self.take_image();
        }
    }

    fn take_image(&self) {
        let mut taken = self.taken.lock();
        let acknowledged = self.acknowledged.load(Ordering::SeqCst);
        let image = self.images.join(taken.len().to_string());
        std::fs::create_dir_all(&image).expect("creates");
        for entry in std::fs::read_dir(&self.store).expect("lists") {
            let entry = entry.expect("lists");
            if entry.metadata().expect("is there").is_file() {
                std::fs::copy(entry.path(), image.join(entry.file_name())).expect("copies");
            }
        }
        let log = File::options().write(true).open(image.join("db")).expect("opens");
        let length = log.metadata().expect("is there").len();
        log.set_len(length.min(self.synced_length.load(Ordering::SeqCst))).expect("cuts");
        taken.push((image, acknowledged));
    }
}

fn open(directory: &Path) -> Result<SledStore, StoreError> {
    SledStore::open_with(directory, SEGMENT_BYTES)
}

/// Adds blocks, deletes varying numbers of old ones, and overwrites pages many times.
fn batch(number: u64) -> Vec<RawPiece> {
    let mut seed = number;
    let mut random = |bound: u64| {
        seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (seed >> 33) % bound
    };
    let key = |kind: &[u8], number: u64| [kind, &number.to_be_bytes()[..]].concat();
    let first_kept = |number: u64| number.saturating_sub(if number % 8 < 4 { 3 } else { 1 });
    let mut changes = BTreeMap::from([(NUMBER.to_vec(), Some(Bytes::copy_from_slice(&number.to_be_bytes())))]);
    for block in 0..random(BLOCKS_PER_BATCH) {
        let value = vec![random(256) as u8; 1 + random(200) as usize];
        changes.insert(key(b"block", number * BLOCKS_PER_BATCH + block), Some(value.into()));
    }
    for block in first_kept(number - 1) * BLOCKS_PER_BATCH..first_kept(number) * BLOCKS_PER_BATCH {
        changes.insert(key(b"block", block), None);
    }
    for _ in 0..PAGES / 4 {
        let value = vec![random(256) as u8; 1 + random(100) as usize];
        changes.insert(key(b"page", random(PAGES)), Some(value.into()));
    }
    changes.into_iter().collect()
}

/// Writes batches, and opens an image for each possible power failure. Returns how many images have lost acknowledged
/// data, and the number of all images.
fn lost_images(syncs_length: bool) -> (usize, usize) {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let (path, images) = (directory.path().join("store"), directory.path().join("images"));
    let store = open(&path).expect("opens");
    let log = std::fs::metadata(path.join("db")).expect("is there");
    let power = Arc::new(Power {
        store: path,
        images,
        syncs_length,
        synced_length: AtomicU64::new(log.len()),
        acknowledged: AtomicU64::new(0),
        taken: Mutex::default(),
    });
    SIMULATED_SYNC.get_or_init(|| sync_watched);
    WATCHED.lock().insert(log.ino(), power.clone());

    let mut states = vec![BTreeMap::new()];
    for number in 1..=BATCHES {
        let changes = batch(number);
        let mut state = states.last().cloned().unwrap_or_default();
        for (key, value) in &changes {
            match value {
                Some(value) => state.insert(key.clone(), value.clone()),
                None => state.remove(key),
            };
        }
        states.push(state);
        store.apply(Box::new(changes.into_iter()), |_, _, _| None).expect("applies");
        if number % BATCHES_PER_COMMIT == 0 {
            store.sync().expect("syncs");
            power.synced_length.store(power.length(), Ordering::SeqCst);
            power.acknowledged.store(number, Ordering::SeqCst);
        }
    }
    WATCHED.lock().remove(&log.ino());
    drop(store);

    let taken = std::mem::take(&mut *power.taken.lock());
    let is_whole = |(image, acknowledged): &&(PathBuf, u64)| {
        let rows = open(image).and_then(|store| store.scan(Vec::new(), vec![0xff]).collect());
        let Ok(rows): Result<BTreeMap<_, _>, _> = rows else { return false };
        // The image must have one of the states since the last acknowledged one.
        states.iter().skip(*acknowledged as usize).any(|state| *state == rows)
    };
    (taken.len() - taken.iter().filter(is_whole).count(), taken.len())
}

#[test]
fn a_power_failure_at_any_sync_loses_nothing() {
    let (lost, images) = lost_images(true);
    assert!(100 < images, "{images} images");
    assert_eq!(lost, 0, "of {images} images");
}

#[test]
fn with_the_sync_function_of_libc_a_power_failure_loses_acknowledged_rows() {
    let (lost, images) = lost_images(false);
    assert!(0 < lost, "none of {images} images");
}
