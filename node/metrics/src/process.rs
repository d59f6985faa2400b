//! The memory and the CPU time of this process.

use std::mem::MaybeUninit;
use std::time::Duration;

/// The resident memory of this process; 0 if the system does not report it.
#[cfg(not(target_os = "macos"))]
pub fn resident_bytes() -> u64 {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:"));
    let kib = line.and_then(|line| line.split_whitespace().next()).and_then(|kib| kib.parse::<u64>().ok());
    kib.unwrap_or(0) * 1_024
}

/// The resident memory of this process; 0 if the system does not report it.
#[cfg(target_os = "macos")]
pub fn resident_bytes() -> u64 {
    let mut task = MaybeUninit::<libc::proc_taskinfo>::zeroed();
    let size = size_of::<libc::proc_taskinfo>() as libc::c_int;
    // SAFETY: the pointer is valid for `size` bytes, and the struct consists of integers, so it is also valid if the call fails.
    unsafe {
        libc::proc_pidinfo(libc::getpid(), libc::PROC_PIDTASKINFO, 0, task.as_mut_ptr().cast(), size);
        task.assume_init().pti_resident_size
    }
}

/// The CPU time of all threads so far: in user mode, and in the kernel.
pub fn cpu_times() -> [Duration; 2] {
    let mut usage = MaybeUninit::<libc::rusage>::zeroed();
    // SAFETY: the pointer is valid for the call, and the struct consists of integers, so it is also valid if the call fails.
    let usage = unsafe {
        libc::getrusage(libc::RUSAGE_SELF, usage.as_mut_ptr());
        usage.assume_init()
    };
    [usage.ru_utime, usage.ru_stime].map(|time| {
        Duration::from_secs(time.tv_sec.try_into().unwrap_or(0))
            + Duration::from_micros(time.tv_usec.try_into().unwrap_or(0))
    })
}
