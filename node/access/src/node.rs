//! What the servers of a node share to decide who may call.

use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use millstream_streams::{DEFAULT_USER, User};

use super::attempts::Attempts;
use super::connections::Connections;
use super::log::Log;
use super::redis_logins::RedisLogins;
use super::updates::Updates;
use super::users::{Caller, Denied, Users};

#[derive(Debug, Default)]
pub struct Access {
    /// Clients must authenticate even if the default user has no password.
    must_authenticate: bool,
    attempts: Attempts,
    pub log: Log,
    pub connections: Arc<Connections>,
    redis_logins: RedisLogins,
    pub updates: Updates,
    /// Logins that this node has refused since its start.
    pub failed_logins: AtomicU64,
    /// Changes of the users that clients of this node have made since its start.
    pub user_changes: AtomicU64,
}

impl Access {
    pub fn new(must_authenticate: bool) -> Self {
        Self { must_authenticate, ..Self::default() }
    }

    /// The caller of a client that has not authenticated.
    pub fn anonymous(&self, users: &Users) -> Result<Caller, Denied> {
        users.anonymous(self.must_authenticate)
    }

    /// Whether a change of the users could permit what was refused.
    pub fn depends_on_users(&self, denied: &Denied) -> bool {
        match denied {
            // Clients repeat a call that was answered with `NoUsersYet`.
            Denied::Malformed | Denied::NoUsersYet => false,
            Denied::NotAuthenticated => !self.must_authenticate,
            Denied::WrongPassword
            | Denied::TooManyAttempts
            | Denied::Action { .. }
            | Denied::Stream { .. }
            | Denied::Channel { .. } => true,
        }
    }

    /// Logs and counts a login that was refused.
    pub fn report_failed_login(&self, users: &Users, address: Option<IpAddr>, user: &str, denied: &Denied) {
        if *denied == Denied::NoUsersYet {
            return;
        }
        self.failed_logins.fetch_add(1, Ordering::Relaxed);
        // An unknown name may be a password in the wrong place.
        let user = users.get(user).map_or("(unknown)", |account| &account.user.name);
        let address = address.map_or_else(|| "unknown".to_owned(), |address| address.to_string());
        tracing::warn!(user, address, reason = denied.to_string(), "a login failed");
    }

    /// The caller of a Redis connection that has just logged in. It outlasts its password, which is recorded instead.
    pub fn for_redis(&self, caller: Caller) -> Caller {
        let redis_login = caller.password.map(|password| Arc::new(self.redis_logins.begin(caller.name(), password)));
        Caller { password: None, redis_login, ..caller }
    }

    /// Describes the Redis connections that still work, although their passwords were removed.
    pub fn outdated_redis_logins(&self, users: &Users) -> Vec<String> {
        self.redis_logins.problems(|name, password| {
            users.get(name).is_some_and(|account| account.user.enabled && !account.accepts(password))
        })
    }

    /// Whether these users include an administrator.
    pub fn has_administrator(&self, users: &Users) -> bool {
        users.administrators().any(|user| !self.refuses(user))
    }

    /// Without a password, the default user proves nothing about the client.
    fn refuses(&self, user: &User) -> bool {
        self.must_authenticate && user.name == DEFAULT_USER && user.no_password
    }

    /// Whether this node is new and does not know the users of its cluster yet.
    pub fn lacks_users(&self, users: &Users) -> bool {
        self.must_authenticate && users.changed_at == 0
    }

    /// Checks a password that came from `address`.
    pub fn authenticate(
        &self,
        users: &Users,
        address: Option<IpAddr>,
        user: &str,
        password: &[u8],
    ) -> Result<Caller, Denied> {
        if self.lacks_users(users) {
            return Err(Denied::NoUsersYet);
        }
        let caller = self.attempts.authenticate(users, address, user, password)?;
        if self.refuses(&caller.account.user) { Err(Denied::WrongPassword) } else { Ok(caller) }
    }
}
