//! Applies the permissions of a user to the replies that [list names](listings).

use std::sync::Arc;

use millstream_node_access::Account;
use millstream_streams::redis::listings;
use millstream_streams::{Command, Outcome};

use super::Connection;

impl Connection {
    /// The user as of now, because the state that a request reads can be newer than the permission that it has begun with.
    pub(crate) fn current_account(&self) -> Option<Arc<Account>> {
        let caller = self.caller.as_ref().ok()?;
        let users = self.server.service.node().users();
        Some(if users.changed_at == caller.users_at {
            caller.account.clone()
        } else {
            caller.refreshed(&users).account
        })
    }

    /// Removes the names that the user may not learn from the outcome of a command.
    #[inline]
    pub(super) fn hide_names(&self, command: &Command, outcome: &mut Outcome) {
        if listings::lists_names(command)
            && let Some(account) = self.current_account()
        {
            listings::hide_names(command, outcome, &*account);
        }
    }
}
