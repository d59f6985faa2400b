//! Users: AUTH, the permission for each request, and ACL.

use bytes::Bytes;
use millstream_node_access::{self as access, Caller, Denied, RefusedBecause, RefusedIn, Users};
use millstream_node_service as service;
use millstream_streams::redis::CommandSpec;
use millstream_streams::redis::Resp;
use millstream_streams::redis::arguments::{Arguments, ErrorReply, Parsed, is_word};
use millstream_streams::redis::dispatch;
use millstream_streams::redis::encode;
use millstream_streams::redis::local::AclCommand;
use millstream_streams::redis::{CATEGORIES, Flag, table};
use millstream_streams::{ChangeUsers, DEFAULT_USER, User};

use super::sentinel;
use crate::connection::Connection;
use crate::errors;

/// The maximum length of a generated password in bits, and the default.
const PASSWORD_BITS_MAX: i64 = 4_096;
const PASSWORD_BITS: i64 = 256;
/// Entries that ACL LOG returns by default.
const LOG_COUNT: i64 = 10;

impl Connection {
    /// Takes changes of the users into account.
    pub(crate) fn refresh_caller(&mut self) {
        let service = &self.server.service;
        if service.node().users_changed_at() == self.users_at {
            return;
        }
        let users = service.node().users();
        self.caller = self.caller_among(&users);
        self.users_at = users.changed_at;
        self.publish_user();
    }

    /// The user of this connection with the permissions that it has among `users`.
    fn caller_among(&self, users: &Users) -> Result<Caller, Denied> {
        match &self.caller {
            Ok(caller) if !caller.is_anonymous => Ok(caller.refreshed(users)),
            _ => self.server.service.accounts().anonymous(),
        }
    }

    /// Returns true if the users must be updated before the current request is refused.
    pub(crate) fn may_be_outdated(&self, why: &Denied) -> bool {
        self.wire.has_new_input && self.server.service.access.depends_on_users(why)
    }

    /// Takes all changes of the users into account that were acknowledged before the current request arrived.
    pub(crate) async fn update_caller(&mut self) {
        // Requests that arrived together share one update.
        if std::mem::take(&mut self.wire.has_new_input) {
            self.server.service.accounts().update_users().await;
        }
        self.refresh_caller();
    }

    /// Checks that the user may execute a request.
    pub(crate) fn permit(&self, found: &'static CommandSpec, request: &[Bytes]) -> Result<(), Denied> {
        let needs_no_check = self.caller.as_ref().is_ok_and(Caller::is_unrestricted) && !found.has(Flag::PubSub);
        if needs_no_check || found.has(Flag::NoAuth) {
            return Ok(());
        }
        if self.server.options.sentinel_without_auth && sentinel::is_for_discovery(found, request) {
            return Ok(());
        }
        let caller = self.caller.as_ref().map_err(Clone::clone)?;
        caller.account.check_words(found, request)
    }

    /// Checks the permission of a read again, because the state that was read may be newer than the permission.
    pub(crate) fn still_permits(&self, found: &'static CommandSpec, request: &[Bytes]) -> Result<(), Denied> {
        // These two lack the flag, because @read would otherwise permit them.
        let is_read = || found.has(Flag::ReadOnly) || matches!(found.name, "xdefaults|list" | "xquota|list");
        if self.server.service.node().users_changed_at() == self.users_at || !is_read() {
            return Ok(());
        }
        // The connection keeps its caller: the writes that wait in its pipeline were checked with that.
        self.caller_among(&self.server.service.node().users())?.account.check_words(found, request)
    }

    /// Adds a refusal to the log, and returns the error for it.
    pub(crate) fn refuse(&self, why: &Denied, found: &'static CommandSpec, user: Option<&str>) -> String {
        self.log_refusal(
            why,
            found,
            user,
            if self.multi.is_some() { RefusedIn::Transaction } else { RefusedIn::Request },
        );
        errors::denied(why)
    }

    /// Adds a refusal to the log. `user`: the name that the client has given, if it is not the user of the connection.
    pub(crate) fn log_refusal(&self, why: &Denied, found: &CommandSpec, user: Option<&str>, context: RefusedIn) {
        let own = self.caller.as_ref().map_or(DEFAULT_USER, |caller| caller.name());
        self.server.service.access.log.add(why, user.unwrap_or(own), found.command, context, self.client.line());
    }

    /// AUTH: `[user] password`.
    pub(crate) async fn auth(&mut self, found: &'static CommandSpec, arguments: &[Bytes]) -> Parsed<Resp> {
        if arguments.len() == 1 && self.default_has_no_password() {
            self.update_caller().await;
        }
        let (user, password) = match arguments {
            [_] if self.default_has_no_password() => {
                return Err(ErrorReply::err(
                    "AUTH <password> called without any password configured for the default user. Are you sure your \
                     configuration is correct?",
                ));
            }
            [password] => (DEFAULT_USER.into(), password),
            [user, password] => (String::from_utf8_lossy(user), password),
            _ => return Err(ErrorReply::syntax()),
        };
        let address = self.client.peer_ip();
        match self.server.service.accounts().log_in(address, &user, password).await {
            Ok(caller) => {
                self.users_at = caller.users_at;
                self.caller = Ok(self.server.service.access.for_redis(caller));
                self.publish_user();
                self.count_for_user().map(|()| Resp::OK)
            }
            Err(why) => Err(ErrorReply::new(self.refuse(&why, found, Some(&user)))),
        }
    }

    /// Counts the connection for its user from now on. If the user may not have it, it ends after the returned error.
    pub(crate) fn count_for_user(&mut self) -> Parsed<()> {
        let Ok(caller) = &self.caller else { return Ok(()) };
        let meter = self.client.connection.log_in(caller).map_err(|why| {
            self.server.count(&self.server.statistics.refused_connections);
            (self.closing, self.is_refused) = (true, true);
            ErrorReply::err(why.to_string())
        })?;
        if self.wire.meter.is_none() {
            meter.count_call();
            meter.count_received(std::mem::take(&mut self.wire.unmetered_bytes));
        }
        self.wire.meter = Some(meter);
        Ok(())
    }

    fn default_has_no_password(&self) -> bool {
        let users = self.server.service.node().users();
        !self.server.service.access.lacks_users(&users)
            && users.get(DEFAULT_USER).is_some_and(|default| default.user.no_password)
    }

    /// Updates the user as other connections see it. If it was deleted or disabled, the connection ends after the current reply.
    pub(crate) fn publish_user(&mut self) {
        if let Ok(caller) = &mut self.caller {
            caller.origin = self.client.origin();
        }
        self.client.with_info(|info| info.caller = self.caller.as_ref().ok().cloned());
        // After the info, so that either this or `Clients::close_revoked` notices a change during a login.
        let users = self.server.service.node().users();
        self.closing |= self.caller.as_ref().is_ok_and(|caller| !caller.is_anonymous && caller.is_revoked(&users));
    }

    pub(crate) async fn acl(
        &mut self,
        subcommand: AclCommand,
        found: &'static CommandSpec,
        left: &mut Arguments<'_>,
    ) -> Parsed<Resp> {
        if matches!(subcommand, AclCommand::Users | AclCommand::List | AclCommand::GetUser | AclCommand::DryRun) {
            self.update_caller().await;
            // The update may have withdrawn the permission.
            let caller = self.caller.as_ref().map_err(Clone::clone);
            caller
                .and_then(|caller| caller.account.check_action(found))
                .map_err(|why| ErrorReply::new(errors::denied(&why)))?;
        }
        let users = self.server.service.node().users();
        match subcommand {
            AclCommand::WhoAmI => Ok(Resp::text(self.caller.as_ref().map_or(DEFAULT_USER, |caller| caller.name()))),
            AclCommand::Users => Ok(Resp::Array(users.all().map(|account| Resp::text(&*account.user.name)).collect())),
            AclCommand::List => {
                Ok(Resp::Array(users.all().map(|account| Resp::text(access::user_text(&account.user))).collect()))
            }
            AclCommand::GetUser => {
                let name = String::from_utf8_lossy(left.next()?);
                Ok(users.get(&name).map_or(Resp::Null, |account| described(&account.user)))
            }
            AclCommand::SetUser => self.set_user(left).await,
            AclCommand::DelUser => self.delete_users(left).await,
            AclCommand::Cat => categories(left),
            AclCommand::DryRun => dry_run(&users, left),
            AclCommand::GenPass => self.generate_password(left),
            AclCommand::Log => self.denied_log(left),
        }
    }

    async fn set_user(&mut self, left: &mut Arguments<'_>) -> Parsed<Resp> {
        let name = text(left.next()?)?;
        if name.contains([' ', '\0']) {
            return Err(ErrorReply::err("Usernames can't contain spaces or null characters"));
        }
        let rules = left.rest().iter().map(text).collect::<Parsed<Vec<_>>>()?;
        let change = |users: &Users| {
            let user = users.changed(name, &rules).map_err(|(_, error)| ErrorReply::err(error.to_string()))?;
            Ok(ChangeUsers { set: vec![user], delete: Vec::new() })
        };
        self.change_users(&[name.to_owned()], change).await.map(|_| Resp::OK)
    }

    async fn delete_users(&mut self, left: &mut Arguments<'_>) -> Parsed<Resp> {
        let mut names = left.rest().iter().map(|name| text(name).map(str::to_owned)).collect::<Parsed<Vec<_>>>()?;
        if names.iter().any(|name| name == DEFAULT_USER) {
            return Err(ErrorReply::err("The 'default' user cannot be removed"));
        }
        names.sort_unstable();
        names.dedup();
        let change = |_: &Users| Ok(ChangeUsers { set: Vec::new(), delete: names.clone() });
        self.change_users(&names, change).await.map(encode::integer)
    }

    /// Changes the users with these names, and returns the number of deleted ones.
    async fn change_users(&mut self, names: &[String], change: impl Fn(&Users) -> Parsed<ChangeUsers>) -> Parsed<u64> {
        let caller = self.caller.clone().map_err(|why| ErrorReply::new(errors::denied(&why)))?;
        self.client.with_info(|info| info.changes_own_user |= names.iter().any(|name| name == caller.name()));
        let changed =
            self.server.service.accounts().change_users(&caller, |users| change(users).map_err(NotChanged)).await;
        // The next request may need the new permissions. Even a change whose outcome is unknown may have been applied.
        self.refresh_caller();
        if !self.closing {
            self.client.with_info(|info| info.changes_own_user = false);
            self.publish_user();
        }
        changed.map(|changed| changed.deleted).map_err(|NotChanged(reply)| reply)
    }

    fn generate_password(&self, left: &mut Arguments<'_>) -> Parsed<Resp> {
        let bits = if !left.is_empty() { left.integer()? } else { PASSWORD_BITS };
        let digits = match usize::try_from(bits) {
            Ok(bits @ 1..) if bits as i64 <= PASSWORD_BITS_MAX => bits.div_ceil(4),
            _ => {
                return Err(ErrorReply::err(format!(
                    "ACL GENPASS argument must be the number of bits for the output password, a positive number up to \
                     {PASSWORD_BITS_MAX}"
                )));
            }
        };
        let random = &self.server.world.random;
        let mut password: String = (0..digits.div_ceil(16)).map(|_| format!("{:016x}", random.next_u64())).collect();
        password.truncate(digits);
        Ok(Resp::text(password))
    }

    /// ACL LOG: `[count | RESET]`.
    fn denied_log(&self, left: &mut Arguments<'_>) -> Parsed<Resp> {
        let log = &self.server.service.access.log;
        if left.take_word("RESET") {
            log.clear();
            return Ok(Resp::OK);
        }
        let count = if !left.is_empty() { left.integer()? } else { LOG_COUNT };
        let now_ms = self.server.world.clock.wall_ms();
        let ms_ago = |at: tokio::time::Instant| u64::try_from(at.elapsed().as_millis()).unwrap_or(u64::MAX);
        let unix_ms = |at| encode::integer(now_ms.saturating_sub(ms_ago(at)));
        let entry = |entry: access::Refused| {
            encode::map(vec![
                ("count", encode::integer(entry.count)),
                (
                    "reason",
                    encode::text(match entry.because {
                        RefusedBecause::Auth => "auth",
                        RefusedBecause::Command => "command",
                        RefusedBecause::Key => "key",
                        RefusedBecause::Channel => "channel",
                    }),
                ),
                (
                    "context",
                    encode::text(match entry.context {
                        RefusedIn::Request => "toplevel",
                        RefusedIn::Transaction => "multi",
                        RefusedIn::Script => "lua",
                    }),
                ),
                ("object", Resp::text(entry.object)),
                ("username", Resp::text(entry.user)),
                ("age-seconds", Resp::text(format!("{:.3}", entry.created.elapsed().as_secs_f64()))),
                ("client-info", Resp::text(entry.client)),
                ("entry-id", encode::integer(entry.number)),
                ("timestamp-created", unix_ms(entry.created)),
                ("timestamp-last-updated", unix_ms(entry.updated)),
            ])
        };
        let newest = log.newest(usize::try_from(count).unwrap_or_default());
        Ok(Resp::Array(newest.into_iter().map(entry).collect()))
    }
}

/// The reply for invalid rules, or for a failure of the service.
struct NotChanged(ErrorReply);

impl From<service::Error> for NotChanged {
    fn from(error: service::Error) -> Self {
        Self(errors::error_reply(errors::failed(&error)))
    }
}

/// Names and rules are text. Redis takes any bytes.
fn text(argument: &Bytes) -> Parsed<&str> {
    std::str::from_utf8(argument).map_err(|_| ErrorReply::limit("names and rules of users must be UTF-8 in Millstream"))
}

/// ACL GETUSER.
fn described(user: &User) -> Resp {
    let flags = [(if user.enabled { "on" } else { "off" }, true), ("nopass", user.no_password)];
    let flags = flags.into_iter().filter(|(_, is_set)| *is_set).map(|(flag, _)| encode::text(flag));
    let passwords = user.passwords.iter().map(|hash| Resp::text(access::hex(hash)));
    let mut fields = vec![
        ("flags", Resp::Set(flags.collect())),
        ("passwords", Resp::Array(passwords.collect())),
        ("commands", encode::text(&user.commands)),
        ("keys", Resp::text(access::patterns_text(user))),
        ("channels", Resp::text(access::channels_text(user))),
        ("selectors", Resp::Array(Vec::new())),
    ];
    if user.limits.is_some() {
        fields.push(("limits", Resp::text(access::limits_text(user))));
    }
    encode::map(fields)
}

/// ACL CAT: `[category]`.
fn categories(left: &mut Arguments<'_>) -> Parsed<Resp> {
    if left.is_empty() {
        return Ok(Resp::Array(CATEGORIES.iter().map(|name| encode::text(name)).collect()));
    }
    let wanted = left.next()?;
    if !CATEGORIES.iter().any(|name| is_word(wanted, name)) {
        return Err(ErrorReply::err(format!("Unknown category '{}'", String::from_utf8_lossy(wanted))));
    }
    let rows = table::permissions().filter(|row| row.categories().any(|name| is_word(wanted, name)));
    let mut names: Vec<_> = rows.map(|row| row.name).collect();
    names.sort_unstable();
    Ok(Resp::Array(names.into_iter().map(encode::text).collect()))
}

/// ACL DRYRUN: `username command [arg ...]`.
fn dry_run(users: &Users, left: &mut Arguments<'_>) -> Parsed<Resp> {
    let name = String::from_utf8_lossy(left.next()?);
    let account = users.get(&name).ok_or_else(|| ErrorReply::err(format!("User '{name}' not found")))?;
    let request = left.rest();
    let command = request.first().map(|name| String::from_utf8_lossy(name)).unwrap_or_default();
    table::find(command.as_bytes(), None).ok_or_else(|| ErrorReply::err(format!("Command '{command}' not found")))?;
    let found = dispatch::find(request)?;
    Ok(match account.check_words(found, request) {
        Ok(()) => Resp::OK,
        Err(Denied::Stream { stream, .. }) => {
            Resp::text(format!("User {name} has no permissions to access the '{stream}' key"))
        }
        Err(Denied::Channel { channel, .. }) => {
            Resp::text(format!("User {name} has no permissions to access the '{channel}' channel"))
        }
        Err(why) => Resp::text(errors::denied(&why).trim_start_matches("NOPERM ")),
    })
}
