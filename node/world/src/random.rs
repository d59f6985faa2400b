//! Random numbers.

/// For identities (cluster id, incarnation), never for the state machine.
pub trait Random: Send + Sync + 'static {
    fn next_u64(&self) -> u64;
}

/// The random numbers of the operating system.
pub struct OsRandom;

impl Random for OsRandom {
    fn next_u64(&self) -> u64 {
        rand::random()
    }
}
