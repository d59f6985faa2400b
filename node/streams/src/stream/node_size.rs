//! The nodes in which Redis would store a stream, for approximate trims that must end where those of Redis do.
//!
//! Blocks have one size in all streams, so these nodes are not stored. They are calculated as if all entries that were ever
//! appended had filled nodes of the given size, and only trims had removed any.

use minicbor::{Decode, Encode};

use crate::limits::{BLOCK_BYTES, BLOCK_ENTRIES};

/// The maximum size of a node of Redis.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct NodeSize {
    /// Number of entries (`stream-node-max-entries`). 0: no limit.
    #[n(0)]
    pub entries: u32,
    /// Bytes of the entries, estimated from their average size (`stream-node-max-bytes`). 0: no limit.
    #[n(1)]
    pub bytes: u32,
}

impl NodeSize {
    /// The size of the state machine's blocks.
    pub const BLOCK: NodeSize = NodeSize { entries: BLOCK_ENTRIES as u32, bytes: BLOCK_BYTES as u32 };
}

/// The nodes of one stream.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Nodes {
    /// Number of entries in the stream.
    length: u64,
    /// Number of entries in a full node; at least 1.
    full: u64,
    /// Number of entries in the oldest node, which earlier trims may have shortened; at least 1.
    oldest: u64,
}

impl Nodes {
    /// The nodes of a stream with `length` entries of `bytes` together, to which `entries_added` were ever appended.
    pub(crate) fn new(size: NodeSize, length: u64, bytes: u64, entries_added: u64) -> Nodes {
        let entries_within = |limit: u32, each: u64| if limit == 0 { u64::MAX } else { u64::from(limit) / each };
        let entry_bytes = (bytes / length.max(1)).max(1);
        let full = entries_within(size.entries, 1).min(entries_within(size.bytes, entry_bytes)).max(1);
        Nodes { length, full, oldest: full - entries_added.saturating_sub(length) % full }
    }

    /// The greatest number of entries, at most `max`, that fill the oldest nodes exactly.
    pub(crate) fn round_down(self, max: u64) -> u64 {
        match max.checked_sub(self.oldest) {
            // The newest node need not be full.
            _ if self.length <= max => self.length,
            Some(rest) => max - rest % self.full,
            None => 0,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counts_are_rounded_down_to_whole_nodes() {
        // Entries and bytes of a node; length and entries added, of 20 bytes each; the count before and after rounding.
        for (entries, bytes, length, added, max, expected) in [
            (10, 0, 101, 101, 39, 30),
            (10, 0, 101, 101, 9, 0),
            (10, 0, 101, 101, 101, 101),
            (10, 0, 97, 100, 6, 0),
            (10, 0, 97, 100, 7, 7),
            (10, 0, 97, 100, 26, 17),
            (10, 0, 0, 0, 5, 0),
            (100, 200, 50, 50, 25, 20),
            (100, 1, 50, 50, 25, 25),
            (0, 0, 50, 60, 49, 0),
            (0, 0, 50, 60, u64::MAX, 50),
            (0, 0, 50, u64::MAX / 20 + 49, 49, 0),
        ] {
            let nodes = Nodes::new(NodeSize { entries, bytes }, length, 20 * length, added);
            assert_eq!(nodes.round_down(max), expected, "{nodes:?} {max}");
        }
    }
}
