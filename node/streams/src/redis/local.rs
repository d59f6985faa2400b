//! The commands that a node executes itself, because they concern a connection or the node.
//!
//! They are enums, so a node does not compile until it executes each of them.

use bytes::Bytes;

use super::arguments::{ErrorReply, Parsed};
use super::resp::Resp;
use crate::types::channel::SubscriptionKind;

/// The reply to PING. Scripts can call it too.
pub fn ping(arguments: &[Bytes]) -> Parsed<Resp> {
    match arguments {
        [] => Ok(Resp::Simple("PONG")),
        [text] => Ok(Resp::Bulk(text.clone())),
        _ => Err(ErrorReply::arity("ping")),
    }
}

/// The reply to TIME, for microseconds since the Unix epoch.
pub fn time(now_us: u64) -> Resp {
    Resp::Array([now_us / 1_000_000, now_us % 1_000_000].map(|number| Resp::text(number.to_string())).into())
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Local {
    Acl(AclCommand),
    Auth,
    Client(ClientCommand),
    Cluster(ClusterCommand),
    Command(Introspection),
    Config(ConfigCommand),
    Discard,
    Echo,
    Exec,
    Hello,
    Info,
    Latency(LatencyCommand),
    LatencyHistogram,
    ModuleList,
    Multi,
    Ping,
    Quit,
    Reset,
    Role,
    Select,
    Sentinel(SentinelCommand),
    SlowLog(SlowLogCommand),
    Subscribe(SubscriptionKind),
    Time,
    Unsubscribe(SubscriptionKind),
    Unwatch,
    Wait,
    WaitAof,
    Watch,
}

/// The subcommands of ACL.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AclCommand {
    Cat,
    DelUser,
    DryRun,
    GenPass,
    GetUser,
    List,
    Log,
    SetUser,
    Users,
    WhoAmI,
}

/// The subcommands of CLIENT.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ClientCommand {
    GetName,
    Id,
    Info,
    Kill,
    List,
    NoEvict,
    NoTouch,
    Reply,
    SetInfo,
    SetName,
    Unblock,
}

/// The commands of the cluster protocol.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ClusterCommand {
    /// ASKING, READONLY and READWRITE. They have no effect, because no node redirects a client.
    ConnectionMode,
    Info,
    KeySlot,
    MyId,
    MyShardId,
    Nodes,
    Replicas,
    Shards,
    Slots,
}

/// The subcommands of COMMAND.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Introspection {
    /// COMMAND without a subcommand.
    All,
    Count,
    Docs,
    GetKeys,
    Info,
    List,
}

/// The subcommands of CONFIG.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ConfigCommand {
    Get,
    ResetStat,
    Set,
}

/// The subcommands of LATENCY about events.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LatencyCommand {
    History,
    Latest,
    Reset,
}

/// The subcommands of SENTINEL.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SentinelCommand {
    CheckQuorum,
    GetMasterAddress,
    Master,
    Masters,
    MyId,
    Replicas,
    Sentinels,
}

/// The subcommands of SLOWLOG.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SlowLogCommand {
    Get,
    Len,
    Reset,
}
