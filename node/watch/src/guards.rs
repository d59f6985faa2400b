//! The keys that the clients of this node watch with WATCH.
//!
//! The guard in a transaction's log entry only compares a key with how it was at WATCH. It misses a change that was reverted, such as
//! a missing key that is created and deleted again, although the client may have read the key in between. So the node also checks a
//! guard before and after each command that names its key, and remembers if it has failed.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use millstream_streams::{Command, Guard, Key, State};
use parking_lot::Mutex;

/// The guard of all clients that have found a key in the same state. So a command costs the same however many watch its key.
#[derive(Debug)]
pub struct SharedGuard {
    guard: Guard,
    has_failed: AtomicBool,
}

impl SharedGuard {
    /// Returns false if the guard does not hold in this state, or did not hold at an earlier check.
    pub fn check(&self, state: &State) -> bool {
        if !self.has_failed() && state.check_guards(std::slice::from_ref(&self.guard), state.clock_ms()).is_err() {
            self.fail();
        }
        !self.has_failed()
    }

    fn has_failed(&self) -> bool {
        self.has_failed.load(Ordering::Acquire)
    }

    fn fail(&self) {
        self.has_failed.store(true, Ordering::Release);
    }
}

/// The newest guard of a key. All earlier ones have failed.
#[derive(Debug)]
struct Newest {
    shared: Arc<SharedGuard>,
    clients: usize,
}

/// The guards of all clients of a node.
#[derive(Debug, Default)]
pub struct Guards {
    by_key: Mutex<BTreeMap<Key, Newest>>,
}

impl Guards {
    pub fn all(&self) -> Vec<Arc<SharedGuard>> {
        self.by_key.lock().values().map(|newest| newest.shared.clone()).collect()
    }

    /// The guards of the keys that `command` names, or all of them if it deletes whole databases.
    pub fn affected_by(&self, command: &Command) -> Vec<Arc<SharedGuard>> {
        if self.by_key.lock().is_empty() {
            return Vec::new();
        }
        if command.operations_and_effects().any(|operation| matches!(operation, Command::DeleteAll(_))) {
            return self.all();
        }
        let by_key = self.by_key.lock();
        let keys = command.operations_and_effects().flat_map(Command::keys);
        keys.filter_map(|key| by_key.get(key)).map(|newest| newest.shared.clone()).collect()
    }

    /// For a snapshot, which does not tell which keys have changed on the way to it.
    pub fn fail_all(&self) {
        for newest in self.by_key.lock().values() {
            newest.shared.fail();
        }
    }

    fn join(&self, guard: Guard) -> Arc<SharedGuard> {
        let mut by_key = self.by_key.lock();
        if let Some(newest) = by_key.get_mut(guard.key()) {
            if newest.shared.guard == guard && !newest.shared.has_failed() {
                newest.clients += 1;
                return newest.shared.clone();
            }
            newest.shared.fail();
        }
        let shared = Arc::new(SharedGuard { guard, has_failed: AtomicBool::new(false) });
        by_key.insert(shared.guard.key().clone(), Newest { shared: shared.clone(), clients: 1 });
        shared
    }

    fn leave(&self, shared: &Arc<SharedGuard>) {
        let mut by_key = self.by_key.lock();
        let key = shared.guard.key();
        if let Some(newest) = by_key.get_mut(key)
            && Arc::ptr_eq(&newest.shared, shared)
        {
            newest.clients -= 1;
            if newest.clients == 0 {
                by_key.remove(key);
            }
        }
    }
}

/// The keys that one client watches, until this is dropped.
#[derive(Debug)]
pub struct WatchedKeys {
    all: Arc<Guards>,
    own: Vec<Arc<SharedGuard>>,
}

impl WatchedKeys {
    pub fn new(all: Arc<Guards>) -> Self {
        Self { all, own: Vec::new() }
    }

    /// Adds a guard unless its key has one. The caller must still hold the lock of the state from which it has the guard.
    pub fn add(&mut self, guard: Guard) {
        if self.guards().all(|earlier| earlier.key() != guard.key()) {
            self.own.push(self.all.join(guard));
        }
    }

    pub fn guards(&self) -> impl ExactSizeIterator<Item = &Guard> {
        self.own.iter().map(|shared| &shared.guard)
    }

    /// Returns true if a guard does not hold in this state, or did not hold in an earlier one.
    pub fn have_changed(&self, state: &State) -> bool {
        self.own.iter().any(|shared| !shared.check(state))
    }
}

impl Drop for WatchedKeys {
    fn drop(&mut self) {
        for shared in &self.own {
            self.all.leave(shared);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clients_share_a_guard_until_it_fails() {
        let (all, state) = (Arc::new(Guards::default()), State::new());
        let watch = || {
            let mut watched = WatchedKeys::new(all.clone());
            watched.add(Guard::Absent { stream: Key::from_bytes(0, b"lock").expect("a valid name") });
            watched
        };
        let (first, second) = (watch(), watch());
        assert_eq!(all.all().len(), 1);
        drop(first);
        all.fail_all();
        let third = watch();
        assert!(second.have_changed(&state));
        assert!(!third.have_changed(&state));
        drop(second);
        assert_eq!(all.all().len(), 1);
        drop(third);
        assert!(all.all().is_empty());
    }
}
