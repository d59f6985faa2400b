//! The users, prepared for checks, and the callers that they stand for.

use std::collections::BTreeMap;
use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;

use bytes::Bytes;
use millstream_streams::redis::arguments::is_word;
use millstream_streams::redis::call::Call;
use millstream_streams::redis::listings::Visible;
use millstream_streams::redis::local::Local;
use millstream_streams::redis::{
    CommandSpec, Execution, Flag, KeyAccess, describe, dispatch, glob, permissions, table, topology,
};
use millstream_streams::{
    Command, DEFAULT_DB, DEFAULT_USER, PasswordHash, State, StreamPattern, SubscriptionKind, User, UserLimits,
    UserRecord,
};
use subtle::ConstantTimeEq;

use super::action_set::ActionSet;
use super::redis_logins::RedisLogin;
use super::rules;
use super::rules::RuleError;
use super::usage::Usage;

const XADD: &CommandSpec = table::named("xadd");
/// The argument in the rule `+xadd|webhook`.
const WEBHOOK: &str = "webhook";

/// A user and what it may do.
#[derive(Debug)]
pub struct Account {
    pub user: User,
    pub usage: Arc<Usage>,
    created_at: u64,
    /// The ways to log in, each with the log index since which it has worked without interruption, as far as this node has
    /// seen. `None` stands for `nopass`. A disabled user has none.
    credentials: Vec<(Option<PasswordHash>, u64)>,
    actions: ActionSet,
    /// Actions that are permitted to Redis clients with this first argument.
    first_arguments: Vec<(usize, String)>,
    /// The user has `+xadd|webhook`. That permits no other append, because those can trim a stream or use up its ids.
    has_webhook_rule: bool,
    /// The patterns of the permitted channels.
    channels: Vec<String>,
    /// Everything on all streams. It says nothing about channels.
    is_unrestricted: bool,
}

impl Account {
    fn new(UserRecord { user, created_at }: UserRecord, previous: Option<&Users>, changed_at: u64) -> Self {
        let same = previous.and_then(|users| users.find(&user.name, created_at));
        let usage = same.map_or_else(Arc::<Usage>::default, |account| account.usage.clone());
        usage.throttle.set_rate(user.limits.and_then(|limits| limits.max_write_rate));
        let actions = rules::actions(&user.commands);
        let all_actions = table::permissions().all(|action| actions.has(action));
        let is_all = |pattern: &StreamPattern| pattern.pattern == "*" && pattern.read && pattern.write;
        let is_unrestricted = all_actions && user.patterns.iter().any(is_all);
        let (webhook_rules, first_arguments): (Vec<_>, Vec<_>) = rules::first_arguments(&user.commands)
            .into_iter()
            .partition(|(action, argument)| *action == XADD.index && argument == WEBHOOK);
        let has_webhook_rule = !webhook_rules.is_empty();
        let channels = rules::channels(&user).into_owned();
        let mut credentials = Vec::new();
        if user.enabled {
            for credential in user.passwords.iter().copied().map(Some).chain(user.no_password.then_some(None)) {
                let since = same.and_then(|account| account.valid_since(credential));
                credentials.push((credential, since.unwrap_or(changed_at)));
            }
        }
        Self {
            created_at,
            credentials,
            actions,
            first_arguments,
            has_webhook_rule,
            channels,
            is_unrestricted,
            user,
            usage,
        }
    }

    fn valid_since(&self, credential: Option<PasswordHash>) -> Option<u64> {
        self.credentials.iter().find(|(known, _)| *known == credential).map(|(_, since)| *since)
    }

    pub fn limits(&self) -> UserLimits {
        self.user.limits.unwrap_or_default()
    }

    pub fn may_read_all(&self) -> bool {
        self.user.patterns.iter().any(|pattern| pattern.read && pattern.pattern == "*")
    }

    fn may_access(&self, stream: &[u8], access: KeyAccess) -> bool {
        let permits = |pattern: &StreamPattern| {
            (pattern.read || !access.read)
                && (pattern.write || !access.write)
                && glob::matches(pattern.pattern.as_bytes(), stream)
        };
        self.user.patterns.iter().any(permits)
    }

    /// Checks an action without its streams.
    pub fn check_action(&self, action: &CommandSpec) -> Result<(), Denied> {
        if self.is_unrestricted || self.actions.has(action) {
            return Ok(());
        }
        Err(Denied::Action { user: self.user.name.to_owned(), action: action.name })
    }

    /// Checks an action on streams.
    pub(crate) fn check<'s>(
        &self,
        action: &CommandSpec,
        streams: impl Iterator<Item = &'s [u8]>,
    ) -> Result<(), Denied> {
        if self.is_unrestricted {
            return Ok(());
        }
        self.check_action(action)?;
        self.check_streams(action, streams)
    }

    /// Checks the words of a request of a Redis client or of a script.
    pub fn check_words(&self, found: &'static CommandSpec, request: &[Bytes]) -> Result<(), Denied> {
        if found.has(Flag::PubSub) {
            return self.check_pubsub(found, request.get(1..).unwrap_or_default());
        }
        if self.is_unrestricted {
            return Ok(());
        }
        // The command itself reports keys that it cannot find.
        let keys = describe::keys_of(found, request).unwrap_or_default();
        let keys = || keys.iter().map(|key| &key[..]);
        self.check_request(found, request.get(1).map(|first| &**first), keys())?;
        // A declaration stands for several commands, and need not name its dead-letter stream. XCOMPACT also needs XKEYFIELD.
        if matches!(found.name, "xgroup|queue" | "xcompact")
            && let Ok(Call::Execute(operation)) = dispatch::parse(found, request, DEFAULT_DB)
        {
            operation.commands.iter().try_for_each(|command| self.check_parts(command))?;
        }
        let also_reads = found.name == "set" && request.iter().skip(3).any(|option| is_word(option, "GET"));
        if also_reads { self.check_streams(const { table::named("get") }, keys()) } else { Ok(()) }
    }

    /// Checks each action that a command of the state machine needs.
    fn check_parts(&self, command: &Command) -> Result<(), Denied> {
        permissions::check(command, &mut |action, streams| {
            self.check(action, streams.iter().map(|stream| stream.as_bytes()))
        })
    }

    /// Checks a command of pub/sub. As in Redis, only publishing and subscribing need permissions for channels.
    fn check_pubsub(&self, found: &CommandSpec, arguments: &[Bytes]) -> Result<(), Denied> {
        self.check_request(found, arguments.first().map(|first| &**first), std::iter::empty())?;
        let (kind, count) = match found.execution {
            Execution::Node(Local::Subscribe(kind)) => (kind, arguments.len()),
            _ => (SubscriptionKind::Channel, found.publishes().into()),
        };
        arguments.iter().take(count).try_for_each(|name| self.check_channel(kind, name))
    }

    /// Checks the access to a channel. A pattern of PSUBSCRIBE must be equal to a permitted one, as in Redis. The events of
    /// Sentinel need no permission.
    pub fn check_channel(&self, kind: SubscriptionKind, name: &[u8]) -> Result<(), Denied> {
        let permits = |pattern: &String| match kind {
            SubscriptionKind::Pattern => pattern == rules::ALL_CHANNELS || pattern.as_bytes() == name,
            SubscriptionKind::Channel | SubscriptionKind::ShardChannel => glob::matches(pattern.as_bytes(), name),
        };
        if self.channels.iter().any(permits) || topology::is_sentinel_event(kind, name) {
            return Ok(());
        }
        Err(Denied::Channel { user: self.user.name.clone(), channel: String::from_utf8_lossy(name).into_owned() })
    }

    /// Checks a request of a Redis client, which a rule may permit by its first argument.
    pub(crate) fn check_request<'s>(
        &self,
        action: &CommandSpec,
        first_argument: Option<&[u8]>,
        streams: impl Iterator<Item = &'s [u8]>,
    ) -> Result<(), Denied> {
        let permits = |(permitted, argument): &(usize, String)| {
            *permitted == action.index
                && first_argument.is_some_and(|first| first.eq_ignore_ascii_case(argument.as_bytes()))
        };
        match self.first_arguments.iter().any(permits) {
            true => self.check_streams(action, streams),
            false => self.check(action, streams),
        }
    }

    fn check_streams<'s>(&self, action: &CommandSpec, streams: impl Iterator<Item = &'s [u8]>) -> Result<(), Denied> {
        for (i, stream) in streams.enumerate() {
            if !self.may_access(stream, if i == 0 { action.key_access } else { action.other_key_access }) {
                let stream = String::from_utf8_lossy(stream).into_owned();
                return Err(Denied::Stream { user: self.user.name.clone(), stream });
            }
        }
        Ok(())
    }

    /// Whether a client can authenticate as this user and change users.
    pub(crate) fn is_administrator(&self) -> bool {
        let may_change = self.actions.has(const { table::named("acl|setuser") });
        self.user.enabled && (self.user.no_password || !self.user.passwords.is_empty()) && may_change
    }

    /// Whether a login with this password is right.
    pub(crate) fn accepts(&self, given: &PasswordHash) -> bool {
        self.user.no_password || self.user.passwords.iter().any(|hash| bool::from(hash.0.ct_eq(&given.0)))
    }

    /// Whether clients are this user without a password.
    fn is_open(&self) -> bool {
        self.user.enabled && self.user.no_password
    }
}

impl Visible for Account {
    fn may_read(&self, key: &[u8]) -> bool {
        self.is_unrestricted || self.may_access(key, KeyAccess::READ)
    }

    fn may_use_channel(&self, channel: &[u8]) -> bool {
        self.channels.iter().any(|pattern| glob::matches(pattern.as_bytes(), channel))
    }
}

/// Why a call is refused.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Denied {
    /// The client must authenticate first.
    NotAuthenticated,
    /// A new node has not learned the users of its cluster yet.
    NoUsersYet,
    /// Unknown user, disabled user or wrong password.
    WrongPassword,
    /// The credentials of a gRPC call have another form.
    Malformed,
    /// Too many wrong passwords from the same address.
    TooManyAttempts,
    Action {
        user: String,
        action: &'static str,
    },
    Stream {
        user: String,
        stream: String,
    },
    Channel {
        user: String,
        channel: String,
    },
}

impl fmt::Display for Denied {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NotAuthenticated => f.write_str("authentication required"),
            Self::NoUsersYet => f.write_str("this node does not know the users of its cluster yet"),
            Self::WrongPassword => f.write_str("invalid username-password pair or user is disabled"),
            Self::Malformed => {
                f.write_str("the metadata `authorization` must be 'Basic' and the base64 of name:password")
            }
            Self::TooManyAttempts => f.write_str("too many wrong passwords from this address, try again later"),
            Self::Action { user, action } => write!(f, "user {user} has no permission for '{action}'"),
            Self::Stream { user, stream } => write!(f, "user {user} has no permission to access stream {stream:?}"),
            Self::Channel { user, channel } => write!(f, "user {user} has no permission to access channel {channel:?}"),
        }
    }
}

/// All users, as of a log index.
#[derive(Debug)]
pub struct Users {
    /// The log index of the last change; 0: there was none.
    pub changed_at: u64,
    /// This node has seen each change after this log index. A snapshot skips changes.
    seen_since: u64,
    accounts: BTreeMap<String, Arc<Account>>,
    default: Arc<Account>,
}

impl Users {
    /// The users after the change that follows `previous`. Those that are among both keep their usage and their logins.
    pub fn of(state: &State, previous: Option<&Users>) -> Self {
        Self::after(previous, state.users_changed_at(), state.users().cloned())
    }

    /// Returns true if a client can log in as some user without a password.
    pub fn has_open_user(&self) -> bool {
        self.accounts.values().any(|account| account.is_open())
    }

    /// The users of a snapshot, which may be any number of changes after `previous`.
    pub fn of_snapshot(state: &State, previous: &Users) -> Self {
        Self { seen_since: state.users_changed_at(), ..Self::of(state, Some(previous)) }
    }

    pub fn new(changed_at: u64, users: impl Iterator<Item = UserRecord>) -> Self {
        Self::after(None, changed_at, users)
    }

    fn after(previous: Option<&Users>, changed_at: u64, users: impl Iterator<Item = UserRecord>) -> Self {
        let account = |record: UserRecord| {
            // A replay can have many changes in a row, and the rules of all users take long to parse.
            let same = previous.and_then(|users| users.get(&record.user.name));
            match same.filter(|same| same.created_at == record.created_at && same.user == record.user) {
                Some(same) => (record.user.name, same.clone()),
                None => (record.user.name.clone(), Arc::new(Account::new(record, previous, changed_at))),
            }
        };
        let mut accounts: BTreeMap<_, _> = users.map(account).collect();
        let default = accounts.entry(DEFAULT_USER.to_owned()).or_insert_with(|| {
            let user = User { enabled: true, no_password: true, ..rules::unrestricted(DEFAULT_USER) };
            Arc::new(Account::new(UserRecord { user, created_at: 0 }, previous, changed_at))
        });
        let seen_since = previous.map_or(changed_at, |users| users.seen_since);
        Self { changed_at, seen_since, default: default.clone(), accounts }
    }

    /// By name, the default user included.
    pub fn all(&self) -> impl Iterator<Item = &Account> {
        self.accounts.values().map(|account| &**account)
    }

    pub fn get(&self, name: &str) -> Option<&Arc<Account>> {
        self.accounts.get(name)
    }

    /// The user with this name, unless it was deleted and created again since `created_at`.
    fn find(&self, name: &str, created_at: u64) -> Option<&Arc<Account>> {
        // The default user has a record only after its first change.
        self.accounts.get(name).filter(|account| account.created_at == created_at || name == DEFAULT_USER)
    }

    /// A user, or a new one, after some rules. The error has the position of the rule that is not valid.
    pub fn changed(&self, name: &str, rules: &[impl AsRef<str>]) -> Result<User, (usize, RuleError)> {
        let mut user = self.get(name).map_or_else(|| rules::created(name), |account| account.user.clone());
        for (n, rule) in rules.iter().enumerate() {
            rules::change(&mut user, rule.as_ref()).map_err(|error| (n, error))?;
        }
        Ok(user)
    }

    /// The users that can authenticate and change users.
    pub(crate) fn administrators(&self) -> impl Iterator<Item = &User> {
        self.all().filter(|account| account.is_administrator()).map(|account| &account.user)
    }

    /// The caller of a client that has not authenticated.
    pub fn anonymous(&self, must_authenticate: bool) -> Result<Caller, Denied> {
        if must_authenticate || !self.default.is_open() {
            return Err(Denied::NotAuthenticated);
        }
        Ok(Caller {
            account: self.default.clone(),
            is_anonymous: true,
            is_webhook: false,
            password: None,
            redis_login: None,
            users_at: self.changed_at,
            origin: Origin::default(),
        })
    }

    /// Checks a password.
    pub fn authenticate(&self, name: &str, password: &[u8]) -> Result<Caller, Denied> {
        let given = rules::hash(password);
        let account = self.accounts.get(name).filter(|account| account.user.enabled).ok_or(Denied::WrongPassword)?;
        if !account.accepts(&given) {
            return Err(Denied::WrongPassword);
        }
        Ok(Caller {
            account: account.clone(),
            is_anonymous: false,
            is_webhook: false,
            password: Some(given),
            redis_login: None,
            users_at: self.changed_at,
            origin: Origin::default(),
        })
    }
}

/// The user of a connection or a call.
#[derive(Debug, Clone)]
pub struct Caller {
    pub account: Arc<Account>,
    /// The client has not authenticated.
    pub is_anonymous: bool,
    /// The call stores a webhook, so the node has built its request.
    pub is_webhook: bool,
    /// The login ends when the user loses this password. `None` for a Redis connection, which outlasts its password as in Redis.
    pub password: Option<PasswordHash>,
    /// Records the password of a Redis connection for the health report.
    pub redis_login: Option<Arc<RedisLogin>>,
    /// The change of the users as of which the permissions are known.
    pub users_at: u64,
    pub origin: Origin,
}

/// How a client is connected, for the audit log.
#[derive(Debug, Clone, Copy, Default)]
pub struct Origin {
    /// `grpc`, `redis`, `console` or `script`.
    pub protocol: &'static str,
    pub address: Option<SocketAddr>,
}

impl Caller {
    /// The user's name, and a number that distinguishes the user from a deleted one of the same name.
    pub fn user_id(&self) -> (&str, u64) {
        // The default user always exists, but gets its record with its first change.
        (self.name(), if self.name() == DEFAULT_USER { 0 } else { self.account.created_at })
    }

    pub fn name(&self) -> &str {
        &self.account.user.name
    }

    /// The caller of a connection after a change of the users. If its user was deleted or disabled, it can do nothing until it
    /// authenticates again.
    pub fn refreshed(&self, users: &Users) -> Self {
        self.current(users).unwrap_or_else(|_| {
            let Account { user, usage, created_at, .. } = &*self.account;
            let account = Account {
                user: user.clone(),
                usage: usage.clone(),
                created_at: *created_at,
                credentials: Vec::new(),
                actions: ActionSet::default(),
                first_arguments: Vec::new(),
                has_webhook_rule: false,
                channels: Vec::new(),
                is_unrestricted: false,
            };
            Self { account: Arc::new(account), is_anonymous: false, users_at: users.changed_at, ..self.clone() }
        })
    }

    /// The same caller with its current permissions. An error if the user was deleted or disabled, or has lost the caller's password.
    pub fn current(&self, users: &Users) -> Result<Self, Denied> {
        if self.is_anonymous {
            return users.anonymous(false).map(|caller| Self {
                origin: self.origin,
                is_webhook: self.is_webhook,
                ..caller
            });
        }
        let account = self.account_in(users).filter(|account| account.user.enabled).ok_or(Denied::NotAuthenticated)?;
        if self.password.is_some_and(|password| !account.accepts(&password)) {
            return Err(Denied::WrongPassword);
        }
        Ok(Self { account: account.clone(), is_anonymous: false, users_at: users.changed_at, ..self.clone() })
    }

    /// Whether the login of this caller has been valid at all times from its beginning until `users`. A session that outlasts
    /// its requests must not return when its user is enabled again, or gets the same password again.
    pub fn has_stayed_valid(&self, users: &Users) -> bool {
        let credential = if self.account.user.no_password { None } else { self.password };
        let since = self.account_in(users).and_then(|account| account.valid_since(credential));
        since.is_some_and(|since| since.max(users.seen_since) <= self.users_at)
    }

    /// Whether the user was disabled or deleted, even if a new one has its name. False if `users` are older than the caller.
    pub fn is_revoked(&self, users: &Users) -> bool {
        self.users_at <= users.changed_at && self.account_in(users).is_none_or(|account| !account.user.enabled)
    }

    fn account_in<'u>(&self, users: &'u Users) -> Option<&'u Arc<Account>> {
        users.find(self.name(), self.account.created_at)
    }

    pub fn is_unrestricted(&self) -> bool {
        self.account.is_unrestricted
    }

    pub fn may_read(&self, stream: &[u8]) -> bool {
        self.account.may_read(stream)
    }

    /// Checks an action on streams.
    pub fn check<'s>(&self, action: &CommandSpec, streams: impl Iterator<Item = &'s [u8]>) -> Result<(), Denied> {
        if self.is_webhook && self.account.has_webhook_rule && action.index == XADD.index {
            return self.account.check_streams(action, streams);
        }
        self.account.check(action, streams)
    }

    /// Checks a command of the state machine.
    pub fn check_command(&self, command: &Command) -> Result<(), Denied> {
        for operation in command.operations() {
            if let Command::Publish(publish) = operation {
                self.account.check_channel(SubscriptionKind::of_channel(publish.is_sharded), &publish.channel)?;
            }
        }
        if self.is_unrestricted() {
            return Ok(());
        }
        permissions::check(command, &mut |action, streams| {
            self.check(action, streams.iter().map(|stream| stream.as_bytes()))
        })
    }

    /// The caller as of a later change of the users, if it may still execute the command.
    pub fn renewed(&self, users: &Users, command: &Command) -> Result<Self, Denied> {
        let caller = self.current(users)?;
        // A further password, say, makes no difference.
        let rules = |Self { account, .. }: &Self| {
            let actions = (account.actions, account.first_arguments.clone(), account.has_webhook_rule);
            (actions, account.user.patterns.clone(), account.channels.clone())
        };
        if rules(&caller) != rules(self) && !millstream_streams::mutant!(PermissionNotRenewed) {
            caller.check_command(command)?;
        }
        Ok(caller)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The users after a change of `ada` at the next log index.
    fn changed(users: &Users, rules: &[&str]) -> Users {
        let user = users.changed("ada", rules).expect("valid rules");
        Users::after(Some(users), users.changed_at + 1, [UserRecord { user, created_at: 1 }].into_iter())
    }

    #[test]
    fn a_login_outlasts_only_changes_that_the_node_has_seen() {
        let users = changed(&Users::new(0, std::iter::empty()), &["on", ">secret"]);
        let caller = users.authenticate("ada", b"secret").expect("logged in");
        let later = changed(&users, &["+get", ">other"]);
        assert!(caller.has_stayed_valid(&later));

        let after_snapshot = Users { seen_since: later.changed_at, ..later };
        let renewed = after_snapshot.authenticate("ada", b"secret").expect("logged in");
        let last = changed(&after_snapshot, &["+set"]);
        assert_eq!([&caller, &renewed].map(|caller| caller.has_stayed_valid(&last)), [false, true]);
    }

    #[test]
    fn the_rule_for_webhooks_permits_no_xadd_to_a_stream_of_that_name() {
        let users = changed(&Users::new(0, std::iter::empty()), &["on", ">secret", "~webhook", "+xadd|webhook"]);
        let caller = users.authenticate("ada", b"secret").expect("a login");
        let stream = || [&b"webhook"[..]].into_iter();
        assert!(caller.account.check_request(XADD, Some(b"webhook"), stream()).is_err());
        assert!(caller.check(XADD, stream()).is_err());
        assert_eq!(Caller { is_webhook: true, ..caller }.check(XADD, stream()), Ok(()));
    }
}
