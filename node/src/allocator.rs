//! The allocator of the program.

use std::ffi::c_long;

use libmimalloc_sys::{mi_option_allow_thp, mi_option_arena_purge_mult, mi_option_purge_delay, mi_option_set_default};

/// Much of a node's CPU time goes into memory that one thread allocates and another one frees. With the allocator of
/// the C library the benchmark `bounds` took 1.6 times the CPU per entry, and freed memory stayed resident. This is set
/// for the program and not for the library: simulations use the system's allocator, which reads no clock.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const PURGE_DELAY_MS: c_long = 10_000;

/// Keeps freed memory for longer than a busy node takes between two checkpoints. The node would otherwise return it to the system
/// after each, and fault it in again. `MIMALLOC_PURGE_DELAY` overrides this. Call it before any thread starts.
pub(crate) fn keep_freed_memory() {
    // SAFETY: Both are valid options.
    unsafe {
        mi_option_set_default(mi_option_purge_delay, PURGE_DELAY_MS);
        // The allocator multiplies the delay by this factor, whose default depends on its version.
        mi_option_set_default(mi_option_arena_purge_mult, 1);
    }
}

/// Switches off transparent huge pages for this process, as Redis does. With them, Linux gradually fills up each range of 2 MiB of
/// which the allocator has returned only a part. So the resident memory of a node would rise under a steady load.
pub(crate) fn refuse_huge_pages() {
    // An allocator that expects huge pages returns only whole ranges of 2 MiB, and so keeps twice the memory after a deletion.
    // SAFETY: This is a valid option.
    unsafe { mi_option_set_default(mi_option_allow_thp, 0) };
    // A sandbox may forbid the call. The node then only takes more memory.
    #[cfg(target_os = "linux")]
    // SAFETY: This option takes no pointers.
    unsafe {
        let (on, unused): (libc::c_ulong, libc::c_ulong) = (1, 0);
        libc::prctl(libc::PR_SET_THP_DISABLE, on, unused, unused, unused);
    }
}

#[cfg(test)]
mod tests {
    use libmimalloc_sys::mi_option_get;

    use super::*;

    #[test]
    fn freed_memory_is_kept_for_ten_seconds() {
        keep_freed_memory();
        // SAFETY: Both are valid options.
        let (delay_ms, factor) =
            unsafe { (mi_option_get(mi_option_purge_delay), mi_option_get(mi_option_arena_purge_mult)) };
        assert_eq!(delay_ms * factor, 10_000);
    }
}
