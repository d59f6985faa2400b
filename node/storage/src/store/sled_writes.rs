//! Lets sled's writes [wait for disk space](super::space_wait).
//!
//! sled opens its file by itself. So this module defines `pwrite64` for the whole program, and forwards each call to the C library.
//! Only a call that finds no space in a registered file is repeated.

use std::collections::BTreeMap;
use std::ffi::{c_int, c_void};
use std::fs::File;
use std::io;
use std::mem::ManuallyDrop;
use std::os::fd::FromRawFd;
use std::sync::{Arc, LazyLock, Weak};

use millstream_node_world::is_disk_full;
use parking_lot::Mutex;

use super::sled_reads::{FileId, file_id};
use super::space_wait::SpaceWait;

type Pwrite = unsafe extern "C" fn(c_int, *const c_void, usize, i64) -> isize;

static REGISTERED: Mutex<BTreeMap<FileId, Weak<SpaceWait>>> = Mutex::new(BTreeMap::new());

/// The function that this module hides. `None` in a statically linked program.
static NEXT_PWRITE: LazyLock<Option<Pwrite>> = LazyLock::new(|| {
    // SAFETY: the result is null, or a function with this signature.
    unsafe { std::mem::transmute::<*mut c_void, Option<Pwrite>>(libc::dlsym(libc::RTLD_NEXT, c"pwrite64".as_ptr())) }
});

/// Applies `wait` to all writes to this file, as long as `wait` exists.
pub(super) fn register(file: &File, wait: &Arc<SpaceWait>) -> io::Result<()> {
    let id = file_id(&file.metadata()?);
    let mut registered = REGISTERED.lock();
    registered.retain(|_, wait| 0 < wait.strong_count());
    registered.insert(id, Arc::downgrade(wait));
    Ok(())
}

fn wait_of(file: &File) -> Option<Arc<SpaceWait>> {
    let id = file_id(&file.metadata().ok()?);
    REGISTERED.lock().get(&id)?.upgrade()
}

/// Writes like the function of the C library.
///
/// # Safety
///
/// `buffer` must be valid for reads of `length` bytes.
#[unsafe(no_mangle)]
unsafe extern "C" fn pwrite64(file: c_int, buffer: *const c_void, length: usize, offset: i64) -> isize {
    let write = || {
        // SAFETY: both functions have the requirements of this one.
        let written = unsafe {
            match *NEXT_PWRITE {
                Some(pwrite) => pwrite(file, buffer, length, offset),
                None => libc::pwritev64(file, &libc::iovec { iov_base: buffer.cast_mut(), iov_len: length }, 1, offset),
            }
        };
        if written < 0 { Err(io::Error::last_os_error()) } else { Ok(written) }
    };
    let mut result = write();
    if result.as_ref().is_err_and(is_disk_full) {
        // SAFETY: only an open file causes this error, and it is not closed here.
        let file = ManuallyDrop::new(unsafe { File::from_raw_fd(file) });
        if let Some(wait) = wait_of(&file) {
            result = wait.retry(write);
        }
    }
    result.unwrap_or_else(|error| {
        // SAFETY: the location belongs to this thread.
        unsafe { *libc::__errno_location() = error.raw_os_error().unwrap_or(libc::EIO) };
        -1
    })
}
