//! For each planted bug, the check that must find it, and the scenarios to try beside the random plans.

use crate::checks::Check;

pub(super) struct Expected {
    pub(super) name: &'static str,
    pub(super) check: Check,
    pub(super) scenarios: &'static [&'static str],
}

macro_rules! table {
    ($($name:ident: $check:ident, [$($scenario:literal),*];)+) => {
        pub(super) const EXPECTED: &[Expected] =
            &[$(Expected { name: stringify!($name), check: Check::$check, scenarios: &[$($scenario),*] }),+];

        // Compiles only if each planted bug has exactly one row.
        #[cfg(feature = "mutants")]
        #[deny(unreachable_patterns)]
        const _: fn(millstream_streams::mutants::Mutant) = |mutant| match mutant {
            $(millstream_streams::mutants::Mutant::$name => {})+
        };
    };
}

table! {
    // Acknowledging too early.
    AckBeforeQuorum: CommittedIsDurable, [];
    AckBeforeFsync: CommittedIsDurable, [];
    VoteNotSynced: LeadersAreElected, ["votes_wait_for_slow_disks"];
    VoteNotWritten: TermsGrow, [];

    // Log files.
    TruncateNotWritten: LogIsWhole, ["truncation_then_power_loss"];
    TruncateOneTooMany: NodesKeepRunning, ["truncation_then_power_loss"];
    SegmentNameNotSynced: CommittedIsDurable, [];
    SegmentHeaderNotSynced: NodesStart, ["crash_between_rename_and_directory_sync"];
    TornTailAccepted: NodesStart, ["torn_batches"];
    SyncedDamageCut: LeaderCompleteness, ["damaged_log_does_not_vote"];
    FsyncErrorIgnored: CommittedIsDurable, ["sync_fails_on_the_leader"];
    FsyncTriedAgain: CommittedIsDurable, ["sync_fails_on_the_leader"];
    TailNotRewritten: CommittedIsDurable, [];
    RetiredNameNotSynced: LogIsWhole, ["crash_between_rename_and_directory_sync"];

    // Reads.
    StaleReads: ReadsFollowTheOrder, [];
    ReadsBeforeApplied: ReadsFollowTheOrder, [];
    LeaseReads: RealTimeIsKept, ["pause_longer_than_a_lease_then_a_read"];
    FollowerReadsAlone: ReadsFollowTheOrder, [];

    // State, checkpoints, restarts.
    AppliesTwice: AllApplyTheSame, [];
    CheckpointAheadOfLog: IndexesInOrder, ["checkpoints_wait_for_a_slow_log"];
    CheckpointNotStored: IndexesInOrder, ["checkpoints_wait_for_a_slow_log"];
    CheckpointLosesRow: ReplicasAreTheSame, [];
    GroupPositionNotStored: ReplicasAreTheSame, [];
    DeliveryCountsForgotten: ReplicasAreTheSame, [];
    DedupNotInCheckpoint: ReplicasAreTheSame, [];
    DedupNotInSnapshot: ReplicasAreTheSame, ["repeat_answered_after_a_snapshot"];
    SnapshotMissesPending: ReplicasAreTheSame, ["log_purged_past_a_follower_that_was_away"];
    InstallNotDurable: IndexesInOrder, ["snapshot_install_interrupted_at_each_step"];
    GateStaysShut: WorkGoesOn, ["backpressure_ends_after_each_checkpoint"];
    DeletionsWaitForCheckpoint: ServiceReturns, ["checkpoint_larger_than_the_free_space"];
    UnwrittenRowsLost: NodesKeepRunning, ["checkpoint_larger_than_the_free_space"];
    SweepDeletesLiveRows: NodesKeepRunning, [];

    // Deterministic application of commands.
    NodeLocalTime: AllApplyTheSame, [];
    OneClockMovesTime: TimeFollowsMajority, ["one_clock_is_wrong"];
    LeaderFollowsWall: TimeFollowsMajority, ["one_clock_is_wrong"];
    IdsNotClamped: OutcomesMatchModel, [];
    DedupOff: NothingIsInvented, [];
    DedupEvictedEarly: NothingIsInvented, [];
    DeliveriesNotRecorded: OutcomesMatchModel, [];
    SessionsComeBack: NothingIsInvented, [];
    RefusedBatchKept: BatchesAreWhole, [];
    TrimOneTooMany: OutcomesMatchModel, [];
    PositionSkips: OutcomesMatchModel, [];
    DeliversTwice: OutcomesMatchModel, [];
    ClaimIgnoresIdle: OutcomesMatchModel, [];
    ClaimKeepsOwner: OutcomesMatchModel, [];
    AckAtLeaderOnly: AllApplyTheSame, [];
    AckCountsTwice: AcknowledgedEntriesRest, [];
    NackForgets: DeliveriesAreComplete, [];
    AckDeleteKeeps: RemovedEntriesAreGone, [];

    // Calls and responses.
    CallsWithoutDeadline: EachNodeServesReads, ["questions_between_nodes_without_answer"];
    RefusalIgnored: FailedLeaderIsReplacedSoon, ["failed_leader_is_replaced_soon"];
    ElectionWithoutPreVote: HealthyLeaderKeepsItsTerm, ["healthy_leader_keeps_its_term"];
    SuspicionStays: HealthyLeaderKeepsItsTerm, ["healthy_leader_keeps_its_term"];
    StreamsWithoutDeadline: NodesCatchUp, ["replication_resumes_after_a_lost_answer"];
    AnswersExchanged: AnswersMatchLog, [];
    ReadersNotWoken: EverythingIsConsumed, [];
    DiscardedMeansNothing: NoEntryIsAppendedTwice, ["displaced_entry_comes_back"];
    TimeoutMeansNothing: ErrorsTellTheTruth, ["leader_cut_off_after_sending_entries"];
    LostForwardMeansNothing: NoEntryIsAppendedTwice, ["lost_answers_between_nodes"];
    LostAttemptMeansNothing: ErrorsTellTheTruth, ["answers_to_all_clients_lost"];
    ClientRepeatsUnsafely: NoEntryIsAppendedTwice, ["answers_to_all_clients_lost"];
    ClientRenumbers: NoEntryIsAppendedTwice, [];

    // The RESP server.
    RespRenumbers: NoEntryIsAppendedTwice, ["resp_leader_killed_under_producers"];
    RespRenumbersForNextLeader: NoEntryIsAppendedTwice, ["resp_leader_killed_under_producers"];
    RespLostMeansNothing: ErrorsTellTheTruth, ["resp_commands_without_answer"];
    RespReadsAlone: QueriesMatchModel, ["resp_follower_isolated_then_power_loss"];
    BarrierReusedTooLong: ReadsFollowTheOrder, ["resp_pipelines_under_faults"];
    ReadOvertakesWrite: PipelinesKeepTheirOrder, ["resp_pipelines_under_faults"];
    AnyVoteConfirms: RealTimeIsKept, ["confirmations_after_an_election"];
    PermissionNotRenewed: CommandsWerePermitted, ["permissions_change_under_load"];
    BatchedAnswersExchanged: AnswersWithoutIndexMatchLog, ["resp_leader_killed_under_producers"];
    MergedRequestsShareRefusals: MergedRequestsAreIndependent, ["resp_appends_to_full_streams"];
    RespSharesTurns: RequestsTakeEffectOnce, ["resp_leader_killed_under_producers"];
    RecordedDeliveryForgotten: OwnersTakeTurns, ["pops_and_scripts_without_answer", "resp_late_reads_while_little_happens"];
    LateDeliveryNotRuledOut: OwnersTakeTurns, ["resp_late_reads_while_little_happens"];

    // Groups with a policy, and scheduled entries.
    ExtensionIgnored: OutcomesMatchModel, ["leader_fails_with_leases_and_dead_letters"];
    BackoffDoesNotGrow: OutcomesMatchModel, ["leader_fails_with_leases_and_dead_letters"];
    OneDeliveryTooMany: OutcomesMatchModel, ["leader_fails_with_leases_and_dead_letters"];
    DeadLetterLost: PolicyIsKept, ["leader_fails_with_leases_and_dead_letters"];
    KeyFreedByFailure: PolicyIsKept, ["leader_fails_with_leases_and_dead_letters"];
    ConsumerLimitIgnored: PolicyIsKept, ["leader_fails_with_leases_and_dead_letters"];
    RepetitionCounts: OutcomesMatchModel, ["leader_fails_with_all_options_of_a_policy"];
    SuspectsDeliveredTogether: OutcomesMatchModel, ["leader_fails_with_all_options_of_a_policy"];
    LateReleaseAccepted: OutcomesMatchModel, ["worker_outlasts_its_leases"];
    RetryDelayIgnored: OutcomesMatchModel, ["leader_fails_with_all_options_of_a_policy"];
    OpenCircuitDelivers: OutcomesMatchModel, ["leader_fails_with_all_options_of_a_policy", "pairs_of_options"];
    FilterIgnoresPrefix: OutcomesMatchModel, ["leader_fails_with_all_options_of_a_policy"];
    RateCountsReads: OutcomesMatchModel, ["leader_fails_with_all_options_of_a_policy"];
    LowestPriorityFirst: OutcomesMatchModel, ["leader_fails_with_all_options_of_a_policy"];
    FirstValueKeepsTurn: OutcomesMatchModel, ["leader_fails_with_all_options_of_a_policy"];
    DeferredEntriesOvertaken: OutcomesMatchModel, ["pairs_of_options", "leader_fails_with_all_options_of_a_policy"];
    TenantLimitIgnored: OutcomesMatchModel, ["pairs_of_options"];
    ChangedPolicyLosesDeferred: OutcomesMatchModel, ["pairs_of_options"];
    AckedTrimRemovesUnread: OutcomesMatchModel, ["pairs_of_options"];
    TrimmedUnreadNotCounted: QueuesKeepGuarantees, ["pairs_of_options"];
    LagOmitsWaiting: QueuesKeepGuarantees, ["pairs_of_options"];
    FullStreamAccepts: OutcomesMatchModel, ["pairs_of_options"];
    SuspectJoinsOtherStream: QueuesKeepGuarantees, ["pairs_of_options"];
    MoveKeepsRetries: QueuesKeepGuarantees, ["pairs_of_options"];
    PauseIgnored: PolicyIsKept, ["leader_fails_with_leases_and_dead_letters"];
    StaleTokenAccepted: OutcomesMatchModel, ["leader_fails_with_leases_and_dead_letters"];
    RedriveKeepsLetter: PolicyIsKept, ["leader_fails_with_leases_and_dead_letters"];
    ScheduledEarly: PolicyIsKept, ["leader_fails_with_leases_and_dead_letters"];
    TickFiresTwice: TicksAreAppendedOnce, ["ticks_across_failovers"];
    ExpiredEntryDelivered: OutcomesMatchModel, ["pairs_of_options"];
    RetriesWakeNoReader: EverythingIsConsumed, ["leader_fails_with_leases_and_dead_letters"];

    // Key fields.
    KeyConditionAcceptsOlderId: ConditionsAreLinearizable, ["conditional_appends_race"];
    DeletedEntryStaysIndexed: OutcomesMatchModel, ["conditional_appends_race"];
    CleanerDeletesLastEntry: ConditionsAreLinearizable, ["conditional_appends_race"];
    CleanerIgnoresGroups: OutcomesMatchModel, ["conditional_appends_race"];

    // Values, expiry, blocking pops and scripts.
    ScriptsAheadChooseEarly: TransfersAreAtomic, ["scripts_run_ahead_under_faults"];
    OutdatedScriptsCommitted: OutcomesMatchModel, ["scripts_after_late_commits"];
    ScriptOutcomeNotRecorded: TransfersAreAtomic, ["pops_and_scripts_without_answer"];
    StoppedScriptKept: TransfersAreAtomic, ["large_scripts_while_leaders_fail"];
    CheckpointWithinParts: CheckpointsEndBetweenCommands, ["large_scripts_while_leaders_fail"];
    CopySharesRows: NodesStart, ["large_scripts_while_leaders_fail"];
    ReadsExpireLocally: KeysAreLinearizable, ["keys_expire_while_clocks_differ"];
    WatchExpiresLocally: KeysAreLinearizable, ["keys_expire_while_clocks_differ"];
    NewExpiryIgnored: LockHasOneHolder, ["leaders_fail_under_values"];
    PopWithoutRequestId: PopsMatchLog, ["pops_and_scripts_without_answer"];
    PopsNotWoken: PopsFindElements, ["leaders_fail_under_values"];
    ChangedPageNotStored: NodesStart, ["leaders_fail_under_values"];

    // The archive.
    // The restore succeeds, but with a state that no replica has had.
    UncommittedLogArchived: ReplicasAreTheSame, ["archive_under_faults"];
    FailedUploadCounted: ArchiveRestores, ["archive_under_faults"];
    NewLeaderSkipsLog: ArchiveRestores, ["archive_under_faults"];
    LogNotKeptForArchive: ArchiveRestores, ["archive_under_faults"];
    UnfinishedBaseUsed: ArchiveRestores, ["archive_under_faults"];
    WindowIgnored: WindowCanBeRestored, ["archive_window_moves"];
    NeededLogDeleted: WindowCanBeRestored, ["archive_window_moves"];

    // Segments.
    ChangedBlocksOffloaded: QueriesMatchModel, ["segments_under_faults"];
    ChangedSegmentEvicted: LoadedSegmentsAreUnchanged, ["segments_under_faults"];
    RequestNotUndoneForSegment: OutcomesMatchModel, ["segments_under_faults"];
    SegmentNotReadBack: ArchiveRestores, ["segments_under_faults"];
    SegmentDeletedWithinWindow: ArchiveRestores, ["segments_under_faults"];
    MissingSegmentEvicted: NoMistakeDestroysData, ["segments_lost_while_loaded"];

    // Merges.
    MergeDropsNewestEntries: AcknowledgedAppendsStay, ["merge_with_crashes"];
    MergeForgetsReadEntries: AcknowledgedEntriesRest, ["merge_with_crashes"];
    MergeIgnoresLaterAcks: AcknowledgedEntriesRest, ["merge_with_crashes"];

    // Quotas.
    QuotaMissesTrims: QuotasMatchRecount, ["merge_with_crashes"];

    // Mistakes of operators.
    CopyNotNoticed: HealthReportsEachDanger, ["cloned_cluster"];
    OwnWindowUsed: NoMistakeDestroysData, ["differing_windows"];
    EmptiedArchiveTrusted: NoMistakeDestroysData, ["empty_and_hanging_store"];
    SilentSourceIgnored: HealthReportsEachDanger, ["restored_source"];

    // The switch to a standby.
    WritesInFlightPassHold: OneSiteWrites, ["switch_with_crashes"];
    HoldNotStored: OneSiteWrites, ["first_site_returns"];
    FinalSwitchAborted: OneSiteWrites, ["switch_and_abort"];
    LaggingStandbyFounds: SwitchLosesNothing, ["switch_and_abort"];

    // Members and damage.
    WipedNodeAccepted: LeaderCompleteness, ["wiped_node_does_not_vote"];
    FormsWithoutAsking: NoSecondClusterIsFormed, ["two_empty_nodes_beside_the_survivor"];
    LearnersCountForRoom: WorkGoesOn, ["learner_and_follower_without_room"];
    ChangeAbandoned: ChangesAreCompleted, ["leader_killed_between_the_steps_of_a_change"];
    DigestsMixedUp: NodesKeepRunning, [];
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scenarios::SCENARIOS;

    #[test]
    fn each_row_names_a_property_and_existing_scenarios() {
        for Expected { name, check, scenarios } in EXPECTED {
            assert!(check.is_property(), "{name}: {check}");
            for scenario in *scenarios {
                assert!(SCENARIOS.iter().any(|known| known.name == *scenario), "{name}: {scenario}");
            }
        }
    }
}
