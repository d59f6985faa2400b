//! The description of a Redis command.

use super::call::{Encoder, Parser};
use super::local::Local;

/// The ACL categories of Redis, in its order. Those of data types that Millstream lacks are empty.
pub const CATEGORIES: [&str; 22] = [
    "keyspace",
    "read",
    "write",
    "set",
    "sortedset",
    "list",
    "hash",
    "string",
    "array",
    "bitmap",
    "hyperloglog",
    "geo",
    "stream",
    "pubsub",
    "admin",
    "fast",
    "slow",
    "blocking",
    "dangerous",
    "connection",
    "transaction",
    "scripting",
];

/// The names of the flags, in the order of [`Flag`], which is that of COMMAND INFO.
const FLAGS: [&str; 16] = [
    "write",
    "readonly",
    "denyoom",
    "admin",
    "pubsub",
    "noscript",
    "blocking",
    "loading",
    "stale",
    "skip_monitor",
    "skip_slowlog",
    "fast",
    "no_auth",
    "no_mandatory_keys",
    "movablekeys",
    "allow_busy",
];

/// A flag of COMMAND INFO.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Flag {
    Write,
    ReadOnly,
    DenyOom,
    Admin,
    PubSub,
    NoScript,
    Blocking,
    Loading,
    Stale,
    SkipMonitor,
    SkipSlowLog,
    Fast,
    NoAuth,
    NoMandatoryKeys,
    MovableKeys,
    AllowBusy,
}

/// A command or subcommand of Redis, or a permission that only gRPC calls need.
#[derive(Debug, Clone, Copy)]
pub struct CommandSpec {
    /// The position in the table. It can change between versions.
    pub index: usize,
    /// The full name in lower case: `xadd`, or `xgroup|create` for a subcommand.
    pub name: &'static str,
    /// The first word of a request.
    pub command: &'static str,
    /// The second word, if this is a subcommand.
    pub subcommand: Option<&'static str>,
    /// The number of arguments, including the name. A negative number is the minimum.
    pub arity: i64,
    flags: u32,
    /// One bit for each of [`CATEGORIES`].
    categories: u32,
    pub key_positions: KeyPositions,
    /// What the command does with its first key.
    pub key_access: KeyAccess,
    /// What it does with the others.
    pub other_key_access: KeyAccess,
    /// The RPCs that need the permission for this command, as `service/method`.
    pub rpcs: &'static [&'static str],
    pub execution: Execution,
    /// The group of COMMAND DOCS.
    pub group: &'static str,
    /// The first version of Redis that has the command.
    pub since: &'static str,
    pub summary: &'static str,
    /// The arguments, in the notation of [`syntax`](super::syntax).
    pub arguments: &'static str,
}

/// How a request is executed.
#[derive(Debug, Clone, Copy)]
pub enum Execution {
    /// The parser converts it to typed commands, and the encoder converts their outcomes to the reply.
    Parse(Parser, Encoder),
    /// The node executes it.
    Node(Local),
    /// The reply lists the other subcommands.
    Help,
    /// The command needs a subcommand.
    Container,
    /// It is not a command of RESP.
    GrpcOnly,
}

/// Which arguments are keys. The name of the command has position 0.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum KeyPositions {
    None,
    /// All positions from `first` to `last`. A negative position counts from the end.
    Range {
        first: i64,
        last: i64,
    },
    /// No keys, but shard channels from position 1 to `last`. COMMAND INFO reports them as if they were keys.
    ShardChannels {
        last: i64,
    },
    /// Every second argument from the first on, as in MSET.
    Pairs,
    /// The first argument is the number of the pairs of a key and a value that follow it, as in MSETEX.
    CountedPairs,
    /// The number of keys is at position `at`, and they follow it. With `after_key`, the first argument is a key too.
    Counted {
        at: i64,
        after_key: bool,
    },
    /// The argument at position `first`, and further ones that only the parser can find.
    Parsed {
        first: i64,
    },
    /// The first half of the arguments after the word STREAMS, which is at position `from` or later.
    Streams {
        from: i64,
    },
}

/// What a command does with its keys, as ACL key patterns distinguish it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct KeyAccess {
    pub read: bool,
    pub write: bool,
}

impl KeyAccess {
    /// The command reveals at most that a key exists, and its length. Any permission for the key is sufficient.
    pub const ANY: Self = Self { read: false, write: false };
    pub const READ: Self = Self { read: true, write: false };
    pub const WRITE: Self = Self { read: false, write: true };
    pub const READ_WRITE: Self = Self { read: true, write: true };
}

// The names that the rows of the table use for keys.
pub(super) const FIRST: KeyPositions = KeyPositions::Range { first: 1, last: 1 };
pub(super) const FIRST_TWO: KeyPositions = KeyPositions::Range { first: 1, last: 2 };
/// The key follows the name of a subcommand.
pub(super) const SECOND: KeyPositions = KeyPositions::Range { first: 2, last: 2 };
pub(super) const ALL: KeyPositions = KeyPositions::Range { first: 1, last: -1 };
pub(super) const ALL_BUT_LAST: KeyPositions = KeyPositions::Range { first: 1, last: -2 };
pub(super) const ANY: KeyAccess = KeyAccess::ANY;
pub(super) const READ: KeyAccess = KeyAccess::READ;
pub(super) const WRITE: KeyAccess = KeyAccess::WRITE;
pub(super) const READ_WRITE: KeyAccess = KeyAccess::READ_WRITE;

/// Starts a row of the table. `words` has the flags, and the categories with `@`, separated by spaces. As in Redis, the flags
/// imply the categories read, write, admin, pubsub, fast, slow and blocking.
pub(super) const fn spec(name: &'static str, arity: i64, mut words: &str, execution: Execution) -> CommandSpec {
    let (command, subcommand) = split_once(name, b'|');
    let mut flags = 0;
    let mut categories = 0;
    while !words.is_empty() {
        let (word, rest) = split_once(words, b' ');
        match split_once(word, b'@') {
            (_, Some(category)) => categories |= bit(&CATEGORIES, category),
            (flag, None) => flags |= bit(&FLAGS, flag),
        }
        words = if let Some(rest) = rest { rest } else { "" };
    }
    let implied = [
        (Flag::Write, "write"),
        (Flag::ReadOnly, "read"),
        (Flag::Admin, "admin"),
        (Flag::Admin, "dangerous"),
        (Flag::PubSub, "pubsub"),
        (Flag::Blocking, "blocking"),
    ];
    let mut n = 0;
    while n < implied.len() {
        if flags & 1 << implied[n].0 as u32 != 0 {
            categories |= bit(&CATEGORIES, implied[n].1);
        }
        n += 1;
    }
    // As in Redis, a user who may only read may not run scripts.
    if categories & bit(&CATEGORIES, "scripting") != 0 {
        categories &= !bit(&CATEGORIES, "read");
    }
    categories |= bit(&CATEGORIES, if flags & 1 << Flag::Fast as u32 != 0 { "fast" } else { "slow" });
    CommandSpec {
        index: 0,
        name,
        command,
        subcommand,
        arity,
        flags,
        categories,
        key_positions: KeyPositions::None,
        key_access: KeyAccess::ANY,
        other_key_access: KeyAccess::ANY,
        rpcs: &[],
        execution,
        group: "",
        since: "",
        summary: "",
        arguments: "",
    }
}

impl CommandSpec {
    pub(super) const fn keys(mut self, key_positions: KeyPositions, key_access: KeyAccess) -> Self {
        if let KeyPositions::Streams { .. }
        | KeyPositions::Parsed { .. }
        | KeyPositions::Counted { .. }
        | KeyPositions::CountedPairs = key_positions
        {
            self.flags |= 1 << Flag::MovableKeys as u32;
        }
        Self { key_positions, key_access, other_key_access: key_access, ..self }
    }

    pub(super) const fn other_keys(self, other_key_access: KeyAccess) -> Self {
        Self { other_key_access, ..self }
    }

    pub(super) const fn rpcs(self, rpcs: &'static [&'static str]) -> Self {
        Self { rpcs, ..self }
    }

    pub(super) const fn docs(
        self,
        group: &'static str,
        since: &'static str,
        summary: &'static str,
        arguments: &'static str,
    ) -> Self {
        Self { group, since, summary, arguments, ..self }
    }

    /// Checks the arity. `arguments` includes the name.
    pub fn takes(&self, arguments: usize) -> bool {
        let arguments = i64::try_from(arguments).unwrap_or(i64::MAX);
        if self.arity < 0 { -self.arity <= arguments } else { self.arity == arguments }
    }

    pub fn has(&self, flag: Flag) -> bool {
        self.flags & 1 << flag as u32 != 0
    }

    /// Returns true if a script that only reads must not call the command.
    pub fn changes_state(&self) -> bool {
        self.has(Flag::Write) || self.publishes()
    }

    /// Returns true if the command publishes a message to the channel in its first argument.
    pub fn publishes(&self) -> bool {
        matches!(self.name, "publish" | "spublish")
    }

    /// The names of its flags.
    pub fn flags(&self) -> impl Iterator<Item = &'static str> {
        names(&FLAGS, self.flags)
    }

    /// The names of its ACL categories.
    pub fn categories(&self) -> impl Iterator<Item = &'static str> {
        names(&CATEGORIES, self.categories)
    }

    /// Returns true if the second word of a request selects a subcommand.
    pub fn has_subcommands(&self) -> bool {
        matches!(self.execution, Execution::Container | Execution::Node(Local::Command(_))) && self.subcommand.is_none()
    }

    /// Returns true if MULTI queues the command, and false if it is executed at once.
    pub fn is_queued_by_multi(&self) -> bool {
        use Local::{Discard, Exec, Multi, Quit, Reset, Watch};
        !matches!(self.execution, Execution::Node(Exec | Discard | Multi | Watch | Quit | Reset))
    }
}

fn names(all: &'static [&'static str], bits: u32) -> impl Iterator<Item = &'static str> {
    all.iter().enumerate().filter(move |(n, _)| bits >> n & 1 == 1).map(|(_, name)| *name)
}

/// The bit of a name in a list. It runs while the table is compiled, so an unknown name is a compile error.
const fn bit(names: &[&str], name: &str) -> u32 {
    let mut n = 0;
    while !names[n].eq_ignore_ascii_case(name) {
        n += 1;
    }
    1 << n
}

/// [`str::split_once`] for constants.
pub(super) const fn split_once(text: &str, separator: u8) -> (&str, Option<&str>) {
    let mut at = 0;
    while at < text.len() {
        if text.as_bytes()[at] == separator {
            return (text.split_at(at).0, Some(text.split_at(at + 1).1));
        }
        at += 1;
    }
    (text, None)
}
