//! A login that lasts for several connections, as that of a browser does.

use std::net::IpAddr;
use std::time::Duration;

use millstream_node_access::{Caller, Denied, RefusedIn};
use millstream_node_replica::Freshness;

use crate::Admin;

/// A user whose password was right.
#[derive(Debug, Clone)]
pub struct Login {
    caller: Caller,
}

impl Admin {
    /// Checks a password that came from `address`, and reports a refusal.
    pub async fn begin_login(&self, address: Option<IpAddr>, user: &str, password: &[u8]) -> Result<Login, Denied> {
        let caller = self
            .service
            .accounts()
            .log_in(address, user, password)
            .await
            .inspect_err(|denied| self.report_denied(user, denied))?;
        Ok(Login { caller })
    }

    /// Returns the caller with its current permissions. A login ends for good when its user is deleted or disabled, or loses
    /// the password.
    pub fn caller_of(&self, login: &Login) -> Result<Caller, Denied> {
        let users = self.replica.reads().users();
        if !login.caller.has_stayed_valid(&users) {
            return Err(Denied::NotAuthenticated);
        }
        login.caller.current(&users)
    }

    /// Adds a refusal in the console to ACL LOG and to the metrics.
    pub fn report_denied(&self, user: &str, denied: &Denied) {
        self.service.access.log.add(denied, user, "console", RefusedIn::Request, String::new());
    }

    /// Returns true if the state of this node has caught up with all acknowledged commands within `timeout`.
    pub async fn catch_up(&self, timeout: Duration) -> bool {
        matches!(tokio::time::timeout(timeout, self.replica.reads().barrier(Freshness::Linearizable)).await, Ok(Ok(())))
    }
}
