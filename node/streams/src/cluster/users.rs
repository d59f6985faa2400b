//! Users and their permissions, in the notation of Redis's ACL.
//!
//! The state machine stores users and orders their changes; the node checks permissions. A command carries the log index of
//! the last change that the node had considered ([`Proposal::users_at`](crate::Proposal::users_at)). If the users have
//! changed since, the command is refused, and the node checks again. So a command is applied only if it was permitted at its
//! place in the log.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use minicbor::{Decode, Encode};

use crate::encoding::codec::DecodeError;
use crate::encoding::freeze::Piece;
use crate::encoding::row::{RowKind, row_kind};
use crate::limits::{NAME_BYTES_MAX, USER_COMMANDS_BYTES_MAX, USER_PASSWORDS_MAX, USER_PATTERNS_MAX};
use crate::types::refusal::Refusal;

/// The user of clients that do not authenticate. It always exists, and may do everything until it is changed.
pub const DEFAULT_USER: &str = "default";

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct User {
    /// 1 to [`NAME_BYTES_MAX`] bytes, without spaces and control characters.
    #[n(0)]
    pub name: String,
    /// Clients can authenticate as this user.
    #[n(1)]
    pub enabled: bool,
    /// Every password is accepted.
    #[n(2)]
    pub no_password: bool,
    #[n(3)]
    pub passwords: Vec<PasswordHash>,
    /// What the user may execute: `-@all +@read +xadd`.
    #[n(4)]
    pub commands: String,
    /// The streams that the user may access.
    #[n(5)]
    pub patterns: Vec<StreamPattern>,
    /// The patterns of the channels that the user may access. `None`: all for the default user, and none for other users.
    #[n(6)]
    pub channels: Option<Vec<String>>,
    /// `None` if it has no limit.
    #[n(7)]
    pub limits: Option<UserLimits>,
}

/// The limits of a user, which each node enforces alone. `None`: no limit.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Encode, Decode)]
pub struct UserLimits {
    /// Its connections of both protocols.
    #[n(0)]
    pub max_connections: Option<u64>,
    /// Bytes per second. Further writes wait.
    #[n(1)]
    pub max_write_rate: Option<u64>,
    /// The CPU time of one script. The limit of the cluster applies too.
    #[n(2)]
    pub max_script_ms: Option<u64>,
}

/// The SHA-256 of a password. Its `Debug` output does not contain it.
#[derive(Clone, Copy, PartialEq, Eq, Encode, Decode)]
#[cbor(transparent)]
pub struct PasswordHash(
    #[n(0)]
    #[cbor(with = "minicbor::bytes")]
    pub [u8; 32],
);

impl fmt::Debug for PasswordHash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("(hidden)")
    }
}

/// Streams by a pattern, such as `orders:*`.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct StreamPattern {
    #[n(0)]
    pub pattern: String,
    #[n(1)]
    pub read: bool,
    #[n(2)]
    pub write: bool,
}

/// A user in the state.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct UserRecord {
    #[n(0)]
    pub user: User,
    /// The log index at which the user was created. It differs if a user was deleted and created again.
    #[n(1)]
    pub created_at: u64,
}

row_kind! {
    13 "User" UserKey { name: String } => UserRecord,
    ["user", "user.name", "user.enabled", "user.no_password", "user.passwords", "user.commands", "user.patterns", "user.channels", "user.limits",
        "created_at"]
}

impl User {
    pub(crate) fn check(&self) -> Result<(), Refusal> {
        let User { name, passwords, commands, patterns, channels, .. } = self;
        check_name(name)?;
        Refusal::check_limit("users.passwords", passwords.len() as u64, USER_PASSWORDS_MAX as u64)?;
        Refusal::check_limit("users.commands", commands.len() as u64, USER_COMMANDS_BYTES_MAX as u64)?;
        Refusal::check_limit("users.patterns", patterns.len() as u64, USER_PATTERNS_MAX as u64)?;
        let channels = channels.as_deref().unwrap_or_default();
        Refusal::check_limit("users.channels", channels.len() as u64, USER_PATTERNS_MAX as u64)?;
        let longest = channels.iter().map(String::len).max().unwrap_or_default();
        Refusal::check_limit("users.channels.pattern", longest as u64, NAME_BYTES_MAX as u64)?;
        let longest = patterns.iter().map(|pattern| pattern.pattern.len()).max().unwrap_or_default();
        Refusal::check_limit("users.patterns.pattern", longest as u64, NAME_BYTES_MAX as u64)
    }
}

fn check_name(name: &str) -> Result<(), Refusal> {
    if name.is_empty() || name.contains(|c: char| c.is_whitespace() || c.is_control()) {
        return Err(Refusal::invalid("users.name", "a name has no spaces or control characters, and is not empty"));
    }
    Refusal::check_limit("users.name", name.len() as u64, NAME_BYTES_MAX as u64)
}

#[derive(Debug, Clone, Default)]
pub(crate) struct Users {
    by_name: BTreeMap<String, UserRecord>,
    changed_at: u64,
    /// Users that changed since the last freeze, including deleted ones.
    dirty: BTreeSet<String>,
}

impl Users {
    pub(crate) fn restored(changed_at: u64) -> Users {
        Users { changed_at, ..Users::default() }
    }

    pub(crate) fn all(&self) -> impl Iterator<Item = &UserRecord> {
        self.by_name.values()
    }

    pub(crate) fn len(&self) -> usize {
        self.by_name.len()
    }

    /// Returns true if there is another user than the default one.
    pub(crate) fn has_named_users(&self) -> bool {
        self.by_name.keys().any(|name| name != DEFAULT_USER)
    }

    pub(crate) fn contains(&self, name: &str) -> bool {
        self.by_name.contains_key(name)
    }

    /// The log index of the last change; 0: there was none.
    pub(crate) fn changed_at(&self) -> u64 {
        self.changed_at
    }

    pub(crate) fn set(&mut self, user: User, index: u64) {
        let created_at = self.by_name.get(&user.name).map_or(index, |known| known.created_at);
        self.changed_at = index;
        self.dirty.insert(user.name.clone());
        self.by_name.insert(user.name.clone(), UserRecord { user, created_at });
    }

    /// Deletes a user if there is one with this name.
    pub(crate) fn delete(&mut self, name: &str, index: u64) {
        if self.by_name.remove(name).is_some() {
            self.changed_at = index;
            self.dirty.insert(name.to_owned());
        }
    }

    pub(crate) fn freeze(&mut self, frozen: &mut Piece) {
        for name in std::mem::take(&mut self.dirty) {
            let row = self.by_name.get(&name).cloned();
            frozen.set(UserKey { name }, row);
        }
    }

    pub(crate) fn all_rows(&self, frozen: &mut Piece) {
        for (name, record) in &self.by_name {
            frozen.put(UserKey { name: name.clone() }, record.clone());
        }
    }

    pub(crate) fn restore(&mut self, UserKey { name }: UserKey, row: &[u8]) -> Result<(), DecodeError> {
        let record = UserKey::decode_value(row)?;
        if record.user.name != name {
            return Err(DecodeError::Malformed { problem: "the key belongs to another user".to_owned() });
        }
        self.by_name.insert(name, record);
        Ok(())
    }
}
