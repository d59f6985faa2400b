//! Counts which outcomes and corner cases the random commands have reached: without them, a successful run proves
//! little.

use std::collections::BTreeMap;

use millstream_streams::*;

use millstream_streams_model::Corners;

#[derive(Debug, Default)]
pub(crate) struct Coverage {
    pub(crate) commands: u64,
    /// By command and outcome.
    outcomes: BTreeMap<(&'static str, &'static str), u64>,
    corners: BTreeMap<&'static str, u64>,
}

impl Coverage {
    pub(crate) fn count(&mut self, command: &Command, outcome: &Outcome) {
        self.commands += 1;
        self.count_outcome(command.name(), outcome);
        if let (Command::Batch(batch), Ok(Reply::Batched(batched))) = (command, outcome) {
            for (operation, outcome) in batch.operations.iter().zip(&batched.results) {
                self.count_outcome(operation.name(), outcome);
            }
        }
        if let Err(Refusal::OperationRefused { refusal, .. }) = outcome {
            *self.outcomes.entry(("in a batch undone", kind(refusal))).or_default() += 1;
        }
    }

    fn count_outcome(&mut self, name: &'static str, outcome: &Outcome) {
        let what = match outcome {
            Ok(reply) => reply_kind(reply),
            Err(refusal) => kind(refusal),
        };
        *self.outcomes.entry((name, what)).or_default() += 1;
        let results = match outcome {
            Ok(Reply::EntriesDeleted(EntriesDeleted { results })) => results,
            Ok(Reply::AckedAndDeleted(AckedAndDeleted { results })) => results,
            _ => return,
        };
        for result in results {
            let result = match result {
                Removal::Deleted => "an id: deleted",
                Removal::NotFound => "an id: not found",
                Removal::Referenced => "an id: referenced",
            };
            *self.outcomes.entry((name, result)).or_default() += 1;
        }
    }

    pub(crate) fn add_corners(&mut self, corners: &Corners) {
        for (corner, count) in &corners.0 {
            *self.corners.entry(corner).or_default() += count;
        }
    }

    pub(crate) fn print(&self) {
        println!("{} commands", self.commands);
        for ((command, outcome), count) in &self.outcomes {
            println!("{count:>9}  {command}: {outcome}");
        }
        for (corner, count) in &self.corners {
            println!("{count:>9}  {corner}");
        }
    }

    /// What should have been reached but was not.
    pub(crate) fn missing(&self) -> Vec<String> {
        let outcomes = OUTCOMES
            .iter()
            .flat_map(|(command, outcomes)| outcomes.iter().map(move |outcome| (*command, *outcome)))
            .filter(|wanted| !self.outcomes.contains_key(wanted))
            .map(|(command, outcome)| format!("{command}: {outcome}"));
        let corners = CORNERS.iter().filter(|corner| !self.corners.contains_key(*corner));
        outcomes.chain(corners.map(|corner| (*corner).to_owned())).collect()
    }
}

fn reply_kind(reply: &Reply) -> &'static str {
    match reply {
        Reply::Appended(Appended { duplicate: true, .. }) => "done before",
        Reply::Appended(Appended { trimmed: 1.., .. }) => "done and trimmed",
        Reply::Trimmed(Trimmed { trimmed: 0 }) => "nothing done",
        Reply::StreamDeleted(StreamDeleted { existed: false }) => "nothing done",
        Reply::GroupDeleted(GroupDeleted { existed: false }) => "nothing done",
        Reply::ConsumerCreated(ConsumerCreated { created: false }) => "nothing done",
        Reply::ConsumerDeleted(ConsumerDeleted { pending: 0 }) => "nothing lost",
        Reply::Delivered(delivered) if delivered.is_empty() => "nothing done",
        Reply::Acked(Acked { acknowledged: 0 }) => "nothing done",
        Reply::Claimed(Claimed { ids, .. }) if ids.is_empty() => "nothing done",
        Reply::AutoClaimed(AutoClaimed { ids, .. }) if ids.is_empty() => "nothing done",
        Reply::IdempotencyRecorded(IdempotencyRecorded { added: false }) => "nothing done",
        Reply::Nacked(Nacked { released: 0 }) => "nothing done",
        Reply::TimersFired(TimersFired { deliveries: Some(_), .. }) => "done",
        Reply::RetentionEnforced(RetentionEnforced { trimmed: 0, expired: 0 })
        | Reply::TimersFired(TimersFired { retention: RetentionEnforced { trimmed: 0, expired: 0 }, .. }) => {
            "nothing done"
        }
        Reply::Answer(answer) => match answer {
            Answer::Entries { more: false, .. } => "range",
            Answer::Entries { more: true, .. } => "range, and more",
            Answer::Read(_) => "read",
            Answer::Waiting(_) => "waiting",
            Answer::Values(_) | Answer::Capacity(_) | Answer::KeyField(_) | Answer::Defaults(_) | Answer::Quotas(_) => {
                "not of the model"
            }
            Answer::Stream { .. } => "stream",
            Answer::Length(_) => "length",
            Answer::Policy(_) => "policy",
            Answer::Scheduled(_) => "scheduled",
            Answer::Schedules(_) => "schedules",
            Answer::Details { .. } => "details",
            Answer::PendingSummary(_) => "pending summary",
            Answer::Pending(_) => "pending",
            Answer::Groups { more: false, .. } => "groups",
            Answer::Groups { more: true, .. } => "groups, and more",
            Answer::Consumers { more: false, .. } => "consumers",
            Answer::Consumers { more: true, .. } => "consumers, and more",
        },
        _ => "done",
    }
}

fn kind(refusal: &Refusal) -> &'static str {
    match refusal {
        Refusal::InvalidArgument { .. } => "InvalidArgument",
        Refusal::LimitExceeded { .. } => "LimitExceeded",
        Refusal::IdZero => "IdZero",
        Refusal::IdNotGreater { .. } => "IdNotGreater",
        Refusal::IdExhausted => "IdExhausted",
        Refusal::StreamNotFound { .. } => "StreamNotFound",
        Refusal::GroupNotFound { .. } => "GroupNotFound",
        Refusal::GroupExists { .. } => "GroupExists",
        Refusal::LastIdTooSmall { bound: LastIdBound::GivenMaxDeletedId, .. } => "LastIdTooSmall, GivenMaxDeletedId",
        Refusal::LastIdTooSmall { bound: LastIdBound::MaxDeletedId, .. } => "LastIdTooSmall, MaxDeletedId",
        Refusal::LastIdTooSmall { bound: LastIdBound::LastEntry, .. } => "LastIdTooSmall, LastEntry",
        Refusal::EntriesAddedTooSmall { .. } => "EntriesAddedTooSmall",
        Refusal::EntryNotFound { .. } => "EntryNotFound",
        Refusal::IdempotencyConflict { .. } => "IdempotencyConflict",
        Refusal::GuardFailed { last_change_index: Some(_), .. } => "GuardFailed, changed",
        Refusal::GuardFailed { last_change_index: None, .. } => "GuardFailed, no stream",
        Refusal::LastIdDiffers { .. } => "LastIdDiffers",
        Refusal::StreamFull { .. } => "StreamFull",
        Refusal::LeaseLost { .. } => "LeaseLost",
        Refusal::NoKeyField { .. } => "NoKeyField",
        Refusal::Indexing { .. } => "Indexing",
        Refusal::KeyLastIdDiffers { .. } => "KeyLastIdDiffers",
        Refusal::StoredBefore { .. } => "StoredBefore",
        Refusal::OperationRefused { .. } => "OperationRefused",
        Refusal::SessionNotFound { .. }
        | Refusal::SequenceOutOfWindow { .. }
        | Refusal::SequenceReused { .. }
        | Refusal::NodeIncarnationMismatch { .. }
        | Refusal::WrongType { .. }
        | Refusal::OutOfMemory
        | Refusal::Value(_)
        | Refusal::Outdated
        | Refusal::LimitReached { .. }
        | Refusal::TooManyRequestKeys
        | Refusal::ReplyNotKept
        | Refusal::GroupPaused { .. }
        | Refusal::Held
        | Refusal::Offloaded(_)
        | Refusal::QuotaReached(_)
        | Refusal::UsersChanged { .. } => "not of the model",
    }
}

/// All replies and refusals that each command can have.
const OUTCOMES: &[(&str, &[&str])] = &[
    (
        "append",
        &[
            "done",
            "done and trimmed",
            "done before",
            "InvalidArgument",
            "IdZero",
            "IdNotGreater",
            "IdExhausted",
            "StreamFull",
            "NoKeyField",
            "Indexing",
            "KeyLastIdDiffers",
            "StreamNotFound",
        ],
    ),
    ("delete_entries", &["done", "an id: deleted", "an id: not found", "an id: referenced", "InvalidArgument"]),
    ("trim", &["done", "nothing done", "InvalidArgument"]),
    ("delete_stream", &["done", "nothing done"]),
    ("create_group", &["done", "StreamNotFound", "GroupExists"]),
    ("set_group_position", &["done", "StreamNotFound", "GroupNotFound"]),
    ("delete_group", &["done", "nothing done", "StreamNotFound"]),
    ("create_consumer", &["done", "nothing done", "StreamNotFound", "GroupNotFound"]),
    ("delete_consumer", &["done", "nothing lost", "StreamNotFound", "GroupNotFound"]),
    ("read_group", &["done", "nothing done", "GroupNotFound", "InvalidArgument", "LimitExceeded"]),
    ("ack", &["done", "nothing done", "InvalidArgument"]),
    ("claim", &["done", "nothing done", "GroupNotFound", "LimitExceeded"]),
    ("auto_claim", &["done", "nothing done", "GroupNotFound", "InvalidArgument", "LimitExceeded"]),
    (
        "set_last_id",
        &[
            "done",
            "StreamNotFound",
            "LastIdTooSmall, GivenMaxDeletedId",
            "LastIdTooSmall, MaxDeletedId",
            "LastIdTooSmall, LastEntry",
            "EntriesAddedTooSmall",
            "LimitExceeded",
        ],
    ),
    ("configure_stream", &["done", "StreamNotFound", "InvalidArgument"]),
    ("record_idempotency", &["done", "nothing done", "StreamNotFound", "EntryNotFound", "IdempotencyConflict"]),
    ("ack_and_delete", &["done", "an id: deleted", "an id: not found", "an id: referenced", "InvalidArgument"]),
    ("nack", &["done", "nothing done", "GroupNotFound", "InvalidArgument", "LimitExceeded"]),
    ("delete_all", &["done"]),
    ("set_policy", &["done", "StreamNotFound", "GroupNotFound", "InvalidArgument", "LimitExceeded"]),
    ("set_capacity", &["done", "StreamNotFound", "InvalidArgument"]),
    ("set_key_field", &["done", "StreamNotFound", "InvalidArgument", "LimitExceeded"]),
    ("set_compaction", &["done", "StreamNotFound", "NoKeyField", "InvalidArgument", "LimitExceeded"]),
    ("erase_key", &["done", "NoKeyField", "Indexing"]),
    ("pause_group", &["done", "StreamNotFound", "GroupNotFound"]),
    ("settle", &["done", "GroupNotFound", "InvalidArgument", "LimitExceeded"]),
    ("redrive", &["done", "GroupNotFound", "InvalidArgument", "LimitExceeded"]),
    ("schedule_entry", &["done", "LimitExceeded"]),
    ("set_recurring", &["done", "GroupNotFound", "InvalidArgument"]),
    ("pause_schedule", &["done", "InvalidArgument"]),
    ("trigger_schedule", &["done", "InvalidArgument"]),
    ("delete_schedule", &["done"]),
    ("cancel_scheduled", &["done", "InvalidArgument"]),
    ("pipeline", &["done", "InvalidArgument"]),
    ("fire_timers", &["done", "nothing done", "InvalidArgument"]),
    ("enforce_retention", &["done", "nothing done", "InvalidArgument"]),
    (
        "query",
        &[
            "range",
            "range, and more",
            "read",
            "stream",
            "length",
            "policy",
            "scheduled",
            "details",
            "pending summary",
            "pending",
            "groups",
            "groups, and more",
            "consumers",
            "consumers, and more",
            "StreamNotFound",
            "GroupNotFound",
            "InvalidArgument",
            "LimitExceeded",
        ],
    ),
    (
        "batch",
        &[
            "done",
            "InvalidArgument",
            "OperationRefused",
            "GuardFailed, changed",
            "GuardFailed, no stream",
            "LastIdDiffers",
        ],
    ),
    (
        "in a batch undone",
        &[
            "LeaseLost",
            "KeyLastIdDiffers",
            "IdNotGreater",
            "StreamNotFound",
            "GroupNotFound",
            "GroupExists",
            "EntryNotFound",
            "LastIdTooSmall, LastEntry",
            "InvalidArgument",
            "LimitExceeded",
        ],
    ),
];

/// The corner cases that the model counts.
const CORNERS: &[&str] = &[
    "2.2 ms-*: no sequence is left",
    "2.2 the clock is behind the last id",
    "2.2 the last possible id was used",
    "2.2 the sequence carries into the milliseconds",
    "4.1 the new entry itself was trimmed",
    "4.10 read stopped by size or total",
    "4.11 CLAIM",
    "4.11 CLAIM passed over a dangling one",
    "4.11 CLAIM stopped by size or total",
    "4.11 CLAIM took one that was given back",
    "4.11 CLAIM: just idle enough",
    "4.11 NOACK left one pending",
    "4.11 history of a dangling one",
    "4.11 history stopped by size or total",
    "4.11 new entries stopped by size or total",
    "4.11 new to the group, but pending",
    "4.11 returned twice, as claimed and as new",
    "4.12 acknowledged one that was given back",
    "4.13 acknowledged a dangling one",
    "4.13 acknowledged, and referenced elsewhere",
    "4.13 dangling, and referenced elsewhere",
    "4.14 FORCE",
    "4.14 FORCE beyond the group's position",
    "4.14 gave back a dangling one",
    "4.14 given back again",
    "4.14 passed over what was given back",
    "4.16 FORCE",
    "4.16 FORCE beyond the group's position",
    "4.16 LASTID moved the group",
    "4.16 claimed one that was given back",
    "4.16 dropped a dangling one",
    "4.16 just idle enough",
    "4.16 not idle for long enough",
    "4.16 stopped by size",
    "4.17 claimed one that was given back",
    "4.17 dropped a dangling one",
    "4.17 looked at ten times the count",
    "4.17 stopped before the end",
    "4.17 stopped by size",
    "4.2 another setting made all keys forgotten",
    "4.2 hit",
    "4.2 hit on an exhausted stream",
    "4.2 hit on an expired key",
    "4.2 hit, the entry is gone",
    "4.2 key from the content",
    "4.2 keys expired by retention",
    "4.2 keys expired on append",
    "4.2 oldest key dropped",
    "4.6 ACKED without groups",
    "4.6 ACKED: not referenced by any of several groups",
    "4.6 ACKED: referenced, though there is no entry",
    "4.6 DELREF dropped a dangling reference",
    "4.8 greatest deleted id lowered",
    "4.8 last id lowered",
    "4.8 last id raised",
    "4.9 MKSTREAM made the stream",
    "4.9 deleted consumer lost pending entries",
    "4.9 group moved backwards",
    "6 ACKED trim passed over an entry",
    "6 ACKED trim removed an entry behind one that it passed over",
    "6 DELREF trim dropped a reference",
    "6 approximate trim ended after a node",
    "6 approximate trim removed blocks",
    "6 approximate trim removed less than an exact one would",
    "6 limit reached with DELREF or ACKED",
    "6 trim left a reference",
    "batch: all-or-nothing, refused",
    "batch: all-or-nothing, refused and undone",
    "batch: bounded in bytes",
    "batch: continued after a malformed operation",
    "batch: continued after a refusal",
    "batch: guards held",
    "compaction: a group is behind",
    "compaction: a group refers to an obsolete entry",
    "compaction: a tombstone has not expired",
    "compaction: a tombstone was deleted",
    "compaction: an obsolete entry was deleted",
    "key: a condition on an id held",
    "key: a history was read",
    "key: an entry was erased",
    "key: an existing stream was indexed",
    "pipeline: ended early",
    "batch: transaction refused at a limit",
    "batch: went on without room",
    "bytes: consumers did not fit",
    "bytes: details did not fit",
    "bytes: groups did not fit",
    "bytes: pending entries did not fit",
    "bytes: the summary did not fit",
    "policy: a backoff ended",
    "policy: a probe was delivered",
    "policy: a read reached the rate limit",
    "policy: a release may have been late",
    "policy: a repeated read did not count",
    "policy: a suspect was delivered alone",
    "policy: a value reached its rate limit",
    "policy: a wait for the circuit breaker or the rate limit ended",
    "policy: an entry had its turn",
    "policy: an entry was filtered",
    "policy: the fields of a trimmed entry were kept",
    "schedule: a duplicate",
    "schedule: appended early",
    "policy: a claim passed over an entry",
    "policy: a claim reached a limit in flight",
    "policy: a dead letter was appended",
    "policy: a deleted entry became a dead letter",
    "policy: a lease expired",
    "policy: a lease was extended",
    "policy: a paused group was read",
    "policy: a read reached a limit in flight",
    "policy: a read skipped a new entry that is pending",
    "policy: a reader found no deliveries left",
    "policy: a redrive skipped a dead letter",
    "policy: a redrive stopped before the end",
    "policy: a redriven entry was delivered from its copy",
    "policy: a settlement had the token of another delivery",
    "policy: an entry had no key",
    "policy: not removed, because entries depend on it",
    "policy: redriven",
    "policy: the key was not changed, because entries are pending",
    "policy: took over a released entry",
    "policy: an idle group skipped a new entry",
    "capacity: a transaction was refused",
    "unread: an entry was deferred",
    "unread: a listed entry was read",
    "unread: an entry was trimmed",
    "unread: delivered after the removal of the policy",
    "policy: a new entry expired",
    "policy: a waiting entry expired",
    "recurring: a tick was appended",
    "recurring: a tick would have overlapped",
    "recurring: the leader had not computed the ticks",
    "recurring: ticks were missed",
    "schedule: replaced by its name",
    "schedule: appended",
    "schedule: cancelled",
    "timers: the stream has used its last id",
    "retention by age",
    "retention by bytes",
    "retention by id",
    "retention by length",
];
