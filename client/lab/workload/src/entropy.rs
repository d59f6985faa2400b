//! Seeded random numbers, and the time of a run.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

/// A stream of pseudo-random numbers (SplitMix64). Each use has its own stream, so that an additional fault does not
/// change the numbers of the others.
#[derive(Debug, Clone)]
pub struct Rng(u64);

impl Rng {
    /// The stream `name` of `seed`.
    pub fn stream(seed: u64, name: &str) -> Self {
        Self(xxhash_rust::xxh3::xxh3_64_with_seed(name.as_bytes(), seed))
    }

    /// Derives an independent stream without advancing this one.
    pub fn fork(&self, name: &str) -> Self {
        Self::stream(self.0, name)
    }

    pub fn next_u64(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9E37_79B9_7F4A_7C15);
        let number = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        let number = (number ^ (number >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
        number ^ (number >> 31)
    }

    /// A number below `bound`, which must not be 0.
    pub fn below(&mut self, bound: u64) -> u64 {
        // The bias of the remainder is negligible here.
        self.next_u64() % bound
    }

    /// True with probability 1/n.
    pub fn one_in(&mut self, n: u64) -> bool {
        self.below(n) == 0
    }

    /// A duration from `min` to `max` inclusive, in whole milliseconds.
    pub fn duration(&mut self, min: Duration, max: Duration) -> Duration {
        let (min, max) = (min.as_millis() as u64, max.as_millis() as u64);
        Duration::from_millis(min + self.below(max - min + 1))
    }
}

/// The time since the start of a run. Cheap to clone.
///
/// In a simulation it is constant during a step. turmoil has a more precise clock, but it is wrong while a host crashes
/// or restarts, and destructors read clocks too.
#[derive(Debug, Clone, Default)]
pub struct Time {
    simulated: Arc<AtomicU64>,
    /// Start of a run with real processes.
    real: Option<Instant>,
}

impl Time {
    /// The time since now, for a run with real processes.
    pub fn real() -> Self {
        Self { simulated: Arc::default(), real: Some(Instant::now()) }
    }

    /// Sets the time since the start of the simulation, for all clones.
    pub fn set(&self, elapsed: Duration) {
        let nanos = elapsed.as_nanos() as u64;
        self.simulated.store(nanos, Ordering::Relaxed);
    }

    pub fn elapsed(&self) -> Duration {
        match self.real {
            Some(start) => start.elapsed(),
            None => Duration::from_nanos(self.simulated.load(Ordering::Relaxed)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn streams_of_one_seed_differ_and_repeat() {
        let draw = |name| (0..4).map(move |_| Rng::stream(7, name).next_u64()).collect::<Vec<_>>();
        assert_eq!(draw("disk"), draw("disk"));
        assert_ne!(Rng::stream(7, "disk").next_u64(), Rng::stream(7, "nemesis").next_u64());
        assert_ne!(Rng::stream(7, "disk").next_u64(), Rng::stream(8, "disk").next_u64());
    }
}
