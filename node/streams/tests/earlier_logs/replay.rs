//! Applies a recorded log. `record.sh` also compiles this file with the sources of each release, so it uses only what 0.3.0 had.
//!
//! A log consists of records: a number of repetitions and a length, both as big-endian `u32`, and an encoded proposal. A file can have
//! several logs: an empty record separates them.

use std::convert::Infallible;

use bytes::{Buf, Bytes};
use millstream_streams::{NoBlocks, State, encode_applied};
use xxhash_rust::xxh3::xxh3_64_with_seed;

const RECORDS_PER_LINE: u64 = 25;
const SEPARATOR: [u8; 8] = [0; 8];

/// Each line has a log index, the digest of the state, a hash of its rows, and a hash of all replies with their entries.
pub(crate) fn digests(mut file: Bytes) -> String {
    let mut lines = String::new();
    while !file.is_empty() {
        replay_next_log(&mut file, &mut lines);
    }
    lines
}

fn replay_next_log(file: &mut Bytes, lines: &mut String) {
    // This is `State::before_first_entry`, which the releases before 0.8.0 lack.
    let mut state = State::restore(std::iter::empty::<Result<_, Infallible>>()).expect("no rows contradict each other");
    let (mut index, mut records, mut replies) = (0, 0, 0);
    let mut is_last = false;
    while !is_last {
        let (repetitions, length) = (file.get_u32(), file.get_u32());
        let proposal = file.split_to(length as usize);
        for _ in 0..repetitions {
            index += 1;
            let applied = state.apply(index, &proposal, &NoBlocks, true).expect("the version knows the command");
            replies = xxh3_64_with_seed(&encode_applied(&applied.outcome, &applied.entries), replies);
        }
        records += 1;
        is_last = file.is_empty() || file.starts_with(&SEPARATOR);
        if records % RECORDS_PER_LINE == 0 || is_last {
            let rows = state.logical_hash(&NoBlocks).expect("all blocks are in memory");
            *lines += &format!("{index} {:016x} {:016x} {replies:016x}\n", state.digest() as u64, rows as u64);
        }
    }
    if !file.is_empty() {
        file.advance(SEPARATOR.len());
    }
}
