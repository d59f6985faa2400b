//! Lets the servers of a node wait for changes of the users.

use std::sync::Arc;

use tokio::sync::watch;

use super::handle::Replica;
use crate::access::Users;

impl Replica {
    /// Sees every later change of the users. A borrow delays the application of the log, so keep it short.
    pub(crate) fn watch_users(&self) -> watch::Receiver<Arc<Users>> {
        self.inner.shared.users.subscribe()
    }
}
