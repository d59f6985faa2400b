//! The passwords with which the open Redis connections have logged in.
//!
//! As in Redis, a connection outlasts its password. Its client would fail only when it connects again, usually during a failover. So the
//! health report names such connections.

use std::collections::BTreeMap;
use std::sync::Arc;

use millstream_streams::PasswordHash;
use parking_lot::Mutex;

/// Users in the report of a node. The next ones appear when those are corrected.
const REPORTED_MAX: usize = 10;

/// A user's name, and the hash of a password.
type Key = (String, [u8; 32]);

/// The number of connections for each user and password.
#[derive(Default)]
pub(crate) struct RedisLogins(Arc<Mutex<BTreeMap<Key, usize>>>);

/// Counts a connection until it is dropped.
pub struct RedisLogin {
    logins: RedisLogins,
    key: Key,
}

impl RedisLogins {
    pub(crate) fn begin(&self, user: &str, password: PasswordHash) -> RedisLogin {
        let key = (user.to_owned(), password.0);
        *self.0.lock().entry(key.clone()).or_default() += 1;
        RedisLogin { logins: Self(self.0.clone()), key }
    }

    /// A problem of this node for each user who has connections with a removed password.
    pub(crate) fn problems(&self, is_removed: impl Fn(&str, &PasswordHash) -> bool) -> Vec<String> {
        let logins = self.0.lock();
        let mut outdated = BTreeMap::<&str, usize>::new();
        for ((name, hash), count) in &*logins {
            if is_removed(name, &PasswordHash(*hash)) {
                *outdated.entry(name).or_default() += count;
            }
        }
        let problem = |(name, count)| {
            let noun = if count == 1 { "connection" } else { "connections" };
            format!(
                "user {name} has {count} Redis {noun} with a removed password; update the clients, and run CLIENT KILL USER for that \
                 user at this node"
            )
        };
        outdated.into_iter().take(REPORTED_MAX).map(problem).collect()
    }
}

/// Without the hashes.
impl std::fmt::Debug for RedisLogins {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("RedisLogins").finish_non_exhaustive()
    }
}

impl std::fmt::Debug for RedisLogin {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("RedisLogin").finish_non_exhaustive()
    }
}

impl Drop for RedisLogin {
    fn drop(&mut self) {
        let mut logins = self.logins.0.lock();
        match logins.get_mut(&self.key) {
            Some(count) if 1 < *count => *count -= 1,
            _ => drop(logins.remove(&self.key)),
        }
    }
}
