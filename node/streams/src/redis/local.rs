//! The commands that a node executes itself, because they concern a connection or the node, or read the key space in pages.
//!
//! They are enums, so a node does not compile until it executes each of them.

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Local {
    Acl(AclCommand),
    Auth,
    Client(ClientCommand),
    Command(Introspection),
    Config(ConfigCommand),
    DbSize,
    Discard,
    Echo,
    Exec,
    Hello,
    Info,
    Keys,
    Multi,
    Ping,
    Quit,
    Reset,
    Scan,
    Select,
    SlowLog(SlowLogCommand),
    Time,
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

/// The subcommands of SLOWLOG.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SlowLogCommand {
    Get,
    Len,
    Reset,
}
