//! Applies a recorded log. `record.sh` also compiles this file with the sources of each release, so it uses only what 0.3.0 had.
//!
//! A log consists of records: a number of repetitions and a length, both as big-endian `u32`, and an encoded proposal.

use bytes::{Buf, Bytes};
use millstream_streams::{NoBlocks, State, encode_applied};
use xxhash_rust::xxh3::xxh3_64_with_seed;

const RECORDS_PER_LINE: u64 = 25;

/// Each line has a log index, the digest of the state, a hash of its rows, and a hash of all replies with their entries.
pub(crate) fn digests(mut log: Bytes) -> String {
    let mut state = State::before_first_entry();
    let mut lines = String::new();
    let (mut index, mut records, mut replies) = (0, 0, 0);
    while !log.is_empty() {
        let (repetitions, length) = (log.get_u32(), log.get_u32());
        let proposal = log.split_to(length as usize);
        for _ in 0..repetitions {
            index += 1;
            let applied = state.apply(index, &proposal, &NoBlocks, true).expect("the version knows the command");
            replies = xxh3_64_with_seed(&encode_applied(&applied.outcome, &applied.entries), replies);
        }
        records += 1;
        if records % RECORDS_PER_LINE == 0 || log.is_empty() {
            let rows = state.logical_hash(&NoBlocks).expect("all blocks are in memory");
            lines += &format!("{index} {:016x} {:016x} {replies:016x}\n", state.digest() as u64, rows as u64);
        }
    }
    lines
}
