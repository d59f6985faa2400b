//! Finds out how much memory this process can get.

use millstream_node::config::Limits;

use crate::cgroup;

/// Sets the limit of the control groups, and the memory of the machine.
pub(crate) fn read_into(limits: &mut Limits) {
    limits.memory_bytes_max = cgroup::memory_limit();
    limits.machine_memory_bytes = machine_bytes();
}

/// The physical memory. Swap does not count, because a node that swaps misses its heartbeats.
#[allow(unsafe_code, reason = "the standard library has no such call")]
fn machine_bytes() -> Option<u64> {
    // SAFETY: sysconf takes no pointers, and returns -1 for a value that it does not know.
    let (pages, page_bytes) = unsafe { (libc::sysconf(libc::_SC_PHYS_PAGES), libc::sysconf(libc::_SC_PAGESIZE)) };
    u64::try_from(pages).ok()?.checked_mul(u64::try_from(page_bytes).ok()?).filter(|bytes| 0 < *bytes)
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    #[test]
    fn the_memory_of_the_machine_is_that_which_the_kernel_reports() {
        let report = std::fs::read_to_string("/proc/meminfo").expect("readable");
        let total = report.lines().find_map(|line| line.strip_prefix("MemTotal:")).expect("a total");
        let kib: u64 = total.trim_end_matches("kB").trim().parse().expect("a number");
        assert_eq!(machine_bytes(), Some(kib * 1_024));
    }
}
