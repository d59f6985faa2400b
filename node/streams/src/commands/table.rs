//! The command table. It describes each command once, and everything else derives from it: the types of the log
//! ([`Command`](crate::Command), [`Reply`](crate::Reply), [`Query`](crate::Query)), RESP dispatch, COMMAND, permissions, admission,
//! holds, the audit log and metrics.
//!
//! The table is a macro that passes its rows to another macro. `common/command.rs` and `query.rs` make the types of the
//! log from them, and [`crate::redis`] makes the Redis commands. So the commands of the log do not depend on their
//! parsers, and the names of parsers and encoders in a row are those of `redis/table.rs`.
//!
//! A row begins with a number and the name in metrics, and ends with its Redis commands. The numbers are part of logs and snapshots,
//! and must never change. See [`Scope`](super::Scope), [`Growth`](super::Growth), [`WhileHeld`](super::WhileHeld) and
//! [`Audit`](super::Audit) for the columns, and [`CommandSpec`](crate::redis::CommandSpec) for a Redis command. The descriptions
//! follow those of Redis.

macro_rules! command_table {
    ($expand:ident) => { $expand! {
        commands {
            /// Appends an entry.
            0 "append" append::Append => Appended,
                scope: Keys("xadd"), growth: Unbounded, while_held: Refused, audit: Audited [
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
                scope: Keys("xdel"), growth: None, while_held: Refused, audit: Audited [
                spec("xdel", -3, "write fast @stream", Parse(removal::xdel, encode::number_or_zero))
                    .keys(FIRST, WRITE).rpcs(&["StreamService/DeleteEntries"])
                    .docs("stream", "5.0.0", "Deletes entries.", "key id ..."),
                spec("xdelex", -5, "write fast @stream", Parse(removal::xdelex, removal::removals_reply))
                    .keys(FIRST, WRITE)
                    .docs("stream", "8.2.0", "Deletes entries, with options for the references of groups.",
                        "key [references(KEEPREF|DELREF|ACKED)] IDS ids(numids:integer id ...)"),
            ]
            /// Deletes the oldest entries.
            2 "trim" trim::Trim => Trimmed,
                scope: Keys("xtrim"), growth: None, while_held: Refused, audit: Audited [
                spec("xtrim", -4, "write @stream", Parse(append::xtrim, encode::number_or_zero))
                    .keys(FIRST, WRITE).rpcs(&["StreamService/Trim"])
                    .docs("stream", "5.0.0", "Deletes the oldest entries.",
                        "key trim(strategy(MAXLEN|MINID) [operator(=|~)] threshold [LIMIT count:integer]) \
                         [references(KEEPREF|DELREF|ACKED)]"),
            ]
            /// Deletes a key.
            3 "delete_stream" delete_stream::DeleteStream => StreamDeleted,
                scope: Keys("del"), growth: None, while_held: Refused, audit: Audited [
                spec("del", -2, "write @keyspace", Parse(keys::del, encode::number_or_zero))
                    .keys(ALL, WRITE).rpcs(&["StreamService/DeleteStream"])
                    .docs("generic", "1.0.0", "Deletes keys.", "key ..."),
                spec("unlink", -2, "write fast @keyspace", Parse(keys::del, encode::number_or_zero))
                    .keys(ALL, WRITE)
                    .docs("generic", "4.0.0", "Deletes keys.", "key ..."),
            ]
            /// Creates a group.
            4 "create_group" create_group::CreateGroup => GroupCreated,
                scope: Keys("xgroup|create"), growth: Unbounded, while_held: Refused, audit: NotAudited [
                spec("xgroup|create", -5, "write denyoom @stream", Parse(groups::create, groups::ok_reply))
                    .keys(SECOND, WRITE).rpcs(&["ConsumerGroupService/CreateGroup"])
                    .docs("stream", "5.0.0", "Creates a group.",
                        "key group selector(id|$) [MKSTREAM] [ENTRIESREAD entries-read:integer]"),
            ]
            /// Sets the position of a group.
            5 "set_group_position" set_group_position::SetGroupPosition => GroupPositionSet,
                scope: Keys("xgroup|setid"), growth: None, while_held: Refused, audit: Audited [
                spec("xgroup|setid", -5, "write @stream", Parse(groups::set_id, groups::ok_reply))
                    .keys(SECOND, WRITE).rpcs(&["ConsumerGroupService/SetGroupPosition"])
                    .docs("stream", "5.0.0", "Sets the last delivered id of a group.",
                        "key group selector(id|$) [ENTRIESREAD entries-read:integer]"),
            ]
            /// Deletes a group.
            6 "delete_group" delete_group::DeleteGroup => GroupDeleted,
                scope: Keys("xgroup|destroy"), growth: None, while_held: Refused, audit: Audited [
                spec("xgroup|destroy", 4, "write @stream", Parse(groups::destroy, groups::destroy_reply))
                    .keys(SECOND, WRITE).rpcs(&["ConsumerGroupService/DeleteGroup"])
                    .docs("stream", "5.0.0", "Deletes a group.", "key group"),
            ]
            /// Creates a consumer.
            7 "create_consumer" create_consumer::CreateConsumer => ConsumerCreated,
                scope: Keys("xgroup|createconsumer"), growth: Bounded, while_held: Refused, audit: NotAudited [
                spec("xgroup|createconsumer", 5, "write denyoom @stream",
                    Parse(groups::create_consumer, groups::number_reply))
                    .keys(SECOND, WRITE).rpcs(&["ConsumerGroupService/CreateConsumer"])
                    .docs("stream", "6.2.0", "Creates a consumer.", "key group consumer"),
            ]
            /// Deletes a consumer.
            8 "delete_consumer" delete_consumer::DeleteConsumer => ConsumerDeleted,
                scope: Keys("xgroup|delconsumer"), growth: None, while_held: Refused, audit: Audited [
                spec("xgroup|delconsumer", 5, "write @stream", Parse(groups::delete_consumer, groups::number_reply))
                    .keys(SECOND, WRITE).rpcs(&["ConsumerGroupService/DeleteConsumer"])
                    .docs("stream", "5.0.0", "Deletes a consumer.", "key group consumer"),
            ]
            /// Delivers entries to a consumer.
            9 "read_group" read_group::ReadGroup => Delivered,
                scope: Keys("xreadgroup"), growth: Bounded, while_held: Refused, audit: NotAudited [
                spec("xreadgroup", -7, "write blocking @stream", Parse(reads::xreadgroup, reads::xreadgroup_reply))
                    .keys(Streams { from: 4 }, READ)
                    .rpcs(&["ConsumerGroupService/ReadGroup", "DeliveryService/Consume"])
                    .docs("stream", "5.0.0", "Delivers entries to a consumer, and can wait for them.",
                        "GROUP group-block(group consumer) [COUNT count:integer] [BLOCK milliseconds:integer] \
                         [CLAIM min-idle-time:integer] [NOACK] [MAXCOUNT maxcount:integer] [MAXSIZE \
                         maxsize:integer] STREAMS streams(key ... id ...)"),
            ]
            /// Acknowledges entries.
            10 "ack" ack::Ack => Acked,
                scope: Keys("xack"), growth: None, while_held: Refused, audit: NotAudited [
                spec("xack", -4, "write fast @stream", Parse(removal::xack, encode::number_or_zero))
                    .keys(FIRST, WRITE).rpcs(&["ConsumerGroupService/Ack", "DeliveryService/Settle"])
                    .docs("stream", "5.0.0", "Acknowledges entries.", "key group id ..."),
            ]
            /// Transfers pending entries to a consumer.
            11 "claim" claim::Claim => Claimed,
                scope: Keys("xclaim"), growth: Bounded, while_held: Refused, audit: NotAudited [
                spec("xclaim", -6, "write fast @stream", Parse(pending::xclaim, pending::xclaim_reply))
                    .keys(FIRST, READ_WRITE).rpcs(&["ConsumerGroupService/Claim"])
                    .docs("stream", "5.0.0", "Claims pending entries by their ids.",
                        "key group consumer min-idle-time id ... [IDLE ms:integer] [TIME \
                         unix-time-milliseconds:unix-time] [RETRYCOUNT count:integer] [FORCE] [JUSTID] [LASTID \
                         lastid]"),
            ]
            /// Transfers idle pending entries to a consumer.
            12 "auto_claim" auto_claim::AutoClaim => AutoClaimed,
                scope: Keys("xautoclaim"), growth: None, while_held: Refused, audit: NotAudited [
                spec("xautoclaim", -6, "write fast @stream", Parse(pending::xautoclaim, pending::xautoclaim_reply))
                    .keys(FIRST, READ_WRITE).rpcs(&["ConsumerGroupService/AutoClaim"])
                    .docs("stream", "6.2.0", "Claims pending entries that have been idle.",
                        "key group consumer min-idle-time start [COUNT count:integer] [JUSTID]"),
            ]
            /// Opens a session. Clients may need one to free disk space, and sessions expire, so it counts as no growth.
            13 "open_session" open_session::OpenSession => SessionOpened,
                scope: Node, growth: None, while_held: Applied, audit: NotAudited []
            /// Closes a session.
            14 "close_session" close_session::CloseSession => SessionClosed,
                scope: Node, growth: None, while_held: Applied, audit: NotAudited []
            /// Sets the cluster's id, in the log of an earlier release.
            15 "set_cluster_id" create_cluster::SetClusterId => ClusterIdSet,
                scope: Node, growth: None, while_held: Refused, audit: NotAudited []
            /// Records the addresses of a node.
            16 "register_node" register_node::RegisterNode => NodeRegistered,
                scope: Node, growth: None, while_held: Applied, audit: NotAudited []
            /// Sets a stream's last id and counters.
            17 "set_last_id" set_last_id::SetLastId => LastIdSet,
                scope: Keys("xsetid"), growth: None, while_held: Refused, audit: Audited [
                spec("xsetid", -3, "write denyoom fast @stream", Parse(append::xsetid, encode::ok))
                    .keys(FIRST, WRITE).rpcs(&["StreamService/SetLastId"])
                    .docs("stream", "5.0.0", "Sets a stream's last id.",
                        "key last-id [ENTRIESADDED entries-added:integer] [MAXDELETEDID max-deleted-id]"),
            ]
            /// Changes a stream's settings.
            18 "configure_stream" configure_stream::ConfigureStream => StreamConfigured,
                scope: Keys("xcfgset"), growth: Bounded, while_held: AppliedUnlessSwitching, audit: Audited [
                spec("xcfgset", -2, "write fast @stream", Parse(append::xcfgset, encode::ok))
                    .keys(FIRST, WRITE).rpcs(&["StreamService/ConfigureStream"])
                    .docs("stream", "8.6.0", "Changes a stream's settings.",
                        "key [IDMP-DURATION duration:integer] [IDMP-MAXSIZE maxsize:integer]"),
            ]
            /// Records that an entry was appended with an idempotency key.
            19 "record_idempotency" record_idempotency::RecordIdempotency => IdempotencyRecorded,
                scope: Keys("xidmprecord"), growth: Unbounded, while_held: Refused, audit: NotAudited [
                spec("xidmprecord", 5, "write denyoom fast @stream", Parse(append::xidmprecord, encode::ok))
                    .keys(FIRST, WRITE).rpcs(&["StreamService/RecordIdempotency"])
                    .docs("stream", "8.6.2", "Records an idempotency key for an existing entry.",
                        "key producer-id idempotent-id id"),
            ]
            /// Acknowledges entries and deletes them.
            20 "ack_and_delete" ack_and_delete::AckAndDelete => AckedAndDeleted,
                scope: Keys("xackdel"), growth: None, while_held: Refused, audit: Audited [
                spec("xackdel", -6, "write fast @stream", Parse(removal::xackdel, removal::removals_reply))
                    .keys(FIRST, WRITE).rpcs(&["ConsumerGroupService/AckAndDelete"])
                    .docs("stream", "8.2.0", "Acknowledges entries and deletes them.",
                        "key group [references(KEEPREF|DELREF|ACKED)] IDS ids(numids:integer id ...)"),
            ]
            /// Releases pending entries.
            21 "nack" nack::Nack => Nacked,
                scope: Keys("xnack"), growth: None, while_held: Refused, audit: NotAudited [
                spec("xnack", -7, "write fast @stream", Parse(pending::xnack, pending::xnack_reply))
                    .keys(FIRST, WRITE).rpcs(&["ConsumerGroupService/Nack"])
                    .docs("stream", "8.8.0", "Returns pending entries to the group for another delivery.",
                        "key group mode(SILENT|FAIL|FATAL) IDS ids(numids:integer id ...) [RETRYCOUNT \
                         count:integer] [FORCE]"),
            ]
            /// Deletes all keys.
            22 "delete_all" delete_all::DeleteAll => AllDeleted,
                scope: Keys("flushall"), growth: None, while_held: Refused, audit: Audited [
                spec("flushall", -1, "write @keyspace @dangerous", Parse(keys::flush_all, encode::ok))
                    .rpcs(&["StreamService/DeleteAll"])
                    .docs("server", "1.0.0", "Deletes the keys of all databases.", "[flush-type(ASYNC|SYNC)]"),
                spec("flushdb", -1, "write @keyspace @dangerous", Parse(keys::flush_db, encode::ok))
                    .docs("server", "1.0.0", "Deletes the keys of the current database.", "[flush-type(ASYNC|SYNC)]"),
            ]
            /// Trims streams by their retention, and removes expired idempotency keys, in the log of an earlier release.
            23 "enforce_retention" enforce_retention::EnforceRetention => RetentionEnforced,
                scope: Node, growth: None, while_held: Refused, audit: NotAudited []
            /// Applies several operations atomically.
            24 "batch" batch::Batch => Batched,
                scope: Nested, growth: None, while_held: Refused, audit: NotAudited [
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
            25 "query" query::Query => Answer, scope: Query, growth: None, while_held: Applied, audit: NotAudited []
            /// Creates, replaces and deletes users.
            26 "change_users" change_users::ChangeUsers => UsersChanged,
                scope: Users, growth: None, while_held: AppliedUnlessSwitching, audit: Audited [
                spec("acl|setuser", -3, "admin noscript loading stale", Node(Local::Acl(AclCommand::SetUser)))
                    .rpcs(&["UserService/SetUser"])
                    .docs("server", "6.0.0", "Creates or changes a user.", "username [rule ...]"),
                spec("acl|deluser", -3, "admin noscript loading stale", Node(Local::Acl(AclCommand::DelUser)))
                    .rpcs(&["UserService/DeleteUsers"])
                    .docs("server", "6.0.0", "Deletes users.", "username ..."),
            ]
            /// Applies independent requests, each with its own limits.
            27 "pipeline" pipeline::Pipeline => Pipelined,
                scope: Nested, growth: None, while_held: Refused, audit: NotAudited []
            /// Acts on deadlines that have passed.
            28 "fire_timers" fire_timers::FireTimers => TimersFired,
                scope: Node, growth: None, while_held: Refused, audit: NotAudited []
            /// Replaces or removes the policy of a group.
            29 "set_policy" set_policy::SetPolicy => PolicySet,
                scope: Keys("xgroup|policy"), growth: Bounded, while_held: AppliedUnlessSwitchingIf(changes_only_expiry),
                audit: Audited [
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
                scope: Keys("xgroup|pause"), growth: None, while_held: Refused, audit: Audited [
                spec("xgroup|pause", 4, "write @stream", Parse(policy::pause, groups::ok_reply))
                    .keys(SECOND, WRITE).rpcs(&["DeliveryService/PauseGroup"])
                    .docs("stream", "0.3.0", "Millstream only: stops the deliveries of a group.", "key group"),
                spec("xgroup|resume", 4, "write @stream", Parse(policy::resume, groups::ok_reply))
                    .keys(SECOND, WRITE).rpcs(&["DeliveryService/ResumeGroup"])
                    .docs("stream", "0.3.0", "Millstream only: continues the deliveries of a group.", "key group"),
            ]
            /// Reports the results of deliveries, or extends their leases.
            31 "settle" settle::Settle => Settled,
                scope: Keys("xack"), growth: None, while_held: Refused, audit: NotAudited [
                spec("xextend", -5, "write fast @stream", Parse(policy::xextend, policy::settled_reply))
                    .keys(FIRST, WRITE)
                    .docs("stream", "0.3.0", "Millstream only: restarts the leases of a consumer's entries.",
                        "key group consumer id ..."),
                spec("xfail", -6, "write fast @stream", Parse(policy::xfail, policy::settled_reply))
                    .keys(FIRST, WRITE)
                    .docs("stream", "0.3.0", "Millstream only: reports that deliveries have failed or must wait, with a reason.",
                        "key group consumer reason [FATAL] [DELAY ms:integer] [WAIT ms:integer] [HOLDTENANT] id ..."),
            ]
            /// Returns dead letters to their group.
            32 "redrive" redrive::Redrive => Redriven,
                scope: Keys("xredrive"), growth: Unbounded, while_held: Refused, audit: Audited [
                spec("xredrive", -4, "write denyoom @stream", Parse(policy::xredrive, policy::xredrive_reply))
                    .keys(FIRST_TWO, READ_WRITE).rpcs(&["DeliveryService/Redrive"])
                    .docs("stream", "0.3.0", "Millstream only: returns dead letters to the group in which they failed.",
                        "dead-letter-stream:key key group [START start] [END end] [COUNT count:integer]"),
            ]
            /// Stores an entry that is appended later.
            33 "schedule_entry" schedule::ScheduleEntry => EntryScheduled,
                scope: Keys("xschedule|add"), growth: Unbounded, while_held: Refused, audit: NotAudited [
                spec("xschedule|add", -7, "write denyoom @stream", Parse(schedule::add, schedule::add_reply))
                    .keys(SECOND, WRITE).rpcs(&["DeliveryService/Schedule"])
                    .docs("stream", "0.3.0", "Millstream only: appends an entry after a delay or at a time.",
                        "key [IDMP idmp(pid iid)] [IDMPAUTO producer] [NAME name] [KEEPDUE] due(DELAY ms:integer|AT \
                         unix-time-milliseconds:unix-time) data(field value) ..."),
            ]
            /// Deletes scheduled entries.
            34 "cancel_scheduled" schedule::CancelScheduled => ScheduledCancelled,
                scope: Keys("xschedule|cancel"), growth: None, while_held: Refused, audit: Audited [
                spec("xschedule|cancel", -4, "write @stream", Parse(schedule::cancel, encode::number_or_zero))
                    .keys(SECOND, WRITE).rpcs(&["DeliveryService/CancelScheduled"])
                    .docs("stream", "0.3.0", "Millstream only: deletes scheduled entries.", "key ticket ..."),
            ]
            /// Changes values or keys. `redis/values` has the rows of its Redis commands.
            35 "write_values" values::WriteValues => ValuesWritten,
                scope: Named, growth: Bounded, while_held: Refused, audit: Audited []
            /// Asks the leader to run a script. `redis/scripts.rs` has the rows of its Redis commands.
            36 "run_script" scripts::RunScript => ScriptRun,
                scope: Named, growth: None, while_held: Refused, audit: Audited []
            /// Applies the effects of scripts.
            37 "commit_scripts" scripts::CommitScripts => ScriptsCommitted,
                scope: Node, growth: None, while_held: AppliedIf(only_deletes_expired), audit: NotAudited []
            /// Publishes a message. It takes space only in the log. `redis/pubsub.rs` has the rows of its Redis commands.
            38 "publish" publish::Publish => Published,
                scope: Named, growth: Bounded, while_held: Refused, audit: NotAudited []
            /// Records the numbers of the subscribers of a node.
            39 "report_subscribers" subscribers::ReportSubscribers => SubscribersReported,
                scope: Node, growth: None, while_held: Applied, audit: NotAudited []
            /// Records the address of a node for Redis clients.
            40 "register_redis_address" register_node::RegisterRedisAddress => RedisAddressRegistered,
                scope: Node, growth: None, while_held: Applied, audit: NotAudited []
            /// Follows a step of the wall clocks.
            41 "set_time_offset" set_time_offset::SetTimeOffset => TimeOffsetSet,
                scope: Node, growth: None, while_held: Applied, audit: NotAudited []
            /// Appends scheduled entries early.
            42 "run_scheduled" schedule::RunScheduled => ScheduledRun,
                scope: Keys("xschedule|run"), growth: Unbounded, while_held: Refused, audit: Audited [
                spec("xschedule|run", -4, "write denyoom @stream", Parse(schedule::run, schedule::run_reply))
                    .keys(SECOND, WRITE).rpcs(&["DeliveryService/RunScheduled"])
                    .docs("stream", "0.4.0", "Millstream only: appends scheduled entries now.", "key ticket ..."),
            ]
            /// Adds a part of a key that is recovered from the archive.
            43 "import" import::Import => Imported,
                scope: Node, growth: Unbounded, while_held: Refused, audit: NotAudited []
            /// Moves blocks of a stream to the object store or back.
            44 "offload" offload::Offload => Offloaded,
                scope: Node, growth: None, while_held: AppliedIf(is_load), audit: NotAudited []
            /// Begins, changes or ends the hold of the cluster.
            45 "set_hold" set_hold::SetHold => HoldSet,
                scope: Node, growth: None, while_held: Applied, audit: NotAudited []
            /// Sets the limits at which a stream refuses new entries.
            46 "set_capacity" set_capacity::SetCapacity => CapacitySet,
                scope: Keys("xcapacity"), growth: None, while_held: AppliedUnlessSwitching, audit: Audited [
                spec("xcapacity", -3, "write fast @stream", Parse(capacity::set, encode::ok))
                    .keys(FIRST, WRITE).rpcs(&["StreamService/SetCapacity"])
                    .docs("stream", "0.5.0", "Millstream only: sets the limits at which a stream refuses new entries.",
                        "key [MAXLEN length:integer] [MAXBYTES bytes:integer] [MAXUNFINISHED entries:integer] [NONE]"),
            ]
            /// Replaces or deletes the defaults for a pattern.
            47 "set_defaults" defaults::SetDefaults => DefaultsSet,
                scope: Keys("xdefaults|set"), growth: Bounded, while_held: AppliedUnlessSwitching, audit: Audited [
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
                scope: Keys("xdefaults|apply"), growth: Bounded, while_held: AppliedIf(is_preview), audit: Audited [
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
                scope: Node, growth: None, while_held: AppliedUnlessSwitching, audit: NotAudited []
            /// Records that a full stream has refused a request.
            50 "record_refusal" record_refusal::RecordRefusal => RefusalRecorded,
                scope: Node, growth: None, while_held: Refused, audit: NotAudited []
            /// Lets the cluster use the formats of a new version.
            51 "finish_upgrade" finish_upgrade::FinishUpgrade => UpgradeFinished,
                scope: Node, growth: None, while_held: Refused, audit: NotAudited []
            /// Sets or removes the key field of a stream.
            52 "set_key_field" key_field::SetKeyField => KeyFieldSet,
                scope: Keys("xkeyfield"), growth: Unbounded, while_held: Refused, audit: Audited [
                spec("xkeyfield", -3, "write denyoom @stream", Parse(key_field::set, encode::ok))
                    .keys(FIRST, WRITE).rpcs(&["StreamService/SetKeyField"])
                    .docs("stream", "0.7.0", "Millstream only: sets the field by which a stream indexes its entries.",
                        "key field [MKSTREAM]"),
            ]
            /// Deletes the entries of a key.
            53 "erase_key" key_field::EraseKey => KeyErased,
                scope: Keys("xerase"), growth: None, while_held: Refused, audit: Audited [
                spec("xerase", 3, "write @stream", Parse(key_field::erase, key_field::erase_reply))
                    .keys(FIRST, WRITE).rpcs(&["StreamService/EraseKey"])
                    .docs("stream", "0.7.0", "Millstream only: deletes all entries with a value of the key field.",
                        "key value"),
            ]
            /// Makes the nodes remove deleted data from their files.
            54 "finalize_deletions" finalize_deletions::FinalizeDeletions => DeletionsFinalized,
                scope: Node, growth: None, while_held: Refused, audit: NotAudited []
            /// Creates or changes a recurring schedule.
            55 "set_recurring" named_schedules::SetRecurring => RecurringSet,
                scope: Keys("xschedule|repeat"), growth: Unbounded, while_held: Refused, audit: Audited [
                spec("xschedule|repeat", -8, "write denyoom @stream", Parse(named_schedules::repeat, encode::number_or_error))
                    .keys(SECOND, WRITE).rpcs(&["DeliveryService/SetRecurringSchedule"])
                    .docs("stream", "0.7.0", "Millstream only: appends an entry at intervals, or by a cron expression.",
                        "key name [NOOVERLAP group] [TZ time-zone] times(EVERY ms:integer|CRON expression) data(field value) ..."),
            ]
            /// Pauses or resumes a recurring schedule.
            56 "pause_schedule" named_schedules::PauseSchedule => SchedulePaused,
                scope: Keys("xschedule|pause"), growth: None, while_held: AppliedUnlessSwitching, audit: Audited [
                spec("xschedule|pause", 4, "write @stream", Parse(named_schedules::pause, encode::ok))
                    .keys(SECOND, WRITE).rpcs(&["DeliveryService/PauseSchedule"])
                    .docs("stream", "0.7.0", "Millstream only: stops the ticks of a recurring schedule.", "key name"),
                spec("xschedule|resume", 4, "write @stream", Parse(named_schedules::resume, encode::ok))
                    .keys(SECOND, WRITE).rpcs(&["DeliveryService/ResumeSchedule"])
                    .docs("stream", "0.7.0", "Millstream only: continues a recurring schedule with its next tick.", "key name"),
            ]
            /// Appends the entry of a named schedule now.
            57 "trigger_schedule" named_schedules::TriggerSchedule => ScheduleTriggered,
                scope: Keys("xschedule|trigger"), growth: Unbounded, while_held: Refused, audit: Audited [
                spec("xschedule|trigger", 4, "write denyoom @stream", Parse(named_schedules::trigger, named_schedules::trigger_reply))
                    .keys(SECOND, WRITE).rpcs(&["DeliveryService/TriggerSchedule"])
                    .docs("stream", "0.7.0", "Millstream only: appends the entry of a named schedule now.", "key name"),
            ]
            /// Deletes a named schedule.
            58 "delete_schedule" named_schedules::DeleteSchedule => ScheduleDeleted,
                scope: Keys("xschedule|del"), growth: None, while_held: AppliedUnlessSwitching, audit: Audited [
                spec("xschedule|del", 4, "write @stream", Parse(named_schedules::delete, encode::number_or_zero))
                    .keys(SECOND, WRITE).rpcs(&["DeliveryService/DeleteSchedule"])
                    .docs("stream", "0.7.0", "Millstream only: deletes a named schedule.", "key name"),
            ]
            /// Replaces or deletes the quota for a prefix.
            59 "set_quota" set_quota::SetQuota => QuotaSet,
                scope: Keys("xquota|set"), growth: None, while_held: AppliedUnlessSwitching, audit: Audited [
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
                scope: Node, growth: None, while_held: Refused, audit: NotAudited []
            /// Makes a stream and a group a queue of jobs. Workers send it at their start, and must be able to empty a nearly full disk.
            61 "declare_queue" declare_queue::DeclareQueue => QueueDeclared,
                scope: Keys("xgroup|queue"), growth: Bounded, while_held: Refused, audit: Audited [
                spec("xgroup|queue", -4, "write @stream", Parse(policy_options::declare_queue, groups::ok_reply))
                    .keys(Parsed { first: 2 }, READ_WRITE).other_keys(WRITE).rpcs(&["DeliveryService/DeclareQueue"])
                    .docs("stream", "0.8.0", "Millstream only: creates a group with a lease, retries and dead letters.",
                        "key group [policy-option ...] [DELETEFINISHED]"),
            ]
            /// Makes a stream keep only the last entries of each key, or all again. It must be able to make room on a nearly full disk.
            62 "set_compaction" set_compaction::SetCompaction => CompactionSet,
                scope: Keys("xcompact"), growth: Bounded, while_held: AppliedUnlessSwitching, audit: Audited [
                spec("xcompact", -3, "write @stream", Parse(key_field::compact, encode::ok))
                    .keys(FIRST, WRITE).rpcs(&["StreamService/SetCompaction"])
                    .docs("stream", "0.8.0", "Millstream only: keeps only the last entries of each value of the key field.",
                        "key setting(KEEP count:integer|OFF) [TOMBSTONE tombstone(field value)] [LIFETIME milliseconds:integer]"),
            ]
        }
        queries {
            /// The entries between two ids. Answered with [`Answer::Entries`].
            0 "range" Range(#[n(0)] RangeQuery), permission: "xrange" [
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
            1 "read" Read(#[n(0)] ReadStreams), permission: "xread" [
                spec("xread", -4, "readonly blocking @stream", Parse(reads::xread, reads::xread_reply))
                    .keys(Streams { from: 1 }, READ).rpcs(&["StreamService/Read"])
                    .docs("stream", "5.0.0", "Returns entries after the given ids, and can wait for them.",
                        "[COUNT count:integer] [BLOCK milliseconds:integer] [MAXCOUNT maxcount:integer] [MAXSIZE \
                         maxsize:integer] STREAMS streams(key ... id ...)"),
            ]
            /// A stream. Answered with [`Answer::Stream`].
            2 "get_stream" Stream(#[n(0)] StreamName), permission: "xinfo|stream" [
                spec("xinfo|stream", -3, "readonly @stream", Parse(info::stream, info::stream_reply))
                    .keys(SECOND, READ)
                    .rpcs(&["StreamService/GetStream", "StreamService/InspectStream"])
                    .docs("stream", "5.0.0", "Describes a stream.", "key [full-block(FULL [COUNT count:integer])]"),
            ]
            /// A stream with its groups and consumers, and at most `count` entries and pending entries of each.
            /// Answered with [`Answer::Details`].
            3 "inspect_stream" Details { #[n(0)] stream: StreamName, #[n(1)] count: u32 },
                permission: "xinfo|stream" []
            /// The number of a group's pending entries. Answered with [`Answer::PendingSummary`].
            4 "pending_summary" PendingSummary { #[n(0)] stream: StreamName, #[n(1)] group: GroupName },
                permission: "xpending" [
                spec("xpending", -3, "readonly @stream", Parse(pending::xpending, pending::xpending_reply))
                    .keys(FIRST, READ)
                    .rpcs(&["ConsumerGroupService/GetPending", "ConsumerGroupService/ListPending", "DiagnosticsService/Explain"])
                    .docs("stream", "5.0.0", "Returns the pending entries of a group.",
                        "key group [filters([IDLE min-idle-time:integer] start end count:integer [consumer])]"),
            ]
            /// A range of a group's pending entries. Answered with [`Answer::Pending`].
            5 "pending" Pending(#[n(0)] PendingQuery), permission: "xpending" []
            /// At most `count` groups with names after `after`. Answered with [`Answer::Groups`].
            6 "list_groups" Groups {
                #[n(0)] stream: StreamName, #[n(1)] after: Option<GroupName>, #[n(2)] count: u32
            }, permission: "xinfo|groups" [
                spec("xinfo|groups", 3, "readonly @stream", Parse(info::groups, info::groups_reply))
                    .keys(SECOND, READ).rpcs(&["ConsumerGroupService/ListGroups", "DiagnosticsService/Report"])
                    .docs("stream", "5.0.0", "Describes the groups of a stream.", "key"),
            ]
            /// At most `count` consumers with names after `after`. Answered with [`Answer::Consumers`].
            7 "list_consumers" Consumers {
                #[n(0)] stream: StreamName, #[n(1)] group: GroupName, #[n(2)] after: Option<ConsumerName>,
                #[n(3)] count: u32
            }, permission: "xinfo|consumers" [
                spec("xinfo|consumers", 4, "readonly @stream", Parse(info::consumers, info::consumers_reply))
                    .keys(SECOND, READ).rpcs(&["ConsumerGroupService/ListConsumers"])
                    .docs("stream", "5.0.0", "Describes the consumers of a group.", "key group"),
            ]
            /// The number of entries of a stream; reads no entry. Answered with [`Answer::Length`].
            8 "get_stream" Length(#[n(0)] StreamName), permission: "xlen" [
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
                permission: "xinfo|policy" [
                spec("xinfo|policy", 4, "readonly @stream", Parse(policy::info, policy::info_reply))
                    .keys(SECOND, READ).rpcs(&["DeliveryService/GetPolicy"])
                    .docs("stream", "0.3.0", "Millstream only: returns the policy of a group and its counters.",
                        "key group"),
            ]
            /// At most `count` scheduled entries from the ticket `start` on. Answered with [`Answer::Scheduled`].
            10 "list_scheduled" Scheduled { #[n(0)] stream: StreamName, #[n(1)] start: EntryId, #[n(2)] count: u32 },
                permission: "xschedule|list" [
                spec("xschedule|list", -3, "readonly @stream", Parse(schedule::list, schedule::list_reply))
                    .keys(SECOND, READ).rpcs(&["DeliveryService/ListScheduled"])
                    .docs("stream", "0.3.0", "Millstream only: returns scheduled entries, the first due first.",
                        "key [START ticket] [COUNT count:integer]"),
            ]
            /// Values or keys. Answered with [`Answer::Values`]. The query itself names its permission, and `redis/values` has
            /// the rows of its Redis commands.
            11 "read_values" Values(#[n(0)] ReadValues), permission: "get" []
            /// The capacity of a stream, and its use. Answered with [`Answer::Capacity`].
            12 "get_capacity" Capacity(#[n(0)] StreamName), permission: "xinfo|capacity" [
                spec("xinfo|capacity", 3, "readonly @stream", Parse(capacity::info, capacity::info_reply))
                    .keys(SECOND, READ).rpcs(&["StreamService/GetCapacity"])
                    .docs("stream", "0.5.0", "Millstream only: returns the capacity of a stream, and how full it is.", "key"),
            ]
            /// The defaults from the pattern `start` on, in byte order. Answered with [`Answer::Defaults`].
            13 "list_defaults" Defaults { #[n(0)] start: Blob }, permission: "xdefaults|list" [
                spec("xdefaults|list", 2, "admin noscript", Parse(defaults::list, defaults::list_reply))
                    .rpcs(&["DefaultsService/ListDefaults"])
                    .docs("server", "0.5.0", "Millstream only: returns all patterns with their defaults.", ""),
            ]
            /// The ids of at most `count` entries from `start` on that wait for their first delivery. Answered with
            /// [`Answer::Waiting`].
            14 "list_waiting" Waiting {
                #[n(0)] stream: StreamName, #[n(1)] group: GroupName, #[n(2)] start: EntryId, #[n(3)] count: u32
            }, permission: "xinfo|waiting" [
                spec("xinfo|waiting", 6, "readonly @stream", Parse(policy::waiting, policy::waiting_reply))
                    .keys(SECOND, READ)
                    .docs("stream", "0.5.0", "Millstream only: returns the ids that wait for their turns or ordering keys.",
                        "key group start count:integer"),
            ]
            /// The key field of a stream, and the state of its index. Answered with [`Answer::KeyField`].
            15 "get_key_field" KeyField(#[n(0)] StreamName), permission: "xinfo|keyfield" [
                spec("xinfo|keyfield", 3, "readonly @stream", Parse(key_field::info, key_field::info_reply))
                    .keys(SECOND, READ).rpcs(&["StreamService/GetKeyField", "StreamService/GetCompaction"])
                    .docs("stream", "0.7.0", "Millstream only: returns the key field of a stream, its index and its compaction.",
                        "key"),
            ]
            /// At most `count` named schedules from the name `start` on. Answered with [`Answer::Schedules`].
            16 "list_schedules" Schedules { #[n(0)] stream: StreamName, #[n(1)] start: ScheduleName, #[n(2)] count: u32 },
                permission: "xschedule|names" [
                spec("xschedule|names", -3, "readonly @stream", Parse(named_schedules::list, named_schedules::list_reply))
                    .keys(SECOND, READ).rpcs(&["DeliveryService/ListSchedules"])
                    .docs("stream", "0.7.0", "Millstream only: returns the named schedules, with their next times and counters.",
                        "key [START name] [COUNT count:integer]"),
            ]
            /// All quotas. Answered with [`Answer::Quotas`].
            17 "list_quotas" Quotas {}, permission: "xquota|list" [
                spec("xquota|list", 2, "admin noscript", Parse(quotas::list, quotas::list_reply))
                    .rpcs(&["QuotaService/ListQuotas"])
                    .docs("server", "0.7.0", "Millstream only: returns all quotas, and what their keys use.", ""),
            ]
        }
    }};
}

pub(crate) use command_table;
