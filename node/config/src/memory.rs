//! Compares the settings of a node with the memory limit of its container or service, and with the memory of its machine.
//!
//! The estimates are those of `docs/operations/sizing.md`, without the largest request, which most applications never send.

use super::{CheckpointOptions, Config};

const MIB: u64 = 1 << 20;
/// Caches and buffers with the default settings.
const BUFFER_BYTES: u64 = 500 * MIB;
/// The buffers are not all full at the same time, so values fit into 1/N of any limit.
const VALUE_SHARE_MIN: u64 = 8;
/// The bytes of stored blocks that any node caches. They are a part of its buffers.
pub const BLOCK_CACHE_BYTES_MIN: usize = 64 << 20;
/// The default limits need this much memory, so only a share of what exceeds it enlarges that cache.
const RESERVED_BYTES: u64 = 6_144 * MIB;
const CACHE_SHARE: u64 = 8;
const EXTRA_CACHE_BYTES_MAX: u64 = 4_096 * MIB;
const SIZING: &str = "see docs/operations/sizing.md";

impl Config {
    /// The lower of the memory limit and the machine's memory, in bytes. `None` if neither is known.
    pub fn usable_memory(&self) -> Option<u64> {
        self.limits.memory_bytes_max.into_iter().chain(self.limits.machine_memory_bytes).min()
    }

    /// The bytes to which the cache of stored blocks may grow.
    pub fn block_cache_bytes(&self) -> usize {
        BLOCK_CACHE_BYTES_MIN.saturating_add(self.extra_cache_bytes().try_into().unwrap_or(0))
    }

    fn extra_cache_bytes(&self) -> u64 {
        (self.usable_memory().unwrap_or(0).saturating_sub(RESERVED_BYTES) / CACHE_SHARE).min(EXTRA_CACHE_BYTES_MAX)
    }

    /// What messages call that memory, in full and when they repeat it.
    fn memory_names(&self) -> (&'static str, &'static str) {
        if self.usable_memory() == self.limits.machine_memory_bytes {
            ("machine's memory", "memory")
        } else {
            ("memory limit", "limit")
        }
    }

    /// Bytes that caches and buffers can take.
    fn buffer_bytes(&self) -> u64 {
        let cache = if self.archive.locations().is_empty() { 0 } else { self.archive.cache_bytes as u64 };
        let others = BUFFER_BYTES - CheckpointOptions::default().dirty_bytes_max;
        (others + self.extra_cache_bytes()).saturating_add(self.checkpoint.dirty_bytes_max).saturating_add(cache)
    }

    /// The memory that a `maxmemory` needs, in bytes. It includes the larger cache that a node with that memory has.
    fn bytes_needed_for(&self, maxmemory: u64) -> u64 {
        let others = (self.buffer_bytes() - self.extra_cache_bytes()).saturating_add(maxmemory.saturating_mul(2));
        others
            .saturating_add(others.saturating_sub(RESERVED_BYTES).div_ceil(CACHE_SHARE - 1).min(EXTRA_CACHE_BYTES_MAX))
    }

    /// The largest `maxmemory` for a limit, in whole MiB. A checkpoint keeps the old versions of values, so they count twice.
    fn value_bytes_within(&self, limit: u64) -> u64 {
        (limit.saturating_sub(self.buffer_bytes()) / 2).max(limit / VALUE_SHARE_MIN).max(MIB) / MIB * MIB
    }

    /// A warning if the system may kill the node before the node refuses data. `maxmemory` is in bytes, and 0 means no limit.
    pub fn memory_warning(&self, maxmemory: u64) -> Option<String> {
        let limit = self.usable_memory()?;
        let (name, short_name) = self.memory_names();
        let (buffers, fitting) = (self.buffer_bytes(), self.value_bytes_within(limit));
        let values_fit = (1..=fitting).contains(&maxmemory);
        if values_fit && buffers <= limit {
            return None;
        }
        let needed = self.bytes_needed_for(maxmemory).div_ceil(MIB);
        let (demand, raise) = match maxmemory {
            0 => ("maxmemory is unlimited".to_owned(), None),
            _ => (
                format!("values twice the maxmemory of {} MiB", maxmemory.div_ceil(MIB)),
                Some(format!("raise the {short_name} to {needed} MiB")),
            ),
        };
        let lower = (!values_fit).then(|| format!("run CONFIG SET maxmemory {}mb", fitting / MIB));
        Some(format!(
            "the {name} of {} MiB is too small for the settings, so the system may kill the node: caches and buffers \
             can take {} MiB, and {demand}; {}; {SIZING}",
            limit / MIB,
            buffers / MIB,
            raise.into_iter().chain(lower).collect::<Vec<_>>().join(", or ")
        ))
    }

    /// A problem for the health report if the values, which take `value_bytes` now, no longer fit the memory limit.
    pub fn memory_problem(&self, value_bytes: u64) -> Option<String> {
        let limit = self.usable_memory()?;
        let (name, short_name) = self.memory_names();
        let fitting = self.value_bytes_within(limit);
        (fitting < value_bytes).then(|| {
            format!(
                "the values take more than the {} MiB that fit into its {name} of {} MiB: raise that {short_name}, or delete \
                 values and lower maxmemory; {SIZING}",
                fitting / MIB,
                limit / MIB
            )
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn limited_to(mib: u64) -> Config {
        let mut config = Config::single_node();
        config.limits.memory_bytes_max = Some(mib * MIB);
        config
    }

    #[test]
    fn a_warning_has_the_numbers_and_a_remedy_that_ends_it() {
        let warning = |limit, maxmemory| limited_to(limit).memory_warning(maxmemory * MIB).unwrap_or_default();
        assert!(warning(1_024, 1_024).contains("raise the limit to 2548 MiB, or run CONFIG SET maxmemory 262mb;"));
        assert_eq!([warning(2_548, 1_024), warning(1_024, 262)], ["", ""]);
        assert!(warning(2_547, 1_024).starts_with("the memory limit of 2547 MiB is too small"));
        assert!(warning(4_096, 0).contains("maxmemory is unlimited; run CONFIG SET maxmemory 1798mb;"));
        assert!(warning(400, 50).contains("; raise the limit to 600 MiB;"));
        assert_eq!(Config::single_node().memory_warning(0), None);

        let mut larger = limited_to(2_548);
        larger.checkpoint.dirty_bytes_max = 288 * MIB;
        assert!(larger.memory_warning(1_024 * MIB).is_some_and(|it| it.contains("can take 692 MiB")));
    }

    #[test]
    fn the_lower_of_the_limit_and_the_memory_of_the_machine_counts() {
        for (limit, expected) in [
            (None, "machine's memory of 1024 MiB"),
            (Some(4_096), "machine's memory of 1024 MiB"),
            (Some(900), "memory limit of 900 MiB"),
        ] {
            let mut config = Config::single_node();
            config.limits.memory_bytes_max = limit.map(|mib| mib * MIB);
            config.limits.machine_memory_bytes = Some(1_024 * MIB);
            assert!(config.memory_warning(1_024 * MIB).is_some_and(|it| it.contains(expected)), "{limit:?}");
            assert!(config.memory_problem(263 * MIB).is_some_and(|it| it.contains(expected)), "{limit:?}");
            assert_eq!(config.memory_warning(200 * MIB), None);
        }
    }

    #[test]
    fn the_cache_of_blocks_gets_an_eighth_of_the_memory_above_6_gib() {
        let cache_mib = [400, 6_144, 16_384, 100_000].map(|mib| limited_to(mib).block_cache_bytes() >> 20);
        assert_eq!(cache_mib, [64, 64, 1_344, 4_160]);
        assert_eq!(Config::single_node().block_cache_bytes(), BLOCK_CACHE_BYTES_MIN);
        let warning = |limit| limited_to(limit).memory_warning(4_096 * MIB).unwrap_or_default();
        assert!(warning(8_192).contains("raise the limit to 9056 MiB, or run CONFIG SET maxmemory 3718mb;"));
        assert_eq!(warning(9_056), "");
    }

    #[test]
    fn only_stored_values_are_a_problem() {
        let config = limited_to(400);
        assert_eq!(config.memory_problem(50 * MIB), None);
        assert!(config.memory_problem(50 * MIB + 1).is_some_and(|it| it.contains("50 MiB that fit")));
        assert_eq!(Config::single_node().memory_problem(u64::MAX), None);
    }
}
