//! What was refused for lack of a permission, for ACL LOG. Each node has its own log.

use std::collections::VecDeque;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use tokio::time::Instant;

use super::users::Denied;

/// Entries that the log keeps, as Redis does by default.
const ENTRIES_MAX: usize = 128;
/// Bytes that it keeps of the name of a user or stream.
const NAME_BYTES_MAX: usize = 1_024;
/// A refusal that repeats an earlier one within this time increases its count.
const GROUPED: Duration = Duration::from_secs(60);

/// Why something was refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RefusedBecause {
    Auth,
    Command,
    Key,
    Channel,
}

/// Where something was refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RefusedIn {
    Request,
    Transaction,
    Script,
}

#[derive(Debug, Clone)]
pub struct Refused {
    /// Increases by one with each entry.
    pub number: u64,
    pub count: u64,
    pub because: RefusedBecause,
    pub context: RefusedIn,
    /// The command, the key or the channel.
    pub object: String,
    pub user: String,
    /// The connection, as CLIENT LIST shows it.
    pub client: String,
    pub created: Instant,
    pub updated: Instant,
}

#[derive(Debug, Default)]
pub struct Log(Mutex<Entries>);

#[derive(Debug, Default)]
struct Entries {
    last_number: u64,
    /// Refusals for lack of a permission since the start of the node.
    denied_calls: u64,
    /// The newest first.
    entries: VecDeque<Refused>,
}

/// Strangers choose the names, so the log keeps only their beginnings.
fn shortened(name: &str) -> &str {
    name.get(..name.floor_char_boundary(NAME_BYTES_MAX)).unwrap_or(name)
}

impl Log {
    /// Adds a refusal. `user`: the name that the client has or has given. `command`: its command, for a wrong password.
    pub fn add(&self, denied: &Denied, user: &str, command: &str, context: RefusedIn, client: String) {
        let (because, object) = match denied {
            Denied::NotAuthenticated | Denied::NoUsersYet | Denied::Malformed => return,
            Denied::WrongPassword | Denied::TooManyAttempts => (RefusedBecause::Auth, command),
            Denied::Action { action, .. } => (RefusedBecause::Command, *action),
            Denied::Stream { stream, .. } => (RefusedBecause::Key, &**stream),
            Denied::Channel { channel, .. } => (RefusedBecause::Channel, &**channel),
        };
        let (object, user) = (shortened(object), shortened(user));
        let (now, mut log) = (Instant::now(), self.entries());
        log.denied_calls += u64::from(because != RefusedBecause::Auth);
        let is_same = |entry: &&mut Refused| {
            (entry.because, entry.context, &*entry.object, &*entry.user) == (because, context, object, user)
                && now.duration_since(entry.created) < GROUPED
        };
        if let Some(entry) = log.entries.iter_mut().find(is_same) {
            (entry.count, entry.updated, entry.client) = (entry.count + 1, now, client);
            return;
        }
        log.last_number += 1;
        let number = log.last_number;
        let (object, user) = (object.to_owned(), user.to_owned());
        let entry = Refused { number, count: 1, because, context, object, user, client, created: now, updated: now };
        log.entries.push_front(entry);
        log.entries.truncate(ENTRIES_MAX);
    }

    /// The newest entries.
    pub fn newest(&self, count: usize) -> Vec<Refused> {
        self.entries().entries.iter().take(count).cloned().collect()
    }

    /// The number of commands and calls that were refused for lack of a permission. [`Self::clear`] does not reset it.
    pub fn denied_calls(&self) -> u64 {
        self.entries().denied_calls
    }

    pub fn clear(&self) {
        self.entries().entries.clear();
    }

    fn entries(&self) -> MutexGuard<'_, Entries> {
        self.0.lock()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn equal_refusals_are_counted_for_a_minute() {
        let log = Log::default();
        let denied = Denied::Action { user: "alice".into(), action: "xdel" };
        let add = |denied: &Denied| log.add(denied, "alice", "auth", RefusedIn::Request, "id=1".into());
        add(&denied);
        add(&denied);
        add(&Denied::WrongPassword);
        add(&Denied::NotAuthenticated);
        tokio::time::advance(GROUPED).await;
        add(&denied);
        let entries: Vec<_> =
            log.newest(9).into_iter().map(|entry| (entry.number, entry.count, entry.object)).collect();
        assert_eq!(entries, [(3, 1, "xdel".into()), (2, 1, "auth".into()), (1, 2, "xdel".into())]);
        (0..500).for_each(|n| log.add(&denied, &n.to_string(), "", RefusedIn::Request, String::new()));
        assert_eq!(log.newest(usize::MAX).len(), ENTRIES_MAX);
        log.clear();
        assert_eq!(log.newest(1).len(), 0);
    }
}
