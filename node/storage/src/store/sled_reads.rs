//! Observes sled's reads: stops its recovery at a failed one, and counts their bytes.
//!
//! sled takes a failed read for the end of its log, or for a free segment. It then writes a snapshot without that data, overwrites the
//! data, and reports success. So a check after the recovery comes too late, and sled offers no way to observe its reads.
//!
//! This module therefore defines `pread64` for the whole program, and forwards each call to the C library. Only if a read fails in a
//! file that sled is recovering, the call never returns. For sled's files that is the same as a crash at this point, so the next start
//! finds all data. The recovery has its own thread, so that its caller can return the error.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::ffi::{c_int, c_void};
use std::fs::{File, Metadata};
use std::io;
use std::mem::ManuallyDrop;
use std::os::fd::FromRawFd;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::{LazyLock, mpsc};

use parking_lot::Mutex;

use super::error::StoreError;

/// The device and the inode.
pub(super) type FileId = (u64, u64);
type Report = Box<dyn Fn(io::Error) + Send>;
type Pread = unsafe extern "C" fn(c_int, *mut c_void, usize, i64) -> isize;

/// The files that sled is recovering, each with the receiver of its failed reads.
static RECOVERING: Mutex<BTreeMap<FileId, Report>> = Mutex::new(BTreeMap::new());

/// The function that this module hides. `None` in a statically linked program.
static NEXT_PREAD: LazyLock<Option<Pread>> = LazyLock::new(|| {
    // SAFETY: the result is null, or a function with this signature.
    unsafe { std::mem::transmute::<*mut c_void, Option<Pread>>(libc::dlsym(libc::RTLD_NEXT, c"pread64".as_ptr())) }
});

thread_local! {
    /// The bytes that this thread has read. The number wraps around.
    static BYTES_READ: Cell<usize> = const { Cell::new(0) };
}

/// Calls `read`, and also returns the bytes that this thread has read from files meanwhile.
pub(super) fn count_bytes<T>(read: impl FnOnce() -> T) -> (T, usize) {
    let before = BYTES_READ.get();
    let result = read();
    (result, BYTES_READ.get().wrapping_sub(before))
}

/// Calls `recover`, which opens sled with the file `log`.
///
/// Fails with [`StoreError::Io`] as soon as a read of that file fails. The threads of that recovery then sleep until the process ends,
/// and keep sled's lock on the file.
pub(super) fn stop_at_failed_read<T: Send + 'static>(
    log: &Path,
    recover: impl FnOnce() -> Result<T, StoreError> + Send + 'static,
) -> Result<T, StoreError> {
    let id = match log.metadata() {
        // A new store has nothing to lose.
        Err(error) if error.kind() == io::ErrorKind::NotFound => return recover(),
        metadata => file_id(&metadata?),
    };
    let (finished, outcome) = mpsc::channel();
    let (failed, name) = (finished.clone(), log.display().to_string());
    let report = move |error: io::Error| {
        let problem = format!("{name} cannot be read: {error}");
        // Only the first of several errors has a receiver.
        let _ = failed.send(Err(io::Error::other(problem).into()));
    };
    RECOVERING.lock().insert(id, Box::new(report));
    let recovery =
        std::thread::Builder::new().name("sled-recovery".to_owned()).spawn(move || drop(finished.send(recover())));
    let outcome = recovery.and_then(|_| outcome.recv().map_err(io::Error::other));
    // Other reads of a stopped recovery may now fail as usual: sled waits for all of them before it writes.
    RECOVERING.lock().remove(&id);
    outcome?
}

pub(super) fn file_id(metadata: &Metadata) -> FileId {
    (metadata.dev(), metadata.ino())
}

/// Reads like the function of the C library.
///
/// # Safety
///
/// `buffer` must be valid for writes of `length` bytes.
#[unsafe(no_mangle)]
unsafe extern "C" fn pread64(file: c_int, buffer: *mut c_void, length: usize, offset: i64) -> isize {
    // SAFETY: both functions have the requirements of this one.
    let result = unsafe {
        match *NEXT_PREAD {
            Some(pread) => pread(file, buffer, length, offset),
            None => libc::preadv64(file, &libc::iovec { iov_base: buffer, iov_len: length }, 1, offset),
        }
    };
    if let Ok(bytes) = usize::try_from(result) {
        BYTES_READ.set(BYTES_READ.get().wrapping_add(bytes));
        return result;
    }
    let errno = io::Error::last_os_error().raw_os_error().unwrap_or(libc::EIO);
    // sled repeats an interrupted read.
    if 0 <= file && ![libc::EINTR, libc::EBADF].contains(&errno) {
        // SAFETY: the caller has the file open, and it is not closed here.
        let file = ManuallyDrop::new(unsafe { File::from_raw_fd(file) });
        if report_to_recovery(&file, errno) {
            loop {
                std::thread::park();
            }
        }
        // SAFETY: the location belongs to this thread.
        unsafe { *libc::__errno_location() = errno };
    }
    result
}

/// Reports a failed read, and returns true, if sled is recovering this file.
fn report_to_recovery(file: &File, errno: c_int) -> bool {
    // A failing file system may not even identify the file. It must then count as sled's.
    let id = file.metadata().ok().map(|metadata| file_id(&metadata));
    let mut is_reported = false;
    for (_, report) in RECOVERING.lock().iter().filter(|(recovered, _)| id.is_none_or(|id| id == **recovered)) {
        report(io::Error::from_raw_os_error(errno));
        is_reported = true;
    }
    is_reported
}
