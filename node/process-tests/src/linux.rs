//! The system calls that only Linux has. Elsewhere they fail, so that the workspace compiles there; [`missing`] says so earlier.

use std::fs::File;
use std::io;

/// Why the programs of this package cannot run on this system, or `None` if they can.
pub fn missing() -> Option<String> {
    (!cfg!(target_os = "linux")).then(|| "this test needs Linux".to_owned())
}

/// The result of a call that returns 0, or sets `errno`.
macro_rules! call {
    ($call:expr $(, $argument:ident)*) => {{
        #[cfg(target_os = "linux")]
        // SAFETY: each of these calls takes only numbers.
        let result = if unsafe { $call } == 0 { Ok(()) } else { Err(io::Error::last_os_error()) };
        #[cfg(not(target_os = "linux"))]
        let result = {
            $(let _ = $argument;)*
            Err(io::ErrorKind::Unsupported.into())
        };
        result
    }};
}

/// Lets the kernel kill this process when its parent ends. It is async-signal-safe.
pub fn die_with_parent() -> io::Result<()> {
    call!(libc::prctl(libc::PR_SET_PDEATHSIG, libc::SIGKILL))
}

/// Moves this thread, and those that it starts later, into new namespaces for the network and for mounts.
pub fn unshare() -> io::Result<()> {
    call!(libc::unshare(libc::CLONE_NEWNET | libc::CLONE_NEWNS))
}

/// Syncs the whole file system of `file`.
pub fn sync_file_system(file: &File) -> io::Result<()> {
    call!(libc::syncfs(std::os::fd::AsRawFd::as_raw_fd(file)), file)
}

/// Allocates blocks for `bytes` without writing them.
pub fn allocate(file: &File, bytes: u64) -> io::Result<()> {
    call!(libc::fallocate(std::os::fd::AsRawFd::as_raw_fd(file), 0, 0, bytes as libc::off_t), file, bytes)
}
