//! Planted bugs (mutants), which prove that the simulation finds bugs. Only built with the feature `mutants`, which no
//! released program has; see [`mutant!`](crate::mutant).
//!
//! A mutant changes a few characters at the place where a real bug would be: in this crate, in the node or in the
//! client. One build contains all mutants, and at most one is *on*: the simulation selects it at its start. The table
//! below says what each mutant breaks; `sim-tests/src/mutants/expected.rs` names the check that must find it.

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
}

macro_rules! table {
    ($($name:ident: $breaks:literal;)+) => {
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub enum Mutant {
            $(#[doc = $breaks] $name,)+
        }

        pub const TABLE: &[Description] = &[$(Description {
            mutant: Mutant::$name,
            name: stringify!($name),
            breaks: $breaks,
        }),+];
    };
}

table! {
    // Acknowledging too early.
    AckBeforeQuorum: "The leader counts an unreachable follower as having the entries.";
    AckBeforeFsync: "Entries count as durable when they are queued, before the sync.";
    VoteNotSynced: "A vote counts as saved when it is queued.";
    VoteNotWritten: "A vote is not written to the log.";

    // Log files.
    TruncateNotWritten: "A truncation is not written: after a restart, the old entries are back.";
    TruncateOneTooMany: "A truncation removes one entry too many.";
    SegmentNameNotSynced: "The directory is not synced after a new segment gets its name.";
    SegmentHeaderNotSynced: "The header of a new segment is not synced before the segment gets its name.";
    TornTailAccepted: "A batch with a wrong checksum is accepted.";
    SyncedDamageCut: "Recovery truncates the log at a damaged batch, although the batch had been synced.";
    FsyncErrorIgnored: "A failed sync of the log is ignored.";
    FsyncTriedAgain: "A failed sync of the log is repeated, and its success is trusted.";
    TailNotRewritten: "Data that a killed process left in the page cache counts as durable.";
    RetiredNameNotSynced: "A reused segment gets its new content before the directory is synced without its old name.";

    // Reads.
    StaleReads: "A linearizable read returns the current state of the node.";
    ReadsBeforeApplied: "A linearizable read does not wait until its index is applied.";
    LeaseReads: "The leader relies on its lease instead of asking a quorum.";
    FollowerReadsAlone: "A follower uses its own applied index for linearizable reads.";

    // State, checkpoints, restarts.
    AppliesTwice: "After a restart, the last command of the checkpoint is applied again.";
    CheckpointAheadOfLog: "A checkpoint can be durable before the log.";
    CheckpointNotStored: "Every second checkpoint is reported but not written, and the log is purged.";
    CheckpointLosesRow: "A checkpoint omits one of its rows.";
    GroupPositionNotStored: "Checkpoints store the position of a group as 0-0.";
    DeliveryCountsForgotten: "A restart resets the delivery counts.";
    DedupNotInCheckpoint: "Recorded outcomes are missing in checkpoints.";
    DedupNotInSnapshot: "Recorded outcomes are missing in installed snapshots.";
    SnapshotMissesPending: "Pending entries are missing in installed snapshots.";
    InstallNotDurable: "The pointer to an installed generation is not durable when Raft is notified.";
    GateStaysShut: "Backpressure never ends.";
    DeletionsWaitForCheckpoint: "Backpressure delays deletions while a checkpoint waits for the disk space that only they can free.";
    UnwrittenRowsLost: "The rows for which the disk had no space are missing in the next checkpoint.";
    SweepDeletesLiveRows: "Garbage collection also deletes the bodies of existing streams.";

    // Deterministic application of commands.
    NodeLocalTime: "The node with the waiting client uses a different time.";
    OneClockMovesTime: "The wall clock of one voter is enough to move the cluster's time.";
    LeaderFollowsWall: "The leader always uses its wall clock, even if that jumps.";
    IdsNotClamped: "Ids follow the clock even if it goes back.";
    DedupOff: "A repeated request is applied again.";
    DedupEvictedEarly: "Recorded outcomes are discarded after one second without requests.";
    DeliveriesNotRecorded: "Deliveries are not recorded, so a repeated read delivers further entries.";
    SessionsComeBack: "Sessions expire when another one is opened, and are created again when they are used.";
    RefusedBatchKept: "The operations before the refused one of a batch keep their effect.";
    TrimOneTooMany: "A trim deletes one entry too many.";
    PositionSkips: "A group read that reaches its limit moves the position to the end of the stream.";
    DeliversTwice: "The last entry of a group read is delivered and remains new.";
    ClaimIgnoresIdle: "A claim ignores the minimum idle time.";
    ClaimKeepsOwner: "A claimed entry also stays with its previous consumer.";
    AckAtLeaderOnly: "An acknowledgement is only applied by the node with the waiting client.";
    AckCountsTwice: "An acknowledgement counts entries that were not pending.";
    NackForgets: "A released entry is no longer pending.";
    AckDeleteKeeps: "An entry that is acknowledged and deleted stays in the stream.";

    // Calls and responses.
    CallsWithoutDeadline: "Calls to peers have no deadline.";
    RefusalIgnored: "A follower waits for its timeout although the leader's machine refuses connections.";
    ElectionWithoutPreVote: "A follower that suspects its leader starts an election without a pre-vote.";
    SuspicionStays: "A follower that has suspected its leader grants pre-votes although the leader is back.";
    StreamsWithoutDeadline: "A replication stream waits for its response without a deadline.";
    AnswersExchanged: "The responses of two commands that are applied together are exchanged.";
    ReadersNotWoken: "Waiting readers are not notified of new entries.";
    DiscardedMeansNothing: "A proposed command whose log entry was overwritten is reported as not proposed.";
    TimeoutMeansNothing: "A command that was not committed in time is reported as not proposed.";
    LostForwardMeansNothing: "A forwarded call whose response is lost is reported as not sent.";
    LostAttemptMeansNothing: "The client reports a lost attempt as not applied.";
    ClientRepeatsUnsafely: "The client repeats calls that are not safe to repeat.";
    ClientRenumbers: "The client uses a new sequence for each attempt.";

    // The RESP server.
    RespRenumbers: "A follower repeats a command without a response under a new sequence.";
    RespRenumbersForNextLeader: "A follower sends a command to the next leader under a new sequence.";
    RespLostMeansNothing: "A forwarded command without a response is reported as not applied.";
    RespReadsAlone: "The RESP server reads without asking the leader for a read index.";
    BarrierReusedTooLong: "A connection relies on its read barrier for requests that arrive later.";
    ReadOvertakesWrite: "A read of a pipeline is answered before the writes that precede it are executed.";
    AnyVoteConfirms: "The leader counts every answer as a confirmation, even if the follower has voted for another node.";
    PermissionNotRenewed: "After a change of the users, a command is repeated without another look at the permissions.";
    BatchedAnswersExchanged: "Clients whose commands share a log entry get each other's outcomes.";
    MergedRequestsShareRefusals: "A node merges requests into a batch, in which a refused append also refuses the later ones.";
    RespSharesTurns: "Two concurrent commands use the same sequence.";
    RecordedDeliveryForgotten: "A repeated group read whose delivery is recorded returns nothing.";
    LateDeliveryNotRuledOut: "After a group read has returned nothing, a late attempt of it can still deliver entries.";

    // Groups with a policy, and scheduled entries.
    ExtensionIgnored: "A lease that was extended ends at its old time.";
    BackoffDoesNotGrow: "The backoff stays at its minimum.";
    OneDeliveryTooMany: "An entry gets one delivery more than the maximum.";
    DeadLetterLost: "A dead letter is acknowledged without its append.";
    KeyFreedByFailure: "An entry without a consumer does not hold back new entries with its key.";
    ConsumerLimitIgnored: "The limit in flight for one consumer has no effect.";
    RepetitionCounts: "A consumer that reads its own pending entries uses up their deliveries.";
    SuspectsDeliveredTogether: "Entries whose leases have expired are delivered in one batch again.";
    SuspectJoinsOtherStream: "A suspect is delivered with the entries of another stream.";
    MoveKeepsRetries: "A group that is moved back delivers its retries before the earlier entries of their keys.";
    LateReleaseAccepted: "A release ends the delivery to a later consumer, or a backoff.";
    RetryDelayIgnored: "The delay of a failure has no effect.";
    OpenCircuitDelivers: "An open circuit breaker does not pause between its probes.";
    FilterIgnoresPrefix: "A filter accepts every value for a prefix.";
    RateCountsReads: "A rate limit counts reads instead of entries.";
    LowestPriorityFirst: "Entries with a lower priority are delivered first.";
    FirstValueKeepsTurn: "The values of the field for fairness do not take turns.";
    DeferredEntriesOvertaken: "A new entry becomes pending before the deferred ones of its partition.";
    TenantLimitIgnored: "A tenant gets more entries in flight than its limit.";
    ChangedPolicyLosesDeferred: "After a change or the removal of its policy, a group does not find its deferred entries.";
    AckedTrimRemovesUnread: "A trim of acknowledged entries also removes those that wait or are deferred.";
    TrimmedUnreadNotCounted: "A group does not count the entries that were trimmed before it read them.";
    LagOmitsWaiting: "The lag does not count the entries that wait for their turns or keys.";
    FullStreamAccepts: "A stream accepts appends beyond its capacity.";
    PauseIgnored: "A paused group delivers entries.";
    StaleTokenAccepted: "The token of an earlier delivery settles the current one.";
    RedriveKeepsLetter: "A redriven entry stays in the dead-letter stream.";
    ScheduledEarly: "When one scheduled entry is due, the later ones are appended, too.";
    TickFiresTwice: "The ticks that two leaders have computed from the same state are both appended.";
    QuotaMissesTrims: "The usage of a quota stays as it is when a stream shrinks.";
    ExpiredEntryDelivered: "An entry that has waited for its turn or its ordering key is delivered after its deadline.";
    RetriesWakeNoReader: "Blocked readers are not woken for retries and for entries that their key has held back.";

    // Key fields.
    KeyConditionAcceptsOlderId: "The condition of an append also holds for an earlier id of its key than the last one.";
    DeletedEntryStaysIndexed: "The key index keeps the id of a deleted entry.";
    CleanerDeletesLastEntry: "Compaction keeps one entry too few, and so deletes the last entry of a key.";
    CleanerIgnoresGroups: "Compaction deletes an entry that a group has not finished.";

    // Values, expiry, blocking pops and scripts.
    ScriptsAheadChooseEarly: "Scripts that ran ahead are committed although SPOP has chosen by the digest of an earlier state.";
    OutdatedScriptsCommitted: "The effects of scripts are applied after another state than the one on which the scripts ran.";
    ScriptOutcomeNotRecorded: "The outcome of a script is not recorded, so a repeated request runs it again.";
    StoppedScriptKept: "A script that is stopped keeps its writes so far.";
    CheckpointWithinParts: "A checkpoint covers the first parts of a large command, so a restart does not apply that command.";
    CopySharesRows: "The copy of a large collection is stored in the rows of its source.";
    ReadsExpireLocally: "A read finds no key if the key has expired by the clock of the reading node.";
    WatchExpiresLocally: "WATCH takes a key for missing if it has expired by the clock of the client's node.";
    NewExpiryIgnored: "EXPIRE reports a new expiry, but the key keeps the old one.";
    PopWithoutRequestId: "The leader proposes a blocking pop without its request id, so a repeat takes another element.";
    PopsNotWoken: "Blocking pops are not woken for new elements.";
    ChangedPageNotStored: "A checkpoint stores the new pages of a collection, but not the changed ones.";

    // The archive.
    UncommittedLogArchived: "The leader uploads entries that are not committed.";
    FailedUploadCounted: "An upload that has failed is not repeated.";
    NewLeaderSkipsLog: "A new leader continues the archive at its own applied index.";
    LogNotKeptForArchive: "The log is purged although the archive lacks it.";
    UnfinishedBaseUsed: "A base counts without its last part.";
    WindowIgnored: "Bases are deleted although the window needs them.";
    NeededLogDeleted: "The log object after the oldest base is deleted.";

    // Segments.
    ChangedBlocksOffloaded: "A segment replaces blocks from which entries were deleted during its upload.";
    ChangedSegmentEvicted: "A loaded segment keeps its record when an entry is deleted.";
    RequestNotUndoneForSegment: "A request that needs a segment keeps the changes that it has made before.";
    SegmentNotReadBack: "A segment is recorded without checking that it was stored.";
    SegmentDeletedWithinWindow: "A segment is deleted as soon as the newest state has no record of it.";
    MissingSegmentEvicted: "The blocks of a loaded segment are dropped without a look at its object.";

    // Merges.
    MergeDropsNewestEntries: "A merge loses the entries that were appended while it copied the stream.";
    MergeForgetsReadEntries: "After a merge, a group delivers the entries again that it has read since the mistake.";
    MergeIgnoresLaterAcks: "A merge restores pending entries that their consumers have acknowledged after the mistake.";

    // Mistakes of operators.
    CopyNotNoticed: "A leader takes the archive for its own although a copy of the cluster writes to it.";
    OwnWindowUsed: "The leader deletes by its own window.";
    EmptiedArchiveTrusted: "Entries are offloaded to a location that has lost its objects.";
    SilentSourceIgnored: "A standby takes an abandoned archive for that of an idle cluster.";

    // The switch to a standby.
    WritesInFlightPassHold: "A write that follows the stop of the writes in the log is applied.";
    HoldNotStored: "A checkpoint lacks the hold, so the first site accepts writes after a restart.";
    FinalSwitchAborted: "A switch can be aborted although the standby may accept writes.";
    LaggingStandbyFounds: "A node of a standby begins the new cluster with another state than the agreed one.";

    // Members and damage.
    WipedNodeAccepted: "A node whose disk was wiped is accepted under its old id.";
    FormsWithoutAsking: "A node without data forms a cluster without asking the other initial members.";
    LearnersCountForRoom: "Learners without free space count like voters.";
    ChangeAbandoned: "A change of the voters that an earlier leader has begun can be replaced by another.";
    DigestsMixedUp: "Digests of different log indexes are compared.";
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
