//! Directed scenarios: sequences of faults that random plans rarely reach.
//!
//! A scenario waits for conditions (durable data, the status of nodes, marks) instead of relying on chance, and fails
//! if its situation does not occur ([`tools::require`]). That is no evidence of a bug, so each property of the cluster
//! has another check ([`tools::ensure`]). Each scenario ends in the same way ([`tools::repair_and_verify`]): everything is
//! repaired, drained and read, and read again after a power cut of all nodes.

mod archive;
mod clients;
mod clocks;
mod copies;
mod disks;
mod elections;
mod failover;
mod first;
mod formation;
mod key_field;
mod links;
mod membership;
mod merge;
mod merge_clients;
mod mistakes;
mod one_cluster;
mod pacing;
mod planted;
mod policies;
mod queues;
mod reads;
mod resp;
mod schedules;
mod sites;
mod snapshots;
mod tails;
mod tools;
mod two_sites;
mod users;
mod values;

use crate::cluster::{Cluster, Failure, Setup};

/// A fixed sequence of faults. Only random details depend on the seed.
pub struct Scenario {
    pub name: &'static str,
    /// Changes the defaults of cluster and clients.
    pub setup: fn(&mut Setup),
    pub run: fn(&mut Cluster) -> Result<(), Failure>,
}

pub const SCENARIOS: &[Scenario] = &[
    first::LEADER_ISOLATED_THEN_POWER_CUT,
    elections::VOTE_GRANTED_THEN_POWER_LOSS,
    elections::PAUSE_THEN_READ,
    elections::TRANSFERS,
    failover::THREE_VOTERS,
    failover::FIVE_VOTERS,
    failover::JOINT_CONFIGURATION,
    failover::RESET_CONNECTIONS,
    failover::WRONG_SUSPICIONS,
    failover::NO_PAUSES,
    failover::SLOW_LEADER,
    reads::ANSWERS_DELAYED_ACROSS_AN_ELECTION,
    reads::SLOW_DISKS_ON_ALL_FOLLOWERS,
    reads::CONFIRMATIONS_AFTER_AN_ELECTION,
    tails::OLD_LEADER_WITH_A_LONGER_TAIL,
    tails::TRUNCATION_THEN_POWER_LOSS,
    tails::ISOLATED_LEADER_WITH_CLIENTS,
    links::LEADER_HEARS_NOTHING,
    links::LEADER_ACCEPTS_NO_CALLS,
    links::BRIDGE_BETWEEN_TWO,
    links::BRIDGE_BETWEEN_HALVES,
    links::REPLAYED_CALLS,
    links::LOST_ANSWERS_BETWEEN_NODES,
    pacing::FAILURES_WHILE_A_FOLLOWER_LAGS,
    clients::ANSWERS_TO_CLIENTS_LOST,
    clients::GROUP_READS_WITHOUT_ANSWER,
    clients::CLAIM_RACING_AN_ACK,
    clients::REPEAT_ACROSS_A_SNAPSHOT,
    clients::KEYS_WITHOUT_ANSWER,
    clients::KEYS_ACROSS_A_SNAPSHOT,
    snapshots::INSTALL_INTERRUPTED,
    snapshots::TWO_IN_SHORT_ORDER,
    snapshots::PURGED_PAST_A_FOLLOWER,
    snapshots::BACKUP_DURING_FAULTS,
    archive::UNDER_FAULTS,
    archive::WINDOW_MOVES,
    archive::LONG_OUTAGE,
    archive::SEGMENTS,
    copies::BACKUP_WITH_SEGMENTS,
    copies::AFTER_AN_ERASURE,
    mistakes::CLONED_CLUSTER,
    mistakes::DIFFERING_WINDOWS,
    mistakes::EMPTY_STORE,
    mistakes::LOST_WHILE_LOADED,
    mistakes::RESTORED_SOURCE,
    merge::WITH_CRASHES,
    sites::SWITCH_WITH_CRASHES,
    sites::SWITCH_AND_ABORT,
    sites::CONCURRENT_RELEASES,
    sites::RESTORE_WITH_CRASHES,
    one_cluster::FIRST_SITE_RETURNS,
    one_cluster::EMPTY_SITE,
    one_cluster::COPY_ELSEWHERE,
    one_cluster::CLEAN_STOP,
    membership::LEARNER_AWAY_WHILE_PURGED,
    membership::REMOVE_THE_LEADER,
    membership::WIPED_AND_REJOINED,
    membership::CHANGE_INTERRUPTED,
    formation::TWO_EMPTY_NODES_BESIDE_THE_SURVIVOR,
    disks::SYNC_FAILS_ON_THE_LEADER,
    disks::SYNC_FAILS_ON_A_FOLLOWER,
    disks::FULL_ON_THE_LEADER,
    disks::FULL_ON_ALL,
    disks::FULL_FOR_LONG,
    disks::STALLED_ON_THE_LEADER,
    disks::POWER_LOSS_DURING_CHECKPOINTS,
    disks::CRASH_BEFORE_DIRECTORY_SYNC,
    disks::BITS_FLIPPED_ON_A_FOLLOWER,
    disks::POWER_CUTS_UNDER_REDB,
    disks::BACKPRESSURE_ENDS,
    clocks::CLOCK_JUMPS_ON_THE_LEADER,
    clocks::ONE_IS_WRONG,
    clocks::MAJORITY_STEPS,
    resp::LEADER_KILLED_UNDER_PRODUCERS,
    resp::ANSWERS_OF_THE_LEADER_LOST,
    resp::COMMANDS_WITHOUT_ANSWER,
    resp::FOLLOWER_ISOLATED_THEN_POWER_LOSS,
    resp::LATE_COMMANDS_AFTER_A_CHANGE,
    resp::READERS_WAIT_ACROSS_A_CHANGE,
    resp::LATE_READS_AFTER_A_CHANGE,
    resp::LATE_READS_WITHOUT_TRAFFIC,
    resp::PIPELINES_UNDER_FAULTS,
    resp::APPENDS_TO_FULL_STREAMS,
    users::PERMISSIONS_CHANGE_UNDER_LOAD,
    policies::LEADER_FAILS_WITH_LEASES,
    policies::LEADER_FAILS_WITH_ALL_OPTIONS,
    policies::LEADER_FAILS_WITH_PLAIN_STUBS,
    policies::SLOW_WORKER,
    policies::FULL_DISKS,
    queues::LOCAL,
    queues::OFFLOADED,
    schedules::FAILOVERS,
    key_field::RACES,
    key_field::FINALIZATION,
    values::LEADERS_FAIL,
    values::WITHOUT_ANSWER,
    values::CLOCKS_DIFFER,
    values::LATE_COMMITS,
    values::SCRIPTS_AHEAD,
    values::LARGE_SCRIPTS,
    values::CHECKPOINT_TOO_LARGE,
    planted::VOTES_WAIT_FOR_SLOW_DISKS,
    planted::DAMAGED_LOG_DOES_NOT_VOTE,
    planted::WIPED_NODE_DOES_NOT_VOTE,
    planted::LEARNER_WITH_FULL_DISK,
    planted::QUERIES_WITHOUT_RESPONSE,
    planted::DISPLACED_ENTRY_COMES_BACK,
    planted::LEADER_CUT_OFF_AFTER_SENDING,
    planted::CHECKPOINTS_WAIT_FOR_A_SLOW_LOG,
    planted::REPLICATION_RESUMES,
    planted::TORN_BATCHES,
];
