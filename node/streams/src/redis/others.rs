//! The Redis commands that have no command of the log: those on connections and the node, containers of subcommands, and the
//! permissions that only gRPC calls need.

use super::local::{AclCommand, ClientCommand, ConfigCommand, Introspection, LatencyCommand, Local, SlowLogCommand};
use super::spec::Execution::{Container, GrpcOnly, Help, Node};
use super::spec::{CommandSpec, spec};

#[rustfmt::skip]
pub(super) const ROWS: &[CommandSpec] = &[
    spec("xdefaults", -2, "", Container)
        .docs("server", "0.5.0", "Millstream only: a container for commands on the defaults of streams.", ""),
    spec("xdefaults|help", 2, "loading stale", Help).docs("server", "0.5.0", "Prints this help.", ""),
    spec("xquota", -2, "", Container)
        .docs("server", "0.7.0", "Millstream only: a container for commands on quotas.", ""),
    spec("xquota|help", 2, "loading stale", Help).docs("server", "0.7.0", "Prints this help.", ""),
    spec("xschedule", -2, "", Container)
        .docs("stream", "0.3.0", "Millstream only: a container for commands on scheduled entries.", ""),
    spec("xschedule|help", 2, "loading stale @stream", Help).docs("stream", "0.3.0", "Prints this help.", ""),
    spec("acl", -2, "", Container)
        .docs("server", "6.0.0", "A container for commands on users.", ""),
    spec("acl|cat", -2, "noscript loading stale", Node(Local::Acl(AclCommand::Cat)))
        .docs("server", "6.0.0", "Lists the categories, or the commands of one category.", "[category]"),
    spec("acl|dryrun", -4, "admin noscript loading stale", Node(Local::Acl(AclCommand::DryRun)))
        .docs("server", "7.0.0", "Checks whether a user may execute a command.", "username command [arg ...]"),
    spec("acl|genpass", -2, "noscript loading stale", Node(Local::Acl(AclCommand::GenPass)))
        .docs("server", "6.0.0", "Returns a random password.", "[bits:integer]"),
    spec("acl|getuser", 3, "admin noscript loading stale", Node(Local::Acl(AclCommand::GetUser)))
        .docs("server", "6.0.0", "Returns the rules of a user.", "username"),
    spec("acl|help", 2, "loading stale", Help)
        .docs("server", "6.0.0", "Prints this help.", ""),
    spec("acl|list", 2, "admin noscript loading stale", Node(Local::Acl(AclCommand::List)))
        .rpcs(&["UserService/ListUsers"])
        .docs("server", "6.0.0", "Returns the rules of all users.", ""),
    spec("acl|log", -2, "admin noscript loading stale", Node(Local::Acl(AclCommand::Log)))
        .docs("server", "6.0.0", "Lists the logins and commands that this node has denied.",
            "[operation(count:integer|RESET)]"),
    spec("acl|users", 2, "admin noscript loading stale", Node(Local::Acl(AclCommand::Users)))
        .docs("server", "6.0.0", "Returns the names of all users.", ""),
    spec("acl|whoami", 2, "noscript loading stale", Node(Local::Acl(AclCommand::WhoAmI)))
        .docs("server", "6.0.0", "Returns the user of the connection.", ""),
    spec("auth", -2, "noscript loading stale fast no_auth allow_busy @connection", Node(Local::Auth))
        .docs("connection", "1.0.0", "Authenticates the connection.", "[username] password"),
    spec("client", -2, "", Container)
        .docs("connection", "2.4.0", "A container for commands on connections.", ""),
    spec("client|getname", 2, "noscript loading stale @connection", Node(Local::Client(ClientCommand::GetName)))
        .docs("connection", "2.6.9", "Returns the connection's name.", ""),
    spec("client|help", 2, "loading stale @connection", Help)
        .docs("connection", "5.0.0", "Prints this help.", ""),
    spec("client|id", 2, "noscript loading stale @connection", Node(Local::Client(ClientCommand::Id)))
        .docs("connection", "5.0.0", "Returns the connection's id.", ""),
    spec("client|info", 2, "noscript loading stale @connection", Node(Local::Client(ClientCommand::Info)))
        .docs("connection", "6.2.0", "Returns information about the connection.", ""),
    spec("client|kill", -3, "admin noscript loading stale @connection",
        Node(Local::Client(ClientCommand::Kill)))
        .docs("connection", "2.4.0", "Closes connections.",
            "filter(old-format|new-format([ID client-id:integer] [TYPE \
             client-type(NORMAL|MASTER|REPLICA|PUBSUB)] [USER username] [ADDR addr] [LADDR laddr] [SKIPME \
             skipme(YES|NO)] [MAXAGE maxage:integer]))"),
    spec("client|list", -2, "admin noscript loading stale @connection",
        Node(Local::Client(ClientCommand::List)))
        .rpcs(&["UserService/GetUsage"])
        .docs("connection", "2.4.0", "Lists the connections of the node.",
            "[TYPE client-type(NORMAL|MASTER|REPLICA|PUBSUB)] [ID client-id:integer ...]"),
    spec("client|no-evict", 3, "admin noscript loading stale @connection",
        Node(Local::Client(ClientCommand::NoEvict)))
        .docs("connection", "7.0.0", "Protects the connection from eviction when clients use too much memory.",
            "enabled(ON|OFF)"),
    spec("client|no-touch", 3, "noscript loading stale @connection",
        Node(Local::Client(ClientCommand::NoTouch)))
        .docs("connection", "7.2.0", "Has no effect, because keys are never evicted.", "enabled(ON|OFF)"),
    spec("client|reply", 3, "noscript loading stale @connection", Node(Local::Client(ClientCommand::Reply)))
        .docs("connection", "3.2.0", "Turns replies on or off.", "action(ON|OFF|SKIP)"),
    spec("client|setinfo", 4, "noscript loading stale @connection", Node(Local::Client(ClientCommand::SetInfo)))
        .docs("connection", "7.2.0", "Sets the name or version of the client's library.",
            "attribute(LIB-NAME libname|LIB-VER libver)"),
    spec("client|setname", 3, "noscript loading stale @connection", Node(Local::Client(ClientCommand::SetName)))
        .docs("connection", "2.6.9", "Sets the connection's name.", "connection-name"),
    spec("client|unblock", -3, "admin noscript loading stale @connection",
        Node(Local::Client(ClientCommand::Unblock)))
        .docs("connection", "5.0.0", "Unblocks a blocked connection.",
            "client-id:integer [unblock-type(TIMEOUT|ERROR)]"),
    spec("cluster|archive", 0, "admin", GrpcOnly)
        .rpcs(&["ArchiveService/GetArchive", "ArchiveService/VerifyArchive", "ArchiveService/GetHistory",
            "ArchiveService/ConfigureOffload", "ArchiveService/ListAuditRecords"]),
    spec("cluster|backup", 0, "admin", GrpcOnly)
        .rpcs(&["ClusterService/Backup", "ClusterService/GetBugReport"]),
    spec("cluster|deletions", 0, "admin", GrpcOnly)
        .rpcs(&["ClusterService/FinalizeDeletions", "ClusterService/GetDeletions"]),
    spec("cluster|members", 0, "admin", GrpcOnly)
        .rpcs(&["ClusterService/AddLearner", "ClusterService/ChangeVoters", "ClusterService/TransferLeader",
            "ClusterService/AcceptProblem", "ClusterService/FinishUpgrade"]),
    spec("cluster|recover", 0, "admin", GrpcOnly)
        .rpcs(&["ArchiveService/RecoverKey", "ArchiveService/Undo", "ArchiveService/Release",
            "ArchiveService/SwitchSite"]),
    spec("cluster|status", 0, "", GrpcOnly)
        .rpcs(&["ClusterService/GetStatus"]),
    spec("command", -1, "loading stale @connection", Node(Local::Command(Introspection::All)))
        .docs("server", "2.8.13", "Lists the commands.", ""),
    spec("command|count", 2, "loading stale @connection", Node(Local::Command(Introspection::Count)))
        .docs("server", "2.8.13", "Returns the number of commands.", ""),
    spec("command|docs", -2, "loading stale @connection", Node(Local::Command(Introspection::Docs)))
        .docs("server", "7.0.0", "Returns the documentation of commands.", "[command-name ...]"),
    spec("command|getkeys", -3, "loading stale @connection", Node(Local::Command(Introspection::GetKeys)))
        .docs("server", "2.8.13", "Returns the keys of a request.", "command [arg ...]"),
    spec("command|help", 2, "loading stale @connection", Help)
        .docs("server", "5.0.0", "Prints this help.", ""),
    spec("command|info", -2, "loading stale @connection", Node(Local::Command(Introspection::Info)))
        .docs("server", "2.8.13", "Returns the arity, flags and key positions of commands.",
            "[command-name ...]"),
    spec("command|list", -2, "loading stale @connection", Node(Local::Command(Introspection::List)))
        .docs("server", "7.0.0", "Returns the names of commands.",
            "[FILTERBY filterby(MODULE module-name|ACLCAT category|PATTERN pattern:pattern)]"),
    spec("config", -2, "", Container)
        .docs("server", "2.0.0", "A container for commands on settings.", ""),
    spec("config|get", -3, "admin noscript loading stale", Node(Local::Config(ConfigCommand::Get)))
        .docs("server", "2.0.0", "Returns settings.", "parameter ..."),
    spec("config|help", 2, "loading stale", Help)
        .docs("server", "5.0.0", "Prints this help.", ""),
    spec("config|resetstat", 2, "admin noscript loading stale", Node(Local::Config(ConfigCommand::ResetStat)))
        .docs("server", "2.0.0", "Resets the statistics of INFO.", ""),
    spec("config|set", -4, "admin noscript loading stale", Node(Local::Config(ConfigCommand::Set)))
        .docs("server", "2.0.0", "Changes settings of this node.", "data(parameter value) ..."),
    spec("echo", 2, "loading stale fast @connection", Node(Local::Echo))
        .docs("connection", "1.0.0", "Returns the given string.", "message"),
    spec("hello", -1, "noscript loading stale fast no_auth allow_busy @connection", Node(Local::Hello))
        .docs("connection", "6.0.0", "Selects the protocol version, and optionally authenticates.",
            "[arguments(protover:integer [AUTH auth(username password)] [SETNAME clientname])]"),
    spec("info", -1, "loading stale @dangerous", Node(Local::Info))
        .docs("server", "1.0.0", "Returns information about the node.", "[section ...]"),
    spec("latency", -2, "", Container)
        .docs("server", "2.8.13", "A container for commands on the durations of commands.", ""),
    spec("latency|help", 2, "loading stale", Help)
        .docs("server", "2.8.13", "Prints this help.", ""),
    spec("latency|histogram", -2, "admin noscript loading stale", Node(Local::LatencyHistogram))
        .docs("server", "7.0.0", "Returns the distribution of the durations of commands.", "[command ...]"),
    spec("latency|history", 3, "admin noscript loading stale", Node(Local::Latency(LatencyCommand::History)))
        .docs("server", "2.8.13", "Returns the samples of an event.", "event"),
    spec("latency|latest", 2, "admin noscript loading stale", Node(Local::Latency(LatencyCommand::Latest)))
        .docs("server", "2.8.13", "Returns the last sample of each event.", ""),
    spec("latency|reset", -2, "admin noscript loading stale", Node(Local::Latency(LatencyCommand::Reset)))
        .docs("server", "2.8.13", "Deletes the samples of events.", "[event ...]"),
    spec("module", -2, "", Container)
        .docs("server", "4.0.0", "A container for commands on modules.", ""),
    spec("module|help", 2, "loading stale", Help)
        .docs("server", "5.0.0", "Prints this help.", ""),
    spec("module|list", 2, "admin noscript", Node(Local::ModuleList))
        .docs("server", "4.0.0", "Returns an empty list, because Millstream has no modules.", ""),
    spec("ping", -1, "fast @connection", Node(Local::Ping))
        .docs("connection", "1.0.0", "Returns PONG, or the given string.", "[message]"),
    spec("quit", -1, "noscript loading stale fast no_auth allow_busy @connection", Node(Local::Quit))
        .docs("connection", "1.0.0", "Closes the connection.", ""),
    spec("reset", 1, "noscript loading stale fast no_auth allow_busy @connection", Node(Local::Reset))
        .docs("connection", "6.2.0", "Resets the connection.", ""),
    spec("select", 2, "loading stale fast @connection", Node(Local::Select))
        .docs("connection", "1.0.0", "Selects one of the databases 0 to 15.", "index:integer"),
    spec("slowlog", -2, "", Container)
        .docs("server", "2.2.12", "A container for commands on the slow log.", ""),
    spec("slowlog|get", -2, "admin loading stale", Node(Local::SlowLog(SlowLogCommand::Get)))
        .docs("server", "2.2.12", "Returns the newest entries of the slow log.", "[count:integer] [WITHWAIT]"),
    spec("slowlog|help", 2, "loading stale", Help)
        .docs("server", "6.2.0", "Prints this help.", ""),
    spec("slowlog|len", 2, "admin loading stale", Node(Local::SlowLog(SlowLogCommand::Len)))
        .docs("server", "2.2.12", "Returns the number of entries in the slow log.", ""),
    spec("slowlog|reset", 2, "admin loading stale", Node(Local::SlowLog(SlowLogCommand::Reset)))
        .docs("server", "2.2.12", "Empties the slow log.", ""),
    spec("time", 1, "loading stale fast", Node(Local::Time))
        .docs("server", "2.6.0", "Returns the time of the node.", ""),
    spec("wait", 3, "blocking @connection", Node(Local::Wait))
        .docs("generic", "3.0.0", "Waits until followers have stored the writes of the connection.",
            "numreplicas:integer timeout:integer"),
    spec("waitaof", 4, "blocking @connection", Node(Local::WaitAof))
        .docs("generic", "7.2.0", "Waits until the leader and followers have stored the writes of the connection.",
            "numlocal:integer numreplicas:integer timeout:integer"),
    spec("xgroup", -2, "", Container)
        .docs("stream", "5.0.0", "A container for commands on consumer groups.", ""),
    spec("xgroup|help", 2, "loading stale @stream", Help)
        .docs("stream", "5.0.0", "Prints this help.", ""),
    spec("xinfo", -2, "", Container)
        .docs("stream", "5.0.0", "A container for commands that describe streams.", ""),
    spec("xinfo|help", 2, "loading stale @stream", Help)
        .docs("stream", "5.0.0", "Prints this help.", ""),
];
