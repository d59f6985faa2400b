//! Limits the waiting calls of each node's clients, and the memory of their keys.
//!
//! A call gets its permit from the node that has the client, wherever it then waits. So the clients of one node cannot use up
//! the limits of another.

use std::collections::BTreeMap;
use std::sync::Arc;

use millstream_streams::Key;
use parking_lot::Mutex;

/// The keys of one call. One client must not use up the memory of all, and each key adds to the work of a wake.
const KEYS_MAX: usize = 50_000;
/// The approximate memory of a key beside its name, in bytes, if no other call waits for that key.
const KEY_BYTES: usize = 640;
/// The memory for the keys of one node's clients: 256 MiB, enough for 10,000 calls with 40 keys each.
const BYTES_MAX: usize = 256 << 20;

/// Why a call may not wait.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Full {
    /// The node has reached this limit of calls or of bytes. The call may succeed later.
    Node { limit: u64 },
    /// The call has more keys than this limit.
    Keys { limit: u64 },
}

#[derive(Debug)]
pub struct Permits {
    calls_max: usize,
    /// By the id of the follower that has the clients; `None` is this node.
    used: Mutex<BTreeMap<Option<u64>, Used>>,
}

#[derive(Debug, Default)]
struct Used {
    calls: usize,
    bytes: usize,
}

/// The right of a call to wait. Dropping it returns it.
#[derive(Debug)]
pub struct Permit {
    permits: Arc<Permits>,
    follower: Option<u64>,
    bytes: usize,
}

impl Permits {
    pub(super) fn new(calls_max: usize) -> Self {
        Self { calls_max, used: Mutex::default() }
    }

    /// Returns a permit for a client of this node.
    pub fn acquire<'a>(self: &Arc<Self>, keys: impl IntoIterator<Item = &'a Key>) -> Result<Permit, Full> {
        self.acquire_within(None, self.calls_max, keys)
    }

    /// Returns a permit for a call that a follower has sent. The leader limits only the memory, because one client may need
    /// several calls.
    pub fn acquire_for<'a>(
        self: &Arc<Self>,
        follower: u64,
        keys: impl IntoIterator<Item = &'a Key>,
    ) -> Result<Permit, Full> {
        self.acquire_within(Some(follower), usize::MAX, keys)
    }

    fn acquire_within<'a>(
        self: &Arc<Self>,
        follower: Option<u64>,
        calls_max: usize,
        keys: impl IntoIterator<Item = &'a Key>,
    ) -> Result<Permit, Full> {
        let mut bytes = 0;
        for (before, key) in keys.into_iter().enumerate() {
            if before == KEYS_MAX {
                return Err(Full::Keys { limit: KEYS_MAX as u64 });
            }
            bytes += KEY_BYTES + key.as_bytes().len();
        }
        let mut used = self.used.lock();
        let used = used.entry(follower).or_default();
        if calls_max <= used.calls {
            return Err(Full::Node { limit: calls_max as u64 });
        }
        if BYTES_MAX < used.bytes + bytes {
            return Err(Full::Node { limit: BYTES_MAX as u64 });
        }
        used.calls += 1;
        used.bytes += bytes;
        Ok(Permit { permits: self.clone(), follower, bytes })
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        if let Some(used) = self.permits.used.lock().get_mut(&self.follower) {
            used.calls -= 1;
            used.bytes -= self.bytes;
        }
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "in a test a panic is a failure")]
mod tests {
    use std::iter::repeat_n;

    use super::*;

    #[test]
    fn a_call_counts_once_and_only_for_its_node() {
        let (permits, key) = (Arc::new(Permits::new(10_000)), Key::new("queue:of:orders:17").unwrap());
        let mut held: Vec<_> = (0..10_000).map(|_| permits.acquire(repeat_n(&key, 40)).unwrap()).collect();
        assert_eq!(permits.acquire([&key]).unwrap_err(), Full::Node { limit: 10_000 });
        assert!(permits.acquire_for(2, repeat_n(&key, 20_000)).is_ok());
        held.pop();
        assert!(permits.acquire([&key]).is_ok());
    }

    #[test]
    fn the_memory_of_keys_is_limited_for_each_node() {
        let (permits, key) = (Arc::new(Permits::new(10_000)), Key::new("k".repeat(384)).unwrap());
        assert_eq!(permits.acquire(repeat_n(&key, 50_001)).unwrap_err(), Full::Keys { limit: 50_000 });
        // Each of these keys counts 1 KiB.
        let mut held: Vec<_> = (0..256).map(|_| permits.acquire_for(2, repeat_n(&key, 1_024)).unwrap()).collect();
        assert_eq!(permits.acquire_for(2, [&key]).unwrap_err(), Full::Node { limit: 256 << 20 });
        assert!(permits.acquire([&key]).is_ok() && permits.acquire_for(3, [&key]).is_ok());
        held.pop();
        assert!(permits.acquire_for(2, [&key]).is_ok());
    }
}
