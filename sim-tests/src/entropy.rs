//! The source of all random numbers and clock readings of a simulation.
//!
//! The server takes some of them from its `World`. Libraries bypass that: hash maps and retry jitter take random bytes
//! from the C library, and timers read its clocks. The binary interposes these functions
//! (`shim.rs`) and returns values from the thread-local state in this file.

use std::cell::Cell;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use millstream_node::world::Random;

/// Start of every simulation, 2026-01-01T00:00:00Z, as time since the Unix epoch.
pub const EPOCH: Duration = Duration::from_secs(1_767_225_600);

/// Initial value of the monotonic clock. Not zero, since code subtracts durations from it.
const MONOTONIC_START: Duration = Duration::from_secs(1_000_000);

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
        let (state, number) = split_mix(self.0);
        self.0 = state;
        number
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

const fn split_mix(state: u64) -> (u64, u64) {
    let state = state.wrapping_add(0x9E37_79B9_7F4A_7C15);
    let mut number = state;
    number = (number ^ (number >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
    number = (number ^ (number >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
    (state, number ^ (number >> 31))
}

// Constant initialisers and no destructors: the interposed functions read these at any time, also in the allocator and
// while thread-local storage is destroyed.
thread_local! {
    static IN_SIMULATION: Cell<bool> = const { Cell::new(false) };
    static RANDOM_STATE: Cell<u64> = const { Cell::new(0) };
    static ELAPSED_NS: Cell<u64> = const { Cell::new(0) };
}

/// Switches this thread's interposed clock and random source to the simulation. To be called on a new thread, which has
/// not cached real random numbers yet.
pub fn enter_simulation(seed: u64) {
    RANDOM_STATE.set(Rng::stream(seed, "process").0);
    ELAPSED_NS.set(0);
    IN_SIMULATION.set(true);
}

/// Fills `buffer` and returns true if this thread runs a simulation.
pub fn fill_hidden_random(buffer: &mut [u8]) -> bool {
    if !IN_SIMULATION.get() {
        return false;
    }
    for chunk in buffer.chunks_mut(8) {
        let (state, number) = split_mix(RANDOM_STATE.get());
        RANDOM_STATE.set(state);
        chunk.copy_from_slice(&number.to_le_bytes()[..chunk.len()]);
    }
    true
}

/// The interposed clocks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct HiddenTime {
    /// Since the Unix epoch.
    pub wall: Duration,
    /// Since an arbitrary time.
    pub monotonic: Duration,
}

/// The interposed clocks, if this thread runs a simulation.
pub fn hidden_time() -> Option<HiddenTime> {
    let elapsed = Duration::from_nanos(ELAPSED_NS.get());
    IN_SIMULATION.get().then(|| HiddenTime { wall: EPOCH + elapsed, monotonic: MONOTONIC_START + elapsed })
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

    /// Sets the time since the start of the simulation, for all clones and for the interposed clocks.
    pub fn set(&self, elapsed: Duration) {
        let nanos = elapsed.as_nanos() as u64;
        self.simulated.store(nanos, Ordering::Relaxed);
        ELAPSED_NS.set(nanos);
    }

    pub fn elapsed(&self) -> Duration {
        match self.real {
            Some(start) => start.elapsed(),
            None => Duration::from_nanos(self.simulated.load(Ordering::Relaxed)),
        }
    }
}

/// The random source in a node's `World`.
pub struct SimRandom(parking_lot::Mutex<Rng>);

impl SimRandom {
    pub fn new(rng: Rng) -> Self {
        Self(parking_lot::Mutex::new(rng))
    }
}

impl Random for SimRandom {
    fn next_u64(&self) -> u64 {
        // Any state is valid, also after a panic.
        self.0.lock().next_u64()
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

    #[test]
    fn hidden_state_is_per_thread_and_off_by_default() {
        assert!(!fill_hidden_random(&mut [0; 8]));
        assert_eq!(hidden_time(), None);
        let draw = || {
            std::thread::spawn(|| {
                enter_simulation(3);
                let mut bytes = [0; 11];
                assert!(fill_hidden_random(&mut bytes));
                Time::default().set(Duration::from_millis(5));
                (bytes, hidden_time())
            })
            .join()
            .expect("the thread does not panic")
        };
        assert_eq!(draw(), draw());
        assert_eq!(draw().1.expect("in a simulation").wall, EPOCH + Duration::from_millis(5));
    }
}
