//! Lets the servers of a node read the users, and wait for their changes.

use std::sync::Arc;

use millstream_node_access::Users;
use tokio::sync::watch;

use super::handle::Reads;

impl Reads<'_> {
    /// The users as of the last applied command.
    pub fn users(self) -> Arc<Users> {
        self.replica.inner.shared.users()
    }

    /// The log index of their last change; 0: there was none.
    pub fn users_changed_at(self) -> u64 {
        self.replica.inner.shared.users_changed_at()
    }

    /// Sees every later change of the users. A borrow delays the application of the log, so keep it short.
    pub fn watch_users(self) -> watch::Receiver<Arc<Users>> {
        self.replica.inner.shared.users.subscribe()
    }
}
