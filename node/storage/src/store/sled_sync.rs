//! Replaces `sync_file_range`, because sled relies on more than that function does.
//!
//! sled considers its writes stable when `sync_file_range` returns, and then overwrites the segments that held the data
//! before. On Linux the function neither stores the new length of a file nor flushes the cache of the disk, so a power
//! failure could destroy both copies. This module defines a function of that name for the whole program, which syncs
//! the file. Only sled calls it.

use std::ffi::{c_int, c_uint};
use std::fs::File;
use std::os::fd::AsRawFd;

/// Syncs the data of a file and its length to stable storage; ignores the range and the flags. Returns 0, or -1 with
/// `errno`.
#[unsafe(no_mangle)]
extern "C" fn sync_file_range(file: c_int, _offset: i64, _length: i64, _flags: c_uint) -> c_int {
    #[cfg(test)]
    if let Some(result) = SIMULATED_SYNC.get().and_then(|simulate| simulate(file)) {
        return result;
    }
    // SAFETY: the call takes any number, and fails if it is not an open file.
    unsafe { libc::fdatasync(file) }
}

/// Whether the program was linked with the function above and not with that of the C library.
pub(super) fn is_in_use(file: &File) -> bool {
    // That of the C library fails if a flag does not exist.
    // SAFETY: the file is open.
    unsafe { libc::sync_file_range(file.as_raw_fd(), 0, 0, c_uint::MAX) == 0 }
}

/// Set by the tests of power failures: returns a result instead of syncing, for the files of these tests.
#[cfg(test)]
pub(super) static SIMULATED_SYNC: std::sync::OnceLock<fn(c_int) -> Option<c_int>> = std::sync::OnceLock::new();
