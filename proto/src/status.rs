//! How the nodes and the command line interpret the numbers in the status of a node.

/// A larger offset of a clock or of the cluster's time, in either direction, is a problem. The alerts in
/// `deploy/prometheus` have the same limit.
pub const CLOCK_OFFSET_MS_MAX: u64 = 2_000;

/// The log of a restored cluster begins at the time of the restore in microseconds, which is above this index. The log
/// of any other cluster stays below it.
const RESTORED_INDEX_MIN: u64 = 1_000_000_000_000_000;

/// The number of log entries by which a node at `index` is behind `leader_index`. `None` if the node has no entry of a
/// restored cluster yet, because the difference is then not a number of entries.
pub fn lag(leader_index: u64, index: u64) -> Option<u64> {
    if index == 0 && RESTORED_INDEX_MIN <= leader_index {
        return None;
    }
    Some(leader_index.saturating_sub(index))
}
