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

/// A guard of one client.
#[derive(Debug, Clone)]
pub struct ClientGuard {
    guard: Guard,
    /// All guards of the client share it.
    has_failed: Arc<AtomicBool>,
}

impl ClientGuard {
    /// Remembers it if the guard does not hold in this state.
    pub fn check(&self, state: &State) {
        if state.check_guards(std::slice::from_ref(&self.guard), state.clock_ms()).is_err() {
            self.fail();
        }
    }

    fn fail(&self) {
        self.has_failed.store(true, Ordering::Release);
    }
}

/// The guards of all clients of a node.
#[derive(Debug, Default)]
pub struct Guards {
    by_key: Mutex<BTreeMap<Key, Vec<ClientGuard>>>,
}

impl Guards {
    /// The guards that have always held so far, and whose keys `command` names. Without a command, those of all keys.
    pub fn affected_by(&self, command: Option<&Command>) -> Vec<ClientGuard> {
        let by_key = self.by_key.lock();
        if by_key.is_empty() {
            return Vec::new();
        }
        let mut keys: Vec<&Key> = match command {
            Some(command) => {
                let named = command.operations_and_effects().flat_map(Command::keys);
                named.filter(|key| by_key.contains_key(key)).collect()
            }
            None => by_key.keys().collect(),
        };
        keys.sort_unstable();
        keys.dedup();
        let guards = keys.into_iter().filter_map(|key| by_key.get(key)).flatten();
        guards.filter(|guard| !guard.has_failed.load(Ordering::Acquire)).cloned().collect()
    }

    /// A snapshot does not tell which keys have changed on the way to it.
    pub(super) fn fail_all(&self) {
        for guard in self.by_key.lock().values().flatten() {
            guard.fail();
        }
    }
}

/// The keys that one client watches, until this is dropped.
#[derive(Debug)]
pub struct WatchedKeys {
    all: Arc<Guards>,
    guards: Vec<Guard>,
    has_failed: Arc<AtomicBool>,
}

impl WatchedKeys {
    pub fn new(all: Arc<Guards>) -> Self {
        Self { all, guards: Vec::new(), has_failed: Arc::default() }
    }

    /// Adds a guard unless its key has one. The caller must still hold the lock of the state from which it has the guard.
    pub fn add(&mut self, guard: Guard) {
        if self.guards.iter().any(|earlier| earlier.key() == guard.key()) {
            return;
        }
        let shared = ClientGuard { guard: guard.clone(), has_failed: self.has_failed.clone() };
        self.all.by_key.lock().entry(guard.key().clone()).or_default().push(shared);
        self.guards.push(guard);
    }

    pub fn guards(&self) -> &[Guard] {
        &self.guards
    }

    /// Returns true if a guard does not hold in this state, or did not hold in an earlier one.
    pub fn have_changed(&self, state: &State) -> bool {
        self.has_failed.load(Ordering::Acquire) || state.check_guards(&self.guards, state.clock_ms()).is_err()
    }
}

impl Drop for WatchedKeys {
    fn drop(&mut self) {
        let mut by_key = self.all.by_key.lock();
        for key in self.guards.iter().map(Guard::key) {
            let Some(guards) = by_key.get_mut(key) else { continue };
            guards.retain(|guard| !Arc::ptr_eq(&guard.has_failed, &self.has_failed));
            if guards.is_empty() {
                by_key.remove(key);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_client_removes_only_its_own_guards() {
        let all = Arc::new(Guards::default());
        let (mut first, mut second) = (WatchedKeys::new(all.clone()), WatchedKeys::new(all.clone()));
        let absent = Guard::Absent { stream: Key::from_bytes(0, b"lock").expect("a valid name") };
        first.add(absent.clone());
        first.add(absent.clone());
        second.add(absent);
        assert_eq!(all.affected_by(None).len(), 2);
        drop(first);
        all.fail_all();
        assert!(second.have_changed(&State::new()));
        drop(second);
        assert!(all.by_key.lock().is_empty());
    }
}
