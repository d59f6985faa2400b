//! Observes a node from inside, for tests, metrics and traces.

use std::time::Duration;

/// The node calls these methods during its work, often under a lock:
/// they must return soon and must not call the node.
pub trait Probe: Send + Sync + 'static {
    /// The entry at `index` and `term` was applied. `payload`: its bytes in the log, which may be only a part of a command. They
    /// are empty for a blank entry or a membership.
    fn applied_payload(&self, index: u64, term: u64, payload: &[u8]) {
        let _ = (index, term, payload);
    }

    /// The entry at `index` was passed to the log.
    fn appended(&self, index: u64) {
        let _ = index;
    }

    /// That entry changes the members. It applies from now on, although no disk has it yet.
    fn members_appended(&self, index: u64) {
        let _ = index;
    }

    /// The entries from `first` to before `next` are on stable storage.
    fn synced(&self, first: u64, next: u64) {
        let _ = (first, next);
    }

    /// This node, as the leader, has executed a command with the entry at `index`. `arrived`: a time of the monotonic clock.
    fn answered(&self, index: u64, name: &'static str, arrived: Duration) {
        let _ = (index, name, arrived);
    }

    /// openraft has reported to the log that the entry at `index` and `term` is committed, and with it all earlier ones.
    fn committed(&self, index: u64, term: u64) {
        let _ = (index, term);
    }

    /// An event that tests may require to have happened: see [`MARKS`].
    fn mark(&self, name: &'static str) {
        let _ = name;
    }
}

/// Ignores all events.
pub struct NoProbe;

impl Probe for NoProbe {}

/// The names of all marks, with their meaning.
pub const MARKS: [(&str, &str); 62] = [
    ("archive_base_deleted", "a base has left the window of the archive"),
    ("archive_base_uploaded", "a base was uploaded to the archive"),
    ("archive_gap", "the archive was found to lack log entries"),
    ("archive_log_uploaded", "log entries were uploaded to the archive"),
    ("asked_again", "a command with an unknown outcome was sent again, and answered"),
    ("back_pressure", "apply waited for a checkpoint"),
    ("blocks_read_ahead", "blocks were loaded on another thread before a command was applied"),
    ("bodies_held", "a checkpoint left obsolete blocks to garbage collection, as a snapshot was being copied"),
    ("checkpoint_refused", "a checkpoint was due, but the disk was full or the state was corrupt"),
    ("checkpoint_written", "a checkpoint was written"),
    ("cluster_formed", "this node formed the cluster"),
    ("command_in_parts", "a large command was written to the log in parts"),
    ("commands_batched", "commands of several Redis clients shared a log entry"),
    ("commit_unknown", "a proposal was answered COMMIT_UNKNOWN"),
    ("dead_swept", "garbage collection removed rows of deleted data"),
    ("disk_full_refused", "a command was refused with DISK_FULL"),
    ("entries_refused_full", "this node refused entries because its disk was full"),
    ("existing_cluster_found", "this node formed no cluster, as an initial member belongs to one"),
    ("forwarded", "a call was forwarded to the leader"),
    ("full_stream_refused", "entries for a full stream were refused before the log"),
    ("heavy_command_applied", "a large or slow command was applied on another thread"),
    (
        "late_delivery_ruled_out",
        "a group read without a result made its number invalid, as a late attempt might still deliver",
    ),
    ("leader_refused_connection", "this follower presumed its leader lost, whose machine refused a connection"),
    ("leader_silent", "this follower presumed its leader lost, which had sent no message for the leader timeout"),
    ("leader_stepped_down", "this node was the leader and is no longer"),
    ("log_discarded", "this node lost the leadership with a proposal in progress, whose entry was replaced"),
    ("log_emptied", "a start dropped a log that contradicted the state"),
    ("log_purged", "the log was purged"),
    ("log_purged_past_follower", "the log was purged past what a follower still needed"),
    ("log_truncated", "entries of the log were replaced by another leader's"),
    ("log_waits_for_room", "the log waited for free disk space"),
    ("offload_damaged", "a segment with old entries was missing or damaged"),
    ("offload_deleted", "a segment that nothing needs was deleted from the object store"),
    ("offload_downloaded", "a segment was read from the object store"),
    ("offload_loaded", "a segment was sent to all nodes through the log"),
    ("offload_unavailable", "a segment could not be read, because the object store failed"),
    ("offload_uploaded", "a segment has replaced old entries of a stream"),
    ("other_cluster_found", "a member turned out to belong to another cluster"),
    ("overloaded", "a proposal was refused with OVERLOADED"),
    ("permission_renewed", "a permission was checked again, as the users had changed"),
    ("pipeline_applied", "reads and writes of any kind shared a log entry"),
    ("pipeline_divided", "a pipeline was divided, so that a waiting client got an element before the next request"),
    ("read_followed_append", "a group read was proposed before the append that it waited for was committed"),
    ("readdressed", "a member's peer address was changed"),
    ("reads_shared_entry", "group reads with their own request ids shared a log entry"),
    ("release_recorded", "a node of a standby stored a step of its release"),
    ("removal_noticed", "a node learned that it was removed from its cluster"),
    ("replication_paused", "the leader collected entries for a follower that commits did not wait for"),
    ("retention_due", "the leader proposed to fire timers"),
    ("scripts_only_read", "scripts without effects were answered without a log entry"),
    ("scripts_outdated", "the effects of scripts were discarded, because another entry was applied before them"),
    ("scripts_ran_ahead", "scripts ran while the effects of earlier ones were being committed"),
    ("segment_recycled", "an old segment's file became a new one"),
    ("snapshot_installed", "a snapshot was installed"),
    ("snapshot_resumed", "a snapshot transfer continued where it was interrupted"),
    ("snapshot_sent", "a snapshot was sent completely"),
    ("state_rebuilt", "a state was rebuilt, from the log or from another member"),
    ("state_set_aside", "a corrupt state store was moved to broken-<n>"),
    ("state_suspect", "the stored state was marked as corrupt"),
    ("store_migrated", "the state store has the current format"),
    ("torn_tail_dropped", "recovery cut a torn batch from the end of the log"),
    ("writes_throttled", "the leader slowed down proposals while a checkpoint was written"),
];

#[cfg(test)]
mod tests {
    use super::MARKS;

    #[test]
    fn marks_are_sorted_and_unique() {
        assert!(MARKS.windows(2).all(|pair| pair[0].0 < pair[1].0));
    }
}
