//! Everything that needs a permission: the commands of the Redis protocol, and for the RPCs of gRPC the command that each needs.
//!
//! Categories and the access to streams are those of Redis. `tests` of [`crate::resp`] and [`crate::api`] check that no command
//! and no RPC is missing.

/// What an action does with the streams that it names.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Streams {
    pub(crate) read: bool,
    pub(crate) write: bool,
}

impl Streams {
    /// Reveals at most that a stream exists, and its length: the user needs any access to it.
    pub(crate) const ANY: Self = Self { read: false, write: false };
    pub(crate) const READ: Self = Self { read: true, write: false };
    const WRITE: Self = Self { read: false, write: true };
    const BOTH: Self = Self { read: true, write: true };
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Action {
    /// `xadd`, or `xgroup|create` for a subcommand.
    pub(crate) name: &'static str,
    /// One bit for each of [`CATEGORIES`].
    categories: u32,
    pub(crate) streams: Streams,
    /// `service/method`, without the package.
    rpcs: &'static [&'static str],
}

/// The categories of Redis, in its order. Those of other data types are empty.
pub(crate) const CATEGORIES: [&str; 22] = [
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

const KEYSPACE: u32 = 1;
const READ: u32 = 1 << 1;
const WRITE: u32 = 1 << 2;
const STREAM: u32 = 1 << 12;
const ADMIN: u32 = 1 << 14 | DANGEROUS;
const FAST: u32 = 1 << 15;
const SLOW: u32 = 1 << 16;
const BLOCKING: u32 = 1 << 17;
const DANGEROUS: u32 = 1 << 18;
const CONNECTION: u32 = 1 << 19;
const TRANSACTION: u32 = 1 << 20;
const SCRIPTING: u32 = 1 << 21;

impl Action {
    pub(crate) fn categories(&self) -> impl Iterator<Item = &'static str> {
        let bits = self.categories;
        CATEGORIES.into_iter().enumerate().filter(move |(n, _)| bits >> n & 1 == 1).map(|(_, name)| name)
    }

    /// Whether a rule for `name` concerns this action: its own name, or that of the command of which it is a subcommand.
    pub(crate) fn is_named(&self, name: &str) -> bool {
        self.name.strip_prefix(name).is_some_and(|rest| rest.is_empty() || rest.starts_with('|'))
    }
}

/// The position in the table of a command or subcommand.
pub(crate) fn find(command: &str, subcommand: Option<&str>) -> Option<usize> {
    let found = match subcommand {
        None => ACTIONS.binary_search_by_key(&command, |action| action.name),
        Some(subcommand) => {
            let name = || command.bytes().chain([b'|']).chain(subcommand.bytes());
            ACTIONS.binary_search_by(|action| action.name.bytes().cmp(name()))
        }
    };
    found.ok()
}

/// The position in the table of the action that an RPC needs. `path` is that of the HTTP/2 request.
pub(crate) fn by_rpc(path: &str) -> Option<usize> {
    // "/millstream.v1.StreamService/Append"
    let (_, rpc) = path.rsplit_once('.')?;
    ACTIONS.iter().position(|action| action.rpcs.contains(&rpc))
}

const fn row(name: &'static str, categories: u32, streams: Streams) -> Action {
    Action { name, categories, streams, rpcs: &[] }
}

impl Action {
    const fn rpcs(self, rpcs: &'static [&'static str]) -> Self {
        Self { rpcs, ..self }
    }
}

const NONE: Streams = Streams::ANY;

/// Sorted by name.
pub(crate) const ACTIONS: &[Action] = &[
    row("acl|cat", SLOW, NONE),
    row("acl|deluser", ADMIN | SLOW, NONE).rpcs(&["UserService/DeleteUsers"]),
    row("acl|dryrun", ADMIN | SLOW, NONE),
    row("acl|genpass", SLOW, NONE),
    row("acl|getuser", ADMIN | SLOW, NONE),
    row("acl|help", SLOW, NONE),
    row("acl|list", ADMIN | SLOW, NONE).rpcs(&["UserService/ListUsers"]),
    row("acl|log", ADMIN | SLOW, NONE),
    row("acl|setuser", ADMIN | SLOW, NONE).rpcs(&["UserService/SetUser"]),
    row("acl|users", ADMIN | SLOW, NONE),
    row("acl|whoami", SLOW, NONE),
    row("auth", CONNECTION | FAST, NONE),
    row("client|getname", CONNECTION | SLOW, NONE),
    row("client|help", CONNECTION | SLOW, NONE),
    row("client|id", CONNECTION | SLOW, NONE),
    row("client|info", CONNECTION | SLOW, NONE),
    row("client|kill", ADMIN | CONNECTION | SLOW, NONE),
    row("client|list", ADMIN | CONNECTION | SLOW, NONE),
    row("client|no-evict", ADMIN | CONNECTION | SLOW, NONE),
    row("client|no-touch", CONNECTION | SLOW, NONE),
    row("client|reply", CONNECTION | SLOW, NONE),
    row("client|setinfo", CONNECTION | SLOW, NONE),
    row("client|setname", CONNECTION | SLOW, NONE),
    row("client|unblock", ADMIN | CONNECTION | SLOW, NONE),
    row("cluster|backup", ADMIN | SLOW, NONE).rpcs(&["ClusterService/Backup"]),
    row("cluster|members", ADMIN | SLOW, NONE).rpcs(&[
        "ClusterService/AddLearner",
        "ClusterService/ChangeVoters",
        "ClusterService/TransferLeader",
    ]),
    row("cluster|status", SLOW, NONE).rpcs(&["ClusterService/GetStatus"]),
    row("command", CONNECTION | SLOW, NONE),
    row("command|count", CONNECTION | SLOW, NONE),
    row("command|docs", CONNECTION | SLOW, NONE),
    row("command|getkeys", CONNECTION | SLOW, NONE),
    row("command|help", CONNECTION | SLOW, NONE),
    row("command|info", CONNECTION | SLOW, NONE),
    row("command|list", CONNECTION | SLOW, NONE),
    row("config|get", ADMIN | SLOW, NONE),
    row("config|help", SLOW, NONE),
    row("config|resetstat", ADMIN | SLOW, NONE),
    row("config|set", ADMIN | SLOW, NONE),
    row("dbsize", KEYSPACE | READ | FAST, NONE),
    row("del", KEYSPACE | WRITE | SLOW, Streams::WRITE).rpcs(&["StreamService/DeleteStream"]),
    row("discard", TRANSACTION | FAST, NONE),
    row("echo", CONNECTION | FAST, NONE),
    row("exec", TRANSACTION | SLOW, NONE),
    row("exists", KEYSPACE | READ | FAST, Streams::ANY),
    row("expire", KEYSPACE | WRITE | FAST, Streams::WRITE),
    row("expireat", KEYSPACE | WRITE | FAST, Streams::WRITE),
    row("flushall", KEYSPACE | WRITE | DANGEROUS | SLOW, NONE).rpcs(&["StreamService/DeleteAll"]),
    row("flushdb", KEYSPACE | WRITE | DANGEROUS | SLOW, NONE),
    row("function|flush", SCRIPTING | WRITE | SLOW, NONE),
    row("function|help", SCRIPTING | SLOW, NONE),
    row("hello", CONNECTION | FAST, NONE),
    row("info", DANGEROUS | SLOW, NONE),
    row("keys", KEYSPACE | READ | DANGEROUS | SLOW, NONE),
    row("multi", TRANSACTION | FAST, NONE).rpcs(&["BatchService/Batch"]),
    row("object|encoding", KEYSPACE | READ | SLOW, Streams::ANY),
    row("object|help", KEYSPACE | SLOW, NONE),
    row("persist", KEYSPACE | WRITE | FAST, Streams::WRITE),
    row("pexpire", KEYSPACE | WRITE | FAST, Streams::WRITE),
    row("pexpireat", KEYSPACE | WRITE | FAST, Streams::WRITE),
    row("ping", CONNECTION | FAST, NONE),
    row("quit", CONNECTION | FAST, NONE),
    row("rename", KEYSPACE | WRITE | SLOW, Streams::BOTH),
    row("renamenx", KEYSPACE | WRITE | FAST, Streams::BOTH),
    row("reset", CONNECTION | FAST, NONE),
    row("scan", KEYSPACE | READ | SLOW, NONE).rpcs(&["StreamService/ListStreams"]),
    row("script|flush", SCRIPTING | SLOW, NONE),
    row("script|help", SCRIPTING | SLOW, NONE),
    row("select", CONNECTION | FAST, NONE),
    row("slowlog|get", ADMIN | SLOW, NONE),
    row("slowlog|help", SLOW, NONE),
    row("slowlog|len", ADMIN | SLOW, NONE),
    row("slowlog|reset", ADMIN | SLOW, NONE),
    row("time", FAST, NONE),
    row("type", KEYSPACE | READ | FAST, Streams::ANY),
    row("unlink", KEYSPACE | WRITE | FAST, Streams::WRITE),
    row("unwatch", TRANSACTION | FAST, NONE),
    row("wait", CONNECTION | BLOCKING | SLOW, NONE),
    row("waitaof", CONNECTION | BLOCKING | SLOW, NONE),
    row("watch", TRANSACTION | FAST, Streams::ANY),
    row("xack", STREAM | WRITE | FAST, Streams::WRITE).rpcs(&["ConsumerGroupService/Ack"]),
    row("xackdel", STREAM | WRITE | FAST, Streams::WRITE).rpcs(&["ConsumerGroupService/AckAndDelete"]),
    row("xadd", STREAM | WRITE | FAST, Streams::WRITE).rpcs(&["StreamService/Append"]),
    row("xautoclaim", STREAM | WRITE | FAST, Streams::BOTH).rpcs(&["ConsumerGroupService/AutoClaim"]),
    row("xcfgset", STREAM | WRITE | FAST, Streams::WRITE).rpcs(&["StreamService/ConfigureStream"]),
    row("xclaim", STREAM | WRITE | FAST, Streams::BOTH).rpcs(&["ConsumerGroupService/Claim"]),
    row("xdel", STREAM | WRITE | FAST, Streams::WRITE).rpcs(&["StreamService/DeleteEntries"]),
    row("xdelex", STREAM | WRITE | FAST, Streams::WRITE),
    row("xgroup|create", STREAM | WRITE | SLOW, Streams::WRITE).rpcs(&["ConsumerGroupService/CreateGroup"]),
    row("xgroup|createconsumer", STREAM | WRITE | SLOW, Streams::WRITE).rpcs(&["ConsumerGroupService/CreateConsumer"]),
    row("xgroup|delconsumer", STREAM | WRITE | SLOW, Streams::WRITE).rpcs(&["ConsumerGroupService/DeleteConsumer"]),
    row("xgroup|destroy", STREAM | WRITE | SLOW, Streams::WRITE).rpcs(&["ConsumerGroupService/DeleteGroup"]),
    row("xgroup|help", STREAM | SLOW, NONE),
    row("xgroup|setid", STREAM | WRITE | SLOW, Streams::WRITE).rpcs(&["ConsumerGroupService/SetGroupPosition"]),
    row("xidmprecord", STREAM | WRITE | FAST, Streams::WRITE).rpcs(&["StreamService/RecordIdempotency"]),
    row("xinfo|consumers", STREAM | READ | SLOW, Streams::READ).rpcs(&["ConsumerGroupService/ListConsumers"]),
    row("xinfo|groups", STREAM | READ | SLOW, Streams::READ).rpcs(&["ConsumerGroupService/ListGroups"]),
    row("xinfo|help", STREAM | SLOW, NONE),
    row("xinfo|stream", STREAM | READ | SLOW, Streams::READ)
        .rpcs(&["StreamService/GetStream", "StreamService/InspectStream"]),
    row("xlen", STREAM | READ | FAST, Streams::ANY),
    row("xnack", STREAM | WRITE | FAST, Streams::WRITE).rpcs(&["ConsumerGroupService/Nack"]),
    row("xpending", STREAM | READ | SLOW, Streams::READ)
        .rpcs(&["ConsumerGroupService/GetPending", "ConsumerGroupService/ListPending"]),
    row("xrange", STREAM | READ | SLOW, Streams::READ).rpcs(&["StreamService/Range"]),
    row("xread", STREAM | READ | BLOCKING | SLOW, Streams::READ).rpcs(&["StreamService/Read"]),
    row("xreadgroup", STREAM | WRITE | BLOCKING | SLOW, Streams::READ).rpcs(&["ConsumerGroupService/ReadGroup"]),
    row("xrevrange", STREAM | READ | SLOW, Streams::READ),
    row("xsetid", STREAM | WRITE | FAST, Streams::WRITE).rpcs(&["StreamService/SetLastId"]),
    row("xtrim", STREAM | WRITE | SLOW, Streams::WRITE).rpcs(&["StreamService/Trim"]),
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn actions_are_sorted_and_found() {
        assert!(ACTIONS.windows(2).all(|pair| pair[0].name.as_bytes() < pair[1].name.as_bytes()));
        for (n, action) in ACTIONS.iter().enumerate() {
            let (command, subcommand) = action.name.split_once('|').map_or((action.name, None), |(a, b)| (a, Some(b)));
            assert_eq!(find(command, subcommand), Some(n));
            assert!(action.categories().count() > 0 && action.is_named(command) && !action.is_named("x"));
        }
        assert_eq!((find("xgroup", None), find("nope", Some("x"))), (None, None));
        let range = by_rpc("/millstream.v1.StreamService/Range").map(|n| ACTIONS[n].name);
        assert_eq!((range, by_rpc("/millstream.v1.StreamService/Nope")), (Some("xrange"), None));
    }
}
