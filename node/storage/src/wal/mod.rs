//! The write-ahead log: votes and entries of all Raft groups of a node, in one sequence of files.
//!
//! Raft may act on votes and entries only when they are on stable storage, so the speed of this module bounds that of the
//! node. All groups share one flusher. It takes all frames that are queued, writes them as one *batch*, syncs once, and
//! completes the callbacks in order. Frames that arrive during a sync form the next batch: this is group commit without a
//! timer. As there is one queue, the durable part is always a prefix of what was queued: an entry is never durable without
//! the vote of its term.
//!
//! # Format
//! All numbers are little-endian. A *segment* is a file `<sequence, 16 hex digits>.wal` of fixed size. It is written in
//! full and synced, with its name, before it is used, so the sync of a batch has no metadata to write; only while batches
//! are large, a new file is allocated instead. A new segment is either a new file full of zeros or the file of a purged
//! segment: that one is renamed to `<sequence>.spare` when it is purged, and gets a new header and a new name when it
//! is needed. So the bytes after the last batch can have any content.
//!
//! ```text
//! segment   0 magic u64            batch    0 magic u32           frame    0 length u32, of the payload
//!           8 sequence u64                  4 length u32, frames           4 group u32
//!          16 salt u64, random              8 segment u64                  8 kind u8
//!          24 size u64, of the file        16 sequence u64                 9 flag u8
//!          32 crc32c u32, of 0..32         24 crc32c u32, of frames       10 zero u16
//!          36 zeros                        28 crc32c u32, of 0..28        12 index u64
//!          64 batches ..                   32 frames ..                   20 term u64
//!                                             zeros up to 8 n             28 node u64
//!                                                                         36 payload ..
//! kinds     1 Append    flag: 0 blank, 1 proposal, 2 membership
//!           2 Vote      flag: 1 committed
//!           3 Truncate  removes the entries after this one; flag: 0 all entries
//!           4 Purge     removes the entries up to this one
//!           5 Committed flag: 0 none
//!           6 Next      index of the Raft group's next entry
//! ```
//! The magic number of a segment is `MILWAL`, 0 and the version, 1. The format of this version is frozen: the test
//! `wal_format` reads `tests/fixtures/wal-1` and compares it with what the same operations write now.
//!
//! The checksums of batches are seeded with the segment's sequence and salt: bytes from another file never verify, and
//! no client can write a payload that looks like a batch. The batch header has a checksum of its own because recovery
//! uses it as evidence: *batch n+1 is written only after the sync of batch n*, so if a header n+1 is found, batch n was
//! durable. `recovery.rs` explains what follows from this.
//!
//! The first batch of a segment repeats the vote, purge point and committed id of every Raft group, so a segment can be
//! removed when all its entries are purged. It also names the next entry of each Raft group, so recovery notices if a
//! segment was removed whose entries are still needed.
//!
//! # Limits
//! Batches are not compressed. A flipped bit in the last batch before a crash cannot be told from a torn write, so that
//! batch is cut off. To keep this window small, the log writes a batch that changes nothing at each start and each
//! orderly stop.

mod counters;
mod decode;
mod error;
mod flusher;
mod frame;
mod index;
mod inspect;
mod janitor;
mod log_store;
mod node_log;
mod options;
mod payload;
mod queue;
mod raft_group;
mod raft_group_log;
mod reader;
mod recovery;
mod scrub;
mod segment;
mod sizes;
mod walk;
mod window;
mod write;

pub use self::counters::LogCounts;
pub use self::error::WalError;
pub use self::inspect::{Content, Dump, DumpedFrame, GroupSummary, Progress, Verified, dump, verify};
pub use self::log_store::LogStore;
pub use self::node_log::Wal;
pub use self::options::WalOptions;
pub use self::scrub::{ScrubCursor, Scrubbed};
