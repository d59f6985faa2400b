//! The table of commands: for each its description, as COMMAND returns it, its parser, and the encoder of its reply.
//!
//! A command without a parser is about the connection or the node, and [`local`](crate::resp::local) executes it.
//!
//! Source of the descriptions: the command files of Redis.

use super::call::{Encoder, Parser};
use super::encode;
use super::keys;
use super::streams::{append, groups, info, pending, reads, removal};

/// A command or subcommand.
#[derive(Debug, Clone, Copy)]
pub(crate) struct CommandSpec {
    /// In lower case.
    pub(crate) name: &'static str,
    /// The number of arguments, the name included; negative: at least so many.
    pub(crate) arity: i64,
    /// The flags of COMMAND INFO, separated by spaces.
    pub(crate) flags: &'static str,
    /// The positions of the first and the last key (negative: from the end), and the step between them; all 0 without keys.
    pub(crate) keys: (i64, i64, i64),
    /// The group of COMMAND DOCS.
    pub(crate) group: &'static str,
    pub(crate) summary: &'static str,
    /// The first version of Redis that has it.
    pub(crate) since: &'static str,
    /// The arguments, in the notation of [`syntax`](super::syntax).
    pub(crate) arguments: &'static str,
    /// The subcommands of a container.
    pub(crate) subcommands: &'static [CommandSpec],
    pub(crate) parse: Option<Parser>,
    pub(crate) encode: Encoder,
}

impl CommandSpec {
    /// Whether a request of so many arguments, the name included, is one.
    pub(crate) fn takes(&self, arguments: usize) -> bool {
        let arguments = i64::try_from(arguments).unwrap_or(i64::MAX);
        if self.arity < 0 { -self.arity <= arguments } else { self.arity == arguments }
    }

    /// Adds what COMMAND DOCS returns besides.
    const fn docs(self, since: &'static str, arguments: &'static str) -> Self {
        Self { since, arguments, ..self }
    }

    /// Adds the parser of the arguments and the encoder of the reply.
    const fn runs(self, parse: Parser, encode: Encoder) -> Self {
        Self { parse: Some(parse), encode, ..self }
    }

    /// Whether it may change something.
    pub(crate) fn writes(&self) -> bool {
        self.has("write")
    }

    /// Whether it is executed at once within MULTI, which queues the others.
    pub(crate) fn ends_multi(&self) -> bool {
        ["exec", "discard", "multi", "watch", "quit", "reset"].contains(&self.name)
    }

    /// Whether it has this flag.
    pub(crate) fn has(&self, flag: &str) -> bool {
        self.flags.split(' ').any(|word| word == flag)
    }

    /// Its subcommand of this name, in any case.
    pub(crate) fn subcommand(&self, name: &[u8]) -> Option<&'static CommandSpec> {
        self.subcommands.iter().find(|described| name.eq_ignore_ascii_case(described.name.as_bytes()))
    }
}

/// The command of this name, in any case.
pub(crate) fn find(name: &[u8]) -> Option<&'static CommandSpec> {
    let found = TABLE.binary_search_by(|row| row.name.bytes().cmp(name.iter().map(u8::to_ascii_lowercase)));
    TABLE.get(found.ok()?)
}

const NO_KEY: (i64, i64, i64) = (0, 0, 0);
const ONE_KEY: (i64, i64, i64) = (1, 1, 1);
const ALL_KEYS: (i64, i64, i64) = (1, -1, 1);
/// For subcommands: the key follows the name of the subcommand.
const SECOND: (i64, i64, i64) = (2, 2, 1);

const fn row(
    name: &'static str,
    arity: i64,
    flags: &'static str,
    keys: (i64, i64, i64),
    group: &'static str,
    summary: &'static str,
) -> CommandSpec {
    CommandSpec {
        name,
        arity,
        flags,
        keys,
        group,
        summary,
        since: "",
        arguments: "",
        subcommands: &[],
        parse: None,
        encode: encode::ok,
    }
}

const fn container(
    name: &'static str,
    group: &'static str,
    summary: &'static str,
    subcommands: &'static [CommandSpec],
) -> CommandSpec {
    CommandSpec { subcommands, ..row(name, -2, "", NO_KEY, group, summary) }
}

/// Sorted by name.
pub(crate) const TABLE: &[CommandSpec] = &[
    container("acl", "server", "A container for commands on users.", ACL).docs("6.0.0", ""),
    row(
        "auth",
        -2,
        "noscript loading stale fast no_auth allow_busy",
        NO_KEY,
        "connection",
        "Authenticates the connection.",
    )
    .docs("1.0.0", "[username] password"),
    container("client", "connection", "A container for commands on connections.", CLIENT).docs("2.4.0", ""),
    CommandSpec {
        arity: -1,
        flags: "loading stale",
        ..container("command", "server", "Lists the commands.", COMMAND).docs("2.8.13", "")
    },
    container("config", "server", "A container for commands on settings.", CONFIG).docs("2.0.0", ""),
    row("dbsize", 1, "readonly fast", NO_KEY, "server", "Returns the number of streams.").docs("1.0.0", ""),
    row("del", -2, "write", ALL_KEYS, "generic", "Deletes streams.")
        .docs("1.0.0", "key ...")
        .runs(keys::del, encode::number_or_zero),
    row("discard", 1, "noscript loading stale fast allow_busy", NO_KEY, "transactions", "Discards a transaction.")
        .docs("2.0.0", ""),
    row("echo", 2, "loading stale fast", NO_KEY, "connection", "Returns what it is given.").docs("1.0.0", "message"),
    row("exec", 1, "noscript loading stale skip_slowlog", NO_KEY, "transactions", "Does all that a transaction holds.")
        .docs("1.2.0", ""),
    row("exists", -2, "readonly fast", ALL_KEYS, "generic", "Counts the streams that exist.")
        .docs("1.0.0", "key ...")
        .runs(keys::exists, encode::ok),
    row("expire", -3, "write fast", ONE_KEY, "generic", "Refused: streams have retention instead.")
        .docs("1.0.0", "key seconds:integer [condition(NX|XX|GT|LT)]")
        .runs(keys::expire, encode::ok),
    row("expireat", -3, "write fast", ONE_KEY, "generic", "Refused: streams have retention instead.")
        .docs("1.2.0", "key unix-time-seconds:unix-time [condition(NX|XX|GT|LT)]")
        .runs(keys::expire, encode::ok),
    row("flushall", -1, "write", NO_KEY, "server", "Deletes all streams.")
        .docs("1.0.0", "[flush-type(ASYNC|SYNC)]")
        .runs(keys::flush, encode::ok),
    row("flushdb", -1, "write", NO_KEY, "server", "Deletes all streams.")
        .docs("1.0.0", "[flush-type(ASYNC|SYNC)]")
        .runs(keys::flush, encode::ok),
    container("function", "scripting", "A container for commands on functions, of which there are none.", FUNCTION)
        .docs("7.0.0", ""),
    row(
        "hello",
        -1,
        "noscript loading stale fast no_auth allow_busy",
        NO_KEY,
        "connection",
        "Says which protocol to speak.",
    )
    .docs("6.0.0", "[arguments(protover:integer [AUTH auth(username password)] [SETNAME clientname])]"),
    row("info", -1, "loading stale", NO_KEY, "server", "Returns information about the node.")
        .docs("1.0.0", "[section ...]"),
    row("keys", 2, "readonly", NO_KEY, "generic", "Returns the names of streams that match.")
        .docs("1.0.0", "pattern:pattern"),
    row("multi", 1, "noscript loading stale fast allow_busy", NO_KEY, "transactions", "Begins a transaction.")
        .docs("1.2.0", ""),
    container("object", "generic", "A container for commands on what holds a key.", OBJECT).docs("2.2.3", ""),
    row("persist", 2, "write fast", ONE_KEY, "generic", "Refused: streams have retention instead.")
        .docs("2.2.0", "key")
        .runs(keys::expire, encode::ok),
    row("pexpire", -3, "write fast", ONE_KEY, "generic", "Refused: streams have retention instead.")
        .docs("2.6.0", "key milliseconds:integer [condition(NX|XX|GT|LT)]")
        .runs(keys::expire, encode::ok),
    row("pexpireat", -3, "write fast", ONE_KEY, "generic", "Refused: streams have retention instead.")
        .docs("2.6.0", "key unix-time-milliseconds:unix-time [condition(NX|XX|GT|LT)]")
        .runs(keys::expire, encode::ok),
    row("ping", -1, "fast", NO_KEY, "connection", "Returns PONG, or what it is given.").docs("1.0.0", "[message]"),
    row("quit", -1, "noscript loading stale fast no_auth allow_busy", NO_KEY, "connection", "Closes the connection.")
        .docs("1.0.0", ""),
    row("rename", 3, "write", (1, 2, 1), "generic", "Refused: a stream keeps its name.")
        .docs("1.0.0", "key newkey:key")
        .runs(keys::rename, encode::ok),
    row("renamenx", 3, "write fast", (1, 2, 1), "generic", "Refused: a stream keeps its name.")
        .docs("1.0.0", "key newkey:key")
        .runs(keys::rename, encode::ok),
    row(
        "reset",
        1,
        "noscript loading stale fast no_auth allow_busy",
        NO_KEY,
        "connection",
        "Makes the connection a new one.",
    )
    .docs("6.2.0", ""),
    row("scan", -2, "readonly", NO_KEY, "generic", "Returns the names of streams, some at a time.")
        .docs("2.8.0", "cursor:integer [MATCH pattern:pattern] [COUNT count:integer] [TYPE type]"),
    container("script", "scripting", "A container for commands on scripts, of which there are none.", SCRIPT)
        .docs("2.6.0", ""),
    row("select", 2, "loading stale fast", NO_KEY, "connection", "Chooses database 0, the only one.")
        .docs("1.0.0", "index:integer"),
    container("slowlog", "server", "A container for commands on the slow log.", SLOWLOG).docs("2.2.12", ""),
    row("time", 1, "loading stale fast", NO_KEY, "server", "Returns the time of the node.").docs("2.6.0", ""),
    row("type", 2, "readonly fast", ONE_KEY, "generic", "Returns what a key holds: a stream, or nothing.")
        .docs("1.0.0", "key")
        .runs(keys::key_type, encode::ok),
    row("unlink", -2, "write fast", ALL_KEYS, "generic", "Deletes streams.")
        .docs("4.0.0", "key ...")
        .runs(keys::del, encode::number_or_zero),
    row("unwatch", 1, "noscript loading stale fast allow_busy", NO_KEY, "transactions", "Forgets what is watched.")
        .docs("2.2.0", ""),
    row("wait", 3, "blocking", NO_KEY, "generic", "Waits until followers have stored what was written.")
        .docs("3.0.0", "numreplicas:integer timeout:integer"),
    row(
        "waitaof",
        4,
        "blocking",
        NO_KEY,
        "generic",
        "Waits until the leader and followers have stored what was written.",
    )
    .docs("7.2.0", "numlocal:integer numreplicas:integer timeout:integer"),
    row(
        "watch",
        -2,
        "noscript loading stale fast allow_busy",
        ALL_KEYS,
        "transactions",
        "Lets a transaction fail if a stream changes.",
    )
    .docs("2.2.0", "key ..."),
    row("xack", -4, "write fast", ONE_KEY, "stream", "Acknowledges entries.")
        .docs("5.0.0", "key group id ...")
        .runs(removal::xack, encode::number_or_zero),
    row("xackdel", -6, "write fast", ONE_KEY, "stream", "Acknowledges entries and deletes them.")
        .docs("8.2.0", "key group [references(KEEPREF|DELREF|ACKED)] IDS ids(numids:integer id ...)")
        .runs(removal::xackdel, removal::removals_reply),
    row("xadd", -5, "write denyoom fast", ONE_KEY, "stream", "Appends an entry.")
        .docs(
            "5.0.0",
            "key [NOMKSTREAM] [references(KEEPREF|DELREF|ACKED)] [idempotency(IDMPAUTO producer-id|IDMP \
             ids(producer-id idempotent-id))] [trim(strategy(MAXLEN|MINID) [operator(=|~)] threshold [LIMIT \
             count:integer])] selector(*|id) data(field value) ...",
        )
        .runs(append::xadd, append::xadd_reply),
    row("xautoclaim", -6, "write fast", ONE_KEY, "stream", "Takes over pending entries that have been idle.")
        .docs("6.2.0", "key group consumer min-idle-time start [COUNT count:integer] [JUSTID]")
        .runs(pending::xautoclaim, pending::xautoclaim_reply),
    row("xcfgset", -2, "write fast", ONE_KEY, "stream", "Changes a stream's settings.")
        .docs("8.6.0", "key [IDMP-DURATION duration:integer] [IDMP-MAXSIZE maxsize:integer]")
        .runs(append::xcfgset, encode::ok),
    row("xclaim", -6, "write fast", ONE_KEY, "stream", "Takes over pending entries by their ids.")
        .docs(
            "5.0.0",
            "key group consumer min-idle-time id ... [IDLE ms:integer] [TIME \
             unix-time-milliseconds:unix-time] [RETRYCOUNT count:integer] [FORCE] [JUSTID] [LASTID lastid]",
        )
        .runs(pending::xclaim, pending::xclaim_reply),
    row("xdel", -3, "write fast", ONE_KEY, "stream", "Deletes entries.")
        .docs("5.0.0", "key id ...")
        .runs(removal::xdel, encode::number_or_zero),
    row("xdelex", -5, "write fast", ONE_KEY, "stream", "Deletes entries with regard to groups.")
        .docs("8.2.0", "key [references(KEEPREF|DELREF|ACKED)] IDS ids(numids:integer id ...)")
        .runs(removal::xdelex, removal::removals_reply),
    container("xgroup", "stream", "A container for commands on consumer groups.", XGROUP).docs("5.0.0", ""),
    row("xidmprecord", 5, "write denyoom fast", ONE_KEY, "stream", "Remembers that an entry was appended under a key.")
        .docs("8.6.2", "key producer-id idempotent-id id")
        .runs(append::xidmprecord, encode::ok),
    container("xinfo", "stream", "A container for commands that describe streams.", XINFO).docs("5.0.0", ""),
    row("xlen", 2, "readonly fast", ONE_KEY, "stream", "Returns the number of entries.")
        .docs("5.0.0", "key")
        .runs(info::xlen, info::xlen_reply),
    row("xnack", -7, "write fast", ONE_KEY, "stream", "Gives pending entries back.")
        .docs(
            "8.8.0",
            "key group mode(SILENT|FAIL|FATAL) IDS ids(numids:integer id ...) [RETRYCOUNT count:integer] \
             [FORCE]",
        )
        .runs(pending::xnack, pending::xnack_reply),
    row("xpending", -3, "readonly", ONE_KEY, "stream", "Returns what is pending in a group.")
        .docs("5.0.0", "key group [filters([IDLE min-idle-time:integer] start end count:integer [consumer])]")
        .runs(pending::xpending, pending::xpending_reply),
    row("xrange", -4, "readonly", ONE_KEY, "stream", "Returns entries between two ids.")
        .docs("5.0.0", "key start end [COUNT count:integer]")
        .runs(reads::xrange, reads::range_reply),
    row("xread", -4, "readonly blocking movablekeys", NO_KEY, "stream", "Returns entries behind given ids, or waits.")
        .docs(
            "5.0.0",
            "[COUNT count:integer] [BLOCK milliseconds:integer] [MAXCOUNT maxcount:integer] [MAXSIZE \
             maxsize:integer] STREAMS streams(key ... id ...)",
        )
        .runs(reads::xread, reads::xread_reply),
    row("xreadgroup", -7, "write blocking movablekeys", NO_KEY, "stream", "Delivers entries to a consumer, or waits.")
        .docs(
            "5.0.0",
            "GROUP group-block(group consumer) [COUNT count:integer] [BLOCK milliseconds:integer] [CLAIM \
             min-idle-time:integer] [NOACK] [MAXCOUNT maxcount:integer] [MAXSIZE maxsize:integer] STREAMS \
             streams(key ... id ...)",
        )
        .runs(reads::xreadgroup, reads::xreadgroup_reply),
    row("xrevrange", -4, "readonly", ONE_KEY, "stream", "Returns entries between two ids, newest first.")
        .docs("5.0.0", "key end start [COUNT count:integer]")
        .runs(reads::xrevrange, reads::range_reply),
    row("xsetid", -3, "write denyoom fast", ONE_KEY, "stream", "Sets a stream's last id.")
        .docs("5.0.0", "key last-id [ENTRIESADDED entries-added:integer] [MAXDELETEDID max-deleted-id]")
        .runs(append::xsetid, encode::ok),
    row("xtrim", -4, "write", ONE_KEY, "stream", "Deletes the oldest entries.")
        .docs(
            "5.0.0",
            "key trim(strategy(MAXLEN|MINID) [operator(=|~)] threshold [LIMIT count:integer]) \
             [references(KEEPREF|DELREF|ACKED)]",
        )
        .runs(append::xtrim, encode::number_or_zero),
];

const CONNECTION: &str = "noscript loading stale";

const ACL: &[CommandSpec] = &[
    row("cat", -2, CONNECTION, NO_KEY, "server", "Lists the categories, or what is in one.")
        .docs("6.0.0", "[category]"),
    row("deluser", -3, OTHERS, NO_KEY, "server", "Deletes users.").docs("6.0.0", "username ..."),
    row("dryrun", -4, OTHERS, NO_KEY, "server", "Says whether a user may execute a command.")
        .docs("7.0.0", "username command [arg ...]"),
    row("genpass", -2, CONNECTION, NO_KEY, "server", "Returns a random password.").docs("6.0.0", "[bits:integer]"),
    row("getuser", 3, OTHERS, NO_KEY, "server", "Returns the rules of a user.").docs("6.0.0", "username"),
    row("help", 2, "loading stale", NO_KEY, "server", "Prints this help.").docs("6.0.0", ""),
    row("list", 2, OTHERS, NO_KEY, "server", "Returns the rules of all users.").docs("6.0.0", ""),
    row("log", -2, OTHERS, NO_KEY, "server", "Lists what this node has refused.")
        .docs("6.0.0", "[operation(count:integer|RESET)]"),
    row("setuser", -3, OTHERS, NO_KEY, "server", "Creates or changes a user.").docs("6.0.0", "username [rule ...]"),
    row("users", 2, OTHERS, NO_KEY, "server", "Returns the names of all users.").docs("6.0.0", ""),
    row("whoami", 2, CONNECTION, NO_KEY, "server", "Returns the user of the connection.").docs("6.0.0", ""),
];

/// For commands about other connections.
const OTHERS: &str = "admin noscript loading stale";

const CLIENT: &[CommandSpec] = &[
    row("getname", 2, CONNECTION, NO_KEY, "connection", "Returns the connection's name.").docs("2.6.9", ""),
    row("help", 2, "loading stale", NO_KEY, "connection", "Prints this help.").docs("5.0.0", ""),
    row("id", 2, CONNECTION, NO_KEY, "connection", "Returns the connection's number.").docs("5.0.0", ""),
    row("info", 2, CONNECTION, NO_KEY, "connection", "Returns information about the connection.").docs("6.2.0", ""),
    row("kill", -3, OTHERS, NO_KEY, "connection", "Closes connections.").docs(
        "2.4.0",
        "filter(old-format|new-format([ID client-id:integer] [TYPE \
             client-type(NORMAL|MASTER|REPLICA|PUBSUB)] [USER username] [ADDR addr] [LADDR laddr] [SKIPME \
             skipme(YES|NO)] [MAXAGE maxage:integer]))",
    ),
    row("list", -2, OTHERS, NO_KEY, "connection", "Lists the connections of the node.")
        .docs("2.4.0", "[TYPE client-type(NORMAL|MASTER|REPLICA|PUBSUB)] [ID client-id:integer ...]"),
    row("no-evict", 3, OTHERS, NO_KEY, "connection", "Closes this connection last when clients hold too much memory.")
        .docs("7.0.0", "enabled(ON|OFF)"),
    row("no-touch", 3, CONNECTION, NO_KEY, "connection", "Has no effect: nothing is evicted.")
        .docs("7.2.0", "enabled(ON|OFF)"),
    row("reply", 3, CONNECTION, NO_KEY, "connection", "Says whether to reply.").docs("3.2.0", "action(ON|OFF|SKIP)"),
    row("setinfo", 4, CONNECTION, NO_KEY, "connection", "Names the client's library.")
        .docs("7.2.0", "attribute(LIB-NAME libname|LIB-VER libver)"),
    row("setname", 3, CONNECTION, NO_KEY, "connection", "Names the connection.").docs("2.6.9", "connection-name"),
    row("unblock", -3, OTHERS, NO_KEY, "connection", "Ends the wait of a connection.")
        .docs("5.0.0", "client-id:integer [unblock-type(TIMEOUT|ERROR)]"),
];

const COMMAND: &[CommandSpec] = &[
    row("count", 2, "loading stale", NO_KEY, "server", "Returns how many commands there are.").docs("2.8.13", ""),
    row("docs", -2, "loading stale", NO_KEY, "server", "Describes commands.").docs("7.0.0", "[command-name ...]"),
    row("getkeys", -3, "loading stale", NO_KEY, "server", "Returns the keys of a request.")
        .docs("2.8.13", "command [arg ...]"),
    row("help", 2, "loading stale", NO_KEY, "server", "Prints this help.").docs("5.0.0", ""),
    row("info", -2, "loading stale", NO_KEY, "server", "Describes commands.").docs("2.8.13", "[command-name ...]"),
    row("list", -2, "loading stale", NO_KEY, "server", "Returns the names of commands.")
        .docs("7.0.0", "[FILTERBY filterby(MODULE module-name|ACLCAT category|PATTERN pattern:pattern)]"),
];

const CONFIG: &[CommandSpec] = &[
    row("get", -3, "admin noscript loading stale", NO_KEY, "server", "Returns settings.")
        .docs("2.0.0", "parameter ..."),
    row("help", 2, "loading stale", NO_KEY, "server", "Prints this help.").docs("5.0.0", ""),
    row("resetstat", 2, "admin noscript loading stale", NO_KEY, "server", "Resets what INFO stats counts.")
        .docs("2.0.0", ""),
    row("set", -4, "admin noscript loading stale", NO_KEY, "server", "Changes settings, if they may be.")
        .docs("2.0.0", "data(parameter value) ..."),
];

const FUNCTION: &[CommandSpec] = &[
    row("flush", -2, "noscript write", NO_KEY, "scripting", "Has no effect: there are no functions.")
        .docs("7.0.0", "[flush-type(ASYNC|SYNC)]")
        .runs(keys::flush_nothing, encode::ok),
    row("help", 2, "loading stale", NO_KEY, "scripting", "Prints this help.").docs("7.0.0", ""),
];

const SCRIPT: &[CommandSpec] = &[
    row("flush", -2, "noscript", NO_KEY, "scripting", "Has no effect: there are no scripts.")
        .docs("2.6.0", "[flush-type(ASYNC|SYNC)]")
        .runs(keys::flush_nothing, encode::ok),
    row("help", 2, "loading stale", NO_KEY, "scripting", "Prints this help.").docs("5.0.0", ""),
];

const OBJECT: &[CommandSpec] = &[
    row("encoding", 3, "readonly", SECOND, "generic", "Returns how a key is held: stream.")
        .docs("2.2.3", "key")
        .runs(keys::encoding, encode::ok),
    row("help", 2, "loading stale", NO_KEY, "generic", "Prints this help.").docs("6.2.0", ""),
];

const SLOWLOG: &[CommandSpec] = &[
    row("get", -2, "admin loading stale", NO_KEY, "server", "Returns the newest entries of the slow log.")
        .docs("2.2.12", "[count:integer]"),
    row("help", 2, "loading stale", NO_KEY, "server", "Prints this help.").docs("6.2.0", ""),
    row("len", 2, "admin loading stale", NO_KEY, "server", "Returns the number of entries in the slow log.")
        .docs("2.2.12", ""),
    row("reset", 2, "admin loading stale", NO_KEY, "server", "Empties the slow log.").docs("2.2.12", ""),
];

const XGROUP: &[CommandSpec] = &[
    row("create", -5, "write denyoom", SECOND, "stream", "Creates a group.")
        .docs("5.0.0", "key group selector(id|$) [MKSTREAM] [ENTRIESREAD entries-read:integer]")
        .runs(groups::create, groups::ok_reply),
    row("createconsumer", 5, "write denyoom", SECOND, "stream", "Creates a consumer.")
        .docs("6.2.0", "key group consumer")
        .runs(groups::create_consumer, groups::number_reply),
    row("delconsumer", 5, "write", SECOND, "stream", "Deletes a consumer.")
        .docs("5.0.0", "key group consumer")
        .runs(groups::delete_consumer, groups::number_reply),
    row("destroy", 4, "write", SECOND, "stream", "Deletes a group.")
        .docs("5.0.0", "key group")
        .runs(groups::destroy, groups::destroy_reply),
    row("help", 2, "loading stale", NO_KEY, "stream", "Prints this help.").docs("5.0.0", ""),
    row("setid", -5, "write", SECOND, "stream", "Moves a group.")
        .docs("5.0.0", "key group selector(id|$) [ENTRIESREAD entries-read:integer]")
        .runs(groups::set_id, groups::ok_reply),
];

const XINFO: &[CommandSpec] = &[
    row("consumers", 4, "readonly", SECOND, "stream", "Describes the consumers of a group.")
        .docs("5.0.0", "key group")
        .runs(info::consumers, info::consumers_reply),
    row("groups", 3, "readonly", SECOND, "stream", "Describes the groups of a stream.")
        .docs("5.0.0", "key")
        .runs(info::groups, info::groups_reply),
    row("help", 2, "loading stale", NO_KEY, "stream", "Prints this help.").docs("5.0.0", ""),
    row("stream", -3, "readonly", SECOND, "stream", "Describes a stream.")
        .docs("5.0.0", "key [full-block(FULL [COUNT count:integer])]")
        .runs(info::stream, info::stream_reply),
];

#[cfg(test)]
mod tests {
    use super::*;

    fn sorted(table: &[CommandSpec]) -> bool {
        table.windows(2).all(|pair| pair[0].name < pair[1].name) && table.iter().all(|row| sorted(row.subcommands))
    }

    #[test]
    fn names_are_found_in_any_case_and_in_order() {
        assert!(sorted(TABLE));
        assert_eq!(find(b"XAdd").map(|row| row.name), Some("xadd"));
        assert!(find(b"get").is_none());
        let create = find(b"xgroup").and_then(|row| row.subcommand(b"CREATE"));
        assert!(create.is_some_and(|row| row.takes(5) && !row.takes(4) && row.writes() && !row.has("fast")));
    }

    #[test]
    fn every_command_on_streams_has_a_parser() {
        for row in TABLE.iter().filter(|row| row.group == "stream") {
            let subcommands = row.subcommands.iter().filter(|subcommand| subcommand.name != "help");
            let has_parser = |row: &CommandSpec| row.parse.is_some();
            assert!(
                has_parser(row) || !row.subcommands.is_empty() && subcommands.clone().all(has_parser),
                "{}",
                row.name
            );
        }
    }
}
