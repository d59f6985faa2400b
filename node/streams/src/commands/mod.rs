//! The command table. It describes each command once, and everything else derives from it: the types of the log
//! ([`Command`], [`Reply`], [`Query`]), RESP dispatch, COMMAND, permissions, admission, holds, the audit log,
//! feature levels and metrics.
//!
//! Each module beside the table implements commands, except for `common`, which decodes and applies all of them.
//!
//! The table is a macro that passes its rows to another macro. `common/command.rs` and `query.rs` make the types of the
//! log from them, and [`crate::redis`] makes the Redis commands. So the commands of the log do not depend on their
//! parsers, and the names of parsers and encoders in a row are those of `redis/table.rs`.
//!
//! ```text
//! commands: number "name in metrics" module::Command => Reply, scope, growth, hold, audit, feature level [Redis commands]
//! queries:  number "name in metrics" Variant(arguments), "permission", feature level [Redis commands]
//! others:   [Redis commands that have no command of the log]
//! ```
//!
//! The numbers are part of logs and snapshots, and must never change. See [`Scope`], [`Growth`], [`WhileHeld`], [`Audit`] and
//! [`crate::levels`] for the columns, and [`CommandSpec`](crate::redis::CommandSpec) for a Redis command. The descriptions follow those of Redis.

mod ack;
mod ack_and_delete;
mod append;
mod auto_claim;
mod batch;
mod change_users;
mod claim;
mod close_session;
pub(crate) mod common;
mod configure_stream;
mod create_cluster;
mod create_consumer;
mod create_group;
mod defaults;
mod delete_all;
mod delete_consumer;
mod delete_entries;
mod delete_group;
mod delete_stream;
pub(crate) mod enforce_retention;
mod finalize_deletions;
mod finish_upgrade;
mod fire_timers;
pub(crate) mod import;
mod key_field;
pub(crate) mod merge;
mod nack;
mod named_schedules;
mod offload;
mod open_session;
mod pipeline;
mod publish;
mod query;
pub(crate) mod read_group;
mod record_idempotency;
mod record_refusal;
mod redrive;
mod register_node;
mod schedule;
mod scripts;
mod set_capacity;
mod set_expectations;
mod set_group_position;
mod set_hold;
mod set_last_id;
mod set_policy;
mod set_quota;
mod set_time_offset;
mod settle;
mod subscribers;
mod trial;
mod trim;
pub mod values;

pub use append::NewId;
pub use batch::{BatchMode, Guard};
pub use claim::DeliveryTime;
pub use common::applied::{Applied, ApplyError, Decoded, StoredEntries};
pub use common::apply::{Calls, Scripts, Stopped};
pub use common::command::*;
pub use common::effects::Effects;
pub use common::parts::{Part, Parts};
pub use common::proposal::{
    Proposal, decode_applied, decode_outcome, describe_proposal, encode_applied, encode_outcome, encode_proposal,
};
pub use common::read_ahead::ReadAhead;
pub use common::removal::Takes;
pub use create_group::GroupPosition;
pub use defaults::{Setting, SettingChange};
pub use fire_timers::DeliveriesFired;
pub use import::ImportStep;
pub use nack::NackMode;
pub use named_schedules::Declarer;
pub use query::{Found, QueryPlan, ReadFrom, ReadStreams, StreamRead};
pub use read_group::payloads::{DeliveredEntry, DeliveryLost};
pub use read_group::{Delivery, GroupRead, GroupReadFrom, Redelivery};
pub use schedule::{Debounce, Due};
pub use scripts::ScriptOutcome;
pub use settle::{SettleAction, Settlement, shortened_reason};
pub use subscribers::SubscriberCount;
pub use trial::{Trial, Tried};
pub use values::ReadValues;

macro_rules! command_table {
    ($expand:ident) => { $expand! {
        commands {
            /// Appends an entry.
            0 "append" append::Append => Appended, Keys("xadd"), Unbounded, Refused, Audited, FIRST_RELEASE [
                spec("xadd", -5, "write denyoom fast @stream", Parse(append::xadd, append::xadd_reply))
                    .keys(FIRST, WRITE).rpcs(&["StreamService/Append"])
                    .docs("stream", "5.0.0", "Appends an entry.",
                        "key [NOMKSTREAM] [references(KEEPREF|DELREF|ACKED)] [idempotency(IDMPAUTO \
                         producer-id|IDMP ids(producer-id idempotent-id))] [trim(strategy(MAXLEN|MINID) \
                         [operator(=|~)] threshold [LIMIT count:integer])] [IFKEYLAST key-last-id] selector(*|id) \
                         data(field value) ..."),
            ]
            /// Deletes entries by id.
            1 "delete_entries" delete_entries::DeleteEntries => EntriesDeleted,
                Keys("xdel"), None, Refused, Audited, FIRST_RELEASE [
                spec("xdel", -3, "write fast @stream", Parse(removal::xdel, encode::number_or_zero))
                    .keys(FIRST, WRITE).rpcs(&["StreamService/DeleteEntries"])
                    .docs("stream", "5.0.0", "Deletes entries.", "key id ..."),
                spec("xdelex", -5, "write fast @stream", Parse(removal::xdelex, removal::removals_reply))
                    .keys(FIRST, WRITE)
                    .docs("stream", "8.2.0", "Deletes entries, with options for the references of groups.",
                        "key [references(KEEPREF|DELREF|ACKED)] IDS ids(numids:integer id ...)"),
            ]
            /// Deletes the oldest entries.
            2 "trim" trim::Trim => Trimmed, Keys("xtrim"), None, Refused, Audited, FIRST_RELEASE [
                spec("xtrim", -4, "write @stream", Parse(append::xtrim, encode::number_or_zero))
                    .keys(FIRST, WRITE).rpcs(&["StreamService/Trim"])
                    .docs("stream", "5.0.0", "Deletes the oldest entries.",
                        "key trim(strategy(MAXLEN|MINID) [operator(=|~)] threshold [LIMIT count:integer]) \
                         [references(KEEPREF|DELREF|ACKED)]"),
            ]
            /// Deletes a key.
            3 "delete_stream" delete_stream::DeleteStream => StreamDeleted,
                Keys("del"), None, Refused, Audited, FIRST_RELEASE [
                spec("del", -2, "write @keyspace", Parse(keys::del, encode::number_or_zero))
                    .keys(ALL, WRITE).rpcs(&["StreamService/DeleteStream"])
                    .docs("generic", "1.0.0", "Deletes keys.", "key ..."),
                spec("unlink", -2, "write fast @keyspace", Parse(keys::del, encode::number_or_zero))
                    .keys(ALL, WRITE)
                    .docs("generic", "4.0.0", "Deletes keys.", "key ..."),
            ]
            /// Creates a group.
            4 "create_group" create_group::CreateGroup => GroupCreated,
                Keys("xgroup|create"), Unbounded, Refused, NotAudited, FIRST_RELEASE [
                spec("xgroup|create", -5, "write denyoom @stream", Parse(groups::create, groups::ok_reply))
                    .keys(SECOND, WRITE).rpcs(&["ConsumerGroupService/CreateGroup"])
                    .docs("stream", "5.0.0", "Creates a group.",
                        "key group selector(id|$) [MKSTREAM] [ENTRIESREAD entries-read:integer]"),
            ]
            /// Sets the position of a group.
            5 "set_group_position" set_group_position::SetGroupPosition => GroupPositionSet,
                Keys("xgroup|setid"), None, Refused, Audited, FIRST_RELEASE [
                spec("xgroup|setid", -5, "write @stream", Parse(groups::set_id, groups::ok_reply))
                    .keys(SECOND, WRITE).rpcs(&["ConsumerGroupService/SetGroupPosition"])
                    .docs("stream", "5.0.0", "Sets the last delivered id of a group.",
                        "key group selector(id|$) [ENTRIESREAD entries-read:integer]"),
            ]
            /// Deletes a group.
            6 "delete_group" delete_group::DeleteGroup => GroupDeleted,
                Keys("xgroup|destroy"), None, Refused, Audited, FIRST_RELEASE [
                spec("xgroup|destroy", 4, "write @stream", Parse(groups::destroy, groups::destroy_reply))
                    .keys(SECOND, WRITE).rpcs(&["ConsumerGroupService/DeleteGroup"])
                    .docs("stream", "5.0.0", "Deletes a group.", "key group"),
            ]
            /// Creates a consumer.
            7 "create_consumer" create_consumer::CreateConsumer => ConsumerCreated,
                Keys("xgroup|createconsumer"), Bounded, Refused, NotAudited, FIRST_RELEASE [
                spec("xgroup|createconsumer", 5, "write denyoom @stream",
                    Parse(groups::create_consumer, groups::number_reply))
                    .keys(SECOND, WRITE).rpcs(&["ConsumerGroupService/CreateConsumer"])
                    .docs("stream", "6.2.0", "Creates a consumer.", "key group consumer"),
            ]
            /// Deletes a consumer.
            8 "delete_consumer" delete_consumer::DeleteConsumer => ConsumerDeleted,
                Keys("xgroup|delconsumer"), None, Refused, Audited, FIRST_RELEASE [
                spec("xgroup|delconsumer", 5, "write @stream", Parse(groups::delete_consumer, groups::number_reply))
                    .keys(SECOND, WRITE).rpcs(&["ConsumerGroupService/DeleteConsumer"])
                    .docs("stream", "5.0.0", "Deletes a consumer.", "key group consumer"),
            ]
            /// Delivers entries to a consumer.
            9 "read_group" read_group::ReadGroup => Delivered,
                Keys("xreadgroup"), Bounded, Refused, NotAudited, FIRST_RELEASE [
                spec("xreadgroup", -7, "write blocking @stream", Parse(reads::xreadgroup, reads::xreadgroup_reply))
                    .keys(Streams { from: 4 }, READ)
                    .rpcs(&["ConsumerGroupService/ReadGroup", "DeliveryService/Consume"])
                    .docs("stream", "5.0.0", "Delivers entries to a consumer, and can wait for them.",
                        "GROUP group-block(group consumer) [COUNT count:integer] [BLOCK milliseconds:integer] \
                         [CLAIM min-idle-time:integer] [NOACK] [MAXCOUNT maxcount:integer] [MAXSIZE \
                         maxsize:integer] STREAMS streams(key ... id ...)"),
            ]
            /// Acknowledges entries.
            10 "ack" ack::Ack => Acked, Keys("xack"), None, Refused, NotAudited, FIRST_RELEASE [
                spec("xack", -4, "write fast @stream", Parse(removal::xack, encode::number_or_zero))
                    .keys(FIRST, WRITE).rpcs(&["ConsumerGroupService/Ack", "DeliveryService/Settle"])
                    .docs("stream", "5.0.0", "Acknowledges entries.", "key group id ..."),
            ]
            /// Transfers pending entries to a consumer.
            11 "claim" claim::Claim => Claimed, Keys("xclaim"), Bounded, Refused, NotAudited, FIRST_RELEASE [
                spec("xclaim", -6, "write fast @stream", Parse(pending::xclaim, pending::xclaim_reply))
                    .keys(FIRST, READ_WRITE).rpcs(&["ConsumerGroupService/Claim"])
                    .docs("stream", "5.0.0", "Claims pending entries by their ids.",
                        "key group consumer min-idle-time id ... [IDLE ms:integer] [TIME \
                         unix-time-milliseconds:unix-time] [RETRYCOUNT count:integer] [FORCE] [JUSTID] [LASTID \
                         lastid]"),
            ]
            /// Transfers idle pending entries to a consumer.
            12 "auto_claim" auto_claim::AutoClaim => AutoClaimed,
                Keys("xautoclaim"), None, Refused, NotAudited, FIRST_RELEASE [
                spec("xautoclaim", -6, "write fast @stream", Parse(pending::xautoclaim, pending::xautoclaim_reply))
                    .keys(FIRST, READ_WRITE).rpcs(&["ConsumerGroupService/AutoClaim"])
                    .docs("stream", "6.2.0", "Claims pending entries that have been idle.",
                        "key group consumer min-idle-time start [COUNT count:integer] [JUSTID]"),
            ]
            /// Opens a session. Clients may need one to free disk space, and sessions expire, so it counts as no growth.
            13 "open_session" open_session::OpenSession => SessionOpened,
                Node, None, Applied, NotAudited, FIRST_RELEASE []
            /// Closes a session.
            14 "close_session" close_session::CloseSession => SessionClosed,
                Node, None, Applied, NotAudited, FIRST_RELEASE []
            /// Sets the cluster's id, in the log of an earlier release.
            15 "set_cluster_id" create_cluster::SetClusterId => ClusterIdSet,
                Node, None, Refused, NotAudited, FIRST_RELEASE []
            /// Records the addresses of a node.
            16 "register_node" register_node::RegisterNode => NodeRegistered,
                Node, None, Applied, NotAudited, FIRST_RELEASE []
            /// Sets a stream's last id and counters.
            17 "set_last_id" set_last_id::SetLastId => LastIdSet,
                Keys("xsetid"), None, Refused, Audited, FIRST_RELEASE [
                spec("xsetid", -3, "write denyoom fast @stream", Parse(append::xsetid, encode::ok))
                    .keys(FIRST, WRITE).rpcs(&["StreamService/SetLastId"])
                    .docs("stream", "5.0.0", "Sets a stream's last id.",
                        "key last-id [ENTRIESADDED entries-added:integer] [MAXDELETEDID max-deleted-id]"),
            ]
            /// Changes a stream's settings.
            18 "configure_stream" configure_stream::ConfigureStream => StreamConfigured,
                Keys("xcfgset"), Bounded, AppliedUnlessSwitching, Audited, FIRST_RELEASE [
                spec("xcfgset", -2, "write fast @stream", Parse(append::xcfgset, encode::ok))
                    .keys(FIRST, WRITE).rpcs(&["StreamService/ConfigureStream"])
                    .docs("stream", "8.6.0", "Changes a stream's settings.",
                        "key [IDMP-DURATION duration:integer] [IDMP-MAXSIZE maxsize:integer]"),
            ]
            /// Records that an entry was appended with an idempotency key.
            19 "record_idempotency" record_idempotency::RecordIdempotency => IdempotencyRecorded,
                Keys("xidmprecord"), Unbounded, Refused, NotAudited, FIRST_RELEASE [
                spec("xidmprecord", 5, "write denyoom fast @stream", Parse(append::xidmprecord, encode::ok))
                    .keys(FIRST, WRITE).rpcs(&["StreamService/RecordIdempotency"])
                    .docs("stream", "8.6.2", "Records an idempotency key for an existing entry.",
                        "key producer-id idempotent-id id"),
            ]
            /// Acknowledges entries and deletes them.
            20 "ack_and_delete" ack_and_delete::AckAndDelete => AckedAndDeleted,
                Keys("xackdel"), None, Refused, Audited, FIRST_RELEASE [
                spec("xackdel", -6, "write fast @stream", Parse(removal::xackdel, removal::removals_reply))
                    .keys(FIRST, WRITE).rpcs(&["ConsumerGroupService/AckAndDelete"])
                    .docs("stream", "8.2.0", "Acknowledges entries and deletes them.",
                        "key group [references(KEEPREF|DELREF|ACKED)] IDS ids(numids:integer id ...)"),
            ]
            /// Releases pending entries.
            21 "nack" nack::Nack => Nacked, Keys("xnack"), None, Refused, NotAudited, FIRST_RELEASE [
                spec("xnack", -7, "write fast @stream", Parse(pending::xnack, pending::xnack_reply))
                    .keys(FIRST, WRITE).rpcs(&["ConsumerGroupService/Nack"])
                    .docs("stream", "8.8.0", "Returns pending entries to the group for another delivery.",
                        "key group mode(SILENT|FAIL|FATAL) IDS ids(numids:integer id ...) [RETRYCOUNT \
                         count:integer] [FORCE]"),
            ]
            /// Deletes all keys.
            22 "delete_all" delete_all::DeleteAll => AllDeleted,
                Keys("flushall"), None, Refused, Audited, FIRST_RELEASE [
                spec("flushall", -1, "write @keyspace @dangerous", Parse(keys::flush_all, encode::ok))
                    .rpcs(&["StreamService/DeleteAll"])
                    .docs("server", "1.0.0", "Deletes the keys of all databases.", "[flush-type(ASYNC|SYNC)]"),
                spec("flushdb", -1, "write @keyspace @dangerous", Parse(keys::flush_db, encode::ok))
                    .docs("server", "1.0.0", "Deletes the keys of the current database.", "[flush-type(ASYNC|SYNC)]"),
            ]
            /// Trims streams by their retention, and removes expired idempotency keys.
            23 "enforce_retention" enforce_retention::EnforceRetention => RetentionEnforced,
                Node, None, Refused, NotAudited, FIRST_RELEASE []
            /// Applies several operations atomically.
            24 "batch" batch::Batch => Batched, Nested, None, Refused, NotAudited, FIRST_RELEASE [
                spec("multi", 1, "noscript loading stale fast allow_busy @transaction", Node(Local::Multi))
                    .rpcs(&["BatchService/Batch"])
                    .docs("transactions", "1.2.0", "Begins a transaction.", ""),
                spec("exec", 1, "noscript loading stale skip_slowlog @transaction", Node(Local::Exec))
                    .docs("transactions", "1.2.0", "Executes all commands of a transaction.", ""),
                spec("discard", 1, "noscript loading stale fast allow_busy @transaction", Node(Local::Discard))
                    .docs("transactions", "2.0.0", "Discards a transaction.", ""),
                spec("watch", -2, "noscript loading stale fast allow_busy @transaction", Node(Local::Watch))
                    .keys(ALL, ANY)
                    .docs("transactions", "2.2.0", "Makes the next transaction fail if a key changes.", "key ..."),
                spec("unwatch", 1, "noscript loading stale fast allow_busy @transaction", Node(Local::Unwatch))
                    .docs("transactions", "2.2.0", "Stops watching all keys.", ""),
            ]
            /// Answers a query at this position in the log. Outside a batch or pipeline, use `State::plan_query`.
            25 "query" query::Query => Answer, Query, None, Applied, NotAudited, FIRST_RELEASE []
            /// Creates, replaces and deletes users.
            26 "change_users" change_users::ChangeUsers => UsersChanged,
                Users, None, AppliedUnlessSwitching, Audited, WITH_USERS [
                spec("acl|setuser", -3, "admin noscript loading stale", Node(Local::Acl(AclCommand::SetUser)))
                    .rpcs(&["UserService/SetUser"])
                    .docs("server", "6.0.0", "Creates or changes a user.", "username [rule ...]"),
                spec("acl|deluser", -3, "admin noscript loading stale", Node(Local::Acl(AclCommand::DelUser)))
                    .rpcs(&["UserService/DeleteUsers"])
                    .docs("server", "6.0.0", "Deletes users.", "username ..."),
            ]
            /// Applies independent requests, each with its own limits.
            27 "pipeline" pipeline::Pipeline => Pipelined, Nested, None, Refused, NotAudited, WITH_PIPELINES []
            /// Acts on deadlines that have passed.
            28 "fire_timers" fire_timers::FireTimers => TimersFired, Node, None, Refused, NotAudited, WITH_TIMERS []
            /// Replaces or removes the policy of a group.
            29 "set_policy" set_policy::SetPolicy => PolicySet,
                Keys("xgroup|policy"), Bounded, AppliedUnlessSwitchingIf(changes_only_expiry), Audited, WITH_POLICIES [
                spec("xgroup|policy", -5, "write @stream", Parse(policy_options::set_policy, groups::ok_reply))
                    .keys(Parsed { first: 2 }, READ_WRITE).other_keys(WRITE).rpcs(&["DeliveryService/SetPolicy"])
                    .docs("stream", "0.3.0", "Millstream only: replaces, changes or removes the policy of a group.",
                        "key group [UPDATE] [LEASE ms:integer] [BACKOFF backoff(min-ms:integer max-ms:integer)] [MAXDELIVERIES \
                         deliveries:integer] [DEADLETTER stream:key] [ORDERBY field] [MAXINFLIGHT entries:integer] \
                         [CONSUMERINFLIGHT consumer-entries:integer] [JITTER percent:integer] [BREAKER \
                         breaker(failures:integer pause-ms:integer)] [FILTER condition] [RATE rate(count:integer \
                         period-ms:integer)] [RATEBY rate-field] [BURST burst:integer] [PRIORITY priority-field] [FAIRBY \
                         fairness-field] [LOOKAHEAD lookahead:integer] [TENANTINFLIGHT tenant-entries:integer] [MAXWAIT \
                         wait-ms:integer] [DEADLINE deadline-field] [UNSET option] [NONE]"),
            ]
            /// Pauses or resumes a group.
            30 "pause_group" set_policy::PauseGroup => GroupPaused,
                Keys("xgroup|pause"), None, Refused, Audited, WITH_POLICIES [
                spec("xgroup|pause", 4, "write @stream", Parse(policy::pause, groups::ok_reply))
                    .keys(SECOND, WRITE).rpcs(&["DeliveryService/PauseGroup"])
                    .docs("stream", "0.3.0", "Millstream only: stops the deliveries of a group.", "key group"),
                spec("xgroup|resume", 4, "write @stream", Parse(policy::resume, groups::ok_reply))
                    .keys(SECOND, WRITE).rpcs(&["DeliveryService/ResumeGroup"])
                    .docs("stream", "0.3.0", "Millstream only: continues the deliveries of a group.", "key group"),
            ]
            /// Reports the results of deliveries, or extends their leases.
            31 "settle" settle::Settle => Settled, Keys("xack"), None, Refused, NotAudited, WITH_POLICIES [
                spec("xextend", -5, "write fast @stream", Parse(policy::xextend, policy::settled_reply))
                    .keys(FIRST, WRITE)
                    .docs("stream", "0.3.0", "Millstream only: restarts the leases of a consumer's entries.",
                        "key group consumer id ..."),
                spec("xfail", -6, "write fast @stream", Parse(policy::xfail, policy::settled_reply))
                    .keys(FIRST, WRITE)
                    .docs("stream", "0.3.0", "Millstream only: reports that deliveries have failed, with a reason.",
                        "key group consumer reason [FATAL] [DELAY ms:integer] id ..."),
            ]
            /// Returns dead letters to their group.
            32 "redrive" redrive::Redrive => Redriven, Keys("xredrive"), Unbounded, Refused, Audited, WITH_POLICIES [
                spec("xredrive", -4, "write denyoom @stream", Parse(policy::xredrive, policy::xredrive_reply))
                    .keys(FIRST_TWO, READ_WRITE).rpcs(&["DeliveryService/Redrive"])
                    .docs("stream", "0.3.0", "Millstream only: returns dead letters to the group in which they failed.",
                        "dead-letter-stream:key key group [START start] [END end] [COUNT count:integer]"),
            ]
            /// Stores an entry that is appended later.
            33 "schedule_entry" schedule::ScheduleEntry => EntryScheduled,
                Keys("xschedule|add"), Unbounded, Refused, NotAudited, WITH_POLICIES [
                spec("xschedule|add", -7, "write denyoom @stream", Parse(schedule::add, schedule::add_reply))
                    .keys(SECOND, WRITE).rpcs(&["DeliveryService/Schedule"])
                    .docs("stream", "0.3.0", "Millstream only: appends an entry after a delay or at a time.",
                        "key [IDMP idmp(pid iid)] [IDMPAUTO producer] [NAME name] [KEEPDUE] due(DELAY ms:integer|AT \
                         unix-time-milliseconds:unix-time) data(field value) ..."),
            ]
            /// Deletes scheduled entries.
            34 "cancel_scheduled" schedule::CancelScheduled => ScheduledCancelled,
                Keys("xschedule|cancel"), None, Refused, Audited, WITH_POLICIES [
                spec("xschedule|cancel", -4, "write @stream", Parse(schedule::cancel, encode::number_or_zero))
                    .keys(SECOND, WRITE).rpcs(&["DeliveryService/CancelScheduled"])
                    .docs("stream", "0.3.0", "Millstream only: deletes scheduled entries.", "key ticket ..."),
            ]
            /// Changes values or keys. `redis/values` has the rows of its Redis commands.
            35 "write_values" values::WriteValues => ValuesWritten, Named, Bounded, Refused, Audited, WITH_VALUES []
            /// Asks the leader to run a script. `redis/scripts.rs` has the rows of its Redis commands.
            36 "run_script" scripts::RunScript => ScriptRun, Named, None, Refused, Audited, WITH_VALUES []
            /// Applies the effects of scripts.
            37 "commit_scripts" scripts::CommitScripts => ScriptsCommitted,
                Node, None, AppliedIf(only_deletes_expired), NotAudited, WITH_VALUES []
            /// Publishes a message. It takes space only in the log. `redis/pubsub.rs` has the rows of its Redis commands.
            38 "publish" publish::Publish => Published, Named, Bounded, Refused, NotAudited, WITH_VALUES []
            /// Records the numbers of the subscribers of a node.
            39 "report_subscribers" subscribers::ReportSubscribers => SubscribersReported,
                Node, None, Applied, NotAudited, WITH_VALUES []
            /// Records the address of a node for Redis clients.
            40 "register_redis_address" register_node::RegisterRedisAddress => RedisAddressRegistered,
                Node, None, Applied, NotAudited, WITH_REDIS_ADDRESSES []
            /// Follows a step of the wall clocks.
            41 "set_time_offset" set_time_offset::SetTimeOffset => TimeOffsetSet,
                Node, None, Applied, NotAudited, VERSION_0_4 []
            /// Appends scheduled entries early.
            42 "run_scheduled" schedule::RunScheduled => ScheduledRun,
                Keys("xschedule|run"), Unbounded, Refused, Audited, VERSION_0_4 [
                spec("xschedule|run", -4, "write denyoom @stream", Parse(schedule::run, schedule::run_reply))
                    .keys(SECOND, WRITE).rpcs(&["DeliveryService/RunScheduled"])
                    .docs("stream", "0.4.0", "Millstream only: appends scheduled entries now.", "key ticket ..."),
            ]
            /// Adds a part of a key that is recovered from the archive.
            43 "import" import::Import => Imported, Node, Unbounded, Refused, NotAudited, VERSION_0_4 []
            /// Moves blocks of a stream to the object store or back.
            44 "offload" offload::Offload => Offloaded, Node, None, AppliedIf(is_load), NotAudited, VERSION_0_4 []
            /// Begins, changes or ends the hold of the cluster.
            45 "set_hold" set_hold::SetHold => HoldSet, Node, None, Applied, NotAudited, VERSION_0_5 []
            /// Sets the limits at which a stream refuses new entries.
            46 "set_capacity" set_capacity::SetCapacity => CapacitySet,
                Keys("xcapacity"), None, AppliedUnlessSwitching, Audited, VERSION_0_5 [
                spec("xcapacity", -3, "write fast @stream", Parse(capacity::set, encode::ok))
                    .keys(FIRST, WRITE).rpcs(&["StreamService/SetCapacity"])
                    .docs("stream", "0.5.0", "Millstream only: sets the limits at which a stream refuses new entries.",
                        "key [MAXLEN length:integer] [MAXBYTES bytes:integer] [MAXUNFINISHED entries:integer] [NONE]"),
            ]
            /// Replaces or deletes the defaults for a pattern.
            47 "set_defaults" defaults::SetDefaults => DefaultsSet,
                Keys("xdefaults|set"), Bounded, AppliedUnlessSwitching, Audited, VERSION_0_5 [
                spec("xdefaults|set", -5, "admin noscript", Parse(defaults::set, encode::ok))
                    .rpcs(&["DefaultsService/SetDefaults"])
                    .docs("server", "0.5.0", "Millstream only: sets what new streams and groups get, for a pattern of names.",
                        "pattern [RETENTION retention] [CAPACITY capacity] [OFFLOAD offload] [POLICY policy] [KEYFIELD field]"),
                spec("xdefaults|del", 3, "admin noscript", Parse(defaults::delete, encode::number_or_zero))
                    .rpcs(&["DefaultsService/DeleteDefaults"])
                    .docs("server", "0.5.0", "Millstream only: deletes the defaults for a pattern.", "pattern"),
            ]
            /// Gives existing streams and groups the defaults for a pattern, or lists what that would change.
            48 "apply_defaults" defaults::ApplyDefaults => DefaultsApplied,
                Keys("xdefaults|apply"), Bounded, AppliedIf(is_preview), Audited, VERSION_0_5 [
                spec("xdefaults|apply", 4, "admin noscript", Parse(defaults::apply, defaults::apply_reply))
                    .rpcs(&["DefaultsService/ApplyDefaults"])
                    .docs("server", "0.5.0", "Millstream only: gives existing streams and groups the defaults for a pattern.",
                        "pattern cursor:integer"),
                spec("xdefaults|preview", 4, "admin noscript", Parse(defaults::preview, defaults::apply_reply))
                    .rpcs(&["DefaultsService/PreviewDefaults"])
                    .docs("server", "0.5.0", "Millstream only: lists what XDEFAULTS APPLY would change.",
                        "pattern cursor:integer"),
            ]
            /// Replaces what the health of the cluster expects.
            49 "set_expectations" set_expectations::SetExpectations => ExpectationsSet,
                Node, None, AppliedUnlessSwitching, NotAudited, VERSION_0_6 []
            /// Records that a full stream has refused a request.
            50 "record_refusal" record_refusal::RecordRefusal => RefusalRecorded,
                Node, None, Refused, NotAudited, VERSION_0_6 []
            /// Lets the cluster use the formats of a new version.
            51 "finish_upgrade" finish_upgrade::FinishUpgrade => UpgradeFinished,
                Node, None, Refused, NotAudited, VERSION_0_7 []
            /// Sets or removes the key field of a stream.
            52 "set_key_field" key_field::SetKeyField => KeyFieldSet,
                Keys("xkeyfield"), Unbounded, Refused, Audited, VERSION_0_7 [
                spec("xkeyfield", -3, "write denyoom @stream", Parse(key_field::set, encode::ok))
                    .keys(FIRST, WRITE).rpcs(&["StreamService/SetKeyField"])
                    .docs("stream", "0.7.0", "Millstream only: sets the field by which a stream indexes its entries.",
                        "key field [MKSTREAM]"),
            ]
            /// Deletes the entries of a key.
            53 "erase_key" key_field::EraseKey => KeyErased, Keys("xerase"), None, Refused, Audited, VERSION_0_7 [
                spec("xerase", 3, "write @stream", Parse(key_field::erase, key_field::erase_reply))
                    .keys(FIRST, WRITE).rpcs(&["StreamService/EraseKey"])
                    .docs("stream", "0.7.0", "Millstream only: deletes all entries with a value of the key field.",
                        "key value"),
            ]
            /// Makes the nodes remove deleted data from their files.
            54 "finalize_deletions" finalize_deletions::FinalizeDeletions => DeletionsFinalized,
                Node, None, Refused, NotAudited, VERSION_0_7 []
            /// Creates or changes a recurring schedule.
            55 "set_recurring" named_schedules::SetRecurring => RecurringSet,
                Keys("xschedule|repeat"), Unbounded, Refused, Audited, VERSION_0_7 [
                spec("xschedule|repeat", -8, "write denyoom @stream", Parse(named_schedules::repeat, encode::number_or_error))
                    .keys(SECOND, WRITE).rpcs(&["DeliveryService/SetRecurringSchedule"])
                    .docs("stream", "0.7.0", "Millstream only: appends an entry at intervals, or by a cron expression.",
                        "key name [NOOVERLAP group] [TZ time-zone] times(EVERY ms:integer|CRON expression) data(field value) ..."),
            ]
            /// Pauses or resumes a recurring schedule.
            56 "pause_schedule" named_schedules::PauseSchedule => SchedulePaused,
                Keys("xschedule|pause"), None, AppliedUnlessSwitching, Audited, VERSION_0_7 [
                spec("xschedule|pause", 4, "write @stream", Parse(named_schedules::pause, encode::ok))
                    .keys(SECOND, WRITE).rpcs(&["DeliveryService/PauseSchedule"])
                    .docs("stream", "0.7.0", "Millstream only: stops the ticks of a recurring schedule.", "key name"),
                spec("xschedule|resume", 4, "write @stream", Parse(named_schedules::resume, encode::ok))
                    .keys(SECOND, WRITE).rpcs(&["DeliveryService/ResumeSchedule"])
                    .docs("stream", "0.7.0", "Millstream only: continues a recurring schedule with its next tick.", "key name"),
            ]
            /// Appends the entry of a named schedule now.
            57 "trigger_schedule" named_schedules::TriggerSchedule => ScheduleTriggered,
                Keys("xschedule|trigger"), Unbounded, Refused, Audited, VERSION_0_7 [
                spec("xschedule|trigger", 4, "write denyoom @stream", Parse(named_schedules::trigger, named_schedules::trigger_reply))
                    .keys(SECOND, WRITE).rpcs(&["DeliveryService/TriggerSchedule"])
                    .docs("stream", "0.7.0", "Millstream only: appends the entry of a named schedule now.", "key name"),
            ]
            /// Deletes a named schedule.
            58 "delete_schedule" named_schedules::DeleteSchedule => ScheduleDeleted,
                Keys("xschedule|del"), None, AppliedUnlessSwitching, Audited, VERSION_0_7 [
                spec("xschedule|del", 4, "write @stream", Parse(named_schedules::delete, encode::number_or_zero))
                    .keys(SECOND, WRITE).rpcs(&["DeliveryService/DeleteSchedule"])
                    .docs("stream", "0.7.0", "Millstream only: deletes a named schedule.", "key name"),
            ]
            /// Replaces or deletes the quota for a prefix.
            59 "set_quota" set_quota::SetQuota => QuotaSet,
            Keys("xquota|set"), None, AppliedUnlessSwitching, Audited, VERSION_0_7 [
                spec("xquota|set", -5, "admin noscript", Parse(quotas::set, encode::ok))
                    .rpcs(&["QuotaService/SetQuota"])
                    .docs("server", "0.7.0", "Millstream only: limits the size and the number of the keys with a prefix.",
                        "prefix [MAXBYTES bytes:integer] [MAXMEMORY memory-bytes:integer] [MAXKEYS keys:integer]"),
                spec("xquota|del", 3, "admin noscript", Parse(quotas::delete, encode::number_or_zero))
                    .rpcs(&["QuotaService/DeleteQuota"])
                    .docs("server", "0.7.0", "Millstream only: deletes the quota for a prefix.", "prefix"),
            ]
            /// Sets the cluster's id and version.
            60 "create_cluster" create_cluster::CreateCluster => ClusterCreated,
                Node, None, Refused, NotAudited, VERSION_0_8 []
        }
        queries {
            /// The entries between two ids. Answered with [`Answer::Entries`].
            0 "range" Range(#[n(0)] RangeQuery), "xrange", FIRST_RELEASE [
                spec("xrange", -4, "readonly @stream", Parse(reads::xrange, reads::range_reply))
                    .keys(FIRST, READ).rpcs(&["StreamService/Range"])
                    .docs("stream", "5.0.0", "Returns entries between two ids.", "key start end [COUNT count:integer]"),
                spec("xrevrange", -4, "readonly @stream", Parse(reads::xrevrange, reads::range_reply))
                    .keys(FIRST, READ)
                    .docs("stream", "5.0.0", "Returns entries between two ids, newest first.",
                        "key end start [COUNT count:integer]"),
                spec("xhistory", -3, "readonly @stream", Parse(key_field::history, reads::range_reply))
                    .keys(FIRST, READ).rpcs(&["StreamService/History"])
                    .docs("stream", "0.7.0", "Millstream only: returns the entries with a value of the key field.",
                        "key value [START start] [END end] [REV] [COUNT count:integer]"),
            ]
            /// The entries after given ids; does not wait. Answered with [`Answer::Read`].
            1 "read" Read(#[n(0)] ReadStreams), "xread", FIRST_RELEASE [
                spec("xread", -4, "readonly blocking @stream", Parse(reads::xread, reads::xread_reply))
                    .keys(Streams { from: 1 }, READ).rpcs(&["StreamService/Read"])
                    .docs("stream", "5.0.0", "Returns entries after the given ids, and can wait for them.",
                        "[COUNT count:integer] [BLOCK milliseconds:integer] [MAXCOUNT maxcount:integer] [MAXSIZE \
                         maxsize:integer] STREAMS streams(key ... id ...)"),
            ]
            /// A stream. Answered with [`Answer::Stream`].
            2 "get_stream" Stream(#[n(0)] StreamName), "xinfo|stream", FIRST_RELEASE [
                spec("xinfo|stream", -3, "readonly @stream", Parse(info::stream, info::stream_reply))
                    .keys(SECOND, READ)
                    .rpcs(&["StreamService/GetStream", "StreamService/InspectStream"])
                    .docs("stream", "5.0.0", "Describes a stream.", "key [full-block(FULL [COUNT count:integer])]"),
            ]
            /// A stream with its groups and consumers, and at most `count` entries and pending entries of each.
            /// Answered with [`Answer::Details`].
            3 "inspect_stream" Details { #[n(0)] stream: StreamName, #[n(1)] count: u32 },
                "xinfo|stream", FIRST_RELEASE []
            /// The number of a group's pending entries. Answered with [`Answer::PendingSummary`].
            4 "pending_summary" PendingSummary { #[n(0)] stream: StreamName, #[n(1)] group: GroupName },
                "xpending", FIRST_RELEASE [
                spec("xpending", -3, "readonly @stream", Parse(pending::xpending, pending::xpending_reply))
                    .keys(FIRST, READ)
                    .rpcs(&["ConsumerGroupService/GetPending", "ConsumerGroupService/ListPending", "DiagnosticsService/Explain"])
                    .docs("stream", "5.0.0", "Returns the pending entries of a group.",
                        "key group [filters([IDLE min-idle-time:integer] start end count:integer [consumer])]"),
            ]
            /// A range of a group's pending entries. Answered with [`Answer::Pending`].
            5 "pending" Pending(#[n(0)] PendingQuery), "xpending", FIRST_RELEASE []
            /// At most `count` groups with names after `after`. Answered with [`Answer::Groups`].
            6 "list_groups" Groups {
                #[n(0)] stream: StreamName, #[n(1)] after: Option<GroupName>, #[n(2)] count: u32
            }, "xinfo|groups", FIRST_RELEASE [
                spec("xinfo|groups", 3, "readonly @stream", Parse(info::groups, info::groups_reply))
                    .keys(SECOND, READ).rpcs(&["ConsumerGroupService/ListGroups", "DiagnosticsService/Report"])
                    .docs("stream", "5.0.0", "Describes the groups of a stream.", "key"),
            ]
            /// At most `count` consumers with names after `after`. Answered with [`Answer::Consumers`].
            7 "list_consumers" Consumers {
                #[n(0)] stream: StreamName, #[n(1)] group: GroupName, #[n(2)] after: Option<ConsumerName>,
                #[n(3)] count: u32
            }, "xinfo|consumers", FIRST_RELEASE [
                spec("xinfo|consumers", 4, "readonly @stream", Parse(info::consumers, info::consumers_reply))
                    .keys(SECOND, READ).rpcs(&["ConsumerGroupService/ListConsumers"])
                    .docs("stream", "5.0.0", "Describes the consumers of a group.", "key group"),
            ]
            /// The number of entries of a stream; reads no entry. Answered with [`Answer::Length`], or with
            /// [`Answer::Stream`] if a node has replaced it by [`Query::Stream`] for members of earlier versions.
            8 "get_stream" Length(#[n(0)] StreamName), "xlen", WITH_PIPELINES [
                spec("xlen", 2, "readonly fast @stream", Parse(info::xlen, info::xlen_reply))
                    .keys(FIRST, ANY)
                    .docs("stream", "5.0.0", "Returns the number of entries.", "key"),
                spec("exists", -2, "readonly fast @keyspace", Parse(keys::exists, encode::ok))
                    .keys(ALL, ANY)
                    .docs("generic", "1.0.0", "Counts the keys that exist.", "key ..."),
                spec("touch", -2, "readonly fast @keyspace", Parse(keys::exists, encode::ok))
                    .keys(ALL, ANY)
                    .docs("generic", "3.2.1", "Counts the keys that exist. Keys have no access times.", "key ..."),
                spec("type", 2, "readonly fast @keyspace", Parse(keys::key_type, keys::type_reply))
                    .keys(FIRST, ANY)
                    .docs("generic", "1.0.0", "Returns the type of a key.", "key"),
            ]
            /// The policy of a group, and its entries by stage. Answered with [`Answer::Policy`].
            9 "get_policy" Policy { #[n(0)] stream: StreamName, #[n(1)] group: GroupName },
                "xinfo|policy", WITH_POLICIES [
                spec("xinfo|policy", 4, "readonly @stream", Parse(policy::info, policy::info_reply))
                    .keys(SECOND, READ).rpcs(&["DeliveryService/GetPolicy"])
                    .docs("stream", "0.3.0", "Millstream only: returns the policy of a group and its counters.",
                        "key group"),
            ]
            /// At most `count` scheduled entries from the ticket `start` on. Answered with [`Answer::Scheduled`].
            10 "list_scheduled" Scheduled { #[n(0)] stream: StreamName, #[n(1)] start: EntryId, #[n(2)] count: u32 },
                "xschedule|list", WITH_POLICIES [
                spec("xschedule|list", -3, "readonly @stream", Parse(schedule::list, schedule::list_reply))
                    .keys(SECOND, READ).rpcs(&["DeliveryService/ListScheduled"])
                    .docs("stream", "0.3.0", "Millstream only: returns scheduled entries, the first due first.",
                        "key [START ticket] [COUNT count:integer]"),
            ]
            /// Values or keys. Answered with [`Answer::Values`]. The query itself names its permission, and `redis/values` has
            /// the rows of its Redis commands.
            11 "read_values" Values(#[n(0)] ReadValues), "get", WITH_VALUES []
            /// The capacity of a stream, and its use. Answered with [`Answer::Capacity`].
            12 "get_capacity" Capacity(#[n(0)] StreamName), "xinfo|capacity", VERSION_0_5 [
                spec("xinfo|capacity", 3, "readonly @stream", Parse(capacity::info, capacity::info_reply))
                    .keys(SECOND, READ).rpcs(&["StreamService/GetCapacity"])
                    .docs("stream", "0.5.0", "Millstream only: returns the capacity of a stream, and how full it is.", "key"),
            ]
            /// The defaults from the pattern `start` on, in byte order. Answered with [`Answer::Defaults`].
            13 "list_defaults" Defaults { #[n(0)] start: Blob }, "xdefaults|list", VERSION_0_5 [
                spec("xdefaults|list", 2, "admin noscript", Parse(defaults::list, defaults::list_reply))
                    .rpcs(&["DefaultsService/ListDefaults"])
                    .docs("server", "0.5.0", "Millstream only: returns all patterns with their defaults.", ""),
            ]
            /// The ids of at most `count` entries from `start` on that wait for their first delivery. Answered with
            /// [`Answer::Waiting`].
            14 "list_waiting" Waiting {
                #[n(0)] stream: StreamName, #[n(1)] group: GroupName, #[n(2)] start: EntryId, #[n(3)] count: u32
            }, "xinfo|waiting", VERSION_0_5 [
                spec("xinfo|waiting", 6, "readonly @stream", Parse(policy::waiting, policy::waiting_reply))
                    .keys(SECOND, READ)
                    .docs("stream", "0.5.0", "Millstream only: returns the ids that wait for their turns or ordering keys.",
                        "key group start count:integer"),
            ]
            /// The key field of a stream, and the state of its index. Answered with [`Answer::KeyField`].
            15 "get_key_field" KeyField(#[n(0)] StreamName), "xinfo|keyfield", VERSION_0_7 [
                spec("xinfo|keyfield", 3, "readonly @stream", Parse(key_field::info, key_field::info_reply))
                    .keys(SECOND, READ).rpcs(&["StreamService/GetKeyField"])
                    .docs("stream", "0.7.0", "Millstream only: returns the key field of a stream, and how far it is indexed.",
                        "key"),
            ]
            /// At most `count` named schedules from the name `start` on. Answered with [`Answer::Schedules`].
            16 "list_schedules" Schedules { #[n(0)] stream: StreamName, #[n(1)] start: ScheduleName, #[n(2)] count: u32 },
                "xschedule|names", VERSION_0_7 [
                spec("xschedule|names", -3, "readonly @stream", Parse(named_schedules::list, named_schedules::list_reply))
                    .keys(SECOND, READ).rpcs(&["DeliveryService/ListSchedules"])
                    .docs("stream", "0.7.0", "Millstream only: returns the named schedules, with their next times and counters.",
                        "key [START name] [COUNT count:integer]"),
            ]
            /// All quotas. Answered with [`Answer::Quotas`].
            17 "list_quotas" Quotas {}, "xquota|list", VERSION_0_7 [
                spec("xquota|list", 2, "admin noscript", Parse(quotas::list, quotas::list_reply))
                    .rpcs(&["QuotaService/ListQuotas"])
                    .docs("server", "0.7.0", "Millstream only: returns all quotas, and what their keys use.", ""),
            ]
        }
        others [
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
        ]
    }};
}

pub(crate) use command_table;
