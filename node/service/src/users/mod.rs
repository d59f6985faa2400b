//! Authentication, and changes of the users.

mod transactions;
pub(crate) mod usage;

use std::net::IpAddr;
use std::sync::atomic::Ordering;

use millstream_node_access::{self as access, Caller, Denied, Users};
use millstream_node_config::Administrator;
use millstream_node_replica::Freshness;
use millstream_streams::{ChangeUsers, Command, Refusal, Reply, UserRecord, UsersChanged};

use crate::{BARRIER_PAUSE, Error, Result, Service};

/// Logins, and changes of the users.
#[derive(Clone, Copy)]
pub struct Accounts<'a>(pub(crate) &'a Service);

impl Service {
    pub fn accounts(&self) -> Accounts<'_> {
        Accounts(self)
    }
}

impl Accounts<'_> {
    /// The caller of a client that has not authenticated.
    pub fn anonymous(self) -> std::result::Result<Caller, Denied> {
        self.0.access.anonymous(&self.0.replica.reads().users())
    }

    /// Checks a password that came from `address`, by the users that this node knows.
    pub fn authenticate(
        self,
        address: Option<IpAddr>,
        user: &str,
        password: &[u8],
    ) -> std::result::Result<Caller, Denied> {
        self.0.access.authenticate(&self.0.replica.reads().users(), address, user, password)
    }

    /// The same, but refuses only after [`Self::update_users`], and reports the refusal.
    pub async fn log_in(
        self,
        address: Option<IpAddr>,
        user: &str,
        password: &[u8],
    ) -> std::result::Result<Caller, Denied> {
        let mut result = self.authenticate(address, user, password);
        if result.as_ref().is_err_and(|denied| self.0.access.depends_on_users(denied)) {
            self.update_users().await;
            result = self.authenticate(address, user, password);
        }
        result.inspect_err(|denied| {
            self.0.access.report_failed_login(&self.0.replica.reads().users(), address, user, denied)
        })
    }

    /// Waits until this node knows every change of the users that was acknowledged before this call. Gives up after two
    /// seconds, or earlier if the node has been without a leader for longer.
    pub async fn update_users(self) {
        let update = |may_wait: bool| async move {
            while self.0.replica.reads().barrier(Freshness::Linearizable).await.is_err() {
                if !may_wait || !self.0.replica.is_ready() {
                    return false;
                }
                tokio::time::sleep(BARRIER_PAUSE).await;
            }
            true
        };
        // Boxed, as the futures of all calls would otherwise be as large.
        Box::pin(self.0.access.updates.join(update)).await;
    }

    /// Waits until the cluster has users, and warns if the administrator of the configuration cannot log in.
    pub(crate) async fn check_administrator(self, Administrator { name, password }: &Administrator) {
        if self.0.replica.reads().watch_users().wait_for(|users| 0 < users.changed_at).await.is_err() {
            return;
        }
        self.update_users().await;
        match self.0.replica.reads().users().authenticate(name, password.as_bytes()) {
            Ok(_) => tracing::info!(user = name, "the cluster has the administrator of the configuration"),
            Err(_) => tracing::warn!(
                "--admin-file or MILLSTREAM_ADMIN is ignored: the cluster has users already, and none with this name and \
                 password. Change users with `millstream users set`"
            ),
        }
    }

    /// Closes the gRPC connections of each user that is deleted or disabled.
    pub(crate) async fn close_revoked_connections(self) {
        let mut changes = self.0.replica.reads().watch_users();
        while changes.changed().await.is_ok() {
            let users = changes.borrow_and_update().clone();
            self.0.access.connections.close_revoked(&users);
        }
    }

    /// Changes the users by a command that `change` makes from the current ones. It is called again if another
    /// command has changed them meanwhile.
    pub async fn change_users<E: From<Error>>(
        self,
        caller: &Caller,
        change: impl Fn(&Users) -> std::result::Result<ChangeUsers, E>,
    ) -> std::result::Result<UsersChanged, E> {
        loop {
            let prepare = || {
                let users = self.0.replica.reads().users();
                let caller = caller.current(&users).map_err(Error::from)?;
                let change = change(&users)?;
                if !self.0.access.has_administrator(&after(&users, &change)) {
                    let problem =
                        "no user could change the users any more: first create another one that can".to_owned();
                    return Err(Error::from(Refusal::InvalidArgument { field: "users".to_owned(), problem }).into());
                }
                let command = Command::from(change);
                caller.check_command(&command).map_err(Error::from)?;
                Ok::<_, E>((caller, command))
            };
            let prepared = prepare().ok();
            let (caller, command) = match prepared {
                Some(prepared) => prepared,
                None => {
                    self.update_users().await;
                    prepare()?
                }
            };
            match self.0.execute(None, &caller, &command).await {
                Ok(committed) => {
                    let Ok(Reply::UsersChanged(changed)) = committed.outcome else {
                        return Err(Error::Internal("the reply does not fit the command").into());
                    };
                    self.report_change(&caller, &command);
                    // The client may look at the user next, on this node. If that takes too long, the change is done anyway.
                    let _ = self.0.barrier(Freshness::Local { min_applied_index: committed.log_index }).await;
                    return Ok(changed);
                }
                Err(Error::Refused(Refusal::UsersChanged { changed_at })) => {
                    self.0.barrier(Freshness::Local { min_applied_index: changed_at }).await?;
                }
                Err(error) => return Err(error.into()),
            }
        }
    }

    /// Logs and counts a change of the users, without passwords and their hashes.
    fn report_change(self, caller: &Caller, command: &Command) {
        let Command::ChangeUsers(ChangeUsers { set, delete }) = command else { return };
        self.0.access.user_changes.fetch_add(1, Ordering::Relaxed);
        for user in set {
            tracing::info!(
                user = user.name,
                by = caller.name(),
                enabled = user.enabled,
                no_password = user.no_password,
                passwords = user.passwords.len(),
                commands = user.commands,
                streams = access::patterns_text(user),
                channels = access::channels_text(user),
                limits = access::limits_text(user),
                "a user was created or changed"
            );
        }
        if !delete.is_empty() {
            tracing::info!(users = delete.join(" "), by = caller.name(), "users were deleted");
        }
    }

    /// The caller after a change of the users at the log index `changed_at`, if it may still execute the command.
    pub(crate) async fn renewed(self, caller: &Caller, changed_at: u64, command: &Command) -> Result<Caller> {
        self.0.barrier(Freshness::Local { min_applied_index: changed_at }).await?;
        self.0.replica.mark("permission_renewed");
        Ok(caller.renewed(&self.0.replica.reads().users(), command)?)
    }
}

/// The users as they will be.
fn after(users: &Users, ChangeUsers { set, delete }: &ChangeUsers) -> Users {
    let stays = |name: &String| !delete.contains(name) && set.iter().all(|user| user.name != *name);
    let others = users.all().map(|account| account.user.clone()).filter(|user| stays(&user.name));
    Users::new(0, others.chain(set.iter().cloned()).map(|user| UserRecord { user, created_at: 0 }))
}
