//! The source of all random numbers and clock readings of a simulation.
//!
//! The server takes some of them from its `World`. Libraries bypass that: hash maps and retry jitter take random bytes
//! from the C library, and timers read its clocks. The binary interposes these functions
//! (`shim.rs`) and returns values from the thread-local state in this file.

use std::cell::Cell;
use std::time::Duration;

use millstream_node::world::Random;
pub use millstream_workload::entropy::{Rng, Time};

/// Start of every simulation, 2026-01-01T00:00:00Z, as time since the Unix epoch.
pub const EPOCH: Duration = Duration::from_secs(1_767_225_600);

/// Initial value of the monotonic clock. Not zero, since code subtracts durations from it.
const MONOTONIC_START: Duration = Duration::from_secs(1_000_000);

// Constant initialisers and no destructors: the interposed functions read these at any time, also in the allocator and
// while thread-local storage is destroyed.
thread_local! {
    static IN_SIMULATION: Cell<bool> = const { Cell::new(false) };
    static RANDOM: Cell<Option<Rng>> = const { Cell::new(None) };
    static ELAPSED_NS: Cell<u64> = const { Cell::new(0) };
}

/// Switches this thread's interposed clock and random source to the simulation. To be called on a new thread, which has
/// not cached real random numbers yet.
pub fn enter_simulation(seed: u64) {
    RANDOM.set(Some(Rng::stream(seed, "process")));
    ELAPSED_NS.set(0);
    IN_SIMULATION.set(true);
}

/// Fills `buffer` and returns true if this thread runs a simulation.
pub fn fill_hidden_random(buffer: &mut [u8]) -> bool {
    let Some(mut rng) = RANDOM.take() else { return false };
    for chunk in buffer.chunks_mut(8) {
        chunk.copy_from_slice(&rng.next_u64().to_le_bytes()[..chunk.len()]);
    }
    RANDOM.set(Some(rng));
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

/// Sets the time since the start of the simulation, for all clones of `time` and for the interposed clocks.
pub fn set_time(time: &Time, elapsed: Duration) {
    time.set(elapsed);
    ELAPSED_NS.set(elapsed.as_nanos() as u64);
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
    fn hidden_state_is_per_thread_and_off_by_default() {
        assert!(!fill_hidden_random(&mut [0; 8]));
        assert_eq!(hidden_time(), None);
        let draw = || {
            std::thread::spawn(|| {
                enter_simulation(3);
                let mut bytes = [0; 11];
                assert!(fill_hidden_random(&mut bytes));
                set_time(&Time::default(), Duration::from_millis(5));
                (bytes, hidden_time())
            })
            .join()
            .expect("the thread does not panic")
        };
        assert_eq!(draw(), draw());
        assert_eq!(draw().1.expect("in a simulation").wall, EPOCH + Duration::from_millis(5));
    }
}
