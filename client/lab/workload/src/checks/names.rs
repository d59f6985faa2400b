//! All checks that a simulation can fail, with their names in reports.

use std::fmt;

use serde::{Deserialize, Serialize};

macro_rules! checks {
    ($($variant:ident: $name:literal,)+) => {
        /// A check that a simulation can fail.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
        pub enum Check {
            $(#[serde(rename = $name)] $variant,)+
        }

        impl Check {
            pub fn name(self) -> &'static str {
                match self {
                    $(Self::$variant => $name,)+
                }
            }
        }
    };
}

checks! {
    // The run itself; see `Check::is_property`.
    SituationOccurs: "the scenario's situation came about",
    MachineIsPrepared: "a machine can be prepared",
    NoHostFails: "no host fails",
    NothingPanics: "nothing panics",
    ProcessSurvives: "the process survives",
    RunEnds: "the run ends",

    // Raft's invariants, in `invariants`.
    LogIsWhole: "log_is_whole",
    VotesGrow: "votes_grow",
    TermsGrow: "terms_grow",
    LogMatching: "log_matching",
    LeadersAreElected: "leaders_are_elected",
    LeaderCompleteness: "leader_completeness",
    ChangesAreCompleted: "changes_are_completed",
    CommittedIsDurable: "committed_is_durable",
    CommittedStays: "committed_stays",
    AppliedGrows: "applied_grows",
    IndexesInOrder: "indexes_in_order",

    // The clients' history, in this module.
    AcknowledgedAppendsStay: "acknowledged appends stay",
    NothingIsInvented: "nothing is invented",
    ErrorsTellTheTruth: "errors tell the truth",
    RefusalsHaveACause: "refusals have a cause",
    OrderIsKept: "order is kept",
    PipelinesKeepTheirOrder: "pipelines keep their order",
    ReadsFollowTheOrder: "reads follow the order",
    SearchAgrees: "a search agrees",
    DescriptionsFit: "descriptions fit",
    KeysTakeEffectOnce: "keys take effect once",
    BatchesAreWhole: "batches are whole",
    GuardsHold: "guards hold",
    ConditionsAreLinearizable: "conditional appends are linearizable",
    RemovedEntriesAreGone: "removed entries are gone",
    WaitingReadsWake: "waiting reads wake",
    NewEntriesAreDeliveredOnce: "new entries are delivered once",
    OwnersTakeTurns: "owners take turns",
    ClaimsWait: "claims wait",
    PendingListsAgree: "pending lists agree",
    AcknowledgedEntriesRest: "acknowledged entries rest",
    DeliveriesAreComplete: "deliveries are complete",
    EndingsAgree: "endings agree",
    ReplicasAgree: "replicas agree",
    RepliesOnValuesAreValid: "replies on values are valid",
    LockHasOneHolder: "a lock has one holder",
    KeysAreLinearizable: "keys are linearizable",
    ElementsArePoppedOnce: "elements are popped once",
    PopsFindElements: "pops find elements",
    TransfersAreAtomic: "transfers are atomic",

    // The applied log, in `witness`.
    AllApplyTheSame: "all apply the same",
    CommitsAreFinal: "what is committed stays so",
    ReplicasAreTheSame: "replicas are the same",
    CheckpointsEndBetweenCommands: "checkpoints end between commands",
    LoadedSegmentsAreUnchanged: "loaded segments are unchanged",
    QuotasMatchRecount: "the usage of a quota equals a recount",
    LogHasNoGaps: "the log has no gaps",
    PolicyIsKept: "the policy is kept",
    TicksAreAppendedOnce: "each tick of a schedule is appended once",
    DeletionsAreFinal: "finalized deletions are in no file",
    QueuesKeepGuarantees: "queues keep their guarantees",
    OutcomesMatchModel: "outcomes are the model's",
    QueriesMatchModel: "questions are answered as by the model",
    AnswersMatchLog: "answers are the log's",
    AnswersWithoutIndexMatchLog: "answers are the log's, where only one can be meant",
    CommandsWerePermitted: "commands were permitted",
    MergedRequestsAreIndependent: "merged requests have their own outcomes",
    NoEntryIsAppendedTwice: "no entry is appended twice",
    JobsAreAsConfirmed: "jobs are as confirmed",
    PopsMatchLog: "pops are the log's",
    MessagesMatchLog: "messages are the log's",
    TimePasses: "time passes",
    CommandsWereAskedFor: "commands were asked for",
    RealTimeIsKept: "real time is kept",
    RequestsTakeEffectOnce: "requests take effect once",

    // Availability, and recovery after the faults.
    NodesStart: "a node starts from its own data",
    NodesKeepRunning: "no node stops without a reason",
    ClusterForms: "a cluster forms",
    LeaderEmerges: "a leader",
    LeaderIsReplaced: "another leader",
    NodesAgreeOnLeader: "one leader, and all agree on it and on the members",
    MemberChangesEnd: "changes of members come to their end",
    WorkGoesOn: "work goes on",
    FreshAppendsAreConsumed: "fresh appends are acknowledged and consumed",
    EverythingIsConsumed: "everything is consumed and read",
    EverythingIsReadAgain: "everything is read once more",
    NodesCatchUp: "all nodes are level",
    EachNodeServesReads: "each node serves reads",
    ServiceReturns: "service returns",
    OrderIsAnswered: "an order is answered",
    OrderIsCarriedOut: "an order is carried out",

    // Backups and the archive.
    BackupIsComplete: "a backup holds what was acknowledged",
    ArchiveRestores: "the archive restores the states",
    WindowCanBeRestored: "the window can be restored",
    OldObjectsAreDeleted: "old objects are deleted",
    StandbyFollows: "the standby follows",
    SwitchCompletes: "a repeated switch completes",
    SwitchLosesNothing: "a switch loses no write",
    OneSiteWrites: "only one site accepts writes",
    RestoreCompletes: "empty nodes restore a whole cluster",
    NoMistakeDestroysData: "no mistake destroys data",
    HealthReportsEachDanger: "health reports each danger",
    ReportEndsWithItsCause: "a report ends with its cause",
    NoFalseAlarm: "no false alarm",

    // Properties that only scenarios check.
    FailedLeaderIsReplacedSoon: "a failed leader is replaced soon",
    HealthyLeaderKeepsItsTerm: "a healthy leader keeps its term",
    HealthyLeaderCommits: "a healthy leader commits",
    IsolatedLeaderEndsCalls: "the isolated leader reports unknown outcomes",
    TransferNeedsReachableNode: "a transfer to a disconnected node fails",
    SlowDisksDoNotDelayReads: "slow disks do not delay reads",
    NeededFollowerIsNotPaused: "no pause for a follower that commits need",
    TimeFollowsMajority: "the cluster's time is that of a majority",
    DamagedLogGivesNoVote: "a log that has lost something gives no vote",
    WipedNodeGivesNoVote: "a node that has lost everything gives no vote",
    DamageIsDetected: "damage is detected",
    FailedSyncStopsNode: "a failed sync stops the node",
    FullDisksRefuseWrites: "full disks refuse writes",
    FullDisksServeReads: "reads and acknowledgements go on while disks are full",
    NoSecondClusterIsFormed: "no second cluster is formed",
    RemovedNodeCloses: "the removed node notices its removal and closes its client port",
    TimersFire: "timers fire",
}

impl Check {
    /// Whether a failure names a guarantee that the cluster has broken. The other checks fail if a run has missed its
    /// situation or has broken down, which any change can cause.
    pub fn is_property(self) -> bool {
        !matches!(
            self,
            Self::SituationOccurs
                | Self::MachineIsPrepared
                | Self::NoHostFails
                | Self::NothingPanics
                | Self::ProcessSurvives
                | Self::RunEnds
        )
    }
}

impl fmt::Display for Check {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}
