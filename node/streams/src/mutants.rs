//! Planted bugs (mutants), which prove that the simulation finds bugs. Only built with the feature `mutants`, which no
//! released program has; see [`mutant!`](crate::mutant).
//!
//! A mutant changes a few characters at the place where a real bug would be: in this crate, in the node or in the
//! client. One build contains all mutants, and at most one is *on*: the simulation selects it at its start. The table
//! below says what each mutant breaks, which checker should find it, and which scenarios are tried first.

use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};

/// The selected mutant, by its position in the table from 1; 0: none. The only process-global value in the product:
/// each simulation runs in its own process, and the places that read the value have no common context to pass it
/// through.
static SELECTED: AtomicUsize = AtomicUsize::new(0);
/// How often the code of the selected mutant was executed.
static REACHED: AtomicU64 = AtomicU64::new(0);

#[derive(Debug, Clone, Copy)]
pub struct Description {
    pub mutant: Mutant,
    pub name: &'static str,
    pub breaks: &'static str,
    /// The checker that should find it.
    pub seen_by: &'static str,
    /// Scenarios to try first, by name. Empty: any run is sufficient.
    pub scenarios: &'static [&'static str],
}

macro_rules! table {
    ($($(#[doc = $doc:literal])+ $name:ident: $seen_by:literal, [$($scenario:literal),*];)+) => {
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub enum Mutant {
            $($(#[doc = $doc])+ $name,)+
        }

        pub const TABLE: &[Description] = &[$(Description {
            mutant: Mutant::$name,
            name: stringify!($name),
            breaks: concat!($($doc),+),
            seen_by: $seen_by,
            scenarios: &[$($scenario),*],
        }),+];
    };
}

table! {
    // Acknowledging too early.
    /// The leader counts an unreachable follower as having the entries.
    AckBeforeQuorum: "acknowledged appends stay; committed on a durable quorum", [];
    /// Entries count as durable when they are queued, before the sync.
    AckBeforeFsync: "committed on a durable quorum; acknowledged appends stay", [];
    /// A vote counts as saved when it is queued.
    VoteNotSynced: "leaders_are_elected", ["votes_wait_for_slow_disks"];
    /// A vote is not written to the log.
    VoteNotWritten: "the durable vote never regresses; election safety", [];

    // Log files.
    /// A truncation is not written: after a restart, the old entries are back.
    TruncateNotWritten: "terms do not decrease in a durable log; log matching", ["truncation_then_power_loss"];
    /// A truncation removes one entry too many.
    TruncateOneTooMany: "the node stops; log matching", ["truncation_then_power_loss"];
    /// The directory is not synced after a new segment gets its name.
    SegmentNameNotSynced: "acknowledged appends stay; committed on a durable quorum", [];
    /// The header of a new segment is not synced before the segment gets its name.
    SegmentHeaderNotSynced: "a node does not start on its own log", ["crash_between_rename_and_directory_sync"];
    /// A batch with a wrong checksum is accepted.
    TornTailAccepted: "a node does not start on its own log; replicas agree", ["torn_batches"];
    /// Recovery truncates the log at a damaged batch, although the batch had been synced.
    SyncedDamageCut: "acknowledged appends stay; committed on a durable quorum", ["damaged_log_does_not_vote"];
    /// A failed sync of the log is ignored.
    FsyncErrorIgnored: "committed on a durable quorum; acknowledged appends stay", ["sync_fails_on_the_leader"];
    /// A failed sync of the log is repeated, and its success is trusted.
    FsyncTriedAgain: "committed on a durable quorum; acknowledged appends stay", ["sync_fails_on_the_leader"];
    /// Data that a killed process left in the page cache counts as durable.
    TailNotRewritten: "committed on a durable quorum", [];
    /// A reused segment gets its new content before the directory is synced without its old name.
    RetiredNameNotSynced: "a node does not start on its own log", ["crash_between_rename_and_directory_sync"];

    // Reads.
    /// A linearizable read returns the current state of the node.
    StaleReads: "reads see what was acknowledged before", [];
    /// A linearizable read does not wait until its index is applied.
    ReadsBeforeApplied: "reads see what was acknowledged before", [];
    /// The leader relies on its lease instead of asking a quorum.
    LeaseReads: "reads see what was acknowledged before", ["pause_longer_than_a_lease_then_a_read"];
    /// The leader relies on openraft, which credits an old answer with the time of a newer request.
    OldAnswersConfirm: "reads see what was acknowledged before", ["answers_delayed_across_an_election"];
    /// A follower uses its own applied index for linearizable reads.
    FollowerReadsAlone: "reads see what was acknowledged before; reads are monotone", [];

    // State, checkpoints, restarts.
    /// After a restart, the last command of the checkpoint is applied again.
    AppliesTwice: "nothing is invented; replicas agree; witness replay", [];
    /// A checkpoint can be durable before the log.
    CheckpointAheadOfLog: "indexes_in_order", ["power_loss_of_all_during_checkpoints_under_trimming"];
    /// Every second checkpoint is reported but not written, and the log is purged.
    CheckpointNotStored: "purged up to the checkpoint at most; a node stops; acknowledged appends stay", [];
    /// A checkpoint omits one of its rows.
    CheckpointLosesRow: "a node stops; replicas agree after the power cycle", [];
    /// Checkpoints store the position of a group as 0-0.
    GroupPositionNotStored: "new entries are delivered once; replicas are equal row by row", [];
    /// A restart resets the delivery counts.
    DeliveryCountsForgotten: "delivery counts (C2); replicas are equal row by row", [];
    /// Recorded outcomes are missing in checkpoints.
    DedupNotInCheckpoint: "nothing is appended twice", [];
    /// Recorded outcomes are missing in installed snapshots.
    DedupNotInSnapshot: "replicas are the same", ["repeat_answered_after_a_snapshot"];
    /// Pending entries are missing in installed snapshots.
    SnapshotMissesPending: "replicas are the same", ["log_purged_past_a_follower_that_was_away"];
    /// The pointer to an installed generation is not durable when Raft is notified.
    InstallNotDurable: "a node does not start on its own state", ["snapshot_install_interrupted_at_each_step"];
    /// Backpressure never ends.
    GateStaysShut: "liveness", ["backpressure_ends_after_each_checkpoint"];
    /// Backpressure delays deletions while a checkpoint waits for the disk space that only they can free.
    DeletionsWaitForCheckpoint: "service returns", ["checkpoint_larger_than_the_free_space"];
    /// The rows for which the disk had no space are missing in the next checkpoint.
    UnwrittenRowsLost: "a node stops; replicas agree after the power cycle", ["checkpoint_larger_than_the_free_space"];
    /// Garbage collection also deletes the bodies of existing streams.
    SweepDeletesLiveRows: "a node stops; the stream is read at the end", [];

    // Deterministic application of commands.
    /// The node with the waiting client uses a different time.
    NodeLocalTime: "replicas agree", [];
    /// The wall clock of one voter is enough to move the cluster's time.
    OneClockMovesTime: "the cluster's time is that of a majority", ["one_clock_is_wrong"];
    /// The leader always uses its wall clock, even if that jumps.
    LeaderFollowsWall: "the cluster's time is that of a majority", ["one_clock_is_wrong"];
    /// Ids follow the clock even if it goes back.
    IdsNotClamped: "order is kept", [];
    /// A repeated request is applied again.
    DedupOff: "nothing is appended twice", [];
    /// Recorded outcomes are discarded after one second without requests.
    DedupEvictedEarly: "nothing is appended twice", [];
    /// Deliveries are not recorded, so a repeated read delivers further entries.
    DeliveriesNotRecorded: "one request has one effect; witness replay", [];
    /// Sessions expire when another one is opened, and are created again when they are used.
    SessionsComeBack: "nothing is appended twice", [];
    /// The operations before the refused one of a batch keep their effect.
    RefusedBatchKept: "batches are whole; errors tell the truth", [];
    /// A trim deletes one entry too many.
    TrimOneTooMany: "witness replay; trims remove what they may", [];
    /// A group read that reaches its limit moves the position to the end of the stream.
    PositionSkips: "deliveries are complete (C1)", [];
    /// The last entry of a group read is delivered and remains new.
    DeliversTwice: "new entries are delivered once (C2)", [];
    /// A claim ignores the minimum idle time.
    ClaimIgnoresIdle: "claims honour idle times (C4)", [];
    /// A claimed entry also stays with its previous consumer.
    ClaimKeepsOwner: "at most one owner (C2); pending counts agree (C6)", [];
    /// An acknowledgement is only applied by the node with the waiting client.
    AckAtLeaderOnly: "acknowledged entries rest (C3); replicas are equal row by row", [];
    /// An acknowledgement counts entries that were not pending.
    AckCountsTwice: "acknowledged exactly once (C3)", [];
    /// A released entry is no longer pending.
    NackForgets: "deliveries are complete (C7); nothing rests that was not acknowledged", [];
    /// An entry that is acknowledged and deleted stays in the stream.
    AckDeleteKeeps: "removed entries are gone", [];

    // Calls and responses.
    /// Calls to peers have no deadline.
    CallsWithoutDeadline: "each node serves reads", ["questions_between_nodes_without_answer"];
    /// A follower answers a heartbeat only when all its entries are on stable storage.
    HeartbeatsWaitForSync: "slow disks do not delay reads", ["slow_disks_on_all_followers"];
    /// A follower waits for its timeout although the leader's machine refuses connections.
    RefusalIgnored: "a failed leader is replaced soon", ["failed_leader_is_replaced_soon"];
    /// A follower that suspects its leader starts an election without a pre-vote.
    ElectionWithoutPreVote: "a healthy leader keeps its term", ["healthy_leader_keeps_its_term"];
    /// A follower that has suspected its leader grants pre-votes although the leader is back.
    SuspicionStays: "a healthy leader keeps its term", ["healthy_leader_keeps_its_term"];
    /// A replication stream waits for its response without a deadline.
    StreamsWithoutDeadline: "liveness", ["lost_answers_between_nodes"];
    /// The responses of two commands that are applied together are exchanged.
    AnswersExchanged: "nothing is invented; answers fit their calls", [];
    /// Waiting readers are not notified of new entries.
    ReadersNotWoken: "a waiting read ends soon after an append", [];
    /// A proposed command whose log entry was overwritten is reported as not proposed.
    DiscardedMeansNothing: "errors tell the truth", ["displaced_entry_comes_back"];
    /// A command that was not committed in time is reported as not proposed.
    TimeoutMeansNothing: "errors tell the truth", ["isolated_leader_that_clients_reach"];
    /// A forwarded call whose response is lost is reported as not sent.
    LostForwardMeansNothing: "errors tell the truth", ["lost_answers_between_nodes"];
    /// The client reports a lost attempt as not applied.
    LostAttemptMeansNothing: "errors tell the truth", [];
    /// The client repeats calls that are not safe to repeat.
    ClientRepeatsUnsafely: "nothing is appended twice", ["answers_to_all_clients_lost"];
    /// The client uses a new sequence for each attempt.
    ClientRenumbers: "nothing is appended twice", [];

    // The RESP server.
    /// A follower repeats a command without a response under a new sequence.
    RespRenumbers: "nothing is appended twice", ["resp_leader_killed_under_producers"];
    /// A follower sends a command to the next leader under a new sequence.
    RespRenumbersForNextLeader: "nothing is appended twice", ["resp_leader_killed_under_producers"];
    /// A forwarded command without a response is reported as not applied.
    RespLostMeansNothing: "errors tell the truth", ["resp_commands_without_answer"];
    /// The RESP server reads without asking the leader for a read index.
    RespReadsAlone: "questions are answered as by the model", ["resp_follower_isolated_then_power_loss"];
    /// A connection relies on its read barrier for requests that arrive later.
    BarrierReusedTooLong: "reads follow the order", ["resp_pipelines_under_faults"];
    /// A read of a pipeline is answered before the writes that precede it are executed.
    ReadOvertakesWrite: "pipelines keep their order", ["resp_pipelines_under_faults"];
    /// The leader counts every answer as a confirmation, even if the follower has voted for another node.
    AnyVoteConfirms: "real time is kept", ["confirmations_after_an_election"];
    /// After a change of the users, a command is repeated without another look at the permissions.
    PermissionNotRenewed: "commands were permitted", ["permissions_change_under_load"];
    /// Clients whose commands share a log entry get each other's outcomes.
    BatchedAnswersExchanged: "every call has its own answer", ["resp_leader_killed_under_producers"];
    /// Two concurrent commands use the same sequence.
    RespSharesTurns: "every call has its own answer; liveness", ["resp_leader_killed_under_producers"];
    /// A repeated group read whose delivery is recorded returns nothing.
    RecordedDeliveryForgotten: "pending lists agree", ["resp_late_reads_after_a_change"];
    /// After a group read has returned nothing, a late attempt of it can still deliver entries.
    LateDeliveryNotRuledOut: "owners take turns; pending lists agree", ["resp_late_reads_while_little_happens"];

    // Groups with a policy, and scheduled entries.
    /// A lease that was extended ends at its old time.
    ExtensionIgnored: "outcomes are the model's", ["leader_fails_with_leases_and_dead_letters"];
    /// The backoff stays at its minimum.
    BackoffDoesNotGrow: "outcomes are the model's", ["leader_fails_with_leases_and_dead_letters"];
    /// An entry gets one delivery more than the maximum.
    OneDeliveryTooMany: "outcomes are the model's", ["leader_fails_with_leases_and_dead_letters"];
    /// A dead letter is acknowledged without its append.
    DeadLetterLost: "the policy is kept", ["leader_fails_with_leases_and_dead_letters"];
    /// An entry without a consumer does not hold back new entries with its key.
    KeyFreedByFailure: "the policy is kept", ["leader_fails_with_leases_and_dead_letters"];
    /// The limit in flight for one consumer has no effect.
    ConsumerLimitIgnored: "the policy is kept", ["leader_fails_with_leases_and_dead_letters"];
    /// A consumer that reads its own pending entries uses up their deliveries.
    RepetitionCounts: "outcomes are the model's", ["leader_fails_with_all_options_of_a_policy"];
    /// Entries whose leases have expired are delivered in one batch again.
    SuspectsDeliveredTogether: "outcomes are the model's", ["leader_fails_with_all_options_of_a_policy"];
    /// A release ends the delivery to a later consumer, or a backoff.
    LateReleaseAccepted: "outcomes are the model's", ["leader_fails_with_all_options_of_a_policy"];
    /// The delay of a failure has no effect.
    RetryDelayIgnored: "outcomes are the model's", ["leader_fails_with_all_options_of_a_policy"];
    /// An open circuit breaker does not pause between its probes.
    OpenCircuitDelivers: "outcomes are the model's", ["leader_fails_with_all_options_of_a_policy"];
    /// A filter accepts every value for a prefix.
    FilterIgnoresPrefix: "outcomes are the model's", ["leader_fails_with_all_options_of_a_policy"];
    /// A rate limit counts reads instead of entries.
    RateCountsReads: "outcomes are the model's", ["leader_fails_with_all_options_of_a_policy"];
    /// Entries with a lower priority are delivered first.
    LowestPriorityFirst: "outcomes are the model's", ["leader_fails_with_all_options_of_a_policy"];
    /// The values of the field for fairness do not take turns.
    FirstValueKeepsTurn: "outcomes are the model's", ["leader_fails_with_all_options_of_a_policy"];
    /// A new entry becomes pending before the deferred ones of its partition.
    DeferredEntriesOvertaken: "outcomes are the model's", ["leader_fails_with_all_options_of_a_policy"];
    /// A paused group delivers entries.
    PauseIgnored: "the policy is kept", ["leader_fails_with_leases_and_dead_letters"];
    /// The token of an earlier delivery settles the current one.
    StaleTokenAccepted: "outcomes are the model's", ["leader_fails_with_leases_and_dead_letters"];
    /// A redriven entry stays in the dead-letter stream.
    RedriveKeepsLetter: "the policy is kept", ["leader_fails_with_leases_and_dead_letters"];
    /// When one scheduled entry is due, the later ones are appended, too.
    ScheduledEarly: "the policy is kept", ["leader_fails_with_leases_and_dead_letters"];
    /// Blocked readers are not woken for retries and for entries that their key has held back.
    RetriesWakeNoReader: "everything is consumed and read", ["leader_fails_with_leases_and_dead_letters"];

    // Values, expiry, blocking pops and scripts.
    /// The effects of scripts are applied after another state than the one on which the scripts ran.
    OutdatedScriptsCommitted: "outcomes are the model's", ["scripts_after_late_commits"];
    /// The outcome of a script is not recorded, so a repeated request runs it again.
    ScriptOutcomeNotRecorded: "transfers are atomic; keys are linearizable", ["pops_and_scripts_without_answer"];
    /// A script that is stopped keeps its writes so far.
    StoppedScriptKept: "transfers are atomic", ["large_scripts_while_leaders_fail"];
    /// A checkpoint covers the first parts of a large command, so a restart does not apply that command.
    CheckpointWithinParts: "checkpoints end between commands", ["large_scripts_while_leaders_fail"];
    /// The copy of a large collection is stored in the rows of its source.
    CopySharesRows: "replicas are the same", ["large_scripts_while_leaders_fail"];
    /// A read finds no key if the key has expired by the clock of the reading node.
    ReadsExpireLocally: "keys are linearizable", ["keys_expire_while_clocks_differ"];
    /// WATCH takes a key for missing if it has expired by the clock of the client's node.
    WatchExpiresLocally: "keys are linearizable", ["keys_expire_while_clocks_differ"];
    /// EXPIRE reports a new expiry, but the key keeps the old one.
    NewExpiryIgnored: "a lock has one holder", ["leaders_fail_under_values"];
    /// The leader proposes a blocking pop without its request id, so a repeat takes another element.
    PopWithoutRequestId: "pops are the log's; elements are popped once", ["pops_and_scripts_without_answer"];
    /// Blocking pops are not woken for new elements.
    PopsNotWoken: "pops find elements", ["leaders_fail_under_values"];
    /// A checkpoint stores the new pages of a collection, but not the changed ones.
    ChangedPageNotStored: "replicas are the same", ["leaders_fail_under_values"];

    // The archive.
    /// The leader uploads entries that are not committed.
    UncommittedLogArchived: "the archive restores the states", ["archive_under_faults"];
    /// An upload that has failed is not repeated.
    FailedUploadCounted: "the archive restores the states", ["archive_under_faults"];
    /// A new leader continues the archive at its own applied index.
    NewLeaderSkipsLog: "the archive restores the states", ["archive_under_faults"];
    /// The log is purged although the archive lacks it.
    LogNotKeptForArchive: "the archive restores the states", ["archive_under_faults"];
    /// A base counts without its last part.
    UnfinishedBaseUsed: "the archive restores the states", ["archive_under_faults"];
    /// Bases are deleted although the window needs them.
    WindowIgnored: "the archive restores the states", ["archive_window_moves"];
    /// The log object after the oldest base is deleted.
    NeededLogDeleted: "the archive restores the states", ["archive_window_moves"];

    // Segments.
    /// A segment replaces blocks from which entries were deleted during its upload.
    ChangedBlocksOffloaded: "the archive restores the states; questions are answered as by the model", ["segments_under_faults"];
    /// A loaded segment keeps its record when an entry is deleted.
    ChangedSegmentEvicted: "questions are answered as by the model", ["segments_under_faults"];
    /// A request that needs a segment keeps the changes that it has made before.
    RequestNotUndoneForSegment: "outcomes are the model's", ["segments_under_faults"];
    /// A segment is recorded without checking that it was stored.
    SegmentNotReadBack: "the archive restores the states", ["segments_under_faults"];
    /// A segment is deleted as soon as the newest state has no record of it.
    SegmentDeletedWithinWindow: "the archive restores the states", ["segments_under_faults"];
    /// The blocks of a loaded segment are dropped without a look at its object.
    MissingSegmentEvicted: "no mistake destroys data", ["segments_lost_while_loaded"];

    // Mistakes of operators.
    /// A leader takes the archive for its own although a copy of the cluster writes to it.
    CopyNotNoticed: "health reports each danger", ["cloned_cluster"];
    /// The leader deletes by its own window.
    OwnWindowUsed: "no mistake destroys data", ["differing_windows"];
    /// Entries are offloaded to a location that has lost its objects.
    EmptiedArchiveTrusted: "no mistake destroys data", ["empty_and_hanging_store"];
    /// A standby takes an abandoned archive for that of an idle cluster.
    SilentSourceIgnored: "health reports each danger", ["restored_source"];

    // Members and damage.
    /// A node whose disk was wiped is accepted under its old id.
    WipedNodeAccepted: "election safety; acknowledged appends stay", ["wiped_node_does_not_vote"];
    /// A node without data forms a cluster without asking the other initial members.
    FormsWithoutAsking: "no second cluster is formed", ["two_empty_nodes_beside_the_survivor"];
    /// Learners without free space count like voters.
    LearnersCountForRoom: "work goes on", ["learner_and_follower_without_room"];
    /// A change of the voters that an earlier leader has begun can be replaced by another.
    ChangeAbandoned: "changes_are_completed", ["leader_killed_between_the_steps_of_a_change"];
    /// openraft's timer ticks while a vote waits for free disk space.
    TicksWhileDiskIsFull: "a leader", ["disk_full_for_long_during_an_election"];
    /// Digests of different log indexes are compared.
    DigestsMixedUp: "no node stops without a fault", [];
}

/// Selects a mutant by name for the rest of this process. False if there is none with this name.
pub fn select(name: &str) -> bool {
    let place = TABLE.iter().position(|described| described.name == name);
    SELECTED.store(place.map_or(0, |place| place + 1), Ordering::Relaxed);
    place.is_some()
}

/// Whether the mutant is selected.
pub fn on(mutant: Mutant) -> bool {
    let on = SELECTED.load(Ordering::Relaxed) == mutant as usize + 1;
    if on {
        REACHED.fetch_add(1, Ordering::Relaxed);
    }
    on
}

/// How often the code of the selected mutant was executed.
pub fn reached() -> u64 {
    REACHED.load(Ordering::Relaxed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn at_most_one_is_on() {
        assert!(TABLE.iter().all(|described| !on(described.mutant)));
        for described in TABLE {
            assert!(select(described.name));
            let are_on: Vec<_> = TABLE.iter().filter(|other| on(other.mutant)).map(|other| other.name).collect();
            assert_eq!(are_on, [described.name]);
        }
        assert_eq!(reached(), TABLE.len() as u64);
        assert!(!select("NoSuchMutant"));
        assert!(TABLE.iter().all(|described| !on(described.mutant)));
    }
}
